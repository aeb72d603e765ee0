#include "dispatcher/lane/job.h"
#include "common/base/buffer.h"
#include "common/base/memory.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

constexpr int MOST_THROTTLED_ATTEMPTS = 10000; // attempt numbers are smallint

static const unsigned allowed_moves[JOB_FREED] = {
    [JOB_NEW] = 1 << JOB_BEHIND | 1 << JOB_CLAIMED | 1 << JOB_UNSENT | 1 << JOB_TESTING,
    [JOB_BEHIND] = 1 << JOB_DUE | 1 << JOB_UNSENT,
    [JOB_DUE] = 1 << JOB_SENDING | 1 << JOB_UNSENT,
    [JOB_CLAIMED] = 1 << JOB_SENDING,
    [JOB_SENDING] = 1 << JOB_ENDED | 1 << JOB_UNSENT,
    [JOB_ENDED] = 1 << JOB_CONFIRMING,
    [JOB_CONFIRMING] = 1 << JOB_ENDED,
    [JOB_UNSENT] = 1 << JOB_RETURNING,
    [JOB_RETURNING] = 1 << JOB_UNSENT,
    [JOB_TESTING] = 1 << JOB_ENDED,
};

// Copies the strings (a NULL-terminated list) into one block and points them at their copies. Returns the block's size.
static size_t pack(char **ret_block, const char **strings[]) {
    size_t bytes = 1;
    for (size_t i = 0; strings[i]; i++) {
        bytes += *strings[i] ? strlen(*strings[i]) + 1 : 0;
    }
    char *at = *ret_block = memory_alloc(bytes);
    for (size_t i = 0; strings[i]; i++) {
        const char *text = *strings[i];
        if (text) {
            *strings[i] = at;
            at = stpcpy(at, text) + 1;
        }
    }
    return bytes;
}

struct job *job_new(struct job_lists *lists, const struct claimed_job *claimed, int64_t token) {
    struct job *job = memory_alloc(sizeof *job);
    struct claimed_job *claim = &job->claim;
    *claim = *claimed;
    job->bytes =
        pack(&job->claim_texts,
             (const char **[]){&claim->event_id, &claim->type, &claim->occurred_at, &claim->subject, &claim->scope,
                               &claim->scoped_subject, &claim->data, &claim->traceparent, &claim->denied,
                               &claim->backfill_table, &claim->row_version, &claim->trace, nullptr});
    job->delivery = (struct delivery){.event_seq = claim->event_seq,
                                      .attempt = claim->attempt,
                                      .is_requested = claim->is_requested,
                                      .event_id = claim->event_id,
                                      .type = claim->type,
                                      .occurred_at = claim->occurred_at,
                                      .subject = claim->subject,
                                      .scope = claim->scope,
                                      .data = claim->data,
                                      .is_body = claim->is_body,
                                      .has_document = claim->has_document,
                                      .traceparent = claim->traceparent,
                                      .backfill_table = claim->backfill_table,
                                      .row_version = claim->row_version,
                                      .is_collection = claim->is_collection};
    job->end = (struct job_end){.ref = {claim->subscription_id, claim->event_seq, token}, .attempt = claim->attempt};
    DL_APPEND(lists->first[JOB_NEW], job);
    lists->count[JOB_NEW]++;
    return job;
}

void job_move(struct job_lists *lists, struct job *job, enum job_stage to, uint64_t now_ms) {
    assert(to == JOB_FREED || (allowed_moves[job->stage] & 1u << to));
    if (to == JOB_BEHIND || job->stage == JOB_BEHIND) {
        job->queue->behind += to == JOB_BEHIND ? 1 : -1;
    }
    if (!job->version && job_stage_holds_slot(to)) {
        chain_count_slot(&job->link, 1);
        lists->sharing += job->shares_slot;
        job->version = job->shares_slot ? queue_share_slot(job->queue, job->bytes)
                                        : queue_take_slot(job->queue, job->bytes, now_ms);
        job->delivery.subscription = &job->version->subscription;
        job->end.started_ms = now_ms;
        job->end.url_key = job->version->url_key;
    } else if (job->version && !job_stage_holds_slot(to)) {
        chain_count_slot(&job->link, -1);
        lists->sharing -= job->shares_slot;
        if (job->shares_slot) {
            queue_leave_slot(job->queue, job->version, job->bytes);
        } else {
            queue_return_slot(job->queue, job->version, job->bytes, job->end.started_ms, now_ms);
        }
        job->queue = nullptr;
        job->version = nullptr;
        job->delivery.subscription = nullptr;
    }
    DL_DELETE(lists->first[job->stage], job);
    lists->count[job->stage]--;
    if (to == JOB_FREED) {
        chain_leave(&lists->chains, &job->link);
        subscription_version_unref(job->test_version);
        free(job->claim_texts);
        free(job->end_texts);
        free(job->batch_texts);
        free(job);
        return;
    }
    job->stage = to;
    DL_APPEND(lists->first[to], job);
    lists->count[to]++;
}

