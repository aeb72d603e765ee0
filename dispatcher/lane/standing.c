#include "dispatcher/lane/standing.h"
#include "dispatcher/lane/shard.h"
#include <stddef.h>
#include <sys/param.h>

static bool gives_way(const struct standing *standing, uint64_t now_ms) {
    return standing->peers > 0 && (standing->is_own || now_ms >= standing->needed_ms + STANDING_HAND_OVER_MS);
}

void standing_update(struct standing *standing, struct standing_view view, uint64_t now_ms) {
    if (standing->state == STANDING_COUNTED || standing->peers == 0 || view.peers == 0) {
        standing->needed_ms = now_ms;
    }
    standing->peers = view.peers;
    if (now_ms >= standing->fault_ms + 2 * (uint64_t)STANDING_RETURN_MOST_MS) {
        standing->return_ms = 0;
    }
    if (view.fault) {
        standing->fault = view.fault;
        standing->is_own = view.is_own;
        standing->fault_ms = now_ms;
        standing->state = MAX(standing->state, STANDING_FAULTY);
    } else if (standing->state != STANDING_ASIDE || view.peers == 0 ||
               now_ms >= standing->fault_ms + standing->return_ms) {
        standing->fault = nullptr;
        standing->state = STANDING_COUNTED;
    }
    if (standing->state == STANDING_FAULTY && gives_way(standing, now_ms)) {
        standing->state = STANDING_ASIDE;
        standing->return_ms = MIN(MAX(2 * standing->return_ms, STANDING_RETURN_FIRST_MS), STANDING_RETURN_MOST_MS);
    }
}

int standing_target(const struct standing *standing, int owned, uint64_t now_ms) {
    if (standing->state == STANDING_COUNTED || standing->peers == 0) {
        return shard_share(standing->peers + 1);
    }
    return gives_way(standing, now_ms) ? 0 : owned;
}
