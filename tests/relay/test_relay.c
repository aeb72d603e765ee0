// The relay's guarantees with the real program on real PostgreSQL: G2 nothing skipped, G3 fan-out exactly once.
#include "tests/relay/world.h"
#include "tests/support/pgbouncer.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int64_t webhook(PGconn *conn, const char *name, const char *types, const char *scope) {
    char sql[300];
    snprintf(sql, sizeof sql,
             "select subscription_id from rowbell.add_webhook('%s', 'https://example.com/', '%s', %s, "
             "all_scopes => %s is null)",
             name, types, scope, scope);
    return sql_int(conn, sql);
}

START_TEST(types_and_scopes_are_matched) { // G7
    PGconn *conn = fresh();
    int64_t all = webhook(conn, "all", "{*}", "null");
    int64_t deletes = webhook(conn, "deletes", "{*.delete}", "null");
    int64_t posts_a = webhook(conn, "posts-a", "{posts.*}", "'a'");
    int64_t exact = webhook(conn, "exact", "{thing.happened,posts.update}", "null");
    int64_t none = webhook(conn, "none", "{other.*}", "null");
    sql_run(conn, "insert into posts values (1, 'x', 'a'); insert into posts values (2, 'x', 'b');"
                  "insert into posts values (3, 'x', null); update posts set title = 'y' where id = 2;"
                  "delete from posts where id = 1; truncate posts; select rowbell.record('thing.happened', 's')");
    relay();
    sql_wait(conn, 10000, ALL_FANNED);
    char expected[400];
    snprintf(expected, sizeof expected,
             "{1,%1$d,%3$d} {1,%1$d} {1,%1$d} {1,%1$d,%4$d} {1,%1$d,%2$d,%3$d} {1,%1$d,%2$d,%3$d} {%1$d,%4$d}",
             (int)all, (int)deletes, (int)posts_a, (int)exact);
    ck_assert_str_eq(sql_text(conn, "select string_agg(fanout::text, ' ' order by seq) from rowbell.events"), expected);
    ck_assert_int_eq(sql_int(conn, "select count(*) from (select subscription_id, event_seq from rowbell.jobs except "
                                   "select unnest(fanout), seq from rowbell.events) as d"),
                     0);
    ck_assert_int_eq(
        sql_int(conn, "select count(*) - (select sum(cardinality(fanout)) from rowbell.events) from rowbell.jobs"), 0);
    (void)none;
}
END_TEST

START_TEST(a_type_declared_after_the_subscription_is_matched) {
    PGconn *conn = fresh();
    webhook(conn, "later", "{later.*}", "null");
    sql_run(conn,
            "create table later (id int primary key); select rowbell.publish('later'); insert into later values (1)");
    relay();
    sql_wait(conn, 10000, ALL_FANNED);
    ck_assert_int_eq(sql_int(conn, "select cardinality(fanout) from rowbell.events"), 2);
}
END_TEST

START_TEST(what_may_not_leave_by_webhook_does_not) {
    PGconn *conn = fresh();
    sql_run(conn, "select rowbell.declare_type('secret.thing'); create table inner_only (id int primary key);"
                  "select rowbell.publish('inner_only', webhook => false)");
    webhook(conn, "all", "{*}", "null");
    ck_assert_str_eq(
        sql_error(conn, "select rowbell.add_webhook('w', 'https://x.example/', '{secret.thing}', all_scopes => true)"),
        "42501");
    sql_run(conn, "select rowbell.record('secret.thing', 's'); insert into inner_only values (1)");
    relay();
    sql_wait(conn, 10000, ALL_FANNED);
    ck_assert_str_eq(sql_text(conn, "select string_agg(fanout::text, ' ' order by seq) from rowbell.events"), "{} {1}");
}
END_TEST

START_TEST(interleaved_commits_lose_nothing) { // G2: the lower seq commits last
    PGconn *conn = fresh();
    PGconn *late = fixture_connect();
    relay();
    sql_run(late, "begin; insert into posts values (1, 'late', null)");
    sql_run(conn, "insert into posts values (2, 'early', null)");
    sql_wait(conn, 10000, "select count(*) = 1 from rowbell.events where fanned_out_at is not null");
    sql_run(late, "commit");
    sql_wait(conn, 10000, "select count(*) = 2 from rowbell.events where fanned_out_at is not null");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 2);
}
END_TEST

START_TEST(sixteen_writers_with_rollbacks_and_a_long_one_lose_nothing) { // G2
    PGconn *conn = fresh();
    webhook(conn, "w", "{*}", "null");
    PGconn *longest = fixture_connect();
    sql_run(longest, "begin; insert into posts values (-1, 'long', null)");
    relay();
    relay();
    constexpr int WRITERS = 16;
    constexpr int ROUNDS = 30;
    PGconn *writers[WRITERS];
    for (int i = 0; i < WRITERS; i++) {
        writers[i] = fixture_connect();
    }
    for (int round = 0; round < ROUNDS; round++) {
        for (int i = 0; i < WRITERS; i++) {
            char sql[200];
            int id = round * WRITERS + i;
            snprintf(sql, sizeof sql,
                     "begin; insert into posts values (%d, 'x', null); select pg_sleep(random() * 0.01); %s", id,
                     id % 3 == 0 ? "rollback" : "commit");
            ck_assert_int_eq(PQsendQuery(writers[i], sql), 1);
        }
        for (int i = 0; i < WRITERS; i++) {
            PGresult *result;
            while ((result = PQgetResult(writers[i]))) {
                ck_assert_int_ne(PQresultStatus(result), PGRES_FATAL_ERROR);
                PQclear(result);
            }
        }
    }
    sql_wait(conn, 20000, ALL_FANNED);
    sql_run(longest, "commit");
    sql_wait(conn, 20000, "select count(*) = 1 from rowbell.events where key = '-1' and fanned_out_at is not null");
    // What was committed is taken from the table, not from the outbox.
    ck_assert_int_eq(
        sql_int(conn, "select count(*) from posts p where not exists (select from rowbell.jobs j join rowbell.events e "
                      "on e.seq = j.event_seq where e.key = p.id::text and j.subscription_id = 2)"),
        0);
    ck_assert_int_eq(sql_int(conn, "select count(*) - 2 * (select count(*) from posts) from rowbell.jobs"), 0);
}
END_TEST

