// What a failover tells the operator and does to the figures, and writers beside a synchronous standby (G8).
#include "tests/support/cluster.h"
#include "tests/support/fixture.h"
#include <string.h>
#include <unistd.h>

#define ALL_FANNED "select count(*) = 0 from rowbell.events where fanned_out_at is null"
#define ALERTS                                                                                                         \
    "select string_agg(e.data ->> 'loss', ' ' order by e.seq) from rowbell.events e "                                  \
    "join rowbell.event_types t on t.id = e.type_id and t.type = 'rowbell.failover'"
#define NOTICES                                                                                                        \
    "select string_agg(severity || ': ' || detail, '|' order by subject) "                                             \
    "from rowbell.doctor() where problem = 'failover'"
#define FAIL_OVER                                                                                                      \
    "update rowbell.installation set timeline = 'FFFFFFF0'; select (rowbell.follow_database('{}')).rebuilds"
#define ANNOUNCE "select string_agg(loss, ' ') from rowbell.failover_announce()"

constexpr int SERVERS = 3;

static struct cluster *servers[SERVERS];
static struct daemon *dispatcher;

static void migrate(void) {
    const char *out, *err, *url = clusters_url(servers, 1, "read-write");
    ck_assert_msg(program_run("rowbell", WITH("migrate", "--database-url", url), &out, &err) == 0, "%s", err);
    ck_assert_msg(program_run("rowbell", WITH("stream", "on", "--database-url", url), &out, &err) == 0, "%s", err);
}

// servers[0] is the primary, with Rowbell installed, and servers[1] its standby.
static PGconn *start_servers(void) {
    for (int i = 0; i < SERVERS; i++) {
        servers[i] = cluster_new();
    }
    cluster_start_primary(servers[0]);
    migrate();
    PGconn *conn = cluster_connect(servers[0]);
    sql_run(conn, "create table posts (id serial primary key); select rowbell.publish('posts')");
    cluster_start_standby(servers[1], servers[0]);
    return conn;
}

// The same with Rowbell running. The relay does not poll.
static PGconn *start(void) {
    PGconn *conn = start_servers();
    const char *url = clusters_url(servers, SERVERS, "read-write");
    daemon_start("rowbell-relay", WITH("--database-url", url, "--poll", "0s", "--sweep", "1h"));
    dispatcher = daemon_start("rowbell-dispatcher", WITH("--database-url", url, "--lanes", "sse"));
    sql_wait(conn, HANG_MS, "select count(*) = 1 from rowbell.processes where listens");
    return conn;
}

static void post(PGconn *conn) {
    sql_run(conn, "insert into posts default values; notify rowbell_events");
    sql_wait(conn, HANG_MS, ALL_FANNED);
}

// The relay has read the answer of its last pass, because it has sent another heartbeat.
static void wait_for_heartbeat(PGconn *conn) {
    sql_wait(conn, HANG_MS,
             "select bool_and(seen_at > (select max(fanned_out_at) from rowbell.events)) from rowbell.heartbeats "
             "where program = 'rowbell-relay'");
}

// Runs `rowbell doctor` on whichever server takes writes, and returns its exit status.
static int doctor(const char **ret_output) {
    const char *err;
    return program_run("rowbell", WITH("doctor", "--database-url", clusters_url(servers, SERVERS, "read-write")),
                       ret_output, &err);
}

static bool doctor_passes(void *output) {
    return doctor(output) == 0;
}

