// What status, doctor and the gauges measure. tests/schema/status/night checks the same through running processes.
#include "dispatcher/sql.h"
#include "tests/support/cluster.h"
#include "tests/support/fixture.h"
#include <stdio.h>
#include <string.h>

// The webhook has the id 2.
static PGconn *with_webhook(void) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "select rowbell.declare_type('a.b', webhook => true);"
                  "select rowbell.add_webhook('w', 'https://w.example/', '{a.b}', all_scopes => true)");
    return conn;
}

static const char *finding(PGconn *conn, const char *problem, const char *column) {
    char sql[200];
    snprintf(sql, sizeof sql, "select string_agg(%s, '|') from rowbell.doctor() where problem = '%s'", column, problem);
    return sql_text(conn, sql);
}

static int64_t gauge(PGconn *conn, const char *metric) {
    char sql[8000];
    snprintf(sql, sizeof sql, "select sum(value)::bigint from (%s) g where metric = '%s'", sql_survey.sql, metric);
    return sql_int(conn, sql);
}

START_TEST(only_healthy_subscriptions_have_due_jobs) {
    static const char lane[] = "select concat_ws(' ', ready, due, oldest_due_seconds / 3600, failing) "
                               "from rowbell.lane_backlog(100) where lane = 'webhook'";
    PGconn *conn = with_webhook();
    sql_run(conn, "select rowbell.record('a.b', 's'); update rowbell.events set occurred_at = now() - interval '2h';"
                  "insert into rowbell.jobs select 2, seq from rowbell.events");
    ck_assert_str_eq(sql_text(conn, lane), "1 1 2 0");
    ck_assert_str_eq(finding(conn, "backlog", "subject"), "events|jobs of w");
    sql_run(conn, "update rowbell.jobs set attempts = 1"); // a retry is not late because its event is old
    ck_assert_str_eq(sql_text(conn, lane), "1 1 0 0");
    sql_run(conn, "update rowbell.jobs set attempts = 0;"
                  "update rowbell.subscription_state set failing_since = now() where subscription_id = 2");
    ck_assert_str_eq(sql_text(conn, lane), "1 0 0 1");
    sql_run(conn, "delete from rowbell.jobs");
    ck_assert_str_eq(sql_text(conn, lane), "0 0 0 0");
    // Lists follow the life cycle, in which only a delivery ends an outage.
    ck_assert_str_eq(sql_text(conn, "select health from rowbell.subscription_backlog(100) where id = 2"), "failing");
}
END_TEST

START_TEST(findings_are_ranked_and_remedies_fit_the_class) {
    PGconn *conn = with_webhook();
    sql_run(conn, "select rowbell.set_wake('notify');"
                  "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class) "
                  "values (2, 1, 'poisoned', 'egress_denied')");
    ck_assert_str_eq(sql_text(conn, "select string_agg(severity, ' ') from rowbell.doctor()"),
                     "critical critical warning notice");
    ck_assert_str_eq(finding(conn, "poisoned", "remedy"),
                     "rowbell subscription test w && rowbell job requeue --subscription w --class egress_denied");
    ck_assert_ptr_nonnull(strstr(finding(conn, "poisoned", "advice"), "ROWBELL_ALLOW_EGRESS"));

    sql_run(conn, "update rowbell.jobs_waiting set last_class = 'http_4xx';"
                  "update rowbell.subscription_state set failing_since = now(), last_error = 'refused';"
                  "insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class, status,"
                  "  error) values (2, 1, 1, now(), 'http_4xx', 401, 'refused')");
    ck_assert_ptr_nonnull(strstr(finding(conn, "poisoned", "advice"), "rotate-secret"));
    sql_run(conn, "update rowbell.attempts_stored set status = 404");
    ck_assert_ptr_nonnull(strstr(finding(conn, "poisoned", "advice"), "These jobs were rejected"));
}
END_TEST

