// The relay's machine on a strict fake of its store: every operation is answered by the test, so each order of
// events can be played without a clock or a database.
#pragma once
#include "relay/relay.h"

enum operation { NOTHING, PASS, LIST, EXAMINE, RETRY, FAIL, WAIT, FALL_ASLEEP };

struct store_fake {
    enum operation in_flight; // at most one: the contract of relay_store.h
    int64_t seq;
    enum relay_suspects which;
    uint64_t wait_ms;
    int fails;
    bool drained;
    bool awake; // as the writers see it
    size_t retry_count;
    bool probe_first;
    uint64_t now_ms;
    int after_subscription;
    unsigned limit_ms;
    char skip[200], aside[200]; // keys, each with a space behind it
    bool patient;
    int put_aside;
};

extern struct store_fake fake;
extern struct relay relay;

void start(bool once);
struct error sql_failure(const char *sqlstate);

// Each ends the operation in flight, and fails the test if that is another one.
void ends(enum operation operation);
void pass_ends(int64_t events, const char *sqlstate);
void list_ends(size_t count);
void examine_ends(int subscription, const char *key, bool slow);
void retry_ends(const char *sqlstate);
void fail_ends(bool counted, bool poisoned);
void timer_fires(void);
