// Receivers as they are in the field (G7): their answers vary, they queue, and many are slow. It runs the lane's queues
// with a dispatcher's 256 slots, and a round every ROUND_MS.
#include "common/base/random.h"
#include "dispatcher/lane/queue.h"
#include "tests/support/fixture.h"
#include "tests/support/sim.h"
#include <limits.h>
#include <math.h>
#include <sys/param.h>

constexpr int TOTAL = 256;
constexpr int RECEIVERS_MOST = 512;
constexpr int WORKERS_MOST = 16;
constexpr int MEAN_MS = 200;
constexpr int ENDLESS = INT_MAX / 2;

enum shape { CONSTANT, UNIFORM, EXPONENTIAL, LONG_TAIL, TWO_MODES, RARE_STALL, SHAPES };

struct receiver {
    struct queue *queue;
    enum shape shape;
    double mean_ms;
    int workers; // further requests wait for one of them; 0: no limit
    uint64_t free_ms[WORKERS_MOST];
    int jobs; // that wait for a slot
    int sent;
    uint64_t sent_ms;
    double slot_rounds; // its requests in flight, summed over the rounds that are measured
    int peak;           // their most
};

struct request {
    struct receiver *receiver;
    uint64_t started_ms;
};

static struct world {
    struct queue_table table;
    struct receiver receivers[RECEIVERS_MOST];
    int count, in_flight;
    uint64_t round_ms;
    void (*after_round)(void);
} world;

// ---- receivers

// A random multiple of the mean.
static double draw(enum shape shape) {
    double unit = random_next(sim_random());
    switch (shape) {
    case UNIFORM:
        return 0.5 + unit;
    case EXPONENTIAL:
        return -log(1 - unit);
    case LONG_TAIL: // Pareto, up to 50 times the mean
        return fmin(0.5 / sqrt(1 - unit), 50);
    case TWO_MODES:
        return unit < 0.8 ? 0.1 : 4.6;
    case RARE_STALL:
        return unit < 0.99 ? 0.75 : 25.75;
    default:
        return 1;
    }
}

static uint64_t answer_after_ms(struct receiver *receiver) {
    uint64_t work_ms = 1 + (uint64_t)(receiver->mean_ms * draw(receiver->shape)), *free_ms = receiver->free_ms;
    if (receiver->workers == 0) {
        return work_ms;
    }
    for (int i = 1; i < receiver->workers; i++) {
        free_ms = receiver->free_ms[i] < *free_ms ? &receiver->free_ms[i] : free_ms;
    }
    *free_ms = MAX(*free_ms, sim_now()) + work_ms;
    return *free_ms - sim_now();
}

static void answer(void *arg) {
    const struct request *request = arg;
    struct queue *queue = request->receiver->queue;
    struct attempt_outcome outcome = {.verdict = VERDICT_DELIVERED, .class = CLASS_DELIVERED, .status = 200};
    outcome.total_ms = (double)(sim_now() - request->started_ms);
    queue_learn(queue, &outcome, sim_now(), 0.5);
    queue_return_slot(queue, queue->version, 0, request->started_ms, sim_now());
    world.in_flight--;
}

static void send_one(struct receiver *receiver) {
    struct request *request = sim_alloc(sizeof *request);
    *request = (struct request){receiver, sim_now()};
    queue_take_slot(receiver->queue, 0, sim_now());
    receiver->jobs--;
    receiver->sent++;
    world.in_flight++;
    sim_after(answer_after_ms(receiver), answer, request);
}

// ---- the lane

static void run_round(void *unused) {
    static struct job_claim claims[RECEIVERS_MOST];
    for (struct receiver *receiver = world.receivers; receiver < world.receivers + world.count; receiver++) {
        receiver->queue->may_have_jobs = receiver->jobs > 0;
    }
    size_t count =
        queue_table_choose(&world.table, ALL_SHARDS, TOTAL, TOTAL - world.in_flight, sim_now(), claims, RECEIVERS_MOST);
    for (size_t i = 0; i < count; i++) {
        struct receiver *receiver = &world.receivers[claims[i].subscription_id - 1];
        sim_trace("receiver %d gets %d slots, and has %d", receiver->queue->id, claims[i].slots,
                  receiver->queue->in_flight);
        for (int slots = MIN(claims[i].slots, receiver->jobs); slots > 0; slots--) {
            send_one(receiver);
        }
    }
    world.after_round();
    sim_after(world.round_ms, run_round, nullptr);
}

