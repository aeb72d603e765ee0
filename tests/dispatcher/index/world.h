// Shared by the tests of the index lane, which run the real programs on real PostgreSQL. The search engines are those
// of tests/support/search_fake.h. Each target must end up equal to the tables, whatever happens on the way.
#pragma once
#include "tests/support/fixture.h"
#include "tests/support/search_fake.h"

constexpr int WAIT_MS = HANG_MS;

// Nothing is left to do for an index subscription; what was given up, or is held, is not waited for.
#define QUIET                                                                                                          \
    "select not exists (select from rowbell.events where fanned_out_at is null) and not exists (select from "          \
    "rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id and s.kind = 'index') and not exists "    \
    "(select from rowbell.jobs_waiting where state = 'waiting')"
#define POISONED "select count(*) from rowbell.jobs_waiting where state = 'poisoned'"

struct target {
    const char *name;
    bool fake;
    enum search_fake_kind kind;
    const char *authorization;
};
enum : int { POSTGRES, OPENSEARCH, ELASTICSEARCH, MEILISEARCH, TARGETS };
extern const struct target targets[TARGETS];
const struct target *target_of_this_login(int target); // skips the test if this login need not run it

PGconn *fresh(void); // a database with a published table posts; seqs are above 2^32
struct daemon *start(const char *program, const char *const *arguments);
struct daemon *start_dispatcher(void);
void start_relay(void);
void kill_hard(struct daemon *daemon);

// A subscription of every change of posts, named after its target. scope is SQL. more_options begins with a comma.
struct search_fake *add_index(PGconn *conn, int target, const char *scope, const char *more_options);
int documents(PGconn *conn, int target, struct search_fake *fake);
void wait_documents(PGconn *conn, int target, struct search_fake *fake, int count);
// The documents are exactly the living rows of the scope ("null": all), with their present columns.
void compare(PGconn *conn, int target, struct search_fake *fake, const char *scope);
int64_t attempts_of_index(PGconn *conn);
void wait_error(PGconn *conn, const char *pattern); // until a job waits after an attempt whose error is LIKE pattern

// A test case whose tests do not depend on the login, so that the restricted logins skip it.
TCase *superuser_case(TCase *tcase);

void targets_tests(Suite *suite);
void engines_tests(Suite *suite);
void faults_tests(Suite *suite);
void mappings_tests(Suite *suite);
void versions_tests(Suite *suite);
void statements_tests(Suite *suite);
void turns_tests(Suite *suite);
void locks_tests(Suite *suite);
void postgres_tests(Suite *suite);
void random_tests(Suite *suite);
