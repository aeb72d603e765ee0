// sqs_driver: sends a batch to Amazon SQS. A request holds only ten messages, so several run at once, each on its own
// connection. A batch has one message of a subject, so that changes no order.
//
// If SQS refuses a whole request for one message, its messages are sent again, each alone. If a connection or the login
// fails, no further request starts, and those in flight are still read.
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/broker/sqs/aws_credentials.h"
#include "common/broker/sqs/aws_hosts.h"
#include "common/broker/sqs/sqs_answer.h"
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int SLOTS = 16;
constexpr int TIME_LEAST_MS = 1000; // a later request might be stored without an answer in time

struct sqs {
    struct http_target endpoint;
    char region[AWS_REGION_BYTES], account_url[320];
    struct aws_keys keys;
    struct slot {
        struct aws_link link;
        struct sqs_request request; // in flight, unless it is empty
    } slots[SLOTS];
};

// One walk through the open messages of a batch.
struct pass {
    struct sqs *sqs;
    struct broker_batch *batch;
    int64_t now_s;
    size_t entries_most;
    size_t next; // the first message that has not been sent
    bool has_answer, failed;
    struct broker_fault fault; // with `failed`
};

// ---- the client

static bool may_use_own_keys(const struct sqs *sqs, struct broker_batch *batch) {
    if (!batch->target->of_operator) {
        return broker_fault_set(&batch->fault, CLASS_CONNECT,
                                "only an operator's subscription may use this process's AWS credentials: "
                                "give it --user and --password-file, or another owner");
    }
    return aws_hosts_is_trusted(&sqs->endpoint) ||
           broker_fault_set(&batch->fault, CLASS_CONNECT,
                            "this process's AWS credentials go only to Amazon's SQS over https, and not to %s: give "
                            "--user and --password-file, or name it in AWS_ENDPOINT_URL_SQS",
                            sqs->endpoint.origin);
}

[[nodiscard]] static bool read_url(struct sqs *sqs, struct broker_batch *batch) {
    const struct broker_target *target = batch->target;
    struct http_target *endpoint = &sqs->endpoint;
    struct error error = {0};
    if (!http_target_parse(target->values.url, target->values.allow_http, endpoint, &error)) {
        return broker_fault_set(&batch->fault, CLASS_CONNECT, "%s", error.text);
    }
    snprintf(endpoint->resource, sizeof endpoint->resource, "/");
    snprintf(sqs->account_url, sizeof sqs->account_url, "%s://%s/%.12s", endpoint->secure ? "https" : "http",
             endpoint->authority, target->url.path);
    if (target->values.region || !aws_hosts_region(endpoint->host, sqs->region)) {
        snprintf(sqs->region, sizeof sqs->region, "%s", target->values.region ? target->values.region : "us-east-1");
    }
    return true;
}

// Connections are made as requests need them.
static void *sqs_open(struct broker_batch *batch) {
    const struct broker_target *target = batch->target;
    struct sqs *sqs = memory_alloc(sizeof *sqs);
    if (!read_url(sqs, batch) || (!target->values.user && !may_use_own_keys(sqs, batch))) {
        free(sqs);
        return nullptr;
    }
    aws_keys_set(&sqs->keys, target->values.user, buffer_cstr(&target->password), nullptr);
    return sqs;
}

static bool sqs_is_usable(void *client) {
    return true;
}

static void sqs_close(void *client) {
    struct sqs *sqs = client;
    for (int i = 0; i < SLOTS; i++) {
        aws_link_close(&sqs->slots[i].link);
    }
    aws_keys_set(&sqs->keys, nullptr, nullptr, nullptr);
    free(sqs);
}

// ---- requests

static void pass_fail(struct pass *pass, const struct broker_fault *fault) {
    if (!pass->failed) {
        pass->failed = true;
        pass->fault = *fault;
    }
}

