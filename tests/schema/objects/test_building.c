// Which object events a transaction makes, for which tenant, and what a live page learns of it.
#include "tests/schema/objects/shop.h"

static const char requeue[] = "select rowbell.retry_job('objects.orders', event_seq) from rowbell.jobs_waiting";

static PGconn *running(enum shop_tenants tenants) {
    PGconn *conn = shop_open(tenants);
    shop_start();
    return conn;
}

START_TEST(an_order_that_is_saved_in_steps_is_one_event_with_its_lines) {
    PGconn *conn = running(_i);
    sql_run(conn, "insert into orders values (70, 'a', 1, 1, 'paid', 0); insert into lines values (70, 70, 'anvil');"
                  "update orders set total = 40 where id = 70; insert into lines values (71, 70, 'rope');"
                  "update orders set total = 69 where id = 70");
    shop_settle();
    ck_assert_str_eq(shop_events(), "paid a 70 create 69 [anvil, rope]; changed a 70 create 69 [anvil, rope]");
    ck_assert_str_eq(sql_text(conn, "select data - 'version' from objects where type = 'paid'"),
                     "{\"op\": \"create\", \"key\": \"70\", \"object\": {\"lines\": [{\"sku\": \"anvil\"}, "
                     "{\"sku\": \"rope\"}], \"total\": 69, \"customers\": {\"email\": \"buyer@shop.test\"}}}");
    ck_assert_str_eq(shop_stream(), "a 70 create");
    sql_run(conn, "update lines set sku = 'nail' where order_id = 70");
    shop_settle();
    ck_assert_str_eq(shop_events(), "changed a 70 update 69 [nail, nail]");
    ck_assert_str_eq(shop_stream(), "a 70 update");
}
END_TEST

static const struct {
    const char *transactions[4], *events, *stream;
} stories[] = {
    {{PAY(1), "update orders set status = 'cancelled', total = 0 where id = 1; delete from lines where id = 1"},
     "paid a 1 update 5 [rope]; changed a 1 update 5 [rope]; changed a 1 update 0 []",
     "a 1 update; a 1 update"},
    {{PAY(2), "delete from orders where id = 2"},
     "paid a 2 update 5 [rope]; changed a 2 update 5 [rope]; changed a 2 delete 5 [rope]",
     "a 2 delete; a 2 update"},
    {{"update orders set total = 6 where id = 3",
      "update orders set tenant = 'b', shop_id = 99, total = 7 where id = 3;"
      "insert into lines values (103, 3, 'secret')"},
     "changed a 3 update 6 [rope]; changed a 3 delete 6 [rope]; changed b 3 create 7 [rope, secret]",
     "a 3 delete; a 3 update; b 3 create"},
    {{"update orders set total = 6 where id = 4", "delete from orders where id = 4",
      "insert into orders values (4, 'b', 99, 1, 'open', 1); insert into lines values (104, 4, 'secret')"},
     "changed a 4 update 6 [rope]; changed a 4 delete 6 [rope]; changed b 4 create 1 [secret]",
     "a 4 delete; a 4 update; b 4 create"},
    {{"delete from shops where id = 5"}, "changed a 5 delete 5 [rope]", "a 5 delete"},
    {{"insert into lines select i, 8, 'n' from generate_series(1000, 2199) i"},
     "changed a 8 update 5 1201",
     "a 8 update"},
    {{"insert into lines select i, 9, 'n' from generate_series(3000, 3449) i;" PAY(9)},
     "paid a 9 update 5 451; changed a 9 update 5 451",
     "a 9 update"},
    {{"update lines set order_id = 11 where id = 10"},
     "changed a 10 update 5 []; changed a 11 update 5 [rope, rope]",
     "a 10 update; a 11 update"},
    {{"insert into lines values (112, null, 'late'); update lines set order_id = 12 where id = 112"},
     "changed a 12 update 5 [rope, late]",
     "a 12 update"},
    {{"insert into orders values (50, 'a', 1, 1, 'paid', 1); insert into lines values (50, 50, 'x');"
      "delete from orders where id = 50",
      "insert into orders values (50, 'b', 99, 1, 'open', 2)"},
     "changed b 50 create 2 []",
     "b 50 create"},
    {{"update customers set email = 'other@shop.test'; update shops set name = 'store'"}, "", ""},
    {{"select rowbell.retry_job('objects.orders', seq) from rowbell.events where key is not null"}, "", ""},
};

