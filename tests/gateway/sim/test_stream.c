// Real gateway cores against a model log, a model Redis, and clients that resume on any gateway. story.c checks every
// frame. This file checks that gaps are repaired in time and that every story is complete in the end.
#include "gateway/core.h"
#include "gateway/metrics.h"
#include "tests/gateway/sim/model_log.h"
#include "tests/gateway/sim/story.h"
#include "tests/support/fixture.h"
#include "tests/support/sim.h"
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

constexpr int GATEWAYS = 3;
constexpr int CLIENTS = 6;
constexpr int LOAD_MS = 8000;
constexpr int DRAIN_MS = 45000;

struct read {
    struct read *prev, *next;
    struct gateway *gateway;
    struct stream_page page; // as it was when the read was sent
    bool follows, failed;
    stream_read_done *done; // NULL once answered
    void *arg;
};

struct gateway {
    struct core core;
    bool running, draining;
    bool following, last_read_failed; // about the reads that follow the log
    uint64_t failing_since_ms;        // with last_read_failed
    uint64_t armed_ms, session_back_ms, redis_back_ms;
    int64_t gap_position; // an offered entry that it could not append, if it has sent no read since
    uint64_t gap_since_ms;
    struct read *reads;
};

struct client {
    struct story story;
    struct subscriber subscriber;
    struct gateway *gateway; // NULL: not connected
    bool closed;             // by the core, and not yet released
    struct buffer held;
    unsigned held_writes;
    uint64_t stalled_until_ms, offline_until_ms;
};

struct message {
    struct gateway *gateway;
    const struct model_entry *row;
};

static struct {
    struct gateway gateways[GATEWAYS];
    struct client clients[CLIENTS];
    struct subscribers_options options;
    size_t ring_capacity;
    bool has_redis;
    uint64_t outage_grace_ms, standby_lag_ms, disorder_until_ms;
} world;

// ---- clients and their sockets

static struct client *client_of(struct subscriber *subscriber) {
    return (struct client *)((char *)subscriber - offsetof(struct client, subscriber));
}

static ssize_t socket_write(struct subscriber *subscriber, const struct iovec *pieces, unsigned count) {
    struct client *client = client_of(subscriber);
    sim_require(!client->closed && client->held_writes == 0, "a write to a closed or full socket");
    size_t written = 0,
           room = sim_now() < client->stalled_until_ms || sim_chance(0.03) ? sim_between(0, 100) : SIZE_MAX;
    for (unsigned i = 0; i < count && written < room; i++) {
        size_t length = MIN(pieces[i].iov_len, room - written);
        story_receive(&client->story, pieces[i].iov_base, length);
        written += length;
    }
    return (ssize_t)written;
}

static void on_room(void *arg) {
    struct client *client = arg;
    unsigned writes = client->held_writes;
    client->held_writes = 0;
    story_receive(&client->story, buffer_cstr(&client->held), client->held.length);
    buffer_clear(&client->held);
    for (; writes > 0; writes--) {
        subscriber_on_written(&client->subscriber);
    }
}

static void socket_hold(struct subscriber *subscriber, const char *bytes, size_t length) {
    struct client *client = client_of(subscriber);
    buffer_append(&client->held, bytes, length);
    client->held_writes++;
    sim_after(MAX(client->stalled_until_ms, sim_now()) - sim_now() + sim_between(1, 30), on_room, client);
}

static void socket_close(struct subscriber *subscriber) {
    client_of(subscriber)->closed = true;
}

