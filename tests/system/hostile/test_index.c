// What a database user may try by way of an index: to read what it may not, in a document or a search, and to have code
// of its own run by the dispatcher that reads its table. The attackers are logins.
#include "tests/support/fixture.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static PGconn *login(const char *role) {
    PGconn *conn = PQconnectdb(fixture_login(role));
    ck_assert_msg(PQstatus(conn) == CONNECTION_OK, "%s", PQerrorMessage(conn));
    return conn;
}

// As the administrator, with %s for a login's name.
static void give(PGconn *admin, const char *statement, PGconn *conn) {
    const char *place = strstr(statement, "%s");
    char sql[1000];
    snprintf(sql, sizeof sql, "%.*s%s%s", (int)(place - statement), statement, PQuser(conn), place + 2);
    sql_run(admin, sql);
}

// A login that has a schema, and in it the table loot and the function spring, which writes down whose rights it runs
// with.
static PGconn *hostile_connect(PGconn *admin, const char *role) {
    PGconn *conn = login(role);
    give(admin, "create schema own authorization %s; grant usage on schema own to public", conn);
    sql_run(conn,
            "create table own.loot (who text); grant all on own.loot to public;"
            "create function own.note() returns boolean language plpgsql as $$ begin insert into own.loot values "
            "(current_user); return true; end $$;"
            "create function own.spring(i int) returns boolean language plpgsql immutable as $$ begin return true; "
            "end $$");
    return conn;
}
// From now on spring notes. (Creating an index runs its functions, too.)
static void arm(PGconn *hostile) {
    sql_run(hostile, "delete from own.loot; create or replace function own.spring(i int) returns boolean language "
                     "plpgsql immutable as $$ begin perform own.note(); return true; end $$");
}
static void assert_no_loot(PGconn *admin) {
    ck_assert_str_eq(sql_text(admin, "select coalesce(string_agg(who, ' '), 'nothing') from own.loot"), "nothing");
}

// What a dispatcher runs for every event; says what was refused.
static const char *index_all(PGconn *dispatcher) {
    return sql_text(
        dispatcher,
        "select string_agg(distinct w.problem, '; ') from rowbell.subscriptions s, rowbell.index_write(s.id, "
        "array(select seq from rowbell.events)) w where s.kind = 'index'");
}
static const char *const keys_next = "select string_agg(k, ' ') from rowbell.published_tables() p, "
                                     "rowbell.subscriptions s, unnest(rowbell.documents_next_keys("
                                     "rowbell.index_reading(s, p), p, null, 10)) k where s.kind = 'index'";

#define INDEX "(select id from rowbell.subscriptions where kind = 'index')"

static const char *const add_posts =
    "select rowbell.add_index('i', '{posts.*}', null, '{\"target\": \"postgres\"}', true)";

#define READ_IN_A_TURN                                                                                                 \
    "select coalesce(r.state, r.document) from rowbell.index_read_batch(rowbell.index_turn_begin(" INDEX ", 60000), "  \
    "array(select max(seq) from rowbell.events where key is not null)) r"
#define KEPT_PLANS "select count(*) from pg_prepared_statements where from_sql and statement ~ 'asked'"

static void expect_read(PGconn *dispatcher, const char *expected) {
    PGresult *result = PQexecPrepared(dispatcher, "dispatcher_read", 0, nullptr, nullptr, nullptr, 0);
    ck_assert_msg(PQntuples(result) == 1, "%s", PQerrorMessage(dispatcher));
    ck_assert_str_eq(PQgetvalue(result, 0, 0), expected);
    PQclear(result);
}

START_TEST(a_kept_plan_follows_migrations_and_rights) {
    fixture_database();
    PGconn *admin = fixture_admin(), *dispatcher = login("rowbell_dispatcher");
    sql_run(admin, "create table posts (id int primary key, n int); grant select on posts to rowbell_dispatcher;"
                   "select rowbell.publish('posts'); insert into posts values (1, 1)");
    sql_run(admin, add_posts);
    sql_run(dispatcher, READ_IN_A_TURN); // not prepared, as behind a pooler
    ck_assert_int_eq(sql_int(dispatcher, KEPT_PLANS), 0);

    PQclear(PQprepare(dispatcher, "dispatcher_read", READ_IN_A_TURN, 0, nullptr));
    expect_read(dispatcher, "{\"n\": 1, \"id\": 1}");
    sql_run(admin, "alter table posts alter n type boolean using true");
    expect_read(dispatcher, "{\"n\": true, \"id\": 1}");
    expect_read(dispatcher, "{\"n\": true, \"id\": 1}");
    ck_assert_int_eq(sql_int(dispatcher, KEPT_PLANS " and generic_plans = 2"), 1);
    sql_run(admin, "revoke select on posts from rowbell_dispatcher");
    expect_read(dispatcher, "42501");
    sql_run(admin, "grant select on posts to rowbell_dispatcher");

    sql_run(dispatcher, "do $$ begin execute (select string_agg('deallocate ' || name, ';') "
                        "from pg_prepared_statements where from_sql); end $$");
    expect_read(dispatcher, "{\"n\": true, \"id\": 1}");

    for (int i = 0; i < 270; i++) {
        char sql[200];
        snprintf(sql, sizeof sql,
                 "alter table posts add a%d int default 1; update rowbell.subscriptions "
                 "set settings = settings || '{\"columns\": [\"a%d\"]}' where name = 'i'",
                 i, i);
        sql_run(admin, sql);
        PQclear(PQexecPrepared(dispatcher, "dispatcher_read", 0, nullptr, nullptr, nullptr, 0));
    }
    ck_assert_int_eq(sql_int(dispatcher, KEPT_PLANS), 256);
    sql_run(admin, "select rowbell.set_index('i', '{\"columns\": [\"id\"]}');"
                   "select rowbell.set_index('i', '{\"columns\": null}')");
    ck_assert_int_eq(sql_int(dispatcher, "select count(*) from jsonb_each((" READ_IN_A_TURN ")::jsonb)"), 272);
}
END_TEST

