#include "tests/dispatcher/webhook/sink/world.h"
#include "common/base/buffer.h"
#include "common/secrets/seal.h"
#include <stdarg.h>
#include <stdio.h>

uv_loop_t loop;
struct egress_policy egress;
const struct database_clock clock_unknown;
struct sink sink;
struct receiver *receiver;
static char settings[1024];
char *secrets[] = {"plain:whsec_" SECRET_1, "plain:whsec_" SECRET_2};
struct subscription subscription;
const char *secret_key;

void start(bool allow_http) {
    static const char *loopback[] = {"127.0.0.0/8"};
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    ck_assert(egress_policy_init(&egress, &(struct config_list){loopback, 1}, nullptr));
    struct sink_options options = {
        .egress = &egress, .clock = &clock_unknown, .allow_http = allow_http, .secret_key = secret_key};
    ck_assert(sink_webhook_init(&sink, &loop, &options, nullptr));
    ck_assert_uint_eq(sink.deadline_ms, 20000);
    receiver = receiver_start();
    subscription = (struct subscription){.id = 7,
                                         .name = "hook",
                                         .kind = "webhook",
                                         .settings = settings,
                                         .secrets = secrets,
                                         .secret_count = 1,
                                         .seal_id = (char *)SEAL_ID};
}

void on_sink_closed(void *arg) {
    *(bool *)arg = true;
}

void stop(void) {
    bool closed = false;
    sink.forget(sink.arg, &subscription);
    sink.close(sink.arg, on_sink_closed, &closed);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert(closed);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    egress_policy_close(&egress);
}

bool prepare(struct error *ret_error, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(settings, sizeof settings, format, arguments);
    va_end(arguments);
    return sink.prepare(sink.arg, &subscription, ret_error);
}

void prepare_usual(void) {
    struct error error;
    ck_assert_msg(prepare(&error, "{\"url\":\"%s/hook\",\"allow_http\":true,\"retry\":[1000]}", receiver_url(receiver)),
                  "%s", error.text);
}

const struct delivery usual = {
    .subscription = &subscription,
    .event_seq = 42,
    .attempt = 1,
    .event_id = "019ac2b1-5d1f-7000-8000-00000000002a",
    .type = "posts.update",
    .occurred_at = "2026-11-29T20:39:22.123456Z",
    .subject = "posts/p%201",
    .data = "{\"key\": \"p%201\", \"op\": \"update\", \"table\": \"posts\"}",
};

void on_done(void *arg, const struct attempt_outcome *outcome) {
    struct result *result = arg;
    result->outcome = *outcome;
    snprintf(result->error, sizeof result->error, "%s", outcome->error ? outcome->error : "");
    snprintf(result->response_head, sizeof result->response_head, "%s",
             outcome->response_head ? outcome->response_head : "");
    result->calls++;
    uv_stop(&loop);
}

struct result send_delivery(const struct delivery *delivery) {
    struct result result = {0};
    sink.send(sink.arg, delivery, on_done, &result);
    ck_assert_int_eq(result.calls, 0); // never from inside
    while (result.calls == 0) {
        uv_run(&loop, UV_RUN_DEFAULT);
    }
    ck_assert_int_eq(result.calls, 1);
    return result;
}

char *sealed_for(const char *key, const char *purpose, const char *text) {
    struct seal_keys keys;
    struct buffer form = {0};
    ck_assert(seal_keys_init(&keys, key, nullptr));
    seal_text(&keys, (struct seal_place){SEAL_ID, purpose}, text, &form);
    return form.bytes;
}
