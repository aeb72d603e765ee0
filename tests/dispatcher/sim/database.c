#include "tests/dispatcher/sim/database.h"
#include "dispatcher/lane/shard.h"
#include "tests/support/sim.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

struct database database;

int database_index(int subscription_id) {
    int index = 0;
    while (database.subscriptions[index].id != subscription_id) {
        index++;
    }
    return index;
}

struct row *database_row(struct job_ref job) {
    return &database.subscriptions[database_index(job.subscription_id)].rows[job.event_seq];
}

// ---- sessions

static struct session **place_of(const struct session *session) {
    for (int i = 0; i < MOST_SESSIONS; i++) {
        if (database.sessions[i] == session) {
            return &database.sessions[i];
        }
    }
    return nullptr;
}

void database_connect(struct session *session) {
    *place_of(nullptr) = session;
    session->counted = true;
}

bool database_is_connected(const struct session *session) {
    return place_of(session) != nullptr;
}

void database_disconnect(const struct session *session) {
    if (database_is_connected(session)) {
        *place_of(session) = nullptr;
    }
}

static bool is_present(int64_t owner) {
    for (int i = 0; i < MOST_SESSIONS; i++) {
        if (database.sessions[i] && database.sessions[i]->owner == owner) {
            return true;
        }
    }
    return false;
}

static void survey(const struct session *session, struct store_answer *answer) {
    for (int i = 0; i < MOST_SESSIONS; i++) {
        if (database.sessions[i]) {
            answer->peers += database.sessions[i] != session && database.sessions[i]->counted;
            answer->shards |= database.sessions[i]->shards;
        }
    }
}

// ---- rounds

static bool is_leased(const struct row *row) {
    return row->state == ROW_READY && row->token && row->lease_until_ms >= sim_now();
}

// The job's row, if the caller still has its token.
static struct row *own_row(struct job_ref job) {
    struct row *row = database_row(job);
    return row->state == ROW_READY && row->token == job.token ? row : nullptr;
}

static void finish(const struct job_end *end, struct reply *reply) {
    struct row *row = own_row(end->ref);
    if (!row) {
        return;
    }
    bool bad = database.subscriptions[database_index(end->ref.subscription_id)].bad[end->ref.event_seq];
    sim_require(end->fate != JOB_POISONED || bad || row->lost_alone >= 3, "a job was poisoned without cause");
    *row = (struct row){.state = end->fate == JOB_DELIVERED ? ROW_DELIVERED
                                 : end->fate == JOB_WAITING ? ROW_WAITING
                                                            : ROW_POISONED,
                        .run_at_ms = sim_now() + end->delay_ms,
                        .attempts = end->attempt,
                        .uncounted = row->uncounted};
    database.subscriptions[database_index(end->ref.subscription_id)].last_end_ms = sim_now();
    reply->ended[reply->answer.round.ended_count++] = (struct job_ref){end->ref.subscription_id, end->ref.event_seq, 0};
}

static bool is_set_aside(const struct row *row) {
    return row->state == ROW_WAITING || row->state == ROW_HELD || row->state == ROW_BLOCKED;
}

// job_unblock.sql. Here a poisoned job unblocks too.
static void unblock(const struct job_end *end) {
    struct model_subscription *subscription = &database.subscriptions[database_index(end->ref.subscription_id)];
    int left = end->fate == JOB_WAITING ? 0 : end->unblocks;
    for (int seq = 0; seq < SEQS && left > 0; seq++) {
        struct row *row = &subscription->rows[seq];
        if (is_set_aside(row) && subscription->subjects[seq] == subscription->subjects[end->ref.event_seq]) {
            row->state = row->state == ROW_BLOCKED ? ROW_READY : row->state;
            left--;
        }
    }
}

// Adds a row to the answer, at any place.
static void add_claimed(struct reply *reply, struct claimed_job job) {
    size_t last = reply->answer.round.claimed_count++, place = sim_between(0, last);
    reply->claimed[last] = reply->claimed[place];
    reply->claimed[place] = job;
}