static bool prepare(void *arg, struct subscription *subscription, struct error *ret_error) {
    return true;
}

static void forget(void *arg, struct subscription *subscription) {
}

static struct receiver *add(int64_t customer, struct receiver receiver) {
    struct subscription_change change = {.id = world.count + 1,
                                         .name = "hook",
                                         .kind = "webhook",
                                         .state = "active",
                                         .settings = "{}",
                                         .secrets = "[]",
                                         .version = "1",
                                         .customer = customer,
                                         .failing_ms = -1,
                                         .idle_ms = -1};
    queue_table_apply(&world.table, &change, sim_now());
    receiver.queue = queue_find(&world.table, change.id);
    world.receivers[world.count] = receiver;
    return &world.receivers[world.count++];
}

static void begin(uint64_t round_ms, void (*after_round)(void)) {
    static const struct sink sink = {.prepare = prepare, .forget = forget};
    world = (struct world){.round_ms = round_ms, .after_round = after_round};
    queue_table_init(&world.table, &sink);
    sim_after(1, run_round, nullptr);
}

static void check(void) {
    sim_require(world.in_flight <= TOTAL, "the concurrency is exceeded");
}

static void end(void) {
    for (struct receiver *receiver = world.receivers; receiver < world.receivers + world.count; receiver++) {
        while (receiver->queue->in_flight > 0) {
            queue_return_slot(receiver->queue, receiver->queue->version, 0, sim_now(), sim_now());
        }
    }
    queue_table_close(&world.table);
}

// ---- answers that vary, and a receiver that queues

enum : int { STEADY, VARYING, QUEUEING, CHANGES_MS = 5000, MEASURE_MS = 25000, SHAPES_END_MS = 40000 };

static void measure(void) {
    for (struct receiver *receiver = world.receivers; receiver < world.receivers + world.count; receiver++) {
        if (sim_now() >= MEASURE_MS) {
            receiver->slot_rounds += receiver->queue->in_flight;
            receiver->peak = MAX(receiver->peak, receiver->queue->in_flight);
        }
    }
}

static void set_speed(double factor) {
    world.receivers[VARYING].mean_ms = MEAN_MS / factor;
    world.receivers[QUEUEING].mean_ms = MEAN_MS / factor * world.receivers[QUEUEING].workers / WORKERS_MOST;
}

static void settle_speed(void *unused) {
    set_speed(1);
}

// Until CHANGES_MS.
static void speed_up(uint32_t choice) {
    set_speed(2 + choice % 3);
}

static void start_shapes(void) {
    begin(10, measure);
    int64_t customer = (int64_t)sim_between(0, 1);
    add(0, (struct receiver){.mean_ms = MEAN_MS, .jobs = ENDLESS});
    add(customer, (struct receiver){.shape = (enum shape)sim_between(UNIFORM, SHAPES - 1), .jobs = ENDLESS});
    add(0, (struct receiver){.shape = (enum shape)sim_between(CONSTANT, SHAPES - 1),
                             .workers = (int)sim_between(1, WORKERS_MOST),
                             .jobs = ENDLESS});
    set_speed(sim_chance(0.3) ? 0.1 : 1); // a cold start
    sim_after(2, settle_speed, nullptr);
    sim_after(CHANGES_MS, settle_speed, nullptr);
}

static bool shapes_are_measured(void) {
    return sim_now() >= SHAPES_END_MS;
}

