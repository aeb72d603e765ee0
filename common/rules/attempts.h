// attempts: how they are stored (schema/jobs/attempt_storage.sql). SQL names it as :ATTEMPT_BLOCK
// (common/base/embed.py).
#pragma once

// The events of a batch are in one block of this many seqs. Stored batches rely on it, so it never changes.
#define ATTEMPT_BLOCK 256
