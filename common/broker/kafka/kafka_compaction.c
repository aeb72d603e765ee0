#include "common/broker/kafka/kafka_compaction.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr int ANSWER_LASTS_MS = 10'000; // a topic's policy can change at any time
static const char POLICY[] = "cleanup.policy";

static bool may_send(const struct kafka_producer *producer, const struct broker_message *message) {
    return !message->shares_key || json_object_object_get_ex(producer->uncompacted, message->topic, nullptr);
}

// Asks about the topics of the other messages. Returns the queue that gets the answer, or NULL if there are none.
static rd_kafka_queue_t *ask(struct kafka_producer *producer, const struct broker_batch *batch) {
    auto topics = (rd_kafka_ConfigResource_t **)memory_resize(nullptr, batch->count, sizeof(void *));
    json_object *asked = json_object_new_object();
    size_t count = 0;
    for (size_t i = 0; i < batch->count; i++) {
        const char *topic = batch->messages[i]->topic;
        if (!may_send(producer, batch->messages[i]) && !json_object_object_get_ex(asked, topic, nullptr)) {
            json_object_object_add(asked, topic, nullptr);
            topics[count] = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topic);
            rd_kafka_ConfigResource_set_config(topics[count++], POLICY, ""); // the answer has only this setting
        }
    }
    rd_kafka_queue_t *queue = count > 0 ? rd_kafka_queue_new(producer->handle) : nullptr;
    if (queue) {
        rd_kafka_DescribeConfigs(producer->handle, topics, count, nullptr, queue);
    }
    rd_kafka_ConfigResource_destroy_array(topics, count);
    json_object_put(asked);
    free((void *)topics);
    return queue;
}

// Returns NULL, with the batch's fault, if waiting cannot help.
static rd_kafka_event_t *await_answer(struct kafka_producer *producer, struct broker_batch *batch,
                                      rd_kafka_queue_t *queue) {
    rd_kafka_event_t *answer;
    do {
        answer = rd_kafka_queue_poll(queue, MIN(broker_left_ms(batch), KAFKA_WAIT_STEP_MS));
        rd_kafka_poll(producer->handle, 0); // for the errors of connections
    } while (!answer && kafka_producer_may_wait(producer, batch));
    if (!answer && batch->fault.class == CLASS_TIMEOUT) {
        broker_fault_set(&batch->fault, CLASS_TIMEOUT, "Kafka did not tell the topics' %s in time", POLICY);
    }
    return answer;
}

static const char *policy_of(const rd_kafka_ConfigResource_t *topic) {
    size_t count;
    const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(topic, &count);
    for (size_t i = 0; i < count; i++) {
        if (strcmp(rd_kafka_ConfigEntry_name(entries[i]), POLICY) == 0) {
            return rd_kafka_ConfigEntry_value(entries[i]);
        }
    }
    return nullptr;
}

// Sets the fault for the messages of a topic, from Kafka's error or else its policy. Both may be missing.
static void explain(struct broker_fault *ret_fault, const char *topic, rd_kafka_resp_err_t code, const char *policy) {
    if (code == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) {
        broker_fault_set(ret_fault, CLASS_REJECTED, "Kafka has no topic %s: create it", topic);
    } else if (policy) {
        broker_fault_set(ret_fault, CLASS_REJECTED,
                         "the topic %s is compacted, and rows that share a key would remove each other's messages: "
                         "set its %s to delete, or use a key such as {scope}/{aggregate}/{key}",
                         topic, POLICY);
    } else {
        broker_fault_set(ret_fault, CLASS_REJECTED,
                         "cannot read the %s of the topic %s (%s), and this key must not be compacted: "
                         "allow the login DescribeConfigs, or use a key such as {scope}/{aggregate}/{key}",
                         POLICY, topic, code ? rd_kafka_err2str(code) : "it is not in Kafka's answer");
    }
}

// Remembers the topic if it is not compacted. Otherwise it fails the topic's messages.
static void judge(struct kafka_producer *producer, struct broker_batch *batch, const char *topic,
                  rd_kafka_resp_err_t code, const char *policy) {
    if (policy && !strstr(policy, "compact")) {
        json_object_object_add(producer->uncompacted, topic, nullptr);
        return;
    }
    if (code == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) {
        // This requests the topic's metadata, on which a Kafka that creates topics by itself does so.
        rd_kafka_topic_t *handle = rd_kafka_topic_new(producer->handle, topic, nullptr);
        if (handle) {
            rd_kafka_topic_destroy(handle);
        }
    }
    struct broker_fault fault;
    explain(&fault, topic, code, policy);
    for (size_t i = 0; i < batch->count; i++) {
        if (batch->messages[i]->shares_key && strcmp(batch->messages[i]->topic, topic) == 0) {
            broker_message_blame_destination(batch->messages[i], &fault);
        }
    }
}

static void read_answer(struct kafka_producer *producer, struct broker_batch *batch, rd_kafka_event_t *answer) {
    size_t count = 0;
    const rd_kafka_ConfigResource_t **topics = nullptr;
    if (!rd_kafka_event_error(answer)) {
        producer->reached = true;
        topics = rd_kafka_DescribeConfigs_result_resources(rd_kafka_event_DescribeConfigs_result(answer), &count);
    }
    for (size_t i = 0; i < count; i++) {
        rd_kafka_resp_err_t code = rd_kafka_ConfigResource_error(topics[i]);
        judge(producer, batch, rd_kafka_ConfigResource_name(topics[i]), code, code ? nullptr : policy_of(topics[i]));
    }
    for (size_t i = 0; i < batch->count; i++) { // the topics that the answer leaves out
        const struct broker_message *message = batch->messages[i];
        if (message->result == BROKER_OPEN && !may_send(producer, message)) {
            judge(producer, batch, message->topic, rd_kafka_event_error(answer), nullptr);
        }
    }
    broker_drop_ended(batch);
}

bool kafka_compaction_check(struct kafka_producer *producer, struct broker_batch *batch) {
    if (!producer->uncompacted || clock_ms() > producer->uncompacted_ms + ANSWER_LASTS_MS) {
        json_object_put(producer->uncompacted);
        producer->uncompacted = json_object_new_object();
        producer->uncompacted_ms = clock_ms();
    }
    rd_kafka_queue_t *queue = ask(producer, batch);
    if (!queue) {
        return true;
    }
    rd_kafka_event_t *answer = await_answer(producer, batch, queue);
    bool answered = answer;
    if (answered) {
        read_answer(producer, batch, answer);
        rd_kafka_event_destroy(answer);
    }
    rd_kafka_queue_destroy(queue);
    return answered;
}
