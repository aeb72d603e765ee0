// sink: the port behind which a delivery happens. The lane owns jobs, leases and retries; a sink
// makes one attempt and classifies it. A sink never retries by itself.
#pragma once
#include "common/base/error.h"
#include "common/rules/states.h"
#include <stddef.h>
#include <stdint.h>

// A subscription as the lane knows it; reloaded when it changes.
struct subscription {
    int id;
    char *name;
    char *kind;  // "webhook"
    char *state; // "active"
    bool ordered, order_by_scope;
    bool of_operator; // it is a broker whose owner is an operator
    int64_t customer; // as in struct subscription_change
    char *settings;   // JSON text; each sink reads its own keys
    char *types;      // as in struct subscription_change
    char **secrets;   // newest first, as stored ("plain:whsec_...")
    int secret_count;
    char *scope;      // NULL if it spans tenants; only that of a broker has its text
    char *owner;      // the role
    char *seal_id;    // sealed secrets open for it alone
    char *source;     // the id of the installation
    void *sink_state; // the sink's, made by prepare
    const char *url;  // set by prepare if each send is one POST to it, else NULL; a view
    bool is_pulled;   // set by prepare: see "Pulled jobs" in README.md
};

// One claimed job. Strings are views, valid until done is called.
struct delivery {
    const struct subscription *subscription;
    int64_t event_seq;
    int attempt;             // 1 for the first
    bool is_requested;       // somebody has asked for it: a replay, a requeue or a manual retry
    const char *event_id;    // UUIDv7 text
    const char *type;        // "posts.update"
    const char *occurred_at; // RFC 3339, UTC, microseconds
    const char *subject;     // "posts/p1", NULL if none
    const char *scope;       // its first column; "*": all scopes; NULL: none
    const char *data;        // JSON text: {"table","key","op"} for a row change, the recorded data for a domain event
    bool is_body;            // data is a whole body, in the subscription's format
    bool has_document;       // it is an object event, so an answer may quote row values
    const char *traceparent; // NULL if there is none, or the subscription does not ask
    struct delivery *next;   // in the same request, if the subscription has a batch_size; else NULL
    const char *attempt_traceparent; // as in struct webhook_event; of the first delivery of a request
    // What sinks need to know of the data, as in struct webhook_event.
    const char *backfill_table, *row_version;
    bool is_collection, is_sample;
};

enum verdict {
    VERDICT_DELIVERED,
    VERDICT_RETRY,    // not now; after_ms is a floor
    VERDICT_REJECTED, // never: poison at once
    VERDICT_ABORTED,  // never, at the receiver's request: the job is cancelled
};

struct attempt_outcome {
    enum verdict verdict;
    enum attempt_class class;
    uint64_t after_ms;         // with VERDICT_RETRY: what the receiver asked for (Retry-After), 0 if nothing
    uint64_t within_ms;        // with VERDICT_RETRY: the cause ends then, so no retry or probe waits longer; or 0
    bool unsent;               // no attempt is recorded: the claim is given back, and the queue waits after_ms
    bool is_refused;           // it failed on our side, before it tried the receiver, whose health stays as it is
    bool is_declined;          // a 3xx or 4xx that is retried, and says nothing about the receiver's load
    bool disable_subscription; // the receiver said so (410, webhook-delivery: disable)
    bool pause_endpoint;       // 429 or 503 with Retry-After: after_ms holds for the whole endpoint
    bool of_destination;       // the broker works, and the failure concerns only this topic
    int status;                // HTTP status, 0 when there was no answer
    double dns_ms, connect_ms, tls_ms, first_byte_ms, total_ms; // -1: not reached
    const char *peer;                                           // views, NULL if none
    const char *response_head;
    const char *batch_id;       // the webhook-id of a batch
    const char *guarded_answer; // instead of response_head, if only readers of the row values may see it
    const char *error;       // one line for people, NULL when delivered. It is stored, so it must not contain secrets.
    const char *code;        // a cause that is more exact than class and status, or NULL; see attempt_codes.def
    int token_status;        // of a token server that gave no token, else 0
    const char *token_error; // why there was no token (token_errors.def), or NULL. Static storage.
    bool withheld;           // the answer of this failure may quote row values, so it is not in response_head or error
};

// Called exactly once for each send, in a later loop turn.
typedef void sink_done(void *arg, const struct attempt_outcome *outcome);

struct pull_result {
    int done;          // jobs that were delivered and ended
    bool has_more;     // some were postponed
    bool needs_claim;  // some have failed, or are not new
    uint64_t after_ms; // the queue waits for this long
    int due_ms;        // if above 0, it has left a waiting job that is due then
    int64_t entries;   // as in struct scan_cost
};

// Called exactly once for each pull, in a later loop turn.
typedef void sink_pulled(void *arg, const struct pull_result *result);

struct sink {
    unsigned deadline_ms; // of one attempt, unless its subscription has its own; leases must be longer
    // Many jobs share one request, so the lane does not judge the receiver by them. The sink asks for pauses itself.
    bool backs_off_itself;
    // Above 0: the receiver is a broker, and gets so many jobs with one claim. Each failure counts against its health,
    // unless it is of_destination, and only VERDICT_REJECTED poisons a job.
    int batch;
    // Leases alone keep its attempts in order, so another process may serve a subscription while some are in flight.
    bool shares_subscriptions;
    void *arg;
    // Parses settings and secrets once. On failure the text goes to subscription_state.last_error, and each job of the
    // subscription is answered CLASS_REJECTED with it.
    bool (*prepare)(void *arg, struct subscription *subscription, struct error *ret_error);
    void (*forget)(void *arg, struct subscription *subscription);
    // Returns 0 if the host's address is known. Else starts the look-up, and returns the milliseconds after which the
    // lane should ask again. May be NULL.
    unsigned (*wait_ms)(void *arg, const struct subscription *subscription);
    // Returns the bytes of a delivery's body. A sink that has it takes batches: one send carries a list of deliveries,
    // and its outcome is that of all. May be NULL.
    size_t (*measure)(void *arg, const struct delivery *delivery);
    void (*send)(void *arg, const struct delivery *delivery, sink_done *done, void *done_arg);
    // Takes, does and ends up to `most` jobs of a subscription that is_pulled. `lowest` is that of an ordered claim.
    void (*pull)(void *arg, const struct subscription *subscription, int most, int64_t lowest, sink_pulled *done,
                 void *done_arg);
    // The process is stopping: long work may be ended as unsent. May be NULL.
    void (*drain)(void *arg);
    void (*close)(void *arg, void (*on_closed)(void *closed_arg), void *closed_arg); // sends in flight: CLASS_LOST
};
