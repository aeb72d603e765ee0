// Databases: each test has its own, cloned from the template that dev/test migrated once, or from a prepared one.
//
// The tests are a superuser, or, where ROWBELL_TEST_LOGIN says so, a login that owns its databases and is nothing more.
// Such a login has a server of its own: roles are the server's, and on one of these there are none of ours.
#include "tests/support/fixture.h"
#include "tests/support/prepared.h"
#include "tests/support/support.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

constexpr int MAX_DATABASES = 16;
constexpr int MAX_CONNECTIONS = 64;

static char *databases[MAX_DATABASES]; // names
static const char *urls[MAX_DATABASES];
static int database_count;
static PGconn *connections[MAX_CONNECTIONS];
static int connection_count;
static int serial; // never reused in a process

static const char *const owner_login = "rowbell_tester"; // dev/test makes it

static const char *login_kind(void) {
    const char *kind = getenv("ROWBELL_TEST_LOGIN");
    return kind ? kind : "superuser";
}

bool fixture_is_superuser(void) {
    return strcmp(login_kind(), "superuser") == 0;
}

bool fixture_has_roles(void) {
    return strcmp(login_kind(), "no-roles") != 0;
}

static const char *server_url(void) {
    return support_env(fixture_is_superuser() ? "ROWBELL_TEST_PG"
                       : fixture_has_roles()  ? "ROWBELL_TEST_PG_OWNER"
                                              : "ROWBELL_TEST_PG_NO_ROLES");
}

// The server's URL, a superuser's, has no database name, perhaps parameters: postgres://user@/?host=/tmp/x&port=1
static char *url_of(const char *database) {
    const char *base = server_url();
    const char *query = strchr(base, '?');
    size_t length = !query ? strlen(base) : (size_t)(query - base);
    while (length > 0 && base[length - 1] == '/' && !(length > 1 && base[length - 2] == '/')) {
        length--;
    }
    char *url = nullptr;
    if (asprintf(&url, "%.*s/%s%s", (int)length, base, database, !query ? "" : query) < 0) {
        abort(); // not by Check: it is called outside of tests too
    }
    return url;
}

// The same as the tests' login.
static char *login_url_of(const char *database) {
    char *url = url_of(database), *own = nullptr;
    if (fixture_is_superuser()) {
        return url;
    }
    const char *host = strchr(url, '@');
    ck_assert_ptr_nonnull(host);
    ck_assert_int_gt(asprintf(&own, "postgres://%s:x%s", owner_login, host), 0);
    free(url);
    return own;
}

static PGconn *connect_to(const char *url) {
    PGconn *conn = PQconnectdb(url);
    if (PQstatus(conn) != CONNECTION_OK) {
        ck_abort_msg("connect to %s: %s", url, PQerrorMessage(conn));
    }
    PQclear(PQexec(conn, "set client_min_messages = warning"));
    return conn;
}

static PGconn *connect_to_server(void) {
    char *url = url_of("postgres");
    PGconn *conn = connect_to(url);
    free(url);
    return conn;
}

static PGconn *keep_connection(PGconn *conn) {
    ck_assert_int_lt(connection_count, MAX_CONNECTIONS);
    return connections[connection_count++] = conn;
}

// Returns its name, owned.
static char *database_create(PGconn *server, const char *template) {
    char *name = nullptr;
    ck_assert_int_gt(asprintf(&name, "t_%d_%d_%d", (int)getppid(), (int)getpid(), ++serial), 0);
    char *sql = nullptr;
    // Without a disk, copying the files costs less than passing each block through the shared buffers.
    const char *strategy = PQserverVersion(server) >= 150000 ? "strategy file_copy" : "";
    ck_assert_int_gt(asprintf(&sql, "create database %s template %s %s %s%s", name, template, strategy,
                              fixture_is_superuser() ? "" : "owner ", fixture_is_superuser() ? "" : owner_login),
                     0);
    sql_run(server, sql);
    free(sql);
    return name;
}

// Takes the session of the server.
static const char *database_new(PGconn *server, const char *template) {
    ck_assert_int_lt(database_count, MAX_DATABASES);
    char *name = database_create(server, template);
    PQfinish(server);
    databases[database_count] = name;
    urls[database_count] = support_keep(login_url_of(name));
    return urls[database_count++];
}

static const char *wake_mode(void) {
    const char *wake = getenv("ROWBELL_TEST_WAKE");
    return wake ? wake : "notify";
}

