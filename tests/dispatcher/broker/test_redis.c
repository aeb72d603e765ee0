// Redis as it is run: with a replica and a Sentinel, and as a cluster of three nodes.
#include "common/broker/redis/redis_replicas.h"
#include "tests/dispatcher/broker/world.h"
#include "tests/support/support.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEST() RUN("subscription", "test", "bus", LOOPBACK)
#define SET(...) expect_status(RUN("subscription", "set", "bus", __VA_ARGS__), 0)

struct question {
    redisContext *redis;
    const char *command, *part;
};

static bool answers(void *arg) {
    const struct question *question = arg;
    redisReply *reply = redisCommand(question->redis, question->command, nullptr);
    if (!reply) { // Sentinel ends the connections of a node that it promotes
        redisReconnect(question->redis);
    }
    bool found = reply && reply->str && strstr(reply->str, question->part);
    freeReplyObject(reply);
    return found;
}

static void wait_answer(redisContext *redis, const char *command, const char *part) {
    wait_for(answers, &(struct question){redis, command, part}, HANG_MS, part);
}

// ---- Sentinel

static bool replicas_acknowledge(void *arg) {
    server_redis("INCR writes");
    return server_redis("WAIT 9 100")->integer == *(int *)arg;
}

// `number` counts from 1.
static struct redis_peer *add_replica(int number) {
    char configuration[100];
    snprintf(configuration, sizeof configuration, "repl-diskless-sync-delay 0\nreplicaof 127.0.0.1 %d", server.port);
    struct redis_peer *replica = server_add_peer(nullptr, configuration);
    wait_for(replicas_acknowledge, &number, HANG_MS, "the replica");
    return replica;
}

static struct redis_peer *start_with_replica(void) {
    server_start(BROKER_REDIS, "repl-diskless-sync-delay 0\nreplica-priority 0");
    return add_replica(1);
}

// Without INFO, the test counts only the replicas that answer at once, and a busy machine delays them.
static bool advises(void *advice) {
    expect_status(TEST(), 0);
    return strstr(out, advice) != nullptr;
}

START_TEST(the_test_says_whether_replicas_are_awaited) {
    start_with_replica();
    ADD("--type", "posts.*");
    expect_status(TEST(), 0);
    ck_assert_ptr_null(strstr(out, "a failover can lose"));
    server_redis("ACL SETUSER default -wait");
    expect_status(TEST(), 0);
    expect_text(out, "Redis refuses INFO or WAIT");
    server_redis("ACL SETUSER default -info -role");
    expect_status(TEST(), 0);
    expect_text(out, "Redis refuses INFO or WAIT");

    long long entries = server_redis("XLEN rowbell.posts")->integer;
    SET("--wait-replicas", "2");
    expect_status(TEST(), 1);
    expect_text(out, "Redis refuses WAIT, which --wait-replicas needs: NOPERM");
    server_redis("ACL SETUSER default +wait");
    expect_status(TEST(), 1);
    expect_text(out, "--wait-replicas asks for 2");
    ck_assert_int_eq(server_redis("XLEN rowbell.posts")->integer, entries);
    SET("--wait-replicas", "1");
    expect_status(TEST(), 0);
    ck_assert_ptr_null(strstr(out, "--wait-replicas"));
}

START_TEST(the_test_advises_to_wait_for_every_replica) {
    start_with_replica();
    add_replica(2);
    ADD("--type", "posts.*");
    SET("--wait-replicas", "1");
    expect_status(TEST(), 0);
    expect_text(out, "a failover can lose delivered entries: unset that option");
    server_redis("ACL SETUSER default -info");
    wait_for(advises, (char[]){"unset that option"}, HANG_MS, "the advice");
    SET("--wait-replicas", "2");
    expect_status(TEST(), 0);
    ck_assert_ptr_null(strstr(out, "--wait-replicas"));
}

