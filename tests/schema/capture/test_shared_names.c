// One schema for each tenant: tables share a name, and their schemas are their scopes.
#include "tests/support/fixture.h"

#define SHARE(table) "select rowbell.publish_table('" table "', '{\"schema_scope\": true}');"
#define FINDINGS                                                                                                       \
    "from rowbell.doctor() where severity <> 'notice' and problem not in ('no process', 'backlog', 'old snapshot')"

// The events since the last call.
static const char *told(PGconn *conn) {
    return sql_text(conn, "with e as (delete from rowbell.events returning *) "
                          "select string_agg(concat_ws(' ', t.type, e.scope, e.subject), ', ' order by e.seq) "
                          "from e join rowbell.event_types t on t.id = e.type_id");
}

static const char *problems(PGconn *conn) {
    return sql_text(conn, "select string_agg(problem || ': ' || subject, '; ') " FINDINGS);
}

static const char *options(PGconn *conn) {
    return sql_text(conn, "select string_agg(rowbell.published_options(p)::text, ' ' order by p.id) "
                          "from rowbell.published_tables() p");
}

static PGconn *tenants(void) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn, "create schema t1 create table posts (id int primary key, v text);"
                  "create schema t2 create table posts (id int primary key, v text);"
                  "create schema t3 create table posts (id int primary key, v text);");
    sql_run(conn, SHARE("t1.posts") SHARE("t2.posts") "select rowbell.unpublish('t3.posts')");
    return conn;
}

START_TEST(each_kind_of_statement_stays_in_the_scope_of_its_schema) {
    PGconn *conn = tenants();
    ck_assert_str_eq(told(conn), "");
    sql_run(conn,
            "insert into t1.posts values (1); insert into t2.posts values (1); update t2.posts set v = 'x';"
            "update t1.posts set id = 2; truncate t2.posts; set rowbell.capture = collection; delete from t1.posts");
    ck_assert_str_eq(told(conn), "posts.create t1 t1.posts/1, posts.create t2 t2.posts/1, posts.update t2 t2.posts/1, "
                                 "posts.delete t1 t1.posts/1, posts.create t1 t1.posts/2, posts.delete t2 t2.posts, "
                                 "posts.delete t1 t1.posts");
    ck_assert_str_eq(problems(conn), "");
    ck_assert_str_eq(sql_text(conn, SHARE("t1.posts")), "f");
}
END_TEST

START_TEST(data_names_the_table_without_its_schema) {
    PGconn *conn = tenants();
    sql_run(conn, "insert into t1.posts values (1)");
    ck_assert_str_eq(sql_text(conn, "select rowbell.condition_data(e) ->> 'table' from rowbell.events e"), "posts");
}
END_TEST

START_TEST(unpublishing_one_table_leaves_the_others) {
    PGconn *conn = tenants();
    sql_run(conn,
            "select rowbell.unpublish('t1.posts'); insert into t1.posts values (1); insert into t2.posts values (1)");
    ck_assert_str_eq(told(conn), "posts.create t2 t2.posts/1");
    sql_run(conn, SHARE("t1.posts"));
    ck_assert_str_eq(told(conn), "posts.update t1 t1.posts");
    sql_run(conn, "drop schema t2 cascade");
    ck_assert_str_eq(problems(conn), "table is gone: t2.posts");
}
END_TEST

START_TEST(a_name_is_shared_by_all_of_its_tables_or_by_none) {
    PGconn *conn = tenants();
    ck_assert_str_eq(sql_error(conn, "select rowbell.publish('t3.posts')"), "42710");
    ck_assert_str_eq(sql_error(conn, "select rowbell.set_published('t1.posts', '{\"schema_scope\": null}')"), "42710");
    ck_assert_str_eq(sql_error(conn, "select rowbell.set_published('t1.posts', '{\"scope\": \"v\"}')"), "42710");
    ck_assert_str_eq(
        sql_error(conn, "select rowbell.publish_table('t3.posts', '{\"schema_scope\": true, \"scope\": \"v\"}')"),
        "22023");
    sql_run(
        conn,
        "select rowbell.publish('t1.posts', watch => '{v,id}'); select rowbell.publish('t3.posts', 'v', name => 'own')");
    sql_run(conn, "select rowbell.set_published('t3.posts', '{\"schema_scope\": true, \"name\": null}')");
    ck_assert_str_eq(
        options(conn),
        "{\"watch\": [\"v\", \"id\"], \"schema_scope\": true} {\"schema_scope\": true} {\"schema_scope\": true}");
}
END_TEST

START_TEST(webhook_is_the_same_for_all_tables_of_a_name) {
    PGconn *conn = tenants();
    sql_run(conn, "select rowbell.set_published('t1.posts', '{\"webhook\": false}')");
    ck_assert_str_eq(
        sql_error(conn, "select rowbell.publish_table('t3.posts', '{\"schema_scope\": true, \"webhook\": true}')"),
        "22023");
    sql_run(conn, SHARE("t3.posts") SHARE("t2.posts"));
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.published where not webhook"), 3);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.event_types where published_id = 0 and not webhook"),
                     3);
}
END_TEST

