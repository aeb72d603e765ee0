// The suite rabbitmq: the tests that all brokers share, and what only RabbitMQ does.
#include "tests/dispatcher/broker/rabbitmq_server.h"
#include "tests/dispatcher/broker/world.h"
#include <stdio.h>
#include <stdlib.h>

static void change_each_row(int times) {
    for (int i = 0; i < times; i++) {
        sql_run(conn, "insert into posts select i from generate_series(1, 20) i "
                      "on conflict (id) do update set title = random()");
    }
}

// Sets one flag, and expects `subscription test` to say this.
static void expect_test(const char *flag, const char *value, int status, const char *text) {
    expect_status(RUN("subscription", "set", "bus", flag, value), 0);
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), status);
    expect_text(out, text);
}

static const char *url_of(const char *scheme, int port, const char *path) {
    static char url[100];
    snprintf(url, sizeof url, "%s://127.0.0.1:%d%s", scheme, port, path);
    return url;
}

START_TEST(subscription_test_names_a_wrong_exchange_queue_virtual_host_or_port) {
    server_start(BROKER_RABBITMQ, nullptr);
    ADD("--type", "posts.*");
    expect_test("--exchange", "shop", 1, "no exchange 'shop' in vhost '/'");
    expect_test("--unset", "exchange", 1, "RabbitMQ has no queue rowbell.posts: declare it, or set --exchange");
    expect_test("--topic", "all", 0, "all acknowledged it");
    expect_test("--exchange", "amq.default", 0, "all acknowledged it");
    expect_test("--url", url_of("amqp", server.port, "/%2f"), 0, "all acknowledged it");
    expect_test("--url", url_of("amqp", server.port, "/shop%2F1"), 1, "vhost shop/1 not found");
    expect_test("--url", url_of("amqp", server.tls_port, ""), 1, "are the URL's scheme and port right?");
    tcp_proxy_answer(server.proxy, "HTTP/1.1 400 Bad Request\r\n\r\n", 28);
    expect_test("--url", server.url, 1, "its answer is not AMQP 0-9-1");
}

START_TEST(a_denied_address_gets_no_connection_and_the_next_host_is_tried) {
    server_start(BROKER_RABBITMQ, nullptr);
    struct tcp_proxy *door = tcp_proxy_start_at("127.0.0.2", "127.0.0.1", server.port);
    snprintf(server.url, sizeof server.url, "amqp://localhost:%d,127.0.0.2:%d", tcp_proxy_port(server.proxy),
             tcp_proxy_port(door));
    ADD("--type", "posts.*");
    expect_status(RUN("subscription", "test", "bus"), 1);
    expect_text(out, "is denied (loopback)");
    ck_assert_int_eq(tcp_proxy_accepted(door), 0);
    expect_status(RUN("subscription", "test", "bus", "--allow-egress", "127.0.0.2"), 0);
    ck_assert_int_eq(tcp_proxy_accepted(server.proxy), 0);
    tcp_proxy_stop(door);
}

START_TEST(a_client_certificate_is_the_login_unless_there_is_a_user) {
    server_start(BROKER_RABBITMQ, RABBITMQ_NO_USER("leaf"));
    server_prepare_chain();
    setenv("ROWBELL_SECRET_KEY", KEY, 1);
    snprintf(server.url, sizeof server.url, "%s", url_of("amqps", server.tls_port, ""));
    ADD("--type", "posts.*", "--client-certificate", in_folder("chain.pem"), "--client-key", in_folder("leaf.key"));
    expect_test("--ca", in_folder("server.pem"), 1, "mechanism EXTERNAL");
    expect_status(
        RUN("subscription", "set", "bus", "--user", "guest", "--password-file", file_with("password", "guest")), 0);
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 0);
}

