// What the drivers make of a broker's answers and hang-ups. No database and no dispatcher takes part.
#include "common/base/clock.h"
#include "common/broker/broker.h"
#include "common/broker/broker_send.h"
#include "common/broker/kafka/kafka_producer.h"
#include "tests/dispatcher/broker/rabbitmq_server.h"
#include "tests/dispatcher/broker/world.h"
#include "tests/support/support.h"
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

constexpr int MESSAGES_MOST = 8;
constexpr int KAFKA_PRODUCE = 0;
constexpr int KAFKA_INIT_PRODUCER = 22;
constexpr int KAFKA_ADD_PARTITIONS = 24;
constexpr int KAFKA_END = 26;

static struct egress_policy egress;
static struct broker_target target;
static struct broker_message messages[MESSAGES_MOST], *list[MESSAGES_MOST];
static size_t count;

// Adds a message with a value of so many bytes.
static void add(const char *topic, int bytes) {
    static const char *const ids[MESSAGES_MOST] = {"0", "1", "2", "3", "4", "5", "6", "7"};
    struct broker_message *message = list[count] = &messages[count];
    *message =
        (struct broker_message){.id = ids[count], .key = ids[count], .topic = topic, .value_length = (size_t)bytes};
    buffer_format(&message->texts, "%*s", bytes, "");
    message->value = message->texts.bytes;
    count++;
}

// One letter for each message: open, stored, failed or refused, or d if it failed for its destination.
static const char *results(void) {
    static char letters[MESSAGES_MOST + 1];
    for (size_t i = 0; i < count; i++) {
        bool of_destination = messages[i].result == BROKER_FAILED && messages[i].fault->of_destination;
        letters[i] = "osfrd"[of_destination ? 4 : messages[i].result];
    }
    letters[count] = '\0';
    return letters;
}

// Publishes to the server. What a stalled machine makes fail, a connection or a time limit, is tried again.
static const char *publish(void) {
    struct broker broker = {.target = &target};
    ck_assert(broker_url_parse(server.cluster ? server.url : server.direct_url, &target.url, nullptr));
    bool again = true;
    for (int round = 0; round < 3 && again; round++) {
        broker_publish(&broker, list, count, clock_ms() + HANG_MS);
        again = false;
        for (struct broker_message *message = messages; message < messages + count; message++) {
            if (message->fault && message->fault->class != CLASS_REJECTED) {
                broker_message_end(message, BROKER_OPEN, nullptr);
                again = true;
            }
        }
    }
    broker_disconnect(&broker);
    return results();
}

// ---- hang-ups

static size_t limit_bytes;
static int hangups_left, connections_left;

static void *fake_open(struct broker_batch *batch) {
    return connections_left-- > 0 ? &target : nullptr;
}

static bool fake_is_usable(void *client) {
    return true;
}

// Hangs up on a batch above the limit, and stores any other.
static bool fake_publish(void *client, struct broker_batch *batch) {
    size_t bytes = 0;
    for (size_t i = 0; i < batch->count; i++) {
        bytes += batch->messages[i]->value_length;
    }
    batch->hangups = bytes > limit_bytes && hangups_left-- > 0;
    for (size_t i = 0; i < batch->count && batch->hangups == 0; i++) {
        broker_message_end(batch->messages[i], BROKER_STORED, nullptr);
    }
    return batch->hangups == 0;
}

static void fake_close(void *client) {
}

static const struct {
    size_t limit_bytes;
    int hangups, connections, sizes[MESSAGES_MOST];
    const char *results;
} stories[] = {
    {100000, 99, 5, {10, 200000, 90000, 300000, 10}, "srsrs"},
    {30000, 99, 9, {20000, 20000, 20000, 20000, 20000, 20000}, "ssssss"}, // only their sum is too large
    {0, 2, 9, {200000}, "s"},                                             // by chance
    {0, 99, 1, {200000}, "o"},                                            // the broker goes down
    {0, 99, 99, {200000, 10}, "oo"},                                      // it hangs up on everything
};

