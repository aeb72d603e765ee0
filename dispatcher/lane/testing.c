// Sends customers' tests (schema/jobs/tests.sql). A test passes no queue, so it obeys no limit, pause or back-off, and
// its failure changes none. It brings its subscription's row, so it has the newest URL, and any dispatcher can send it.
#include "dispatcher/lane/lane_state.h"

constexpr int MOST_TESTS = 64; // in flight, besides the lane's slots

void testing_claim(struct lane *lane) {
    int room = MOST_TESTS - lane->jobs.count[JOB_TESTING];
    if (lane->may_have_tests && room > 0) {
        lane_request(lane, (struct store_request){.operation = STORE_CLAIM_TESTS, .most = room});
    }
}

static void begin(struct lane *lane, const struct claimed_test *test) {
    const struct sink *sink = lane->options.sink;
    struct job *job = job_new(&lane->jobs, &test->event, 0);
    job->lane = lane;
    job->test_version = subscription_version_new(sink, &test->subscription);
    job->delivery.subscription = &job->test_version->subscription;
    job->delivery.is_sample = test->is_sample;
    job->end.started_ms = lane->now_ms;
    job->end.url_key = job->test_version->url_key;
    job_move(&lane->jobs, job, JOB_TESTING, lane->now_ms);
    if (job->test_version->prepared) {
        sink->send(sink->arg, &job->delivery, lane->options.on_outcome, job);
    } else {
        attempt_reject(lane, job, VERDICT_REJECTED, job->test_version->fault.text);
    }
}

void testing_claimed(struct lane *lane, const struct store_answer *answer) {
    lane->may_have_tests = answer->test_count > 0;
    for (size_t i = 0; i < answer->test_count; i++) {
        begin(lane, &answer->tests[i]);
    }
}
