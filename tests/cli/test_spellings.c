// The short and the old spellings of commands do what the regular commands do.
#include "tests/cli/world.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// Splits the line at spaces.
static int run_line(const char *line) {
    char copy[200], *rest = copy;
    const char *words[12] = {0};
    snprintf(copy, sizeof copy, "%s", line);
    for (int i = 0; rest; i++) {
        words[i] = strsep(&rest, " ");
    }
    return run(words);
}

START_TEST(spellings_print_the_same) {
    static const struct {
        const char *old, *regular;
        int status;
    } pairs[] = {
        {"migrate", "schema migrate", 0},
        {"migrate --status --verbose", "schema status", 0},
        {"migrate --uninstall --dry-run", "schema uninstall --dry-run", 0},
        {"migrate --uninstall", "schema uninstall", 2},
        {"publish posts --scope tenant", "table publish posts --scope tenant", 0},
        {"published set posts --context", "table set posts --context", 0},
        {"published list --json", "table list --json", 0},
        {"unpublish missing", "table unpublish missing", 1},
        {"requeue events --all --dry-run", "event requeue --all --dry-run", 0},
        {"requeue jobs --sub b --dry", "job requeue --subscription b --dry-run", 0},
        {"replay b --since 2020-01-01 --dry-run", "subscription replay b --since 2020-01-01 --dry-run", 0},
        {"backfill b --status --json", "backfill status b --json", 0},
        {"backfill b --cancel --table a --table b", "backfill cancel b --table a --table b", 2},
    };
    make_events();
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        run_line(pairs[i].regular); // so that both find the same state
        expect_status(run_line(pairs[i].old), pairs[i].status);
        char *old_out = strdup(out), *old_err = strdup(err);
        expect_status(run_line(pairs[i].regular), pairs[i].status);
        ck_assert_msg(strcmp(out, old_out) == 0 && strcmp(err, old_err) == 0, "%s prints something else", pairs[i].old);
        free(old_out);
        free(old_err);
    }
}
END_TEST

static void expect_backfill(int status, const char *state) {
    expect_status(status, 0);
    expect_text(out, state);
}

START_TEST(spellings_of_backfill_take_any_name) {
    static const char *const names[] = {"mail", "status", "start", "cancel", "help"};
    set_up();
    expect_status(RUN("publish", "posts"), 0);
    expect_status(RUN("backfill", "status"), 1);
    expect_text(err, "backfill status needs SUBSCRIPTION");
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const char *name = names[i];
        expect_status(RUN("subscription", "add", "worker", name, "--type", "posts.*"), 0);
        expect_backfill(RUN("backfill", name, "--no-wait"), "queued");
        expect_backfill(RUN("backfill", "--pause", name), "paused");
        expect_backfill(RUN("backfill", "status", name), "paused");
        expect_backfill(RUN("backfill", "resume", name), "queued");
        expect_backfill(RUN("backfill", name, "--cancel"), "cancelled");
        expect_backfill(RUN("backfill", name, "--status"), "cancelled");
        expect_backfill(RUN("backfill", "start", "--no-wait", name), "queued");
        expect_backfill(RUN("backfill", "pause", name), "paused");
        expect_backfill(RUN("backfill", name, "--resume"), "queued");
        expect_backfill(RUN("backfill", "cancel", name), "cancelled");
    }
}
END_TEST

START_TEST(spellings_have_their_own_errors_and_help) {
    static const struct {
        const char *line, *text;
        int status;
    } cases[] = {
        {"backfill", "backfill needs SUBSCRIPTION", 2},
        {"backfill start --status --pause", "--status and --pause exclude each other", 2},
        {"backfill status w --rate 5", "unknown flag --rate: see rowbell backfill status --help", 2},
        {"backfill start w --cancel", "unknown flag --cancel", 2},
        {"migrate --status --uninstall --yes", "--uninstall cannot be used with", 2},
        {"schema migrate --uninstall", "unknown flag --uninstall", 2},
        {"schema migrate --sql --dry-run", "exclude each other", 2},
        {"migrat", "did you mean migrate?", 2},
        {"backfill --help", "\n    start SUBSCRIPTION", 0},
        {"backfill status --help", "Usage: rowbell backfill status SUBSCRIPTION", 0},
        {"requeue", "The same as rowbell job requeue", 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        expect_status(run_line(cases[i].line), cases[i].status);
        expect_text(cases[i].status == 0 ? out : err, cases[i].text);
    }
}
END_TEST

START_TEST(help_fits_a_screen_and_names_real_commands) {
    expect_status(RUN("--help"), 0);
    expect_text(out, "job requeue");
    expect_text(out, "rowbell help all");
    char *help = strdup(out), *rest = help;
    int count = 0;
    for (char *line; (line = strsep(&rest, "\n")); count++) {
        ck_assert_msg(strlen(line) <= 80, "too long: %s", line);
        if (strncmp(line, "  ", 2) == 0) {
            const char *end = strstr(line + 2, "  ");
            char asked[100];
            snprintf(asked, sizeof asked, "help %.*s", end ? (int)(end - line - 2) : 80, line + 2);
            expect_status(run_line(asked), 0);
        }
    }
    ck_assert_int_le(count, 30);
    free(help);
}
END_TEST

START_TEST(help_has_every_exit_status) {
    expect_status(RUN("help", "all"), 0);
#define ERROR_CODE(code, status) expect_text(out, "\n  " #status " ");
#include "common/base/errors.def"
}
END_TEST

void spellings_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "spellings", 60);
    add_long_test(tcase, spellings_print_the_same);
    add_long_test(tcase, spellings_of_backfill_take_any_name);
    add_long_test(tcase, spellings_have_their_own_errors_and_help);
    add_long_test(tcase, help_fits_a_screen_and_names_real_commands);
    tcase_add_test(tcase, help_has_every_exit_status);
}
