#include "common/daemon/supervisor.h"
#include "common/base/log.h"
#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

const char *supervisor_name(void) {
    static const char *const names[] = {"systemd", "compose", "serve", "serve-unit"};
    const char *given = getenv(SUPERVISOR_VARIABLE);
    for (size_t i = 0; given && i < sizeof names / sizeof *names; i++) {
        if (strcmp(given, names[i]) == 0) {
            return names[i];
        }
    }
    if (access("/secrets/env", F_OK) == 0) { // each service of docker-compose.yml gets its variables there
        return "compose";
    }
    return getenv("NOTIFY_SOCKET") ? "systemd" : nullptr;
}

void supervisor_notify(const char *state) {
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (!path || path[0] == 0 || strlen(path) >= sizeof address.sun_path) {
        return;
    }
    memcpy(address.sun_path, path, strlen(path) + 1);
    if (path[0] == '@') {
        address.sun_path[0] = 0; // an abstract socket
    }
    socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(path));
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || sendto(fd, state, strlen(state), 0, (struct sockaddr *)&address, size) < 0) {
        const char *reason = strerror(errno);
        log_warn("supervisor_not_notified", LOG_TEXT("state", state), LOG_TEXT("error", reason));
    }
    if (fd >= 0) {
        close(fd);
    }
}

void supervisor_notify_listening(const char *address) {
    char state[128];
    snprintf(state, sizeof state, "READY=1\n" SUPERVISOR_LISTENS "%s", address);
    supervisor_notify(state);
}
