// headroom: how many requests a receiver gets at once in addition to those that health.h allows. Pure.
//
// More requests help only if the receiver does not queue them. So the headroom grows while the mean time of an answer
// stays near the mean without headroom, and shrinks otherwise. Single answers say nothing, because many receivers vary
// tenfold at any load: a mean counts as longer only beyond its standard error.
//
// A receiver that becomes much slower or faster for another reason loses its headroom too. It is then measured again,
// and regains it.
#pragma once
#include <stdint.h>

// Moving averages of the latest answers' times.
struct answer_times {
    int count;
    double mean_ms, variance;
};

struct headroom {
    double slots;
    int most;
    bool cautious;                    // the receiver has failed or refused requests, so the headroom grows slowly
    struct answer_times recent, base; // base: as without headroom
    uint64_t first_ms;                // when the first answer of `recent` came
};

// A request was delivered. `limit` includes the headroom, and may_grow says that it is what holds the receiver back.
void headroom_learn(struct headroom *headroom, double took_ms, int limit, bool may_grow, uint64_t now_ms);
// The receiver is overloaded. `kept` is the share that remains, from 0 to 1.
void headroom_cut(struct headroom *headroom, double kept);
