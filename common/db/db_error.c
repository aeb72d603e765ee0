#include "common/db/db_error.h"
#include <string.h>

// Classes of system faults. They never count against a row.
static const char *const system_classes[] = {
    "08", // connection
    "25", // transaction state: read-only standby, idle in transaction
    "28", // login
    "3D", // no such database
    "40", // rolled back: serialization, deadlock
    "42", // no such table or column, no permission: a schema that does not fit
    "53", // out of disk, memory or connections
    "55", // lock not available, object in use
    "57", // shutdown, cancel
    "58", // I/O
    "XX", // internal
};

static const struct {
    const char *prefix;
    enum error_code code;
} codes[] = {
    {"28", ERROR_AUTH},
    {"3D000", ERROR_AUTH},
    {"57P0", ERROR_CONNECT},
    {"08", ERROR_CONNECT},
};

static bool has_prefix(const char *text, const char *prefix) {
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

// Classifies an SQLSTATE. fatal: the error ended the session.
static enum error_code sqlstate_code(const char *sqlstate, bool fatal) {
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        if (has_prefix(sqlstate, codes[i].prefix)) {
            return codes[i].code;
        }
    }
    return fatal ? ERROR_CONNECT : ERROR_SQL;
}

static void sqlstate_set(struct error *error, const char *sqlstate) {
    if (error) {
        memcpy(error->sqlstate, sqlstate, sizeof error->sqlstate);
    }
}

void db_error_from_result(const PGresult *result, struct error *ret_error) {
    const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    const char *text = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    const char *severity = PQresultErrorField(result, PG_DIAG_SEVERITY_NONLOCALIZED);
    if (!sqlstate || strlen(sqlstate) != 5) {
        // The error comes from libpq: the connection is lost or out of sync. Only the first line gives the cause.
        const char *message = PQresultErrorMessage(result);
        int length = message ? (int)strcspn(message, "\n") : 0;
        if (length) {
            error_set(ret_error, ERROR_CONNECT, "%.*s", length, message);
        } else {
            error_set(ret_error, ERROR_CONNECT, "the connection was lost");
        }
        return;
    }
    bool fatal = severity && (strcmp(severity, "FATAL") == 0 || strcmp(severity, "PANIC") == 0);
    error_set(ret_error, sqlstate_code(sqlstate, fatal), "%s", text ? text : "no message");
    sqlstate_set(ret_error, sqlstate);
}

static bool is_sqlstate(const char *text) {
    for (int i = 0; i < 5; i++) {
        if (!((text[i] >= '0' && text[i] <= '9') || (text[i] >= 'A' && text[i] <= 'Z'))) {
            return false;
        }
    }
    return true;
}

// "...: FATAL:  28P01: text" -> at "28P01", or NULL. The severity may be in the server's language.
static const char *sqlstate_find(const char *line, const char *end) {
    for (const char *c = line; c + 10 <= end; c++) {
        if (has_prefix(c, ":  ") && is_sqlstate(c + 3) && has_prefix(c + 8, ": ")) {
            return c + 3;
        }
    }
    return nullptr;
}

// PgBouncer, PAM and LDAP have no SQLSTATE of their own for a wrong password.
static bool refuses_password(const char *sqlstate, const char *line) {
    static const char words[] = "authentication failed";
    return has_prefix(sqlstate, "28P01") || memmem(line, strcspn(line, "\n"), words, strlen(words));
}

#define OAUTH_ADVICE "; Rowbell cannot log in with OAuth, so let pg_hba.conf take a password or a certificate"

// libpq itself gives up these logins, so they have no SQLSTATE.
static const struct {
    const char *words, *advice;
} unmet_logins[] = {
    {"no password supplied", ""},
    {"OAuth", OAUTH_ADVICE},
    {"none of the server's SASL authentication mechanisms", OAUTH_ADVICE}, // OAuth, for a libpq before 18
};

// libpq reports the SQLSTATE of a refused connection only inside its text, and only with PQERRORS_VERBOSE:
//   connection to server at "127.0.0.1", port 5432 failed: FATAL:  28P01: password authentication failed for user "a"
//   LOCATION:  auth_failed, auth.c:330
// One paragraph for each address that was tried, each with advice on further lines. The last with an SQLSTATE counts,
// else the last, else (no address was tried) the first line. A refused password counts before all others:
// with sslmode=prefer, libpq then tries without TLS, which a server may refuse for that reason alone.
void db_error_from_conn(const PGconn *conn, struct error *ret_error) {
    const char *best = nullptr, *best_state = nullptr;
    for (const char *line = PQerrorMessage(conn); *line;) {
        const char *end = line + strcspn(line, "\n");
        const char *state = sqlstate_find(line, end);
        if (state || !best || (!best_state && has_prefix(line, "connection to server"))) {
            best = line;
            best_state = state;
        }
        if (state && refuses_password(state, line)) {
            break;
        }
        line = *end ? end + 1 : end;
    }
    if (!best_state && best && has_prefix(best, "invalid ")) {
        // libpq rejected a parameter before contacting a server. The quoted value may be part of a password.
        int length = (int)strcspn(best, memchr(best, '@', strcspn(best, "\n")) ? "\"\n" : "\n");
        error_set(ret_error, ERROR_USAGE, "the database URL cannot be used: %.*s", length, best);
        return;
    }
    if (!best_state) {
        best = best && *best != '\n' ? best : "no reason given";
        size_t length = strcspn(best, "\n");
        error_set(ret_error, ERROR_CONNECT, "%.*s", (int)length, best);
        for (size_t i = 0; i < sizeof unmet_logins / sizeof *unmet_logins; i++) {
            if (memmem(best, length, unmet_logins[i].words, strlen(unmet_logins[i].words))) {
                error_set(ret_error, ERROR_AUTH, "%.*s%s", (int)length, best, unmet_logins[i].advice);
            }
        }
        return;
    }
    char sqlstate[6] = "";
    memcpy(sqlstate, best_state, 5);
    const char *text = best_state + 7;
    error_set(ret_error, sqlstate_code(sqlstate, true), "%.*s%.*s", (int)(best_state - best), best,
              (int)strcspn(text, "\n"), text);
    sqlstate_set(ret_error, sqlstate);
}

bool db_error_is_wrong_password(const struct error *error) {
    return *error->sqlstate && refuses_password(error->sqlstate, error->text);
}

bool db_error_is_system(const struct error *error) {
    if (!*error->sqlstate) {
        return true;
    }
    for (size_t i = 0; i < sizeof system_classes / sizeof *system_classes; i++) {
        if (has_prefix(error->sqlstate, system_classes[i])) {
            return true;
        }
    }
    return false;
}

// Missing privileges or objects, and read-only transactions.
static const char *const lasting_states[] = {"25006", "3F000", "42501", "42703", "42883", "42P01"};

bool db_error_is_lasting(const struct error *error) {
    for (size_t i = 0; i < sizeof lasting_states / sizeof *lasting_states; i++) {
        if (strcmp(error->sqlstate, lasting_states[i]) == 0) {
            return true;
        }
    }
    return false;
}

bool db_error_is_statement_timeout(const struct error *error) {
    return strcmp(error->sqlstate, "57014") == 0;
}

bool db_error_is_timeout(const struct error *error) {
    return error->code == ERROR_TIMEOUT || db_error_is_statement_timeout(error);
}

bool db_error_is_transient_conflict(const struct error *error) {
    return strcmp(error->sqlstate, "40001") == 0 || strcmp(error->sqlstate, "40P01") == 0;
}
