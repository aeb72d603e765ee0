// One attempt at a job: whether a claimed job may be sent, and what its outcome changes.
#include "common/base/buffer.h"
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/rules/jobs.h"
#include "dispatcher/lane/lane_state.h"
#include "dispatcher/metrics.h"
#include <stdio.h>
#include <string.h>

constexpr int QUARANTINE_REST = 2;   // after a quarantine, other jobs get this many times its duration
constexpr int ANSWER_AGE_MS = 7000;  // a session whose last answer is older may be gone already
constexpr int SEND_MARGIN_MS = 1000; // must be left of the lease after the longest request

// Compares event ids too, because after a failover a seq can belong to another event.
static struct job *find(struct job *list, const struct claimed_job *claimed) {
    for (struct job *job = list; job && claimed->event_id; job = job->next) {
        const struct claimed_job *own = &job->claim;
        if (own->event_seq == claimed->event_seq && own->subscription_id == claimed->subscription_id && own->event_id &&
            strcmp(own->event_id, claimed->event_id) == 0) {
            return job;
        }
    }
    return nullptr;
}

// The lane can claim a job that it is still sending, if it lost the lease while it had no session. It does not send
// the job again: the end of the open attempt is written under the new lease.
static bool adopt(struct lane *lane, struct queue *queue, const struct claimed_job *claimed) {
    const struct job *oldest = lane->jobs.first[JOB_SENDING];
    bool outlived_session = oldest && oldest->end.started_ms <= lane->down_ms;
    if (claimed->lost == 0 && !outlived_session) { // the usual case needs no search
        return false;
    }
    struct job *job = find(lane->jobs.first[JOB_SENDING], claimed);
    job = job ? job : find(lane->jobs.first[JOB_ENDED], claimed);
    if (!job || job->link.in_doubt) { // other copies of its subject may have followed, so it is sent again
        return false;
    }
    if (queue->claim.depth > 0 && !job->link.chain) { // it was sent without order, so no job can wait behind it
        queue_claim_left(queue, claimed->event_seq);
        lane->round.known_token = 0;
    }
    job->end.ref.token = lane->round.token;
    job->end.attempt = claimed->attempt;
    job->claim.uncounted = claimed->uncounted;
    job_lease(job, lane->round.began_ms, queue->claim.lease_ms);
    log_info("job_adopted", LOG_TEXT("lane", lane->options.name), LOG_INT("subscription_id", queue->id),
             LOG_INT("seq", claimed->event_seq), LOG_INT("attempt", claimed->attempt),
             LOG_BOOL("sending", job->stage == JOB_SENDING));
    return true;
}

// The lease is counted from before the claim was sent, so it never ends later here than in the database.
static uint64_t send_by_ms(const struct lane *lane, const struct queue *queue) {
    uint64_t lease_end_ms = lane->round.began_ms + queue->claim.lease_ms;
    uint64_t needed_ms = queue->version->deadline_ms + SEND_MARGIN_MS;
    return lease_end_ms > needed_ms ? lease_end_ms - needed_ms : 0;
}

[[nodiscard]] static bool may_send(const struct lane *lane, const struct job *job) {
    bool lease_suffices = lane->now_ms <= job->send_by_ms;
    bool session_is_fresh = lane->now_ms <= lane->operations[STORE_ROUND].succeeded_ms + ANSWER_AGE_MS;
    return lane_takes_work(lane) && lease_suffices && session_is_fresh;
}

// True if the job must wait until it can be sent alone. Its subscription waits with it.
static bool hold_suspect(struct lane *lane, struct queue *queue, const struct job *job) {
    struct quarantine *quarantine = &lane->quarantine;
    if (job->claim.lost < JOB_MOST_LOST || quarantine->state == QUARANTINE_CLAIMING) {
        return false;
    }
    bool resting = lane->now_ms < quarantine->rest_until_ms;
    queue_pause(queue, resting ? quarantine->rest_until_ms : lane->now_ms + POLL_MS);
    // The claim of a suspect does not see the earlier jobs of its subject.
    if (quarantine->state == QUARANTINE_NONE && !resting && !job->link.follows) {
        log_warn("job_quarantined", LOG_INT("subscription_id", queue->id), LOG_INT("seq", job->claim.event_seq),
                 LOG_INT("lost", job->claim.lost));
        *quarantine =
            (struct quarantine){.state = QUARANTINE_WAITING, .suspect = job->end.ref, .began_ms = lane->now_ms};
    }
    return true;
}

