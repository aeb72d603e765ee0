// A URL is read when it is due or when a request waits for it. If that fails, the old keys stay, and the read is
// repeated with backoff.
#include "gateway/auth/auth_jwks.h"
#include "common/base/backoff.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/random.h"
#include "common/base/rotation.h"
#include "common/base/text_file.h"
#include "common/http/http_client.h"
#include "gateway/auth/auth_health.h"
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

constexpr int SET_MAX_BYTES = 256 * 1024;
constexpr int COOLDOWN_MS = 5000; // least time between two reads
constexpr int DEADLINE_MS = 10000;
constexpr int CONNECT_MS = 5000;
constexpr int WAITERS_MOST = 1024;
constexpr int BACKOFF_FIRST_MS = 1000;
constexpr int BACKOFF_MOST_MS = 60000;
constexpr int KEYS_LAST_MS = 12 * 3600 * 1000;

struct auth_jwks {
    const char *source;
    bool is_url;
    uint64_t refresh_ms;
    struct http_client *client; // with is_url
    struct rotation_file *file; // without
    struct egress_policy egress;
    struct jwt_keys keys;
    struct backoff backoff;
    bool reading;
    bool closing;
    uint64_t started_ms;           // the last reading; 0: none yet
    uint64_t read_ms;              // the last one that succeeded
    struct auth_jwks_waiter *next; // for the reading to come
    struct auth_jwks_waiter *now;  // for the one that is under way
    size_t waiters;
    struct auth_trial trial; // with --check
    uv_timer_t timer;
};

static void arm(struct auth_jwks *jwks, uint64_t delay_ms);

static void wake_waiters(struct auth_jwks *jwks, struct auth_jwks_waiter **list, bool fresh) {
    // A waiter may wait again from its callback, on the other list.
    struct auth_jwks_waiter *woken = *list;
    struct auth_jwks_waiter *waiter, *following;
    *list = nullptr;
    DL_FOREACH_SAFE(woken, waiter, following) {
        jwks->waiters--;
        waiter->done(waiter, fresh);
    }
}

static uint64_t cooldown_left_ms(const struct auth_jwks *jwks) {
    uint64_t over_ms = jwks->started_ms + COOLDOWN_MS;
    uint64_t now = clock_ms();
    return jwks->started_ms == 0 || over_ms <= now ? 0 : over_ms - now;
}

[[nodiscard]] static bool take_set(struct auth_jwks *jwks, const char *bytes, size_t length, struct error *ret_error) {
    struct jwt_keys keys = {0};
    // Secret keys are accepted only from a file.
    if (!jwt_keys_from_jwks(&keys, bytes, length, !jwks->is_url, ret_error)) {
        return false;
    }
    if (jwks->keys.count != keys.count) {
        log_info("jwks_read", LOG_INT("keys", keys.count), LOG_INT("unusable", keys.unusable));
    }
    jwt_keys_free(&jwks->keys);
    jwks->keys = keys;
    jwks->read_ms = clock_ms();
    return true;
}

static void reading_ended(struct auth_jwks *jwks, bool read, const struct error *error) {
    jwks->reading = false;
    if (read) {
        backoff_reset(&jwks->backoff);
        auth_health_note_success();
    } else if (!jwks->closing) {
        log_warn("jwks_unavailable", LOG_TEXT("error", error->text));
        if (jwks->keys.count > 0 && clock_ms() - jwks->read_ms > KEYS_LAST_MS) {
            jwt_keys_free(&jwks->keys);
            jwks->keys.named = true;
        }
        if (jwks->keys.count == 0) {
            auth_health_note_failure(clock_ms());
        }
    }
    uint64_t delay_ms =
        read ? jitter_ms(jwks->refresh_ms, 0.1, random_unit()) : backoff_next_ms(&jwks->backoff, random_unit());
    wake_waiters(jwks, &jwks->now, read);
    if (!jwks->closing) {
        arm(jwks, jwks->next ? cooldown_left_ms(jwks) : delay_ms);
    }
}

static void trial_ended(const struct auth_jwks *jwks, bool read, const struct error *error) {
    struct buffer problem = {0};
    if (!read) {
        buffer_format(
            &problem,
            "--jwt-jwks: %s. No client is admitted until this URL answers with a JWK Set: check it, and --auth-ca for a private authority",
            error->text);
    }
    jwks->trial.done(jwks->trial.arg, problem.bytes);
    buffer_free(&problem);
}

static void on_fetched(void *arg, const struct http_outcome *outcome) {
    struct auth_jwks *jwks = arg;
    struct error error;
    bool read = false;
    if (outcome->failure != HTTP_OK) {
        error_set(&error, ERROR_IO, "%s", outcome->error);
    } else if (outcome->status != 200) {
        error_set(&error, ERROR_PROTOCOL, "status %d%s%s", outcome->status, outcome->location ? ", a redirect to " : "",
                  outcome->location ? outcome->location : "");
    } else if (outcome->answer_length >= SET_MAX_BYTES) {
        error_set(&error, ERROR_PROTOCOL, "more than %d bytes", SET_MAX_BYTES);
    } else {
        read = take_set(jwks, outcome->answer, outcome->answer_length, &error);
    }
    if (jwks->trial.done) {
        trial_ended(jwks, read, &error);
    } else {
        reading_ended(jwks, read, &error);
    }
}

