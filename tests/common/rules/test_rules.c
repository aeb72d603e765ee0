// The migrated schema agrees with the tables in common/rules.
#include "cli/apply/file_keys.h"
#include "cli/line/option_flags.h"
#include "cli/sql.h"
#include "common/base/buffer.h"
#include "common/db/db_array.h"
#include "common/rules/settings.h"
#include "common/rules/states.h"
#include "tests/support/fixture.h"
#include <stdio.h>
#include <string.h>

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
        nullptr};
    expect_names(fixture_connect(), CONSTRAINT("subscriptions_kind_check"), "'(\\w+)'", kinds);
}
END_TEST

START_TEST(migrations_declare_our_event_types) {
    static const char *const types[] = {
#define ROW(type, webhook, description) type "=" #webhook,
#include "common/rules/event_types.def"
#undef ROW
        nullptr};
    expect_names(fixture_connect(), "select string_agg(type || '=' || webhook, ' ') from rowbell.event_types",
                 "(rowbell\\.\\S+)", types);
}
END_TEST

// Makes pg_temp.answers(kind, options). It gives the options to add, to set, and to the plan of each. It returns the
// distinct answers: "ok" or an SQLSTATE.
static PGconn *connect_with_answers(void) {
    PGconn *conn = fixture_connect();
    sql_run(conn,
            "create function pg_temp.answers(kind text, options jsonb) returns text language plpgsql as $$ declare"
            "  stored text := case when kind in ('webhook', 'index', 'worker') then kind else 'broker' end;"
            "  base jsonb := jsonb_strip_nulls(jsonb_build_object('types', array['*'],"
            "    'target', case kind when 'index' then 'postgres' end,"
            "    'url', case when kind in ('webhook', 'sqs') then 'https'"
            "                when stored = 'broker' then replace(kind, 'rabbitmq', 'amqp') end"
            "           || '://127.0.0.1:1' || case kind when 'sqs' then '/123456789012' else '' end));"
            "  entry jsonb := base || options || jsonb_build_object('kind', kind);"
            "  seen text[];"
            "begin"
            "  for way in 1 .. 4 by case when options ? 'resume_rate' then 2 else 1 end loop begin" // a plan ignores it
            "    perform rowbell.subscription_add_as(stored, 's', base) where way > 2;"
            "    case way when 1 then perform rowbell.subscription_add_as(stored, 's', base || options);"
            "    when 3 then perform rowbell.subscription_set_as(stored, 's', options);"
            "    else perform rowbell.plan(jsonb_build_object('subscriptions', jsonb_build_object('s', entry)));"
            "    end case;"
            "    raise 'undo';"
            "  exception when others then seen := seen || replace(sqlstate, 'P0001', 'ok'); end; end loop;"
            "  return (select string_agg(distinct answer, ' ') from unnest(seen) answer);"
            "end $$");
    return conn;
}

static void expect_option(PGconn *conn, const char *kind, const char *key, const char *value, bool valid) {
    char sql[300];
    snprintf(sql, sizeof sql, "select pg_temp.answers('%s', '{\"%s\": %s}')", kind, key, value);
    const char *answers = sql_text(conn, sql);
    ck_assert_msg(strcmp(answers, valid ? "ok" : "22023") == 0, "%s: %s", sql, answers);
}

// The dispatcher reads only these options.
static bool is_setting(const char *key) {
    bool found = false;
#define SETTING(name, ...) found = found || strcmp(key, #name) == 0;
#include "common/rules/options.def"
    return found;
}

static void expect_number(PGconn *conn, const char *kind, const struct option_rule *rule, double number, bool valid) {
    char value[100], json[200];
    // With decimal places: 500.000000 is a whole number.
    snprintf(value, sizeof value, rule->type == VALUE_DELAYS ? "[%f]" : "%f", number);
    if (rule->part_of) { // it needs that option beside it
        snprintf(json, sizeof json, "%s, \"%s\": %f", value, rule->part_of, option_rule_find(rule->part_of)->least);
    }
    expect_option(conn, kind, rule->key, rule->part_of ? json : value, valid);
    if (!is_setting(rule->key)) {
        return;
    }
    bool of_another_kind = number > rule->most && number <= option_rule_find(rule->key)->most;
    struct settings settings;
    struct error error = {0};
    snprintf(json, sizeof json, "{\"%s\": %s}", rule->key, value);
    ck_assert_msg(settings_init(&settings, json, &error) == (valid || of_another_kind), "C: %s", json);
    settings_close(&settings);
}

START_TEST(add_set_plan_and_c_accept_the_same_options) {
    PGconn *conn = connect_with_answers();
    for (const char *const *kind = option_kinds; *kind; kind++) {
        expect_option(conn, *kind, "misspelt", "1", false);
        for (const struct option_rule *row = option_rules; row->key; row++) {
            struct option_rule rule = option_rule_for(row, option_kind_find(*kind));
            if (rule.traits & TRAIT_DERIVED) { // a plan ignores it
                continue;
            }
            expect_option(conn, *kind, rule.key, rule.kinds ? "{\"a\": [1]}" : "1", false);
            if (rule.kinds && rule.most > 0) {
                expect_option(conn, *kind, rule.key, "null", true);
                expect_number(conn, *kind, &rule, rule.least, true);
                expect_number(conn, *kind, &rule, rule.most, true);
                expect_number(conn, *kind, &rule, rule.least - 1, false);
                expect_number(conn, *kind, &rule, rule.most + 1, false);
                expect_number(conn, *kind, &rule, rule.least + 0.5, rule.type == VALUE_RATE);
            }
        }
    }
}
END_TEST

