// fleet: model processes. Each has a real lane, a clock of its own, and a connection that can be slow or break.
#pragma once
#include "dispatcher/lane/lane.h"
#include "tests/dispatcher/sim/database.h"

constexpr int PROCESSES = 3;
constexpr int CONCURRENCY = 6;
constexpr int BROKER_CONCURRENCY = 32;
constexpr int DEADLINE_MS = 8000;
constexpr int DEFER_MS = 250;

struct connection;

struct process {
    int id;            // also the owner part of its tokens
    struct lane *lane; // NULL after its death
    struct sink sink;
    struct connection *connection; // NULL while it has none
    uint64_t clock_offset_ms, tick_ms;
    bool stopping;
    bool defers;                                      // results may wait, as with the default pace
    const char *fault;                                // of its way out
    uint64_t first_loss_ms;                           // when it first lost a session or died; 0: never
    uint64_t delay_next_ms;                           // the next answer is this late
    const char *fail_next;                            // the next request fails with this SQLSTATE
    uint64_t down_ms;                                 // when its lane last heard of a lost session, by its own clock
    uint64_t round_began_ms;                          // of the round that was answered last
    const struct subscription *newest[SUBSCRIPTIONS]; // the versions that its lane has loaded last
    bool unwritten[SUBSCRIPTIONS][SEQS];              // an attempt has ended, and the database has not seen its end
};

extern struct fleet {
    struct process *running[PROCESSES]; // NULL: a free place
    struct process *by_id[64];
    int started;
    int concurrency;
    int moves;              // how many shards were released
    int batch;              // of the sinks
    uint64_t deaf_until_ms; // NOTIFY is lost until then
    size_t (*measure)(void *process, const struct delivery *delivery);
    void (*send)(void *process, const struct delivery *delivery, sink_done *done, void *done_arg);
} fleet;

void fleet_notify(int subscription_id, int64_t lowest);
void process_start(void *unused); // if a place is free
uint64_t process_now(const struct process *process);
uint64_t process_shards(const struct process *process); // as the database sees them
void process_tick(struct process *process);             // after each input
void process_kill(struct process *process, uint64_t restart_ms);
// The server ends the session after server_ms. The process notices after client_ms, and is then offline for offline_ms.
// No answer arrives from now on. Requests still run while the server has the session.
void process_break_connection(struct process *process, uint64_t server_ms, uint64_t client_ms, uint64_t offline_ms);
