#include "tests/dispatcher/index/world.h"
#include "tests/support/prepared.h"
#include <signal.h>
#include <stdio.h>
#include <string.h>

const struct target targets[TARGETS] = {
    {"postgres", false, FAKE_BULK, nullptr},
    {"opensearch", true, FAKE_BULK, "Basic dTpw"},
    {"elasticsearch", true, FAKE_BULK, "ApiKey abc"},
    {"meilisearch", true, FAKE_MEILISEARCH, "Bearer master"},
};

// An engine's answers do not depend on the login, so the restricted logins test one engine.
const struct target *target_of_this_login(int target) {
    if (target > OPENSEARCH && !fixture_is_superuser()) {
        fixture_skip("runs only as the superuser");
    }
    return &targets[target];
}

PGconn *fresh(void) {
    prepared_database(
        "alter sequence rowbell.events_seq_seq restart 4294967296;"
        "create table posts (id text primary key, title text, tenant text, deleted_at timestamptz, n int8);"
        "select rowbell.publish('posts', scope => 'tenant', soft_delete => 'deleted_at')");
    return fixture_connect();
}

struct daemon *start(const char *program, const char *const *arguments) {
    struct daemon *daemon = daemon_start(program, arguments);
    daemon_wait_log(daemon, strcmp(program, "rowbell-relay") == 0 ? "relay_started" : "dispatcher_started", WAIT_MS);
    return daemon;
}
struct daemon *start_dispatcher(void) {
    return start("rowbell-dispatcher",
                 (const char *const[]){"--lanes", "index", "--lease", "25s", "--allow-egress", "127.0.0.1", nullptr});
}
void start_relay(void) {
    start("rowbell-relay", (const char *const[]){nullptr});
}

void kill_hard(struct daemon *daemon) {
    daemon_signal(daemon, SIGKILL);
    daemon_wait_exit(daemon, WAIT_MS);
}

struct search_fake *add_index(PGconn *conn, int target, const char *scope, const char *more_options) {
    const struct target *t = target_of_this_login(target);
    char sql[800], url[200] = "";
    struct search_fake *fake = t->fake ? search_fake_start(t->kind, t->authorization) : nullptr;
    if (fake) {
        snprintf(url, sizeof url, ", \"allow_http\": true, \"url\": \"%s\", \"authorization\": \"%s\"",
                 search_fake_url(fake), t->authorization);
    }
    snprintf(sql, sizeof sql, "select rowbell.add_index('%s', '{posts.*}', %s, '{\"target\": \"%s\"%s%s}')", t->name,
             scope, t->name, url, more_options);
    sql_run(conn, sql);
    return fake;
}

int documents(PGconn *conn, int target, struct search_fake *fake) {
    char sql[200];
    snprintf(sql, sizeof sql,
             "select count(*) from rowbell.search d join rowbell.subscriptions s on s.id = d.subscription_id and "
             "s.name = '%s'",
             targets[target].name);
    return fake ? search_fake_count(fake, "posts") : (int)sql_int(conn, sql);
}

void compare(PGconn *conn, int target, struct search_fake *fake, const char *scope) {
    char sql[800];
    snprintf(
        sql, sizeof sql,
        "select r.id, rowbell.percent_encode(r.id), coalesce(r.title, ''), coalesce(r.tenant, ''), coalesce(r.n::text, "
        "''), d.document ->> 'title', "
        "coalesce(d.scope, '') from posts r left join (rowbell.search d join rowbell.subscriptions s on s.id = "
        "d.subscription_id and s.name = '%s') on d.key = rowbell.percent_encode(r.id) where r.deleted_at is null and "
        "(%s::text is null or r.tenant = %s::text)",
        targets[target].name, scope, scope);
    PGresult *rows = PQexec(conn, sql);
    ck_assert_msg(PQresultStatus(rows) == PGRES_TUPLES_OK, "%s", PQerrorMessage(conn));
    for (int i = 0; i < PQntuples(rows); i++) {
        const char *key = PQgetvalue(rows, i, 1), *title = PQgetvalue(rows, i, 2), *tenant = PQgetvalue(rows, i, 3);
        if (!fake) {
            ck_assert_msg(!PQgetisnull(rows, i, 5) || !title[0], "%s: no document of %s", targets[target].name, key);
            ck_assert_str_eq(PQgetvalue(rows, i, 5), title);
            ck_assert_str_eq(PQgetvalue(rows, i, 6), tenant);
            continue;
        }
        const char *found = search_fake_field(fake, "posts", key, "title");
        ck_assert_msg(found, "%s: no document of %s", targets[target].name, key);
        ck_assert_msg(strcmp(found, title) == 0, "%s: %s is '%s' and not '%s'", targets[target].name, key, found,
                      title);
        ck_assert_str_eq(search_fake_field(fake, "posts", key, "rowbell_scope"), tenant);
        ck_assert_str_eq(search_fake_field(fake, "posts", key, "n"), PQgetvalue(rows, i, 4));
    }
    ck_assert_int_eq(documents(conn, target, fake), PQntuples(rows));
    PQclear(rows);
    if (fake) {
        ck_assert_str_eq(search_fake_complaint(fake), "");
    }
}

struct expectation {
    PGconn *conn;
    int target, count;
    struct search_fake *fake;
};
static bool has_documents(void *arg) {
    const struct expectation *e = arg;
    return documents(e->conn, e->target, e->fake) == e->count;
}
void wait_documents(PGconn *conn, int target, struct search_fake *fake, int count) {
    struct expectation expectation = {conn, target, count, fake};
    wait_for(has_documents, &expectation, WAIT_MS, "the documents");
}

int64_t attempts_of_index(PGconn *conn) {
    return sql_int(conn,
                   "select count(*) from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id "
                   "and s.kind = 'index'");
}

void wait_error(PGconn *conn, const char *pattern) {
    char sql[400];
    snprintf(sql, sizeof sql,
             "select count(*) from rowbell.attempts a join rowbell.jobs_waiting w using (subscription_id, event_seq) "
             "where w.state = 'waiting' and a.error like '%s'",
             pattern);
    sql_wait(conn, WAIT_MS, sql);
}

TCase *superuser_case(TCase *tcase) {
    if (!fixture_is_superuser()) {
        suite_skip_case(tcase, "runs only as the superuser");
    }
    return tcase;
}
