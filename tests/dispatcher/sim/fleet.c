#include "tests/dispatcher/sim/fleet.h"
#include "dispatcher/lane/shard.h"
#include "tests/support/sim.h"
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

struct fleet fleet;

// A copy of a request, and later its answer.
struct message {
    struct connection *connection; // NULL: not in flight
    uint64_t sent_ms;
    struct store_request request;
    struct store_item items[SUBSCRIPTIONS * 4];
    char versions[SUBSCRIPTIONS][VERSION_BYTES];
    struct reply reply;
    struct error error;
};

struct connection {
    struct process *process;
    struct session session;
    bool broken;
    uint64_t offline_ms;
    uint64_t last_request_ms, last_answer_ms; // when they arrive; each direction keeps its order
    struct message messages[STORE_OPERATIONS];
    // The arrays of the round in flight.
    struct job_end ends[SUBSCRIPTIONS * SEQS];
    const struct job_end *end_pointers[SUBSCRIPTIONS * SEQS];
    struct job_ref returns[SUBSCRIPTIONS * SEQS], renewals[SUBSCRIPTIONS * SEQS];
    struct job_claim claims[SUBSCRIPTIONS];
};

uint64_t process_now(const struct process *process) {
    return sim_now() + process->clock_offset_ms;
}

uint64_t process_shards(const struct process *process) {
    return process->connection ? process->connection->session.shards : 0;
}

static void on_timer(void *arg) {
    struct process *process = arg;
    if (process->tick_ms == process_now(process)) {
        process_tick(process);
    }
}

void process_tick(struct process *process) {
    if (!process->lane) {
        return;
    }
    uint64_t next_ms = lane_on_tick(process->lane, process_now(process));
    sim_require(next_ms > process_now(process), "a lane wants its next tick in the past");
    if (lane_is_stopped(process->lane)) {
        sim_require(lane_in_flight(process->lane) == 0, "a lane stopped with an attempt in flight");
        process_kill(process, 500);
    } else if (next_ms != process->tick_ms) {
        process->tick_ms = next_ms;
        sim_after(next_ms - process_now(process), on_timer, process);
    }
}

// ---- the connection

static void transmit(uint64_t *last_ms, uint64_t delay_ms, void (*arrive)(void *message), struct message *message) {
    *last_ms = MAX(*last_ms, sim_now() + delay_ms);
    sim_after(*last_ms - sim_now(), arrive, message);
}

static void answer_arrives(void *arg) {
    struct message *message = arg;
    struct process *process = message->connection->process;
    if (message->connection->broken) {
        return;
    }
    if (message->request.operation == STORE_ROUND) {
        process->round_began_ms = message->sent_ms;
    }
    message->connection = nullptr;
    message->reply.answer.received_ms = process_now(process);
    lane_on_answer(process->lane, &message->reply.answer, process_now(process));
    process_tick(process);
}

static void request_arrives(void *arg) {
    struct message *message = arg;
    struct connection *connection = message->connection;
    struct process *process = connection->process;
    const struct store_request *request = &message->request;
    if (!database_is_connected(&connection->session)) {
        return;
    }
    for (size_t i = 0; i < request->round.claim_count; i++) {
        sim_require(connection->session.shards & shard_bit(shard_of(request->round.claims[i].subscription_id)),
                    "a lane claimed without the shard");
    }
    fleet.moves += request->operation == STORE_RELEASE_SHARDS ? shard_count(request->shards) : 0;
    // The real store ends the session after an error about locks.
    if (process->fail_next && !request->shards && request->operation != STORE_STAND) {
        if (fleet.batch > 0 && sim_chance(0.3)) { // an error does not say that nothing was committed
            database_execute(&connection->session, request, &message->reply);
        }
        message->error.code = ERROR_SQL;
        memcpy(message->error.sqlstate, process->fail_next, sizeof message->error.sqlstate);
        message->reply.answer = (struct store_answer){.operation = request->operation, .error = &message->error};
        process->fail_next = sim_chance(0.8) ? process->fail_next : nullptr;
    } else {
        database_execute(&connection->session, request, &message->reply);
        for (size_t i = 0; i < request->round.end_count; i++) {
            struct job_ref job = request->round.ends[i]->ref;
            process->unwritten[database_index(job.subscription_id)][job.event_seq] = false;
        }
    }
    if (request->shards) {
        sim_trace("process %d has %d shards", process->id, shard_count(connection->session.shards));
    }
    transmit(&connection->last_answer_ms, sim_between(0, 8) + process->delay_next_ms, answer_arrives, message);
    process->delay_next_ms = 0;
}

static void copy_round(struct connection *connection, struct job_round *round) {
    for (size_t i = 0; i < round->end_count + round->split_count; i++) {
        connection->ends[i] = i < round->end_count ? *round->ends[i] : *round->splits[i - round->end_count];
        connection->end_pointers[i] = &connection->ends[i];
    }
    round->ends = connection->end_pointers;
    round->splits = connection->end_pointers + round->end_count;
    round->returns = memcpy(connection->returns, round->returns, round->return_count * sizeof *round->returns);
    round->renewals = memcpy(connection->renewals, round->renewals, round->renewal_count * sizeof *round->renewals);
    round->claims = memcpy(connection->claims, round->claims, round->claim_count * sizeof *round->claims);
}

