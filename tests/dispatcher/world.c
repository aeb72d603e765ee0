#include "tests/dispatcher/world.h"
#include "tests/support/prepared.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char *const plain[] = {"--allow-egress", "127.0.0.1", "--allow-customer-egress", "127.0.0.1", nullptr};
const char *const webhook_only[] = {"--allow-egress", "127.0.0.1", "--allow-customer-egress", "127.0.0.1", "--lanes",
                                    "webhook",        nullptr};
const char *const sse_only[] = {"--lanes", "sse", nullptr};

static const char setup[] = "alter sequence rowbell.events_seq_seq restart 4294967296;"
                            "create table posts (id int primary key, title text); select rowbell.publish('posts');"
                            "select rowbell.declare_type('thing.happened', webhook => true)";

void prepare(PGconn *conn) {
    sql_run(conn, setup);
}

PGconn *fresh(void) {
    prepared_database(setup);
    return fixture_connect();
}

int webhook(PGconn *conn, const char *name, struct receiver *receiver, const char *more_options) {
    char sql[500];
    snprintf(sql, sizeof sql,
             "select subscription_id from rowbell.add_webhook('%s', '%s/%s', '{*}', null, "
             "'{\"allow_http\": true%s}', all_scopes => true)",
             name, receiver_url(receiver), name, more_options);
    return (int)sql_int(conn, sql);
}

void webhooks(PGconn *conn, const char *prefix, int count, const char *url, const char *more_options) {
    char sql[500];
    snprintf(sql, sizeof sql,
             "select count(*) from (select rowbell.add_webhook('%s' || i, '%s/%s' || i, '{*}', null, "
             "'{\"allow_http\": true%s}', all_scopes => true) from generate_series(1, %d) i) added",
             prefix, url, prefix, more_options, count);
    sql_run(conn, sql);
}

void queue(PGconn *conn, int subscription, int count) {
    char sql[600];
    snprintf(
        sql, sizeof sql,
        "begin; insert into posts select coalesce((select max(id) from posts), 0) + i from generate_series(1, %d) i;"
        "with e as (update rowbell.events set fanned_out_at = now(), fanout = '{%d}' where (op is not null or "
        "subject not like 'subscription/%%') and fanned_out_at is null returning seq) insert into rowbell.jobs "
        "(subscription_id, event_seq) select %d, seq from e; commit",
        count, subscription, subscription);
    sql_run(conn, sql);
}

void queue_matching(PGconn *conn, const char *names, int count) {
    char sql[800];
    snprintf(
        sql, sizeof sql,
        "begin; insert into posts select coalesce((select max(id) from posts), 0) + i from generate_series(1, %d) i;"
        "with e as (update rowbell.events set fanned_out_at = now(), fanout = array(select id from "
        "rowbell.subscriptions where name like '%s') where op is not null and fanned_out_at is null returning seq, "
        "fanout) insert into rowbell.jobs (subscription_id, event_seq) select f, seq from e, unnest(fanout) f; "
        "commit",
        count, names);
    sql_run(conn, sql);
}

struct daemon *start(const char *const *arguments) {
    struct daemon *daemon = daemon_start("rowbell-dispatcher", arguments);
    daemon_wait_log(daemon, "dispatcher_started", WAIT_MS);
    return daemon;
}

void stop(struct daemon *daemon) {
    daemon_signal(daemon, SIGTERM);
    ck_assert_int_eq(daemon_wait_exit(daemon, HANG_MS), 0);
}

static int compare_texts(const void *a, const void *b) {
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static int count_distinct(struct receiver *receiver, int count, bool by_path) {
    int distinct = 0;
    char **seen = calloc((size_t)count + 1, sizeof *seen);
    for (int i = 0; i < count; i++) {
        struct received got = receiver_get(receiver, i);
        ck_assert_int_gt(asprintf(&seen[i], "%s %s", by_path ? got.path : "", received_header(&got, "webhook-id")), 0);
    }
    qsort(seen, (size_t)count, sizeof *seen, compare_texts);
    for (int i = 0; i < count; i++) {
        distinct += i == 0 || strcmp(seen[i - 1], seen[i]) != 0;
    }
    for (int i = 0; i < count; i++) {
        free(seen[i]);
    }
    free(seen);
    return distinct;
}

int distinct_ids(struct receiver *receiver) {
    return count_distinct(receiver, receiver_count(receiver), false);
}

int distinct_of(struct receiver *receiver, int count) {
    return count_distinct(receiver, count, true);
}

int distinct_deliveries(struct receiver *receiver) {
    return distinct_of(receiver, receiver_count(receiver));
}

#define SHARDS_BY_OWNER                                                                                                \
    "select coalesce(string_agg(n::text, ' ' order by n), '') from (select count(*) n from pg_locks where locktype = " \
    "'advisory' and classid = 1919907683 and objid < 64 and database = (select oid from pg_database where datname = "  \
    "current_database()) group by pid) s"

void wait_shards(PGconn *conn, const char *expected, unsigned deadline_ms) {
    char sql[600];
    snprintf(sql, sizeof sql, "select (" SHARDS_BY_OWNER ") = '%s'", expected);
    sql_wait(conn, deadline_ms, sql);
}
