#include "common/base/random.h"
#include "common/base/clock.h"
#include <sys/random.h>

// SplitMix64 (Steele, Lea and Flood 2014).
double random_next(struct random *random) {
    uint64_t bits = random->state += 0x9e3779b97f4a7c15u;
    bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9u;
    bits = (bits ^ bits >> 27) * 0x94d049bb133111ebu;
    return (double)((bits ^ bits >> 31) >> 11) * 0x1p-53;
}

struct random *random_of_process(void) {
    static struct random random;
    if (random.state == 0 && getrandom(&random.state, sizeof random.state, GRND_NONBLOCK) != sizeof random.state) {
        random.state = clock_ns(); // early at boot the system may have no entropy yet
    }
    return &random;
}

double random_unit(void) {
    return random_next(random_of_process());
}