// Sentinel refuses until it knows the replica, and while a failover runs.
static bool is_promoted(void *arg) {
    struct redis_peer **peers = (struct redis_peer **)arg;
    answers(&(struct question){peers[0]->redis, "SENTINEL FAILOVER main", "OK"});
    return answers(&(struct question){peers[1]->redis, "INFO replication", "role:master"});
}

// With the default options, a fence, and a fixed number. The ACL lets the test decide when the former primary stops
// taking writes.
START_TEST(a_sentinel_switchover_loses_no_entry_and_piles_up_no_copies) {
    char configuration[100];
    struct redis_peer *replica = start_with_replica();
    server_redis("ACL SETUSER default -slaveof");
    snprintf(configuration, sizeof configuration, "sentinel monitor main 127.0.0.1 %d 1", server.port);
    struct redis_peer *sentinel = server_add_peer("--sentinel", configuration);
    ADD("--type", "posts.*", _i == 0 ? nullptr : _i == 1 ? "--fence" : "--wait-replicas=1");
    start_fleet();
    sql_run(conn, "insert into posts values ('p1')");
    wait_delivered();
    long long before = server_redis("XLEN rowbell.posts")->integer;

    wait_for(is_promoted, (void *)(struct redis_peer *[]){sentinel, replica}, HANG_MS, "the promotion");
    sql_run(conn, "update posts set title = 'a'");
    sql_run(conn, "delete from posts");
    sql_wait(conn, HANG_MS, "select count(*) >= 3 from rowbell.attempts where code = 'too_few_replicas'");
    ck_assert_int_le(server_redis("XLEN rowbell.posts")->integer, before + 1);

    server_redis("REPLICAOF 127.0.0.1 %d", replica->port);
    wait_error("this node is a replica");
    tcp_proxy_spread(server.proxy, &replica->port, 1);
    wait_delivered(); // it reads the former primary, which has acknowledged as a replica
    expect_complete_and_ordered();
}

START_TEST(a_silent_replica_holds_deliveries_up_for_a_while) {
    struct redis_peer *replica = start_with_replica();
    ADD("--type", "posts.*");
    start_fleet();
    sql_run(conn, "insert into posts values ('p1')");
    wait_delivered();
    pid_t pid = atoi(strstr(peer_redis(replica, "INFO server")->str, "process_id:") + strlen("process_id:"));
    kill(pid, SIGSTOP);
    sql_run(conn, "insert into posts values ('p2')");
    sql_wait(conn, HANG_MS, "select count(*) > 0 from rowbell.attempts where code = 'too_few_replicas'");
    expect_status(RUN("subscription", "add", "redis", "hasty", server.url, "--type=posts.delete", "--wait-replicas=0"),
                  0);
    expect_status(RUN("subscription", "test", "hasty", LOOPBACK), 0);
    sql_wait(conn, 3 * REDIS_REPLICA_GRACE_MS, "select count(*) = 0 from rowbell.job_states");
    expect_sql("select max(started_at) - min(started_at) > '25 s' from rowbell.attempts", "t");
    // The backoff alone would often wait for another 30 s.
    expect_sql("select max(started_at) - min(started_at) filter (where code = 'too_few_replicas') < '40 s' "
               "from rowbell.attempts",
               "t");
    kill(pid, SIGCONT);
}

