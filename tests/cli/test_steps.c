// The steps of a list find each matching row exactly once. A step over events or jobs reads a bounded number of rows,
// also with statistics of empty tables (docs/internals/decisions/0006).
#include "cli/event/filter.h"
#include "cli/sql.h"
#include "common/db/db_row.h"
#include "tests/support/fixture.h"
#include <stdio.h>

constexpr int ROWS = 6000;
constexpr int STEP_ROWS = 200;
constexpr int MAX_READS = 6 * STEP_ROWS;

static const struct search {
    const struct db_statement *statement;
    enum filter_value filter;
    const char *value;
    int expected, max_steps;
} searches[] = {
    {&sql_event_list, FILTER_SUBJECT, "s/0", ROWS / 100, 31},
    {&sql_event_list, FILTER_STATES, "{pending}", 3, 1},
    {&sql_event_list, FILTER_SEQS, "{1,3000}", 2, 1},
    {&sql_event_list, FILTER_HIGHEST_SEQ, "120", 120, 3},
    {&sql_job_list, FILTER_SUBJECT, "s/0", ROWS / 100, 31},
    {&sql_job_list, FILTER_STATES, "{poisoned}", ROWS / 200, 1},
    {&sql_job_list, FILTER_STATES, "{held}", ROWS / 10, 31},
    {&sql_job_list, FILTER_SEQS, "{1,3000}", 2, 1},
    {&sql_attempt_list, FILTER_SUBJECT, "s/0", ROWS / 100, 200},
    {&sql_attempt_list, FILTER_CLASSES, "{tls}", ROWS / 10, 200},
};

static void fill(PGconn *conn) {
    sql_run(conn, "select rowbell.add_webhook('w' || i, 'https://a.example/', '{*}') from generate_series(1, 3) i;"
                  "insert into rowbell.events (type_id, subject, fanned_out_at) "
                  "  select 1, 's/' || i % 100, case when i > 3 then now() end from generate_series(1, 6000) i;"
                  "insert into rowbell.jobs select 2 + seq % 3, seq from rowbell.events where seq % 2 = 1;"
                  "insert into rowbell.jobs_waiting select 2 + seq % 3, seq, case when seq % 200 = 0 then 'poisoned' "
                  "  when seq % 10 = 2 then 'held' else 'waiting' end from rowbell.events where seq % 2 = 0;"
                  // More attempts share a time than a step examines. The oldest are years old.
                  "insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class) "
                  "  select 2, seq, 1, now() - 10 ^ (seq / 700) * interval '1 second', "
                  "  case when seq % 10 = 0 then 'tls' else 'dns' end from rowbell.events;"
                  "analyze rowbell.events, rowbell.jobs, rowbell.jobs_waiting, rowbell.attempts_stored;"
                  "set jit = off; set enable_seqscan = off");
}

static int64_t rows_read(PGconn *conn) {
    return sql_int(conn, "select sum(pg_stat_get_xact_tuples_returned(oid)) from pg_class "
                         "where relnamespace = 'rowbell'::regnamespace");
}

static void expect_bounded(PGconn *conn, const char *sql, int64_t expected) {
    sql_run(conn, "begin");
    int64_t before = rows_read(conn);
    ck_assert_int_eq(sql_int(conn, sql), expected);
    int64_t reads = rows_read(conn) - before;
    ck_assert_msg(reads <= STEP_ROWS, "%lld rows read by %s", (long long)reads, sql);
    sql_run(conn, "rollback");
}

static PGresult *step(PGconn *conn, const struct search *search, const char *cursor) {
    const char *values[FILTER_VALUES] = {
        [FILTER_MOST] = "50", [FILTER_STEP_ROWS] = DB_INT(STEP_ROWS), [FILTER_AFTER] = cursor};
    values[search->filter] = search->value;
    bool uses_brin = search->statement == &sql_attempt_list;
    sql_run(conn, uses_brin ? "begin" : "begin; set local enable_bitmapscan = off");
    int64_t before = rows_read(conn);
    PGresult *result = PQexecParams(conn, search->statement->sql, FILTER_VALUES, nullptr, values, nullptr, nullptr, 0);
    ck_assert_msg(PQntuples(result) > 0, "%s", PQerrorMessage(conn));
    int64_t reads = rows_read(conn) - before;
    ck_assert_msg(uses_brin || reads <= MAX_READS, "%s %s: %lld rows read", search->statement->name, search->value,
                  (long long)reads);
    sql_run(conn, "rollback");
    return result;
}

static void walk(PGconn *conn, const struct search *search) {
    bool seen[ROWS + 1] = {0};
    char cursor[120] = "";
    int found = 0, steps = 0;
    do {
        PGresult *result = step(conn, search, *cursor ? cursor : nullptr);
        for (int row = 0; row < PQntuples(result) && !PQgetisnull(result, row, 1); row++, found++) {
            int seq = db_int(result, row, PQfnumber(result, "seq"));
            ck_assert(!seen[seq]);
            seen[seq] = true;
        }
        snprintf(cursor, sizeof cursor, "%s", PQgetvalue(result, 0, PQnfields(result) - 1));
        PQclear(result);
        steps++;
    } while (*cursor && steps < search->max_steps);
    ck_assert_msg(!*cursor && found == search->expected, "%s %s: %d rows after %d steps", search->statement->name,
                  search->value, found, steps);
}

START_TEST(steps_are_bounded_and_find_each_row_once) {
    fixture_database();
    PGconn *conn = fixture_connect();
    fill(conn);
    if (_i == 1) {
        sql_run(conn, "update pg_class set reltuples = 0, relpages = pg_relation_size(oid) / 8192 "
                      "where relnamespace = 'rowbell'::regnamespace and relkind in ('r', 'i')");
    }
    for (size_t i = 0; i < sizeof searches / sizeof *searches; i++) {
        walk(conn, &searches[i]);
    }
    expect_bounded(conn, "select rowbell.cancel_jobs('w1', '{3000,3001,3003,3006}')", 3);
    sql_run(conn,
            "insert into rowbell.routes values (1, 2); update rowbell.events set fanout = '{2}' where seq > 5990");
    expect_bounded(conn, "select queued from rowbell.replay('w1', '-infinity', after_seq => 5991, again => true)", 6);
}
END_TEST

static void add_tests(Suite *suite) {
    tcase_add_loop_test(suite_long_case(suite, "steps", 60), steps_are_bounded_and_find_each_row_once, 0, 2);
}

int main(void) {
    return suite_main("cli", add_tests);
}
