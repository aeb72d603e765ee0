// redis_replicas: decides for how many replicas a write to a Redis primary waits. Thread-safe.
//
// A replica counts once INFO has listed it as online. It stops counting when WAIT has fallen short for
// REDIS_REPLICA_GRACE_MS, also if it has left: a primary that has been replaced looks like one whose replicas have
// left. Some hosts list a replica that does not exist, so only a WAIT lets it count again. The process remembers this
// for each primary, because a failed batch takes its connection with it.
#pragma once
#include "common/broker/broker_target.h"

constexpr int REDIS_REPLICA_GRACE_MS = 30000;
constexpr int REDIS_REPLICA_RECOUNT_MS = 10000;

// `host` is the primary, and `info` its answer to INFO replication.
unsigned redis_replicas_awaited(const struct broker_host *host, const char *info);
// Returns for how many replicas a brief WAIT should ask now, because some that are listed do not count. Usually 0.
unsigned redis_replicas_to_recount(const struct broker_host *host, uint64_t now_ms);
// Notes the answer to a WAIT. Returns how many replicas count then.
unsigned redis_replicas_confirmed(const struct broker_host *host, unsigned confirmed, uint64_t now_ms);
// Returns in how long the replicas that fall short stop counting. 0 if none does.
uint64_t redis_replicas_grace_ms(const struct broker_host *host, uint64_t now_ms);
