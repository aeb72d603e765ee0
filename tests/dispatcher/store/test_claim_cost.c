// The cost of a claim does not grow with the delivery history.
#include "common/db/db_conn.h"
#include "dispatcher/sql.h"
#include "tests/dispatcher/world.h"
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// Failure seen in other systems: historical rows slow the claim.
// Of a node and what is below it, where it reads by an index or a whole table. What an update touches depends on the
// room that PostgreSQL finds in a page, and a TID scan is one block for each job.
static int64_t blocks_read(struct json_object *node) {
    struct json_object *type = nullptr, *hit = nullptr, *read = nullptr, *below = nullptr;
    ck_assert(json_object_object_get_ex(node, "Node Type", &type));
    ck_assert(json_object_object_get_ex(node, "Shared Hit Blocks", &hit));
    ck_assert(json_object_object_get_ex(node, "Shared Read Blocks", &read));
    const char *name = json_object_get_string(type);
    if ((strstr(name, "Index") || strstr(name, "Seq") || strstr(name, "Bitmap")) && strstr(name, "Scan")) {
        return json_object_get_int64(hit) + json_object_get_int64(read);
    }
    int64_t blocks = 0;
    size_t count = json_object_object_get_ex(node, "Plans", &below) ? json_object_array_length(below) : 0;
    for (size_t i = 0; i < count; i++) {
        blocks += blocks_read(json_object_array_get_idx(below, i));
    }
    return blocks;
}

static int64_t plan_blocks(const char *plan) {
    struct json_object *root = json_tokener_parse(plan), *top = nullptr;
    ck_assert(json_object_object_get_ex(json_object_array_get_idx(root, 0), "Plan", &top));
    int64_t blocks = blocks_read(top);
    json_object_put(root);
    return blocks;
}

struct vacuum {
    PGconn *conn;
    const char *table;
    int64_t xid; // newer than every dead row
};

static bool vacuum_removed_all(void *arg) {
    const struct vacuum *vacuum = arg;
    char sql[200];
    snprintf(sql, sizeof sql, "vacuum (freeze, index_cleanup on) %s", vacuum->table);
    sql_run(vacuum->conn, sql);
    snprintf(sql, sizeof sql,
             "select count(*) from pg_class where oid = '%s'::regclass and age(relfrozenxid) <= age('%ld'::xid)",
             vacuum->table, (long)vacuum->xid);
    return sql_int(vacuum->conn, sql) == 1;
}

// On PostgreSQL 14, a session that is just connecting to any database can keep a vacuum from removing dead rows.
static void vacuum_fully(PGconn *conn, const char *table) {
    struct vacuum vacuum = {conn, table, sql_int(conn, "select pg_current_xact_id()::xid")};
    wait_for(vacuum_removed_all, &vacuum, HANG_MS, "a vacuum that leaves no dead row");
}

static const struct db_statement *const claims[] = {&sql_job_claim, &sql_job_claim_ordered};

// Blocks that the dispatcher's own statement reads when it claims 16 of the jobs that are ready; nothing is kept of it.
static int64_t claim_blocks_once(PGconn *conn, int which, int subscription, const char *plan_mode) {
    char sql[20000];
    snprintf(sql, sizeof sql, "prepare claim as %s", claims[which]->sql);
    sql_run(conn, sql);
    // The plan is the dispatcher's: with its settings no statistics, and so no autovacuum, choose another one.
    sql_run(conn, "begin");
    sql_run(conn, sql_job_mode.sql);
    snprintf(sql, sizeof sql, "set local plan_cache_mode = %s", plan_mode);
    sql_run(conn, sql);
    snprintf(sql, sizeof sql, "select xmin from rowbell.subscriptions where id = %d", subscription);
    long long version = sql_int(conn, sql);
    snprintf(sql, sizeof sql,
             "explain (analyze, buffers, format json) execute claim('{%d}', '{16}', '{25000}', '{0}', "
             "'{9223372036854775807}', '{%lld}', 42, 1048576, '{}', false, 86400000%s)",
             subscription, version, claims[which] == &sql_job_claim_ordered ? ", 42, '{0}'" : "");
    const char *plan = sql_text(conn, sql);
    sql_run(conn, "rollback; deallocate claim");
    vacuum_fully(conn, "rowbell.jobs"); // the versions that it made
    return plan_blocks(plan);
}

