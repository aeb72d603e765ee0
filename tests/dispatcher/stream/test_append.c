// Appending to the stream log, and notifying the gateways (G5, G6).
#include "common/redis/stream_message.h"
#include "tests/dispatcher/world.h"
#include "tests/support/gateway.h"
#include "tests/support/stream_keys.h"
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>

static int stream_subscription(PGconn *conn) {
    return (int)sql_int(conn, "select id from rowbell.subscriptions where name = 'stream'");
}

#define BROKEN_LINKS                                                                                                   \
    "select count(*) from (select prev, lag(position) over (order by position) as before from rowbell.stream_log) l "  \
    "where before is not null and prev <> before"

START_TEST(the_chain_has_no_gap_with_two_appenders) { // G5, G6
    PGconn *conn = fresh();
    struct daemon *first = start(sse_only), *second = start(sse_only);
    int stream = stream_subscription(conn);
    PGconn *other = fixture_connect();
    for (int i = 0; i < 60; i++) {
        queue(conn, stream, 20);
        queue(other, stream, 1);
    }
    queue(conn, stream, 3000);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(sql_int(conn, "select count(distinct event_seq) from rowbell.stream_log where event_seq > 0"),
                     4260);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.stream_log where event_seq > 0"), 4260);
    ck_assert_int_eq(sql_int(conn, BROKEN_LINKS), 0);
    ck_assert_int_eq(sql_int(conn,
                             "select count(*) from rowbell.stream_log where event_seq > 0 and (name <> 'posts' or op "
                             "<> 'create' or key is null)"),
                     0);
    stop(first);
    stop(second);
}
END_TEST

START_TEST(a_new_timeline_moves_the_positions_on) { // G6
    PGconn *conn = fresh();
    sql_run(conn,
            "update rowbell.streams set timeline = '00000000'; create table began as select clock_timestamp() as at");
    queue(conn, stream_subscription(conn), 2);
    start(sse_only);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.stream_log, began where event_seq > 0 and position > "
                                   "(extract(epoch from at) + 60) * 1000000"),
                     2);
    ck_assert_str_ne(sql_text(conn, "select timeline from rowbell.streams"), "00000000");
    ck_assert_int_eq(sql_int(conn, BROKEN_LINKS), 0);
    queue(conn, stream_subscription(conn), 2);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_int_eq(sql_int(conn, BROKEN_LINKS), 0);
    ck_assert_int_eq(sql_int(conn, "select max(position) - min(position) from rowbell.stream_log where event_seq > 0"),
                     3);
}
END_TEST

// After a TRUNCATE, or a restore without this table's data. In the second run, the entry is refused for the fifth time.
START_TEST(an_emptied_log_starts_again) {
    PGconn *conn = fresh();
    sql_run(conn, "truncate rowbell.stream_log");
    queue(conn, stream_subscription(conn), 1);
    if (_i == 1) {
        sql_run(conn, "alter table rowbell.stream_log add check (key is null); update rowbell.jobs set attempts = 4");
    }
    start(sse_only);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    ck_assert_str_eq(sql_text(conn, "select string_agg(prev || ' ' || op, ',') from rowbell.stream_log"),
                     _i == 1 ? "0 damaged" : "0 create");
}
END_TEST

START_TEST(a_bad_entry_does_not_block_the_others) {
    PGconn *conn = fresh();
    sql_run(conn, "alter table rowbell.stream_log add constraint odd check (key is distinct from '5')");
    // The job cannot use up its attempts until the test sets them to 4.
    sql_run(
        conn,
        "create function stay() returns trigger language plpgsql as 'begin new.attempts := 2; return new; end';"
        "create trigger stay before update on rowbell.jobs for each row when (new.attempts = 3) execute function stay()");
    int stream = stream_subscription(conn);
    queue(conn, stream, 10);
    struct daemon *daemon = start(sse_only);
    sql_wait(conn, WAIT_MS, "select count(*) = 9 from rowbell.stream_log where event_seq > 0");
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.jobs where attempts >= 1");
    queue(conn, stream, 10);
    sql_wait(conn, WAIT_MS, "select count(*) = 19 from rowbell.stream_log where event_seq > 0");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 1); // it still waits for its turns
    sql_run(conn, "update rowbell.jobs set attempts = 4"); // the fifth failure comes with the next try
    daemon_wait_log(daemon, "job_poisoned", WAIT_MS);
    sql_wait(conn, WAIT_MS, "select count(*) = 1 from rowbell.jobs_waiting where state = 'poisoned' and attempts = 5");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 0);
    ck_assert_int_eq(sql_int(conn, BROKEN_LINKS), 0);
    stop(daemon);
}
END_TEST

struct listener {
    PGconn *conn;
    PGnotify *notify;
};
static bool was_notified(void *arg) {
    struct listener *listener = arg;
    ck_assert_int_eq(PQconsumeInput(listener->conn), 1);
    listener->notify = PQnotifies(listener->conn);
    return listener->notify != nullptr;
}

START_TEST(without_redis_gateways_are_notified) {
    PGconn *conn = fresh();
    sql_run(conn, "listen rowbell_stream");
    start(sse_only);
    queue(conn, stream_subscription(conn), 3);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    struct listener listener = {.conn = conn}; // the notification may arrive after the commit is visible
    wait_for(was_notified, &listener, HANG_MS, "a notification");
    ck_assert_int_eq(atoll(listener.notify->extra), sql_int(conn, "select max(position) from rowbell.stream_log"));
    PQfreemem(listener.notify);
}
END_TEST

