// What a session is like, whatever the database says, and what it hears.
#include "common/base/clock.h"
#include "tests/common/db/world.h"
#include "tests/support/pgbouncer.h"
#include <stdio.h>
#include <string.h>

static const struct db_statement settings = {
    "test_settings",
    "select concat_ws('|', current_setting('transaction_isolation'), current_setting('synchronous_commit'), "
    "current_setting('statement_timeout'), current_setting('lock_timeout'), "
    "current_setting('idle_in_transaction_session_timeout'), current_setting('jit'), current_setting('search_path'), "
    "current_setting('timezone'), current_setting('datestyle'), current_setting('client_min_messages'), "
    "current_setting('standard_conforming_strings'), current_setting('bytea_output'), "
    "coalesce(current_setting('transaction_timeout', true), '0'))"};
static const char settings_expected[] =
    "read committed|on|30s|10s|5s|off|pg_catalog, pg_temp|UTC|ISO, MDY|warning|on|hex|0";

// It exists since PostgreSQL 17.
static void set_transaction_timeout(PGconn *pg) {
    char sql[200];
    snprintf(sql, sizeof sql, "alter database %s set transaction_timeout = '1h'", PQdb(pg));
    if (PQserverVersion(pg) >= 170000) {
        sql_run(pg, sql);
    } else {
        fixture_skip_part("needs PostgreSQL 17");
    }
}

START_TEST(session_does_not_depend_on_the_database) {
    PGconn *pg = open_database();
    char sql[600];
    snprintf(
        sql, sizeof sql,
        "alter database %s set search_path = public; alter database %s set synchronous_commit = off; alter database "
        "%s set default_transaction_isolation = serializable; alter database %s set timezone = 'Asia/Tokyo'",
        PQdb(pg), PQdb(pg), PQdb(pg), PQdb(pg));
    sql_run(pg, sql);
    set_transaction_timeout(pg);
    struct probe probe = {0};
    probe_up(&probe, database_url);
    ck_assert_str_eq(ask_text(&probe, &settings, nullptr), settings_expected);
    probe_close(&probe);
}
END_TEST

START_TEST(pooled_batches_bring_their_settings_and_leave_none) {
    static const struct db_statement prepared = {"test_prepared", "select count(*) from pg_prepared_statements"};
    set_transaction_timeout(open_database());
    struct probe probe = {0};
    struct db_conn_options options = options_for(&probe, database_url);
    options.pooled = true;
    probe.conn = db_conn_new(&loop, &options);
    turn_until(&probe.ups, 1, HANG_MS, "on_up");
    ck_assert_str_eq(ask_text(&probe, &settings, nullptr), settings_expected);
    ck_assert_int_eq(probe.last.results, 1); // that of the settings is hidden
    ck_assert_str_eq(ask_text(&probe, &prepared, nullptr), "0");
    ask(&probe, &add_one, "x");
    ask(&probe, &add_one, "1");
    turn_until(&probe.answers, 4, HANG_MS, "answers");
    ck_assert_str_eq(probe.each[2].error.sqlstate, "22P02");
    ck_assert_str_eq(probe.each[3].text, "2");
    probe_close(&probe);
}
END_TEST

static void session_up(struct probe *probe, const char *url) {
    struct db_conn_options options = options_for(probe, url);
    options.direct_url = url;
    options.session = true;
    probe->conn = db_conn_new(&loop, &options);
    turn_until(&probe->ups, 1, HANG_MS, "on_up");
}

// _i: in session mode. The pooler has one server connection, so it cannot serve a witness.
START_TEST(behind_a_pooler_only_our_transactions_are_read_committed) {
    PGconn *pg = open_database();
    char sql[200];
    snprintf(sql, sizeof sql, "alter database %s set default_transaction_isolation = serializable", PQdb(pg));
    sql_run(pg, sql);
    const char *url = pgbouncer_start(_i ? "session" : "transaction", 1);
    struct probe probe = {0};
    (_i ? session_up : probe_up)(&probe, url);
    ck_assert_str_eq(ask_text(&probe, &settings, nullptr), settings_expected);
    probe_close(&probe);
    PGconn *application = PQconnectdb(url);
    ck_assert_str_eq(sql_text(application, "show transaction_isolation"), "serializable");
    PQfinish(application);
}
END_TEST

START_TEST(a_batch_does_not_run_in_another_session_than_ours) {
    static const struct db_statement lock = {"test_lock", "select pg_try_advisory_lock(1)"};
    PGconn *pg = open_database();
    const char *pooler = pgbouncer_start("transaction", 2);
    struct probe probe = {0};
    session_up(&probe, pgbouncer_balance(pooler, pgbouncer_start("transaction", 1), 100)); // no witness sees a thing
    PGconn *application = PQconnectdb(pooler);
    sql_run(application, "begin"); // takes the server connection that we had
    ask(&probe, &lock, nullptr);
    turn_until(&probe.answers, 1, HANG_MS, "the answer");
    ck_assert(!probe.last.good);
    ck_assert_int_eq(probe.downs, 1);
    ck_assert_int_eq(probe.down.code, ERROR_USAGE);
    ck_assert_ptr_nonnull(strstr(probe.down.text, "leads to a transaction pooler"));
    ck_assert_str_eq(sql_text(pg, lock.sql), "t");
    probe_close(&probe);
    PQfinish(application);
}
END_TEST

