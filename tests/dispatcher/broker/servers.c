#include "tests/dispatcher/broker/servers.h"
#include "tests/dispatcher/broker/rabbitmq_server.h"
#include "tests/dispatcher/broker/sqs/server.h"
#include "tests/support/support.h"
#include <fcntl.h>
#include <json-c/json.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

struct server server;
static redisReply *last_reply;

static void shell(const char *format, const char *folder) {
    char command[1000];
    snprintf(command, sizeof command, "cd %s && %s", folder, format);
    ck_assert_msg(system(command) == 0, "%s", command); // NOLINT(cert-env33-c)
}

void server_prepare(void) {
    snprintf(server.folder, sizeof server.folder, "/tmp/rowbell-broker-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(server.folder));
    shell("for name in server client; do openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes "
          "-subj /CN=$name -addext subjectAltName=IP:127.0.0.1 -keyout $name.key -out $name.pem 2>/dev/null; done",
          server.folder);
}

void server_prepare_chain(void) {
    shell("by=client; for name in middle leaf; do openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 "
          "-nodes -subj /CN=$name -CA $by.pem -CAkey $by.key -keyout $name.key -out $name.pem 2>/dev/null; by=$name; "
          "done; cat leaf.pem middle.pem >chain.pem",
          server.folder);
}

// ---- starting

// The program gets `before`, the file of its configuration, and `after`. Both may be NULL, and one must be.
static pid_t spawn(const char *program, const char *before, const char *after, const char *base,
                   const char *configuration) {
    static int number;
    char path[100];
    snprintf(path, sizeof path, "%s/server-%d.conf", server.folder, ++number);
    FILE *file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    fprintf(file, "%s\n%s\n", base, configuration ? configuration : "");
    fclose(file);
    pid_t pid = fork();
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        int null = open("/dev/null", O_RDWR);
        if (chdir(server.folder) == 0 && dup2(null, STDOUT_FILENO) >= 0 && dup2(null, STDERR_FILENO) >= 0) {
            execlp(program, program, before ? before : path, before ? path : after, (char *)nullptr);
        }
        _exit(127);
    }
    return pid;
}

static bool nats_answers(void *arg) {
    natsOptions *options;
    ck_assert_int_eq(natsOptions_Create(&options), NATS_OK);
    char path[100];
    snprintf(path, sizeof path, "%s/server.pem", server.folder);
    natsOptions_SetURL(options, server.direct_url);
    natsOptions_SetTimeout(options, HANG_MS);
    natsOptions_LoadCATrustedCertificates(options, path);
    char certificate[100], key[100];
    snprintf(certificate, sizeof certificate, "%s/client.pem", server.folder);
    snprintf(key, sizeof key, "%s/client.key", server.folder);
    natsOptions_LoadCertificatesChain(options, certificate, key);
    snprintf(path, sizeof path, "%s/nats/user.creds", server.folder);
    if (access(path, R_OK) == 0) {
        natsOptions_SetUserCredentialsFromFiles(options, path, nullptr);
    }
    natsStatus status = natsConnection_Connect(&server.nats, options);
    natsOptions_Destroy(options);
    return status == NATS_OK;
}

static void nats_start(const char *configuration) {
    char base[200];
    snprintf(base, sizeof base, "listen: 127.0.0.1:%d\njetstream { store_dir: store }", server.port);
    server.pid = spawn(access("/usr/sbin/nats-server", X_OK) == 0 ? "/usr/sbin/nats-server" : "nats-server", "-c",
                       nullptr, base, configuration);
    wait_for(nats_answers, nullptr, HANG_MS, "nats-server");
    jsStreamConfig stream;
    jsStreamConfig_Init(&stream);
    stream.Name = "ALL";
    stream.Subjects = (const char *[]){"rowbell.>", "outbox.>"};
    stream.SubjectsLen = 2;
    stream.MaxMsgSize = 100000;
    stream.Storage = js_MemoryStorage;
    ck_assert_int_eq(natsConnection_JetStream(&server.jetstream, server.nats, &(jsOptions){.Wait = HANG_MS}), NATS_OK);
    ck_assert_int_eq(js_AddStream(nullptr, server.jetstream, &stream, nullptr, nullptr), NATS_OK);
}

static bool redis_answers(void *arg) {
    struct redis_peer *peer = arg;
    redisFree(peer->redis);
    peer->redis = redisConnect("127.0.0.1", peer->port);
    return !peer->redis->err;
}

struct redis_peer *server_add_peer(const char *flag, const char *configuration) {
    char base[100];
    ck_assert_int_lt(server.peer_count, PEERS_MOST);
    struct redis_peer *peer = &server.peers[server.peer_count++];
    peer->port = support_port();
    snprintf(base, sizeof base, "bind 127.0.0.1\nport %d\nsave \"\"\ndbfilename %d.rdb", peer->port, peer->port);
    peer->pid = spawn("redis-server", nullptr, flag, base, configuration);
    wait_for(redis_answers, peer, HANG_MS, "redis-server");
    return peer;
}