// Leaves the slot empty if nothing is left to send.
static void send_next(struct pass *pass, struct slot *slot) {
    const struct sqs *sqs = pass->sqs;
    struct broker_batch *batch = pass->batch;
    while (pass->next < batch->count && slot->request.count < pass->entries_most &&
           sqs_request_add(&slot->request, batch->messages[pass->next], batch->target)) {
        pass->next++;
    }
    if (slot->request.count == 0) {
        return;
    }
    struct buffer headers = {0}, body = {0};
    sqs_request_finish(&slot->request, sqs->account_url, &body);
    aws_signature_write(
        &headers, &sqs->keys,
        &(struct aws_call){sqs->endpoint.authority, sqs->region, "SendMessageBatch", &body, pass->now_s});
    const struct broker_socket *first = sqs->slots[0].link.sock;
    batch->tls_context = first && first->ssl ? SSL_get_SSL_CTX(first->ssl) : nullptr;
    if (!aws_link_send(&slot->link, batch, &sqs->endpoint, headers.bytes, &body)) {
        pass_fail(pass, &batch->fault);
        slot->request = (struct sqs_request){0};
    }
    buffer_free(&headers);
    buffer_free(&body);
}

// The queue's further messages come next, and would fail in the same way.
static void skip_queue(struct pass *pass, const char *queue, const struct broker_fault *fault) {
    const struct broker_batch *batch = pass->batch;
    while (pass->next < batch->count && strcmp(batch->messages[pass->next]->topic, queue) == 0) {
        broker_message_blame_destination(batch->messages[pass->next++], fault);
    }
}

static void receive(struct pass *pass, struct slot *slot) {
    struct broker_batch *batch = pass->batch;
    if (aws_link_receive(&slot->link, batch)) {
        struct broker_fault fault;
        enum sqs_blame blame = sqs_answer_apply(&slot->link, &slot->request, &fault);
        pass->has_answer = true;
        if (blame == SQS_BLAME_QUEUE) {
            skip_queue(pass, slot->request.messages[0]->topic, &fault);
        } else if (blame == SQS_BLAME_LOGIN) {
            pass_fail(pass, &fault);
            if (!batch->target->values.user) {
                aws_credentials_doubt();
            }
        }
    } else if (pass->has_answer && batch->fault.class == CLASS_TIMEOUT) {
        for (size_t i = 0; i < slot->request.count; i++) {
            broker_message_blame_destination(slot->request.messages[i], &batch->fault);
        }
    } else {
        pass_fail(pass, &batch->fault);
    }
    slot->request = (struct sqs_request){0};
}

// Fills the free slots, and reads the answers that come first. False if nothing was in flight.
static bool pass_step(struct pass *pass) {
    struct slot *slots = pass->sqs->slots;
    struct pollfd sockets[SLOTS];
    bool in_flight = false;
    for (int i = 0; i < SLOTS; i++) {
        if (slots[i].request.count == 0 && !pass->failed && broker_left_ms(pass->batch) >= TIME_LEAST_MS) {
            send_next(pass, &slots[i]);
        }
        sockets[i] = (struct pollfd){.fd = slots[i].request.count > 0 ? slots[i].link.sock->fd : -1, .events = POLLIN};
        in_flight = in_flight || sockets[i].fd >= 0;
    }
    bool is_overdue = in_flight && poll(sockets, SLOTS, broker_left_ms(pass->batch)) == 0;
    for (int i = 0; i < SLOTS; i++) {
        if (sockets[i].fd >= 0 && (sockets[i].revents || is_overdue)) {
            receive(pass, &slots[i]);
        }
    }
    return in_flight;
}

static void pass_run(struct pass *pass, size_t entries_most) {
    broker_drop_ended(pass->batch);
    pass->entries_most = entries_most;
    pass->next = 0;
    while (pass_step(pass)) {
    }
}

static int compare_queues(const void *a, const void *b) {
    return strcmp((*(struct broker_message *const *)a)->topic, (*(struct broker_message *const *)b)->topic);
}

[[nodiscard]] static bool sqs_publish(void *client, struct broker_batch *batch) {
    struct sqs *sqs = client;
    int64_t now_s = batch->messages[0]->made_s;
    struct pass pass = {.sqs = sqs, .batch = batch, .now_s = now_s ? now_s : clock_wall_us() / 1000000};
    if (!batch->target->values.user && !aws_credentials_get(batch, sqs->region, pass.now_s, &sqs->keys)) {
        return false;
    }
    qsort((void *)batch->messages, batch->count, sizeof *batch->messages, compare_queues);
    pass_run(&pass, SQS_ENTRIES_MOST);
    pass_run(&pass, 1);
    batch->fault = pass.fault;
    return !pass.failed;
}

const struct broker_driver sqs_driver = {
    .open = sqs_open, .is_usable = sqs_is_usable, .publish = sqs_publish, .close = sqs_close};