START_TEST(a_finding_about_jobs_names_the_newest_of_them) {
    static const char shown[] = "substring(advice from '`rowbell job show (.*?)`')";
    PGconn *conn = with_webhook();
    sql_run(conn, "select rowbell.add_webhook('x', 'https://w.example/', '{a.b}', all_scopes => true);"
                  "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class, run_at) values "
                  "(2, 1, 'poisoned', 'http_4xx', null), (2, 2, 'poisoned', 'http_4xx', null),"
                  "(2, 3, 'poisoned', 'tls', null), (2, 4, 'waiting', 'http_5xx', now()),"
                  "(2, 5, 'poisoned', 'condition', null), (2, 6, 'cancelled', 'http_4xx', null),"
                  "(2, 7, 'held', null, null), (3, 8, 'poisoned', 'tls', null);"
                  "update rowbell.subscription_state set failing_since = now() where subscription_id = 2");
    ck_assert_str_eq(finding(conn, "poisoned", shown), "w 5|w 2|w 3"); // the last finding is of w and x
    ck_assert_str_eq(finding(conn, "failing", shown), "w 4");
    sql_run(conn, "update rowbell.subscriptions set state = 'disabled', customer = 'acme' where id = 3");
    ck_assert_str_eq(finding(conn, "disabled", "severity"), "notice");
    ck_assert_str_eq(finding(conn, "disabled", shown), "x 8");
}
END_TEST

START_TEST(a_remedy_changes_only_a_harmless_condition) {
    static const char list[] = "rowbell job list --subscription w --state poisoned --class condition";
    PGconn *conn = with_webhook();
    sql_run(conn, "update rowbell.subscriptions set condition = '$.vip' where id = 2;"
                  "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class) "
                  "values (2, 1, 'poisoned', 'condition')");
    ck_assert_str_eq(finding(conn, "poisoned", "remedy"), list); // vip may never be a boolean
    sql_run(conn, "update rowbell.subscription_state set last_success_at = now() where subscription_id = 2");
    ck_assert_ptr_nonnull(strstr(finding(conn, "poisoned", "remedy"), "--condition '$.\"vip\" == true' &&"));
    sql_run(conn, "update rowbell.subscriptions set condition = '$.\"''; reboot; ''\"' where id = 2");
    ck_assert_str_eq(finding(conn, "poisoned", "remedy"), list);
    ck_assert_str_eq(sql_text(conn, "select rowbell.shell_line('[[\"migrate\", \"--owner\", \"a'';b\"]]')"),
                     "rowbell migrate --owner 'a'\\'';b'");
}
END_TEST

START_TEST(equal_findings_are_one_with_one_remedy) {
    PGconn *conn = with_webhook();
    sql_run(conn, "select rowbell.add_webhook(n, 'https://w.example/', '{a.b}', "
                  "all_scopes => true) from unnest('{x,y}'::text[]) n;"
                  "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class) values "
                  "(2, 1, 'poisoned', 'tls'), (3, 1, 'poisoned', 'tls'), (3, 2, 'poisoned', 'tls'),"
                  "(4, 1, 'poisoned', null); update rowbell.subscriptions set state = 'disabled' where id > 2");
    ck_assert_str_eq(finding(conn, "poisoned", "subject || ' ' || detail"), "jobs of w, x 3: tls|jobs of y 1: unknown");
    ck_assert_str_eq(finding(conn, "poisoned", "remedy"),
                     "rowbell job requeue --subscription w,x --class tls|"
                     "rowbell subscription test y && rowbell job requeue --subscription y --matching");
    ck_assert_str_eq(finding(conn, "disabled", "remedy"), "rowbell subscription resume --test --subscription x,y");

    // Remedies stay short, however many names there are.
    sql_run(conn, "insert into rowbell.subscriptions (name, kind, types, state, secrets) "
                  "select repeat('e', 50) || i, 'webhook', '{a.b}', 'disabled', '{\"plain:blank \"}' "
                  "from generate_series(1, 7) i;"
                  "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class) "
                  "select id, 1, 'poisoned', 'tls' from rowbell.subscriptions where id > 4");
    ck_assert_str_eq(finding(conn, "disabled", "remedy"), "rowbell subscription resume --test --finding 'disabled'");
    ck_assert_str_eq(finding(conn, "poisoned", "remedy"),
                     "rowbell job requeue --all --class tls|"
                     "rowbell subscription test y && rowbell job requeue --subscription y --matching");
    ck_assert_str_eq(finding(conn, "secret has blanks", "cardinality(string_to_array(remedy, ' && '))::text"), "5|2");
}
END_TEST

