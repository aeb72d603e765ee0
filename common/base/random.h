// random: pseudo-random numbers for jitter. Never use them for secrets.
//
// A pure core is given a struct random by its owner, so a simulation can repeat a run from its seed.
#pragma once
#include <stdint.h>

struct random {
    uint64_t state; // the seed; any value is valid
};

double random_next(struct random *random); // uniform in [0, 1)
struct random *random_of_process(void);    // seeded by the system, so processes that start together differ
double random_unit(void);                  // random_next of the process's source
