// A receiver that keeps the event with the highest version of each row has a copy of the table.
#include "tests/schema/values/world.h"

#define ALL "`include`: [`id`, `tenant`, `status`, `total`, `note`]"

static void mirror_begin(const char *options) {
    orders(ALL);
    one = admin;
    sql_run(admin, text("select rowbell.add_worker('w', '{orders.*}', null, %s || %s);"
                        "create temp table received (data jsonb)",
                        json(ALL), json(options)));
}

static void mirror_check(void) {
    fan_out();
    while (
        sql_int(
            admin,
            "with kept as (insert into received select data from rowbell.worker_fetch('w', 1000, '1 hour') returning 1) "
            "select count(*) from kept") > 0) {
    }
    EXPECT(
        admin, "0",
        "select count(*) from (select from received group by data -> 'key', data -> 'version' having count(*) > 1) same");
    EXPECT(
        admin, sql_text(admin, "select jsonb_agg(to_jsonb(o) order by id) from orders o"),
        "select jsonb_agg(data -> 'new' order by data #> '{new,id}') filter (where data ->> 'op' <> 'delete')"
        "  from (select distinct on (data -> 'key') data from received order by data -> 'key', data ->> 'version' collate \"C\" desc) last");
}

static void trigger(const char *when, const char *body) {
    sql_run(admin, text("create function react() returns trigger language plpgsql as $$ begin %s; return new; end $$;"
                        "create trigger react %s execute function react()",
                        body, when));
}

static const char *const modes[] = {"", "`coalesce`: true"};

START_TEST(an_after_trigger_that_changes_its_own_row_has_the_higher_version) {
    mirror_begin(modes[_i]);
    trigger("after insert or update on orders for each row",
            "update orders set total = total + 1 where id = new.id and total % 3 <> 0;"
            "delete from orders where id = new.id and status = 'void'");
    sql_run(admin, "insert into orders values (1, 'a', 'new', 1), (2, 'a', 'new', 1), (3, 'a', 'void', 0)");
    mirror_check();
    EXPECT(admin, "3 3", "select string_agg(total::text, ' ') from orders");
    sql_run(admin, "update orders set total = 4 where id = 1");
    mirror_check();
    sql_run(
        admin,
        "insert into orders values (1, 'b', 'new', 7), (4, 'a', 'new', 1) on conflict (id) do update set total = 7, tenant = 'b'");
    mirror_check();
    sql_run(admin, "update orders set status = 'void' where id = 2");
    mirror_check();
    EXPECT(admin, "", "select current_setting('rowbell.marks')");
}

START_TEST(a_before_trigger_that_replaces_the_row_has_the_lower_version) {
    mirror_begin(modes[_i]);
    trigger("before insert on orders for each row", "delete from orders where id = new.id");
    sql_run(admin, "insert into orders values (1, 'a', 'same'); insert into orders values (1, 'a', 'same')");
    mirror_check();
    sql_run(admin,
            "with gone as (delete from orders returning *) insert into orders select id, tenant, 'again' from gone");
    mirror_check();
}

START_TEST(a_statement_that_waited_for_the_row_has_the_higher_version) {
    mirror_begin("");
    sql_run(admin, "insert into orders values (1, 'a', 'new', 0), (2, 'a', 'new', 0)");
    // The slow statement begins first, and has made an event before it reaches the row.
    trigger(
        "before update on orders for each statement",
        "if current_setting('application_name') = 'slow' then insert into orders values (3); perform pg_advisory_xact_lock(7); end if");
    PGconn *slow = fixture_connect();
    sql_run(admin, "select pg_advisory_lock(7)");
    ck_assert(PQsendQuery(slow, "set application_name = 'slow'; update orders set total = total + 10"));
    sql_wait(admin, HANG_MS, text("select count(*) from pg_locks where pid = %d and not granted", PQbackendPID(slow)));
    sql_run(admin, "update orders set total = 1; update orders set total = 2");
    sql_run(admin, "select pg_advisory_unlock(7)");
    sql_wait(admin, HANG_MS, "select count(*) = 2 from orders where total = 12");
    mirror_check();
}

