// The happy path: a round is one transaction that reports results, extends leases and fetches jobs for the free tasks.
// One round is in flight at a time. Callbacks only store what happened, and then call step().
//
// The failure modes: a failed round is repeated after a second, which is safe because a token works once. A command
// whose lease cannot be extended is stopped before the lease ends. Jobs of a fetch whose answer was lost wait for the
// end of their lease.
#include "cli/worker/runner.h"
#include "cli/sql.h"
#include "cli/worker/child.h"
#include "common/base/clock.h"
#include "common/base/hint.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/rotation.h"
#include "common/db/db_array.h"
#include "common/db/db_conn.h"
#include "common/db/db_error.h"
#include "common/rules/channels.h"
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr int KILL_AFTER_MS = 5000;
constexpr int RETRY_MS = 1000;
constexpr int ROUND_MS = 15000;
constexpr int RATE_BURST_MS = 50;
constexpr int VARIABLE_MAX_BYTES = 8192;
constexpr int UUID_BYTES = 37;
// Of worker_fetch.sql. From FETCHED_ID on, each column is a variable of that name.
enum : int { FETCHED_TOKEN, FETCHED_INPUT, FETCHED_ID };

// What a round tells the database about a job. The first three are the arrays of worker_report.sql.
enum report { REPORT_COMPLETE, REPORT_RELEASE, REPORT_EXTEND, REPORT_FAIL, REPORT_LATER, REPORT_FINAL, REPORT_NONE };

// One job, from its fetch until its result is stored.
struct task {
    bool used;
    char token[UUID_BYTES], event_id[UUID_BYTES];
    struct child *child; // owned; NULL when the command has ended
    enum report result;  // REPORT_NONE until the command ends or is stopped
    enum report sent;    // in the current round
    uint64_t deadline_ms;
    uint64_t lease_end_ms; // never later than in the database; 0: the lease is lost
    uint64_t kill_ms;      // 0 before SIGTERM
    struct child_end end;
};

static const int handled_signals[] = {SIGTERM, SIGINT, SIGCHLD};
constexpr int SIGNALS = sizeof handled_signals / sizeof *handled_signals;

struct runner {
    const struct runner_options *options;
    uv_loop_t loop;
    uv_timer_t timer;
    uv_signal_t signals[SIGNALS];
    struct db_conn *conn, *listener; // one and the same if both have one URL; listener is NULL behind a pooler
    struct task *tasks, *tasks_end;
    uint64_t now_ms, wake_ms;
    uint64_t round_ms; // when the round in flight was sent; 0: there is none
    int asked;         // jobs that it fetches
    uint64_t retry_ms, fetch_ms;
    double rate_ms; // when the rate allows the next command
    struct hint_pace hints;
    bool draining;
    struct error error; // the first one
};

static void step(struct runner *runner);

// True if the time has come. Otherwise step() runs again at that time.
static bool is_due(struct runner *runner, uint64_t at_ms) {
    if (at_ms > runner->now_ms) {
        runner->wake_ms = MIN(runner->wake_ms, at_ms);
    }
    return at_ms <= runner->now_ms;
}

static void fail(struct runner *runner, const struct error *error) {
    if (runner->error.code == ERROR_NONE) {
        runner->error = *error;
    }
    runner->draining = true;
}

// ---- tasks

static void task_start(struct runner *runner, struct task *task, const PGresult *jobs, int row) {
    const struct runner_options *options = runner->options;
    uint64_t now_ms = clock_ms();
    *task = (struct task){.used = true,
                          .result = REPORT_RELEASE,
                          .sent = REPORT_NONE,
                          .deadline_ms = now_ms + options->deadline_ms,
                          .lease_end_ms = runner->round_ms + options->lease_ms};
    snprintf(task->token, sizeof task->token, "%s", PQgetvalue(jobs, row, FETCHED_TOKEN));
    snprintf(task->event_id, sizeof task->event_id, "%s", PQgetvalue(jobs, row, FETCHED_ID));
    if (runner->draining || now_ms >= task->lease_end_ms) {
        return;
    }
    struct buffer variables = {0};
    for (int column = FETCHED_ID; column < PQnfields(jobs); column++) {
        if (PQgetisnull(jobs, row, column) && strcmp(PQfname(jobs, column), "TRACEPARENT") == 0) {
            continue; // the runner's own stays
        }
        bool fits = PQgetlength(jobs, row, column) <= VARIABLE_MAX_BYTES;
        buffer_format(&variables, "%s=%s", PQfname(jobs, column), fits ? PQgetvalue(jobs, row, column) : "");
        buffer_char(&variables, '\0');
    }
    struct error error;
    task->child = child_start(&runner->loop, options->argv, PQgetvalue(jobs, row, FETCHED_INPUT), &variables, &error);
    buffer_free(&variables);
    if (task->child) {
        task->result = REPORT_NONE;
    } else {
        fail(runner, &error);
    }
    if (options->rate > 0) {
        runner->rate_ms = MAX(runner->rate_ms, (double)now_ms - RATE_BURST_MS) + 1000 / options->rate;
    }
}