// DDL in any database can empty a busy session's caches. The next claim then reads the catalog too.
static int64_t claim_blocks(PGconn *conn, int which, int subscription, const char *plan_mode) {
    int64_t first = claim_blocks_once(conn, which, subscription, plan_mode);
    int64_t second = claim_blocks_once(conn, which, subscription, plan_mode);
    return first < second ? first : second;
}

// Jobs that are ready, and no dead version of their rows: the first claim would step over those. A vacuum that freezes
// waits for a page that the background writer holds; another leaves its dead rows there.
static void queue_vacuumed(PGconn *conn, int subscription, int count) {
    queue(conn, subscription, count);
    vacuum_fully(conn, "rowbell.events");
    vacuum_fully(conn, "rowbell.jobs");
}

// 10 million take minutes to make; a claim that read history would show with 300,000 already: its cost is counted in
// blocks touched, which neither the machine nor its load changes.
START_TEST(field_15_delivered_rows_cost_the_claim_no_block) {
    constexpr int READY = 100;
    constexpr int MODES = 2;
    constexpr int STATISTICS = 3;
    static const char *const modes[MODES] = {"force_custom_plan", "force_generic_plan"};
    // Of the small tables; of large ones whose queue is empty, as autovacuum may take them; of the large ones.
    static const char *const statistics[STATISTICS] = {"select 1", "analyze rowbell.events", "analyze"};
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    int subscription = webhook(conn, "w", receiver, _i == 1 ? ", \"ordered\": true" : "");
    queue_vacuumed(conn, subscription, READY);
    sql_run(conn, "analyze");
    int64_t before[MODES];
    for (int mode = 0; mode < MODES; mode++) {
        before[mode] = claim_blocks(conn, _i, subscription, modes[mode]);
    }
    // Delivered long ago: events and attempts are there, the jobs went as they do, by being deleted; others wait behind
    // them.
    char sql[1200];
    snprintf(
        sql, sizeof sql,
        "delete from rowbell.jobs;"
        "insert into rowbell.events (type_id, subject, op, key, fanned_out_at, fanout) select (select id from "
        "rowbell.event_types where type = 'posts.create'), 'posts/' || i, 'create', i, now(), '{%d}' from "
        "generate_series(1, 300000) i;"
        "insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, status, class) select %d, "
        "seq, 1, "
        "now(), 200, 'delivered' from rowbell.events;"
        "insert into rowbell.jobs (subscription_id, event_seq) select %d, seq from rowbell.events;"
        "delete from rowbell.jobs",
        subscription, subscription, subscription);
    sql_run(conn, sql);
    queue_vacuumed(conn, subscription, READY);
    for (int taken = 0; taken < STATISTICS; taken++) {
        sql_run(conn, statistics[taken]);
        for (int mode = 0; mode < MODES; mode++) {
            int64_t after = claim_blocks(conn, _i, subscription, modes[mode]);
            // The indexes are two levels deeper: that of jobs once, that of events for each job that is claimed, and
            // where their order counts for each that is ready. History is thousands of blocks.
            ck_assert_msg(after <= before[mode] + 2 * (1 + (_i == 1 ? READY : 0) + 16),
                          "%s, %s, %s: %ld blocks, before that %ld", _i == 1 ? "ordered" : "unordered", modes[mode],
                          statistics[taken], (long)after, (long)before[mode]);
        }
    }
    ck_assert_int_gt(sql_int(conn, "select pg_relation_size('rowbell.events') / 8192"),
                     10 * (before[0] + 5 * READY) / 4);
}
END_TEST

void claim_cost_tests(Suite *suite) {
    TCase *tcase = suite_long_case(suite, "claim_cost", 60);
    tcase_add_loop_test(tcase, field_15_delivered_rows_cost_the_claim_no_block, 0, 2);
}
