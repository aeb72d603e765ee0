// The option key. kafka/sink.test.mjs has partitions and compaction, which need a real Kafka.
#include "common/broker/broker_message.h"
#include "tests/dispatcher/broker/world.h"
#include <stdlib.h>
#include <string.h>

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
    sql_run(conn,
            "create schema billing create table bills (id int primary key) create table payers (id int primary key);"
            "create schema t1 create table notes (id int primary key);"
            "select rowbell.publish('billing.bills', name => 'billing.bills'),"
            "       rowbell.publish('billing.payers', name => 'billing.payers'),"
            "       rowbell.publish_table('t1.notes', '{\"schema_scope\": true}')");
    ADD_TO_KAFKA("--type", "posts.*", "--tombstones", "--format", "debezium", "--topic", "shared");
    static const struct {
        const char *type, *topic, *sharers;
    } cases[] = {
        {"*", "shared", "other tables' rows"},         {"*.delete", "shared", "other tables' rows"},
        {"billing.*", "shared", "other tables' rows"}, {"billing.*", "{table}", nullptr},
        {"notes.*", "{table}", "other tenants' rows"}, {"notes.*", "{scope}", nullptr},
        {"order.*", "{table}", "other aggregates"},    {"*", "{aggregate}", nullptr},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        expect_status(RUN("subscription", "set", "bus", "--type", cases[i].type, "--topic", cases[i].topic),
                      cases[i].sharers ? 2 : 0);
        if (cases[i].sharers) {
            expect_text(err, cases[i].sharers);
        }
    }
    expect_status(RUN("subscription", "set", "bus", "--topic", "shared"), 2);
    expect_status(RUN("subscription", "set", "bus", "--topic", "shared", "--key", "{aggregate}/{key}"), 0);
    expect_status(RUN("subscription", "set", "bus", "--unset", "key"), 2);
    expect_status(RUN("subscription", "set", "bus", "--unset", "key,topic"), 0);

    static const char found[] = "select count(*) from rowbell.doctor() d where d::text ~ 'tombstones hit other rows'";
    expect_sql(found, "0");
    sql_run(conn, "update rowbell.subscriptions set settings = settings || '{\"topic\": \"old\"}' where name = 'bus'");
    expect_sql(found, "1");
    expect_status(RUN("subscription", "set", "bus", "--key", "{aggregate}/{key}"), 0);
    expect_sql(found, "0");
}

START_TEST(the_short_key_is_shared_unless_the_topic_or_the_subscription_tells_the_table_and_the_tenant) {
    static const struct {
        const char *types, *topic, *type, *subject, *subscription_scope;
        bool is_shared;
    } cases[] = {
        {"*", "a.{aggregate}", "notes.create", "t1.notes/7", nullptr, false},
        {"*", "a.{table}", "posts.create", "posts/7", nullptr, false},
        {"posts.create posts.delete", "a", "posts.create", "posts/7", nullptr, false},
        {"order.*", "a", "order.paid", "Order/7", nullptr, false},
        {"posts.* posts2.*", "a", "posts.create", "posts/7", nullptr, true},
        {"*.delete", "a", "posts.delete", "posts/7", nullptr, true},
        {"billing.*", "a", "billing.bills.create", "billing.bills/7", nullptr, true},
        {"notes.*", "a.{table}", "notes.create", "t1.notes/7", nullptr, true},
        {"notes.*", "a.{scope}", "notes.create", "t1.notes/7", nullptr, false},
        {"notes.*", "a", "notes.create", "t1.notes/7", "t1", false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct broker_target target = {
            .topic = cases[i].topic, .types = strdup(cases[i].types), .values = {.format = "debezium"}};
        struct webhook_event event = {.type = cases[i].type,
                                      .subject = cases[i].subject,
                                      .subscription_scope = cases[i].subscription_scope,
                                      .data = "{}"};
        struct broker_message message;
        broker_message_init(&message, &target, &event, 1);
        ck_assert_msg(message.shares_key == cases[i].is_shared, "case %zu", i);
        broker_message_close(&message);
        free(target.types);
    }
}

START_TEST(the_short_key_of_several_tables_is_not_sent_to_a_kafka_that_does_not_tell_its_policy) {
    server_start(BROKER_KAFKA, nullptr);
    ADD("--type", "order.*", "--type", "posts.*", "--format", "debezium", "--topic", "rowbell.order");
    start_fleet();
    sql_run(conn, "select rowbell.record('order.paid', 'order/7')");
    wait_error("cleanup.policy");
    expect_status(RUN("subscription", "set", "bus", "--type", "order.*"), 0);
    wait_delivered();
    expect_sql("select string_agg(distinct key, ' ') from got", "7");
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 0);
}

void keys_tests(Suite *suite) {
    TCase *tcase = broker_case(suite, "keys", false);
    add_sampled_loop_test(tcase, a_chosen_key_arrives_and_subscription_test_prints_it, BROKER_KAFKA, BROKER_REDIS + 1);
    add_long_test(tcase, a_key_has_the_placeholders_of_a_topic);
    add_long_test(tcase, a_shared_key_is_not_sent_to_a_kafka_that_does_not_tell_its_policy);
    add_long_test(tcase, sql_and_dispatchers_agree_on_the_keys_that_name_the_subject);
    add_long_test(tcase, the_short_key_has_no_tombstones_in_a_topic_of_several_tables);
    add_long_test(tcase, the_short_key_is_shared_unless_the_topic_or_the_subscription_tells_the_table_and_the_tenant);
    add_long_test(tcase, the_short_key_of_several_tables_is_not_sent_to_a_kafka_that_does_not_tell_its_policy);
}