START_TEST(each_tenant_gets_what_was_committed_for_it_once) {
    running(_i);
    for (size_t i = 0; i < sizeof stories / sizeof *stories; i++) {
        shop_commit(stories[i].transactions);
        ck_assert_str_eq(shop_poison(), "");
        ck_assert_str_eq(shop_events(), stories[i].events);
        ck_assert_str_eq(shop_stream(), stories[i].stream);
    }
}
END_TEST

static const struct {
    const char *transactions[4], *reason;
} doubts[] = {
    {{PAY(1), "update shops set tenant = 'b' where id = 1"}, "has changed its tenant"},
    {{PAY(1), "set local rowbell.capture = 'collection'; update shops set tenant = 'b'"}, "as a whole"},
    {{PAY(1),
      "alter table orders drop constraint orders_shop_id_fkey; truncate shops; insert into shops values (1, 'b')"},
     "as a whole"},
    {{PAY(1), "select rowbell.set_published('shops', '{\"net\": false}'); update shops set tenant = 'b' where id = 1",
      "select rowbell.set_published('shops', '{\"net\": true}')"},
     "not all known"},
    {{"alter table orders drop constraint orders_shop_id_fkey; insert into orders values (50, 'a', 50, 1, 'paid', 1)"},
     "does not exist"},
};

START_TEST(a_tenant_in_doubt_gets_nothing_even_after_pruning) {
    PGconn *conn = shop_open(BY_PARENT);
    for (const char *const *transaction = doubts[_i].transactions; *transaction; transaction++) {
        sql_run(conn, *transaction); // no relay sees their order
    }
    shop_start();
    shop_settle();
    assert_has(shop_poison(), doubts[_i].reason);
    ck_assert_str_eq(sql_text(conn, "select remedy from rowbell.doctor() where problem = 'poisoned'"),
                     "rowbell job list --subscription objects.orders --state poisoned");
    sql_run(conn, "select rowbell.prune_events(0)");
    sql_run(conn, requeue);
    shop_settle();
    assert_has(shop_poison(), "the tenant is in doubt");
    assert_has(shop_poison(), "rowbell job cancel");
    ck_assert_str_eq(shop_events(), "");
    ck_assert_str_eq(shop_stream(), "");
    shop_commit(WITH("update orders set total = 9 where id = 1"));
    ck_assert_str_eq(shop_events(), _i < 4 ? "changed b 1 update 9 [rope]" : "changed a 1 update 9 [rope]");
}
END_TEST

START_TEST(a_parent_that_moves_concurrently_leaves_the_tenant_in_doubt) {
    PGconn *conn = shop_open(BY_PARENT), *mover = fixture_connect();
    sql_run(mover, "begin; update shops set tenant = 'b' where id = 1");
    sql_run(conn, PAY(1));
    sql_run(mover, "commit");
    shop_start();
    shop_settle();
    assert_has(shop_poison(), "the tenant is in doubt");
    ck_assert_str_eq(shop_events(), "");
}
END_TEST

static const struct {
    const char *fault, *reason, *repair;
} faults[] = {
    {"alter table customers drop email", "include it as email=NEW", "alter table customers add email text"},
    {"revoke select on customers from public", "grant select on public.customers to",
     "grant select on customers to public"},
    {"select rowbell.set_published('customers', '{\"webhook\": false}')", "table customers is private",
     "select rowbell.set_published('customers', '{\"webhook\": true}')"},
};

