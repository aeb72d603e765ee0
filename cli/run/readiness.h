// readiness: hears when child processes are ready, as systemd does (common/daemon/supervisor.h).
#pragma once
#include "common/base/error.h"
#include <sys/types.h>

struct readiness {
    int fd;
    char name[16]; // the children's NOTIFY_SOCKET
};

struct readiness_news {
    pid_t pid;        // of the sender; any process of this machine can write to the socket
    char address[80]; // where it listens; may be empty
    bool is_ready, has_stale_password;
};

[[nodiscard]] bool readiness_open(struct readiness *readiness, struct error *ret_error);
// Takes one message. False if there is none.
[[nodiscard]] bool readiness_read(const struct readiness *readiness, struct readiness_news *ret_news);
void readiness_close(struct readiness *readiness);
