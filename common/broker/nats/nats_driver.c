// nats_driver: publishes each message with a reply subject, and waits for the stream's acknowledgement.
//
// The library only gets addresses that the egress rules allow. It does not reconnect, because it would then also use
// the addresses that a server advertises.
#include "common/base/json_read.h"
#include "common/base/memory.h"
#include "common/broker/broker_driver.h"
#include "common/broker/broker_identity.h"
#include "common/net/authorities.h"
#include "common/net/resolver.h"
#include <inttypes.h>
#include <nats/nats.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr int WAIT_STEP_MS = 200;
constexpr int WRITE_MS = 5000;
constexpr int PING_MS = 20000;
constexpr int HEADER_TOO_LARGE = 10097; // an err_code that nats.c 3.4 has no name for

struct nats {
    natsConnection *connection;
    natsSubscription *replies; // to INBOX.NUMBER
    natsInbox *inbox;
    uint64_t number; // the batch's first; each message has two, the second for sending it again
};

static const char *reason_of(natsStatus status) {
    const char *text = nats_GetLastError(nullptr), *after_place = text ? strstr(text, "): ") : nullptr;
    return after_place ? after_place + 3 : natsStatus_GetText(status);
}

// ---- connecting

static natsStatus give_jwt(char **ret_jwt, char **ret_error, void *arg) {
    const struct broker_target *target = arg;
    *ret_jwt = memory_copy_text(target->values.user);
    return NATS_OK;
}

static natsStatus sign(char **ret_error, unsigned char **ret_signature, int *ret_length, const char *nonce, void *arg) {
    const struct broker_target *target = arg;
    return nats_Sign(target->password.bytes, nonce, ret_signature, ret_length);
}

static natsStatus set_login(natsOptions *options, const struct broker_target *target) {
    const char *user = target->values.user, *mechanism = target->values.mechanism;
    if (!user) {
        return natsOptions_SetToken(options, target->password.bytes);
    }
    if (mechanism && strcmp(mechanism, "jwt") == 0) {
        return natsOptions_SetUserCredentialsCallbacks(options, give_jwt, (void *)target, sign, (void *)target);
    }
    if (mechanism && strcmp(mechanism, "nkey") == 0) {
        return natsOptions_SetNKey(options, user, sign, (void *)target);
    }
    return natsOptions_SetUserInfo(options, user, target->password.bytes);
}

// A server can demand TLS whatever the URL says, so the name is always given.
static natsStatus set_tls(natsOptions *options, const struct broker_target *target, const char *host) {
    natsStatus status = natsOptions_SetExpectedHostname(options, host);
    if (status == NATS_OK && target->url.tls) {
        status = natsOptions_SetSecure(options, true);
    }
    const char *system_file = target->authorities.bytes ? nullptr : authorities_extra_file();
    if (status == NATS_OK && system_file) {
        status = natsOptions_LoadCATrustedCertificates(options, system_file);
    }
    if (status == NATS_OK && target->authorities.bytes) {
        status = natsOptions_SetCATrustedCertificates(options, target->authorities.bytes);
    }
    if (status == NATS_OK && target->client_key.bytes) {
        struct broker_identity identity;
        const char *path = broker_identity_open(&identity, target), *certificate = target->values.client_certificate;
        status = path ? natsOptions_LoadCertificatesChain(options, path, path)
                      : natsOptions_SetCertificatesChain(options, certificate, target->client_key.bytes);
        broker_identity_close(&identity);
    }
    return status;
}

static void on_error(natsConnection *connection, natsSubscription *subscription, natsStatus status, void *arg) {
    // The default handler writes to stderr. await_answers reads the error from the connection.
}

static natsStatus connect_with(struct nats *nats, natsOptions *options, const char *url, int time_ms) {
    char replies[100];
    natsOptions_SetName(options, "rowbell");
    natsOptions_SetAllowReconnect(options, false);
    natsOptions_SetTimeout(options, time_ms);
    natsOptions_SetWriteDeadline(options, WRITE_MS);
    natsOptions_SetPingInterval(options, PING_MS);
    natsOptions_SetErrorHandler(options, on_error, nullptr);
    natsStatus status = natsOptions_SetURL(options, url);
    status = status ? status : natsConnection_Connect(&nats->connection, options);
    status = status ? status : natsInbox_Create(&nats->inbox);
    snprintf(replies, sizeof replies, "%s.*", status ? "" : nats->inbox);
    return status ? status : natsConnection_SubscribeSync(&nats->replies, nats->connection, replies);
}

static void nats_close(void *client) {
    struct nats *nats = client;
    natsConnection_Close(nats->connection);
    natsSubscription_Destroy(nats->replies);
    natsConnection_Destroy(nats->connection);
    natsInbox_Destroy(nats->inbox);
    free(nats);
}

