#include "common/broker/broker_send.h"
#include "common/base/memory.h"
#include <stdlib.h>
#include <string.h>

// About what a message takes on the wire.
static size_t size_of(const struct broker_message *message) {
    return message->texts.length;
}

bool broker_send_is_large(struct broker_message *const *messages, size_t count) {
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++) {
        bytes += messages[i]->result == BROKER_OPEN ? size_of(messages[i]) : 0;
    }
    return bytes >= BROKER_LARGE_BYTES;
}

// The smaller message comes first.
static int compare_sizes(const void *a, const void *b) {
    size_t first = size_of(*(struct broker_message *const *)a), second = size_of(*(struct broker_message *const *)b);
    return (first > second) - (first < second);
}

// Publishes the batch's first `count` messages, on a new connection if the last one has ended.
[[nodiscard]] static bool send_piece(const struct broker_driver *driver, void **client, struct broker_batch *batch,
                                     size_t count) {
    if (*client && (batch->hangups > 0 || !driver->is_usable(*client))) {
        driver->close(*client);
        *client = nullptr;
    }
    struct broker_message **list = (struct broker_message **)memory_resize(nullptr, count, sizeof *list);
    memcpy((void *)list, (void *)batch->messages, count * sizeof *list);
    struct broker_batch piece = {
        .target = batch->target, .messages = list, .count = count, .deadline_ms = batch->deadline_ms};
    *client = *client ? *client : driver->open(&piece);
    bool ok = *client && (broker_left_ms(batch) == 0 || driver->publish(*client, &piece));
    batch->fault = ok ? batch->fault : piece.fault;
    batch->hangups = *client && !ok ? piece.hangups : 0;
    batch->oversized = piece.oversized;
    free((void *)list);
    return ok;
}

// True if the piece that has just failed may have been too large.
static bool suspects_size(const struct broker_batch *batch, size_t count) {
    return batch->hangups > 0 && (batch->oversized || broker_send_is_large(batch->messages, count));
}

// How many of the first messages fit into so many bytes; at least one.
static size_t count_within(const struct broker_batch *batch, size_t most_bytes) {
    size_t count = 1, bytes = size_of(batch->messages[0]);
    for (; count < batch->count && bytes + size_of(batch->messages[count]) <= most_bytes; count++) {
        bytes += size_of(batch->messages[count]);
    }
    return count;
}

// Refuses a message for its size, unless the driver has judged it.
static void refuse(struct broker_message *message, const struct broker_fault *hangup) {
    if (message->result == BROKER_OPEN) {
        struct broker_fault fault;
        broker_fault_set(&fault, CLASS_REJECTED,
                         "this message of %zu bytes for %s seems too large: the broker hangs up each time (%s)",
                         message->value_length, message->topic, hangup->text);
        broker_message_end(message, BROKER_REFUSED, &fault);
    }
}

// Pieces grow until one is too large, because a new connection costs much more than a round trip.
bool broker_send(const struct broker_driver *driver, void **client, struct broker_batch *batch) {
    size_t count = batch->count, piece_bytes = 0, growth = 2;
    int lone_hangups = 0; // in a row; they also count against the next message, which is no smaller
    for (;;) {
        bool ok = send_piece(driver, client, batch, count);
        if (ok ? count == batch->count : !suspects_size(batch, count)) {
            return ok;
        }
        lone_hangups = !ok && count == 1 ? lone_hangups + batch->hangups : 0;
        if (lone_hangups >= BROKER_HANGUPS_MOST) {
            refuse(batch->messages[0], &batch->fault);
        }
        if (piece_bytes == 0) {
            qsort((void *)batch->messages, batch->count, sizeof *batch->messages, compare_sizes);
            piece_bytes = BROKER_LARGE_BYTES - 1;
        } else if (ok) {
            piece_bytes *= growth;
        } else {
            piece_bytes = piece_bytes / 2 + 1;
            growth = 1;
        }
        broker_drop_ended(batch);
        if (batch->count == 0 || broker_left_ms(batch) == 0) {
            return ok;
        }
        count = count_within(batch, piece_bytes);
    }
}