START_TEST(a_replica_that_confirms_nothing_counts_for_a_while) {
#define REPLICA(state) "slave0:ip=127.0.0.1,port=1,state=" state ",offset=0,lag=0\r\n"
#define ONE REPLICA("online")
    static const struct {
        uint64_t at_s;
        const char *replicas;
        unsigned asked, confirming, awaited; // what WAIT asks for, its answer, and how many count then
    } steps[] = {
        {1, REPLICA("wait_bgsave"), 0, 0, 0},
        {2, ONE ONE, 2, 2, 2},
        {100, "", 2, 0, 2},
        {110, ONE ONE, 2, 2, 2},
        {120, ONE, 2, 1, 2},
        {149, ONE REPLICA("send_bulk"), 2, 1, 2},
        {150, ONE, 2, 1, 1},
        {151, "", 1, 0, 1},
        {181, "", 1, 0, 0},
        {200, ONE, 1, 0, 1}, // it is listed, and never confirms
        {229, ONE, 1, 0, 1},
        {230, ONE, 1, 0, 0},
        {239, ONE, 0, 0, 0},
        {240, ONE, 1, 0, 0},
        {249, ONE ONE, 0, 0, 0},
        {250, ONE ONE, 2, 1, 1},
        {251, ONE ONE, 1, 1, 1},
        {260, ONE ONE, 2, 2, 2},
        {261, ONE ONE ONE, 3, 2, 3},
    };
    const struct broker_host primary = {"127.0.0.1", "1"}, other = {"127.0.0.1", "2"};
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        uint64_t now_ms = steps[i].at_s * 1000;
        unsigned awaited = redis_replicas_awaited(&primary, steps[i].replicas);
        unsigned listed = redis_replicas_to_recount(&primary, now_ms);
        ck_assert_uint_eq(listed > awaited ? listed : awaited, steps[i].asked);
        if (steps[i].asked > 0) {
            awaited = redis_replicas_confirmed(&primary, steps[i].confirming, now_ms);
        }
        ck_assert_uint_eq(awaited, steps[i].awaited);
        ck_assert_uint_eq(redis_replicas_awaited(&other, ""), 0);
    }
}

#define UNKNOWN "select count(*) from rowbell.doctor() where problem = 'replicas are unknown'"

START_TEST(doctor_reports_a_login_that_cannot_wait) {
    start_with_replica();
    server_redis(_i ? "ACL SETUSER default -wait" : "ACL SETUSER default -info");
    ADD("--type", "posts.*");
    start_fleet();
    sql_run(conn, "insert into posts values ('p1')");
    wait_delivered();
    expect_sql(UNKNOWN, "1");

    server_redis("ACL SETUSER default +info +wait");
    sql_run(conn, "update rowbell.attempts_stored set started_at = started_at - interval '1 day';"
                  "update rowbell.subscription_state set last_success_at = last_success_at - interval '1 day'");
    expect_sql(UNKNOWN, "1");
    SET("--wait-replicas", "0");
    expect_sql(UNKNOWN, "0");
    SET("--unset", "wait-replicas");
    sql_run(conn, "insert into posts values ('p2')");
    wait_delivered();
    expect_sql(UNKNOWN, "0");
}

// ---- a cluster

// The nodes 0, 1 and 2 have the streams b, c and a. The URL names node 1, which also has the stream of the test event.
constexpr int NODES = 3;
constexpr int SLOT_OF_D = 11298;

static struct redis_peer *nodes[NODES];

static void start_cluster(void) {
    static const int ends[NODES + 1] = {0, 5000, 8000, 16384};
    int bus_ports[NODES];
    for (int i = 0; i < NODES; i++) {
        char configuration[200];
        snprintf(configuration, sizeof configuration,
                 "cluster-enabled yes\ncluster-port %d\ncluster-config-file nodes-%d.conf\ncluster-node-timeout 60000",
                 bus_ports[i] = support_port(), i);
        nodes[i] = server_add_peer(nullptr, configuration);
        peer_redis(nodes[i], "CLUSTER ADDSLOTSRANGE %d %d", ends[i], ends[i + 1] - 1);
        peer_redis(nodes[i], "CLUSTER SET-CONFIG-EPOCH %d", i + 1);
        for (int other = 0; other < i; other++) {
            peer_redis(nodes[i], "CLUSTER MEET 127.0.0.1 %d %d", nodes[other]->port, bus_ports[other]);
        }
    }
    for (int i = 0; i < NODES; i++) {
        wait_answer(nodes[i]->redis, "CLUSTER INFO", "cluster_state:ok");
    }
    server.kind = BROKER_REDIS;
    snprintf(server.url, sizeof server.url, "redis://127.0.0.1:%d", nodes[1]->port);
}

