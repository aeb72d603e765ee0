// kafka_producer: a librdkafka producer with a subscription's settings, and what it knows about its connections.
#pragma once
#include "common/broker/broker_driver.h"
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>

constexpr int KAFKA_WAIT_STEP_MS = 100;

typedef void kafka_report(rd_kafka_t *handle, const rd_kafka_message_t *report, void *producer);

struct kafka_producer {
    rd_kafka_t *handle;
    const struct broker_target *target;
    kafka_report *on_report;
    bool spent;   // an abort has ended the handle, and no other writer has
    bool alone;   // the messages in flight share no request with others, so a refusal is about them
    bool reached; // the cluster has answered once
    int mishaps;  // transactions in a row that were refused for no fault of a message or topic
    uint64_t created_ms;
    struct json_object
        *uncompacted; // owned; its keys are the topics that were not compacted at uncompacted_ms or later
    uint64_t uncompacted_ms;
    // Since kafka_producer_begin. An empty text means that there was none.
    struct broker_fault trouble; // the latest error of a connection
    bool all_down;
    atomic_int hangups;    // connections that ended with messages unanswered
    atomic_bool greeted;   // a node has answered on a new connection since the last of them
    pthread_mutex_t mutex; // librdkafka's threads write the next two
    struct broker_fault denial;
    struct buffer forbidden; // the log's lines about topics that a transaction may not write
};

struct kafka_producer *kafka_producer_new(struct broker_batch *batch, kafka_report *on_report); // NULL: it failed
[[nodiscard]] bool kafka_producer_start(struct kafka_producer *producer,
                                        struct broker_batch *batch); // replaces its handle
void kafka_producer_free(void *producer);
void kafka_producer_begin(struct kafka_producer *producer); // forgets the errors of earlier batches
// True if Kafka is known to have refused this topic for a transaction of this batch, for lack of a right.
bool kafka_producer_is_forbidden(struct kafka_producer *producer, const char *topic);
// False, with the reason, after an error from which librdkafka does not recover.
[[nodiscard]] bool kafka_producer_lives(const struct kafka_producer *producer, struct broker_fault *ret_fault);
// False, with the batch's fault, when the time is up or waiting cannot help.
bool kafka_producer_may_wait(struct kafka_producer *producer, struct broker_batch *batch);
