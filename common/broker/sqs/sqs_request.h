// sqs_request: the body of one SendMessageBatch, within the limits of SQS.
#pragma once
#include "common/broker/broker_message.h"

constexpr int SQS_ENTRIES_MOST = 10;
constexpr int SQS_ATTRIBUTES_MOST = 10;
constexpr int SQS_MOST_BYTES = 1 << 20;
constexpr int SQS_QUEUE_MOST_BYTES = 80;

// Zeroed: it is empty. An entry's Id is its index.
struct sqs_request {
    struct broker_message *messages[SQS_ENTRIES_MOST]; // borrows; all are for one queue
    size_t count;
    size_t bytes; // as SQS counts them
    struct buffer entries;
};

// Adds the message, or refuses it if SQS can never take it. False: it needs another request.
[[nodiscard]] bool sqs_request_add(struct sqs_request *request, struct broker_message *message,
                                   const struct broker_target *target);
// Moves the entries into a body. `account_url` is the queue's URL without its last slash and its name.
void sqs_request_finish(struct sqs_request *request, const char *account_url, struct buffer *ret_body);
