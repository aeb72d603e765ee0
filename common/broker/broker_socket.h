// broker_socket: a blocking connection to one checked address, with or without TLS, that keeps a batch's deadline.
// It serves the drivers whose library only has to write and read the protocol. A call that fails sets the batch's
// fault.
#pragma once
#include "common/broker/broker_driver.h"
#include <openssl/types.h>

constexpr int BROKER_READ_BYTES = 16384; // a whole record of TLS, so that none waits inside OpenSSL

struct broker_socket {
    int fd;
    BIO *bio;          // the socket, or TLS over it
    SSL *ssl;          // the bio's; NULL without TLS
    const char *title; // of the broker
    struct broker_host host;
    struct buffer queued; // for broker_socket_flush
};

// TLS checks the host's name. Close the socket also after a failure.
[[nodiscard]] bool broker_socket_open(struct broker_socket *sock, struct broker_batch *batch,
                                      const struct broker_host *host, const union resolver_address *address,
                                      uint64_t until_ms);
void broker_socket_close(struct broker_socket *sock);
bool broker_socket_is_quiet(const struct broker_socket *sock); // it has nothing to read, and has not ended
// Writes what is queued. False if the time ran out. It is true if the broker has hung up, so that its reason is read.
[[nodiscard]] bool broker_socket_flush(struct broker_socket *sock, struct broker_batch *batch);
// Returns the number of bytes, or 0 if it failed. What has arrived is read even after the deadline.
size_t broker_socket_read(struct broker_socket *sock, struct broker_batch *batch, char ret_bytes[BROKER_READ_BYTES]);
// Sets a fault that names the broker and its host. Returns false.
bool broker_socket_fail(const struct broker_socket *sock, struct broker_batch *batch, enum attempt_class class,
                        const char *why);
