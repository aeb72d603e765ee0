// The scope of an event in headers, bodies and topics.
#include "common/webhook/scope_text.h"
#include "tests/dispatcher/broker/world.h"
#include <signal.h>

#define ARRIVED "select string_agg(distinct concat_ws(' ', topic, headers ->> 'scope') collate \"C\", '; ') from got"

static void publish_notes(void) {
    sql_run(conn, "create table notes (id int primary key, tenant text, author text); grant select on notes to public;"
                  "insert into notes values (1, 'acme', 'ann')");
    expect_status(RUN("publish", "notes", "--scope", "tenant,author"), 0);
}

START_TEST(each_scope_has_its_topic_and_header) {
    server_start(_i, nullptr);
    publish_notes();
    ADD("--type", "notes.*", "--topic", "rowbell.{scope}");
    start_fleet();
    sql_run(conn, "insert into notes values (2, 'a-1', 'ann'), (3, E'_.{>\\n\\u00e9', 'bob'), (4, null, null);"
                  "truncate notes");
    wait_delivered();
    expect_sql(
        ARRIVED,
        broker_table[_i].plain_topics
            ? "rowbell.--5F--2E--7B--3E--0A--C3--A9 _.%7B%3E%0A%C3%A9; rowbell.--all *; rowbell.--none; rowbell.a-1 a-1"
            : "rowbell.--all *; rowbell.--none; rowbell._%2E%7B%3E%0A%C3%A9 _.%7B%3E%0A%C3%A9; rowbell.a-1 a-1");
}

START_TEST(backfills_tombstones_replays_and_tests_have_the_scope) {
    server_start(BROKER_KAFKA, nullptr);
    publish_notes();
    ADD("--type", "notes.*", "--topic", "rowbell.{scope}", "--tombstones", "--backfill", "--format", "debezium",
        "--scope-in-body");
    start_fleet();
    // A slow step postpones its backfill by ten times its duration.
    sql_wait(conn, 3 * HANG_MS, "select not exists (select from rowbell.backfills)");
    sql_run(conn, "delete from notes");
    wait_delivered();
    sql_run(conn, "select rowbell.retry_job('bus', seq) from rowbell.events where op = 'delete'");
    expect_status(RUN("subscription", "test", "bus", "--scope", "acme", LOOPBACK), 0);
    wait_delivered();
    expect_sql("select string_agg(distinct concat_ws(' ', headers ->> 'type', topic, headers ->> 'scope', "
               "  value::jsonb -> 'scope', value::jsonb #>> '{payload,key}') collate \"C\", '; ') from got",
               "notes.delete rowbell.acme acme; notes.delete rowbell.acme acme \"acme\" 1; "
               "rowbell.backfill.done rowbell.--none null; rowbell.backfill.read rowbell.acme acme \"acme\" 1; "
               "rowbell.test rowbell.acme acme \"acme\"");
}

START_TEST(a_subscription_of_one_scope_has_one_topic_and_no_header) {
    server_start(BROKER_REDIS, nullptr);
    publish_notes();
    ADD("--type", "notes.*", "--topic", "rowbell.{scope}", "--scope", "acme");
    start_fleet();
    sql_run(conn, "truncate notes");
    expect_status(RUN("subscription", "test", "bus", "--scope", "globex", LOOPBACK), 2);
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 0);
    wait_delivered();
    expect_sql(ARRIVED, "rowbell.acme");
    expect_sql("select count(distinct headers ->> 'type') from got", "2");
}

START_TEST(thousands_of_scopes_without_a_topic_stop_no_other) {
    server_start(BROKER_NATS, nullptr);
    ADD("--type", "order.*", "--topic", "{scope}.x");
    sql_run(conn, "select count(rowbell.record('order.paid', 'order/' || i, "
                  "  scope => case when i > 2500 then 'rowbell' else 't' || i end)) from generate_series(1, 2520) i");
    start_fleet();
    sql_wait(conn, HANG_MS, "select count(*) = 20 from rowbell.attempts where class = 'delivered'");
    expect_sql("select count(*) from rowbell.job_states where state <> 'poisoned'", "2500");
}