START_TEST(a_batch_never_exceeds_200) {
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts select i, 'x', null from generate_series(1, 2000) i");
    relay();
    sql_wait(conn, 10000, ALL_FANNED);
    ck_assert_int_ge(sql_int(conn, "select count(distinct xmin::text) from rowbell.jobs"), 10);
    ck_assert_int_le(
        sql_int(conn, "select max(n) from (select count(*) as n from rowbell.jobs group by xmin::text) as t"), 200);
}
END_TEST

// A row that the database refuses, as a constraint of a curious operator would.
static void refuse_jobs_of(PGconn *conn, const char *condition) {
    char sql[400];
    snprintf(sql, sizeof sql,
             "create function refuse() returns trigger language plpgsql as $$ begin if %s then raise exception "
             "'refused' using "
             "errcode = 'check_violation'; end if; return new; end $$;"
             "create trigger refuse before insert on rowbell.jobs for each row execute function refuse()",
             condition);
    sql_run(conn, sql);
}

// A failed event is not retried until the test makes it due, however slow the machine is.
static void postpone_retries(PGconn *conn) {
    sql_run(conn, "create function postpone() returns trigger language plpgsql as $$ begin "
                  "new.retry_at := new.retry_at + interval '1 hour'; return new; end $$;"
                  "create trigger postpone before update on rowbell.events for each row "
                  "when (new.fanout_attempts > old.fanout_attempts) execute function postpone()");
}

START_TEST(one_bad_row_leaves_199_delivered_in_the_same_pass) {
    PGconn *conn = fresh();
    postpone_retries(conn);
    refuse_jobs_of(conn, "(select key = '77' from rowbell.events where seq = new.event_seq)");
    sql_run(conn, "insert into posts select i, 'x', null from generate_series(1, 200) i");
    struct daemon *daemon = relay();
    sql_wait(conn, 10000, "select count(*) = 199 from rowbell.events where fanned_out_at is not null");
    daemon_wait_log(daemon, "event_set_aside", 5000);
    ck_assert_str_eq(sql_text(conn,
                              "select key || ' ' || fanout_attempts || ' ' || (retry_at > now()) || ' ' || last_error "
                              "from rowbell.events where fanned_out_at is null"),
                     "77 1 true refused");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 199);
    // Mended, it goes out by itself when its retry is due.
    sql_run(conn, "drop trigger refuse on rowbell.jobs; update rowbell.events set retry_at = now() where key = '77';"
                  "update rowbell.events_set_aside set retry_at = now()");
    sql_wait(conn, 10000, ALL_FANNED);
}
END_TEST

START_TEST(poisoned_after_5_failures_not_4_and_requeued) {
    PGconn *conn = fresh();
    refuse_jobs_of(conn, "new.event_seq > 0");
    sql_run(conn, "insert into posts values (1, 'x', null)");
    sql_run(conn,
            "create table waits (failures int, wait interval);"
            "create function note() returns trigger language plpgsql as $$ begin "
            "insert into public.waits values (new.fanout_attempts, new.retry_at - now()); return null; end $$;"
            "create trigger note after update on rowbell.events for each row "
            "when (new.fanout_attempts > old.fanout_attempts and new.poisoned_at is null) execute function note()");
    struct daemon *daemon = relay();
    for (int failures = 1; failures <= 4; failures++) {
        char sql[200];
        snprintf(sql, sizeof sql, "select count(*) from waits where failures = %d", failures);
        sql_wait(conn, HANG_MS, sql);
        ck_assert_str_eq(sql_text(conn, "select bool_and(wait / 2 ^ failures between '0.8 s' and '1.2 s') from waits"),
                         "t");
        sql_run(conn, "update rowbell.events_set_aside set retry_at = now() where retry_at > now()"); // skip the wait
    }
    sql_wait(conn, 10000, "select count(*) from rowbell.events where fanout_attempts = 5 and poisoned_at is not null");
    daemon_wait_log(daemon, "event_poisoned", 5000);
    ck_assert_int_eq(sql_int(conn, "select rowbell.requeue_events(dry_run => true)"), 1);
    sql_run(conn, "drop trigger refuse on rowbell.jobs");
    ck_assert_int_eq(sql_int(conn, "select rowbell.requeue_events()"), 1);
    sql_wait(conn, 10000, ALL_FANNED);
    ck_assert_int_eq(sql_int(conn, "select rowbell.requeue_events()"), 0);
}
END_TEST

