#include "tests/dispatcher/broker/rabbitmq_server.h"
#include "common/broker/rabbitmq/rabbitmq_link.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#if __has_include(<rabbitmq-c/tcp_socket.h>)
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp_tcp_socket.h>
#endif

#define AUDIT_PROCESS                                                                                                  \
    "amqqueue:get_pid(element(2, rabbit_amqqueue:lookup({resource, <<\"/\">>, queue, <<\"audit\">>})))"

void rabbitmq_server_call(const char *function, const char *argument) {
    char command[400];
    setenv("RABBITMQ_ARGUMENT", argument ? argument : "", 1);
    snprintf(command, sizeof command,
             "bash -c 'set -euo pipefail; . \"$0/lib.sh\"; . \"$0/rabbitmq.sh\"; "
             "%s \"$ROWBELL_TEST_RABBITMQ\" \"$RABBITMQ_ARGUMENT\"' '" SOURCE_ROOT "/dev'",
             function);
    ck_assert_msg(system(command) == 0, "%s %s", function, getenv("RABBITMQ_ARGUMENT")); // NOLINT(cert-env33-c)
}

static void expect_reply(amqp_rpc_reply_t reply) {
    ck_assert_msg(reply.reply_type == AMQP_RESPONSE_NORMAL, "RabbitMQ answers %x; %s", reply.reply.id,
                  amqp_error_string2(reply.library_error));
}

// With the library's own socket and calls, so that the driver's are not read by themselves.
static amqp_connection_state_t connect_as_guest(void) {
    amqp_connection_state_t amqp = amqp_new_connection();
    amqp_set_handshake_timeout(amqp, nullptr);
    ck_assert_int_eq(amqp_socket_open(amqp_tcp_socket_new(amqp), "127.0.0.1", server.port), AMQP_STATUS_OK);
    expect_reply(amqp_login(amqp, "/", 0, AMQP_DEFAULT_FRAME_SIZE, 0, AMQP_SASL_METHOD_PLAIN, "guest", "guest"));
    ck_assert_ptr_nonnull(amqp_channel_open(amqp, 1));
    return amqp;
}

static void disconnect(amqp_connection_state_t amqp) {
    expect_reply(amqp_connection_close(amqp, AMQP_REPLY_SUCCESS));
    amqp_destroy_connection(amqp);
}

static amqp_table_entry_t text_argument(const char *name, const char *value) {
    return (amqp_table_entry_t){amqp_cstring_bytes(name),
                                {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = amqp_cstring_bytes(value)}};
}

void rabbitmq_server_declare(const char *name, enum queue_kind kind, const char *const *bindings) {
    amqp_table_entry_t arguments[] = {text_argument("x-queue-type", kind == QUEUE_QUORUM ? "quorum" : "classic"),
                                      text_argument("x-overflow", "reject-publish"),
                                      {amqp_cstring_bytes("x-max-length"), {.kind = AMQP_FIELD_KIND_I32}}};
    amqp_connection_state_t amqp = connect_as_guest();
    amqp_bytes_t queue = amqp_cstring_bytes(name);
    ck_assert_ptr_nonnull(amqp_queue_delete(amqp, 1, queue, 0, 0));
    ck_assert_ptr_nonnull(
        amqp_queue_declare(amqp, 1, queue, 0, 1, 0, 0, (amqp_table_t){kind == QUEUE_FULL ? 3 : 1, arguments}));
    for (; *bindings; bindings++) {
        ck_assert_ptr_nonnull(amqp_queue_bind(amqp, 1, queue, amqp_cstring_bytes(server.exchange),
                                              amqp_cstring_bytes(*bindings), amqp_empty_table));
    }
    disconnect(amqp);
    if (kind == QUEUE_SILENT) {
        rabbitmq_server_call("rabbitmq_eval", "ok = sys:suspend(" AUDIT_PROCESS ", infinity)");
    }
}

