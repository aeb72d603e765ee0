// token_rule: decides when a webhook's access token is dropped, and how soon the next one is asked for. Pure.
//
// Token servers count or bill their tokens, and a 401 or 403 does not say whether the token is at fault: a wrong
// signature gets the same answer. So a refused token is dropped only for one of these reasons:
//
//   it has worked      It may be revoked, so it is dropped at once. If the next token is refused too, that was a false
//                      alarm: the receiver refuses some events. After three, each doubles the refusals in a row that
//                      an alarm needs.
//   the pause is over  The pause doubles from 5 s to 6 h, which makes 120 tokens a month.
//   somebody has asked for the delivery, perhaps after a repair. Such deliveries have a doubling pause of their own.
//
// A 401 and a 403 are counted apart, because a token that lacks a permission can also be revoked. After 30 refused
// tokens in a row, an expired token waits for the pause too.
//
// A failed token request is followed by a pause that doubles from 1 s to 1 min, or to 6 h if the server has reported a
// success with no token that we can use. A requested delivery need not wait for it, but Retry-After holds for all.
#pragma once
#include <stdint.h>

struct token_pause {
    uint64_t until_ms;
    unsigned doublings;
};

// What is known of the refusals with one status.
struct token_refusals {
    struct token_pause pause;
    unsigned in_a_row, false_alarms;
};

// Starts as {0}. All members are private.
struct token_rule {
    uint64_t serial; // of the token; they count from 1
    uint64_t asked_ms, renewal_ms, expiry_ms;
    bool is_fetching, is_dropped, has_worked, was_refused;

    struct token_refusals refusals[2]; // 401 and 403
    int last_refusal;                  // its status
    int alarm;                         // the status of an alarm that is not decided yet, or 0
    unsigned refused_tokens;           // in a row
    struct token_pause requested;

    struct token_pause failures; // of token requests in a row
    bool failure_has_cost;
    uint64_t retry_after_until_ms;
};

// A request to the receiver.
struct token_use {
    bool is_requested; // a test, a manual retry, a requeue or a replay
    int sends;         // so far
    uint64_t serial;   // of the token of the last send
};

constexpr int TOKEN_SENDS_MOST = 2;

struct token_step {
    bool fetches; // begin a token request, and call token_rule_granted, _failed or _abandoned at its end
    enum {
        TOKEN_SEND,     // with the present token
        TOKEN_WAIT,     // for the token request
        TOKEN_FAILING,  // there is no token, and the pause after a failed token request lasts
        TOKEN_REFUSING, // there is no token, and the receiver has refused so many that the next one must wait
    } action;
    uint64_t pause_ms; // with the last two: until a token may be asked for
};

struct token_step token_rule_next(struct token_rule *rule, const struct token_use *use, uint64_t now_ms);
void token_rule_sent(const struct token_rule *rule, struct token_use *use); // with the present token
// Takes the receiver's status, or 0 if there was no answer. True: the request is repeated, so call token_rule_next.
bool token_rule_answered(struct token_rule *rule, const struct token_use *use, int status, uint64_t now_ms);

void token_rule_granted(struct token_rule *rule, uint64_t lifetime_ms, uint64_t now_ms);
// has_cost: as in struct oauth_failure. Returns the pause.
uint64_t token_rule_failed(struct token_rule *rule, bool has_cost, uint64_t retry_after_ms, uint64_t now_ms);
void token_rule_abandoned(struct token_rule *rule); // by a fault of our own, such as the proxy's
