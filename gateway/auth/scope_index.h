// scope_index: finds the members that may see an event, from the event's scope (G7). The cost does not depend on the
// other members. A member's rights are the scopes and rules of its grant; each is a seat in the list of its scope.
//
// It fails closed: rights without a scope see nothing. An event of scope `*` (a TRUNCATE of a scoped table) goes to
// every member that has a scope. So does an event without a scope, but only with `unscoped`. NULL rights (--auth none)
// see every event. A rule for rows sees only its own table, in its own scope or in `*`.
#pragma once
#include "common/base/buffer.h"
#include "gateway/auth/grant.h"
#include <stddef.h>
#include <stdint.h>

struct scope_index;
struct scope_rights;

struct scope_index *scope_index_new(bool unscoped);
void scope_index_free(struct scope_index *index);          // free all rights first; NULL is allowed
size_t scope_index_count(const struct scope_index *index); // scopes that have a member

// Calls each once for every member that may see the event. each must not make or free rights.
typedef void member_visit(void *arg, void *member);
void scope_index_each(const struct scope_index *index, const struct event_address *event, member_visit *each,
                      void *arg);

// NULL for a grant that is `open`. `member` is kept, for scope_index_each.
struct scope_rights *scope_rights_new(struct scope_index *index, const struct grant *grant, void *member);
void scope_rights_free(struct scope_rights *rights); // leaves the index; NULL is allowed
bool scope_rights_see(const struct scope_rights *rights, const struct event_address *event);
bool scope_rights_see_whole(const struct scope_rights *rights, const char *scope); // every event of it; NULL: no scope
const struct grant_rule *scope_rights_rules(const struct scope_rights *rights, size_t *ret_count); // view
uint64_t scope_rights_end_ms(const struct scope_rights *rights); // of the grant; 0: never

// Returns the plain scopes, and `*` if they see all of it, as a text[] literal, a view into `array`. Returns NULL if
// the rights cover every scope.
const char *scope_rights_array(const struct scope_rights *rights, struct buffer *array);
