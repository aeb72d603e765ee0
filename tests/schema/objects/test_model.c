// Random transactions against a model: their object events are the difference between the objects before and after.
// dev/test --seed gives other runs. dev/reconcile --objects has concurrent writers and faults.
#include "tests/schema/objects/shop.h"
#include <stdio.h>
#include <stdlib.h>

constexpr int TRANSACTIONS = 40;

// Each statement has a savepoint, and one in five is rolled back. %1$s and %2$s are orders, and %3$s is a shop.
static const char writer[] =
    "create sequence numbers start 1000;"
    "create function write() returns void language plpgsql as $$ declare statements text[] := array["
    "  'insert into orders select %1$s, tenant, id, 1, ''paid'', 0 from shops where id = %3$s',"
    "  'insert into orders select %1$s, tenant, id, 1, ''open'', 0 from shops where id = %3$s',"
    "  'update orders set total = nextval(''numbers'') where id in (%1$s, %2$s)',"
    "  'update orders set status = case status when ''paid'' then ''open'' else ''paid'' end where id = %1$s',"
    "  'update orders o set tenant = s.tenant, shop_id = s.id from shops s where o.id = %1$s and s.id = %3$s',"
    "  'delete from orders where id = %1$s',"
    "  'insert into lines select n, %1$s, n from nextval(''numbers'') n',"
    "  'update lines set sku = nextval(''numbers'') where order_id = %1$s',"
    "  'update lines set order_id = %2$s where order_id = %1$s',"
    "  'delete from lines where order_id = %1$s'];"
    "begin for i in 0 .. (20 * random() ^ 2)::int loop begin"
    "  execute format(statements[1 + floor(10 * random())], ceil(5 * random()), ceil(5 * random()),"
    "                 (array[1, 2, 99])[1 + floor(3 * random())]);"
    "  if random() < 0.2 then raise check_violation; end if;"
    "exception when integrity_constraint_violation then end; end loop; end $$";

// An object that ends as it began may have an event or not.
static const char model[] =
    "create view after as select tenant as scope, id::text as key, status, total,"
    "  to_jsonb(array(select sku from lines where order_id = o.id order by id)) as skus from orders o;"
    "create table before as table after; create table checked as select 0::bigint as seq;"
    "create view expected as select type, scope, key,"
    "    case when b is null then 'create' when a is null then 'delete' else 'update' end as op,"
    "    to_jsonb(coalesce(a.total, b.total)) as total, coalesce(a.skus, b.skus) as skus,"
    "    a::text is distinct from b::text as is_needed"
    "  from before b full join after a using (scope, key), unnest('{paid,changed}'::text[]) as type"
    "  where type = 'changed' or a.status = 'paid' and b.status is distinct from 'paid';"
    "create view got as select type, scope, data ->> 'key' as key, data ->> 'op' as op,"
    "    data #> '{object,total}' as total, jsonb_path_query_array(data, '$.object.lines.sku') as skus"
    "  from objects where seq > (table checked)";

static const char differences[] =
    "select string_agg(d::text, ' ') from ("
    "  (select 'wrong', * from got except all select 'wrong', type, scope, key, op, total, skus from expected) union all"
    "  (select 'lost', type, scope, key, op, total, skus from expected where is_needed except select 'lost', * from got)) d";

START_TEST(random_transactions_give_the_committed_objects) {
    const char *seed = getenv("ROWBELL_TEST_SEED");
    PGconn *conn = shop_open(_i);
    char set_seed[100];
    snprintf(set_seed, sizeof set_seed, "select setseed(hashtext('%.20s %d') / 2.0 ^ 31)", seed ? seed : "1", _i);
    sql_run(conn, set_seed);
    sql_run(conn, writer);
    sql_run(conn, model);
    shop_start();
    for (int i = 0; i < TRANSACTIONS; i++) {
        sql_run(conn, "select write()");
        shop_settle();
        ck_assert_str_eq(shop_poison(), "");
        const char *difference = sql_text(conn, differences);
        ck_assert_msg(!*difference, "transaction %d: %s; the last events: %s", i, difference, shop_trace());
        sql_run(conn, "delete from before; insert into before table after;"
                      "update checked set seq = (select coalesce(max(seq), 0) from objects)");
    }
    ck_assert_int_gt(sql_int(conn, "select count(*) from objects"), TRANSACTIONS / 2);
}
END_TEST

static void add_tests(Suite *suite) {
    add_long_loop_test(suite_case(suite, "model", 120), random_transactions_give_the_committed_objects, 0, 2);
}

int main(void) {
    return suite_main("objects_model", add_tests);
}
