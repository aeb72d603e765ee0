// redis_tls: rediss://, where hiredis was built with TLS (1.0 or newer with libhiredis_ssl; Debian 13 has it, Debian 12
// has not). The certificate is verified, including its host name.
#pragma once
#include "common/base/error.h"
#include <hiredis/async.h>

struct ssl_st;

// False: this build has no TLS for Redis; ERROR_USAGE says so.
[[nodiscard]] bool redis_tls_is_possible(struct error *ret_error);
// TLS on a context that is connecting, before anything is sent. ca_file: PEM; NULL: the system's. *ret_handle is owned
// by the context.
[[nodiscard]] bool redis_tls_start(redisAsyncContext *context, const char *host, const char *ca_file,
                                   struct ssl_st **ret_handle, struct error *ret_error);
// Returns the certificate error as static text, or NULL. hiredis does not report it.
[[nodiscard]] const char *redis_tls_problem(const struct ssl_st *handle);
