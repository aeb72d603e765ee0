// Several jobs of one subject in a claim. tests/dispatcher/sim has their faults.
#include "tests/dispatcher/broker/world.h"

// The first claim then finds all jobs.
static void start_after_fan_out(void) {
    start_relay();
    sql_wait(conn, HANG_MS, "select not exists (select from rowbell.events where fanned_out_at is null)");
    start_dispatcher();
}

static const struct {
    enum broker_kind kind;
    const char *flag;
} bursts[] = {{BROKER_REDIS, "--fence"},
              {BROKER_NATS, "--context"},
              {BROKER_KAFKA, "--tombstones"},
              {BROKER_RABBITMQ, "--context"},
              {BROKER_SQS, "--topic=rowbell_posts.fifo"}};

START_TEST(bursts_are_claimed_at_once_and_arrive_in_order) {
    server_start(bursts[_i].kind, nullptr);
    ADD("--type", "posts.*", bursts[_i].flag);
    sql_run(conn, "create table leases (token bigint);"
                  "create function note() returns trigger language plpgsql security definer as "
                  "  'begin insert into public.leases values (new.lease_token); return null; end';"
                  "create trigger note after update on rowbell.jobs for each row execute function note();"
                  "do $$ begin for i in 1..10 loop "
                  "  insert into posts values (i); update posts set title = 'new' where id = i::text;"
                  "  delete from posts where id = i::text; insert into posts values (i);"
                  "end loop; end $$");
    start_after_fan_out();
    wait_delivered();
    expect_complete_and_ordered();
    expect_sql("select count(*) >= 40 from leases where token = (select min(token) from leases)", "t");
    expect_sql("select string_agg(distinct type, ' ') "
               "  from (select distinct on (key) headers ->> 'type' as type from got order by key, n desc) newest",
               "posts.create");
}

START_TEST(a_refused_message_holds_the_rest_of_its_burst) {
    server_start(BROKER_NATS, nullptr);
    ADD("--type", "order.*");
    sql_run(conn, "select rowbell.record('order.paid', s, jsonb_build_object('text', "
                  "         repeat('x', case when (s, i) = ('a', 3) then 200000 else 1 end))) "
                  "  from generate_series(1, 9) i, unnest('{a,b}'::text[]) s order by i");
    start_after_fan_out();
    sql_wait(
        conn, HANG_MS,
        "select (count(*), count(*) filter (where blocked), count(*) filter (where state = 'poisoned')) = (7, 6, 1) "
        "   and not exists (select from rowbell.jobs) from rowbell.jobs_waiting");
    server_read(conn);
    expect_sql("select count(distinct headers ->> 'id') from got where key = 'a'", "2");
    sql_run(conn, "select rowbell.cancel_job('bus', event_seq) from rowbell.jobs_waiting where state = 'poisoned';"
                  "delete from rowbell.jobs_waiting where state = 'cancelled';"
                  "update rowbell.events set fanout = '{}' where length(data ->> 'text') > 1");
    wait_delivered();
    expect_complete_and_ordered();
}

void waves_tests(Suite *suite) {
    TCase *tcase = broker_case(suite, "waves", false);
    tcase_add_loop_test(tcase, bursts_are_claimed_at_once_and_arrive_in_order, 0, 1);
    add_long_loop_test(tcase, bursts_are_claimed_at_once_and_arrive_in_order, 1, 3);
    add_long_test(tcase, a_refused_message_holds_the_rest_of_its_burst);
}

void waves_rabbitmq_tests(TCase *tcase) {
    tcase_add_loop_test(tcase, bursts_are_claimed_at_once_and_arrive_in_order, 3, 4);
}

void waves_sqs_tests(TCase *tcase) {
    tcase_add_loop_test(tcase, bursts_are_claimed_at_once_and_arrive_in_order, 4, 5);
}