START_TEST(a_broken_type_poisons_its_job_and_stops_nothing_else) {
    PGconn *conn = running(BY_COLUMN);
    sql_run(conn, "select declare('changed', '{\"join\": [\"lines.sku\"]}')");
    shop_commit(WITH(faults[_i].fault, PAY(1), "update orders set total = 6 where id = 1"));
    assert_has(shop_poison(), faults[_i].reason);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting"), 1);
    ck_assert_str_eq(shop_events(), "changed a 1 update 5 [rope]; changed a 1 update 6 [rope]");
    sql_run(conn, faults[_i].repair);
    sql_run(conn, requeue);
    shop_settle();
    ck_assert_str_eq(shop_events(), "paid a 1 update 5 [rope]");
    ck_assert_int_eq(sql_int(conn, "select data #>> '{object,total}' from objects order by data ->> 'version' desc"),
                     6);
}
END_TEST

START_TEST(a_root_without_its_column_or_without_net_makes_no_event) {
    PGconn *conn = running(BY_COLUMN);
    shop_commit(WITH(
        _i ? "alter table orders drop total" : "select rowbell.set_published('orders', '{\"net\": false}')", PAY(1)));
    assert_has(shop_poison(), _i ? "has no column total" : "had no net changes");
    ck_assert_str_eq(shop_events(), "");
    assert_has(sql_text(conn, "select detail from rowbell.doctor() where problem = 'object type cannot work'"),
               _i ? "has no column total" : "run rowbell table set public.orders --net");
}
END_TEST

START_TEST(the_types_of_a_busy_row_keep_its_order_in_few_batches) {
    PGconn *conn = shop_open(BY_COLUMN);
    sql_run(conn, "do $$ begin for i in 1 .. 300 loop"
                  "  update orders set total = 0 where id = 1 and i % 3 = 0;"
                  "  update orders set total = i, status = (array['paid', 'open'])[1 + i % 2] where id = 1; commit;"
                  "end loop; end $$");
    shop_start();
    shop_start();
    shop_settle();
    ck_assert_int_eq(sql_int(conn, "select count(*) from objects"), 450);
    ck_assert_str_eq(sql_text(conn, "select array_agg(total order by seq) = array_agg(total order by total) "
                                    "from objects, cast(data #> '{object,total}' as int) as total"),
                     "t");
    ck_assert_int_lt(sql_int(conn, "select count(distinct xact) from rowbell.events where op is null"), 100);
}
END_TEST

START_TEST(a_short_turn_ends_its_first_job_and_postpones_all_from_some_other) {
    PGconn *conn = shop_open(BY_COLUMN);
    sql_run(conn, "update lines set order_id = 2 where id = 1");
    sql_run(conn, "update orders set total = 6 where id = 3");
    sql_run(conn, PAY(3));
    ck_assert_int_eq(daemon_wait_exit(daemon_start("rowbell-relay", WITH("--once")), HANG_MS), 0);
    ck_assert_str_eq(sql_text(conn,
                              "select string_agg(b.state, ' ') from rowbell.subscriptions s, rowbell.build_objects("
                              "  rowbell.index_turn_begin(s.id, 0), array(select seq from rowbell.events)) b "
                              "where s.kind = 'builder'"),
                     "later later");
    ck_assert_str_eq(shop_events(), "changed a 1 update 5 []; changed a 2 update 5 [rope, rope]");
}
END_TEST

START_TEST(the_context_of_a_child_stays_with_its_tenant) {
    running(BY_COLUMN);
    shop_commit(WITH("select rowbell.set_published('lines', '{\"context\": true}')",
                     "set local rowbell.context = '{\"user\": 5}'; update lines set sku = 'nail' where id <= 2",
                     "update orders set tenant = 'b' where id = 2"));
    shop_commit(
        WITH("alter table lines add tenant text; select rowbell.set_published('lines', '{\"scope\": \"tenant\"}')",
             "set local rowbell.context = '{\"user\": 6}'; insert into lines values (103, 3, 'x', 'b')"));
    ck_assert_str_eq(sql_text(fixture_admin(),
                              "select string_agg(scope, ' ') from objects "
                              "join rowbell.event_values on event_seq = seq where context is not null"),
                     "a");
}
END_TEST

