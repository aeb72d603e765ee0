// hidden: seals and opens the values that output hides: those of headers, and the path and query of a secret URL. No
// I/O; schema/secrets/hidden_values.sql stores them.
//
//             purpose (seal.h)                     stored in the settings
//   header    header X-Token https://example.com   "X-Token": {"sealed": "sealed:2:..."}
//   URL       url https://example.com              "url": "https://example.com/#DIGEST:sealed:2:..."
//
// The purpose has the origin, so a value opens for no other server. Every release refuses a header that is no text and
// a URL with a fragment. So no plain value looks like a sealed one.
#pragma once
#include "common/rules/settings.h"
#include "common/secrets/seal.h"

// Replaces the sealed values of the settings with their texts. Appends the last word of each such header and a space to
// ret_words, which may be NULL. The errors are those of seal_open.
[[nodiscard]] bool hidden_open(struct settings *settings, const char *seal_id, const struct seal_keys *keys,
                               struct buffer *ret_words, struct error *ret_error);

// The subscription that values are sealed for. All are views.
struct hidden_place {
    const char *seal_id;
    const char *url;             // the stored one as it may be shown; NULL for a new subscription
    struct json_object *headers; // the sealed forms of its stored headers, by name; may be NULL
};

// Sets the option `sealed_twins` for the URL and the headers among `options`. A header that is stored with the same
// text keeps its form, by which a plan sees that it is unchanged. Needs at least one key.
void hidden_add_twins(const struct seal_keys *keys, struct hidden_place place, struct json_object *options);

// True if one of `headers` is stored sealed with another text. It skips those that the keys do not open.
bool hidden_headers_differ(const struct seal_keys *keys, struct hidden_place place, struct json_object *headers);
