// security-functions.md lists every function that runs with our rights, who may call it, and what of the caller's
// reaches it. This fails for a function that is not on the list, and for one that is not made as the list says.
#include "tests/support/fixture.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static PGconn *conn;

// The rows of the table: | `name` or `pattern*` | roles, with commas | reason |
static void read_list(void) {
    FILE *file = fopen(SOURCE_ROOT "/tests/system/hostile/security-functions.md", "r");
    ck_assert_ptr_nonnull(file);
    char line[2000];
    int rows = 0;
    sql_run(conn, "create temp table listed (name text primary key, callers text, reason text)");
    while (fgets(line, sizeof line, file)) {
        line[strcspn(line, "\n")] = '\0';
        if (strncmp(line, "| `", 3) != 0) {
            continue;
        }
        PGresult *result = PQexecParams(conn,
                                        "insert into listed select btrim(p[2], ' `'), btrim(p[3]), btrim(p[4]) "
                                        "from string_to_array($1, '|') p where cardinality(p) = 5",
                                        1, nullptr, (const char *const[]){line}, nullptr, nullptr, 0);
        ck_assert_msg(PQresultStatus(result) == PGRES_COMMAND_OK && strcmp(PQcmdTuples(result), "1") == 0,
                      "not a row of three columns, or a second one: %s\n%s", line, PQresultErrorMessage(result));
        PQclear(result);
        rows++;
    }
    fclose(file);
    ck_assert_int_gt(rows, 10);
}

static void set_up(void) {
    fixture_database();
    conn = fixture_connect();
    // Something published, so that there are generated functions too.
    sql_run(conn,
            "create table posts (id int primary key, tenant text); select rowbell.publish('posts', scope => "
            "'tenant');"
            "create temp view definers as select p.oid, p.proname as name, p.oid::regprocedure::text as signature, "
            "p.proconfig, p.proowner, coalesce((select string_agg(case a.grantee when 0 then 'public' else "
            "a.grantee::regrole::text end, ', ' order by a.grantee::regrole::text) from aclexplode(coalesce("
            "p.proacl, acldefault('f', p.proowner))) a where a.privilege_type = 'EXECUTE' and a.grantee <> "
            "p.proowner), 'nobody') as callers "
            "from pg_proc p where p.pronamespace = 'rowbell'::regnamespace and p.prosecdef");
    read_list();
}

static void expect_none(const char *sql, const char *what) {
    const char *found = sql_text(conn, sql);
    ck_assert_msg(*found == '\0', "%s:\n%s", what, found);
}

START_TEST(every_function_with_our_rights_is_on_the_list) {
    set_up();
    ck_assert_int_gt(sql_int(conn, "select count(*) from definers"), 30);
    expect_none("select string_agg(format('| `%s` | %s |', d.name, d.callers), e'\\n' order by d.name) from definers d "
                "where not exists (select from listed l where d.name like replace(replace(l.name, '_', '\\_'), '*', "
                "'%'))",
                "add them to tests/system/hostile/security-functions.md, with what of the caller's reaches them");
    expect_none("select string_agg(l.name, ', ') from listed l where not exists (select from definers d where d.name "
                "like replace(replace(l.name, '_', '\\_'), '*', '%'))",
                "on the list, and not there any more");
    expect_none("select string_agg(l.name, ', ') from listed l where l.reason = ''",
                "say what of the caller's reaches it");
}
END_TEST

START_TEST(every_function_with_our_rights_is_made_as_the_list_says) {
    set_up();
    expect_none("select string_agg(d.signature, ', ') from definers d where not coalesce(d.proconfig, '{}') && "
                "array['search_path=pg_catalog, pg_temp', 'search_path=pg_temp']",
                "no pinned search_path");
    expect_none("select string_agg(d.signature, ', ') from definers d where d.proowner <> 'rowbell_owner'::regrole",
                "not of rowbell_owner");
    expect_none("select string_agg(format('%s: %s, listed: %s', d.signature, d.callers, l.callers), e'\\n') "
                "from definers d join listed l on d.name like replace(replace(l.name, '_', '\\_'), '*', '%') "
                "where d.callers <> l.callers and not exists (select from listed m where m.name = d.name and m.name <> "
                "l.name and m.callers = d.callers)",
                "EXECUTE is granted to others than those on the list");
    expect_none("select string_agg(p.oid::regprocedure::text, ', ') from pg_proc p where p.pronamespace = "
                "'rowbell'::regnamespace and p.proowner <> 'rowbell_owner'::regrole",
                "not of rowbell_owner");
}
END_TEST

// An administrator has to review these. A function that only a process calls belongs to its group.
START_TEST(a_login_in_no_group_may_execute_few_functions) {
    set_up();
    ck_assert_int_le(sql_int(conn, "select count(*) from pg_proc where pronamespace = 'rowbell'::regnamespace "
                                   "and has_function_privilege('public', oid, 'execute')"),
                     120);
}
END_TEST

// Most tests run as a superuser, so they would miss a right that only a rare path needs.
START_TEST(an_audience_may_execute_what_its_functions_call) {
    set_up();
    sql_run(conn, "create temp table declared as select * from rowbell.function_table(); analyze declared;"
                  // Event triggers need no grant, and run as any role that alters a table.
                  "update declared set audience = '{everybody}' where signature = '() event_trigger'");
    expect_none(
        "select string_agg(distinct format('%s calls %s for %s', caller.name, callee.name, who), e'\\n') "
        "from declared caller cross join unnest(caller.audience) who "
        "join pg_proc f on f.proname = caller.name and f.pronamespace = 'rowbell'::regnamespace and not f.prosecdef "
        "cross join regexp_matches(regexp_replace(pg_get_functiondef(f.oid), '-- .*', '', 'gn'), "
        "  'rowbell[.](\\w+)[(]', 'g') named "
        "join declared callee on callee.name = named[1] "
        // A public function is a right of its own, which the caller may lack.
        "where callee.kind <> 'public' and not callee.audience && array[who, 'everybody'] "
        // A relay rehearses no claim, and must not read values.
        "and (caller.name, who) <> ('job_try_claim', 'relay')",
        "add the group to the header of the function that is called");
}
END_TEST

START_TEST(the_catalog_describes_each_function_that_has_an_audience) {
    set_up();
    ck_assert_str_eq(sql_text(conn, "select obj_description('rowbell.retry_job'::regproc, 'pg_proc')"),
                     "Sends one event to one subscription now, even if it was delivered before.");
    ck_assert_str_eq(sql_text(conn, "select obj_description('rowbell.alert'::regproc, 'pg_proc')"),
                     "Internal (capture), for dispatcher, relay.");
    expect_none("select string_agg(proname, ', ') from pg_proc where pronamespace = 'rowbell'::regnamespace "
                "and cardinality(proacl) > 1 and proname !~ '^capture_[0-9]' "
                "and obj_description(oid, 'pg_proc') is null",
                "granted, and without a comment");
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "hostile_functions", 60);
    tcase_add_test(tcase, every_function_with_our_rights_is_on_the_list);
    tcase_add_test(tcase, every_function_with_our_rights_is_made_as_the_list_says);
    tcase_add_test(tcase, a_login_in_no_group_may_execute_few_functions);
    add_long_test(tcase, an_audience_may_execute_what_its_functions_call);
    add_long_test(tcase, the_catalog_describes_each_function_that_has_an_audience);
}

int main(void) {
    return suite_main("hostile_functions", add_tests);
}