// With equal mean times, the requests a second are as the requests in flight. Those do not depend on the draws.
static void finish_shapes(void) {
    const struct receiver *all = world.receivers;
    double rounds = (double)(SHAPES_END_MS - MEASURE_MS) / (double)world.round_ms;
    double steady = all[STEADY].slot_rounds / rounds, varying = all[VARYING].slot_rounds / rounds;
    double queueing = all[QUEUEING].slot_rounds / rounds;
    // A receiver with rare long answers may take until now to be measured again after its change of speed.
    double least = all[VARYING].shape != UNIFORM ? 0.4 : 0.99;
    double most = all[QUEUEING].shape <= UNIFORM ? 22 : 52;
    sim_require(steady > SUBSCRIPTION_CONCURRENCY_MOST - 1, "the steady receiver has %.0f requests in flight", steady);
    sim_require(varying >= least * steady && all[VARYING].peak == SUBSCRIPTION_CONCURRENCY_MOST,
                "a receiver of shape %d has %.0f in flight, at most %d", all[VARYING].shape, varying,
                all[VARYING].peak);
    sim_require(queueing <= most, "%d workers of shape %d have %.0f in flight", all[QUEUEING].workers,
                all[QUEUEING].shape, queueing);
    end();
}

START_TEST(only_a_receiver_that_queues_gets_fewer_requests) {
    static const struct sim_fault faults[] = {{"the receivers are faster for a while", speed_up}, {0}};
    static const struct sim_world shapes = {.name = "only_a_receiver_that_queues_gets_fewer_requests",
                                            .load_ms = CHANGES_MS,
                                            .drain_ms = SHAPES_END_MS,
                                            .faults = faults,
                                            .start = start_shapes,
                                            .check = check,
                                            .drained = shapes_are_measured,
                                            .finish = finish_shapes};
    ck_assert(sim_run(&shapes));
}
END_TEST

// The mean number of requests that it may have at once, while `count` answers vary around mean_ms at any load.
static double mean_limit(struct headroom *headroom, double mean_ms, int count, struct random *random, uint64_t *now) {
    double sum = 0;
    for (int i = 0; i < count; i++) {
        int limit = SUBSCRIPTION_MAX_IN_FLIGHT + (int)headroom->slots;
        *now += (uint64_t)mean_ms / (uint64_t)limit;
        headroom_learn(headroom, mean_ms * (0.5 + random_next(random)), limit, true, *now);
        sum += limit;
    }
    return sum / count;
}

START_TEST(a_receiver_that_became_slower_by_any_share_regains_its_requests) {
    struct random random = {1};
    for (int slower_ms = 200; slower_ms <= 400; slower_ms++) {
        struct headroom headroom = {.most = SUBSCRIPTION_CONCURRENCY_MOST - SUBSCRIPTION_MAX_IN_FLIGHT};
        uint64_t now = 1000;
        mean_limit(&headroom, 200, 2000, &random, &now);
        double limit = mean_limit(&headroom, slower_ms, 10000, &random, &now);
        ck_assert_msg(limit >= 60, "%.1f requests at %d ms", limit, slower_ms); // one new measurement costs about 3
    }
}
END_TEST

// ---- slow customers

// The first four receivers are bystanders, which get a burst of jobs now and then.
enum : int { OWN_SLOW, OWN_QUICK, OTHER_SLOW, OTHER_QUICK, BYSTANDERS, BURST = 12 };
constexpr int SETTLED_MS = 45000;
constexpr int CROWD_END_MS = 70000;

// The slow customers, and how many jobs of a burst each bystander must begin at once: while those become slow, which
// may be with many requests in flight, and from SETTLED_MS on.
static const struct crowd {
    int customers, endpoints;
    int at_first[BYSTANDERS], later[BYSTANDERS];
} crowds[] =
    {
        {1, 10, {BURST, BURST, BURST, BURST}, {BURST, BURST, BURST, BURST}},
        {1, 20, {BURST, BURST, BURST, BURST}, {BURST, BURST, BURST, BURST}},
        {5, 20, {8, 1, 1, 1}, {BURST, BURST, 1, BURST}},
        {20, 20, {1, 1, 0, 1}, {BURST, BURST, 1, BURST}},
        {100, 1, {1, 1, 0, 0}, {BURST, BURST, 1, BURST}},
        {300, 1, {1, 1, 0, 0}, {BURST, BURST, 0, BURST}},
},
  *crowd;

