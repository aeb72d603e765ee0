#include "dispatcher/index/index_outcome.h"
#include "common/base/plain_text.h"
#include "dispatcher/sink/outcome.h"
#include <json-c/json.h>
#include <stdio.h>
#include <string.h>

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
    return untimed(VERDICT_DELIVERED, CLASS_DELIVERED, nullptr);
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

// The explanation is error.reason in OpenSearch and Elasticsearch, and message in Meilisearch.
static void describe(const struct http_outcome *http, struct index_answer_texts *texts) {
    struct json_object *root = json_tokener_parse(http->answer ? http->answer : ""), *error = nullptr,
                       *reason = nullptr;
    json_object_object_get_ex(root, "error", &error);
    if (!json_object_object_get_ex(error, "reason", &reason)) {
        json_object_object_get_ex(root, "message", &reason);
    }
    // The answer to a wrong credential may quote it.
    bool explained = http->status != 401 && json_object_is_type(reason, json_type_string);
    const char *detail = http->location ? http->location : explained ? json_object_get_string(reason) : nullptr;
    snprintf(texts->error, sizeof texts->error, "the target answered %d%s%s%.300s", http->status,
             http->status == 401 || http->status == 403 ? ": it refuses our authorization" : "",
             http->location ? ", a redirect to "
             : detail       ? ": "
                            : "",
             detail ? detail : "");
    plain_text_make(texts->error, strlen(texts->error));
    json_object_put(root);
}

struct attempt_outcome index_outcome_of_answer(const struct http_outcome *http, const struct database_clock *clock,
                                               struct index_answer_texts *texts) {
    struct attempt_outcome outcome = outcome_of_answer(http, database_clock_now_s(clock));
    snprintf(texts->peer, sizeof texts->peer, "%s", http->peer);
    outcome.peer = texts->peer[0] ? texts->peer : nullptr;
    outcome.response_head = outcome.error = nullptr;
    outcome.disable_subscription = outcome.pause_endpoint = false; // only webhook receivers can ask for these
    if (outcome.verdict != VERDICT_DELIVERED) {
        // The whole target has failed. The jobs wait until it is repaired.
        outcome.verdict = VERDICT_RETRY;
        outcome.response_head = http->response_head;
        describe(http, texts);
        outcome.error = http->failure == HTTP_OK ? texts->error : http->error;
    }
    return outcome;
}