// A clone is another installation: its receipts are its own. Writers wake relays as
// they do in production (the tests' server knows prepared transactions, so that the migration chose to poll).
static void become_new_installation(const char *url) {
    char sql[200];
    snprintf(sql, sizeof sql,
             "update rowbell.installation set id = replace(gen_random_uuid()::text, '-', ''), wake = '%s'",
             wake_mode());
    PGconn *conn = connect_to(url);
    sql_run(conn, sql);
    PQfinish(conn);
}

const char *fixture_database(void) {
    const char *url = database_new(connect_to_server(), "rowbell_template");
    become_new_installation(url);
    return url;
}

const char *fixture_empty_database(void) {
    return database_new(connect_to_server(), "template1");
}

// The database gets the template's name only when it is complete, so a test that fails here leaves none.
static void template_make(PGconn *server, const char *template, const char *setup) {
    const char *name = support_keep(database_create(server, "rowbell_template"));
    const char *url = support_keep(login_url_of(name));
    become_new_installation(url);
    PGconn *conn = connect_to(url);
    static const char aging[] =
        "select (select count(*) from rowbell.events) + count(*) from rowbell.subscriptions where kind <> 'builder'";
    int64_t before = sql_int(conn, aging);
    sql_run(conn, setup);
    ck_assert_msg(sql_int(conn, aging) == before, "events and subscriptions would age in a template: %s", setup);

    char sql[200];
    // RENAME waits only five seconds for the session to end.
    snprintf(sql, sizeof sql, "select not exists (select from pg_stat_activity where pid = %d)", PQbackendPID(conn));
    PQfinish(conn);
    sql_wait(server, HANG_MS, sql);
    snprintf(sql, sizeof sql, "alter database %s rename to %s", name, template);
    sql_run(server, sql);
}

const char *prepared_database(const char *setup) {
    PGconn *server = connect_to_server();
    char *literal = PQescapeLiteral(server, setup, strlen(setup)), *ask = nullptr, sql[200];
    ck_assert_int_gt(asprintf(&ask, "select 'prepared_%s_' || md5(%s)", wake_mode(), literal), 0);
    PQfreemem(literal);
    const char *template = sql_text(server, support_keep(ask));

    // Of the tests that need it at the same time, one makes it.
    snprintf(sql, sizeof sql, "select pg_advisory_lock(hashtext('%s'))", template);
    sql_run(server, sql);
    snprintf(sql, sizeof sql, "select count(*) from pg_database where datname = '%s'", template);
    if (sql_int(server, sql) == 0) {
        template_make(server, template, setup);
    }
    sql_run(server, "select pg_advisory_unlock_all()");

    const char *url = database_new(server, template);
    become_new_installation(url);
    return url;
}

const char *support_database_url(void) {
    return database_count == 0 ? nullptr : urls[database_count - 1];
}

const char *fixture_redis(void) {
    return support_env("ROWBELL_TEST_REDIS");
}

PGconn *fixture_connect(void) {
    if (database_count == 0) {
        fixture_database();
    }
    return keep_connection(connect_to(support_database_url()));
}

PGconn *fixture_admin(void) {
    if (database_count == 0) {
        fixture_database();
    }
    char *url = url_of(databases[database_count - 1]);
    PGconn *conn = keep_connection(connect_to(url));
    free(url);
    return conn;
}

const char *fixture_login(const char *role) {
    PGconn *conn = fixture_admin();
    char login[64];
    snprintf(login, sizeof login, "t_%d_%d_login_%d", (int)getppid(), (int)getpid(), ++serial);
    char sql[400];
    bool without_group = !fixture_has_roles() && strncmp(role, "rowbell_", 8) == 0;
    snprintf(sql, sizeof sql, "create role %s login password '%s'%s%s", login, support_env("ROWBELL_TEST_PASSWORD"),
             without_group ? "" : " in role ", without_group ? "" : role);
    sql_run(conn, sql);
    if (without_group && strcmp(role, "rowbell_trusted") != 0) { // that role has no privileges
        snprintf(sql, sizeof sql, "select rowbell.grant_group('%s', '%s')", role, login);
        sql_run(conn, sql);
    }
    char *url = nullptr;
    ck_assert_int_gt(asprintf(&url, "postgres://%s:x@%s:%s/%s", login, PQhost(conn), PQport(conn), PQdb(conn)), 0);
    return support_keep(url);
}

