#include "common/webhook/token_rule.h"
#include <stddef.h>
#include <sys/param.h>

constexpr int RENEWAL_PERCENT = 75; // of a token's lifetime
constexpr int EXPIRY_PERCENT = 95;  // the rest is for the request's way to the receiver
constexpr int REFUSAL_FIRST_MS = 5000;
constexpr int FAILURE_FIRST_MS = 1000;
constexpr int FAILURE_MOST_MS = 60 * 1000;
constexpr int PAUSE_MOST_MS = 6 * 60 * 60 * 1000;
// A pause that has been over for this long starts again from its first length.
constexpr int REFUSALS_KEPT_MS = 24 * 60 * 60 * 1000;
constexpr int REQUESTS_KEPT_MS = 10 * 60 * 1000;
constexpr int FREE_FALSE_ALARMS = 2;
constexpr int REFUSED_TOKENS_MOST = 30;
constexpr int DOUBLINGS_MOST = 30;

// ---- pauses

static void pause_begin(struct token_pause *pause, uint64_t first_ms, uint64_t most_ms, uint64_t now_ms) {
    pause->until_ms = now_ms + MIN(first_ms << pause->doublings, most_ms);
    pause->doublings = MIN(pause->doublings + 1, DOUBLINGS_MOST);
}

// True if the pause is over. Then the next one begins.
static bool pause_take(struct token_pause *pause, uint64_t now_ms) {
    bool is_over = now_ms >= pause->until_ms;
    if (is_over) {
        pause_begin(pause, REFUSAL_FIRST_MS, PAUSE_MOST_MS, now_ms);
    }
    return is_over;
}

[[nodiscard]] static bool request_take(struct token_rule *rule, const struct token_use *use, uint64_t now_ms) {
    if (now_ms >= rule->requested.until_ms + REQUESTS_KEPT_MS) {
        rule->requested.doublings = 0;
    }
    return use->is_requested && pause_take(&rule->requested, now_ms);
}

static struct token_refusals *refusals_of(struct token_rule *rule, int status) {
    return &rule->refusals[status == 403];
}

// The pause that holds back the successor of an expired token, if the receiver has refused all tokens for long.
static struct token_pause *expiry_pause(struct token_rule *rule) {
    bool is_futile = rule->refused_tokens >= REFUSED_TOKENS_MOST && !rule->is_dropped;
    return is_futile ? &refusals_of(rule, rule->last_refusal)->pause : nullptr;
}

// ---- asking for a token

// Returns the step of a request that needs a new token.
static struct token_step ask(struct token_rule *rule, const struct token_use *use, uint64_t now_ms) {
    const struct token_pause *futile = use->is_requested ? nullptr : expiry_pause(rule);
    uint64_t failing_ms = MAX(rule->failures.until_ms, rule->retry_after_until_ms);
    if (rule->is_fetching) {
        return (struct token_step){.action = TOKEN_WAIT};
    }
    if (futile && futile->until_ms > MAX(now_ms, failing_ms)) {
        return (struct token_step){.action = TOKEN_REFUSING, .pause_ms = futile->until_ms - now_ms};
    }
    if (now_ms < failing_ms) {
        bool may_pass = use->is_requested && now_ms >= rule->retry_after_until_ms;
        if (!may_pass || (rule->failure_has_cost && !request_take(rule, use, now_ms))) {
            return (struct token_step){.action = TOKEN_FAILING, .pause_ms = failing_ms - now_ms};
        }
    }
    rule->is_fetching = true;
    rule->asked_ms = now_ms;
    return (struct token_step){.action = TOKEN_WAIT, .fetches = true};
}

struct token_step token_rule_next(struct token_rule *rule, const struct token_use *use, uint64_t now_ms) {
    // The refusal may have concerned one event. So while the token server is failing, others try the dropped token.
    bool is_fallback = rule->failures.doublings > 0 && use->sends == 0;
    if (now_ms >= rule->expiry_ms || (rule->is_dropped && !is_fallback)) {
        return ask(rule, use, now_ms);
    }
    bool is_due = rule->is_dropped || now_ms >= rule->renewal_ms;
    return (struct token_step){.action = TOKEN_SEND,
                               .fetches = is_due && ask(rule, &(struct token_use){0}, now_ms).fetches};
}