START_TEST(a_switchover_raises_no_alert_and_a_failover_that_loses_an_event_does) {
    post(start());
    cluster_shut_down(servers[0]);
    cluster_promote(servers[1]);
    PGconn *conn = cluster_connect(servers[1]);
    daemon_wait_log(dispatcher, "failover_without_loss", HANG_MS);
    ck_assert_str_eq(sql_text(conn, NOTICES), "notice: no receiver has an event of a lost commit");
    ck_assert_str_eq(sql_text(conn, ALERTS), "");
    const char *output;
    wait_for(doctor_passes, &output, HANG_MS, "doctor exits with 0");
    ck_assert_ptr_nonnull(strstr(output, "[notice] failover"));

    cluster_start_standby(servers[2], servers[1]);
    post(conn);
    cluster_wait_caught_up(servers[2], servers[1]);
    cluster_detach(servers[2]);
    post(conn);
    wait_for_heartbeat(conn);
    cluster_kill(servers[1]);
    cluster_promote(servers[2]);
    conn = cluster_connect(servers[2]);
    daemon_wait_log(dispatcher, "rebuild the copies", HANG_MS);
    ck_assert_int_eq(doctor(&output), 5);
    ck_assert_str_eq(sql_text(conn, ALERTS), "certain");
    ck_assert_ptr_nonnull(
        strstr(sql_text(conn, NOTICES), "receivers have events of commits that were lost, from about 2"));
    ck_assert_str_eq(sql_text(conn, "select string_agg(loss, ' ' order by noticed_at) from rowbell.failovers_latest()"),
                     "none certain");
}
END_TEST

// Relay 2 may have vanished with the old primary, after it had fanned out events.
START_TEST(nothing_is_lost_only_if_every_relay_says_so) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn,
            "begin; select rowbell.heartbeat('rowbell-relay', n, 'h', n, 'v', 0, 0, '') from generate_series(1, 2) n");
    sql_run(conn, FAIL_OVER "; select rowbell.failover_report(1, 'FFFFFFF0', null, 0)");
    ck_assert_str_eq(sql_text(conn, ANNOUNCE), "");
    if (_i) {
        sql_run(conn, "select rowbell.failover_report(2, 'FFFFFFF0', null, 0)");
    } else {
        sql_run(conn, "update rowbell.failovers set noticed_at = now() + interval '31 seconds'");
    }
    ck_assert_str_eq(sql_text(conn, ANNOUNCE), _i ? "none" : "possible");
    ck_assert_str_eq(sql_text(conn, ANNOUNCE), "");
    ck_assert_str_eq(sql_text(conn, ALERTS), _i ? "" : "possible");
    sql_run(conn, "update rowbell.failovers set noticed_at = now() - interval '25 hours'");
    ck_assert_str_eq(sql_text(conn, NOTICES), "");
}
END_TEST

// Relay 1 was in reserve, and has nothing to report.
START_TEST(a_loss_is_possible_after_a_long_outage_or_two_failovers) {
    static const char *const causes[] = {
        "select rowbell.heartbeat('rowbell-relay', 2, 'h', 2, 'v', 0, 0, '');"
        "update rowbell.heartbeats set started_at = now() - interval '1 h', seen_at = now() - interval '5 min';"
        "update rowbell.failovers set since = now() - interval '5 min', noticed_at = now() - interval '1 min'",
        "create or replace function rowbell.timeline() returns text language sql return 'FFFFFFF2'",
    };
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "begin;" FAIL_OVER "; select rowbell.failover_report(1, 'FFFFFFF0', null, 0)");
    sql_run(conn, causes[_i]);
    ck_assert_str_eq(sql_text(conn, ANNOUNCE), "possible");
}
END_TEST