// A dump keeps the ids of transactions, which another cluster then gives out again.
START_TEST(a_transaction_is_not_taken_for_a_former_one_with_its_id) {
    running(BY_COLUMN);
    shop_commit(WITH("update lines set sku = 'nail' where id = 1; update orders set total = 6 where id = 2"));
    shop_events();
    sql_run(fixture_admin(),
            "update rowbell.events set xact = pg_current_xact_id(), fanned_out_at = now() - interval '1 h';"
            "update rowbell.steps set xact = pg_current_xact_id();"
            "update rowbell.objects_made set xact = pg_current_xact_id();"
            "update lines set sku = 'bolt' where id <= 2");
    shop_settle();
    ck_assert_str_eq(shop_events(), "changed a 1 update 5 [bolt]; changed a 2 update 6 [bolt]");
}
END_TEST

static const struct {
    const char *fault, *write, *repair, *events;
} delays[] = {
    {"select rowbell.set_published('orders', '{\"name\": \"sales\"}')", PAY(1),
     "select declare('changed', '{\"from\": \"sales\"}')", "changed a 1 update 5 [rope]"},
    {"select rowbell.set_published('lines', '{\"name\": \"items\"}')", "update lines set sku = 'nail' where id = 1",
     "select declare('changed', '{\"join\": [\"lines=items.sku\"]}')", "changed a 1 update 5 [nail]"},
    {"revoke select on customers from public", "insert into lines select i, 1, 'n' from generate_series(1000, 1699) i",
     "grant select on customers to public", "changed a 1 update 5 701"},
};

START_TEST(a_change_waits_for_a_repair_in_one_poisoned_job) {
    PGconn *conn = running(BY_COLUMN);
    shop_commit(WITH("select rowbell.set_type_source('paid', null)", delays[_i].fault, delays[_i].write));
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs_waiting"), 1);
    sql_run(conn, delays[_i].repair);
    sql_run(conn, requeue);
    shop_settle();
    ck_assert_str_eq(shop_events(), delays[_i].events);
}
END_TEST

START_TEST(a_bulk_write_raises_one_alert_and_pages_read_again) {
    static const char alerts[] = "select count(*) from rowbell.events where data ? 'root'";
    PGconn *conn = running(BY_COLUMN);
    shop_commit(WITH("set local rowbell.capture = 'collection'; update orders set status = 'paid';"
                     "update orders set total = 1; update lines set sku = 'x'"));
    ck_assert_int_eq(sql_int(conn, alerts), 1);
    shop_stream();
    shop_commit(WITH("truncate lines"));
    ck_assert_str_eq(shop_stream(), "* update");
    shop_commit(WITH("alter table orders alter total type bigint; select rowbell.set_published('orders', '{}')"));
    ck_assert_int_eq(sql_int(conn, alerts), 2);
    ck_assert_str_eq(shop_events(), "");
    ck_assert_str_eq(shop_poison(), "");
}
END_TEST

START_TEST(migrations_lose_no_event_and_stop_no_writer) {
    PGconn *conn = shop_open(BY_COLUMN), *migration = fixture_connect();
    sql_run(conn, PAY(1));
    sql_run(conn,
            "alter table orders rename total to amount; alter table lines rename sku to code;"
            "select rowbell.set_published('orders', '{\"name\": \"sales\"}'), rowbell.set_type_source('paid', null),"
            "  declare('changed', '{\"from\": \"sales\"}')");
    sql_run(migration, "begin; alter table customers add phone text");
    struct daemon *dispatcher = daemon_start("rowbell-dispatcher", WITH("--lanes", "index"));
    daemon_start("rowbell-relay", WITH("--pace", "0s"));
    daemon_wait_log(dispatcher, "index_table_busy", HANG_MS);
    sql_run(conn, "update lines set code = 'nail' where id = 2");
    sql_run(migration, "alter table orders add coupon text; commit");
    sql_wait(conn, HANG_MS, "select count(*) = 3 from objects");
    ck_assert_str_eq(shop_events(),
                     "paid a 1 update 5 [rope]; changed a 1 update 5 [rope]; changed a 2 update 5 [nail]");
}
END_TEST