// True if an earlier job of its subject has failed or is given back, or may be one that this claim has left.
static bool would_overtake(const struct queue *queue, const struct job *job) {
    const struct job *earlier = job_of_link(job->link.earlier);
    if (earlier && !job_stage_holds_slot(earlier->stage) && !job_is_delivered(earlier)) {
        return true;
    }
    return job->link.chain && job->claim.event_seq > queue->lowest_left;
}

// Makes the job, with the key that rowbell.order_key gives it. `queue` may be NULL.
static struct job *job_of_claim(struct lane *lane, const struct queue *queue, struct claimed_job claimed) {
    struct buffer key = {0};
    if (queue && queue->version->subscription.order_by_scope && claimed.subject && claimed.scope) {
        buffer_format(&key, "%s\x1f%s", claimed.subject, claimed.scope);
    }
    claimed.scoped_subject = key.bytes;
    struct job *job = job_new(&lane->jobs, &claimed, lane->round.token);
    buffer_free(&key);
    return job;
}

// True if attempt_begin ends the job without a request.
static bool is_unsendable(const struct claimed_job *claim) {
    return !claim->event_id || claim->denied || claim->too_large || claim->lost_alone >= JOB_MOST_LOST;
}

// Finds the job a place in one of the claim's requests. Returns false if they are full.
static bool place(struct lane *lane, struct queue *queue, struct job *job) {
    struct batcher *batcher = &queue->batcher;
    if (batcher->size_most == 0 || lane->quarantine.state == QUARANTINE_CLAIMING) {
        return queue->claim.slots <= batcher->slots_left; // false if batches were switched off during the claim
    }
    if (is_unsendable(&job->claim)) {
        job->shares_slot = true; // it ends at once, and joins no batch
        return true;
    }
    if (job->claim.lost == JOB_MOST_LOST - 1) { // one more crash would make a suspect of each job in flight
        batcher_halve(batcher, 1);
    }
    const struct sink *sink = lane->options.sink;
    struct delivery measured = job->delivery;
    measured.subscription = &queue->version->subscription;
    enum batch_place found = batcher_place(batcher, sink->measure(sink->arg, &measured));
    if (found == BATCH_FULL) {
        queue_wake(queue, job->claim.event_seq);
        return false;
    }
    if (found == BATCH_JOINS) {
        job->shares_slot = true;
        queue->batch_last->next = &job->delivery;
    }
    queue->batch_last = &job->delivery;
    job->batch_epoch = batcher->claim_epoch;
    return true;
}

void attempt_accept(struct lane *lane, const struct claimed_job *claimed) {
    struct queue *queue = queue_find(&lane->queues, claimed->subscription_id);
    if (queue && adopt(lane, queue, claimed)) {
        return;
    }
    struct job *job = job_of_claim(lane, queue, *claimed);
    job->send_by_ms = queue ? send_by_ms(lane, queue) : 0;
    if (queue && queue->claim.depth > 0 && claimed->subject) {
        chain_join(&lane->jobs.chains, &job->link, queue->id, job_order_key(job));
    }
    // The host's address may have expired since the claim was chosen.
    if (!queue || !may_send(lane, job) || would_overtake(queue, job) || hold_suspect(lane, queue, job) ||
        queue_waits_for_name(queue, lane->now_ms) || !place(lane, queue, job)) {
        job_move(&lane->jobs, job, JOB_UNSENT, lane->now_ms);
        return;
    }
    if (claimed->lost) {
        log_warn("attempt_lost", LOG_INT("subscription_id", queue->id), LOG_INT("seq", claimed->event_seq),
                 LOG_INT("attempt", claimed->attempt - 1), LOG_INT("lost", claimed->lost),
                 LOG_INT("alone", claimed->lost_alone));
    }
    job->lane = lane;
    job->queue = queue;
    job_lease(job, lane->round.began_ms, queue->claim.lease_ms);
    bool waits = job->link.ahead > 0 && !queue->version->subscription.is_pulled;
    job_move(&lane->jobs, job, waits ? JOB_BEHIND : JOB_CLAIMED, lane->now_ms);
    queue_subject_grew(queue, chain_slots(&job->link));
}

void attempt_reject(struct lane *lane, struct job *job, enum verdict verdict, const char *reason) {
    struct attempt_outcome outcome = {.verdict = verdict, .class = CLASS_REJECTED, .error = reason, .is_refused = true};
    outcome.dns_ms = outcome.connect_ms = outcome.tls_ms = outcome.first_byte_ms = outcome.total_ms = -1;
    attempt_end(lane, job, &outcome);
}

