#include "common/webhook/webhook_settings.h"
#include "common/base/memory.h"
#include "common/base/typed.h"
#include "common/rules/formats.h"
#include "common/secrets/hidden.h"
#include "common/webhook/pem.h"
#include "common/webhook/scope_text.h"
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

constexpr int OWN_HEADERS =
    11; // content type; id, timestamp and signature, each twice; type, source, scope and traceparent

static_assert(2 * WEBHOOK_HEADERS_MAX + OWN_HEADERS < HTTP_CALL_MAX_HEADERS, "a call must take these and a token");

// ---- settings

[[nodiscard]] static bool read_headers(struct webhook_settings *settings, struct json_object *object,
                                       struct error *ret_error) {
    if (!webhook_headers_check(object, ret_error)) {
        return false;
    }
    json_object_object_foreach(object, name, value) {
        const char *text = json_object_get_string(value);
        struct buffer line = {0};
        buffer_format(&line, text[strspn(text, " \t")] == '\0' ? "%s:" : "%s: %s", name, text);
        settings->headers[settings->header_count++] = line.bytes;
    }
    return true;
}

// SQL has checked the chosen names and the prefix, but the schema's owner can store anything.
[[nodiscard]] static bool check_own_headers(const struct settings *values, struct error *ret_error) {
    const char *names[] = {values->signature_header, values->id_header, values->timestamp_header, values->type_header};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (names[i] && !webhook_header_check_own(names[i], ret_error)) {
            return false;
        }
    }
    const char *prefix = values->signature_prefix;
    return !prefix || webhook_header_check("signature_prefix", prefix, strlen(prefix), ret_error);
}

// An unusable TLS setting is an error. Sending without it would be less secure than the user asked for.
[[nodiscard]] static bool read_tls(struct webhook_settings *settings, const char *seal_id, const struct seal_keys *keys,
                                   struct error *ret_error) {
    const struct settings *values = &settings->values;
    if (values->ca && !pem_certificates_check(values->ca, "ca", ret_error)) {
        return false;
    }
    struct seal_place place = {.id = seal_id, .purpose = SEAL_CLIENT_KEY};
    if (values->client_key && !seal_open(keys, place, values->client_key, &settings->client_key, ret_error)) {
        return error_wrap(ret_error, "client_key");
    }
    bool has_certificate = values->client_certificate != nullptr, has_key = settings->client_key.length > 0;
    if (has_certificate != has_key) {
        return error_set(ret_error, ERROR_USAGE, "client_certificate and client_key need each other");
    }
    if ((has_certificate || values->ca) && strncasecmp(values->url, "https:", 6) != 0) {
        return error_set(ret_error, ERROR_USAGE, "ca and client_certificate cannot be used without https");
    }
    return !has_certificate || pem_pair_check(values->client_certificate, settings->client_key.bytes, ret_error);
}

