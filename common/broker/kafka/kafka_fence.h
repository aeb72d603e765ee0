// kafka_fence: the transactions of a producer with `fence`. Kafka refuses the writes of a producer once a newer one has
// taken its transactional.id. Each function returns false with the batch's fault.
#pragma once
#include "common/broker/kafka/kafka_producer.h"

[[nodiscard]] bool kafka_fence_take(struct kafka_producer *producer, struct broker_batch *batch);
[[nodiscard]] bool kafka_fence_begin(struct kafka_producer *producer, struct broker_batch *batch);
[[nodiscard]] bool kafka_fence_commit(struct kafka_producer *producer, struct broker_batch *batch);
[[nodiscard]] bool kafka_fence_abort(struct kafka_producer *producer, struct broker_batch *batch);
// Why the open transaction can only be aborted, or 0. Its purged messages do not say it. Also sets the batch's fault.
rd_kafka_resp_err_t kafka_fence_refusal(struct kafka_producer *producer, struct broker_batch *batch);