static void redis_start(const char *configuration) {
    char base[400];
    server.tls_port = support_port();
    snprintf(base, sizeof base,
             "bind 127.0.0.1\nport %d\nsave \"\"\ntls-port %d\ntls-cert-file server.pem\ntls-key-file server.key\n"
             "tls-ca-cert-file client.pem",
             server.port, server.tls_port);
    server.pid = spawn("redis-server", nullptr, nullptr, base, configuration);
    struct redis_peer own = {.port = server.port};
    wait_for(redis_answers, &own, HANG_MS, "redis-server");
    server.redis = own.redis;
}

static rd_kafka_t *kafka_client(rd_kafka_type_t type, const char *servers) {
    char problem[200];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set(conf, "log_level", "0", nullptr, 0);
    rd_kafka_conf_set(conf, "bootstrap.servers", servers, nullptr, 0);
    if (type == RD_KAFKA_CONSUMER) {
        rd_kafka_conf_set(conf, "enable.partition.eof", "true", nullptr, 0);
        rd_kafka_conf_set(conf, "fetch.wait.max.ms", "10", nullptr, 0);
    }
    rd_kafka_t *client = rd_kafka_new(type, conf, problem, sizeof problem);
    ck_assert_msg(client, "%s", problem);
    return client;
}

void server_start(enum broker_kind kind, const char *configuration) {
    server.kind = kind;
    if (kind == BROKER_KAFKA) {
        server.kafka = kafka_client(RD_KAFKA_PRODUCER, "");
        server.cluster = rd_kafka_mock_cluster_new(server.kafka, KAFKA_NODES);
        snprintf(server.url, sizeof server.url, "kafka://%s", rd_kafka_mock_cluster_bootstraps(server.cluster));
        return;
    }
    if (kind == BROKER_SQS) {
        sqs_server_reset();
        return;
    }
    if (kind == BROKER_RABBITMQ) {
        rabbitmq_server_reset(configuration);
    } else {
        server.port = support_port();
    }
    const char *scheme = broker_table[kind].scheme;
    snprintf(server.direct_url, sizeof server.direct_url, "%s://127.0.0.1:%d", scheme, server.port);
    if (kind != BROKER_RABBITMQ) {
        (kind == BROKER_NATS ? nats_start : redis_start)(configuration);
    }
    server.proxy = tcp_proxy_start("127.0.0.1", server.port);
    snprintf(server.url, sizeof server.url, "%s://127.0.0.1:%d", scheme, tcp_proxy_port(server.proxy));
}

void server_stop(void) {
    if (server.cluster) {
        rd_kafka_mock_cluster_destroy(server.cluster);
        rd_kafka_destroy(server.kafka);
    }
    jsCtx_Destroy(server.jetstream);
    natsConnection_Destroy(server.nats);
    redisFree(server.redis);
    freeReplyObject(last_reply);
    last_reply = nullptr;
    if (server.proxy) {
        tcp_proxy_stop(server.proxy);
    }
    if (server.pid) {
        kill(server.pid, SIGKILL);
        waitpid(server.pid, nullptr, 0);
    }
    for (struct redis_peer *peer = server.peers; peer < server.peers + server.peer_count; peer++) {
        redisFree(peer->redis);
        kill(peer->pid, SIGKILL);
        waitpid(peer->pid, nullptr, 0);
    }
    shell("rm -rf \"$PWD\"", server.folder);
    server = (struct server){0};
}

void server_cut(void) {
    for (int node = 1; server.cluster && node <= KAFKA_NODES; node++) {
        rd_kafka_mock_broker_set_down(server.cluster, node);
    }
    if (server.proxy) {
        tcp_proxy_refuse(server.proxy);
    }
}

void server_mend(void) {
    for (int node = 1; server.cluster && node <= KAFKA_NODES; node++) {
        rd_kafka_mock_broker_set_up(server.cluster, node);
    }
    if (server.proxy) {
        tcp_proxy_pass(server.proxy);
    }
}

redisReply *redis_run(redisContext *redis, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    redisReply *reply = redisvCommand(redis, format, arguments);
    va_end(arguments);
    ck_assert_msg(reply && reply->type != REDIS_REPLY_ERROR, "%s: %s", format, reply ? reply->str : "no reply");
    freeReplyObject(last_reply);
    return last_reply = reply;
}

// ---- reading

static void put(json_object *object, const char *name, const void *text, size_t length) {
    json_object_object_add(object, name, text ? json_object_new_string_len(text, (int)length) : nullptr);
}