START_TEST(four_relays_fan_out_once_and_count_a_failing_round_once) { // G3
    PGconn *conn = fresh();
    webhook(conn, "w", "{*}", "null");
    postpone_retries(conn);
    refuse_jobs_of(conn, "(select key = '-7' from rowbell.events where seq = new.event_seq)");
    for (int i = 0; i < 4; i++) {
        relay();
    }
    sql_run(conn, "insert into posts select i, 'x', null from generate_series(1, 5000) i; insert into posts values "
                  "(-7, 'bad', null);"
                  "insert into posts select i, 'x', null from generate_series(5001, 10000) i");
    sql_wait(conn, 30000, "select count(*) = 10000 from rowbell.events where fanned_out_at is not null");
    sql_wait(conn, 10000, "select count(*) from rowbell.events where fanout_attempts > 0");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 20000);
    ck_assert_int_eq(sql_int(conn, "select fanout_attempts from rowbell.events where key = '-7'"), 1);
}
END_TEST

START_TEST(killed_at_random_claims_again_and_never_twice) { // G3: claim, jobs and mark are one
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts select i, 'x', null from generate_series(1, 30000) i");
    for (int i = 0; i < 15; i++) {
        struct daemon *daemon = daemon_start("rowbell-relay", fast);
        daemon_wait_log(daemon, "relay_started", 10000);
        int64_t before = sql_int(conn, "select count(*) from rowbell.events where fanned_out_at is not null");
        char sql[200];
        snprintf(sql, sizeof sql,
                 "select count(*) > %lld or count(*) = 30000 from rowbell.events where fanned_out_at is not null",
                 (long long)before);
        sql_wait(conn, 10000, sql);
        daemon_signal(daemon, SIGKILL);
        daemon_wait_exit(daemon, 5000);
    }
    relay();
    sql_wait(conn, 20000, ALL_FANNED);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 30000);
}
END_TEST

// G3, in each kind of pass. Another session only touches the event, or fans it out as a relay would.
START_TEST(a_row_changed_between_snapshot_and_lock_is_fanned_out_once) {
    enum : int { SHORT, SIMPLE, CONDITIONS, KINDS };
    int kind = _i % KINDS;
    bool taken = _i >= KINDS;
    PGconn *conn = fresh();
    PGconn *other = fixture_connect();
    // The claim calls this function when it reads the first event: after its snapshot, before its locks. It is replaced
    // first, because a pass that has checked its plan just before would not call it.
    sql_run(fixture_admin(), "create or replace function rowbell.net_is_flagged(fanout_via bigint[]) returns boolean "
                             "language plpgsql as $$ begin perform pg_advisory_xact_lock_shared(4242); return false; "
                             "end $$");
    struct daemon *daemon =
        daemon_start("rowbell-relay", (const char *const[]){"--poll", "20ms", "--database-url",
                                                            fixture_login("rowbell_relay"), nullptr});
    daemon_wait_log(daemon, "relay_started", 10000);
    if (kind == CONDITIONS) {
        sql_run(conn, "select rowbell.add_webhook('picky', 'https://example.com/', '{posts.*}', null, "
                      "'{\"condition\": \"$.key != \\\"0\\\"\"}', all_scopes => true)");
    }
    if (kind != SHORT) { // after a large batch, the relay expects another
        sql_run(conn, "insert into posts select i, 'x', null from generate_series(100, 249) i");
        sql_wait(conn, 10000, ALL_FANNED);
    }
    sql_run(other, "select pg_advisory_lock(4242)");
    sql_run(fixture_admin(), "delete from rowbell.jobs");
    sql_run(conn, "insert into posts select i, 'x', null from generate_series(1, 3) i");
    sql_wait(fixture_admin(), 10000,
             "select count(*) from pg_stat_activity where application_name = 'rowbell-relay' and wait_event = "
             "'advisory' and datname = current_database()");
    sql_run(other, taken ? "update rowbell.events set fanned_out_at = now(), fanout = '{}' where key = '2'"
                         : "update rowbell.events set last_error = 'touched' where key = '2'");
    sql_run(other, "select pg_advisory_unlock(4242)");
    sql_wait(conn, 10000, ALL_FANNED);
    int jobs = (taken ? 2 : 3) * (kind == CONDITIONS ? 2 : 1);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), jobs);
    // The touched row is left to a second pass.
    ck_assert_int_eq(
        sql_int(conn, "select count(distinct fanned_out_at) from rowbell.events where key in ('1', '2', '3')"), 2);
    ck_assert_int_eq(sql_int(conn, "select sum(fanout_attempts) from rowbell.events"), 0);
}
END_TEST

