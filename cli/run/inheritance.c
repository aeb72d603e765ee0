#include "cli/run/inheritance.h"
#include "common/base/flags.h"
#include "common/base/variables.h"
#include "common/daemon/supervisor.h"
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

// What any program may need in order to run.
static const char *const loader_names[] = {"LD_*",   "GLIBC_TUNABLES",           "MALLOC_*", "*SAN_OPTIONS",
                                           "QEMU_*", "ROWBELL_ALLOW_CORE_DUMPS", nullptr};
// What our libraries read, besides the names of is_of_libpq.
static const char *const library_names[] = {"HOME",
                                            "LANG",
                                            "LC_*",
                                            "TZ",
                                            "TMPDIR",
                                            "KRB5*",
                                            "OPENSSL_*",
                                            "SSL_CERT_*",
                                            "UV_THREADPOOL_SIZE",
                                            "UV_USE_IO_URING",
                                            "CARES_HOSTS",
                                            "LOCALDOMAIN",
                                            "RES_OPTIONS",
                                            "PGCONNECT_TIMEOUT",
                                            nullptr};
static const char *const login_names[] = {"*DATABASE_URL", "*DATABASE_URL_FILE", "PGPASSWORD", nullptr};

static bool matches(const char *const *patterns, const char *name) {
    while (*patterns && fnmatch(*patterns, name, 0) != 0) {
        patterns++;
    }
    return *patterns != nullptr;
}

// PGHOST is, and PGBOUNCER_URL is not.
static bool is_of_libpq(const char *name) {
    return strncmp(name, "PG", 2) == 0 && !strchr(name, '_');
}

static bool faces_internet(enum program program) {
    return program == PROGRAM_GATEWAY || program == PROGRAM_PORTAL;
}

bool inheritance_has_own_login(enum program program) {
    return faces_internet(program) &&
           variables_has(program == PROGRAM_GATEWAY ? "gateway-database-url" : "portal-database-url", FLAG_SECRET);
}

static bool is_inherited(enum program program, const char *name) {
    if (!faces_internet(program)) {
        return strcmp(name, "NOTIFY_SOCKET") != 0 && strcmp(name, SUPERVISOR_VARIABLE) != 0;
    }
    return matches(loader_names, name) || matches(library_names, name) || is_of_libpq(name) ||
           variables_is_read_by(program_names[program], name);
}

static const char *name_of(const char *entry, char ret_name[VARIABLE_SIZE]) {
    snprintf(ret_name, VARIABLE_SIZE, "%.*s", (int)strcspn(entry, "="), entry);
    return ret_name;
}

void inheritance_append_loader(struct words *variables) {
    char name[VARIABLE_SIZE];
    for (char **entry = environ; *entry; entry++) {
        if (matches(loader_names, name_of(*entry, name))) {
            words_add(variables, "%s", *entry);
        }
    }
}

void inheritance_append(enum program program, bool own_login, struct words *variables) {
    const char *own = program == PROGRAM_GATEWAY ? "ROWBELL_GATEWAY_" : "ROWBELL_PORTAL_";
    for (char **entry = environ; *entry; entry++) {
        char name[VARIABLE_SIZE];
        name_of(*entry, name);
        if (own_login && strncmp(name, own, strlen(own)) == 0 && matches(login_names, name + strlen(own))) {
            words_add(variables, "ROWBELL_%s", *entry + strlen(own));
        } else if (is_inherited(program, name) && !(own_login && matches(login_names, name))) {
            words_add(variables, "%s", *entry);
        }
    }
}
