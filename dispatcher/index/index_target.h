// index_target: parses the settings of an index subscription and chooses its engine.
#pragma once
#include "common/webhook/seal.h"
#include "dispatcher/index/index_engine.h"
#include "dispatcher/lane/sink.h"

// Returns owned, or NULL with ret_error. The keys open a sealed authorization.
struct index_target *index_target_new(const struct subscription *subscription, const struct seal_keys *keys,
                                      struct error *ret_error);
struct index_target *index_target_ref(struct index_target *target);
void index_target_unref(struct index_target *target); // NULL is allowed
