// broker_message: an event as a message, which is the same for all brokers, and what became of it. Pure.
#pragma once
#include "common/broker/broker_target.h"
#include "common/rules/states.h"
#include "common/webhook/webhook_body.h"
#include "common/webhook/webhook_header.h"

constexpr int BROKER_HEADERS_MOST =
    10 + WEBHOOK_HEADERS_MAX; // Rowbell's, with id_header and type_header, and the custom ones
constexpr int BROKER_TOPIC_MOST_BYTES = 249;

enum broker_result {
    BROKER_OPEN,    // no answer yet
    BROKER_STORED,  // the broker has acknowledged it
    BROKER_FAILED,  // not now; it may have been stored
    BROKER_REFUSED, // never
    BROKER_DROPPED, // it has no listener, and drop_unrouted accepts that
};

struct broker_fault {
    enum attempt_class class;
    const char *code;    // of attempt_codes.def; NULL: the class says all
    char text[500];      // one line for people, without secrets
    bool of_destination; // the broker works, and other topics may too
    bool disturbs;       // with of_destination: other messages of the batch had to be sent again
    uint64_t ends_in_ms; // if the cause ends by itself at a known time, else 0
};

struct broker_message {
    const char *id, *topic;
    const char *destination; // the topic without its {key}: such topics mostly fail together
    const char *key;         // NULL if it needs a subject, and the event has none
    bool shares_key;         // another row can have this key in this topic
    const char *value;
    size_t value_length;
    struct broker_header {
        const char *name, *value;
    } headers[BROKER_HEADERS_MOST];
    int header_count;
    bool deletes;      // its subject is gone
    bool is_requested; // as in struct delivery: it must arrive even if the broker knows the event
    int64_t made_s;    // the database's time, for a signature; 0: this machine's is used

    enum broker_result result;
    bool replicas_unknown;      // Redis has refused INFO or WAIT. Only one stored message of a batch says so.
    struct broker_fault *fault; // owned; with BROKER_FAILED and BROKER_REFUSED
    struct buffer texts;        // all strings above, except those of the target
};

// Copies what it needs of the event, and keeps the target. A message whose topic is too long is refused at once.
void broker_message_init(struct broker_message *message, const struct broker_target *target,
                         const struct webhook_event *event, int64_t version);
void broker_message_close(struct broker_message *message);
// True if a tombstone must not have this header: it tells readers of CloudEvents that the value is an event.
bool broker_header_needs_value(const struct broker_header *header);
// Sets the result. `fault` is copied, and may be NULL.
void broker_message_end(struct broker_message *message, enum broker_result result, const struct broker_fault *fault);
// Sets BROKER_FAILED, with a copy of the fault that is marked of_destination.
void broker_message_blame_destination(struct broker_message *message, const struct broker_fault *fault);

// Always returns false, like error_set.
[[gnu::format(printf, 3, 4)]]
bool broker_fault_set(struct broker_fault *fault, enum attempt_class class, const char *format, ...);