// Customer cN has the endpoint ep_N, with the id N + 2. Event 1 is two hours old. The transaction stops the clock.
static PGconn *with_customers(void) {
    PGconn *conn = with_webhook();
    sql_run(conn, "begin; select rowbell.record('a.b', 's');"
                  "update rowbell.events set occurred_at = now() - interval '2h', fanned_out_at = now();"
                  "insert into rowbell.subscriptions (name, kind, types, customer) "
                  "select 'ep_' || i, 'webhook', '{a.b}', 'c' || i from generate_series(1, 100) i;"
                  "insert into rowbell.subscription_state (subscription_id) "
                  "select generate_series(3, 102) on conflict do nothing");
    return conn;
}

// The findings about subscriptions, or the customers' notices, as "problem (detail)" without the details of jobs.
static const char *troubles(PGconn *conn, bool of_customers) {
    char sql[400];
    snprintf(sql, sizeof sql,
             "select coalesce(string_agg(concat_ws(' ', problem, substring(detail from '\"c.*\"')), '|'), '') "
             "from rowbell.doctor_rows() where subject ~ 'ep_|endpoints' and of_customers = %s",
             of_customers ? "true and severity = 'notice'" : "false");
    return sql_text(conn, sql);
}

START_TEST(a_customers_trouble_is_an_alarm_only_if_the_host_must_mend_it) {
    PGconn *conn = with_customers();
    sql_run(conn, "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class, run_at) values "
                  "(3, 1, 'waiting', 'connect', now()), (4, 1, 'poisoned', 'rejected', null),"
                  "(5, 1, 'poisoned', 'condition', null), (6, 1, 'held', null, null);"
                  "insert into rowbell.jobs values (7, 1);"
                  "insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class, status)"
                  "  values (4, 1, 1, now(), 'rejected', 301);"
                  "update rowbell.subscription_state set failing_since = now() where subscription_id = 3;"
                  "update rowbell.subscriptions set state = 'disabled' where id = 6");
    ck_assert_str_eq(troubles(conn, true), "backlog \"c5\"|disabled \"c4\"|failing \"c1\"|poisoned \"c2\", \"c3\"");
    ck_assert_str_eq(troubles(conn, false), "");
    ck_assert_int_eq(gauge(conn, "rowbell_backlog_jobs"), 5);
    ck_assert_int_eq(gauge(conn, "rowbell_subscriptions_unhealthy"), 2);
    ck_assert_int_eq(gauge(conn, "rowbell_own_backlog_jobs") + gauge(conn, "rowbell_own_subscriptions_unhealthy") +
                         gauge(conn, "rowbell_own_oldest_due_age_seconds"),
                     0);
    ck_assert_int_eq(sql_int(conn, "select rowbell.alert_backlog()"), 0);

    // The redirect becomes a refusal of ours, and nobody has tried ep_5 for an hour.
    sql_run(conn, "update rowbell.attempts_stored set status = null;"
                  "update rowbell.subscriptions set created_at = now() - interval '1h' where id = 7");
    ck_assert_str_eq(troubles(conn, false), "backlog \"c5\"|poisoned \"c2\"");
    ck_assert_int_eq(gauge(conn, "rowbell_own_backlog_jobs"), 2);
    ck_assert_int_eq(sql_int(conn, "select rowbell.alert_backlog()"), 1);

    // Only ep_1 has no expiry. The housekeeper notes a retention of an hour.
    sql_run(conn, "update rowbell.subscriptions set settings = '{\"expire_after_ms\": 86400000}' where id > 3;"
                  "select rowbell.sample_growth('events', 3600000)");
    ck_assert_str_eq(finding(conn, "keeps old events", "severity || ' ' || subject"), "warning subscription ep_1");
    ck_assert_int_eq(gauge(conn, "rowbell_beyond_retention_seconds"), 3600);

    // The condition of ep_3 has no value, because the host has dropped its column.
    sql_run(conn, "create table t (id int primary key, n int);"
                  "select rowbell.publish_table('t', '{\"include\": [\"n\"]}');"
                  "update rowbell.subscriptions set types = '{t.*}', condition = '$.new.n > 1' where id = 5;"
                  "alter table t drop column n; insert into t values (1);"
                  "update rowbell.jobs_waiting set event_seq = (select max(seq) from rowbell.events) "
                  "where subscription_id = 5");
    ck_assert_str_eq(troubles(conn, true), "disabled \"c4\"|failing \"c1\"");
}
END_TEST

