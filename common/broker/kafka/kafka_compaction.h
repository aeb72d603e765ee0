// kafka_compaction: keeps messages out of compacted topics, for a subscription whose subjects can share a key. Kafka
// would keep only the last message of all those subjects.
#pragma once
#include "common/broker/kafka/kafka_producer.h"

// Fails each message whose topic is not known to be uncompacted, and drops it from the batch. False, with the batch's
// fault, if Kafka does not answer.
[[nodiscard]] bool kafka_compaction_check(struct kafka_producer *producer, struct broker_batch *batch);
