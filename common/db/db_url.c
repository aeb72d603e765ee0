#include "common/db/db_url.h"
#include "common/base/buffer.h"
#include "common/base/memory.h"
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int NAME_BYTES = 48;

static const char malformed[] =
    "the database URL is malformed: expected postgres://user:password@host:port/database, with special characters of "
    "user and password percent-encoded";

// ---- the query part

// Returns the text after the first question mark. NULL if it is missing or may be part of a password.
static const char *query_of(const char *url) {
    const char *query = strchr(url, '?');
    return query && !strchr(query, '@') ? query + 1 : nullptr;
}

// True for a plain word that is safe to print.
static bool is_word(const char *text, size_t length) {
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.";
    return length > 0 && length < NAME_BYTES && strspn(text, letters) >= length;
}

static bool word_copy(const char *text, size_t length, char ret_word[NAME_BYTES]) {
    bool shown = is_word(text, length);
    snprintf(ret_word, NAME_BYTES, "%.*s", shown ? (int)length : 0, text);
    return shown;
}

void url_strange_parameters(const char *url, bool (*is_known)(void *arg, const char *name, const char *value),
                            void *arg, char *ret_names, size_t size) {
    size_t used = 0;
    *ret_names = '\0';
    for (const char *at = query_of(url); at && *at;) {
        size_t length = strcspn(at, "&"), name_length = strcspn(at, "=&");
        char name[NAME_BYTES], value[NAME_BYTES] = "";
        bool shown = word_copy(at, name_length, name);
        if (name_length < length) {
            word_copy(at + name_length + 1, length - name_length - 1, value);
        }
        if (shown && !(is_known && is_known(arg, name, value)) && used + strlen(name) + 3 < size) {
            used += (size_t)snprintf(ret_names + used, size - used, "%s%s", used ? ", " : "", name);
        }
        at += length + (at[length] == '&');
    }
}

// ---- parameters of ORMs

// These say only how an ORM uses its own connections, or that node-postgres must read the URL as libpq does.
// python/rowbell/urls.py has the same list.
static const char *const ignored_parameters[] = {
    "pool=*",
    "pool_*=*",
    "connection_limit=*",
    "max_connection_lifetime=*",
    "max_idle_connection_lifetime=*",
    "socket_timeout=*",
    "statement_cache_size=*",
    "single_use_connections=*",
    "pgbouncer=*",
    "uselibpqcompat=*",
    "schema=public",
};

static bool is_ignored(const char *parameter, size_t length) {
    char text[2 * NAME_BYTES];
    snprintf(text, sizeof text, "%.*s", (int)length, parameter);
    for (size_t i = 0; i < sizeof ignored_parameters / sizeof *ignored_parameters; i++) {
        if (fnmatch(ignored_parameters[i], text, 0) == 0) {
            return !memchr(parameter, '@', length); // or else it may be the end of a password
        }
    }
    return false;
}

// Returns the question mark at which libpq begins the query, or NULL. One in a password does not count.
static const char *query_mark(const char *url) {
    if (strncmp(url, "postgres://", 11) != 0 && strncmp(url, "postgresql://", 13) != 0) {
        return nullptr;
    }
    const char *start = strstr(url, "//") + 2, *login_end = start + strcspn(start, "@/");
    return strchr(*login_end == '@' ? login_end : start, '?');
}

static void copy_without_ignored(const char *url, struct buffer *out) {
    const char *mark = query_mark(url), *separator = "?";
    buffer_append(out, url, mark ? (size_t)(mark - url) : strlen(url));
    for (const char *at = mark; at && *at;) {
        size_t length = strcspn(++at, "&");
        if (!is_ignored(at, length)) {
            buffer_format(out, "%s%.*s", separator, (int)length, at);
            separator = "&";
        }
        at += length;
    }
}

// Removing one of these would change what the URL means.
static const struct {
    const char *name, *advice;
} replaced_parameters[] = {
    {"schema", "for another schema than public, write options=-csearch_path%3DNAME"},
    {"sslaccept", "for strict, write sslmode=verify-full and sslrootcert=FILE; any other value can be removed"},
    {"sslidentity", "give the client's certificate as sslcert=FILE and sslkey=FILE, in PEM"},
};

static bool is_other_than(void *arg, const char *name, const char *value) {
    return strcmp(name, arg) != 0;
}

// ---- libpq parameters

const char *db_url_value(const PQconninfoOption *options, const char *keyword) {
    for (const PQconninfoOption *option = options; option && option->keyword; option++) {
        if (strcmp(option->keyword, keyword) == 0) {
            return option->val && *option->val ? option->val : nullptr;
        }
    }
    return nullptr;
}

static bool is_libpqs(void *arg, const char *name, const char *value) {
    if (strcmp(name, "ssl") == 0) {
        return strcmp(value, "true") == 0; // libpq accepts this for JDBC compatibility
    }
    for (const PQconninfoOption *option = arg; option && option->keyword; option++) {
        if (strcmp(option->keyword, name) == 0) {
            return true;
        }
    }
    return false;
}