void job_move_all(struct job_lists *lists, enum job_stage from, enum job_stage to, uint64_t now_ms) {
    while (lists->first[from]) {
        job_move(lists, lists->first[from], to, now_ms);
    }
}

void job_lease(struct job *job, uint64_t since_ms, unsigned lease_ms) {
    job->lease = LEASE_HELD;
    job->renew_ms = since_ms + lease_ms - lease_ms / 3;
}

// A receiver that answers 429 and says when to come back has not failed, unless it has done so for too long.
static bool is_throttled(const struct job *job, const struct attempt_outcome *outcome) {
    return outcome->status == 429 && outcome->after_ms > 0 && !job->claim.throttled_long &&
           job->end.attempt < MOST_THROTTLED_ATTEMPTS;
}

static enum job_fate fate_of_failure(struct job *job, const struct attempt_outcome *outcome, double unit) {
    if (outcome->disable_subscription) {
        return JOB_HELD;
    }
    if (job->repeats || is_throttled(job, outcome)) {
        job->end.delay_ms = outcome->after_ms;
        job->end.uncounted = true;
        return JOB_WAITING;
    }
    // Lost and manual attempts use no step of the schedule.
    int failures = MAX(job->end.attempt - job->claim.uncounted, 1);
    bool again = retry_schedule_next(&job->version->schedule, failures, outcome->after_ms, unit, &job->end.delay_ms);
    if (outcome->within_ms > 0) {
        job->end.delay_ms = MIN(job->end.delay_ms, outcome->within_ms);
    }
    return again ? JOB_WAITING : JOB_POISONED;
}

bool job_would_give_up(const struct job *job, const struct attempt_outcome *outcome) {
    if (outcome->verdict != VERDICT_RETRY) {
        return outcome->verdict != VERDICT_DELIVERED;
    }
    struct job trial = *job;
    return fate_of_failure(&trial, outcome, 0) == JOB_POISONED;
}

static void keep_outcome(struct job *job, const struct attempt_outcome *outcome) {
    struct job_end *end = &job->end;
    end->outcome = *outcome;
    pack(&job->end_texts, (const char **[]){&end->outcome.peer, &end->outcome.response_head,
                                            &end->outcome.guarded_answer, &end->outcome.error, nullptr});
}

// As in schema/jobs/trouble.sql: a customer's trouble is its own, unless Rowbell has lost or refused the attempt.
static bool is_customers_trouble(const struct job *job, const struct attempt_outcome *outcome) {
    bool is_ours =
        outcome->is_refused || outcome->class == CLASS_LOST || (outcome->class == CLASS_REJECTED && !outcome->status);
    return job->version->subscription.customer && !is_ours;
}

void job_decide(struct job *job, const struct attempt_outcome *outcome, double unit) {
    static const enum job_fate final_fates[] = {
        [VERDICT_DELIVERED] = JOB_DELIVERED, [VERDICT_REJECTED] = JOB_POISONED, [VERDICT_ABORTED] = JOB_CANCELLED};
    struct job_end *end = &job->end;
    end->fate = outcome->verdict == VERDICT_RETRY ? fate_of_failure(job, outcome, unit) : final_fates[outcome->verdict];
    end->of_customer = is_customers_trouble(job, outcome);
    end->pause_ms = outcome->pause_endpoint ? outcome->after_ms : 0;
    end->subject = job->version->subscription.ordered ? job_order_key(job) : nullptr;
    keep_outcome(job, outcome);
}

void job_decide_test(struct job *job, const struct attempt_outcome *outcome) {
    keep_outcome(job, outcome);
    job->end.fate = JOB_TESTED;
    job->end.outcome.disable_subscription = false;
}

void job_note_batch(struct job *first, const char *batch_id) {
    struct buffer seqs = {0};
    for (const struct job *job = first; job; job = job_next_in_batch(job)) {
        buffer_char(&seqs, job == first ? '{' : ',');
        buffer_int(&seqs, job->claim.event_seq);
    }
    buffer_char(&seqs, '}');
    first->end.batch_id = batch_id;
    first->end.batch_seqs = buffer_cstr(&seqs);
    pack(&first->batch_texts, (const char **[]){&first->end.batch_id, &first->end.batch_seqs, nullptr});
    buffer_free(&seqs);
}

void job_repeat(struct job *job) {
    job->end.fate = JOB_WAITING;
    job->end.outcome.class = CLASS_LOST;
    job->end.outcome.code = nullptr;
    job->end.outcome.error = "it arrived, but is sent again, because an earlier event of its subject may be";
}

void job_strip(struct job *job) {
    job->end.outcome.peer = job->end.outcome.response_head = job->end.outcome.error = nullptr;
    job->end.outcome.guarded_answer = nullptr;
    job->end.outcome.withheld = false;
}