START_TEST(many_customers_fail_together_only_in_an_outage) {
    // Of 100 customers, `stuck` fail since `began`, or are late. `others` have had a delivery. All are ages.
    static const struct {
        int stuck;
        const char *began, *worked;
        int others;
        const char *delivered;
        bool is_outage;
    } cases[] = {
        {10, "'1s'", "'2s'", 90, "'5s'", false},   // a tenth breaks at once
        {10, "'1s'", "null", 0, "null", false},    // it has never worked, and the others get no events
        {10, "'2d'", "'3d'", 90, "'8h'", false},   // a quiet night
        {10, "'20m'", "'1d'", 90, "'19m'", false}, // all got one nightly event
        {4, "'5m'", "'6m'", 0, "null", false},     // too few
        {10, "'15m'", "'2d'", 90, "'16m'", true},  // no network, while most get no events
        {10, "'2d'", "'49h'", 90, "'49h'", true},  // for days
        {10, "null", "'3h'", 90, "'3h'", true},    // no proxy: they are late, and nothing fails
        {10, "null", "'1s'", 0, "null", false},    // late, because they are slow
        {50, "'1s'", "null", 0, "null", false},    {51, "'1s'", "null", 49, "'1s'", true},
    };
    PGconn *conn = with_customers();
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char sql[800];
        snprintf(
            sql, sizeof sql,
            "delete from rowbell.jobs; insert into rowbell.jobs select 2 + n, 1 from generate_series(1, %d) n;"
            "update rowbell.subscription_state set failing_since = null,"
            "  last_success_at = case when subscription_id > 102 - %d then now() - %s::interval end;"
            "update rowbell.subscription_state set failing_since = now() - %s::interval,"
            "  last_success_at = now() - %s::interval where subscription_id in (select j.subscription_id from rowbell.jobs j)",
            cases[i].stuck, cases[i].others, cases[i].delivered, cases[i].began, cases[i].worked);
        sql_run(conn, sql);
        ck_assert_msg(gauge(conn, "rowbell_customers_outage") == cases[i].is_outage, "case %zu", i);
    }
    ck_assert_str_eq(troubles(conn, false), "many customers fail");
    sql_run(conn, "update rowbell.subscription_state set failing_since = null");
    ck_assert_int_eq(sql_int(conn, "select rowbell.alert_backlog()"), 51);
}
END_TEST

START_TEST(doctor_warns_before_a_limit_is_reached) {
    PGconn *conn = with_webhook(); // of an operator, who has no limit
    PGconn *application = PQconnectdb(fixture_login("rowbell_app"));
    sql_run(conn, "update rowbell.installation set most_per_owner = 5");
    sql_run(application, "select rowbell.declare_type('t.' || i) from generate_series(1, 5) i;"
                         "select rowbell.add_worker('k' || i, '{t.1}', 'acme') from generate_series(1, 4) i;"
                         "select rowbell.add_schedule('s' || i, '0 0 * * *', 't.1') from generate_series(1, 3) i");
    ck_assert_str_eq(finding(conn, "limit is near", "detail"), "it has 4 subscriptions, and may have 5");
    ck_assert_str_eq(finding(conn, "limit is reached", "detail"), "it has 5 declared types, and may have 5");
    sql_run(application, "select rowbell.add_schedule('s4', '0 0 * * *', 't.1')");
    ck_assert_ptr_nonnull(strstr(finding(conn, "limit is near", "detail"), "it has 4 schedules"));
    sql_run(conn, finding(conn, "limit is reached", "remedy"));
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.doctor() where problem ^@ 'limit'"), 0);
    sql_run(conn, "update rowbell.installation set most_per_owner = 1");
    ck_assert_int_eq(sql_int(conn, "select count(distinct subject) from rowbell.doctor() where problem ^@ 'limit'"), 1);
    PQfinish(application);
}
END_TEST

