// The rule for OAuth2 tokens, against a model of a partner, in simulated time.
#include "common/webhook/token_rule.h"
#include "tests/dispatcher/unit/webhook/tests.h"
#include "tests/support/fixture.h"

constexpr uint64_t SECOND = 1000;
constexpr uint64_t MINUTE = 60 * SECOND;
constexpr uint64_t HOUR = 60 * MINUTE;
constexpr uint64_t DAY = 24 * HOUR;
constexpr uint64_t MONTH = 30 * DAY;

constexpr int NO_TOKEN = 0;

static struct world {
    struct token_rule rule;
    uint64_t now_ms;
    // The token server. It answers at once.
    uint64_t lifetime_ms, retry_after_ms;
    bool fails, failure_has_cost;
    int asked;
    // The receiver answers `refusal` to the tokens up to this serial.
    uint64_t revoked;
    int refusal;
    struct token_step step; // the last
} world;

static void begin(void) {
    world = (struct world){.now_ms = 1, .lifetime_ms = DAY, .refusal = 401};
}

static void revoke_token(int status) {
    world.revoked = world.rule.serial;
    world.refusal = status;
}

static void fetch(void) {
    world.asked++;
    if (world.fails) {
        token_rule_failed(&world.rule, world.failure_has_cost, world.retry_after_ms, world.now_ms);
    } else {
        token_rule_granted(&world.rule, world.lifetime_ms, world.now_ms);
    }
}

// Makes one attempt, to which the receiver answers `status` if the token is good. Returns the attempt's status.
static int attempt(int status, bool is_requested) {
    struct token_use use = {.is_requested = is_requested};
    int answer;
    do {
        world.step = token_rule_next(&world.rule, &use, world.now_ms);
        if (world.step.fetches) {
            fetch();
        }
        if (world.step.action != TOKEN_SEND && (world.step.action != TOKEN_WAIT || world.fails)) {
            return NO_TOKEN;
        }
        token_rule_sent(&world.rule, &use);
        answer = use.serial <= world.revoked ? world.refusal : status;
    } while (token_rule_answered(&world.rule, &use, answer, world.now_ms));
    return answer;
}

// Makes attempts for a time, and returns the token requests. `statuses` are answered in turn.
static int play(uint64_t duration_ms, uint64_t every_ms, const int statuses[static 2], bool is_requested) {
    int before = world.asked;
    for (uint64_t i = 0; i < duration_ms / every_ms; i++) {
        attempt(statuses[i % 2], is_requested);
        world.now_ms += every_ms;
    }
    return world.asked - before;
}

static const int accepting[] = {200, 200}, refusing[] = {401, 401}, forbidding[] = {403, 403};

START_TEST(a_token_is_renewed_early_and_used_meanwhile) {
    begin();
    world.lifetime_ms = 100 * SECOND;
    ck_assert_int_eq(play(75 * SECOND, SECOND, accepting, false), 1);
    struct token_use use = {0};
    struct token_step first = token_rule_next(&world.rule, &use, world.now_ms);
    struct token_step second = token_rule_next(&world.rule, &use, world.now_ms + 19 * SECOND);
    struct token_step late = token_rule_next(&world.rule, &use, world.now_ms + 20 * SECOND);
    ck_assert(first.action == TOKEN_SEND && first.fetches);
    ck_assert(second.action == TOKEN_SEND && !second.fetches);
    ck_assert(late.action == TOKEN_WAIT && !late.fetches);
    token_rule_abandoned(&world.rule);
    ck_assert(token_rule_next(&world.rule, &use, world.now_ms).fetches);
}
END_TEST

START_TEST(a_revoked_token_is_replaced_at_once_every_time) {
    begin();
    for (int i = 0; i < 1000; i++) {
        ck_assert_int_eq(attempt(200, false), 200);
        revoke_token(i % 2 ? 401 : 403);
        int status = i % 7 ? 200 : 503;
        ck_assert_int_eq(attempt(status, false), status);
    }
    ck_assert_int_eq(world.asked, 1001);
}
END_TEST

START_TEST(a_late_refusal_leaves_the_next_token_alone) {
    begin();
    attempt(200, false);
    struct token_use late = {0};
    token_rule_sent(&world.rule, &late);
    revoke_token(401);
    attempt(200, false);
    ck_assert(token_rule_answered(&world.rule, &late, 401, world.now_ms));
    struct token_step step = token_rule_next(&world.rule, &late, world.now_ms);
    ck_assert(step.action == TOKEN_SEND && !step.fetches);
}
END_TEST

static const struct {
    int statuses[2];
    uint64_t lifetime_ms;
    int most;
} months[] = {
    {{401, 401}, DAY, 135}, {{403, 403}, DAY, 135}, {{401, 401}, HOUR, 165}, {{403, 403}, 5 * MINUTE, 165},
    {{401, 403}, DAY, 270}, {{401, 503}, DAY, 135}, {{401, 429}, DAY, 135},  {{200, 403}, DAY, 135},
};