// The result holds whatever the command's exit status will be.
static void task_stop(struct task *task, enum report result, const char *reason) {
    if (task->child && task->kill_ms == 0) {
        log_warn("command_stopped", LOG_TEXT("id", task->event_id), LOG_TEXT("reason", reason));
        snprintf(task->end.error, sizeof task->end.error, "%s", reason);
        task->result = result;
        task->kill_ms = clock_ms() + KILL_AFTER_MS;
        child_signal(task->child, SIGTERM);
    }
}

static void task_enforce_limits(struct runner *runner, struct task *task) {
    uint64_t margin_ms = MIN(KILL_AFTER_MS, runner->options->lease_ms / 6);
    if (is_due(runner, task->deadline_ms)) {
        task_stop(task, REPORT_FAIL, "the command did not finish within --deadline");
    } else if (task->lease_end_ms == 0 || is_due(runner, task->lease_end_ms - margin_ms)) {
        task_stop(task, REPORT_RELEASE, "the lease could not be extended");
    }
    if (task->kill_ms != 0 && is_due(runner, MIN(task->kill_ms, task->lease_end_ms))) {
        child_signal(task->child, SIGKILL);
    }
}

static enum report result_of_status(int status) {
    static const struct {
        int status;
        enum report result;
    } results[] = {
        {0, REPORT_COMPLETE},  {75, REPORT_LATER}, // EX_TEMPFAIL of sysexits.h
        {111, REPORT_LATER},                       // qmail's temporary failure
        {100, REPORT_FINAL},                       // qmail's permanent failure
        {126, REPORT_RELEASE},                     // the shell's "not executable"
        {127, REPORT_RELEASE},                     // the shell's "not found"
    };
    for (size_t i = 0; i < sizeof results / sizeof *results; i++) {
        if (results[i].status == status) {
            return results[i].result;
        }
    }
    return REPORT_FAIL;
}

static void task_reap(struct runner *runner, struct task *task) {
    struct child_end end;
    if (!task->child || !child_reap(task->child, &end)) {
        return;
    }
    task->child = nullptr;
    runner->fetch_ms = 0; // its end may unblock another job
    if (task->result != REPORT_NONE) {
        return;
    }
    task->end = end;
    task->result = result_of_status(end.status);
    if (task->result == REPORT_RELEASE) {
        struct error error;
        error_set(&error, ERROR_IO, "cannot run %s: %s: correct the command and start the worker again",
                  runner->options->argv[0], end.error);
        fail(runner, &error);
    } else if (task->result == REPORT_LATER) {
        log_info("command_postponed", LOG_TEXT("id", task->event_id), LOG_INT("status", end.status));
    } else if (task->result != REPORT_COMPLETE) {
        log_warn("command_failed", LOG_TEXT("id", task->event_id), LOG_INT("status", end.status),
                 LOG_TEXT("error", end.error));
    }
}

static enum report task_next_report(struct runner *runner, const struct task *task) {
    if (!task->child) {
        return task->used ? task->result : REPORT_NONE;
    }
    bool extend = task->lease_end_ms != 0 && is_due(runner, task->lease_end_ms - runner->options->lease_ms * 2 / 3);
    return extend ? REPORT_EXTEND : REPORT_NONE;
}

// ---- rounds

static void round_apply(struct runner *runner, const struct db_reply *reply) {
    const char *lost_tokens = PQgetvalue(reply->results[0], 0, 0);
    const PGresult *jobs = reply->results[reply->count - 1];
    int fetched = runner->asked > 0 ? PQntuples(jobs) : 0, row = 0;
    for (struct task *task = runner->tasks; task < runner->tasks_end; task++) {
        bool lost = task->sent != REPORT_NONE && strstr(lost_tokens, task->token);
        if (lost) {
            log_warn("lease_lost", LOG_TEXT("id", task->event_id));
        }
        if (task->sent == REPORT_EXTEND) {
            task->lease_end_ms = lost ? 0 : runner->round_ms + runner->options->lease_ms;
        } else if (task->sent != REPORT_NONE) {
            task->used = false;
        }
        if (!task->used && row < fetched) {
            task_start(runner, task, jobs, row++);
            runner->fetch_ms = 0;
        }
    }
}