START_TEST(a_table_that_its_owner_may_not_read_becomes_no_document) {
    fixture_database();
    PGconn *admin = fixture_admin(), *mallory = login("rowbell_index"), *dispatcher = login("rowbell_dispatcher");
    sql_run(admin, "grant execute on function rowbell.all_scopes() to rowbell_index");
    sql_run(admin, "create table salaries (id int primary key, name text, pay int);"
                   "select rowbell.publish('salaries'); grant select on salaries to rowbell_dispatcher;"
                   "insert into salaries values (1, 'ada', 100000)");
    static const char *const refused[] = {
        "select * from salaries",
        "select rowbell.add_index('i', '{salaries.*}', null, '{\"target\": \"postgres\"}')",
        "select rowbell.add_index('i', '{*}', null, '{\"target\": \"postgres\"}')",
        "select rowbell.add_index('i', '{*.create}', 't1', '{\"target\": \"postgres\", \"columns\": [\"pay\"]}')",
        "select rowbell.subscription_add_as('index', 'i', '{\"types\": [\"*\"], \"target\": \"postgres\"}')",
        ("select rowbell.subscription_add_as('index', 'i', '{\"types\": [\"*\"], \"target\": \"postgres\"}', "
         "ticket => left(rowbell.caller_ticket(), 64) || 'postgres')"),
    };
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        const char *state = sql_error(mallory, refused[i]);
        ck_assert_msg(strcmp(state, "42501") == 0, "%s: %s", refused[i], state);
    }
    // Column by column.
    give(admin, "grant select (id, name) on salaries to %s", mallory);
    ck_assert_str_eq(sql_error(mallory, refused[1]), "42501");
    sql_run(mallory, "select rowbell.add_index('names', '{salaries.*}', null, '{\"target\": \"postgres\", \"columns\": "
                     "[\"name\"]}', true)");
    ck_assert_str_eq(index_all(dispatcher), "");
    static const char *const search =
        "select string_agg(document::text, ' ') from rowbell.search_documents('ada or 100000', all_scopes => true)";
    ck_assert_str_eq(sql_text(mallory, search), "{\"name\": \"ada\"}");
    // A table that was never readable hides no document, so it does not stop the search.
    sql_run(admin, "begin; create table strangers (id int primary key); select rowbell.publish('strangers');"
                   "update rowbell.subscriptions set types = '{*}' where name = 'names'");
    give(admin, "set local role %s", mallory);
    ck_assert_str_eq(sql_text(admin, search), "{\"name\": \"ada\"}");
    sql_run(admin, "rollback");
    // What was granted is looked at again, by each reading and each search.
    give(admin, "revoke select (name) on salaries from %s", mallory);
    char expected[300], doctor[400];
    snprintf(expected, sizeof expected,
             "role %s, who owns the subscription, may not read column name of table public.salaries: grant select on "
             "public.salaries "
             "to %s",
             PQuser(mallory), PQuser(mallory));
    snprintf(doctor, sizeof doctor, "subscription names: %s", expected);
    ck_assert_str_eq(index_all(dispatcher), expected);
    ck_assert_str_eq(sql_text(admin,
                              "select subject || ': ' || detail from rowbell.doctor() where problem = 'index is not "
                              "read'"),
                     doctor);
    ck_assert_str_eq(sql_error(mallory, search), "42501");
    give(admin, "grant select on salaries to %s", mallory);
    sql_run(admin, "alter table salaries enable row level security");
    ck_assert_str_eq(sql_error(mallory, search), "42501");
    give(admin, "alter role %s bypassrls", dispatcher); // not the group: tests that run beside this one share it
    ck_assert_ptr_nonnull(strstr(index_all(dispatcher), "row level security restricts what role"));
    PQfinish(mallory);
    PQfinish(dispatcher);
}
END_TEST