START_TEST(a_month_of_refusals_costs_few_tokens) {
    begin();
    world.lifetime_ms = months[_i].lifetime_ms;
    int tokens = play(MONTH, 10 * SECOND, months[_i].statuses, false);
    ck_assert_int_le(tokens, months[_i].most);
    ck_assert_int_ge(tokens, 120); // it never gives up
}
END_TEST

START_TEST(a_repaired_receiver_gets_a_new_token_at_once) {
    begin();
    ck_assert_int_eq(play(42 * SECOND, SECOND, refusing, false), 5);
    play(DAY, MINUTE, refusing, false);
    ck_assert_int_eq(attempt(200, false), 200);
    revoke_token(401);
    ck_assert_int_eq(attempt(200, false), 200);
}
END_TEST

START_TEST(forbidden_events_do_not_hide_a_revocation) {
    begin();
    play(DAY, MINUTE, (const int[]){403, 200}, false);
    revoke_token(401);
    ck_assert_int_eq(attempt(200, false), 200);
    revoke_token(403); // three false alarms, so the second refusal in a row is the next one
    ck_assert_int_eq(attempt(200, false), 403);
    ck_assert_int_eq(attempt(200, false), 200);
    play(2 * DAY, MINUTE, accepting, false);
    revoke_token(403);
    ck_assert_int_eq(attempt(200, false), 200);
}
END_TEST

START_TEST(a_requested_delivery_gets_a_new_token_and_a_replay_gets_few) {
    begin();
    play(DAY, MINUTE, forbidding, false);
    ck_assert_int_le(play(5 * MINUTE, 10, forbidding, true), 7);
    play(15 * MINUTE, MINUTE, forbidding, false);
    ck_assert_int_eq(attempt(403, true), 403);
    world.now_ms += 5 * SECOND;
    revoke_token(403); // only new tokens have the permission
    ck_assert_int_eq(attempt(200, false), 403);
    ck_assert_int_eq(attempt(200, true), 200);
}
END_TEST

START_TEST(after_long_refusal_an_expired_token_waits_unless_somebody_asks) {
    begin();
    world.lifetime_ms = MINUTE;
    while (attempt(401, false) != NO_TOKEN && world.now_ms < DAY) {
        world.now_ms += SECOND;
    }
    ck_assert_int_eq(world.step.action, TOKEN_REFUSING);
    ck_assert_uint_lt(world.step.pause_ms, world.now_ms); // shorter than the refusals have lasted
    ck_assert_int_eq(attempt(200, true), 200);
    world.now_ms += MINUTE;
    ck_assert_int_eq(attempt(200, false), 200);
}
END_TEST

START_TEST(retry_after_holds_for_every_request) {
    begin();
    world.fails = true;
    world.retry_after_ms = HOUR;
    ck_assert_int_eq(play(HOUR - SECOND, SECOND, accepting, _i == 1), 1);
    world.fails = false;
    ck_assert_int_eq(attempt(200, _i == 1), NO_TOKEN);
    ck_assert_uint_eq(world.step.pause_ms, SECOND);
    world.now_ms += SECOND;
    ck_assert_int_eq(attempt(200, false), 200);
}
END_TEST

START_TEST(a_failing_token_server_is_asked_less_often) {
    begin();
    world.fails = true;
    ck_assert_int_eq(play(HOUR, 100, accepting, false), 65);
    world.failure_has_cost = true;
    ck_assert_int_le(play(MONTH, 30 * SECOND, accepting, false), 121);
    ck_assert_int_le(play(HOUR, SECOND, accepting, true), 11);
    world.now_ms += HOUR;
    world.fails = false;
    ck_assert_int_eq(attempt(200, true), 200);
}
END_TEST

START_TEST(one_forbidden_event_does_not_stop_the_others_while_the_token_server_fails) {
    begin();
    attempt(200, false);
    world.fails = true;
    ck_assert_int_eq(attempt(403, false), NO_TOKEN);
    ck_assert_int_eq(attempt(200, false), 200);
    revoke_token(401);
    ck_assert_int_eq(attempt(200, false), NO_TOKEN); // so the job is retried
}
END_TEST

void token_rule_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "token_rule", 60);
    tcase_add_test(tcase, a_token_is_renewed_early_and_used_meanwhile);
    tcase_add_test(tcase, a_revoked_token_is_replaced_at_once_every_time);
    tcase_add_test(tcase, a_late_refusal_leaves_the_next_token_alone);
    tcase_add_loop_test(tcase, a_month_of_refusals_costs_few_tokens, 0, (int)(sizeof months / sizeof *months));
    tcase_add_test(tcase, a_repaired_receiver_gets_a_new_token_at_once);
    tcase_add_test(tcase, forbidden_events_do_not_hide_a_revocation);
    tcase_add_test(tcase, a_requested_delivery_gets_a_new_token_and_a_replay_gets_few);
    tcase_add_test(tcase, after_long_refusal_an_expired_token_waits_unless_somebody_asks);
    tcase_add_loop_test(tcase, retry_after_holds_for_every_request, 0, 2);
    tcase_add_test(tcase, a_failing_token_server_is_asked_less_often);
    tcase_add_test(tcase, one_forbidden_event_does_not_stop_the_others_while_the_token_server_fails);
}