START_TEST(foreign_keys_and_shifted_keys_change_a_row_several_times_in_a_statement) {
    mirror_begin(modes[_i]);
    sql_run(
        admin,
        "create table names (name text primary key); insert into names values ('x'), ('y');"
        "alter table orders alter total type int, add foreign key (total) references orders on update cascade,"
        "  add foreign key (status) references names on delete set null, add foreign key (note) references names on delete set null;"
        "insert into orders values (3, 'a', 'x', 3, 'y'), (2, 'a', 'x', 3, 'x'), (1, 'a', 'y', 2, null)");
    sql_run(admin, "delete from names");
    mirror_check();
    sql_run(admin, "update orders set id = id + 100");
    mirror_check();
    sql_run(admin, "alter table orders drop constraint orders_total_fkey; delete from orders;"
                   "insert into orders (id, total) values (3, 3), (2, 2), (1, 1); update orders set id = id + 1");
    mirror_check();
}

#define ON(event, body)                                                                                                \
    "create or replace function react() returns trigger language plpgsql as $$ begin " body                            \
    "; return coalesce(new, old); end $$; create trigger react " event " on orders for each row "                      \
    "when (current_setting('application_name') <> 'inside') execute function react();"                                 \
    "alter function react() set application_name = 'inside';"
#define TWO_NEW "insert into orders values (4, 'a', 'x', 0), (5, 'a', 'x', 0)"
#define REFERS(column, action)                                                                                         \
    "alter table orders add constraint " column " foreign key (" column ") references names " action ";"

// Each begins with the rows 1 to 3, which are (ID, 'a', 'x', 0). run() executes a statement, and returns 1.
static const char *const twice[] = {
    ON("before insert", "update orders set total = total + 1") TWO_NEW,
    ON("before insert", "delete from orders") TWO_NEW,
    ON("before insert", "delete from orders where id = new.id") "insert into orders select * from orders",
    ON("before insert", "delete from orders where id = new.id") TWO_NEW ", (4, 'a', 'x', 0), (1, 'a', 'x', 0)",
    ON("before insert", "update orders set tenant = 'b'") TWO_NEW,
    ON("before insert", "update orders set id = id + 10") TWO_NEW,
    ON("before insert", "update orders set total = 1 - total") TWO_NEW ", (6, 'a', 'x', 0)",
    ON("before insert",
       "update orders set total = new.id where id = 4") "insert into orders select generate_series(4, 270)",
    ON("before insert", "update orders set total = 9") "with one as (" TWO_NEW ") insert into orders values (6)",
    ON("before insert",
       "update orders set total = 0 where total = 1") "insert into orders values (1, 'a', 'x', 1), (4, 'a', 'x', 1), (2, 'a', 'x', 1) on conflict (id) do update set total = 1",
    ON("before insert",
       "update orders set total = 1; begin delete from orders; raise 'no'; exception when others then end") TWO_NEW,
    ON("before update", "update orders set total = 0 where total = 1") "update orders set total = 1",
    ON("before update", "update orders set tenant = 'a' where tenant = 'b'") "update orders set tenant = 'b'",
    ON("before update", "delete from orders where total = 1") "update orders set total = 1",
    ON("before update", "update orders set total = 5 where id > 10") "update orders set id = id + 10",
    ON("before delete",
       "insert into orders values (old.id - 1, 'a', 'x', 0) on conflict do nothing") "delete from orders",
    "update orders set total = run('update orders set total = 0 where total = 1')",
    "update orders set total = 1 where run('update orders set total = 2 where total = 1') = 1",
    "update orders set total = 1 where id = 1 returning run('update orders set total = 0')",
    "update orders set total = 1 where id = 1 returning run('update orders set total = 2 returning run(''update orders set total = 1 where total = 2'')')",
    TWO_NEW " returning run('delete from orders')",
    "delete from orders returning run(format('insert into orders values (%s, ''a'', ''x'', 0)', id))",
    "with gone as (delete from orders returning *) insert into orders select * from gone limit 1",
    "with moved as (update orders set id = id + 10 returning *) insert into orders select id - 10, 'a', 'x', 0 from moved limit 1",
    "with made as (" TWO_NEW " returning id) select run('delete from orders') from made",
    "with made as (" TWO_NEW " returning id) select run('delete from orders'), count(*) from made",
    "create rule react as on insert to orders do also update orders set total = 7;" TWO_NEW,
    REFERS("status", "on delete set null") REFERS(
        "note",
        "on delete cascade") "update orders set note = 'y' where id = 1; update orders set status = 'z' where id = 2; delete from names",
    REFERS(
        "status",
        "on delete set null") "update orders set status = 'z' where id = 2;"
                              "create or replace function react() returns trigger language plpgsql as 'begin update orders set total = total + 1 where status is null; return old; end';"
                              "create trigger react after delete on names for each row execute function react(); delete from names",
    REFERS("status", "on update cascade")
        ON("after update", "update orders set total = total + 1") "update names set name = name || '2'",
};

