#include "common/broker/kafka/kafka_producer.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/broker/broker_identity.h"
#include "common/net/authorities.h"
#include <ctype.h>
#include <errno.h>
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>

constexpr int FIRST_CONTACT_MS = 3000;     // a new producer tries all addresses within this time
constexpr int SCRAM_FIXED_IN = 0x020601ff; // before 2.6.1, the nonce is repeated, which Kafka refuses since 3.8.1
constexpr int REQUEST_PRODUCE = 0;
constexpr int REQUEST_API_VERSIONS = 18; // the first on each connection

// A subscription's properties may replace those that common/rules/settings.h lists.
static const char *const defaults[][2] = {
    {"client.id", "rowbell"},
    {"enable.idempotence", "true"},
    {"acks", "all"},
    {"partitioner", "murmur2_random"},  // Java's
    {"message.max.bytes", "100000000"}, // the topic decides; batch.size keeps batches within its default limit
    {"message.timeout.ms", "15000"},
    {"topic.metadata.propagation.max.ms", "3000"}, // then a missing topic is reported
    {"reconnect.backoff.max.ms", "1000"},
    {"connections.max.idle.ms", "180000"}, // Azure Event Hubs drops a connection after 240 s, and does not say so
    {"socket.keepalive.enable", "true"},
    {"socket.nagle.disable", "true"},
    {"ssl.endpoint.identification.algorithm", "https"},
    {"log_level", "3"}, // errors
};

// Runs on librdkafka's threads, for the addresses of the URL and for those that the brokers advertise.
static int on_connect(int fd, const struct sockaddr *address, int length, const char *name, void *arg) {
    struct kafka_producer *producer = arg;
    struct broker_fault denial;
    if (!broker_may_connect(producer->target, address, &denial)) {
        pthread_mutex_lock(&producer->mutex);
        producer->denial = denial;
        pthread_mutex_unlock(&producer->mutex);
        return EPERM;
    }
    broker_time_keepalives(fd);
    return connect(fd, address, (socklen_t)length) == 0 || errno == EINPROGRESS ? 0 : errno;
}

static const char *login_advice(const struct settings *values) {
    bool scram = values->mechanism && strncmp(values->mechanism, "scram", 5) == 0;
    return scram && rd_kafka_version() < SCRAM_FIXED_IN
               ? " (SCRAM with Kafka 3.8.1 or later needs librdkafka 2.6.1, which Debian 13 has; or use plain)"
               : "";
}

static void on_error(rd_kafka_t *handle, int code, const char *reason, void *arg) {
    struct kafka_producer *producer = arg;
    if (code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) {
        producer->all_down = true;
    } else if (code == RD_KAFKA_RESP_ERR__AUTHENTICATION) {
        broker_fault_set(&producer->trouble, CLASS_REJECTED, "Kafka refuses the login%s: %s",
                         login_advice(&producer->target->values), reason);
    } else if (code == RD_KAFKA_RESP_ERR__SSL) {
        broker_fault_set(&producer->trouble, CLASS_TLS, "Kafka: %s%s", reason,
                         broker_target_tls_hint(producer->target));
    } else if (!strstr(reason, strerror(EPERM))) { // `denial` says it better
        broker_fault_set(&producer->trouble, code == RD_KAFKA_RESP_ERR__RESOLVE ? CLASS_DNS : CLASS_CONNECT,
                         "Kafka: %s", reason);
    }
}

// Only the log names the topic for which a transaction is refused. All else comes as an error or a delivery report.
static void on_log(const rd_kafka_t *handle, int level, const char *facility, const char *text) {
    if (strcmp(facility, "ADDPARTS") == 0 &&
        strstr(text, rd_kafka_err2str(RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED))) {
        struct kafka_producer *producer = rd_kafka_opaque(handle);
        pthread_mutex_lock(&producer->mutex);
        buffer_text(&producer->forbidden, text);
        pthread_mutex_unlock(&producer->mutex);
    }
}

