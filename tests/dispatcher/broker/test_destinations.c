// One destination fails, and the others of its subscription go on.
#include "common/base/clock.h"
#include "common/broker/broker_driver.h"
#include "common/net/dead_addresses.h"
#include "tests/dispatcher/broker/rabbitmq_server.h"
#include "tests/dispatcher/broker/world.h"
#include <stdio.h>
#include <uv.h>

enum fault { NO_STREAM, NO_TOPIC, WRONG_TYPE, DENIED, SILENT, FULL };

#define REDIS_USER "user app on >secret ~rowbell* +@all"

static const struct {
    enum broker_kind kind;
    enum fault fault;
    bool fence;
    const char *configuration, *error;
} cases[] = {
    {BROKER_NATS, NO_STREAM, false, nullptr, "no NATS stream takes the subject audit.x"},
    {BROKER_NATS, SILENT, false, nullptr, "no NATS stream acknowledged the subject audit.x"},
    {BROKER_NATS, DENIED, false,
     ("authorization { users: [{user: test, password: test, permissions: {publish: {deny: audit.x}}}] }\n"
      "no_auth_user: test"),
     "Permissions Violation"},
    {BROKER_KAFKA, NO_TOPIC, false, nullptr, "Kafka has no topic audit.x"},
    {BROKER_KAFKA, NO_TOPIC, true, nullptr, "Kafka has no topic audit.x"},
    {BROKER_KAFKA, DENIED, false, nullptr, "Topic authorization failed"},
    {BROKER_KAFKA, SILENT, false, nullptr, "topic audit.x in time"},
    {BROKER_REDIS, WRONG_TYPE, false, nullptr, "WRONGTYPE"},
    {BROKER_REDIS, DENIED, true, REDIS_USER, "NOPERM"},
    {BROKER_SQS, NO_TOPIC, false, nullptr, "for the queue audit_x"},
    {BROKER_RABBITMQ, NO_TOPIC, false, nullptr, "no RabbitMQ queue takes the routing key audit.x"},
    {BROKER_RABBITMQ, FULL, false, nullptr, "refuses the routing key audit.x: it is full"},
    {BROKER_RABBITMQ, DENIED, false, RABBITMQ_TENANT_USER, "access to topic 'audit.x'"},
    {BROKER_RABBITMQ, SILENT, false, nullptr, "did not confirm the routing key audit.x"},
};
constexpr int CASES = sizeof cases / sizeof *cases;
constexpr int RABBITMQ_CASES = 4;
constexpr int SQS_CASE = CASES - RABBITMQ_CASES - 1;

// Makes audit.x fail, where the server's configuration does not. Returns the NATS subscriber that never answers.
static natsSubscription *spoil(enum fault fault) {
    natsSubscription *listener = nullptr;
    if (server.cluster && fault == SILENT) {
        rd_kafka_mock_topic_create(server.cluster, "audit.x", 1, 1);
        rd_kafka_mock_partition_set_leader(server.cluster, "audit.x", 0, -1);
    } else if (server.cluster) {
        rd_kafka_mock_topic_create(server.cluster, "audit.x", 0, 1); // Kafka lists no partition with an error
        rd_kafka_mock_topic_set_error(server.cluster, "audit.x",
                                      fault == DENIED ? RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED
                                                      : RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART);
    } else if (server.exchange && (fault == FULL || fault == SILENT)) {
        rabbitmq_server_declare("audit", fault == FULL ? QUEUE_FULL : QUEUE_SILENT, WITH("audit.x"));
    } else if (fault == SILENT) {
        ck_assert_int_eq(natsConnection_SubscribeSync(&listener, server.nats, "audit.x"), NATS_OK);
        ck_assert_int_eq(natsConnection_FlushTimeout(server.nats, HANG_MS), NATS_OK);
    } else if (fault == WRONG_TYPE) {
        server_redis("SET audit.x text");
    } else if (fault == DENIED && !server.nats) {
        expect_status(
            RUN("subscription", "set", "bus", "--user", "app", "--password-file", file_with("password", "secret")), 0);
    }
    return listener;
}

