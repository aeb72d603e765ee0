// Lanes under faults (G4, G7, G9): the receivers, the faults and the invariants.
//
// A lease is revoked when another process cuts it, or when a failover forgets it. Its holder cannot know that, so its
// request may overlap with that of another process. The limits apply to all other requests.
#include "common/base/metrics.h"
#include "dispatcher/lane/job.h"
#include "dispatcher/metrics.h"
#include "tests/dispatcher/sim/fleet.h"
#include "tests/dispatcher/sim/order.h"
#include "tests/support/fixture.h"
#include "tests/support/sim.h"
#include <stdio.h>
#include <string.h>
#include <utlist.h>

constexpr int LOAD_MS = 20000;
constexpr int ABSENT_MS = 5000;
constexpr int BATCH_BYTES = 1024;

// An HTTP request or a message in flight. A batch has one for each of its jobs.
struct request {
    struct request *prev, *next;
    struct process *process;
    struct job *job;
    struct job_ref ref;
    bool revoked;
    struct request *first, *rest; // of its batch
};

static struct world {
    struct request *requests;
    struct {
        uint64_t down_until_ms;
        uint64_t next_allowed_ms; // by its rate
        bool accepted[SEQS];
        bool always_ordered;
    } receivers[SUBSCRIPTIONS];
    double slow_share;
    const struct row *deadly; // sending this job kills the process
    uint64_t writer_ends_ms;  // the next job commits only then
} world;

// ---- receivers

static size_t measure(void *arg, const struct delivery *delivery) {
    const struct model_subscription *subscription = &database.subscriptions[database_index(delivery->subscription->id)];
    return subscription->large[delivery->event_seq] ? 2 * BATCH_BYTES : 100 + 20 * (size_t)delivery->event_seq;
}

static void respond(void *arg) {
    struct request *request = arg;
    struct process *process = request->process;
    int index = database_index(request->ref.subscription_id);
    const struct request *deadly = nullptr;
    bool has_bad = false;
    for (struct request *part = request; part; part = part->rest) {
        DL_DELETE(world.requests, part);
        deadly = database_row(part->ref) == world.deadly ? part : deadly;
        has_bad = has_bad || database.subscriptions[index].bad[part->ref.event_seq];
    }
    if (!process->lane) {
        return;
    }
    if (deadly) {
        order_settled(index, deadly->ref.event_seq);
        process_kill(process, 500);
        return;
    }
    struct attempt_outcome outcome = {.verdict = VERDICT_RETRY, .class = CLASS_HTTP_5XX, .status = 503};
    if (has_bad) {
        outcome = (struct attempt_outcome){.verdict = VERDICT_REJECTED, .class = CLASS_HTTP_4XX, .status = 422};
    } else if (sim_now() >= world.receivers[index].down_until_ms && (sim_now() > LOAD_MS || sim_chance(0.85))) {
        outcome = (struct attempt_outcome){.verdict = VERDICT_DELIVERED, .class = CLASS_DELIVERED, .status = 200};
    } else if (fleet.batch > 0) {
        outcome.unsent = sim_chance(0.3);
        outcome.of_destination = sim_chance(0.5);
    }
    sim_trace("process %d gets %d for job %d/%d", process->id, outcome.status, index, (int)request->ref.event_seq);
    bool is_split = has_bad && request->rest;
    for (const struct request *part = request; part && !is_split; part = part->rest) {
        world.receivers[index].accepted[part->ref.event_seq] |= outcome.verdict == VERDICT_DELIVERED;
        process->unwritten[index][part->ref.event_seq] |= !outcome.unsent;
        if (outcome.verdict != VERDICT_RETRY) {
            order_settled(index, part->ref.event_seq);
        }
    }
    lane_on_outcome(request->job, &outcome, process_now(process));
    process_tick(process);
}