// libpq's own message may quote a piece of the URL, so it is not used.
static bool unreadable(const char *url, struct error *ret_error) {
    char names[200];
    for (size_t i = 0; i < sizeof replaced_parameters / sizeof *replaced_parameters; i++) {
        url_strange_parameters(url, is_other_than, (void *)replaced_parameters[i].name, names, sizeof names);
        if (*names) {
            return error_set(
                ret_error, ERROR_USAGE,
                "the database URL has the parameter %s, which PostgreSQL's client library does not know: %s",
                replaced_parameters[i].name, replaced_parameters[i].advice);
        }
    }
    PQconninfoOption *known = PQconndefaults();
    url_strange_parameters(url, is_libpqs, known, names, sizeof names);
    PQconninfoFree(known);
    if (!*names) {
        return error_set(ret_error, ERROR_USAGE, "%s", malformed);
    }
    bool many = strchr(names, ',') != nullptr;
    return error_set(ret_error, ERROR_USAGE,
                     "the database URL has %s that PostgreSQL's client library does not know: %s. %s of another tool: "
                     "remove %s from the URL that Rowbell gets",
                     many ? "parameters" : "a parameter", names, many ? "They are" : "It is", many ? "them" : "it");
}

// libpq quotes a bad port, and in "postgres://user:pass/word@host" that is half a password.
static bool ports_are_good(const char *ports) {
    for (const char *at = ports; at && *at; at += strcspn(at, ","), at += *at == ',') {
        char *end;
        long port = strtol(at, &end, 10);
        if (*at != ',' && ((*end && *end != ',') || port < 1 || port > 65535 || *at < '0' || *at > '9')) {
            return false;
        }
    }
    return true;
}

[[nodiscard]] static bool sslmode_is_good(const char *mode, struct error *ret_error) {
    static const char *const modes[] = {"disable", "allow", "prefer", "require", "verify-ca", "verify-full"};
    for (size_t i = 0; mode && i < sizeof modes / sizeof *modes; i++) {
        if (strcmp(modes[i], mode) == 0) {
            return true;
        }
    }
    if (!mode) {
        return true;
    }
    char word[NAME_BYTES];
    word_copy(mode, strlen(mode), word);
    return error_set(ret_error, ERROR_USAGE,
                     "the database URL has sslmode=%s, which PostgreSQL's client library does not know: remove it, or "
                     "say disable, allow, prefer, require (encrypted, any certificate), verify-ca or verify-full",
                     *word ? word : "...");
}

static bool is_given(const PQconninfoOption *options, const char *keyword, const char *variable) {
    return db_url_value(options, keyword) || (getenv(variable) && *getenv(variable));
}

// Whether libpq takes this mode from PGSSLMODE, PGSERVICE or itself.
static bool default_mode_is(const char *wanted) {
    PQconninfoOption *defaults = PQconndefaults();
    const char *mode = db_url_value(defaults, "sslmode");
    bool is_wanted = strcmp(mode ? mode : "prefer", wanted) == 0;
    PQconninfoFree(defaults);
    return is_wanted;
}

static void require_tls(PQconninfoOption *options) {
    for (PQconninfoOption *option = options; option->keyword; option++) {
        if (strcmp(option->keyword, "sslmode") == 0) {
            free(option->val);
            option->val = memory_copy_text("require");
        }
    }
}

// no-verify is the word of node-postgres for libpq's require: encrypted, with any certificate.
static void translate_no_verify(PQconninfoOption *options) {
    const char *mode = db_url_value(options, "sslmode"), *authority = db_url_value(options, "sslrootcert");
    // A service may have a stricter mode, and the system's authorities need one.
    bool inherits = !db_url_value(options, "service") && !(authority && strcmp(authority, "system") == 0);
    if (mode ? strcmp(mode, "no-verify") == 0 : inherits && default_mode_is("no-verify")) {
        require_tls(options);
    }
}

// libpq's default goes on in plain text after any error of TLS, such as a certificate that it cannot use.
[[nodiscard]] static bool require_tls_with_certificates(PQconninfoOption *options, struct error *ret_error) {
    const char *own = db_url_value(options, "sslcert"), *authority = db_url_value(options, "sslrootcert");
    if (db_url_value(options, "service")) { // it may have the key, or a stricter mode, which libpq does not tell
        return true;
    }
    if (own && !is_given(options, "sslkey", "PGSSLKEY") && !is_given(options, "service", "PGSERVICE")) {
        return error_set(ret_error, ERROR_USAGE,
                         "the database URL has sslcert, the client's certificate, but no sslkey: add that. If the file "
                         "is the server's authority, as for Prisma, write sslrootcert in place of sslcert");
    }
    bool is_strict = authority && strcmp(authority, "system") == 0; // libpq then defaults to verify-full
    bool asks = (own || authority) && !is_strict && !db_url_value(options, "sslmode");
    if (asks && (default_mode_is("prefer") || default_mode_is("allow"))) {
        require_tls(options);
    }
    return true;
}

PQconninfoOption *db_url_read(const char *url, struct error *ret_error) {
    struct buffer plain = {0};
    copy_without_ignored(url ? url : "", &plain);
    PQconninfoOption *options = PQconninfoParse(buffer_cstr(&plain), nullptr);
    bool is_read = options || unreadable(buffer_cstr(&plain), ret_error);
    buffer_free(&plain);
    if (!is_read) {
        return nullptr;
    }
    translate_no_verify(options);
    bool good = ports_are_good(db_url_value(options, "port")) ||
                error_set(ret_error, ERROR_USAGE, "%s; the port is 1 to 65535", malformed);
    if (good && sslmode_is_good(db_url_value(options, "sslmode"), ret_error) &&
        require_tls_with_certificates(options, ret_error)) {
        return options;
    }
    PQconninfoFree(options);
    return nullptr;
}

bool db_url_check(const char *url, struct error *ret_error) {
    PQconninfoOption *options = db_url_read(url, ret_error);
    PQconninfoFree(options);
    return options != nullptr;
}

bool db_url_named(PGconn *conn) {
    PQconninfoOption *options = PQconninfo(conn);
    bool named = db_url_value(options, "application_name") != nullptr;
    PQconninfoFree(options);
    return named;
}
