#include "dispatcher/index/index_outcome.h"
#include "dispatcher/sink/outcome.h"
#include <stdio.h>

static struct attempt_outcome untimed(enum verdict verdict, enum attempt_class class, const char *error) {
    return (struct attempt_outcome){.verdict = verdict,
                                    .class = class,
                                    .error = error,
                                    .dns_ms = -1,
                                    .connect_ms = -1,
                                    .tls_ms = -1,
                                    .first_byte_ms = -1,
                                    .total_ms = -1};
}

struct attempt_outcome index_outcome_delivered(void) {
    return untimed(VERDICT_DELIVERED, CLASS_DELIVERED, NULL);
}

struct attempt_outcome index_outcome_rejected(const char *error) {
    return untimed(VERDICT_REJECTED, CLASS_REJECTED, error);
}

struct attempt_outcome index_outcome_retry(enum attempt_class class, const char *error) {
    return untimed(VERDICT_RETRY, class, error);
}

struct attempt_outcome index_outcome_of_error(const struct error *error) {
    return index_outcome_retry(error->code == ERROR_CANCELLED ? CLASS_LOST
                               : error->code == ERROR_SQL     ? CLASS_REJECTED
                                                              : CLASS_CONNECT,
                               error->text);
}

struct attempt_outcome index_outcome_of_answer(const struct http_outcome *http, const struct database_clock *clock,
                                               struct index_answer_texts *texts) {
    struct attempt_outcome outcome = outcome_of_answer(http, database_clock_now_s(clock));
    snprintf(texts->peer, sizeof texts->peer, "%s", http->peer);
    outcome.peer = texts->peer[0] ? texts->peer : NULL;
    outcome.response_head = outcome.error = NULL;
    outcome.disable_subscription = outcome.pause_endpoint = false; // only webhook receivers can ask for these
    if (outcome.verdict != VERDICT_DELIVERED) {
        // The whole target has failed. The jobs wait until it is repaired.
        outcome.verdict = VERDICT_RETRY;
        outcome.response_head = http->response_head;
        snprintf(texts->error, sizeof texts->error, "the target answered %d%s", http->status,
                 http->status == 401 || http->status == 403 ? ": it refuses our authorization" : "");
        outcome.error = http->failure == HTTP_OK ? texts->error : http->error;
    }
    return outcome;
}
