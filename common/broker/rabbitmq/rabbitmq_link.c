#include "common/broker/rabbitmq/rabbitmq_link.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/base/percent.h"
#include <assert.h>
#include <endian.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

// A frame is a type, a channel and a size, then its payload, and an end mark (AMQP 0-9-1, 4.2.3).
constexpr int FRAME_MOST_BYTES = AMQP_DEFAULT_FRAME_SIZE;
constexpr int FRAME_OVERHEAD_BYTES = 8;
constexpr int NAME_MOST_BYTES = 255;

// ---- writing

static void queue_frame(struct rabbitmq_link *link, uint8_t type, amqp_channel_t channel, const void *payload,
                        size_t size) {
    struct buffer *queued = &link->socket.queued;
    buffer_append(queued, &type, 1);
    buffer_append(queued, &(uint16_t){htobe16(channel)}, 2);
    buffer_append(queued, &(uint32_t){htobe32((uint32_t)size)}, 4);
    buffer_append(queued, payload, size);
    buffer_append(queued, &(uint8_t){AMQP_FRAME_END}, 1);
}

static size_t payload_most_bytes(const struct rabbitmq_link *link) {
    return (size_t)amqp_get_frame_max(link->decoder) - FRAME_OVERHEAD_BYTES;
}

// False if a name is too long.
[[nodiscard]] static bool queue_method(struct rabbitmq_link *link, amqp_channel_t channel, amqp_method_number_t method,
                                       void *fields) {
    char payload[FRAME_MOST_BYTES];
    memcpy(payload, &(uint32_t){htobe32(method)}, 4);
    int size = amqp_encode_method(method, fields, (amqp_bytes_t){payload_most_bytes(link) - 4, payload + 4});
    if (size >= 0) {
        queue_frame(link, AMQP_FRAME_METHOD, channel, payload, 4 + (size_t)size);
    }
    return size >= 0;
}

// For a method without a name or a text, which always fits.
static void queue_short_method(struct rabbitmq_link *link, amqp_channel_t channel, amqp_method_number_t method,
                               void *fields) {
    bool fits = queue_method(link, channel, method, fields);
    assert(fits);
}

static amqp_table_entry_t text_entry(const char *name, const char *value) {
    return (amqp_table_entry_t){amqp_cstring_bytes(name),
                                {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = amqp_cstring_bytes(value)}};
}

static amqp_table_entry_t true_entry(const char *name) {
    return (amqp_table_entry_t){amqp_cstring_bytes(name), {.kind = AMQP_FIELD_KIND_BOOLEAN, .value.boolean = 1}};
}

// The headers are those of every broker. AMQP's own properties repeat three of them.
static int encode_properties(const struct broker_message *message, amqp_bytes_t room) {
    amqp_table_entry_t entries[BROKER_HEADERS_MOST + 1];
    amqp_basic_properties_t properties = {._flags = AMQP_BASIC_HEADERS_FLAG | AMQP_BASIC_DELIVERY_MODE_FLAG |
                                                    AMQP_BASIC_MESSAGE_ID_FLAG,
                                          .headers.entries = entries,
                                          .delivery_mode = AMQP_DELIVERY_PERSISTENT,
                                          .message_id = amqp_cstring_bytes(message->id)};
    for (int i = 0; i < message->header_count; i++) {
        const struct broker_header *header = &message->headers[i];
        entries[properties.headers.num_entries++] = text_entry(header->name, header->value);
        if (strcmp(header->name, "content-type") == 0) {
            properties._flags |= AMQP_BASIC_CONTENT_TYPE_FLAG;
            properties.content_type = amqp_cstring_bytes(header->value);
        } else if (strcmp(header->name, "type") == 0 && strlen(header->value) <= NAME_MOST_BYTES) {
            properties._flags |= AMQP_BASIC_TYPE_FLAG;
            properties.type = amqp_cstring_bytes(header->value);
        }
    }
    if (message->key) {
        entries[properties.headers.num_entries++] = text_entry("key", message->key);
    }
    return amqp_encode_properties(AMQP_BASIC_CLASS, &properties, room);
}

