#include "common/http/retry_after.h"
#include <curl/curl.h>
#include <string.h>
#include <time.h>

[[nodiscard]] static bool parse_seconds(const char *text, uint64_t *ret_ms) {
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
#pragma GCC diagnostic ignored "-Wformat-y2k" // RFC 850 has a year of two digits
// curl_getdate also takes 31 February, a wrong weekday and other zones. So the time is written again in HTTP's three
// formats, and one of them must equal the text.
[[nodiscard]] static bool parse_date(const char *text, time_t *ret_time) {
    *ret_time = curl_getdate(text, nullptr);
    struct tm parts;
    char again[40];
    return *ret_time != -1 && gmtime_r(ret_time, &parts) &&
           ((strftime(again, sizeof again, "%a, %d %b %Y %T GMT", &parts) && strcmp(text, again) == 0) ||
            (strftime(again, sizeof again, "%A, %d-%b-%y %T GMT", &parts) && strcmp(text, again) == 0) ||
            (strftime(again, sizeof again, "%a %b %e %T %Y", &parts) && strcmp(text, again) == 0));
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
