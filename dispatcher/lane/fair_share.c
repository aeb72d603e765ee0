#include "dispatcher/lane/fair_share.h"
#include <assert.h>
#include <math.h>
#include <stdbool.h>

static const double half_life_ms = 60000;
enum { LEVEL_MOST = 16 * 1000 }; // the most slots of a receiver, all at the greatest weight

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

static int least(int a, int b) {
    return a < b ? a : b;
}

// Its slots at a level: the first at once, the others by its weight.
static int share_at(const struct slot_want *want, int level) {
    if (want->class != SLOT_SLOW) {
        return level;
    }
    double weight = fmin(fmax(want->held_ms / FAIR_SHARE_SLOW_MS, 1), FAIR_SHARE_WEIGHT_MOST);
    int slots = (int)(level / weight);
    return level > 0 && slots < 1 ? 1 : slots;
}

static int grant_at(const struct slot_want *want, int level) {
    int more = share_at(want, level) - want->holds;
    return more > 0 ? least(more, want->wants) : 0;
}

// How many slots the wants of these classes would get.
static int sum_at(const struct slot_want *wants, size_t count, unsigned classes, const int levels[SLOT_CLASSES]) {
    int sum = 0;
    for (size_t i = 0; i < count; i++) {
        if (classes & 1u << wants[i].class) {
            sum += grant_at(&wants[i], levels[wants[i].class]);
        }
    }
    return sum;
}

// Lowers the levels of these classes until their slots fit into the room.
static void level_find(const struct slot_want *wants, size_t count, unsigned classes, int room,
                       int levels[SLOT_CLASSES]) {
    if (sum_at(wants, count, classes, levels) <= room) {
        return;
    }
    int lowest = 0, highest = 1; // lowest fits; highest does not
    for (bool found = false; highest - lowest > 1 || !found;) {
        int middle = found ? (lowest + highest) / 2 : highest, tried[SLOT_CLASSES];
        for (int i = 0; i < SLOT_CLASSES; i++) {
            tried[i] = least(middle, levels[i]);
        }
        if (sum_at(wants, count, classes, tried) > room) {
            highest = middle;
            found = true;
        } else {
            lowest = middle;
            highest = found ? highest : highest * 2;
        }
    }
    for (int i = 0; i < SLOT_CLASSES; i++) {
        if (classes & 1u << i) {
            levels[i] = least(levels[i], lowest);
        }
    }
}

// Free slots for the slow class, for the unknown class, and for all. A subscription's first slot has more room. So a
// new receiver can become known, and a healthy one is served when many others become slow at once.
enum { ROOM_SLOW, ROOM_UNKNOWN, ROOM_UNKNOWN_FIRST, ROOM_ALL, ROOM_ALL_FIRST, ROOMS };

static void rooms_of(const struct slot_pool *pool, int room, int rooms[ROOMS]) {
    int slow = pool->held[SLOT_SLOW], unknown = slow + pool->held[SLOT_UNKNOWN];
    rooms[ROOM_SLOW] = pool->total - pool->total / 2 - slow;
    rooms[ROOM_UNKNOWN] = pool->total - pool->total / 4 - unknown;
    rooms[ROOM_UNKNOWN_FIRST] = pool->total - pool->total / 8 - unknown;
    rooms[ROOM_ALL_FIRST] = pool->total - unknown - pool->held[SLOT_QUICK];
    rooms[ROOM_ALL] = rooms[ROOM_ALL_FIRST] - pool->total / 8;
    for (int i = 0; i < ROOMS; i++) {
        rooms[i] = least(rooms[i], least(room, rooms[ROOM_ALL_FIRST]));
        rooms[i] = rooms[i] > 0 ? rooms[i] : 0;
    }
}

static void rooms_take(int rooms[ROOMS], enum slot_class class, int slots) {
    rooms[ROOM_ALL] -= slots;
    rooms[ROOM_ALL_FIRST] -= slots;
    if (class != SLOT_QUICK) {
        rooms[ROOM_UNKNOWN] -= slots;
        rooms[ROOM_UNKNOWN_FIRST] -= slots;
    }
    if (class == SLOT_SLOW) {
        rooms[ROOM_SLOW] -= slots;
    }
}

