// authorities: where the system keeps its certificate authorities, for every TLS client but libpq.
//
// A library knows only the paths of the system on which it was built, and the archive runs on others. As in OpenSSL,
// the authorities are those of one file and one hashed directory, which SSL_CERT_FILE and SSL_CERT_DIR can name.
// Nothing is cached here, and any thread may call.
#pragma once
#include <openssl/types.h>

// Returns a view of the file's path, or NULL if there is no readable file.
const char *authorities_file(void);
// The system's own file if SSL_CERT_FILE names another, or NULL. That variable may be meant for another program, or for
// one broker, and must not stop all webhooks. So HTTP clients trust both files.
const char *authorities_replaced_file(void);
// For a library that loads OpenSSL's defaults itself. Returns the same, but NULL if those include the file.
const char *authorities_extra_file(void);
// Returns a view of the directory's path. It may not exist.
const char *authorities_directory(void);

// Adds the system's authorities, if it has any. Parsing them takes tens of milliseconds.
void authorities_load(X509_STORE *store);

// What to append to the error of a failed verification: "; " and a remedy if there is no file, else "".
const char *authorities_hint(void);
