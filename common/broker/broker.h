// broker: writes a batch of messages to a broker of common/rules/brokers.def, and waits for each acknowledgement.
// Calls block, so the dispatcher makes them on threads. `rowbell subscription test` makes the same calls.
#pragma once
#include "common/broker/broker_message.h"

// For one batch. It is shorter than the time after which another dispatcher takes over from a frozen one.
constexpr int BROKER_DEADLINE_MS = 10000;

struct broker {
    const struct broker_target *target; // borrows
    void *client;                       // the driver's; NULL while there is no connection
};

// Connects if needed, and sets the result of each open message. Their order in the broker is not defined. Nothing is
// written after deadline_ms (clock_ms), so a process that was frozen sends nothing old. Messages for which no time was
// left stay open. A name server, or a TLS handshake within a library, can make the call take longer.
void broker_publish(struct broker *broker, struct broker_message **messages, size_t count, uint64_t deadline_ms);
// Looks for what could stop or lose other messages than those just stored, and describes it in one line, or not at all.
// False if some would not be delivered.
[[nodiscard]] bool broker_inspect(struct broker *broker, uint64_t deadline_ms, struct buffer *ret_text);
void broker_disconnect(struct broker *broker);
// ERROR_USAGE if this program was built without that client.
[[nodiscard]] bool broker_is_built(enum broker_kind kind, struct error *ret_error);
