// The states of a request:
//
//   oauth_send --> (waiting for a token) --> sent --> done
//                     ^       \               |
//                     |        `--> failed    |
//                     `--- a first refusal ---'
//
// All waiting requests share one token request. They fail with it, or alone at their own deadline. token_rule.c decides
// each step.
#include "common/webhook/oauth.h"
#include "common/base/base64.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/http/retry_after.h"
#include "common/secrets/seal.h"
#include "common/webhook/oauth_token.h"
#include "common/webhook/token_rule.h"
#include <assert.h>
#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

struct oauth {
    int references; // each owner, each request, and the token request
    char *url;
    struct buffer form, authorization; // of the token request; the header may be empty
    unsigned fetch_deadline_ms;
    int64_t fetch_began_s;        // Unix time
    struct oauth_token *token;    // NULL before the first
    struct oauth_failure failure; // of the last token request
    struct token_rule rule;
    struct request *waiting;
};

struct request {
    struct oauth *oauth;
    struct http_client *client;
    struct http_call call; // its texts are owned
    const char *headers[HTTP_CALL_MAX_HEADERS + 1];
    size_t header_count; // without that of the token
    http_done *done;
    void *arg;
    uint64_t began_ms, sent_ms;
    struct oauth_token *tokens[TOKEN_SENDS_MOST]; // of each send
    struct token_use use;
    int64_t began_s;             // Unix time
    struct http_outcome *paused; // owned; the outcome if a pause of the token requests fails it
    uv_timer_t deadline;         // runs while it waits
    struct request *prev, *next;
};

// ---- the credentials

static void add_encoded(struct buffer *text, const char *prefix, const char *value) {
    if (value) {
        char *encoded = curl_easy_escape(nullptr, value, 0);
        assert(encoded);
        buffer_format(text, "%s%s", prefix, encoded);
        explicit_bzero(encoded, strlen(encoded));
        curl_free(encoded);
    }
}

// Both parts are percent-encoded first (RFC 6749, section 2.3.1).
static void write_basic(struct buffer *header, const char *client_id, const char *client_secret) {
    struct buffer pair = {0};
    add_encoded(&pair, "", client_id);
    add_encoded(&pair, ":", client_secret);
    buffer_text(header, "authorization: Basic ");
    base64_encode(header, pair.bytes, pair.length);
    seal_wipe(&pair);
}

struct oauth *oauth_new(const struct settings *settings, const char *client_secret) {
    struct oauth *oauth = memory_alloc(sizeof *oauth);
    oauth->references = 1;
    oauth->url = memory_copy_text(settings->oauth_token_url);
    oauth->fetch_deadline_ms = settings->deadline_ms / 2; // the receiver gets the other half
    buffer_text(&oauth->form, "grant_type=client_credentials");
    add_encoded(&oauth->form, "&scope=", settings->oauth_scope);
    add_encoded(&oauth->form, "&audience=", settings->oauth_audience);
    if (settings->oauth_credentials && strcmp(settings->oauth_credentials, "body") == 0) {
        add_encoded(&oauth->form, "&client_id=", settings->oauth_client_id);
        add_encoded(&oauth->form, "&client_secret=", client_secret);
    } else {
        write_basic(&oauth->authorization, settings->oauth_client_id, client_secret);
    }
    return oauth;
}

struct oauth *oauth_ref(struct oauth *oauth) {
    oauth->references++;
    return oauth;
}

void oauth_unref(struct oauth *oauth) {
    if (oauth && --oauth->references == 0) {
        oauth_token_unref(oauth->token);
        seal_wipe(&oauth->form);
        seal_wipe(&oauth->authorization);
        free(oauth->url);
        free(oauth);
    }
}

// ---- the life of a request

static void request_copy_call(struct request *request, const struct http_call *call) {
    request->call = *call;
    request->call.url = memory_copy_text(call->url);
    request->call.body = memcpy(memory_alloc(call->body_length + 1), call->body, call->body_length);
    request->call.secret_words = memory_copy_text(call->secret_words);
    request->call.secret = memory_copy_text(call->secret);
    request->call.ca_pem = memory_copy_text(call->ca_pem);
    request->call.certificate_pem = memory_copy_text(call->certificate_pem);
    request->call.key_pem = memory_copy_text(call->key_pem);
    request->call.headers = request->headers;
    for (const char *const *header = call->headers; *header; header++) {
        request->headers[request->header_count++] = memory_copy_text(*header);
        assert(request->header_count < HTTP_CALL_MAX_HEADERS);
    }
}

