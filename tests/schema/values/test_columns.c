// The application's migrations rename, drop and replace columns, while no process runs and nobody publishes again.
#include "tests/schema/values/world.h"
#include "tests/support/support.h"
#include <stdlib.h>

#define STATUS_TOTAL "`include`: [`status`, `total`]"
#define PAID "`condition`: `$.new.status == \\`paid\\``"
#define FINDINGS "select string_agg(problem || ': ' || detail, '; ') from rowbell.doctor() where subject ~ '%s'"

static void look(void) {
    sql_run(admin, "select rowbell.published_follow()");
}

// The events since the last call.
static const char *events(void) {
    return sql_text(admin, "with taken as (delete from rowbell.events returning *) "
                           "select string_agg(concat_ws(' ', op, replace(scope, chr(31), 'nobody'), key), ', ' "
                           "                  order by seq) from taken");
}

// Goes on in a copy of the database.
static void dump_and_restore(void) {
    const char *dump = text("pg_dump '%s'", support_database_url());
    const char *url = fixture_empty_database();
    // NOLINTNEXTLINE(cert-env33-c): a pipe of two programs
    ck_assert_int_eq(system(text("%s | psql -Xq -v ON_ERROR_STOP=1 -o /dev/null '%s'", dump, url)), 0);
    admin = fixture_connect();
    const char *user = PQuser(one);
    one = fixture_connect();
    sql_run(one, text("set role %s", user));
}

START_TEST(a_renamed_column_keeps_its_name_for_subscribers_and_a_dropped_one_is_omitted) {
    orders(STATUS_TOTAL);
    worker("w", "a", STATUS_TOTAL ", " PAID);
    sql_run(admin, "insert into orders values (1, 'a', 'paid', 1); alter table orders rename status to state;"
                   "alter table orders rename id to number; alter table orders rename tenant to org;"
                   "insert into orders values (2, 'a', 'paid', 2), (3, 'a', 'open', 3), (4, 'b', 'paid', 4)");
    EXPECT(admin, "column was renamed: id is now number; status is now state; tenant is now org", FINDINGS, "orders");
    look();
    sql_run(admin, "alter table orders drop total; update orders set state = 'paid' where number = 3");
    JOBS("w", "{op: create, key: 1, new: {total: 1, status: paid}}\n"
              "{op: create, key: 2, new: {total: 2, status: paid}}\n"
              "{op: update, key: 3, new: {status: paid}, old: {status: open}, changed: [status], omitted: [total]}");
    sql_run(admin, sql_text(admin, "select remedy from rowbell.doctor() where problem = 'column is not captured'"));
    EXPECT(admin, "[\"status=state\"]",
           "select rowbell.published_options(p) -> 'include' from rowbell.published_tables() p");

    // The table's owner and the subscription's owner each take the new name when they like.
    worker("early", "a", "`include`: [`state`]");
    sql_run(admin, text("insert into orders values (5, 'a', 'paid'); select rowbell.set_published('orders', %s);"
                        "insert into orders values (6, 'a', 'paid')",
                        json("`include`: [`state`]")));
    JOBS("early", "{op: create, key: 5, new: {state: paid}}\n{op: create, key: 6, new: {state: paid}}");
    JOBS("w", "{op: create, key: 5, new: {status: paid}, omitted: [total]}\n"
              "{op: create, key: 6, new: {status: paid}, omitted: [total]}");
}

START_TEST(a_column_that_takes_a_name_wins_unless_include_gave_it) {
    static const char *const between[] = {"select", "select rowbell.published_follow()",
                                          "select rowbell.set_published('orders', '{}')"};
    orders("`include`: [`status`, `text=note`]");
    worker("w", "a", "`include`: [`status`, `text`]");
    sql_run(admin, text("alter table orders rename status to raw; %s", between[_i]));
    sql_run(admin, "alter table orders add status text, add text text;"
                   "insert into orders values (1, 'a', 'raw', 0, 'note', 'masked', 'other')");
    look();
    JOBS("w", "{op: create, key: 1, new: {text: note, status: masked}}\n"
              "{op: update, key: , new: {}, old: {}, omitted: [status, text]}");
}

