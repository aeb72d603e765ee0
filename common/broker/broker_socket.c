#include "common/broker/broker_socket.h"
#include "common/base/clock.h"
#include "common/net/authorities.h"
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

bool broker_socket_fail(const struct broker_socket *sock, struct broker_batch *batch, enum attempt_class class,
                        const char *why) {
    return broker_fault_set(&batch->fault, class, "%s at %s:%s: %s%s", sock->title, sock->host.name, sock->host.port,
                            why, class == CLASS_TLS ? broker_target_tls_hint(batch->target) : "");
}

[[nodiscard]] static bool await(const struct broker_socket *sock, struct broker_batch *batch, short events,
                                uint64_t until_ms) {
    for (uint64_t now_ms = clock_ms(); now_ms < until_ms; now_ms = clock_ms()) {
        if (poll(&(struct pollfd){.fd = sock->fd, .events = events}, 1, (int)(until_ms - now_ms)) > 0) {
            return true;
        }
    }
    return broker_socket_fail(sock, batch, CLASS_TIMEOUT, "it did not answer in time");
}

// After a call on the bio that did nothing: waits until it can be repeated.
[[nodiscard]] static bool await_retry(const struct broker_socket *sock, struct broker_batch *batch, uint64_t until_ms) {
    if (BIO_should_retry(sock->bio)) {
        return await(sock, batch, BIO_should_write(sock->bio) ? POLLOUT : POLLIN, until_ms);
    }
    long verified = sock->ssl ? SSL_get_verify_result(sock->ssl) : X509_V_OK;
    const char *tls = verified != X509_V_OK ? X509_verify_cert_error_string(verified)
                      : sock->ssl           ? ERR_reason_error_string(ERR_get_error())
                                            : nullptr;
    ERR_clear_error();
    return broker_socket_fail(sock, batch, tls ? CLASS_TLS : CLASS_CONNECT, tls ? tls : "it closed the connection");
}

// ---- connecting

// Without a text, it trusts the system's authorities.
static void trust(SSL_CTX *context, const char *pem) {
    if (!pem) {
        authorities_load(SSL_CTX_get_cert_store(context));
        return;
    }
    BIO *text = BIO_new_mem_buf(pem, -1);
    for (X509 *certificate; (certificate = PEM_read_bio_X509(text, nullptr, nullptr, nullptr));
         X509_free(certificate)) {
        X509_STORE_add_cert(SSL_CTX_get_cert_store(context), certificate);
    }
    ERR_clear_error(); // the end of the text
    BIO_free(text);
}

[[nodiscard]] static bool identify(SSL_CTX *context, const char *certificates, const char *key_pem) {
    BIO *chain = BIO_new_mem_buf(certificates, -1), *key_text = BIO_new_mem_buf(key_pem, -1);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(key_text, nullptr, nullptr, (void *)"");
    X509 *certificate = PEM_read_bio_X509(chain, nullptr, nullptr, nullptr);
    bool ok = SSL_CTX_use_certificate(context, certificate) == 1 && SSL_CTX_use_PrivateKey(context, key) == 1;
    for (X509_free(certificate); (certificate = PEM_read_bio_X509(chain, nullptr, nullptr, nullptr));
         X509_free(certificate)) {
        SSL_CTX_add1_chain_cert(context, certificate);
    }
    ERR_clear_error();
    EVP_PKEY_free(key);
    BIO_free(key_text);
    BIO_free(chain);
    return ok;
}

// Puts TLS over the socket. False if the client's certificate is unusable.
[[nodiscard]] static bool push_tls(struct broker_socket *sock, const struct broker_batch *batch) {
    const struct broker_target *target = batch->target;
    if (batch->tls_context) {
        sock->bio = BIO_push(BIO_new_ssl(batch->tls_context, 1), sock->bio);
        return true;
    }
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    assert(context);
    SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nullptr);
    trust(context, target->authorities.bytes);
    bool ok =
        !target->client_key.bytes || identify(context, target->values.client_certificate, target->client_key.bytes);
    sock->bio = BIO_push(BIO_new_ssl(context, 1), sock->bio);
    SSL_CTX_free(context);
    return ok;
}