// _i: the jobs wait already when the topic gets its {scope}.
START_TEST(tenants_that_share_a_subject_each_have_their_order) {
    const char *record = "select rowbell.record('order.paid', 'nightly', scope => s) "
                         "  from unnest('{bad,good,bad,good,bad}'::text[]) s";
    server_start(BROKER_REDIS, nullptr);
    server_redis("SET rowbell.bad text");
    ADD("--type", "order.*", "--topic", _i ? "rowbell.bad" : "rowbell.{scope}");
    sql_run(conn, record);
    start_relay();
    struct daemon *dispatcher = start_dispatcher();
    wait_error("WRONGTYPE");
    if (_i) {
        sql_wait(conn, HANG_MS, "select count(*) = 4 from rowbell.jobs_waiting where blocked");
        daemon_signal(dispatcher, SIGTERM);
        daemon_wait_exit(dispatcher, HANG_MS);
        expect_status(RUN("subscription", "set", "bus", "--topic", "rowbell.{scope}"), 0);
        start_dispatcher();
    }
    sql_run(conn, record);
    sql_wait(conn, HANG_MS, "select count(distinct event_seq) = 4 from rowbell.attempts where class = 'delivered'");
    expect_sql("select count(distinct event_seq) from rowbell.attempts where error ~ 'WRONGTYPE'", "1");
    server_redis("DEL rowbell.bad");
    sql_run(conn, "select rowbell.requeue_jobs(states => '{waiting}')");
    wait_delivered();
    expect_sql("with firsts as (select topic, (headers ->> 'version')::int as seq, min(n) as n from got group by 1, 2) "
               "select count(*) || ' ' || (array_agg(seq order by topic, n) = array_agg(seq order by topic, seq)) "
               "  from firsts",
               "10 true");
}

START_TEST(a_template_that_mixes_scopes_is_refused) {
    expect_sql("select string_agg((select count(*) from unnest('{kafka,nats,redis}'::text[]) b "
               "                    where rowbell.broker_topic_problem(b, t) ~ 'could share')::text, ' ') "
               "  from unnest(array['{scope}{table}', '{scope}-{table}', '{type}x{scope}', '{table}.{scope}.{type}', "
               "    '{scope}_{table}', '{table}.{scope}.{aggregate}', 'app-{scope}-x.{table}', '{type}.{scope}']) t",
               "3 3 3 3 2 1 0 0");
}

// Each text of up to four pieces. The empty one stands for no scope.
START_TEST(different_scopes_have_different_legal_texts) {
    PGresult *scopes = PQexec(
        conn,
        "with p as (select unnest(array['', '-', '_', '.', '%', '2D', '5F', '*', 'all', 'none', repeat('x', 79)]) t) "
        "select distinct a.t || b.t || c.t || d.t from p a, p b, p c, p d");
    struct buffer texts = {0};
    for (int i = 0; i < PQntuples(scopes); i++) {
        const char *scope = PQgetvalue(scopes, i, 0);
        scope_text_write_topic(&texts, *scope ? scope : nullptr, _i == BROKER_KAFKA);
        buffer_char(&texts, ' ');
    }
    const char *values[] = {texts.bytes, _i == BROKER_KAFKA ? "^[A-Za-z0-9-]{1,80}$" : "^[A-Za-z0-9_%-]{1,80}$"};
    PGresult *legal = PQexecParams(conn, "select distinct t from string_to_table($1, ' ') t where t ~ $2", 2, nullptr,
                                   values, nullptr, nullptr, 0);
    ck_assert_int_eq(PQntuples(legal), 11111);
    PQclear(legal);
    PQclear(scopes);
    buffer_free(&texts);
}

void scopes_tests(Suite *suite) {
    TCase *tcase = broker_case(suite, "scopes", false);
    add_sampled_loop_test(tcase, each_scope_has_its_topic_and_header, BROKER_KAFKA, BROKER_REDIS + 1);
    add_long_test(tcase, backfills_tombstones_replays_and_tests_have_the_scope);
    add_long_test(tcase, a_subscription_of_one_scope_has_one_topic_and_no_header);
    add_long_test(tcase, thousands_of_scopes_without_a_topic_stop_no_other);
    add_long_loop_test(tcase, tenants_that_share_a_subject_each_have_their_order, 0, 2);
    add_long_test(tcase, a_template_that_mixes_scopes_is_refused);
    add_long_loop_test(tcase, different_scopes_have_different_legal_texts, BROKER_KAFKA, BROKER_NATS + 1);
}

void scopes_rabbitmq_tests(TCase *tcase) {
    ADD_FOR_RABBITMQ(tcase, each_scope_has_its_topic_and_header);
}

void scopes_sqs_tests(TCase *tcase) {
    ADD_FOR_SQS(tcase, each_scope_has_its_topic_and_header);
}
