#include "tests/dispatcher/store/bench.h"
#include "common/base/clock.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void on_answer(void *arg, const struct store_answer *answer);

void on_up(void *arg) {
    ((struct bench *)arg)->up = true;
}
void on_down(void *arg, const struct error *error, bool first) {
    ck_assert_msg(!first, "%s", error->text);
    ((struct bench *)arg)->up = false;
    ((struct bench *)arg)->was_down = true;
}
void on_jobs(void *arg, const char *lane, uint64_t shards, int64_t lowest) {
    struct bench *bench = arg;
    bool wide = shards == UINT64_MAX;
    if (strcmp(lane, "webhook") == 0 && !wide) {
        bench->heard |= shards;
    }
    bench->hints += !wide;
}

void on_jobs_of(void *arg, int subscription_id, int64_t lowest) {
    on_jobs(arg, "webhook", shard_bit(shard_of(subscription_id)), lowest);
}

void on_requeue(void *arg, int subscription_id) {
}

void on_tick(uv_timer_t *timer) {
}

void turn_until(struct bench *bench, const bool *flag) {
    uint64_t deadline = clock_ms() + HANG_MS;
    uv_timer_t tick; // so that the deadline is looked at
    uv_timer_init(&bench->loop, &tick);
    uv_timer_start(&tick, on_tick, 100, 100);
    while (!*flag) {
        ck_assert_msg(clock_ms() < deadline, "no answer");
        uv_run(&bench->loop, UV_RUN_ONCE);
    }
    uv_close((uv_handle_t *)&tick, nullptr);
    uv_run(&bench->loop, UV_RUN_NOWAIT);
}

static void on_set(void *arg, const struct db_reply *reply, const struct error *error) {
    ck_assert_msg(!error, "%s", error->text);
    *(bool *)arg = true;
}

// The loop sends no keepalive while a test prepares its rows, which can take long.
static void allow_idling(struct bench *bench) {
    static const struct db_statement no_timeout = {"test_no_idle_timeout", "set idle_session_timeout = 0"};
    bool is_set = false;
    db_query(job_store_pg_conn(bench->pg), &no_timeout, 0, nullptr, 0, on_set, &is_set);
    turn_until(bench, &is_set);
}

struct bench *open_bench(void) {
    struct bench *bench = calloc(1, sizeof *bench);
    bench->url = fixture_database();
    bench->conn = fixture_connect();
    sql_run(
        bench->conn,
        "create table posts (id int primary key); select rowbell.publish('posts');"
        "select rowbell.add_webhook('a', 'https://a.example/', '{*}', all_scopes => true), rowbell.add_webhook('b', "
        "'https://b.example/', '{*}', all_scopes => true);"
        "insert into posts select generate_series(1, 20);"
        "create table began as select clock_timestamp() as at");
    uv_loop_init(&bench->loop);
    bench->pg = job_store_pg_new(&bench->loop, &(struct job_store_pg_options){.url = bench->url,
                                                                              .kind = "webhook",
                                                                              .arg = bench,
                                                                              .on_up = on_up,
                                                                              .on_down = on_down,
                                                                              .on_jobs = on_jobs,
                                                                              .on_jobs_of = on_jobs_of,
                                                                              .on_requeue = on_requeue,
                                                                              .on_answer = on_answer});
    bench->store = job_store_pg_port(bench->pg);
    turn_until(bench, &bench->up);
    allow_idling(bench);
    return bench;
}

void close_bench(struct bench *bench) {
    job_store_pg_close(bench->pg, nullptr, nullptr);
    uv_run(&bench->loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&bench->loop), 0);
    free(bench);
}

int id_of(struct bench *bench, const char *name) {
    char sql[100];
    snprintf(sql, sizeof sql, "select id from rowbell.subscriptions where name = '%s'", name);
    return (int)sql_int(bench->conn, sql);
}

void queue(struct bench *bench, const char *name, int count) {
    char sql[300];
    snprintf(sql, sizeof sql,
             "insert into rowbell.jobs (subscription_id, event_seq) select %d, seq from rowbell.events order by seq "
             "limit %d",
             id_of(bench, name), count);
    sql_run(bench->conn, sql);
}

