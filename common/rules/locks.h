// locks: the keys of Rowbell's advisory locks. SQL names one as :LOCK_NAME (common/base/embed.py).
//
// Processes of two releases run side by side, so a key never changes. Any login can take these locks;
// rowbell.foreign_locks finds such sessions. All but the last are the first of two int keys. The locks of
// search documents have no fixed key: each is a hash of its address (rowbell.index_write_keys).
#pragma once

// Second key: a lane's offset plus a shard, held by the shard's owner. The offset plus SHARD_COUNT is shared by every
// dispatcher that runs the lane. Session.
#define LOCK_SHARD 0x726f7763
// Second key: the stream. Appenders take turns. Transaction.
#define LOCK_STREAM_APPEND 0x726f7764
// Exclusive to change what is published or declared, shared to add a subscription. Transaction.
#define LOCK_PUBLICATION 0x726f7765
// Shared by the relays that are awake. Writers only try it. Session.
#define LOCK_RELAY_AWAKE 0x726f7766
// Second key: the process part of a dispatcher's lease tokens. It shows that the dispatcher is alive. Session.
#define LOCK_LEASE_OWNER 0x726f7767
// Held by the one housekeeper that works. Session.
#define LOCK_HOUSEKEEPER 0x726f7768
// Second key: enum duty_kind. Held by the replica that is on duty (common/daemon/duty.h). Session.
#define LOCK_DUTY 0x726f7769
// Held by the one `rowbell apply` that runs, and by each of its steps. Session and transaction.
#define LOCK_APPLY 0x726f776a
// Second key: a hash of a customer, whose changes in the portal take turns. Transaction.
#define LOCK_CUSTOMER 0x726f776b
// Second key: random. Shared by each gateway, which keeps the stream on. Session.
#define LOCK_GATEWAY 0x726f776c
// Second key: a hash of ROWBELL_ENVIRONMENT. Shared by the dispatchers that have that name. Session.
#define LOCK_ENVIRONMENT 0x726f776d
// Second key: random. Shared by each gateway that has no Redis and needs NOTIFY. Session.
#define LOCK_NOTIFY_REQUEST 0x726f776e
// Second key: a hash of a sealing key's id, times 1024, plus a lane's offset. Shared by the dispatchers that have that
// key. Session.
#define LOCK_SEALING_KEY 0x726f7773
// Second key: rowbell.serializer_lock_key. Shared by a serializer's job. Trackers only look for it. Transaction.
#define LOCK_SERIALIZING 0x726f7774
// One bigint key, "rowbell" in ASCII. Held by the one migration that runs. Transaction.
#define LOCK_MIGRATION 0x726f7762656c6c
