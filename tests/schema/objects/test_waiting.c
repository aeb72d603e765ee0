// What becomes of changes that wait for their builder while links, children and types change.
#include "tests/schema/objects/shop.h"
#include <stdio.h>

static const char buyers[] =
    "select string_agg(coalesce(data #>> '{object,customers,email}', data ->> 'omitted', 'none'), ' ' order by seq) "
    "from objects where type = 'changed'";

static void relay_once(void) {
    ck_assert_int_eq(daemon_wait_exit(daemon_start("rowbell-relay", WITH("--once")), HANG_MS), 0);
}

#define ASSIGN(id) "update orders set customer_id = " #id " where id = 1"
START_TEST(a_join_follows_the_committed_link_within_its_tenant) {
    PGconn *conn = shop_open(_i);
    sql_run(conn,
            "alter table customers add tenant text default 'a';"
            "insert into customers select i, i from generate_series(2, 5) i;"
            "select rowbell.set_published('customers', '{\"scope\": \"tenant\"}'), rowbell.set_published('orders',"
            "  '{\"include\": [\"status\", \"total\", \"shop_id\", \"buyer=customer_id\"]}')");
    shop_start();
    shop_commit(WITH(ASSIGN(2), ASSIGN(null), ASSIGN(3), ASSIGN(4), ASSIGN(5), "delete from customers where id = 3",
                     "update customers set tenant = 'b' where id = 4"));
    ck_assert_str_eq(sql_text(conn, buyers), "2 none [\"customers\"] [\"customers\"] 5");
    ck_assert_str_eq(sql_text(conn, "select data -> 'object' from objects order by seq"),
                     "{\"lines\": [{\"sku\": \"rope\"}], \"total\": 5, \"customers\": {\"email\": \"2\"}}");
}
END_TEST

START_TEST(a_former_link_gets_no_children_of_its_next_root) {
    PGconn *conn = shop_open(BY_COLUMN);
    sql_run(conn, "alter table orders add unique (note);"
                  "create table slips (id int primary key, note text references orders (note), sku text);"
                  "select rowbell.publish_table('slips', '{\"include\": [\"note\"]}'),"
                  "  rowbell.set_published('orders', '{\"include\": [\"status\", \"total\", \"note\"]}'),"
                  "  declare('changed', '{\"join\": [\"lines=slips.sku\"]}')");
    shop_start();
    shop_commit(WITH(
        "update orders set note = 'x' where id = 1", "update orders set note = 'y' where id = 1",
        "insert into orders values (50, 'b', 99, 1, 'open', 1, 'x'); insert into slips values (1, 'x', 'secret')"));
    ck_assert_str_eq(shop_events(), "changed a 1 update 5 []; changed a 1 update 5 []; changed b 50 create 1 [secret]");
}
END_TEST

START_TEST(a_read_covers_all_children_that_were_committed_before_it) {
    PGconn *conn = shop_open(BY_COLUMN), *late = fixture_connect();
    sql_run(late, "begin; insert into lines values (999, 1, 'late')");
    sql_run(
        conn,
        "do $$ begin for i in 1000 .. 2499 loop insert into lines values (i, 1 + i % 2, 'n'); commit; end loop; end $$");
    shop_start();
    shop_settle();
    ck_assert_str_eq(shop_events(), "changed a 1 update 5 751; changed a 2 update 5 751");
    sql_run(late, "commit");
    shop_settle();
    ck_assert_str_eq(shop_events(), "changed a 1 update 5 752");
}
END_TEST

static const struct {
    const char *growth, *omitted;
} growths[] = {
    {"update customers set email = repeat('x', 300000)", "customers"},
    {"update customers set email = repeat('x', 2000000)", "customers"},
    {"update customers set email = repeat('x', 200000); update lines set sku = repeat('x', 210000) where id = 1",
     "lines"},
    {"update customers set email = repeat('x', 600000); update lines set sku = repeat('x', 600000) where id = 1",
     "lines, customers"},
    {"insert into lines select i, 1, repeat('x', 50000) from generate_series(100, 130) i", "lines"},
};

