// subscription test: sends a test event and explains each step.
//
//   settings --> dns --> egress --> (oauth) --> connect --> tls --> http     a webhook
//   settings --> publish --> (nodes)                                         a broker
//
// It uses the dispatcher's code, but this machine's DNS, network and egress settings. Nothing is stored.
#include "cli/subscription/subscription_test.h"
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/secrets.h"
#include "cli/sql.h"
#include "cli/subscription/outbound.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/broker/broker.h"
#include "common/db/db_row.h"
#include "common/http/http_target.h"
#include "common/net/egress.h"
#include "common/net/resolver.h"
#include "common/webhook/webhook_batch.h"
#include "common/webhook/webhook_settings.h"
#include <arpa/inet.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

struct test {
    struct cli *cli;
    const char *name;
    struct error *fault; // if not NULL, nothing is printed, and this gets the first step that failed
    json_object *steps;  // NULL: for people
    PGresult *sample;    // the event of --type or of a template, or NULL
    uv_loop_t loop;
    const struct outbound *outbound;
    const struct seal_keys *keys;
    struct webhook_settings settings;
    struct http_target target;
    bool is_broker, of_customer;
    struct broker_target broker;
    bool https;
    bool passed; // the last step
    bool done;   // the resolver or the client has answered
    uint64_t began_ns;
};

static double ms_since(uint64_t began_ns) {
    return (double)(clock_ns() - began_ns) / 1e6;
}

// Reports one step in one line. Returns `passed`.
[[gnu::format(printf, 4, 5)]]
static bool step(struct test *test, bool passed, const char *name, const char *format, ...);
static bool step(struct test *test, bool passed, const char *name, const char *format, ...) {
    char text[2000];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    test->passed = passed;
    if (test->fault) {
        if (!passed && test->fault->code == ERROR_NONE) {
            error_set(test->fault, ERROR_PROTOCOL, "%s: %s", name, text);
        }
    } else if (test->steps) {
        json_object *json = json_object_new_object();
        json_object_object_add(json, "step", json_object_new_string(name));
        json_object_object_add(json, "passed", json_object_new_boolean(passed));
        json_object_object_add(json, "text", json_object_new_string(text));
        json_object_array_add(test->steps, json);
    } else {
        printf("%-8s  %-6s  ", name, passed ? "ok" : "FAILED");
        output_text(text);
        putchar('\n');
        fflush(stdout);
    }
    return passed;
}

// ---- settings and secrets

[[nodiscard]] static bool read_broker(struct test *test, const PGresult *row, const char *secret,
                                      struct error *ret_error) {
    struct broker_stored stored = {PQgetvalue(row, 0, 1),
                                   secret,
                                   PQgetvalue(row, 0, 6),
                                   PQgetvalue(row, 0, PQfnumber(row, "source")),
                                   db_bool(row, 0, PQfnumber(row, "of_operator")),
                                   PQgetvalue(row, 0, PQfnumber(row, "patterns"))};
    struct broker_rules rules = {&test->outbound->egress, test->outbound->ca_file, test->outbound->ca_only};
    return broker_target_init(&test->broker, &stored, test->keys, &rules, ret_error) &&
           broker_is_built(test->broker.url.kind, ret_error);
}

