// index_write: sends documents to a search engine in as few requests as its limits allow, and sets the state of each.
//
// Requests are sent one after the other. A request that is too large (413), or has an invalid document, is sent again
// in halves. A fault of one index gives its documents DOCUMENT_RETRY. The first failure of the whole target (no answer,
// 429, 5xx, 401) ends the write, and the remaining documents get DOCUMENT_RETRY.
#pragma once
#include "dispatcher/index/index_io.h"

// Called exactly once, in a later loop iteration. overall describes the target; its texts are valid during the call.
typedef void index_write_done(void *arg, struct attempt_outcome overall);
// Borrows the documents until done; those of one table must be adjacent. None is sent once the reading is outdated.
void index_write_start(struct index_io *io, struct index_target *target, struct index_document *documents, size_t count,
                       struct index_reading reading, index_write_done *done, void *arg);
