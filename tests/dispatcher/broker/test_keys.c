// The option key. kafka/sink.test.mjs has partitions and compaction, which need a real Kafka.
#include "common/broker/broker_message.h"
#include "tests/dispatcher/broker/world.h"

// No dispatcher runs, so nothing connects to it.
#define ADD_TO_KAFKA(...) expect_status(RUN("subscription", "add", "kafka", "bus", "127.0.0.1:1", __VA_ARGS__), 0)

START_TEST(a_key_has_the_placeholders_of_a_topic) {
    static const struct {
        const char *template, *key;
        struct webhook_event event;
    } cases[] = {
        {"{scope}", "org_7", {.type = "a.create", .subject = "a/7", .scope = "org_7"}},
        {"{scope}", "x%2Fy", {.type = "a.paid", .scope = "x/y"}},
        {"{scope}", "--none", {.type = "a.paid"}},
        {"{scope}", "--all", {.type = "a.delete", .subject = "a", .scope = "*"}},
        {"{scope}", "acme", {.type = "a.delete", .subject = "a", .scope = "*", .subscription_scope = "acme"}},
        {"{type}|{table}|{aggregate}|{key}", "a.paid|a|b c|{key}/.", {.type = "a.paid", .subject = "b c/{key}/."}},
        {"{type}:{key}", "a.create:7", {.type = "rowbell.backfill.read", .subject = "a/7", .backfill_table = "a"}},
        {"{aggregate}/{key}", "a/a", {.type = "a.create", .subject = "a/a"}},
        {"{aggregate}/{key}", "a", {.type = "a.delete", .subject = "a", .is_collection = true}},
        {"{scope}/{aggregate}/{key}", nullptr, {.type = "a.paid", .scope = "acme"}},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct broker_target target = {.topic = "t", .values = {.key = cases[i].template, .format = "debezium"}};
        struct webhook_event event = cases[i].event;
        event.data = "{}";
        struct broker_message message;
        broker_message_init(&message, &target, &event, 1);
        ck_assert_pstr_eq(message.key, cases[i].key);
        broker_message_close(&message);
    }
}

// librdkafka's mock cannot tell a topic's policy, so the key names the subject.
START_TEST(a_chosen_key_arrives_and_subscription_test_prints_it) {
    server_start(_i, nullptr);
    ADD("--type", "order.*", "--key", "{scope}:{aggregate}/{key}");
    start_fleet();
    sql_run(conn, "select rowbell.record('order.paid', 'order/7', scope => s) from unnest('{acme,null}'::text[]) s");
    wait_delivered();
    expect_sql("select string_agg(distinct key collate \"C\", ' ') from got", "--none:order/7 acme:order/7");
    expect_status(RUN("subscription", "test", "bus", "--scope", "acme", LOOPBACK), 0);
    expect_text(out, "with the key acme:order/");
}

START_TEST(a_shared_key_is_not_sent_to_a_kafka_that_does_not_tell_its_policy) {
    server_start(BROKER_KAFKA, nullptr);
    ADD("--type", "order.*", "--key", "{scope}");
    start_fleet();
    sql_run(conn, "select rowbell.record('order.paid', 'order/7', scope => 'acme')");
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 1);
    expect_text(out, "cleanup.policy");
    wait_error("cleanup.policy");
    expect_status(RUN("subscription", "set", "bus", "--unset", "key"), 0);
    wait_delivered();
    expect_sql("select string_agg(distinct key, ' ') from got", "order/7");
}

START_TEST(sql_and_dispatchers_agree_on_the_keys_that_name_the_subject) {
    static const struct {
        const char *key;
        bool names_subject;
    } cases[] = {
        {"{aggregate}/{key}", true},
        {"v1.{scope}:{aggregate}/{key}!", true},
        {"{scope}", false},
        {"{key}", false},
        {"{table}/{key}", false},
        {"{aggregate}{key}", false},
        {"{scope}-{aggregate}/{key}", false},
        {"{aggregate}/{key}{type}", false},
        {"one", false},
    };
    ADD_TO_KAFKA("--type", "posts.*", "--tombstones");
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        expect_status(RUN("subscription", "set", "bus", "--key", cases[i].key), cases[i].names_subject ? 0 : 2);
        if (!cases[i].names_subject) {
            expect_text(err, "a tombstone would remove the messages of other rows");
        }
        struct buffer settings = {0};
        buffer_format(&settings, "{\"url\": \"kafka://a\", \"key\": \"%s\"}", cases[i].key);
        struct broker_stored stored = {.settings = settings.bytes, .seal_id = "", .source = ""};
        struct broker_target target;
        ck_assert(broker_target_init(&target, &stored, &(struct seal_keys){0}, &(struct broker_rules){0},
                                     &(struct error){0}));
        ck_assert_int_eq(target.shares_keys, !cases[i].names_subject);
        broker_target_close(&target);
        buffer_free(&settings);
    }
}

START_TEST(the_short_key_has_no_tombstones_in_a_topic_of_several_tables) {
    ADD_TO_KAFKA("--type", "posts.*", "--tombstones", "--format", "debezium", "--topic", "shared");
    expect_status(RUN("subscription", "set", "bus", "--type", "posts.*", "--type", "order.*"), 2);
    expect_text(err, "other tables' rows");
    expect_status(RUN("subscription", "set", "bus", "--type", "*"), 2);
    expect_text(err, "other tables' rows");
    expect_status(RUN("subscription", "set", "bus", "--type", "*", "--key", "{aggregate}/{key}"), 0);
    expect_status(RUN("subscription", "set", "bus", "--unset", "key,topic"), 0);
}

void keys_tests(Suite *suite) {
    TCase *tcase = broker_case(suite, "keys", false);
    add_sampled_loop_test(tcase, a_chosen_key_arrives_and_subscription_test_prints_it, BROKER_KAFKA, BROKER_REDIS + 1);
    add_long_test(tcase, a_key_has_the_placeholders_of_a_topic);
    add_long_test(tcase, a_shared_key_is_not_sent_to_a_kafka_that_does_not_tell_its_policy);
    add_long_test(tcase, sql_and_dispatchers_agree_on_the_keys_that_name_the_subject);
    add_long_test(tcase, the_short_key_has_no_tombstones_in_a_topic_of_several_tables);
}