static void client_connect(void *arg) {
    struct client *client = arg;
    struct story *story = &client->story;
    struct gateway *gateway = &world.gateways[sim_between(0, GATEWAYS - 1)];
    if (!gateway->running || gateway->draining || !stream_is_ready(gateway->core.stream) ||
        sim_now() < client->offline_until_ms) {
        sim_after(sim_between(20, 300), client_connect, client);
        return;
    }
    struct buffer head = {0};
    struct grant grant = {.open = !story->scope};
    struct subscriber_request request = {.head = &head, .grant = &grant, .control = story->client % 3 == 2};
    if (story->scope) {
        char unused[32]; // a scope without events, which changes now and then
        story->rights += sim_now() < LOAD_MS && sim_chance(0.1);
        snprintf(unused, sizeof unused, "unused %u", story->rights);
        grant_add_scope(&grant, story->scope, false);
        grant_add_scope(&grant, unused, false);
        grant.end_ms = sim_now() < LOAD_MS ? sim_now() + sim_between(1, LOAD_MS) : 0;
    }
    for (int row = 0; story->table && story->by_row && row < STORY_KEYS; row += 2) {
        char key[16];
        snprintf(key, sizeof key, "%d", row);
        event_filter_add(&request.filter, &(struct subject){(char *)story->table, key});
    }
    if (story->table && !story->by_row) {
        event_filter_add_table(&request.filter, story->table);
    }
    story->owed_reset = false;
    if (subscribers_have_outage(gateway->core.subscribers)) {
        subscribers_append_refusal(gateway->core.subscribers, &head, &request, story->last < 0);
        story_receive(story, head.bytes, head.length);
        event_filter_free(request.filter);
        grant_free(&grant);
        buffer_free(&head);
        sim_after(sim_between(20, 300), client_connect, client);
        return;
    }
    story->sent_garbage = sim_chance(0.01);
    if (story->sent_garbage) {
        request.ask.kind = RESUME_ASK_UNREADABLE;
    } else if (story->bookmark[0] != '\0') {
        request.ask = resume_ask_parse(story->bookmark);
        story->owed_reset = story->bookmarked != story->rights;
    } else if (story->last >= 0) {
        request.ask = (struct resume_ask){.kind = RESUME_ASK_POSITION, .position = story->id};
    }
    sim_trace("client %d, at entry %d, connects to gateway %td", story->client, story->last, gateway - world.gateways);
    client->gateway = gateway;
    subscribers_open(gateway->core.subscribers, &client->subscriber, &request, sim_now());
    grant_free(&grant);
    buffer_free(&head);
}

static void client_disconnect(struct client *client) {
    subscriber_close(&client->subscriber, "client");
    subscribers_release(&client->subscriber);
    buffer_free(&client->held);
    buffer_free(&client->story.partial);
    client->gateway = nullptr;
    client->closed = false;
    client->held_writes = 0;
    sim_after(sim_between(1, 300), client_connect, client);
}

// ---- gateways and their database sessions

static uint64_t source_now_ms(void *arg) {
    return sim_now();
}

static void on_answer(void *arg) {
    static const struct error lost = {.code = ERROR_CONNECT, .text = "the session is lost"};
    struct read *read = arg;
    stream_read_done *done = read->done;
    if (!done) {
        return;
    }
    read->done = nullptr;
    DL_DELETE(read->gateway->reads, read);
    if (read->follows) {
        read->gateway->following = false;
        if (!read->gateway->last_read_failed) {
            read->gateway->failing_since_ms = sim_now();
        }
        read->gateway->last_read_failed = read->failed;
    }
    done(read->arg, read->failed ? nullptr : &read->page, read->failed ? &lost : nullptr);
}

static void source_read(void *arg, const struct stream_read *ask, stream_read_done *done, void *done_arg) {
    struct gateway *gateway = arg;
    struct read *read = sim_alloc(sizeof *read);
    *read = (struct read){.gateway = gateway, .follows = ask->kind != READ_MISSED, .done = done, .arg = done_arg};
    read->failed = sim_now() < gateway->session_back_ms;
    if (!read->failed) {
        read->page = model_log_read(ask, read->follows || ask->primary ? 0 : world.standby_lag_ms);
    }
    if (read->follows) {
        sim_require(!gateway->following, "two reads follow the log at once");
        gateway->following = true;
        gateway->gap_position = 0;
    }
    DL_APPEND(gateway->reads, read);
    sim_after(sim_between(1, sim_chance(0.1) ? 400 : 5), on_answer, read);
}

static void session_lose(struct gateway *gateway, uint64_t duration_ms) {
    gateway->session_back_ms = sim_now() + duration_ms;
    for (struct read *read = gateway->reads; read; read = read->next) {
        read->failed = true;
    }
}

static void gateway_start(void *arg) {
    struct gateway *gateway = arg;
    *gateway = (struct gateway){.running = true, .armed_ms = UINT64_MAX};
    gateway->core.source = (struct stream_source){.arg = gateway, .now_ms = source_now_ms, .read = source_read};
    gateway->core.outage_grace_ms = world.outage_grace_ms;
    core_init(&gateway->core, world.ring_capacity, &world.options);
}