START_TEST(a_large_object_loses_its_largest_members) {
    PGconn *conn = shop_open(_i % 2);
    shop_start();
    shop_commit(WITH(growths[_i].growth, PAY(1), "insert into lines values (999, 1, 'nail')"));
    ck_assert_str_eq(shop_poison(), "");
    ck_assert_int_eq(sql_int(conn, "select count(*) from objects where data #> '{object,total}' = '5' and scope = 'a'"),
                     3);
    ck_assert_str_eq(
        sql_text(conn, "select string_agg(distinct translate(coalesce(data ->> 'omitted', '-'), '[\"]', ''), '|') "
                       "from (select data from objects union select data from rowbell.object_preview('paid', '1')) o"),
        growths[_i].omitted);
    assert_has(sql_text(conn, "select detail from rowbell.doctor() where problem = 'object is too large'"),
               growths[_i].omitted);
}
END_TEST

START_TEST(the_copies_of_one_root_count_towards_the_size_of_a_batch) {
    PGconn *conn = shop_open(BY_COLUMN);
    sql_run(conn, "update customers set email = repeat('x', 250000)");
    sql_run(conn,
            "do $$ begin for i in 1 .. 60 loop update orders set total = -i where id = 1; commit; end loop; end $$");
    relay_once();
    shop_start();
    shop_settle();
    ck_assert_int_eq(sql_int(conn, "select count(*) from objects where not data ? 'omitted'"), 60);
    ck_assert_int_lt(
        sql_int(conn, "select count(*) from rowbell.events where op is null group by xact order by 1 desc"), 35);
}
END_TEST

START_TEST(an_ended_type_keeps_its_builder_for_earlier_changes) {
    static const char prune[] = "select rowbell.prune_orphans()";
    PGconn *conn = shop_open(_i), *late = fixture_connect();
    sql_run(conn, PAY(1));
    sql_run(late, "begin;" PAY(2));
    sql_run(conn, "select rowbell.set_type_source('paid', null), rowbell.set_type_source('changed', null)");
    sql_run(conn, PAY(3));
    shop_start();
    shop_settle();
    ck_assert_str_eq(shop_events(), "paid a 1 update 5 [rope]; changed a 1 update 5 [rope]");
    sql_run(conn, prune);
    sql_run(conn, prune);
    sql_run(conn, "select rowbell.set_subscription_state('objects.orders', 'paused')");
    sql_run(late, "commit");
    sql_wait(conn, HANG_MS, "select count(*) > 0 from rowbell.jobs_waiting");
    shop_commit(WITH(prune));
    ck_assert_str_eq(shop_events(), "paid a 2 update 5 [rope]; changed a 2 update 5 [rope]");
    shop_await_no_builder();
}
END_TEST

START_TEST(a_renamed_type_begins_where_it_has_ended) {
    PGconn *conn = shop_open(BY_COLUMN), *writer = fixture_connect();
    sql_run(conn,
            "select rowbell.set_type_source('paid', null), rowbell.add_worker('w', '{changed}', all_scopes => true)");
    sql_run(writer, PAY(1));
    sql_run(conn, "begin; select rowbell.set_type_source('changed', null)");
    sql_run(writer, PAY(2));
    sql_run(conn, "select declare('saved', '{}'), rowbell.set_worker('w', '{\"types\": [\"saved\"]}'); commit");
    sql_run(writer, PAY(3));
    shop_start();
    sql_wait(conn, HANG_MS, "select count(*) = 3 from rowbell.jobs j join objects o on o.seq = j.event_seq");
    ck_assert_str_eq(shop_events(),
                     "changed a 1 update 5 [rope]; saved a 2 update 5 [rope]; saved a 3 update 5 [rope]");
    sql_wait(conn, HANG_MS,
             "select rowbell.prune_orphans() >= 0 and count(*) = 0 from rowbell.routes r"
             "  join rowbell.event_types t on t.id = r.type_id where t.type = 'changed'");
}
END_TEST

START_TEST(a_type_that_returns_has_no_event_of_the_time_between) {
    shop_open(BY_COLUMN);
    shop_start();
    shop_commit(
        WITH("select rowbell.set_type_source('paid', null)", PAY(1),
             "select rowbell.set_type_source('changed', null);" PAY(2) "select declare('changed', '{\"join\": []}')",
             PAY(3)));
    ck_assert_str_eq(shop_events(), "changed a 1 update 5 [rope]; changed a 3 update 5 []");
}
END_TEST

