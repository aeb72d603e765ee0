// rabbitmq_driver: publishes a batch, and waits for RabbitMQ to confirm each message. It declares nothing.
//
// A message that no queue takes is returned, and then confirmed like any other. So a return decides, not the confirm.
// RabbitMQ refuses a message by closing the channel, which also loses the confirms of the messages before it.
#include "common/base/memory.h"
#include "common/broker/rabbitmq/rabbitmq_link.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr int TOPIC_QUOTED_BYTES = 200; // RabbitMQ cuts an error off at 255 bytes

// The messages that are written at once.
struct flight {
    struct broker_message **messages; // by delivery tag; NULL once it is confirmed
    size_t count, unconfirmed;
    size_t oldest;      // all before it are confirmed
    uint64_t first_tag; // of messages[0]
    char refusal[256];  // why RabbitMQ has closed the channel
    int refusal_code;   // 0: it has not
};

// The management console calls the exchange without a name amq.default.
static const char *exchange_of(const struct broker_target *target) {
    const char *name = target->values.exchange;
    return name && strcmp(name, "amq.default") != 0 ? name : "";
}

// Ends each open message of the batch with its fault.
static void fail_open(struct broker_batch *batch) {
    for (size_t i = 0; i < batch->count; i++) {
        if (batch->messages[i]->result == BROKER_OPEN) {
            broker_message_end(batch->messages[i], BROKER_FAILED, &batch->fault);
        }
    }
}

// ---- answers

// With `multiple`, an answer is for all messages up to its tag that have had none.
static void confirm(struct flight *flight, uint64_t tag, bool multiple, bool stored) {
    uint64_t last = tag - flight->first_tag;
    for (uint64_t i = multiple ? flight->oldest : last; i <= last && last < flight->count; i++) {
        struct broker_message *message = flight->messages[i];
        if (message && message->result == BROKER_OPEN && stored) {
            broker_message_end(message, BROKER_STORED, nullptr);
        } else if (message && message->result == BROKER_OPEN) {
            struct broker_fault fault;
            broker_fault_set(&fault, CLASS_REJECTED, "a RabbitMQ queue refuses the routing key %s: it is full or down",
                             message->topic);
            broker_message_blame_destination(message, &fault);
        }
        flight->unconfirmed -= message != nullptr;
        flight->messages[i] = nullptr;
    }
    while (flight->oldest < flight->count && !flight->messages[flight->oldest]) {
        flight->oldest++;
    }
}

static void end_unrouted(struct broker_message *message, const struct broker_target *target) {
    if (target->values.drop_unrouted) {
        broker_message_end(message, BROKER_DROPPED, nullptr);
        return;
    }
    const char *exchange = exchange_of(target);
    struct broker_fault fault;
    if (*exchange) {
        broker_fault_set(
            &fault, CLASS_REJECTED,
            "no RabbitMQ queue takes the routing key %s: bind one to the exchange %s, or set --drop-unrouted",
            message->topic, exchange);
    } else {
        broker_fault_set(&fault, CLASS_REJECTED, "RabbitMQ has no queue %s: declare it, or set --exchange",
                         message->topic);
    }
    broker_message_blame_destination(message, &fault);
}

// A return has no delivery tag, so its message is found by the id in its header. False if there is none.
static bool take_return(struct flight *flight, const struct broker_target *target, const amqp_frame_t *header) {
    const amqp_basic_properties_t *properties = header->payload.properties.decoded;
    if (header->payload.properties.class_id != AMQP_BASIC_CLASS || !(properties->_flags & AMQP_BASIC_MESSAGE_ID_FLAG)) {
        return false;
    }
    amqp_bytes_t id = properties->message_id;
    for (size_t i = flight->oldest; i < flight->count; i++) {
        struct broker_message *message = flight->messages[i];
        if (message && message->result == BROKER_OPEN && strlen(message->id) == id.len &&
            memcmp(message->id, id.bytes, id.len) == 0) {
            end_unrouted(message, target);
            return true;
        }
    }
    return false;
}

static void take_method(struct flight *flight, const amqp_method_t *method) {
    if (method->id == AMQP_BASIC_ACK_METHOD) {
        const amqp_basic_ack_t *ack = method->decoded;
        confirm(flight, ack->delivery_tag, ack->multiple, true);
    } else if (method->id == AMQP_BASIC_NACK_METHOD) {
        const amqp_basic_nack_t *nack = method->decoded;
        confirm(flight, nack->delivery_tag, nack->multiple, false);
    } else if (method->id == AMQP_CHANNEL_CLOSE_METHOD) {
        const amqp_channel_close_t *close = method->decoded;
        flight->refusal_code = MAX(close->reply_code, 1);
        snprintf(flight->refusal, sizeof flight->refusal, "%.*s", (int)close->reply_text.len,
                 (const char *)close->reply_text.bytes);
    }
}