// Doctor examines one of the conditions that differ only in whole numbers.
START_TEST(each_flawed_condition_is_named_among_similar_ones) {
    PGconn *conn = with_webhook();
    sql_run(conn, "create table t (id int primary key, n int, code varchar(2));"
                  "select rowbell.publish_table('t', '{\"include\": [\"n\", \"code\"]}');"
                  "insert into rowbell.subscriptions (name, kind, types, condition) "
                  "select 'c' || i, 'webhook', '{t.*}', ('$.new.' || c)::jsonpath from unnest(array["
                  "  'n == 1', 'n == 1.0', 'n == 1.5', 'code == \"12\"', 'code == \"123\"', 'code > 1', 'code > 2'])"
                  "  with ordinality as u (c, i)");
    ck_assert_str_eq(finding(conn, "condition cannot match", "subject || substring(detail, ' [=>][^,]*')"),
                     "subscription c3 == 1.5|subscription c5 == \"123\"|subscription c6 > 1|subscription c7 > 2");
}
END_TEST

START_TEST(a_remedy_needs_no_private_address_or_says_so) {
    PGconn *conn = with_webhook();
    sql_run(conn, "select rowbell.add_broker('b', 'kafka://127.0.0.1:9092', '{a.b}', all_scopes => true);"
                  "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class) "
                  "values (3, 1, 'poisoned', 'tls'); update rowbell.subscriptions set state = 'disabled' where id = 2");
    ck_assert_str_eq(finding(conn, "poisoned", "remedy"), "rowbell job requeue --subscription b --class tls");
    ck_assert_ptr_nonnull(strstr(finding(conn, "disabled", "advice"), "ROWBELL_ALLOW_EGRESS"));
}
END_TEST

START_TEST(a_remedy_publishes_with_all_options) {
    static const char *const options[] = {
        "{`scope`: `a`, `subscope`: [`b`], `soft_delete`: `c`, `key`: [`u`], `name`: `it''s`, `webhook`: false}",
        "{`schema_scope`: true, `include`: [`x=a`], `context`: true, `watch`: [`b`, `a`], `lastval`: true}",
        "{`key`: [], `capture`: `collection`, `lastval`: false}",
    };
    static const char stored[] = "select rowbell.published_settings(p) from rowbell.published_tables() p";
    PGconn *conn = with_webhook();
    char sql[300];
    snprintf(sql, sizeof sql, "select rowbell.publish_table('t', replace('%s', '`', '\"')::jsonb)", options[_i]);
    sql_run(conn, "create table t (id int primary key, u int not null unique, a text, b text, c date)");
    sql_run(conn, sql);
    const char *before = sql_text(conn, stored);
    sql_run(conn, "alter table t disable trigger user");
    const char *remedy = finding(conn, "not captured", "distinct remedy");
    ck_assert_ptr_nonnull(strstr(remedy, "rowbell.publish_table("));
    sql_run(conn, "select rowbell.unpublish('t')");
    sql_run(conn, remedy);
    ck_assert_str_eq(sql_text(conn, stored), before);
}
END_TEST

START_TEST(a_gateway_cannot_pose_as_a_relay_or_fill_the_table) {
    PGconn *conn = with_webhook();
    PGconn *gateway = PQconnectdb(fixture_login("rowbell_gateway"));
    sql_run(gateway, "set application_name = 'rowbell-relay';"
                     "select rowbell.heartbeat(p, 1, 'h', 1, 'v', 0, 0, '') "
                     "from unnest('{rowbell-relay,rowbell-dispatcher,other}'::text[]) p");
    sql_run(gateway, "begin read only; select rowbell.heartbeat('rowbell-gateway', 1, 'h', 1, 'v', 0, 0, ''); commit");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.heartbeats"), 0);
    ck_assert_str_eq(finding(conn, "no process", "subject"), "rowbell-dispatcher|rowbell-relay");
    sql_run(gateway,
            "select rowbell.heartbeat('rowbell-gateway', i, 'h', 1, 'v', 0, 0, '') from generate_series(1, 1001) i");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.heartbeats"), 1000);
    sql_run(conn, "update rowbell.heartbeats set seen_at = now() - interval '1 hour'");
    sql_run(gateway, "select rowbell.heartbeat('rowbell-gateway', 0, 'h', 1, 'v', 0, 0, '')");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.heartbeats"), 1);
    PQfinish(gateway);
}
END_TEST

