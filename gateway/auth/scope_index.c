#include "gateway/auth/scope_index.h"
#include "common/base/memory.h"
#include "common/db/db_array.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

struct scope;

struct seat {
    struct scope *scope;
    struct scope_rights *rights;
    struct seat *prev, *next; // of scope->seats
};

// A scope with at least one member. Freed with its last seat.
struct scope {
    struct seat *seats;
    UT_hash_handle hh;
    char name[];
};

struct scope_index {
    bool unscoped;
    struct scope *scopes;
    struct seat *sees_every; // members that see every scope; these seats have no scope
};

struct scope_rights {
    struct scope_index *index;
    void *member;
    uint64_t end_ms;
    struct grant_rule *rules; // owned
    uint16_t count;           // of seats: first one for each scope, then one for each rule
    uint16_t scope_count;
    bool every_scope; // then the only seat for a scope is in sees_every
    struct seat seats[];
};

struct scope_index *scope_index_new(bool unscoped) {
    struct scope_index *index = memory_alloc(sizeof *index);
    index->unscoped = unscoped;
    return index;
}

void scope_index_free(struct scope_index *index) {
    assert(!index || (!index->scopes && !index->sees_every));
    free(index);
}

size_t scope_index_count(const struct scope_index *index) {
    return HASH_COUNT(index->scopes);
}

static bool is_for_all(const struct scope_index *index, const char *scope) {
    return scope ? strcmp(scope, "*") == 0 : index->unscoped;
}

static bool rule_sees(const struct scope_index *index, const struct grant_rule *rule,
                      const struct event_address *event) {
    const char *scope = event->scope ? event->scope : "";
    const struct subject *subject = &rule->subject;
    if (rule->kind == RULE_SCOPE_PREFIX) {
        return is_for_all(index, event->scope) || parts_start_with(scope, rule->scope, SCOPE_SEPARATOR);
    }
    if (strcmp(scope, rule->scope) != 0 && strcmp(scope, "*") != 0) {
        return false;
    }
    if (event->table && strcmp(event->table, subject->table) != 0) {
        return false;
    }
    if (!event->key || !subject->key) {
        return true;
    }
    return rule->kind == RULE_SUBJECT ? strcmp(event->key, subject->key) == 0
                                      : parts_start_with(event->key, subject->key, '/');
}

static bool seat_sees(const struct seat *seat, const struct event_address *event) {
    const struct scope_rights *rights = seat->rights;
    size_t at = (size_t)(seat - rights->seats);
    if (at >= rights->scope_count) {
        return rule_sees(rights->index, &rights->rules[at - rights->scope_count], event);
    }
    return is_for_all(rights->index, event->scope) ||
           (event->scope && (rights->every_scope || strcmp(seat->scope->name, event->scope) == 0));
}

static const struct seat *first_seat_that_sees(const struct scope_rights *rights, const struct event_address *event) {
    for (size_t i = 0; i < rights->count; i++) {
        if (seat_sees(&rights->seats[i], event)) {
            return &rights->seats[i];
        }
    }
    return nullptr;
}

// Several seats of a member may see the event, and only the first counts. exact: this is the list of the event's own
// scope, so members without rules need no check.
static void each_seat(const struct seat *seats, bool exact, const struct event_address *event, member_visit *each,
                      void *arg) {
    const struct seat *seat;
    DL_FOREACH(seats, seat) {
        if ((exact && !seat->rights->rules) ||
            (seat_sees(seat, event) && seat == first_seat_that_sees(seat->rights, event))) {
            each(arg, seat->rights->member);
        }
    }
}

void scope_index_each(const struct scope_index *index, const struct event_address *event, member_visit *each,
                      void *arg) {
    const struct scope *scope;
    each_seat(index->sees_every, event->scope != nullptr, event, each, arg);
    if (is_for_all(index, event->scope)) {
        for (scope = index->scopes; scope; scope = scope->hh.next) {
            each_seat(scope->seats, false, event, each, arg);
        }
        return;
    }
    // The lists of each prefix of the scope, and then its own.
    const char *name = event->scope ? event->scope : "";
    for (size_t length = 0, whole = strlen(name); length <= whole; length++) {
        length = (size_t)(strchrnul(name + length, SCOPE_SEPARATOR) - name);
        HASH_FIND(hh, index->scopes, name, length, scope);
        if (scope) {
            each_seat(scope->seats, length == whole, event, each, arg);
        }
    }
}

