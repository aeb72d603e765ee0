// Logins, TLS, rights and the egress rule. tests/dispatcher/broker/kafka has the logins of a real Kafka.
#include "tests/dispatcher/broker/rabbitmq_server.h"
#include "tests/dispatcher/broker/sqs/server.h"
#include "tests/dispatcher/broker/world.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// A key pair that protects nothing, from the tests of nats.c.
#define SEED "SUAMK2FG4MI6UE3ACF3FK3OIQBCEIEZV7NSWFFEW63UXMRLFM2XLAXK4GY"
#define PUBLIC_KEY "UAT6BWCSCWLUKJT6K6MBJJOEOTXZ5AJDOYKNEVRFC7VNO6OA43N4TRNO"
#define NATS_USERS(user) "authorization { users: [{user: test, password: test}, " user "] }\nno_auth_user: test"

START_TEST(a_wrong_password_holds_the_jobs_and_the_right_one_is_sealed) {
    server_start(_i, _i == BROKER_NATS       ? NATS_USERS("{user: app, password: \"right one\"}")
                     : _i == BROKER_RABBITMQ ? RABBITMQ_USER("app", "right one")
                                             : "user app on \">right one\" ~* +@all");
    setenv("ROWBELL_SECRET_KEY", KEY, 1);
    ADD("--type", "posts.*", "--user", "app", "--password-file", file_with("wrong", "hunter2\n"));
    struct daemon *dispatcher = start_fleet();
    sql_run(conn, "insert into posts values ('p1')");
    wait_error("refuses the login");
    expect_status(RUN("subscription", "set", "bus", "--password-file", file_with("right", "\xef\xbb\xbfright one\r\n")),
                  0);
    wait_delivered();
    expect_complete_and_ordered();
    expect_sql(
        "select left(secrets::text, 10) || ((s::text || (select string_agg(a::text, '') from rowbell.attempts a)) ~ 'hunter2|right one') "
        "  from rowbell.subscriptions s where name = 'bus'",
        "{sealed:2:false");
    daemon_wait_log(dispatcher, "dispatcher_started", HANG_MS);
    ck_assert_ptr_null(strstr(dispatcher->log, "hunter2"));
    expect_status(RUN("subscription", "set", "bus", "--url", server.direct_url), 2);
    expect_text(err, "which would be sent the password");
}

START_TEST(a_password_has_up_to_8192_bytes) {
    char password[8193] = "";
    memset(password, 'p', sizeof password - 1);
    server_start(BROKER_REDIS, nullptr);
    server_redis("ACL SETUSER app on >%s ~* +@all", password);
    ADD("--type", "posts.*", "--user", "app", "--password-file", file_with("password", password));
    ck_assert_str_eq(
        sql_error(conn, "select rowbell.set_broker('bus', jsonb_build_object('password', repeat('é', 4097)))"),
        "22023");
    setenv("ROWBELL_SECRET_KEY", KEY, 1);
    expect_status(RUN("subscription", "rotate-secret", "bus", "--secret-file", in_folder("password")), 0);
    expect_text(out, "the old one is no longer sent");
    start_fleet();
    sql_run(conn, "insert into posts values ('p1')");
    wait_delivered();
    expect_complete_and_ordered();
}

START_TEST(nats_takes_a_signature_and_names_a_forbidden_subject) {
    server_start(BROKER_NATS, NATS_USERS("{nkey: " PUBLIC_KEY ", permissions: {publish: rowbell.posts}}"));
    ADD("--type", "posts.*", "--user", PUBLIC_KEY, "--mechanism", "nkey", "--password-file", file_with("seed", SEED));
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 0);
    expect_status(RUN("subscription", "set", "bus", "--topic", "rowbell.other"), 0);
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 1);
    expect_text(out, "Permissions Violation for Publish to \"rowbell.other\"");
}

START_TEST(a_nats_operator_takes_a_credentials_file) {
    ck_assert_int_eq(symlink(SOURCE_ROOT "/tests/dispatcher/broker/nats", in_folder("nats")), 0);
    server_start(BROKER_NATS, "include nats/operator.conf");
    ADD("--type", "posts.*");
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 1);
    expect_text(out, "refuses the login");
    expect_status(RUN("subscription", "set", "bus", "--credentials-file", in_folder("nats/user.creds")), 0);
    start_fleet();
    sql_run(conn, "insert into posts values ('p1')");
    wait_delivered();
    expect_sql("select string_agg(key, ' ') from got", "posts/p1");
}

