// sink_webhook: sends a delivery or a batch as a signed HTTPS POST (Standard Webhooks 1.0). Each send is one attempt.
#include "common/base/buffer.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/webhook/webhook_batch.h"
#include "common/webhook/webhook_settings.h"
#include "dispatcher/sink/outcome.h"
#include "dispatcher/sink/sinks.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <utlist.h>

constexpr int OAUTH_LISTS = 256;

// The sink_state of one version of a subscription.
struct prepared {
    struct webhook_settings settings; // first, so that sending needs only this
    const struct subscription *subscription;
    struct prepared **list, *prev, *next; // list: NULL without OAuth2, and when the sink has closed
};

struct webhook {
    struct http_client *client;
    const struct database_clock *clock;
    bool allow_http;
    struct seal_keys keys;
    struct prepared *with_oauth[OAUTH_LISTS]; // by the subscription's id
    struct send *free_sends;
    struct webhook_batch batch; // these three are kept between sends for their memory
    struct buffer headers, measured;
    void (*on_closed)(void *arg);
    void *on_closed_arg;
};

struct send {
    struct webhook *webhook;
    sink_done *done;
    void *done_arg;
    struct status_policy statuses; // a copy: the settings may be freed during the send
    bool has_values, keeps_answers;
    char batch_id[WEBHOOK_BATCH_ID_SIZE]; // empty if it is no batch
    struct send *next_free;
};

// ---- settings

// A test brings its own copy of the subscription. Equal copies share the token, so that a test costs none, and so that
// deliveries get the token with which a test has succeeded. A resumed webhook starts without its pauses.
// A token stays with its customer, because it was fetched under the egress policy for that one.
static void share_oauth(struct webhook *webhook, struct prepared *prepared) {
    const struct subscription *own = prepared->subscription;
    struct prepared **list = &webhook->with_oauth[own->id % OAUTH_LISTS];
    for (const struct prepared *other = *list; other; other = other->next) {
        const struct subscription *its = other->subscription;
        if (its->id == own->id && its->customer == own->customer && strcmp(its->state, own->state) == 0 &&
            strcmp(its->settings, own->settings) == 0 && strcmp(its->secrets[0], own->secrets[0]) == 0) {
            oauth_unref(prepared->settings.oauth);
            prepared->settings.oauth = oauth_ref(other->settings.oauth);
            break;
        }
    }
    prepared->list = list;
    DL_APPEND(*list, prepared);
}

[[nodiscard]] static bool webhook_prepare(void *arg, struct subscription *subscription, struct error *ret_error) {
    struct webhook *webhook = arg;
    struct prepared *prepared = memory_alloc(sizeof *prepared);
    struct webhook_settings *settings = &prepared->settings;
    prepared->subscription = subscription;
    bool good =
        webhook_settings_init(settings, subscription->settings, subscription->secrets, subscription->secret_count,
                              subscription->seal_id, &webhook->keys, webhook->allow_http, ret_error);
    if (!good) {
        webhook_settings_close(settings);
        free(prepared);
        settings = nullptr;
    } else if (settings->oauth) {
        share_oauth(webhook, prepared);
    }
    if (settings && settings->secret_has_blanks) {
        log_write(
            subscription->customer ? LOG_DEBUG : LOG_WARN, "secret_has_blanks",
            LOG_FIELDS(
                LOG_TEXT("name", subscription->name),
                LOG_TEXT("why", "a space, line end or byte order mark at its start or end is part of the secret")));
    }
    if (settings && settings->skipped_until_s > time(nullptr)) {
        log_warn("old_secret_skipped", LOG_TEXT("name", subscription->name),
                 LOG_TEXT("why", "ROWBELL_SECRET_KEY does not open it, so the receiver needs the new secret now"));
    }
    subscription->sink_state = settings;
    subscription->url = settings ? settings->values.url : nullptr;
    return good;
}