START_TEST(only_repeated_hangups_on_one_large_message_refuse_it) {
    static const struct broker_driver fake = {fake_open, fake_is_usable, fake_publish, fake_close, nullptr};
    limit_bytes = stories[_i].limit_bytes;
    hangups_left = stories[_i].hangups;
    connections_left = stories[_i].connections;
    for (const int *size = stories[_i].sizes; *size; size++) {
        add("a", *size);
    }
    void *client = nullptr;
    (void)broker_send(&fake, &client,
                      &(struct broker_batch){.messages = list, .count = count, .deadline_ms = clock_ms() + HANG_MS});
    ck_assert_str_eq(results(), stories[_i].results);
}

START_TEST(redis_hangs_up_on_one_message_and_takes_the_others) {
    server_start(BROKER_REDIS, _i < 2 ? "client-query-buffer-limit 1mb" : "proto-max-bulk-len 1mb");
    target.values.fence = _i % 2;
    add("a", 10);
    add("a", 1500000);
    add("a", 200000);
    ck_assert_str_eq(publish(), "srs");
}

// Makes the mock answer each request of this kind with an error.
static void kafka_refuses(int16_t request, rd_kafka_resp_err_t code) {
    for (int i = 0; i < 1000; i++) {
        rd_kafka_mock_push_request_errors(server.cluster, request, 1, code);
    }
}

START_TEST(kafka_hangs_up_on_a_large_message) {
    server_start(BROKER_KAFKA, nullptr);
    kafka_refuses(KAFKA_PRODUCE, RD_KAFKA_RESP_ERR__TRANSPORT);
    add("a", 2000000);
    ck_assert_str_eq(publish(), "r");
    expect_text(messages[0].fault->text, "2000000 bytes for a seems too large");
}

// ---- answers

// Answers as a stream of NATS 2.10 that has refused each id before. Only the subject "room" has room now.
static void answer_as_full_stream(natsConnection *connection, natsSubscription *subscription, natsMsg *message,
                                  void *arg) {
    const char *id = nullptr, *subject = natsMsg_GetSubject(message),
               *answer = "{\"stream\":\"Q\",\"seq\":0,\"duplicate\": true}";
    bool has_id = natsMsgHeader_Get(message, "Nats-Msg-Id", &id) == NATS_OK;
    if (!has_id && strcmp(subject, "room") == 0) {
        answer = "{\"stream\":\"Q\",\"seq\":7}";
    } else if (!has_id && strcmp(subject, "full") == 0) {
        answer = "{\"error\":{\"description\":\"maximum messages exceeded\"},\"stream\":\"Q\",\"seq\":0}";
    }
    natsConnection_PublishString(connection, natsMsg_GetReply(message), answer);
    natsMsg_Destroy(message);
}

START_TEST(nats_has_stored_only_what_has_a_seq) {
    server_start(BROKER_NATS, nullptr);
    natsSubscription *stream;
    ck_assert_int_eq(natsConnection_Subscribe(&stream, server.nats, "*", answer_as_full_stream, nullptr), NATS_OK);
    ck_assert_int_eq(natsConnection_FlushTimeout(server.nats, HANG_MS), NATS_OK);
    add("full", 10);
    add("room", 10);
    add("odd", 10);
    ck_assert_str_eq(publish(), "dsd");
    expect_text(messages[0].fault->text, "maximum messages");
    natsSubscription_Destroy(stream);
}

static const struct {
    bool fence;
    int16_t request;
    rd_kafka_resp_err_t code, abort_code;
    const char *results, *error;
} refusals[] = {
    {true, KAFKA_ADD_PARTITIONS, RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED, RD_KAFKA_RESP_ERR_NO_ERROR, "dd",
     "topic a: Broker: Topic auth"},
    {true, KAFKA_ADD_PARTITIONS, RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED, RD_KAFKA_RESP_ERR_INVALID_TXN_STATE,
     "dd", "topic a: Broker: Topic auth"},
    {true, KAFKA_ADD_PARTITIONS, RD_KAFKA_RESP_ERR_POLICY_VIOLATION, RD_KAFKA_RESP_ERR_NO_ERROR, "ff",
     "Policy violation"},
    {true, KAFKA_ADD_PARTITIONS, RD_KAFKA_RESP_ERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED, RD_KAFKA_RESP_ERR_NO_ERROR,
     "ff", "Id authorization"},
    {false, KAFKA_INIT_PRODUCER, RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED, RD_KAFKA_RESP_ERR_NO_ERROR, "ff",
     "Cluster authorization"},
};

