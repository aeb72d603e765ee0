// A gateway that cannot read the log, and the crowd of its clients. Each client obeys `retry:`, and comes back here, as
// if all gateways had the fault.
#include "gateway/metrics.h"
#include "gateway/subscribers/subscribers.h"
#include "tests/gateway/unit/tests.h"
#include "tests/support/fixture.h"
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr int CROWD = 10000;
constexpr int RETRY_MS = 3000;
constexpr int ENTRIES = 100;
constexpr int SECONDS = 120;

struct client {
    struct subscriber subscriber; // first, so that the port can cast
    long id, retry_ms;
    uint64_t back_ms; // 0: it has a stream
    bool left;
};

static struct client clients[CROWD];
static uint64_t now_ms;
static struct outcome {
    int ends[SECONDS], requests[SECONDS]; // in each second
    uint64_t last_end_ms, last_return_ms;
    long first_retry_ms, longest_retry_ms;
} outcome;

static void client_read(struct client *client, const char *text) {
    const char *id = strstr(text, "id: "), *retry = strstr(text, "retry: ");
    client->id = id ? atol(id + 4) : client->id;
    client->retry_ms = retry ? atol(retry + 7) : client->retry_ms;
}

static void client_wait(struct client *client) {
    client->back_ms = now_ms + (uint64_t)client->retry_ms;
    outcome.longest_retry_ms = MAX(outcome.longest_retry_ms, client->retry_ms);
}

static ssize_t port_write(struct subscriber *subscriber, const struct iovec *pieces, unsigned count) {
    client_read((struct client *)subscriber, pieces[0].iov_base);
    return (ssize_t)pieces[0].iov_len;
}

static void port_close(struct subscriber *subscriber) {
    struct client *client = (struct client *)subscriber;
    client->left = true;
    client_wait(client);
    outcome.ends[now_ms / 1000]++;
    outcome.last_end_ms = now_ms;
    outcome.first_retry_ms = outcome.first_retry_ms ? outcome.first_retry_ms : client->retry_ms;
}

static void client_ask(struct subscribers *subscribers, struct client *client) {
    outcome.requests[now_ms / 1000]++;
    if (subscribers_have_outage(subscribers)) {
        struct buffer text = {0};
        subscribers_append_refusal(subscribers, &text, &(struct subscriber_request){0}, false);
        client_read(client, text.bytes);
        client_wait(client);
        buffer_free(&text);
    } else {
        client->back_ms = 0;
        outcome.last_return_ms = now_ms;
    }
}

// The clients have seen position 1, and none of the ENTRIES after it.
static void play(int count, uint64_t outage_ms) {
    struct random random = {1};
    struct ring *ring = ring_new(ENTRIES);
    metrics_init(gateway_metrics, GATEWAY_METRIC_COUNT);
    memset(clients, 0, sizeof clients);
    outcome = (struct outcome){0};
    ring_start(ring, 1);
    struct subscribers *subscribers = subscribers_new(ring, nullptr,
                                                      &(struct subscribers_options){
                                                          .port = {.write = port_write, .close = port_close},
                                                          .random = &random,
                                                          .heartbeat_ms = 3600000,
                                                          .retry_ms = RETRY_MS,
                                                      });
    for (struct client *client = clients; client < clients + count; client++) {
        struct buffer head = {0};
        struct subscriber_request request = {.head = &head, .grant = &(struct grant){.open = true}};
        event_filter_add_table(&request.filter, "quiet");
        subscribers_open(subscribers, &client->subscriber, &request, 0);
        buffer_free(&head);
    }
    for (int64_t prev = 1; prev <= ENTRIES; prev++) {
        ring_append(ring, frame_new(&(struct stream_entry){prev + 1, prev, .name = "busy", .op = "update"}));
    }
    subscribers_flush(subscribers);
    for (now_ms = 0; now_ms < outage_ms + 35000; now_ms += DRAIN_STEP_MS) {
        subscribers_set_outage(subscribers, now_ms < outage_ms, now_ms);
        subscribers_tick(subscribers, now_ms);
        for (struct client *client = clients; client < clients + count; client++) {
            if (client->back_ms != 0 && client->back_ms <= now_ms) {
                client_ask(subscribers, client);
            }
        }
    }
    for (struct client *client = clients; client < clients + count; client++) {
        ck_assert(client->back_ms == 0 && client->id == (client->left ? 1 + ENTRIES / 2 : 1));
        client->subscriber.state = SUBSCRIBER_CLOSED;
        subscribers_release(&client->subscriber);
    }
    subscribers_free(subscribers);
    ring_free(ring);
    metrics_free();
}

