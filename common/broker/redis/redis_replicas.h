// redis_replicas: decides for how many replicas a write to a Redis primary waits. Thread-safe.
//
// A replica counts while it is online and has answered within REDIS_REPLICA_GRACE_MS. One that has left counts for that
// long after it was first missed: a primary that has been replaced looks like one whose replicas have left. The process
// remembers the number for each primary, because a failed batch takes its connection with it.
#pragma once
#include "common/broker/broker_target.h"

constexpr int REDIS_REPLICA_GRACE_MS = 30000;

// `info` is the primary's answer to INFO replication.
unsigned redis_replicas_awaited(const struct broker_host *primary, const char *info, uint64_t now_ms);