static void keep_round(struct bench *bench, const struct job_round_result *result) {
    ck_assert_uint_le(result->claimed_count, MOST);
    bench->claimed_count = result->claimed_count;
    bench->ended_count = result->ended_count;
    bench->renewed_count = result->renewed_count;
    for (size_t i = 0; i < result->claimed_count; i++) {
        bench->claimed[i] = result->claimed[i];
        if (bench->no_events || result->claimed[i].attempt == CLAIM_OUTDATED) {
            continue;
        }
        ck_assert_ptr_nonnull(result->claimed[i].event_id);
        ck_assert_str_eq(result->claimed[i].type, "posts.create");
        ck_assert_int_eq(result->claimed[i].occurred_at[26], 'Z');
        char sql[300]; // made in C, they are what SQL makes
        snprintf(sql, sizeof sql,
                 "select rowbell.event_id(occurred_at, seq)::text || to_char(occurred_at, "
                 "'YYYY-MM-DD\"T\"HH24:MI:SS.US\"Z\"') "
                 "from rowbell.events where seq = %lld",
                 (long long)result->claimed[i].event_seq);
        const char *expected = sql_text(bench->conn, sql);
        ck_assert_int_eq(strncmp(expected, result->claimed[i].event_id, 36), 0);
        ck_assert_str_eq(expected + 36, result->claimed[i].occurred_at);
        ck_assert_ptr_nonnull(strstr(result->claimed[i].data, "{\"table\":\"posts\",\"key\":\""));
    }
    for (size_t i = 0; i < result->ended_count; i++) {
        bench->ended[i] = result->ended[i];
    }
    for (size_t i = 0; i < result->renewed_count; i++) {
        bench->renewed[i] = result->renewed[i];
    }
}

static void on_answer(void *arg, const struct store_answer *answer) {
    struct bench *bench = arg;
    bench->answered = true;
    bench->error = answer->error ? *answer->error : (struct error){0};
    ck_assert_msg(bench->may_fail || !answer->error, "%s", bench->error.text);
    keep_round(bench, &answer->round);
    bench->peers = answer->peers;
    bench->shards = answer->shards;
    bench->item_count = (int)answer->item_count;
    bench->next_due_ms = answer->next_due_ms;
    bench->leases = 0;
    for (size_t i = 0; i < answer->item_count; i++) {
        bench->leases += answer->items[i].count;
        ck_assert(!answer->items[i].present);
    }
    bench->change_count = (int)answer->change_count;
    for (size_t i = 0; i < answer->change_count; i++) {
        const struct subscription_change *change = &answer->changes[i];
        snprintf(bench->names[i], sizeof bench->names[i], "%s %s", change->name ? change->name : "gone",
                 change->version ? change->version : "");
    }
}

void ask(struct bench *bench, struct store_request request) {
    bench->answered = false;
    bench->store.request(bench->store.arg, &request);
    turn_until(bench, &bench->answered);
}

struct job_claim claim_of(struct bench *bench, const char *name, int slots) {
    char sql[100];
    snprintf(sql, sizeof sql, "select xmin from rowbell.subscriptions where name = '%s'", name);
    return (struct job_claim){.subscription_id = id_of(bench, name),
                              .slots = slots,
                              .lease_ms = 30000,
                              .highest = INT64_MAX,
                              .version = sql_int(bench->conn, sql)};
}

void run(struct bench *bench, struct job_round round) {
    round.lease_ms = 30000;
    ASK(bench, STORE_ROUND, .round = round);
}

void claim(struct bench *bench, const char *name, int slots, int64_t token) {
    struct job_claim one = claim_of(bench, name, slots);
    run(bench, (struct job_round){.claims = &one, .claim_count = 1, .token = token});
}

struct job_ref ref(struct bench *bench, size_t i, int64_t token) {
    return (struct job_ref){bench->claimed[i].subscription_id, bench->claimed[i].event_seq, token};
}

struct job_end end_of(struct job_ref job, enum job_fate fate, enum attempt_class class) {
    return (struct job_end){
        .ref = job,
        .attempt = 1,
        .fate = fate,
        .started_ms = clock_ms(),
        .outcome = {.class = class, .dns_ms = -1, .connect_ms = -1, .tls_ms = -1, .first_byte_ms = -1, .total_ms = 5}};
}

// How many of each were claimed, and how many subscriptions were told that something was left.
const char *claimed_of(struct bench *bench) {
    static char text[60];
    int a = 0, b = 0, left = 0;
    for (size_t i = 0; i < bench->claimed_count; i++) {
        left += bench->claimed[i].attempt == 0;
        if (bench->claimed[i].attempt > 0) {
            *(bench->claimed[i].subscription_id == id_of(bench, "a") ? &a : &b) += 1;
        }
    }
    snprintf(text, sizeof text, "%d of a, %d of b, %d left", a, b, left);
    return text;
}
