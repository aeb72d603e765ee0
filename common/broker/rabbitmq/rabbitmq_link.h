// rabbitmq_link: a connection of AMQP 0-9-1, with one channel in confirm mode. librabbitmq encodes and decodes. The
// socket is ours, because the library's writes have no time limit, and its TLS cannot name one host and dial another.
#pragma once
#include "common/broker/broker_socket.h"
#if __has_include(<rabbitmq-c/amqp.h>) // since 0.12
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/framing.h>
#else
#include <amqp.h>
#include <amqp_framing.h>
#endif

constexpr int RABBITMQ_CHANNEL = 1;

struct rabbitmq_link {
    struct broker_socket socket;
    amqp_connection_state_t decoder;
    char input[BROKER_READ_BYTES];
    amqp_bytes_t unread; // within `input`
    uint64_t published;  // on this channel, which is the delivery tag of the last message
    bool in_step;        // RabbitMQ is logged in to, and has got only whole frames
    // While RabbitMQ does not read from publishers, its reason, such as "low on memory". Otherwise empty.
    char alarm[100];
};

broker_connect rabbitmq_link_connect; // and logs in
void rabbitmq_link_close(void *link);
bool rabbitmq_link_is_quiet(void *link); // an idle link that has something to read was closed or unblocked

// Queues a persistent and mandatory message. False if its headers do not fit into a frame.
[[nodiscard]] bool rabbitmq_link_publish(struct rabbitmq_link *link, const char *exchange,
                                         const struct broker_message *message);
// Writes what is queued, and reads the next frame, which is valid until the next call. It notes an alarm, and fails if
// RabbitMQ closes the connection.
[[nodiscard]] bool rabbitmq_link_read(struct rabbitmq_link *link, struct broker_batch *batch, amqp_frame_t *ret_frame);
// Opens the channel again after RabbitMQ has closed it.
[[nodiscard]] bool rabbitmq_link_reopen(struct rabbitmq_link *link, struct broker_batch *batch);
// True if RabbitMQ answers a question within BROKER_PING_MS. The link can only be closed afterwards.
bool rabbitmq_link_answers(struct rabbitmq_link *link);

amqp_method_number_t rabbitmq_method_of(const amqp_frame_t *frame); // 0 for another kind of frame
