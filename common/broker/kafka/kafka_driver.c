// kafka_driver: produces a batch and waits for its delivery reports. With `fence`, each attempt is a transaction.
#include "common/broker/broker_send.h"
#include "common/broker/kafka/kafka_compaction.h"
#include "common/broker/kafka/kafka_fence.h"
#include <string.h>
#include <sys/param.h>

constexpr int MISHAPS_MOST = 3;

struct messages {
    struct broker_message **list;
    size_t count;
    bool tombstones; // they are sent without their values
};

// Kafka refuses all messages of a request for the fault of one, or for their sum.
static bool is_about_content(rd_kafka_resp_err_t code) {
    return code == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE || code == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE ||
           code == RD_KAFKA_RESP_ERR_INVALID_RECORD || code == RD_KAFKA_RESP_ERR_INVALID_MSG ||
           code == RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION;
}

// Kafka's own codes are above 0, and come with a partition. Few of them are about the producer.
static bool is_about_topic(rd_kafka_resp_err_t code) {
    return code == RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION ||
           (code > 0 && code != RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED &&
            code != RD_KAFKA_RESP_ERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED &&
            code != RD_KAFKA_RESP_ERR_INVALID_PRODUCER_EPOCH && code != RD_KAFKA_RESP_ERR_PRODUCER_FENCED);
}

// It leaves the message open if the answer says nothing about it.
static void judge(struct kafka_producer *producer, struct broker_message *message, rd_kafka_resp_err_t code,
                  bool alone) {
    struct broker_fault fault;
    if (!code) {
        producer->reached = true;
        broker_message_end(message, BROKER_STORED, nullptr);
    } else if (is_about_content(code) && alone) {
        broker_fault_set(&fault, CLASS_REJECTED, "Kafka refuses this message of %zu bytes%s for the topic %s: %s",
                         message->value_length, message->key ? "" : " without a key", message->topic,
                         rd_kafka_err2str(code));
        broker_message_end(message, BROKER_REFUSED, &fault);
    } else if (code == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART || code == RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC) {
        broker_fault_set(&fault, CLASS_REJECTED, "Kafka has no topic %s: create it", message->topic);
        broker_message_blame_destination(message, &fault);
    } else if (!is_about_content(code) && code != RD_KAFKA_RESP_ERR__PURGE_QUEUE &&
               code != RD_KAFKA_RESP_ERR__PURGE_INFLIGHT && code != RD_KAFKA_RESP_ERR__QUEUE_FULL &&
               code != RD_KAFKA_RESP_ERR__STATE && code != RD_KAFKA_RESP_ERR__FATAL) {
        broker_fault_set(&fault, code == RD_KAFKA_RESP_ERR__MSG_TIMED_OUT ? CLASS_TIMEOUT : CLASS_REJECTED,
                         "Kafka, topic %s: %s", message->topic, rd_kafka_err2str(code));
        fault.of_destination = is_about_topic(code);
        broker_message_end(message, BROKER_FAILED, &fault);
    }
}

static void on_report(rd_kafka_t *handle, const rd_kafka_message_t *report, void *arg) {
    struct kafka_producer *producer = arg;
    judge(producer, report->_private, report->err, producer->alone);
}

static void produce(struct kafka_producer *producer, struct broker_message *message, bool tombstone) {
    rd_kafka_headers_t *headers = rd_kafka_headers_new(BROKER_HEADERS_MOST);
    for (int i = 0; i < message->header_count; i++) {
        if (!tombstone || !broker_header_needs_value(&message->headers[i])) {
            rd_kafka_header_add(headers, message->headers[i].name, -1, message->headers[i].value, -1);
        }
    }
    rd_kafka_resp_err_t code = rd_kafka_producev(
        producer->handle, RD_KAFKA_V_TOPIC(message->topic), RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY),
        RD_KAFKA_V_KEY(message->key, message->key ? strlen(message->key) : 0),
        RD_KAFKA_V_VALUE(tombstone ? nullptr : (void *)message->value, tombstone ? 0 : message->value_length),
        RD_KAFKA_V_HEADERS(headers), RD_KAFKA_V_OPAQUE(message), RD_KAFKA_V_END);
    if (code) {
        rd_kafka_headers_destroy(headers);
        judge(producer, message, code, true);
    }
}

