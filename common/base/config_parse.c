#include "common/base/config_parse.h"
#include "common/base/typed.h"
#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

constexpr int VALUE_SIZE = 100;
constexpr int SECOND_MS = 1000;
constexpr int MINUTE_MS = 60000;
constexpr int HOUR_MS = 3600000;
constexpr int DAY_MS = 86400000;

static const char digits[] = "0123456789";

// A text that is too long for any value becomes "", which each reader refuses.
static const char *trimmed(const char *text, char ret_value[VALUE_SIZE]) {
    size_t length = strlen(text);
    text = typed_trim(text, &length);
    snprintf(ret_value, VALUE_SIZE, "%.*s", length < VALUE_SIZE ? (int)length : 0, text);
    return ret_value;
}

bool config_parse_refuse(const char *value, const char *problem, const char *detail, struct error *ret_error) {
    return typed_is_harmless(value) ? error_set(ret_error, ERROR_USAGE, "\"%s\" is %s %s", value, problem, detail)
                                    : error_set(ret_error, ERROR_USAGE, "the value given is %s %s", problem, detail);
}

bool config_parse_whole(const char *text, int64_t most, int64_t *ret_value, struct error *ret_error) {
    char value[VALUE_SIZE], limit[24];
    const char *number = trimmed(text, value);
    number += *number == '+';
    if (*number == '\0' || number[strspn(number, digits)] != '\0') {
        return config_parse_refuse(text, "not", "a whole number", ret_error);
    }
    errno = 0;
    long long read = strtoll(number, nullptr, 10);
    if (errno != 0 || read > most) {
        snprintf(limit, sizeof limit, "%" PRId64, most);
        return config_parse_refuse(text, "more than", limit, ret_error);
    }
    *ret_value = read;
    return true;
}

bool config_parse_integer(const char *text, long *ret_value, struct error *ret_error) {
    int64_t value = 0;
    if (!config_parse_whole(text, INT32_MAX, &value, ret_error)) {
        return false;
    }
    *ret_value = (long)value;
    return true;
}

// Whether a list of words, with a space after each, has this one.
static bool has_word(const char *words, const char *word, size_t length) {
    for (; *words != '\0'; words += strcspn(words, " ") + 1) {
        if (strcspn(words, " ") == length && strncasecmp(words, word, length) == 0) {
            return true;
        }
    }
    return false;
}

bool config_parse_boolean(const char *text, bool *ret_value, struct error *ret_error) {
    char value[VALUE_SIZE];
    size_t length = strlen(trimmed(text, value));
    bool yes = has_word("true t yes y on 1 ", value, length);
    if (!yes && !has_word("false f no n off 0 ", value, length)) {
        return config_parse_refuse(text, "neither", "true nor false", ret_error);
    }
    *ret_value = yes;
    return true;
}

// ---- durations and rates

static const struct {
    const char *words; // the first is the one that we write
    long ms;
} units[] = {
    {"ms msec msecs millisecond milliseconds ", 1},
    {"s sec secs second seconds ", SECOND_MS},
    {"m min mins minute minutes ", MINUTE_MS},
    {"h hr hrs hour hours ", HOUR_MS},
    {"d day days ", DAY_MS},
    {"w week weeks ", 7L * DAY_MS},
};

void config_write_duration(struct buffer *out, long ms) {
    size_t i = ms == 0 ? 1 : sizeof units / sizeof units[0] - 2; // days read better than weeks
    while (i > 0 && ms % units[i].ms != 0) {
        i--;
    }
    buffer_format(out, "%ld%.*s", ms / units[i].ms, (int)strcspn(units[i].words, " "), units[i].words);
}

// Returns the milliseconds of the unit, or 0.
static long unit_ms(const char *word, size_t length) {
    for (size_t i = 0; i < sizeof units / sizeof *units; i++) {
        if (has_word(units[i].words, word, length)) {
            return units[i].ms;
        }
    }
    return 0;
}

static size_t letters_length(const char *text) {
    size_t length = 0;
    while (isalpha((unsigned char)text[length])) {
        length++;
    }
    return length;
}

// The length of 12, 1.5 or .5 at the start of the text, or 0.
static size_t decimal_length(const char *text) {
    size_t whole = strspn(text, digits), fraction = text[whole] == '.' ? strspn(text + whole + 1, digits) : 0;
    return whole + (fraction > 0 ? 1 + fraction : 0);
}

