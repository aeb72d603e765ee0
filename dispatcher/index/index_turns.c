#include "dispatcher/index/index_turns.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "dispatcher/sql.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

constexpr int SHARED_TURN_MS = 200;
constexpr int LONE_TURN_MS = 4000;      // well within the deadline
constexpr int BUILD_TURN_MS = 800;      // well within INDEX_BUILD_MS
constexpr int TIMEOUT_MARGIN_MS = 1000; // so the deadline comes first
constexpr int VALUES_MAX = 5;

struct index_owner {
    struct index_owner *next;
    char *name; // owned
    uint64_t used_ms;
};

struct index_turn {
    struct index_turn *prev, *next;
    struct index_turns *turns;
    struct index_owner *owner;
    const struct db_statement *statement;
    bool builds;
    int value_count;
    char *values[VALUES_MAX]; // owned
    uint64_t began_ms;
    db_done *done;
    void *arg;
};

static void advance(struct index_turns *turns);

static struct index_owner *owner_named(struct index_turns *turns, const char *name) {
    struct index_owner *owner;
    LL_FOREACH(turns->owners, owner) {
        if (strcmp(owner->name, name) == 0) {
            return owner;
        }
    }
    owner = memory_alloc(sizeof *owner);
    *owner = (struct index_owner){.name = memory_copy_text(name)};
    LL_PREPEND(turns->owners, owner);
    return owner;
}

static void on_reply(void *arg, const struct db_reply *reply, const struct error *error) {
    struct index_turn *turn = arg;
    struct index_turns *turns = turn->turns;
    turn->owner->used_ms += MAX(clock_ms() - turn->began_ms, 1);
    turn->done(turn->arg,
               reply ? &(struct db_reply){.results = &reply->results[reply->count - 1], .count = 1} : nullptr, error);
    for (int i = 0; i < turn->value_count; i++) {
        free(turn->values[i]);
    }
    free(turn);
    turns->running = nullptr;
    advance(turns);
}

struct db_batch *index_turns_long_batch(const struct index_turns *turns) {
    struct db_batch *batch = db_batch_begin(turns->conn);
    db_batch_add(batch, &sql_index_time_limit, DB_VALUES(DB_INT(turns->deadline_ms + TIMEOUT_MARGIN_MS)));
    return batch;
}

static void begin(struct index_turns *turns, struct index_turn *turn) {
    DL_DELETE(turns->waiting, turn);
    turns->running = turn;
    turns->level_ms = turn->owner->used_ms;
    turn->began_ms = clock_ms();
    turn->values[turn->value_count++] = memory_copy_text(DB_INT(turns->shared  ? SHARED_TURN_MS
                                                                : turn->builds ? BUILD_TURN_MS
                                                                               : LONE_TURN_MS));
    struct db_batch *batch = turn->builds ? db_batch_begin(turns->conn) : index_turns_long_batch(turns);
    db_batch_add(batch, turn->statement, turn->value_count, (const char *const *)turn->values);
    db_batch_send(batch, turns->deadline_ms, on_reply, turn);
}

static void advance(struct index_turns *turns) {
    while (turns->waiting && (!turns->running || turns->stopped)) {
        struct index_turn *first = turns->waiting, *turn;
        DL_FOREACH(turns->waiting, turn) {
            first = turn->owner->used_ms < first->owner->used_ms ? turn : first;
        }
        begin(turns, first);
    }
}

void index_turns_query(struct index_turns *turns, const char *owner, bool builds, const struct db_statement *statement,
                       int value_count, const char *const *values, db_done *done, void *arg) {
    assert(value_count < VALUES_MAX);
    struct index_turn *turn = memory_alloc(sizeof *turn);
    *turn = (struct index_turn){.turns = turns,
                                .owner = owner_named(turns, owner),
                                .statement = statement,
                                .builds = builds,
                                .value_count = value_count,
                                .done = done,
                                .arg = arg};
    for (int i = 0; i < value_count; i++) {
        turn->values[i] = memory_copy_text(values[i]);
    }
    turn->owner->used_ms = MAX(turn->owner->used_ms, turns->level_ms);
    DL_APPEND(turns->waiting, turn);
    advance(turns);
}

void index_turns_stop(struct index_turns *turns) {
    turns->stopped = true;
    advance(turns);
}

void index_turns_free(struct index_turns *turns) {
    struct index_owner *owner, *next;
    LL_FOREACH_SAFE(turns->owners, owner, next) {
        free(owner->name);
        free(owner);
    }
}
