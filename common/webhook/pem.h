// pem: certificates and keys as text, checked before they are stored and before they are used.
#pragma once
#include "common/base/error.h"

constexpr int PEM_MAX_BYTES = 65536;
constexpr int PEM_AUTHORITIES_MAX_BYTES = 4 << 20;

// Checks that the text has at least one certificate and that all can be parsed. `what` names the text in the error.
[[nodiscard]] bool pem_certificates_check(const char *text, const char *what, struct error *ret_error);
// A certificate (its chain may follow) and the private key that belongs to it, without a passphrase. The error never
// holds the key.
[[nodiscard]] bool pem_pair_check(const char *certificate, const char *key, struct error *ret_error);

// A copy in memory of certificate authorities, which a TLS library opens by `path`. The library would not read every
// file as it was saved, and must not see one that is half written. Zeroed at first.
struct pem_authorities {
    int fd;
    char path[32];
};
// Checks the text, and makes it the content of the copy. After a failure, the copy is unchanged.
[[nodiscard]] bool pem_authorities_store(struct pem_authorities *copy, const char *text, struct error *ret_error);
// The same for a file that is read once. *ret_path (owned) is the path to give to the library.
[[nodiscard]] bool pem_authorities_open(const char *path, char **ret_path, struct error *ret_error);