// Publishes the batch's first `count` messages. False unless each was confirmed. Only returns have a header.
static bool fly(struct rabbitmq_link *link, struct broker_batch *batch, size_t count, struct flight *flight) {
    const char *exchange = exchange_of(batch->target);
    flight->first_tag = link->published + 1;
    for (size_t i = 0; i < count; i++) {
        if (rabbitmq_link_publish(link, exchange, batch->messages[i])) {
            flight->messages[flight->count++] = batch->messages[i];
        } else {
            struct broker_fault fault;
            broker_fault_set(&fault, CLASS_REJECTED, "its key and headers exceed RabbitMQ's frame_max");
            broker_message_end(batch->messages[i], BROKER_REFUSED, &fault);
        }
    }
    for (flight->unconfirmed = flight->count; flight->unconfirmed > 0 && !flight->refusal_code;) {
        amqp_frame_t frame;
        if (!rabbitmq_link_read(link, batch, &frame)) {
            return false;
        }
        if (frame.frame_type == AMQP_FRAME_METHOD) {
            take_method(flight, &frame.payload.method);
        } else if (frame.frame_type == AMQP_FRAME_HEADER && !take_return(flight, batch->target, &frame)) {
            return broker_socket_fail(&link->socket, batch, CLASS_CONNECT, "it returned an unknown message");
        }
    }
    return !flight->refusal_code;
}

// ---- failures

// If the login may not write one of the flight's routing keys, ends the batch's messages with that key, and returns
// true. *ret_before counts the open messages before the first of them, which RabbitMQ has let pass.
static bool blame_forbidden_topic(struct broker_batch *batch, const struct flight *flight, size_t *ret_before) {
    *ret_before = 0;
    for (size_t i = 0; i < batch->count && flight->refusal_code == AMQP_ACCESS_REFUSED; i++) {
        const char *topic = batch->messages[i]->topic;
        char quote[TOPIC_QUOTED_BYTES];
        snprintf(quote, sizeof quote, "topic '%s'", topic);
        if (batch->messages[i]->result != BROKER_OPEN) {
            continue;
        }
        if (!strstr(flight->refusal, quote)) {
            ++*ret_before;
            continue;
        }
        batch->fault.disturbs = true;
        for (size_t same = i; same < batch->count; same++) {
            if (batch->messages[same]->result == BROKER_OPEN && strcmp(batch->messages[same]->topic, topic) == 0) {
                broker_message_blame_destination(batch->messages[same], &batch->fault);
            }
        }
        return true;
    }
    return false;
}

// A blocked connection is kept, and gets nothing more. RabbitMQ would not notice its end, and after the alarm it would
// publish what each retry had left in a connection of its own.
static bool wait_out_alarm(const struct rabbitmq_link *link, struct broker_batch *batch) {
    broker_fault_set(&batch->fault, CLASS_TIMEOUT, "RabbitMQ has an alarm, and blocks all publishers: %s", link->alarm);
    fail_open(batch);
    return true;
}

// The time is up. If RabbitMQ answers, only some of its queues are silent, such as a quorum queue without a majority.
static void blame_silent_queues(struct rabbitmq_link *link, const struct flight *flight) {
    bool answers = rabbitmq_link_answers(link);
    for (size_t i = flight->oldest; answers && i < flight->count; i++) {
        struct broker_message *message = flight->messages[i];
        if (message && message->result == BROKER_OPEN) {
            struct broker_fault fault;
            broker_fault_set(&fault, CLASS_TIMEOUT, "a RabbitMQ queue did not confirm the routing key %s in time",
                             message->topic);
            broker_message_blame_destination(message, &fault);
        }
    }
}

// ---- the driver

// Publishes the batch's first *count messages, and sets *count for the next flight. After a forbidden topic, that has
// only the messages before it, so that a second such topic does not copy them again. Then flights grow.
[[nodiscard]] static bool publish_some(struct rabbitmq_link *link, struct broker_batch *batch, size_t *count,
                                       struct flight *flight) {
    if (fly(link, batch, *count, flight)) {
        *count *= 2;
        return true;
    }
    if (flight->refusal_code) {
        broker_fault_set(&batch->fault, CLASS_REJECTED, "RabbitMQ: %s", flight->refusal);
        if (blame_forbidden_topic(batch, flight, count)) {
            return rabbitmq_link_reopen(link, batch);
        }
        batch->oversized = flight->refusal_code == AMQP_PRECONDITION_FAILED && strstr(flight->refusal, "size");
        batch->hangups = batch->oversized; // broker_send finds the message
        return false;
    }
    if (batch->fault.class != CLASS_TIMEOUT) {
        return false;
    }
    if (*link->alarm) {
        return wait_out_alarm(link, batch);
    }
    blame_silent_queues(link, flight);
    batch->fault.of_destination = link->in_step; // the messages that were not sent stay open
    return false;
}

[[nodiscard]] static bool rabbitmq_publish(void *client, struct broker_batch *batch) {
    struct rabbitmq_link *link = client;
    struct broker_message **sent = (struct broker_message **)memory_resize(nullptr, batch->count, sizeof *sent);
    bool ok = true;
    for (size_t count = batch->count; ok && batch->count > 0 && broker_left_ms(batch) > 0; broker_drop_ended(batch)) {
        count = MIN(MAX(count, 1), batch->count);
        ok = *link->alarm ? wait_out_alarm(link, batch)
                          : publish_some(link, batch, &count, &(struct flight){.messages = sent});
    }
    free((void *)sent);
    return ok;
}

static void *rabbitmq_open(struct broker_batch *batch) {
    return broker_dial(batch, rabbitmq_link_connect);
}

const struct broker_driver rabbitmq_driver = {.open = rabbitmq_open,
                                              .is_usable = rabbitmq_link_is_quiet,
                                              .publish = rabbitmq_publish,
                                              .close = rabbitmq_link_close};
