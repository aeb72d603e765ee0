// Shared by the tests of the dispatcher program. They insert jobs with SQL, as a relay would.
// Tests named field_N reproduce failures that other webhook systems had in production.
#pragma once
#include "tests/support/fixture.h"

constexpr int WAIT_MS = HANG_MS;
extern const char *const plain[];        // arguments: both lanes
extern const char *const webhook_only[]; // and one of them
extern const char *const sse_only[];
#define NO_JOBS "select count(*) = 0 from rowbell.jobs"
#define NO_SESSIONS                                                                                                    \
    "select count(*) = 0 from pg_stat_activity where datname = current_database() and application_name like 'rowbell-dispatcher%'"
#define attempts(conn, class_name) sql_int(conn, "select count(*) from rowbell.attempts where class = '" class_name "'")

// A database with a published table posts and a type thing.happened; seqs are above 2^32.
PGconn *fresh(void);
void prepare(PGconn *conn); // adds them to a migrated database
// A webhook for everything, to the receiver; more_options begins with a comma. Returns its id.
int webhook(PGconn *conn, const char *name, struct receiver *receiver, const char *more_options);
// The same for the names prefix1 to prefixN.
void webhooks(PGconn *conn, const char *prefix, int count, const char *url, const char *more_options);
// One event for each of count new rows, and a job of each for the subscription, as a relay leaves them.
void queue(PGconn *conn, int subscription, int count);
// The same for every subscription whose name is LIKE names: count jobs of each.
void queue_matching(PGconn *conn, const char *names, int count);
struct daemon *start(const char *const *arguments); // starts a dispatcher and waits until it runs
void stop(struct daemon *daemon);                   // SIGTERM; the exit status must be 0
int distinct_ids(struct receiver *receiver);
int distinct_deliveries(struct receiver *receiver);    // distinct pairs of endpoint and event
int distinct_of(struct receiver *receiver, int count); // the same, among the first `count` requests
// The number of shards of each process, ascending.
void wait_shards(PGconn *conn, const char *expected, unsigned deadline_ms);

void outcomes_tests(Suite *suite);
void limits_tests(Suite *suite);
void isolation_tests(Suite *suite);
void ordering_tests(Suite *suite);
void crashes_tests(Suite *suite);
void shards_tests(Suite *suite);
void culprits_tests(Suite *suite);
void outages_tests(Suite *suite);
void claim_cost_tests(Suite *suite);
void append_tests(Suite *suite);
void housekeeping_tests(Suite *suite);
void program_tests(Suite *suite);
void sessions_tests(Suite *suite);
void sweeps_tests(Suite *suite);
