// index_mapping: gives Rowbell's fields their mapping in an index of OpenSearch or Elasticsearch, before documents go
// there. Left to the engine, rowbell_scope becomes analysed text, and a filter on it matches other tenants too.
//
//   read the mapping --> (create the index | add the missing fields)
//
// An index gets no documents until rowbell_scope is known to be exact. A failed check is repeated at each attempt.
#pragma once
#include "dispatcher/index/index_io.h"

// Called exactly once, in a later loop iteration. overall describes the target. fault says why this index must get no
// documents, or is NULL. The texts are valid during the call.
typedef void index_mapping_done(void *arg, struct attempt_outcome overall, const char *fault);

// Borrows target and table until done. The index must have a valid name. Not to be called in INDEX_CLOSING.
void index_mapping_check(struct index_io *io, struct index_target *target, const char *table, index_mapping_done *done,
                         void *arg);
