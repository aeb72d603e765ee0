// A test program's main. dev/test chooses single tests and files, which Check cannot select, and long
// programs are run in shares (tests/meson.build): each tcase_add_test passes through here (the linker's --wrap).
#include "tests/support/fixture.h"
#include "tests/support/support.h"
#include <check.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

static const char needs_long[] = "needs --long";

constexpr int HANG_S = 600; // of a whole test

static SRunner *runner;

// Check cannot stop after a failure. But each test is a child of the runner, and so sees the results so far.
static void skip_after_failure(void) {
    if (getenv("ROWBELL_TEST_FAIL_FAST") && srunner_ntests_failed(runner) > 0) {
        dprintf(STDOUT_FILENO, "SKIP test later_test: after a failure\n"); // a fixture does not know the test's name
        _exit(0);
    }
}

TCase *suite_case(Suite *suite, const char *name, double timeout_s) {
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, skip_after_failure, fixture_close);
    tcase_set_timeout(tcase, timeout_s < HANG_S ? HANG_S : timeout_s);
    suite_add_tcase(suite, tcase);
    return tcase;
}

static struct {
    const TCase *tcase;
    const char *why;
} skipped_cases[16];
static size_t skipped_count;

void suite_skip_case(const TCase *tcase, const char *why) {
    if (skipped_count == sizeof skipped_cases / sizeof *skipped_cases) {
        abort(); // no test runs yet, so Check cannot say it
    }
    skipped_cases[skipped_count].tcase = tcase;
    skipped_cases[skipped_count++].why = why;
}

static const char *why_skipped(const TCase *tcase) {
    for (size_t i = 0; i < skipped_count; i++) {
        if (skipped_cases[i].tcase == tcase) {
            return skipped_cases[i].why;
        }
    }
    return nullptr;
}

TCase *suite_long_case(Suite *suite, const char *name, double timeout_s) {
    TCase *tcase = suite_case(suite, name, timeout_s);
    if (!getenv("ROWBELL_TEST_LONG")) {
        suite_skip_case(tcase, needs_long);
    }
    return tcase;
}

static int next_short_variants = INT_MAX;

void suite_limit_next(int short_variants) {
    next_short_variants = short_variants;
}

// Of ROWBELL_TEST_SHARE=2/4 every fourth test is ours, from the second on: neighbours in a file take about the same
// time.
static int share_number(int *ret_shares) {
    const char *share = getenv("ROWBELL_TEST_SHARE");
    int mine = 1;
    *ret_shares = 1;
    if (share && (sscanf(share, "%d/%d", &mine, ret_shares) != 2 || mine < 1 || mine > *ret_shares)) {
        fprintf(stderr, "ROWBELL_TEST_SHARE=%s: it must be like 2/4\n", share);
        exit(EXIT_FAILURE);
    }
    return mine;
}

void __real__tcase_add_test(TCase *tcase, const TTest *test, int signal, int exit_status, int start, int end);
void __wrap__tcase_add_test(TCase *tcase, const TTest *test, int signal, int exit_status, int start, int end);

void __wrap__tcase_add_test(TCase *tcase, const TTest *test, int signal, int exit_status, int start, int end) {
    const char *filter = getenv("ROWBELL_TEST_FILTER");
    const char *omitted_files = getenv("ROWBELL_TEST_OMITTED");
    int short_variants = next_short_variants;
    next_short_variants = INT_MAX;
    if ((filter && !strstr(test->name, filter)) || (omitted_files && strstr(omitted_files, test->file))) {
        return;
    }
    static int seen;
    int shares, mine = share_number(&shares);
    for (int i = start; i < end; i++) {
        const char *why = why_skipped(tcase);
        if (!why && i - start >= short_variants && !getenv("ROWBELL_TEST_LONG")) {
            why = needs_long;
        }
        // The tests that run are shared evenly. The first share names the others.
        if (why && mine == 1) {
            dprintf(STDOUT_FILENO, "SKIP case %s: %s\n", test->name, why);
        } else if (!why && seen++ % shares == mine - 1) {
            __real__tcase_add_test(tcase, test, signal, exit_status, i, i + 1);
        }
    }
}

// The developer's own settings must not reach the programs under test.
static void clean_environment(void) {
    unsetenv("DATABASE_URL");
    unsetenv("REDIS_URL");
    for (char *const *entry = environ; *entry;) {
        const char *equals = strchr(*entry, '=');
        if (strncmp(*entry, "ROWBELL_", 8) == 0 && strncmp(*entry, "ROWBELL_TEST_", 13) != 0 && equals) {
            char *name = strndup(*entry, (size_t)(equals - *entry));
            unsetenv(name);
            free(name);
            entry = environ; // unsetenv moves the rest
        } else {
            entry++;
        }
    }
}

int suite_main(const char *suite_name, void (*add_tests)(Suite *suite)) {
    clean_environment();
    signal(SIGPIPE, SIG_IGN);
    prctl(PR_SET_PDEATHSIG, SIGTERM); // exit when meson does; Check then ends the running test
    Suite *suite = suite_create(suite_name);
    runner = srunner_create(suite);
    add_tests(suite);
    char times[300];
    if (getenv("ROWBELL_TEST_TIMES")) {
        snprintf(times, sizeof times, "%s/%s-%d.xml", getenv("ROWBELL_TEST_TIMES"), suite_name, getpid());
        srunner_set_xml(runner, times);
    }
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    if (failed > 0 && getenv("ROWBELL_TEST_PG") && !getenv("ROWBELL_TEST_KEEP")) {
        support_drop_leftover_databases();
    }
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