static void gateway_kill(struct gateway *gateway) {
    if (!gateway->running) {
        return;
    }
    for (struct client *client = world.clients; client < world.clients + CLIENTS; client++) {
        if (client->gateway == gateway) {
            client_disconnect(client);
        }
    }
    session_lose(gateway, 0);
    while (gateway->reads) {
        on_answer(gateway->reads);
    }
    core_close(&gateway->core);
    gateway->running = false;
    sim_after(sim_between(1, 2000), gateway_start, gateway);
}

static void on_due(void *arg) {
    struct gateway *gateway = arg;
    if (gateway->running && gateway->armed_ms == sim_now()) {
        gateway->armed_ms = UINT64_MAX;
        core_tick(&gateway->core);
        if (gateway->draining && subscribers_count(gateway->core.subscribers) == 0) {
            gateway_kill(gateway);
        }
    }
}

// ---- appends, PUBLISH and NOTIFY

static void on_message(void *arg) {
    const struct message *message = arg;
    struct gateway *gateway = message->gateway;
    if (!gateway->running || sim_now() < gateway->redis_back_ms) {
        return;
    }
    if (!world.has_redis) {
        stream_hint(gateway->core.stream, message->row->entry.position);
        return;
    }
    stream_offer(gateway->core.stream, &message->row->entry);
    if (!gateway->following && !gateway->last_read_failed && !message->row->lost &&
        stream_is_ready(gateway->core.stream) && gateway->gap_position <= ring_head(gateway->core.ring)) {
        gateway->gap_position = message->row->entry.position;
        gateway->gap_since_ms = sim_now();
    }
}

static void publish(struct gateway *gateway, const struct model_entry *row) {
    struct message *message = sim_alloc(sizeof *message);
    *message = (struct message){gateway, row};
    bool disorder = sim_now() < world.disorder_until_ms || sim_chance(0.03);
    for (uint64_t copies = disorder ? sim_between(0, 2) : 1; copies > 0; copies--) {
        sim_after(disorder ? sim_between(1, sim_chance(0.5) ? 10 : 1500) : 1, on_message, message);
    }
}

static void on_append(void *arg) {
    if (sim_now() >= LOAD_MS) {
        return;
    }
    for (uint64_t left = sim_between(1, sim_chance(0.1) ? 12 : 2); left > 0 && model_log.count < ENTRIES_MOST; left--) {
        const struct model_entry *row = model_log_append();
        for (size_t i = 0; i < GATEWAYS; i++) {
            publish(&world.gateways[i], row);
        }
    }
    sim_after(sim_between(1, 500), on_append, nullptr);
}

// ---- faults

static void strike_kill(uint32_t choice) {
    gateway_kill(&world.gateways[choice % GATEWAYS]);
}

static void strike_drain(uint32_t choice) {
    struct gateway *gateway = &world.gateways[choice % GATEWAYS];
    if (gateway->running) {
        gateway->draining = true;
        subscribers_drain(gateway->core.subscribers, sim_now(), choice % 1000);
    }
}

static void strike_session(uint32_t choice) {
    session_lose(&world.gateways[choice % GATEWAYS], choice % 14000);
}

static void strike_silence(uint32_t choice) {
    world.gateways[choice % GATEWAYS].redis_back_ms = sim_now() + choice % 5000;
}

static void strike_disorder(uint32_t choice) {
    world.disorder_until_ms = sim_now() + choice % 4000;
}

static void strike_prune(uint32_t choice) {
    model_log_prune(choice % 20);
}

static void strike_failover(uint32_t choice) {
    model_log_fail_over(choice % 13);
    for (size_t i = 0; i < GATEWAYS; i++) {
        session_lose(&world.gateways[i], choice % 500);
    }
}

static void strike_stall(uint32_t choice) {
    world.clients[choice % CLIENTS].stalled_until_ms = sim_now() + choice % 5000;
}

static void strike_offline(uint32_t choice) {
    struct client *client = &world.clients[choice % CLIENTS];
    client->offline_until_ms = sim_now() + choice % 4000;
    if (client->gateway) {
        client_disconnect(client);
    }
}

