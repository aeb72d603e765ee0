// servers: a broker of the test's own: librdkafka's mock cluster, nats-server or redis-server. One runs at a time.
// RabbitMQ is too costly for that, so tests take turns at the one of dev/test (rabbitmq_server.h).
#pragma once
#include "common/broker/broker_target.h"
#include "tests/support/fixture.h"
#include "tests/support/tcp_proxy.h"
#include <hiredis/hiredis.h>
#include <librdkafka/rdkafka.h>
#include <librdkafka/rdkafka_mock.h>
#include <nats/nats.h>

constexpr int KAFKA_NODES = 3;
constexpr int KAFKA_PARTITIONS = 4;
constexpr int PEERS_MOST = 3;

// A further Redis process: a replica, a Sentinel or a node of a cluster.
struct redis_peer {
    pid_t pid;
    int port;
    redisContext *redis;
};

extern struct server {
    enum broker_kind kind;
    char url[200];           // for a subscription; through the proxy, if there is one
    char direct_url[200];    // without it
    char folder[64];         // for its files
    struct tcp_proxy *proxy; // before all but Kafka
    int port, tls_port;      // tls_port: of Redis and RabbitMQ
    const char *exchange;    // of RabbitMQ
    pid_t pid;
    rd_kafka_t *kafka;
    rd_kafka_mock_cluster_t *cluster;
    natsConnection *nats;
    jsCtx *jetstream; // it has the stream ALL, which takes rowbell.> and outbox.>
    redisContext *redis;
    struct redis_peer peers[PEERS_MOST];
    int peer_count;
} server;

// Makes server.folder, with a certificate for 127.0.0.1 and its key: server.pem, server.key, and client.pem,
// client.key.
void server_prepare(void);
// Adds chain.pem and leaf.key: a certificate, and the intermediate authority between it and client.pem.
void server_prepare_chain(void);
// `configuration` is added to that of NATS or Redis, and may be NULL. It must leave the test a way in: without a login,
// or with nats/user.creds in server.folder. For RabbitMQ it is an expression of Erlang.
void server_start(enum broker_kind kind, const char *configuration);
void server_stop(void);
void server_cut(void); // connections end, and new ones are refused
void server_mend(void);
// Fills the table got (n, topic, key, headers, value, partition) anew. n rises within a topic and partition.
void server_read(PGconn *conn);
// `flag` follows the file of the configuration, and may be NULL. server_stop ends the peer.
struct redis_peer *server_add_peer(const char *flag, const char *configuration);
redisReply *redis_run(redisContext *redis, const char *format, ...); // it must succeed; valid until the next call
#define server_redis(...) redis_run(server.redis, __VA_ARGS__)
#define peer_redis(peer, ...) redis_run((peer)->redis, __VA_ARGS__)
