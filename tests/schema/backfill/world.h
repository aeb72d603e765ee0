// Backfills, in the world of row values. Most tests take the steps themselves, as a login with a dispatcher's rights.
#pragma once
#include "tests/schema/values/world.h"

extern PGconn *walker; // that login

// orders() with the rows 1 to count, none of which has an event. Even rows are in the scope a and paid, odd ones in b
// and open. The walker may read the table.
void existing_orders(const char *options, int count);
void step(void);                                               // one step, whenever it is due
void step_until(const char *condition);                        // a query, which `admin` runs
void step_until_detail(const char *name, const char *pattern); // the status has a detail LIKE this
// Steps and completes a worker's jobs until its backfill has ended. Returns their data as jobs() does.
const char *backfilled(const char *name);

#define BACKFILLED(name, expected) ck_assert_str_eq(backfilled(name), expected)
#define DONE(rows) "{rows: " #rows ", skipped: 0, tables_left: 0}"
#define JOB_COUNT "select count(*) from rowbell.job_states"

void backfill_tests(Suite *suite);
void backfill_mirror_tests(Suite *suite);
void backfill_neighbour_tests(Suite *suite);
