// Values are read for many jobs at once, and each job still gets what it would get alone.
#include "tests/schema/values/world.h"

#define STATUS "`include`: [`status`]"
#define HOOK "(select id from rowbell.subscriptions where name = 'hook')"
#define SEQS "array(select event_seq from rowbell.jobs where subscription_id = " HOOK ")"
#define BATCH "rowbell.values_of_jobs(" HOOK ", " SEQS ", " SEQS "::int[])"

#define CLAIM(jobs)                                                                                                    \
    "(select array_agg(subscription_id) as ids, array_agg(event_seq) as seqs from rowbell.jobs where " jobs ") j,"     \
    " rowbell.claim_values(j.ids, j.seqs, j.ids) v"

// Returns how often a query calls a function. The session is new, so it has counted nothing else.
static int64_t calls(const char *function, const char *query) {
    PGconn *conn = open_session(app_url);
    sql_run(conn, text("begin; %s", query));
    int64_t count = sql_int(conn, text("select pg_stat_get_xact_function_calls('rowbell.%s'::regproc)", function));
    sql_run(conn, "rollback");
    return count;
}

static void count_calls(void) {
    sql_run(fixture_admin(), text("alter database %s set track_functions = pl;"
                                  "grant select on rowbell.jobs, rowbell.subscriptions to public;"
                                  "grant execute on function rowbell.claim_values, rowbell.values_of_jobs to public;"
                                  "grant execute on function rowbell.condition_verdicts to public",
                                  PQdb(admin)));
}

START_TEST(rights_are_checked_once_for_a_batch) {
    orders(STATUS);
    webhook("hook", receiver_start(), STATUS ", `condition`: `$.new.status != null`");
    worker("w", "a", STATUS);
    sql_run(admin, "insert into orders select i, 'a', i from generate_series(1, 50) i; update orders set total = 1");
    fan_out();
    count_calls();
    ck_assert_int_eq(calls("columns_denied", "select from " BATCH), 1);
    ck_assert_int_eq(calls("columns_denied", "select from rowbell.condition_verdicts(" HOOK ", " SEQS ")"), 1);
    ck_assert_int_eq(calls("columns_denied", "select from rowbell.worker_fetch('w', 100)"), 2);
    EXPECT(one, "100",
           "select count(*) from rowbell.worker_fetch('w', 100) where data #> '{new,status}' = data -> 'key'");
}

START_TEST(a_fetch_reads_few_values_that_do_not_fit) {
    orders(STATUS);
    worker("w", "a", STATUS ", `shapes`: `postgres`"); // which makes a call for each job
    sql_run(admin, "insert into orders select i, 'a', repeat('x', 60000) from generate_series(1, 60) i");
    fan_out();
    count_calls();
    ck_assert_int_eq(calls("values_shaped", "select from rowbell.worker_fetch('w', 1000)"), 18);
    EXPECT(one, "17", "select count(*) from rowbell.worker_fetch('w', 1000)");
}

