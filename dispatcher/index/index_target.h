// index_target: parses the settings of an index subscription and chooses its engine. It remembers checked mappings.
#pragma once
#include "common/secrets/seal.h"
#include "dispatcher/index/index_engine.h"
#include "dispatcher/lane/sink.h"

// Returns owned, or NULL with ret_error. The keys open a sealed authorization.
[[nodiscard]] struct index_target *index_target_new(const struct subscription *subscription,
                                                    const struct seal_keys *keys, struct error *ret_error);
struct index_target *index_target_ref(struct index_target *target);
void index_target_unref(struct index_target *target); // NULL is allowed

// True if the engine has mappings, and that of the table's index was not checked in the last seconds.
bool index_target_mapping_is_due(const struct index_target *target, const char *table);
void index_target_note_mapping(struct index_target *target, const char *table);   // it was checked now
void index_target_forget_mapping(struct index_target *target, const char *table); // makes it due

// False for a table that the index only joins, or no longer covers. Such a table is never walked.
bool index_target_has_documents(const struct index_target *target, const char *table);