// After the deadline. If the cluster still answers, the topics of the open messages are at fault.
static void blame_silent_topics(struct kafka_producer *producer, struct broker_batch *batch, struct messages messages) {
    const struct rd_kafka_metadata *metadata = nullptr;
    if (broker_left_ms(batch) > 0 || rd_kafka_metadata(producer->handle, 0, nullptr, &metadata, BROKER_PING_MS)) {
        return;
    }
    rd_kafka_metadata_destroy(metadata);
    batch->fault.of_destination = true;
    for (size_t i = 0; i < messages.count; i++) {
        struct broker_message *message = messages.list[i];
        struct broker_fault fault = batch->fault;
        if (fault.class == CLASS_TIMEOUT) { // else it names the node that cannot be reached
            broker_fault_set(
                &fault, CLASS_TIMEOUT,
                "Kafka did not acknowledge it for the topic %s in time: has each partition a leader and enough replicas?",
                message->topic);
        }
        if (message->result == BROKER_OPEN) {
            broker_message_blame_destination(message, &fault);
        }
    }
}

// False if Kafka keeps hanging up on messages that may be too large. librdkafka would send them until the deadline.
static bool may_resend(const struct kafka_producer *producer, struct broker_batch *batch, struct messages messages) {
    if (producer->hangups < BROKER_HANGUPS_MOST || !broker_send_is_large(messages.list, messages.count)) {
        return true;
    }
    batch->hangups = producer->hangups;
    return broker_fault_set(&batch->fault, CLASS_CONNECT, "Kafka closed the connection instead of answering");
}

