// The bare publisher of bench/rabbitmq.sh: librabbitmq's own calls, with confirms, and no database.
//
//   rabbitmq_publisher PORT declare classic|quorum   replaces the durable queue `bench`
//   rabbitmq_publisher PORT copy COUNT               takes one message from it, and publishes that COUNT times
//
// `copy` prints its messages per second. It has as many of them unconfirmed as a subscription has running jobs.
#if __has_include(<rabbitmq-c/amqp.h>)
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp.h>
#include <amqp_tcp_socket.h>
#endif
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

constexpr int UNCONFIRMED_MOST = 2000;

static void need(bool ok, const char *what) {
    if (!ok) {
        fprintf(stderr, "rabbitmq_publisher: could not %s\n", what);
        exit(EXIT_FAILURE);
    }
}

static double now_s(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void declare(amqp_connection_state_t amqp, amqp_bytes_t queue, const char *type) {
    amqp_table_entry_t argument = {amqp_cstring_bytes("x-queue-type"),
                                   {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = amqp_cstring_bytes(type)}};
    need(amqp_queue_delete(amqp, 1, queue, 0, 0), "delete the queue");
    need(amqp_queue_declare(amqp, 1, queue, 0, 1, 0, 0, (amqp_table_t){1, &argument}), "declare the queue");
}

// One queue confirms in order.
static void copy(amqp_connection_state_t amqp, amqp_bytes_t queue, uint64_t count) {
    amqp_message_t message;
    need(amqp_basic_get(amqp, 1, queue, 1).reply.id == AMQP_BASIC_GET_OK_METHOD, "get a message");
    need(amqp_read_message(amqp, 1, &message, 0).reply_type == AMQP_RESPONSE_NORMAL, "read the message");
    need(amqp_queue_purge(amqp, 1, queue) && amqp_confirm_select(amqp, 1), "select confirms");
    double began_s = now_s();
    for (uint64_t sent = 0, confirmed = 0; confirmed < count;) {
        for (; sent < count && sent - confirmed < UNCONFIRMED_MOST; sent++) {
            need(!amqp_basic_publish(amqp, 1, amqp_empty_bytes, queue, 1, 0, &message.properties, message.body),
                 "publish");
        }
        amqp_method_t ack;
        need(!amqp_simple_wait_method(amqp, 1, AMQP_BASIC_ACK_METHOD, &ack), "get a confirm");
        confirmed = ((const amqp_basic_ack_t *)ack.decoded)->delivery_tag;
        amqp_maybe_release_buffers(amqp);
    }
    printf("%.0f\n", (double)count / (now_s() - began_s));
    amqp_destroy_message(&message);
}

int main(int count, char **words) {
    need(count == 4, "read the arguments");
    amqp_connection_state_t amqp = amqp_new_connection();
    need(!amqp_socket_open(amqp_tcp_socket_new(amqp), "127.0.0.1", atoi(words[1])), "connect");
    amqp_rpc_reply_t login =
        amqp_login(amqp, "/", 0, AMQP_DEFAULT_FRAME_SIZE, 0, AMQP_SASL_METHOD_PLAIN, "guest", "guest");
    need(login.reply_type == AMQP_RESPONSE_NORMAL && amqp_channel_open(amqp, 1), "log in");
    if (strcmp(words[2], "declare") == 0) {
        declare(amqp, amqp_cstring_bytes("bench"), words[3]);
    } else {
        copy(amqp, amqp_cstring_bytes("bench"), strtoull(words[3], nullptr, 10));
    }
    amqp_connection_close(amqp, AMQP_REPLY_SUCCESS);
    return amqp_destroy_connection(amqp);
}