START_TEST(operations_watch_subscopes_and_deep_children_are_followed) {
    PGconn *conn = running(BY_COLUMN);
    sql_run(conn, "create table marks (id int primary key, owner_id int, owner_type text, text text);"
                  "select rowbell.publish_table('marks', '{\"include\": [\"owner_id\", \"owner_type\"]}'),"
                  "  declare('paid', '{\"operations\": [\"delete\"]}'),"
                  "  declare('changed', '{\"operations\": [\"update\"], \"join\": [\"lines.sku\", \"shops.name\","
                  "    \"lines.marks[owner_id:owner_type=Line].text\", \"marks[owner_id:owner_type=Order].text\"]}')");
    sql_run(conn, AS_EARLIER_RELEASE("select rowbell.set_published('orders', '{\"subscope\": [\"shop_id\"],"
                                     " \"watch\": [\"status\", \"customer_id\"]}')"));
    shop_commit(WITH("insert into marks values (1, 1, 'Line', 'gift'), (2, 2, 'Order', 'rush'), (3, 3, 'Shop', 'no')",
                     "update orders set total = 6 where id = 4; update lines set sku = 'nail' where id = 4",
                     "delete from orders where id = 5", "insert into orders values (50, 'a', 1, 1, 'paid', 1)"));
    ck_assert_str_eq(shop_events(), "changed a\0371 1 update 5 [rope]; changed a\0372 2 update 5 [rope]; "
                                    "changed a\0374 4 update 6 [nail]; paid a\0375 5 delete 5 [rope]");
    ck_assert_str_eq(sql_text(conn, "select data -> 'object' from objects where data ->> 'key' = '1'"),
                     "{\"lines\": [{\"sku\": \"rope\", \"marks\": [{\"text\": \"gift\"}]}], \"marks\": [], "
                     "\"shops\": {\"name\": \"shop\"}, \"total\": 5}");
    assert_has(shop_stream(), "a\0371 1 update; a\0372 2 update; a\0374 4 update");
}
END_TEST

START_TEST(a_test_transaction_gets_its_objects_and_keeps_its_settings) {
    static const char make_jobs[] = "select rowbell.make_jobs(current_database())";
    PGconn *conn = shop_open(_i);
    sql_run(conn,
            "select rowbell.add_worker('mail', '{paid,changed}', all_scopes => true); set timezone = 'Asia/Tokyo'");
    sql_run(conn, "begin;" PAY(1) "update orders set total = 69 where id = 1");
    ck_assert_int_eq(sql_int(conn, make_jobs), 2);
    for (int i = 0; i < 2; i++) {
        sql_run(conn, "update lines set sku = sku || 's' where id = 1");
        ck_assert_int_eq(sql_int(conn, make_jobs), 1);
    }
    sql_run(conn, "delete from shops where id = 2");
    ck_assert_int_eq(sql_int(conn, make_jobs), 1);
    ck_assert_str_eq(sql_text(conn, "select current_setting('timezone') || current_setting('row_security')"),
                     "Asia/Tokyoon");
    sql_run(conn, "commit");
    ck_assert_str_eq(shop_events(),
                     "paid a 1 update 69 [rope]; changed a 1 update 69 [rope]; "
                     "changed a 1 update 69 [ropes]; changed a 1 update 69 [ropess]; changed a 2 delete 5 [rope]");
}
END_TEST

// A migration or an ANALYZE can end the plans of a session at any time. A new plan may not read a view while a table is
// open.
START_TEST(plans_that_are_lost_while_a_table_is_open_poison_no_job) {
    PGconn *conn = shop_open(_i);
    sql_run(conn, "alter function rowbell.table_lock rename to table_lock_itself;"
                  "create function rowbell.table_lock(publication rowbell.published) returns text language plpgsql as "
                  "'begin discard plans; return rowbell.table_lock_itself(publication); end';"
                  "grant execute on function rowbell.table_lock, rowbell.table_lock_itself to public");
    sql_run(conn, "begin;" PAY(1) "update lines set sku = 'nail' where id = 2;"
                                  "select rowbell.make_jobs(current_database()); commit");
    ck_assert_str_eq(shop_events(),
                     "paid a 1 update 5 [rope]; changed a 1 update 5 [rope]; changed a 2 update 5 [nail]");
    shop_start();
    sql_run(conn, PAY(3) "update lines set sku = 'nail' where id = 4");
    shop_settle();
    ck_assert_str_eq(shop_events(),
                     "paid a 3 update 5 [rope]; changed a 3 update 5 [rope]; changed a 4 update 5 [nail]");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts where class <> 'delivered'"), 0);
}
END_TEST

