// kinds: the kinds of subscription, made from kinds.def.
#pragma once

// A lane's advisory locks are its shards and, above them, one that counts its dispatchers.
constexpr int KIND_LOCK_SPAN = 128;
constexpr int KIND_NAME_MOST = 15; // letters from a to z; NOTIFY and rowbell.processes parse the name

// Which event types a subscription can receive.
enum kind_events {
    KIND_EVENTS_EXPORTED, // those that allow webhooks, and so may leave the database
    KIND_EVENTS_ROWS,     // changes of published tables
    KIND_EVENTS_GRANTED,  // those that rowbell.worker_may_get allows
};

// What rowbell.subscriptions.secrets holds.
enum kind_secret { KIND_SECRET_NONE, KIND_SECRET_SIGNING, KIND_SECRET_AUTHORIZATION };

struct kind {
    const char *name;
    const char *lane;  // the SINK that serves it, if that is another kind; else NULL
    const char *label; // its lane in metrics and in status, if that is not its name; else NULL
    enum kind_events events;
    enum kind_secret secret;
    bool repairs; // it logs attempts, and an operator can retry, cancel and requeue its jobs
    bool replays; // the console offers to replay past events to it
    // Of a lane.
    int concurrency, most; // the default and the limit of --concurrency
    const char *why_most;
    // Of a sink.
    int jobs_each;   // jobs in flight for one unit of --concurrency
    int sink_conns;  // database connections that the sink opens, besides the lane's session
    int lock_offset; // its own multiple of KIND_LOCK_SPAN. It never changes, because releases run side by side
};

extern const struct kind kind_table[];                 // in the order of the rows; ends with name NULL
const struct kind *kind_find(const char *name);        // NULL for a kind of a newer release
const struct kind *kind_lane(const struct kind *kind); // the kind that `lane` names, or else `kind` itself
const char *kind_label(const struct kind *kind);       // `label`, or else its name