// The header's payload is the class, two unused bytes, the body's size and the properties (4.2.6.1).
bool rabbitmq_link_publish(struct rabbitmq_link *link, const char *exchange, const struct broker_message *message) {
    char header[FRAME_MOST_BYTES];
    size_t most = payload_most_bytes(link);
    memcpy(header, (uint16_t[]){htobe16(AMQP_BASIC_CLASS), 0}, 4);
    memcpy(header + 4, &(uint64_t){htobe64(message->value_length)}, 8);
    int size = encode_properties(message, (amqp_bytes_t){most - 12, header + 12});
    amqp_basic_publish_t publish = {
        .exchange = amqp_cstring_bytes(exchange), .routing_key = amqp_cstring_bytes(message->topic), .mandatory = 1};
    if (size < 0 || !queue_method(link, RABBITMQ_CHANNEL, AMQP_BASIC_PUBLISH_METHOD, &publish)) {
        return false;
    }
    queue_frame(link, AMQP_FRAME_HEADER, RABBITMQ_CHANNEL, header, 12 + (size_t)size);
    for (size_t at = 0; at < message->value_length; at += most) {
        queue_frame(link, AMQP_FRAME_BODY, RABBITMQ_CHANNEL, message->value + at,
                    MIN(most, message->value_length - at));
    }
    link->published++;
    return true;
}

// ---- reading

amqp_method_number_t rabbitmq_method_of(const amqp_frame_t *frame) {
    return frame->frame_type == AMQP_FRAME_METHOD ? frame->payload.method.id : 0;
}

static bool fail(struct rabbitmq_link *link, struct broker_batch *batch, enum attempt_class class, const char *why) {
    link->in_step = false;
    return broker_socket_fail(&link->socket, batch, class, why);
}

static bool fail_protocol(struct rabbitmq_link *link, struct broker_batch *batch) {
    return fail(link, batch, CLASS_CONNECT, "its answer is not AMQP 0-9-1; are the URL's scheme and port right?");
}

static bool fail_closed(struct rabbitmq_link *link, struct broker_batch *batch, const amqp_connection_close_t *close) {
    char why[300];
    bool refuses = close->reply_code == AMQP_ACCESS_REFUSED || close->reply_code == AMQP_NOT_ALLOWED;
    snprintf(why, sizeof why, "%s: %.*s", refuses ? "it refuses the login" : "it closed the connection",
             (int)close->reply_text.len, (const char *)close->reply_text.bytes);
    queue_short_method(link, 0, AMQP_CONNECTION_CLOSE_OK_METHOD, &(amqp_connection_close_ok_t){0});
    (void)broker_socket_flush(&link->socket, batch);
    return fail(link, batch, refuses ? CLASS_REJECTED : CLASS_CONNECT, why);
}

// RabbitMQ buffers its answers while we write. If it stops reading, those that have arrived say why.
bool rabbitmq_link_read(struct rabbitmq_link *link, struct broker_batch *batch, amqp_frame_t *ret_frame) {
    link->in_step = broker_socket_flush(&link->socket, batch) && link->in_step;
    amqp_maybe_release_buffers(link->decoder);
    for (ret_frame->frame_type = 0; ret_frame->frame_type == 0;) {
        if (link->unread.len == 0) {
            link->unread = (amqp_bytes_t){broker_socket_read(&link->socket, batch, link->input), link->input};
        }
        if (link->unread.len == 0) {
            return false;
        }
        int used = amqp_handle_input(link->decoder, link->unread, ret_frame);
        if (used < 0) {
            return fail_protocol(link, batch);
        }
        link->unread = (amqp_bytes_t){link->unread.len - (size_t)used, (char *)link->unread.bytes + used};
    }
    switch (rabbitmq_method_of(ret_frame)) {
    case AMQP_CONNECTION_CLOSE_METHOD:
        return fail_closed(link, batch, ret_frame->payload.method.decoded);
    case AMQP_CONNECTION_BLOCKED_METHOD: {
        const amqp_connection_blocked_t *blocked = ret_frame->payload.method.decoded;
        snprintf(link->alarm, sizeof link->alarm, "%.*s", (int)blocked->reason.len,
                 (const char *)blocked->reason.bytes);
        return true;
    }
    case AMQP_CONNECTION_UNBLOCKED_METHOD:
        *link->alarm = '\0';
        return true;
    default:
        return true;
    }
}

