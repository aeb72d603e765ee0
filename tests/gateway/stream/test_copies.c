// A copy of the database has the original's id and keys. On a shared Redis, each keeps its own stream (G7).
#include "tests/gateway/stream/world.h"
#include "tests/support/cluster.h"
#include "tests/support/stream_keys.h"
#include <stdio.h>

struct fleet {
    PGconn *conn;
    struct gateway gateway;
    struct watcher watcher;
};

static const char *migrated(struct cluster **server) {
    const char *out, *err;
    world_reset();
    *server = cluster_new();
    cluster_start_primary(*server);
    const char *url = clusters_url(server, 1, "any");
    ck_assert_msg(program_run("rowbell", WITH("migrate", "--database-url", url), &out, &err) == 0, "%s", err);
    ck_assert_msg(program_run("rowbell", WITH("stream", "on", "--database-url", url), &out, &err) == 0, "%s", err);
    PGconn *conn = PQconnectdb(url);
    world_publish_posts(conn);
    PQfinish(conn);
    return url;
}

static void fleet_start(struct fleet *fleet, const char *url, const struct redis *redis) {
    fleet->conn = PQconnectdb(url);
    daemon_start("rowbell-relay", WITH("--database-url", url));
    daemon_wait_log(
        daemon_start("rowbell-dispatcher", WITH("--database-url", url, "--lanes", "sse", "--redis-url", redis->url)),
        "redis_connected", SOON_MS);
    fleet->gateway = gateway_start(WITH("--database-url", url, "--redis-url", redis->url));
    daemon_wait_log(fleet->gateway.daemon, "redis_connected", SOON_MS);
    watcher_open(&fleet->watcher, &fleet->gateway, "/events");
    watcher_wait_open(&fleet->watcher);
}

static void fleet_free(struct fleet *fleet) {
    PQfinish(fleet->conn);
    watcher_free(&fleet->watcher);
}

START_TEST(a_copy_shares_redis_but_no_event) { // _i: by TEMPLATE, or by a snapshot of the files
    struct redis redis = {0};
    redis_start(&redis);
    struct cluster *server, *other = nullptr;
    const char *url = migrated(&server);
    char copy_url[100];
    if (_i == 0) {
        sql_run(cluster_connect(server), "create database copy template postgres");
    } else {
        other = cluster_new();
        cluster_start_standby(other, server);
        cluster_promote(other);
    }
    snprintf(copy_url, sizeof copy_url, "postgresql://postgres@127.0.0.1:%d/%s", cluster_port(other ? other : server),
             other ? "postgres" : "copy");
    struct fleet original = {0}, copy = {0};
    fleet_start(&original, url, &redis);
    fleet_start(&copy, copy_url, &redis);
    post(copy.conn, "staging");
    watcher_wait_key(&copy.watcher, "staging");
    post(original.conn, "production");
    watcher_wait_key(&original.watcher, "production");
    post(copy.conn, "last");
    watcher_wait_key(&copy.watcher, "last");
    ck_assert_str_eq(watcher_story(&original.watcher), "production");
    ck_assert_str_eq(watcher_story(&copy.watcher), "staging last");
    fleet_free(&original);
    fleet_free(&copy);
    redis_stop(&redis);
}
END_TEST

struct listening {
    struct redis *redis;
    const char *channel;
};

static bool has_a_subscriber(void *arg) {
    const struct listening *listening = arg;
    redisReply *reply = redisCommand(listening->redis->context, "PUBSUB NUMSUB %s", listening->channel);
    bool has = reply->element[1]->integer == 1;
    freeReplyObject(reply);
    return has;
}

START_TEST(after_a_restart_of_postgresql_redis_carries_again) {
    struct redis redis = {0};
    redis_start(&redis);
    struct cluster *server;
    struct fleet fleet = {0};
    fleet_start(&fleet, migrated(&server), &redis);
    const char *before = stream_channel_read(fleet.conn);
    cluster_shut_down(server);
    cluster_start_again(server);
    PGconn *conn = cluster_connect(server);
    struct listening listening = {&redis, stream_channel_read(conn)};
    ck_assert_str_ne(listening.channel, before);
    wait_for(has_a_subscriber, &listening, SOON_MS, "the gateway on the new channel");
    redis_command(&redis, "SUBSCRIBE %s", listening.channel);
    post(conn, "after");
    void *message = nullptr;
    ck_assert_int_eq(redisGetReply(redis.context, &message), REDIS_OK);
    freeReplyObject(message);
    watcher_wait_key(&fleet.watcher, "after");
    ck_assert_str_eq(watcher_story(&fleet.watcher), "after");
    fleet_free(&fleet);
    redis_stop(&redis);
}
END_TEST

void copy_tests(Suite *suite) {
    TCase *copies = suite_long_case(suite, "copies", 120);
    tcase_add_loop_test(copies, a_copy_shares_redis_but_no_event, 0, 2);
    tcase_add_test(copies, after_a_restart_of_postgresql_redis_carries_again);
}
