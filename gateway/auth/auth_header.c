// auth_header: a proxy has authenticated the client and lists its scopes in a header, percent-encoded and separated by
// commas. Requests from peers outside --trusted-peer are refused, with or without the header.
#include "common/base/buffer.h"
#include "common/base/memory.h"
#include "common/base/percent.h"
#include "common/net/egress.h"
#include "gateway/auth/auth_method.h"
#include <stdlib.h>
#include <string.h>
#include <unistr.h>

struct header_method {
    const struct gateway_config *config;
    struct egress_policy peers;
};

[[nodiscard]] static void *start(uv_loop_t *loop, const struct gateway_config *config, struct error *ret_error) {
    struct header_method *method = memory_alloc(sizeof *method);
    if (!egress_policy_init(&method->peers, &config->trusted_peers, ret_error)) {
        error_wrap(ret_error, "--trusted-peer");
        free(method);
        return nullptr;
    }
    method->config = config;
    return method;
}

static void stop(void *state) {
    struct header_method *method = state;
    egress_policy_close(&method->peers);
    free(method);
}

// One scope, decoded into an empty buffer. False for a bad escape, a NUL, or what is not UTF-8.
[[nodiscard]] static bool decode(const char *text, size_t length, struct buffer *ret_scope) {
    buffer_append(ret_scope, text, length);
    return percent_decode(ret_scope->bytes, &ret_scope->length) && strlen(ret_scope->bytes) == ret_scope->length &&
           u8_check((const uint8_t *)ret_scope->bytes, ret_scope->length) == nullptr;
}

[[nodiscard]] static bool read_scopes(const char *text, bool every_scope, struct grant *grant) {
    bool read = true;
    while (read && *text != '\0') {
        struct buffer scope = {0};
        text += strspn(text, " \t,");
        size_t length = strcspn(text, ",");
        size_t trimmed = length;
        while (trimmed > 0 && strchr(" \t", text[trimmed - 1])) {
            trimmed--;
        }
        read = decode(text, trimmed, &scope);
        if (read) {
            grant_add_scope(grant, scope.bytes, every_scope);
        }
        buffer_free(&scope);
        text += length;
    }
    return read && !grant->overflow;
}

// --grants-header has the JSON form. It is a separate header, so that no tenant's name can be read as a rule.
// It replaces the scopes header, which a proxy that sets only this one would pass on from the client.
[[nodiscard]] static bool read_grants(const char *text, bool every_scope, struct grant *grant) {
    struct error error;
    struct json_document *document = json_read(text, strlen(text), &error);
    bool read = document && json_is(json_root(document), JSON_ARRAY) &&
                grant_add_scopes(grant, json_root(document), every_scope);
    json_free(document);
    return read && !grant->overflow;
}

static void check(void *state, struct auth_request *request) {
    const struct header_method *method = state;
    const struct gateway_config *config = method->config;
    const char *scopes = nullptr, *subject = nullptr, *grants = nullptr;
    struct grant grant = {0};
    if (!egress_policy_lists(&method->peers, http_exchange_peer(request->exchange))) {
        auth_refuse(request, 403, "only the proxy may connect here");
    } else if (!config->grants_header && !auth_header_once(request->http, config->scopes_header, &scopes)) {
        auth_refuse(request, 403, "the scopes header is given twice"); // one may come from the client
    } else if (config->subject_header && !auth_header_once(request->http, config->subject_header, &subject)) {
        auth_refuse(request, 403, "the subject header is given twice");
    } else if (config->grants_header && !auth_header_once(request->http, config->grants_header, &grants)) {
        auth_refuse(request, 403, "the grants header is given twice");
    } else if (!scopes && !grants) {
        auth_refuse(request, 401, "not signed in");
    } else if (scopes && !read_scopes(scopes, config->allow_all_scopes, &grant)) {
        grant_free(&grant);
        auth_refuse(request, 403, "the scopes header cannot be read");
    } else if (grants && !read_grants(grants, config->allow_all_scopes, &grant)) {
        grant_free(&grant);
        auth_refuse(request, 403, "the grants header is not a JSON array of valid scopes, prefixes and subjects");
    } else {
        if (subject && subject[0] != '\0') {
            grant_set_subject(&grant, "subject", subject);
        }
        auth_admit(request, &grant, 0);
    }
}

const struct auth_method auth_header = {"header", start, check, stop, nullptr};