[[nodiscard]] static bool read_settings(struct test *test, const PGresult *row) {
    struct error error = {0};
    test->of_customer = db_bool(row, 0, PQfnumber(row, "of_customer"));
    test->is_broker = strcmp(PQgetvalue(row, 0, 0), "broker") == 0;
    if (strcmp(PQgetvalue(row, 0, 0), "webhook") != 0 && !test->is_broker) {
        return step(test, false, "settings", "it is not a webhook: its kind is %s", PQgetvalue(row, 0, 0));
    }
    if (!db_bool(row, 0, 5)) {
        return step(test, false, "settings", "%s, which this login may not read: connect as the schema's owner",
                    strstr(PQgetvalue(row, 0, 1), "\"oauth_client_secret\":") ? "it has an OAuth2 client secret"
                    : strstr(PQgetvalue(row, 0, 1), "\"secret_url\": true")
                        ? "its URL is a secret"
                        : "its headers or its client key may be credentials");
    }
    json_object *secrets = json_tokener_parse(PQgetvalue(row, 0, 2));
    int count = json_object_is_type(secrets, json_type_array) ? (int)json_object_array_length(secrets) : 0;
    char **stored = memory_array((size_t)(count + 1), sizeof *stored);
    bool readable = true;
    for (int i = 0; i < count; i++) {
        stored[i] = (char *)json_object_get_string(json_object_array_get_idx(secrets, (size_t)i));
        readable &= stored[i] != nullptr;
    }
    bool ok = readable || error_set(&error, ERROR_SQL,
                                    "secret: it is stored unsealed, and this login may not read it: seal it (rowbell "
                                    "secrets rekey), or connect as the schema's owner");
    ok = ok && (test->is_broker ? read_broker(test, row, stored[0], &error)
                                : webhook_settings_init(&test->settings, PQgetvalue(row, 0, 1), stored, count,
                                                        PQgetvalue(row, 0, 6), test->keys, false, &error));
    free(stored);
    json_object_put(secrets);
    if (ok && test->is_broker) {
        return step(test, true, "settings", "%s, to %s", test->broker.values.url, test->broker.topic);
    }
    ok = ok && http_target_parse(test->settings.values.url, test->settings.values.allow_http, &test->target, &error);
    if (!ok) {
        return step(test, false, "settings", "%s", error.text);
    }
    test->https = strncasecmp(test->settings.values.url, "https:", 6) == 0;
    const char *url = test->settings.values.secret_url ? PQgetvalue(row, 0, PQfnumber(row, "url_visible"))
                                                       : test->settings.values.url;
    if (webhook_signer_sent_secret(test->settings.signer)) {
        return step(test, true, "settings", "%s, with the secret in %s", url,
                    webhook_signer_header(test->settings.signer));
    }
    return step(test, true, "settings", "%s, signed in %s by %d secret%s", url,
                webhook_signer_header(test->settings.signer), count, count == 1 ? "" : "s");
}

// ---- dns and egress

static void list_addresses(struct test *test, const struct resolver_answer *answer) {
    struct buffer all = {0}, judged = {0};
    const struct egress_policy *egress = test->of_customer ? &test->outbound->customer_egress : &test->outbound->egress;
    size_t allowed = 0;
    for (size_t i = 0; i < answer->count; i++) {
        char text[INET6_ADDRSTRLEN];
        const char *range = nullptr;
        resolver_address_text(&answer->addresses[i], text);
        bool may = egress_allows(egress, &answer->addresses[i].any, &range);
        allowed += may;
        buffer_format(&all, "%s%s", i > 0 ? ", " : "", text);
        buffer_format(&judged, "%s%s %s%s", i > 0 ? "; " : "", text, may ? "allowed" : "denied: ", may ? "" : range);
    }
    step(test, true, "dns", "%s is %s (%.0f ms)", test->target.host, buffer_cstr(&all), ms_since(test->began_ns));
    if (allowed == 0) {
        buffer_format(&judged, "; to allow this address%s, here and to every dispatcher",
                      test->of_customer ? " for all customers, give --allow-customer-egress" : ", give --allow-egress");
    }
    step(test, allowed > 0, "egress", "%s", buffer_cstr(&judged));
    buffer_free(&all);
    buffer_free(&judged);
}

static void on_resolved(void *arg, const struct resolver_answer *answer, const struct error *error) {
    struct test *test = arg;
    test->done = true;
    if (answer) {
        list_addresses(test, answer);
    } else {
        step(test, false, "dns", "%s; is the name right, and known where the dispatchers run?", error->text);
    }
}

[[nodiscard]] static bool resolve(struct test *test) {
    if (http_proxy_takes_name(&test->outbound->proxy, &test->target)) {
        return step(test, true, "dns", "%s is left to the proxy, which must check its address", test->target.host);
    }
    struct resolver *resolver = resolver_get(&test->loop);
    test->done = false;
    test->began_ns = clock_ns();
    resolver_lookup(resolver, test->target.host, false, on_resolved, test);
    while (!test->done) {
        uv_run(&test->loop, UV_RUN_ONCE);
    }
    resolver_release(resolver);
    uv_run(&test->loop, UV_RUN_DEFAULT);
    return test->passed;
}