START_TEST(kafka_names_a_refusal_that_no_report_has) {
    server_start(BROKER_KAFKA, nullptr);
    target.values.fence = refusals[_i].fence;
    kafka_refuses(refusals[_i].request, refusals[_i].code);
    kafka_refuses(KAFKA_END, refusals[_i].abort_code);
    add("a", 10);
    add("b", 10);
    ck_assert_str_eq(publish(), refusals[_i].results);
    expect_text(messages[0].fault->text, refusals[_i].error);
}

START_TEST(kafka_gets_over_one_refusal_that_no_report_has) {
    server_start(BROKER_KAFKA, nullptr);
    target.values.fence = true;
    rd_kafka_mock_push_request_errors(server.cluster, KAFKA_ADD_PARTITIONS, 1, RD_KAFKA_RESP_ERR_POLICY_VIOLATION);
    rd_kafka_mock_push_request_errors(server.cluster, KAFKA_END, 1, RD_KAFKA_RESP_ERR_INVALID_TXN_STATE);
    add("a", 10);
    ck_assert_str_eq(publish(), "s");
}

START_TEST(redis_names_a_missing_right_of_the_fence_and_stores_nothing) {
    static const char *const commands[] = {"multi", "incr", "watch", "xadd", "exec"};
    server_start(BROKER_REDIS, nullptr);
    target.values.fence = true;
    add("a", 10);
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        server_redis("ACL SETUSER default +@all -ping -%s", commands[i]);
        broker_message_end(messages, BROKER_OPEN, nullptr);
        ck_assert_str_eq(publish(), "f");
        expect_text(messages[0].fault->text, commands[i]);
        ck_assert_int_eq(server_redis("XLEN a")->integer, 0);
    }
}

static bool cluster_is_up(void *arg) {
    return strstr(server_redis("CLUSTER INFO")->str, "cluster_state:ok");
}

// The node has only the slots of the streams a and c, so a counter must be in its stream's slot.
START_TEST(a_redis_cluster_has_a_fence_for_each_stream) {
    char configuration[100];
    snprintf(configuration, sizeof configuration,
             "cluster-enabled yes\ncluster-require-full-coverage no\ncluster-port %d", support_port());
    server_start(BROKER_REDIS, configuration);
    server_redis("CLUSTER ADDSLOTS 15495 7365");
    wait_for(cluster_is_up, nullptr, HANG_MS, "the cluster");
    target.values.fence = true;
    add("c", 10);
    add("a", 10);
    add("b", 10);
    add("c", 10);
    ck_assert_str_eq(publish(), "ssds");
    ck_assert_int_eq(server_redis("XLEN c")->integer, 2);
    ck_assert_str_eq(server_redis("GET rowbell-here-bus{c}")->str, "1");
    ck_assert_int_gt(server_redis("TTL rowbell-here-bus{c}")->integer, 0);
}

// The routable ones have the same confirm, and the last needs several frames.
START_TEST(rabbitmq_has_stored_only_what_it_has_not_returned) {
    server_start(BROKER_RABBITMQ, nullptr);
    rabbitmq_server_declare("audit", QUEUE_FULL, WITH("audit.x"));
    target.values.exchange = server.exchange;
    add("rowbell.a", 0);
    add("nowhere", 300000);
    add("rowbell.a", 10);
    add("audit.x", 10);
    add("nowhere", 10);
    add("rowbell.a", 1500000);
    add("rowbell.a", 300000);
    ck_assert_str_eq(publish(), "sdsddrs");
    expect_text(messages[5].fault->text, "message size 1500000 is larger");
}

START_TEST(rabbitmq_takes_the_messages_between_forbidden_topics) {
    server_start(BROKER_RABBITMQ, RABBITMQ_TENANT_USER);
    target.values.exchange = server.exchange;
    target.values.user = "app";
    buffer_text(&target.password, "secret");
    const char *const topics[] = {"rowbell.a", "audit.x", "rowbell.b", "audit.xy", "audit.x", "rowbell.c", "audit"};
    for (size_t i = 0; i < sizeof topics / sizeof *topics; i++) {
        add(topics[i], 10);
    }
    ck_assert_str_eq(publish(), "sdsddsd");
    expect_text(messages[3].fault->text, "'audit.xy'");
    ck_assert(messages[1].fault->disturbs);
    buffer_free(&target.password);
}

