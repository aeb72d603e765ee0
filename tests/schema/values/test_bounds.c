// Values that cannot simply be printed: deep JSON, short numbers with long texts, money, and the option `shapes`.
#include "tests/schema/values/world.h"
#include "tests/support/cluster.h"
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

// An SQL expression for JSON with this many levels.
static const char *nested(int levels) {
    return text("(repeat('{\"a\":', %d) || '[]' || repeat('}', %d))", levels - 1, levels - 1);
}

START_TEST(json_of_over_1000_levels_is_left_out) {
    static const char *const types[] = {"jsonb", "json"};
    orders("`include`: [`note`]");
    worker("w", "a", "`include`: [`note`]");
    for (int i = 0; i < 2; i++) {
        sql_run(admin, text("alter table orders alter note type %s using null", types[i]));
        sql_run(
            admin,
            text(
                "insert into orders (id, tenant, note) select %d + n, 'a', body::%s from unnest(array[%s, %s, %s]) with ordinality as u (body, n)",
                10 * i, types[i], nested(1000), nested(1001), nested(5000)));
        fan_out();
        EXPECT(
            one, "{f,t,t}",
            "select array_agg(data ? 'omitted' order by subject) from rowbell.worker_fetch('w', 9, '1 hour') where data ->> 'op' = 'create'");
    }
}

START_TEST(deep_data_gets_its_context_as_far_as_the_stack_allows) {
    set_up("{}");
    sql_run(one, text("select rowbell.add_worker('audit', '{mail}', 't', %s)",
                      json("`context`: true, `condition`: `$.context.user == 7`")));
    sql_run(one,
            text("set rowbell.context = '{\"user\": 7}';"
                 "select rowbell.record('mail', 'deep', %s::jsonb, 't'), rowbell.record('mail', 'flat', '{}', 't')",
                 nested(5000)));
    if (_i == 1) {
        sql_run(fixture_admin(), text("alter database %s set max_stack_depth = 200", PQdb(admin)));
    }
    fan_out();
    EXPECT(one, "2", "select count(*) from rowbell.worker_fetch('w', 9, '1 hour')");
    EXPECT(one, _i ? "{flat7}" : "{deep7,flat7}",
           "select array_agg(subject || (data #>> '{context,user}')) from rowbell.worker_fetch('audit', 9, '1 hour')");
    EXPECT(fixture_connect(), _i ? "the data has too many levels to add the context" : "",
           "select min(rowbell.condition_lacks(subscription_id, event_seq)) from rowbell.jobs_waiting");
}

START_TEST(a_text_in_a_context_is_no_exponent) {
    static const char context[] = "{\"actor\": \"user:123e4567-e89b\", \"b\": \"\\\",[1e131071\", \"n\": 1e0002}";
    orders("`context`: true");
    worker("w", "a", "`context`: true");
    sql_run(admin,
            text("select set_config('rowbell.context', '%s', true); insert into orders values (1, 'a')", context));
    fan_out();
    EXPECT(one, "t", "select data -> 'context' = '%s' from rowbell.worker_fetch('w')", context);
}

