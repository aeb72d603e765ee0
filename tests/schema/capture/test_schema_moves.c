// The application's schema moves on under a published table: columns and tables are renamed, dropped, added again,
// given other types and collations. Capture goes on, and an address
// never goes to a scope that is not its own. doctor names what drifted, with the command that mends it; the event
// trigger runs that command itself.
#include "tests/support/fixture.h"
#include <stdio.h>
#include <string.h>

static const char *told(PGconn *conn) {
    const char *events =
        sql_text(conn, "select string_agg(concat_ws(' ', op, coalesce(scope, '-'), coalesce(key, '-')), ', ' "
                       "order by seq) from rowbell.events");
    sql_run(conn, "delete from rowbell.events");
    return events;
}

static const char *remedies(PGconn *conn) {
    return sql_text(
        conn,
        "select coalesce(string_agg(distinct remedy, '; '), 'none') from rowbell.doctor() where problem not in ('no "
        "process', 'backlog', 'prepared transactions may fail')");
}

// Values that mean something as an address, once they are text: key and scope.
static const struct {
    const char *sql, *key, *scope;
} values[] = {{"'*'", "%2A", "-"},
              {"''", "", "-"},
              {"'a/b'", "a%2Fb", "a/b"},
              {"'%'", "%25", "%"},
              {"'a b?#'", "a%20b%3F%23", "a b?#"},
              {"'%2F'", "%252F", "%2F"},
              {"'é'", "%C3%A9", "é"}};

START_TEST(a_key_that_a_migration_lets_become_unfit_names_no_row) {
    static const char *const publish[] = {"select rowbell.publish('t')",
                                          "select rowbell.publish_table('t', '{\"include\": [\"v\"]}')"};
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table t (id int primary key, v int)");
    sql_run(conn, publish[_i]);
    sql_run(conn, "alter table t drop constraint t_pkey, alter id type text; alter table t alter id drop not null;"
                  "insert into t values ('..', 1), (repeat('x', 2000), 2), (null, 3), ('fit', 4);"
                  "update t set v = 5 where v = 1; update t set v = 6; delete from t");
    ck_assert_str_eq(sql_text(conn, "select string_agg(distinct format('%s %s', subject, key is null), ', ')"
                                    "  from rowbell.events where key is distinct from 'fit'"),
                     "t t");
    ck_assert_str_eq(sql_text(conn, "select string_agg(op, ' ' order by seq) from rowbell.events where key = 'fit'"),
                     "create update delete");
}

START_TEST(a_part_of_a_key_that_has_become_unfit_names_no_row) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table t (a int, b int, primary key (a, b)); select rowbell.publish('t');"
                  "alter table t alter b type text; insert into t values (1, '..'), (1, 'x y')");
    ck_assert_str_eq(sql_text(conn, "select string_agg(subject, ' ' order by seq) from rowbell.events"), "t t/1/x%20y");
}

// Each type has its own comparison, which the session must choose again after ALTER TABLE.
START_TEST(one_row_moves_if_the_bytes_of_its_scope_change) {
    static const char *const scopes[][3] = {
        {"int", "1", "2"},          {"int", "null", "2"},       {"number", "1", "null"},
        {"text", "null", "'a'"},    {"varchar", "'a'", "'a '"}, {"text collate \"POSIX\"", "'a'", "'A'"},
        {"numeric", "1.0", "1.00"}, {"json", "'{}'", "'{ }'"},
    };
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create domain number as int; create table t (id int primary key, tenant int, v int);"
                  "select rowbell.publish('t', 'tenant'); insert into t values (1, 1, 1)");
    for (size_t i = 0; i < sizeof scopes / sizeof *scopes; i++) {
        char sql[300];
        snprintf(sql, sizeof sql,
                 "alter table t alter tenant type %s using %s; delete from rowbell.events;"
                 "update t set v = v + 1; update t set v = v; update t set tenant = %s",
                 scopes[i][0], scopes[i][1], scopes[i][2]);
        sql_run(conn, sql);
        const char *ops = sql_text(conn, "select string_agg(op, ' ' order by seq) from rowbell.events");
        ck_assert_msg(strcmp(ops, "update delete create") == 0, "%s: %s", sql, ops);
    }
}

