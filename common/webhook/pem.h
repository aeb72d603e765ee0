// pem: certificates and keys as text, checked before they are stored and before they are used.
#pragma once
#include "common/base/error.h"
#include <stdbool.h>

enum { PEM_MAX_BYTES = 65536 };

// Checks that the text has at least one certificate and that all can be parsed. `what` names the text in the error.
bool pem_certificates_check(const char *text, const char *what, struct error *ret_error);
// A certificate (its chain may follow) and the private key that belongs to it, without a passphrase. The error never
// holds the key.
bool pem_pair_check(const char *certificate, const char *key, struct error *ret_error);
// Checks a file of certificate authorities that a TLS library will open later. *ret_path (owned) is the path to give to
// it: the same, or that of a copy in memory if the library would not read all of the file as it was saved.
bool pem_authorities_open(const char *path, char **ret_path, struct error *ret_error);