static void on_round(void *arg, const struct db_reply *reply, const struct error *error) {
    struct runner *runner = arg;
    if (reply) {
        round_apply(runner, reply);
    } else if (strncmp(error->sqlstate, "42", 2) == 0 || !db_error_is_system(error)) {
        // For example, the subscription or a privilege is missing. The results may still be stored without the fetch.
        fail(runner, error);
    } else {
        log_warn("round_failed", LOG_TEXT("error", error->text));
    }
    if (!reply) {
        // A copy that waits refuses only the fetch, so the results go again at once.
        bool only_fetch = runner->asked > 0 && strcmp(error->sqlstate, "55000") == 0;
        runner->fetch_ms = clock_ms() + RETRY_MS;
        runner->retry_ms = only_fetch ? clock_ms() : runner->fetch_ms;
    }
    runner->round_ms = 0;
    step(runner);
}

static void round_send(struct runner *runner) {
    const struct runner_options *options = runner->options;
    struct db_batch *batch = db_batch_begin(runner->conn);
    struct buffer tokens[REPORT_EXTEND + 1] = {0};
    for (enum report report = REPORT_COMPLETE; report <= REPORT_EXTEND; report++) {
        db_array_begin(&tokens[report]);
        for (const struct task *task = runner->tasks; task < runner->tasks_end; task++) {
            if (task->sent == report) {
                db_array_text(&tokens[report], task->token);
            }
        }
        db_array_end(&tokens[report]);
    }
    db_batch_add(batch, &sql_worker_report,
                 DB_VALUES(tokens[REPORT_COMPLETE].bytes, tokens[REPORT_RELEASE].bytes, tokens[REPORT_EXTEND].bytes,
                           DB_INT(options->lease_ms)));
    for (enum report report = REPORT_COMPLETE; report <= REPORT_EXTEND; report++) {
        buffer_free(&tokens[report]);
    }
    for (const struct task *task = runner->tasks; task < runner->tasks_end; task++) {
        if (task->sent > REPORT_EXTEND && task->sent != REPORT_NONE) {
            const char *delay_ms = task->sent == REPORT_LATER ? DB_INT(options->try_later_ms) : nullptr;
            db_batch_add(batch, &sql_worker_fail,
                         DB_VALUES(task->token, task->end.error, delay_ms, task->sent == REPORT_FINAL ? "t" : "f"));
        }
    }
    if (runner->asked > 0) {
        db_batch_add(batch, &sql_worker_fetch,
                     DB_VALUES(options->subscription, DB_INT(runner->asked), DB_INT(options->lease_ms)));
        runner->fetch_ms = runner->now_ms + options->poll_ms;
    }
    runner->round_ms = runner->now_ms;
    db_batch_send(batch, ROUND_MS, on_round, runner);
}

static int jobs_wanted(struct runner *runner, int free_tasks) {
    if (runner->draining || !is_due(runner, MAX(runner->fetch_ms, (uint64_t)runner->rate_ms))) {
        return 0;
    }
    uint64_t saved_ms = MIN(runner->now_ms - (uint64_t)runner->rate_ms, RATE_BURST_MS);
    int allowed = 1 + (int)((double)saved_ms * runner->options->rate / 1000);
    return runner->options->rate > 0 ? MIN(free_tasks, allowed) : free_tasks;
}

// Decides what the next round contains. False if it would be empty.
static bool round_plan(struct runner *runner) {
    int reports = 0, free_tasks = 0;
    for (struct task *task = runner->tasks; task < runner->tasks_end; task++) {
        task->sent = task_next_report(runner, task);
        reports += task->sent != REPORT_NONE;
        free_tasks += !task->child;
    }
    runner->asked = jobs_wanted(runner, free_tasks);
    return reports > 0 || runner->asked > 0;
}

// ---- the loop

static void on_timer(uv_timer_t *timer) {
    step(timer->data);
}

static void close_all(struct runner *runner) {
    db_conn_close(runner->conn, nullptr, nullptr);
    db_conn_close(runner->listener == runner->conn ? nullptr : runner->listener, nullptr, nullptr);
    uv_close((uv_handle_t *)&runner->timer, nullptr);
    rotation_close();
    for (int i = 0; i < SIGNALS; i++) {
        uv_close((uv_handle_t *)&runner->signals[i], nullptr);
    }
}