START_TEST(numbers_become_texts) {
    fixture_database();
    PGconn *conn = fixture_connect();
    char sql[500], expected[300];
    // Three cases: not published again, published by the event trigger, published by hand.
    for (int way = 0; way < 3; way++) {
        sql_run(fixture_admin(), way == 1 ? "select rowbell.follow_ddl()" : "select rowbell.follow_ddl(false)");
        sql_run(
            conn,
            "create table t (id int primary key, tenant int, v int); select rowbell.publish('t', scope => 'tenant');"
            "insert into t values (1, 7, 0); alter table t alter id type text, alter tenant type text");
        ck_assert_str_eq(remedies(conn),
                         way == 1
                             ? "none"
                             : "select rowbell.publish_table('public.t', "
                               "'{\"key\": [\"id\"], \"name\": \"t\", \"scope\": \"tenant\", \"webhook\": true}')");
        if (way == 2) {
            sql_run(conn, remedies(conn));
        }
        for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
            sql_run(conn, "truncate t; insert into t values ('1', '7', 0)");
            told(conn);
            snprintf(sql, sizeof sql, "update t set id = %1$s, tenant = %1$s", values[i].sql);
            sql_run(conn, sql);
            snprintf(expected, sizeof expected, "delete 7 1, create %s %s", values[i].scope, values[i].key);
            ck_assert_str_eq(told(conn), expected);
            snprintf(sql, sizeof sql,
                     "update t set v = v + 1; insert into t values ('x', %1$s, 0); delete from t where id = 'x'; "
                     "delete from t",
                     values[i].sql);
            sql_run(conn, sql);
            snprintf(expected, sizeof expected, "update %1$s %2$s, create %1$s x, delete %1$s x, delete %1$s %2$s",
                     values[i].scope, values[i].key);
            ck_assert_str_eq(told(conn), expected);
        }
        sql_run(conn, "select rowbell.unpublish('t'); drop table t");
    }
}
END_TEST

#define COMMAND(table, scope, gone, watch, key)                                                                        \
    "select rowbell.publish_table('" table "', '{\"key\": [\"" key "\"], \"name\": \"t\"" scope watch                  \
    ", \"webhook\": true" gone "}')"
#define SCOPE(name) ", \"scope\": \"" name "\""
#define GONE(name) ", \"soft_delete\": \"" name "\""
#define WATCH(...) ", \"watch\": [" #__VA_ARGS__ "]"
#define AS_BEFORE COMMAND("public.t", SCOPE("tenant"), GONE("gone"), WATCH("v", "w"), "id")