static void webhook_forget(void *arg, struct subscription *subscription) {
    struct prepared *prepared = subscription->sink_state; // sends in flight have their own copies
    if (prepared && prepared->list) {
        DL_DELETE(*prepared->list, prepared);
    }
    if (prepared) {
        webhook_settings_close(&prepared->settings);
    }
    free(prepared);
    subscription->sink_state = nullptr;
}

static unsigned webhook_wait_ms(void *arg, const struct subscription *subscription) {
    const struct webhook *webhook = arg;
    const struct webhook_settings *settings = subscription->sink_state;
    return settings ? http_client_wait_ms(webhook->client, settings->values.url) : 0;
}

// ---- bodies

static size_t webhook_measure(void *arg, const struct delivery *delivery) {
    struct webhook *webhook = arg;
    const struct webhook_settings *settings = delivery->subscription->sink_state;
    const struct webhook_event event = delivery_as_event(delivery);
    buffer_clear(&webhook->measured);
    webhook_body_write(&webhook->measured, &settings->values, &event);
    return webhook->measured.length;
}

static void write_batch(struct webhook_batch *batch, const struct settings *settings, const struct delivery *first) {
    for (const struct delivery *delivery = first; delivery; delivery = delivery->next) {
        const struct webhook_event event = delivery_as_event(delivery);
        webhook_batch_add(batch, settings, &event);
    }
    webhook_batch_end(batch, settings);
}

// ---- sending

// Takes the answer out of the attempt, because operators read attempts and may have no right to the values. Returns
// what the error says instead. The outcome borrows redirect, which may be empty.
static const char *withhold_answer(struct attempt_outcome *outcome, const char *redirect, bool keeps) {
    const char *answer = *redirect && outcome->status / 100 == 3 ? redirect : outcome->response_head;
    outcome->response_head = nullptr;
    if (!keeps) {
        return "its answer is not kept, because it may quote row values: see the option keep_answers";
    }
    outcome->guarded_answer = outcome->status ? answer : nullptr;
    return answer ? "its answer is kept apart, because it may quote row values" : "";
}

static void on_answer(void *arg, const struct http_outcome *http) {
    struct send *send = arg;
    struct attempt_outcome outcome =
        outcome_by_policy(http, &send->statuses, database_clock_now_s(send->webhook->clock));
    char text[300], redirect[220] = "";
    const char *detail = redirect;
    if (http->location && outcome.verdict != VERDICT_DELIVERED) {
        snprintf(redirect, sizeof redirect, "a redirect to %.200s", http->location);
    }
    if (send->has_values) {
        detail = withhold_answer(&outcome, redirect, send->keeps_answers);
    }
    if (!outcome.error && outcome.verdict != VERDICT_DELIVERED) {
        const char *separator = send->has_values ? "; " : ", ";
        snprintf(text, sizeof text, "the receiver answered %d%s%s", http->status, *detail ? separator : "", detail);
        outcome.error = text;
        outcome.withheld = send->has_values && *detail;
    }
    char batch_id[sizeof send->batch_id]; // a copy, because done may use the send again
    outcome.batch_id = *send->batch_id ? memcpy(batch_id, send->batch_id, sizeof batch_id) : nullptr;
    sink_done *done = send->done;
    void *done_arg = send->done_arg;
    send->next_free = send->webhook->free_sends;
    send->webhook->free_sends = send;
    done(done_arg, &outcome);
}

static struct send *send_take(struct webhook *webhook) {
    struct send *send = webhook->free_sends;
    if (send) {
        webhook->free_sends = send->next_free;
    } else {
        send = memory_alloc(sizeof *send);
    }
    send->webhook = webhook;
    send->statuses.count = 0;
    send->has_values = false;
    send->batch_id[0] = '\0';
    return send;
}

// True if the delivery is a test, or if somebody has asked for an event of its batch.
static bool is_requested(const struct delivery *delivery) {
    for (; delivery; delivery = delivery->next) {
        if (delivery->is_requested || delivery->is_sample || strcmp(delivery->type, "rowbell.test") == 0) {
            return true;
        }
    }
    return false;
}