// More jobs fail than can be in flight. The healthy ones come behind them, mixed with more that fail.
START_TEST(a_failing_destination_holds_only_its_own_jobs) {
    server_start(cases[_i].kind, cases[_i].configuration);
    if (server.exchange) { // one connection that RabbitMQ does not read could stop the whole proxy
        snprintf(server.url, sizeof server.url, "%s", server.direct_url);
    }
    ADD("--type", "order.*", "--topic", "{aggregate}.x", cases[_i].fence ? "--fence" : "--json");
    natsSubscription *listener = spoil(cases[_i].fault);
    sql_run(conn, "select count(rowbell.record('order.paid', "
                  "         case when i > 2100 and i % 2 = 0 then 'rowbell/' else 'audit/' end || i)) "
                  "  from generate_series(1, 2140) i");
    start_fleet();
    wait_error(cases[_i].error);
    sql_wait(conn, HANG_MS, "select count(*) = 20 from rowbell.attempts where class = 'delivered'");
    expect_sql("select count(*) from rowbell.job_states where state <> 'poisoned'", "2120");
    natsSubscription_Destroy(listener);
}

START_TEST(doctor_names_a_failing_destination_although_others_succeed) {
    sql_run(conn, "select rowbell.add_broker('bus', 'nats://127.0.0.1:1', '{order.paid}', all_scopes => true);"
                  "select rowbell.record('order.paid', 'audit/1');"
                  "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, run_at, attempts) "
                  "select s.id, e.seq, 'waiting', now(), 1 from rowbell.subscriptions s, rowbell.events e "
                  " where s.name = 'bus' and e.subject = 'audit/1';"
                  "insert into rowbell.subscription_state (subscription_id) "
                  "select id from rowbell.subscriptions where name = 'bus' on conflict do nothing");
    sql_run(conn, "begin; update rowbell.subscription_state "
                  "set last_success_at = now(), last_failure_at = now() - interval '30 s', last_error = 'no stream'");
    expect_sql("select count(*) from rowbell.doctor_jobs() where problem = 'failing' and detail ~ 'no stream'", "1");
    sql_run(conn, "update rowbell.subscription_state set last_failure_at = now() - interval '2 min'");
    expect_sql("select count(*) from rowbell.doctor_jobs() where problem = 'failing'", "0");
    sql_run(conn, "rollback");
}

static struct buffer dialled;

// Notes the host's port, and connects to nothing.
static void *note_port(struct broker_batch *batch, const struct broker_host *host,
                       const union resolver_address *address, int time_ms) {
    buffer_text(&dialled, host->port);
    return nullptr;
}

START_TEST(a_silent_host_is_dialled_last) {
    struct egress_policy egress;
    ck_assert(egress_policy_init(&egress, &(struct config_list){(const char *[]){"127.0.0.1"}, 1}, nullptr));
    struct broker_target target = {.egress = &egress};
    ck_assert(broker_url_parse("nats://127.0.0.1:1,127.0.0.1:2,127.0.0.1:3", &target.url, nullptr));
    union resolver_address address = {0};
    uv_ip4_addr("127.0.0.1", 0, &address.v4);
    dead_addresses_add(&address, 2);
    dead_addresses_add(&address, 1);
    broker_dial(&(struct broker_batch){.target = &target, .deadline_ms = clock_ms() + HANG_MS}, note_port);
    ck_assert_str_eq(dialled.bytes, "321");
    buffer_free(&dialled);
    egress_policy_close(&egress);
}

void destinations_tests(Suite *suite) {
    TCase *tcase = broker_case(suite, "destinations", false);
    tcase_add_loop_test(tcase, a_failing_destination_holds_only_its_own_jobs, 0, 1);
    add_long_loop_test(tcase, a_failing_destination_holds_only_its_own_jobs, 1, SQS_CASE);
    add_long_test(tcase, doctor_names_a_failing_destination_although_others_succeed);
    tcase_add_test(suite_case(suite, "dial", 60), a_silent_host_is_dialled_last);
}

void destinations_rabbitmq_tests(TCase *tcase) {
    tcase_add_loop_test(tcase, a_failing_destination_holds_only_its_own_jobs, CASES - RABBITMQ_CASES, CASES);
}

void destinations_sqs_tests(TCase *tcase) {
    tcase_add_loop_test(tcase, a_failing_destination_holds_only_its_own_jobs, SQS_CASE, SQS_CASE + 1);
}