// t (id int, tenant text, gone timestamptz, v int, w int) has a row 1, acme. `write` gives `events`.
// `remedy` is doctor's; none: nothing is wrong. followed: the
// events with the event trigger, where they differ.
static const struct {
    const char *change, *write, *events;
    const char *remedy, *followed;
} moves[] = {
    {"alter table t rename tenant to org", "update t set org = 'b', v = 1", "delete acme 1, create b 1",
     COMMAND("public.t", SCOPE("org"), GONE("gone"), WATCH("v", "w"), "id"), nullptr},
    {"alter table t rename id to number", "update t set number = 2", "delete acme 1, create acme 2",
     COMMAND("public.t", SCOPE("tenant"), GONE("gone"), WATCH("v", "w"), "number"), nullptr},
    {"alter table t rename gone to removed", "update t set removed = now()", "delete acme 1",
     COMMAND("public.t", SCOPE("tenant"), GONE("removed"), WATCH("v", "w"), "id"), nullptr},
    {"alter table t rename v to u", "update t set u = 5", "update acme 1",
     COMMAND("public.t", SCOPE("tenant"), GONE("gone"), WATCH("u", "w"), "id"), nullptr},
    {"alter table t drop v", "update t set w = 5", "update acme 1",
     COMMAND("public.t", SCOPE("tenant"), GONE("gone"), WATCH("w"), "id"), nullptr},
    {"alter table t drop v, drop w", "update t set other = 5", "update acme 1",
     COMMAND("public.t", SCOPE("tenant"), GONE("gone"), "", "id"), nullptr},
    {"alter table t drop gone", "update t set v = 5", "update acme -",
     COMMAND("public.t", SCOPE("tenant"), "", WATCH("v", "w"), "id"), "update acme 1"},
    // Another column of the same name is what the application means by it.
    {"alter table t drop v; alter table t add v bigint", "update t set v = 5", "update acme 1", AS_BEFORE, nullptr},
    {"alter table t drop v, add v bigint", "update t set v = 5", "update acme 1", AS_BEFORE, nullptr},
    {"alter table t drop tenant, add tenant text default 'b'", "update t set v = 5; update t set tenant = '*'",
     "update b 1, delete b 1, create - 1", AS_BEFORE, nullptr},
    {"alter table t add org text; update t set org = 'b'; alter table t drop tenant; alter table t rename org to "
     "tenant",
     "update t set v = 5", "update b 1", AS_BEFORE, nullptr},
    {"alter table t alter gone type date using gone::date", "update t set gone = '2026-12-01'", "delete acme 1",
     AS_BEFORE, nullptr},
    {"alter table t alter gone type boolean using null", "update t set gone = false, v = 5; update t set gone = true",
     "update acme 1, delete acme 1", AS_BEFORE, nullptr},
    {"alter table t alter tenant type varchar(20)", "update t set tenant = '*', v = 5", "delete acme 1, create - 1",
     AS_BEFORE, nullptr},
    {"alter table t alter tenant type char(6)", "update t set v = 5; update t set tenant = '*'",
     "update acme 1, delete acme 1, create - 1", AS_BEFORE, nullptr},
    {"alter table t alter tenant type int using 4", "update t set v = 5", "update 4 1", AS_BEFORE, nullptr},
    {"create domain kind as text check (value <> ''); alter table t alter tenant type kind",
     "update t set tenant = '*', v = 5", "delete acme 1, create - 1", AS_BEFORE, nullptr},
    {"create type colour as enum ('red', '*'); alter table t alter tenant type colour using 'red'",
     "update t set v = 5; update t set tenant = '*'", "update red 1, delete red 1, create - 1", AS_BEFORE, nullptr},
    {"create type colour as enum ('red', 'blue'); alter table t alter tenant type colour using 'red'; alter type "
     "colour rename value 'red' to '*'",
     "update t set v = 5", "update - 1", AS_BEFORE, nullptr},
    {"create type pair as (a text, b int); alter table t alter tenant type pair using row(tenant, null)::pair",
     "update t set v = 5", "update (acme,) 1", AS_BEFORE, nullptr},
    {"alter table t alter tenant type text[] using array[tenant]", "update t set v = 5", "update {acme} 1", AS_BEFORE,
     nullptr},
    {"alter table t alter tenant type json using to_json(tenant)", "update t set v = 5", "update \"acme\" 1", AS_BEFORE,
     nullptr},
    {"alter table t alter id type date using '2026-12-01'", "set datestyle = 'German'; update t set v = 5",
     "update acme 2026-12-01", AS_BEFORE, nullptr},
    {"create collation ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false); alter table t alter "
     "tenant type text collate ci",
     "update t set tenant = 'ACME'", "delete acme 1, create ACME 1", "none", nullptr},
    {"alter table t drop tenant, add tenant text generated always as ('s' || v) stored", "update t set v = 5",
     "delete s0 1, create s5 1", AS_BEFORE, nullptr},
    {"alter table t rename to things", "update things set v = 5", "update acme 1",
     COMMAND("public.things", SCOPE("tenant"), GONE("gone"), WATCH("v", "w"), "id"), nullptr},
    {"alter table t set schema app", "update app.t set v = 5", "update acme 1",
     COMMAND("app.t", SCOPE("tenant"), GONE("gone"), WATCH("v", "w"), "id"), nullptr},
    {"alter table t drop constraint t_pkey", "update t set v = 5", "update acme 1",
     "create unique index concurrently on public.t (id)", nullptr},
    {"alter table t drop constraint t_pkey; alter table t add unique (id), alter id drop not null",
     "update t set v = 5", "update acme 1", "alter table public.t alter id set not null", nullptr},
    {"alter table t add x int, alter v set default 3, alter w set statistics 5; create index on t (v)",
     "update t set v = 5", "update acme 1", "none", nullptr},
};