[[nodiscard]] static bool start_tls(struct broker_socket *sock, struct broker_batch *batch, uint64_t until_ms) {
    uint64_t began_ms = clock_ms();
    bool ok = push_tls(sock, batch);
    // Parsing the authorities is slow where the CPU is rationed, and is no delay of the broker.
    until_ms = MIN(until_ms + (clock_ms() - began_ms), batch->deadline_ms);
    BIO_get_ssl(sock->bio, &sock->ssl);
    const char *name = sock->host.name;
    bool is_address = strchr(name, ':') || inet_pton(AF_INET, name, &(struct in_addr){0}) == 1;
    // Since OpenSSL 3, SSL_set1_host takes an address too.
    if (!ok || SSL_set1_host(sock->ssl, name) != 1 || (!is_address && SSL_set_tlsext_host_name(sock->ssl, name) != 1)) {
        return broker_socket_fail(sock, batch, CLASS_TLS, "TLS cannot be prepared");
    }
    while (ok && BIO_do_handshake(sock->bio) != 1) {
        ok = await_retry(sock, batch, until_ms);
    }
    return ok;
}

[[nodiscard]] static bool connect_socket(struct broker_socket *sock, struct broker_batch *batch,
                                         const union resolver_address *address, uint64_t until_ms) {
    int on = 1, code = 0;
    sock->fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (sock->fd < 0 || (connect(sock->fd, &address->any, sizeof *address) != 0 && errno != EINPROGRESS)) {
        return broker_socket_fail(sock, batch, CLASS_CONNECT, strerror(errno));
    }
    setsockopt(sock->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(sock->fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    broker_time_keepalives(sock->fd);
    if (!await(sock, batch, POLLOUT, until_ms)) {
        return false;
    }
    getsockopt(sock->fd, SOL_SOCKET, SO_ERROR, &code, &(socklen_t){sizeof code});
    sock->bio = BIO_new_socket(sock->fd, BIO_NOCLOSE);
    return code == 0 || broker_socket_fail(sock, batch, CLASS_CONNECT, strerror(code));
}

bool broker_socket_open(struct broker_socket *sock, struct broker_batch *batch, const struct broker_host *host,
                        const union resolver_address *address, uint64_t until_ms) {
    const char *title = batch->title ? batch->title : broker_table[batch->target->url.kind].title;
    *sock = (struct broker_socket){.title = title, .host = *host};
    return connect_socket(sock, batch, address, until_ms) &&
           (!batch->target->url.tls || start_tls(sock, batch, until_ms));
}

void broker_socket_close(struct broker_socket *sock) {
    BIO_free_all(sock->bio);
    if (sock->fd >= 0) {
        close(sock->fd);
    }
    buffer_free(&sock->queued);
}

bool broker_socket_is_quiet(const struct broker_socket *sock) {
    return poll(&(struct pollfd){.fd = sock->fd, .events = POLLIN}, 1, 0) == 0;
}

// ---- bytes

bool broker_socket_flush(struct broker_socket *sock, struct broker_batch *batch) {
    bool ok = true;
    for (size_t done = 0, written = 0; ok && done < sock->queued.length; done += written) {
        if (!BIO_write_ex(sock->bio, sock->queued.bytes + done, sock->queued.length - done, &written)) {
            written = 0;
            if (!BIO_should_retry(sock->bio)) {
                break;
            }
            ok = await_retry(sock, batch, batch->deadline_ms);
        }
    }
    buffer_free(&sock->queued);
    return ok;
}

size_t broker_socket_read(struct broker_socket *sock, struct broker_batch *batch, char ret_bytes[BROKER_READ_BYTES]) {
    size_t count = 0;
    while (!BIO_read_ex(sock->bio, ret_bytes, BROKER_READ_BYTES, &count)) {
        batch->hangups = !BIO_should_retry(sock->bio);
        if (!await_retry(sock, batch, batch->deadline_ms)) {
            return 0;
        }
    }
    return count;
}
