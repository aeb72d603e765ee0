// An operator who may change subscriptions, and reads how their secrets are stored, tries to have one opened: as the
// secret of a subscription of its own, or by leading another one's requests to a host of its own.
#include "tests/support/fixture.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define RUN(...) program_run("rowbell", (const char *const[]){__VA_ARGS__ __VA_OPT__(, ) nullptr}, &out, &err)

static const char *out, *err;
static PGconn *admin, *operator;

static void set_up(void) {
    setenv("ROWBELL_SECRET_KEY", "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=", 1);
    fixture_database();
    admin = fixture_connect();
    operator = PQconnectdb(fixture_login("rowbell_operator"));
    ck_assert_msg(PQstatus(operator) == CONNECTION_OK, "%s", PQerrorMessage(operator));
    int status = RUN("subscription", "add", "webhook", "victim", "https://a.example/", "--type", "*", "--header",
                     "authorization: Bearer theirs");
    ck_assert_msg(status == 0, "%s", err);
}

static const char *formatted(const char *format, const char *a, const char *b) {
    static char sql[4000];
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    snprintf(sql, sizeof sql, format, a, b);
#pragma GCC diagnostic pop
    return sql;
}

// What the operator may see of the victim's secret.
static const char *stolen(void) {
    const char *form = sql_text(operator, "select form from rowbell.subscription_secrets('victim')");
    ck_assert_msg(strncmp(form, "sealed:", 7) == 0, "%s", form);
    return form;
}

START_TEST(a_sealed_secret_of_another_is_refused_or_does_not_open) {
    set_up();
    struct receiver *receiver = receiver_start();
    const char *form = stolen(), *url = receiver_url(receiver);
    ck_assert_str_eq(
        sql_error(operator, formatted("select rowbell.add_index('own', '{*}', null, '{\"target\": \"meilisearch\", "
                                      "\"url\": \"%s\", \"allow_http\": true, \"secret\": \"%s\"}')",
                                      url, form)),
        "22023");
    ck_assert_str_eq(sql_error(operator, formatted("select rowbell.add_webhook('own', 'https://b.example/', '{*}', "
                                                   "null, '{\"secret\": \"%s\"}', all_scopes => true)",
                                                   form, "")),
                     "22023");
    // Given once the index is there, it is taken, and opens for nobody.
    sql_run(operator, formatted("select rowbell.add_index('own', '{*}', null, '{\"target\": \"meilisearch\", \"url\": "
                                "\"%s\", \"allow_http\": true}')",
                                url, ""));
    sql_run(operator, formatted("select rowbell.rotate_secret('own', '0', '%s')", form, ""));
    struct daemon *dispatcher =
        daemon_start("rowbell-dispatcher", (const char *const[]){"--allow-egress", "127.0.0.0/8", nullptr});
    daemon_wait_log(dispatcher, "sealed for another subscription or use", HANG_MS);
    ck_assert_int_eq(receiver_count(receiver), 0);
    // Nor as another webhook's secret, with which forged events could be signed.
    sql_run(operator, "select rowbell.add_webhook('mine', 'https://b.example/', '{*}', all_scopes => true)");
    sql_run(operator, formatted("select rowbell.rotate_secret('mine', '0', '%s')", form, ""));
    ck_assert_int_ne(RUN("subscription", "test", "mine"), 0);
    ck_assert_msg(strstr(out, "sealed for another subscription or use"), "%s", out);
}
END_TEST

// The operator repeats the call by which the CLI has added the victim, as the server's log may show it.
START_TEST(the_place_of_a_removed_subscription_is_not_given_again) {
    set_up();
    const char *form = stolen(), *url = receiver_url(receiver_start());
    sql_run(operator, "select rowbell.remove_subscription('victim')");
    sql_run(operator, formatted("select rowbell.subscription_add_as('webhook', 'victim', '{\"types\": [\"*\"], "
                                "\"all_scopes\": true, \"allow_http\": true, \"url\": \"%s\", \"secret\": \"%s\", "
                                "\"seals\": true}')",
                                url, form));
    ck_assert_int_ne(RUN("subscription", "test", "victim", "--allow-egress", "127.0.0.0/8"), 0);
    ck_assert_msg(strstr(out, "sealed for another subscription or use"), "%s", out);
}
END_TEST

