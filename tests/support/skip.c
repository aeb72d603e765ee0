// Check has no skipped state. A skipped test passes for Check and prints a line, which dev/test_summary.py counts.
#include "tests/support/fixture.h"
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

void fixture_skip(const char *why) {
    dprintf(STDOUT_FILENO, "SKIP test %s: %s\n", tcase_name(), why);
    fixture_close();
    _exit(0); // without the leak check: the test could not free what it had
}

void fixture_skip_part(const char *why) {
    dprintf(STDOUT_FILENO, "SKIP part %s: %s\n", tcase_name(), why);
}

void fixture_need_server(const PGconn *conn, int major) {
    if (PQserverVersion(conn) < major * 10000) {
        char why[40];
        snprintf(why, sizeof why, "needs PostgreSQL %d", major);
        fixture_skip(why);
    }
}

bool fixture_has_icu(PGconn *conn) {
    return sql_int(conn, "select count(*) from pg_catalog.pg_collation where collname = 'und-x-icu'") > 0;
}

void fixture_own_network(void) {
    if (unshare(CLONE_NEWNET) != 0 && unshare(CLONE_NEWUSER | CLONE_NEWNET) != 0) {
        fixture_skip("needs a network namespace");
    }
    struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(ioctl(fd, SIOCSIFFLAGS, &loopback), 0);
    close(fd);
}