// The events differ in their table, their scope, their columns, and in whether a name has changed its column since.
START_TEST(no_job_gets_the_rights_of_another_in_its_batch) {
    orders(STATUS);
    sql_run(admin, text("create table closed (like orders including all); grant select on closed to %s;"
                        "select rowbell.publish_table('closed', %s)",
                        PQuser(one), json(STATUS ", `scope`: `tenant`, `net`: false")));
    sql_run(one, text("select rowbell.add_webhook('hook', '%s', '{orders.*,closed.*}', 'a', %s)",
                      receiver_url(receiver_start()), json(STATUS ", `allow_http`: true, `format`: `hasura`")));
    sql_run(admin, "insert into orders select i, 'a', 'v' || i, 0, 'secret' from generate_series(1, 4) i;"
                   "insert into closed values (5, 'a', 'secret');"
                   "alter table orders rename status to state; alter table orders rename note to status;"
                   "insert into orders values (6, 'a', 'v6', 0, 'secret');"
                   "alter table orders rename status to note; alter table orders rename state to status;"
                   "delete from orders where id = 1");
    fan_out();
    // The first two have no origin, like those of schema 35.
    sql_run(admin, text("revoke select on orders, closed from %1$s; grant select (status) on orders to %1$s;"
                        "update rowbell.event_values v set columns = columns[:1] from rowbell.events e"
                        " where e.seq = v.event_seq and e.op = 'create' and e.key in ('1', '2');"
                        "update rowbell.published set reused_seq = (select min(event_seq) from rowbell.event_values);"
                        "update rowbell.events set scope = 'b' where key = '4'",
                        PQuser(one)));
    EXPECT(
        admin, "- v2 v3 scope closed - v1",
        "select string_agg(coalesce(substring(data from 'v[0-9]|secret'), substring(denied from 'scope|closed'), '-'),"
        "                  ' ' order by seq) from " BATCH);
    EXPECT(admin, "7",
           "select count(*) from " BATCH " b, rowbell.values_of_jobs(" HOOK ", array[b.seq], array[b.seq::int]) a"
           " where (b.data, b.is_body, b.denied) is not distinct from (a.data, a.is_body, a.denied)");
    sql_run(admin, "update rowbell.events set fanout = '{}'");
    EXPECT(admin, "7", "select count(*) from " BATCH " where data is null and denied ~ 'to this webhook or broker'");
}

// Adds a webhook in the scope a, and gives it to an owner whose rights are not checked now.
static void hook_of(const char *owner, const char *name, const char *include) {
    sql_run(admin, text("select rowbell.add_webhook('%1$s', 'https://127.0.0.1:1/', '{orders.*}', 'a', %2$s);"
                        "update rowbell.subscriptions set owner = '%3$s' where name = '%1$s'",
                        name, json(text("`include`: [%s]", include)), owner));
}

// Returns what a claim gives each job: the new values, or the word that tells one refusal from another.
static const char *outcomes(const char *claim) {
    return sql_text(admin, text("select string_agg(coalesce(translate(data::jsonb ->> 'new', '\" ', ''),"
                                "                           substring(denied from 'chosen|column [a-z]+|scope')),"
                                "                  ', ' order by subscription_id, seq) from %s",
                                claim));
}

// A claim reads its jobs in the order of owner, steering, columns and seq. Each job here differs from the one before it
// in one thing that decides access.
START_TEST(a_claim_shares_a_check_of_rights_only_between_equal_jobs) {
    orders("`include`: [`note`, `status`, `total`]");
    hook_of(PQuser(admin), "wide", "`note`, `status`");
    hook_of(PQuser(admin), "narrow", "`status`");
    hook_of("pg_monitor", "stranger", "`status`");
    hook_of(PQuser(one), "greedy", "`note`, `status`");
    hook_of(PQuser(one), "hook", "`status`");
    hook_of(PQuser(one), "other", "`total`");
    hook_of(PQuser(one), "steered", "`status`");
    hook_of(PQuser(one), "moved", "`status`");
    sql_run(admin, "insert into orders select i, 'a', 'v' || i, 0, 'secret' from generate_series(1, 7) i");
    fan_out();
    sql_run(admin, text("revoke select on orders from %1$s; grant select (status) on orders to %1$s;"
                        "update rowbell.subscriptions set steered_by = '{pg_monitor}' where name = 'steered';"
                        "update rowbell.subscriptions set scope = 'b' where name = 'moved'",
                        PQuser(one)));
    static const char *const pairs[][2] = {
        {"wide,narrow", "{note:secret,status:v1}, {status:v1}"},
        {"narrow,stranger", "{status:v1}, column status"},
        {"greedy,hook", "column note, {status:v1}"},
        {"hook,other", "{status:v1}, column total"},
        {"hook,steered", "{status:v1}, chosen"},
        {"hook,moved", "{status:v1}, scope"},
    };
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        ck_assert_str_eq(outcomes(text(CLAIM("event_seq = (select min(event_seq) from rowbell.jobs) and subscription_id"
                                             " in (select id from rowbell.subscriptions where name = any ('{%s}'))"),
                                       pairs[i][0])),
                         pairs[i][1]);
    }

    count_calls();
    ck_assert_int_eq(calls("columns_denied", "select from " CLAIM("subscription_id < " HOOK " - 2")), 1);

    // 2 is detached from its table. 4 has one more value, so its origin counts as a name. 6 and 7 have no origin, and
    // a name has passed to another column between them.
    sql_run(admin, "update rowbell.event_values set published_id = null where new[2] = '\"v2\"';"
                   "update rowbell.event_values set new = new || new[1] where new[2] = '\"v4\"';"
                   "update rowbell.event_values set columns = columns[:3] where new[2] in ('\"v6\"', '\"v7\"');"
                   "update rowbell.published set reused_seq = (select max(event_seq) - 1 from rowbell.event_values)");
    ck_assert_str_eq(outcomes(CLAIM("subscription_id = " HOOK)),
                     "{status:v1}, {}, {status:v3}, {}, {status:v5}, {}, {status:v7}");
    sql_run(admin, "update rowbell.events set fanout = '{}' where key = '1'");
    EXPECT(admin, "1", "select count(*) from " BATCH " where data is null and denied ~ 'to this webhook or broker'");
    sql_run(admin, "update rowbell.subscriptions set kind = 'worker' where name = 'hook'");
    EXPECT(admin, "7", "select count(*) from " BATCH " where data is null and denied ~ 'to this webhook or broker'");
}