static void *nats_connect(struct broker_batch *batch, const struct broker_host *host,
                          const union resolver_address *address, int time_ms) {
    char ip[INET6_ADDRSTRLEN], url[100];
    bool v6 = address->any.sa_family == AF_INET6;
    resolver_address_text(address, ip);
    snprintf(url, sizeof url, "nats://%s%s%s:%s", v6 ? "[" : "", ip, v6 ? "]" : "", host->port);
    struct nats *nats = memory_alloc(sizeof *nats);
    natsOptions *options = nullptr;
    natsStatus status = natsOptions_Create(&options);
    status = status ? status : set_login(options, batch->target);
    status = status ? status : set_tls(options, batch->target, host->name);
    status = status ? status : connect_with(nats, options, url, time_ms);
    if (status) {
        bool login = status == NATS_CONNECTION_AUTH_FAILED;
        broker_fault_set(&batch->fault,
                         login                      ? CLASS_REJECTED
                         : status == NATS_SSL_ERROR ? CLASS_TLS
                         : status == NATS_TIMEOUT   ? CLASS_TIMEOUT
                                                    : CLASS_CONNECT,
                         "NATS at %s:%s%s: %s%s", host->name, host->port, login ? " refuses the login" : "",
                         reason_of(status), status == NATS_SSL_ERROR ? broker_target_tls_hint(batch->target) : "");
        nats_close(nats);
    }
    natsOptions_Destroy(options);
    return status ? nullptr : nats;
}

static void *nats_open(struct broker_batch *batch) {
    return broker_dial(batch, nats_connect);
}

static bool nats_is_usable(void *client) {
    const struct nats *nats = client;
    return natsConnection_Status(nats->connection) == NATS_CONN_STATUS_CONNECTED;
}

// ---- publishing

// A header is one line, and loses the blanks at its ends.
static natsStatus set_header(natsMsg *out, const char *name, const char *value) {
    struct buffer line = {0};
    for (const char *at = value; *at; at++) {
        if ((unsigned char)*at < ' ' || (*at == ' ' && (at == value || at[1] == '\0'))) {
            buffer_format(&line, "%%%02X", *at);
        } else {
            buffer_char(&line, *at);
        }
    }
    natsStatus status = natsMsgHeader_Set(out, name, buffer_cstr(&line));
    buffer_free(&line);
    return status;
}

// A stream drops a message whose Nats-Msg-Id it has seen lately. That stops the copy of a retry, and the late one of a
// frozen dispatcher. What must arrive anyway is sent `again` without it. Returns the answers to wait for.
static int send_message(struct nats *nats, struct broker_batch *batch, size_t index, bool again) {
    struct broker_message *message = batch->messages[index];
    char reply[100], id[100];
    snprintf(reply, sizeof reply, "%s.%" PRIu64, nats->inbox, nats->number + 2 * index + again);
    snprintf(id, sizeof id, "%s:%s", message->id, batch->target->seal_id);
    natsMsg *out = nullptr;
    natsStatus status = natsMsg_Create(&out, message->topic, reply, message->value, (int)message->value_length);
    for (int i = 0; i < message->header_count && !status; i++) {
        status = set_header(out, message->headers[i].name, message->headers[i].value);
    }
    status = status || !message->key ? status : set_header(out, "key", message->key);
    status = status || again ? status : set_header(out, "Nats-Msg-Id", id);
    status = status ? status : natsConnection_PublishMsg(nats->connection, out);
    if (status == NATS_CONNECTION_CLOSED || status == NATS_IO_ERROR || status == NATS_SSL_ERROR) {
        status = NATS_OK; // await_answers learns why the connection has ended
    } else if (status) {
        struct broker_fault fault;
        bool too_large = status == NATS_MAX_PAYLOAD;
        broker_fault_set(&fault, too_large ? CLASS_REJECTED : CLASS_CONNECT, "NATS: %s", reason_of(status));
        broker_message_end(message, too_large ? BROKER_REFUSED : BROKER_FAILED, &fault);
    }
    natsMsg_Destroy(out);
    return status == NATS_OK;
}