// A session keeps one event locked; the others go out, whatever kind of pass takes them.
START_TEST(a_locked_event_holds_back_no_other) {
    enum : int { PLAIN, CONDITIONS, ONE_BY_ONE };
    PGconn *conn = fresh();
    PGconn *other = fixture_connect();
    if (_i == CONDITIONS) {
        sql_run(conn, "select rowbell.add_webhook('picky', 'https://example.com/', '{posts.*}', null, "
                      "'{\"condition\": \"$.key != \\\"0\\\"\"}', all_scopes => true)");
    }
    sql_run(conn, "insert into posts select i, 'x', null from generate_series(1, 3) i");
    if (_i == ONE_BY_ONE) {
        postpone_retries(conn);
        refuse_jobs_of(conn, "new.event_seq > 0");
        relay();
        sql_wait(conn, 10000, "select count(*) = 3 from rowbell.events where fanout_attempts = 1");
        sql_run(conn, "update rowbell.events set retry_at = now()"); // relays go by events_set_aside
    }
    sql_run(other, "begin; select from rowbell.events where key = '2' for update");
    if (_i == ONE_BY_ONE) {
        sql_run(conn, "drop trigger refuse on rowbell.jobs; update rowbell.events_set_aside set retry_at = now() - "
                      "interval '1 min' + event_seq % 1000 * interval '1 ms'");
    } else {
        relay();
    }
    // A relay that waits gets past the event too: its pass times out, and it retries the events one by one.
    char waits[200], passed_or_waits[300];
    snprintf(waits, sizeof waits, "select count(*) from pg_locks where not granted and transactionid = '%s'",
             sql_text(other, "select pg_current_xact_id()::xid"));
    snprintf(passed_or_waits, sizeof passed_or_waits,
             "select count(*) = 2 or (%s) > 0 from rowbell.events where fanned_out_at is not null", waits);
    sql_wait(conn, 60000, passed_or_waits);
    ck_assert_int_eq(sql_int(conn, waits), 0);
    sql_run(other, "commit");
    sql_wait(conn, 60000, ALL_FANNED);
}
END_TEST

START_TEST(a_paused_subscriptions_jobs_are_held) {
    PGconn *conn = fresh();
    webhook(conn, "w", "{*}", "null");
    sql_run(conn, "select rowbell.set_subscription_state('w', 'paused'); insert into posts values (1, 'x', null)");
    relay();
    sql_wait(conn, 10000, ALL_FANNED);
    ck_assert_str_eq(sql_text(conn, "select state from rowbell.job_states where subscription_id = 2"), "held");
    // What becomes active again is let go by the dispatcher that owns it; what comes now goes the ordinary way.
    sql_run(conn, "select rowbell.set_subscription_state('w', 'active'); insert into posts values (2, 'x', null)");
    sql_wait(conn, 10000, ALL_FANNED);
    ck_assert_str_eq(sql_text(conn, "select string_agg(state, ' ' order by event_seq) from rowbell.job_states where "
                                    "subscription_id = 2"),
                     "held ready");
}
END_TEST

START_TEST(comes_back_by_itself_after_its_connection_is_cut) {
    PGconn *conn = fresh();
    struct daemon *daemon = relay();
    sql_run(
        conn,
        "select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'rowbell-relay' and datname = "
        "current_database()");
    daemon_wait_log(daemon, "database_lost", 5000);
    sql_run(conn, "insert into posts values (1, 'x', null)");
    sql_wait(conn, 10000, ALL_FANNED);
}
END_TEST

START_TEST(sigterm_ends_at_once_and_once_drains) {
    PGconn *conn = fresh();
    struct daemon *daemon = relay();
    daemon_signal(daemon, SIGTERM);
    ck_assert_int_eq(daemon_wait_exit(daemon, 5000), 0);
    sql_run(conn, "insert into posts select i, 'x', null from generate_series(1, 450) i");
    const char *out, *err;
    ck_assert_int_eq(program_run("rowbell-relay", (const char *const[]){"--once", nullptr}, &out, &err), 0);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 450);
}
END_TEST

START_TEST(bad_starts_are_one_line_with_a_remedy) {
    fresh();
    static const struct {
        const char *arguments[5];
        int status;
        const char *says;
    } starts[] = {
        {{"--database-url", "postgres://nobody@127.0.0.1:1/x", nullptr}, 3, "--database-url"},
        {{"--database-url", "nonsense", nullptr}, 2, "postgres://"},
        {{"--sweep", "2h", nullptr}, 2, "--sweep"},
        {{"--poll", "5", nullptr}, 2, "200ms"},
        {{"--frobnicate", nullptr}, 2, "--frobnicate"},
        {{"--admin-listen", "127.0.0.1:99999", nullptr}, 2, "--admin-listen"},
    };
    for (size_t i = 0; i < sizeof starts / sizeof *starts; i++) {
        const char *out, *err;
        int status = program_run("rowbell-relay", starts[i].arguments, &out, &err);
        ck_assert_msg(status == starts[i].status && strstr(err, starts[i].says), "%s: %d, %s", starts[i].arguments[0],
                      status, err);
        ck_assert_msg(strchr(err, '\n') == err + strlen(err) - 1, "not one line: %s", err);
    }
    const char *out, *err;
    fixture_empty_database();
    ck_assert_int_eq(program_run("rowbell-relay", (const char *const[]){nullptr}, &out, &err), 4);
    ck_assert_ptr_nonnull(strstr(err, "rowbell migrate"));
}
END_TEST

// The counters follow the commit, which others see first.
static bool has_counted_250(void *url) {
    const char *body;
    ck_assert_int_eq(http_get(url, &body), 200);
    return strstr(body, "\nrowbell_fanout_events_total 250\n") && strstr(body, "\nrowbell_fanout_jobs_total 250\n");
}

