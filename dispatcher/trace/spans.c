#include "dispatcher/trace/spans.h"
#include "common/base/clock.h"
#include "common/base/hex.h"
#include "dispatcher/lane/job.h"
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

// A traceparent is 00-TRACE-SPAN-FLAGS. The database has checked its form.
constexpr int TRACE_AT = 3;
constexpr int SPAN_AT = 36;
constexpr int FLAGS_AT = 53;
constexpr int NAME_SIZE = 160;

static bool is_sampled(const char *traceparent) {
    return traceparent && *traceparent && (strtol(traceparent + FLAGS_AT, nullptr, 16) & 1);
}

static struct otlp_ids ids_of(const char *traceparent) {
    struct otlp_ids ids = {};
    memcpy(ids.trace, traceparent + TRACE_AT, sizeof ids.trace - 1);
    memcpy(ids.span, traceparent + SPAN_AT, sizeof ids.span - 1);
    return ids;
}

// The ids of a new span in the trace of `parent`, or in a new trace if that is NULL.
static struct otlp_ids ids_new(const char *parent) {
    struct otlp_ids ids = parent ? ids_of(parent) : (struct otlp_ids){};
    unsigned char bytes[8 + 16];
    if (RAND_bytes(bytes, sizeof bytes) != 1) {
        abort(); // TLS would not work either
    }
    hex_write(ids.span, bytes, 8);
    if (!parent) {
        hex_write(ids.trace, bytes + 8, 16);
    }
    return ids;
}

// The writer's traceparent if all jobs of the request have the same, else NULL.
static const char *common_parent(const struct job *first) {
    const char *parent = first->claim.trace;
    for (const struct job *job = job_next_in_batch(first); job && parent; job = job_next_in_batch(job)) {
        parent = job->claim.trace && strcmp(job->claim.trace, parent) == 0 ? parent : nullptr;
    }
    return parent;
}

static int64_t monotonic_us(void) {
    return (int64_t)(clock_ns() / 1000);
}

// ---- before a request

static void begin(void *arg, struct job *first) {
    const struct spans *spans = arg;
    bool any_sampled = false, has_asked = false;
    for (const struct job *job = first; job; job = job_next_in_batch(job)) {
        any_sampled = any_sampled || is_sampled(job->claim.trace);
        has_asked = has_asked || job->claim.traceparent;
    }
    const char *parent = common_parent(first);
    if (any_sampled) {
        struct otlp_ids ids = ids_new(parent);
        snprintf(first->span.traceparent, sizeof first->span.traceparent, "00-%s-%s-%.2s", ids.trace, ids.span,
                 parent ? parent + FLAGS_AT : "01");
        first->span.began_us = monotonic_us();
    }
    const struct subscription *subscription = first->delivery.subscription;
    bool is_own = !subscription->customer && !subscription->scope; // a single tenant's receiver may be that tenant's
    // A trace that is not sampled is passed on too, so that the receiver does not begin one of its own.
    if (has_asked || (is_own && otlp_propagates(spans->otlp))) {
        first->delivery.attempt_traceparent = any_sampled ? first->span.traceparent : parent;
    }
}

// ---- after it

// Each endpoint of a customer would be another name, and tracing systems want few.
static const char *name_of(char name[NAME_SIZE], const char *operation, const struct subscription *subscription) {
    snprintf(name, NAME_SIZE, "%s %s", operation, subscription->customer ? "{endpoint}" : subscription->name);
    return name;
}

// The attributes of each span. `job` is NULL for a batch.
#define MESSAGING(operation, subscription, job)                                                                        \
    {"messaging.system", .text = "rowbell"}, {"messaging.operation.name", .text = (operation)},                        \
        {"messaging.destination.name", .text = (subscription)->name},                                                  \
        {"messaging.destination.template", .text = (subscription)->customer ? "{endpoint}" : nullptr},                 \
        {"messaging.message.id", .text = (job) ? (job)->claim.event_id : nullptr},                                     \
        {"rowbell.event.type", .text = (job) ? (job)->claim.type : nullptr}, {                                         \
        "rowbell.subscription.kind", .text = (subscription)->kind                                                      \
    }

// `span` has the times and the result of the request.
static void add_wait(struct otlp *otlp, const struct job *job, struct otlp_span span) {
    const struct subscription *subscription = job->delivery.subscription;
    char name[NAME_SIZE];
    struct otlp_ids writer = ids_of(job->claim.trace);
    otlp_add(otlp,
             &(struct otlp_span){.ids = ids_new(job->claim.trace),
                                 .parent = writer.span,
                                 .name = name_of(name, "wait", subscription),
                                 .kind = OTLP_INTERNAL,
                                 .start_us = MIN(job->claim.written_us, span.start_us),
                                 .end_us = span.start_us,
                                 .attributes = (struct otlp_attribute[]){MESSAGING("wait", subscription, job), {}}});
}