static const struct sim_fault faults[] = {
    {"a gateway is killed", strike_kill},
    {"a gateway drains", strike_drain},
    {"a gateway loses its database sessions", strike_session},
    {"a gateway receives no messages", strike_silence},
    {"messages are lost, late, doubled and reordered", strike_disorder},
    {"the log is pruned", strike_prune},
    {"a failover loses the tail", strike_failover},
    {"a client stops reading", strike_stall},
    {"a client goes offline", strike_offline},
    {0},
};

// ---- the world

static void start(void) {
    static const char *const scopes[] = {"a", "b", "c"};
    memset(&world, 0, sizeof world);
    model_log_start();
    world.options = (struct subscribers_options){.port = {socket_write, socket_hold, socket_close},
                                                 .random = sim_random(),
                                                 .heartbeat_ms = 3000,
                                                 .retry_ms = 200};
    world.options.max_replay = sim_between(2, 30);
    world.options.buffer = world.options.max_replay + 1;
    world.options.scoped = sim_chance(0.7);
    world.options.unscoped = sim_chance(0.5);
    world.ring_capacity = sim_between(2, 24);
    world.has_redis = sim_chance(0.8);
    world.standby_lag_ms = sim_chance(0.3) ? sim_between(1, 7000) : 0;
    world.outage_grace_ms = sim_between(0, 6000);
    for (size_t i = 0; i < GATEWAYS; i++) {
        gateway_start(&world.gateways[i]);
    }
    for (int i = 0; i < CLIENTS; i++) {
        world.clients[i].story = (struct story){
            .client = i,
            .scope = world.options.scoped ? scopes[i % 3] : nullptr,
            .table = sim_chance(0.3) ? "posts" : nullptr,
            .by_row = i % 2 == 1,
            .sees_unscoped = world.options.unscoped,
            .max_replay = world.options.max_replay,
            .last = -1,
        };
        sim_after(sim_between(0, 1000), client_connect, &world.clients[i]);
    }
    sim_after(0, on_append, nullptr);
}

// Ends each step as gateway/main.c ends a loop iteration, then checks.
static void after_step(void) {
    for (struct gateway *gateway = world.gateways; gateway < world.gateways + GATEWAYS; gateway++) {
        if (!gateway->running) {
            continue;
        }
        subscribers_flush(gateway->core.subscribers);
        uint64_t due_ms = core_due_ms(&gateway->core);
        if (MAX(due_ms, sim_now()) < gateway->armed_ms) {
            gateway->armed_ms = MAX(due_ms, sim_now());
            sim_after(gateway->armed_ms - sim_now(), on_due, gateway);
        }
        sim_require(gateway->gap_position <= ring_head(gateway->core.ring) ||
                        sim_now() <= gateway->gap_since_ms + 2 * STREAM_POLL_MS,
                    "a gap is not read from the log in time");
        uint64_t failing_ms = gateway->last_read_failed ? sim_now() - gateway->failing_since_ms : 0;
        sim_require(failing_ms < world.outage_grace_ms + 1000 || subscribers_count(gateway->core.subscribers) == 0,
                    "a gateway without its database keeps a client");
    }
    for (struct client *client = world.clients; client < world.clients + CLIENTS; client++) {
        if (client->closed) {
            client_disconnect(client);
        }
    }
}

static bool drained(void) {
    for (const struct client *client = world.clients; client < world.clients + CLIENTS; client++) {
        if (!client->gateway || client->subscriber.joining || !story_is_complete(&client->story)) {
            return false;
        }
    }
    return true;
}

static void finish(void) {
    for (size_t i = 0; i < GATEWAYS; i++) {
        gateway_kill(&world.gateways[i]);
    }
}

START_TEST(streams_are_complete) { // G5, G6, G7, G9
    metrics_init(gateway_metrics, GATEWAY_METRIC_COUNT);
    ck_assert(sim_run(
        &(struct sim_world){"streams_are_complete", LOAD_MS, DRAIN_MS, faults, start, after_step, drained, finish}));
    metrics_free();
}
END_TEST

static void add_tests(Suite *suite) {
    tcase_add_test(suite_case(suite, "stream", 600), streams_are_complete);
}

int main(void) {
    return suite_main("sim_stream", add_tests);
}
