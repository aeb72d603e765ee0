#include "common/http/retry_after.h"
#include <stdbool.h>
#include <string.h>
#include <time.h>

static bool parse_seconds(const char *text, uint64_t *ret_ms) {
    size_t length = strlen(text);
    if (length == 0 || strspn(text, "0123456789") != length) {
        return false;
    }
    uint64_t seconds = 0;
    for (const char *digit = text; *digit && seconds <= RETRY_AFTER_MAX_MS; digit++) {
        seconds = seconds * 10 + (uint64_t)(*digit - '0');
    }
    *ret_ms = seconds * 1000;
    return true;
}

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral" // the formats are the rows below

// strptime is lenient about spaces, short numbers and the weekday. So the parsed time is formatted again and must equal
// the input.
static bool parse_date(const char *text, time_t *ret_time) {
    static const char *const formats[] = {
        "%a, %d %b %Y %H:%M:%S GMT", // IMF-fixdate
        "%A, %d-%b-%y %H:%M:%S GMT", // RFC 850
        "%a %b %e %H:%M:%S %Y",      // asctime
    };
    for (size_t i = 0; i < sizeof formats / sizeof *formats; i++) {
        struct tm parts = {0};
        const char *end = strptime(text, formats[i], &parts);
        if (!end || *end != '\0') {
            continue;
        }
        time_t time = timegm(&parts);
        char again[64];
        if (gmtime_r(&time, &parts) && strftime(again, sizeof again, formats[i], &parts) > 0 &&
            strcmp(again, text) == 0) {
            *ret_time = time;
            return true;
        }
    }
    return false;
}

#pragma GCC diagnostic pop

uint64_t retry_after_ms(const char *text, const char *date, int64_t now_s) {
    uint64_t ms = 0;
    time_t then, answered;
    if (!parse_seconds(text, &ms) && parse_date(text, &then)) {
        if (date && parse_date(date, &answered)) {
            now_s = answered;
        }
        if (then > now_s) {
            ms = (uint64_t)(then - now_s) * 1000;
        }
    }
    return ms < RETRY_AFTER_MAX_MS ? ms : RETRY_AFTER_MAX_MS;
}