// False: this server cannot make the move.
static bool move(PGconn *conn, size_t i) {
    if (strstr(moves[i].change, "provider = icu") && !fixture_has_icu(conn)) {
        fixture_skip_part("needs a PostgreSQL with ICU");
        return false;
    }
    sql_run(conn, "reset all; select rowbell.unpublish(p.relation) from rowbell.published_tables() p; drop schema "
                  "public, app cascade; create schema public;"
                  "create schema app; create table t (id int primary key, tenant text, gone timestamptz, v int, w int, "
                  "other int);"
                  "select rowbell.publish('t', scope => 'tenant', soft_delete => 'gone', watch => '{v,w}');"
                  "insert into t values (1, 'acme', null, 0, 0, 0)");
    sql_run(conn, moves[i].change);
    told(conn);
    return true;
}

static PGconn *fresh(bool follow) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create schema app");
    if (follow) {
        sql_run(fixture_admin(), "select rowbell.follow_ddl()");
    }
    return conn;
}

static void expect(size_t i, const char *what, const char *got, const char *wanted) {
    ck_assert_msg(strcmp(got, wanted) == 0, "%s\n%s:\n%s\ninstead of:\n%s", moves[i].change, what, got, wanted);
}

START_TEST(what_drifted_is_named_and_mended) {
    PGconn *conn = fresh(false);
    for (size_t i = 0; i < sizeof moves / sizeof *moves; i++) {
        if (!move(conn, i)) {
            continue;
        }
        expect(i, "doctor", remedies(conn), moves[i].remedy);
        sql_run(conn, moves[i].write);
        expect(i, "events", told(conn), moves[i].events);
        if (strncmp(moves[i].remedy, "select ", 7) == 0) {
            sql_run(conn, moves[i].remedy);
            expect(i, "doctor", remedies(conn), "none");
            // Rows may have other values if a column has another type, or is another column.
            bool is_rewritten = strcmp(moves[i].remedy, AS_BEFORE) == 0;
            expect(i, "the remedy", told(conn), is_rewritten ? "update * -" : "");
        }
    }
}
END_TEST

START_TEST(what_drifted_is_followed) {
    PGconn *conn = fresh(true);
    for (size_t i = 0; i < sizeof moves / sizeof *moves; i++) {
        if (!move(conn, i)) {
            continue;
        }
        sql_run(conn, moves[i].write);
        expect(i, "events", told(conn), moves[i].followed ? moves[i].followed : moves[i].events);
        if (strstr(moves[i].change, "rename value")) {
            sql_run(conn, "select rowbell.published_follow()"); // no ALTER TABLE, so a dispatcher finds it
        }
        if (strncmp(moves[i].remedy, "select ", 7) == 0) {
            bool is_lost = strstr(moves[i].change, "drop v") && !strstr(moves[i].change, "add v");
            expect(i, "doctor", remedies(conn), is_lost ? moves[i].remedy : "none");
        }
    }
}
END_TEST

// A scope that is gone is not left out by doctor's command: addresses would go to others. Meanwhile,
// events have a scope that no grant can name.
START_TEST(a_scope_that_is_gone_is_for_people_to_say) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create table t (id int primary key, tenant text, org text); select rowbell.publish('t', scope => "
                  "'tenant'); alter table t drop tenant");
    sql_run(conn, "insert into t values (7)");
    ck_assert_str_eq(sql_text(conn, "select detail from rowbell.doctor() where problem = 'column is gone'"),
                     "tenant: no tenant gets its changes. Bring it back, or choose another scope; "
                     "without one, its addresses go to all subscribers of unscoped events");
    ck_assert_str_eq(remedies(conn),
                     "select rowbell.publish_table('public.t', "
                     "'{\"key\": [\"id\"], \"name\": \"t\", \"scope\": \"tenant\", \"webhook\": true}')");
    ck_assert_str_eq(sql_error(conn, remedies(conn)), "42703");
    sql_run(conn, "select rowbell.publish('t', scope => 'org')");
    sql_run(fixture_admin(), "select rowbell.follow_ddl()");
    sql_run(conn, "alter table t drop org; insert into t values (1)");
    ck_assert_str_eq(told(conn), "create \x1f 7, update * -, create \x1f 1");
    ck_assert_str_eq(remedies(conn), "select rowbell.publish_table('public.t', "
                                     "'{\"key\": [\"id\"], \"name\": \"t\", \"scope\": \"org\", \"webhook\": true}')");
    ck_assert_str_eq(sql_error(conn, "select rowbell.publish('t')"), "42703");
    ck_assert_str_eq(sql_error(conn, "select rowbell.set_published('t', '{}')"), "42703");
    sql_run(conn, "select rowbell.set_published('t', '{\"scope\": null}'); insert into t values (2)");
    ck_assert_str_eq(told(conn), "update - -, create - 2");
}
END_TEST