// The trigger fails the whole transaction of a build, which then cannot record that itself.
START_TEST(only_a_failed_build_needs_a_lease_and_each_has_an_attempt) {
    static const char attempts[] =
        "select string_agg(a.class, ' ' order by a.event_seq, a.attempt) from rowbell.attempts a"
        "  join rowbell.subscriptions s on s.id = a.subscription_id where s.kind = 'builder'";
    PGconn *conn = shop_open(BY_COLUMN), *admin = fixture_admin();
    sql_run(admin,
            "create function fail() returns trigger language plpgsql as 'begin raise ''broken''; end';"
            "create trigger fail before update of lease_until on rowbell.jobs for each row execute function fail()");
    shop_start();
    sql_run(conn, PAY(1));
    shop_settle();
    ck_assert_str_eq(sql_text(admin, attempts), "delivered");
    sql_run(admin, "drop trigger fail on rowbell.jobs");
    sql_run(admin, "create trigger fail before insert on rowbell.objects_made for each row execute function fail()");
    sql_run(conn, PAY(2));
    sql_wait(admin, HANG_MS, "select count(*) > 0 from rowbell.attempts where error ~ 'broken'");
    sql_run(admin, "drop trigger fail on rowbell.objects_made");
    sql_run(conn, "update orders set total = 6 where id = 2");
    shop_settle();
    assert_has(shop_events(), "changed a 2 update 5 [rope]; changed a 2 update 6 [rope]");
    assert_has(sql_text(admin, attempts), "rejected delivered delivered");
}
END_TEST

START_TEST(one_job_that_fails_its_statement_is_found_among_the_others) {
    PGconn *conn = shop_open(BY_COLUMN), *admin = fixture_admin();
    sql_run(admin, "create function fail() returns trigger language plpgsql as 'begin raise ''broken''; end';"
                   "create trigger fail before insert on rowbell.events for each row"
                   "  when (new.op is null and new.subject = 'orders/7') execute function fail()");
    sql_run(conn, "update orders set total = 6");
    relay_once();
    shop_start();
    sql_wait(admin, HANG_MS, "select count(*) = 29 from objects");
    ck_assert_str_eq(sql_text(admin, "select string_agg(distinct e.subject || ' ' || a.error, ', ')"
                                     "  from rowbell.attempts a join rowbell.events e on e.seq = a.event_seq"
                                     " where a.class <> 'delivered'"),
                     "orders/7 broken");
}
END_TEST

START_TEST(a_forged_plan_reads_nothing) {
    static const char *const forgeries[] = {"reading.owner := 'pg_read_all_data'",
                                            "declared.subscription_id := 1",
                                            "declared.settings := declared.settings || '{\"fields\": [\"status\"]}'",
                                            "reading.links := '{status}'",
                                            "reading.names := '{status}'",
                                            "reading.inputs := '{status}'",
                                            "plan.condition := '$.new.status == \"open\"'"};
    shop_open(BY_COLUMN);
    PGconn *login = PQconnectdb(fixture_login(_i ? "rowbell_operator" : "rowbell_dispatcher"));
    for (size_t i = 0; i < sizeof forgeries / sizeof *forgeries; i++) {
        char sql[600];
        snprintf(sql, sizeof sql,
                 "do $$ declare plan rowbell.object_plan := (select (rowbell.object_plans(min(subscription_id)))[1]"
                 "  from rowbell.object_types); reading rowbell.reading := plan.reading;"
                 "  declared rowbell.object_types := plan.declared;"
                 "begin %s; plan.reading := reading; plan.declared := declared;"
                 "  perform rowbell.%s(array[plan], '{1}', false, '{}'); end $$",
                 forgeries[i], _i ? "object_changes" : "builder_changes");
        ck_assert_str_eq(sql_error(login, sql), "55006");
    }
    PQfinish(login);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "waiting", 120);
    add_sampled_loop_test(tcase, a_join_follows_the_committed_link_within_its_tenant, 0, 2);
    add_long_test(tcase, a_former_link_gets_no_children_of_its_next_root);
    add_long_test(tcase, a_read_covers_all_children_that_were_committed_before_it);
    add_long_loop_test(tcase, a_large_object_loses_its_largest_members, 0, sizeof growths / sizeof *growths);
    add_long_test(tcase, the_copies_of_one_root_count_towards_the_size_of_a_batch);
    add_long_loop_test(tcase, an_ended_type_keeps_its_builder_for_earlier_changes, 0, 2);
    add_long_test(tcase, a_renamed_type_begins_where_it_has_ended);
    add_long_test(tcase, a_type_that_returns_has_no_event_of_the_time_between);
    add_long_test(tcase, only_a_failed_build_needs_a_lease_and_each_has_an_attempt);
    add_long_test(tcase, one_job_that_fails_its_statement_is_found_among_the_others);
    add_long_loop_test(tcase, a_forged_plan_reads_nothing, 0, 2);
}

int main(void) {
    return suite_main("objects_waiting", add_tests);
}
