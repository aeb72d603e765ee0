#include "common/webhook/webhook_settings.h"
#include "common/base/memory.h"
#include "common/base/typed.h"
#include "common/rules/formats.h"
#include "common/webhook/pem.h"
#include "common/webhook/scope_text.h"
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum {
    OWN_HEADERS = 7, // content type, id, timestamp, signature, and perhaps source, scope and traceparent
};

_Static_assert(WEBHOOK_HEADERS_MAX + OWN_HEADERS < HTTP_CALL_MAX_HEADERS, "a call must take these and a token");

// ---- settings

static bool read_headers(struct webhook_settings *settings, struct json_object *object, struct error *ret_error) {
    json_object_object_foreach(object, name, value) {
        if (!json_object_is_type(value, json_type_string)) {
            return error_set(ret_error, ERROR_USAGE, "headers: the value of %.60s must be a text", name);
        }
        const char *text = json_object_get_string(value);
        size_t length = (size_t)json_object_get_string_len(value);
        if (!webhook_header_check(name, text, length, ret_error)) {
            return error_wrap(ret_error, "headers");
        }
        if (settings->header_count == WEBHOOK_HEADERS_MAX) {
            return error_set(ret_error, ERROR_USAGE, "headers: at most %d", WEBHOOK_HEADERS_MAX);
        }
        struct buffer line = {0};
        buffer_format(&line, text[strspn(text, " \t")] == '\0' ? "%s:" : "%s: %s", name, text);
        settings->headers[settings->header_count++] = line.bytes;
    }
    return true;
}

// An unusable TLS setting is an error. Sending without it would be less secure than the user asked for.
static bool read_tls(struct webhook_settings *settings, const char *seal_id, const struct seal_keys *keys,
                     struct error *ret_error) {
    const struct settings *values = &settings->values;
    if (values->ca && !pem_certificates_check(values->ca, "ca", ret_error)) {
        return false;
    }
    struct seal_place place = {.id = seal_id, .purpose = SEAL_CLIENT_KEY};
    if (values->client_key && !seal_open(keys, place, values->client_key, &settings->client_key, ret_error)) {
        return error_wrap(ret_error, "client_key");
    }
    bool has_certificate = values->client_certificate != NULL, has_key = settings->client_key.length > 0;
    if (has_certificate != has_key) {
        return error_set(ret_error, ERROR_USAGE, "client_certificate and client_key need each other");
    }
    if ((has_certificate || values->ca) && strncasecmp(values->url, "https:", 6) != 0) {
        return error_set(ret_error, ERROR_USAGE, "ca and client_certificate cannot be used without https");
    }
    return !has_certificate || pem_pair_check(values->client_certificate, settings->client_key.bytes, ret_error);
}

static bool read_oauth(struct webhook_settings *settings, const char *seal_id, const struct seal_keys *keys,
                       struct error *ret_error) {
    const struct settings *values = &settings->values;
    if (!values->oauth_client_id || !values->oauth_client_secret) {
        return error_set(ret_error, ERROR_USAGE, "oauth_token_url needs oauth_client_id and oauth_client_secret");
    }
    struct seal_place place = {.id = seal_id, .purpose = SEAL_OAUTH_CLIENT_SECRET};
    struct buffer secret = {0};
    if (seal_open(keys, place, values->oauth_client_secret, &secret, ret_error)) {
        settings->oauth = oauth_new(values, buffer_cstr(&secret));
    }
    seal_wipe(&secret);
    return settings->oauth || error_wrap(ret_error, "oauth_client_secret");
}

// Opens the secrets, newest first, and makes the signer. An old secret signs until its grace period ends.
static bool read_secrets(struct webhook_settings *settings, char *const *stored, int count, const char *seal_id,
                         const struct seal_keys *keys, struct error *ret_error) {
    const char *style = settings->values.signature ? settings->values.signature : "standard";
    if (count < 1) {
        return error_set(ret_error, ERROR_USAGE, "secret: the subscription has no signing secret");
    }
    struct buffer *opened = memory_alloc((size_t)count * sizeof *opened);
    const char **secrets = memory_alloc((size_t)count * sizeof *secrets);
    int64_t *ends_s = memory_alloc((size_t)count * sizeof *ends_s);
    bool good = true;
    struct seal_place place = {.id = seal_id, .purpose = SEAL_SIGNING};
    for (int i = 0; i < count && good; i++) {
        good = seal_open(keys, place, seal_split(stored[i], &ends_s[i]), &opened[i], ret_error);
        secrets[i] = buffer_cstr(&opened[i]);
        settings->secret_has_blanks |= typed_has_blanks(secrets[i]);
    }
    if (good && ends_s[0] != INT64_MAX) {
        good = error_set(ret_error, ERROR_USAGE, "secret: the newest secret must not expire");
    }
    if (good) {
        settings->signer = webhook_signer_new(style, secrets, count, ret_error);
    }
    for (int i = 1; i < count && settings->signer; i++) {
        webhook_signer_end(settings->signer, i, ends_s[i]);
    }
    for (int i = 0; i < count; i++) {
        seal_wipe(&opened[i]);
    }
    free(opened);
    free(secrets);
    free(ends_s);
    return good && settings->signer;
}