void attempt_begin(struct lane *lane, struct job *job) {
    const struct error *fault = &job->version->fault;
    job_move(&lane->jobs, job, JOB_SENDING, lane->now_ms);
    for (struct job *other = job_next_in_batch(job); other; other = job_next_in_batch(other)) {
        job_move(&lane->jobs, other, JOB_SENDING, lane->now_ms);
    }
    if (lane->options.tracer.begin) {
        lane->options.tracer.begin(lane->options.tracer.arg, job);
    }
    if (!job->claim.event_id) {
        attempt_reject(lane, job, VERDICT_REJECTED, "the event is not in rowbell.events any more");
    } else if (job->claim.denied) {
        attempt_reject(lane, job, VERDICT_REJECTED, job->claim.denied);
    } else if (job->claim.too_large) {
        char text[100];
        snprintf(text, sizeof text, "the event's data has %lld bytes; at most %d can be delivered",
                 (long long)job->claim.too_large, JOB_DATA_MOST_BYTES);
        attempt_reject(lane, job, VERDICT_REJECTED, text);
    } else if (job->claim.lost_alone >= JOB_MOST_LOST) {
        attempt_reject(lane, job, VERDICT_REJECTED, "the dispatcher that sent it, and nothing else, died three times");
    } else if (!job->version->prepared) {
        // The operator can supply a missing key, so that is no reason to give the job up.
        bool waits = fault->code == ERROR_KEY || lane->options.sink->batch > 0;
        attempt_reject(lane, job, waits ? VERDICT_RETRY : VERDICT_REJECTED, fault->text);
    } else {
        lane->options.sink->send(lane->options.sink->arg, &job->delivery, lane->options.on_outcome, job);
    }
}

// Gives back a job that waits in a chain, and those behind it. NULL is allowed.
static void give_back_from(struct lane *lane, struct job *job) {
    for (; job && job_stage_holds_slot(job->stage); job = job_of_link(job->link.later)) {
        job_move(&lane->jobs, job, JOB_UNSENT, lane->now_ms);
    }
}

void attempt_follow(struct lane *lane, struct job *job) {
    struct queue *queue = job->queue;
    bool unchanged = !queue->removed && job->version == queue->version;
    queue_subject_advanced(queue, job->link.ahead, lane->now_ms - job->end.started_ms);
    if (may_send(lane, job) && unchanged && !job->link.in_doubt) {
        attempt_begin(lane, job);
    } else {
        give_back_from(lane, job);
    }
}

// False if the outcome says nothing about the receiver or the event.
static bool is_result(const struct attempt_outcome *outcome) {
    return !outcome->unsent && outcome->class != CLASS_LOST;
}

static bool is_of_former_url(const struct job *job) {
    return job->version->url_key != job->queue->version->url_key;
}

// Returns the job's next stage.
static enum job_stage judge(struct lane *lane, struct job *job, const struct attempt_outcome *outcome) {
    if (outcome->unsent) {
        queue_pause(job->queue, lane->now_ms + outcome->after_ms);
        return JOB_UNSENT;
    }
    const char *label = lane_label(lane, job->version);
    metric_add(METRIC_ATTEMPTS, label, attempt_class_name(outcome->class), 1);
    metric_add(METRIC_OWN_ATTEMPTS, label, attempt_class_name(outcome->class), !job->version->subscription.customer);
    if (outcome->code && strcmp(outcome->code, CODE_UNROUTED) == 0) {
        metric_add(METRIC_MESSAGES_UNROUTED, nullptr, nullptr, 1);
    }
    metric_observe(METRIC_ATTEMPT_SECONDS, label, (double)(lane->now_ms - job->end.started_ms) / 1000);
    if (outcome->class == CLASS_LOST) {
        return JOB_FREED; // it may or may not have arrived; the next claim records the attempt as lost
    }
    job_decide(job, outcome, random_next(lane->options.random));
    job->end.ended_ms = lane->now_ms;
    job->end.of_former_url = is_of_former_url(job);
    deferral_decide(lane, job);
    if (job->end.subject) {
        job->end.is_overtaken = job->end.fate == JOB_POISONED && job->version->subscription.is_pulled;
        job->end.unblocks = queue_subject_shrank(job->queue, job->link.chain ? chain_slots(&job->link) - 1 : 0);
    }
    return JOB_ENDED;
}

static void end_job(struct lane *lane, struct job *job, const struct attempt_outcome *outcome) {
    enum job_stage stage = judge(lane, job, outcome);
    struct job *later = job->version->subscription.is_pulled ? nullptr : job_of_link(job->link.later);
    if (stage != JOB_ENDED || job->end.fate != JOB_DELIVERED) {
        give_back_from(lane, later);
    } else if (later && later->stage == JOB_BEHIND) {
        job_move(&lane->jobs, later, JOB_DUE, lane->now_ms);
    }
    job_move(&lane->jobs, job, stage, lane->now_ms);
}

