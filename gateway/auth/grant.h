// grant: the scopes, rows and tables that one credential gives access to, and until when.
#pragma once
#include "common/base/json_read.h"
#include "gateway/auth/event_filter.h"
#include <stddef.h>
#include <stdint.h>

constexpr int GRANT_SCOPES_MAX = 1024;
constexpr int SCOPE_BYTES_MAX = 256;
constexpr int GRANT_SUBJECT_BYTES = 16;

constexpr int GRANT_RULES_MAX = 64;
constexpr int SCOPE_PARTS_MAX = 4;

// Joins the parts of a scope of several columns. No part contains it, so no tenant's name can imitate such a scope.
constexpr int SCOPE_SEPARATOR = 0x1f;

// An entry of a grant other than a plain scope.
struct grant_rule {
    enum grant_rule_kind { RULE_SCOPE_PREFIX, RULE_SUBJECT, RULE_SUBJECT_PREFIX } kind;
    char *scope;            // owned; "": rows without a scope
    struct subject subject; // empty with RULE_SCOPE_PREFIX
};
extern const char *const grant_rule_names[]; // by kind, as in JSON

struct grant {
    bool open;        // --auth none: every scope, and events without one
    bool every_scope; // a `*` that the configuration allows
    bool overflow;    // too many scopes or rules were given: the grant admits to nothing
    char *scopes;     // owned, one after the other, each with its NUL
    size_t scopes_size;
    size_t count;
    struct grant_rule *rules; // owned
    size_t rule_count;
    struct event_filter *tables; // owned; NULL: all
    uint64_t end_ms;             // clock_ms; 0: never
    bool has_subject;
    unsigned char subject[GRANT_SUBJECT_BYTES]; // a digest of the user, by which streams are counted
};

// Adds a UTF-8 scope as capture stores it (rowbell.scope_of): '' is ignored, and a scope that is over 256 bytes,
// contains SCOPE_SEPARATOR or looks like a digest is replaced by its digest. `*` means every scope with allow_every,
// and is ignored without it.
void grant_add_scope(struct grant *grant, const char *scope, bool allow_every);
// Adds one scope (a string or an integer), or a list of the entries that docs/browsers/rows.md describes. NULL and null
// add nothing. Returns false if any entry is invalid; the caller must then refuse the credential.
[[nodiscard]] bool grant_add_scopes(struct grant *grant, const struct json_value *value, bool allow_every);
bool grant_has_scope(const struct grant *grant, const char *scope); // a plain scope, in its stored form
// Narrows a request's filter to the grant's tables. If there is no filter and the grant names only single rows, they
// become the filter, so that the stream is indexed by row.
void grant_narrow_filter(const struct grant *grant, struct event_filter **filter);
// A digest of what the grant shows, whatever the order of its entries. Grants of single rows are left out, because a
// page gets others whenever it follows other rows. It compares their digests one by one.
uint64_t grant_access_digest(const struct grant *grant);
// A digest of what the grant shows through a filter that grant_narrow_filter has narrowed. It has the grants of single
// rows too, and leaves out the rules and tables that the filter hides.
uint64_t grant_filtered_digest(const struct grant *grant, const struct event_filter *filter);
uint64_t grant_rule_digest(const struct grant_rule *rule);
// kind says whether text is a user's id or a credential, so that the two cannot collide.
void grant_set_subject(struct grant *grant, const char *kind, const char *text);
void grant_free(struct grant *grant); // what it holds; the grant is empty afterwards
void grant_rules_free(struct grant_rule *rules, size_t count);