static void check_limits(const struct request *request) {
    int index = database_index(request->ref.subscription_id), in_flight = 1;
    const struct model_subscription *subscription = &database.subscriptions[index];
    for (const struct request *other = world.requests; other; other = other->next) {
        if (other->process->lane && other->ref.subscription_id == subscription->id) {
            // A broker's job can wait in its chain, and be sent just after its lease was taken over.
            bool revoked = other->revoked || (fleet.batch > 0 && request->revoked);
            bool known = !revoked || other->process == request->process;
            in_flight += known && other == other->first && other != request->first;
            sim_require(other->ref.event_seq != request->ref.event_seq || !known, "a job has two holders");
        }
    }
    sim_require(in_flight <= subscription->max_in_flight, "max_in_flight is exceeded");
    sim_require(lane_in_flight(request->process->lane) <= fleet.concurrency, "the concurrency is exceeded");
    sim_require(!request->process->stopping, "a request began after the stop");
    // A rate spaces claims; a late answer can delay one request towards the next.
    if (subscription->rate && request == request->first) {
        sim_require(request->process->round_began_ms >= world.receivers[index].next_allowed_ms, "the rate is exceeded");
        world.receivers[index].next_allowed_ms = request->process->round_began_ms + 1000 / (uint64_t)subscription->rate;
    }
}

// A message may leave long after its claim, and even after a failover that its process has not noticed yet.
static void check_message(struct request *request, const struct delivery *delivery) {
    int index = database_index(request->ref.subscription_id);
    const struct job *job = request->job;
    bool has_lease = database_row(request->ref)->token == request->ref.token;
    request->revoked = !has_lease && request->process->first_loss_ms > 0;
    sim_require(job->end.started_ms >= request->process->down_ms, "a job of a lost session was sent");
    sim_require(delivery->subscription == request->process->newest[index], "a job was sent with old settings");
    order_sent(index, delivery->event_seq, has_lease, world.receivers[index].always_ordered || job->link.chain);
}

// Checks a batch's size and order, and notes its further jobs.
static void receive_batch(struct request *first) {
    int index = database_index(first->ref.subscription_id), count = 0;
    size_t bytes = strlen("[");
    for (struct request *part = first; part; part = part->rest) {
        count++;
        bytes += measure(nullptr, &part->job->delivery) + strlen(",");
        order_sent(index, part->ref.event_seq, false, world.receivers[index].always_ordered);
        struct job *job = job_next_in_batch(part->job);
        if (job) {
            sim_trace("  with job %d/%d", index, (int)job->claim.event_seq);
            part->rest = sim_alloc(sizeof *part);
            *part->rest = (struct request){.process = first->process, .job = job, .ref = job->end.ref, .first = first};
            check_limits(part->rest);
            DL_APPEND(world.requests, part->rest);
        }
    }
    bool fits = count <= database.subscriptions[index].batch_size && bytes <= BATCH_BYTES;
    sim_require(count == 1 || (fits && strstr(first->job->delivery.subscription->settings, "batch_size")),
                "a batch is too large");
}

static void receive(void *arg, const struct delivery *delivery, sink_done *done, void *done_arg) {
    struct job *job = done_arg;
    struct process *process = arg;
    struct request *request = sim_alloc(sizeof *request);
    *request = (struct request){.process = process, .job = job, .ref = job->end.ref, .first = request};
    sim_trace("process %d sends job %d/%d, attempt %d", process->id, database_index(delivery->subscription->id),
              (int)delivery->event_seq, delivery->attempt);
    if (fleet.batch > 0) {
        check_message(request, delivery);
    }
    check_limits(request);
    DL_APPEND(world.requests, request);
    if (fleet.measure) {
        receive_batch(request);
    }
    bool slow = sim_now() < LOAD_MS && sim_chance(world.slow_share);
    sim_after(slow ? sim_between(DEADLINE_MS / 2, DEADLINE_MS) : sim_between(1, 300), respond, request);
}

static void on_cut(int64_t token) {
    const struct process *holder = fleet.by_id[token >> JOB_TOKEN_BITS];
    sim_trace("a lease of process %d is cut", holder->id);
    sim_require(holder->first_loss_ms && sim_now() >= holder->first_loss_ms + ABSENT_MS, "a lease was cut too early");
    for (struct request *request = world.requests; request; request = request->next) {
        request->revoked = request->revoked || request->ref.token == token;
    }
}

// ---- load

static void commit_job(void *arg) {
    const struct job_ref *job = arg;
    if (world.writer_ends_ms > sim_now()) {
        sim_after(world.writer_ends_ms - sim_now(), commit_job, arg);
        world.writer_ends_ms = 0;
        return;
    }
    database_row(*job)->state = ROW_READY;
    fleet_notify(job->subscription_id, job->event_seq);
}