START_TEST(metrics_and_readiness_tell) {
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts select i, 'x', null from generate_series(1, 250) i");
    struct daemon *daemon = relay();
    sql_wait(conn, 10000, ALL_FANNED);
    char url[100];
    const char *body;
    snprintf(url, sizeof url, "http://127.0.0.1:%d/metrics", daemon_log_port(daemon, "admin"));
    wait_for(has_counted_250, url, 10000, "250 events and 250 jobs in /metrics");
    snprintf(url, sizeof url, "http://127.0.0.1:%d/readyz", daemon_log_port(daemon, "admin"));
    ck_assert_int_eq(http_get(url, &body), 200);
}
END_TEST

START_TEST(a_failure_at_each_step_of_the_pass_leaves_all_or_nothing) { // G3
    // The steps of a pass in the order in which it writes, and the commit itself.
    static const char *const steps[] = {
        "before update on rowbell.events",
        "before insert on rowbell.jobs",
        "after insert on rowbell.jobs",
        "before insert on rowbell.jobs_waiting",
        "deferred",
    };
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        PGconn *conn = fresh();
        webhook(conn, "held", "{*}", "null");
        sql_run(
            conn,
            "select rowbell.set_subscription_state('held', 'paused');"
            "create function full_disk() returns trigger language plpgsql as $$ begin raise exception 'no room' using "
            "errcode = 'disk_full'; end $$");
        char sql[300];
        if (strcmp(steps[i], "deferred") == 0) {
            snprintf(
                sql, sizeof sql,
                "create constraint trigger t after insert on rowbell.jobs deferrable initially deferred for each row "
                "execute function full_disk()");
        } else {
            snprintf(sql, sizeof sql, "create trigger t %s for each row execute function full_disk()", steps[i]);
        }
        sql_run(conn, "insert into posts select i, 'x', null from generate_series(1, 10) i");
        sql_run(conn, sql);
        struct daemon *daemon = relay();
        daemon_wait_log(daemon, "pass_failed", 10000);
        ck_assert_int_eq(
            sql_int(conn, "select (select count(*) from rowbell.jobs) + (select count(*) from rowbell.jobs_waiting) + "
                          "(select count(*) from rowbell.events where fanned_out_at is not null or "
                          "fanout_attempts > 0)"),
            0);
        sql_run(conn, strstr(steps[i], "events")    ? "drop trigger t on rowbell.events"
                      : strstr(steps[i], "waiting") ? "drop trigger t on rowbell.jobs_waiting"
                                                    : "drop trigger t on rowbell.jobs");
        sql_wait(conn, 10000, ALL_FANNED);
        ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 10);
        ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting where state = 'held'"), 10);
    }
}
END_TEST

START_TEST(every_event_of_a_subject_reaches_who_does_not_coalesce) {
    PGconn *conn = fresh();
    int64_t all = webhook(conn, "all", "{posts.*}", "null");
    int64_t latest =
        sql_int(conn, "insert into rowbell.subscriptions (name, kind, types, \"coalesce\") values ('latest', 'index', "
                      "'{posts.*}', true) returning id");
    sql_run(conn, "insert into posts values (1, 'a', null), (2, 'a', null); update posts set title = 'b' where id = 1;"
                  "update posts set title = 'c' where id = 1; delete from posts where id = 2");
    relay();
    sql_wait(conn, 10000, ALL_FANNED);
    char sql[200];
    snprintf(sql, sizeof sql, "select count(*) from rowbell.jobs where subscription_id = %d", (int)all);
    ck_assert_int_eq(sql_int(conn, sql), 5);
    snprintf(sql, sizeof sql,
             "select string_agg(e.subject || ' ' || e.op, ', ' order by e.seq) from rowbell.jobs j join "
             "rowbell.events e on e.seq = j.event_seq where subscription_id = %d",
             (int)latest);
    ck_assert_str_eq(sql_text(conn, sql), "posts/1 update, posts/2 delete");
    // The covered events name the one that stands for them, and only it lists the subscription.
    ck_assert_int_eq(
        sql_int(conn, "select count(*) from rowbell.events e join rowbell.events v on v.seq = e.fanout_via[1] where "
                      "cardinality(e.fanout_via) = 1 and v.subject = e.subject and v.seq > e.seq and "
                      "cardinality(v.fanout) = cardinality(e.fanout) + 1"),
        3);
    // A change that arrives while its job runs gets a job of its own.
    sql_run(conn, "update rowbell.jobs set lease_until = now() + interval '1 min', lease_token = 1;"
                  "update posts set title = 'd' where id = 1");
    sql_wait(conn, 10000, ALL_FANNED);
    ck_assert_str_eq(sql_text(conn, sql), "posts/1 update, posts/2 delete, posts/1 update");
}
END_TEST

START_TEST(a_customers_condition_without_a_result_is_a_detail_in_the_log) {
    PGconn *conn = fresh();
    sql_run(conn,
            "select rowbell.add_webhook(n, 'https://example.com/', '{thing.happened}', null, "
            "  jsonb_build_object('condition', '$.' || n), all_scopes => true) from unnest('{theirs,ours}'::text[]) n;"
            "update rowbell.subscriptions set customer = 'acme' where name = 'theirs';"
            "select rowbell.record('thing.happened', 'a', '{\"ours\": true}')");
    struct daemon *daemon = daemon_start("rowbell-relay", WITH("--log-level", "debug"));
    daemon_wait_log(daemon, "level=debug event=job_poisoned", HANG_MS);
    sql_run(conn, "select rowbell.record('thing.happened', 'b')");
    daemon_wait_log(daemon, "level=error event=job_poisoned process=rowbell-relay class=condition jobs=2", HANG_MS);
}
END_TEST