// Forms of before they were sealed for a place open anywhere: they stay where they are.
START_TEST(a_secret_sealed_for_no_place_is_taken_from_nobody) {
    set_up();
    static const char old[] =
        "sealed:1:c152db843e8f30a9:AAECAwQFBgcICQoLMGqlfqa6j33GEK75ia4zNPKk00OaLg84AC6p1Ucgb4BNceKd/"
        "LbOhelsDWWCoNFD633pyXpy";
    sql_run(admin, formatted("update rowbell.subscriptions set secrets = '{%s}' where name = 'victim'", old, ""));
    ck_assert_str_eq(stolen(), old);
    sql_run(operator, "select rowbell.add_webhook('mine', 'https://b.example/', '{*}', all_scopes => true);"
                      "select rowbell.add_index('own', '{*}', null, '{\"target\": \"meilisearch\", \"url\": "
                      "\"https://b.example\"}')");
    ck_assert_str_eq(sql_error(operator, formatted("select rowbell.rotate_secret('mine', '0', '%s')", old, "")),
                     "22023");
    ck_assert_str_eq(sql_error(operator, formatted("select rowbell.rotate_secret('own', '0', '%s')", old, "")),
                     "22023");
    ck_assert_str_eq(sql_error(operator, formatted("select rowbell.set_webhook('mine', '{\"client_key\": \"%s\", "
                                                   "\"client_certificate\": \"-----BEGIN CERTIFICATE-----\"}')",
                                                   old, "")),
                     "22023");
    // Sealed again where it is, it opens there alone.
    sql_run(admin, "select rowbell.set_webhook('victim', '{\"headers\": null}')"); // sealed under the other key
    setenv("ROWBELL_SECRET_KEY", "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=", 1);
    ck_assert_msg(RUN("secrets", "rekey") == 0, "%s", err);
    ck_assert_int_eq(strncmp(stolen(), "sealed:2:", 9), 0);
}
END_TEST

static const struct {
    const char *changes;
    const char *sqlstate; // NULL: good
} redirects[] = {
    {"{\"url\": \"https://evil.example/\"}", "22023"},
    {"{\"url\": \"http://a.example/\", \"allow_http\": true}", "22023"},
    {"{\"url\": \"https://a.example:444/\"}", "22023"},
    {"{\"url\": \"https://a.example.evil.example/\"}", "22023"},
    {"{\"url\": \"https://evil.example/\", \"rate\": 1}", "22023"},
    {"{\"url\": \"https://evil.example/\", \"headers\": null}", nullptr},
    {"{\"url\": \"https://evil.example/\", \"headers\": {\"authorization\": \"Bearer mine\"}}", nullptr},
    {"{\"url\": \"HTTPS://A.example:443/other?path\"}", nullptr},
    {"{\"rate\": 1}", nullptr},
};

START_TEST(a_url_that_leads_to_another_host_takes_no_credentials_along) {
    set_up();
    char sql[400];
    snprintf(sql, sizeof sql, "select rowbell.set_webhook('victim', '%s')", redirects[_i].changes);
    if (redirects[_i].sqlstate) {
        ck_assert_str_eq(sql_error(operator, sql), redirects[_i].sqlstate);
    } else {
        sql_run(operator, sql);
    }
    bool told =
        strstr(sql_text(admin, "select settings from rowbell.subscriptions where name = 'victim'"), "sealed:2:") &&
        strstr(sql_text(admin, "select settings from rowbell.subscriptions where name = 'victim'"), "evil");
    ck_assert(!told);
}
END_TEST

