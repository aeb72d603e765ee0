// The encoding and the meaning of the answers are those of OTLP's specification in opentelemetry-proto: ids are
// hexadecimal, enums are numbers, and 64-bit integers are strings.
#include "dispatcher/trace/otlp.h"
#include "common/base/backoff.h"
#include "common/base/closing.h"
#include "common/base/json_read.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/metrics.h"
#include "common/base/random.h"
#include "common/http/retry_after.h"
#include "dispatcher/metrics.h"
#include "dispatcher/trace/otlp_settings.h"
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <utlist.h>

constexpr int TRIES = 5; // of one batch
constexpr int PAUSE_MOST_MS = 30'000;
constexpr int ANSWER_MOST_BYTES = 16384;

struct batch {
    struct buffer body;
    int spans;
    int tries; // from the first on, it takes no more spans
    struct batch *prev, *next;
};

struct otlp {
    struct otlp_settings settings;
    struct egress_policy anywhere; // the operator has named the collector, and it is usually a private address
    struct http_client *client;
    struct buffer opening; // of each body, up to its first span
    struct batch *queue;   // the first may be in flight
    long queued_spans;
    enum { GATHERING, SENDING, PAUSED } state;
    bool is_closing, is_failing;
    struct backoff backoff;
    uv_timer_t timer; // ends the gathering, the pause, or the time for closing
};

// ---- encoding

static void write_text(struct buffer *out, const char *before, const char *text) {
    buffer_text(out, before);
    buffer_json_string(out, text, strlen(text));
}

static void write_separator(struct buffer *out) {
    if (out->bytes[out->length - 1] != '[') {
        buffer_char(out, ',');
    }
}

static void write_attribute(struct buffer *out, struct otlp_attribute attribute) {
    if (!attribute.text && !attribute.number) {
        return;
    }
    write_separator(out);
    write_text(out, "{\"key\":", attribute.key);
    if (attribute.text) {
        write_text(out, ",\"value\":{\"stringValue\":", attribute.text);
    } else {
        buffer_text(out, ",\"value\":{\"intValue\":\"");
        buffer_int(out, attribute.number);
        buffer_char(out, '"');
    }
    buffer_text(out, "}}");
}

// Leaves the object open.
static void write_ids(struct buffer *out, const struct otlp_ids *ids) {
    write_separator(out);
    write_text(out, "{\"traceId\":", ids->trace);
    write_text(out, ",\"spanId\":", ids->span);
}

static void write_span(struct buffer *out, const struct otlp_span *span) {
    write_ids(out, &span->ids);
    if (span->parent) {
        write_text(out, ",\"parentSpanId\":", span->parent);
    }
    write_text(out, ",\"name\":", span->name);
    buffer_format(out,
                  ",\"kind\":%d,\"startTimeUnixNano\":\"%lld000\",\"endTimeUnixNano\":\"%lld000\",\"attributes\":[",
                  span->kind, (long long)span->start_us, (long long)span->end_us);
    for (const struct otlp_attribute *attribute = span->attributes; attribute->key; attribute++) {
        write_attribute(out, *attribute);
    }
    write_attribute(out, (struct otlp_attribute){"error.type", .text = span->error_type});
    if (span->link_count > 0) {
        buffer_format(out, "],\"droppedLinksCount\":%d,\"links\":[", span->dropped_links);
    }
    for (int i = 0; i < span->link_count; i++) {
        write_ids(out, &span->links[i]);
        buffer_char(out, '}');
    }
    buffer_text(out, span->error_type ? "],\"status\":{\"code\":2}}" : "]}");
}

static void write_opening(struct buffer *out, struct json_object *resource) {
    buffer_text(out, "{\"resourceSpans\":[{\"resource\":{\"attributes\":[");
    json_object_object_foreach(resource, key, value) {
        write_attribute(out, (struct otlp_attribute){key, .text = json_object_get_string(value)});
    }
    buffer_text(out,
                "]},\"scopeSpans\":[{\"scope\":{\"name\":\"rowbell\",\"version\":\"" ROWBELL_VERSION "\"},\"spans\":[");
}