START_TEST(a_renamed_schema_keeps_its_scope_until_it_is_published_again) {
    PGconn *conn = tenants();
    sql_run(fixture_admin(), "select rowbell.follow_ddl()");
    sql_run(conn, "alter schema t1 rename to acme; alter table acme.posts add w int; select rowbell.published_follow();"
                  "insert into acme.posts values (1)");
    ck_assert_str_eq(told(conn), "posts.create t1 t1.posts/1");
    ck_assert_str_eq(problems(conn), "scope is not its schema: acme.posts");
    sql_run(conn, "alter schema t3 rename to t1");
    ck_assert_str_eq(sql_error(conn, SHARE("t1.posts")), "42710");
    sql_run(conn, "drop table t1.posts");
    sql_run(conn, sql_text(conn, "select remedy " FINDINGS));
    sql_run(conn, "insert into acme.posts values (2)");
    ck_assert_str_eq(told(conn),
                     "posts.delete t1 t1.posts, posts.update acme acme.posts, posts.create acme acme.posts/2");
    ck_assert_str_eq(problems(conn), "");
}
END_TEST

START_TEST(the_owner_of_one_table_cannot_add_another_or_change_the_name) {
    PGconn *conn = tenants(), *admin = fixture_admin();
    if (!fixture_has_roles()) {
        fixture_skip("it needs the roles");
    }
    // Roles belong to the cluster, so they end with the transaction.
    sql_run(admin,
            "begin; create role shared_names_tenant in role rowbell_publish;"
            "grant all on schema t1, t3 to shared_names_tenant; alter table t1.posts owner to shared_names_tenant;"
            "alter table t3.posts owner to shared_names_tenant; set role shared_names_tenant;"
            "select rowbell.set_published('t1.posts', '{\"watch\": [\"v\"]}'); savepoint s");
    const char *const refused[] = {
        SHARE("t3.posts"),
        "select rowbell.set_published('t1.posts', '{\"webhook\": false}')",
        "drop table t3.posts; alter table t1.posts set schema t3;" SHARE("t3.posts"),
    };
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        ck_assert_str_eq(sql_error(admin, refused[i]), "42501");
        sql_run(admin, "rollback to s");
    }
    // A tenant that came first loses the name when another's table joins.
    sql_run(admin, "select rowbell.set_published('t1.posts', '{\"name\": \"first\"}'); reset role;"
                   "select rowbell.set_published('t2.posts', '{\"name\": \"first\"}')");
    ck_assert_str_eq(
        sql_text(admin, "select owner = current_user from rowbell.event_types where type = 'first.update'"), "t");
    sql_run(admin, "rollback");
    ck_assert_str_eq(problems(conn), "");
}
END_TEST

START_TEST(an_index_refuses_a_shared_name) {
    PGconn *conn = tenants();
    ck_assert_str_eq(
        sql_error(conn, "select rowbell.add_index('i', '{posts.*}', options => '{\"target\": \"postgres\"}')"),
        "0A000");
    sql_run(conn, "select rowbell.add_index('i', '{*}', options => '{\"target\": \"postgres\"}');"
                  "select rowbell.add_index('later', '{later.*}', options => '{\"target\": \"postgres\"}');"
                  "select rowbell.set_published('t1.posts', '{\"name\": \"later\"}')");
    ck_assert_int_eq(
        sql_int(
            conn,
            "select count(*) from rowbell.routes r join rowbell.subscriptions s on s.id = r.subscription_id where s.kind = 'index'"),
        0);
    ck_assert_str_eq(problems(conn), "index cannot work: subscription later");
}
END_TEST

START_TEST(doctor_restores_the_option_after_a_dump_without_data) {
    PGconn *conn = tenants();
    sql_run(conn, "delete from rowbell.published; delete from rowbell.event_types where published_id is not null");
    ck_assert_str_eq(problems(conn), "not published: t1.posts; not published: t2.posts");
    sql_run(conn, sql_text(conn, "select string_agg(remedy, ';') " FINDINGS));
    sql_run(conn, "insert into t2.posts values (1)");
    ck_assert_str_eq(told(conn), "posts.create t2 t2.posts/1");
}
END_TEST

// Does what a dump of the schema t1 does when it is loaded as t4.
#define CLONE                                                                                                          \
    "create schema t4 create table posts (like t1.posts including all); do $$ begin execute (select string_agg("       \
    "replace(pg_get_triggerdef(oid), 't1.', 't4.'), ';') from pg_trigger where tgrelid = 't1.posts'::regclass); end $$;"

