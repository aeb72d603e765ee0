// Which ends of attempts may wait, so that one round writes many. Most of the cost of that write is fixed.
//
// The time counts from the last write, so an end after a quiet time is written at once. An end that cannot wait takes
// the others along. A waiting end keeps its lease: if the process is killed, its job is sent again.
#include "dispatcher/lane/lane_state.h"
#include <sys/param.h>

constexpr int MAX_DEFERRED = 100;             // with those in flight, lease_survey.sql must find them all
constexpr int MAX_DEFERRED_BYTES = 64 * 1024; // of one job, whose memory no slot counts any more
constexpr int MIN_RETRY_FACTOR = 3; // a retry's delay begins with the write, so it must be much longer than the wait

unsigned deferral_most_ms(const struct lane *lane, const struct subscription_version *version) {
    return version->subscription.customer ? lane->options.customer_defer_ms : lane->options.defer_ms;
}

// False if somebody waits for the end: the next job of its subject, its own retry, or an operator.
static bool can_wait(const struct job *job, uint64_t wait_ms) {
    const struct job_end *end = &job->end;
    if (end->subject || end->pause_ms > 0 || end->outcome.disable_subscription || job->claim.uncounted > 0 ||
        job->claim.lost > 0 || job->lease == LEASE_LOST || job->bytes > MAX_DEFERRED_BYTES) {
        return false;
    }
    return (end->fate == JOB_DELIVERED && end->attempt == 1) ||
           (end->fate == JOB_WAITING && end->delay_ms >= MIN_RETRY_FACTOR * wait_ms);
}

void deferral_decide(const struct lane *lane, struct job *job) {
    uint64_t wait_ms = deferral_most_ms(lane, job->version);
    // Nothing renews the lease of a job that has ended.
    job->write_by_ms = can_wait(job, wait_ms) ? MIN(lane->round.ends_written_ms + wait_ms, job->renew_ms) : 0;
}

uint64_t deferral_due_ms(const struct lane *lane) {
    bool is_calm = lane->round.mode == ROUND_FULL && lane->quarantine.state == QUARANTINE_NONE &&
                   lane->jobs.count[JOB_ENDED] < MAX_DEFERRED;
    uint64_t due_ms = NEVER;
    for (const struct job *job = lane->jobs.first[JOB_ENDED]; job && due_ms > 0; job = job->next) {
        // A shard's next owner must not get its results first. A lane that stops has no claimable shard.
        bool stays = lane_claimable(lane) & shard_bit(shard_of(job->claim.subscription_id));
        due_ms = is_calm && stays ? MIN(due_ms, job->write_by_ms) : 0;
    }
    return due_ms;
}