START_TEST(figures_survive_jumps_of_the_sequence_and_other_statistics) {
    static const char record[] = "select rowbell.record('a.b', 's') from generate_series(1, 300)";
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn,
            "select rowbell.declare_type('a.b'), rowbell.sample_growth('events', 1000), rowbell.sample_history()");
    sql_run(conn, record);
    sql_run(conn, "select setval('rowbell.events_seq_seq', 100000)");
    sql_run(conn, record);
    // The count of another server, which is far below that of this one.
    sql_run(conn, "update rowbell.growth set inserted = -1e12, sampled_at = now() - interval '1 min', "
                  "first_at = now() - interval '1 min'");
    sql_run(conn, FAIL_OVER);
    sql_run(conn, record);
    sql_run(conn, "update rowbell.history set sampled_at = now() - interval '1 min'; select rowbell.sample_history();"
                  "update rowbell.growth set sampled_at = now() - interval '1 min';"
                  "select rowbell.sample_growth('events', 1000)");
    ck_assert_str_eq(sql_text(conn, "select max(events_per_second) from rowbell.history"), "15");
    ck_assert_int_le(sql_int(conn, "select max(rows_per_second)::bigint from rowbell.growth"), 15);

    PGconn *admin = fixture_admin();
    sql_run(admin, "analyze rowbell.events; select pg_stat_reset()");
    sql_wait(admin, HANG_MS, "select pg_stat_get_analyze_count('rowbell.events'::regclass) = 0");
    ck_assert_int_ge(sql_int(conn, "select rowbell.live_rows('rowbell.events'::regclass)"), 900);
}
END_TEST

static PGconn *listener;

static bool is_notified(void *arg) {
    bool found = false;
    PQconsumeInput(listener);
    for (PGnotify *notify; (notify = PQnotifies(listener)); PQfreemem(notify)) {
        found = found || strcmp(notify->relname, arg) == 0;
    }
    return found;
}

START_TEST(no_commit_holds_the_lock_for_notify_while_it_waits_for_a_standby) {
    PGconn *conn = start(), *writer = cluster_connect(servers[0]);
    listener = cluster_connect(servers[0]);
    sql_run(conn, "alter system set synchronous_standby_names = '*'");
    sql_run(conn, "select pg_reload_conf()");
    sql_wait(conn, HANG_MS, "select count(*) = 1 from pg_stat_replication where sync_state = 'sync'");
    sql_wait(conn, HANG_MS, "select rowbell.commit_awaits_standby()");

    // Dispatchers, the relay and gateways still learn of such commits.
    sql_run(listener, "listen rowbell_jobs");
    sql_run(conn, "select rowbell.jobs_announce_requeue(1)");
    wait_for(is_notified, (char[]){"rowbell_jobs"}, HANG_MS, "the hint");
    sql_run(listener, "listen rowbell_stream");
    sql_run(conn, "insert into posts default values");
    wait_for(is_notified, (char[]){"rowbell_stream"}, HANG_MS, "the append");

    sql_run(conn, "set synchronous_commit = local");
    cluster_kill(servers[1]);
    ck_assert_int_eq(
        PQsendQuery(writer,
                    "insert into posts default values; select rowbell.wake_relay(), rowbell.jobs_announce_requeue(1)"),
        1);
    sql_wait(conn, HANG_MS,
             "select count(*) = 1 from pg_stat_activity where wait_event = 'SyncRep' and query ~ '^insert into posts'");
    sql_run(conn, "set lock_timeout = '20s'; insert into posts default values");
    sql_wait(conn, HANG_MS,
             "select count(*) = 1 from pg_stat_activity where wait_event = 'SyncRep' "
             "and application_name = 'rowbell-dispatcher-main'");
    sql_run(conn, "notify other; insert into posts default values");
    sql_wait(conn, HANG_MS, ALL_FANNED);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.stream_log where name = 'posts'"), 1); // G6
}
END_TEST

// The standby has replayed the installation, as a restore from an older base backup does. The probe shows whether this
// server has the fault.
START_TEST(writes_work_on_a_standby_that_is_older_than_the_installation) {
    servers[0] = cluster_new();
    servers[1] = cluster_new();
    cluster_start_primary(servers[0]);
    cluster_start_standby(servers[1], servers[0]);
    migrate();
    PGconn *conn = cluster_connect(servers[0]);
    sql_run(conn, "create table posts (id serial primary key); select rowbell.publish('posts')");
    bool has_probe = PQserverVersion(conn) >= 150000;
    if (has_probe) {
        sql_run(conn, "create unlogged sequence probe");
    }
    cluster_wait_caught_up(servers[1], servers[0]);
    cluster_shut_down(servers[0]);
    cluster_promote(servers[1]);
    conn = cluster_connect(servers[1]);
    int64_t id = sql_int(conn, "insert into posts default values returning id");
    ck_assert_int_eq(sql_int(conn, "select lastval()"), id);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.lastval_holders() where logged"),
                     has_probe && sql_int(conn, "select count(*) from probe") == 1 ? 0 : 16);
}
END_TEST