static void end_span(struct lane *lane, const struct job *first, const struct attempt_outcome *outcome, bool is_split) {
    if (lane->options.tracer.end) {
        lane->options.tracer.end(lane->options.tracer.arg, first, outcome, is_split);
    }
}

// The outcome of a batch does not say which event has caused it, so it never poisons or cancels a job. The jobs are
// given back instead, and come again in batches of half the size, under new leases and the usual limits.
//
// A declined batch is split too, unless the answer asks for a delay.
//
// A fault that one event may have caused must not make the others wait for their retries either. The first such fault
// is recorded, and the jobs come again at once. Any later one splits their batch. The receiver's health counts each of
// these requests, so one that is down is soon only probed.
static void end_batch(struct lane *lane, struct job *first, struct attempt_outcome outcome) {
    if (outcome.disable_subscription && outcome.verdict != VERDICT_DELIVERED) {
        outcome.verdict = VERDICT_RETRY; // the jobs are held
    }
    int count = 0;
    bool splits = outcome.is_declined && outcome.after_ms == 0;
    bool repeats = !outcome.disable_subscription && health_may_blame_event(&outcome);
    for (const struct job *job = first; job; job = job_next_in_batch(job)) {
        splits = splits || (is_result(&outcome) && job_would_give_up(job, &outcome));
        splits = splits || (repeats && job->end.attempt > 1);
        count++;
    }
    end_span(lane, first, &outcome, splits);
    if (splits || outcome.class == CLASS_TIMEOUT) {
        batcher_halve(&first->queue->batcher, count);
    }
    if (splits) {
        health_split(&first->queue->health);
        first->was_split = true;
        first->end.pause_ms = outcome.pause_endpoint ? outcome.after_ms : 0;
        queue_wake(first->queue, first->claim.event_seq);
        metric_add(METRIC_BATCHES_SPLIT, nullptr, nullptr, 1);
        log_info("batch_split", LOG_INT("subscription_id", first->queue->id), LOG_INT("events", count),
                 LOG_INT("status", outcome.status));
    }
    for (struct job *job = first, *next; job; job = next) {
        next = job_next_in_batch(job);
        if (splits) {
            job_move(&lane->jobs, job, JOB_UNSENT, lane->now_ms);
        } else {
            job->repeats = repeats;
            end_job(lane, job, &outcome);
        }
    }
}

// A request has failed at a URL that was replaced meanwhile. Its jobs go to the new URL at once. If the lane does not
// know of the change yet, job_finish.sql decides the same.
static void end_at_former_url(struct lane *lane, struct job *first, struct attempt_outcome outcome) {
    if (outcome.verdict != VERDICT_ABORTED || job_next_in_batch(first)) { // a receiver may still cancel its own job
        outcome.verdict = VERDICT_RETRY;
    }
    outcome.after_ms = 0;
    outcome.disable_subscription = outcome.pause_endpoint = false;
    end_span(lane, first, &outcome, false);
    for (struct job *job = first, *next; job; job = next) {
        next = job_next_in_batch(job);
        job->repeats = true;
        end_job(lane, job, &outcome);
    }
}

void attempt_end_quarantine(struct lane *lane) {
    struct quarantine *quarantine = &lane->quarantine;
    if (quarantine->state == QUARANTINE_SENDING && lane_slots_awaited(lane) == 0) {
        quarantine->state = QUARANTINE_NONE;
        quarantine->rest_until_ms = lane->now_ms + QUARANTINE_REST * (lane->now_ms - quarantine->began_ms);
    }
}

void attempt_end(struct lane *lane, struct job *job, const struct attempt_outcome *outcome) {
    lane->last_end_ms = lane->now_ms;
    if (outcome->batch_id) {
        job_note_batch(job, outcome->batch_id);
    }
    if (job->stage == JOB_TESTING) {
        job_decide_test(job, outcome);
        job_move(&lane->jobs, job, JOB_ENDED, lane->now_ms);
        return;
    }
    bool of_former_url = is_of_former_url(job);
    if (is_result(outcome) && !of_former_url) {
        queue_learn(job->queue, outcome, lane->now_ms, random_next(lane->options.random));
    }
    if (outcome->verdict == VERDICT_DELIVERED) {
        batcher_delivered(&job->queue->batcher, job->batch_epoch);
    }
    if (of_former_url && outcome->verdict != VERDICT_DELIVERED) {
        end_at_former_url(lane, job, *outcome);
    } else if (job_next_in_batch(job)) {
        end_batch(lane, job, *outcome);
    } else {
        end_span(lane, job, outcome, false);
        end_job(lane, job, outcome);
    }
    attempt_end_quarantine(lane);
}
