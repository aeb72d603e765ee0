// auth_jwt: a JSON Web Token in `Authorization: Bearer`, `?ticket=` or a cookie, in this order. If the first token is
// invalid, the answer is 401; the others are not tried.
#include "common/base/buffer.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/base/rotation.h"
#include "common/base/text_file.h"
#include "gateway/auth/auth_jwks.h"
#include "gateway/auth/auth_method.h"
#include "gateway/auth/jwt.h"
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

constexpr int PEM_MAX_BYTES = 256 * 1024;

struct jwt_method {
    const struct gateway_config *config;
    struct jwt_rules rules;
    struct jwt_keys keys;   // of a secret or PEM
    struct auth_jwks *jwks; // else
};

// A token whose key is not known yet.
struct pending {
    struct auth_jwks_waiter waiter;
    struct jwt_method *method;
    struct auth_request *request;
};

[[nodiscard]] static bool read_algorithms(const struct config_list *names, unsigned *ret_algorithms,
                                          struct error *ret_error) {
    for (size_t i = 0; i < names->count; i++) {
        const struct jwt_algorithm *algorithm = jwt_algorithm_find(names->items[i]);
        if (!algorithm) {
            return error_set(ret_error, ERROR_USAGE,
                             "--jwt-algorithm takes " JWT_ALGORITHM_NAMES ", such as PS256, not %s", names->items[i]);
        }
        *ret_algorithms |= algorithm->bit;
    }
    return true;
}

// ---- keys ----

// Takes the keys, and replaces the method's if `read` is true and they fit --jwt-algorithm.
[[nodiscard]] static bool use_keys(struct jwt_method *method, struct jwt_keys *keys, bool read,
                                   struct error *ret_error) {
    unsigned possible = 0;
    for (size_t i = 0; i < keys->count; i++) {
        possible |= keys->keys[i].possible;
    }
    bool usable =
        read && (method->rules.algorithms == 0 || (possible & method->rules.algorithms) != 0 ||
                 error_set(ret_error, ERROR_USAGE, "--jwt-algorithm names no algorithm that %s",
                           method->config->jwt_secret
                               ? "this secret can check: HS256 needs 32 bytes, HS384 48 and HS512 64"
                               : "a key of --jwt-key can check: RS and PS need RSA, and each ES its own curve"));
    jwt_keys_free(usable ? &method->keys : keys);
    if (usable) {
        method->keys = *keys;
    }
    return usable;
}

// A file has a secret on each line. In a flag or a variable, a line end is part of the one secret.
[[nodiscard]] static bool use_secrets(struct jwt_method *method, const char *first, const char *second,
                                      struct error *ret_error) {
    struct jwt_keys keys = {0};
    char *lines = memory_copy_text(first);
    char *line_end = rotation_is_followed(method->config->jwt_secret) ? strchr(lines, '\n') : nullptr;
    if (line_end) {
        *line_end++ = '\0';
    }
    bool read =
        (jwt_keys_from_secret(&keys, lines, ret_error) || error_wrap(ret_error, "--jwt-secret")) &&
        (!line_end || jwt_keys_from_secret(&keys, line_end + strspn(line_end, "\n"), ret_error) ||
         error_wrap(ret_error, "the second line of ROWBELL_JWT_SECRET_FILE, which has one secret on each line")) &&
        (!second || jwt_keys_from_secret(&keys, second, ret_error) || error_wrap(ret_error, "--jwt-second-secret"));
    OPENSSL_cleanse(lines, strlen(first));
    free(lines);
    return use_keys(method, &keys, read, ret_error);
}

[[nodiscard]] static bool take_secret(void *arg, const char *text, struct error *ret_error) {
    struct jwt_method *method = arg;
    return use_secrets(method, text, method->config->jwt_second_secret, ret_error);
}

[[nodiscard]] static bool take_second_secret(void *arg, const char *text, struct error *ret_error) {
    struct jwt_method *method = arg;
    return use_secrets(method, method->config->jwt_secret, text, ret_error);
}

[[nodiscard]] static bool take_pem(void *arg, const char *text, struct error *ret_error) {
    struct jwt_keys keys = {0};
    return use_keys(arg, &keys, jwt_keys_from_pem(&keys, text, strlen(text), ret_error), ret_error);
}

static void stop(void *state) {
    struct jwt_method *method = state;
    rotation_forget(method);
    auth_jwks_close(method->jwks);
    jwt_keys_free(&method->keys);
    free(method);
}

