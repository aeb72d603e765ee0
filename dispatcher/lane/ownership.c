// The operations that move a shard through its states (shard.h): survey, take or release, load, count leases.
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/db/db_error.h"
#include "dispatcher/lane/lane_state.h"
#include "dispatcher/metrics.h"
#include <string.h>

enum {
    ABSENT_MS = 5000, // a live process has a new session sooner than this
    // Between two comparisons of all subscriptions. They find what fires no trigger, such as a rewrite of the table.
    COMPARE_MS = 10000,
    COMPARE_EACH_MS = 30, // more for each subscription, so that the cost of a second does not grow
    LOAD_SHARDS = 8,      // in one load, because the process does nothing else while it reads their subscriptions
    FIND_HELD_MS = 5000,  // after a resume, relays with an older snapshot have committed by then
};

// ---- locks

void ownership_survey(struct lane *lane) {
    lane_request(lane, (struct store_request){.operation = STORE_SURVEY});
}

void ownership_surveyed(struct lane *lane, const struct store_answer *answer) {
    if (!lane_takes_work(lane)) {
        return;
    }
    uint64_t busy = queue_table_busy_shards(&lane->queues);
    for (size_t i = 0; i < lane->round.claim_count; i++) {
        busy |= shard_bit(shard_of(lane->round.claims[i].subscription_id));
    }
    int offset = (int)(lane->options.store.owner % SHARD_COUNT);
    struct shard_plan plan = shard_plan(&lane->shards, answer->dispatchers, answer->shards, busy, offset);
    if (plan.release) {
        shard_move(&lane->shards, plan.release, SHARD_LEAVING, SHARD_UNOWNED);
        lane_request(lane, (struct store_request){.operation = STORE_RELEASE_SHARDS, .shards = plan.release});
    } else if (plan.take) {
        lane_request(lane, (struct store_request){.operation = STORE_TAKE_SHARDS, .shards = plan.take});
    }
}

void ownership_changed(struct lane *lane, const struct store_answer *answer) {
    int owned = shard_count(shard_set_owned(&lane->shards));
    metric_set(METRIC_SHARDS_OWNED, lane->options.name, NULL, owned);
    log_info("shards_owned", LOG_TEXT("lane", lane->options.name), LOG_INT("owned", owned));
}

void ownership_taken(struct lane *lane, const struct store_answer *answer) {
    if (shard_move(&lane->shards, answer->shards, SHARD_UNOWNED, SHARD_TAKEN)) {
        lane_schedule(lane, STORE_LOAD, 0);
        ownership_changed(lane, answer);
    }
}

// ---- subscriptions

// Reads the subscriptions of the next shards that were taken, or else compares those of all its shards.
void ownership_load(struct lane *lane) {
    for (int shard = 0; shard < SHARD_COUNT && shard_count(lane->shards.in[SHARD_LOADING]) < LOAD_SHARDS; shard++) {
        shard_move(&lane->shards, shard_bit(shard), SHARD_TAKEN, SHARD_LOADING);
    }
    uint64_t loading = lane->shards.in[SHARD_LOADING], shards = loading ? loading : shard_set_owned(&lane->shards);
    if (!loading && lane->now_ms < lane->compare_ms) {
        return;
    }
    QUEUE_FOREACH (&lane->queues, queue) {
        // No row has an empty version, so the store sends the row again, with what the former owner learned.
        const char *version = loading ? "" : queue->version->row_version;
        if (!queue->removed && queue_is_in(queue, shards)) {
            lane_add_item(lane, (struct store_item){.subscription_id = queue->id, .version = version});
        }
    }
    lane_request(lane, (struct store_request){.operation = STORE_LOAD, .shards = shards});
}

void ownership_load_changes(struct lane *lane) {
    if (lane->operations[STORE_LOAD].succeeded_ms) {
        lane_request(lane, (struct store_request){.operation = STORE_LOAD_CHANGES});
    }
}

static bool is_known(const struct lane *lane, const struct queue *queue, const struct subscription_change *change) {
    return change->name && strcmp(change->version, queue->version->row_version) == 0 &&
           !queue_is_in(queue, lane->shards.in[SHARD_LOADING]);
}

void ownership_apply(struct lane *lane, const struct store_answer *answer) {
    for (size_t i = 0; i < answer->change_count; i++) {
        const struct queue *queue = queue_find(&lane->queues, answer->changes[i].id);
        if (queue && is_known(lane, queue, &answer->changes[i])) {
            continue;
        }
        if (queue && answer->changes[i].ordered && !queue->version->subscription.ordered) {
            lane->round.known_token = 0; // its jobs in flight are in no chain
        }
        queue_table_apply(&lane->queues, &answer->changes[i], lane->now_ms);
        lane_schedule(lane, STORE_RELEASE_HELD, 0);
        lane_schedule(lane, STORE_FIND_HELD, FIND_HELD_MS);
    }
}

