// The lookup of subscribers by an event's scope (G7), compared with a linear search.
#include "gateway/auth/scope_index.h"
#include "tests/gateway/unit/auth/tests.h"
#include "tests/support/fixture.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int MEMBERS = 60;
constexpr int SCOPES = 12;

static int hits[MEMBERS];

static void hit(void *arg, void *member) {
    hits[(int *)member - (int *)arg]++;
}

static struct scope_rights *rights_of(struct scope_index *index, const char *scopes, bool every, void *member) {
    struct grant grant = {0};
    char copy[200];
    snprintf(copy, sizeof copy, "%s", scopes);
    for (char *scope = strtok(copy, ","); scope; scope = strtok(nullptr, ",")) {
        grant_add_scope(&grant, scope, every);
    }
    struct scope_rights *rights = scope_rights_new(index, &grant, member);
    grant_free(&grant);
    return rights;
}

static void check_seen(bool unscoped, const char *scopes, bool every, const char *scope, bool expected) {
    int member[1];
    struct scope_index *index = scope_index_new(unscoped);
    struct scope_rights *rights = rights_of(index, scopes, every, member);
    memset(hits, 0, sizeof hits);
    scope_index_each(index, &(struct event_address){scope, "posts", "p1"}, hit, member);
    ck_assert_msg(hits[0] == (expected ? 1 : 0), "%s sees %s", scopes, scope ? scope : "none");
    ck_assert_msg(scope_rights_see_whole(rights, scope) == expected, "%s sees %s", scopes, scope ? scope : "none");
    scope_rights_free(rights);
    ck_assert_uint_eq(scope_index_count(index), 0);
    scope_index_free(index);
}

START_TEST(it_fails_closed) {
    check_seen(false, "", false, "a", false);
    check_seen(false, "", false, nullptr, false);
    check_seen(false, "", false, "*", false); // no scopes, no events
    check_seen(true, "", false, nullptr, false);
    check_seen(false, "a", false, "a", true);
    check_seen(false, "a", false, "A", false);
    check_seen(false, "a", false, "ab", false);
    check_seen(false, "a", false, nullptr, false);
    check_seen(true, "a", false, nullptr, true);
    check_seen(false, "a,b", false, "*", true);
    check_seen(false, "*", false, "a", false);
    check_seen(false, "*", true, "a", true);
    check_seen(false, "*", true, "*", true);
    check_seen(false, "*", true, nullptr, false);
    check_seen(true, "*,a", true, nullptr, true);
}
END_TEST

START_TEST(a_grant_with_too_much_is_a_grant_of_nothing) {
    struct grant grant = {0};
    char scope[16];
    for (int i = 0; i <= GRANT_SCOPES_MAX; i++) {
        snprintf(scope, sizeof scope, "s%d", i);
        grant_add_scope(&grant, scope, false);
    }
    ck_assert(grant.overflow);
    struct scope_index *index = scope_index_new(true);
    struct scope_rights *rights = scope_rights_new(index, &grant, nullptr);
    ck_assert(!scope_rights_see_whole(rights, "s1"));
    ck_assert(!scope_rights_see_whole(rights, nullptr));
    scope_rights_free(rights);
    scope_index_free(index);
    grant_free(&grant);
}
END_TEST

// Members come, go and are asked for at random; everybody who may see is found, once, and nobody else.
START_TEST(everybody_who_may_see_is_found_once) {
    unsigned seed = (unsigned)(_i * 7919 + 1);
    int members[MEMBERS];
    struct scope_rights *rights[MEMBERS] = {0};
    bool holds[MEMBERS][SCOPES];
    bool every[MEMBERS];
    bool unscoped = _i % 2 == 1;
    struct scope_index *index = scope_index_new(unscoped);
    for (int step = 0; step < 4000; step++) {
        int m = rand_r(&seed) % MEMBERS;
        if (rights[m]) {
            scope_rights_free(rights[m]);
            rights[m] = nullptr;
        } else {
            char text[200] = "";
            every[m] = rand_r(&seed) % 8 == 0;
            for (int s = 0; s < SCOPES; s++) {
                holds[m][s] = rand_r(&seed) % 5 == 0;
                if (holds[m][s]) {
                    snprintf(text + strlen(text), sizeof text - strlen(text), "scope-%d,", s);
                }
            }
            rights[m] = rights_of(index, every[m] ? "*" : text, true, &members[m]);
        }
        int s = rand_r(&seed) % (SCOPES + 2) - 2;
        char name[16];
        snprintf(name, sizeof name, s == -1 ? "*" : "scope-%d", s);
        memset(hits, 0, sizeof hits);
        scope_index_each(index, &(struct event_address){s == -2 ? nullptr : name, "posts", "p1"}, hit, members);
        for (m = 0; m < MEMBERS; m++) {
            bool anything = false;
            for (int t = 0; rights[m] && t < SCOPES; t++) {
                anything |= holds[m][t];
            }
            anything |= rights[m] && every[m];
            bool expected = rights[m] && (s == -2   ? unscoped && anything
                                          : s == -1 ? anything
                                                    : every[m] || holds[m][s]);
            ck_assert_msg(hits[m] == (expected ? 1 : 0), "seed %d step %d member %d scope %d: %d", _i, step, m, s,
                          hits[m]);
        }
    }
    for (int m = 0; m < MEMBERS; m++) {
        scope_rights_free(rights[m]);
    }
    ck_assert_uint_eq(scope_index_count(index), 0);
    scope_index_free(index);
}
END_TEST

static bool holds_table(const struct event_filter *filter, const char *table) {
    return event_filter_holds(filter, &(struct event_address){.table = table, .key = "p1"});
}

START_TEST(tables_are_narrowed) {
    struct event_filter *asked = nullptr;
    struct event_filter *allowed = nullptr;
    event_filter_add_table(&allowed, "posts");
    event_filter_add_table(&allowed, "tags");
    event_filter_narrow(&asked, nullptr);
    ck_assert_ptr_null(asked);
    event_filter_narrow(&asked, allowed);
    ck_assert(holds_table(asked, "posts") && holds_table(asked, "tags"));
    ck_assert(!holds_table(asked, "users"));
    event_filter_free(asked);
    asked = nullptr;
    event_filter_add_table(&asked, "users");
    event_filter_narrow(&asked, allowed);
    ck_assert_ptr_nonnull(asked); // NULL would be every table
    ck_assert(!holds_table(asked, "users") && !holds_table(asked, "posts"));
    ck_assert_uint_eq(asked->count, 0);
    event_filter_free(asked);
    event_filter_free(allowed);
}
END_TEST

void scope_index_tests(Suite *suite) {
    TCase *index = suite_case(suite, "scope_index", 20);
    tcase_add_test(index, it_fails_closed);
    tcase_add_test(index, a_grant_with_too_much_is_a_grant_of_nothing);
    add_long_loop_test(index, everybody_who_may_see_is_found_once, 0, 4);
    tcase_add_test(index, tables_are_narrowed);
}