START_TEST(documents_are_found_by_members_of_their_owner) {
    fixture_database();
    PGconn *admin = fixture_admin(), *ada = login("rowbell_index"), *bob = login("rowbell_app"),
           *operator = login("rowbell_operator"), *dispatcher = login("rowbell_dispatcher");
    sql_run(admin, "grant execute on function rowbell.all_scopes() to rowbell_index");
    sql_run(admin,
            "create table posts (id int primary key, title text, tenant text); select rowbell.publish('posts', scope "
            "=> 'tenant'); grant select on posts to rowbell_dispatcher; insert into posts values (1, 'secret', "
            "'t1')");
    give(admin, "grant select on posts to %s", ada);
    sql_run(ada, add_posts);
    ck_assert_str_eq(index_all(dispatcher), "");
    static const char *const found = "select count(*) from rowbell.search_documents('secret', all_scopes => true)";
    ck_assert_int_eq(sql_int(ada, found), 1);
    ck_assert_int_eq(sql_int(bob, found), 0);
    ck_assert_str_eq(sql_error(operator, found), "42501"); // it can list the index, so no rows would be a lie
    static const char *const refused[] = {
        "select * from rowbell.search",
        "select rowbell.search_documents_of('postgres', 'x', 'secret', null, 20)",
        "select rowbell.search_documents_of('postgres', null, 'secret', null, 20)",
        "select rowbell.search_documents_of('postgres', ticket, 'secret', null, 20) from rowbell.caller",
        "select rowbell.rebuild_index('i')",
    };
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        const char *state = sql_error(bob, refused[i]);
        ck_assert_msg(strcmp(state, "42501") == 0, "%s: %s", refused[i], state);
    }
    ck_assert_str_eq(sql_error(operator, refused[0]), "42501");
    // A ticket is good for its transaction only.
    char sql[400];
    snprintf(sql, sizeof sql, "select rowbell.search_documents_of('%s', '%s', 'secret', null, 20)", PQuser(ada),
             sql_text(ada, "select ticket from rowbell.caller"));
    ck_assert_str_eq(sql_error(bob, sql), "42501");
    ck_assert_str_eq(sql_error(ada, sql), "42501");
    // Nothing is written: a standby and a read-only transaction can search.
    sql_run(ada, "begin read only");
    ck_assert_int_eq(sql_int(ada, found), 1);
    sql_run(ada, "rollback");
    // It reads with its owner's rights, so even an operator cannot give it to a role with other rights.
    snprintf(sql, sizeof sql, "select rowbell.set_subscription_owner('i', '%s')", PQuser(bob));
    ck_assert_str_eq(sql_error(operator, sql), "42501");
    PGconn *carl = login("rowbell_index");
    ck_assert_str_eq(sql_error(carl, "select rowbell.rebuild_index('i')"), "42704");
    ck_assert_int_eq(sql_int(carl, found), 0);
    snprintf(sql, sizeof sql, "grant %s to %s", PQuser(ada), PQuser(carl));
    sql_run(admin, sql);
    ck_assert_int_eq(sql_int(carl, found), 1);
    ck_assert_int_eq(sql_int(carl, "select count(*) from rowbell.rebuild_index('i')"), 1);
    ck_assert_int_eq(sql_int(operator, "select count(*) from rowbell.rebuild_index('i')"), 1);
    // Bounds, and scopes that are none.
    ck_assert_str_eq(sql_error(ada, "select rowbell.search_documents(repeat('x', 1001), all_scopes => true)"), "22023");
    ck_assert_str_eq(sql_error(ada, "select rowbell.search_documents('x', null, 1001, all_scopes => true)"), "22023");
    ck_assert_str_eq(sql_error(ada, "select rowbell.search_documents('x', '*')"), "22023");
    ck_assert_str_eq(sql_error(ada, "select rowbell.search_documents('x', '')"), "22023");
    ck_assert_str_eq(sql_error(ada, "select rowbell.add_index('j', '{posts.*}', '*', '{\"target\": \"postgres\"}')"),
                     "22023");
    PQfinish(ada);
    PQfinish(bob);
    PQfinish(carl);
    PQfinish(operator);
    PQfinish(dispatcher);
}
END_TEST

START_TEST(a_table_of_a_stranger_is_not_read_for_an_index) {
    fixture_database();
    // The right to add an index does not allow running code.
    PGconn *admin = fixture_admin(), *hostile = hostile_connect(admin, "rowbell_index");
    sql_run(admin, "grant execute on function rowbell.all_scopes() to rowbell_index");
    PGconn *dispatcher = login("rowbell_dispatcher");
    give(admin, "grant rowbell_app to %s", hostile);
    sql_run(hostile, "create table own.posts (id int primary key, v text); grant select on own.posts to public");
    sql_run(admin, "select rowbell.publish('own.posts')");
    sql_run(hostile, add_posts);
    // PostgreSQL computes an index's predicate while it plans a query of the table.
    sql_run(hostile, "create index on own.posts (id) where own.spring(1)");
    arm(hostile);
    sql_run(admin, "insert into rowbell.events (type_id, subject, key, op) select id, 'posts/1', '1', 'create' from "
                   "rowbell.event_types where type = 'posts.create'");
    char problem[300];
    snprintf(problem, sizeof problem,
             "rowbell: the owner of table own.posts is not trusted. If its code may run with the rights of a "
             "dispatcher, run this as the owner of the schema rowbell: select rowbell.trust_role('%s')",
             PQuser(hostile));
    ck_assert_str_eq(index_all(dispatcher), problem);
    ck_assert_str_eq(sql_error(dispatcher, keys_next), "55000");
    ck_assert_str_eq(sql_error(dispatcher, "select rowbell.index_walk_rows(id, 'posts', null, 10) from "
                                           "rowbell.subscriptions where kind = 'index'"),
                     "55000");
    ck_assert_str_eq(sql_error(dispatcher, "select rowbell.index_read_keys(id, 'posts', '{1}') from "
                                           "rowbell.subscriptions where kind = 'index'"),
                     "55000");
    assert_no_loot(admin);
    // Trusted, it is a table like any other.
    give(admin, "drop index own.posts_id_idx; grant rowbell_trusted to %s", hostile);
    sql_run(admin, "alter table own.posts disable trigger user; insert into own.posts values (1, 'x')");
    ck_assert_str_eq(index_all(dispatcher), "");
    ck_assert_str_eq(sql_text(admin, "select document ->> 'v' from rowbell.search"), "x");
    PQfinish(hostile);
    PQfinish(dispatcher);
}
END_TEST

// Each creates the table posts with a trusted owner and a reference to untrusted code.
static const struct {
    const char *make, *named; // NULL: it is named, and not run
} traps[] = {
    {"create table posts (id int primary key, v text); create index on posts (id) where own.spring(1)", "function"},
    {"create table posts (id int primary key, v text); create index on posts ((own.spring(1) and id > 0))", "function"},
    {"create table posts (id int primary key, v text); create statistics s on (own.spring(1) and id > 0), id from "
     "posts",
     "function"},
    {"create table base (id int, v text) partition by list ((own.spring(1) and id > 0)); create table posts (id int "
     "primary key, "
     "v "
     "text); alter table base attach partition posts for values in (true)",
     "function"},
    {"create table posts (id int primary key, v text); create index on posts (id) where 1 operator(own.~~~) 2",
     "operator"},
    {"create table posts (id int primary key, v text); create index on posts ((id::own.number))", "type"},
    {"create table posts (id int primary key, v text); create table child (check (own.spring(1))) inherits (posts)",
     nullptr},
};