START_TEST(a_writer_with_an_older_snapshot_follows_columns) {
    orders("");
    sql_run(admin, text("create table parts (id int primary key, tenant text, n int) partition by range (id);"
                        "create table part (n int, tenant text, id int not null);"
                        "alter table parts attach partition part default; select rowbell.publish_table('parts', %s)",
                        json("`scope`: `tenant`, `include`: [`n`]")));
    PGconn *writer = fixture_connect();
    const char *write = "insert into parts values (1, 'a'); delete from part";
    sql_run(writer, write);
    static const char *const changes[] = {
        "alter table parts rename tenant to org",
        "alter table parts rename org to team; select rowbell.set_published('parts', '{}')",
        "alter table parts rename id to number; alter table parts drop n"};
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        sql_run(writer, text("begin isolation level %s; select", _i ? "serializable" : "repeatable read"));
        sql_run(admin, changes[i]);
        events();
        sql_run(writer, text("%s; commit", write));
        ck_assert_str_eq(events(), "create a 1, delete a 1");
    }
}

// After a few runs, a statement keeps its plan, and with it the result of the check.
START_TEST(an_open_connection_writes_after_each_change_of_a_column) {
    static const char *const changes[] = {"rename n to m", "drop n", "alter n type text", "rename id to number",
                                          "rename tenant to org"};
    orders("");
    sql_run(admin, text("create table parts (id int primary key, tenant text, free int, n int) partition by range (id);"
                        "create table part partition of parts default; select rowbell.publish_table('parts', %s)",
                        json(_i % 2 ? "`scope`: `tenant`" : "`scope`: `tenant`, `include`: [`n`]")));
    const char *write =
        text("insert into %1$s values (1, 'a'); update %1$s set free = 1; delete from %1$s", _i / 2 ? "part" : "parts");
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        for (int run = 0; run < 7; run++) {
            sql_run(admin, write);
        }
        events();
        sql_run(admin, text("begin; alter table parts %s; %s", changes[i], write));
        ck_assert_str_eq(events(), "create a 1, update a 1, delete a 1");
        sql_run(admin, "rollback");
    }
}

START_TEST(columns_are_checked_once_for_each_change_of_the_table) {
    static const char calls[] = "select coalesce(pg_stat_get_xact_function_calls('rowbell.%s'::regproc), 0)";
    static const char inserts[] = "do $$ begin for i in 1 .. 20 loop"
                                  "  insert into orders select count(*) from orders; end loop; end $$";
    orders(STATUS_TOTAL);
    PGconn *writer = fixture_admin();
    // The lock keeps autovacuum away, and no other session changes the catalog of this database.
    sql_run(writer, text("begin; lock orders; set local track_functions = 'pl'; %s", inserts));
    sql_run(writer, text("savepoint s; alter table orders drop total; %1$s; rollback to s; %1$s", inserts));
    EXPECT(writer, "20", calls, "capture_adapt");
    sql_run(writer, text("alter table orders rename id to n; select rowbell.published_follow(); %s", inserts));
    EXPECT(writer, "20", calls, "capture_adapt");
    ck_assert_int_lt(sql_int(writer, text(calls, "capture_check_table")), 20);
    sql_run(writer, "rollback");
}

// A function that is not inlined would be planned for each statement.
START_TEST(a_usual_write_calls_no_function_to_render_its_row) {
    orders(_i ? "" : STATUS_TOTAL);
    PGconn *writer = fixture_admin();
    sql_run(writer, "begin; set local track_functions = 'all'; insert into orders (id, tenant) values (1, 'a');"
                    "update orders set total = 1; delete from orders");
    EXPECT(
        writer, "capture_expected",
        "select string_agg(funcname, ' ') from pg_stat_xact_user_functions"
        " where funcname ~ '^(column_(text|value)|plain_|same_|scope_of|text_of|value_of|capture_(expected|covers))'");
    sql_run(writer, "rollback");
}