// A composite value is there, and is another one than NULL, also where its fields are NULL.
START_TEST(composite_values_are_values) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create type pair as (a int, b int);"
                  "create table t (id pair primary key, tenant pair, gone pair); select rowbell.publish('t', scope => "
                  "'tenant', soft_delete => 'gone');"
                  "insert into t values (row(1, null), row(null, null), null), (row(2, 2), null, null);"
                  "update t set gone = row(null, 1) where id = row(2, 2)::pair;"
                  "update t set gone = row(null, null) where id is distinct from row(2, 2)::pair; update t set gone = "
                  "null where id is distinct from row(2, 2)::pair;"
                  "update t set gone = null");
    ck_assert_str_eq(told(conn), "create (,) %281%2C%29, create - %282%2C2%29, delete - %282%2C2%29, delete (,) "
                                 "%281%2C%29, create (,) %281%2C%29, "
                                 "create - %282%2C2%29");
    sql_run(conn, "select rowbell.add_index('i', '{t.*}', options => "
                  "'{\"target\": \"postgres\"}', all_scopes => "
                  "true)");
    static const char *const read =
        "select string_agg(k.key || ' ' || (r.document is not null), ', ' order by k.key) from rowbell.subscriptions "
        "s, "
        "unnest(array['%281%2C%29', '%282%2C2%29']) as k(key), rowbell.published_tables() p, "
        "rowbell.index_read_rows(s, p, array[k.key]) r where s.name = 'i'";
    ck_assert_str_eq(sql_text(conn, read), "%281%2C%29 true, %282%2C2%29 true");
    sql_run(conn, "update t set gone = row(null, null)");
    ck_assert_str_eq(sql_text(conn, read), "%281%2C%29 false, %282%2C2%29 false");
}
END_TEST

// Children have their columns in any order, and more of them.
START_TEST(a_child_with_its_columns_in_another_order) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(
        conn,
        "create table base (id int primary key, tenant text, v int);"
        "create table child (v int, extra text, gap int, tenant text, id int primary key); alter table child drop gap;"
        "alter table child inherit base; select rowbell.publish('base', scope => 'tenant', watch => '{v}');"
        "create table p (id int, tenant text, v int, primary key (id)) partition by range (id);"
        "create table p_1 (v int, gap int, tenant text, id int not null); alter table p_1 drop gap;"
        "alter table p attach partition p_1 default; select rowbell.publish('p', scope => 'tenant', watch => '{v}')");
    sql_run(conn, "insert into child values (0, 'x', 'acme', 1); update base set v = 1; update child set v = 2; update "
                  "child set extra = 'y';"
                  "update base set tenant = 'b'; delete from base");
    ck_assert_str_eq(told(conn), "create acme 1, update acme 1, update acme 1, delete acme 1, create b 1, delete b 1");
    sql_run(conn, "insert into p values (2, 'acme', 0); update p_1 set v = 1; update p set v = 2; update p_1 set "
                  "tenant = 'b'; delete from p_1");
    ck_assert_str_eq(told(conn), "create acme 2, update acme 2, update acme 2, delete acme 2, create b 2, delete b 2");
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "schema_moves", 120);
    add_long_test(tcase, numbers_become_texts);
    tcase_add_loop_test(tcase, a_key_that_a_migration_lets_become_unfit_names_no_row, 0, 2);
    tcase_add_test(tcase, a_part_of_a_key_that_has_become_unfit_names_no_row);
    tcase_add_test(tcase, one_row_moves_if_the_bytes_of_its_scope_change);
    tcase_add_test(suite_long_case(suite, "named", 600), what_drifted_is_named_and_mended);
    tcase_add_test(suite_long_case(suite, "followed", 120), what_drifted_is_followed);
    tcase_add_test(tcase, a_scope_that_is_gone_is_for_people_to_say);
    tcase_add_test(tcase, composite_values_are_values);
    tcase_add_test(tcase, a_child_with_its_columns_in_another_order);
}

int main(void) {
    return suite_main("schema_moves", add_tests);
}
