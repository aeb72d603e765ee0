#include "dispatcher/lane/fair_share.h"
#include <assert.h>
#include <limits.h>
#include <math.h>
#include <sys/param.h>

static const double half_life_ms = 60000;

void slot_use_begin(struct slot_use *use, uint64_t started_ms) {
    use->running++;
    use->started_sum += started_ms;
    use->started_sum2 += started_ms * started_ms;
}

// Counts slow holds in a row. One stall of a receiver hits all its requests in flight, and is one lapse.
static void count_lapse(struct slot_use *use, uint64_t started_ms, uint64_t now_ms) {
    if (now_ms <= started_ms + FAIR_SHARE_SLOW_MS) {
        use->was_quick = true;
        use->lapses = 0;
    } else if (use->lapses == 0 || started_ms >= use->lapsed_ms) {
        use->lapses++;
        use->lapsed_ms = now_ms;
    }
}

void slot_use_end(struct slot_use *use, uint64_t started_ms, uint64_t now_ms) {
    assert(use->running > 0);
    count_lapse(use, started_ms, now_ms);
    use->running--;
    use->started_sum -= started_ms;
    use->started_sum2 -= started_ms * started_ms;
    double seconds = now_ms > started_ms ? (double)(now_ms - started_ms) / 1000 : 0;
    double kept = exp2(-(double)(now_ms - use->decayed_ms) / half_life_ms);
    use->decayed_ms = now_ms;
    use->aged = use->aged && use->running > 0 && seconds * 1000 > FAIR_SHARE_SLOW_MS;
    // At least a millisecond: a receiver that has answered is known from then on.
    use->held_s = fmax(use->held_s * kept + seconds, 0.001);
    use->held_s2 = use->held_s2 * kept + seconds * seconds;
}

double slot_use_held_ms(const struct slot_use *use, uint64_t now_ms) {
    double ended_ms = use->held_s > 0 ? 1000 * use->held_s2 / use->held_s : 0;
    if (use->running == 0) {
        return ended_ms;
    }
    // The sums of the ages and of their squares are small, so they come out right although the parts wrap around. New
    // requests beside old ones do not make a receiver look quick.
    uint64_t running = (uint64_t)use->running, ages = running * now_ms - use->started_sum;
    uint64_t ages2 = running * now_ms * now_ms - 2 * now_ms * use->started_sum + use->started_sum2;
    double age_ms = ages > 0 ? (double)ages2 / (double)ages : 0;
    return fmax(ended_ms, age_ms);
}

static enum slot_class class_of(const struct slot_use *use, double held_ms) {
    if (use->aged || held_ms > FAIR_SHARE_SLOW_MS) {
        return SLOT_SLOW;
    }
    return use->held_s > 0 ? SLOT_QUICK : SLOT_UNKNOWN;
}

enum slot_class slot_use_class(const struct slot_use *use, uint64_t now_ms) {
    return class_of(use, slot_use_held_ms(use, now_ms));
}

enum slot_class slot_use_note(struct slot_use *use, uint64_t now_ms, double *ret_held_ms) {
    *ret_held_ms = slot_use_held_ms(use, now_ms);
    use->aged = use->running > 0 && class_of(use, *ret_held_ms) == SLOT_SLOW;
    return class_of(use, *ret_held_ms);
}

// ---- the pool

static int not_quick(const struct slot_pool *pool) {
    return pool->held[SLOT_SLOW] + pool->held[SLOT_UNKNOWN];
}

static int all_held(const struct slot_pool *pool) {
    return not_quick(pool) + pool->held[SLOT_QUICK];
}

// A customer's quick endpoints have a share of their own, so that its slow ones do not delay them.
static struct slot_share *share_of(const struct slot_want *want) {
    return want->class == SLOT_QUICK ? &want->customer->quick : &want->customer->others;
}

// The slots of its customer's share, or its own if it has no customer.
static int holder_slots(const struct slot_want *want) {
    return want->customer ? share_of(want)->slots : want->holds + want->granted;
}

static void count_slots(struct slot_pool *pool, const struct slot_want *want, int slots, bool are_first) {
    pool->held[want->class] += slots;
    if (want->class != SLOT_QUICK) {
        pool->slow_holders += are_first;
        pool->slow_of_customers += want->customer ? slots : 0;
    }
    if (want->customer) {
        pool->of_customers += slots;
        share_of(want)->slots += slots;
    }
}

void slot_pool_add(struct slot_pool *pool, const struct slot_want *want, size_t bytes) {
    count_slots(pool, want, want->holds, want->holds > 0 && (!want->customer || share_of(want)->slots == 0));
    pool->lent += want->class == SLOT_SLOW && want->use && want->use->borrows ? want->holds : 0;
    pool->bytes[want->class] += bytes;
    if (want->customer) {
        share_of(want)->bytes += bytes;
    }
}

static void grant(struct slot_pool *pool, struct slot_want *want) {
    count_slots(pool, want, 1, holder_slots(want) == 0);
    want->granted++;
}

// ---- the limits

