// aws_link: an HTTP connection to the host of a batch's target, for one request at a time. It does not use http_client,
// whose resolver belongs to one thread, because each batch runs on a new one. A call that fails sets the batch's fault.
#pragma once
#include "common/broker/broker_socket.h"
#include "common/http/http_answer.h"
#include "common/http/http_target.h"

// Zeroed: it is not connected.
struct aws_link {
    struct broker_socket *sock; // owned
    struct http_answer answer;  // the last one, with its whole body
};

// Connects if needed, and writes a POST, or a GET if `body` is NULL. Each line of `headers` ends with CRLF.
[[nodiscard]] bool aws_link_send(struct aws_link *link, struct broker_batch *batch, const struct http_target *endpoint,
                                 const char *headers, const struct buffer *body);
[[nodiscard]] bool aws_link_receive(struct aws_link *link, struct broker_batch *batch);
// Returns an owned text of the answer, or NULL: a member of its JSON, or else an element of its XML, with entities
// as they are.
char *aws_link_field(const struct aws_link *link, const char *member, const char *element);
void aws_link_close(struct aws_link *link);