static bool has_burst[BYSTANDERS];

static void check_bursts(void) {
    const int *least = sim_now() < SETTLED_MS ? crowd->at_first : crowd->later;
    for (int i = 0; i < BYSTANDERS; i++) {
        int begun = BURST - world.receivers[i].jobs;
        sim_require(!has_burst[i] || begun >= least[i], "bystander %d begins %d jobs beside %d customers with %d", i,
                    begun, crowd->customers, crowd->endpoints);
        has_burst[i] = false;
    }
}

// One bystander at a time, when it is idle.
static void burst(void *unused) {
    int i = (int)sim_between(0, BYSTANDERS - 1);
    if (world.receivers[i].jobs + world.receivers[i].queue->in_flight == 0) {
        world.receivers[i].jobs = BURST;
        has_burst[i] = true;
    }
    sim_after(sim_between(1500, 3000), burst, nullptr);
}

// All endpoints of a customer become slow and busy. Some have been quick before.
static void turn_slow(void *first) {
    double mean_ms = (double)sim_between(8000, 19000);
    for (struct receiver *receiver = first; receiver < (struct receiver *)first + crowd->endpoints; receiver++) {
        receiver->mean_ms = mean_ms;
        receiver->jobs = ENDLESS;
    }
}

static void turn_slow_early(uint32_t choice) {
    turn_slow(&world.receivers[BYSTANDERS + (int)(choice % (uint32_t)crowd->customers) * crowd->endpoints]);
}

static void start_crowd(void) {
    begin(700, check_bursts);
    crowd = &crowds[sim_between(0, sizeof crowds / sizeof *crowds - 1)];
    for (int i = 0; i < BYSTANDERS; i++) {
        bool is_slow = i == OWN_SLOW || i == OTHER_SLOW;
        add(i < OTHER_SLOW ? 0 : -i, (struct receiver){.mean_ms = is_slow ? 1200 : 20, .jobs = 1});
        has_burst[i] = false;
    }
    uint64_t spread_ms = sim_chance(0.5) ? 0 : 10000;
    for (int customer = 1; customer <= crowd->customers; customer++) {
        struct receiver endpoint = {.shape = (enum shape)sim_between(CONSTANT, UNIFORM), .mean_ms = 20};
        endpoint.jobs = sim_chance(0.5);
        sim_after(2000 + sim_between(0, spread_ms), turn_slow, &world.receivers[world.count]);
        for (int i = 0; i < crowd->endpoints; i++) {
            add(customer, endpoint);
        }
    }
    sim_after(3000, burst, nullptr);
}

// Each slow endpoint has had turns too.
static bool crowd_is_served(void) {
    bool served = sim_now() >= CROWD_END_MS;
    for (int i = 0; served && i < world.count; i++) {
        served = world.receivers[i].sent > 2;
    }
    return served;
}

START_TEST(slow_customers_delay_neither_the_application_nor_others) {
    static const struct sim_fault faults[] = {{"a customer becomes slow early", turn_slow_early}, {0}};
    static const struct sim_world customers = {.name = "slow_customers_delay_neither_the_application_nor_others",
                                               .load_ms = 10000,
                                               .drain_ms = 3 * CROWD_END_MS,
                                               .faults = faults,
                                               .start = start_crowd,
                                               .check = check,
                                               .drained = crowd_is_served,
                                               .finish = end};
    ck_assert(sim_run(&customers));
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "receivers", 600);
    add_long_test(tcase, only_a_receiver_that_queues_gets_fewer_requests);
    add_long_test(tcase, a_receiver_that_became_slower_by_any_share_regains_its_requests);
    add_long_test(tcase, slow_customers_delay_neither_the_application_nor_others);
}

int main(void) {
    return suite_main("sim", add_tests);
}