// Jobs that were claimed without order unblock nothing, so the housekeeper has to.
static void keep_house(void *unused) {
    database_unblock_subjects();
    sim_after(10000, keep_house, nullptr);
}

static void switch_order_on(void *arg) {
    struct model_subscription *subscription = arg;
    subscription->ordered = true;
    subscription->version++;
    keep_house(nullptr);
}

// Its subjects come in bursts.
static void make_broker(struct model_subscription *subscription, int index) {
    subscription->max_in_flight = 2 * fleet.batch;
    subscription->rate = 0;
    subscription->ordered = world.receivers[index].always_ordered = sim_chance(0.85);
    if (!subscription->ordered) {
        sim_after(sim_between(0, LOAD_MS / 2), switch_order_on, subscription);
    }
    uint64_t last_subject = sim_between(0, SUBJECTS - 1);
    for (int seq = 1; seq < SEQS; seq++) {
        subscription->subjects[seq] =
            sim_chance(0.5) ? subscription->subjects[seq - 1] : (int)sim_between(0, last_subject);
        subscription->large[seq] = sim_chance(0.05);
        if (sim_chance(0.01)) { // a suspect
            subscription->rows[seq] = (struct row){.attempts = 3, .uncounted = 3, .lost = 3};
        }
    }
}

// Adds the options of batches to the settings, or takes them away.
static void toggle_batches(void *arg) {
    struct model_subscription *subscription = arg;
    char *options = strstr(subscription->settings, ", \"batch_size"), *end = strrchr(subscription->settings, '}');
    if (options) {
        memcpy(options, "}", sizeof "}");
    } else {
        snprintf(end, sizeof subscription->settings - (size_t)(end - subscription->settings),
                 ", \"batch_size\": %d, \"batch_bytes\": %d}", subscription->batch_size, BATCH_BYTES);
    }
    subscription->version++;
}

static void make_batched(struct model_subscription *subscription, int index) {
    subscription->batch_size = (int)sim_between(1, 8);
    subscription->ordered = world.receivers[index].always_ordered = sim_chance(0.5);
    double bad_share = sim_chance(0.1) ? 1 : 0.1;
    for (int seq = 0; seq < SEQS; seq++) {
        subscription->subjects[seq] = (int)sim_between(0, SUBJECTS - 1);
        subscription->large[seq] = sim_chance(0.05);
        subscription->bad[seq] = sim_chance(bad_share);
    }
    toggle_batches(subscription);
    for (uint64_t changes = sim_between(0, 2); changes > 0; changes--) {
        sim_after(sim_between(0, LOAD_MS), toggle_batches, subscription);
    }
}

static void start(int concurrency, int batch, bool batched_webhooks) {
    world = (struct world){.slow_share = 0.5 * random_next(sim_random())};
    fleet = (struct fleet){
        .send = receive, .measure = batched_webhooks ? measure : nullptr, .concurrency = concurrency, .batch = batch};
    database = (struct database){.notify = fleet_notify, .on_cut = on_cut, .vacuum_is_held = sim_chance(0.3)};
    for (int i = 0; i < SUBSCRIPTIONS; i++) {
        struct model_subscription *subscription = &database.subscriptions[i];
        subscription->id = 64 * i + (int)sim_between(1, 64);
        subscription->max_in_flight = (int)sim_between(1, 4);
        subscription->rate = i == 0 ? 2 : 0;
        subscription->version = 1;
        if (batch > 0) {
            make_broker(subscription, i);
        }
        snprintf(subscription->settings, sizeof subscription->settings,
                 "{\"max_in_flight\": %d, \"retry\": [300], \"retry_forever\": true%s}", subscription->max_in_flight,
                 subscription->rate ? ", \"rate\": 2" : "");
        if (batched_webhooks) {
            make_batched(subscription, i);
        }
        uint64_t at_ms = 0;
        for (int seq = 0; seq < SEQS; seq++) {
            struct job_ref *job = sim_alloc(sizeof *job);
            *job = (struct job_ref){subscription->id, seq, 0};
            at_ms += sim_chance(0.3) ? sim_between(0, LOAD_MS / 3) : 0; // in bursts
            sim_after(at_ms, commit_job, job);
        }
    }
    for (uint64_t count = sim_between(1, PROCESSES); count > 0; count--) {
        process_start(nullptr);
    }
}

