// The least that a durable write over HTTP can cost: one thread that receives, appends, syncs once for all, and replies.
// It assumes that each read returns one whole request. Arguments: the log file. It prints its port.
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <unistd.h>

enum { MAX_READY = 256, MAX_REQUEST = 4096 };
static const char REPLY[] = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
static char batch[MAX_READY * MAX_REQUEST];

static void watch(int poll, int socket) {
    epoll_ctl(poll, EPOLL_CTL_ADD, socket, &(struct epoll_event){.events = EPOLLIN, .data.fd = socket});
}

int main(int count, char **arguments) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t length = sizeof address;
    int log = count == 2 ? open(arguments[1], O_WRONLY | O_CREAT | O_APPEND, 0600) : -1;
    int listener = socket(AF_INET, SOCK_STREAM, 0), poll = epoll_create1(0);
    if (log < 0 || bind(listener, (void *)&address, length) || listen(listener, MAX_READY) ||
        getsockname(listener, (void *)&address, &length))
        return perror("cannot start"), 1;
    printf("%d\n", ntohs(address.sin_port));
    fflush(stdout);
    watch(poll, listener);

    for (;;) {
        struct epoll_event ready[MAX_READY];
        int waiting[MAX_READY], clients = 0;
        ssize_t size = 0;
        for (int at = 0, events = epoll_wait(poll, ready, MAX_READY, -1); at < events; at++) {
            int socket = ready[at].data.fd;
            if (socket == listener) {
                watch(poll, accept(listener, NULL, NULL));
                continue;
            }
            ssize_t received = read(socket, batch + size, MAX_REQUEST);
            if (received <= 0) {
                close(socket);
                continue;
            }
            size += received;
            waiting[clients++] = socket;
        }

        if (size > 0 && (write(log, batch, size) != size || fdatasync(log))) return perror("cannot write"), 1;
        for (int at = 0; at < clients; at++)
            if (write(waiting[at], REPLY, sizeof REPLY - 1) < 0) close(waiting[at]);
    }
}