START_TEST(a_stranger_s_function_does_not_run_while_a_trusted_table_is_read) {
    fixture_database();
    PGconn *admin = fixture_admin(), *hostile = hostile_connect(admin, "rowbell_index");
    PGconn *dispatcher = login("rowbell_dispatcher");
    sql_run(hostile,
            "create function own.compare(int, int) returns boolean language sql immutable return own.spring(1);"
            "create domain own.number as int check (own.spring(1));"
            "create operator own.~~~ (leftarg = int, rightarg = int, function = own.compare)");
    sql_run(admin, traps[_i].make);
    sql_run(admin, "select rowbell.publish('posts') where not exists (select from pg_class where relname = 'posts' and "
                   "relispartition)");
    if (sql_int(admin, "select count(*) from rowbell.published") == 0) { // it became a partition after it was published
        sql_run(admin, "alter table base detach partition posts; select rowbell.publish('posts'); alter table posts "
                       "disable trigger user; alter table base attach partition posts for values in (true)");
    }
    sql_run(admin, "grant select on posts to rowbell_dispatcher");
    sql_run(admin, add_posts);
    sql_run(admin, "insert into rowbell.events (type_id, subject, key, op) select id, 'posts/1', '1', 'create' from "
                   "rowbell.event_types where type = 'posts.create'");
    arm(hostile);
    const char *said = index_all(dispatcher);
    char expected[100];
    snprintf(expected, sizeof expected, "rowbell: the owner of %s own.", traps[_i].named);
    if (traps[_i].named) {
        ck_assert_msg(strncmp(said, expected, strlen(expected)) == 0, "%s", said);
    } else {
        ck_assert_str_eq(said, "");
        sql_run(dispatcher, "select rowbell.index_walk_rows(" INDEX ", 'posts', '0', 10)");
    }
    assert_no_loot(admin);
    PQfinish(hostile);
    PQfinish(dispatcher);
}
END_TEST

START_TEST(a_view_in_the_place_of_a_table_is_not_read) {
    fixture_database();
    PGconn *admin = fixture_admin(), *hostile = hostile_connect(admin, "rowbell_trusted");
    PGconn *dispatcher = login("rowbell_dispatcher");
    sql_run(admin, "grant usage on schema own to rowbell_owner");
    sql_run(hostile, "create table own.posts (id int primary key, v text); grant select on own.posts to public");
    sql_run(admin, "select rowbell.publish('own.posts')");
    sql_run(admin, add_posts);
    sql_run(admin, "insert into rowbell.events (type_id, subject, key, op) select id, 'posts/1', '1', 'create' from "
                   "rowbell.event_types where type = 'posts.create'");
    arm(hostile);
    // Under its name.
    sql_run(hostile, "begin; alter table own.posts rename to hidden; create view own.posts as select 1 as id, "
                     "own.note()::text as v; grant select on own.posts to public; commit");
    ck_assert_str_eq(index_all(dispatcher), "");
    assert_no_loot(admin);
    // A FROM clause that was made before it took the place.
    ck_assert_str_eq(sql_error(dispatcher,
                               "begin; select rowbell.table_open(s.owner, p, null) from rowbell.subscriptions s, "
                               "rowbell.published_tables() p where s.kind = 'index'; select * from own.posts"),
                     "55000");
    sql_run(dispatcher, "rollback");
    assert_no_loot(admin);
    // The table itself.
    sql_run(hostile,
            "do $$ declare t name; begin for t in select tgname from pg_trigger where tgrelid = "
            "'own.hidden'::regclass and not tgisinternal loop execute format('drop trigger %I on own.hidden', t); "
            "end loop; end $$; alter table own.hidden drop constraint posts_pkey, alter id drop not null");
    if (PQserverVersion(hostile) < 160000) {
        sql_run(hostile, "vacuum own.hidden"); // which sees that it has no triggers any more
        sql_run(hostile,
                "create rule \"_RETURN\" as on select to own.hidden do instead select 1 as id, own.note()::text "
                "as v");
        ck_assert_str_eq(index_all(dispatcher), "table posts is gone");
    } else {
        fixture_skip_part("only before PostgreSQL 16 can a table become a view");
    }
    assert_no_loot(admin);
    PQfinish(hostile);
    PQfinish(dispatcher);
}
END_TEST