static void request_free(uv_handle_t *deadline) {
    struct request *request = deadline->data;
    free((char *)request->call.url);
    free((char *)request->call.body);
    free((char *)request->call.secret_words);
    free((char *)request->call.secret);
    free((char *)request->call.ca_pem);
    free((char *)request->call.certificate_pem);
    free((char *)request->call.key_pem);
    for (size_t i = 0; i < request->header_count; i++) {
        free((char *)request->headers[i]);
    }
    for (int i = 0; i < request->use.sends; i++) {
        oauth_token_unref(request->tokens[i]);
    }
    oauth_unref(request->oauth);
    free(request->paused);
    free(request);
}

static unsigned request_left_ms(const struct request *request) {
    uint64_t used_ms = clock_ms() - request->began_ms;
    return used_ms < request->call.deadline_ms ? request->call.deadline_ms - (unsigned)used_ms : 0;
}

static void request_end(struct request *request, const struct http_outcome *outcome) {
    uv_close((uv_handle_t *)&request->deadline, request_free);
    request->done(request->arg, outcome);
}

// Returns the outcome of a request for which there is no token.
static struct http_outcome outcome_without_token(const struct oauth_failure *failure, uint64_t pause_ms) {
    struct http_outcome outcome = {.failure = HTTP_CONNECT,
                                   .code = CODE_OAUTH_FAILED,
                                   .token_status = failure->status,
                                   .token_error = failure->error,
                                   .token_pause_ms = (unsigned)pause_ms};
    snprintf(outcome.error, sizeof outcome.error, "no OAuth2 token: %s", failure->text);
    return outcome;
}

// The same, if the endpoint is not at fault.
static struct http_outcome outcome_of_our_fault(enum http_failure failure, const char *reason, unsigned pause_ms) {
    struct http_outcome outcome = {.failure = failure, .proxy_pause_ms = pause_ms};
    snprintf(outcome.error, sizeof outcome.error, "no OAuth2 token: %.230s", reason);
    return outcome;
}

static void request_fail(struct request *request, struct http_outcome outcome) {
    if (http_client_is_closing(request->client)) {
        outcome = outcome_of_our_fault(HTTP_CANCELLED, "the process is closing", 0);
    }
    outcome.dns_ms = outcome.connect_ms = outcome.tls_ms = outcome.first_byte_ms = -1;
    outcome.total_ms = (double)(clock_ms() - request->began_ms);
    request_end(request, &outcome);
}

// Returns an owned copy, or NULL for NULL.
static char *without_tokens(const struct request *request, const char *text) {
    char *copy = memory_copy_text(text);
    for (int i = 0; text && i < request->use.sends; i++) {
        oauth_token_hide(request->tokens[i], text, copy);
    }
    return copy;
}

// Ends a request with the outcome of its last send.
static void request_answer(struct request *request, struct http_outcome outcome) {
    char *head = without_tokens(request, outcome.response_head), *location = without_tokens(request, outcome.location);
    double earlier_ms = (double)(request->sent_ms - request->began_ms);
    outcome.response_head = head;
    outcome.location = location;
    outcome.total_ms += earlier_ms;
    outcome.first_byte_ms += outcome.first_byte_ms >= 0 ? earlier_ms : 0;
    request_end(request, &outcome);
    free(head);
    free(location);
}

// ---- sending

static void request_start(struct request *request);

static void on_answer(void *arg, const struct http_outcome *outcome) {
    struct request *request = arg;
    if (token_rule_answered(&request->oauth->rule, &request->use, outcome->status, clock_ms())) {
        request_start(request);
    } else {
        request_answer(request, *outcome);
    }
}

// If no time is left, the client sends nothing and reports a timeout.
static void request_send(struct request *request) {
    struct oauth_token *token = oauth_token_ref(request->oauth->token);
    request->tokens[request->use.sends] = token;
    token_rule_sent(&request->oauth->rule, &request->use);
    request->headers[request->header_count] = token->header.bytes;
    request->sent_ms = clock_ms();
    struct http_call call = request->call;
    call.deadline_ms = request_left_ms(request);
    http_client_send(request->client, &call, on_answer, request);
}

static uint64_t asked_pause_ms(const struct oauth *oauth, const struct http_outcome *fetch) {
    int64_t now_s = oauth->fetch_began_s + (int64_t)(fetch->total_ms / 1000);
    return fetch->retry_after ? retry_after_ms(fetch->retry_after, fetch->date, now_s) : 0;
}

