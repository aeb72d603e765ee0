// The states of a request:
//
//   oauth_send --> (waiting for a token) --> sent --> done
//                     ^       \               |
//                     |        `--> failed    |
//                     `---- the first 401 ----'
//
// All waiting requests share one token request. They fail with it, or alone at their own deadline. A token that is
// near its end is still used while the next one is fetched, so a short outage of the token server fails nothing.
#include "common/webhook/oauth.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/webhook/oauth_token.h"
#include "common/webhook/seal.h"
#include <assert.h>
#include <curl/curl.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

enum {
    REFRESH_PERCENT = 75, // of a token's lifetime
    EXPIRY_PERCENT = 95,  // the rest is for the request's way to the receiver
    REST_MS = 5000,       // without token requests that are unlikely to help
    SENDS_MOST = 2,
};

struct oauth {
    int references; // the owner, each request, and the token request
    char *url;
    struct buffer form, authorization; // of the token request; the header may be empty
    unsigned fetch_deadline_ms;
    bool is_fetching;
    uint64_t fetch_began_ms;
    struct oauth_token *token;      // NULL before the first
    uint64_t refresh_ms, expiry_ms; // of the token
    uint64_t futile_until_ms;       // the receiver refuses new tokens too, so a 401 fetches none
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
    struct oauth_token *tokens[SENDS_MOST]; // of each send
    int sends;
    uv_timer_t deadline; // runs while it waits
    struct request *prev, *next;
};

// ---- the credentials