void token_rule_granted(struct token_rule *rule, uint64_t lifetime_ms, uint64_t now_ms) {
    struct token_pause *futile = expiry_pause(rule);
    if (futile) {
        pause_take(futile, now_ms);
    }
    rule->serial++;
    rule->renewal_ms = rule->asked_ms + lifetime_ms * RENEWAL_PERCENT / 100;
    rule->expiry_ms = rule->asked_ms + lifetime_ms * EXPIRY_PERCENT / 100;
    rule->is_fetching = rule->is_dropped = rule->has_worked = rule->was_refused = false;
    rule->failures = (struct token_pause){0};
}

uint64_t token_rule_failed(struct token_rule *rule, bool has_cost, uint64_t retry_after_ms, uint64_t now_ms) {
    rule->is_fetching = false;
    rule->failure_has_cost = has_cost;
    rule->retry_after_until_ms = now_ms + retry_after_ms;
    pause_begin(&rule->failures, FAILURE_FIRST_MS, has_cost ? PAUSE_MOST_MS : FAILURE_MOST_MS, now_ms);
    return MAX(rule->failures.until_ms - now_ms, retry_after_ms);
}

void token_rule_abandoned(struct token_rule *rule) {
    rule->is_fetching = false;
}

// ---- dropping a token

void token_rule_sent(const struct token_rule *rule, struct token_use *use) {
    use->sends++;
    use->serial = rule->serial;
}

// True if there is a reason to drop the present token, which the receiver has refused.
static bool should_drop(struct token_rule *rule, const struct token_use *use, int status, uint64_t now_ms) {
    struct token_refusals *refusals = refusals_of(rule, status);
    if (now_ms >= refusals->pause.until_ms + REFUSALS_KEPT_MS) {
        *refusals = (struct token_refusals){0};
    }
    unsigned doublings = MAX(refusals->false_alarms, FREE_FALSE_ALARMS) - FREE_FALSE_ALARMS;
    refusals->in_a_row++;
    if (rule->has_worked && refusals->in_a_row >= 1U << MIN(doublings, DOUBLINGS_MOST)) {
        rule->alarm = status;
        return true;
    }
    bool is_asked_for = request_take(rule, use, now_ms);
    return pause_take(&refusals->pause, now_ms) || is_asked_for;
}

// The answer to a repeated request decides an alarm.
static void judge_alarm(struct token_rule *rule, int status, uint64_t now_ms) {
    if (status != 0 && status == rule->alarm) {
        struct token_refusals *refusals = refusals_of(rule, status);
        refusals->false_alarms++;
        pause_take(&refusals->pause, now_ms);
    }
    rule->alarm = 0;
}

bool token_rule_answered(struct token_rule *rule, const struct token_use *use, int status, uint64_t now_ms) {
    bool is_refusal = status == 401 || status == 403, is_last = use->sends == TOKEN_SENDS_MOST;
    // Of many requests that are refused together, none may drop the token that replaces theirs.
    if (use->serial != rule->serial) {
        return is_refusal && !is_last;
    }
    if (is_last && !rule->is_dropped) {
        judge_alarm(rule, status, now_ms);
    }
    if (is_refusal) {
        rule->refused_tokens += !rule->was_refused;
        rule->was_refused = true;
        rule->last_refusal = status;
        rule->is_dropped = rule->is_dropped || (!is_last && should_drop(rule, use, status, now_ms));
    } else if (status >= 200 && status < 500 && status != 429) { // other answers may come before the token's check
        rule->has_worked = true;
        rule->refused_tokens = rule->refusals[0].in_a_row = rule->refusals[1].in_a_row = 0;
    }
    return is_refusal && !is_last && rule->is_dropped;
}
