// index_walk: indexes a whole table, for a rebuild or for an event without a key.
//
//   waiting (for older transactions) --> rows --> sweep (removes documents without a row) --> done
//
// Each step is saved in rowbell.index_walks, so any process can continue. Batches run between the steps.
#pragma once
#include "dispatcher/index/index_queue.h"

// Starts a walk for the queue's next table, or continues the running walk if it waits for the write lock and that is
// free. A walk finishes its item when it is done, has failed, or the sink stops.
void index_walk_advance(struct index_queue *queue);
// Tells the running walk, if there is one, what a batch has written.
void index_walk_note_batch(struct index_queue *queue, const struct index_document *documents, size_t count);
