#include "tests/relay/unit/store_fake.h"
#include "common/base/metrics.h"
#include "relay/metrics.h"
#include <check.h>
#include <string.h>

struct store_fake fake;
struct relay relay;

static void begin(enum operation operation) {
    ck_assert_int_eq(fake.in_flight, NOTHING);
    fake.in_flight = operation;
}
static void keep_keys(char *ret_text, const char *const *keys, size_t count) {
    *ret_text = '\0';
    for (size_t i = 0; i < count; i++) {
        strcat(ret_text, keys[i]);
        strcat(ret_text, " ");
    }
}
static void keep_conditions(const struct relay_conditions *conditions) {
    keep_keys(fake.skip, conditions->skip, conditions->skip_count);
    keep_keys(fake.aside, conditions->aside, conditions->aside_count);
}
static void fake_pass(void *arg, const struct low_water_plan *plan, bool probe_first,
                      const struct relay_conditions *conditions) {
    keep_conditions(conditions);
    fake.probe_first = probe_first;
    begin(PASS);
}
static void fake_list(void *arg, enum relay_suspects which) {
    begin(LIST);
    fake.which = which;
}
static void fake_examine(void *arg, int64_t seq, int after_subscription, unsigned limit_ms,
                         const struct relay_conditions *conditions) {
    begin(EXAMINE);
    keep_conditions(conditions);
    fake.seq = seq;
    fake.after_subscription = after_subscription;
    fake.limit_ms = limit_ms;
}
static void fake_retry(void *arg, const struct relay_suspect *suspects, size_t count, bool patient,
                       const struct relay_conditions *conditions) {
    begin(RETRY);
    fake.patient = patient;
    keep_conditions(conditions);
    fake.seq = suspects[0].seq;
    fake.retry_count = count;
}
static void fake_fail(void *arg, const struct relay_suspect *suspect, const char *reason) {
    begin(FAIL);
    fake.seq = suspect->seq;
    fake.fails++;
}
static void fake_wait(void *arg, uint64_t ms) {
    begin(WAIT);
    fake.wait_ms = ms;
}
static void fake_set_awake(void *arg, bool awake) {
    ck_assert(fake.awake != awake);
    fake.awake = awake;
    if (!awake) {
        begin(FALL_ASLEEP);
    }
}
static uint64_t fake_now_ms(void *arg) {
    return fake.now_ms;
}
static void on_drained(void *arg) {
    fake.drained = true;
}

static const struct relay_store store = {
    .pass = fake_pass,
    .list = fake_list,
    .examine = fake_examine,
    .retry = fake_retry,
    .fail = fake_fail,
    .set_awake = fake_set_awake,
    .wait = fake_wait,
    .now_ms = fake_now_ms,
};
static const struct metric metrics[] = {
#define METRIC(kind, id, name, labels, help) [METRIC_##id] = {METRIC_##kind, name, labels, help},
#include "relay/metrics.def"
#undef METRIC
};

void start(bool once) {
    memset(&fake, 0, sizeof fake);
    fake.now_ms = 1000000;
    metrics_init(metrics, METRIC_COUNT);
    relay_init(
        &relay, &store,
        &(struct relay_options){
            .poll_ms = 200, .sweep_ms = 60000, .once = once, .random = random_of_process(), .on_drained = on_drained});
    relay_on_up(&relay);
}

struct error sql_failure(const char *sqlstate) {
    struct error error = {.code = ERROR_SQL, .text = "failed"};
    memcpy(error.sqlstate, sqlstate, 6);
    return error;
}
void ends(enum operation operation) {
    ck_assert_int_eq(fake.in_flight, operation);
    fake.in_flight = NOTHING;
}
void pass_ends(int64_t events, const char *sqlstate) {
    ends(PASS);
    struct error error = sql_failure(sqlstate ? sqlstate : "00000");
    struct relay_pass pass = {
        .events = events,
        .jobs = events,
        .claim = {.full = events == RELAY_BATCH_SIZE},
        .put_aside = fake.put_aside,
    };
    relay_on_pass(&relay, &pass, sqlstate ? &error : nullptr);
}
void list_ends(size_t count) {
    ends(LIST);
    struct relay_suspect suspects[RELAY_BATCH_SIZE];
    for (size_t i = 0; i < count; i++) {
        suspects[i] = (struct relay_suspect){.seq = (int64_t)i + 1};
    }
    relay_on_list(&relay, suspects, count, nullptr);
}
void examine_ends(int subscription, const char *key, bool slow) {
    ends(EXAMINE);
    struct relay_examined examined = {.subscription = subscription, .slow = slow};
    strcpy(examined.key, key);
    relay_on_examine(&relay, &examined, nullptr);
}
void retry_ends(const char *sqlstate) {
    if (fake.in_flight == EXAMINE) {
        examine_ends(0, "", false);
    }
    ends(RETRY);
    struct error error = sql_failure(sqlstate ? sqlstate : "00000");
    struct relay_pass pass = {.events = (int64_t)fake.retry_count};
    relay_on_retry(&relay, sqlstate ? nullptr : &pass, sqlstate ? &error : nullptr);
}
void fail_ends(bool counted, bool poisoned) {
    ends(FAIL);
    relay_on_fail(&relay, counted, poisoned, nullptr);
}
void timer_fires(void) {
    ends(WAIT);
    fake.now_ms += fake.wait_ms;
    relay_on_timer(&relay);
}
