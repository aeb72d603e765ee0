// outcome: decides what a receiver's answer means for the job, with one table for statuses and one for failures. Pure.
#pragma once
#include "common/http/http_client.h"
#include "common/webhook/status_policy.h"
#include "dispatcher/lane/sink.h"
#include <stdint.h>

// The outcome's strings are views of `http`. `error` is NULL if there was an answer. now_s is the database's Unix time,
// used for a Retry-After date if the answer has no Date header.
struct attempt_outcome outcome_of_answer(const struct http_outcome *http, int64_t now_s);
// The same, with a webhook's own policy, which may be NULL. Other statuses keep their default meaning.
struct attempt_outcome outcome_by_policy(const struct http_outcome *http, const struct status_policy *policy,
                                         int64_t now_s);
