// index_batch: reads the current state of many changed rows and writes it to the target.
#pragma once
#include "dispatcher/index/index_queue.h"

// Takes the result of index_queue_take_batch. Finishes each item, then releases the write lock.
void index_batch_start(struct index_queue *queue, struct index_item *items);