START_TEST(a_lost_address_makes_collection_events_or_reaches_no_tenant) {
    static const char *const losses[][2] = {
        {"drop id", "create a, update a, delete a"},
        {"drop note", "create a, update a, delete a"},
        {"drop tenant", "create nobody 1, update nobody 1, delete nobody 1"},
    };
    orders(_i ? "`soft_delete`: `note`" : "`soft_delete`: `note`, " STATUS_TOTAL);
    sql_run(admin, "alter table orders alter id set default 1, alter tenant set default 'a'");
    for (size_t i = 0; i < sizeof losses / sizeof *losses; i++) {
        sql_run(admin, text("begin; alter table orders %s", losses[i][0]));
        for (int looks = 0; looks < 2; looks++) {
            sql_run(admin, "insert into orders default values; update orders set total = 1;"
                           "update orders set total = 1 where false; delete from orders");
            const char *got = events();
            ck_assert_str_eq(text("%s: %s", losses[i][0], got), text("%s: %s", losses[i][0], losses[i][1]));
            look();
            events();
        }
        sql_run(admin, "rollback");
    }
    sql_run(admin, "alter table orders drop tenant");
    look();
    sql_run(admin, "alter table orders add tenant text default 'b'; insert into orders default values");
    look();
    ck_assert_str_eq(events(), "create b 1, update *");

    sql_run(admin, "alter table orders drop id, add id text"); // so each key is NULL
    look();
    sql_run(admin,
            "insert into orders (id, tenant) values (null, 'c'), ('..', 'd'); delete from orders where id is null");
    EXPECT(admin, "create c, create d, delete b, delete c, update *",
           "select string_agg(op || ' ' || scope, ', ' order by op, scope) from rowbell.events where key is null");
}

START_TEST(a_number_from_before_a_restore_finds_no_column) {
    orders("`watch`: [`total`], `include`: [`total`]");
    worker("w", "a", "`include`: [`total`]");
    sql_run(admin, "alter table orders drop status; alter table orders rename total to amount");
    if (_i == 1) {
        look();
    }
    dump_and_restore(); // note has the number that total had
    if (_i == 2) {      // another cluster can give the same OIDs
        sql_run(admin, "update rowbell.published set cluster = 1, relation_oid = 'orders'::regclass,"
                       "  function_oid = 'rowbell.capture_1_insert'::regproc");
    }
    sql_run(admin, "insert into orders values (1, 'a', 5, 'secret'); update orders set amount = 6");
    JOBS("w", _i == 1 ? "{op: create, key: 1, new: {total: 5}}\n"
                        "{op: update, key: 1, new: {total: 6}, old: {total: 5}, changed: [total]}"
                      : "{op: create, key: 1, new: {}, omitted: [total]}\n"
                        "{op: update, key: 1, new: {}, old: {}, changed: [], omitted: [total]}");
}

#define SWAP                                                                                                           \
    "alter table orders rename note to x; alter table orders rename status to note;"                                   \
    "alter table orders rename x to status;"

static void read_only_status(const char *options) {
    orders("`include`: [`status`]");
    sql_run(admin, text("revoke select on orders from %1$s; grant select (status) on orders to %1$s", PQuser(one)));
    worker("w", "a", options);
}

START_TEST(rights_belong_to_the_column_that_a_value_came_from) {
    read_only_status(_i ? "`include`: [`status`], `coalesce`: true" : "`include`: [`status`]");
    sql_run(admin, "insert into orders values (1, 'a', 'open', 0, 'secret');" SWAP);
    JOBS("w", "{op: create, key: 1, new: {status: open}}");
    sql_run(admin, "update orders set total = 1;" SWAP "update orders set total = 2");
    JOBS("w", _i ? "{op: update, key: 1, new: {status: open}, old: {}, changed: [status], omitted: [status]}"
                 : "{op: update, key: 1, new: {}, old: {}, changed: [], omitted: [status]}\n"
                   "{op: update, key: 1, new: {status: open}, old: {status: open}, changed: []}");
}

START_TEST(a_restore_opens_no_value_of_a_column_that_lost_its_name) {
    static const char *const stories[] = {
        "%s",
        SWAP "select rowbell.published_follow(); %s;" SWAP,
        SWAP "select rowbell.published_follow(); %s;" SWAP "select rowbell.published_follow()",
        ("select rowbell.set_published('orders', '{\"include\": [\"status=note\"]}'); %s;"
         "select rowbell.set_published('orders', '{\"include\": [\"status\"]}')"),
    };
    read_only_status("`include`: [`status`], `condition`: `$.key == \\`1\\``");
    sql_run(admin, sql_text(admin, text("select format($f$%s$f$, $i$%s$i$)", stories[_i],
                                        "insert into orders values (1, 'a', 'open', 0, 'secret')")));
    dump_and_restore();
    JOBS("w", _i ? "{op: create, key: 1, new: {}, omitted: [status]}" : "{op: create, key: 1, new: {status: open}}");
}

