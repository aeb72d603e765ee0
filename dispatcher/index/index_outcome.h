// index_outcome: turns results of the database and of search engines into outcomes of attempts. The texts of an outcome
// are views into the arguments.
#pragma once
#include "common/db/database_clock.h"
#include "common/http/http_client.h"
#include "dispatcher/lane/sink.h"

struct index_answer_texts {
    char peer[64], error[400];
};

struct attempt_outcome index_outcome_delivered(void);
struct attempt_outcome index_outcome_rejected(const char *error);
struct attempt_outcome index_outcome_retry(enum attempt_class class, const char *error);
struct attempt_outcome index_outcome_of_error(const struct error *error); // of the database; always a retry
// Delivered or retry. A delivered outcome refers only to texts, so it may outlive http.
struct attempt_outcome index_outcome_of_answer(const struct http_outcome *http, const struct database_clock *clock,
                                               struct index_answer_texts *texts);
