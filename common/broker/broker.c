#include "common/broker/broker.h"
#include "common/base/memory.h"
#include "common/broker/broker_send.h"
#include <stdlib.h>

constexpr int TIME_LEAST_MS = 1000; // with less, a time-out would say nothing about the broker

// meson.build defines each BUILT_ID.
static const struct broker_driver *const drivers[] = {
#define BROKER(id, name, ...) BUILT_##id ? &name##_driver : nullptr,
#include "common/rules/brokers.def"
};

bool broker_is_built(enum broker_kind kind, struct error *ret_error) {
    return drivers[kind] ||
           error_set(ret_error, ERROR_USAGE, "this program was built without %s: build it with -D%s=enabled",
                     broker_kind_name(kind), broker_kind_name(kind));
}

void broker_disconnect(struct broker *broker) {
    if (broker->client) {
        drivers[broker->target->url.kind]->close(broker->client);
        broker->client = nullptr;
    }
}

[[nodiscard]] static bool publish_batch(struct broker *broker, struct broker_batch *batch) {
    return broker_send(drivers[broker->target->url.kind], &broker->client, batch);
}

void broker_publish(struct broker *broker, struct broker_message **messages, size_t count, uint64_t deadline_ms) {
    struct broker_batch batch = {.target = broker->target, .deadline_ms = deadline_ms};
    batch.messages = (struct broker_message **)memory_resize(nullptr, count + 1, sizeof *batch.messages);
    for (size_t i = 0; i < count; i++) {
        if (messages[i]->result == BROKER_OPEN) {
            batch.messages[batch.count++] = messages[i];
        }
    }
    if (batch.count > 0 && broker_left_ms(&batch) >= TIME_LEAST_MS && !publish_batch(broker, &batch)) {
        for (size_t i = 0; i < count && !batch.fault.of_destination; i++) {
            if (messages[i]->result == BROKER_OPEN) {
                broker_message_end(messages[i], BROKER_FAILED, &batch.fault);
            }
        }
        broker_disconnect(broker);
    }
    free((void *)batch.messages);
}

bool broker_inspect(struct broker *broker, uint64_t deadline_ms, struct buffer *ret_text) {
    const struct broker_driver *driver = drivers[broker->target->url.kind];
    struct broker_batch batch = {.target = broker->target, .deadline_ms = deadline_ms};
    if (!driver->inspect || !broker->client || driver->inspect(broker->client, &batch, ret_text)) {
        return true;
    }
    buffer_text(ret_text, batch.fault.text);
    return false;
}