static void fetch(struct auth_jwks *jwks) {
    static const char *const headers[] = {"accept: application/jwk-set+json, application/json", nullptr};
    http_client_send(jwks->client,
                     &(struct http_call){
                         .url = jwks->source,
                         .headers = headers,
                         .deadline_ms = DEADLINE_MS,
                         .connect_ms = CONNECT_MS,
                         .allow_http = true,
                         .get = true,
                         .answer_max_bytes = SET_MAX_BYTES,
                     },
                     on_fetched, jwks);
}

[[nodiscard]] static bool take_file(void *arg, const char *text, struct error *ret_error) {
    return take_set(arg, text, strlen(text), ret_error);
}

[[nodiscard]] static bool take_url(void *arg, const char *url, struct error *ret_error) {
    return http_url_check(url, true, ret_error);
}

static void on_timer(uv_timer_t *timer) {
    struct auth_jwks *jwks = timer->data;
    jwks->reading = jwks->is_url;
    jwks->started_ms = clock_ms();
    DL_CONCAT(jwks->now, jwks->next);
    jwks->next = nullptr;
    if (jwks->is_url) {
        fetch(jwks);
    } else {
        wake_waiters(jwks, &jwks->now, rotation_read_now(jwks->file));
    }
}

static void arm(struct auth_jwks *jwks, uint64_t delay_ms) {
    uv_update_time(jwks->timer.loop);
    uv_timer_start(&jwks->timer, on_timer, delay_ms, 0);
}

static bool is_url(const char *source) {
    return strncmp(source, "https://", 8) == 0 || strncmp(source, "http://", 7) == 0;
}

struct auth_jwks *auth_jwks_new(uv_loop_t *loop, const struct gateway_config *config, struct error *ret_error) {
    struct auth_jwks *jwks = memory_alloc(sizeof *jwks);
    jwks->source = config->jwt_jwks;
    jwks->is_url = is_url(jwks->source);
    jwks->refresh_ms = (uint64_t)config->jwks_refresh_ms;
    jwks->keys.named = true;
    jwks->backoff = (struct backoff){.first_ms = BACKOFF_FIRST_MS, .most_ms = BACKOFF_MOST_MS};
    if (!jwks->is_url) {
        jwks->file =
            rotation_follow_file("jwt-jwks", jwks->source, text_file_read, SET_MAX_BYTES, take_file, jwks, ret_error);
    }
    if (jwks->is_url ? !http_url_check(jwks->source, true, ret_error) : !jwks->file) {
        error_wrap(ret_error, "--jwt-jwks");
        free(jwks);
        return nullptr;
    }
    uv_timer_init(loop, &jwks->timer);
    jwks->timer.data = jwks;
    if (jwks->is_url) {
        arm(jwks, 0);
        rotation_allow(jwks->source, take_url, jwks);
        // The operator chose the URL, so private addresses are allowed.
        struct config_list anywhere = {.items = (const char *[]){"0.0.0.0/0", "::/0"}, .count = 2};
        (void)egress_policy_init(&jwks->egress, &anywhere, nullptr);
        jwks->client = http_client_new(loop, &(struct http_client_options){.user_agent = "rowbell-gateway",
                                                                           .egress = &jwks->egress,
                                                                           .max_connections = 2,
                                                                           .ca_file = config->auth_ca_file,
                                                                           .ca_only = config->auth_ca_only,
                                                                           .proxy = &config->outbound_proxy});
        http_proxy_log(&config->outbound_proxy);
        if (strncmp(jwks->source, "http://", 7) == 0) {
            log_warn("jwks_without_tls", LOG_TEXT("why", "an attacker on the network can insert keys"));
        }
    }
    return jwks;
}

const struct jwt_keys *auth_jwks_keys(const struct auth_jwks *jwks) {
    return &jwks->keys;
}

bool auth_jwks_wait(struct auth_jwks *jwks, struct auth_jwks_waiter *waiter) {
    if (jwks->waiters == WAITERS_MOST || jwks->closing) {
        return false;
    }
    jwks->waiters++;
    if (jwks->reading && jwks->keys.count == 0) {
        DL_APPEND(jwks->now, waiter); // there are no keys yet, so the current read is enough
        return true;
    }
    DL_APPEND(jwks->next, waiter);
    if (!jwks->reading) {
        uint64_t delay_ms = cooldown_left_ms(jwks);
        if (!uv_is_active((uv_handle_t *)&jwks->timer) || uv_timer_get_due_in(&jwks->timer) > delay_ms) {
            arm(jwks, delay_ms);
        }
    }
    return true;
}

void auth_jwks_try(struct auth_jwks *jwks, struct auth_trial trial) {
    if (jwks && jwks->is_url) {
        jwks->trial = trial;
    } else {
        trial.done(trial.arg, nullptr);
    }
}

static void on_client_closed(void *arg) {
    struct auth_jwks *jwks = arg;
    egress_policy_close(&jwks->egress);
    jwt_keys_free(&jwks->keys);
    free(jwks);
}

static void on_timer_closed(uv_handle_t *handle) {
    struct auth_jwks *jwks = handle->data;
    if (jwks->client) {
        http_client_close(jwks->client, on_client_closed, jwks);
    } else {
        on_client_closed(jwks);
    }
}

void auth_jwks_close(struct auth_jwks *jwks) {
    if (!jwks) {
        return;
    }
    jwks->closing = true;
    rotation_forget(jwks);
    wake_waiters(jwks, &jwks->now, false);
    wake_waiters(jwks, &jwks->next, false);
    uv_close((uv_handle_t *)&jwks->timer, on_timer_closed);
}
