// Row values, with a real relay. It builds on the workers' world: `admin` owns the tables, `one` the subscriptions.
#pragma once
#include "tests/schema/workers/world.h"

// A database with the table orders (id, tenant, status, total, note), which the application may read. It is published
// with the scope tenant and these further options. Here and below, JSON is written with ` for ".
void orders(const char *options);
const char *json(const char *text);                                             // an SQL literal; owned by the fixture
void worker(const char *name, const char *scope, const char *options);          // of orders.*, owned by `one`
void webhook(const char *name, struct receiver *receiver, const char *options); // the same, in the scope a
// Fans out, then fetches and completes the jobs of a worker. Returns their data, one a line, without table, version and
// quotes.
const char *jobs(const char *name);
void deliver(void); // fans out, and runs a dispatcher until nothing is due
// The member at a path such as {data,new} of a request's body, without quotes.
const char *body_at(struct receiver *receiver, int index, const char *path);

#define JOBS(name, expected) ck_assert_str_eq(jobs(name), expected)

void value_batch_tests(Suite *suite);
void value_bound_tests(Suite *suite);
void value_capture_tests(Suite *suite);
void value_column_tests(Suite *suite);
void value_flaw_tests(Suite *suite);
void value_subscription_tests(Suite *suite);
void value_version_tests(Suite *suite);
