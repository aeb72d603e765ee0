// index_write: sends documents to a search engine in as few requests as its limits allow, and sets the state of each.
//
// Requests are sent one after the other. A request that is too large (413) or invalid (400, or a failed task) is sent
// again in halves. The first failure of the whole target (no answer, 429, 5xx, 401) ends the write, and the remaining
// documents get DOCUMENT_RETRY.
#pragma once
#include "dispatcher/index/index_io.h"

// Called exactly once, in a later loop iteration. overall describes the target; its texts are valid during the call.
typedef void index_write_done(void *arg, struct attempt_outcome overall);
// Borrows the documents until done. They were read in ownership_epoch; a serial engine gets none after it has ended.
void index_write_start(struct index_io *io, const struct index_target *target, struct index_document *documents,
                       size_t count, int64_t ownership_epoch, index_write_done *done, void *arg);