// A customer takes at most twice what it leaves free. So busy customers end up with equal shares, however many
// endpoints they have, and the next one finds free slots. An endpoint's first slot has more room.
static bool customer_has_room(const struct slot_pool *pool, const struct slot_want *want) {
    const struct slot_share *share = share_of(want);
    int total = pool->total;
    if (share->slots == 0) { // the last slots are for idle customers, and the very last for the application
        bool is_idle = want->customer->quick.slots + want->customer->others.slots == 0;
        return pool->of_customers < total - total / (is_idle ? 32 : 16);
    }
    if (share->bytes * 4 >= pool->bytes_most) {
        return false;
    }
    int left = total * 3 / 4 - pool->of_customers;
    if (want->class != SLOT_QUICK) {
        left = MIN(left, total * 3 / 8 - pool->slow_of_customers);
    }
    if (want->holds + want->granted == 0) {
        return share->slots < 2 * (left + total / 16);
    }
    return share->slots < MIN(2 * left, total / 4);
}

// A subscription's first slot has more room. So a new receiver can become known, and a healthy one is served when many
// others become slow at once.
static bool class_has_room(const struct slot_pool *pool, const struct slot_want *want) {
    int total = pool->total;
    bool first = want->holds + want->granted == 0;
    if (all_held(pool) >= (first ? total : total - total / 8)) {
        return false;
    }
    if (want->class != SLOT_QUICK && not_quick(pool) >= (first ? total - total / 8 : total - total / 4)) {
        return false;
    }
    return want->class != SLOT_SLOW || pool->held[SLOT_SLOW] < total - total / 2;
}

// Beyond its class's limit, a receiver leaves a sixteenth of the slots for the first slots of quick ones.
static bool may_exceed_class(const struct slot_pool *pool) {
    return all_held(pool) < pool->total - pool->total / 16;
}

// True if a slow or unknown receiver gets a slot although its class is full. The application's may go further
// than any customer, and leave a few slots for its quick ones.
static bool is_owed(const struct slot_pool *pool, const struct slot_want *want) {
    int total = pool->total, of_application = not_quick(pool) - pool->slow_of_customers;
    if (!want->customer && of_application < MIN(total / 16, pool->slow_of_customers)) {
        return all_held(pool) < total - total / 64;
    }
    return holder_slots(want) == 0 && pool->slow_holders < total / 2 && may_exceed_class(pool);
}

static bool may_take(const struct slot_pool *pool, const struct slot_want *want) {
    if (want->granted >= want->wants || pool->bytes[want->class] >= pool->bytes_most ||
        (want->customer && !customer_has_room(pool, want))) {
        return false;
    }
    return class_has_room(pool, want) || (want->class != SLOT_QUICK && is_owed(pool, want));
}

// ---- sharing

// The level at which it gets its next slot: the first at once, the others by its weight.
static int next_level(const struct slot_want *want) {
    int slots = want->holds + want->granted + 1;
    if (want->class != SLOT_SLOW || slots == 1) {
        return slots;
    }
    return (int)ceil(slots * fmin(fmax(want->held_ms / FAIR_SHARE_SLOW_MS, 1), FAIR_SHARE_WEIGHT_MOST));
}

// Grants slots one by one, lowest level first. Returns what is left of the room.
static int fill(struct slot_pool *pool, int room, struct slot_want *wants, size_t count) {
    struct slot_want *open = nullptr; // those that may get more
    for (size_t i = count; i-- > 0;) {
        wants[i].next = open;
        open = &wants[i];
    }
    for (int level = 1, next; open && room > 0; level = next) {
        next = INT_MAX;
        for (struct slot_want **link = &open, *want; (want = *link) && room > 0;) {
            if (!may_take(pool, want)) {
                *link = want->next;
                continue;
            }
            if (next_level(want) <= level) {
                grant(pool, want);
                room--;
            }
            next = MIN(next, next_level(want));
            link = &want->next;
        }
    }
    return room;
}

// How many slots a slow receiver, or its customer, may hold by borrowing.
static int credit_of(const struct slot_use *use, int total) {
    if (!use->was_quick) {
        return 0;
    }
    return use->lapses == 0 ? 2 + total / 64 : use->lapses <= 2 ? 2 : 0;
}

// Lends up to `room` slots to slow wants that got none. Half of what can be lent is kept for the first two slots of
// each.
static void lend(struct slot_pool *pool, int room, struct slot_want *wants, size_t count) {
    for (struct slot_want *want = wants; want < wants + count; want++) {
        if (want->class != SLOT_SLOW || want->granted > 0 || !want->use) {
            continue;
        }
        while (room > 0 && want->granted < want->wants && holder_slots(want) < credit_of(want->use, pool->total) &&
               pool->lent < pool->total / (holder_slots(want) < 2 ? 8 : 16) && may_exceed_class(pool)) {
            grant(pool, want);
            pool->lent++;
            room--;
        }
        want->borrows = want->granted > 0;
    }
}

void fair_share(const struct slot_pool *pool, int room, struct slot_want *wants, size_t count) {
    struct slot_pool after = *pool;
    for (size_t i = 0; i < count; i++) {
        wants[i].granted = 0;
        wants[i].borrows = false;
    }
    room = fill(&after, room, wants, count);
    if (pool->bytes[SLOT_SLOW] < pool->bytes_most) {
        lend(&after, room, wants, count);
    }
    for (size_t i = 0; i < count; i++) { // the caller may ask again
        if (wants[i].customer) {
            share_of(&wants[i])->slots -= wants[i].granted;
        }
    }
}
