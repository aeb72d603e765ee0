// A job_store_pg on a database of its own, whose requests a test awaits one by one.
#pragma once
#include "dispatcher/store/job_store_pg.h"
#include "tests/support/fixture.h"
#include <uv.h>

constexpr int MOST = 64;

struct bench {
    const char *url;
    PGconn *conn;
    uv_loop_t loop;
    struct job_store_pg *pg;
    struct job_store store;
    bool up, was_down, answered, may_fail;
    bool no_events; // jobs without an event, for size
    struct error error;
    // Copies of the last answer.
    struct claimed_job claimed[MOST];
    size_t claimed_count;
    struct job_ref ended[MOST], renewed[MOST];
    size_t ended_count, renewed_count;
    int peers;
    uint64_t shards;
    uint64_t heard; // shards that hints named, one by one
    int hints;      // how many
    int item_count;
    int64_t next_due_ms;
    int leases;
    char names[MOST][40];
    int change_count;
};

// A time that is so long after one of this test's: SQL text.
#define AFTER(column, interval)                                                                                        \
    column " between (select at from began) + interval '" interval "' and clock_timestamp() + interval '" interval "'"

// Sends a request and waits for its answer.
#define ASK(bench, ...) ask(bench, (struct store_request){.operation = __VA_ARGS__})

void on_up(void *arg);
void on_down(void *arg, const struct error *error, bool first);
void on_jobs(void *arg, const char *lane, uint64_t shards, int64_t lowest);
void on_jobs_of(void *arg, int subscription_id, int64_t lowest);
void on_requeue(void *arg, int subscription_id);
void on_tick(uv_timer_t *timer);
void turn_until(struct bench *bench, const bool *flag);
struct bench *open_bench(void);
void close_bench(struct bench *bench);
int id_of(struct bench *bench, const char *name);
void queue(struct bench *bench, const char *name, int count);
void ask(struct bench *bench, struct store_request request);
struct job_claim claim_of(struct bench *bench, const char *name, int slots);
void run(struct bench *bench, struct job_round round);
void claim(struct bench *bench, const char *name, int slots, int64_t token);
struct job_ref ref(struct bench *bench, size_t i, int64_t token);
struct job_end end_of(struct job_ref job, enum job_fate fate, enum attempt_class class);
const char *claimed_of(struct bench *bench);