static int most(const int *counts) {
    int found = 0;
    for (int second = 0; second < SECONDS; second++) {
        found = MAX(found, counts[second]);
    }
    return found;
}

START_TEST(a_failover_causes_no_storm) {
    play(CROWD, 25000);
    ck_assert_uint_le(outcome.last_end_ms, 12000);
    ck_assert_int_le(most(outcome.ends), 900);
    ck_assert_int_le(most(outcome.requests), 750);
    ck_assert_int_le(outcome.longest_retry_ms, 30000);
    ck_assert_uint_le(outcome.last_return_ms, 25000 + 30000);
}
END_TEST

START_TEST(a_short_outage_leaves_most_streams_open) {
    play(CROWD, 1000);
    ck_assert_uint_lt(outcome.last_end_ms, 1000);
    ck_assert_int_le(outcome.ends[0], 900);
}
END_TEST

START_TEST(a_few_clients_leave_at_once_and_never_wait_long) {
    play(20, 60000);
    ck_assert_uint_le(outcome.last_end_ms, 100);
    ck_assert_int_le(outcome.first_retry_ms, RETRY_MS * 3 / 2 + 10);
    ck_assert_int_gt(outcome.longest_retry_ms, 2 * RETRY_MS);
    ck_assert_int_le(outcome.longest_retry_ms, 3 * RETRY_MS + 100);
}
END_TEST

static int writes[3];

static ssize_t count_write(struct subscriber *subscriber, const struct iovec *pieces, unsigned count) {
    writes[(struct client *)subscriber - clients]++;
    return (ssize_t)pieces[0].iov_len;
}

static void ignore_close(struct subscriber *subscriber) {
}

START_TEST(only_a_script_that_watches_its_connection_is_pinged_between_heartbeats) {
    struct ring *ring = ring_new(1);
    metrics_init(gateway_metrics, GATEWAY_METRIC_COUNT);
    ring_start(ring, 1);
    struct subscribers *subscribers = subscribers_new(
        ring, nullptr,
        &(struct subscribers_options){.port = {.write = count_write, .close = ignore_close}, .heartbeat_ms = 24000});
    for (int i = 0; i < 3; i++) {
        struct buffer head = {0};
        struct subscriber_request request = {
            .head = &head, .grant = &(struct grant){.open = true}, .ping = i != 0, .control = i != 1};
        subscribers_open(subscribers, &clients[i].subscriber, &request, 0);
        buffer_free(&head);
        writes[i] = 0;
    }
    for (uint64_t ms = 0; ms <= 48000; ms += 200) {
        subscribers_tick(subscribers, ms);
    }
    ck_assert_int_eq(writes[0], 2);
    ck_assert_int_eq(writes[1], 2);
    ck_assert_int_eq(writes[2], 12);
    for (int i = 0; i < 3; i++) {
        subscriber_close(&clients[i].subscriber, "client");
        subscribers_release(&clients[i].subscriber);
    }
    subscribers_free(subscribers);
    ring_free(ring);
    metrics_free();
}
END_TEST

void outage_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "outage", 60);
    add_long_test(tcase, a_failover_causes_no_storm);
    add_long_test(tcase, a_short_outage_leaves_most_streams_open);
    add_long_test(tcase, only_a_script_that_watches_its_connection_is_pinged_between_heartbeats);
    tcase_add_test(tcase, a_few_clients_leave_at_once_and_never_wait_long);
}