START_TEST(an_unrouted_message_is_counted_and_holds_nothing_back) {
    server_start(BROKER_RABBITMQ, nullptr);
    rabbitmq_server_declare("all", QUEUE_CLASSIC, WITH("rowbell.posts.update"));
    ADD("--type", "posts.*", "--drop-unrouted");
    expect_test("--topic", "rowbell.{type}", 0, "so it was dropped");
    struct daemon *dispatcher = start_fleet();
    change_each_row(3);
    wait_delivered();
    expect_sql("select count(distinct headers ->> 'id') from got", "40");
    expect_sql("select count(*) from rowbell.attempt_log('bus', 'delivered', 100) where code = 'unrouted'", "20");
    expect_sql("select (failing_since, last_error) is null from rowbell.subscription_health where name = 'bus'", "t");
    expect_status(RUN("attempt", "list", "--subscription", "bus", "--code", "unrouted"), 0);
    expect_text(out, "unrouted");
    const char *metrics;
    ck_assert_int_eq(http_get(url_of("http", daemon_log_port(dispatcher, "admin"), "/metrics"), &metrics), 200);
    expect_text(metrics, "rowbell_messages_unrouted_total 20\n");
    rabbitmq_server_declare("audit", QUEUE_FULL, WITH("rowbell.posts.delete"));
    sql_run(conn, "delete from posts");
    wait_error("it is full or down");
}

START_TEST(a_memory_alarm_holds_the_jobs_and_doctor_names_it) {
    server_start(BROKER_RABBITMQ, RABBITMQ_ALARM);
    ADD("--type", "posts.*");
    start_fleet();
    change_each_row(3);
    wait_error("RabbitMQ has an alarm, and blocks all publishers: low on memory");
    sql_wait(conn, 2 * HANG_MS, "select count(*) from rowbell.doctor_jobs() where detail ~ 'low on memory'");
    rabbitmq_server_call("rabbitmq_eval", RABBITMQ_NO_ALARM);
    wait_delivered();
    expect_sql("select count(distinct headers ->> 'id') from got", "60");
    expect_complete_and_ordered();
}

START_TEST(a_quorum_queue_has_each_event_after_the_server_is_killed) {
    server_start(BROKER_RABBITMQ, nullptr);
    rabbitmq_server_declare("all", QUEUE_QUORUM, WITH("rowbell.#"));
    // RabbitMQ saves its list of quorum queues only after a while. A kill before that would lose the new queue.
    rabbitmq_server_call("rabbitmq_eval", "[dets:sync(Table) || Table <- dets:all()], catch mnesia:sync_log()");
    snprintf(server.url, sizeof server.url, "%s", server.direct_url);
    ADD("--type", "posts.*");
    start_fleet();
    change_each_row(8);
    sql_wait(conn, HANG_MS, "select count(*) from rowbell.attempts where class = 'delivered'");
    rabbitmq_server_call("rabbitmq_kill", nullptr);
    change_each_row(2);
    wait_error("127.0.0.1:");
    rabbitmq_server_call("rabbitmq_launch", nullptr);
    wait_delivered();
    expect_sql("select count(distinct headers ->> 'id') from got", "200");
    expect_complete_and_ordered();
}

void rabbitmq_tests(Suite *suite) {
    drivers_rabbitmq_tests(suite);
    TCase *tcase = broker_case(suite, "shared", false);
    messages_rabbitmq_tests(tcase);
    copies_rabbitmq_tests(tcase);
    scopes_rabbitmq_tests(tcase);
    faults_rabbitmq_tests(tcase);
    destinations_rabbitmq_tests(tcase);
    waves_rabbitmq_tests(tcase);
    access_rabbitmq_tests(tcase);
    tcase = broker_case(suite, "own", false);
    tcase_add_test(tcase, subscription_test_names_a_wrong_exchange_queue_virtual_host_or_port);
    tcase_add_test(tcase, a_denied_address_gets_no_connection_and_the_next_host_is_tried);
    tcase_add_test(tcase, a_client_certificate_is_the_login_unless_there_is_a_user);
    tcase_add_test(tcase, an_unrouted_message_is_counted_and_holds_nothing_back);
    tcase_add_test(tcase, a_memory_alarm_holds_the_jobs_and_doctor_names_it);
    tcase_add_test(tcase, a_quorum_queue_has_each_event_after_the_server_is_killed);
}
