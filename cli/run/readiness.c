#include "cli/run/readiness.h"
#include "common/daemon/supervisor.h"
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

// Binding without a name makes the kernel choose an abstract one, so no file is left behind.
bool readiness_open(struct readiness *readiness, struct error *ret_error) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t size = sizeof address;
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return error_set(ret_error, ERROR_IO, "socket: %m");
    }
    if (setsockopt(fd, SOL_SOCKET, SO_PASSCRED, &(int){1}, sizeof(int)) != 0 ||
        bind(fd, (struct sockaddr *)&address, sizeof address.sun_family) != 0 ||
        getsockname(fd, (struct sockaddr *)&address, &size) != 0) {
        error_set(ret_error, ERROR_IO, "a socket for the processes' readiness: %m");
        close(fd);
        return false;
    }
    readiness->fd = fd;
    snprintf(readiness->name, sizeof readiness->name, "@%.14s", address.sun_path + 1);
    return true;
}

bool readiness_read(const struct readiness *readiness, struct readiness_news *ret_news) {
    char text[256] = "";
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(struct ucred))];
    struct msghdr message = {.msg_iov = &(struct iovec){text, sizeof text - 1},
                             .msg_iovlen = 1,
                             .msg_control = control,
                             .msg_controllen = sizeof control};
    if (recvmsg(readiness->fd, &message, MSG_CMSG_CLOEXEC) < 0) {
        return false;
    }
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    if (!header || header->cmsg_type != SCM_CREDENTIALS) {
        return false;
    }
    struct ucred sender;
    memcpy(&sender, CMSG_DATA(header), sizeof sender);
    const char *listens = strstr(text, SUPERVISOR_LISTENS);
    ret_news->pid = sender.pid;
    ret_news->is_ready = strncmp(text, "READY=1", 7) == 0;
    ret_news->has_stale_password = strcmp(text, SUPERVISOR_STALE_PASSWORD) == 0;
    snprintf(ret_news->address, sizeof ret_news->address, "%.79s", listens ? listens + strlen(SUPERVISOR_LISTENS) : "");
    return true;
}

void readiness_close(struct readiness *readiness) {
    close(readiness->fd);
}