static void start_webhooks(void) {
    start(CONCURRENCY, 0, false);
}

static void start_batches(void) {
    order_start();
    start(CONCURRENCY, 0, true);
}

static void start_brokers(void) {
    order_start();
    start(BROKER_CONCURRENCY, (int)sim_between(1, 8), false);
    world.slow_share *= random_next(sim_random());
}

// ---- faults

static struct process *victim(uint32_t choice) {
    return fleet.running[choice % PROCESSES];
}

static void kill_process(uint32_t choice) {
    if (victim(choice)) {
        process_kill(victim(choice), choice % 4000);
    }
}

static void stop_process(uint32_t choice) {
    struct process *process = victim(choice);
    if (process && !process->stopping) {
        process->stopping = true;
        lane_on_stop(process->lane, process_now(process));
        process_tick(process);
    }
}

static void mend_way_out(void *arg) {
    struct process *process = arg;
    process->fault = nullptr;
}

// Its attempts still succeed, so it has some in flight when it stands aside.
static void break_way_out(uint32_t choice) {
    if (victim(choice)) {
        victim(choice)->fault = "broken";
        sim_after(choice % 30000, mend_way_out, victim(choice));
    }
}

static void add_process(uint32_t choice) {
    process_start(nullptr);
}

static void end_session(uint32_t choice) {
    if (victim(choice)) {
        process_break_connection(victim(choice), 0, choice % 500, choice % 8000);
    }
}

// The process repeats its ends on a new session while the old one may still run them.
static void lose_answers(uint32_t choice) {
    if (victim(choice)) {
        process_break_connection(victim(choice), choice % 10000, choice % 1999, 100);
    }
}

static void delay_answer(uint32_t choice) {
    if (victim(choice)) {
        victim(choice)->delay_next_ms = choice % 10000;
    }
}

static void fail_statements(uint32_t choice) {
    static const char *const sqlstates[] = {"40P01", "57014", "53100", "22021"};
    if (victim(choice)) {
        victim(choice)->fail_next = sqlstates[choice % 4];
    }
}

static void lose_notifications(uint32_t choice) {
    fleet.deaf_until_ms = sim_now() + choice % 20000;
}

static void open_writer(uint32_t choice) {
    world.writer_ends_ms = sim_now() + choice % 10000;
}

static void toggle_vacuum(uint32_t choice) {
    database.vacuum_is_held = !database.vacuum_is_held;
}

static void fail_receiver(uint32_t choice) {
    world.receivers[choice % SUBSCRIPTIONS].down_until_ms = sim_now() + choice % 5000;
}

static void make_job_deadly(uint32_t choice) {
    if (!world.deadly) {
        world.deadly = &database.subscriptions[choice % SUBSCRIPTIONS].rows[choice % SEQS];
    }
}

static void toggle_pause(void *arg) {
    struct model_subscription *subscription = arg;
    subscription->paused = !subscription->paused;
    subscription->version++;
}

static void pause_subscription(uint32_t choice) {
    toggle_pause(&database.subscriptions[choice % SUBSCRIPTIONS]);
    sim_after(choice % 5000, toggle_pause, &database.subscriptions[choice % SUBSCRIPTIONS]);
}

// The job rows go back to what the standby has. The relay enqueues newer jobs again.
static void promote_standby(void *arg) {
    const struct database *standby = arg;
    if (standby->timeline != database.timeline) { // it followed a primary that has been replaced
        return;
    }
    database.timeline++;
    sim_trace("the standby takes over");
    for (int i = 0; i < SUBSCRIPTIONS; i++) {
        for (int seq = 0; seq < SEQS; seq++) {
            struct row *row = &database.subscriptions[i].rows[seq], old = standby->subscriptions[i].rows[seq];
            *row = old.state == ROW_UNWRITTEN && row->state != ROW_UNWRITTEN ? (struct row){.state = ROW_READY} : old;
        }
        world.receivers[i].next_allowed_ms = 0;
    }
    for (struct request *request = world.requests; request; request = request->next) {
        request->revoked = request->revoked || database_row(request->ref)->token != request->ref.token;
    }
    memset(database.sessions, 0, sizeof database.sessions);
    for (uint32_t i = 0; i < PROCESSES; i++) {
        if (victim(i)) {
            process_break_connection(victim(i), 0, sim_between(0, 500), sim_between(100, 3000));
        }
    }
}

