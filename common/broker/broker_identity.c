#include "common/broker/broker_identity.h"
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

// Writes without stdio, whose buffer would keep a copy of the key.
[[nodiscard]] static bool write_text(int fd, const char *text) {
    return write(fd, text, strlen(text)) == (ssize_t)strlen(text);
}

const char *broker_identity_open(struct broker_identity *identity, const struct broker_target *target) {
    const char *key = target->client_key.bytes, *chain = target->values.client_certificate;
    int fd = identity->fd = key && chain ? memfd_create("identity", MFD_CLOEXEC) : -1;
    snprintf(identity->path, sizeof identity->path, "/proc/self/fd/%d", fd);
    bool ok = fd >= 0 && write_text(fd, key) && write_text(fd, "\n") && write_text(fd, chain);
    return ok && access(identity->path, R_OK) == 0 ? identity->path : nullptr;
}

void broker_identity_close(struct broker_identity *identity) {
    if (identity->fd >= 0) {
        close(identity->fd);
    }
}
