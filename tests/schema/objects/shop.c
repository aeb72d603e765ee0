#include "tests/schema/objects/shop.h"
#include "tests/support/prepared.h"
#include "tests/support/support.h"
#include <stdio.h>

static PGconn *conn, *admin;

static const char tables[] =
    "create table shops (id int primary key, tenant text, name text default 'shop');"
    "create table customers (id int primary key, email text);"
    "create table orders (id int primary key, tenant text, shop_id int references shops on delete cascade,"
    "  customer_id int default 1 references customers, status text, total int, note text);"
    "create table lines (id int primary key, order_id int references orders on delete cascade, sku text);"
    "create index on lines (order_id); create index on orders (customer_id); create index on orders (shop_id);"
    "insert into customers values (1, 'buyer@shop.test');"
    "insert into shops select i, 'a' from generate_series(1, 30) i; insert into shops values (99, 'b');"
    "insert into orders select i, 'a', i, 1, 'open', 5 from generate_series(1, 30) i;"
    "insert into lines select i, i, 'rope' from generate_series(1, 30) i;"
    "grant select on all tables in schema public to public;"
    "alter default privileges in schema public grant select on tables to public;"
    "select rowbell.publish_table('shops', '{\"scope\": \"tenant\", \"include\": [\"id\"], \"net\": true}'),"
    "  rowbell.publish_table('orders', '{\"include\": [\"status\", \"total\", \"shop_id\"], \"net\": true}'),"
    "  rowbell.publish_table('lines', '{\"include\": [\"order_id\", \"sku\"]}'), rowbell.publish('customers')";

static const char types[] =
    "create function declare(type text, more jsonb) returns void language sql as $$"
    "  select rowbell.declare_type(type, webhook => true);"
    "  select rowbell.set_type_source(type, '{\"from\": \"orders\", \"columns\": [\"total\"],"
    "    \"join\": [\"lines.sku\", \"customers.email\"]}' || current_setting('shop.source')::jsonb || more) $$;"
    "select declare('paid', jsonb_build_object("
    "  'condition', '$.new.status == \"paid\" && !($.old.status == \"paid\")')), declare('changed', '{}')";

PGconn *shop_open(enum shop_tenants tenants) {
    const char *source = "set shop.source = '{\"scope\": \"shops.tenant\"}'", *scope = "";
    if (tenants != BY_PARENT) {
        source = "set shop.source = '{}'";
        scope = "select rowbell.set_published('orders', '{\"scope\": \"tenant\"}')";
    }
    char *setup;
    ck_assert_int_gt(asprintf(&setup, "%s; %s; %s; %s", tables, source, scope, types), 0);
    prepared_database(support_keep(setup));
    conn = fixture_connect();
    admin = fixture_admin();
    sql_run(conn, source);
    sql_run(admin, "create view objects as select e.seq, t.type, e.scope, e.data || v.new[1] as data"
                   "  from rowbell.events e join rowbell.event_types t on t.id = e.type_id"
                   "  join rowbell.event_values v on v.event_seq = e.seq where e.op is null;"
                   "grant select on objects to public; create temp table seen (seq bigint primary key)");
    return conn;
}

void shop_start(void) {
    daemon_start("rowbell-relay", WITH("--database-url", fixture_login("rowbell_relay")));
    daemon_start("rowbell-dispatcher", WITH("--database-url", fixture_login("rowbell_dispatcher"), "--pace", "2ms"));
}

void shop_settle(void) {
    sql_wait(admin, HANG_MS,
             "select not exists (select from rowbell.events where fanned_out_at is null) and not exists ("
             "  select from rowbell.job_states where state not in ('poisoned', 'cancelled'))");
}

void shop_commit(const char *const *transactions) {
    sql_run(admin, "select rowbell.set_subscription_state(name, 'paused') from rowbell.subscriptions "
                   "where kind = 'builder'");
    for (; *transactions; transactions++) {
        sql_run(conn, *transactions);
    }
    sql_wait(admin, HANG_MS, "select count(*) = 0 from rowbell.events where fanned_out_at is null");
    sql_run(admin, "select rowbell.set_subscription_state(name, 'active') from rowbell.subscriptions "
                   "where kind = 'builder'");
    shop_settle();
}

const char *shop_events(void) {
    return sql_text(
        admin,
        "with new as (insert into seen select seq from objects on conflict do nothing returning seq) "
        "select string_agg(concat_ws(' ', type, scope, data ->> 'key', data ->> 'op',"
        "  data #> '{object,total}', case when data -> 'omitted' ? 'lines' then 'omitted'"
        "    when jsonb_array_length(skus) > 5 then jsonb_array_length(skus)::text"
        "    else replace(skus::text, '\"', '') end), '; ' order by data ->> 'key', type desc, data ->> 'op' = 'create', seq) "
        "from objects natural join new, jsonb_path_query_array(data, '$.object.lines.sku') as skus");
}

const char *shop_stream(void) {
    return sql_text(admin, "with new as (insert into seen select event_seq from rowbell.stream_log"
                           "  where name = 'orders' and scope is not null on conflict do nothing returning seq) "
                           "select string_agg(concat_ws(' ', scope, key, op), '; ' order by key, scope, op) "
                           "from rowbell.stream_log join new on seq = event_seq");
}

const char *shop_trace(void) {
    return sql_text(admin, "select string_agg(e::text, ' ') from ("
                           "  select seq, subject, op, scope, fanout, fanout_via, array("
                           "    select a.class from rowbell.attempts a where a.event_seq = seq)"
                           "    from rowbell.events order by seq desc limit 20) e");
}

const char *shop_poison(void) {
    return sql_text(admin, "select string_agg(distinct a.error, '; ') from rowbell.jobs_waiting w"
                           "  join rowbell.attempts a using (subscription_id, event_seq) where w.state = 'poisoned'");
}

void shop_await_no_builder(void) {
    sql_wait(admin, HANG_MS,
             "select rowbell.prune_orphans() >= 0 and count(*) = 0 from rowbell.subscriptions where kind = 'builder'");
}
