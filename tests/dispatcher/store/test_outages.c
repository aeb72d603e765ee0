// No outcome is lost when a write fails or the database is unavailable (G4).
#include "common/base/clock.h"
#include "tests/dispatcher/world.h"
#include "tests/support/cluster.h"
#include "tests/support/tcp_proxy.h"
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

START_TEST(losing_the_session_loses_no_ack) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_hold(receiver, "");
    queue(conn, webhook(conn, "w", receiver, ""), 16);
    struct daemon *daemon = start(plain);
    receiver_wait(receiver, 16, WAIT_MS);
    sql_run(conn, "select pg_terminate_backend(pid) from pg_stat_activity where application_name like "
                  "'rowbell-dispatcher%' and datname = current_database()");
    daemon_wait_log(daemon, "database_lost", WAIT_MS);
    receiver_release(receiver);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(receiver_count(receiver), 16);
    ck_assert_int_eq(attempts(conn, "delivered"), 16);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts"), 16);
    stop(daemon);
}
END_TEST

// Failure seen in other systems: the outcome was not written after the call had succeeded.
// Everything that is written when an attempt has ended, and the commit of it.
static const struct {
    const char *trigger;
    bool killed;
} faults[] = {
    {"create trigger fault before delete on rowbell.jobs for each row execute function fault()", false},
    {"create trigger fault before insert on rowbell.jobs_waiting for each row execute function fault()", false},
    {"create trigger fault before insert on rowbell.attempts_stored for each row execute function fault()", false},
    {"create trigger fault before insert or update on rowbell.subscription_state for each row execute function fault()",
     false},
    {"create constraint trigger fault after insert on rowbell.attempts_stored deferrable initially deferred for each row "
     "execute "
     "function fault()",
     false},
    {"create trigger fault before delete on rowbell.jobs for each row execute function fault()", true},
    {"create constraint trigger fault after insert on rowbell.attempts_stored deferrable initially deferred for each row "
     "execute "
     "function fault()",
     true},
};

START_TEST(field_4_outcome_and_next_attempt_commit_together_or_the_same_id_is_sent_again) {
    PGconn *conn = fresh();
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 500, nullptr, 0);
    int subscription = webhook(conn, "w", receiver, ", \"retry\": [100, 100]");
    sql_run(conn,
            "create sequence faults; create function fault() returns trigger language plpgsql as $$ begin perform "
            "nextval('public.faults'); raise 'disk full' using errcode = '53100'; end $$");
    sql_run(conn, faults[_i].trigger);
    queue(conn, subscription, 1);
    struct daemon *daemon = start(webhook_only);
    sql_wait(conn, WAIT_MS, "select is_called and last_value >= 3 from faults");
    // Nothing of it is there, however often it was tried; the job is still this process's, and it was sent once.
    ck_assert_str_eq(sql_text(conn,
                              "select concat_ws(' ', (select count(*) from rowbell.attempts), (select count(*) from "
                              "rowbell.jobs_waiting), (select count(*) from rowbell.jobs where lease_until > now()))"),
                     "0 0 1");
    ck_assert_int_eq(receiver_count(receiver), 1);
    if (faults[_i].killed) {
        daemon_signal(daemon, SIGKILL);
        daemon_wait_exit(daemon, WAIT_MS);
        sql_wait(conn, WAIT_MS, NO_SESSIONS); // a round that it has sent would succeed without the fault
    }
    receiver_answer(receiver, 200, nullptr, 0);
    sql_run(conn, "drop function fault() cascade");
    if (faults[_i].killed) {
        start(webhook_only);
    }
    receiver_wait(receiver, 2, WAIT_MS);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.attempts where class = 'delivered'");
    ck_assert_int_eq(distinct_ids(receiver), 1);
    // Each request is an attempt with a number of its own, and the other way round.
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts"), receiver_count(receiver));
    ck_assert_str_eq(
        sql_text(conn, "select string_agg(attempt::text, ' ' order by attempt) = string_agg(row::text, ' ' order "
                       "by row) from (select attempt, row_number() over (order by attempt) as row from "
                       "rowbell.attempts) a"),
        "t");
    ck_assert_str_eq(sql_text(conn, "select class from rowbell.attempts where attempt = 1"),
                     faults[_i].killed ? "lost" : "http_5xx");
    sql_wait(conn, WAIT_MS,
             "select (select count(*) from rowbell.jobs) + (select count(*) from rowbell.jobs_waiting) = 0");
}
END_TEST

struct verdict {
    struct daemon *daemon;
    const char *path, *text;
};

static bool is_said(void *arg) {
    const struct verdict *verdict = arg;
    char url[100];
    const char *body;
    snprintf(url, sizeof url, "http://127.0.0.1:%d%s", daemon_log_port(verdict->daemon, "admin"), verdict->path);
    return http_get(url, &body) > 0 && strstr(body, verdict->text);
}

