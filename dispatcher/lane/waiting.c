// The operations on jobs that may not be claimed now. Retries are promoted when they are due. Jobs of an inactive
// subscription are held, and released when it is active again.
#include "dispatcher/lane/lane_state.h"

enum { MOST_RELEASES = 500 }; // held jobs of one subscription in one request

void waiting_promote(struct lane *lane) {
    lane_request(lane, (struct store_request){.operation = STORE_PROMOTE});
}

void waiting_promoted(struct lane *lane, const struct store_answer *answer) {
    for (size_t i = 0; i < answer->item_count; i++) {
        struct queue *queue = queue_find(&lane->queues, answer->items[i].subscription_id);
        if (queue) {
            queue->may_have_jobs = true; // a NOTIFY brings the lowest seq
        }
    }
    lane->may_have_due_retries = answer->item_count > 0 || answer->more;
    if (lane->may_have_due_retries) {
        lane_schedule(lane, STORE_PROMOTE, answer->more ? 0 : POLL_MS);
    }
    if (answer->next_due_ms >= 0) {
        lane_schedule(lane, STORE_PROMOTE, (uint64_t)answer->next_due_ms);
    }
}

void waiting_hold(struct lane *lane) {
    QUEUE_FOREACH (&lane->queues, queue) {
        if (!queue->version->active && !queue->removed && queue_is_in(queue, lane_claimable(lane))) {
            lane_add_item(lane, (struct store_item){.subscription_id = queue->id});
        }
    }
    lane_request_items(lane, STORE_HOLD);
}

void waiting_held(struct lane *lane, const struct store_answer *answer) {
    if (answer->more) {
        lane_schedule(lane, STORE_HOLD, POLL_MS);
    }
}

void waiting_find(struct lane *lane) {
    lane_request(lane, (struct store_request){.operation = STORE_FIND_HELD});
}

void waiting_found(struct lane *lane, const struct store_answer *answer) {
    for (size_t i = 0; i < answer->item_count; i++) {
        struct queue *queue = queue_find(&lane->queues, answer->items[i].subscription_id);
        if (queue) {
            queue->may_have_held = true;
            lane_schedule(lane, STORE_RELEASE_HELD, POLL_MS);
        }
    }
}

void waiting_release(struct lane *lane) {
    QUEUE_FOREACH (&lane->queues, queue) {
        queue->releasing = 0;
        if (queue->may_have_held && queue_is_served(queue, lane_claimable(lane))) {
            queue->releasing = queue_may_release(queue, lane->now_ms, MOST_RELEASES);
            lane_schedule(lane, STORE_RELEASE_HELD, POLL_MS);
        }
        if (queue->releasing > 0) {
            lane_add_item(lane, (struct store_item){.subscription_id = queue->id, .count = queue->releasing});
        }
    }
    lane_request_items(lane, STORE_RELEASE_HELD);
}

void waiting_released(struct lane *lane, const struct store_answer *answer) {
    QUEUE_FOREACH (&lane->queues, queue) {
        if (queue->releasing > 0) {
            queue->may_have_held = false; // the answer leaves out subscriptions that had none
        }
    }
    for (size_t i = 0; i < answer->item_count; i++) {
        struct queue *queue = queue_find(&lane->queues, answer->items[i].subscription_id);
        if (queue) {
            queue_released(queue, queue->releasing, answer->items[i].count);
        }
    }
}