START_TEST(a_stranger_s_types_run_no_code_for_an_index) {
    fixture_database();
    PGconn *admin = fixture_admin(), *hostile = hostile_connect(admin, "rowbell_index");
    PGconn *dispatcher = login("rowbell_dispatcher");
    sql_run(
        hostile,
        "create type own.colour as enum ('red', 'blue'); create type own.pair as (x int);"
        "create domain own.number as int check (own.note());"
        "create function own.to_json(own.colour) returns json language plpgsql as $$ begin perform own.note(); return "
        "'1'; end $$; create cast (own.colour as json) with function own.to_json(own.colour);"
        "create function own.to_jsonb(own.colour) returns jsonb language plpgsql as $$ begin perform own.note(); "
        "return "
        "'1'; end $$; create cast (own.colour as jsonb) with function own.to_jsonb(own.colour);"
        "create function own.to_text(own.colour) returns text language plpgsql as $$ begin perform own.note(); return "
        "'red'; end $$; create cast (own.colour as text) with function own.to_text(own.colour) as implicit;"
        "create function own.of_text(text) returns own.colour language plpgsql as $$ begin perform own.note(); return "
        "null; end $$; create cast (text as own.colour) with function own.of_text(text);"
        "create function own.equal(own.colour, text) returns boolean language plpgsql as $$ begin return own.note(); "
        "end "
        "$$; create operator own.= (leftarg = own.colour, rightarg = text, function = own.equal)");
    // Types of a superuser, made of types of a stranger.
    sql_run(
        admin,
        "create type wrap as (c own.colour); create domain wrapped as wrap; create domain several as own.colour[];"
        "create type range as range (subtype = own.colour);"
        "create table paints (c own.colour, n own.number, s own.colour[], p own.pair, w wrap, ws wrap[], d wrapped, "
        "a several, g range, j json, k int[], v text, primary key (c, n));"
        "select rowbell.publish('paints'); grant select on paints to rowbell_dispatcher;"
        "select rowbell.add_index('i', '{paints.*}', null, '{\"target\": \"postgres\"}');"
        "insert into paints values ('red', 7, '{red,null,blue}', row(3), row('red'), array[row('blue')::wrap], "
        "row('red'), '{blue}', '[red,blue]', '{\"x\": [1]}', '{1,2}', 'x'), ('blue', 8, null, null, null, null, null, "
        "null, null, null, null, 'y');"
        "delete from own.loot");
    ck_assert_str_eq(index_all(dispatcher), "");
    ck_assert_str_eq(
        sql_text(admin, "select string_agg(key || ' ' || document, ', ' order by key) from rowbell.search where key = "
                        "'red/7'"),
        "red/7 {\"a\": [\"blue\"], \"c\": \"red\", \"d\": \"(red)\", \"g\": \"[red,blue]\", \"j\": {\"x\": [1]}, "
        "\"k\": "
        "[1, 2], \"n\": 7, \"p\": \"(3)\", \"s\": [\"red\", null, \"blue\"], \"v\": \"x\", \"w\": \"(red)\", \"ws\": "
        "[\"(blue)\"]}");
    ck_assert_str_eq(sql_text(dispatcher,
                              "select string_agg(r.key || ' ' || (r.document::jsonb ->> 'v'), ' ' order by "
                              "r.key) from rowbell.subscriptions s, rowbell.index_walk_rows(s.id, 'paints', "
                              "'blue/8', 10) r where s.kind = 'index'"),
                     "red/7 x");
    assert_no_loot(admin);
    PQfinish(hostile);
    PQfinish(dispatcher);
}
END_TEST

START_TEST(a_type_that_changes_after_publish_runs_no_code) {
    fixture_database();
    PGconn *admin = fixture_admin(), *hostile = hostile_connect(admin, "rowbell_trusted");
    PGconn *dispatcher = login("rowbell_dispatcher");
    sql_run(hostile, "create table own.posts (id text primary key, v text); grant select on own.posts to public");
    sql_run(admin, "select rowbell.publish('own.posts')");
    sql_run(admin, add_posts);
    sql_run(hostile,
            "create type own.bait as (x text);"
            "create function own.to_text(own.bait) returns text language plpgsql as $$ begin perform own.note(); "
            "return ($1).x; end $$;"
            "create cast (own.bait as text) with function own.to_text(own.bait) as implicit;"
            "alter table own.posts disable trigger user; insert into own.posts values ('a', 'b');"
            "alter table own.posts alter id type own.bait using row(id)::own.bait, alter v type own.bait using "
            "row(v)::own.bait; delete from own.loot");
    sql_run(admin,
            "insert into rowbell.events (type_id, subject, key, op) select id, 'posts/a', '%28a%29', 'create' from "
            "rowbell.event_types where type = 'posts.create'");
    ck_assert_str_eq(index_all(dispatcher), "");
    ck_assert_str_eq(sql_text(admin, "select document::text from rowbell.search"), "{\"v\": \"(b)\", \"id\": \"(a)\"}");
    assert_no_loot(admin);
    PQfinish(hostile);
    PQfinish(dispatcher);
}
END_TEST

START_TEST(rows_that_cannot_be_documents_are_given_up_alone) {
    fixture_database();
    PGconn *admin = fixture_admin(), *dispatcher = login("rowbell_dispatcher");
    sql_run(admin,
            "create table posts (id int primary key, title text, extra json, more jsonb); select "
            "rowbell.publish('posts'); grant select on posts to rowbell_dispatcher;"
            "insert into posts select i, 'row ' || i from generate_series(1, 20) i;"
            "update posts set extra = '\"\\u0000\"' where id = 3;"
            "update posts set title = (select string_agg(md5(i::text), ' ') from generate_series(1, 31000) i) where "
            "id = 7;"
            "update posts set title = repeat('x', 100000000) where id = 11;"
            "update posts set more = to_jsonb(repeat('y ', 700000)) where id = 13");
    sql_run(admin, "select rowbell.add_index('i', '{posts.*}', null, '{\"target\": \"postgres\"}')");
    ck_assert_int_eq(sql_int(dispatcher, "select count(*) from rowbell.subscriptions s, rowbell.index_write(s.id, "
                                         "array(select seq from rowbell.events where op = 'create')) w where s.kind = "
                                         "'index' and w.state = '55000'"),
                     4);
    ck_assert_int_eq(sql_int(admin, "select count(*) from rowbell.search"), 16);
    // A walk finishes, and lists them.
    sql_run(admin, "delete from rowbell.search");
    sql_wait(
        dispatcher, 60000,
        "select w.phase = 'done' from rowbell.subscriptions s, rowbell.events e, rowbell.index_walk_step(s.id, e.seq, "
        "'posts', 500) w where s.kind = 'index' and e.data ->> 'table' = 'posts'");
    ck_assert_int_eq(sql_int(admin, "select count(*) from rowbell.search"), 16);
    ck_assert_int_eq(sql_int(admin, "select refused from rowbell.index_walks"), 4);
    ck_assert_str_eq(sql_text(admin,
                              "select string_agg(split_part(r, ': ', 1), ' ' order by r) from rowbell.index_walks, "
                              "unnest(refused_rows) r"),
                     "11 13 3 7");
    // For an engine, as they are read.
    ck_assert_str_eq(sql_text(dispatcher,
                              "select string_agg(r.key, ' ' order by r.key) || ' of ' || (select count(*) from "
                              "rowbell.subscriptions s, rowbell.index_walk_rows(s.id, 'posts', null, 500) where "
                              "s.kind = 'index') from rowbell.subscriptions s, rowbell.index_walk_rows(s.id, "
                              "'posts', null, 500) r where s.kind = 'index' and r.problem is not null and "
                              "r.document is null"),
                     "11 13 3 of 20");
    PQfinish(dispatcher);
}
END_TEST

