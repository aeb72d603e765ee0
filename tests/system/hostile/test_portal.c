// G7: with the statements of own_page.sql, a customer reaches only its own endpoints.
#include "tests/support/fixture.h"
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static PGconn *app;

static void prepare_statements(void) {
    static char text[16384];
    FILE *file = fopen(SOURCE_ROOT "/tests/system/hostile/own_page.sql", "r");
    ck_assert_ptr_nonnull(file);
    text[fread(text, 1, sizeof text - 1, file)] = '\0';
    fclose(file);
    sql_run(app, text);
}

[[gnu::format(printf, 1, 2)]]
static const char *ask(const char *format, ...) {
    char sql[300];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(sql, sizeof sql, format, arguments);
    va_end(arguments);
    return sql_text(app, sql);
}

START_TEST(a_customer_reaches_only_its_own_endpoints) {
    static const char everything[] =
        "select concat(array(select s from rowbell.subscriptions s order by id), "
        "array(select j from rowbell.job_states j), (select max(seq) from rowbell.events))";
    fixture_database();
    PGconn *admin = fixture_admin();
    sql_run(admin, "grant create on schema public to public; create table posts (id int primary key, tenant text);"
                   "select rowbell.publish('posts', scope => 'tenant')");
    app = PQconnectdb(fixture_login("rowbell_app"));
    prepare_statements();
    const char *anns = ask("execute add_endpoint('ann', 'https://127.0.0.2:1/')");
    const char *eves = ask("execute add_endpoint('eve', 'https://127.0.0.3:1/')");
    ck_assert_str_eq(sql_error(app, "execute add_endpoint('*', 'https://127.0.0.3:1/')"), "22023");
    ask("execute send_test('ann', '%s')", anns);
    struct daemon *daemons[] = {daemon_start("rowbell-relay", nullptr),
                                daemon_start("rowbell-dispatcher", WITH("--lanes", "webhook"))};
    sql_wait(admin, HANG_MS, "select count(*) from rowbell.job_states where state = 'poisoned'");
    for (int i = 0; i < 2; i++) {
        daemon_signal(daemons[i], SIGTERM);
        daemon_wait_exit(daemons[i], HANG_MS);
    }

    const char *before = sql_text(admin, everything);
    for (const char *const *name = WITH(anns, "stream", "%", ""); *name; name++) {
        ck_assert_str_eq(ask("execute deliveries('eve', nullif('%s', ''))", *name), "");
        ck_assert_str_eq(ask("execute retry('eve', nullif('%s', ''), 1)", *name), "");
        ck_assert_str_eq(ask("execute send_test('eve', nullif('%s', ''))", *name), "");
        ck_assert_str_eq(ask("execute rotate_secret('eve', nullif('%s', ''))", *name), "");
    }
    ck_assert_str_eq(ask("execute deliveries('eve', '%s')", eves), "");
    ck_assert_str_eq(ask("execute retry('eve', '%s', 1)", eves), ""); // ann's event to eve's endpoint
    ck_assert_str_eq(sql_text(admin, everything), before);

    ck_assert_str_eq(ask("execute deliveries('ann', '%s')", anns), "1");
    ck_assert_str_eq(ask("select seq from rowbell.attempt_log('%s', until => now() - interval '1 day')", anns), "");
    ck_assert_str_eq(ask("execute retry('ann', '%s', 1)", anns), "poisoned");
    ck_assert_ptr_nonnull(strstr(ask("execute rotate_secret('ann', '%s')", anns), "whsec_"));
    PQfinish(app);
}
END_TEST

static void add_tests(Suite *suite) {
    tcase_add_test(suite_case(suite, "portal", 60), a_customer_reaches_only_its_own_endpoints);
}

int main(void) {
    return suite_main("portal", add_tests);
}