static int rooms_leave(const int rooms[ROOMS], const struct slot_want *want) {
    bool first = want->holds + want->granted == 0;
    int left = rooms[first ? ROOM_ALL_FIRST : ROOM_ALL];
    if (want->class == SLOT_SLOW) {
        left = least(left, rooms[ROOM_SLOW]);
    }
    if (want->class != SLOT_QUICK) {
        left = least(left, rooms[first ? ROOM_UNKNOWN_FIRST : ROOM_UNKNOWN]);
    }
    return left;
}

// How many slots a slow receiver may hold by borrowing.
static int credit_of(const struct slot_use *use, int total) {
    if (!use->was_quick) {
        return 0;
    }
    return use->lapses == 0 ? 2 + total / 64 : use->lapses <= 2 ? 2 : 0;
}

// Lends up to `room` slots to slow wants that got none. Half of what can be lent is kept for the first two slots of
// each.
static void lend(const struct slot_pool *pool, int room, struct slot_want *wants, size_t count) {
    int lent = pool->lent;
    for (struct slot_want *want = wants; want < wants + count; want++) {
        if (want->class != SLOT_SLOW || want->granted > 0 || !want->use) {
            continue;
        }
        int slots = least(want->wants, credit_of(want->use, pool->total) - want->holds);
        for (; want->granted < slots && room > 0; want->granted++, lent++, room--) {
            bool preferred = want->holds + want->granted < 2;
            if (lent >= pool->total / (preferred ? 8 : 16)) {
                break;
            }
        }
        want->borrows = want->granted > 0;
    }
}

// What may be lent after the grants. A sixteenth of all slots stays free for quick receivers.
static int room_to_lend(const struct slot_pool *pool, int room, const struct slot_want *wants, size_t count) {
    int held = pool->held[SLOT_QUICK] + pool->held[SLOT_UNKNOWN] + pool->held[SLOT_SLOW];
    room = least(room, pool->total - pool->total / 16 - held);
    for (size_t i = 0; i < count; i++) {
        room -= wants[i].granted;
    }
    return pool->bytes[SLOT_SLOW] < pool->bytes_most ? room : 0;
}

void fair_share(const struct slot_pool *pool, int room, struct slot_want *wants, size_t count) {
    int rooms[ROOMS], levels[SLOT_CLASSES];
    rooms_of(pool, room, rooms);
    for (size_t i = 0; i < count; i++) {
        wants[i].granted = 0;
        wants[i].borrows = false;
    }
    for (int i = 0; i < SLOT_CLASSES; i++) {
        levels[i] = pool->bytes[i] < pool->bytes_most ? LEVEL_MOST : 0;
    }
    level_find(wants, count, 1u << SLOT_SLOW, rooms[ROOM_SLOW], levels);
    level_find(wants, count, 1u << SLOT_UNKNOWN, rooms[ROOM_UNKNOWN], levels);
    level_find(wants, count, 1u << SLOT_SLOW | 1u << SLOT_UNKNOWN, rooms[ROOM_UNKNOWN], levels);
    level_find(wants, count, (1u << SLOT_CLASSES) - 1, rooms[ROOM_ALL], levels);
    for (size_t i = 0; i < count; i++) {
        wants[i].granted = grant_at(&wants[i], levels[wants[i].class]);
        rooms_take(rooms, wants[i].class, wants[i].granted);
    }
    // Remaining slots go to wants that the next level would serve, first to those without a slot.
    for (int held = 0; held < 2; held++) {
        for (size_t i = 0; i < count && rooms[ROOM_ALL_FIRST] > 0; i++) {
            struct slot_want *want = &wants[i];
            if ((want->holds + want->granted > 0) != held || pool->bytes[want->class] >= pool->bytes_most ||
                grant_at(want, levels[want->class] + 1) <= want->granted || rooms_leave(rooms, want) < 1) {
                continue;
            }
            want->granted++;
            rooms_take(rooms, want->class, 1);
        }
    }
    lend(pool, room_to_lend(pool, room, wants, count), wants, count);
}