// ---- the queue

static void remove_first(struct otlp *otlp, int accepted) {
    struct batch *batch = otlp->queue;
    metric_add(METRIC_SPANS, "exported", nullptr, accepted);
    metric_add(METRIC_SPANS, "failed", nullptr, batch->spans - accepted);
    otlp->queued_spans -= batch->spans;
    DL_DELETE(otlp->queue, batch);
    buffer_free(&batch->body);
    free(batch);
}

static void otlp_free(void *arg) {
    struct otlp *otlp = arg;
    while (otlp->queue) {
        remove_first(otlp, 0);
    }
    otlp_settings_close(&otlp->settings);
    egress_policy_close(&otlp->anywhere);
    buffer_free(&otlp->opening);
    free(otlp);
}

static void finish_closing(uv_timer_t *timer) {
    struct otlp *otlp = timer->data;
    if (otlp->queue) {
        log_warn("spans_left", LOG_INT("count", otlp->queued_spans));
    }
    struct closing *closing = closing_begin(otlp_free, otlp, nullptr, nullptr);
    closing_handle(closing, &otlp->timer);
    http_client_close(otlp->client, closing_done, closing_add(closing));
    closing_done(closing);
}

static http_done on_answer;

static void send_first(uv_timer_t *timer) {
    struct otlp *otlp = timer->data;
    const struct otlp_settings *settings = &otlp->settings;
    struct batch *batch = otlp->queue;
    if (batch->tries++ == 0) {
        buffer_text(&batch->body, "]}]}]}");
    }
    otlp->state = SENDING;
    struct http_call call = {.url = settings->url.bytes,
                             .headers = (const char *const *)settings->headers,
                             .body = batch->body.bytes,
                             .body_length = batch->body.length,
                             .deadline_ms = (unsigned)settings->timeout_ms,
                             .connect_ms = (unsigned)settings->timeout_ms,
                             .allow_http = true,
                             .ca_pem = settings->authorities.bytes,
                             .certificate_pem = settings->certificate.bytes,
                             .key_pem = settings->key.bytes,
                             .answer_max_bytes = ANSWER_MOST_BYTES};
    http_client_send(otlp->client, &call, on_answer, otlp);
}

// A full batch leaves in the loop's next turn, and any other after the delay.
static void schedule(struct otlp *otlp) {
    if (otlp->state != GATHERING || !otlp->queue) {
        return;
    }
    if (otlp->queue->spans == otlp->settings.batch_spans) {
        uv_timer_start(&otlp->timer, send_first, 0, 0);
    } else if (!uv_is_active((uv_handle_t *)&otlp->timer)) {
        uv_timer_start(&otlp->timer, send_first, (uint64_t)otlp->settings.delay_ms, 0);
    }
}

static void go_on_closing(struct otlp *otlp, bool has_failed) {
    if (otlp->queue && !has_failed) {
        send_first(&otlp->timer);
    } else {
        uv_timer_start(&otlp->timer, finish_closing, 0, 0);
    }
}

void otlp_add(struct otlp *otlp, const struct otlp_span *span) {
    if (otlp->queued_spans >= otlp->settings.queue_spans) {
        metric_add(METRIC_SPANS, "dropped", nullptr, 1);
        return;
    }
    struct batch *last = otlp->queue ? otlp->queue->prev : nullptr;
    if (!last || last->tries > 0 || last->spans == otlp->settings.batch_spans) {
        last = memory_alloc(sizeof *last);
        buffer_append(&last->body, otlp->opening.bytes, otlp->opening.length);
        DL_APPEND(otlp->queue, last);
    }
    write_span(&last->body, span);
    last->spans++;
    otlp->queued_spans++;
    schedule(otlp);
}

// ---- answers