START_TEST(a_condition_that_needs_a_row_skips_a_rewrite) {
    orders(STATUS_TOTAL);
    worker("paid", "a", PAID);
    worker("copy", "a", "`include`: [`total`], `condition`: `$.new.status == \\`open\\``");
    sql_run(admin, "alter table orders alter total type bigint, alter id type bigint, alter status set default 'x'");
    sql_run(admin, _i ? "select rowbell.publish_table('orders', '{\"include\": [\"status\", \"total\"]}')"
                      : "select rowbell.published_follow()");
    JOBS("paid", "");
    EXPECT(admin, "0", "select count(*) from rowbell.jobs_waiting");
    EXPECT(admin, "copy is out of date: in table orders, a migration gave other values to the column id, total",
           FINDINGS, "paid|copy");

    sql_run(one, "select rowbell.remove_subscription('copy')");
    sql_run(admin, "alter table orders rename status to state; alter table orders alter state type char(4)");
    look();
    JOBS("paid", "");
    EXPECT(admin, "0", "select count(*) from rowbell.jobs_waiting");
}

START_TEST(doctor_names_a_copy_that_misses_a_change_of_many_rows) {
    static const char *const stories[][2] = {
        {"set local rowbell.capture = 'collection'; insert into orders values (1, 'a', 'open')",
         "in table orders, a change was not captured by row"},
        {"alter table orders drop total, add amount int default 7;"
         "select rowbell.publish_table('orders', '{\"include\": [\"status\", \"total=amount\"]}')",
         "in table orders, a migration gave other values to the column amount"},
    };
    orders(STATUS_TOTAL);
    worker("copy", "a", "`include`: [`total`], `condition`: `$.new.status == \\`open\\``");
    sql_run(admin, stories[_i][0]);
    JOBS("copy", "");
    EXPECT(admin, stories[_i][1],
           "select max(detail) from rowbell.doctor() where remedy = 'rowbell backfill start copy'");
}

START_TEST(follow_ddl_lets_a_later_statement_give_a_name_to_another_column) {
    orders("`watch`: [`status`], `include`: [`status`]");
    worker("w", "b", "`include`: [`status`]");
    sql_run(fixture_admin(), "select rowbell.follow_ddl()");
    sql_run(admin, "insert into orders values (1, 'a', 'old', 2, 'b'); alter table orders add s text;"
                   "alter table orders add unique (total), alter total set not null");
    static const char *const swaps[][2] = {{"status", "s"}, {"tenant", "note"}, {"id", "total"}};
    for (size_t i = 0; i < sizeof swaps / sizeof *swaps; i++) {
        const char *name = swaps[i][0];
        sql_run(admin, _i ? text("alter table orders drop %s", name)
                          : text("alter table orders rename %s to old_%s", name, name));
        sql_run(admin, text("alter table orders rename %s to %s", swaps[i][1], name));
    }
    ck_assert_str_eq(events(), "create a 1, update *, update *, update *");
    sql_run(admin, "update orders set status = 'new'");
    JOBS("w", "{op: update, key: 2, new: {status: new}, old: {status: null}, changed: [status]}");
}

START_TEST(a_virtual_column_takes_no_name_over) {
    orders("`include`: [`status`]");
    if (PQserverVersion(admin) < 180000) {
        fixture_skip("needs PostgreSQL 18");
    }
    worker("w", "a", "`include`: [`status`]");
    sql_run(admin, "alter table orders rename status to state;"
                   "alter table orders add status text generated always as (state) virtual;"
                   "insert into orders values (1, 'a', 'open')");
    JOBS("w", "{op: create, key: 1, new: {status: open}}");
}

