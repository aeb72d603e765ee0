// row_index: finds the members that asked for a row. It does not check their rights. Pure.
#pragma once
#include "gateway/auth/scope_index.h"

// Starts zeroed, and owns nothing after its last member is removed.
struct row_index {
    void *rows; // a balanced tree (tsearch): clients choose the keys, and could make them collide in a hash table
    struct row_member *members;
};

void row_index_add(struct row_index *index, const struct event_filter *rows, void *member); // keeps member
void row_index_remove(struct row_index *index, void *member);
// The event must have a key. each must not add or remove members.
void row_index_each(const struct row_index *index, const struct event_address *event, member_visit *each, void *arg);
