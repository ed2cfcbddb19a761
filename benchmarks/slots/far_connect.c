/* With LD_PRELOAD, leads each IPv4 connection of a program through the relay of tests/kit/conditions/distance.py. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int connect(int fd, const struct sockaddr *address, socklen_t length) {
    if (address->sa_family != AF_INET) return syscall(SYS_connect, fd, address, length);
    const struct sockaddr_in *target = (const struct sockaddr_in *)address;
    struct sockaddr_in relay = {.sin_family = AF_INET};
    relay.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    relay.sin_port = htons(atoi(getenv("SHARDWRIGHT_TEST_RELAY")));

    int flags = fcntl(fd, F_GETFL);
    unsigned char code;
    fcntl(fd, F_SETFL, flags & ~O_NONBLOCK);
    if (syscall(SYS_connect, fd, &relay, sizeof relay) != 0) return -1;
    dprintf(fd, "%s %d\n", inet_ntoa(target->sin_addr), ntohs(target->sin_port));
    if (read(fd, &code, 1) != 1) code = ECONNRESET;
    fcntl(fd, F_SETFL, flags);
    errno = code;
    return code ? -1 : 0;
}
