#include "tests/support/sim.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

constexpr int DEFAULT_SEEDS = 200;
constexpr int MOST_FAULTS = 12;
constexpr int MOST_STEPS = 5000000; // of one run: more means that a core spins
constexpr int TRACE_LINES = 60;
constexpr int LINE_BYTES = 200;

struct strike {
    uint64_t at_ms;
    const struct sim_fault *fault;
    uint32_t choice;
};

struct step {
    uint64_t at_ms, serial;
    void (*run)(void *arg);
    void *arg;
};

struct block {
    struct block *next;
    max_align_t bytes[];
};

static struct run {
    uint64_t now_ms, serial;
    struct random random;
    struct step *steps; // a binary heap, earliest first
    size_t step_count, step_capacity;
    struct block *blocks;
} run;

// Runs happen in a child process, so a failed assert or a crash of a core is reported like a broken invariant.
// The child writes to this shared memory.
static struct report {
    uint64_t seed;
    struct strike schedule[MOST_FAULTS];
    size_t fault_count;
    char failure[LINE_BYTES];
    bool tracing;
    char trace[TRACE_LINES][LINE_BYTES];
    size_t trace_count;
} *report;

// ---- what a world uses

uint64_t sim_now(void) {
    return run.now_ms;
}

static bool is_earlier(const struct step *a, const struct step *b) {
    return a->at_ms != b->at_ms ? a->at_ms < b->at_ms : a->serial < b->serial;
}

void sim_after(uint64_t delay_ms, void (*step)(void *arg), void *arg) {
    if (run.step_count == run.step_capacity) {
        run.step_capacity = 2 * run.step_capacity + 64;
        run.steps = memory_resize(run.steps, run.step_capacity, sizeof *run.steps);
    }
    struct step added = {run.now_ms + delay_ms, run.serial++, step, arg};
    size_t at = run.step_count++;
    for (; at > 0 && is_earlier(&added, &run.steps[(at - 1) / 2]); at = (at - 1) / 2) {
        run.steps[at] = run.steps[(at - 1) / 2];
    }
    run.steps[at] = added;
}

static struct step take_step(void) {
    struct step first = run.steps[0], last = run.steps[--run.step_count];
    size_t at = 0;
    for (size_t child = 1; child < run.step_count; at = child, child = 2 * at + 1) {
        child += child + 1 < run.step_count && is_earlier(&run.steps[child + 1], &run.steps[child]);
        if (is_earlier(&last, &run.steps[child])) {
            break;
        }
        run.steps[at] = run.steps[child];
    }
    run.steps[at] = last;
    return first;
}

void *sim_alloc(size_t bytes) {
    struct block *block = memory_alloc(sizeof *block + bytes);
    block->next = run.blocks;
    run.blocks = block;
    return block->bytes;
}

struct random *sim_random(void) {
    return &run.random;
}

uint64_t sim_between(uint64_t least, uint64_t most) {
    return least + (uint64_t)(random_next(&run.random) * (double)(most - least + 1));
}

bool sim_chance(double probability) {
    return random_next(&run.random) < probability;
}

void sim_trace(const char *format, ...) {
    if (!report->tracing) {
        return;
    }
    char *line = report->trace[report->trace_count++ % TRACE_LINES];
    int length = snprintf(line, LINE_BYTES, "%7" PRIu64 " ms  ", run.now_ms);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line + length, (size_t)(LINE_BYTES - length), format, arguments);
    va_end(arguments);
}

void sim_fail(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(report->failure, sizeof report->failure, format, arguments);
    va_end(arguments);
    sim_trace("FAILED");
    _exit(EXIT_FAILURE);
}

// ---- one run

static void on_strike(void *arg) {
    const struct strike *strike = arg;
    sim_trace("FAULT: %s", strike->fault->name);
    strike->fault->strike(strike->choice);
}