START_TEST(a_slow_append_notifies_after_its_commit) { // G8
    PGconn *conn = fresh();
    sql_run(conn, "create table notified (xid xid, commit_mode text); grant insert on notified to public;"
                  "create or replace function rowbell.notify(channel text, payload text) returns void language sql as"
                  "  $$ insert into public.notified select pg_current_xact_id()::xid,"
                  "            current_setting('synchronous_commit') where channel = 'rowbell_stream' $$;"
                  "create function slow() returns trigger language plpgsql as"
                  "  $$ begin perform pg_sleep(0.01); return null; end $$;"
                  "create trigger slow after insert on rowbell.stream_log execute function slow()");
    start(sse_only);
    queue(conn, stream_subscription(conn), 1);
    sql_wait(conn, WAIT_MS, "select exists (select from notified)");
    sql_run(conn, "delete from notified");
    queue(conn, stream_subscription(conn), 1);
    sql_wait(conn, WAIT_MS, "select exists (select from notified where commit_mode = 'off')");
    ck_assert_int_eq(sql_int(conn, "select count(*) from notified n join rowbell.stream_log l on l.xmin = n.xid"), 0);
}
END_TEST

START_TEST(with_redis_only_gateways_without_it_are_notified) {
    PGconn *conn = fresh();
    sql_run(conn, "listen rowbell_stream; listen rowbell_stream_no_redis");
    bool gateway_has_redis = _i == 1;
    gateway_start(gateway_has_redis ? WITH("--redis-url", fixture_redis()) : nullptr);
    start(WITH("--lanes", "sse", "--redis-url", fixture_redis()));
    queue(conn, stream_subscription(conn), 3);
    sql_wait(conn, WAIT_MS, NO_JOBS);
    sql_run(conn, "listen last; notify last");
    struct listener listener = {.conn = conn};
    wait_for(was_notified, &listener, HANG_MS, "a notification");
    ck_assert_str_eq(listener.notify->relname, gateway_has_redis ? "last" : "rowbell_stream_no_redis");
    PQfreemem(listener.notify);
}
END_TEST

static void count_entry(void *arg, const struct stream_entry *entry) {
    int64_t *seen = arg; // how many, the newest position
    ck_assert(seen[1] == 0 || entry->prev == seen[1]);
    ck_assert_str_eq(entry->name, "posts");
    ck_assert_str_eq(entry->op, "create");
    seen[0]++;
    seen[1] = entry->position;
}

START_TEST(entries_are_published_on_redis) {
    PGconn *conn = fresh();
    const char *url = fixture_redis();
    char host[64];
    int port;
    ck_assert_int_eq(sscanf(url, "redis://%63[^:/]:%d", host, &port), 2);
    redisContext *redis = redisConnectWithTimeout(host, port, (struct timeval){.tv_sec = HANG_MS / 1000});
    ck_assert(redis && !redis->err);
    redisSetTimeout(redis, (struct timeval){.tv_sec = HANG_MS / 1000});
    char channel[128];
    snprintf(channel, sizeof channel, "%s", stream_channel_read(conn));
    freeReplyObject(redisCommand(redis, "SUBSCRIBE %s", channel));
    struct daemon *daemon = start((const char *const[]){"--lanes", "sse", "--redis-url", url, nullptr});
    daemon_wait_log(daemon, "redis_connected", WAIT_MS);
    queue(conn, stream_subscription(conn), 450);
    int64_t seen[2] = {0, 0};
    int messages = 0;
    struct stream_keys keys = stream_keys_read(conn);
    while (seen[0] < 450) {
        redisReply *reply;
        ck_assert_int_eq(redisGetReply(redis, (void **)&reply), REDIS_OK);
        ck_assert_int_eq((int)reply->elements, 3);
        ck_assert_int_eq(stream_message_read(reply->element[2]->str, (size_t)reply->element[2]->len, &keys, channel,
                                             count_entry, seen),
                         STREAM_MESSAGE_GOOD);
        freeReplyObject(reply);
        messages++;
    }
    ck_assert_int_eq(messages, 3); // 200 entries each at the most
    ck_assert_int_eq(seen[1], sql_int(conn, "select max(position) from rowbell.stream_log"));
    redisFree(redis);
    stop(daemon);
}
END_TEST

START_TEST(a_stream_job_that_is_held_after_the_resume_is_appended) {
    PGconn *conn = fresh();
    queue(conn, stream_subscription(conn), 3);
    sql_run(conn, "with j as (delete from rowbell.jobs returning *) insert into rowbell.jobs_waiting "
                  "(subscription_id, event_seq, state) select subscription_id, event_seq, 'held' from j");
    start(sse_only);
    sql_wait(conn, WAIT_MS, "select count(*) = 3 from rowbell.stream_log where event_seq > 0");
}
END_TEST

void append_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "append", 60);
    tcase_add_test(tcase, a_stream_job_that_is_held_after_the_resume_is_appended);
    add_long_test(tcase, the_chain_has_no_gap_with_two_appenders);
    add_long_loop_test(tcase, an_emptied_log_starts_again, 0, 2);
    tcase_add_test(tcase, a_new_timeline_moves_the_positions_on);
    add_long_test(tcase, a_bad_entry_does_not_block_the_others);
    tcase_add_test(tcase, without_redis_gateways_are_notified);
    add_long_test(tcase, a_slow_append_notifies_after_its_commit);
    add_long_loop_test(tcase, with_redis_only_gateways_without_it_are_notified, 0, 2);
    tcase_add_test(tcase, entries_are_published_on_redis);
}
