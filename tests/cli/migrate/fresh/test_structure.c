// structure.sql, the dump without data that frameworks keep in the repository and load into test databases.
#include "tests/cli/migrate/fresh/fresh.h"

static const char application[] =
    "select rowbell.set_webhook_default(false);"
    "create table posts (id serial primary key, team text); select rowbell.publish('posts', scope => 'team');"
    "select rowbell.declare_type('order.paid', e'It''s \"paid\"\\n\\\\ $$ é', webhook => true);"
    "create table tags (id int primary key); select rowbell.publish('tags', webhook => true);"
    "select rowbell.declare_type('order.noted'), rowbell.declare_type('order.noted', 'changed');"
    "select rowbell.set_published('posts', '{\"watch\": [\"team\"]}')";
static const char next_migration[] = "create table later (id int primary key); select rowbell.publish('later')";
static const char types[] = "select string_agg(concat_ws(' ', type, description, webhook, published_id is null), ', ' "
                            "order by type) from rowbell.event_types";
static const char findings[] = "select count(*) from rowbell.doctor() where problem like '%publish%' or problem like "
                               "'%capture%' or problem = 'sequence is behind'";

static PGconn *installed(void) {
    fixture_empty_database();
    expect_status(RUN("migrate", "--no-roles"), 0);
    return fixture_connect();
}

static PGconn *loaded(const char *structure) {
    SHELL("psql -X -q -v ON_ERROR_STOP=1 -f %s '%s'", structure, fixture_empty_database());
    return fixture_connect();
}

// The second developer has another login, and other data.
START_TEST(structure_stable) {
    sql_run(installed(), application);
    const char *first = structure_file(), *url = owner_url(fixture_empty_database());
    expect_status(RUN("migrate", "--no-roles", "--database-url", url), 0);
    PGconn *conn = connect_url(url);
    sql_run(conn, application);
    sql_run(conn,
            "insert into posts (team) values ('a'); select rowbell.add_worker('mail', '{*}', all_scopes => true)");
    SHELL("diff %s %s", first, structure_file());
    PQfinish(conn);
    owner_gone();
}
END_TEST

// One developer has run all migrations. The other loads the file, and both run the next migration.
START_TEST(structure_stable_after_it_was_loaded) {
    PGconn *conn = installed();
    sql_run(conn, application);
    const char *first = structure_file();
    sql_run(conn, next_migration);
    const char *second = structure_file();
    conn = loaded(first);
    sql_run(conn, plain_sql("--no-roles"));
    sql_run(conn, remedies(conn, "not published"));
    SHELL("diff %s %s", first, structure_file());
    sql_run(conn, next_migration);
    SHELL("diff %s %s", second, structure_file());
    ck_assert_int_eq(sql_int(conn, findings), 0);
    sql_run(conn, "insert into posts (team) values ('a'); insert into tags values (2); insert into later values (3)");
    ck_assert_str_eq(sql_text(conn, "select string_agg(t.type || ' ' || e.subject, ', ' order by e.seq) from "
                                    "rowbell.events e join rowbell.event_types t on t.id = e.type_id"),
                     "posts.create posts/1, tags.create tags/2, later.create later/3");
}
END_TEST

START_TEST(structure_stable_with_a_schema_for_each_tenant) {
    const char *tables = "create schema t1; create table t1.notes (id int primary key);"
                         "create schema t2; create table t2.notes (id int primary key)";
    const char *captured = "select string_agg(scope || ' ' || subject, ', ' order by seq) from rowbell.events";
    PGconn *conn = installed();
    sql_run(conn, tables);
    sql_run(
        conn,
        "select rowbell.publish_table(t, '{\"schema_scope\": true}') from unnest('{t2.notes,t1.notes}'::regclass[]) t");
    const char *first = structure_file(),
               *statements = sql_text(conn, "select string_agg(s, '; ') from rowbell.structure() s");
    conn = loaded(first);
    expect_status(RUN("migrate", "--no-roles"), 0);
    sql_run(conn, remedies(conn, "not published"));
    SHELL("diff %s %s", first, structure_file());
    sql_run(conn, "insert into t1.notes values (1); insert into t2.notes values (2)");
    ck_assert_str_eq(sql_text(conn, captured), "t1 t1.notes/1, t2 t2.notes/2");
    conn = installed();
    sql_run(conn, tables);
    sql_run(conn, statements);
    sql_run(conn, "insert into t1.notes values (1); insert into t2.notes values (2)");
    ck_assert_str_eq(sql_text(conn, captured), "t1 t1.notes/1, t2 t2.notes/2");
}
END_TEST