static void wait_for_no_jobs(void) {
    sql_wait(conn, HANG_MS,
             "select not exists (select from rowbell.events where fanned_out_at is null) "
             "and not exists (select from rowbell.job_states)");
}

// Without and with a fence.
START_TEST(each_stream_reaches_its_node_of_a_cluster_or_says_why_not) {
    start_cluster();
    ADD("--type", "posts.*", "--topic", "{key}", _i ? "--fence" : nullptr);
    expect_status(TEST(), 0);
    expect_text(out, "all 3 primaries of the cluster answer");

    // A node that refuses holds up no other.
    peer_redis(nodes[0], "CONFIG SET requirepass other");
    expect_status(TEST(), 1);
    expect_text(out, "get nothing: Redis refuses the connection: NOAUTH");
    start_fleet();
    sql_run(conn, "insert into posts values ('b'), ('c'), ('a')");
    sql_wait(conn, HANG_MS, "select count(*) = 2 from rowbell.attempts where class = 'delivered'");
    wait_error("NOAUTH");

    // Without the slots, only the URL's node is reached.
    peer_redis(nodes[1], "ACL SETUSER default -cluster|slots");
    expect_status(TEST(), 1);
    expect_text(out, "give the login +cluster|slots");
    sql_wait(conn, HANG_MS, "select count(*) from rowbell.attempts where code = 'slot_moved'");
    RUN("doctor");
    expect_text(out, "if the login has +cluster|slots");
    peer_redis(nodes[0], "CONFIG SET requirepass %s", "");
    peer_redis(nodes[1], "ACL SETUSER default +cluster|slots");
    wait_for_no_jobs();

    // A slot moves.
    const char *from = support_keep_text(peer_redis(nodes[2], "CLUSTER MYID")->str);
    const char *to = support_keep_text(peer_redis(nodes[1], "CLUSTER MYID")->str);
    peer_redis(nodes[1], "CLUSTER SETSLOT %d IMPORTING %s", SLOT_OF_D, from);
    peer_redis(nodes[2], "CLUSTER SETSLOT %d MIGRATING %s", SLOT_OF_D, to);
    sql_run(conn, "insert into posts values ('d')");
    wait_error("its slot is moving to another node");
    peer_redis(nodes[1], "CLUSTER SETSLOT %d NODE %s", SLOT_OF_D, to);
    peer_redis(nodes[2], "CLUSTER SETSLOT %d NODE %s", SLOT_OF_D, to);
    wait_for_no_jobs();
    ck_assert_int_ge(peer_redis(nodes[0], "XLEN b")->integer, 1);
    ck_assert_int_ge(peer_redis(nodes[1], "XLEN c")->integer, 1);
    ck_assert_int_ge(peer_redis(nodes[2], "XLEN a")->integer, 1);
    ck_assert_int_ge(peer_redis(nodes[1], "XLEN d")->integer, 1);
}

void redis_tests(Suite *suite) {
    TCase *tcase = broker_case(suite, "redis", true);
    tcase_add_test(tcase, the_test_says_whether_replicas_are_awaited);
    add_long_test(tcase, the_test_advises_to_wait_for_every_replica);
    tcase_add_loop_test(tcase, a_sentinel_switchover_loses_no_entry_and_piles_up_no_copies, 0, 2);
    add_long_loop_test(tcase, a_sentinel_switchover_loses_no_entry_and_piles_up_no_copies, 2, 3);
    add_long_test(tcase, a_silent_replica_holds_deliveries_up_for_a_while);
    add_long_loop_test(tcase, doctor_reports_a_login_that_cannot_wait, 0, 2);
    add_long_test(tcase, a_replica_that_confirms_nothing_counts_for_a_while);
    tcase_add_loop_test(tcase, each_stream_reaches_its_node_of_a_cluster_or_says_why_not, 0, 2);
}
