// A receiver that keeps the event with the highest version of each row has a copy of the table.
#include "tests/values/world.h"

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
    tcase_add_loop_test(versions, a_before_trigger_that_replaces_the_row_has_the_lower_version, 0, 2);
    tcase_add_test(versions, a_statement_that_waited_for_the_row_has_the_higher_version);
    add_sampled_loop_test(versions, foreign_keys_and_shifted_keys_change_a_row_several_times_in_a_statement, 0, 2);
    tcase_add_test(versions, coalescing_keeps_the_first_old_and_the_last_new);
}