static void twice_begin(void) {
    sql_run(
        admin,
        "set client_min_messages = warning; drop table if exists names cascade;"
        "drop trigger if exists react on orders; drop rule if exists react on orders;"
        "create table names (name text primary key); insert into names values ('x'), ('y'), ('z'), (repeat('n', 600));"
        "create or replace function run(command text) returns int language plpgsql as 'begin execute command; return 1; end';"
        "delete from orders; insert into orders select generate_series(1, 3), 'a', 'x', 0");
}

// Each change of a row begins with what the version before it left, and the last one left what the table has.
static void history_check(const char *statement) {
    const char *wrong = sql_text(
        admin,
        "with history as ("
        "  select e.key, to_jsonb(rowbell.values_old(v.old, v.new, v.unchanged)) as old, to_jsonb(v.new) as new,"
        "         rowbell.values_version(e.seq, v) collate \"C\" as version"
        "    from rowbell.events e left join rowbell.event_values v on v.event_seq = e.seq"
        "  union all select k.key, (select jsonb_build_array(id, tenant, status, total, note) from orders where id::text = k.key), null, 'z'"
        "    from (select distinct key from rowbell.events) k)"
        "select concat(string_agg(h::text, ' '), current_setting('rowbell.marks'), current_setting('rowbell.noted', true))"
        "  from (select *, lag(new) over w as was, lag(version) over w as former from history window w as (partition by key order by version)) h"
        " where old is distinct from was or version = former or key is null");
    ck_assert_msg(!*wrong, "%s: %.1000s", statement, wrong);
}

static void partition_orders(void) {
    sql_run(admin, text("select rowbell.unpublish('orders'); alter table orders rename to low;"
                        "create table orders (like low including all) partition by range (id);"
                        "alter table orders attach partition low for values from (minvalue) to (5);"
                        "create table high partition of orders default;"
                        "select rowbell.publish_table('orders', %s); delete from rowbell.events",
                        json("`scope`: `tenant`, " ALL)));
}

START_TEST(a_row_that_one_statement_changes_twice_has_its_versions_in_order) {
    orders(ALL);
    if (_i == 1) {
        partition_orders();
        sql_run(admin, "alter table orders alter note set default repeat('n', 600)"); // updates store it once
    }
    for (size_t i = 0; i < sizeof twice / sizeof *twice; i++) {
        twice_begin();
        sql_run(admin, text("begin; %s", twice[i]));
        history_check(twice[i]);
        sql_run(admin, "rollback");
    }
}

START_TEST(copy_and_merge_change_a_row_twice) {
    mirror_begin(modes[_i]);
    sql_run(admin, ON("before insert or update", "update orders set total = 0 where total = 1"));
    PQclear(PQexec(admin, "copy orders (id, total) from stdin"));
    ck_assert(PQputCopyData(admin, "1\t1\n2\t1\n3\t0\n", 12) == 1 && PQputCopyEnd(admin, nullptr) == 1);
    EXPECT(admin, "3", "select count(*) from orders where total = 0");
    mirror_check();
    if (PQserverVersion(admin) >= 150000) {
        sql_run(admin, "merge into orders using generate_series(1, 5) n on id = n when matched and id = 3 then delete "
                       "when matched then update set total = 1 when not matched then insert (id, total) values (n, 1)");
        mirror_check();
    }
}

START_TEST(an_order_that_cannot_be_known_makes_collection_events_in_its_scope) {
    orders(ALL);
    twice_begin();
    // The events are those of a row that was deleted to make room for an equal one.
    sql_run(admin, "update orders set id = 9 where id = 1 returning run('delete from orders where id = 9')");
    EXPECT(
        admin, "create a orders, delete a orders",
        "select string_agg(concat_ws(' ', op, scope, subject), ', ' order by op) from rowbell.events where key is null");
}

