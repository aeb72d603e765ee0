// The migrated schema agrees with the tables in common/rules.
#include "cli/sql.h"
#include "common/base/buffer.h"
#include "common/db/db_array.h"
#include "common/rules/settings.h"
#include "common/rules/states.h"
#include "tests/support/fixture.h"
#include <stdio.h>

// The first group of `pattern` matches exactly these names in the text that `source` selects.
static void expect_names(PGconn *conn, const char *source, const char *pattern, const char *const *names) {
    struct buffer array = {0}, sql = {0};
    db_array_begin(&array);
    for (; *names; names++) {
        db_array_text(&array, *names);
    }
    buffer_format(
        &sql,
        "select coalesce(string_agg(coalesce(found[1], name), ' '), '') from regexp_matches((%s), $$%s$$, 'g') found "
        "full join unnest('%s'::text[]) name on name = found[1] where found is null or name is null",
        source, pattern, db_array_end(&array));
    ck_assert_str_eq(sql_text(conn, sql.bytes), "");
    buffer_free(&array);
    buffer_free(&sql);
}

#define CONSTRAINT(name) "select pg_get_constraintdef(oid) from pg_constraint where conname = '" name "'"

START_TEST(sql_has_the_same_states) {
    PGconn *conn = fixture_connect();
    expect_names(conn, CONSTRAINT("jobs_waiting_state_check"), "'(\\w+)'", JOB_WAITING_STATE_NAMES);
    expect_names(conn, "pg_get_viewdef('rowbell.job_states') || (" CONSTRAINT("jobs_waiting_state_check") ")",
                 "'(\\w+)'", job_state_names);
    const struct db_statement *const statements[] = {&sql_event_list, &sql_event_show};
    for (size_t i = 0; i < 2; i++) {
        struct buffer source = {0};
        buffer_format(&source, "$sql$%s$sql$", statements[i]->sql);
        expect_names(conn, source.bytes, "(?:then|else) '([a-z-]+)'", event_state_names);
        buffer_free(&source);
    }
}
END_TEST

START_TEST(sql_has_the_same_kinds) {
    static const char *const kinds[] = {
#define KIND(id, name, ...) #name,
#include "common/rules/kinds.def"
        NULL};
    expect_names(fixture_connect(), CONSTRAINT("subscriptions_kind_check"), "'(\\w+)'", kinds);
}
END_TEST

START_TEST(migrations_declare_our_event_types) {
    static const char *const types[] = {
#define ROW(type, webhook, description) type "=" #webhook,
#include "common/rules/event_types.def"
#undef ROW
        NULL};
    expect_names(fixture_connect(), "select string_agg(type || '=' || webhook, ' ') from rowbell.event_types",
                 "(rowbell\\.\\S+)", types);
}
END_TEST

static void expect_number(PGconn *conn, const struct setting *setting, double number, bool valid) {
    char json[200], sql[300];
    // With decimal places: 500.000000 is a whole number.
    snprintf(json, sizeof json,
             setting->type == SETTING_DELAYS ? "{\"url\": \"https://a.example/\", \"%s\": [%f]}"
                                             : "{\"url\": \"https://a.example/\", \"%s\": %f}",
             setting->key, number);
    snprintf(sql, sizeof sql, "select (rowbell.webhook_settings_problem('%s') is null)::int", json);
    ck_assert_msg(sql_int(conn, sql) == valid, "SQL: %s", json);
    bool only_stored = number > setting->most && number <= setting->stored_most;
    struct settings settings;
    struct error error = {0};
    ck_assert_msg(settings_init(&settings, json, &error) == (valid || only_stored), "C: %s", json);
    settings_close(&settings);
}

START_TEST(sql_and_c_accept_the_same_numbers) {
    PGconn *conn = fixture_connect();
    for (const struct setting *setting = setting_table; setting->key; setting++) {
        if (setting->most > 0 && !setting->no_webhook) {
            expect_number(conn, setting, setting->least, true);
            expect_number(conn, setting, setting->most, true);
            expect_number(conn, setting, setting->least - 1, false);
            expect_number(conn, setting, setting->most + 1, false);
            expect_number(conn, setting, setting->least + 0.5, setting->type == SETTING_RATE);
        }
    }
}
END_TEST

// The dispatcher reads the settings of an index with the same table, so SQL must not store what it would reject.
START_TEST(an_index_needs_a_boolean_for_allow_http) {
    ck_assert_str_eq(sql_error(fixture_connect(),
                               "select rowbell.add_index('i', '{*}', null, '{\"target\": \"opensearch\", "
                               "\"url\": \"https://a.example/\", \"allow_http\": \"no\"}')"),
                     "22023");
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "rules", 30);
    tcase_add_test(tcase, sql_has_the_same_states);
    tcase_add_test(tcase, sql_has_the_same_kinds);
    tcase_add_test(tcase, migrations_declare_our_event_types);
    tcase_add_test(tcase, sql_and_c_accept_the_same_numbers);
    tcase_add_test(tcase, an_index_needs_a_boolean_for_allow_http);
}

int main(void) {
    return suite_main("rules", add_tests);
}
