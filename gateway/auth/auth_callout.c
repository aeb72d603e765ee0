// auth_callout: the application decides. Each connection causes one GET with the client's Cookie and Authorization.
//
//   200 {"scopes": ["acme"], "tables": ["posts"], "expires_in": 300, "subject": "7"}   admitted (docs/browsers/auth.md)
//   401, 403                       refused with the same status
//   anything else, or a timeout    the client should try again later
//
// Calls in flight are limited. Clients beyond the limit retry at different times.
#include "common/base/buffer.h"
#include "common/base/clock.h"
#include "common/base/json_read.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/rotation.h"
#include "common/http/http_client.h"
#include "gateway/auth/auth_method.h"
#include <math.h>
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>

constexpr int IN_FLIGHT_MOST = 256;
constexpr int ANSWER_MAX_BYTES = 256 * 1024;
constexpr int LOG_EVERY_MS = 1000;

struct callout_method {
    const struct gateway_config *config;
    struct http_client *client;
    struct egress_policy egress;
    uint64_t logged_ms;
    uint64_t failures;       // since then
    struct auth_trial trial; // with --check
};

struct call {
    struct callout_method *method;
    struct auth_request *request;
    char *credential; // owned; "": none
};

[[nodiscard]] static bool take_url(void *arg, const char *url, struct error *ret_error) {
    return http_url_check(url, true, ret_error);
}

[[nodiscard]] static void *start(uv_loop_t *loop, const struct gateway_config *config, struct error *ret_error) {
    if (!http_url_check(config->callout_url, true, ret_error)) {
        error_wrap(ret_error, "--callout-url");
        return nullptr;
    }
    rotation_allow(config->callout_url, take_url, nullptr);
    struct callout_method *method = memory_alloc(sizeof *method);
    // The operator chose the URL, so private addresses are allowed.
    struct config_list anywhere = {.items = (const char *[]){"0.0.0.0/0", "::/0"}, .count = 2};
    (void)egress_policy_init(&method->egress, &anywhere, nullptr);
    method->config = config;
    method->client = http_client_new(loop, &(struct http_client_options){.user_agent = "rowbell-gateway",
                                                                         .egress = &method->egress,
                                                                         .max_connections = IN_FLIGHT_MOST + 16,
                                                                         .ca_file = config->auth_ca_file,
                                                                         .ca_only = config->auth_ca_only,
                                                                         .proxy = &config->outbound_proxy});
    http_proxy_log(&config->outbound_proxy);
    return method;
}

static void on_client_closed(void *arg) {
    struct callout_method *method = arg;
    egress_policy_close(&method->egress);
    free(method);
}

static void stop(void *state) {
    struct callout_method *method = state;
    http_client_close(method->client, on_client_closed, method);
}

// ---- the answer ----

[[nodiscard]] static bool read_tables(const struct json_value *tables, struct grant *grant) {
    if (!tables || json_is(tables, JSON_NULL)) {
        return true;
    }
    if (!json_is(tables, JSON_ARRAY)) {
        return false;
    }
    event_filter_add_none(&grant->tables);
    for (const struct json_value *table = tables->first; table; table = table->next) {
        if (!json_is(table, JSON_STRING)) {
            return false;
        }
        event_filter_add_table(&grant->tables, table->text);
    }
    return true;
}

// Seconds. *ret_ms is 0 when it is absent.
[[nodiscard]] static bool read_lasts_ms(const struct json_value *expires_in, int64_t *ret_ms) {
    *ret_ms = 0;
    if (!expires_in || json_is(expires_in, JSON_NULL)) {
        return true;
    }
    double seconds = json_is(expires_in, JSON_NUMBER) ? strtod(expires_in->text, nullptr) : 0;
    if (!(seconds > 0)) {
        return false;
    }
    *ret_ms = seconds < 1e9 ? (int64_t)ceil(seconds * 1000) : INT64_MAX;
    return true;
}

// Without a subject, the credential identifies the user.
[[nodiscard]] static bool read_subject(const struct json_value *subject, const char *credential, struct grant *grant) {
    bool absent = !subject || json_is(subject, JSON_NULL);
    if (!absent && !json_is(subject, JSON_STRING) && !json_is(subject, JSON_NUMBER)) {
        return false;
    }
    if (!absent) {
        grant_set_subject(grant, "subject", subject->text);
    } else if (credential[0] != '\0') {
        grant_set_subject(grant, "credential", credential);
    }
    return true;
}

static bool is_refusal(const struct http_outcome *outcome) {
    return outcome->failure == HTTP_OK && (outcome->status == 401 || outcome->status == 403);
}

