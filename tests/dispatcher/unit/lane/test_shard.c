// Ownership as a plan: simulated fleets of dispatchers that look at one lock table.
#include "dispatcher/lane/shard.h"
#include "tests/dispatcher/unit/dispatcher_tests.h"
#include <stdlib.h>

constexpr int FLEET = 7;

struct fleet {
    struct shard_set sets[FLEET];
    bool present[FLEET];
};

static uint64_t held(const struct fleet *fleet) {
    uint64_t mask = 0;
    for (int i = 0; i < FLEET; i++) {
        mask |= shard_set_owned(&fleet->sets[i]);
    }
    return mask;
}

// One look of one dispatcher; taking succeeds for what is free at that moment.
static void look(struct fleet *fleet, int i) {
    int present = 0;
    for (int k = 0; k < FLEET; k++) {
        present += fleet->present[k];
    }
    uint64_t owned = shard_set_owned(&fleet->sets[i]);
    struct shard_plan plan =
        shard_plan(&fleet->sets[i], shard_share(present), (struct shard_view){.held = held(fleet)}, i * 11);
    ck_assert_uint_eq(plan.release & ~owned, 0);
    ck_assert(!plan.release || !plan.take);
    uint64_t taken = plan.take & ~held(fleet);
    for (enum shard_state state = SHARD_UNOWNED; state < SHARD_ACTIVE; state++) {
        shard_move(&fleet->sets[i], taken, state, state + 1);
    }
    for (int k = 0; k < FLEET; k++) {
        ck_assert(k == i || (shard_set_owned(&fleet->sets[k]) & shard_set_owned(&fleet->sets[i])) == 0);
    }
}

static void settle(struct fleet *fleet) {
    for (int round = 0; round < 4; round++) {
        for (int i = 0; i < FLEET; i++) {
            if (fleet->present[i]) {
                look(fleet, i);
            }
        }
    }
}

START_TEST(a_fleet_that_changes_covers_all_shards_evenly) {
    srand(4711); // one fixed sequence
    struct fleet fleet = {0};
    for (int i = 0; i < FLEET; i++) {
        shard_set_init(&fleet.sets[i]);
    }
    fleet.present[0] = true;
    for (int change = 0; change < 300; change++) {
        int i = rand() % FLEET;
        fleet.present[i] = !fleet.present[i];
        if (!fleet.present[i]) {
            shard_set_init(&fleet.sets[i]); // its session is gone
        }
        int present = 0;
        for (int k = 0; k < FLEET; k++) {
            present += fleet.present[k];
        }
        if (present == 0) {
            continue;
        }
        settle(&fleet);
        ck_assert_uint_eq(held(&fleet), UINT64_MAX);
        int target = (SHARD_COUNT + present - 1) / present;
        for (int k = 0; k < FLEET; k++) {
            ck_assert_int_le(shard_count(shard_set_owned(&fleet.sets[k])), target);
        }
    }
}
END_TEST

static struct shard_plan plan_with_pinned(struct shard_set *set, int dispatchers, uint64_t pinned) {
    return shard_plan(set, shard_share(dispatchers), (struct shard_view){UINT64_MAX, pinned, pinned}, 0);
}

START_TEST(a_busy_shard_leaves_when_it_is_done) {
    struct shard_set set = {.in[SHARD_ACTIVE] = UINT64_MAX};
    struct shard_plan plan = plan_with_pinned(&set, 2, UINT64_MAX);
    ck_assert_uint_eq(plan.release, 0);
    ck_assert_int_eq(shard_count(set.in[SHARD_LEAVING]), 32);
    ck_assert_uint_eq(set.in[SHARD_ACTIVE], ~set.in[SHARD_LEAVING]);
    uint64_t leaving = set.in[SHARD_LEAVING];
    plan = plan_with_pinned(&set, 2, UINT64_MAX & ~leaving);
    ck_assert_uint_eq(plan.release, leaving); // the same ones: they ran dry
}
END_TEST

START_TEST(idle_shards_leave_first) {
    struct shard_set set = {.in[SHARD_ACTIVE] = UINT64_MAX};
    uint64_t busy = 0xffffffff;
    struct shard_plan plan = plan_with_pinned(&set, 2, busy);
    ck_assert_uint_eq(plan.release, ~busy);
}
END_TEST

START_TEST(what_was_leaving_stays_when_the_other_is_gone) {
    struct shard_set set = {.in[SHARD_ACTIVE] = UINT64_MAX};
    plan_with_pinned(&set, 2, UINT64_MAX);
    struct shard_plan plan = plan_with_pinned(&set, 1, UINT64_MAX);
    ck_assert_uint_eq(plan.release | plan.take | set.in[SHARD_LEAVING], 0);
}
END_TEST

START_TEST(ids_map_to_shards_as_in_sql) {
    ck_assert_int_eq(shard_of(64), 0);
    ck_assert_int_eq(shard_of(2147483647), 63);
}
END_TEST

void add_shard_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "shard", 10);
    tcase_add_test(tcase, a_fleet_that_changes_covers_all_shards_evenly);
    tcase_add_test(tcase, a_busy_shard_leaves_when_it_is_done);
    tcase_add_test(tcase, idle_shards_leave_first);
    tcase_add_test(tcase, what_was_leaving_stays_when_the_other_is_gone);
    tcase_add_test(tcase, ids_map_to_shards_as_in_sql);
}