START_TEST(structure_types) {
    PGconn *conn = installed();
    sql_run(conn, application);
    const char *declared = sql_text(conn, types);
    conn = loaded(structure_file());
    expect_status(RUN("migrate", "--no-roles"), 0);
    expect_text(err, "It lacks the subscriptions");
    expect_text(err, "Tables are not captured until you publish them again");
    ck_assert_str_eq(sql_text(conn, types), declared);
    ck_assert_str_eq(sql_text(conn, "select rowbell.webhook_default()"), "f");
    sql_run(conn, "select rowbell.record('order.paid', 'orders/1'); insert into tags values (1)");
    ck_assert_str_eq(sql_text(conn, "select string_agg(subject, ' ') from rowbell.events"), "orders/1");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.doctor() where problem = 'not published'"), 2);
}
END_TEST

// It takes the id that the dump has for another type.
START_TEST(structure_types_survive_a_type_that_is_declared_before_migrate) {
    sql_run(installed(), application);
    PGconn *conn = loaded(structure_file());
    sql_run(conn, "select setval('rowbell.event_types_id_seq', 8), rowbell.declare_type('early')");
    expect_status(RUN("migrate", "--no-roles"), 0);
    sql_run(conn, remedies(conn, "not published"));
    sql_run(conn, "select rowbell.record(t, 'x') from unnest('{early,order.paid,order.noted}'::text[]) t");
    ck_assert_int_eq(sql_int(conn, findings), 0);
}
END_TEST

// Every login can read a comment.
START_TEST(structure_types_of_other_roles_stay_out) {
    fixture_database();
    PGconn *tenant = connect_url(fixture_login("rowbell_record"));
    sql_run(tenant, "select rowbell.declare_type('merger.planned')");
    sql_run(fixture_connect(), "select rowbell.declare_type('order.paid')");
    ck_assert_int_eq(sql_int(tenant, "select count(*) from pg_description where description like '%merger.planned%'"),
                     0);
    ck_assert_int_eq(sql_int(tenant, "select count(*) from pg_description where description like '%\"order.paid\"%'"),
                     1);
    PQfinish(tenant);
}
END_TEST

// A detached partition has the triggers of its former parent, and must not take that table's functions.
START_TEST(structure_with_a_detached_partition) {
    furnished();
    PGconn *conn = loaded(structure_file());
    expect_status(RUN("migrate", "--no-roles"), 0);
    sql_run(conn, "select rowbell.publish('app.parted_3')");
    expect_text(remedies(conn, "not published"), publish_parted);
}
END_TEST

START_TEST(structure_as_statements) {
    PGconn *conn = installed();
    const char *statements = "select string_agg(s, '; ') from rowbell.structure() s";
    sql_run(conn, application);
    sql_run(conn, next_migration);
    sql_run(conn, "drop table later; drop table tags; create table tags (id int primary key)");
    const char *sql = sql_text(conn, statements);
    ck_assert_str_eq(sql, "select rowbell.set_webhook_default(false); "
                          "select rowbell.declare_type('order.noted', 'changed', webhook => false); "
                          "select rowbell.declare_type('order.paid', E'It''s \"paid\"\n\\\\ $$ é', webhook => true); "
                          "select rowbell.publish_table('public.posts', "
                          "'{\"key\": [\"id\"], \"name\": \"posts\", \"scope\": \"team\", \"watch\": [\"team\"], "
                          "\"webhook\": false}'); "
                          "select rowbell.publish_table('public.tags', "
                          "'{\"key\": [\"id\"], \"name\": \"tags\", \"webhook\": true}')");
    conn = installed();
    sql_run(conn, "create table posts (id serial primary key, team text); create table tags (id int primary key)");
    sql_run(conn, sql);
    ck_assert_str_eq(sql_text(conn, statements), sql);
}
END_TEST

void add_structure(Suite *suite) {
    TCase *tcase = suite_case(suite, "structure", 180);
    add_long_test(tcase, structure_stable);
    add_long_test(tcase, structure_stable_after_it_was_loaded);
    add_long_test(tcase, structure_stable_with_a_schema_for_each_tenant);
    add_long_test(tcase, structure_types);
    add_long_test(tcase, structure_types_survive_a_type_that_is_declared_before_migrate);
    tcase_add_test(tcase, structure_types_of_other_roles_stay_out);
    add_long_test(tcase, structure_with_a_detached_partition);
    add_long_test(tcase, structure_as_statements);
}