void ownership_loaded(struct lane *lane, const struct store_answer *answer) {
    ownership_apply(lane, answer);
    lane->compare_ms = lane->now_ms + COMPARE_MS + (uint64_t)COMPARE_EACH_MS * HASH_COUNT(lane->queues.by_id);
    if (shard_move(&lane->shards, ALL_SHARDS, SHARD_LOADING, SHARD_LOADED)) {
        lane_schedule(lane, STORE_COUNT_LEASES, 0);
    }
    if (lane->shards.in[SHARD_TAKEN]) {
        lane_schedule(lane, STORE_LOAD, 0);
    }
}

// ---- leases of former owners

// Records whether the owner of these leases has a session. Returns true when it has had none for ABSENT_MS.
static bool owner_is_gone(struct lane *lane, const struct store_item *leases) {
    struct absence *unused = NULL;
    for (struct absence *absence = lane->absences; absence < lane->absences + MOST_ABSENCES; absence++) {
        if (absence->seen_ms == 0 || absence->seen_ms + 3 * SURVEY_MS <= lane->now_ms) {
            unused = absence;
        } else if (absence->owner == leases->owner) {
            absence->seen_ms = leases->present ? 0 : lane->now_ms;
            return !leases->present && lane->now_ms - absence->since_ms >= ABSENT_MS;
        }
    }
    if (unused && !leases->present) {
        *unused = (struct absence){.owner = leases->owner, .since_ms = lane->now_ms, .seen_ms = lane->now_ms};
    }
    return false;
}

static void settle(struct lane *lane) {
    if (shard_move(&lane->shards, ALL_SHARDS, SHARD_COUNTING, SHARD_ACTIVE)) {
        lane_schedule(lane, STORE_RELEASE_HELD, 0);
    }
}

// The count also names the subscriptions that have jobs. The others need no claim, however many they are.
static void begin_counting(struct lane *lane) {
    if (!lane->shards.in[SHARD_COUNTING]) {
        return;
    }
    QUEUE_FOREACH (&lane->queues, queue) {
        if (queue_is_in(queue, lane->shards.in[SHARD_COUNTING])) {
            queue_stir(queue);
            queue->may_have_jobs = queue->may_have_held = false;
        }
    }
}

void ownership_count(struct lane *lane) {
    shard_move(&lane->shards, ALL_SHARDS, SHARD_LOADED, SHARD_COUNTING);
    begin_counting(lane);
    QUEUE_FOREACH_AWAKE (&lane->queues, queue) {
        if (queue->foreign_leases > 0 || queue_is_in(queue, lane->shards.in[SHARD_COUNTING])) {
            lane_add_item(lane, (struct store_item){.subscription_id = queue->id});
        }
    }
    if (!lane_request_items(lane, STORE_COUNT_LEASES)) {
        settle(lane);
    }
}

void ownership_counted(struct lane *lane, const struct store_answer *answer) {
    QUEUE_FOREACH_AWAKE (&lane->queues, queue) {
        if (queue->foreign_leases > 0) {
            queue_wake(queue, 0); // those leases may have been cut
        }
        queue->foreign_leases = 0;
    }
    int cuts = 0;
    for (size_t i = 0; i < answer->item_count; i++) {
        const struct store_item *leases = &answer->items[i];
        if (leases->count > 0 && owner_is_gone(lane, leases)) {
            lane_add_item(lane, *leases);
            cuts++;
        }
        struct queue *queue = queue_find(&lane->queues, leases->subscription_id);
        if (!queue) {
            continue;
        }
        queue_stir(queue);
        queue->foreign_leases += leases->count;
        bool taken = queue_is_in(queue, lane->shards.in[SHARD_COUNTING]);
        if (taken) {
            queue_recheck(queue);
        }
        if (taken && leases->count > 0) {
            rate_limit_continue(&queue->rate_limit, lane->now_ms, 0); // they may have been sent just now
        }
        if (taken && leases->start > 0) {
            queue_start_at(queue, leases->start, lane->now_ms);
        }
    }
    if (lane_request_items(lane, STORE_CUT_LEASES)) {
        log_info("leases_cut", LOG_TEXT("lane", lane->options.name), LOG_INT("leases", cuts));
        lane_schedule(lane, STORE_COUNT_LEASES, 1);
    }
    settle(lane);
}

// A count walks over delivered jobs that vacuum cannot remove, so it can time out. We then pause the subscriptions for
// one request deadline, until every request of a former owner has ended.
void ownership_not_counted(struct lane *lane, const struct store_answer *answer) {
    if (!db_error_is_timeout(answer->error)) {
        return;
    }
    QUEUE_FOREACH (&lane->queues, queue) {
        if (queue->foreign_leases > 0 || queue_is_in(queue, lane->shards.in[SHARD_COUNTING])) {
            queue->foreign_leases = 0;
            queue_recheck(queue);
            queue_watch(queue, lane->now_ms + 2 * (uint64_t)lane->options.lease_ms);
            queue_rest(queue, lane->now_ms + queue->version->deadline_ms);
            rate_limit_continue(&queue->rate_limit, lane->now_ms, 0);
        }
    }
    settle(lane);
}