// An event's share of a batch, whose span is given.
static void add_share(struct otlp *otlp, const struct job *job, struct otlp_span span) {
    const struct subscription *subscription = job->delivery.subscription;
    char name[NAME_SIZE];
    struct otlp_ids writer = ids_of(job->claim.trace), batch = span.ids;
    const struct otlp_attribute attributes[] = {MESSAGING("send", subscription, job),
                                                {"messaging.operation.type", .text = "send"},
                                                {"rowbell.attempt", .number = job->claim.attempt},
                                                {}};
    span.ids = ids_new(job->claim.trace);
    span.parent = writer.span;
    span.name = name_of(name, "send", subscription);
    span.kind = OTLP_CLIENT;
    span.attributes = attributes;
    span.links = &batch;
    span.link_count = 1;
    otlp_add(otlp, &span);
}

// Links each sampled writer once. Returns the number of jobs.
static int link_writers(const struct job *first, struct otlp_ids links[OTLP_LINKS_MOST], struct otlp_span *span) {
    int count = 0;
    span->links = links;
    for (const struct job *job = first; job; job = job_next_in_batch(job), count++) {
        if (!is_sampled(job->claim.trace)) {
            continue;
        }
        struct otlp_ids writer = ids_of(job->claim.trace);
        int place = 0;
        while (place < span->link_count && memcmp(&links[place], &writer, sizeof writer) != 0) {
            place++;
        }
        if (place == OTLP_LINKS_MOST) {
            span->dropped_links++;
        } else if (place == span->link_count) {
            links[span->link_count++] = writer;
        }
    }
    return count;
}

static void add_request(struct otlp *otlp, const struct job *first, const struct attempt_outcome *outcome,
                        struct otlp_span span) {
    const struct subscription *subscription = first->delivery.subscription;
    const struct job *single = job_next_in_batch(first) ? nullptr : first;
    const char *parent = common_parent(first);
    struct otlp_ids writer = parent ? ids_of(parent) : (struct otlp_ids){}, links[OTLP_LINKS_MOST];
    int batch_count = single ? 0 : link_writers(first, links, &span);
    struct http_target target;
    struct error error;
    bool is_http =
        subscription->url && !outcome->is_refused && http_target_parse(subscription->url, true, &target, &error);
    const struct otlp_attribute attributes[] = {
        MESSAGING("send", subscription, single),
        {"messaging.operation.type", .text = "send"},
        {"messaging.batch.message_count", .number = batch_count},
        {"rowbell.attempt", .number = single ? single->claim.attempt : 0},
        {is_http ? "http.request.method" : nullptr, .text = "POST"}, // for other attempts, the list ends here
        {"http.request.resend_count", .number = single ? single->claim.attempt - 1 : 0},
        {"http.response.status_code", .number = outcome->status},
        {"server.address", .text = target.host},
        {"server.port", .number = is_http ? strtol(target.port, nullptr, 10) : 0},
        {"url.full", .text = target.origin},
        {}};
    char name[NAME_SIZE];
    span.parent = parent ? writer.span : nullptr;
    span.name = is_http ? "POST" : name_of(name, "send", subscription);
    span.kind = OTLP_CLIENT;
    span.attributes = attributes;
    otlp_add(otlp, &span);
}

static void end(void *arg, const struct job *first, const struct attempt_outcome *outcome, bool is_split) {
    const struct spans *spans = arg;
    if (!spans->otlp || !*first->span.traceparent || outcome->unsent) {
        return;
    }
    int64_t now_us = monotonic_us(), end_us = database_clock_us(spans->clock, now_us, clock_wall_us());
    struct otlp_span span = {
        .ids = ids_of(first->span.traceparent), .start_us = end_us - (now_us - first->span.began_us), .end_us = end_us};
    // The text of an error is left out, because it may quote values or a URL.
    char status[12];
    snprintf(status, sizeof status, "%d", outcome->status);
    if (outcome->verdict != VERDICT_DELIVERED) {
        span.error_type = outcome->status >= 300 ? status : attempt_class_name(outcome->class);
    }
    add_request(spans->otlp, first, outcome, span);
    for (const struct job *job = first; job && !is_split; job = job_next_in_batch(job)) {
        if (!is_sampled(job->claim.trace)) {
            continue;
        }
        if (job->claim.attempt == 1 && !job->claim.is_requested) { // a replay has not waited since the write
            add_wait(spans->otlp, job, span);
        }
        if (job_next_in_batch(first)) {
            add_share(spans->otlp, job, span);
        }
    }
}

struct lane_tracer spans_port(struct spans *spans) {
    return spans->otlp ? (struct lane_tracer){spans, begin, end} : (struct lane_tracer){};
}

void spans_close(struct spans *spans, uint64_t most_ms) {
    otlp_close(spans->otlp, most_ms);
    spans->otlp = nullptr;
}