START_TEST(shapes_equal_to_jsonb_and_run_no_check_of_a_domain) {
    static const char columns[] =
        "`include`: [`price`, `prices`, `tags`, `no_tags`, `span`, `spans`, `grid`, `body`, `whole`]";
    orders("");
    sql_run(fixture_admin(), "create extension hstore");
    sql_run(
        admin,
        "set timezone = 'UTC'; create type mood as enum ('a b', 'NULL'); create domain positive as numeric;"
        "create type amount as (currency text, gone int, value positive); alter type amount drop attribute gone;"
        "create type whole as (a amount[], at timestamptz, ok bool, j jsonb, h hstore, i interval, f float8[], m money, r int4range, b bytea);"
        "alter table orders add price amount, add prices amount[], add tags hstore, add no_tags hstore,"
        "  add span interval, add spans interval[], add grid mood[], add body jsonb, add whole whole");
    sql_run(admin, text("select rowbell.set_published('orders', %s)", json(columns)));
    worker("before", "a", "`include`: [`price`, `span`]");
    worker("w", "a", text("%s, `shapes`: `postgres`", columns));
    sql_run(admin,
            "insert into orders select 1, 'a', null, null, null, ('EUR', 42)::amount, list, tags, '', '90 minutes',"
            "  '{1 year -2 days,NULL}', '{{a b,NULL},{\"NULL\",a b}}', '\"PT1H\"',"
            "  (list, now(), true, '{\"a\": [1]}', tags, '1 day', '{0.1,NaN}', 1234.5, '[1,3)', 'ab')::whole"
            "  from (values (e'\"\",(\\\\)\\n=> ')) as v (odd), hstore(array[odd, odd, 'b', null]) as tags,"
            "       lateral (select array[(odd, 1.50), ('', null), (null, null), null]::amount[]) as l (list);"
            "alter domain positive add check (false) not valid");
    JOBS("before", "{op: create, key: 1, new: {span: PT1H30M, price: (EUR,42)}}");
    EXPECT(one, sql_text(admin, "select to_jsonb(o) - '{id,tenant,status,total,note}'::text[] from orders o"),
           "select data -> 'new' from rowbell.worker_fetch('w', 1, '1 hour')");

    sql_run(admin, "delete from orders; alter type amount add attribute later int");
    fan_out();
    EXPECT(
        one, "(EUR,42) 01:30:00",
        "select concat(data #>> '{old,price}', ' ', data #>> '{old,span}') from rowbell.worker_fetch('w', 9) where data ->> 'op' = 'delete'");
}

// ---- with a server that inherits the test's limits and variables

// The login of the common server makes no difference there.
static void only_once(void) {
    if (!fixture_is_superuser()) {
        fixture_skip("runs only as the superuser");
    }
}

// Connects `admin` to it, and publishes and indexes the table t, whose key is id.
static struct cluster *own_server(const char *definitions, const char *included) {
    const char *out, *err;
    struct cluster *cluster = cluster_new();
    cluster_start_primary(cluster);
    int status =
        program_run("rowbell", WITH("migrate", "--database-url", clusters_url(&cluster, 1, "any")), &out, &err);
    ck_assert_msg(status == 0, "%.1000s", err);
    admin = cluster_connect(cluster);
    sql_run(admin, definitions);
    sql_run(admin, text("select rowbell.publish_table('t', %s); select rowbell.add_index('i', '{t.*}', null, %s)",
                        json(text("`include`: [%s]", included)), json("`target`: `postgres`")));
    return cluster;
}

#define DOCUMENTS                                                                                                      \
    "rowbell.index_read((select id from rowbell.subscriptions where name = 'i'), array(select event_seq from rowbell.event_values))"

START_TEST(long_numbers_are_measured_within_256_megabytes) {
    static const char *const numbers[] = {"1e131071", "0e-16383"};
    only_once();
    ck_assert_int_eq(setrlimit(RLIMIT_DATA, &(struct rlimit){256 << 20, 256 << 20}), 0);
    own_server(
        "create domain document as jsonb; create type wrapped as (n int, body document);"
        "create table t (id serial primary key, a jsonb, b json, c numeric[], d wrapped, ds wrapped[], f document[], g jsonpath);"
        "select rowbell.declare_type('x')",
        "`a`, `b`, `c`, `d`, `ds`, `f`, `g`");
    for (int i = 0; i < 2; i++) {
        const char *list = text("('[' || repeat('%s,', 7000) || '1]')", numbers[i]);
        sql_run(
            admin,
            text("insert into t (a, b, c, d, g, ds, f) select l::jsonb, l::json, translate(l, '[]', '{}')::numeric[],"
                 "  (1, l::jsonb)::wrapped, ('$[' || repeat('%s,', 2000) || '1]')::jsonpath," // small as it is stored
                 "  array[(1, l::jsonb)::wrapped], array[l::document] from concat(%s) as l",
                 numbers[i], list));
        EXPECT_ERROR(admin, "54000", "select rowbell.record('x', 's', %s::jsonb)", list);
        EXPECT_ERROR(admin, "54000",
                     "select rowbell.record('x', 's', (repeat('[', 3000) || %s || repeat(']', 3000))::jsonb)", list);
        EXPECT_ERROR(admin, "22023", "select rowbell.apply(jsonb_set(%s, '{schedules,s,data,a}', %s::jsonb))",
                     json("`schedules`: {`s`: {`cron`: `@daily`, `type`: `x`, `data`: {}}}"), list);
    }
    EXPECT(admin, "2", "select count(*) from rowbell.event_values where num_nulls(variadic new) = 7");
    EXPECT(admin, "2", "select count(*) from " DOCUMENTS " where problem ~ 'more than a document may have'");
    sql_run(
        admin,
        "insert into t (a, b, c, d, g, ds, f) select j, j, l, (1, j)::wrapped, '$.a', array[(1, j)::wrapped], array[j]"
        "  from array_fill(1.5, '{3000}') as l, to_jsonb(l) as j");
    EXPECT(admin, "1", "select count(*) from rowbell.event_values where num_nonnulls(variadic new) = 7");
    EXPECT(admin, "1", "select count(document) from " DOCUMENTS);
}

