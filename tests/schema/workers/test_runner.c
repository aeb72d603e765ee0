// `rowbell worker` with real commands.
#include "tests/schema/workers/world.h"
#include "tests/support/pgbouncer.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define START(script, ...)                                                                                             \
    daemon_start("rowbell",                                                                                            \
                 WITH("worker", "w", "--database-url", app_url, __VA_ARGS__ __VA_OPT__(, ) "--", "sh", "-c", script))
// A command that starts a process, and succeeds when the test kills that process.
#define WAITS "sleep 600 & echo \"started $!\"; wait"

static pid_t wait_started(struct daemon *runner) {
    daemon_wait_log(runner, "started ", HANG_MS);
    pid_t pid = (pid_t)strtol(strstr(runner->log, "started ") + 8, nullptr, 10);
    ck_assert_int_gt(pid, 1);
    return pid;
}

static bool is_dead(void *pid) {
    char state = 'Z';
    FILE *file = fopen(text("/proc/%d/stat", *(pid_t *)pid), "r");
    if (!file) {
        return true;
    }
    int fields = fscanf(file, "%*d %*s %c", &state);
    fclose(file);
    return fields != 1 || state == 'Z';
}

static void stop(struct daemon *runner) {
    daemon_signal(runner, SIGTERM);
    ck_assert_int_eq(daemon_wait_exit(runner, HANG_MS), 0);
}

START_TEST(a_command_gets_the_event_and_none_of_our_secrets) {
    set_up("{}");
    setenv("PGPASSWORD", "hidden", 1);
    setenv("ROWBELL_SECRET_KEY", "hidden", 1);
    setenv("DATABASE_URL", "hidden", 1);
    setenv("OWN", "kept", 1);
    const char *script = "tr -d x; echo \"[$PGPASSWORD$ROWBELL_SECRET_KEY$DATABASE_URL $OWN $ROWBELL_EVENT_TYPE "
                         "$ROWBELL_EVENT_SUBJECT $ROWBELL_EVENT_SCOPE $ROWBELL_ATTEMPT]\"";
    struct daemon *runner = START(script, "--poll", "1h");
    daemon_wait_log(runner, "worker_listening", HANG_MS);
    sql_run(one, "select rowbell.record('mail', '$(id)', to_jsonb(repeat('x', 200000) || 'end'), 't')");
    fan_out();
    daemon_wait_log(runner, "\"end\"}\n[ kept mail $(id) t 1]", HANG_MS);
    stop(runner);
    EXPECT(admin, "delivered", ATTEMPTS);
}
END_TEST

START_TEST(a_command_can_tell_its_last_attempt) {
    set_up("{\"retry\": [3600000]}");
    add_events(2, "n::text");
    sql_run(admin, "update rowbell.jobs set attempts = 1 where event_seq = 2");
    struct daemon *runner = START("echo \"last: $ROWBELL_LAST_ATTEMPT\" >&2; exit 1", "--concurrency", "2");
    sql_wait(admin, HANG_MS, "select count(*) = 2 from rowbell.attempts");
    stop(runner);
    EXPECT(admin, "waiting poisoned", JOB_STATES);
    EXPECT(admin, "last: false|last: true", "select string_agg(error, '|' order by event_seq) from rowbell.attempts");
}
END_TEST

START_TEST(the_exit_status_decides_what_happens_to_the_job) {
    set_up("{}");
    add_events(7, "('{0,75,111,100,1,2,3}'::text[])[n]");
    if (_i) {
        app_url = pgbouncer_start("transaction", 2);
    }
    const char *script =
        "case $ROWBELL_EVENT_SUBJECT in 2) kill -9 $$;; 3) printf 'first\\nlast\\377\\n\\n' >&2;; esac; exit $ROWBELL_EVENT_SUBJECT";
    struct daemon *runner = START(script, "--concurrency", "3", "--try-later", "2h");
    sql_wait(admin, HANG_MS, "select count(*) = 7 from rowbell.attempts");
    stop(runner);
    EXPECT(admin, "waiting waiting poisoned waiting waiting waiting", JOB_STATES);
    EXPECT(
        admin, "{2,3}",
        "select array_agg(event_seq order by event_seq) from rowbell.jobs_waiting where uncounted = 1 and run_at > now() + '1h'");
    EXPECT(admin, "exit status 1|killed by signal 9|first | last?",
           "select string_agg(error, '|' order by event_seq) from rowbell.attempts where event_seq > 4");
}
END_TEST