static void fail_over(uint32_t choice) {
    uint32_t lag_ms = choice % (fleet.batch > 0 ? 6000 : 1000); // a chain takes seconds
    sim_after(lag_ms, promote_standby, memcpy(sim_alloc(sizeof database), &database, sizeof database));
}

static const struct sim_fault faults[] = {
    {"SIGKILL", kill_process},
    {"SIGTERM", stop_process},
    {"a way out breaks", break_way_out},
    {"one more process", add_process},
    {"a session ends", end_session},
    {"answers are lost, and requests run twice", lose_answers},
    {"an answer is late", delay_answer},
    {"statements fail", fail_statements},
    {"NOTIFY is lost", lose_notifications},
    {"a job commits late, below claimed ones", open_writer},
    {"vacuum is held back, or goes on", toggle_vacuum},
    {"a receiver is down", fail_receiver},
    {"a job kills its process", make_job_deadly},
    {"a subscription is paused", pause_subscription},
    {"a failover loses the tail", fail_over},
    {0},
};

// ---- invariants

static void check(void) {
    for (const struct request *request = world.requests; request; request = request->next) {
        const struct row *row = database_row(request->ref);
        if (request->process->lane && !request->revoked) {
            sim_require(row->state == ROW_READY && row->token == request->ref.token, "a job was taken from its holder");
            sim_require(row->lease_until_ms >= sim_now(), "a request outlived its lease");
        }
    }
}

static bool drained(void) {
    for (int i = 0; i < SUBSCRIPTIONS; i++) {
        for (int seq = SEQS - 1; seq >= 0; seq--) {
            const struct row *row = &database.subscriptions[i].rows[seq];
            sim_require(row->state != ROW_DELIVERED || world.receivers[i].accepted[seq],
                        "a job ended without arriving");
            if (row->state != ROW_DELIVERED && row->state != ROW_POISONED) {
                return false;
            }
        }
    }
    for (int i = 0; i < PROCESSES; i++) {
        const struct process *process = fleet.running[i];
        if (process && !lane_is_drained(process->lane, process_now(process))) {
            return false;
        }
    }
    return true;
}

static void finish(void) {
    if (fleet.batch > 0) {
        order_finish();
    }
    for (int i = 0; i < PROCESSES; i++) {
        struct process *process = fleet.running[i];
        if (process) {
            sim_require(!memchr(process->unwritten, true, sizeof process->unwritten), "the end of an attempt was lost");
            lane_free(process->lane);
        }
    }
}

static bool run_world(const char *name, void (*start_world)(void)) {
    static const struct metric metrics[] = {
#define METRIC(kind, id, name, labels, help) [METRIC_##id] = {METRIC_##kind, name, labels, help},
#include "dispatcher/metrics.def"
#undef METRIC
    };
    metrics_init(metrics, METRIC_COUNT);
    const struct sim_world lanes = {.name = name,
                                    .load_ms = LOAD_MS,
                                    .drain_ms = 180000,
                                    .faults = faults,
                                    .start = start_world,
                                    .check = check,
                                    .drained = drained,
                                    .finish = finish};
    return sim_run(&lanes);
}

START_TEST(lanes_deliver_every_job) {
    ck_assert(run_world("lanes_deliver_every_job", start_webhooks));
}
END_TEST

START_TEST(brokers_get_each_subject_in_order) {
    ck_assert(run_world("brokers_get_each_subject_in_order", start_brokers));
}
END_TEST

START_TEST(batches_lose_only_their_bad_events) {
    ck_assert(run_world("batches_lose_only_their_bad_events", start_batches));
}
END_TEST

static void add_tests(Suite *suite) {
    tcase_add_test(suite_case(suite, "batches", 600), batches_lose_only_their_bad_events);
    tcase_add_test(suite_case(suite, "lane", 600), lanes_deliver_every_job);
    tcase_add_test(suite_case(suite, "order", 600), brokers_get_each_subject_in_order);
}

int main(void) {
    return suite_main("sim", add_tests);
}
