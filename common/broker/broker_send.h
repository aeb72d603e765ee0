// broker_send: gives a batch to a driver, and finds a message for whose size the broker closes the connection.
//
// Kafka above socket.request.max.bytes and Redis above client-query-buffer-limit hang up without an answer. What is
// open then goes out again in pieces, the smallest messages first. A large message is refused if the broker hangs up on
// it alone three times in a row, although it answers on each new connection. If it hangs up on a small one, it is down.
#pragma once
#include "common/broker/broker_driver.h"

constexpr int BROKER_HANGUPS_MOST = 3;
constexpr int BROKER_LARGE_BYTES = 16384;

// Opens or replaces *client as needed. The result is as that of the driver's `publish`.
[[nodiscard]] bool broker_send(const struct broker_driver *driver, void **client, struct broker_batch *batch);
// True if the open ones of these messages together are large enough to explain a hang-up.
bool broker_send_is_large(struct broker_message *const *messages, size_t count);
