// search_real: a real engine behind a fake, in dev/test --suite engines. Tests use search_fake.h instead.
//
// The engine answers each request. The model gets the request too, and a different answer is a complaint. All tests
// share one engine, so the names of their indexes get a prefix on the way.
#pragma once
#include "tests/support/search_model.h"

struct search_real;
struct search_real *search_real_new(enum search_fake_kind kind); // NULL if this run has no real engines
// Returns the engine's answer. Frees the model's.
struct search_answer search_real_answer(struct search_real *real, struct search_model *model,
                                        const struct search_request *request, struct search_answer modelled);
int search_real_count(struct search_real *real, const char *index);
json_object *search_real_source(struct search_real *real, const char *index, const char *key); // owned; NULL: none
