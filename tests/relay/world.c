#include "tests/relay/world.h"
#include "tests/support/prepared.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char *const fast[] = {"--poll", "20ms", nullptr};

PGconn *fresh(void) {
    prepared_database("alter sequence rowbell.events_seq_seq restart 4294967296;"
                      "create table posts (id int primary key, title text, tenant text);"
                      "select rowbell.publish('posts', scope => 'tenant');"
                      "select rowbell.declare_type('thing.happened', webhook => true)");
    return fixture_connect();
}

struct daemon *relay(void) {
    struct daemon *daemon = daemon_start("rowbell-relay", fast);
    daemon_wait_log(daemon, "relay_started", 10000);
    return daemon;
}

double relay_metric(struct daemon *daemon, const char *name) {
    char url[100];
    const char *body;
    snprintf(url, sizeof url, "http://127.0.0.1:%d/metrics", daemon_log_port(daemon, "admin"));
    ck_assert_int_eq(http_get(url, &body), 200);
    char line[100];
    snprintf(line, sizeof line, "\n%s ", name);
    const char *found = strstr(body, line);
    ck_assert_ptr_nonnull(found);
    return strtod(found + strlen(line), nullptr);
}