// Afterwards no report is due, because the messages that they name are about to be freed.
[[nodiscard]] static bool await_reports(struct kafka_producer *producer, struct broker_batch *batch,
                                        struct messages messages) {
    while (rd_kafka_flush(producer->handle, MIN(broker_left_ms(batch), KAFKA_WAIT_STEP_MS)) ==
           RD_KAFKA_RESP_ERR__TIMED_OUT) {
        if (!kafka_producer_may_wait(producer, batch) || !may_resend(producer, batch, messages)) {
            rd_kafka_purge(producer->handle, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
            rd_kafka_flush(producer->handle, KAFKA_WAIT_STEP_MS);
            return false; // the producer is destroyed before it is polled again
        }
    }
    return kafka_producer_lives(producer, &batch->fault); // a fatal error purges the messages too
}

// Moves the messages with this result to the front, and returns their number.
static size_t gather(struct messages messages, enum broker_result result) {
    size_t count = 0;
    for (size_t i = 0; i < messages.count; i++) {
        struct broker_message *message = messages.list[i];
        if (message->result == result) {
            messages.list[i] = messages.list[count];
            messages.list[count++] = message;
        }
    }
    return count;
}

// Gives the refusal of a transaction to the messages that it concerns. False if Kafka keeps refusing the producer.
// Single refusals are normal: a refused request leaves a gap in the sequence numbers, which the next abort mends.
static bool judge_transaction(struct kafka_producer *producer, struct broker_batch *batch, struct messages messages) {
    rd_kafka_resp_err_t code = kafka_fence_refusal(producer, batch);
    bool lacks_right = code == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED, one_topic = true, reported = false;
    for (size_t i = 0; i < messages.count; i++) {
        one_topic = one_topic && strcmp(messages.list[i]->topic, messages.list[0]->topic) == 0;
        reported = reported || messages.list[i]->fault;
    }
    for (size_t i = 0; lacks_right && i < messages.count; i++) {
        struct broker_message *message = messages.list[i];
        if (message->result == BROKER_OPEN && (one_topic || kafka_producer_is_forbidden(producer, message->topic))) {
            judge(producer, message, code, false);
        }
    }
    bool explained = !code || lacks_right || reported || is_about_content(code);
    producer->mishaps = explained ? 0 : producer->mishaps + 1;
    return producer->mishaps < MISHAPS_MOST;
}

// A message of a transaction counts only with the commit.
[[nodiscard]] static bool transaction_end(struct kafka_producer *producer, struct broker_batch *batch,
                                          struct messages messages, bool ok) {
    size_t stored = gather(messages, BROKER_STORED);
    bool commits = stored == messages.count;
    producer->mishaps = commits ? 0 : producer->mishaps;
    ok = ok && (commits ? kafka_fence_commit(producer, batch)
                        : judge_transaction(producer, batch, messages) && kafka_fence_abort(producer, batch));
    for (size_t i = 0; i < stored && !(ok && commits); i++) {
        broker_message_end(messages.list[i], BROKER_OPEN, nullptr);
    }
    return ok;
}

[[nodiscard]] static bool attempt(struct kafka_producer *producer, struct broker_batch *batch,
                                  struct messages messages) {
    bool fence = batch->target->values.fence;
    if (fence && !kafka_fence_begin(producer, batch)) {
        return false;
    }
    producer->hangups = 0;
    producer->alone = messages.count == 1;
    for (size_t i = 0; i < messages.count && broker_left_ms(batch) > 0; i++) {
        produce(producer, messages.list[i], messages.tombstones);
    }
    bool ok = await_reports(producer, batch, messages);
    if (!ok) {
        blame_silent_topics(producer, batch, messages);
    }
    return fence ? transaction_end(producer, batch, messages, ok) : ok;
}

// What is still open after an attempt is sent again in halves, until the message at fault is alone.
// NOLINTNEXTLINE(misc-no-recursion): the depth is the logarithm of a batch
static bool settle(struct kafka_producer *producer, struct broker_batch *batch, struct messages messages) {
    if (messages.count == 0 || broker_left_ms(batch) == 0) {
        return true;
    }
    if (!attempt(producer, batch, messages)) {
        return false;
    }
    size_t open = gather(messages, BROKER_OPEN), half = open / 2;
    bool dropped = messages.count == 1 && open == 1 && producer->mishaps == 0;
    if (dropped && broker_left_ms(batch) > 0) { // left open, it would come back at once
        return broker_fault_set(&batch->fault, CLASS_REJECTED, "the Kafka client dropped a message for the topic %s",
                                messages.list[0]->topic);
    }
    return settle(producer, batch, (struct messages){messages.list, half, messages.tombstones}) &&
           settle(producer, batch, (struct messages){messages.list + half, open - half, messages.tombstones});
}

// A tombstone follows its delete only after that is stored, and the job needs both.
[[nodiscard]] static bool kafka_publish(void *client, struct broker_batch *batch) {
    kafka_producer_begin(client);
    if (!kafka_compaction_check(client, batch)) {
        return false;
    }
    struct messages all = {.list = batch->messages, .count = batch->count};
    bool ok = settle(client, batch, all);
    size_t stored = batch->target->values.tombstones ? gather(all, BROKER_STORED) : 0;
    struct messages deletes = {.list = all.list, .tombstones = true};
    for (size_t i = 0; i < stored; i++) {
        if (all.list[i]->deletes) {
            broker_message_end(all.list[i], BROKER_OPEN, nullptr);
            deletes.list[deletes.count++] = all.list[i];
        }
    }
    return ok && settle(client, batch, deletes);
}

static void *kafka_open(struct broker_batch *batch) {
    struct kafka_producer *producer = kafka_producer_new(batch, on_report);
    if (producer && batch->target->values.fence && !kafka_fence_take(producer, batch)) {
        kafka_producer_free(producer);
        return nullptr;
    }
    return producer;
}

static bool kafka_is_usable(void *client) {
    return kafka_producer_lives(client, &(struct broker_fault){0});
}

const struct broker_driver kafka_driver = {
    .open = kafka_open, .is_usable = kafka_is_usable, .publish = kafka_publish, .close = kafka_producer_free};
