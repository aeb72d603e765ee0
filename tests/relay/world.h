// What the end-to-end tests of the relay share.
#pragma once
#include "tests/support/fixture.h"

#define ALL_FANNED "select count(*) = 0 from rowbell.events where fanned_out_at is null"

extern const char *const fast[]; // the arguments of a relay that polls often

PGconn *fresh(void);        // a new database with the published table posts
struct daemon *relay(void); // starts a fast relay and waits until it is connected
double relay_metric(struct daemon *daemon, const char *name);

void add_backlog_tests(Suite *suite);
