#include "tests/dispatcher/sim/order.h"
#include "tests/dispatcher/sim/database.h"
#include "tests/support/sim.h"
#include <string.h>

static struct topic {
    bool settled[SEQS];
    int64_t last_copy[SUBJECTS];
    bool had_no_order;
} topics[SUBSCRIPTIONS];

void order_start(void) {
    memset(topics, 0, sizeof topics);
}

// Requires that a job which has ended is not followed by an older copy. A compacted topic would keep that.
static void check_last_copy(int index, int seq) {
    const struct model_subscription *subscription = &database.subscriptions[index];
    int64_t last = topics[index].last_copy[subscription->subjects[seq]];
    sim_require(subscription->rows[seq].state != ROW_DELIVERED || seq <= last || topics[index].had_no_order,
                "job %d/%d has ended, but its subject's last copy is of job %d", index, seq, (int)last);
}

void order_sent(int index, int64_t seq, bool has_lease, bool is_bound) {
    const int *subjects = database.subscriptions[index].subjects;
    struct topic *topic = &topics[index];
    for (int earlier = 0; earlier < seq && is_bound; earlier++) {
        sim_require(subjects[earlier] != subjects[seq] || topic->settled[earlier],
                    "job %d/%d was sent before job %d of its subject was stored", index, (int)seq, earlier);
    }
    topic->had_no_order = topic->had_no_order || !is_bound;
    if (has_lease) {
        for (int other = 0; other < SEQS; other++) {
            check_last_copy(index, other);
        }
        topic->last_copy[subjects[seq]] = seq;
    }
}

void order_settled(int index, int64_t seq) {
    topics[index].settled[seq] = true;
}

void order_finish(void) {
    for (int index = 0; index < SUBSCRIPTIONS; index++) {
        for (int seq = 0; seq < SEQS; seq++) {
            check_last_copy(index, seq);
        }
    }
}