// job_claim_small.sql and job_claim_found.sql, for one job.
static void lease(const struct job_claim *claim, int64_t seq, int64_t token, struct reply *reply) {
    static const char *const names[SUBJECTS] = {"a", "b", "c", "d"};
    struct model_subscription *subscription = &database.subscriptions[database_index(claim->subscription_id)];
    struct row *row = &subscription->rows[seq];
    if (claim->simple && (row->attempts > 0 || row->uncounted > 0 || subscription->large[seq])) {
        add_claimed(reply, (struct claimed_job){.subscription_id = subscription->id, .event_seq = seq});
        return;
    }
    row->attempts++;
    row->uncounted += row->token != 0;
    row->lost += row->token != 0;
    row->lost_alone += row->token % 2 == 1;
    row->token = token;
    row->lease_until_ms = sim_now() + claim->lease_ms;
    add_claimed(reply, (struct claimed_job){.subscription_id = subscription->id,
                                            .event_seq = seq,
                                            .attempt = row->attempts,
                                            .uncounted = row->uncounted,
                                            .lost = row->lost,
                                            .lost_alone = row->lost_alone,
                                            .event_id = "id",
                                            .subject = names[subscription->subjects[seq]]});
}

static void claim_jobs(const struct job_claim *claim, int64_t token, struct reply *reply) {
    struct model_subscription *subscription = &database.subscriptions[database_index(claim->subscription_id)];
    int slots = subscription->paused ? 0 : claim->slots;
    reply->answer.cost.newest = SEQS - 1;
    for (int64_t seq = claim->lowest; seq < SEQS && seq <= claim->highest && slots > 0; seq++) {
        struct row *row = &subscription->rows[seq];
        reply->answer.cost.entries += row->state == ROW_DELIVERED && database.vacuum_is_held ? 20000 : 1;
        if (row->state == ROW_READY && !is_leased(row)) {
            slots--;
            lease(claim, seq, token, reply);
        }
    }
}

// job_claim_ordered.sql and job_claim_ordered_simple.sql. An unwritten job is an event that waits for a relay.
static void claim_in_order(const struct job_claim *claim, const struct job_round *round, struct reply *reply) {
    struct model_subscription *subscription = &database.subscriptions[database_index(claim->subscription_id)];
    int64_t lowest = claim->lowest == claim->highest ? claim->lowest : 0;
    int taken = 0, stayed = 0, seen[SUBJECTS] = {0};
    bool waits[SUBJECTS] = {0};
    for (int64_t seq = 0; seq < SEQS && seq <= claim->highest && !subscription->paused; seq++) {
        struct row *row = &subscription->rows[seq];
        int subject = subscription->subjects[seq];
        if (row->state == ROW_UNWRITTEN || (claim->simple && taken + stayed == claim->slots)) {
            break;
        }
        waits[subject] = waits[subject] || is_set_aside(row);
        if (row->state != ROW_READY || seq < lowest) {
            continue;
        }
        seen[subject]++;
        if (is_leased(row) && row->token >= round->known_token && row->token <= round->token) {
            continue;
        }
        if (claim->simple && waits[subject]) {
            stayed++;
        } else if (!claim->simple && is_leased(row)) {
            waits[subject] = true;
        } else if (!claim->simple && (waits[subject] || seen[subject] > MAX(claim->depth, 1))) {
            *row = (struct row){.state = ROW_BLOCKED, .attempts = row->attempts, .uncounted = row->uncounted};
        } else if (taken < claim->slots) {
            taken++;
            lease(claim, seq, round->token, reply);
        }
    }
    if (stayed > taken) {
        add_claimed(reply, (struct claimed_job){.subscription_id = subscription->id, .event_seq = INT64_MAX});
    }
}