START_TEST(a_command_that_cannot_run_stops_the_runner_and_poisons_nothing) {
    set_up("{\"retry\": []}");
    add_events(3, "n");
    ck_assert_int_eq(daemon_wait_exit(START("exit 126", "--concurrency", "2"), HANG_MS), 1);
    const char *out, *err;
    ck_assert_int_eq(
        program_run("rowbell", WITH("worker", "w", "--database-url", app_url, "--", "/missing"), &out, &err), 1);
    ck_assert(strstr(err, "cannot run /missing: No such file"));
    ck_assert_int_eq(program_run("rowbell", WITH("worker", "x", "--database-url", app_url, "--", "true"), &out, &err),
                     1);
    ck_assert(strstr(err, "has no worker subscription named 'x'"));
    EXPECT(admin, "3", "select count(*) from rowbell.jobs where attempts = 0 and lease_until is null");
}
END_TEST

START_TEST(a_command_that_ignores_sigterm_is_killed_after_its_deadline) {
    set_up("{}");
    add_events(1, "n");
    struct daemon *runner = START("trap '' TERM; sleep 600", "--deadline", "500ms", "--lease", "1h");
    sql_wait(admin, HANG_MS, "select count(*) from rowbell.attempts where error like '%--deadline'");
    stop(runner);
}
END_TEST

START_TEST(no_process_outlives_a_killed_runner) {
    set_up("{}");
    add_events(1, "n");
    struct daemon *runner = START(WAITS);
    pid_t pid = wait_started(runner);
    daemon_signal(runner, SIGKILL);
    wait_for(is_dead, &pid, HANG_MS, "the end of the command's child");
}
END_TEST

START_TEST(sigterm_drains_and_a_second_one_releases) {
    set_up("{}");
    add_events(2, "n");
    struct daemon *runner = START(WAITS);
    pid_t pid = wait_started(runner);
    daemon_signal(runner, SIGTERM);
    daemon_wait_log(runner, "worker_draining", HANG_MS);
    sql_run(
        one,
        "select pg_terminate_backend(pid) from pg_stat_activity where usename = user and application_name = 'rowbell-worker'");
    kill(_i ? runner->pid : pid, SIGTERM);
    ck_assert_int_eq(daemon_wait_exit(runner, HANG_MS), 0);
    EXPECT(admin, _i ? "ready ready" : "ready", JOB_STATES);
}
END_TEST

START_TEST(a_lease_is_extended_and_the_command_ends_with_it) {
    set_up("{}");
    add_events(1, "n");
    struct daemon *runner = START(WAITS, "--lease", "3s");
    pid_t pid = wait_started(runner);
    sql_wait(admin, HANG_MS, "select lease_until > to_timestamp(lease_token / 1e6) + '3.5 s' from rowbell.jobs");
    // The database does not answer, or another worker has the job.
    sql_run(admin, _i ? "begin; select from rowbell.jobs for update"
                      : "update rowbell.jobs set lease_token = 1, lease_until = now() + '1h'");
    wait_for(is_dead, &pid, HANG_MS, "the end of the command");
    daemon_wait_log(runner, "the lease could not be extended", HANG_MS);
}
END_TEST

START_TEST(the_rate_limits_the_fetches_of_one_runner) {
    set_up("{}");
    add_events(3, "n");
    struct daemon *runner = START("sleep 600 & echo \"started $!\"", "--concurrency", "3", "--rate", "1/h");
    pid_t pid = wait_started(runner);
    sql_wait(admin, HANG_MS, "select count(*) from rowbell.attempts");
    wait_for(is_dead, &pid, HANG_MS, "the end of the process that the command left behind");
    EXPECT(admin, "ready ready", JOB_STATES);
    stop(runner);
}
END_TEST

void runner_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "runner", 600), *slow = suite_long_case(suite, "timers", 600);
    add_long_test(tcase, a_command_gets_the_event_and_none_of_our_secrets);
    add_long_test(tcase, a_command_can_tell_its_last_attempt);
    tcase_add_loop_test(tcase, the_exit_status_decides_what_happens_to_the_job, 0, 2);
    add_long_test(tcase, a_command_that_cannot_run_stops_the_runner_and_poisons_nothing);
    tcase_add_test(slow, a_command_that_ignores_sigterm_is_killed_after_its_deadline);
    add_long_test(tcase, no_process_outlives_a_killed_runner);
    add_long_loop_test(tcase, sigterm_drains_and_a_second_one_releases, 0, 2);
    tcase_add_loop_test(slow, a_lease_is_extended_and_the_command_ends_with_it, 0, 2);
    add_long_test(tcase, the_rate_limits_the_fetches_of_one_runner);
}