// Drops the databases, and then the roles, whose names begin with a prefix. It also runs outside of tests, and fails
// none: DROP DATABASE waits for every backend of the server, so another test or a stall of the machine can defeat it.
// What is left goes with the server.
static void drop_named(const char *prefix) {
    static const char list[] =
        "select format('drop database %I with (force)', datname) from pg_database where starts_with(datname, $1) "
        "union all select format('drop role %I', rolname) from pg_roles where starts_with(rolname, $1)";
    char *url = url_of("postgres");
    PGconn *server = PQconnectdb(url);
    free(url);
    PQclear(PQexec(server, "set statement_timeout = '30s'"));
    PGresult *drops = PQexecParams(server, list, 1, nullptr, &prefix, nullptr, nullptr, 0);
    for (int i = 0; i < PQntuples(drops); i++) {
        PQclear(PQexec(server, PQgetvalue(drops, i, 0)));
    }
    PQclear(drops);
    PQfinish(server);
}

void support_stop_databases(void) {
    for (int i = 0; i < connection_count; i++) {
        PQfinish(connections[i]);
    }
    if (database_count > 0) {
        char prefix[40];
        snprintf(prefix, sizeof prefix, "t_%d_%d_", (int)getppid(), (int)getpid());
        drop_named(prefix);
    }
    for (int i = 0; i < database_count; i++) {
        free(databases[i]);
    }
    connection_count = database_count = 0;
}

// A test that fails ends its process at once, so its databases are still there.
void support_drop_leftover_databases(void) {
    char prefix[40];
    snprintf(prefix, sizeof prefix, "t_%d_", (int)getpid());
    drop_named(prefix);
}

static PGresult *sql_exec(PGconn *conn, const char *sql) {
    PGresult *result = PQexec(conn, sql);
    ExecStatusType status = PQresultStatus(result);
    if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK && status != PGRES_EMPTY_QUERY) {
        ck_abort_msg("%s\n%s", PQerrorMessage(conn), sql);
    }
    return result;
}

void sql_run(PGconn *conn, const char *sql) {
    PQclear(sql_exec(conn, sql));
}

static bool has_value(const PGresult *result) {
    return PQntuples(result) > 0 && PQnfields(result) > 0 && !PQgetisnull(result, 0, 0);
}

int64_t sql_int(PGconn *conn, const char *sql) {
    PGresult *result = sql_exec(conn, sql);
    if (!has_value(result)) {
        ck_abort_msg("no value: %s", sql);
    }
    char *end;
    const char *text = PQgetvalue(result, 0, 0);
    int64_t value = strtoll(text, &end, 10);
    if (end == text || *end != '\0') {
        ck_abort_msg("not a whole number but '%s': %s", text, sql);
    }
    PQclear(result);
    return value;
}

const char *sql_text(PGconn *conn, const char *sql) {
    PGresult *result = sql_exec(conn, sql);
    const char *text = support_keep_text(has_value(result) ? PQgetvalue(result, 0, 0) : "");
    PQclear(result);
    return text;
}

const char *sql_error(PGconn *conn, const char *sql) {
    PGresult *result = PQexec(conn, sql);
    if (PQresultStatus(result) != PGRES_FATAL_ERROR) {
        ck_abort_msg("did not fail: %s", sql);
    }
    const char *sqlstate = support_keep_text(PQresultErrorField(result, PG_DIAG_SQLSTATE));
    PQclear(result);
    return sqlstate;
}

void sql_wait(PGconn *conn, unsigned deadline_ms, const char *sql) {
    uint64_t end = support_end_ms(deadline_ms);
    for (int checks = 0;; checks++) {
        PGresult *result = sql_exec(conn, sql);
        const char *text = has_value(result) ? PQgetvalue(result, 0, 0) : "NULL";
        bool holds = strcmp(text, "t") == 0 || strtod(text, nullptr) > 0;
        if (!holds && support_gives_up(end)) {
            ck_abort_msg("after %u ms still %s: %s", deadline_ms, text, sql);
        }
        PQclear(result);
        if (holds) {
            return;
        }
        support_pause_after(checks);
    }
}

// The first call takes a sample, and the second uses it. Snapshots also list the writers of other databases, and a
// start falls when one of those ends.
void fixture_raise_starts(PGconn *conn) {
    sql_run(conn, "select rowbell.raise_order_marks()");
    sql_run(conn, "select rowbell.raise_order_marks()");
    sql_run(conn, "update rowbell.subscription_state set order_writers = '{}', order_floors = '{}',"
                  "  order_mark = least(order_top, order_parked[1])");
}