// ---- connect, tls, http

static const struct advice {
    int from, to;
    const char *text;
} advices[] = {
    {300, 399, "; redirects are never followed: set the URL that it leads to"},
    {401, 403, "; does it verify with this secret? rowbell subscription rotate-secret makes a new one"},
    {404, 404, "; is the path right?"},
    {410, 410, "; that disables a subscription"},
    {413, 413, "; the body is too large for the receiver"},
    {429, 429, "; a dispatcher would wait as Retry-After says"},
    {500, 599, "; a dispatcher would try again later"},
};

static const char *advice_for(const struct test *test, int status) {
    if (test->settings.oauth && (status == 401 || status == 403)) {
        return "; does it expect this OAuth2 scope and audience, and verify with this signing secret?";
    }
    for (size_t i = 0; i < sizeof advices / sizeof *advices; i++) {
        if (status >= advices[i].from && status <= advices[i].to) {
            return advices[i].text;
        }
    }
    return "";
}

static void explain_answer(struct test *test, const struct http_outcome *http) {
    enum status_fate fate = status_policy_find(&test->settings.statuses, http->status);
    bool good = fate == STATUS_DELIVERED || (fate == STATUS_USUAL && http->status >= 200 && http->status <= 299);
    step(test, good, "http", "%d after %.0f ms%s%s%s", http->status, http->first_byte_ms,
         fate != STATUS_USUAL ? " (judged by this subscription's statuses)" : "",
         good ? "" : advice_for(test, http->status),
         http->delivery_control ? "; it sent webhook-delivery, which controls further deliveries" : "");
    if (http->location) {
        step(test, good, "location", "%.300s", http->location);
    }
    if (http->response_head && *http->response_head != 0) {
        step(test, good, "answer", "%.300s", http->response_head);
    }
}

static void on_answer(void *arg, const struct http_outcome *http) {
    struct test *test = arg;
    test->done = true;
    if (http->failure == HTTP_EGRESS_DENIED) {
        step(test, false, "egress", "%s", http->error);
        return;
    }
    if (http->failure == HTTP_PROXY) {
        step(test, false, "proxy", "%s", http->error);
        return;
    }
    if (http->code == CODE_OAUTH_FAILED) {
        step(test, false, "oauth", "%s", http->error);
        return;
    }
    if (test->settings.oauth) {
        step(test, true, "oauth", "the token server gave an access token to %s", test->settings.values.oauth_client_id);
    }
    if (http->connect_ms < 0) {
        step(test, false, "connect", "%s; is the receiver running and reachable from this machine?", http->error);
        return;
    }
    step(test, true, "connect", "%s in %.0f ms", http->peer, http->connect_ms);
    if (test->https && http->tls_ms < 0) {
        step(test, false, "tls", "%s%s", http->error,
             test->settings.values.ca
                 ? ""
                 : "; for a private certificate authority, use rowbell subscription set --ca FILE");
        return;
    }
    if (test->https) {
        step(test, true, "tls", "verified against %s in %.0f ms%s",
             test->settings.values.ca  ? "its own authorities"
             : test->outbound->ca_only ? "--ca-file"
             : test->outbound->ca_file ? "--ca-file and the system's authorities"
                                       : "the system's authorities",
             http->tls_ms, test->settings.values.client_certificate ? ", with a client certificate" : "");
    }
    if (http->status == 0) {
        step(test, false, "http", "%s", http->error);
    } else {
        explain_answer(test, http);
    }
}

static struct webhook_event test_event(const struct test *test, const PGresult *row, struct buffer *ret_data) {
    buffer_text(ret_data, "{\"test\":true,\"subscription\":");
    buffer_json_string(ret_data, test->name, strlen(test->name));
    buffer_char(ret_data, '}');
    return (struct webhook_event){.id = PQgetvalue(row, 0, 3),
                                  .source = PQgetvalue(row, 0, PQfnumber(row, "source")),
                                  .scope = db_text(row, 0, PQfnumber(row, "scope")),
                                  .subscription_scope = db_text(row, 0, PQfnumber(row, "subscription_scope")),
                                  .type = "rowbell.test",
                                  .timestamp = PQgetvalue(row, 0, 4),
                                  .data = ret_data->bytes};
}

