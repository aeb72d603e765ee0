// shards: a subscription's shard is its id modulo SHARD_COUNT. SQL names it as :SHARD_COUNT (common/base/embed.py).
#pragma once

// A set of shards is a mask of 64 bits. Dispatchers of two releases share the shards, so the count never changes.
#define SHARD_COUNT 64
