// kafka_compaction: keeps a message out of compacted topics if other rows can have its key. Kafka would keep only the
// last message of all those rows.
#pragma once
#include "common/broker/kafka/kafka_producer.h"

// Fails each such message whose topic is not known to be uncompacted, and drops it from the batch. False, with the
// batch's fault, if Kafka does not answer.
[[nodiscard]] bool kafka_compaction_check(struct kafka_producer *producer, struct broker_batch *batch);