// True if the delivery or another of its batch is an object event.
static bool has_document(const struct delivery *delivery) {
    while (delivery && !delivery->has_document) {
        delivery = delivery->next;
    }
    return delivery != nullptr;
}

static void webhook_send(void *arg, const struct delivery *delivery, sink_done *done, void *done_arg) {
    struct webhook *webhook = arg;
    const struct webhook_settings *settings = delivery->subscription->sink_state;
    struct send *send = send_take(webhook);
    send->done = done;
    send->done_arg = done_arg;

    struct http_call call = {.url = "", .body = "", .deadline_ms = JOB_DEADLINE_MS, .connect_ms = JOB_DEADLINE_MS};
    const char *headers[HTTP_CALL_MAX_HEADERS + 1];
    struct oauth_occasion occasion = {is_requested(delivery), database_clock_now_s(webhook->clock)};
    if (settings) { // else prepare failed, and the empty URL is refused
        write_batch(&webhook->batch, &settings->values, delivery);
        if (settings->values.batch_size > 0) {
            memcpy(send->batch_id, webhook->batch.shared.id, sizeof send->batch_id);
        }
        send->has_values = settings->values.include != nullptr || has_document(delivery);
        call = webhook_settings_call(settings, &webhook->batch.shared, occasion.now_s, &webhook->batch.body,
                                     &webhook->headers, headers);
        send->statuses = settings->statuses;
        send->keeps_answers = settings->values.keep_answers;
    }
    call.of_customer = delivery->subscription->customer != 0;
    oauth_send(settings ? settings->oauth : nullptr, webhook->client, &call, occasion, on_answer, send);
}

// ---- life

static void on_client_closed(void *arg) {
    struct webhook *webhook = arg;
    void (*on_closed)(void *) = webhook->on_closed;
    void *on_closed_arg = webhook->on_closed_arg;
    while (webhook->free_sends) {
        struct send *send = webhook->free_sends;
        webhook->free_sends = send->next_free;
        free(send);
    }
    for (size_t i = 0; i < OAUTH_LISTS; i++) { // the lane forgets its subscriptions later
        for (struct prepared *prepared = webhook->with_oauth[i]; prepared; prepared = prepared->next) {
            prepared->list = nullptr;
        }
    }
    webhook_batch_close(&webhook->batch);
    buffer_free(&webhook->measured);
    buffer_free(&webhook->headers);
    seal_keys_close(&webhook->keys);
    free(webhook);
    if (on_closed) {
        on_closed(on_closed_arg);
    }
}

static void webhook_close(void *arg, void (*on_closed)(void *closed_arg), void *closed_arg) {
    struct webhook *webhook = arg;
    webhook->on_closed = on_closed;
    webhook->on_closed_arg = closed_arg;
    http_client_close(webhook->client, on_client_closed, webhook);
}

bool sink_webhook_init(struct sink *ret_sink, uv_loop_t *loop, const struct sink_options *options,
                       struct error *ret_error) {
    struct webhook *webhook = memory_alloc(sizeof *webhook);
    webhook->allow_http = options->allow_http;
    webhook->clock = options->clock;
    if (!seal_keys_init(&webhook->keys, options->secret_key, ret_error)) {
        free(webhook);
        return false;
    }
    webhook->client = http_client_new(loop, &(struct http_client_options){
                                                .user_agent = "rowbell/" ROWBELL_VERSION,
                                                .egress = options->egress,
                                                .customer_egress = options->customer_egress,
                                                .max_connections = options->max_connections,
                                                .ca_file = options->ca_file,
                                                .ca_only = options->ca_only,
                                                .proxy = options->proxy,
                                            });
    *ret_sink = (struct sink){
        .deadline_ms = JOB_DEADLINE_MS,
        .shares_subscriptions = true,
        .arg = webhook,
        .prepare = webhook_prepare,
        .forget = webhook_forget,
        .wait_ms = webhook_wait_ms,
        .measure = webhook_measure,
        .send = webhook_send,
        .close = webhook_close,
    };
    return true;
}