// A collector can accept a request, and yet reject some of its spans.
static int rejected_spans(const struct http_outcome *outcome, int spans) {
    struct error error;
    struct json_document *answer =
        outcome->answer ? json_read(outcome->answer, outcome->answer_length, &error) : nullptr;
    const struct json_value *count =
        json_member(json_member(answer ? json_root(answer) : nullptr, "partialSuccess"), "rejectedSpans");
    long rejected = count && count->text ? strtol(count->text, nullptr, 10) : 0;
    json_free(answer);
    return (int)MIN(MAX(rejected, 0), spans);
}

// Logs only the changes. An answer's text is left out, because it may quote a header.
static void report(struct otlp *otlp, const struct http_outcome *outcome, int rejected) {
    if (rejected > 0 && !otlp->is_failing) {
        char text[80];
        snprintf(text, sizeof text, "the collector answered %d, and did not take %d spans", outcome->status, rejected);
        log_warn("span_export_failed", LOG_TEXT("error", outcome->status ? text : outcome->error));
    } else if (rejected == 0 && otlp->is_failing) {
        log_info("span_export_resumed");
    }
    otlp->is_failing = rejected > 0;
}

static void on_answer(void *arg, const struct http_outcome *outcome) {
    struct otlp *otlp = arg;
    if (http_client_is_closing(otlp->client)) {
        return;
    }
    int status = outcome->status, spans = otlp->queue->spans;
    int rejected = status / 100 == 2 ? rejected_spans(outcome, spans) : spans;
    bool is_transient = status == 0 || status == 429 || (status >= 502 && status <= 504);
    report(otlp, outcome, rejected);
    if (!is_transient || otlp->queue->tries == TRIES) {
        remove_first(otlp, spans - rejected);
    }
    otlp->state = GATHERING;
    if (otlp->is_closing) {
        go_on_closing(otlp, is_transient);
    } else if (is_transient && otlp->queue) {
        uint64_t asked_ms =
            outcome->retry_after ? retry_after_ms(outcome->retry_after, outcome->date, time(nullptr)) : 0;
        uint64_t pause_ms = backoff_next_ms(&otlp->backoff, random_unit());
        otlp->state = PAUSED;
        uv_timer_start(&otlp->timer, send_first, MAX(pause_ms, MIN(asked_ms, 10 * PAUSE_MOST_MS)), 0);
    } else {
        backoff_reset(&otlp->backoff);
        schedule(otlp);
    }
}

// ---- life

struct otlp *otlp_new(uv_loop_t *loop, struct http_client_options client) {
    struct otlp *otlp = memory_alloc(sizeof *otlp);
    struct config_list all_addresses = {.items = (const char *[]){"::/0"}, .count = 1}; // includes IPv4
    struct error error;
    bool ok =
        otlp_settings_init(&otlp->settings, &error) && egress_policy_init(&otlp->anywhere, &all_addresses, &error);
    if (!ok) {
        log_error("spans_off", LOG_TEXT("error", error.text));
    }
    if (!ok || otlp->settings.url.length == 0) {
        otlp_free(otlp);
        return nullptr;
    }
    client.user_agent = "rowbell/" ROWBELL_VERSION;
    client.egress = &otlp->anywhere;
    otlp->client = http_client_new(loop, &client);
    otlp->backoff = (struct backoff){.first_ms = 1000, .most_ms = PAUSE_MOST_MS};
    write_opening(&otlp->opening, otlp->settings.resource);
    uv_timer_init(loop, &otlp->timer);
    otlp->timer.data = otlp;
    return otlp;
}

bool otlp_propagates(const struct otlp *otlp) {
    return otlp->settings.propagates;
}

void otlp_close(struct otlp *otlp, uint64_t most_ms) {
    if (!otlp) {
        return;
    }
    otlp->is_closing = true;
    uv_timer_start(&otlp->timer, finish_closing, most_ms, 0);
    if (otlp->state != SENDING) {
        go_on_closing(otlp, otlp->state == PAUSED);
    }
}