// With --type, turns the test event into one of that type. A template also makes the body of rowbell.test.
static void use_sample(const struct test *test, struct webhook_event *event) {
    if (test->sample) {
        event->type = PQgetvalue(test->sample, 0, 7);
        event->id = PQgetvalue(test->sample, 0, 0);
        event->timestamp = PQgetvalue(test->sample, 0, 1);
        event->subject = PQgetisnull(test->sample, 0, 2) ? event->subject : PQgetvalue(test->sample, 0, 2);
        event->data = PQgetvalue(test->sample, 0, 3);
        event->is_body = db_bool(test->sample, 0, 4);
        event->backfill_table = db_text(test->sample, 0, 5);
        event->row_version = db_text(test->sample, 0, 6);
        event->is_sample = strcmp(event->type, "rowbell.test") != 0;
    }
}

static void send_event(struct test *test, const PGresult *row) {
    struct http_client *client = outbound_client_new(&test->loop, test->outbound);
    struct buffer headers = {0}, data = {0};
    struct webhook_event event = test_event(test, row, &data);
    use_sample(test, &event);
    struct webhook_batch batch = {0};
    webhook_batch_add(&batch, &test->settings.values, &event);
    webhook_batch_end(&batch, &test->settings.values);
    const char *list[HTTP_CALL_MAX_HEADERS + 1];
    struct http_call call =
        webhook_settings_call(&test->settings, &batch.shared, db_int64(row, 0, 7), &batch.body, &headers, list);
    call.of_customer = test->of_customer;
    test->done = false;
    oauth_send(test->settings.oauth, client, &call, (struct oauth_occasion){.now_s = db_int64(row, 0, 7)}, on_answer,
               test);
    while (!test->done) {
        uv_run(&test->loop, UV_RUN_ONCE);
    }
    http_client_close(client, nullptr, nullptr);
    uv_run(&test->loop, UV_RUN_DEFAULT);
    webhook_batch_close(&batch);
    buffer_free(&headers);
    buffer_free(&data);
}

// ---- a broker

static void inspect_nodes(struct test *test, struct broker *broker) {
    struct buffer text = {0};
    bool passed = broker_inspect(broker, clock_ms() + BROKER_DEADLINE_MS, &text);
    if (text.length > 0) {
        step(test, passed, "nodes", "%s", buffer_cstr(&text));
    }
    buffer_free(&text);
}

// Its subject leads the message to a topic that real events use. It has its own fence, so it stops no dispatcher.
static void publish_event(struct test *test, const PGresult *row) {
    struct buffer data = {0};
    struct webhook_event event = test_event(test, row, &data);
    event.subject = PQgetvalue(row, 0, PQfnumber(row, "subject"));
    use_sample(test, &event);
    struct broker_message message;
    broker_message_init(&message, &test->broker, &event, 0);
    message.made_s = db_int64(row, 0, PQfnumber(row, "at_s"));
    snprintf(test->broker.seal_id, sizeof test->broker.seal_id, "test");
    signal(SIGPIPE, SIG_IGN);
    struct broker broker = {.target = &test->broker};
    test->began_ns = clock_ns();
    broker_publish(&broker, (struct broker_message *[]){&message}, 1, clock_ms() + BROKER_DEADLINE_MS);
    if (message.result == BROKER_STORED) {
        bool shows_key = test->broker.values.key && message.key;
        step(test, true, "publish", "%s acknowledged it after %.0f ms%s%s", message.topic, ms_since(test->began_ns),
             shows_key ? ", with the key " : "", shows_key ? message.key : "");
        inspect_nodes(test, &broker);
    } else if (message.result == BROKER_DROPPED) {
        step(test, true, "publish", "no queue is bound for %s, so it was dropped (--drop-unrouted)", message.topic);
    } else {
        step(test, false, "publish", "%s", message.fault ? message.fault->text : "the broker did not answer in time");
    }
    broker_disconnect(&broker);
    broker_message_close(&message);
    buffer_free(&data);
}

