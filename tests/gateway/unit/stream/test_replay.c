// replay.c on a log in memory and a time of its own: the queue goes on after the log was down.
#include "gateway/metrics.h"
#include "gateway/stream/replay.h"
#include "tests/gateway/unit/tests.h"
#include "tests/support/fixture.h"
#include "tests/support/source_memory.h"

constexpr int FIRST = 1000;

struct outcomes {
    int replayed, failed;
};

static void count_outcome(void *arg, const struct replay_answer *answer, const struct error *error) {
    struct outcomes *outcomes = arg;
    outcomes->replayed += answer && answer->decision.kind == RESUME_REPLAY;
    outcomes->failed += error != nullptr;
}

// A read that fails late ends its request, and leaves none that waits for a retry.
static const struct {
    uint64_t read_ms;
    struct outcomes expected;
} failing_reads[] = {
    {1, {.replayed = 2}},
    {60000, {.replayed = 1, .failed = 1}},
};

START_TEST(the_queue_goes_on_after_a_read_has_failed) {
    struct outcomes outcomes = {0};
    struct source_memory *source = source_memory_new(nullptr, FIRST);
    struct stream_source port = source_memory_port(source);
    struct replay *replay = replay_new(&port, 100);
    int64_t head = source_memory_append(source, &(struct stream_entry){.name = "t", .key = "k", .op = "update"});
    metrics_init(gateway_metrics, GATEWAY_METRIC_COUNT);

    replay_start(replay, FIRST, head, nullptr, nullptr, count_outcome, &outcomes);
    source_memory_set_down(source, true);
    source_memory_pass(source, failing_reads[_i].read_ms);
    ck_assert(source_memory_answer(source));
    source_memory_set_down(source, false);

    replay_start(replay, FIRST, head, nullptr, nullptr, count_outcome, &outcomes);
    ck_assert_uint_le(replay_due_ms(replay), port.now_ms(port.arg) + 1000);
    source_memory_pass(source, 1000);
    replay_tick(replay);
    while (source_memory_answer(source)) {
    }
    ck_assert_int_eq(outcomes.replayed, failing_reads[_i].expected.replayed);
    ck_assert_int_eq(outcomes.failed, failing_reads[_i].expected.failed);

    replay_free(replay);
    port.close(port.feed);
    metrics_free();
}
END_TEST

void replay_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "replay", 10);
    tcase_add_loop_test(tcase, the_queue_goes_on_after_a_read_has_failed, 0,
                        sizeof failing_reads / sizeof *failing_reads);
}