static void step(struct runner *runner) {
    runner->now_ms = clock_ms();
    runner->wake_ms = runner->now_ms + runner->options->poll_ms;
    bool busy = false;
    for (struct task *task = runner->tasks; task < runner->tasks_end; task++) {
        if (task->child) {
            task_enforce_limits(runner, task);
        }
        // A drain waits for the database to store a result only while the lease lasts.
        busy = busy || task->child || (task->used && !is_due(runner, task->lease_end_ms));
    }
    if (runner->round_ms == 0 && db_conn_is_up(runner->conn) && is_due(runner, runner->retry_ms) &&
        round_plan(runner)) {
        round_send(runner);
    }
    if (runner->draining && !busy && runner->round_ms == 0) {
        close_all(runner);
    } else {
        uv_update_time(&runner->loop);
        uv_timer_start(&runner->timer, on_timer, runner->wake_ms - runner->now_ms, 0);
    }
}

static void on_signal(uv_signal_t *handle, int number) {
    struct runner *runner = handle->data;
    for (struct task *task = runner->tasks; task < runner->tasks_end; task++) {
        task_reap(runner, task);
        if (number != SIGCHLD && runner->draining) {
            task_stop(task, REPORT_RELEASE, "second signal");
        }
    }
    child_reap_orphans();
    if (number != SIGCHLD) {
        runner->draining = true;
        log_info("worker_draining");
    }
    step(runner);
}

static struct db_conn *connect_to(struct runner *runner, const char *url, bool listens);

static void on_up(void *arg, struct db_conn *conn) {
    struct runner *runner = arg;
    if (conn == runner->conn) {
        log_info("database_connected");
    }
    if (conn == runner->listener) {
        log_info("worker_listening");
    }
    runner->fetch_ms = 0;
    step(runner);
}

static void on_down(void *arg, struct db_conn *conn, const struct error *error, bool first) {
    struct runner *runner = arg;
    bool pooler = conn == runner->listener && error->code == ERROR_USAGE;
    log_warn(conn == runner->conn && !pooler ? "database_lost" : "worker_polling", LOG_TEXT("error", error->text));
    if (pooler) {
        db_conn_close(conn, nullptr, nullptr);
        runner->listener = nullptr;
        runner->conn = conn == runner->conn ? connect_to(runner, runner->options->url, false) : runner->conn;
    } else if (conn == runner->conn && first) {
        fail(runner, error);
    }
    step(runner);
}

static void on_notify(void *arg, const char *channel, const char *payload) {
    struct runner *runner = arg;
    uint64_t now_ms = clock_ms(), due_ms = hint_due_ms(&runner->hints, now_ms);
    if (strstr(payload, "worker ") && due_ms + runner->hints.every_ms < runner->fetch_ms) {
        hint_spend(&runner->hints, now_ms);
        runner->fetch_ms = due_ms;
        step(runner);
    }
}

static struct db_conn *connect_to(struct runner *runner, const char *url, bool listens) {
    static const char *const channels[] = {CHANNEL_JOBS, nullptr};
    struct db_conn_options options = {
        .url = url,
        .channels = listens ? channels : nullptr,
        .application_name = "rowbell-worker",
        .writes = true,
        .schema_check = DB_CHECK_NOTHING, // workers use only public functions
        .arg = runner,
        .on_up = on_up,
        .on_down = on_down,
        .on_notify = on_notify,
    };
    return db_conn_new(&runner->loop, &options);
}

static void connect_both(struct runner *runner) {
    const struct runner_options *options = runner->options;
    runner->listener = connect_to(runner, options->listen_url, true);
    runner->conn =
        strcmp(options->url, options->listen_url) == 0 ? runner->listener : connect_to(runner, options->url, false);
}

bool runner_run(const struct runner_options *options, struct error *ret_error) {
    struct runner runner = {.options = options, .hints = {.every_ms = 20, .burst = 10}};
    if (!child_guard_start(ret_error)) {
        return false;
    }
    int rv = uv_loop_init(&runner.loop);
    if (rv != 0) {
        return error_set(ret_error, ERROR_IO, "event loop: %s", uv_strerror(rv));
    }
    runner.tasks = memory_array((size_t)options->concurrency, sizeof *runner.tasks);
    runner.tasks_end = runner.tasks + options->concurrency;
    uv_timer_init(&runner.loop, &runner.timer);
    runner.timer.data = &runner;
    signal(SIGPIPE, SIG_IGN);
    for (int i = 0; i < SIGNALS; i++) {
        uv_signal_init(&runner.loop, &runner.signals[i]);
        runner.signals[i].data = &runner;
        uv_signal_start(&runner.signals[i], on_signal, handled_signals[i]);
    }
    rotation_start(&runner.loop);
    connect_both(&runner);
    uv_run(&runner.loop, UV_RUN_DEFAULT);
    uv_loop_close(&runner.loop);
    free(runner.tasks);
    *ret_error = runner.error;
    return runner.error.code == ERROR_NONE;
}
