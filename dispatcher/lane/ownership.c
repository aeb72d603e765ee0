// The operations that move a shard through its states (shard.h): survey, take or release, load, count leases.
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/db/db_error.h"
#include "dispatcher/lane/lane_state.h"
#include "dispatcher/metrics.h"
#include <string.h>

constexpr int ABSENT_MS = 5000; // a live process has a new session sooner than this
// Between two comparisons of all subscriptions. They find what fires no trigger, such as a rewrite of the table.
constexpr int COMPARE_MS = 10000;
constexpr int COMPARE_EACH_MS = 30; // more for each subscription, so that the cost of a second does not grow
constexpr int LOAD_SHARDS = 8; // in one load, because the process does nothing else while it reads their subscriptions
constexpr int SHARED_MOST = 100;   // requests of one subscription whose leases lease_survey.sql is sure to find
constexpr int FIND_HELD_MS = 5000; // after a resume, relays with an older snapshot have committed by then

// ---- locks

void ownership_survey(struct lane *lane) {
    lane_request(lane, (struct store_request){.operation = STORE_SURVEY});
}

// True if the next owner could not keep the order or the limits of the job's subscription from what the store shows.
static bool pins_shard(const struct lane *lane, const struct job *job) {
    const struct queue *queue = job->queue ? job->queue : queue_find(&lane->queues, job->claim.subscription_id);
    if (!queue || job->stage == JOB_TESTING || lane_runs_long(lane, job)) {
        return false;
    }
    bool alone = !lane->options.sink->shares_subscriptions || queue->in_flight > SHARED_MOST;
    return (alone && queue->in_flight > 0) ||
           rate_limit_allows(&queue->rate_limit, lane->now_ms) < queue->rate_limit.group;
}

static struct shard_view view_shards(const struct lane *lane, uint64_t held) {
    struct shard_view view = {.held = held};
    for (size_t i = 0; i < lane->round.claim_count; i++) {
        view.pinned |= shard_bit(shard_of(lane->round.claims[i].subscription_id));
    }
    QUEUE_FOREACH_AWAKE (&lane->queues, queue) {
        view.pinned |= queue->pull.lane ? shard_bit(shard_of(queue->id)) : 0;
    }
    view.busy = view.pinned;
    for (int stage = 0; stage < JOB_FREED; stage++) {
        for (const struct job *job = lane->jobs.first[stage]; job; job = job->next) {
            uint64_t shard = shard_bit(shard_of(job->claim.subscription_id));
            view.busy |= shard;
            view.pinned |= pins_shard(lane, job) ? shard : 0;
        }
    }
    return view;
}

// A tenant can store a secret that no key opens. So the fault is ours only if a peer has a key that we lack.
static bool lacks_key(const struct lane *lane) {
    if (!lane->peer_has_other_key) {
        return false;
    }
    QUEUE_FOREACH (&lane->queues, queue) {
        const struct subscription_version *version = queue->version;
        if (queue_is_served(queue, ALL_SHARDS) && !version->prepared && version->fault.code == ERROR_KEY) {
            return true;
        }
    }
    return false;
}

static void update_standing(struct lane *lane, int peers) {
    const struct lane_way_out *way_out = &lane->options.way_out;
    struct standing before = lane->standing;
    struct standing_view view = {.peers = peers, .is_own = lacks_key(lane)};
    if (view.is_own) {
        view.fault = "ROWBELL_SECRET_KEY: it lacks a key that another dispatcher has";
    } else if (way_out->find_fault) {
        view.fault = way_out->find_fault(way_out->arg);
    }
    standing_update(&lane->standing, view, lane->now_ms);
    if (view.fault && view.fault != before.fault) {
        log_error("lane_cannot_work", LOG_TEXT("lane", lane->options.name), LOG_TEXT("reason", view.fault));
    } else if (before.fault && !lane->standing.fault) {
        log_info("lane_works_again", LOG_TEXT("lane", lane->options.name));
    }
    if (lane->standing.state == STANDING_ASIDE && before.state != STANDING_ASIDE) {
        log_warn("lane_stands_aside", LOG_TEXT("lane", lane->options.name), LOG_INT("peers", peers));
    }
}