START_TEST(a_condition_decides_and_one_that_is_not_boolean_poisons_its_job_alone) {
    PGconn *conn = fresh();
    int64_t plain = webhook(conn, "plain", "{*}", "null");
    sql_run(conn, "select rowbell.add_webhook('pro', 'https://example.com/', '{thing.happened}', null, "
                  "'{\"condition\": \"$.plan == \\\"pro\\\"\"}', all_scopes => true);"
                  "select rowbell.add_webhook('value', 'https://example.com/', '{thing.happened}', null, "
                  "'{\"condition\": \"$.flag\"}', all_scopes => true);"
                  "select rowbell.add_webhook('table', 'https://example.com/', '{posts.*}', null, "
                  "'{\"condition\": \"$.table == \\\"posts\\\" && $.key == \\\"7\\\" && $.op == \\\"create\\\"\"}', "
                  "all_scopes => true)");
    sql_run(
        conn,
        "select rowbell.record('thing.happened', 'a', '{\"plan\": \"pro\", \"flag\": true}');"
        "select rowbell.record('thing.happened', 'b', '{\"plan\": \"free\", \"flag\": null}');"
        "select rowbell.record('thing.happened', 'c', '{\"flag\": 5}'); select rowbell.record('thing.happened', 'd');"
        "insert into posts values (7, 'x', null), (8, 'x', null)");
    struct daemon *daemon = relay();
    sql_wait(conn, 10000, ALL_FANNED);
    const char *jobs =
        sql_text(conn, "select string_agg(s.name || ' ' || e.subject || ' ' || j.state, ', ' order by s.name, e.seq) "
                       "from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id join "
                       "rowbell.events e on e.seq = j.event_seq where s.name not in ('plain', 'stream')");
    // $.plan == "pro" of {} is jsonpath's false; $.flag of {} is nothing at all, which is no answer.
    ck_assert_str_eq(jobs, "pro a ready, table posts/7 ready, value a ready, value c poisoned, value d poisoned");
    char sql[200];
    snprintf(sql, sizeof sql, "select count(*) from rowbell.jobs where subscription_id = %d", (int)plain);
    ck_assert_int_eq(sql_int(conn, sql), 6);
    daemon_wait_log(daemon, "job_poisoned", 5000);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting where last_class = 'condition'"), 2);
    ck_assert_int_eq(sql_int(conn, "select rowbell.requeue_jobs(subscription => 'value')"), 2);
    static const char *const refused[] = {"$.a ==", "$.a == $x", "$[*] ? (@.b > $\\\"y\\\")"};
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        char add[300];
        snprintf(add, sizeof add,
                 "select rowbell.add_webhook('x', 'https://example.com/', '{*}', null, '{\"condition\": \"%s\"}', "
                 "all_scopes => true)",
                 refused[i]);
        ck_assert_str_eq(sql_error(conn, add), "22023");
    }
    sql_run(conn, "select rowbell.add_webhook('dollar', 'https://example.com/', '{*}', null, '{\"condition\": "
                  "\"$.price == \\\"5 $\\\"\"}', all_scopes => true)");
}
END_TEST

START_TEST(plain_events_and_those_with_a_condition_share_batches) { // G3
    PGconn *conn = fresh();
    webhook(conn, "a", "{posts.*}", "'a'");
    sql_run(conn, "select rowbell.add_webhook('one', 'https://example.com/', '{posts.*}', 'b', "
                  "'{\"condition\": \"$.key starts with \\\"1\\\"\"}');"
                  // 50 tenants more, of which b's events have a condition to meet.
                  "insert into posts select i, 'x', case i % 3 when 0 then 'a' when 1 then 'b' else 'tenant-' || i end "
                  "from generate_series(1, 150) i");
    const char *out, *err;
    ck_assert_int_eq(program_run("rowbell-relay", (const char *const[]){"--once", nullptr}, &out, &err), 0);
    ck_assert_str_eq(sql_text(conn, "select string_agg(s.name || ' ' || n, ' ' order by s.name) from (select "
                                    "subscription_id, count(*) as n from rowbell.jobs group by 1) j join "
                                    "rowbell.subscriptions s on s.id = subscription_id"),
                     "a 50 one 22 stream 150");
    ck_assert_int_eq(sql_int(conn, "select count(*) from (select subscription_id, event_seq from rowbell.jobs except "
                                   "select unnest(fanout), seq from rowbell.events where fanned_out_at is not null) d"),
                     0);
    ck_assert_int_eq(sql_int(conn, "select sum(cardinality(fanout)) from rowbell.events"), 222);
    // No event has overtaken one that was deferred.
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events a join rowbell.events b on a.seq < b.seq "
                                   "where a.fanned_out_at > b.fanned_out_at"),
                     0);
}
END_TEST

