// config_parse: the readers of single values, for flags and variables of all programs. Each ignores blanks around the
// value and the case of letters. A bad value is ERROR_USAGE, and the result is then left alone.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"

// Reports `"value" is PROBLEM DETAIL`, without a value that may be a secret. Returns false.
[[nodiscard]] bool config_parse_refuse(const char *value, const char *problem, const char *detail,
                                       struct error *ret_error);

[[nodiscard]] bool config_parse_whole(const char *text, int64_t most, int64_t *ret_value,
                                      struct error *ret_error);                                      // 0 to most
[[nodiscard]] bool config_parse_integer(const char *text, long *ret_value, struct error *ret_error); // 0 to 2147483647
[[nodiscard]] bool config_parse_boolean(const char *text, bool *ret_value,
                                        struct error *ret_error); // true, yes, on, 1, ...
// 200ms, 90 s, 1.5h, 1h30m, 2 weeks, PT15M; at most 3650d.
[[nodiscard]] bool config_parse_duration_ms(const char *text, long *ret_ms, struct error *ret_error);
void config_write_duration(struct buffer *out, long ms); // in the largest unit that is exact
// 10, 0.5/s, 30/m, 100 / hour.
[[nodiscard]] bool config_parse_rate(const char *text, double *ret_per_second, struct error *ret_error);
// "127.0.0.1:8080", "[::1]:0", "localhost:80", which is 127.0.0.1. *ret_host is at least 64 bytes.
[[nodiscard]] bool config_parse_address(const char *text, char *ret_host, size_t host_size, int *ret_port,
                                        struct error *ret_error);
bool config_is_loopback(const char *host); // of config_parse_address
[[nodiscard]] bool config_check_range(const char *flag, long value, long least, long most, struct error *ret_error);