static void add_encoded(struct buffer *text, const char *prefix, const char *value) {
    if (value) {
        char *encoded = curl_easy_escape(NULL, value, 0);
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
    struct buffer base64 = {.bytes = memory_alloc(pair.length / 3 * 4 + 5)};
    base64.length =
        (size_t)EVP_EncodeBlock((unsigned char *)base64.bytes, (unsigned char *)pair.bytes, (int)pair.length);
    buffer_format(header, "authorization: Basic %s", base64.bytes);
    seal_wipe(&base64);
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
    free((char *)request->call.ca_pem);
    free((char *)request->call.certificate_pem);
    free((char *)request->call.key_pem);
    for (size_t i = 0; i < request->header_count; i++) {
        free((char *)request->headers[i]);
    }
    for (int i = 0; i < request->sends; i++) {
        oauth_token_unref(request->tokens[i]);
    }
    oauth_unref(request->oauth);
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

// Ends a request for which there is no token. `fetch` is the outcome of the token request, or NULL.
static void request_fail(struct request *request, const char *reason, const struct http_outcome *fetch,
                         struct oauth_refusal refusal) {
    struct http_outcome outcome = {.failure = HTTP_CONNECT, .total_ms = (double)(clock_ms() - request->began_ms)};
    outcome.dns_ms = outcome.connect_ms = outcome.tls_ms = outcome.first_byte_ms = -1;
    snprintf(outcome.error, sizeof outcome.error, "no OAuth2 token: %.230s", reason);
    if (http_client_is_closing(request->client)) {
        outcome.failure = HTTP_CANCELLED;
    } else if (fetch && fetch->failure == HTTP_PROXY) { // the endpoint is not at fault
        outcome.failure = HTTP_PROXY;
        outcome.proxy_pause_ms = fetch->proxy_pause_ms;
    } else {
        outcome.code = CODE_OAUTH_FAILED;
        outcome.token_status = refusal.status;
        outcome.token_error = refusal.error;
    }
    request_end(request, &outcome);
}

// Returns an owned copy, or NULL for NULL.
static char *without_tokens(const struct request *request, const char *text) {
    char *copy = memory_copy_text(text);
    for (int i = 0; text && i < request->sends; i++) {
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
    struct oauth *oauth = request->oauth;
    // Of many requests that are refused together, none may drop the token that replaces theirs.
    bool is_current = request->tokens[request->sends - 1] == oauth->token;
    if (outcome->status != 401) {
        oauth->futile_until_ms = 0;
    } else if (request->sends == SENDS_MOST) {
        oauth->futile_until_ms = is_current ? clock_ms() + REST_MS : oauth->futile_until_ms;
    } else if (!is_current || clock_ms() >= oauth->futile_until_ms) {
        if (is_current) {
            oauth->expiry_ms = 0;
        }
        request_start(request);
        return;
    }
    request_answer(request, *outcome);
}

// If no time is left, the client sends nothing and reports a timeout.
static void request_send(struct request *request) {
    struct oauth_token *token = oauth_token_ref(request->oauth->token);
    request->tokens[request->sends++] = token;
    request->headers[request->header_count] = token->header.bytes;
    request->sent_ms = clock_ms();
    struct http_call call = request->call;
    call.deadline_ms = request_left_ms(request);
    http_client_send(request->client, &call, on_answer, request);
}

static void on_fetched(void *arg, const struct http_outcome *outcome) {
    struct oauth *oauth = arg;
    struct error error = {0};
    struct oauth_refusal refusal = {0};
    bool is_answered = outcome->failure == HTTP_OK;
    struct oauth_token *token =
        is_answered ? oauth_token_read(outcome->status, outcome->answer, outcome->answer_length, &refusal, &error)
                    : NULL;
    if (token) {
        oauth_token_unref(oauth->token);
        oauth->token = token;
        oauth->refresh_ms = oauth->fetch_began_ms + token->lifetime_ms * REFRESH_PERCENT / 100;
        oauth->expiry_ms = oauth->fetch_began_ms + token->lifetime_ms * EXPIRY_PERCENT / 100;
    } else {
        oauth->refresh_ms = clock_ms() + REST_MS;
    }
    struct request *waiting = oauth->waiting, *request, *next;
    oauth->waiting = NULL; // a callback may send the next request
    oauth->is_fetching = false;
    DL_FOREACH_SAFE(waiting, request, next) {
        uv_timer_stop(&request->deadline);
        if (token && !http_client_is_closing(request->client)) {
            request_send(request);
        } else {
            request_fail(request, is_answered ? error.text : outcome->error, outcome, refusal);
        }
    }
    oauth_unref(oauth);
}

static void fetch_start(struct oauth *oauth, const struct request *request) {
    const char *headers[] = {"content-type: application/x-www-form-urlencoded", "accept: application/json",
                             oauth->authorization.bytes, NULL};
    struct http_call call = request->call;
    call.url = oauth->url;
    call.headers = headers;
    call.body = oauth->form.bytes;
    call.body_length = oauth->form.length;
    call.deadline_ms = oauth->fetch_deadline_ms;
    call.answer_max_bytes = OAUTH_ANSWER_MOST_BYTES;
    oauth->references++;
    oauth->is_fetching = true;
    oauth->fetch_began_ms = clock_ms();
    http_client_send(request->client, &call, on_fetched, oauth);
}

static void on_deadline(uv_timer_t *timer) {
    struct request *request = timer->data;
    DL_DELETE(request->oauth->waiting, request);
    request_fail(request, "the token server did not answer before the request's deadline", NULL,
                 (struct oauth_refusal){0});
}

static void request_start(struct request *request) {
    struct oauth *oauth = request->oauth;
    if (http_client_is_closing(request->client)) {
        request_fail(request, "the process is closing", NULL, (struct oauth_refusal){0});
        return;
    }
    bool has_token = clock_ms() < oauth->expiry_ms;
    if (!oauth->is_fetching && (!has_token || clock_ms() >= oauth->refresh_ms)) {
        fetch_start(oauth, request);
    }
    if (has_token) {
        request_send(request);
    } else {
        DL_APPEND(oauth->waiting, request);
        uv_timer_start(&request->deadline, on_deadline, request_left_ms(request), 0);
    }
}

void oauth_send(struct oauth *oauth, struct http_client *client, const struct http_call *call, http_done *done,
                void *arg) {
    if (!oauth) {
        http_client_send(client, call, done, arg);
        return;
    }
    struct request *request = memory_alloc(sizeof *request);
    *request = (struct request){.oauth = oauth, .client = client, .done = done, .arg = arg, .began_ms = clock_ms()};
    oauth->references++;
    request_copy_call(request, call);
    uv_timer_init(http_client_loop(client), &request->deadline);
    request->deadline.data = request;
    request_start(request);
}