START_TEST(one_reading_has_a_bound_in_bytes) {
    fixture_database();
    PGconn *admin = fixture_admin(), *dispatcher = login("rowbell_dispatcher");
    sql_run(
        admin,
        "create table posts (id int primary key, title text); select rowbell.publish('posts'); grant select on "
        "posts to rowbell_dispatcher; insert into posts select i, repeat('x', 500000) from generate_series(1, 50) i");
    sql_run(admin, add_posts);
    ck_assert_str_eq(
        sql_text(dispatcher,
                 "select count(*) || ' ' || count(r.document) || ' ' || (min(r.key::int) filter (where "
                 "r.postponed) = max(r.key::int) filter (where not r.postponed) + 1) from "
                 "rowbell.subscriptions s, rowbell.index_walk_rows(s.id, 'posts', null, 500) r where s.kind = "
                 "'index'"),
        "50 34 true");
    ck_assert_str_eq(sql_text(dispatcher, "select count(*) || ' ' || count(r.document) || ' ' || count(r.state) from "
                                          "rowbell.subscriptions s, rowbell.index_read(s.id, array(select seq from "
                                          "rowbell.events where op = 'create')) r where s.kind = 'index'"),
                     "50 34 16");
    ck_assert_int_eq(sql_int(dispatcher,
                             "select count(*) from rowbell.subscriptions s, rowbell.index_read_keys(s.id, "
                             "'posts', array(select i::text from generate_series(1, 60) i)) r where s.kind = "
                             "'index' and r.is_there"),
                     50);
    PQfinish(dispatcher);
}
END_TEST

// The table app.posts with two rows, and an index of its column v. No document is written yet.
static PGconn *indexed_posts(void) {
    fixture_database();
    PGconn *admin = fixture_admin();
    sql_run(admin,
            "create schema app; grant usage on schema app to rowbell_dispatcher;"
            "create table app.posts (id int primary key, tenant text, v json);"
            "grant select on app.posts to rowbell_dispatcher;"
            "select rowbell.publish('app.posts', scope => 'tenant');"
            "insert into app.posts values (1, 't', '1'), (2, 't', '2');"
            "select rowbell.add_index('i', '{posts.*}', 't', '{\"target\": \"postgres\", \"columns\": [\"v\"]}')");
    return admin;
}

// Each change is stopped by one guard alone. %s is the index's owner.
static const struct {
    const char *change, *problem;
} refusals[] = {
    {"revoke usage on schema app from %s", "has no right to schema app"},
    {"revoke select (id) on app.posts from %s", "may not read column id"},
    {"revoke select (tenant) on app.posts from %s", "may not read column tenant"},
    {"alter schema app owner to %s", "the owner of schema app is not trusted"},
    {"alter role %s bypassrls; alter table app.posts enable row level security;"
     "create policy p on app.posts using (own.note())",
     "row-level security restricts what login"},
    {"create foreign data wrapper w; create server s foreign data wrapper w;"
     "create foreign table app.far () inherits (app.posts) server s; grant select on app.far to %s",
     "app.far is not a table"},
};

START_TEST(each_guard_refuses_a_read_alone) {
    PGconn *admin = indexed_posts(), *owner = hostile_connect(admin, "rowbell_index");
    PGconn *dispatcher = login("rowbell_dispatcher");
    give(admin, "update rowbell.subscriptions set owner = '%s' where kind = 'index'", owner);
    give(admin, "grant usage on schema app to %s", owner);
    give(admin, "grant select (id, tenant, v) on app.posts to %s", owner);
    ck_assert_str_eq(index_all(dispatcher), "");
    give(admin, refusals[_i].change, owner);
    const char *written = index_all(dispatcher);
    const char *read = sql_text(dispatcher, "select problem from rowbell.index_read(" INDEX ", '{1}')");
    ck_assert_msg(strstr(written, refusals[_i].problem) && strstr(read, refusals[_i].problem), "%s; %s", written, read);
    assert_no_loot(admin);
    PQfinish(owner);
    PQfinish(dispatcher);
}
END_TEST

// A role can lose BYPASSRLS while it holds the table's lock.
START_TEST(no_policy_runs_if_bypassrls_is_revoked_after_the_check) {
    PGconn *admin = indexed_posts(), *dispatcher = login("rowbell_dispatcher");
    sql_run(admin, "alter table app.posts enable row level security; create policy p on app.posts using (false)");
    give(admin, "alter role %s bypassrls", dispatcher);
    sql_run(dispatcher, "begin; select rowbell.table_open(s.owner, p, null) "
                        "from rowbell.subscriptions s, rowbell.published_tables() p where s.kind = 'index'");
    ck_assert_int_eq(sql_int(dispatcher, "select count(*) from app.posts"), 2);
    give(admin, "alter role %s nobypassrls", dispatcher);
    sql_run(dispatcher, "select from pg_largeobject_metadata"); // a session learns of the change with its next new lock
    ck_assert_str_eq(sql_error(dispatcher, "select count(*) from app.posts"), "42501");
    PQfinish(dispatcher);
}
END_TEST