START_TEST(an_operator_builds_nothing_that_it_may_not_read) {
    PGconn *conn = shop_open(BY_COLUMN), *login = PQconnectdb(fixture_login("rowbell_operator"));
    sql_run(conn, "revoke select on customers from public;" PAY(1));
    ck_assert_str_eq(
        sql_error(login, "select rowbell.object_changes(array[p], array(select seq from rowbell.events), false, '{}') "
                         "from rowbell.object_types, unnest(rowbell.object_plans(subscription_id)) p"),
        "42501");
    assert_has(PQerrorMessage(login), "grant select on public.customers");
    ck_assert_str_eq(sql_error(login, "select rowbell.object_preview('paid', '1')"), "42501");
    ck_assert_str_eq(sql_error(login, "select rowbell.set_type_source('paid', '{\"from\": \"orders\"}')"), "42501");
    ck_assert_str_eq(sql_error(login, "select rowbell.make_jobs(current_database(), committed => true)"), "42501");
    PQfinish(login);
}
END_TEST

START_TEST(an_operator_builds_an_order_with_the_lines_of_its_commit) {
    PGconn *conn = shop_open(BY_COLUMN), *login = PQconnectdb(fixture_login("rowbell_operator"));
    char grant[200];
    snprintf(grant, sizeof grant, "grant execute on function rowbell.record to %s", PQuser(login));
    sql_run(fixture_admin(), grant);
    sql_run(conn, PAY(1));
    sql_run(conn, "update lines set sku = 'nail' where id = 1");
    daemon_start("rowbell-relay", WITH("--database-url", fixture_login("rowbell_relay")));
    sql_wait(conn, HANG_MS, "select count(*) = 0 from rowbell.events where fanned_out_at is null");
    ck_assert_str_eq(sql_text(login, "select string_agg(b.problem, '; ') from rowbell.subscriptions s, "
                                     "rowbell.build_objects(s.id, array(select min(seq) from rowbell.events)) b "
                                     "where s.kind = 'builder'"),
                     "");
    ck_assert_str_eq(shop_events(), "paid a 1 update 5 [rope]; changed a 1 update 5 [rope]");
    PQfinish(login);
}
END_TEST

#define SOURCE(json) "select declare('t', '{" json "}')"
static const char *const refusals[][2] = {
    {SOURCE("\"from\": \"order\""), "no table is published as order"},
    {SOURCE("\"from\": null"), "from is missing"},
    {SOURCE("\"colums\": []"), "there is no option 'colums'"},
    {SOURCE("\"columns\": \"total\""), "columns must be a list"},
    {SOURCE("\"operations\": [\"insert\"]"), "some of create, update and delete"},
    {SOURCE("\"columns\": [\"totl\"]"), "has no column totl"},
    {SOURCE("\"condition\": \"$.object.total > 1\""), "a change has no field object"},
    {"select rowbell.set_published('lines', '{\"net\": true}'), rowbell.set_published('orders', '{\"soft_delete\": \"note\"}');" SOURCE(
         "\"from\": \"lines\", \"columns\": [], \"join\": [], \"scope\": \"orders.tenant\""),
     "--unset soft-delete"},
    {SOURCE("\"join\": [\"lines\"]"), "is not a path"},
    {SOURCE("\"scope\": \"tenant\""), "is not a parent and its column"},
    {SOURCE("\"scope\": \"shops.tenant\""), "has a scope of its own"},
    {"select rowbell.set_published('lines', '{\"net\": true}');" SOURCE(
         "\"from\": \"lines\", \"columns\": [], \"join\": [], \"scope\": \"orders.note\""),
     "note is not the scope of table orders"},
    {"select rowbell.set_published('lines', '{\"webhook\": false}');" SOURCE(""), "table lines is private"},
    {"select rowbell.declare_type('paid', webhook => false), rowbell.set_published('lines', '{\"webhook\": false}'),"
     "rowbell.declare_type('paid', webhook => true)",
     "table lines is private"},
    {"select rowbell.record('paid', 'orders/1')", "is an object type"},
    {"select rowbell.remove_subscription('objects.orders')", "builds object events"},
    {"select rowbell.rebuild_index('objects.orders')", "is not an index"},
    {"select rowbell.subscription_add_as('builder', 'mine', '{\"types\": [\"orders.*\"], \"all_scopes\": true}')",
     "permission denied"},
    {"select rowbell.subscription_set_as('builder', 'objects.orders', '{}')", "permission denied"},
    {"select rowbell.replay('objects.orders', now())", "builds object events"},
};