START_TEST(a_relay_behind_a_pooler_is_seen_until_its_heartbeat_is_old) {
    PGconn *conn = with_webhook();
    sql_run(conn, "select rowbell.heartbeat('rowbell-relay', 1, 'h', 7, 'v', -1, 0, 'rowbell_listen_working 0')");
    ck_assert_str_eq(finding(conn, "no process", "subject"), "rowbell-dispatcher");
    ck_assert_str_eq(finding(conn, "pooler blocks LISTEN", "subject"), "rowbell-relay 7 on h");
    sql_run(conn, "update rowbell.heartbeats set seen_at = now() - interval '61 s'");
    ck_assert_str_eq(finding(conn, "no process", "subject"), "rowbell-dispatcher|rowbell-relay");
}
END_TEST

START_TEST(gateways_are_missed_only_by_a_stream_that_they_have_served) {
    static const char missed[] = "select count(*) from rowbell.doctor() where subject = 'rowbell-gateway'";
    PGconn *conn = with_webhook();
    ck_assert_int_eq(sql_int(conn, missed), 0);
    sql_run(conn, "select rowbell.heartbeat('rowbell-gateway', 1, 'h', 7, '1', -1, 0, E'clients 0\\n')");
    ck_assert_int_eq(sql_int(conn, missed), 0);
    ck_assert_str_eq(sql_text(conn, "select state from rowbell.gateway_reports() where clients = 0"), "serving");
    sql_run(conn, "update rowbell.heartbeats set seen_at = now() - interval '30 days'");
    ck_assert_int_eq(sql_int(conn, missed), 1);
    sql_run(conn, "select rowbell.set_stream(false)");
    ck_assert_int_eq(sql_int(conn, missed), 0);
}
END_TEST

START_TEST(remedies_fit_what_has_run_the_process) {
    static const char *const cases[][2] = {
        {"systemd", "sudo systemctl start rowbell-dispatcher@1|sudo systemctl start rowbell-relay@1"},
        {"compose", "sudo docker compose start dispatcher|sudo docker compose start relay"},
        {"serve-unit", "sudo systemctl restart rowbell-serve|sudo systemctl restart rowbell-serve"},
        {"serve", "rowbell serve|rowbell serve"},
    };
    PGconn *conn = with_webhook();
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char sql[300];
        snprintf(sql, sizeof sql,
                 "select rowbell.heartbeat('rowbell-relay', 1, 'h', 7, 'v', -1, 0, E'a 1\\nsupervisor %s\\n');"
                 "update rowbell.heartbeats set seen_at = now() - interval '1 hour'",
                 cases[i][0]);
        sql_run(conn, sql);
        ck_assert_str_eq(finding(conn, "no process", "remedy"), cases[i][1]);
        ck_assert_int_eq(sql_int(conn,
                                 "select count(r.shell) from"
                                 " unnest('{start,upgrade,stop,logs,settings,redis}'::text[]) a,"
                                 " rowbell.process_remedy(a, 'rowbell-relay') r where r.shell ~ '^(sudo|rowbell) '"),
                         6);
    }
}
END_TEST

START_TEST(doctor_does_not_say_that_nothing_is_lost_with_a_tracked_type) {
    PGconn *conn = with_webhook();
    ck_assert_ptr_nonnull(strstr(finding(conn, "no process", "advice"), "Nothing is lost"));
    sql_run(conn,
            "create table notes (id int primary key);"
            "select rowbell.publish('notes'), rowbell.declare_type('note.saved');"
            "select rowbell.set_type_source('note.saved', '{\"from\": \"notes\", \"columns\": [], \"track\": true}')");
    const char *advice = finding(conn, "no process", "advice");
    ck_assert_msg(strstr(advice, "tracked types miss") && !strstr(advice, "Nothing is lost"), "%s", advice);
}
END_TEST

