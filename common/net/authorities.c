#include "common/net/authorities.h"
#include <openssl/err.h>
#include <openssl/x509.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *const usual_files[] = {
    "/etc/ssl/certs/ca-certificates.crt",                // Debian, Ubuntu, Arch, Gentoo
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", // Red Hat, Fedora, Amazon Linux
    "/etc/pki/tls/certs/ca-bundle.crt",                  // their older name
    "/etc/ssl/ca-bundle.pem",                            // SUSE
    "/var/lib/ca-certificates/ca-bundle.pem",            // SUSE, without the link in /etc
    "/etc/ssl/cert.pem",
};
static const char usual_directory[] = "/etc/ssl/certs";

static const char *variable(const char *name) {
    const char *value = getenv(name);
    return value && *value ? value : nullptr;
}

static bool is_usable(const char *path) {
    struct stat file;
    return stat(path, &file) == 0 && S_ISREG(file.st_mode) && file.st_size > 0 && access(path, R_OK) == 0;
}

static const char *usual_file(void) {
    if (is_usable(X509_get_default_cert_file())) {
        return X509_get_default_cert_file();
    }
    for (size_t i = 0; i < sizeof usual_files / sizeof *usual_files; i++) {
        if (is_usable(usual_files[i])) {
            return usual_files[i];
        }
    }
    return nullptr;
}

const char *authorities_file(void) {
    const char *named = variable("SSL_CERT_FILE");
    return !named ? usual_file() : is_usable(named) ? named : nullptr;
}

const char *authorities_replaced_file(void) {
    return variable("SSL_CERT_FILE") ? usual_file() : nullptr;
}

const char *authorities_extra_file(void) {
    const char *named = getenv("SSL_CERT_FILE"); // OpenSSL takes even an empty name
    return is_usable(named ? named : X509_get_default_cert_file()) ? nullptr : authorities_file();
}

const char *authorities_directory(void) {
    const char *named = variable("SSL_CERT_DIR");
    if (named) {
        return named;
    }
    return access(X509_get_default_cert_dir(), X_OK) == 0 ? X509_get_default_cert_dir() : usual_directory;
}

void authorities_load(X509_STORE *store) {
    const char *file = authorities_file();
    if (file) {
        X509_STORE_load_file(store, file);
    }
    X509_STORE_load_path(store, authorities_directory());
    ERR_clear_error();
}

const char *authorities_hint(void) {
    if (authorities_file()) {
        return "";
    }
    return variable("SSL_CERT_FILE")
               ? "; SSL_CERT_FILE names no readable file of certificate authorities: correct or unset it"
               : "; this system has no file of certificate authorities: install ca-certificates, or set SSL_CERT_FILE";
}