static bool shell(const char *command) {
    return system(command) == 0; // NOLINT(cert-env33-c)
}

START_TEST(money_keeps_its_amount_in_a_currency_without_cents) {
    char locales[] = "/tmp/rowbell-locales-XXXXXX";
    only_once();
    if (access("/usr/share/i18n/locales/ja_JP", R_OK) != 0) {
        fixture_skip("needs the package locales");
    }
    ck_assert(mkdtemp(locales) && chmod(locales, 0755) == 0);
    ck_assert(shell(text("umask 022; localedef -i ja_JP -f UTF-8 %s/ja_JP.UTF-8", locales)));
    setenv("LOCPATH", locales, 1);
    setenv("LSAN_OPTIONS", "detect_leaks=0", 1); // with LOCPATH, glibc leaks in the programs that the test starts
    struct cluster *cluster =
        own_server("create type priced as (price money); create domain cost as money;"
                   "create table t (id money primary key, a cost, b money[], c priced, d priced[])",
                   "`a`, `b`, `c`, `d`");
    sql_run(admin, "set lc_monetary = 'ja_JP.UTF-8'");
    EXPECT(admin, "\"$9.00\"", "select rowbell.value_of(900::money)");
    sql_run(admin, "alter database postgres set lc_monetary = 'ja_JP.UTF-8'; set lc_monetary = 'C';"
                   "insert into t values (9, 9, '{9}', '(9)', '{(9)}')");
    EXPECT(admin, "[\"￥900\", [\"￥900\"], \"(￥900)\", [\"(￥900)\"]]",
           "select to_jsonb(new) from rowbell.event_values");
    EXPECT(admin, "{\"a\": \"￥900\", \"b\": [\"￥900\"], \"c\": \"(￥900)\", \"d\": [\"(￥900)\"], \"id\": \"￥900\"}",
           "select document from " DOCUMENTS);
    EXPECT(admin, "C", "select current_setting('lc_monetary') from rowbell.value_of(1::money)");

    sql_run(admin, "alter database postgres reset lc_monetary");
    sql_run(admin, "alter system set lc_monetary = 'ja_JP.UTF-8'");
    cluster_shut_down(cluster);
    cluster_start_again(cluster);
    EXPECT(cluster_connect(cluster), "\"￥900\"", "set lc_monetary = 'C'; select rowbell.value_of(9::money)");
    ck_assert(shell(text("rm -r %s", locales)));
}

void value_bound_tests(Suite *suite) {
    TCase *bounds = suite_case(suite, "bounds", 600);
    add_long_test(bounds, json_of_over_1000_levels_is_left_out);
    add_long_test(bounds, shapes_equal_to_jsonb_and_run_no_check_of_a_domain);
    add_long_loop_test(bounds, deep_data_gets_its_context_as_far_as_the_stack_allows, 0, 2);
    add_long_test(bounds, a_text_in_a_context_is_no_exponent);
    add_long_test(bounds, money_keeps_its_amount_in_a_currency_without_cents);

    TCase *capped = suite_long_case(suite, "capped", 600);
#ifdef SANITIZED // their shadow memory is beyond any cap
    suite_skip_case(capped, "not under the sanitizers");
#endif
    tcase_add_test(capped, long_numbers_are_measured_within_256_megabytes);
}