// A connection that was blocked still has messages, which must not reach the next test's queue.
void rabbitmq_server_reset(const char *expression) {
    const char *ports = getenv("ROWBELL_TEST_RABBITMQ_PORTS");
    ck_assert_msg(ports, "run it with dev/test --suite rabbitmq");
    server.port = atoi(ports);
    server.tls_port = atoi(strchr(ports, ' '));
    server.exchange = "amq.topic";
    char copy[200];
    snprintf(copy, sizeof copy, "cp \"$ROWBELL_TEST_RABBITMQ\"/*.pem \"$ROWBELL_TEST_RABBITMQ\"/*.key %s",
             server.folder);
    ck_assert_int_eq(system(copy), 0); // NOLINT(cert-env33-c)
    rabbitmq_server_call("rabbitmq_eval", "[exit(P, kill) || P <- rabbit_channel:list_local()], " RABBITMQ_NO_ALARM ", "
                                          "catch sys:resume(" AUDIT_PROCESS ", infinity)");
    rabbitmq_server_declare("audit", QUEUE_CLASSIC, (const char *const[]){nullptr});
    rabbitmq_server_declare("all", QUEUE_CLASSIC, WITH("rowbell.#", "outbox.#"));
    if (expression) {
        rabbitmq_server_call("rabbitmq_eval", expression);
    }
}

static json_object *text_of(amqp_bytes_t bytes) {
    return json_object_new_string_len(bytes.len ? bytes.bytes : "", (int)bytes.len);
}

static void expect_property(json_object *headers, const char *name, amqp_bytes_t property) {
    const char *header = json_object_get_string(json_object_object_get(headers, name));
    ck_assert_uint_eq(property.len, strlen(header));
    ck_assert_mem_eq(property.bytes, header, property.len);
}

static json_object *row_of(size_t number, amqp_bytes_t topic, const amqp_message_t *message) {
    const amqp_basic_properties_t *properties = &message->properties;
    json_object *row = json_object_new_object(), *headers = json_object_new_object();
    json_object_object_add(row, "n", json_object_new_int64((int64_t)number));
    json_object_object_add(row, "topic", text_of(topic));
    json_object_object_add(row, "value", text_of(message->body));
    json_object_object_add(row, "headers", headers);
    for (int i = 0; i < properties->headers.num_entries; i++) {
        const amqp_table_entry_t *entry = &properties->headers.entries[i];
        char name[100];
        snprintf(name, sizeof name, "%.*s", (int)entry->key.len, (const char *)entry->key.bytes);
        if (entry->value.kind == AMQP_FIELD_KIND_UTF8) { // a quorum queue adds a number
            json_object_object_add(strcmp(name, "key") == 0 ? row : headers, name, text_of(entry->value.value.bytes));
        }
    }
    ck_assert_int_eq(properties->delivery_mode, AMQP_DELIVERY_PERSISTENT);
    expect_property(headers, "id", properties->message_id);
    expect_property(headers, "type", properties->type);
    expect_property(headers, "content-type", properties->content_type);
    return row;
}

// Reading takes a message from the queue, so those of earlier calls are kept.
void rabbitmq_server_read(json_object *rows) {
    static json_object *taken;
    taken = taken ? taken : json_object_new_array();
    amqp_connection_state_t amqp = connect_as_guest();
    for (;;) {
        amqp_rpc_reply_t reply = amqp_basic_get(amqp, 1, amqp_cstring_bytes("all"), 1);
        expect_reply(reply);
        if (reply.reply.id == AMQP_BASIC_GET_EMPTY_METHOD) {
            break;
        }
        const amqp_basic_get_ok_t *got = reply.reply.decoded;
        amqp_message_t message;
        expect_reply(amqp_read_message(amqp, 1, &message, 0));
        json_object_array_add(taken, row_of(json_object_array_length(taken), got->routing_key, &message));
        amqp_destroy_message(&message);
        amqp_maybe_release_buffers(amqp);
    }
    disconnect(amqp);
    for (size_t i = 0; i < json_object_array_length(taken); i++) {
        json_object_array_add(rows, json_object_get(json_object_array_get_idx(taken, i)));
    }
}