// The page of zeros is what PostgreSQL 15.18 leaves of an unlogged sequence. Doctor's remedy, migrate or a dispatcher
// replaces it.
START_TEST(a_damaged_sequence_is_found_and_replaced) {
    static const char damaged[] = "from rowbell.doctor() where problem = 'sequence is damaged'";
    static const char sequences[] =
        "select string_agg(concat_ws(' ', relname, relpersistence, relowner, relacl, seqmin, seqcycle), ',' "
        "order by relname) from pg_class join pg_sequence on seqrelid = oid where relname ~ '^lastval_'";
    PGconn *conn = start_servers(); // a dispatcher would make the sequences logged again, in new files
    const char *before = sql_text(conn, sequences), *files[16];
    char sql[200];
    fixture_need_server(conn, 15);
    for (int i = 0; i < 16; i++) {
        snprintf(sql, sizeof sql, "alter sequence rowbell.lastval_%d set unlogged", i);
        sql_run(conn, sql);
        snprintf(sql, sizeof sql,
                 "select current_setting('data_directory') || '/' || pg_relation_filepath('rowbell.lastval_%d')", i);
        files[i] = sql_text(conn, sql);
    }
    cluster_shut_down(servers[0]);
    for (int i = 0; i < 16; i++) {
        ck_assert(truncate(files[i], 0) == 0 && truncate(files[i], 8192) == 0);
    }
    cluster_start_again(servers[0]);
    conn = cluster_connect(servers[0]);
    sql_run(conn, "select nextval('posts_id_seq')");
    ck_assert_str_eq(sql_error(conn, "insert into posts default values"), "XX000");

    snprintf(sql, sizeof sql, "select remedy %s and severity = 'critical'", damaged);
    const char *remedy = sql_text(conn, sql);
    if (_i == 0) {
        ck_assert_int_eq(sql_int(cluster_connect(servers[0]), remedy), 16);
    } else if (_i == 1) {
        migrate();
    } else {
        daemon_start("rowbell-dispatcher", WITH("--database-url", clusters_url(servers, 1, "any"), "--lanes", "sse"));
        snprintf(sql, sizeof sql, "select count(*) = 0 %s", damaged);
        sql_wait(conn, HANG_MS, sql);
    }
    int64_t id = sql_int(conn, "insert into posts default values returning id"); // the session's plans follow
    ck_assert_int_eq(sql_int(conn, "select lastval()"), id);
    ck_assert_str_eq(sql_text(conn, sequences), before);
    snprintf(sql, sizeof sql, "select count(*) %s", damaged);
    ck_assert_int_eq(sql_int(conn, sql), 0);
    ck_assert_int_eq(sql_int(cluster_connect(servers[1]), sql), 0); // a standby cannot read them
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *failover = suite_long_case(suite, "failover", 240);
    tcase_add_test(failover, a_switchover_raises_no_alert_and_a_failover_that_loses_an_event_does);
    tcase_add_test(failover, writes_work_on_a_standby_that_is_older_than_the_installation);
    tcase_add_loop_test(failover, a_damaged_sequence_is_found_and_replaced, 0, 3);
    tcase_add_loop_test(failover, nothing_is_lost_only_if_every_relay_says_so, 0, 2);
    tcase_add_loop_test(failover, a_loss_is_possible_after_a_long_outage_or_two_failovers, 0, 2);
    tcase_add_test(failover, figures_survive_jumps_of_the_sequence_and_other_statistics);
    tcase_add_test(failover, no_commit_holds_the_lock_for_notify_while_it_waits_for_a_standby);
}

int main(void) {
    return suite_main("failover", add_tests);
}