START_TEST(a_process_whose_writes_all_fail_says_that_it_does_not_work) {
    static const struct {
        const char *write, *reason;
    } cases[] = {
        {"update on rowbell.events", "every pass fails"},
        {"update on rowbell.jobs", "every round fails"},
        {"insert on rowbell.stream_log", "every append fails"},
    };
    PGconn *conn = fresh();
    char sql[400];
    queue(conn, webhook(conn, "w", receiver_start(), ""), 1);
    sql_run(conn, "create table notes (id int primary key); select rowbell.publish('notes');"
                  "insert into notes values (1)");
    snprintf(sql, sizeof sql,
             "create function fault() returns trigger language plpgsql as $$ begin raise disk_full; end $$;"
             "create trigger fault before %s for each row execute function fault()",
             cases[_i].write);
    sql_run(conn, sql);
    struct daemon *relay = daemon_start("rowbell-relay", nullptr), *daemon = _i == 0 ? relay : start(plain);
    daemon_wait_log(daemon, "_started", HANG_MS);
    wait_for(is_said, &(struct verdict){daemon, "/readyz", cases[_i].reason}, HANG_MS, cases[_i].reason);
    ck_assert(is_said(&(struct verdict){daemon, "/metrics", "\nrowbell_working 0\n"}));
    sql_run(conn, "drop function fault() cascade");
    wait_for(is_said, &(struct verdict){daemon, "/metrics", "\nrowbell_working 1\n"}, HANG_MS, "it works again");
}
END_TEST

// Failure seen in other systems: the whole system is dead after the database restarted.
enum outage { STOPPED, KILLED, BACKEND_KILLED, REFUSED, OUTAGES };

// An application that goes on all the time, over a connection of its own.
struct writer {
    pthread_t thread;
    char url[200];
    atomic_bool stop;
    atomic_int written;
};

static void *writer_run(void *arg) {
    struct writer *writer = arg;
    PGconn *conn = nullptr;
    for (int id = 1; !atomic_load(&writer->stop); id++) {
        char sql[60];
        snprintf(sql, sizeof sql, "insert into posts values (%d)", id);
        if (!conn || PQstatus(conn) != CONNECTION_OK) {
            PQfinish(conn);
            conn = PQconnectdb(writer->url);
        }
        PGresult *result = PQexec(conn, sql);
        if (PQresultStatus(result) == PGRES_COMMAND_OK) {
            atomic_fetch_add(&writer->written, 1);
        }
        PQclear(result);
        nanosleep(&(struct timespec){.tv_nsec = 4 * 1000 * 1000}, nullptr); // its pace
    }
    PQfinish(conn);
    return nullptr;
}

struct fleet {
    char ready_urls[3][64]; // relay, dispatcher, gateway
    struct daemon *daemons[3];
};

// The gateway stays ready without the database, because it can still answer its clients.
static bool ready_is(const struct fleet *fleet, int of_others) {
    for (int i = 0; i < 3; i++) {
        const char *body;
        int status = i == 2 ? 200 : of_others;
        if (http_get(fleet->ready_urls[i], &body) != status) {
            return false;
        }
        if (status == 503 && !strstr(body, "database") && !strstr(body, "log")) {
            ck_abort_msg("%s says: %s", fleet->ready_urls[i], body);
        }
    }
    return true;
}
static bool all_ready(void *fleet) {
    return ready_is(fleet, 200);
}
static bool only_the_gateway_is_ready(void *fleet) {
    return ready_is(fleet, 503);
}
static bool has_passed(void *at_ms) {
    return clock_ms() >= *(const uint64_t *)at_ms;
}

static void outage_begin(enum outage outage, struct cluster *cluster, struct tcp_proxy *proxy, PGconn *conn) {
    switch (outage) {
    case STOPPED:
        cluster_shut_down(cluster);
        break;
    case KILLED:
        cluster_kill(cluster);
        break;
    case BACKEND_KILLED:
        kill((pid_t)sql_int(conn, "select pg_backend_pid()"), SIGKILL);
        break;
    case REFUSED:
        tcp_proxy_refuse(proxy);
        break;
    case OUTAGES:
        break;
    }
}