// Returns the row. Its key may come later, as a header.
static json_object *row_add(json_object *rows, const char *topic, json_object **ret_headers) {
    json_object *row = json_object_new_object();
    json_object_object_add(row, "n", json_object_new_int64((int64_t)json_object_array_length(rows)));
    put(row, "topic", topic, strlen(topic));
    json_object_object_add(row, "headers", *ret_headers = json_object_new_object());
    json_object_array_add(rows, row);
    return row;
}

static void kafka_read_partition(rd_kafka_topic_t *topic, int partition, json_object *rows) {
    ck_assert_int_eq(rd_kafka_consume_start(topic, partition, RD_KAFKA_OFFSET_BEGINNING), 0);
    rd_kafka_message_t *message;
    while ((message = rd_kafka_consume(topic, partition, HANG_MS)) && !message->err) {
        json_object *headers, *row = row_add(rows, rd_kafka_topic_name(topic), &headers);
        put(row, "key", message->key, message->key_len);
        put(row, "value", message->payload, message->len);
        json_object_object_add(row, "partition", json_object_new_int(partition));
        rd_kafka_headers_t *all = nullptr;
        const char *name;
        const void *value;
        rd_kafka_message_headers(message, &all);
        for (size_t i = 0, size; all && !rd_kafka_header_get_all(all, i, &name, &value, &size); i++) {
            put(headers, name, value, size);
        }
        rd_kafka_message_destroy(message);
    }
    ck_assert(message && message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF);
    rd_kafka_message_destroy(message);
    rd_kafka_consume_stop(topic, partition);
}

static void kafka_read(json_object *rows) {
    rd_kafka_t *consumer = kafka_client(RD_KAFKA_CONSUMER, rd_kafka_mock_cluster_bootstraps(server.cluster));
    const struct rd_kafka_metadata *all;
    ck_assert_int_eq(rd_kafka_metadata(consumer, 1, nullptr, &all, HANG_MS), 0);
    for (int i = 0; i < all->topic_cnt; i++) {
        rd_kafka_topic_t *topic = rd_kafka_topic_new(consumer, all->topics[i].topic, nullptr);
        for (int partition = 0; partition < all->topics[i].partition_cnt; partition++) {
            kafka_read_partition(topic, partition, rows);
        }
        rd_kafka_topic_destroy(topic);
    }
    rd_kafka_metadata_destroy(all);
    rd_kafka_destroy(consumer);
}

static void nats_read(json_object *rows) {
    natsMsg *message;
    for (uint64_t n = 1; js_GetMsg(&message, server.jetstream, "ALL", n, nullptr, nullptr) == NATS_OK; n++) {
        json_object *headers, *row = row_add(rows, natsMsg_GetSubject(message), &headers);
        put(row, "value", natsMsg_GetData(message), (size_t)natsMsg_GetDataLength(message));
        const char **names, *value;
        int count;
        ck_assert_int_eq(natsMsgHeader_Keys(message, &names, &count), NATS_OK);
        for (int i = 0; i < count; i++) {
            natsMsgHeader_Get(message, names[i], &value);
            put(strcmp(names[i], "key") == 0 ? row : headers, names[i], value, strlen(value));
        }
        free((void *)names);
        natsMsg_Destroy(message);
    }
}

static void redis_read(json_object *rows) {
    redisReply *streams = redisCommand(server.redis, "SCAN 0 COUNT 10000 TYPE stream");
    for (size_t i = 0; i < streams->element[1]->elements; i++) {
        const char *stream = streams->element[1]->element[i]->str;
        const redisReply *entries = server_redis("XRANGE %s - +", stream);
        for (size_t n = 0; n < entries->elements; n++) {
            json_object *headers, *row = row_add(rows, stream, &headers);
            const redisReply *fields = entries->element[n]->element[1];
            for (size_t f = 0; f < fields->elements; f += 2) {
                const char *name = fields->element[f]->str;
                put(strcmp(name, "key") == 0 || strcmp(name, "value") == 0 ? row : headers, name,
                    fields->element[f + 1]->str, fields->element[f + 1]->len);
            }
        }
    }
    freeReplyObject(streams);
}

void server_read(PGconn *conn) {
    json_object *rows = json_object_new_array();
    void (*const readers[])(json_object *rows) = {kafka_read, nats_read, redis_read, rabbitmq_server_read,
                                                  sqs_server_read};
    readers[server.kind](rows);
    sql_run(conn, "set client_min_messages = warning; drop table if exists got; "
                  "create table got (n int, topic text, key text, headers jsonb, value text, partition int)");
    PGresult *result = PQexecParams(conn, "insert into got select * from json_populate_recordset(null::got, $1)", 1,
                                    nullptr, (const char *[]){json_object_to_json_string(rows)}, nullptr, nullptr, 0);
    ck_assert_msg(PQresultStatus(result) == PGRES_COMMAND_OK, "%s", PQerrorMessage(conn));
    PQclear(result);
    json_object_put(rows);
}
