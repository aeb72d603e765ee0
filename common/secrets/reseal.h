// reseal: seals the stored secrets of one subscription with another key. No I/O; schema/secrets/reseal.sql
// reads and stores them.
#pragma once
#include "common/secrets/seal.h"

enum reseal_choice {
    RESEAL_PLAIN, // leaves sealed secrets alone, whatever their key
    RESEAL_ALL,   // also those of another key, or of an older format
};

// `before` is the JSON of rowbell.secrets_by_purpose. Appends that of the sealed secrets, which keep their expiry, or
// nothing if no secret has changed. Needs at least one key. The errors are those of seal_open, but an old signing
// secret that cannot be opened stays as it is.
[[nodiscard]] bool reseal_secrets(const struct seal_keys *keys, enum reseal_choice choice, const char *seal_id,
                                  const char *before, struct buffer *ret_after, struct error *ret_error);
// The same for another installation, which gets every secret under the first of `target_keys`, or plain if there is
// none. Always appends. *ret_was_sealed: one of the secrets was sealed. Wipe *ret_after.
[[nodiscard]] bool reseal_for_other_keys(const struct seal_keys *keys, const struct seal_keys *target_keys,
                                         const char *seal_id, const char *before, struct buffer *ret_after,
                                         bool *ret_was_sealed, struct error *ret_error);
