#include "tests/schema/workers/world.h"
#include "tests/support/support.h"
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

PGconn *admin, *one, *two;
const char *app_url, *tokens;

const char *text(const char *format, ...) {
    char *made = nullptr;
    va_list arguments;
    va_start(arguments, format);
    int length = vasprintf(&made, format, arguments);
    va_end(arguments);
    ck_assert_int_ge(length, 0);
    return support_keep(made);
}

PGconn *open_session(const char *url) {
    // A session that a test leaves open ends with its process, and is no leak.
    static PGconn *volatile opened[256];
    static size_t count;
    PGconn *conn = PQconnectdb(url);
    opened[count++ % 256] = conn;
    (void)opened[0];
    ck_assert_msg(PQstatus(conn) == CONNECTION_OK, "%s", PQerrorMessage(conn));
    sql_run(conn, "set lock_timeout = '30s'");
    return conn;
}

void set_up(const char *options) {
    fixture_database();
    admin = fixture_connect();
    sql_run(admin, "set lock_timeout = '30s'");
    app_url = fixture_login("rowbell_app");
    one = open_session(app_url);
    two = open_session(app_url);
    sql_run(one,
            text("select rowbell.declare_type('mail'); select rowbell.add_worker('w', '{mail}', 't', '%s')", options));
}

void fan_out(void) {
    const char *out, *err;
    ck_assert_msg(program_run("rowbell-relay", WITH("--once"), &out, &err) == 0, "%.1000s", err);
}

void add_events(int count, const char *subject) {
    sql_run(
        admin,
        text("select rowbell.record('mail', (%s)::text, jsonb_build_object('n', n), 't') from generate_series(1, %d) n",
             subject, count));
    fan_out();
}

void expire_leases(void) {
    sql_run(admin, "update rowbell.jobs set lease_until = now() - interval '1 second' where lease_until is not null");
}

const char *fetch(PGconn *conn, int qty) {
    const char *row =
        sql_text(conn, text("select concat(string_agg(data ->> 'n', ' '), '|', string_agg(token::text, ',')) "
                            "from rowbell.worker_fetch('w', %d, '1 hour')",
                            qty));
    int length = (int)strcspn(row, "|");
    tokens = text("('{%s}'::uuid[])", row + length + 1);
    return text("%.*s", length, row);
}