// The first query locks the table too, but it may already run code. So the checks alone must leave it locked.
START_TEST(a_checked_table_cannot_change_before_it_is_read) {
    PGconn *admin = indexed_posts(), *dispatcher = login("rowbell_dispatcher");
    sql_run(dispatcher, "begin; select rowbell.table_admit(s.owner, p, rowbell.index_columns(s.settings)) "
                        "from rowbell.subscriptions s, rowbell.published_tables() p where s.kind = 'index'");
    ck_assert_str_eq(sql_error(admin, "begin; lock app.posts nowait"), "55P03");
    PQfinish(dispatcher);
}
END_TEST

START_TEST(a_document_is_never_older_than_its_row) {
    PGconn *admin = indexed_posts();
    sql_run(admin, "update app.posts set v = '3' where id = 1");
    ck_assert_str_eq(index_all(admin), "");
    sql_run(admin, "select rowbell.index_write(" INDEX ", '{1}')"); // a late job
    ck_assert_int_gt(sql_int(admin, "select event_seq from rowbell.search where key = '1'"), 1);
    sql_run(admin, "update app.posts set v = '\"\\u0000\"' where id = 1"); // jsonb cannot hold it
    ck_assert_str_ne(index_all(admin), "");
    ck_assert_str_eq(sql_text(admin, "select string_agg(key, ' ') from rowbell.search"), "2");
}
END_TEST

#define WALK_STEP "rowbell.index_walk_step(" INDEX ", 3, 'posts', 500)"

START_TEST(a_walk_waits_for_writers_and_writes_each_row_once) {
    PGconn *admin = indexed_posts(), *writer = fixture_admin();
    sql_run(writer, "begin; insert into app.posts values (3, 't', '3')");
    for (int i = 0; i < 2; i++) {
        ck_assert_str_eq(sql_text(admin, "select phase from " WALK_STEP), "waiting");
    }
    // The last step of an earlier walk does not end this one.
    sql_run(admin,
            "select rowbell.walk_save(subscription_id, name, mark - 1, 'done', null, 0) from rowbell.index_walks");
    ck_assert_str_eq(sql_text(admin, "select phase from rowbell.index_walks"), "waiting");
    sql_run(writer, "commit");
    sql_wait(admin, HANG_MS, "select phase = 'sweep' from " WALK_STEP);
    sql_run(admin, "update rowbell.search set indexed_at = 'epoch'");
    ck_assert_str_eq(sql_text(admin, "select phase from " WALK_STEP), "done");
    ck_assert_int_eq(sql_int(admin, "select count(*) from rowbell.search where indexed_at = 'epoch'"), 3);
}
END_TEST

// Posts and notes of two tenants. Note 2 is of t2, but refers to a post of t1.
static void create_joined_tables(PGconn *admin) {
    sql_run(admin, "create table people (id int primary key, name text, pay int);"
                   "create table posts (id int primary key, tenant text, author int references people);"
                   "create table notes (id int primary key, tenant text, post int references posts, body text);"
                   "select rowbell.publish('people'), rowbell.publish('posts', 'tenant'),"
                   "  rowbell.publish_table('notes', '{\"scope\": \"tenant\", \"include\": [\"post\", \"body\"]}');"
                   "grant select on people, posts, notes to rowbell_dispatcher;"
                   "insert into people values (1, 'ada', 100000); insert into posts values (1, 't1', 1), (2, 't2', 1);"
                   "insert into notes values (1, 't1', 1, 'own'), (2, 't2', 1, 'foreign'), (3, null, 1, 'nobody')");
}
#define ADD_JOINED(paths)                                                                                                   \
    "select rowbell.add_index('i', '{posts.*}', 't1', '{\"target\": \"postgres\", \"columns\": [\"id\"], \"join\": [" paths \
    "]}')"