// doctor runs as rowbell_owner, which may not read the xact_start of these sessions.
static void check_old_snapshot(struct cluster *cluster, PGconn *conn, const char *begin, bool writer) {
    static const char record[] = "select rowbell.record('a.b', 's') from generate_series(1, 20)";
    static const char two_hours_pass[] = "update rowbell.events set occurred_at = occurred_at - interval '2 hours'";
    PGconn *old = cluster_connect(cluster);
    sql_run(conn, record);
    sql_run(conn, two_hours_pass);
    sql_run(old, begin);
    sql_run(conn, record);
    ck_assert_str_eq(finding(conn, "old snapshot", "subject"), "");
    sql_run(conn, two_hours_pass);
    sql_run(conn, record);
    if (writer) { // this new snapshot has the same xmin
        sql_run(cluster_connect(cluster), "begin isolation level repeatable read; select 1");
    }
    ck_assert_int_eq(gauge(conn, "rowbell_oldest_transaction_age_seconds") / 3600, 2);
    char remedy[64];
    snprintf(remedy, sizeof remedy, "select pg_terminate_backend(%d)", PQbackendPID(old));
    ck_assert_str_eq(finding(conn, "old snapshot", "remedy"), remedy);
    sql_run(old, "rollback");
}

static void follow_remedy(PGconn *conn, const char *problem) {
    char sql[200];
    snprintf(sql, sizeof sql, "select count(*) = 1 from rowbell.doctor() where problem = '%s'", problem);
    sql_wait(conn, HANG_MS, sql);
    sql_run(conn, finding(conn, problem, "remedy"));
    snprintf(sql, sizeof sql, "select count(*) = 0 from rowbell.doctor() where problem = '%s'", problem);
    sql_wait(conn, HANG_MS, sql);
}

// Snapshots and slots belong to the whole server, so this test has its own.
START_TEST(doctor_sees_slots_bloat_and_the_snapshots_of_other_roles) {
    struct cluster *cluster = cluster_new();
    cluster_start_primary(cluster);
    PGconn *conn = cluster_connect(cluster);
    sql_run(conn, "alter system set autovacuum = off");
    sql_run(conn, "alter system set max_wal_size = '32MB'");
    sql_run(conn, "select pg_reload_conf(), pg_create_physical_replication_slot('forgotten', true)");
    const char *out, *err, *url = clusters_url(&cluster, 1, "any");
    ck_assert_int_eq(program_run("rowbell", WITH("migrate", "--database-url", url), &out, &err), 0);

    sql_run(conn, "insert into rowbell.jobs select 1, generate_series(1, 100001); delete from rowbell.jobs");
    follow_remedy(conn, "bloat");
    while (gauge(conn, "rowbell_inactive_slot_wal_bytes") <= 32 << 20) {
        sql_run(conn, "select pg_current_xact_id(), pg_switch_wal()");
    }
    follow_remedy(conn, "inactive replication slot");

    sql_run(conn, "select rowbell.declare_type('a.b')");
    check_old_snapshot(cluster, conn, "begin isolation level repeatable read; select 1", false);
    check_old_snapshot(cluster, conn, "begin; select pg_current_xact_id()", true);
}
END_TEST

START_TEST(the_remedies_for_keys_and_owners_run_as_printed) {
    PGconn *conn = with_webhook();
    sql_run(conn, "create table k (\"Id\" int primary key); select rowbell.publish('k');"
                  "alter table k drop constraint k_pkey; alter table k alter \"Id\" drop not null;"
                  "update rowbell.subscriptions set owner = 'no such role' where id = 2");
    follow_remedy(conn, "key is not unique");
    follow_remedy(conn, "key may be NULL");
    follow_remedy(conn, "owner is gone");
    sql_run(conn, "drop table k");
    follow_remedy(conn, "table is gone");
    sql_run(conn, "select rowbell.set_wake('notify')");
    follow_remedy(conn, "prepared transactions may fail");
}
END_TEST

START_TEST(each_table_has_one_stated_bound) {
    fixture_database();
    const char *faulty = sql_text(
        fixture_connect(),
        "select coalesce(string_agg(name, ', '), '') from ("
        "  select name from rowbell.table_bounds() b"
        "    full join (select relname::text from pg_class"
        "                where relnamespace = 'rowbell'::regnamespace and relkind in ('r', 'p')) c (name) using (name)"
        "   group by name having (count(b.bound), count(c.name)) <> (1, 1)) f");
    ck_assert_msg(!*faulty, "schema/housekeeping/table_bounds.sql must list each table once, and no other: %s", faulty);
}
END_TEST