// Skips frames until this method comes. Returns its fields, or NULL.
static const void *await(struct rabbitmq_link *link, struct broker_batch *batch, amqp_method_number_t method) {
    amqp_frame_t frame;
    while (rabbitmq_link_read(link, batch, &frame)) {
        if (rabbitmq_method_of(&frame) == method) {
            return frame.payload.method.decoded;
        }
        if (frame.frame_type != AMQP_FRAME_METHOD && !link->in_step) {
            fail_protocol(link, batch);
            break;
        }
    }
    return nullptr;
}

// ---- connecting

// A client certificate without a user is the login, if RabbitMQ offers that. Otherwise the default is guest, as with
// other clients. The capabilities make RabbitMQ say why it refuses a login or stops reading.
[[nodiscard]] static bool queue_login(struct rabbitmq_link *link, const struct broker_target *target,
                                      const amqp_connection_start_t *start) {
    const char *user = target->values.user;
    bool external =
        !user && target->client_key.bytes && memmem(start->mechanisms.bytes, start->mechanisms.len, "EXTERNAL", 8);
    struct buffer login = {0};
    buffer_format(&login, "%c%s%c%s", '\0', user ? user : "guest", '\0',
                  user ? buffer_cstr(&target->password) : "guest");
    amqp_table_entry_t capabilities[] = {true_entry("authentication_failure_close"), true_entry("connection.blocked")};
    amqp_table_entry_t properties[] = {
        text_entry("product", "Rowbell"),
        text_entry("connection_name", "rowbell"),
        {amqp_cstring_bytes("capabilities"), {.kind = AMQP_FIELD_KIND_TABLE, .value.table = {2, capabilities}}}};
    bool fits =
        queue_method(link, 0, AMQP_CONNECTION_START_OK_METHOD,
                     &(amqp_connection_start_ok_t){.client_properties = {3, properties},
                                                   .mechanism = amqp_cstring_bytes(external ? "EXTERNAL" : "PLAIN"),
                                                   .response = {external ? 0 : login.length, login.bytes},
                                                   .locale = amqp_cstring_bytes("en_US")});
    OPENSSL_cleanse(login.bytes, login.length);
    buffer_free(&login);
    return fits;
}

// The URL's path has only whole escapes (brokers.def). False if the name is too long.
[[nodiscard]] static bool queue_virtual_host(struct rabbitmq_link *link, const char *path) {
    struct buffer name = {0};
    buffer_text(&name, *path ? path : "/");
    (void)percent_decode(name.bytes, &name.length);
    bool ok = queue_method(link, 0, AMQP_CONNECTION_OPEN_METHOD,
                           &(amqp_connection_open_t){.virtual_host = {name.length, name.bytes}});
    buffer_free(&name);
    return ok;
}

// Heartbeats are off, because no thread would send them between batches. The socket has keep-alives.
[[nodiscard]] static bool log_in(struct rabbitmq_link *link, struct broker_batch *batch,
                                 const amqp_connection_start_t *start) {
    if (!queue_login(link, batch->target, start)) {
        return fail(link, batch, CLASS_REJECTED, "the user and the password are too long for a login");
    }
    const amqp_connection_tune_t *offer = await(link, batch, AMQP_CONNECTION_TUNE_METHOD);
    if (!offer) {
        return false;
    }
    uint32_t most =
        offer->frame_max ? MIN(MAX(offer->frame_max, AMQP_FRAME_MIN_SIZE), FRAME_MOST_BYTES) : FRAME_MOST_BYTES;
    int status = amqp_tune_connection(link->decoder, 0, (int)most, 0);
    assert(status == AMQP_STATUS_OK);
    queue_short_method(link, 0, AMQP_CONNECTION_TUNE_OK_METHOD,
                       &(amqp_connection_tune_ok_t){.channel_max = offer->channel_max, .frame_max = most});
    if (!queue_virtual_host(link, batch->target->url.path)) {
        return fail(link, batch, CLASS_REJECTED, "the URL's virtual host has more than 255 bytes");
    }
    return link->in_step = await(link, batch, AMQP_CONNECTION_OPEN_OK_METHOD) != nullptr;
}

