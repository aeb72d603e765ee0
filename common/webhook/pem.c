#include "common/webhook/pem.h"
#include "common/base/memory.h"
#include "common/base/text_file.h"
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

// A daemon cannot enter a passphrase. Without this callback, OpenSSL would ask on the terminal.
static int no_passphrase(char *buffer, int size, int writing, void *arg) {
    return -1;
}

bool pem_certificates_check(const char *text, const char *what, struct error *ret_error) {
    BIO *bio = BIO_new_mem_buf(text, (int)strlen(text));
    int count = 0;
    X509 *certificate;
    while ((certificate = PEM_read_bio_X509(bio, nullptr, no_passphrase, nullptr))) {
        X509_free(certificate);
        count++;
    }
    // OpenSSL reports the end of the text as "no start line".
    bool ended = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
    ERR_clear_error();
    BIO_free(bio);
    return (count > 0 && ended) || error_set(ret_error, ERROR_USAGE, "%s: not a certificate in PEM", what);
}

bool pem_pair_check(const char *certificate, const char *key, struct error *ret_error) {
    if (!pem_certificates_check(certificate, "client_certificate", ret_error)) {
        return false;
    }
    BIO *bio = BIO_new_mem_buf(certificate, (int)strlen(certificate));
    X509 *leaf = PEM_read_bio_X509(bio, nullptr, no_passphrase, nullptr);
    BIO_free(bio);
    bio = BIO_new_mem_buf(key, (int)strlen(key));
    EVP_PKEY *private_key = PEM_read_bio_PrivateKey(bio, nullptr, no_passphrase, nullptr);
    BIO_free(bio);
    bool good =
        private_key || error_set(ret_error, ERROR_USAGE, "client_key: not a private key in PEM without a passphrase");
    if (good && X509_check_private_key(leaf, private_key) != 1) {
        good = error_set(ret_error, ERROR_USAGE, "client_key: it does not belong to client_certificate");
    }
    EVP_PKEY_free(private_key);
    X509_free(leaf);
    ERR_clear_error();
    return good;
}

// Counts the certificates as OpenSSL loads a file of authorities, which is all or nothing. Takes the BIO.
static int count_authorities(BIO *bio) {
    STACK_OF(X509_INFO) *entries = bio ? PEM_X509_INFO_read_bio(bio, nullptr, no_passphrase, nullptr) : nullptr;
    int count = 0;
    for (int i = 0; i < sk_X509_INFO_num(entries); i++) {
        count += sk_X509_INFO_value(entries, i)->x509 != nullptr;
    }
    sk_X509_INFO_pop_free(entries, X509_INFO_free);
    BIO_free(bio);
    ERR_clear_error();
    return count;
}

// The descriptor stays open for the life of the process.
bool pem_authorities_store(struct pem_authorities *copy, const char *text, struct error *ret_error) {
    size_t length = strlen(text);
    if (count_authorities(BIO_new_mem_buf(text, (int)length)) == 0) {
        return error_set(ret_error, ERROR_USAGE, "not a certificate in PEM");
    }
    int fd = memfd_create("authorities", MFD_CLOEXEC);
    if (fd >= 0 && !*copy->path) { // keeps a number, whose file dup3 replaces in one step
        copy->fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
        snprintf(copy->path, sizeof copy->path, "/proc/self/fd/%d", copy->fd);
    }
    bool ok = (fd >= 0 && write(fd, text, length) == (ssize_t)length && dup3(fd, copy->fd, O_CLOEXEC) >= 0) ||
              error_set(ret_error, ERROR_IO, "cannot keep a copy in memory: %m");
    if (fd >= 0) {
        close(fd);
    }
    return ok;
}

bool pem_authorities_open(const char *path, char **ret_path, struct error *ret_error) {
    struct buffer text = {0};
    struct pem_authorities copy = {0};
    bool ok = text_file_read(path, PEM_AUTHORITIES_MAX_BYTES, &text, ret_error) &&
              (pem_authorities_store(&copy, buffer_cstr(&text), ret_error) || error_wrap(ret_error, "%s", path));
    buffer_free(&text);
    if (!ok) {
        ret_error->code = ERROR_USAGE;
        return false;
    }
    *ret_path = memory_copy_text(access(copy.path, R_OK) == 0 ? copy.path : path);
    return true;
}
