#include "gateway/subscribers/row_index.h"
#include "common/base/memory.h"
#include <assert.h>
#include <search.h>
#include <stdlib.h>
#include <uthash.h>
#include <utlist.h>

// A row with at least one member. Freed with its last seat.
struct row {
    struct subject subject; // first, so that subject_compare orders rows
    struct row_seat *seats;
};

struct row_seat {
    struct row *row;
    void *member;
    struct row_seat *prev, *next; // of row->seats
};

// Found by the member's address, so that subscribers without rows need no field for it.
struct row_member {
    void *member;
    UT_hash_handle hh;
    size_t count;
    struct row_seat seats[];
};

static struct row *row_find(const struct row_index *index, const struct subject *subject) {
    struct row *const *found = (struct row *const *)tfind(subject, &index->rows, subject_compare);
    return found ? *found : nullptr;
}

static struct row *row_intern(struct row_index *index, const struct subject *subject) {
    struct row *row = row_find(index, subject);
    if (!row) {
        row = memory_alloc(sizeof *row);
        row->subject = subject_copy(subject);
        if (!tsearch(row, &index->rows, subject_compare)) {
            abort(); // out of memory
        }
    }
    return row;
}

void row_index_add(struct row_index *index, const struct event_filter *rows, void *member) {
    struct row_member *added = memory_with_array(sizeof *added, rows->count, sizeof added->seats[0]);
    added->member = member;
    added->count = rows->count;
    for (size_t i = 0; i < rows->count; i++) {
        struct row_seat *seat = &added->seats[i];
        *seat = (struct row_seat){.row = row_intern(index, &rows->entries[i]), .member = member};
        DL_APPEND(seat->row->seats, seat);
    }
    HASH_ADD_PTR(index->members, member, added);
    assert(added->hh.tbl); // HASH_NONFATAL_OOM: not added
}

void row_index_remove(struct row_index *index, void *member) {
    struct row_member *removed;
    HASH_FIND_PTR(index->members, &member, removed);
    assert(removed);
    for (size_t i = 0; i < removed->count; i++) {
        struct row *row = removed->seats[i].row;
        DL_DELETE(row->seats, &removed->seats[i]);
        if (!row->seats) {
            tdelete(row, &index->rows, subject_compare);
            subject_free(&row->subject);
            free(row);
        }
    }
    HASH_DEL(index->members, removed);
    free(removed);
}

void row_index_each(const struct row_index *index, const struct event_address *event, member_visit *each, void *arg) {
    const struct row *row = row_find(index, &(struct subject){(char *)event->table, (char *)event->key});
    for (const struct row_seat *seat = row ? row->seats : nullptr; seat; seat = seat->next) {
        each(arg, seat->member);
    }
}
