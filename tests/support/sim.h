// sim: runs a world (real cores, model surroundings) in one process, on simulated time, from a seed.
//
// The seed gives a schedule of faults and every other random choice. A run has two periods. In the first, the world is
// under load and faults strike. In the second, it must drain. Invariants are checked after every step. When a seed
// fails, faults are removed from its schedule as long as it still fails; then that run is printed with its trace.
#pragma once
#include "common/base/random.h"
#include <stddef.h>
#include <stdint.h>

struct sim_fault {
    const char *name; // NULL ends the table
    // choice is a random number from the schedule. It selects the victim or the duration, and survives shrinking.
    void (*strike)(uint32_t choice);
};

struct sim_world {
    const char *name;  // of its test
    uint64_t load_ms;  // length of the first period
    uint64_t drain_ms; // the second period must not take longer
    const struct sim_fault *faults;
    void (*start)(void);   // builds the world from nothing and schedules its first steps
    void (*check)(void);   // invariants, after every step
    bool (*drained)(void); // asked after every step of the second period
    void (*finish)(void);  // last checks; frees the world. Steps that are still scheduled are dropped
};

// Runs the seeds that dev/test asks for (--seeds, --seed). Returns false, after a report on stderr, if one fails.
[[nodiscard]] bool sim_run(const struct sim_world *world);

uint64_t sim_now(void); // milliseconds since the start of the run
// Schedules a step. Steps that are due at the same time run in the order of these calls.
void sim_after(uint64_t delay_ms, void (*step)(void *arg), void *arg);
void *sim_alloc(size_t bytes); // zeroed; freed at the end of the run

struct random *sim_random(void);
uint64_t sim_between(uint64_t least, uint64_t most); // uniform; includes both ends
bool sim_chance(double probability);

// A line of the trace. It is formatted only in the run that is reported.
[[gnu::format(printf, 1, 2)]]
void sim_trace(const char *format, ...);
[[noreturn, gnu::format(printf, 1, 2)]]
void sim_fail(const char *format, ...);
#define sim_require(condition, ...) ((condition) ? (void)0 : sim_fail(__VA_ARGS__))