START_TEST(a_remedy_keeps_the_address_and_opens_no_condition) {
    orders("`include`: [`id=note`]");
    worker("w", "a", "`condition`: `!($.new.note == \\`draft\\`)`");
    static const char *const changes[] = {"rename id to number", "drop note"};
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        sql_run(admin, text("alter table orders %s", changes[i]));
        sql_run(admin, sql_text(admin, "select remedy from rowbell.doctor() where subject = 'public.orders'"));
    }
    sql_run(admin, "insert into orders values (1, 'a')");
    JOBS("w", "");
    EXPECT(admin, "orders/1", "select e.subject from rowbell.events e join rowbell.jobs_waiting on event_seq = seq");
}

START_TEST(a_migration_right_after_a_restore_opens_and_hides_nothing) {
    orders("`include`: [`note`], `watch`: [`id`, `total`], `soft_delete`: `status`");
    sql_run(admin, "insert into orders (id, tenant, note) values (1, 'a', 'secret')");
    worker("w", "a", "`include`: [`note`]");
    const char *user = PQuser(one);
    dump_and_restore();
    sql_run(admin, text("alter table orders drop note, add note text; revoke select on orders from %s;"
                        "grant select (note) on orders to %s",
                        user, user));
    JOBS("w", "{op: create, key: 1, new: {}, omitted: [note]}");
    sql_run(admin, "alter table orders rename total to amount; alter table orders rename status to gone");
    EXPECT_ERROR(admin, "42703", "select rowbell.set_published('orders', '{}')");
    sql_run(admin, text("select rowbell.set_published('orders', %s)", json("`soft_delete`: `gone`")));
    EXPECT(admin, "t", "select watch is null from rowbell.published");
}

START_TEST(a_layout_prints_any_names_as_jsonb_does) {
    orders("`include`: [`note`]");
    ck_assert_str_eq(
        sql_text(admin,
                 "select concat_ws(' ', l.names, l.missing, format(l.template, variadic '{1,2,3,4,5,6}'::int[]) "
                 "= jsonb_build_object('total', 1, 'b', 2, 'Z', 3, 'é', 4, '%s', 5)::text) from rowbell.values_layout("
                 "'{total,b,gone,Z,é,b,%s,hid}', '{total,b,Z,é,%s}', '{total,b,Z,é,%s,hid}', null) l"),
        "{%s,Z,b,gone,hid,total,é} {gone} t");
}

void value_column_tests(Suite *suite) {
    TCase *columns = suite_case(suite, "columns", 120);
    tcase_add_test(columns, a_renamed_column_keeps_its_name_for_subscribers_and_a_dropped_one_is_omitted);
    add_long_loop_test(columns, a_column_that_takes_a_name_wins_unless_include_gave_it, 0, 3);
    add_long_loop_test(columns, a_writer_with_an_older_snapshot_follows_columns, 0, 2);
    add_long_loop_test(columns, an_open_connection_writes_after_each_change_of_a_column, 0, 4);
    add_long_test(columns, columns_are_checked_once_for_each_change_of_the_table);
    add_long_loop_test(columns, a_usual_write_calls_no_function_to_render_its_row, 0, 2);
    add_long_loop_test(columns, a_lost_address_makes_collection_events_or_reaches_no_tenant, 0, 2);
    add_long_loop_test(columns, rights_belong_to_the_column_that_a_value_came_from, 0, 2);
    add_long_loop_test(columns, a_condition_that_needs_a_row_skips_a_rewrite, 0, 2);
    add_long_loop_test(columns, doctor_names_a_copy_that_misses_a_change_of_many_rows, 0, 2);
    add_long_loop_test(columns, follow_ddl_lets_a_later_statement_give_a_name_to_another_column, 0, 2);
    add_long_test(columns, a_layout_prints_any_names_as_jsonb_does);
    tcase_add_test(columns, a_virtual_column_takes_no_name_over);
    add_long_test(columns, a_remedy_keeps_the_address_and_opens_no_condition);

    TCase *restores = suite_case(suite, "restores", 180);
    if (!fixture_is_superuser()) {
        suite_skip_case(restores, "runs only as the superuser");
    }
    add_long_test(restores, a_migration_right_after_a_restore_opens_and_hides_nothing);
    add_long_loop_test(restores, a_number_from_before_a_restore_finds_no_column, 0, 3);
    add_long_loop_test(restores, a_restore_opens_no_value_of_a_column_that_lost_its_name, 0, 4);
}
