// ring: the newest entries of the stream, in order, shared by every subscriber.
//
// Each appended entry gets a sequence number, which is local to this process. A subscriber's cursor is such a number.
// Invariants: begin <= end, end - begin <= capacity, and positions rise. `base` is the position just before the oldest
// entry, so the ring can serve a client that resumes from it.
#pragma once
#include "gateway/stream/frame.h"
#include <stddef.h>
#include <stdint.h>

struct ring;

struct ring *ring_new(size_t capacity); // empty, head 0: unknown
void ring_free(struct ring *ring);
// Empties it; head and base become `position`. Sequences go on from where they were.
void ring_start(struct ring *ring, int64_t position);
// Takes the frame; its position is above head. The oldest entry falls out when the ring is full.
void ring_append(struct ring *ring, struct frame *frame);
// Drops every entry above position, which the ring holds (or its base).
void ring_truncate(struct ring *ring, int64_t position);

size_t ring_capacity(const struct ring *ring);
int64_t ring_head(const struct ring *ring);   // position of the newest entry; the base when empty
uint64_t ring_begin(const struct ring *ring); // sequence of the oldest entry held
uint64_t ring_end(const struct ring *ring);   // sequence that the next entry will get
const struct frame *ring_at(const struct ring *ring, uint64_t sequence); // view; begin <= sequence < end
// True when the ring holds `position`, as an entry, a milestone or the base: everything after it is here, from
// *ret_sequence on.
bool ring_find(const struct ring *ring, int64_t position, uint64_t *ret_sequence);
int64_t ring_base(const struct ring *ring);
// Notes that the log has pruned the ring's entries before this position. They stay, for the open streams.
void ring_set_log_oldest(struct ring *ring, int64_t position);
int64_t ring_log_oldest(const struct ring *ring); // 0: unknown
// The last milestone (common/rules/stream.h) up to the position of an entry, or the start of the log if that is later.
int64_t ring_milestone(const struct ring *ring, int64_t position);
int64_t ring_retained(const struct ring *ring); // the oldest position that both the ring and the log hold