[[nodiscard]] static bool read_oauth(struct webhook_settings *settings, const char *seal_id,
                                     const struct seal_keys *keys, struct error *ret_error) {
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

// Opens the secrets, newest first, and makes the signer. An old secret signs until its grace period ends. One that
// cannot be opened is left out: it stays stored until the next rotation, and would stop the webhook for as long.
[[nodiscard]] static bool read_secrets(struct webhook_settings *settings, char *const *stored, int stored_count,
                                       const char *seal_id, const struct seal_keys *keys, struct error *ret_error) {
    const struct settings *values = &settings->values;
    if (stored_count < 1) {
        return error_set(ret_error, ERROR_USAGE, "secret: the subscription has no signing secret");
    }
    struct buffer *opened = memory_array((size_t)stored_count, sizeof *opened);
    const char **secrets = memory_array((size_t)stored_count, sizeof *secrets);
    int64_t *ends_s = memory_array((size_t)stored_count, sizeof *ends_s);
    bool good = true;
    struct seal_place place = {.id = seal_id, .purpose = SEAL_SIGNING};
    int count = 0;
    for (int i = 0; i < stored_count && good; i++) {
        const char *form = seal_split(stored[i], &ends_s[count]);
        if (seal_open(keys, place, form, &opened[count], i == 0 ? ret_error : nullptr)) {
            secrets[count] = buffer_cstr(&opened[count]);
            settings->secret_has_blanks |= typed_has_blanks(secrets[count]);
            count++;
        } else if (i == 0) {
            good = false;
        } else if (ends_s[count] > settings->skipped_until_s) {
            settings->skipped_until_s = ends_s[count];
        }
    }
    if (good && ends_s[0] != INT64_MAX) {
        good = error_set(ret_error, ERROR_USAGE, "secret: the newest secret must not expire");
    }
    if (good) {
        settings->signer = webhook_signer_new_for(values, secrets, count, ret_error);
        good = settings->signer != nullptr;
    }
    if (good && webhook_signer_sent_secret(settings->signer) && strncasecmp(values->url, "https:", 6) != 0) {
        good = error_set(ret_error, ERROR_USAGE, "the signature secret cannot be used without https");
    }
    if (good && values->standard_headers && values->signature && strcmp(values->signature, "standard") != 0) {
        settings->beside = webhook_signer_new_beside(secrets, count, ret_error);
        good = settings->beside != nullptr;
    }
    for (int i = 1; i < count && good; i++) {
        webhook_signer_end(settings->signer, i, ends_s[i]);
        if (settings->beside) {
            webhook_signer_end(settings->beside, i, ends_s[i]);
        }
    }
    for (int i = 0; i < count; i++) {
        seal_wipe(&opened[i]);
    }
    free(opened);
    free(secrets);
    free(ends_s);
    return good;
}

bool webhook_settings_init(struct webhook_settings *settings, const char *json, char *const *secrets, int secret_count,
                           const char *seal_id, const struct seal_keys *keys, bool allow_http,
                           struct error *ret_error) {
    *settings = (struct webhook_settings){0};
    struct settings *values = &settings->values;
    if (!settings_init(values, json, ret_error) ||
        !hidden_open(values, seal_id, keys, &settings->sealed_words, ret_error)) {
        return false;
    }
    if (!values->url) {
        return error_set(ret_error, ERROR_USAGE, "url: missing");
    }
    values->allow_http |= allow_http;
    if (values->deadline_ms == 0) {
        values->deadline_ms = JOB_DEADLINE_MS;
    }
    return http_url_check(values->url, values->allow_http, ret_error) && check_own_headers(values, ret_error) &&
           (!values->fixed_headers || read_headers(settings, values->fixed_headers, ret_error)) &&
           (!values->headers || read_headers(settings, values->headers, ret_error)) &&
           (!values->statuses || status_policy_read(&settings->statuses, values->statuses, ret_error)) &&
           read_tls(settings, seal_id, keys, ret_error) &&
           (!values->oauth_token_url || read_oauth(settings, seal_id, keys, ret_error)) &&
           read_secrets(settings, secrets, secret_count, seal_id, keys, ret_error);
}

void webhook_settings_close(struct webhook_settings *settings) {
    webhook_signer_free(settings->signer);
    webhook_signer_free(settings->beside);
    for (size_t i = 0; i < settings->header_count; i++) {
        free(settings->headers[i]);
    }
    oauth_unref(settings->oauth);
    seal_wipe(&settings->client_key);
    seal_wipe(&settings->sealed_words);
    settings_close(&settings->values);
    *settings = (struct webhook_settings){0};
}

// ---- the request

// Begins a header. The lines follow each other in `text`, with a NUL before each.
static struct buffer *header_begin(struct buffer *text, const char *name) {
    buffer_char(text, '\0');
    buffer_text(text, name);
    buffer_text(text, ": ");
    return text;
}

// A type can have any character, and a header cannot.
static void write_type(struct buffer *text, const char *type) {
    for (const unsigned char *at = (const unsigned char *)type; *at; at++) {
        buffer_format(text, *at > ' ' && *at < 0x7f ? "%c" : "%%%02X", *at);
    }
}

static void write_signature(const struct webhook_settings *settings, const struct webhook_event *event, int64_t now_s,
                            const struct buffer *body, struct buffer *text) {
    const struct settings *values = &settings->values;
    if (!values->id_header || values->standard_headers) {
        buffer_text(header_begin(text, "webhook-id"), event->id);
    }
    if (values->id_header) {
        buffer_text(header_begin(text, values->id_header), event->id);
    }
    if (!values->timestamp_header || values->standard_headers) {
        buffer_int(header_begin(text, "webhook-timestamp"), now_s);
    }
    if (values->timestamp_header) {
        webhook_signer_write_timestamp(settings->signer, now_s, header_begin(text, values->timestamp_header));
    }
    webhook_signer_sign(settings->signer, event->id, now_s, buffer_cstr(body), body->length,
                        header_begin(text, webhook_signer_header(settings->signer)));
    if (values->standard_headers && (settings->beside || values->signature_header)) {
        webhook_signer_sign(settings->beside ? settings->beside : settings->signer, event->id, now_s, buffer_cstr(body),
                            body->length, header_begin(text, "webhook-signature"));
    }
}

// Our headers, then the custom ones. rowbell.own_headers lists the same names.
static void list_headers(const struct webhook_settings *settings, const struct webhook_event *event, int64_t now_s,
                         const struct buffer *body, struct buffer *text, const char **ret_list) {
    const struct settings *values = &settings->values;
    const struct format *format = format_find(values->format);
    buffer_clear(text);
    buffer_text(header_begin(text, "content-type"), values->batch_size > 0 ? format->batch_type : format->content_type);
    write_signature(settings, event, now_s, body, text);
    if (values->type_header) {
        write_type(header_begin(text, values->type_header), event->type);
    }
    if (event->source && !strpbrk(event->source, "\r\n")) { // the schema's owner can set it to any text
        buffer_text(header_begin(text, "webhook-source"), event->source);
    }
    if (webhook_event_has_scope_header(event)) {
        scope_text_write_header(header_begin(text, "webhook-scope"), event->scope);
    }
    if (webhook_event_trace_header(event)) {
        buffer_text(header_begin(text, "traceparent"), webhook_event_trace_header(event));
    }

    size_t count = 0;
    for (const char *line = buffer_cstr(text) + 1; line < text->bytes + text->length; line += strlen(line) + 1) {
        ret_list[count++] = line;
    }
    for (size_t i = 0; i < settings->header_count; i++) {
        ret_list[count++] = settings->headers[i];
    }
    ret_list[count] = nullptr;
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
        .url_is_secret = settings->values.secret_url,
        .secret_words = settings->sealed_words.bytes,
        .secret = webhook_signer_sent_secret(settings->signer),
        .ca_pem = settings->values.ca,
        .certificate_pem = settings->values.client_certificate,
        .key_pem = settings->values.client_certificate ? settings->client_key.bytes : nullptr,
    };
}