// 6 s, not 60, and not silent: `dev/reconcile --outage 60` does that. Longer than any first wait, so that each process
// tries in vain, and short enough for a test.
START_TEST(field_13_the_fleet_survives_a_database_that_was_away_and_readiness_says_so) {
    constexpr int AWAY_MS = 6000;
    struct cluster *cluster = cluster_new();
    cluster_start_primary(cluster);
    const char *direct = clusters_url(&cluster, 1, "any"), *out, *err;
    ck_assert_msg(program_run("rowbell", WITH("migrate", "--database-url", direct), &out, &err) == 0, "%s", err);
    ck_assert_msg(program_run("rowbell", WITH("stream", "on", "--database-url", direct), &out, &err) == 0, "%s", err);
    PGconn *conn = cluster_connect(cluster);
    prepare(conn);
    struct receiver *receiver = receiver_start();
    receiver_answer(receiver, 200, nullptr, 20); // so that some are always in flight
    webhook(conn, "w", receiver, "");
    struct tcp_proxy *proxy = tcp_proxy_start("127.0.0.1", cluster_port(cluster));
    char url[200];
    snprintf(url, sizeof url, "postgresql://postgres@127.0.0.1:%d/postgres", tcp_proxy_port(proxy));
    struct fleet fleet = {
        .daemons = {
            daemon_start("rowbell-relay", WITH("--database-url", url)),
            daemon_start("rowbell-dispatcher", WITH("--database-url", url, "--allow-egress", "127.0.0.1")),
            daemon_start("rowbell-gateway", WITH("--database-url", url, "--listen", "127.0.0.1:0", "--auth", "none"))}};
    for (int i = 0; i < 3; i++) {
        snprintf(fleet.ready_urls[i], sizeof fleet.ready_urls[i], "http://127.0.0.1:%d/readyz",
                 daemon_log_port(fleet.daemons[i], "admin"));
    }
    wait_for(all_ready, &fleet, WAIT_MS, "all are ready");
    struct writer writer = {0};
    snprintf(writer.url, sizeof writer.url, "%s", direct);
    ck_assert_int_eq(pthread_create(&writer.thread, nullptr, writer_run, &writer), 0);
    receiver_wait(receiver, 100, WAIT_MS);

    int accepted = tcp_proxy_accepted(proxy);
    uint64_t began_ms = clock_ms(), until_ms = began_ms + AWAY_MS;
    outage_begin((enum outage)_i, cluster, proxy, conn);
    if (_i == BACKEND_KILLED) { // PostgreSQL restarts by itself, at once
        daemon_wait_log(fleet.daemons[0], "database_lost", HANG_MS);
    } else {
        wait_for(only_the_gateway_is_ready, &fleet, HANG_MS, "only the gateway is ready");
        wait_for(has_passed, &until_ms, HANG_MS, "it is away for long enough");
    }
    if (_i == STOPPED || _i == KILLED) {
        cluster_start_again(cluster);
    }
    tcp_proxy_pass(proxy);
    wait_for(all_ready, &fleet, HANG_MS, "all are ready again");
    conn = _i == REFUSED ? conn : cluster_connect(cluster);
    // It goes on by itself: what is written from now on arrives, and so does everything from before.
    int written = atomic_load(&writer.written);
    receiver_wait(receiver, receiver_count(receiver) + 100, HANG_MS);
    char newer_row[100]; // those requests may all be of the backlog
    snprintf(newer_row, sizeof newer_row, "select count(*) > %lld from posts",
             (long long)sql_int(conn, "select count(*) from posts"));
    sql_wait(conn, HANG_MS, newer_row);
    atomic_store(&writer.stop, true);
    pthread_join(writer.thread, nullptr);
    ck_assert_int_gt(atomic_load(&writer.written), written);
    sql_wait(conn, HANG_MS, "select not exists (select from rowbell.events where fanned_out_at is null)");
    sql_wait(conn, HANG_MS, NO_JOBS);
    sql_wait(conn, HANG_MS, "select count(*) = 0 from rowbell.jobs_waiting");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events where poisoned_at is not null"), 0);
    // Its own `subscription/w` events aside, every row's event arrived at the receiver and is in the stream.
    ck_assert_int_eq(distinct_ids(receiver), sql_int(conn, "select count(*) from rowbell.events where op is not null"));
    ck_assert_int_ge(sql_int(conn, "select count(*) from rowbell.events where op is not null"),
                     atomic_load(&writer.written));
    ck_assert_int_eq(sql_int(conn,
                             "select count(*) from rowbell.events e where op is not null and not exists (select from "
                             "rowbell.stream_log l where l.event_seq = e.seq)"),
                     0);
    // No hot loop, neither of connections nor of log lines: the limits grow with the elapsed time.
    int seconds = (int)((clock_ms() - began_ms) / 1000);
    ck_assert_int_lt(tcp_proxy_accepted(proxy) - accepted, 60 + 15 * seconds);
    for (int i = 0; i < 3; i++) {
        int lines = 0;
        daemon_wait_log(fleet.daemons[i], "\n", HANG_MS);
        for (const char *at = fleet.daemons[i]->log; (at = strchr(at, '\n')); at++) {
            lines++;
        }
        ck_assert_msg(lines < 30 + 5 * seconds, "%d lines:\n%s", lines, fleet.daemons[i]->log);
    }
    tcp_proxy_stop(proxy);
}
END_TEST

void outages_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "outages", 60);
    add_long_test(tcase, losing_the_session_loses_no_ack);
    add_long_loop_test(tcase, field_4_outcome_and_next_attempt_commit_together_or_the_same_id_is_sent_again, 0,
                       (int)(sizeof faults / sizeof *faults));
    add_long_loop_test(tcase, a_process_whose_writes_all_fail_says_that_it_does_not_work, 0, 3);
    add_long_loop_test(tcase, field_13_the_fleet_survives_a_database_that_was_away_and_readiness_says_so, 0, OUTAGES);
}
