// grant: the scopes and tables that one credential gives access to, and until when.
#pragma once
#include "common/base/json_read.h"
#include "gateway/auth/table_filter.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { GRANT_SCOPES_MAX = 1024, SCOPE_BYTES_MAX = 256, GRANT_SUBJECT_BYTES = 16 };

struct grant {
    bool open;        // --auth none: every scope, and events without one
    bool every_scope; // a `*` that the configuration allows
    bool overflow;    // more than GRANT_SCOPES_MAX were given: the grant admits to nothing
    char *scopes;     // owned, one after the other, each with its NUL
    size_t scopes_size;
    size_t count;
    struct table_filter *tables; // owned; NULL: all
    uint64_t end_ms;             // clock_ms; 0: never
    bool has_subject;
    unsigned char subject[GRANT_SUBJECT_BYTES]; // a digest of the user, by which streams are counted
};

// Adds a UTF-8 scope as capture stores it (rowbell.scope_of): '' is ignored, and a scope over 256 bytes is replaced by
// its digest. `*` means every scope with allow_every, and is ignored without it.
void grant_add_scope(struct grant *grant, const char *scope, bool allow_every);
// Adds one scope or a list of scopes, each a string or an integer. NULL and null add nothing. Returns false for other
// values.
bool grant_add_scopes(struct grant *grant, const struct json_value *value, bool allow_every);
// kind says whether text is a user's id or a credential, so that the two cannot collide.
void grant_set_subject(struct grant *grant, const char *kind, const char *text);
void grant_free(struct grant *grant); // what it holds; the grant is empty afterwards