// Sums parts such as 1h and 30m, whose units must fall. Returns what is wrong, or NULL.
static const char *sum_parts(const char *at, double *ret_ms) {
    static const char expected[] = "a duration such as 200ms, 5s, 1m, 24h or 7d";
    bool iso = toupper((unsigned char)*at) == 'P', iso_time = false;
    at += iso;
    long last_unit = 8L * DAY_MS;
    do {
        if (iso && !iso_time && toupper((unsigned char)*at) == 'T') {
            iso_time = true;
            at++;
        }
        size_t number = decimal_length(at);
        const char *word = at + number + strspn(at + number, " ");
        size_t length = iso && *word != '\0' ? 1 : letters_length(word);
        long unit = unit_ms(word, length);
        if (number > 0 && length == 1 && unit == MINUTE_MS && (iso ? !iso_time : *word == 'M')) {
            return "clear, because M can mean minutes or months: write m for minutes, or days such as 30d";
        }
        if (number == 0 || unit == 0 || unit >= last_unit) {
            return expected;
        }
        *ret_ms += strtod(at, nullptr) * (double)unit;
        last_unit = unit;
        at = word + length + strspn(word + length, " ");
    } while (*at != '\0');
    return nullptr;
}

bool config_parse_duration_ms(const char *text, long *ret_ms, struct error *ret_error) {
    char value[VALUE_SIZE];
    double ms = 0;
    const char *problem = sum_parts(trimmed(text, value), &ms);
    if (problem) {
        return config_parse_refuse(text, "not", problem, ret_error);
    }
    if (ms > 3650.0 * DAY_MS) {
        return config_parse_refuse(text, "more than", "3650d", ret_error);
    }
    long whole = (long)(ms + 0.5);
    if (whole == 0 && ms > 0) { // 0 often means "never"
        return config_parse_refuse(text, "less than", "1ms", ret_error);
    }
    *ret_ms = whole;
    return true;
}

bool config_parse_rate(const char *text, double *ret_per_second, struct error *ret_error) {
    char value[VALUE_SIZE], *end = nullptr;
    double count = strtod(trimmed(text, value), &end);
    const char *rest = end + strspn(end, " ");
    long per_ms = *rest == '\0' ? SECOND_MS : 0;
    if (*rest == '/') {
        rest += 1 + strspn(rest + 1, " ");
        per_ms = strcmp(rest, "M") == 0 ? 0 : unit_ms(rest, strlen(rest));
    }
    if (decimal_length(value + (*value == '+')) == 0 || per_ms == 0) {
        return config_parse_refuse(text, "not", "a rate such as 10, 30/m or 100/h", ret_error);
    }
    *ret_per_second = count / ((double)per_ms / SECOND_MS);
    return true;
}

// ---- addresses

bool config_parse_address(const char *text, char *ret_host, size_t host_size, int *ret_port, struct error *ret_error) {
    char value[VALUE_SIZE];
    trimmed(text, value);
    char *colon = strrchr(value, ':');
    size_t port_length = colon ? strlen(colon + 1) : 0;
    // Digits only: "+80", " 80" and "80x" are invalid.
    if (port_length > 0 && port_length <= 5 && strspn(colon + 1, digits) == port_length) {
        long port = strtol(colon + 1, nullptr, 10);
        bool bracketed = value[0] == '[' && colon[-1] == ']';
        *(bracketed ? colon - 1 : colon) = '\0';
        const char *host = strcasecmp(value, "localhost") == 0 ? "127.0.0.1" : value + bracketed;
        unsigned char address[16];
        if (port <= 65535 && strlen(host) < host_size &&
            inet_pton(bracketed ? AF_INET6 : AF_INET, host, address) == 1) {
            memcpy(ret_host, host, strlen(host) + 1);
            *ret_port = (int)port;
            return true;
        }
    }
    return config_parse_refuse(text, "not", "ADDRESS:PORT such as 127.0.0.1:8080 or [::1]:0", ret_error);
}

bool config_is_loopback(const char *host) {
    struct in_addr v4;
    if (inet_pton(AF_INET, host, &v4) == 1) {
        return (ntohl(v4.s_addr) >> 24) == 127;
    }
    struct in6_addr v6;
    if (inet_pton(AF_INET6, host, &v6) != 1) {
        return false;
    }
    return IN6_IS_ADDR_LOOPBACK(&v6) || (IN6_IS_ADDR_V4MAPPED(&v6) && v6.s6_addr[12] == 127);
}

bool config_check_range(const char *flag, long value, long least, long most, struct error *ret_error) {
    if (value >= least && value <= most) {
        return true;
    }
    return error_set(ret_error, ERROR_USAGE, "--%s takes a number from %ld to %ld, not %ld", flag, least, most, value);
}
