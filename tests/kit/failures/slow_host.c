/* For LD_PRELOAD. While a file with one of these names is in the server's directory:
 *   slow-disk   each fdatasync takes 4 s
 *   stuck-disk  no fdatasync returns
 *   old-clock   the wall clock is an hour behind
 */
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <sys/time.h>
#include <errno.h>
#include <unistd.h>

static int exists(const char *name) {
    int saved = errno, found = access(name, F_OK) == 0;
    errno = saved;
    return found;
}

int fdatasync(int file) {
    if (exists("slow-disk")) sleep(4);
    while (exists("stuck-disk")) usleep(100000);
    return syscall(SYS_fdatasync, file);
}

int gettimeofday(struct timeval *now, void *zone) {
    int result = syscall(SYS_gettimeofday, now, zone);
    if (exists("old-clock")) now->tv_sec -= 3600;
    return result;
}
