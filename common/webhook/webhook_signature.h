// webhook_signature: the header that proves to a receiver that a request is ours and unchanged. No I/O.
//
// The setting `signature` selects the style:
//   standard   webhook-signature: "v1,<base64>" (HMAC-SHA256, whsec_...) or "v1a,<base64>" (Ed25519, whsk_...)
//              over "{id}.{timestamp}.{body}". One per secret, separated by spaces. Standard Webhooks 1.0.
//   timestamp  webhook-signature: "t=<timestamp>,v1=<hex>[,v1=<hex>]", HMAC-SHA256 over "{timestamp}.{body}"
//   body       x-hub-signature-256: "sha256=<hex>", HMAC-SHA256 over the body, with the newest secret only
//   secret     the newest secret itself, in the header that the settings name
// The last three styles use the secret as written, including its prefix. Further settings replace their digest,
// encoding, prefix, content and the format of their timestamp.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"
#include "common/rules/settings.h"
#include <stddef.h>
#include <stdint.h>

struct webhook_signer;

// secrets as the receiver knows them ("whsec_..."), newest first. NULL with ERROR_USAGE, whose text never holds the
// secret.
[[nodiscard]] struct webhook_signer *webhook_signer_new(const char *style, const char *const *secrets, int secret_count,
                                                        struct error *ret_error);
// The same, with all settings of the signature. Keeps them.
[[nodiscard]] struct webhook_signer *webhook_signer_new_for(const struct settings *settings, const char *const *secrets,
                                                            int secret_count, struct error *ret_error);
// Makes the standard signature beside one of the other styles, whose secrets may be any text. The key is the decoded
// secret if that is whsec_ and base64, and else the text itself.
[[nodiscard]] struct webhook_signer *webhook_signer_new_beside(const char *const *secrets, int secret_count,
                                                               struct error *ret_error);
// The secret at this index stops signing at end_s (Unix time). The newest secret cannot expire.
void webhook_signer_end(struct webhook_signer *signer, int index, int64_t end_s);
void webhook_signer_free(struct webhook_signer *signer);                // NULL is allowed
const char *webhook_signer_header(const struct webhook_signer *signer); // its name; a view
// Returns the secret if requests carry it (a view), and else NULL.
const char *webhook_signer_sent_secret(const struct webhook_signer *signer);
// Appends the time as the signature has it.
void webhook_signer_write_timestamp(const struct webhook_signer *signer, int64_t timestamp_s, struct buffer *text);
// Appends the header's value.
void webhook_signer_sign(struct webhook_signer *signer, const char *id, int64_t timestamp_s, const char *body,
                         size_t body_length, struct buffer *value);