START_TEST(a_condition_that_raises_an_error_leaves_the_others_jobs_and_poisons_nobody) {
    PGconn *conn = fresh();
    webhook(conn, "plain", "{*}", "null");
    // Past add_webhook's check: an unknown variable is 42704, which is not the data's fault and not the system's
    // either.
    sql_run(conn, "alter table rowbell.subscriptions disable trigger condition_of_subscription;"
                  "insert into rowbell.subscriptions (name, kind, types, condition) values ('raises', 'webhook', "
                  "'{*}', '$.a == $x')");
    sql_run(conn, "insert into posts values (1, 'x', null), (2, 'x', null)");
    relay();
    sql_wait(conn, 15000, ALL_FANNED);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 4);
    ck_assert_str_eq(sql_text(conn, "select string_agg(distinct state, ' ') from rowbell.jobs_waiting"), "held");
    ck_assert_int_eq(
        sql_int(conn, "select count(*) from rowbell.events where fanout_attempts > 0 or poisoned_at is not null"), 0);
}
END_TEST

START_TEST(a_sleeping_relay_is_woken_by_a_writer_and_by_nobody_else) {
    PGconn *conn = fresh();
    sql_run(conn, "select rowbell.set_wake('notify'); listen rowbell_events");
    // No fallback poll, and a sweep an hour away: only NOTIFY can wake it.
    struct daemon *daemon =
        daemon_start("rowbell-relay", (const char *const[]){"--poll", "0s", "--sweep", "1h", nullptr});
    daemon_wait_log(daemon, "listen_working", 10000);
    // No lock is not enough: it is taken on another connection than the passes, so perhaps later.
#define SLEEPS                                                                                                         \
    "select not exists (select from pg_locks where locktype = 'advisory' and classid = x'726f7766'::int and database " \
    "= (select oid from pg_database where datname = current_database())) and not exists (select from "                 \
    "pg_stat_activity where datname = current_database() and application_name = 'rowbell-relay' and (state <> 'idle' " \
    "or state_change > clock_timestamp() - interval '300 ms'))"
    for (int i = 1; i <= 3; i++) {
        sql_wait(conn, 10000, SLEEPS);
        char sql[100];
        snprintf(sql, sizeof sql, "insert into posts values (%d, 'x', null)", i);
        sql_run(conn, sql);
        sql_wait(conn, 10000, ALL_FANNED);
    }
    sql_wait(conn, 10000, SLEEPS);
    sql_run(conn, "select rowbell.record('thing.happened', 's')");
    sql_wait(conn, 10000, ALL_FANNED);
    // A write that rolls back, or changes nothing, announces nothing.
    sql_wait(conn, 10000, SLEEPS);
    for (PGnotify *earlier; PQconsumeInput(conn) && (earlier = PQnotifies(conn));) {
        PQfreemem(earlier);
    }
    sql_run(conn, "begin; insert into posts values (9, 'x', null); rollback; update posts set title = title");
    sql_run(conn, "select pg_notify('rowbell_events', 'last')");
    PGnotify *notify = nullptr;
    while (!notify) {
        ck_assert_int_eq(PQconsumeInput(conn), 1);
        notify = PQnotifies(conn);
    }
    ck_assert_str_eq(notify->extra, "last");
    PQfreemem(notify);
}
END_TEST

START_TEST(the_awake_lock_is_released_after_a_reconnect_while_awake) {
    PGconn *conn = fresh();
    PGconn *blocker = fixture_connect();
    struct daemon *daemon =
        daemon_start("rowbell-relay", (const char *const[]){"--poll", "0s", "--sweep", "1h", nullptr});
    daemon_wait_log(daemon, "listen_working", HANG_MS);
    sql_run(blocker, "begin; lock rowbell.events in exclusive mode"); // no pass ends, so the relay stays awake
#define PASSES "from pg_stat_activity where datname = current_database() and application_name = 'rowbell-relay'"
    for (int i = 0; i < 2; i++) {
        sql_run(conn, "select pg_terminate_backend(pid, 10000) " PASSES);
        sql_wait(conn, HANG_MS, "select count(*) = 1 " PASSES " and wait_event_type = 'Lock'");
    }
    sql_run(blocker, "rollback");
    sql_wait(conn, 20000, SLEEPS);
}
END_TEST

START_TEST(writers_pay_no_notify_while_a_relay_is_awake) {
    PGconn *conn = fresh();
    PGconn *awake = fixture_connect();
    sql_run(conn, "select rowbell.set_wake('notify'); listen rowbell_events");
    sql_run(awake, "select pg_advisory_lock_shared(x'726f7766'::int, 0)");
    sql_run(conn, "insert into posts values (1, 'x', null); select rowbell.record('thing.happened', 's')");
    ck_assert_int_eq(PQconsumeInput(conn), 1);
    ck_assert_ptr_null(PQnotifies(conn));
    sql_run(awake, "select pg_advisory_unlock_shared(x'726f7766'::int, 0)");
    sql_run(conn, "insert into posts values (2, 'x', null)");
    ck_assert_int_eq(PQconsumeInput(conn), 1);
    PGnotify *notify = PQnotifies(conn);
    ck_assert_ptr_nonnull(notify);
    PQfreemem(notify);
    ck_assert_int_eq(
        sql_int(conn, "select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()"), 0);
}
END_TEST

START_TEST(a_lost_notify_is_healed_by_the_sweep) {
    PGconn *conn = fresh();
    struct daemon *daemon =
        daemon_start("rowbell-relay", (const char *const[]){"--poll", "0s", "--sweep", "1s", nullptr});
    daemon_wait_log(daemon, "listen_working", 10000);
    sql_wait(conn, 10000, SLEEPS);
    sql_run(conn, "select rowbell.set_wake('poll'); insert into posts values (1, 'x', null)"); // sends no NOTIFY
    sql_wait(conn, 10000, ALL_FANNED);
}
END_TEST