// ---- rights ----

static struct scope *scope_intern(struct scope_index *index, const char *name) {
    struct scope *scope;
    size_t length = strlen(name);
    HASH_FIND(hh, index->scopes, name, length, scope);
    if (!scope) {
        scope = memory_alloc(sizeof *scope + length + 1);
        memcpy(scope->name, name, length + 1);
        HASH_ADD_KEYPTR(hh, index->scopes, scope->name, length, scope);
        assert(scope->hh.tbl); // HASH_NONFATAL_OOM: not added
    }
    return scope;
}

// name NULL: every scope.
static void seat_take(struct scope_rights *rights, const char *name) {
    struct seat *seat = &rights->seats[rights->count++];
    seat->rights = rights;
    seat->scope = name ? scope_intern(rights->index, name) : nullptr;
    struct seat **list = name ? &seat->scope->seats : &rights->index->sees_every;
    DL_APPEND(*list, seat);
}

struct scope_rights *scope_rights_new(struct scope_index *index, const struct grant *grant, void *member) {
    if (grant->open) {
        return nullptr;
    }
    size_t scope_count = grant->overflow ? 0 : grant->every_scope ? 1 : grant->count;
    size_t rule_count = grant->overflow ? 0 : grant->rule_count;
    struct scope_rights *rights = memory_with_array(sizeof *rights, scope_count + rule_count, sizeof rights->seats[0]);
    rights->index = index;
    rights->member = member;
    rights->end_ms = grant->end_ms;
    rights->scope_count = (uint16_t)scope_count;
    rights->every_scope = grant->every_scope && scope_count > 0;
    if (rights->every_scope) {
        seat_take(rights, nullptr);
    }
    for (const char *name = grant->scopes; rights->count < scope_count; name += strlen(name) + 1) {
        seat_take(rights, name);
    }
    rights->rules = rule_count > 0 ? memory_array(rule_count, sizeof *rights->rules) : nullptr;
    for (size_t i = 0; i < rule_count; i++) {
        const struct grant_rule *rule = &grant->rules[i];
        rights->rules[i] = (struct grant_rule){rule->kind, memory_copy_text(rule->scope), subject_copy(&rule->subject)};
        seat_take(rights, rule->scope);
    }
    return rights;
}

static void seat_leave(struct scope_index *index, struct seat *seat) {
    struct scope *scope = seat->scope;
    if (!scope) {
        DL_DELETE(index->sees_every, seat);
        return;
    }
    DL_DELETE(scope->seats, seat);
    if (!scope->seats) {
        HASH_DEL(index->scopes, scope);
        free(scope);
    }
}

void scope_rights_free(struct scope_rights *rights) {
    if (!rights) {
        return;
    }
    for (size_t i = 0; i < rights->count; i++) {
        seat_leave(rights->index, &rights->seats[i]);
    }
    grant_rules_free(rights->rules, rights->count - rights->scope_count);
    free(rights);
}

bool scope_rights_see(const struct scope_rights *rights, const struct event_address *event) {
    return !rights || first_seat_that_sees(rights, event);
}

bool scope_rights_see_whole(const struct scope_rights *rights, const char *scope) {
    return scope_rights_see(rights, &(struct event_address){.scope = scope, .table = ""}); // no rule names this table
}

const struct grant_rule *scope_rights_rules(const struct scope_rights *rights, size_t *ret_count) {
    *ret_count = rights ? rights->count - rights->scope_count : 0;
    return rights ? rights->rules : nullptr;
}

uint64_t scope_rights_end_ms(const struct scope_rights *rights) {
    return rights ? rights->end_ms : 0;
}

const char *scope_rights_array(const struct scope_rights *rights, struct buffer *array) {
    if (!rights || rights->every_scope) {
        return nullptr;
    }
    db_array_begin(array);
    for (size_t i = 0; i < rights->scope_count; i++) {
        db_array_text(array, rights->seats[i].scope->name);
    }
    if (scope_rights_see_whole(rights, "*")) {
        db_array_text(array, "*");
    }
    return db_array_end(array);
}
