// destinations: those of one subscription that fail while their broker works. They could delay the others in two ways,
// and this prevents both. Pure.
//
// By number: a claim takes the oldest jobs, so enough retries would fill every claim. They are spaced out, and
// all destinations share one rate.
// By time: a batch lasts as long as its last message. So a destination that fails slowly is *silent*: it gets one probe
// at a time, on a connection aside, and its other messages fail without being sent. So does one whose refusal
// takes other messages with it.
#pragma once
#include "common/broker/broker_message.h"

constexpr int DESTINATIONS_MOST = 65536;     // further ones count as one
constexpr int DESTINATION_PROBES_MOST = 200; // at one time, because each holds a slot of the subscription for seconds
constexpr int DESTINATION_SILENT_MS = 1000;

enum route { ROUTE_MAIN, ROUTE_ASIDE, ROUTE_PROBE, ROUTE_NONE };

struct destinations {
    struct destination *by_name;
    bool shares_line;       // there is no connection aside, so probes must leave time for other batches
    uint64_t rest_until_ms; // no probe before this
    uint64_t review_ms;     // of the next review
    unsigned busy;          // destinations that have had retries ahead since the last review
    unsigned probes;        // in flight
};

// How a message is to be sent. With ROUTE_NONE, it has been given its destination's last fault.
enum route destinations_route(struct destinations *all, struct broker_message *message, uint64_t now_ms);
// Call it when a batch has ended, and then destinations_learn for each of its messages.
void destinations_review(struct destinations *all, uint64_t now_ms);
// took_ms is the batch's time. Returns the least delay of the message's retry.
uint64_t destinations_learn(struct destinations *all, const struct broker_message *message, enum route route,
                            uint64_t took_ms, uint64_t now_ms);
void destinations_close(struct destinations *all);