static void run_round(const struct job_round *round, struct reply *reply) {
    for (size_t i = 0; i < round->end_count; i++) {
        finish(round->ends[i], reply);
    }
    for (size_t i = 0; i < round->end_count; i++) {
        unblock(round->ends[i]);
    }
    for (size_t i = 0; i < round->split_count; i++) {
        database.subscriptions[database_index(round->splits[i]->ref.subscription_id)].last_end_ms = sim_now();
    }
    for (size_t i = 0; i < round->return_count; i++) {
        struct row *row = own_row(round->returns[i]);
        if (row) {
            row->token = 0;
            row->attempts--;
        }
    }
    for (size_t i = 0; i < round->renewal_count; i++) {
        struct row *row = own_row(round->renewals[i]);
        if (row) {
            row->lease_until_ms = MAX(row->lease_until_ms, sim_now() + round->lease_ms);
            reply->renewed[reply->answer.round.renewed_count++] = round->renewals[i];
        }
    }
    for (size_t i = 0; i < round->claim_count; i++) {
        int id = round->claims[i].subscription_id;
        const struct model_subscription *subscription = &database.subscriptions[database_index(id)];
        if (!subscription->paused && subscription->version != round->claims[i].version) { // job_claim_asked.sql
            add_claimed(reply, (struct claimed_job){.subscription_id = id, .attempt = CLAIM_OUTDATED});
        } else if (round->claims[i].ordered) {
            claim_in_order(&round->claims[i], round, reply);
        } else {
            claim_jobs(&round->claims[i], round->token, reply);
        }
    }
}

// ---- the other statements

static const struct store_item *find_item(const struct store_item *items, size_t count, int id, int64_t owner) {
    for (size_t i = 0; i < count; i++) {
        if (items[i].subscription_id == id && items[i].owner == owner) {
            return &items[i];
        }
    }
    return nullptr;
}

// GROUP BY subscription and owner.
static struct store_item *group_of(struct reply *reply, int id, int64_t owner) {
    const struct store_item *item = find_item(reply->items, reply->answer.item_count, id, owner);
    if (item) {
        return &reply->items[item - reply->items];
    }
    struct store_item *added = &reply->items[reply->answer.item_count++];
    *added = (struct store_item){.subscription_id = id, .owner = owner, .present = is_present(owner)};
    return added;
}

static void load(const struct model_subscription *subscription, const char *known_version, struct reply *reply) {
    if (strtol(known_version, nullptr, 10) == subscription->version) {
        return;
    }
    size_t at = reply->answer.change_count++;
    snprintf(reply->versions[at], VERSION_BYTES, "%d", subscription->version);
    reply->changes[at] = (struct subscription_change){
        .id = subscription->id,
        .name = "model",
        .state = subscription->paused ? "paused" : "active",
        .ordered = subscription->ordered,
        .customer = subscription->customer,
        .settings = subscription->settings,
        .secrets = "[]",
        .version = reply->versions[at],
        .failing_ms = -1,
        .idle_ms = subscription->last_end_ms ? (int64_t)(sim_now() - subscription->last_end_ms) : -1};
}

static void promote(const struct model_subscription *subscription, struct row *row, struct reply *reply) {
    int64_t due_ms = (int64_t)(row->run_at_ms - sim_now());
    if (due_ms <= 0 && !subscription->paused) {
        row->state = ROW_READY;
        group_of(reply, subscription->id, 0)->count++;
        database.notify(subscription->id, row - subscription->rows);
    } else if (due_ms <= 0) {
        row->state = ROW_HELD;
    } else if (reply->answer.next_due_ms < 0 || due_ms < reply->answer.next_due_ms) {
        reply->answer.next_due_ms = due_ms;
    }
}