static bool meets_the_alarm(void *broker) {
    for (size_t i = 0; i < count; i++) {
        broker_message_end(&messages[i], BROKER_OPEN, nullptr);
    }
    broker_publish(broker, list, count, clock_ms() + 3000);
    return messages[0].fault && strstr(messages[0].fault->text, "blocks all publishers: low on memory");
}

// No buffer holds the large message, so the write itself must end at the deadline.
START_TEST(a_memory_alarm_ends_a_write_and_takes_no_further_connection) {
    server_start(BROKER_RABBITMQ, RABBITMQ_ALARM);
    ck_assert(broker_url_parse(server.direct_url, &target.url, nullptr));
    target.values.exchange = server.exchange;
    add("rowbell.a", 10);
    add("rowbell.a", 20000000);
    struct broker broker = {.target = &target};
    wait_for(meets_the_alarm, &broker, 2 * HANG_MS, "the alarm");
    ck_assert_str_eq(results(), "ff");
    tcp_proxy_silence(server.proxy);
    ck_assert(broker_url_parse(server.url, &target.url, nullptr)); // a new connection would reach the proxy
    wait_for(meets_the_alarm, &broker, HANG_MS, "the alarm");
    ck_assert_int_eq(tcp_proxy_accepted(server.proxy), 0);
    broker_disconnect(&broker);
}

// ---- idle connections

static bool has_keepalives(int fd) {
    int on = 0, idle_s = 0;
    getsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, &(socklen_t){sizeof on});
    getsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, &(socklen_t){sizeof idle_s});
    return on && idle_s == 60;
}

// NATS sends pings of its own.
START_TEST(an_idle_connection_to_kafka_or_redis_is_not_silent) {
    server_start(_i ? BROKER_REDIS : BROKER_KAFKA, nullptr);
    ck_assert(broker_url_parse(server.url, &target.url, nullptr));
    struct broker broker = {.target = &target};
    add("a", 10);
    broker_publish(&broker, list, count, clock_ms() + HANG_MS);
    ck_assert_str_eq(results(), "s");
    int sockets = 0;
    for (int fd = 0; fd < 1024; fd++) {
        sockets += has_keepalives(fd);
    }
    ck_assert_int_gt(sockets, 0);
    if (server.cluster) {
        char idle_ms[16];
        const struct kafka_producer *producer = broker.client;
        rd_kafka_conf_get(rd_kafka_conf(producer->handle), "connections.max.idle.ms", idle_ms,
                          &(size_t){sizeof idle_ms});
        ck_assert_str_eq(idle_ms, "180000");
    }
    broker_disconnect(&broker);
}

static void set_up(void) {
    signal(SIGPIPE, SIG_IGN);
    ck_assert(egress_policy_init(&egress, &(struct config_list){(const char *[]){"127.0.0.1"}, 1}, nullptr));
    target = (struct broker_target){.egress = &egress, .source = "here", .seal_id = "bus"};
    server_prepare();
}

static void tear_down(void) {
    while (count > 0) {
        broker_message_close(&messages[--count]);
    }
    egress_policy_close(&egress);
    server_stop();
}

void drivers_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "drivers", 120);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    add_long_test(tcase, nats_has_stored_only_what_has_a_seq);
    add_long_loop_test(tcase, only_repeated_hangups_on_one_large_message_refuse_it, 0,
                       (int)(sizeof stories / sizeof *stories));
    add_long_loop_test(tcase, redis_hangs_up_on_one_message_and_takes_the_others, 0, 4);
    add_long_test(tcase, kafka_hangs_up_on_a_large_message);
    add_long_loop_test(tcase, kafka_names_a_refusal_that_no_report_has, 0, (int)(sizeof refusals / sizeof *refusals));
    add_long_test(tcase, kafka_gets_over_one_refusal_that_no_report_has);
    add_long_test(tcase, redis_names_a_missing_right_of_the_fence_and_stores_nothing);
    add_long_test(tcase, a_redis_cluster_has_a_fence_for_each_stream);
    add_long_loop_test(tcase, an_idle_connection_to_kafka_or_redis_is_not_silent, 0, 2);
}

void drivers_rabbitmq_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "drivers", 120);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, rabbitmq_has_stored_only_what_it_has_not_returned);
    tcase_add_test(tcase, rabbitmq_takes_the_messages_between_forbidden_topics);
    tcase_add_test(tcase, a_memory_alarm_ends_a_write_and_takes_no_further_connection);
}