// Ten minutes pass, and the retention is 14,400 times as long.
static void sample_growth(PGconn *conn) {
    sql_run(conn,
            "update rowbell.growth set first_at = now() - interval '10 min', sampled_at = now() - interval '10 min';"
            "select rowbell.sample_growth(t, 8640000000) from unnest('{events,attempts_stored,stream_log}'::text[]) t");
}

START_TEST(the_forecast_and_doctor_count_every_table) {
    PGconn *conn = with_webhook();
    sample_growth(conn);
    sql_run(conn, "insert into rowbell.answers select i, 2, now(), '{}', '{}', repeat('a', 300)"
                  "  from generate_series(1, 5000) i;"
                  "insert into rowbell.endpoint_attempts select now(), i, 2, 1, false from generate_series(1, 20000) i;"
                  "insert into rowbell.tracked_copies (subscription_id, key, object)"
                  "  select 2, i, to_jsonb(repeat('a', 900)) from generate_series(1, 3000) i;"
                  "analyze rowbell.answers, rowbell.endpoint_attempts, rowbell.tracked_copies");
    sql_wait(conn, HANG_MS,
             "select pg_stat_get_tuples_inserted('rowbell.answers'::regclass) > 0"
             "   and pg_stat_get_tuples_inserted('rowbell.endpoint_attempts'::regclass) > 0");
    sample_growth(conn);
    ck_assert_str_eq(sql_text(conn, "select string_agg(name, ' ' order by name) from rowbell.table_sizes()"
                                    " where expected_bytes / pg_total_relation_size(relation) between 12000 and 16000"),
                     "answers endpoint_attempts");
    ck_assert_str_eq(finding(conn, "will grow", "(detail ~ 'events [0-9]+ GB .* other tables [0-9]{4} kB')::text"),
                     "true");

    // The mean rate of an idle table ends at 0, and not in an underflow.
    sql_run(conn, "update rowbell.growth set rows_per_second = 1e-13, first_at = now() - interval '2 years',"
                  "                          sampled_at = now() - interval '1 min' where name = 'rewrites';"
                  "select rowbell.sample_growth('events', 1000)");
    ck_assert_str_eq(sql_text(conn, "select rows_per_second from rowbell.growth where name = 'rewrites'"), "0");
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "status", 300);
    tcase_add_test(tcase, only_healthy_subscriptions_have_due_jobs);
    tcase_add_test(tcase, findings_are_ranked_and_remedies_fit_the_class);
    add_long_test(tcase, a_finding_about_jobs_names_the_newest_of_them);
    add_long_test(tcase, a_remedy_changes_only_a_harmless_condition);
    add_long_test(tcase, a_gateway_cannot_pose_as_a_relay_or_fill_the_table);
    add_long_test(tcase, a_relay_behind_a_pooler_is_seen_until_its_heartbeat_is_old);
    tcase_add_test(tcase, gateways_are_missed_only_by_a_stream_that_they_have_served);
    add_long_test(tcase, remedies_fit_what_has_run_the_process);
    add_long_test(tcase, doctor_does_not_say_that_nothing_is_lost_with_a_tracked_type);
    add_long_test(tcase, equal_findings_are_one_with_one_remedy);
    add_long_test(tcase, a_customers_trouble_is_an_alarm_only_if_the_host_must_mend_it);
    add_long_test(tcase, many_customers_fail_together_only_in_an_outage);
    add_long_test(tcase, doctor_warns_before_a_limit_is_reached);
    add_long_test(tcase, each_flawed_condition_is_named_among_similar_ones);
    add_long_test(tcase, a_remedy_needs_no_private_address_or_says_so);
    add_long_loop_test(tcase, a_remedy_publishes_with_all_options, 0, 3);
    add_long_test(tcase, doctor_sees_slots_bloat_and_the_snapshots_of_other_roles);
    add_long_test(tcase, the_remedies_for_keys_and_owners_run_as_printed);
    add_long_test(tcase, each_table_has_one_stated_bound);
    add_long_test(tcase, the_forecast_and_doctor_count_every_table);
}

int main(void) {
    return suite_main("status", add_tests);
}
