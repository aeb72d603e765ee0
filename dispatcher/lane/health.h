// health: how many requests a receiver gets at once, judged by its answers. A circuit breaker with a limit. Pure.
//
//   WELL --5 faults in a row--> FAILING <--> PROBING --an answer that is no fault--> WELL, with a slow start
//
// WELL: the concurrency starts at max_in_flight. Overload halves it. It grows by one each time that so many were
// answered without a fault, up to max_in_flight. headroom.h decides on more.
// FAILING: one probe at a time, 500 ms apart at first; the wait doubles up to 30 s.
// Slow start: a concurrency of one, and a ramp (rate_limit.h) that spreads the backlog over ten seconds.
//
// A declined event (3xx, 4xx) is no fault, or a few bad events would keep the good ones behind probes. They may all
// be of one type, so they do not slow the receiver. But a 401 or a redirect is about the endpoint: after
// HEALTH_TURNED_AWAY of these in a row, it gets one request at a time.
//
// A search for the bad events of a batch causes faults too. So a delivery that follows a split, and thereby shows that
// the receiver is up, excuses the next HEALTH_EXCUSES faults that an event may have caused.
#pragma once
#include "dispatcher/lane/rate_limit.h"
#include "dispatcher/lane/sink.h"
#include <stdint.h>

constexpr int HEALTH_FAULTS = 5;
constexpr int HEALTH_EXCUSES = 32;
constexpr int HEALTH_PROBE_FIRST_MS = 500;
constexpr int HEALTH_PROBE_MOST_MS = 30000;
constexpr int HEALTH_TURNED_AWAY = 100;

struct health {
    enum { HEALTH_WELL, HEALTH_FAILING, HEALTH_PROBING } state;
    int max_in_flight;
    bool batches; // set after health_init: as in struct sink, and the concurrency is always max_in_flight
    double concurrency;
    uint64_t shrink_ms; // the concurrency is not halved again before this: one overload hits all requests in flight
    int faults;         // in a row
    int turned_away;    // answers in a row, up to HEALTH_TURNED_AWAY
    bool was_split;     // a batch was, since the last delivery or outage
    int excuses;        // that are left
    uint64_t probe_ms, probe_wait_ms;
    struct ramp ramp;
};

void health_init(struct health *health, int max_in_flight, bool failing, uint64_t now_ms);
int health_concurrency(const struct health *health);             // requests that may be in flight
int health_allows(const struct health *health, uint64_t now_ms); // requests that may begin now; INT_MAX: any number
uint64_t health_next_ms(const struct health *health);            // when health_allows is above 0
void health_sent(struct health *health, int count);
void health_probe_now(struct health *health, uint64_t now_ms);
void health_split(struct health *health);                 // a batch was split
bool health_accepts_nothing(const struct health *health); // then it gets one request at a time
// True for a fault that one event of the request may have caused, as by an exception, a crash or an endless loop.
bool health_may_blame_event(const struct attempt_outcome *outcome);
// in_flight includes this attempt. unit is a random number, uniform in [0, 1).
void health_learn(struct health *health, const struct attempt_outcome *outcome, int in_flight, uint64_t now_ms,
                  double unit);