bool webhook_settings_init(struct webhook_settings *settings, const char *json, char *const *secrets, int secret_count,
                           const char *seal_id, const struct seal_keys *keys, bool allow_http,
                           struct error *ret_error) {
    *settings = (struct webhook_settings){0};
    struct settings *values = &settings->values;
    if (!settings_init(values, json, ret_error)) {
        return false;
    }
    if (!values->url) {
        return error_set(ret_error, ERROR_USAGE, "url: missing");
    }
    values->allow_http |= allow_http;
    if (values->deadline_ms == 0) {
        values->deadline_ms = SETTINGS_DEADLINE_MS;
    }
    return http_url_check(values->url, values->allow_http, ret_error) &&
           (!values->headers || read_headers(settings, values->headers, ret_error)) &&
           (!values->statuses || status_policy_read(&settings->statuses, values->statuses, ret_error)) &&
           read_tls(settings, seal_id, keys, ret_error) &&
           (!values->oauth_token_url || read_oauth(settings, seal_id, keys, ret_error)) &&
           read_secrets(settings, secrets, secret_count, seal_id, keys, ret_error);
}

void webhook_settings_close(struct webhook_settings *settings) {
    webhook_signer_free(settings->signer);
    for (size_t i = 0; i < settings->header_count; i++) {
        free(settings->headers[i]);
    }
    oauth_unref(settings->oauth);
    seal_wipe(&settings->client_key);
    settings_close(&settings->values);
    *settings = (struct webhook_settings){0};
}

// ---- the request

// Our headers, one after the other with their NULs, then the custom ones.
static void list_headers(const struct webhook_settings *settings, const struct webhook_event *event, int64_t now_s,
                         const struct buffer *body, struct buffer *headers, const char **ret_list) {
    size_t offsets[OWN_HEADERS];
    buffer_clear(headers);
    offsets[0] = headers->length;
    buffer_text(headers, "content-type: ");
    const struct format *format = format_find(settings->values.format);
    buffer_text(headers, settings->values.batch_size > 0 ? format->batch_type : format->content_type);
    buffer_char(headers, '\0');
    offsets[1] = headers->length;
    buffer_text(headers, "webhook-id: ");
    buffer_text(headers, event->id);
    buffer_char(headers, '\0');
    offsets[2] = headers->length;
    buffer_text(headers, "webhook-timestamp: ");
    buffer_int(headers, now_s);
    buffer_char(headers, '\0');
    offsets[3] = headers->length;
    buffer_text(headers, webhook_signer_header(settings->signer));
    buffer_text(headers, ": ");
    webhook_signer_sign(settings->signer, event->id, now_s, buffer_cstr(body), body->length, headers);
    size_t own = 4;
    if (event->source && !strpbrk(event->source, "\r\n")) { // the schema's owner can set it to any text
        buffer_char(headers, '\0');
        offsets[own++] = headers->length;
        buffer_text(headers, "webhook-source: ");
        buffer_text(headers, event->source);
    }
    if (webhook_event_has_scope_header(event)) {
        buffer_char(headers, '\0');
        offsets[own++] = headers->length;
        buffer_text(headers, "webhook-scope: ");
        scope_text_write_header(headers, event->scope);
    }
    if (event->traceparent) {
        buffer_char(headers, '\0');
        offsets[own++] = headers->length;
        buffer_text(headers, "traceparent: ");
        buffer_text(headers, event->traceparent);
    }

    size_t count = 0;
    for (; count < own; count++) {
        ret_list[count] = headers->bytes + offsets[count];
    }
    for (size_t i = 0; i < settings->header_count; i++) {
        ret_list[count++] = settings->headers[i];
    }
    ret_list[count] = NULL;
}

struct http_call webhook_settings_call(const struct webhook_settings *settings, const struct webhook_event *event,
                                       int64_t now_s, const struct buffer *body, struct buffer *headers,
                                       const char *list[HTTP_CALL_MAX_HEADERS + 1]) {
    list_headers(settings, event, now_s, body, headers, list);
    return (struct http_call){
        .url = settings->values.url,
        .headers = list,
        .body = buffer_cstr(body),
        .body_length = body->length,
        .deadline_ms = settings->values.deadline_ms,
        .connect_ms = settings->values.connect_timeout_ms,
        .allow_http = settings->values.allow_http,
        .ca_pem = settings->values.ca,
        .certificate_pem = settings->values.client_certificate,
        .key_pem = settings->values.client_certificate ? settings->client_key.bytes : NULL,
    };
}