// Returns the verdict of each worker for the newest event, from one call.
static const char *verdicts(void) {
    return sql_text(admin,
                    "select string_agg(s.name || ' ' || coalesce(v.verdict::text, '-'), ', ' order by s.id)"
                    "  from (select array_agg(id) as ids, array_agg((select max(seq) from rowbell.events)) as seqs"
                    "          from rowbell.subscriptions where kind = 'worker') p,"
                    "       rowbell.verdicts_of_pass(p.ids, p.seqs) v"
                    "  join rowbell.subscriptions s on s.id = v.subscription_id");
}

START_TEST(a_pass_judges_each_condition_by_its_own_columns_and_rights) {
    orders("`include`: [`status`, `total`]");
    worker("paid", "a", "`condition`: `$.new.status == \\`paid\\``");
    worker("star", "a", "`include`: [`status`, `total`], `condition`: `$.new.status != null && $[*].*.total == 5`");
    worker("filter", "a", STATUS ", `condition`: `exists($.new ? (@.status == \\`paid\\`))`");
    worker("gaps", "a", STATUS ", `condition`: `$.omitted[*] == \\`total\\``");
    worker("bare", "a", "`condition`: `$.new.status == \\`paid\\``");
    sql_run(admin, "update rowbell.subscriptions set condition = '$.new.status' where name = 'bare'"); // it is refused
    worker("changed", "a", "`condition`: `$.new.status == \\`open\\``");
    sql_run(one, text("select rowbell.set_worker('changed', %s)",
                      json("`condition`: `$.new.total == 5 || $.old.total == 5`")));
    sql_run(admin, "insert into orders values (1, 'a', 'paid', 5)");
    ck_assert_str_eq(verdicts(), "paid true, star true, filter true, gaps false, bare -, changed true");
    sql_run(admin, text("revoke select on orders from %1$s; grant select (status) on orders to %1$s", PQuser(one)));
    ck_assert_str_eq(verdicts(), "paid true, star -, filter true, gaps false, bare -, changed -");
    sql_run(admin, "set local rowbell.capture = 'collection'; delete from orders");
    ck_assert_str_eq(verdicts(), "paid false, star false, filter false, gaps false, bare -, changed -");
    sql_run(admin, "truncate orders");
    ck_assert_str_eq(verdicts(), "paid false, star false, filter false, gaps false, bare false, changed false");
}

void value_batch_tests(Suite *suite) {
    TCase *batches = suite_case(suite, "batches", 600);
    add_long_test(batches, rights_are_checked_once_for_a_batch);
    tcase_add_test(batches, no_job_gets_the_rights_of_another_in_its_batch);
    add_long_test(batches, a_claim_shares_a_check_of_rights_only_between_equal_jobs);
    add_long_test(batches, a_pass_judges_each_condition_by_its_own_columns_and_rights);
    add_long_test(batches, a_fetch_reads_few_values_that_do_not_fit);
}
