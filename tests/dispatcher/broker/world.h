// Brokers with the real relay, dispatcher and CLI. Tests that loop over the brokers get the kind as _i.
#pragma once
#include "tests/dispatcher/broker/servers.h"

#define RUN(...) run(WITH(__VA_ARGS__))
// Adds the subscription `bus` for the running server, with these flags.
#define ADD(...)                                                                                                       \
    expect_status(RUN("subscription", "add", broker_kind_name(server.kind), "bus", server.url, __VA_ARGS__,            \
                      server.exchange             ? "--exchange"                                                       \
                      : server.kind == BROKER_SQS ? "--allow-http"                                                     \
                                                  : nullptr,                                                           \
                      server.exchange),                                                                                \
                  0)
#define LOOPBACK "--allow-egress", "127.0.0.0/8"
#define KEY "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="

extern PGconn *conn;
extern const char *out, *err; // of the last command

int run(const char *const *arguments);
void expect_status(int status, int expected);
void expect_text(const char *text, const char *part);
void expect_sql(const char *sql, const char *expected);
const char *in_folder(const char *name); // the path of a file in server.folder
const char *file_with(const char *name, const char *text);

void start_relay(void);
struct daemon *start_dispatcher(void);
struct daemon *start_fleet(void);  // a relay and a dispatcher, which it returns
void wait_delivered(void);         // no event or job is open, except poisoned ones; then it reads the broker
void wait_error(const char *part); // the subscription's last error
// Each event of the subscription has arrived, and the first copies of each subject are in order.
void expect_complete_and_ordered(void);

TCase *broker_case(Suite *suite, const char *name,
                   bool is_long); // its tests have the table posts and the type order.paid
#define ADD_FOR_EACH_BROKER(tcase, test) tcase_add_loop_test(tcase, test, BROKER_KAFKA, BROKER_REDIS + 1)
#define ADD_FOR_RABBITMQ(tcase, test) tcase_add_loop_test(tcase, test, BROKER_RABBITMQ, BROKER_RABBITMQ + 1)
#define ADD_FOR_SQS(tcase, test) tcase_add_loop_test(tcase, test, BROKER_SQS, BROKER_SQS + 1)

void messages_tests(Suite *suite);
void copies_tests(Suite *suite);
void scopes_tests(Suite *suite);
void keys_tests(Suite *suite);
void faults_tests(Suite *suite);
void destinations_tests(Suite *suite);
void waves_tests(Suite *suite);
void drivers_tests(Suite *suite);
void redis_tests(Suite *suite);
void access_tests(Suite *suite);
void settings_tests(Suite *suite);
void sqs_rules_tests(Suite *suite);

// The suite rabbitmq runs these instead.
void rabbitmq_tests(Suite *suite);
void messages_rabbitmq_tests(TCase *tcase);
void copies_rabbitmq_tests(TCase *tcase);
void scopes_rabbitmq_tests(TCase *tcase);
void faults_rabbitmq_tests(TCase *tcase);
void destinations_rabbitmq_tests(TCase *tcase);
void waves_rabbitmq_tests(TCase *tcase);
void access_rabbitmq_tests(TCase *tcase);
void drivers_rabbitmq_tests(Suite *suite);

// The suite sqs runs these instead.
void sqs_tests(Suite *suite);
void messages_sqs_tests(TCase *tcase);
void copies_sqs_tests(TCase *tcase);
void scopes_sqs_tests(TCase *tcase);
void faults_sqs_tests(TCase *tcase);
void destinations_sqs_tests(TCase *tcase);
void waves_sqs_tests(TCase *tcase);
void access_sqs_tests(TCase *tcase);