static void visit_rows(const struct session *session, struct model_subscription *subscription,
                       const struct store_request *request, struct reply *reply) {
    enum store_operation operation = request->operation;
    int id = subscription->id;
    bool named = find_item(request->items, request->item_count, id, 0);
    for (struct row *row = subscription->rows; row < subscription->rows + SEQS; row++) {
        int64_t owner = row->token >> JOB_TOKEN_BITS;
        bool releasable = row->state == ROW_HELD && !subscription->paused;
        bool in_range =
            request->due.lowest <= (int64_t)row->run_at_ms && (int64_t)row->run_at_ms <= request->due.highest;
        if (operation == STORE_PROMOTE && row->state == ROW_WAITING && in_range) {
            promote(subscription, row, reply);
        } else if (operation == STORE_COUNT_LEASES && named && is_leased(row) && owner != session->owner) {
            group_of(reply, id, owner)->count++;
        } else if (operation == STORE_COUNT_LEASES && named && (row->state == ROW_READY || row->state == ROW_HELD)) {
            group_of(reply, id, 0);
        } else if (operation == STORE_CUT_LEASES && is_leased(row) &&
                   find_item(request->items, request->item_count, id, owner)) {
            row->lease_until_ms = 0;
            database.on_cut(row->token);
        } else if (named && subscription->paused &&
                   ((operation == STORE_HOLD_RETRIES && row->state == ROW_WAITING) ||
                    (operation == STORE_HOLD_READY && row->state == ROW_READY && !is_leased(row)))) {
            *row = (struct row){.state = ROW_HELD, .attempts = row->attempts, .uncounted = row->uncounted};
        } else if ((operation == STORE_FIND_HELD && row->state == ROW_HELD) ||
                   (operation == STORE_FIND_READY && row->state == ROW_READY && !is_leased(row) &&
                    !database.vacuum_is_held)) {
            group_of(reply, id, 0)->count++;
        } else if (operation == STORE_RELEASE_HELD && named && releasable) {
            row->state = ROW_READY;
            group_of(reply, id, 0)->count++;
        }
    }
}

void database_unblock_subjects(void) {
    for (int i = 0; i < SUBSCRIPTIONS; i++) {
        bool has_open[SUBJECTS] = {0};
        for (int seq = 0; seq < SEQS; seq++) {
            struct row *row = &database.subscriptions[i].rows[seq];
            bool *open = &has_open[database.subscriptions[i].subjects[seq]];
            row->state = row->state == ROW_BLOCKED && !*open ? ROW_READY : row->state;
            *open = *open || row->state == ROW_READY || is_set_aside(row);
        }
    }
}

void database_execute(struct session *session, const struct store_request *request, struct reply *ret_reply) {
    struct store_answer *answer = &ret_reply->answer;
    *answer = (struct store_answer){
        .operation = request->operation,
        .items = ret_reply->items,
        .changes = ret_reply->changes,
        .next_due_ms = -1,
        .round = {.ended = ret_reply->ended, .renewed = ret_reply->renewed, .claimed = ret_reply->claimed}};
    switch (request->operation) {
    case STORE_ROUND:
        run_round(&request->round, ret_reply);
        break;
    case STORE_SURVEY:
        survey(session, answer);
        break;
    case STORE_STAND:
        sim_require(session->counted != request->counted, "a lock was taken or released twice");
        session->counted = request->counted;
        break;
    case STORE_TAKE_SHARDS:
        survey(session, answer);
        answer->shards = request->shards & ~answer->shards;
        session->shards |= answer->shards;
        break;
    case STORE_RELEASE_SHARDS:
        answer->shards = request->shards & session->shards;
        session->shards &= ~answer->shards;
        break;
    case STORE_LOAD:
        for (int i = 0; i < SUBSCRIPTIONS; i++) {
            const struct store_item *known =
                find_item(request->items, request->item_count, database.subscriptions[i].id, 0);
            if (request->shards & shard_bit(shard_of(database.subscriptions[i].id))) {
                load(&database.subscriptions[i], known ? known->version : "", ret_reply);
            }
        }
        break;
    case STORE_LOAD_CHANGES:
        for (int i = 0; i < SUBSCRIPTIONS; i++) {
            load(&database.subscriptions[i], session->loaded[i], ret_reply);
            snprintf(session->loaded[i], VERSION_BYTES, "%d", database.subscriptions[i].version);
        }
        break;
    default:
        answer->unsearched = database.vacuum_is_held;
        answer->due_from = (int64_t)sim_now();
        int64_t span_ms = MIN(request->due.highest, answer->due_from) - request->due.lowest;
        answer->cost = (struct scan_cost){database.vacuum_is_held ? 20 * MAX(span_ms, 0) : 0, answer->due_from, 0};
        for (int i = 0; i < SUBSCRIPTIONS; i++) {
            visit_rows(session, &database.subscriptions[i], request, ret_reply);
        }
    }
}
