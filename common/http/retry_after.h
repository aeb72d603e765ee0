// retry_after: how long a server has asked us to wait. Pure.
#pragma once
#include <stdint.h>

constexpr int RETRY_AFTER_MAX_MS = 24 * 60 * 60 * 1000;

// Parses Retry-After: seconds or an HTTP date (RFC 9110, 10.2.3 and 5.6.7). Returns milliseconds, at most
// RETRY_AFTER_MAX_MS, or 0 if it is malformed or in the past. A date is compared with the answer's `date` header,
// because the receiver's clock may be wrong. If that header is NULL or invalid, now_s is used.
uint64_t retry_after_ms(const char *text, const char *date, int64_t now_s);