START_TEST(a_statement_that_is_too_large_to_order_makes_a_collection_event) {
    orders(ALL);
    twice_begin();
    sql_run(fixture_admin(), "create or replace function rowbell.journal_limit() returns int immutable return 2");
    sql_run(admin, twice[0]);
    EXPECT(admin, "update *", "select string_agg(op || ' ' || scope, ', ') from rowbell.events where key is null");
}

START_TEST(ordering_takes_no_predicate_lock) {
    orders(ALL);
    twice_begin();
    sql_run(admin, "analyze rowbell.events, rowbell.event_values");
    sql_run(admin, text("begin isolation level serializable; %s", twice[0]));
    EXPECT(admin, "0",
           "select count(*) from pg_locks where mode = 'SIReadLock' and pid = pg_backend_pid() "
           "and relation::regclass::text ~ 'events|event_values'");
    history_check(twice[0]);
}

START_TEST(a_table_without_the_begin_trigger_is_captured_and_warned_of) {
    orders(ALL);
    sql_run(admin, "drop trigger \"~rowbell_begin\" on orders");
    twice_begin();
    sql_run(admin, ON("after update", "update orders set total = total + 1") "update orders set total = 5");
    history_check("update");
    EXPECT(admin, "warning", "select string_agg(severity, ' ') from rowbell.doctor() where subject = 'public.orders'");
    sql_run(admin, sql_text(admin, "select remedy from rowbell.doctor() where subject = 'public.orders'"));
    twice_begin();
    sql_run(admin, twice[0]);
    history_check(twice[0]);
}

START_TEST(coalescing_keeps_the_first_old_and_the_last_new) {
    orders("`include`: [`status`, `total`]");
    worker("w", "a", "`include`: [`status`, `total`], `coalesce`: true");
    worker("cheap", "a", "`include`: [`total`], `coalesce`: true, `condition`: `$.new.total < 3`");
    sql_run(admin,
            "insert into orders values (1, 'a', 'new', 1), (2, 'a', 'new', 1); update orders set status = 'open'");
    JOBS("w",
         "{op: update, key: 1, new: {total: 1, status: open}}\n{op: update, key: 2, new: {total: 1, status: open}}");
    jobs("cheap");
    sql_run(
        admin,
        "update orders set total = 2, status = 'x'; update orders set total = 3, status = 'open'; delete from orders where id = 2");
    fan_out();
    // A job does not depend on the events that it stands for.
    sql_run(
        admin,
        "delete from rowbell.jobs j using rowbell.subscriptions s where s.id = j.subscription_id and s.kind = 'sse';"
        "select rowbell.prune_events(0)");
    JOBS("cheap", "{op: update, key: 1, new: {total: 2}, old: {total: 1}, changed: [total]}\n"
                  "{op: update, key: 2, new: {total: 2}, old: {total: 1}, changed: [total]}");
    sql_run(admin, "select rowbell.prune_events(0)");
    JOBS("w", "{op: update, key: 1, new: {total: 3, status: open}, old: {total: 1, status: open}, changed: [total]}\n"
              "{op: delete, key: 2, old: {total: 1, status: open}}");
}

void value_version_tests(Suite *suite) {
    TCase *versions = suite_case(suite, "versions", 60);
    add_long_loop_test(versions, an_after_trigger_that_changes_its_own_row_has_the_higher_version, 0, 2);
    add_long_loop_test(versions, a_before_trigger_that_replaces_the_row_has_the_lower_version, 0, 2);
    tcase_add_test(versions, a_statement_that_waited_for_the_row_has_the_higher_version);
    add_long_loop_test(versions, foreign_keys_and_shifted_keys_change_a_row_several_times_in_a_statement, 0, 2);
    add_long_loop_test(versions, a_row_that_one_statement_changes_twice_has_its_versions_in_order, 0, 2);
    add_long_loop_test(versions, copy_and_merge_change_a_row_twice, 0, 2);
    add_long_test(versions, an_order_that_cannot_be_known_makes_collection_events_in_its_scope);
    add_long_test(versions, a_statement_that_is_too_large_to_order_makes_a_collection_event);
    add_long_test(versions, ordering_takes_no_predicate_lock);
    add_long_test(versions, a_table_without_the_begin_trigger_is_captured_and_warned_of);
    add_long_test(versions, coalescing_keeps_the_first_old_and_the_last_new);
}
