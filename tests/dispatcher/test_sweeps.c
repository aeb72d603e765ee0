// Each queue while a snapshot holds vacuum back: no claim reads all finished rows, and work among them is found.
#include "tests/dispatcher/world.h"
#include <stdio.h>

#define EVENTS "insert into rowbell.events (seq, type_id, key, op, subject, fanned_out_at) overriding system value "
#define POST "(select id from rowbell.event_types where type = 'posts.create'), '1', 'create', 'posts/1'"
#define WORK "unnest('{1,100001,199999}'::int[])"

// `add` makes a row that waits for each `seq`.
static const struct {
    const char *program, *lanes, *application, *table, *index;
    const char *add, *finish, *is_empty;
} queues[] = {
    {"rowbell-relay", nullptr, "rowbell-relay", "events", "events_claim", EVENTS "select seq, " POST ", null",
     "delete from rowbell.events", "select count(*) = count(fanned_out_at) from rowbell.events"},
    {"rowbell-dispatcher", "webhook", "rowbell-dispatcher", "jobs", "jobs_pkey",
     "insert into rowbell.jobs select 2, seq", "delete from rowbell.jobs", NO_JOBS},
    {"rowbell-dispatcher", "sse", "rowbell-dispatcher-main", "jobs", "jobs_pkey",
     "insert into rowbell.jobs select 1, seq", "delete from rowbell.jobs", NO_JOBS},
    {"rowbell-dispatcher", "webhook", "rowbell-dispatcher", "jobs_waiting", "jobs_waiting_due",
     "insert into rowbell.jobs_waiting select 2, seq, 'waiting', current_date - 1 + seq * interval '10 ms'",
     "delete from rowbell.jobs_waiting", "select count(*) = 0 from rowbell.job_states"},
};

// Records how many index entries each claim has read.
static const char spy[] =
    "create table claims (n serial, entries bigint);"
    "create function spy() returns trigger language plpgsql security definer as $$ begin"
    "  if current_setting('application_name') = '%s' then"
    "    insert into public.claims (entries) values (pg_stat_get_xact_tuples_returned('rowbell.%s'::regclass));"
    "    perform pg_stat_force_next_flush();"
    "  end if; return null; end $$;"
    "create trigger spy after update or delete on rowbell.%s execute function spy()";

// The short ways run no UPDATE if they find nothing. This gives them one, so that the spy sees each of their claims.
static const char spy_on_short_ways[] =
    "do $do$ begin"
    "  execute replace(pg_get_functiondef('rowbell.claim_few'::regproc), 'end $function$',"
    "                  'update rowbell.jobs set lost = 0 where false; end $function$');"
    "end $do$";

static void add(PGconn *conn, int which, const char *seqs) {
    char sql[400];
    snprintf(sql, sizeof sql, "%s from %s as seq", queues[which].add, seqs);
    sql_run(conn, sql);
}

START_TEST(no_claim_reads_all_finished_rows) { // G2, G4, G5
    fixture_database();
    PGconn *conn = fixture_connect(), *snapshot = fixture_connect();
    fixture_need_server(conn, 15); // for the spy
    sql_run(conn, "create table posts (id int primary key); select rowbell.publish('posts');"
                  "select setval('rowbell.events_seq_seq', 200000)");
    ck_assert_int_eq(webhook(conn, "w", receiver_start(), ""), 2);
    if (queues[_i].lanes) {
        sql_run(conn, EVENTS "select " WORK ", " POST ", now()");
    }
    sql_run(snapshot, "begin isolation level repeatable read; select 1");
    add(conn, _i, "generate_series(1, 200000)");
    sql_run(conn, queues[_i].finish);
    char sql[800];
    snprintf(sql, sizeof sql, spy, queues[_i].application, queues[_i].index, queues[_i].table);
    sql_run(conn, sql);
    sql_run(conn, spy_on_short_ways);

    // The first claims know nothing about the finished rows.
    daemon_start(queues[_i].program,
                 queues[_i].lanes ? WITH("--allow-egress", "127.0.0.1", "--lanes", queues[_i].lanes) : nullptr);
    sql_wait(conn, HANG_MS, "select count(*) > 10 from claims");
    add(conn, _i, WORK); // without a NOTIFY
    sql_wait(conn, 5 * HANG_MS, queues[_i].is_empty);
    ck_assert_int_le(sql_int(conn, "select max(entries) from claims where n > 10"), 110000);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting"), 0);
}
END_TEST

START_TEST(a_new_process_begins_at_the_stored_start) {
    fixture_database();
    PGconn *conn = fixture_connect(), *snapshot = fixture_connect();
    fixture_need_server(conn, 15); // for the spy
    sql_run(conn, "create table posts (id int primary key); select rowbell.publish('posts');"
                  "select setval('rowbell.events_seq_seq', 200001)");
    ck_assert_int_eq(webhook(conn, "w", receiver_start(), ""), 2);
    sql_run(snapshot, "begin isolation level repeatable read; select 1");
    for (int which = 0; which < 3; which++) {
        add(conn, which, "generate_series(1, 100000)");
        sql_run(conn, queues[which].finish);
    }
    sql_run(conn, EVENTS "select 200000, " POST ", now()");
    sql_wait(conn, HANG_MS, "select rowbell.vacuum_is_behind()");
    fixture_raise_starts(conn);
    char sql[800];
    snprintf(sql, sizeof sql, spy, queues[_i].application, queues[_i].index, queues[_i].table);
    sql_run(conn, sql);
    sql_run(conn, spy_on_short_ways);

    add(conn, _i, _i == 0 ? "abs(200001)" : "abs(200000)");
    daemon_start(queues[_i].program,
                 queues[_i].lanes ? WITH("--allow-egress", "127.0.0.1", "--lanes", queues[_i].lanes) : nullptr);
    sql_wait(conn, HANG_MS, queues[_i].is_empty);
    ck_assert_int_le(sql_int(conn, "select entries from claims order by n limit 1"), 100);
}
END_TEST

// A lock stands for a claim that is too slow. The relay's limit is 30 s, so only the simulation covers it.
START_TEST(work_is_found_after_a_first_claim_that_timed_out) { // G4, G5
    PGconn *conn = fresh(), *holder = fixture_connect();
    queue(conn, _i == 1 ? webhook(conn, "w", receiver_start(), "") : 1, 3);
    sql_run(
        conn,
        "create sequence claims; create function stall() returns trigger language plpgsql security definer as $$ begin"
        "  if current_setting('application_name') ~ 'dispatcher(-main)?$' and nextval('public.claims') = 1 then"
        "    perform pg_advisory_xact_lock(1);"
        "  end if; return null; end $$;"
        "create trigger stall after update or insert on rowbell.stream_log execute function stall();"
        "create trigger stall after update on rowbell.jobs execute function stall()");
    sql_run(holder, "select pg_advisory_lock(1)");
    struct daemon *daemon = start(_i == 1 ? webhook_only : sse_only);
    daemon_wait_log(daemon, _i == 1 ? "round_failed" : "append_failed", HANG_MS);
    sql_wait(conn, 5 * HANG_MS, NO_JOBS);
}
END_TEST

void sweeps_tests(Suite *suite) {
    add_long_loop_test(suite_case(suite, "sweeps", 600), no_claim_reads_all_finished_rows, 0, 4);
    add_long_loop_test(suite_case(suite, "stored_start", 600), a_new_process_begins_at_the_stored_start, 0, 3);
    tcase_add_loop_test(suite_long_case(suite, "sweep_timeouts", 600), work_is_found_after_a_first_claim_that_timed_out,
                        1, 3);
}