[[nodiscard]] static bool read_answer(const struct callout_method *method, const struct http_outcome *outcome,
                                      const char *credential, struct grant *grant, int64_t *ret_lasts_ms,
                                      struct error *ret_error) {
    if (outcome->failure != HTTP_OK) {
        return error_set(ret_error, ERROR_IO, "%s", outcome->error);
    }
    if (outcome->status != 200) {
        return error_set(ret_error, ERROR_PROTOCOL, "status %d%s%s", outcome->status,
                         outcome->location ? ", a redirect to " : "", outcome->location ? outcome->location : "");
    }
    struct json_document *document = json_read(outcome->answer, outcome->answer_length, ret_error);
    if (!document) {
        return false;
    }
    const struct json_value *root = json_root(document);
    bool read = json_is(root, JSON_OBJECT) &&
                grant_add_scopes(grant, json_member(root, "scopes"), method->config->allow_all_scopes) &&
                !grant->overflow && read_tables(json_member(root, "tables"), grant) &&
                read_lasts_ms(json_member(root, "expires_in"), ret_lasts_ms) &&
                read_subject(json_member(root, "subject"), credential, grant);
    if (!read) {
        error_set(
            ret_error, ERROR_PROTOCOL,
            "the answer is not {\"scopes\": [at most %d scopes and %d valid prefixes or subjects], \"tables\": [texts], \"expires_in\": seconds, "
            "\"subject\": "
            "text or number}",
            GRANT_SCOPES_MAX, GRANT_RULES_MAX);
    }
    json_free(document);
    return read;
}

// If the application is down, every call fails. So failures are logged once per second.
static void fail(struct callout_method *method, struct auth_request *request, const char *text) {
    uint64_t now = clock_ms();
    method->failures++;
    if (method->logged_ms == 0 || now - method->logged_ms >= LOG_EVERY_MS) {
        log_warn("callout_failed", LOG_TEXT("error", text), LOG_INT("failures", method->failures));
        method->logged_ms = now;
        method->failures = 0;
    }
    auth_unavailable(request);
}

static void on_outcome(void *arg, const struct http_outcome *outcome) {
    struct call *call = arg;
    struct grant grant = {0};
    struct error error;
    int64_t lasts_ms = 0;
    if (outcome->failure == HTTP_CANCELLED) {
        auth_unavailable(call->request); // the gateway is stopping
    } else if (is_refusal(outcome)) {
        auth_refuse(call->request, outcome->status, "the application refused");
    } else if (read_answer(call->method, outcome, call->credential, &grant, &lasts_ms, &error)) {
        auth_admit(call->request, &grant, lasts_ms);
    } else {
        grant_free(&grant);
        fail(call->method, call->request, error.text);
    }
    OPENSSL_cleanse(call->credential, strlen(call->credential));
    free(call->credential);
    free(call);
}

// ---- the question ----

static const char accept_json[] = "accept: application/json";

static void ask(struct callout_method *method, const char *const *headers, http_done *done, void *arg) {
    unsigned deadline_ms = (unsigned)method->config->callout_timeout_ms;
    http_client_send(method->client,
                     &(struct http_call){
                         .url = method->config->callout_url,
                         .headers = headers,
                         .deadline_ms = deadline_ms,
                         .connect_ms = deadline_ms,
                         .allow_http = true,
                         .get = true,
                         .answer_max_bytes = ANSWER_MAX_BYTES,
                     },
                     done, arg);
}

static void check(void *state, struct auth_request *request) {
    struct callout_method *method = state;
    const char *authorization;
    if (!auth_header_once(request->http, "authorization", &authorization)) {
        auth_refuse(request, 401, "there are two Authorization headers");
        return;
    }
    if (http_client_in_flight(method->client) >= IN_FLIGHT_MOST) {
        fail(method, request, "too many calls in flight");
        return;
    }
    struct buffer cookies = {0};
    struct buffer lines[2] = {0};
    const char *headers[4] = {accept_json};
    size_t count = 1;
    auth_cookies(request->http, &cookies);
    if (cookies.length > 0) {
        buffer_format(&lines[0], "cookie: %s", cookies.bytes);
        headers[count++] = lines[0].bytes;
    }
    if (authorization) {
        buffer_format(&lines[1], "authorization: %s", authorization);
        headers[count++] = lines[1].bytes;
    }
    struct call *call = memory_alloc(sizeof *call);
    *call = (struct call){method, request, memory_copy_text(authorization ? authorization : buffer_cstr(&cookies))};
    ask(method, headers, on_outcome, call);
    buffer_free(&cookies);
    buffer_free(&lines[0]);
    buffer_free(&lines[1]);
}

// ---- --check: the question for a client without credentials ----

static void on_tried(void *arg, const struct http_outcome *outcome) {
    const struct callout_method *method = arg;
    struct grant grant = {0};
    struct buffer problem = {0};
    struct error error;
    int64_t lasts_ms;
    if (!is_refusal(outcome) && !read_answer(method, outcome, "", &grant, &lasts_ms, &error)) {
        buffer_format(
            &problem, "--callout-url: %s. %s", error.text,
            outcome->failure == HTTP_OK
                ? "A GET without credentials must get 401, 403, or 200 with scopes in JSON: check the URL and its view"
                : "Check the URL, that your application runs, and --auth-ca for a private authority");
    }
    method->trial.done(method->trial.arg, problem.bytes);
    grant_free(&grant);
    buffer_free(&problem);
}

static void try_server(void *state, struct auth_trial trial) {
    struct callout_method *method = state;
    method->trial = trial;
    ask(method, (const char *[]){accept_json, nullptr}, on_tried, method);
}

const struct auth_method auth_callout = {"callout", start, check, stop, try_server};
