/* To be linked into a server. Its wall clock is ten minutes ahead while the file MARKS/fast-NAME exists.
 * NAME is that of its working directory.
 */
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <sys/time.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int gettimeofday(struct timeval *now, void *zone) {
    char directory[1024], mark[2048];
    int saved = errno, result = syscall(SYS_gettimeofday, now, zone);
    if (getcwd(directory, sizeof directory)) {
        snprintf(mark, sizeof mark, "%s/fast-%s", MARKS, strrchr(directory, '/') + 1);
        if (access(mark, F_OK) == 0) now->tv_sec += 600;
    }
    errno = saved;
    return result;
}

time_t time(time_t *result) {
    struct timeval now;
    gettimeofday(&now, NULL);
    if (result) *result = now.tv_sec;
    return now.tv_sec;
}