// Counts hang-ups, after which librdkafka sends again without a report. Requests that fail together count once.
static rd_kafka_resp_err_t on_response(rd_kafka_t *handle, int fd, const char *node, int32_t node_id, int16_t request,
                                       int16_t version, int32_t number, size_t size, int64_t time_us,
                                       rd_kafka_resp_err_t code, void *arg) {
    struct kafka_producer *producer = arg;
    if (request == REQUEST_API_VERSIONS && !code) {
        producer->greeted = true;
    } else if (request == REQUEST_PRODUCE && (code == RD_KAFKA_RESP_ERR__TRANSPORT || code == RD_KAFKA_RESP_ERR__SSL)) {
        producer->hangups += atomic_exchange(&producer->greeted, false);
    }
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

// An interceptor can be added only here.
static rd_kafka_resp_err_t on_new(rd_kafka_t *handle, const rd_kafka_conf_t *conf, void *arg, char *problem,
                                  size_t size) {
    return rd_kafka_interceptor_add_on_response_received(handle, "rowbell", on_response, arg);
}

// A NULL value leaves the default.
[[nodiscard]] static bool set(rd_kafka_conf_t *conf, const char *name, const char *value,
                              struct broker_fault *ret_fault) {
    char problem[300];
    return !value || rd_kafka_conf_set(conf, name, value, problem, sizeof problem) == RD_KAFKA_CONF_OK ||
           broker_fault_set(ret_fault, CLASS_REJECTED, "the Kafka property %s: %s", name, problem);
}

[[nodiscard]] static bool set_servers(rd_kafka_conf_t *conf, const struct broker_url *url,
                                      struct broker_fault *ret_fault) {
    struct buffer list = {0};
    for (const struct broker_host *host = url->hosts; host < url->hosts + url->host_count; host++) {
        bool v6 = strchr(host->name, ':');
        buffer_format(&list, "%s%s%s%s:%s", list.length > 0 ? "," : "", v6 ? "[" : "", host->name, v6 ? "]" : "",
                      host->port);
    }
    bool ok = set(conf, "bootstrap.servers", list.bytes, ret_fault);
    buffer_free(&list);
    return ok;
}

[[nodiscard]] static bool set_security(rd_kafka_conf_t *conf, const struct broker_target *target,
                                       struct broker_fault *ret_fault) {
    static const char *const protocols[2][2] = {{"plaintext", "ssl"}, {"sasl_plaintext", "sasl_ssl"}};
    const struct settings *values = &target->values;
    char mechanism[32] = "PLAIN";
    for (size_t i = 0; values->mechanism && i <= strlen(values->mechanism); i++) {
        mechanism[i] = (char)toupper(values->mechanism[i]);
    }
    return set(conf, "security.protocol", protocols[values->user != nullptr][target->url.tls], ret_fault) &&
           set(conf, "sasl.mechanism", mechanism, ret_fault) && set(conf, "sasl.username", values->user, ret_fault) &&
           set(conf, "sasl.password", target->password.bytes, ret_fault) &&
           set(conf, "ssl.ca.pem", target->authorities.bytes, ret_fault) &&
           set(conf, "ssl.ca.location", target->authorities.bytes ? nullptr : authorities_extra_file(), ret_fault) &&
           set(conf, "ssl.key.pem", target->client_key.bytes, ret_fault);
}

[[nodiscard]] static bool set_properties(rd_kafka_conf_t *conf, json_object *properties,
                                         struct broker_fault *ret_fault) {
    json_object_object_foreach(properties, name, value) {
        if (!setting_property_is_allowed(name) || !json_object_is_type(value, json_type_string)) {
            return broker_fault_set(ret_fault, CLASS_REJECTED, "the Kafka property %.60s is not allowed", name);
        }
        if (!set(conf, name, json_object_get_string(value), ret_fault)) {
            return false;
        }
    }
    return true;
}

[[nodiscard]] static bool configure(rd_kafka_conf_t *conf, const struct broker_target *target,
                                    struct broker_fault *ret_fault) {
    char fence[BROKER_FENCE_BYTES];
    broker_fence_name(target, fence);
    bool ok = set_servers(conf, &target->url, ret_fault) && set_security(conf, target, ret_fault);
    for (size_t i = 0; ok && i < sizeof defaults / sizeof *defaults; i++) {
        ok = set(conf, defaults[i][0], defaults[i][1], ret_fault);
    }
    return ok && (!target->values.properties || set_properties(conf, target->values.properties, ret_fault)) &&
           (!target->values.fence || (set(conf, "transactional.id", fence, ret_fault) &&
                                      set(conf, "transaction.timeout.ms", "15000", ret_fault)));
}

bool kafka_producer_start(struct kafka_producer *producer, struct broker_batch *batch) {
    if (producer->handle) {
        rd_kafka_destroy(producer->handle);
    }
    producer->handle = nullptr;
    producer->spent = false;
    producer->trouble.text[0] = '\0';
    producer->created_ms = clock_ms();
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    rd_kafka_conf_set_opaque(conf, producer);
    rd_kafka_conf_set_connect_cb(conf, on_connect);
    rd_kafka_conf_set_error_cb(conf, on_error);
    rd_kafka_conf_set_log_cb(conf, on_log);
    rd_kafka_conf_set_dr_msg_cb(conf, producer->on_report);
    rd_kafka_conf_interceptor_add_on_new(conf, "rowbell", on_new, producer);
    struct broker_identity identity;
    const char *path = broker_identity_open(&identity, batch->target);
    if (configure(conf, batch->target, &batch->fault) && set(conf, "ssl.certificate.location", path, &batch->fault) &&
        set(conf, "ssl.certificate.pem", path ? nullptr : batch->target->values.client_certificate, &batch->fault)) {
        char problem[400];
        producer->handle = rd_kafka_new(RD_KAFKA_PRODUCER, conf, problem, sizeof problem);
        if (!producer->handle) {
            broker_fault_set(&batch->fault, CLASS_REJECTED, "the Kafka client cannot start: %s", problem);
        }
    }
    broker_identity_close(&identity);
    if (!producer->handle) {
        rd_kafka_conf_destroy(conf);
    }
    return producer->handle;
}

struct kafka_producer *kafka_producer_new(struct broker_batch *batch, kafka_report *on_report) {
    struct kafka_producer *producer = memory_alloc(sizeof *producer);
    producer->target = batch->target;
    producer->on_report = on_report;
    pthread_mutex_init(&producer->mutex, nullptr);
    if (kafka_producer_start(producer, batch)) {
        return producer;
    }
    kafka_producer_free(producer);
    return nullptr;
}

void kafka_producer_free(void *producer) {
    struct kafka_producer *own = producer;
    if (own->handle) {
        rd_kafka_destroy(own->handle);
    }
    pthread_mutex_destroy(&own->mutex);
    buffer_free(&own->forbidden);
    json_object_put(own->uncompacted);
    free(own);
}

void kafka_producer_begin(struct kafka_producer *producer) {
    if (!producer->reached) {
        return;
    }
    rd_kafka_poll(producer->handle, 0);
    producer->trouble.text[0] = '\0';
    producer->all_down = false;
    pthread_mutex_lock(&producer->mutex);
    producer->denial.text[0] = '\0';
    buffer_free(&producer->forbidden);
    pthread_mutex_unlock(&producer->mutex);
}

bool kafka_producer_is_forbidden(struct kafka_producer *producer, const char *topic) {
    char quoted[BROKER_TOPIC_MOST_BYTES + 3];
    snprintf(quoted, sizeof quoted, "\"%s\"", topic);
    pthread_mutex_lock(&producer->mutex);
    bool found = strstr(buffer_cstr(&producer->forbidden), quoted);
    pthread_mutex_unlock(&producer->mutex);
    return found;
}

bool kafka_producer_lives(const struct kafka_producer *producer, struct broker_fault *ret_fault) {
    char fatal[400];
    return !rd_kafka_fatal_error(producer->handle, fatal, sizeof fatal) ||
           broker_fault_set(ret_fault, CLASS_REJECTED, "Kafka has ended the producer: %s", fatal);
}

// A cluster that has answered gets all the time, because librdkafka follows a change of leaders by itself.
bool kafka_producer_may_wait(struct kafka_producer *producer, struct broker_batch *batch) {
    if (!kafka_producer_lives(producer, &batch->fault)) {
        return false;
    }
    bool troubled = producer->trouble.text[0] != '\0', refused = troubled && producer->trouble.class == CLASS_REJECTED;
    bool unreachable = !producer->reached && producer->all_down && clock_ms() > producer->created_ms + FIRST_CONTACT_MS;
    if (!refused && !unreachable && broker_left_ms(batch) > 0) {
        return true;
    }
    pthread_mutex_lock(&producer->mutex);
    batch->fault = troubled ? producer->trouble : producer->denial;
    pthread_mutex_unlock(&producer->mutex);
    if (batch->fault.text[0] == '\0') {
        broker_fault_set(&batch->fault, CLASS_TIMEOUT,
                         "Kafka did not acknowledge it in time: has each partition a leader and enough replicas?");
    }
    return false;
}