// True if the token request has given a token. Otherwise writes the outcome of the requests that have waited for it.
static bool take_token(struct oauth *oauth, const struct http_outcome *fetch, struct http_outcome *ret_outcome) {
    if (fetch->failure == HTTP_PROXY || fetch->failure == HTTP_CANCELLED) {
        token_rule_abandoned(&oauth->rule);
        *ret_outcome = outcome_of_our_fault(fetch->failure, fetch->error, fetch->proxy_pause_ms);
        return false;
    }
    struct oauth_token *token = oauth_token_read(fetch, &oauth->failure);
    if (!token) {
        uint64_t pause_ms =
            token_rule_failed(&oauth->rule, oauth->failure.has_cost, asked_pause_ms(oauth, fetch), clock_ms());
        *ret_outcome = outcome_without_token(&oauth->failure, pause_ms);
        return false;
    }
    oauth_token_unref(oauth->token);
    oauth->token = token;
    token_rule_granted(&oauth->rule, token->lifetime_ms, clock_ms());
    return true;
}

static void on_fetched(void *arg, const struct http_outcome *fetch) {
    struct oauth *oauth = arg;
    struct http_outcome failed = {0};
    bool has_token = take_token(oauth, fetch, &failed);
    struct request *waiting = oauth->waiting, *request, *next;
    oauth->waiting = nullptr; // a callback may send the next request
    DL_FOREACH_SAFE(waiting, request, next) {
        uv_timer_stop(&request->deadline);
        if (has_token && !http_client_is_closing(request->client)) {
            request_send(request);
        } else {
            request_fail(request, failed);
        }
    }
    oauth_unref(oauth);
}

static void fetch_start(struct oauth *oauth, const struct request *request) {
    const char *headers[] = {"content-type: application/x-www-form-urlencoded", "accept: application/json",
                             oauth->authorization.bytes, nullptr};
    struct http_call call = request->call;
    call.url = oauth->url;
    call.url_is_secret = false;
    call.headers = headers;
    call.body = oauth->form.bytes;
    call.body_length = oauth->form.length;
    call.deadline_ms = oauth->fetch_deadline_ms;
    call.answer_max_bytes = OAUTH_ANSWER_MOST_BYTES;
    oauth->references++;
    oauth->fetch_began_s = request->began_s + (int64_t)(clock_ms() - request->began_ms) / 1000;
    http_client_send(request->client, &call, on_fetched, oauth);
}

static void on_deadline(uv_timer_t *timer) {
    static const struct oauth_failure late = {.error = TOKEN_ERROR_TIMEOUT,
                                              .text = "the token server did not answer before the request's deadline"};
    struct request *request = timer->data;
    DL_DELETE(request->oauth->waiting, request);
    request_fail(request, outcome_without_token(&late, 0));
}

static void on_paused(void *arg, const struct http_outcome *unsent) {
    struct request *request = arg;
    request_fail(request, *request->paused);
}

// Fails a request during a pause of the token requests. Its callback must come in a later turn of the loop, and before
// the client has closed. The client does just that for a call that it cannot send.
static void request_refuse(struct request *request, struct token_step step) {
    static const struct oauth_failure refusing = {.error = TOKEN_ERROR_ALL_REFUSED,
                                                  .text = "the receiver refuses every token"};
    struct http_outcome *outcome = request->paused = memory_alloc(sizeof *outcome);
    *outcome =
        outcome_without_token(step.action == TOKEN_REFUSING ? &refusing : &request->oauth->failure, step.pause_ms);
    size_t length = strlen(outcome->error);
    snprintf(outcome->error + length, sizeof outcome->error - length, "; none is asked for in the next %u s",
             outcome->token_pause_ms / 1000 + 1);
    http_client_send(request->client, &(struct http_call){.url = "", .body = ""}, on_paused, request);
}

static void request_start(struct request *request) {
    struct oauth *oauth = request->oauth;
    if (http_client_is_closing(request->client)) {
        request_fail(request, (struct http_outcome){0});
        return;
    }
    struct token_step step = token_rule_next(&oauth->rule, &request->use, clock_ms());
    if (step.fetches) {
        fetch_start(oauth, request);
    }
    if (step.action == TOKEN_SEND) {
        request_send(request);
    } else if (step.action == TOKEN_WAIT) {
        DL_APPEND(oauth->waiting, request);
        uv_timer_start(&request->deadline, on_deadline, request_left_ms(request), 0);
    } else {
        request_refuse(request, step);
    }
}

void oauth_send(struct oauth *oauth, struct http_client *client, const struct http_call *call,
                struct oauth_occasion occasion, http_done *done, void *arg) {
    if (!oauth) {
        http_client_send(client, call, done, arg);
        return;
    }
    struct request *request = memory_alloc(sizeof *request);
    *request = (struct request){.oauth = oauth, .client = client, .done = done, .arg = arg, .began_ms = clock_ms()};
    request->use.is_requested = occasion.is_requested;
    request->began_s = occasion.now_s;
    oauth->references++;
    request_copy_call(request, call);
    uv_timer_init(http_client_loop(client), &request->deadline);
    request->deadline.data = request;
    request_start(request);
}