void ownership_surveyed(struct lane *lane, const struct store_answer *answer) {
    int target = 0;
    if (lane_takes_work(lane)) {
        lane->peer_has_other_key = answer->peer_has_other_key;
        update_standing(lane, answer->peers);
        target = standing_target(&lane->standing, shard_count(shard_set_owned(&lane->shards)), lane->now_ms);
    } else if (lane->state != STOPPING) {
        return;
    }
    if (lane->counted != (lane_takes_work(lane) && lane->standing.state == STANDING_COUNTED)) {
        lane_request(lane, (struct store_request){.operation = STORE_STAND, .counted = !lane->counted});
    }
    int offset = (int)(lane->options.store.owner % SHARD_COUNT);
    struct shard_plan plan = shard_plan(&lane->shards, target, view_shards(lane, answer->shards), offset);
    if (plan.release) {
        lane_request(lane, (struct store_request){.operation = STORE_RELEASE_SHARDS, .shards = plan.release});
    } else if (plan.take) {
        lane_request(lane, (struct store_request){.operation = STORE_TAKE_SHARDS, .shards = plan.take});
    }
    if (lane->state == STOPPING && shard_set_owned(&lane->shards)) {
        lane_schedule(lane, STORE_SURVEY, POLL_MS);
    }
}

void ownership_stood(struct lane *lane, const struct store_answer *answer) {
    lane->counted = !lane->counted;
}

void ownership_changed(struct lane *lane, const struct store_answer *answer) {
    int owned = shard_count(shard_set_owned(&lane->shards));
    metric_set(METRIC_SHARDS_OWNED, lane->options.name, nullptr, owned);
    log_info("shards_owned", LOG_TEXT("lane", lane->options.name), LOG_INT("owned", owned));
}

void ownership_taken(struct lane *lane, const struct store_answer *answer) {
    if (shard_move(&lane->shards, answer->shards, SHARD_UNOWNED, SHARD_TAKEN)) {
        lane_schedule(lane, STORE_LOAD, 0);
        ownership_changed(lane, answer);
    }
}

// ---- subscriptions

static bool has_outdated(const struct lane *lane, uint64_t shards) {
    QUEUE_FOREACH_AWAKE (&lane->queues, queue) {
        if (queue->outdated && queue_is_served(queue, shards)) {
            return true;
        }
    }
    return false;
}

// Reads the subscriptions of the next shards that were taken, or else compares those of all its shards.
void ownership_load(struct lane *lane) {
    for (int shard = 0; shard < SHARD_COUNT && shard_count(lane->shards.in[SHARD_LOADING]) < LOAD_SHARDS; shard++) {
        shard_move(&lane->shards, shard_bit(shard), SHARD_TAKEN, SHARD_LOADING);
    }
    uint64_t loading = lane->shards.in[SHARD_LOADING], shards = loading ? loading : shard_set_owned(&lane->shards);
    if (!loading && lane->now_ms < lane->compare_ms && !has_outdated(lane, shards)) {
        return;
    }
    QUEUE_FOREACH (&lane->queues, queue) {
        // No row has an empty version, so the store sends the row again, with what the former owner learned.
        const char *version = loading || queue->outdated ? "" : queue->version->row_version;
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
    return change->name && !queue->outdated && strcmp(change->version, queue->version->row_version) == 0 &&
           change->of_operator == queue->version->subscription.of_operator &&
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
        if (lane->peer_has_other_key) { // before any attempt fails for want of it
            lane_schedule(lane, STORE_SURVEY, 0);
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
    struct absence *unused = nullptr;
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

// A request of a former owner has ended. Its receiver may have asked for a pause, which a load of the row brings.
static void follow_former_owners(struct lane *lane) {
    QUEUE_FOREACH_AWAKE (&lane->queues, queue) {
        if (queue->foreign_leases < queue->leases_before && lane->options.sink->shares_subscriptions) {
            queue->outdated = true;
            lane_schedule(lane, STORE_LOAD, 0);
        }
    }
}

void ownership_counted(struct lane *lane, const struct store_answer *answer) {
    QUEUE_FOREACH_AWAKE (&lane->queues, queue) {
        if (queue->foreign_leases > 0) {
            queue_wake(queue, 0); // those leases may have been cut
        }
        queue->leases_before = queue->foreign_leases;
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
    follow_former_owners(lane);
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
            lane_watch_leases(lane, queue);
            queue_rest(queue, lane->now_ms + queue->version->deadline_ms);
            rate_limit_continue(&queue->rate_limit, lane->now_ms, 0);
        }
    }
    settle(lane);
}
