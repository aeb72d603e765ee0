#include "dispatcher/sink/outcome.h"
#include "common/http/retry_after.h"
#include <assert.h>
#include <string.h>
#include <strings.h>

// The first row that contains the status applies.
static const struct status_rule {
    int from, to;
    enum verdict verdict;
    enum attempt_class class;
    bool disables;        // the receiver wants no more of them
    bool pauses_endpoint; // its Retry-After speaks for all jobs
    bool declines;        // it may be about one event, or come from a proxy while the receiver is down
} status_rules[] = {
    {200, 299, VERDICT_DELIVERED, CLASS_DELIVERED, false, false, false},
    {300, 399, VERDICT_RETRY, CLASS_REJECTED, false, false, true}, // redirects are never followed
    {408, 408, VERDICT_RETRY, CLASS_HTTP_4XX, false, false, false},
    {410, 410, VERDICT_REJECTED, CLASS_HTTP_4XX, true, false, false},
    {425, 425, VERDICT_RETRY, CLASS_HTTP_4XX, false, false, false},
    {429, 429, VERDICT_RETRY, CLASS_HTTP_4XX, false, true, false},
    {400, 499, VERDICT_RETRY, CLASS_HTTP_4XX, false, false, true},
    {503, 503, VERDICT_RETRY, CLASS_HTTP_5XX, false, true, false},
    {500, 999, VERDICT_RETRY, CLASS_HTTP_5XX, false, false, false}, // 600 and above are undefined
    {0, 199, VERDICT_RETRY, CLASS_CONNECT, false, false, false},    // no final answer
};

static const struct failure_rule {
    enum verdict verdict;
    enum attempt_class class;
} failure_rules[] = {
    [HTTP_DNS] = {VERDICT_RETRY, CLASS_DNS},         [HTTP_EGRESS_DENIED] = {VERDICT_REJECTED, CLASS_EGRESS_DENIED},
    [HTTP_CONNECT] = {VERDICT_RETRY, CLASS_CONNECT}, [HTTP_TLS] = {VERDICT_RETRY, CLASS_TLS},
    [HTTP_TIMEOUT] = {VERDICT_RETRY, CLASS_TIMEOUT}, [HTTP_BAD_ANSWER] = {VERDICT_RETRY, CLASS_CONNECT},
    [HTTP_CANCELLED] = {VERDICT_RETRY, CLASS_LOST},  [HTTP_REFUSED] = {VERDICT_REJECTED, CLASS_REJECTED},
    [HTTP_PROXY] = {VERDICT_RETRY, CLASS_LOST},
};

// Applies a webhook's own policy to the default rule. Retry-After keeps its default meaning.
static struct status_rule rule_of_fate(struct status_rule rule, enum status_fate fate) {
    if (fate == STATUS_USUAL) {
        return rule;
    }
    bool usually_good = rule.verdict == VERDICT_DELIVERED;
    rule.verdict = fate == STATUS_DELIVERED ? VERDICT_DELIVERED
                   : fate == STATUS_RETRY   ? VERDICT_RETRY
                                            : VERDICT_REJECTED;
    rule.disables = fate == STATUS_DISABLE;
    if (fate == STATUS_DELIVERED) {
        rule.class = CLASS_DELIVERED;
    } else if (usually_good) {
        rule.class = CLASS_REJECTED;
    }
    return rule;
}

static void judge_status(struct attempt_outcome *outcome, const struct http_outcome *http,
                         const struct status_policy *policy, int64_t now_s) {
    const struct status_rule *usual = status_rules;
    while (http->status < usual->from || http->status > usual->to) {
        usual++;
    }
    struct status_rule own = rule_of_fate(*usual, status_policy_find(policy, http->status));
    const struct status_rule *rule = &own;
    outcome->verdict = rule->verdict;
    outcome->class = rule->class;
    outcome->disable_subscription = rule->disables;
    if (http->retry_after && rule->verdict == VERDICT_RETRY) {
        outcome->after_ms = retry_after_ms(http->retry_after, http->date, now_s);
    }
    outcome->pause_endpoint = rule->pauses_endpoint && outcome->after_ms > 0;

    // The receiver can control delivery with the header webhook-delivery, with any status.
    const char *control = http->delivery_control ? http->delivery_control : "";
    if (strcasecmp(control, "disable") == 0) {
        outcome->disable_subscription = true;
    }
    if (strcasecmp(control, "abort-message") == 0 && rule->verdict != VERDICT_DELIVERED) {
        outcome->verdict = VERDICT_ABORTED;
        outcome->class = CLASS_ABORTED;
        outcome->after_ms = 0;
        outcome->pause_endpoint = false;
    }
    outcome->is_declined = rule->declines && outcome->verdict == VERDICT_RETRY && !outcome->disable_subscription;
}

// Other failures of a look-up, such as a timeout, may be those of the receiver's name servers.
static bool is_our_failure(const struct http_outcome *http) {
    const char *code = http->code ? http->code : "";
    return http->failure == HTTP_REFUSED || strcmp(code, CODE_DNS_BUSY) == 0 || strcmp(code, CODE_DNS_UNREACHABLE) == 0;
}

struct attempt_outcome outcome_of_answer(const struct http_outcome *http, int64_t now_s) {
    return outcome_by_policy(http, nullptr, now_s);
}

struct attempt_outcome outcome_by_policy(const struct http_outcome *http, const struct status_policy *policy,
                                         int64_t now_s) {
    assert(http->status >= 0 && http->status <= 999);
    struct attempt_outcome outcome = {
        .status = http->status,
        .dns_ms = http->dns_ms,
        .connect_ms = http->connect_ms,
        .tls_ms = http->tls_ms,
        .first_byte_ms = http->first_byte_ms,
        .total_ms = http->total_ms,
        .peer = http->peer[0] ? http->peer : nullptr,
        .response_head = http->response_head && *http->response_head ? http->response_head : nullptr,
    };
    if (http->failure == HTTP_OK) {
        judge_status(&outcome, http, policy, now_s);
    } else {
        assert((size_t)http->failure < sizeof failure_rules / sizeof *failure_rules);
        outcome.verdict = failure_rules[http->failure].verdict;
        outcome.class = failure_rules[http->failure].class;
        outcome.error = http->error;
        outcome.code = http->failure == HTTP_BAD_ANSWER ? CODE_INVALID_ANSWER : http->code;
        outcome.unsent = http->failure == HTTP_PROXY; // the endpoint is not at fault, so no attempt counts
        outcome.after_ms = outcome.unsent ? http->proxy_pause_ms : http->token_pause_ms;
        outcome.token_status = http->token_status;
        outcome.token_error = http->token_error;
        outcome.is_refused = is_our_failure(http);
        if (http->failure == HTTP_DNS) { // programs read the cause from there too
            outcome.response_head = http->error;
        }
    }
    return outcome;
}