// _i: behind a pooler.
START_TEST(a_stricter_commit_is_kept_and_an_error_ends_no_session) {
    static const struct db_statement commit = {"test_commit", "show synchronous_commit"};
    PGconn *pg = open_database();
    char sql[300];
    snprintf(sql, sizeof sql,
             "alter database %s set synchronous_commit = remote_apply; alter database %s set exit_on_error = on",
             PQdb(pg), PQdb(pg));
    sql_run(pg, sql);
    struct probe probe = {0};
    struct db_conn_options options = options_for(&probe, database_url);
    options.pooled = _i;
    probe.conn = db_conn_new(&loop, &options);
    turn_until(&probe.ups, 1, HANG_MS, "on_up");
    ask(&probe, &add_one, "x");
    turn_until(&probe.answers, 1, HANG_MS, "the error");
    ck_assert_int_eq(probe.last.error.code, ERROR_SQL);
    ck_assert_str_eq(ask_text(&probe, &commit, nullptr), "remote_apply");
    ck_assert_int_eq(probe.downs, 0);
    probe_close(&probe);
}
END_TEST

START_TEST(notifications_arrive_also_after_a_reconnect) {
    static const char *const channels[] = {"rowbell_events", "Odd \"name\"", nullptr};
    PGconn *pg = open_database();
    struct probe probe = {0};
    struct db_conn_options options = options_for(&probe, database_url);
    options.channels = channels;
    probe.conn = db_conn_new(&loop, &options);
    turn_until(&probe.ups, 1, HANG_MS, "on_up");
    sql_run(pg, "notify rowbell_events, 'one'");
    turn_until(&probe.notifies, 1, HANG_MS, "notify");
    ck_assert_str_eq(probe.channel, "rowbell_events");
    ck_assert_str_eq(probe.payload, "one");
    db_conn_reset(probe.conn, "test");
    turn_until(&probe.ups, 2, HANG_MS, "on_up");
    sql_run(pg, "notify \"Odd \"\"name\"\"\"");
    turn_until(&probe.notifies, 2, HANG_MS, "notify");
    ck_assert_str_eq(probe.channel, "Odd \"name\"");
    ck_assert_str_eq(probe.payload, "");
    probe_close(&probe);
}
END_TEST

START_TEST(keepalive_holds_off_the_idle_session_timeout) {
    struct probe probe = {0};
    struct db_conn_options options = options_for(&probe, fixture_database());
    options.idle_session_timeout_ms = 500;
    options.keepalive_ms = 100;
    // A stalled machine misses a short timeout. Without keepalives, every timeout is missed.
    for (bool survived = false; !survived;) {
        options.idle_session_timeout_ms *= 2;
        ck_assert_uint_lt(options.idle_session_timeout_ms, HANG_MS);
        probe.conn = db_conn_new(&loop, &options);
        turn_until(&probe.ups, 1, HANG_MS, "on_up");
        uint64_t twice_ms = clock_ms() + 2 * options.idle_session_timeout_ms;
        while (probe.downs == 0 && db_conn_answered_ms(probe.conn) < twice_ms) {
            uv_run(&loop, UV_RUN_ONCE);
        }
        survived = probe.downs == 0;
        probe_close(&probe);
        probe = (struct probe){0};
    }
    options.keepalive_ms = 2 * HANG_MS;
    probe.conn = db_conn_new(&loop, &options);
    turn_until(&probe.downs, 1, HANG_MS, "idle_session_timeout");
    ck_assert_str_eq(probe.down.sqlstate, "57P05");
    ck_assert(!probe.first);
    probe_close(&probe);
}
END_TEST

void sessions_tests(Suite *suite) {
    TCase *sessions = loop_case(suite, "sessions", 20);
    tcase_add_test(sessions, session_does_not_depend_on_the_database);
    tcase_add_test(sessions, pooled_batches_bring_their_settings_and_leave_none);
    add_long_loop_test(sessions, behind_a_pooler_only_our_transactions_are_read_committed, 0, 2);
    add_long_test(sessions, a_batch_does_not_run_in_another_session_than_ours);
    tcase_add_loop_test(sessions, a_stricter_commit_is_kept_and_an_error_ends_no_session, 0, 2);
    tcase_add_test(sessions, notifications_arrive_also_after_a_reconnect);
    tcase_add_test(sessions, keepalive_holds_off_the_idle_session_timeout);
}