static void send_request(void *arg, const struct store_request *request) {
    struct connection *connection = ((struct process *)arg)->connection;
    sim_require(connection, "a lane sent a request without a session");
    struct message *message = &connection->messages[request->operation];
    message->connection = connection;
    message->sent_ms = sim_now();
    message->request = *request;
    message->request.items = message->items;
    for (size_t i = 0; i < request->item_count; i++) {
        message->items[i] = request->items[i];
        if (request->items[i].version) {
            snprintf(message->versions[i], VERSION_BYTES, "%s", request->items[i].version);
            message->items[i].version = message->versions[i];
        }
    }
    if (request->operation == STORE_ROUND) {
        copy_round(connection, &message->request.round);
    }
    transmit(&connection->last_request_ms, sim_between(1, connection->broken ? 3000 : 8), request_arrives, message);
}

static void connect_process(void *arg) {
    struct process *process = arg;
    if (!process->lane) {
        return;
    }
    sim_trace("process %d connects", process->id);
    process->connection = sim_alloc(sizeof *process->connection);
    process->connection->process = process;
    process->connection->session.owner = process->id;
    database_connect(&process->connection->session);
    lane_on_up(process->lane);
    process_tick(process);
}

static void server_notices(void *arg) {
    const struct connection *connection = arg;
    database_disconnect(&connection->session);
}

static void client_notices(void *arg) {
    static const struct error lost = {.code = ERROR_CONNECT};
    struct connection *connection = arg;
    struct process *process = connection->process;
    if (!process->lane) {
        return;
    }
    for (enum store_operation operation = STORE_LOAD; operation < STORE_OPERATIONS; operation++) {
        if (connection->messages[operation].connection) {
            lane_on_answer(process->lane, &(struct store_answer){.operation = operation, .error = &lost},
                           process_now(process));
        }
    }
    process->connection = nullptr;
    process->down_ms = process_now(process);
    lane_on_down(process->lane);
    sim_after(connection->offline_ms, connect_process, process);
    process_tick(process);
}

void process_break_connection(struct process *process, uint64_t server_ms, uint64_t client_ms, uint64_t offline_ms) {
    struct connection *connection = process->connection;
    if (!connection || connection->broken) {
        return;
    }
    sim_trace("process %d loses its connection", process->id);
    connection->broken = true;
    connection->offline_ms = offline_ms;
    process->first_loss_ms = process->first_loss_ms ? process->first_loss_ms : sim_now();
    sim_after(server_ms, server_notices, connection);
    sim_after(client_ms, client_notices, connection);
}

struct notification {
    int subscription_id;
    int64_t lowest;
};

static void notification_arrives(void *arg) {
    const struct notification *notification = arg;
    for (int i = 0; i < PROCESSES; i++) {
        struct process *process = fleet.running[i];
        if (process && process->connection && !process->connection->broken) {
            int id = notification->subscription_id;
            if (sim_chance(0.2)) { // as the hint for very many subscriptions
                lane_on_jobs(process->lane, shard_bit(shard_of(id)), notification->lowest, process_now(process));
            } else {
                lane_on_jobs_of(process->lane, id, notification->lowest, process_now(process));
            }
            process_tick(process);
        }
    }
}

void fleet_notify(int subscription_id, int64_t lowest) {
    if (sim_now() >= fleet.deaf_until_ms) {
        struct notification *notification = sim_alloc(sizeof *notification);
        *notification = (struct notification){subscription_id, lowest};
        sim_after(sim_between(0, 10), notification_arrives, notification);
    }
}

// ---- life and death

static bool prepare(void *arg, struct subscription *subscription, struct error *ret_error) {
    struct process *process = arg;
    process->newest[database_index(subscription->id)] = subscription;
    return true;
}

static void forget(void *arg, struct subscription *subscription) {
}

static const char *find_fault(void *arg) {
    const struct process *process = arg;
    return process->fault;
}

void process_start(void *unused) {
    int place = 0;
    while (place < PROCESSES && fleet.running[place]) {
        place++;
    }
    if (place == PROCESSES) {
        return;
    }
    struct process *process = fleet.running[place] = sim_alloc(sizeof *process);
    process->id = ++fleet.started;
    sim_require((size_t)process->id < sizeof fleet.by_id / sizeof *fleet.by_id, "processes keep dying");
    fleet.by_id[process->id] = process;
    process->clock_offset_ms = sim_between(1, sim_chance(0.5) ? 1000 : 1000000000);
    process->sink = (struct sink){.deadline_ms = DEADLINE_MS,
                                  .batch = fleet.batch,
                                  .shares_subscriptions = fleet.batch == 0,
                                  .arg = process,
                                  .prepare = prepare,
                                  .forget = forget,
                                  .measure = fleet.measure,
                                  .send = fleet.send};
    process->defers = fleet.batch == 0 && sim_chance(0.5);
    struct lane_options options = {.name = "webhook",
                                   .concurrency = fleet.concurrency,
                                   .defer_ms = process->defers ? DEFER_MS : 0,
                                   .customer_defer_ms = process->defers ? LANE_MAX_DEFER_MS : 0,
                                   .gather_ms = sim_chance(0.5) ? 10 : 0,
                                   .lease_ms = DEADLINE_MS + JOB_LEASE_MARGIN_MS,
                                   .random = sim_random(),
                                   .store = {.owner = process->id, .arg = process, .request = send_request},
                                   .way_out = {.arg = process, .find_fault = find_fault},
                                   .sink = &process->sink};
    process->lane = lane_new(&options, process_now(process));
    sim_after(sim_between(1, 100), connect_process, process);
}

void process_kill(struct process *process, uint64_t restart_ms) {
    sim_trace("process %d ends", process->id);
    process_break_connection(process, sim_between(0, 10), 0, 0);
    lane_free(process->lane);
    process->lane = nullptr;
    for (int i = 0; i < PROCESSES; i++) {
        fleet.running[i] = fleet.running[i] == process ? nullptr : fleet.running[i];
    }
    sim_after(restart_ms, process_start, nullptr);
}
