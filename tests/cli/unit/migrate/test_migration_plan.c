// What runs on which database.
#include "cli/migrate/migration_plan.h"
#include "common/base/buffer.h"
#include "tests/cli/unit/tests.h"
#include "tests/support/fixture.h"
#include <string.h>

static const struct migration_file files[] = {
    {MIGRATION_ROLES, "roles.sql", "roles", 0, "r", ""},
    {MIGRATION_BOOTSTRAP, "bootstrap.sql", "bootstrap", 0, "b", ""},
    {MIGRATION_TABLES, "0001_first.sql", "0001_first", 1, "one", ""},
    {MIGRATION_TABLES, "0002_second.sql", "0002_second", 2, "two", ""},
    {MIGRATION_FUNCTIONS, "publish.sql", "functions/publish", 0, "p", ""},
    {MIGRATION_FUNCTIONS, "views.sql", "functions/views", 0, "v", ""},
    {MIGRATION_GRANTS, "grants.sql", "grants", 0, "g", ""},
};
constexpr int FILE_COUNT = sizeof files / sizeof *files;

static const struct migration_record all[] = {
    {"0001_first", 1, "one", ""},    {"0002_second", 2, "two", ""}, {"functions/publish", 0, "p", ""},
    {"functions/views", 0, "v", ""}, {"grants", 0, "g", ""},
};
constexpr int ALL = sizeof all / sizeof *all;

static const char *runs(const struct migration_record *records, size_t count) {
    static struct buffer names;
    struct migration_plan plan;
    migration_plan_init(&plan, files, FILE_COUNT, records, count);
    buffer_clear(&names);
    for (size_t i = 0; i < plan.count; i++) {
        if (migration_plan_runs(&plan, &plan.steps[i])) {
            buffer_format(&names, "%s ", plan.steps[i].name);
        }
    }
    migration_plan_close(&plan);
    return buffer_cstr(&names);
}

[[nodiscard]] static enum error_code check_plan(const struct migration_record *records, size_t count,
                                                struct error *error) {
    struct migration_plan plan;
    *error = (struct error){0};
    migration_plan_init(&plan, files, FILE_COUNT, records, count);
    bool ok = migration_plan_check(&plan, error);
    ck_assert(ok == (error->code == ERROR_NONE));
    migration_plan_close(&plan);
    return error->code;
}

START_TEST(test_empty_database_gets_everything_in_order) {
    ck_assert_str_eq(runs(nullptr, 0), "0001_first 0002_second functions/publish functions/views grants ");
}
END_TEST

START_TEST(test_current_database_gets_nothing) {
    struct error error;
    ck_assert_str_eq(runs(all, ALL), "");
    ck_assert_int_eq(check_plan(all, ALL, &error), ERROR_NONE);
}
END_TEST

START_TEST(test_changed_function_brings_all_functions_and_grants) {
    struct migration_record records[ALL];
    memcpy(records, all, sizeof all);
    records[3].checksum = "old";
    ck_assert_str_eq(runs(records, ALL), "functions/publish functions/views grants ");
}
END_TEST

START_TEST(test_changed_grants_alone) {
    struct migration_record records[ALL];
    memcpy(records, all, sizeof all);
    records[4].checksum = "old";
    ck_assert_str_eq(runs(records, ALL), "grants ");
}
END_TEST

START_TEST(test_new_tables_need_functions_and_grants) {
    const struct migration_record records[] = {all[0], all[2], all[3], all[4]};
    ck_assert_str_eq(runs(records, 4), "0002_second functions/publish functions/views grants ");
}
END_TEST

START_TEST(test_changed_table_migration_is_refused_by_name) {
    struct migration_record records[ALL];
    memcpy(records, all, sizeof all);
    records[1].checksum = "old";
    struct error error;
    ck_assert_int_eq(check_plan(records, ALL, &error), ERROR_SCHEMA);
    ck_assert_ptr_nonnull(strstr(error.text, "0002_second.sql"));
    ck_assert_int_eq(error_exit_status(&error), 4);
}
END_TEST

START_TEST(test_newer_database_is_refused) {
    const struct migration_record records[] = {all[0], all[1], {"0003_third", 3, "three", ""}};
    struct error error;
    ck_assert_int_eq(check_plan(records, 3, &error), ERROR_SCHEMA);
    ck_assert_ptr_nonnull(strstr(error.text, "version 3"));
    struct migration_plan plan;
    migration_plan_init(&plan, files, FILE_COUNT, records, 3);
    ck_assert_str_eq(plan.steps[plan.count - 1].name, "0003_third");
    ck_assert_int_eq(plan.steps[plan.count - 1].state, MIGRATION_UNKNOWN);
    migration_plan_close(&plan);
}
END_TEST

void add_migration_plan_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "migration_plan", 10);
    tcase_add_test(tcase, test_empty_database_gets_everything_in_order);
    tcase_add_test(tcase, test_current_database_gets_nothing);
    tcase_add_test(tcase, test_changed_function_brings_all_functions_and_grants);
    tcase_add_test(tcase, test_changed_grants_alone);
    tcase_add_test(tcase, test_new_tables_need_functions_and_grants);
    tcase_add_test(tcase, test_changed_table_migration_is_refused_by_name);
    tcase_add_test(tcase, test_newer_database_is_refused);
}
