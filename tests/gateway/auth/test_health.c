// Doctor notices a callout or a JWK Set that turns everybody away.
#include "tests/gateway/auth/world.h"
#include <stdio.h>

#define TURNED_AWAY "exists (select from rowbell.doctor() where problem = 'browsers are turned away')"

START_TEST(doctor_reports_a_failing_callout_but_no_strangers) {
    const char *url = app_start("/auth");
    fresh_database();
    struct gateway gateway = gateway_told_all(WITH("--auth", "callout", "--callout-url", url));
    app_answer(401, "");
    ck_assert_int_eq(status_of(open_as(&gateway, "/events", "X: y\r\n")), 401);
    sql_wait(db, SOON_MS, "select exists (select from rowbell.gateway_reports() where refused = 1)");
    // A later report, by which a failure would have outlasted its grace.
    char later[200];
    snprintf(later, sizeof later, "select seen_at > '%s'::timestamptz + '10 s' from rowbell.heartbeats",
             sql_text(db, "select now()"));
    sql_wait(db, SOON_MS, later);
    ck_assert_str_eq(sql_text(db, "select " TURNED_AWAY), "f");

    app_answer(500, "");
    check_come_again(open_as(&gateway, "/events", "X: y\r\n"));
    sql_wait(db, SOON_MS, "select " TURNED_AWAY);
    ck_assert_str_eq(sql_text(db, "select state || ', ' || deferred from rowbell.gateway_reports()"),
                     "turning away, 1");
    ck_assert(gateway_metric(&gateway, "rowbell_auth_failing_seconds") > 0);

    app_answer(200, "{\"scopes\":\"acme\"}");
    sse_wait(open_as(&gateway, "/events", "X: y\r\n"), "event: ping", SOON_MS);
    sql_wait(db, SOON_MS, "select not " TURNED_AWAY);
    ck_assert_str_eq(sql_text(db, "select state || ', ' || clients from rowbell.gateway_reports()"), "serving, 1");
    app_stop();
}
END_TEST

START_TEST(doctor_reports_a_jwk_set_that_was_never_read) {
    const char *url = app_start("/jwks");
    app_answer(404, "");
    fresh_database();
    gateway_told_all(WITH("--auth", "jwt", "--jwt-jwks", url));
    sql_wait(db, SOON_MS, "select " TURNED_AWAY);
    app_stop();
}
END_TEST

void health_tests(Suite *suite) {
    TCase *health = suite_case(suite, "health", 300);
    add_long_test(health, doctor_reports_a_failing_callout_but_no_strangers);
    add_long_test(health, doctor_reports_a_jwk_set_that_was_never_read);
}