// ---- the command

[[nodiscard]] static bool verdict(struct test *test, struct error *ret_error) {
    if (test->steps) {
        json_object *json = json_object_new_object();
        json_object_object_add(json, "name", json_object_new_string(test->name));
        json_object_object_add(json, "passed", json_object_new_boolean(test->passed));
        json_object_object_add(json, "steps", test->steps);
        output_json(json);
    }
    return test->passed ||
           error_set(ret_error, ERROR_SQL, "%s did not accept the test event, or it could not be sent", test->name);
}

// Reads test->sample, if SQL must make the event. `type` may be NULL.
[[nodiscard]] static bool read_sample(struct test *test, const PGresult *row, const char *type,
                                      struct error *ret_error) {
    return (!type && !db_bool(row, 0, PQfnumber(row, "has_template"))) ||
           cli_query(test->cli, &sql_subscription_test_event,
                     DB_VALUES(test->name, type ? type : "rowbell.test", db_text(row, 0, PQfnumber(row, "scope"))),
                     &test->sample, ret_error);
}

// Runs the steps for a row of sql/subscription_test.sql.
static void run_steps(struct test *test, const PGresult *row) {
    uv_loop_init(&test->loop);
    bool is_usable = read_settings(test, row);
    if (is_usable && test->is_broker) {
        publish_event(test, row);
    } else if (is_usable && resolve(test)) {
        send_event(test, row);
    }
    uv_loop_close(&test->loop);
    webhook_settings_close(&test->settings);
    broker_target_close(&test->broker);
}

bool subscription_test_quietly(struct cli *cli, const struct outbound *outbound, const struct seal_keys *keys,
                               const char *name, struct error *ret_error) {
    PGresult *row = nullptr;
    if (!outbound_check_environment(cli, name, ret_error) ||
        !cli_query(cli, &sql_subscription_test, DB_VALUES(name, nullptr), &row, ret_error)) {
        return false;
    }
    struct error fault = {0};
    struct test test = {.cli = cli, .name = name, .fault = &fault, .outbound = outbound, .keys = keys};
    if (PQntuples(row) == 0) {
        error_set(&fault, ERROR_SQL, "there is no such subscription");
    } else if (read_sample(&test, row, nullptr, &fault)) {
        run_steps(&test, row);
    }
    PQclear(row);
    PQclear(test.sample);
    return test.passed || error_set(ret_error, fault.code, "%s", fault.text);
}

bool run_subscription_test(struct cli *cli, struct error *ret_error) {
    struct outbound outbound = {0};
    struct seal_keys keys = {0};
    struct test test = {.cli = cli, .name = cli->arguments[0], .outbound = &outbound, .keys = &keys};
    PGresult *row = nullptr;
    bool ok = outbound_read(cli, &outbound, ret_error) && secrets_keys(&keys, ret_error) &&
              cli_connect(cli, CONNECT_FOR_WORK, ret_error) &&
              cli_query(cli, &sql_subscription_test, DB_VALUES(cli->arguments[0], option_value(cli, "scope")), &row,
                        ret_error);
    if (ok && PQntuples(row) == 0) {
        ok = error_set(ret_error, ERROR_SQL, "there is no subscription %s: see rowbell subscription list",
                       cli->arguments[0]);
    }
    if (ok && db_bool(row, 0, PQfnumber(row, "is_foreign"))) {
        ok = error_set(ret_error, ERROR_USAGE, "%s gets no events of this scope: leave --scope out", cli->arguments[0]);
    }
    ok = ok && outbound_check_environment(cli, test.name, ret_error) &&
         read_sample(&test, row, option_value(cli, "type"), ret_error);
    if (ok) {
        test.steps = cli->json ? json_object_new_array() : nullptr;
        run_steps(&test, row);
        ok = verdict(&test, ret_error);
    }
    PQclear(row);
    PQclear(test.sample);
    outbound_close(&outbound);
    seal_keys_close(&keys);
    return ok;
}