START_TEST(a_mistake_is_refused_with_its_remedy) {
    PGconn *conn = shop_open(BY_COLUMN);
    for (size_t i = 0; i < sizeof refusals / sizeof *refusals; i++) {
        sql_error(conn, refusals[i][0]);
        assert_has(PQerrorMessage(conn), refusals[i][1]);
    }
    ck_assert_str_eq(sql_text(conn, "select rowbell.set_index('objects.orders', '{}') "
                                    "or rowbell.subscription_set_as(null, 'objects.orders', '{}')"),
                     "f");
    ck_assert_str_eq(
        sql_text(conn, "select string_agg(problem, ', ') from rowbell.doctor() where subject ~ 'objects|paid'"), "");
    sql_run(conn, "select rowbell.set_type_source('paid', null), rowbell.set_type_source('changed', null),"
                  "  rowbell.record('paid', 'orders/1')");
    shop_await_no_builder();
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "building", 120);
    add_sampled_loop_test(tcase, an_order_that_is_saved_in_steps_is_one_event_with_its_lines, 0, 2);
    add_long_loop_test(tcase, each_tenant_gets_what_was_committed_for_it_once, 0, 2);
    add_long_loop_test(tcase, a_tenant_in_doubt_gets_nothing_even_after_pruning, 0, sizeof doubts / sizeof *doubts);
    add_long_test(tcase, a_parent_that_moves_concurrently_leaves_the_tenant_in_doubt);
    add_long_loop_test(tcase, a_broken_type_poisons_its_job_and_stops_nothing_else, 0, sizeof faults / sizeof *faults);
    add_long_loop_test(tcase, a_root_without_its_column_or_without_net_makes_no_event, 0, 2);
    add_long_test(tcase, the_types_of_a_busy_row_keep_its_order_in_few_batches);
    add_long_test(tcase, a_short_turn_ends_its_first_job_and_postpones_all_from_some_other);
    add_long_test(tcase, the_context_of_a_child_stays_with_its_tenant);
    add_long_test(tcase, a_transaction_is_not_taken_for_a_former_one_with_its_id);
    add_long_loop_test(tcase, a_change_waits_for_a_repair_in_one_poisoned_job, 0, sizeof delays / sizeof *delays);
    add_long_test(tcase, a_bulk_write_raises_one_alert_and_pages_read_again);
    add_long_test(tcase, migrations_lose_no_event_and_stop_no_writer);
    add_long_test(tcase, operations_watch_subscopes_and_deep_children_are_followed);
    add_long_loop_test(tcase, a_test_transaction_gets_its_objects_and_keeps_its_settings, 0, 2);
    add_long_loop_test(tcase, plans_that_are_lost_while_a_table_is_open_poison_no_job, 0, 2);
    add_long_test(tcase, an_operator_builds_nothing_that_it_may_not_read);
    add_long_test(tcase, an_operator_builds_an_order_with_the_lines_of_its_commit);
    add_long_test(tcase, a_mistake_is_refused_with_its_remedy);
}

int main(void) {
    return suite_main("objects", add_tests);
}