// removed: a bit for each fault of the seed's schedule that does not strike.
static void run_seed(const struct sim_world *world, uint64_t seed, unsigned removed) {
    run = (struct run){.random = {seed}};
    size_t kinds = 0;
    while (world->faults[kinds].name) {
        kinds++;
    }
    report->seed = seed;
    report->fault_count = sim_between(0, MOST_FAULTS);
    for (size_t i = 0; i < report->fault_count; i++) {
        struct strike *strike = &report->schedule[i];
        strike->at_ms = sim_between(0, world->load_ms - 1);
        strike->fault = &world->faults[sim_between(0, kinds - 1)];
        strike->choice = (uint32_t)sim_between(0, UINT32_MAX);
        if (!(removed & 1u << i)) {
            sim_after(strike->at_ms, on_strike, strike);
        }
    }
    world->start();
    while (run.now_ms < world->load_ms || !world->drained()) {
        sim_require(run.step_count > 0, "nothing is scheduled, but work is left");
        sim_require(run.serial < MOST_STEPS, "too many steps: something spins");
        sim_require(run.now_ms <= world->load_ms + world->drain_ms, "it did not drain in time");
        struct step step = take_step();
        run.now_ms = step.at_ms;
        step.run(step.arg);
        world->check();
    }
    world->finish();
    for (struct block *next; run.blocks; run.blocks = next) {
        next = run.blocks->next;
        free(run.blocks);
    }
    free(run.steps);
}

static bool seeds_pass(const struct sim_world *world, uint64_t first, uint64_t last, unsigned removed) {
    snprintf(report->failure, sizeof report->failure, "an assert failed, or the process crashed or leaked");
    fflush(nullptr);
    pid_t child = fork();
    if (child == 0) {
        log_init("sim", LOG_OFF, LOG_LOGFMT);
        for (uint64_t seed = first; seed <= last; seed++) {
            run_seed(world, seed, removed);
        }
        exit(EXIT_SUCCESS);
    }
    int status;
    return child > 0 && waitpid(child, &status, 0) == child && status == 0;
}

// ---- a seed that failed

// Returns the faults without which the seed still fails.
static unsigned shrink(const struct sim_world *world, uint64_t seed) {
    unsigned removed = 0, before;
    do {
        before = removed;
        for (size_t i = 0; i < report->fault_count; i++) {
            if (!(removed & 1u << i) && !seeds_pass(world, seed, seed, removed | 1u << i)) {
                removed |= 1u << i;
            }
        }
    } while (removed != before);
    return removed;
}

static void print_failure(const struct sim_world *world, uint64_t seed) {
    unsigned removed = shrink(world, seed);
    report->tracing = true;
    seeds_pass(world, seed, seed, removed);
    for (size_t i = report->trace_count > TRACE_LINES ? report->trace_count - TRACE_LINES : 0; i < report->trace_count;
         i++) {
        fprintf(stderr, "%s\n", report->trace[i % TRACE_LINES]);
    }
    fprintf(stderr, "The schedule, shrunk from %zu faults to %zu:\n", report->fault_count,
            report->fault_count - (size_t)__builtin_popcount(removed));
    for (size_t i = 0; i < report->fault_count; i++) {
        if (!(removed & 1u << i)) {
            fprintf(stderr, "%7" PRIu64 " ms  %s\n", report->schedule[i].at_ms, report->schedule[i].fault->name);
        }
    }
    fprintf(stderr, "seed %" PRIu64 " failed: %s\n", seed, report->failure);
    fprintf(stderr, "Replay it: dev/test --suite sim --filter %s --seed %" PRIu64 "\n", world->name, seed);
}

static uint64_t setting(const char *name, uint64_t fallback) {
    const char *text = getenv(name);
    return text ? strtoull(text, nullptr, 10) : fallback;
}

bool sim_run(const struct sim_world *world) {
    report = mmap(nullptr, sizeof *report, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (report == MAP_FAILED) {
        abort();
    }
    uint64_t last = setting("ROWBELL_TEST_SEED", setting("ROWBELL_TEST_SEEDS", DEFAULT_SEEDS));
    bool passed = seeds_pass(world, setting("ROWBELL_TEST_SEED", 1), last, 0);
    if (!passed) {
        print_failure(world, report->seed);
    }
    munmap(report, sizeof *report);
    return passed;
}
