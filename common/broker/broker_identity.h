// broker_identity: a client certificate and its key as a file in memory. From a text, nats.c and librdkafka before 2.8
// read only the first certificate. From a file they read its chain too.
#pragma once
#include "common/broker/broker_target.h"

struct broker_identity {
    int fd;
    char path[32];
};

// Returns the file's path. NULL: the target has no certificate, or the system has no such files, as without /proc.
// Close it in either case, once the library has read it.
[[nodiscard]] const char *broker_identity_open(struct broker_identity *identity, const struct broker_target *target);
void broker_identity_close(struct broker_identity *identity);