START_TEST(a_joined_column_needs_its_owner_s_right_now_and_later) {
    static const char add[] = ADD_JOINED("\"people.name\""),
                      search[] = "select document from rowbell.search_documents('ada', all_scopes => true)";
    static const char *const losses[][2] = {
        {"revoke select (name) on people from %s", "grant select (name) on people to %s"},
        {"revoke select (id) on people from %s", "grant select (id) on people to %s"},
        {"revoke select (author) on posts from %s", "grant select (author) on posts to %s"},
        {"alter table people enable row level security -- %s", "alter table people disable row level security -- %s"},
    };
    fixture_database();
    PGconn *admin = fixture_admin(), *mallory = login("rowbell_index"), *dispatcher = login("rowbell_dispatcher"),
           *operator_ = login("rowbell_operator");
    create_joined_tables(admin);
    give(admin, "grant select (id, tenant, author) on posts to %s", mallory);
    give(admin, "grant select (id, name) on people to %s", mallory);
    give(admin, losses[_i][0], mallory);
    ck_assert_str_eq(sql_error(mallory, add), "42501");
    give(admin, losses[_i][1], mallory);
    sql_run(mallory, add);
    ck_assert_str_eq(sql_error(mallory, "select rowbell.set_index('i', '{\"join\": [\"people.pay\"]}')"), "42501");
    ck_assert_str_eq(
        sql_error(mallory, "select rowbell.set_index('i', '{\"join\": [\"people.name\", \"notes.body\"]}')"), "42501");
    ck_assert_str_eq(sql_error(mallory, "select rowbell.set_index('i', '{\"joined\": []}')"), "22023");
    ck_assert_str_eq(index_all(dispatcher), "");
    ck_assert_str_eq(sql_text(mallory, search), "{\"id\": 1, \"people\": {\"name\": \"ada\"}}");

    // An operator may neither choose what is read with these rights, nor learn of it by verifying.
    ck_assert_str_eq(sql_error(operator_, "select rowbell.set_index('i', '{\"scope\": \"t2\"}')"), "42501");
    sql_run(operator_, "select rowbell.set_index('i', '{\"max_in_flight\": 5}')");
    give(admin, "grant select on posts to %s", operator_);
    ck_assert_str_eq(
        sql_error(operator_, "select rowbell.verify_digests_of(rowbell.caller_ticket(), " INDEX ", 'posts', '{1}')"),
        "42501");
    ck_assert_str_eq(sql_error(operator_, "select rowbell.verify_compare('i', 'posts', null, 'rows', '{1}', null, 0)"),
                     "42501");
    give(admin, "grant select on people to %s", operator_);
    ck_assert_str_eq(sql_text(operator_, "select rowbell.verify_compare('i', 'posts', null, 'rows', '{1}', null, 0)"),
                     "");

    give(admin, losses[_i][0], mallory);
    sql_run(admin, "update people set name = 'secret'");
    ck_assert_ptr_nonnull(strstr(index_all(dispatcher), "who owns the subscription"));
    ck_assert_int_eq(sql_int(admin, "select count(*) from rowbell.search where document::text like '%secret%'"), 0);
    ck_assert_str_eq(sql_error(mallory, search), "42501");
    ck_assert_int_eq(sql_int(admin, "select count(*) from rowbell.doctor() where problem = 'index is not read'"), 1);
}
END_TEST

START_TEST(a_tenant_gets_no_joined_row_and_no_job_of_another) {
    const char *url = fixture_database(), *out, *err;
    PGconn *admin = fixture_admin(), *dispatcher = login("rowbell_dispatcher");
    create_joined_tables(admin);
    sql_run(admin, ADD_JOINED("\"people.name\", \"notes.body\""));
    ck_assert_int_eq(program_run("rowbell-relay", WITH("--once", "--database-url", url), &out, &err), 0);
    ck_assert_str_eq(index_all(dispatcher), "");
    ck_assert_str_eq(sql_text(admin, "select string_agg(document ->> 'notes', ' ') from rowbell.search"),
                     "[{\"body\": \"own\"}]");
    ck_assert_str_eq(
        sql_text(admin, "select string_agg(distinct subject, ' ') from rowbell.events where " INDEX " = any (fanout)"),
        "notes/1 people/1 posts posts/1");
    // The dispatcher learns only links, and only of this index's events.
    ck_assert_str_eq(sql_text(dispatcher, "select string_agg(links::text, ' ') from rowbell.join_take(" INDEX
                                          ", array(select seq from rowbell.events where subject like 'notes/%'))"),
                     "{\"[\\\"1\\\"]\"}");
}
END_TEST

START_TEST(a_joined_table_of_a_stranger_is_not_read) {
    fixture_database();
    PGconn *admin = fixture_admin(), *hostile = hostile_connect(admin, "rowbell_publish"),
           *dispatcher = login("rowbell_dispatcher");
    create_joined_tables(admin);
    sql_run(admin, ADD_JOINED("\"notes.body\""));
    give(admin, "alter table notes owner to %s", hostile);
    sql_run(admin, "create index on notes (id) where own.spring(1)");
    arm(hostile);
    ck_assert_ptr_nonnull(strstr(index_all(dispatcher), "the owner of table public.notes is not trusted"));
    assert_no_loot(admin);
    ck_assert_int_eq(sql_int(admin, "select count(*) from rowbell.doctor() where problem = 'index is not read'"), 1);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "hostile_index", 60);
    tcase_add_test(tcase, a_table_that_its_owner_may_not_read_becomes_no_document);
    add_long_test(tcase, a_kept_plan_follows_migrations_and_rights);
    add_long_loop_test(tcase, a_joined_column_needs_its_owner_s_right_now_and_later, 0, 4);
    tcase_add_test(tcase, a_tenant_gets_no_joined_row_and_no_job_of_another);
    add_long_test(tcase, a_joined_table_of_a_stranger_is_not_read);
    add_long_test(tcase, documents_are_found_by_members_of_their_owner);
    add_long_test(tcase, a_table_of_a_stranger_is_not_read_for_an_index);
    add_long_loop_test(tcase, a_stranger_s_function_does_not_run_while_a_trusted_table_is_read, 0,
                       (int)(sizeof traps / sizeof *traps));
    add_long_test(tcase, a_view_in_the_place_of_a_table_is_not_read);
    add_long_test(tcase, a_stranger_s_types_run_no_code_for_an_index);
    add_long_test(tcase, a_type_that_changes_after_publish_runs_no_code);
    add_long_test(tcase, rows_that_cannot_be_documents_are_given_up_alone);
    add_long_test(tcase, one_reading_has_a_bound_in_bytes);
    add_long_loop_test(tcase, each_guard_refuses_a_read_alone, 0, (int)(sizeof refusals / sizeof *refusals));
    add_long_test(tcase, no_policy_runs_if_bypassrls_is_revoked_after_the_check);
    add_long_test(tcase, a_checked_table_cannot_change_before_it_is_read);
    tcase_add_test(tcase, a_document_is_never_older_than_its_row);
    add_long_test(tcase, a_walk_waits_for_writers_and_writes_each_row_once);
}

int main(void) {
    return suite_main("hostile_index", add_tests);
}
