// Worker subscriptions, with a real relay and logins that have only an application's rights.
#pragma once
#include "tests/support/fixture.h"

extern PGconn *admin;       // the database's owner
extern PGconn *one, *two;   // two sessions of the login that owns the subscription
extern const char *app_url; // of that login

// A database with the type `mail`, and the worker subscription `w` to it in scope `t`.
void set_up(const char *options);
PGconn *open_session(const char *url); // a wait for a lock fails after half a minute
// Records and fans out events with the data {"n": 1} to {"n": count}. subject is an SQL expression of n.
void add_events(int count, const char *subject);
void fan_out(void);
void expire_leases(void);

// These texts are owned by the fixture.
[[gnu::format(printf, 1, 2)]]
const char *text(const char *format, ...);
// Fetches from `w` for an hour. Returns the events' numbers, such as "1 2", and sets `tokens` to a uuid[] expression.
const char *fetch(PGconn *conn, int qty);
extern const char *tokens;

#define EXPECT(conn, expected, ...) ck_assert_str_eq(sql_text(conn, text(__VA_ARGS__)), expected)
#define EXPECT_ERROR(conn, sqlstate, ...) ck_assert_str_eq(sql_error(conn, text(__VA_ARGS__)), sqlstate)
#define COMPLETE(conn, leases) EXPECT(conn, "{}", "select rowbell.worker_complete(%s)", leases)
#define JOB_STATES "select string_agg(state, ' ' order by event_seq) from rowbell.job_states"
#define ATTEMPTS "select string_agg(class, ' ' order by event_seq, attempt) from rowbell.attempts"
#define NO_JOBS "select not exists (select from rowbell.job_states)"

void job_tests(Suite *suite);
void subscription_tests(Suite *suite);
void isolation_tests(Suite *suite);
void life_cycle_tests(Suite *suite);
void vacuum_tests(Suite *suite);
void kill_tests(Suite *suite);
void runner_tests(Suite *suite);
