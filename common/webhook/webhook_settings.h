// webhook_settings: a webhook's checked settings and opened secrets, and the request that is made from them. The
// dispatcher and `rowbell subscription test` both use it, so they send the same bytes. The keys are in
// common/rules/options.def.
#pragma once
#include "common/base/buffer.h"
#include "common/http/http_client.h"
#include "common/rules/settings.h"
#include "common/secrets/seal.h"
#include "common/webhook/oauth.h"
#include "common/webhook/status_policy.h"
#include "common/webhook/webhook_body.h"
#include "common/webhook/webhook_header.h"
#include "common/webhook/webhook_signature.h"

struct webhook_settings {
    struct settings values;
    char *headers[2 * WEBHOOK_HEADERS_MAX]; // "name: value", the fixed ones first
    size_t header_count;
    struct status_policy statuses;
    bool secret_has_blanks;     // at its ends; they sign too
    int64_t skipped_until_s;    // Unix time until which an old secret that could not be opened should sign; else 0
    struct buffer client_key;   // opened
    struct buffer sealed_words; // the opened values of headers, which stored answers must not quote
    struct webhook_signer *signer;
    struct webhook_signer *beside; // of standard_headers; NULL if `signer` has the standard style
    struct oauth *oauth;           // for oauth_send; NULL if the webhook does not use OAuth2
};

// `secrets` are in their stored form, newest first. allow_http allows http: even if the settings do not. ERROR_USAGE
// names the bad setting and never contains a secret. Close the settings also after a failure.
[[nodiscard]] bool webhook_settings_init(struct webhook_settings *settings, const char *json, char *const *secrets,
                                         int secret_count, const char *seal_id, const struct seal_keys *keys,
                                         bool allow_http, struct error *ret_error);
void webhook_settings_close(struct webhook_settings *settings);

// Makes the request and signs it with the time now_s. The call's strings are views of settings, body, headers and list.
struct http_call webhook_settings_call(const struct webhook_settings *settings, const struct webhook_event *event,
                                       int64_t now_s, const struct buffer *body, struct buffer *headers,
                                       const char *list[HTTP_CALL_MAX_HEADERS + 1]);
