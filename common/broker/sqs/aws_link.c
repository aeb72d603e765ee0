#include "common/broker/sqs/aws_link.h"
#include "common/base/clock.h"
#include "common/base/json_read.h"
#include "common/base/memory.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void disconnect(struct broker_socket **sock) {
    if (*sock) {
        broker_socket_close(*sock);
        free(*sock);
        *sock = nullptr;
    }
}

static void *connect_to(struct broker_batch *batch, const struct broker_host *host,
                        const union resolver_address *address, int time_ms) {
    struct broker_socket *sock = memory_alloc(sizeof *sock);
    if (!broker_socket_open(sock, batch, host, address, clock_ms() + (uint64_t)time_ms)) {
        disconnect(&sock);
    }
    return sock;
}

bool aws_link_send(struct aws_link *link, struct broker_batch *batch, const struct http_target *endpoint,
                   const char *headers, const struct buffer *body) {
    if (!link->sock || !broker_socket_is_quiet(link->sock)) {
        struct broker_socket *fresh = broker_dial(batch, connect_to); // it may borrow the old one's context of TLS
        disconnect(&link->sock);
        link->sock = fresh;
    }
    if (!link->sock) {
        return false;
    }
    if (broker_left_ms(batch) == 0) {
        return broker_socket_fail(link->sock, batch, CLASS_TIMEOUT, "it did not answer in time");
    }
    struct buffer *request = &link->sock->queued;
    buffer_format(request, "%s %s HTTP/1.1\r\nhost: %s\r\nuser-agent: rowbell\r\n%s", body ? "POST" : "GET",
                  endpoint->resource, endpoint->authority, headers);
    if (body) {
        buffer_format(request, "content-length: %zu\r\n\r\n", body->length);
        buffer_append(request, body->bytes, body->length);
    } else {
        buffer_text(request, "\r\n");
    }
    return broker_socket_flush(link->sock, batch);
}

bool aws_link_receive(struct aws_link *link, struct broker_batch *batch) {
    char bytes[BROKER_READ_BYTES];
    enum http_answer_state state = HTTP_ANSWER_MORE;
    size_t count = 0;
    http_answer_start(&link->answer, HTTP_ANSWER_BODY_MAX_BYTES);
    while (state == HTTP_ANSWER_MORE && (count = broker_socket_read(link->sock, batch, bytes)) > 0) {
        state = http_answer_read(&link->answer, bytes, count);
    }
    if (count == 0 && batch->hangups > 0 && link->answer.status != 0) {
        state = http_answer_end(&link->answer);
    } else if (count > 0 && state != HTTP_ANSWER_DONE) {
        broker_socket_fail(link->sock, batch, CLASS_CONNECT, "its answer is too long, or is not HTTP");
    }
    batch->hangups = 0; // SQS says so if a message is too large
    // After a 413 the server has not read the body.
    if (state != HTTP_ANSWER_DONE || !link->answer.keep_alive || link->answer.status == 413) {
        disconnect(&link->sock);
    }
    return state == HTTP_ANSWER_DONE;
}

char *aws_link_field(const struct aws_link *link, const char *member, const char *element) {
    const char *body = buffer_cstr(&link->answer.body);
    struct json_document *json = json_read(body, link->answer.body.length, &(struct error){0});
    if (json) {
        char *text = memory_copy_text(json_member_text(json_root(json), member));
        json_free(json);
        return text;
    }
    char tag[40];
    snprintf(tag, sizeof tag, "<%s>", element);
    const char *at = strstr(body, tag);
    return at ? strndup(at + strlen(tag), strcspn(at + strlen(tag), "<")) : nullptr;
}

void aws_link_close(struct aws_link *link) {
    disconnect(&link->sock);
    http_answer_close(&link->answer);
}
