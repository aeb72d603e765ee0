// Exactly once: 200 worker processes, four at a time, are killed with SIGKILL at every step of their work.
#include "tests/schema/workers/world.h"
#include "tests/support/support.h"
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

constexpr int KILLS = 200;
constexpr int AT_ONCE = 4;
constexpr int JOBS = 1000;
constexpr int STEPS = 5;
constexpr int ONE_TRANSACTION = 1;
constexpr int ORDERED = 2;

// Works on one batch. The process kills itself right after it has sent the statement of fatal_step (-1: never).
// Returns false after any error except a stale token.
static bool work(PGconn *conn, int mode, const char *lease, int fatal_step) {
    char fetch_sql[300];
    snprintf(
        fetch_sql, sizeof fetch_sql,
        "select set_config('test.tokens', coalesce(array_agg(token), '{}')::text, false), "
        "set_config('test.numbers', coalesce(array_agg(data ->> 'n'), '{}')::text, false) from rowbell.worker_fetch('w', 2, '%s')",
        lease);
    const char *const steps[STEPS] = {
        mode & ONE_TRANSACTION ? "begin" : fetch_sql,
        mode & ONE_TRANSACTION ? fetch_sql : "begin",
        "insert into effects (n) select unnest(current_setting('test.numbers')::int[])",
        "select rowbell.worker_complete(current_setting('test.tokens')::uuid[])",
        "commit",
    };
    bool ok = true;
    for (int step = 0; step < STEPS && ok; step++) {
        if (step == fatal_step && PQsendQuery(conn, steps[step])) {
            raise(SIGKILL);
        }
        PGresult *result = PQexec(conn, steps[step]);
        const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
        ok = !sqlstate || strcmp(sqlstate, "55000") == 0;
        PQclear(result);
    }
    return ok;
}

// Its leases are so short that other workers take its jobs while it is still working on them.
static pid_t start_doomed_worker(int mode, int number) {
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        PGconn *conn = PQconnectdb(app_url);
        if (work(conn, mode, number % 3 == 0 ? "1 ms" : "200 ms", -1)) {
            work(conn, mode, "20 ms", number % STEPS);
        }
        fputs(PQerrorMessage(conn), stderr);
        _exit(1);
    }
    return pid;
}

static bool work_off(void *mode) {
    sql_run(one, "select rowbell.requeue_jobs('w')"); // a job that was lost six times is poisoned
    for (int i = 0; i < 50; i++) {
        ck_assert_msg(work(one, *(int *)mode, "1 hour", -1), "%s", PQerrorMessage(one));
    }
    return *sql_text(admin, NO_JOBS) == 't';
}

START_TEST(effects_happen_exactly_once_despite_200_kills) {
    int mode = _i;
    set_up(mode & ORDERED ? "{\"ordered\": true, \"max_in_flight\": 6}" : "{}");
    sql_run(admin,
            "create table effects (id int generated always as identity, n int); grant insert on effects to public");
    add_events(JOBS, "n % 10");
    pid_t workers[AT_ONCE] = {0};
    for (int i = 0; i < KILLS + AT_ONCE; i++) {
        if (i >= AT_ONCE) {
            int status = support_wait_child(workers[i % AT_ONCE], HANG_MS, "a worker");
            ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
        }
        if (i < KILLS) {
            workers[i % AT_ONCE] = start_doomed_worker(mode, i);
        }
    }
    daemon_start("rowbell-dispatcher", nullptr);
    wait_for(work_off, &mode, 5 * HANG_MS, "the end of all jobs");
    EXPECT(admin, text("(%d,%d)", JOBS, JOBS), "select (count(*), count(distinct n)) from effects");
    ck_assert_int_gt(sql_int(admin, "select max(id) from effects"), JOBS); // some effects were rolled back
    EXPECT(admin, mode & ONE_TRANSACTION ? "f" : "t", "select bool_or(class = 'lost') from rowbell.attempts");
    if (mode & ORDERED) {
        EXPECT(
            admin, "0",
            "select count(*) from (select n < lag(n) over (partition by n %% 10 order by id) as late from effects) e where late");
    }
}
END_TEST

void kill_tests(Suite *suite) {
    TCase *large = suite_long_case(suite, "kills", 600);
    // The workers have their own login, so the login that installed the schema makes no difference.
    if (!fixture_is_superuser()) {
        suite_skip_case(large, "runs only as the superuser");
    }
    tcase_add_loop_test(large, effects_happen_exactly_once_despite_200_kills, 0, ORDERED + 1);
}