START_TEST(tls_checks_the_authority_and_the_name_and_shows_a_certificate) {
    server_start(
        _i, _i == BROKER_NATS
                ? "tls { cert_file: server.pem, key_file: server.key, ca_file: client.pem, verify: true, timeout: 60 }"
            : _i == BROKER_RABBITMQ ? RABBITMQ_USER("leaf", "unused")
                                    : nullptr);
    setenv("ROWBELL_SECRET_KEY", KEY, 1);
    const char *scheme = broker_table[_i].tls_scheme, *path = _i == BROKER_SQS ? SQS_ACCOUNT : "";
    int port = _i == BROKER_NATS ? server.port : server.tls_port;
    snprintf(server.url, sizeof server.url, "%s://127.0.0.1:%d%s", scheme, port, path);
    setenv("AWS_ENDPOINT_URL_SQS", server.url, 1);
    server_prepare_chain();
    ADD("--type", "posts.*", "--client-certificate", in_folder("chain.pem"), "--client-key", in_folder("leaf.key"));
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 1);
    expect_text(out, "self-signed certificate");
    expect_status(RUN("subscription", "test", "bus", LOOPBACK, "--ca-file", in_folder("server.pem")), 0);
    expect_status(RUN("subscription", "set", "bus", "--ca", in_folder("server.pem")), 0);
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 0);
    expect_status(RUN("subscription", "set", "bus", "--unset", "client-certificate"), 0);
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 1);
    snprintf(server.url, sizeof server.url, "%s://localhost:%d%s", scheme, port, path);
    setenv("AWS_ENDPOINT_URL_SQS", server.url, 1);
    expect_status(RUN("subscription", "set", "bus", "--url", server.url), 0);
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 1);
    expect_text(out, "hostname mismatch");
}

// The URL names an allowed address, where a proxy leads to the cluster. The cluster advertises 127.0.0.1.
START_TEST(the_egress_rule_covers_the_addresses_that_kafka_advertises) {
    server_start(BROKER_KAFKA, nullptr);
    struct tcp_proxy *door = tcp_proxy_start_at("127.0.0.2", "127.0.0.1", atoi(strrchr(server.url, ':') + 1));
    snprintf(server.url, sizeof server.url, "kafka://127.0.0.2:%d", tcp_proxy_port(door));
    ADD("--type", "posts.*");
    expect_status(RUN("subscription", "test", "bus", "--allow-egress", "127.0.0.2"), 1);
    expect_text(out, "the broker's address 127.0.0.1 is denied");
    ck_assert_int_gt(tcp_proxy_accepted(door), 0);
    expect_status(RUN("subscription", "test", "bus", LOOPBACK), 0);
    tcp_proxy_stop(door);
}

START_TEST(adding_a_broker_is_a_right_of_its_own) {
    static const char add[] = "select rowbell.add_broker('own', 'nats://bus.example', '{*}', 'tenant-1')";
    PGconn *app = PQconnectdb(fixture_login("rowbell_app"));
    char grant[200];
    ck_assert_str_eq(sql_error(app, add), "42501");
    snprintf(grant, sizeof grant, "grant execute on function rowbell.add_broker to \"%s\"", PQuser(app));
    sql_run(conn, grant);
    sql_run(app, add);
    snprintf(grant, sizeof grant, "revoke execute on function rowbell.add_broker from \"%s\"", PQuser(app));
    sql_run(conn, grant);
    ck_assert_str_eq(sql_error(app, "select rowbell.set_broker('own', '{\"url\": \"nats://other.example\"}')"),
                     "42501");
    ck_assert_str_eq(sql_text(app, "select rowbell.set_broker('own', '{\"rate\": 5}')"), "t");
    sql_run(
        conn,
        "select rowbell.add_broker('other', 'nats://bus.example', '{posts.*}', all_scopes => true), rowbell.declare_type('kept.inside')");
    ck_assert_str_eq(sql_text(app, "select rowbell.set_broker('other', '{\"rate\": 5}')"), "f");
    ck_assert_str_eq(sql_error(conn, "select rowbell.set_broker('other', '{\"types\": [\"kept.inside\"]}')"), "42501");
    PQfinish(app);
}

void access_tests(Suite *suite) {
    TCase *tcase = broker_case(suite, "access", false);
    add_long_loop_test(tcase, a_wrong_password_holds_the_jobs_and_the_right_one_is_sealed, BROKER_NATS,
                       BROKER_REDIS + 1);
    add_long_test(tcase, a_password_has_up_to_8192_bytes);
    add_long_test(tcase, nats_takes_a_signature_and_names_a_forbidden_subject);
    add_long_test(tcase, a_nats_operator_takes_a_credentials_file);
    add_long_loop_test(tcase, tls_checks_the_authority_and_the_name_and_shows_a_certificate, BROKER_NATS,
                       BROKER_REDIS + 1);
    add_long_test(tcase, adding_a_broker_is_a_right_of_its_own);
    tcase = broker_case(suite, "egress", true);
    tcase_add_test(tcase, the_egress_rule_covers_the_addresses_that_kafka_advertises);
}

void access_rabbitmq_tests(TCase *tcase) {
    ADD_FOR_RABBITMQ(tcase, a_wrong_password_holds_the_jobs_and_the_right_one_is_sealed);
    ADD_FOR_RABBITMQ(tcase, tls_checks_the_authority_and_the_name_and_shows_a_certificate);
}

void access_sqs_tests(TCase *tcase) {
    ADD_FOR_SQS(tcase, a_wrong_password_holds_the_jobs_and_the_right_one_is_sealed);
    ADD_FOR_SQS(tcase, tls_checks_the_authority_and_the_name_and_shows_a_certificate);
}