[[nodiscard]] static bool open_channel(struct rabbitmq_link *link, struct broker_batch *batch) {
    link->published = 0;
    queue_short_method(link, RABBITMQ_CHANNEL, AMQP_CHANNEL_OPEN_METHOD, &(amqp_channel_open_t){0});
    queue_short_method(link, RABBITMQ_CHANNEL, AMQP_CONFIRM_SELECT_METHOD, &(amqp_confirm_select_t){0});
    return await(link, batch, AMQP_CONFIRM_SELECT_OK_METHOD);
}

bool rabbitmq_link_reopen(struct rabbitmq_link *link, struct broker_batch *batch) {
    queue_short_method(link, RABBITMQ_CHANNEL, AMQP_CHANNEL_CLOSE_OK_METHOD, &(amqp_channel_close_ok_t){0});
    return open_channel(link, batch);
}

// Only the greeting must come within time_ms. The login may have to wait for a directory.
void *rabbitmq_link_connect(struct broker_batch *batch, const struct broker_host *host,
                            const union resolver_address *address, int time_ms) {
    struct rabbitmq_link *link = memory_alloc(sizeof *link);
    link->decoder = amqp_new_connection();
    assert(link->decoder);
    struct broker_batch greeting = {.target = batch->target, .deadline_ms = clock_ms() + (uint64_t)time_ms};
    const amqp_connection_start_t *start = nullptr;
    if (broker_socket_open(&link->socket, &greeting, host, address, greeting.deadline_ms)) {
        buffer_append(&link->socket.queued, "AMQP\0\0\x09\x01", 8);
        start = await(link, &greeting, AMQP_CONNECTION_START_METHOD);
    }
    if (!start && greeting.hangups > 0 && greeting.fault.class == CLASS_CONNECT) {
        fail(link, &greeting, CLASS_CONNECT, "it hung up without a greeting; are the URL's scheme and port right?");
    }
    if (!start) {
        batch->fault = greeting.fault;
    } else if (log_in(link, batch, start) && open_channel(link, batch)) {
        return link;
    }
    batch->hangups = 0; // this connection never worked
    link->in_step = false;
    rabbitmq_link_close(link);
    return nullptr;
}

// Sends a method that is no part of a batch, and waits briefly for its answer.
[[nodiscard]] static bool ask(struct rabbitmq_link *link, amqp_channel_t channel, amqp_method_number_t method,
                              void *fields, amqp_method_number_t answer) {
    struct broker_batch brief = {.deadline_ms = clock_ms() + BROKER_PING_MS};
    return link->in_step && !*link->alarm && queue_method(link, channel, method, fields) && await(link, &brief, answer);
}

bool rabbitmq_link_answers(struct rabbitmq_link *link) {
    return link->in_step = ask(link, RABBITMQ_CHANNEL + 1, AMQP_CHANNEL_OPEN_METHOD, &(amqp_channel_open_t){0},
                               AMQP_CHANNEL_OPEN_OK_METHOD);
}

// RabbitMQ logs a warning for each connection that ends without this exchange.
void rabbitmq_link_close(void *link) {
    struct rabbitmq_link *own = link;
    (void)ask(own, 0, AMQP_CONNECTION_CLOSE_METHOD, &(amqp_connection_close_t){.reply_code = AMQP_REPLY_SUCCESS},
              AMQP_CONNECTION_CLOSE_OK_METHOD);
    broker_socket_close(&own->socket);
    amqp_destroy_connection(own->decoder);
    free(own);
}

bool rabbitmq_link_is_quiet(void *link) {
    const struct rabbitmq_link *own = link;
    return own->unread.len == 0 && broker_socket_is_quiet(&own->socket);
}