START_TEST(doctor_names_a_new_or_cloned_tenant_until_it_is_published_or_unpublished) {
    PGconn *conn = tenants();
    sql_run(conn, "select rowbell.set_published('t2.posts', '{\"watch\": [\"v\"]}'); alter table t2.posts add w int;"
                  "create table public.posts (like t1.posts); create schema blog create table posts (slug text);"
                  "drop table t3.posts; create table t3.posts (like t1.posts including all);" CLONE
                  "insert into t4.posts values (1)");
    ck_assert_str_eq(told(conn), "");
    ck_assert_str_eq(problems(conn), "tenant is not published: t3.posts; tenant is not published: t4.posts");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.doctor() where subject = 't4.posts'"), 1);
    sql_run(conn, "select rowbell.unpublish('t3.posts')");
    sql_run(conn, sql_text(conn, "select remedy " FINDINGS));
    sql_run(conn, "update t4.posts set v = 'x'");
    ck_assert_str_eq(told(conn), "posts.update t4 t4.posts, posts.update t4 t4.posts/1");
    ck_assert_str_eq(options(conn), "{\"schema_scope\": true} {\"watch\": [\"v\"], \"schema_scope\": true} "
                                    "{\"watch\": [\"v\"], \"schema_scope\": true}");
    ck_assert_str_eq(problems(conn), "");
}
END_TEST

START_TEST(an_owner_can_clone_its_schema_and_the_role_of_a_tenant_can_be_dropped) {
    tenants();
    // Roles belong to the cluster, so they end with the transaction.
    PGconn *admin = fixture_admin();
    sql_run(admin,
            "begin; create role shared_names_cloner; create role shared_names_leaver; do $$ begin execute format("
            "'grant create on database %I to shared_names_cloner', current_database()); end $$;"
            "grant usage on schema t1, rowbell to shared_names_cloner;"
            "alter table t1.posts owner to shared_names_cloner; alter table t2.posts owner to shared_names_leaver;"
            "select rowbell.published_follow();" SHARE("t2.posts"));
    sql_run(admin, "set role shared_names_cloner;" CLONE "reset role");
    // The owner of the name gets no right to the functions of a table that is not its own.
    sql_run(admin, "savepoint s; update rowbell.event_types set owner = 'shared_names_leaver' where published_id = 0;"
                   "select rowbell.published_follow()");
    ck_assert_str_eq(
        sql_text(admin,
                 "select has_function_privilege('shared_names_leaver', 'rowbell.capture_1_insert()', 'execute')"),
        "f");
    sql_run(admin, "rollback to s; drop schema t2 cascade; drop role shared_names_leaver; rollback");
}
END_TEST

static const struct {
    const char *query, *tables;
} patterns[] = {
#define MATCHING(arguments) "select string_agg(t::text, ' ') from rowbell.tables_matching(" arguments ") t"
    {MATCHING("'{T*.Posts}', '{t2.*}'"), "t1.posts t3.posts"}, {MATCHING("'{*.*}', '{posts}'"), "\"A.*\" parted"},
    {MATCHING("'{*,parted}', null"), "\"A.*\" parted"},        {MATCHING("array['public.\"A.*\"']"), "\"A.*\""},
    {MATCHING("array['\"p*\"', 'p.r*', 'p(', 'posts']"), ""},
};

START_TEST(patterns_choose_tables) {
    PGconn *conn = tenants();
    sql_run(conn, "create table parted (id int) partition by list (id); create table part partition of parted default;"
                  "create table \"A.*\" (); create view v as select; create temp table mine ()");
    for (size_t i = 0; i < sizeof patterns / sizeof *patterns; i++) {
        ck_assert_str_eq(sql_text(conn, patterns[i].query), patterns[i].tables);
    }
    ck_assert_str_eq(sql_error(conn, MATCHING("'{a.b.c}'")), "22023");
    ck_assert_str_eq(sql_error(conn, MATCHING("'{*}', '{\"\"}'")), "22023");
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "shared_names", 60);
    tcase_add_test(tcase, each_kind_of_statement_stays_in_the_scope_of_its_schema);
    add_long_test(tcase, data_names_the_table_without_its_schema);
    add_long_test(tcase, unpublishing_one_table_leaves_the_others);
    add_long_test(tcase, a_name_is_shared_by_all_of_its_tables_or_by_none);
    add_long_test(tcase, webhook_is_the_same_for_all_tables_of_a_name);
    add_long_test(tcase, a_renamed_schema_keeps_its_scope_until_it_is_published_again);
    add_long_test(tcase, the_owner_of_one_table_cannot_add_another_or_change_the_name);
    add_long_test(tcase, an_index_refuses_a_shared_name);
    add_long_test(tcase, doctor_restores_the_option_after_a_dump_without_data);
    add_long_test(tcase, doctor_names_a_new_or_cloned_tenant_until_it_is_published_or_unpublished);
    add_long_test(tcase, an_owner_can_clone_its_schema_and_the_role_of_a_tenant_can_be_dropped);
    add_long_test(tcase, patterns_choose_tables);
}

int main(void) {
    return suite_main("shared_names", add_tests);
}
