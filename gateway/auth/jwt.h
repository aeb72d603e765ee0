// jwt: checks one JSON Web Token (RFC 7515, 7519, 8725) and reads what it grants. Pure: the keys, the rules and the
// time come in.
//
// The key and the rules determine the algorithms. A token that names another one, including `none`, is refused. So is
// anything ambiguous: duplicate members, non-canonical base64, more than three parts, `crit`.
#pragma once
#include "gateway/auth/grant.h"
#include "gateway/auth/jwt_keys.h"
#include <stdint.h>

constexpr int JWT_MAX_BYTES = 8192;

struct jwt_names {
    const char *const *items;
    size_t count;
};

struct jwt_rules {
    struct jwt_names audiences; // none: tokens with `aud` are refused (RFC 7519, 4.1.3)
    const char *audience_claim; // the name of the claim that must have one of them; NULL: `aud`
    struct jwt_names issuers;   // none: any
    unsigned algorithms;        // the only ones that count; 0: each key's usual ones
    const char *claim;          // its name; a JSON Pointer if it starts with / (RFC 6901) such as /app_metadata/tenant
    bool every_scope;           // a scope `*` counts
    int64_t leeway_ms;          // for clocks that differ: of exp and nbf
};

enum jwt_verdict {
    JWT_VALID,
    JWT_REFUSED,
    JWT_UNKNOWN_KEY, // no key of the JWK Set fits; a newer set may have one
};

// now_ms: milliseconds since 1970. With JWT_VALID: adds the claim's scopes to *grant (no claim: none), and *ret_end_ms
// is when the token ends, with the leeway. Else *ret_problem is a few words; static, so never a part of the token.
[[nodiscard]] enum jwt_verdict jwt_check(const char *token, const struct jwt_keys *keys, const struct jwt_rules *rules,
                                         int64_t now_ms, struct grant *grant, int64_t *ret_end_ms,
                                         const char **ret_problem);
