// scope_index: finds the members that may see an event, from the event's scope (G7). The cost does not depend on the
// other members. A member's rights are the scopes of its grant; it has a seat in the list of each.
//
// It fails closed: rights without a scope see nothing. An event of scope `*` (a TRUNCATE of a scoped table) goes to
// every member that has a scope. So does an event without a scope, but only with `unscoped`. NULL rights (--auth none)
// see every event.
#pragma once
#include "common/base/buffer.h"
#include "gateway/auth/grant.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct scope_index;
struct scope_rights;

struct scope_index *scope_index_new(bool unscoped);
void scope_index_free(struct scope_index *index);          // free all rights first; NULL is allowed
size_t scope_index_count(const struct scope_index *index); // scopes that have a member

// Calls each for every member that may see an event of this scope (NULL: it has none), once each. each must not make or
// free rights.
void scope_index_each(const struct scope_index *index, const char *scope, void (*each)(void *arg, void *member),
                      void *arg);

// NULL for a grant that is `open`. `member` is kept, for scope_index_each.
struct scope_rights *scope_rights_new(struct scope_index *index, const struct grant *grant, void *member);
void scope_rights_free(struct scope_rights *rights); // leaves the index; NULL is allowed
bool scope_rights_see(const struct scope_rights *rights, const char *scope);
uint64_t scope_rights_end_ms(const struct scope_rights *rights); // of the grant; 0: never

// Returns the scopes and `*` as a text[] literal, a view into `array`. Returns NULL if the rights cover every scope.
const char *scope_rights_array(const struct scope_rights *rights, struct buffer *array);