START_TEST(a_client_key_is_not_shown_to_another_host) {
    set_up();
    sql_run(admin, "update rowbell.subscriptions set settings = settings - 'headers' || '{\"client_certificate\": "
                   "\"-----BEGIN CERTIFICATE-----\", \"client_key\": "
                   "\"sealed:2:0123456789abcdef:AAAABBBBCCCCDDDDEEEEFFFFGGGGHHHHIIIIJJJJ\"}' where name = 'victim'");
    ck_assert_str_eq(
        sql_error(operator, "select rowbell.set_webhook('victim', '{\"url\": \"https://evil.example/\"}')"), "22023");
    sql_run(operator,
            "select rowbell.set_webhook('victim', '{\"url\": \"https://evil.example/\", \"client_key\": null, "
            "\"client_certificate\": null}')");
}
END_TEST

#define FORM(text) "sealed:2:0123456789abcdef:" text
#define SET_BUS(changes) "select rowbell.set_broker('bus', '{" changes "}')"
#define SET_VICTIM(changes) "select rowbell.set_webhook('victim', '{" changes "}')"
#define OAUTH(path, form)                                                                                              \
    "\"oauth_token_url\": \"https://a.example/" path "\", \"oauth_client_id\": \"id\", "                               \
    "\"oauth_client_secret\": \"" FORM(form) "\""

// The steps follow each other. Only a holder of the key could make the forms BBBB and DDDD.
START_TEST(a_sealed_credential_stays_with_its_destination) {
    static const struct {
        const char *sql;
        bool is_refused;
    } steps[] = {
        {"select rowbell.add_broker('bus', 'redis://a.example', '{*}', all_scopes => true)", false},
        {SET_BUS("\"secret\": \"" FORM("AAAA") "\""), false},
        {SET_BUS("\"url\": \"redis://b.example\", \"secret\": \"" FORM("AAAA") "\""), true},
        {SET_BUS("\"url\": \"redis://a.example/1\", \"secret\": \"" FORM("AAAA") "\""), false},
        {SET_BUS("\"url\": \"redis://b.example\", \"password\": null"), false},
        {SET_BUS("\"secret\": \"" FORM("AAAA") "\""), true},
        {"select rowbell.rotate_secret('bus', '0', '" FORM("AAAA") "')", true},
        {SET_BUS("\"secret\": \"" FORM("BBBB") "\""), false},
        {SET_BUS("\"url\": \"redis://a.example\", \"secret\": \"" FORM("AAAA") "\""), false},
        {SET_VICTIM("\"headers\": null, " OAUTH("one", "CCCC")), false},
        {SET_VICTIM(OAUTH("two", "CCCC")), true},
        {SET_VICTIM("\"url\": \"https://b.example/\", " OAUTH("one", "CCCC")), true},
        {SET_VICTIM("\"url\": \"https://b.example/\", " OAUTH("two", "DDDD")), false}, // the signing secret goes along
    };
    set_up();
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        if (steps[i].is_refused) {
            ck_assert_str_eq(sql_error(operator, steps[i].sql), "22023");
            ck_assert_ptr_nonnull(strstr(PQerrorMessage(operator), "was stored for another destination"));
        } else {
            sql_run(operator, steps[i].sql);
        }
    }
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "hostile_seal", 90);
    tcase_add_test(tcase, a_sealed_secret_of_another_is_refused_or_does_not_open);
    add_long_test(tcase, the_place_of_a_removed_subscription_is_not_given_again);
    add_long_test(tcase, a_secret_sealed_for_no_place_is_taken_from_nobody);
    add_long_loop_test(tcase, a_url_that_leads_to_another_host_takes_no_credentials_along, 0,
                       (int)(sizeof redirects / sizeof *redirects));
    add_long_test(tcase, a_client_key_is_not_shown_to_another_host);
    add_long_test(tcase, a_sealed_credential_stays_with_its_destination);
}

int main(void) {
    return suite_main("hostile_seal", add_tests);
}
