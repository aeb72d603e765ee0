// shop: orders with lines and customers, two object types, and a relay and a dispatcher with their own logins.
//
// Order N belongs to shop N of the tenant a, for N up to 30, and has the total 5 and the line N. Shop 99 is of b.
#pragma once
#include "tests/support/fixture.h"
#include <string.h>

enum shop_tenants { BY_COLUMN, BY_PARENT };

// Declares the types `paid`, with a condition, and `changed`, without one. It starts no process.
PGconn *shop_open(enum shop_tenants tenants);
void shop_start(void);
// Commits each text as a transaction while the builders are paused, and then waits until all work is done.
void shop_commit(const char *const *transactions);
void shop_settle(void);

// Each of these returns what is new since its last call, joined by "; ".
const char *shop_events(void); // such as "paid a 7 update 69 [rope]", with "omitted" for missing joins
const char *shop_stream(void); // of orders with a scope, such as "a 7 update"
// The errors of all poisoned jobs.
const char *shop_poison(void);
// The last events with their fan-out and attempts, for the message of a failure.
const char *shop_trace(void);
// Runs the chore that removes builders, until none is left.
void shop_await_no_builder(void);

#define PAY(id) "update orders set status = 'paid' where id = " #id ";"
#define assert_has(text, part)                                                                                         \
    do {                                                                                                               \
        const char *whole = (text);                                                                                    \
        ck_assert_msg(strstr(whole, part), "no \"%s\" in \"%s\"", part, whole);                                        \
    } while (0)