[[nodiscard]] static void *start(uv_loop_t *loop, const struct gateway_config *config, struct error *ret_error) {
    struct jwt_method *method = memory_alloc(sizeof *method);
    bool started;
    method->config = config;
    method->rules = (struct jwt_rules){
        .audiences = {(const char *const *)config->jwt_audiences.items, config->jwt_audiences.count},
        .audience_claim = config->jwt_audience_claim,
        .issuers = {(const char *const *)config->jwt_issuers.items, config->jwt_issuers.count},
        .claim = config->jwt_claim,
        .every_scope = config->allow_all_scopes,
        .leeway_ms = config->jwt_leeway_ms,
    };
    if (!read_algorithms(&config->jwt_algorithms, &method->rules.algorithms, ret_error)) {
        started = false;
    } else if (config->jwt_secret) {
        started = take_secret(method, config->jwt_secret, ret_error);
        rotation_allow(config->jwt_secret, take_secret, method);
        rotation_allow(config->jwt_second_secret, take_second_secret, method);
    } else if (config->jwt_key) {
        started = rotation_follow_file("jwt-key", config->jwt_key, text_file_read, PEM_MAX_BYTES, take_pem, method,
                                       ret_error) ||
                  error_wrap(ret_error, "--jwt-key");
    } else {
        method->jwks = auth_jwks_new(loop, config, ret_error);
        started = method->jwks != nullptr;
    }
    if (!started) {
        ret_error->code = ERROR_USAGE;
        stop(method);
        return nullptr;
    }
    return method;
}

// ---- the token ----

// The value of one cookie, into an empty buffer. False when it is there with two values: one of them may have been set
// by another site of the domain.
static bool find_cookie(const char *cookies, const char *name, struct buffer *ret_value) {
    size_t name_length = strlen(name);
    bool found = false;
    while (*cookies != '\0') {
        cookies += strspn(cookies, "; \t");
        size_t length = strcspn(cookies, ";");
        const char *value = cookies + name_length + 1;
        if (length > name_length && memcmp(cookies, name, name_length) == 0 && cookies[name_length] == '=') {
            size_t value_length = length - name_length - 1;
            while (value_length > 0 && strchr(" \t", value[value_length - 1])) {
                value_length--;
            }
            if (value_length >= 2 && value[0] == '"' && value[value_length - 1] == '"') {
                value++;
                value_length -= 2;
            }
            if (found && (value_length != ret_value->length || memcmp(value, ret_value->bytes, value_length) != 0)) {
                return false;
            }
            buffer_clear(ret_value);
            buffer_append(ret_value, value, value_length);
            found = true;
        }
        cookies += length;
    }
    return true;
}

// Copies the token, if there is one, into an empty buffer. Returns a problem, or NULL.
[[nodiscard]] static const char *find_token(const struct jwt_method *method, const struct http_request *request,
                                            const char *ticket, struct buffer *ret_token) {
    const char *authorization;
    if (!auth_header_once(request, "authorization", &authorization)) {
        return "there are two Authorization headers";
    }
    if (authorization && strncasecmp(authorization, "bearer ", 7) == 0) {
        buffer_text(ret_token, authorization + 7 + strspn(authorization + 7, " "));
        return ret_token->length > 0 ? nullptr : "the Authorization header has no token";
    }
    if (ticket) {
        buffer_text(ret_token, ticket);
        return ret_token->length > 0 ? nullptr : "the ticket is empty";
    }
    struct buffer cookies = {0};
    auth_cookies(request, &cookies);
    bool clear = find_cookie(buffer_cstr(&cookies), method->config->jwt_cookie, ret_token);
    buffer_free(&cookies);
    return clear ? nullptr : "there are two cookies of that name";
}

// Answers the request. Returns false, without an answer, if the token's key is unknown.
static bool try_answer(const struct jwt_method *method, struct auth_request *request) {
    const struct jwt_keys *keys = method->jwks ? auth_jwks_keys(method->jwks) : &method->keys;
    struct buffer token = {0};
    struct grant grant = {0};
    int64_t end_ms = 0, now_ms = clock_wall_us() / 1000;
    enum jwt_verdict verdict = JWT_REFUSED;
    const char *problem = find_token(method, request->http, request->ticket, &token);
    if (!problem && token.length > 0) {
        verdict = jwt_check(token.bytes, keys, &method->rules, now_ms, &grant, &end_ms, &problem);
        OPENSSL_cleanse(token.bytes, token.length);
    }
    if (verdict == JWT_VALID) {
        auth_admit(request, &grant, end_ms - now_ms);
    } else if (verdict == JWT_REFUSED) {
        auth_refuse(request, 401, problem ? problem : "a token is needed");
    }
    grant_free(&grant);
    buffer_free(&token);
    return verdict != JWT_UNKNOWN_KEY;
}

static void on_keys(struct auth_jwks_waiter *waiter, bool fresh) {
    struct pending *pending = (struct pending *)waiter; // its first member
    if (!try_answer(pending->method, pending->request)) {
        // Only a fresh set proves that the key does not exist.
        if (fresh) {
            auth_refuse(pending->request, 401, "the token's key is not known");
        } else {
            auth_unavailable(pending->request);
        }
    }
    free(pending);
}

static void check(void *state, struct auth_request *request) {
    struct jwt_method *method = state;
    if (try_answer(method, request)) {
        return;
    }
    struct pending *pending = memory_alloc(sizeof *pending);
    *pending = (struct pending){.waiter.done = on_keys, .method = method, .request = request};
    if (!auth_jwks_wait(method->jwks, &pending->waiter)) {
        free(pending);
        auth_unavailable(request);
    }
}

static void try_server(void *state, struct auth_trial trial) {
    const struct jwt_method *method = state;
    auth_jwks_try(method->jwks, trial);
}

const struct auth_method auth_jwt = {"jwt", start, check, stop, try_server};