// Returns by how much the number of answers to wait for changes. Other subscribers of a subject may answer too.
//
// Only a seq above 0 means "stored". A replicated stream of NATS 2.10 notes an id with the seq 0 before it stores the
// message, and keeps that note if it then refuses it (processClusteredInboundMsg in jetstream_cluster.go).
static int read_answer(struct nats *nats, struct broker_batch *batch, natsMsg *answer) {
    uint64_t number = strtoull(strrchr(natsMsg_GetSubject(answer), '.') + 1, nullptr, 10) - nats->number;
    uint64_t index = number / 2;
    if (index >= batch->count || batch->messages[index]->result != BROKER_OPEN) {
        return 0;
    }
    struct broker_message *message = batch->messages[index];
    struct json_document *json = json_read(natsMsg_GetData(answer), (size_t)natsMsg_GetDataLength(answer), nullptr);
    const struct json_value *root = json ? json_root(json) : nullptr, *error = json_member(root, "error");
    bool duplicate = json_is(json_member(root, "duplicate"), JSON_TRUE), had_id = number % 2 == 0;
    int64_t seq = 0;
    (void)json_integer(json_member(root, "seq"), &seq);
    int change = -1;
    if (error) {
        struct broker_fault fault;
        int64_t code = 0;
        (void)json_integer(json_member(error, "err_code"), &code);
        const char *why = json_member_text(error, "description");
        broker_fault_set(&fault, CLASS_REJECTED, "the NATS stream of %s refuses a message of %zu bytes: %s",
                         message->topic, message->value_length, why ? why : "no reason");
        fault.of_destination = true;
        bool never = code == JSStreamMessageExceedsMaximumErr || code == HEADER_TOO_LARGE;
        broker_message_end(message, never ? BROKER_REFUSED : BROKER_FAILED, &fault);
    } else if (!json_member_text(root, "stream")) {
        change = natsMsg_IsNoResponders(answer) ? -1 : 0;
    } else if (duplicate && had_id && (seq <= 0 || message->is_requested)) {
        change += broker_left_ms(batch) > 0 ? send_message(nats, batch, index, true) : 1;
    } else if (seq > 0) {
        broker_message_end(message, BROKER_STORED, nullptr);
    } else {
        struct broker_fault fault;
        broker_fault_set(&fault, CLASS_REJECTED, "the NATS stream of %s answers without a seq", message->topic);
        broker_message_blame_destination(message, &fault);
    }
    json_free(json);
    return change;
}

// Ends each open message with a fault of its subject, whose name stands between the two texts.
static void blame_subjects(struct broker_batch *batch, enum attempt_class class, const char *before,
                           const char *after) {
    for (size_t i = 0; i < batch->count; i++) {
        struct broker_message *message = batch->messages[i];
        if (message->result == BROKER_OPEN) {
            struct broker_fault fault;
            broker_fault_set(&fault, class, "%s%s%s", before, message->topic, after);
            broker_message_blame_destination(message, &fault);
        }
    }
}

// The library keeps only the last refusal, and for good. So each open message gets it, and the connection is given up.
static bool not_permitted(struct broker_batch *batch, const char *text) {
    broker_fault_set(&batch->fault, CLASS_REJECTED, "NATS: %s", text);
    for (size_t i = 0; i < batch->count && strstr(text, "for Publish"); i++) {
        if (batch->messages[i]->result == BROKER_OPEN) {
            broker_message_blame_destination(batch->messages[i], &batch->fault);
        }
    }
    return false;
}

[[nodiscard]] static bool await_answers(struct nats *nats, struct broker_batch *batch, int due) {
    while (due > 0 && broker_left_ms(batch) > 0) {
        natsMsg *answer = nullptr;
        const char *text = nullptr;
        natsStatus status =
            natsSubscription_NextMsg(&answer, nats->replies, MAX(MIN(broker_left_ms(batch), WAIT_STEP_MS), 1));
        if (status == NATS_OK || status == NATS_NO_RESPONDERS) {
            due += answer ? read_answer(nats, batch, answer) : -1;
            natsMsg_Destroy(answer);
        } else if (natsConnection_GetLastError(nats->connection, &text) == NATS_NOT_PERMITTED) {
            return not_permitted(batch, text);
        } else if (status != NATS_TIMEOUT) {
            batch->hangups = 1;
            batch->oversized = text && strcasestr(text, "maximum payload");
            return broker_fault_set(&batch->fault, CLASS_CONNECT, "the connection to NATS was lost: %s",
                                    text && *text ? text : natsStatus_GetText(status));
        }
    }
    if (due <= 0) {
        blame_subjects(batch, CLASS_REJECTED, "no NATS stream takes the subject ", ": add one with JetStream");
        return true;
    }
    if (natsConnection_FlushTimeout(nats->connection, BROKER_PING_MS) == NATS_OK) {
        blame_subjects(batch, CLASS_TIMEOUT, "no NATS stream acknowledged the subject ", " in time");
    }
    return broker_fault_set(&batch->fault, CLASS_TIMEOUT, "NATS did not answer in time");
}

[[nodiscard]] static bool nats_publish(void *client, struct broker_batch *batch) {
    struct nats *nats = client;
    int due = 0;
    for (size_t i = 0; i < batch->count && broker_left_ms(batch) > 0; i++) {
        due += send_message(nats, batch, i, false);
    }
    bool ok = await_answers(nats, batch, due);
    nats->number += 2 * batch->count;
    return ok;
}

const struct broker_driver nats_driver = {
    .open = nats_open, .is_usable = nats_is_usable, .publish = nats_publish, .close = nats_close};