START_TEST(every_kind_refuses_a_missing_name) {
    static const char *const calls[] = {
        "select rowbell.add_webhook(null, 'https://127.0.0.1/', '{*}', all_scopes => true)",
        "select rowbell.add_broker(null, 'nats://127.0.0.1', '{*}', all_scopes => true)",
        "select rowbell.add_worker(null, '{*}')",
        "select rowbell.add_index(null, '{*}', null, '{\"target\": \"postgres\"}')"};
    PGconn *conn = fixture_connect();
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        ck_assert_str_eq(sql_error(conn, calls[i]), "22023");
    }
}
END_TEST

START_TEST(a_mistake_is_named_and_shows_no_secret) {
    static const char *const mistakes[][2] = {
        {"select rowbell.apply_rename_as('w', 'bad name')", "cannot be a name"},
        {"select rowbell.apply_rename_as('w', null)", "cannot be a name"},
        {"select rowbell.add_broker('b', '127.0.0.1:1', '{*}', null, '{\"max_length\": 10}', all_scopes => true)",
         "must begin with"},
        {"select rowbell.add_webhook('x', 'https://127.0.0.1/', '{*}', null, '{\"secret\": \"sealed:\"}', "
         "all_scopes => true)",
         "sealed"},
        {("select rowbell.plan('{\"subscriptions\": {\"w\": {\"kind\": \"webhook\", \"types\": [\"*\"], "
          "\"url\": \"https://127.0.0.1/\", \"add_headers\": {\"a\": \"whsec_\"}}}}')"),
         "no key add_headers"},
    };
    sql_run(fixture_connect(), "select rowbell.add_webhook('w', 'https://127.0.0.1/', '{*}', all_scopes => true);"
                               "select rowbell.add_index('i', '{*}', null, '{\"target\": \"postgres\"}')");
    PGconn *conn = PQconnectdb(fixture_login("rowbell_operator"));
    for (size_t i = 0; i < sizeof mistakes / sizeof *mistakes; i++) {
        PQclear(PQexec(conn, mistakes[i][0]));
        const char *message = PQerrorMessage(conn);
        ck_assert_msg(strstr(message, mistakes[i][1]) && !strstr(message, "whsec_"), "%s: %s", mistakes[i][0], message);
    }
    // An operator may plan a change that only the owner of the index may apply.
#define DOCUMENT "jsonb_set(rowbell.export(), '{subscriptions,i,language}', '\"german\"')"
    ck_assert_str_eq(sql_text(conn, "select action from rowbell.plan(" DOCUMENT ")"), "change");
    ck_assert_str_eq(sql_error(conn, "select rowbell.apply(" DOCUMENT ")"), "42501");
    PQfinish(conn);
}
END_TEST

START_TEST(help_and_files_offer_a_kind_only_what_sql_takes) {
    PGconn *conn = fixture_connect();
    for (const char *const *kind = option_kinds; *kind; kind++) {
        struct file_keys keys;
        file_keys_init(&keys, *kind);
        for (const struct command_option *flag = option_flags_to_add(option_kind_find(*kind)); flag->flag; flag++) {
            if (flag->rule) {
                char sql[200];
                snprintf(sql, sizeof sql, "select (rowbell.option_rules() -> '%s' ? '%s')::int", *kind,
                         flag->rule->key);
                bool taken = sql_int(conn, sql) == 1, negated;
                ck_assert_msg(taken == (flag->help != nullptr), "%s --%s", *kind, flag->flag);
                ck_assert_msg(taken != file_keys_find(&keys, flag->flag, &negated)->is_hidden, "%s: %s", *kind,
                              flag->flag);
            }
        }
    }
}
END_TEST

START_TEST(a_login_changes_its_index_with_the_range_of_an_index) {
    PGconn *conn = fixture_connect();
    const char *url = fixture_login("rowbell_index");
    const char *const *const lines[] = {
        (const char *const[]){"subscription", "add", "index", "i", "--target", "postgres", "--type", "*", "--scope",
                              "t", "--database-url", url, nullptr},
        (const char *const[]){"subscription", "set", "i", "--max-in-flight", "500", "--database-url", url, nullptr}};
    for (size_t i = 0; i < 2; i++) {
        const char *out, *err;
        int status = program_run("rowbell", lines[i], &out, &err);
        ck_assert_msg(status == 0, "%s", err);
    }
    ck_assert_int_eq(sql_int(conn, "select settings -> 'max_in_flight' from rowbell.subscriptions where name = 'i'"),
                     500);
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
    TCase *tcase = suite_case(suite, "rules", 120);
    tcase_add_test(tcase, sql_has_the_same_states);
    tcase_add_test(tcase, sql_has_the_same_kinds);
    tcase_add_test(tcase, migrations_declare_our_event_types);
    add_long_test(tcase, add_set_plan_and_c_accept_the_same_options);
    tcase_add_test(tcase, every_kind_refuses_a_missing_name);
    tcase_add_test(tcase, a_mistake_is_named_and_shows_no_secret);
    add_long_test(tcase, help_and_files_offer_a_kind_only_what_sql_takes);
    add_long_test(tcase, a_login_changes_its_index_with_the_range_of_an_index);
    tcase_add_test(tcase, an_index_needs_a_boolean_for_allow_http);
}

int main(void) {
    return suite_main("rules", add_tests);
}
