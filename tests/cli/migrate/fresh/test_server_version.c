// A major version of PostgreSQL that is newer than the tested ones.
#include "common/rules/postgres.h"
#include "tests/cli/migrate/fresh/fresh.h"
#include <stdio.h>
#include <string.h>

// Makes this database report another version. server_version_num stays, because it says which features exist.
static void pretend_major(PGconn *admin, int major) {
    char sql[500];
    snprintf(sql, sizeof sql,
             "alter function pg_catalog.current_setting(text) rename to real_setting;"
             "create function pg_catalog.current_setting(name text) returns text language sql stable strict "
             "return case name when 'server_version' then '%dbeta1 (Debian 1)' else real_setting(name) end",
             major);
    sql_run(admin, sql);
}

static void expect_count(const char *text, const char *part, int expected) {
    int count = 0;
    for (const char *at = strstr(text, part); at; at = strstr(at + 1, part)) {
        count++;
    }
    ck_assert_msg(count == expected, "'%s' is %d times in:\n%.2000s", part, count, text);
}

START_TEST(migrate_its_scripts_and_doctor_warn_only_of_an_untested_major) {
    const int is_untested = _i;
    const char *url = fixture_empty_database(), *warning = "was tested only up to";
    pretend_major(fixture_admin(), NEWEST_TESTED_MAJOR + is_untested);
    const char *const flags[] = {"--dry-run", "--verbose", "--json"};
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
        expect_status(RUN("migrate", "--no-roles", flags[i]), 0);
        expect_count(err, warning, is_untested);
    }
    for (int plain = 0; plain < 2; plain++) {
        SHELL(
            "(\"$ROWBELL_TEST_BIN/cli/rowbell\" migrate --no-roles %s | psql -Xq -v ON_ERROR_STOP=1 -o /dev/null '%s')",
            plain ? "--sql" : "--print", url);
        expect_count(said, warning, is_untested);
    }
    RUN("doctor");
    expect_text(out, "no process");
    expect_count(out, "server is untested", is_untested);
}
END_TEST

void add_server_version(Suite *suite) {
    TCase *tcase = suite_case(suite, "server_version", 180);
    add_long_loop_test(tcase, migrate_its_scripts_and_doctor_warn_only_of_an_untested_major, 0, 2);
}