START_TEST(two_phase_commit_works_under_wake_poll) {
    PGconn *conn = fresh();
    sql_run(conn, "select rowbell.set_wake('poll')");
    relay();
    sql_run(conn, "begin; insert into posts values (1, 'x', null); select rowbell.record('thing.happened', 's');"
                  "prepare transaction 'rowbell_test'");
    sql_run(conn, "insert into posts values (2, 'x', null)");
    sql_wait(conn, 10000, "select count(*) = 1 from rowbell.events where fanned_out_at is not null");
    sql_run(conn, "commit prepared 'rowbell_test'");
    sql_wait(conn, 10000, "select count(*) = 3 from rowbell.events where fanned_out_at is not null");
}
END_TEST

START_TEST(behind_a_transaction_pooler_it_polls_says_so_and_leaves_no_lock) {
    PGconn *conn = fresh();
    const char *pooled = pgbouncer_start("transaction", 2);
    char direct[300];
    snprintf(direct, sizeof direct, "postgres://%s:%s@%s:%s/%s", PQuser(conn), PQpass(conn), PQhost(conn), PQport(conn),
             PQdb(conn));
    // Told of a direct connection, everything works, and passes go through the pooler.
    struct daemon *daemon = daemon_start(
        "rowbell-relay", (const char *const[]){"--database-url", pooled, "--direct-database-url", direct, nullptr});
    daemon_wait_log(daemon, "listen_working", 15000);
    sql_run(conn, "insert into posts select i, 'x', null from generate_series(1, 500) i");
    sql_wait(conn, 10000, ALL_FANNED);
    daemon_signal(daemon, SIGTERM);
    ck_assert_int_eq(daemon_wait_exit(daemon, 5000), 0);
    // Not told, it finds out.
    daemon = daemon_start("rowbell-relay", (const char *const[]){"--database-url", pooled, "--poll", "50ms", nullptr});
    daemon_wait_log(daemon, "listen_not_working", 20000);
    ck_assert_int_eq((int)relay_metric(daemon, "rowbell_listen_working"), 0);
    sql_run(conn, "insert into posts values (1000, 'x', null)");
    sql_wait(conn, 10000, ALL_FANNED);
    ck_assert_int_eq(
        sql_int(conn, "select count(*) from pg_locks where locktype = 'advisory' and database = (select oid from "
                      "pg_database where datname = current_database())"),
        0);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "relay", 90);
    tcase_add_test(tcase, types_and_scopes_are_matched);
    add_long_test(tcase, a_type_declared_after_the_subscription_is_matched);
    tcase_add_test(tcase, what_may_not_leave_by_webhook_does_not);
    tcase_add_test(tcase, interleaved_commits_lose_nothing);
    add_long_test(tcase, sixteen_writers_with_rollbacks_and_a_long_one_lose_nothing);
    tcase_add_test(tcase, a_batch_never_exceeds_200);
    tcase_add_test(tcase, one_bad_row_leaves_199_delivered_in_the_same_pass);
    tcase_add_test(tcase, poisoned_after_5_failures_not_4_and_requeued);
    tcase_add_test(tcase, four_relays_fan_out_once_and_count_a_failing_round_once);
    add_long_test(tcase, killed_at_random_claims_again_and_never_twice);
    add_long_test(tcase, a_paused_subscriptions_jobs_are_held);
    add_long_test(tcase, comes_back_by_itself_after_its_connection_is_cut);
    tcase_add_test(tcase, sigterm_ends_at_once_and_once_drains);
    add_long_test(tcase, bad_starts_are_one_line_with_a_remedy);
    tcase_add_test(tcase, metrics_and_readiness_tell);
    add_long_test(tcase, a_failure_at_each_step_of_the_pass_leaves_all_or_nothing);
    add_long_test(tcase, every_event_of_a_subject_reaches_who_does_not_coalesce);
    add_long_test(tcase, a_customers_condition_without_a_result_is_a_detail_in_the_log);
    tcase_add_test(tcase, a_condition_decides_and_one_that_is_not_boolean_poisons_its_job_alone);
    add_long_test(tcase, plain_events_and_those_with_a_condition_share_batches);
    add_long_test(tcase, a_condition_that_raises_an_error_leaves_the_others_jobs_and_poisons_nobody);
    tcase_add_test(tcase, a_sleeping_relay_is_woken_by_a_writer_and_by_nobody_else);
    add_long_test(tcase, the_awake_lock_is_released_after_a_reconnect_while_awake);
    tcase_add_test(tcase, writers_pay_no_notify_while_a_relay_is_awake);
    tcase_add_test(tcase, a_lost_notify_is_healed_by_the_sweep);
    add_long_test(tcase, two_phase_commit_works_under_wake_poll);
    add_long_test(tcase, behind_a_transaction_pooler_it_polls_says_so_and_leaves_no_lock);
    tcase_add_loop_test(tcase, a_row_changed_between_snapshot_and_lock_is_fanned_out_once, 0, 3);
    add_long_loop_test(tcase, a_row_changed_between_snapshot_and_lock_is_fanned_out_once, 3, 6);
    add_long_loop_test(tcase, a_locked_event_holds_back_no_other, 0, 3);
    add_backlog_tests(suite);
}

int main(void) {
    return suite_main("relay", add_tests);
}
