#include "common/base/moment.h"
#include "common/base/config_parse.h"
#include "common/base/typed.h"
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

static const char digits[] = "0123456789";
static const char expected[] = "expected a time (2026-11-29T20:00Z) or an age (2h)";
static const char two_dates[] = "the order of day, month and year is not clear: write the date as 2026-11-29";
static const char two_signs[] = "UTC+2 is east of Greenwich to people and west to POSIX: write only the offset, as in "
                                "2026-11-29T20:00+02:00";
static const char two_zones[] = "the name of its zone is unknown or has several meanings: write an offset (+05:30) or "
                                "a place (Asia/Kolkata)";

// Abbreviations with one meaning, unlike CST, IST, PST or BST. People also write CET in summer and mean CEST, so each
// has a place that tells its season.
static const struct {
    const char *name;
    int minutes;
    const char *place;
} abbreviations[] = {
    {"Z", 0, ""},
    {"UT", 0, ""},
    {"UTC", 0, ""},
    {"GMT", 0, ""},
    {"WET", 0, "Europe/Lisbon"},
    {"WEST", 60, "Europe/Lisbon"},
    {"CET", 60, "Europe/Berlin"},
    {"CEST", 120, "Europe/Berlin"},
    {"EET", 120, "Europe/Athens"},
    {"EEST", 180, "Europe/Athens"},
    {"MSK", 180, ""},
    {"SAST", 120, ""},
    {"EAT", 180, ""},
    {"PKT", 300, ""},
    {"HKT", 480, ""},
    {"SGT", 480, ""},
    {"JST", 540, ""},
    {"KST", 540, ""},
    {"AWST", 480, ""},
    {"AEST", 600, ""},
    {"AEDT", 660, "Australia/Sydney"},
    {"NZST", 720, "Pacific/Auckland"},
    {"NZDT", 780, "Pacific/Auckland"},
    {"EST", -300, "America/New_York"},
    {"EDT", -240, "America/New_York"},
    {"MDT", -360, "America/Denver"},
    {"PDT", -420, "America/Los_Angeles"},
    {"HST", -600, ""},
};

// The parts may come in any order, but each only once.
struct reading {
    const char *at;
    int year, month, day; // 0: not read yet
    const char *day_word; // "yesterday"
    bool has_clock, has_zone, has_half;
    int hour, minute, second;
    char fraction[8]; // ".123456"
    struct moment *moment;
};

static int take_digits(struct reading *reading, size_t count) {
    int number = 0;
    for (; count > 0; count--) {
        number = number * 10 + (*reading->at++ - '0');
    }
    return number;
}

// Skips one of the separators if `least` to `most` digits follow it. Returns their count, or 0.
static size_t separated(struct reading *reading, const char *separators, size_t least, size_t most) {
    size_t count = *reading->at != '\0' && strchr(separators, *reading->at) ? strspn(reading->at + 1, digits) : 0;
    if (count < least || count > most) {
        return 0;
    }
    reading->at++;
    return count;
}

static bool has_date(const struct reading *reading) {
    return reading->day_word || (reading->year && reading->month && reading->day);
}

// 20:00, 20:00:05.25, and in ISO's basic form 20, 2000 or 200005.
static const char *read_clock(struct reading *reading, size_t count) {
    if (reading->has_clock || (count > 2 && count != 4 && count != 6)) {
        return expected;
    }
    reading->has_clock = true;
    reading->hour = take_digits(reading, count == 1 ? 1 : 2);
    if (count <= 2 && !separated(reading, ":", 2, 2)) {
        return NULL;
    }
    reading->minute = take_digits(reading, 2);
    if (count == 4 || (count <= 2 && !separated(reading, ":", 2, 2))) {
        return NULL;
    }
    reading->second = take_digits(reading, 2);
    size_t places = separated(reading, ".,", 1, 9);
    if (places > 0) {
        snprintf(reading->fraction, sizeof reading->fraction, ".%.*s", places < 6 ? (int)places : 6, reading->at);
        reading->at += places;
    }
    return NULL;
}

// 2026-11-29. With the year last, the numbers must allow only one order.
static const char *read_date(struct reading *reading, size_t count) {
    int first = take_digits(reading, count);
    size_t middle = separated(reading, "-/.", 1, 2);
    int second = take_digits(reading, middle);
    size_t last = middle > 0 ? separated(reading, "-/.", 1, 4) : 0;
    int third = take_digits(reading, last);
    if (last == 0) {
        return count == 4 ? expected : two_dates;
    }
    bool year_first = count == 4 && last <= 2;
    if (!year_first && (count > 2 || last != 4 || (first <= 12 && second <= 12 && first != second))) {
        return two_dates;
    }
    reading->year = year_first ? first : third;
    reading->month = year_first || first > 12 ? second : first;
    reading->day = year_first ? third : first > 12 ? first : second;
    return has_date(reading) ? NULL : expected;
}

static const char *read_number(struct reading *reading) {
    size_t count = strspn(reading->at, digits);
    const char *next = reading->at + count;
    bool fresh = !reading->year && !reading->month && !reading->day;
    if (*next == ':' || has_date(reading)) {
        return read_clock(reading, count);
    }
    if (fresh && count <= 4 && *next != '\0' && strchr("-/.", *next) && isdigit((unsigned char)next[1])) {
        return read_date(reading, count);
    }
    if (fresh && count == 8) {
        reading->year = take_digits(reading, 4);
        reading->month = take_digits(reading, 2);
        reading->day = take_digits(reading, 2);
        return has_date(reading) ? NULL : expected;
    }
    int *part = count == 4 ? &reading->year : count <= 2 ? &reading->day : NULL;
    if (!part || *part) {
        return part == &reading->day ? two_dates : expected;
    }
    *part = take_digits(reading, count);
    return *part ? NULL : expected;
}

// +02, +0200, -03:30.
static const char *read_offset(struct reading *reading) {
    int sign = *reading->at == '-' ? -1 : 1;
    size_t count = separated(reading, "+-", 1, 4);
    if (reading->has_zone || count == 0) {
        return reading->has_zone ? two_signs : expected;
    }
    int hours = take_digits(reading, count > 2 ? count - 2 : count);
    int minutes = count > 2 || separated(reading, ":", 2, 2) ? take_digits(reading, 2) : 0;
    reading->has_zone = true;
    reading->moment->offset_s = sign * (hours * 3600 + minutes * 60);
    return hours <= 15 && minutes < 60 ? NULL : expected;
}

static const char *read_zone(struct reading *reading, const char *word, size_t length) {
    struct moment *moment = reading->moment;
    bool is_place = word[length] == '/';
    if (is_place) {
        length = strspn(word, LETTERS "/_-");
        reading->at = word + length;
    }
    if (reading->has_zone || length >= sizeof moment->zone || (!reading->has_clock && !has_date(reading))) {
        return expected;
    }
    reading->has_zone = true;
    if (is_place) {
        moment->has_offset = false;
        snprintf(moment->zone, sizeof moment->zone, "%.*s", (int)length, word);
        return word[length - 1] == '-' ? two_signs : NULL; // Etc/GMT-2
    }
    for (size_t i = 0; i < sizeof abbreviations / sizeof *abbreviations; i++) {
        if (strlen(abbreviations[i].name) == length && strncasecmp(abbreviations[i].name, word, length) == 0) {
            moment->offset_s = abbreviations[i].minutes * 60;
            snprintf(moment->zone, sizeof moment->zone, "%s", abbreviations[i].place);
            return NULL;
        }
    }
    return two_zones;
}

// The place of the name that starts with the word, from 1; or 0. The names end with NULL.
static int find_name(const char *const *names, const char *word, size_t length, size_t least) {
    for (int i = 0; names[i] && length >= least; i++) {
        if (strncasecmp(names[i], word, length) == 0) {
            return i + 1;
        }
    }
    return 0;
}

static const char *read_word(struct reading *reading) {
    static const char *const months[] = {"january", "february",  "march",   "april",    "may",      "june", "july",
                                         "august",  "september", "october", "november", "december", NULL};
    static const char *const weekdays[] = {"monday", "tuesday",  "wednesday", "thursday",
                                           "friday", "saturday", "sunday",    NULL};
    static const char *const days[] = {"yesterday", "today", "tomorrow", NULL};
    static const char *const halves[] = {"am", "pm", NULL};
    const char *word = reading->at;
    size_t length = strspn(word, LETTERS);
    reading->at += length;
    int month = find_name(months, word, length, 3), day = find_name(days, word, length, 5);
    int half = find_name(halves, word, length, 2);
    if (month && !reading->month && !reading->day_word) {
        reading->month = month;
    } else if (day && !reading->day_word && !reading->year && !reading->month && !reading->day) {
        reading->day_word = days[day - 1];
    } else if (half && reading->has_clock && !reading->has_half && reading->hour <= 12) {
        reading->has_half = true;
        reading->hour = reading->hour % 12 + (half - 1) * 12;
    } else if (month || day || half) {
        return expected;
    } else if (length == 1 && toupper((unsigned char)*word) == 'T') {
        return has_date(reading) && isdigit((unsigned char)*reading->at) ? NULL : expected;
    } else if (!find_name(weekdays, word, length, 3)) {
        return read_zone(reading, word, length);
    }
    return NULL;
}

static const char *read_part(struct reading *reading) {
    char first = *reading->at;
    if (isdigit((unsigned char)first)) {
        return read_number(reading);
    }
    if (isalpha((unsigned char)first)) {
        return read_word(reading);
    }
    if (first == '+' || (first == '-' && (reading->has_clock || reading->has_zone))) {
        return read_offset(reading);
    }
    reading->at++;
    return first == ' ' || first == ',' || (strchr("-/.", first) && !has_date(reading)) ? NULL : expected;
}

static bool exists(const struct reading *reading) {
    static const int days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    int year = reading->year, month = reading->month;
    bool leap_day = month == 2 && year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    bool day_ends = reading->hour == 24 && !reading->minute && !reading->second && !*reading->fraction;
    return (reading->day_word || (month >= 1 && month <= 12 && reading->day <= days[month - 1] + leap_day)) &&
           (reading->hour < 24 || day_ends) && reading->minute < 60 && reading->second <= 60;
}

static const char *read_time(const char *text, struct moment *moment) {
    struct reading reading = {.at = text, .moment = moment};
    while (*reading.at != '\0') {
        const char *problem = read_part(&reading);
        if (problem) {
            return problem;
        }
    }
    if (!has_date(&reading)) {
        return expected;
    }
    if (!exists(&reading)) {
        return "there is no such day or time: write it as 2026-11-29T20:00Z";
    }
    int length = reading.day_word ? snprintf(moment->local, sizeof moment->local, "%s", reading.day_word)
                                  : snprintf(moment->local, sizeof moment->local, "%04d-%02d-%02d", reading.year,
                                             reading.month, reading.day);
    snprintf(moment->local + length, sizeof moment->local - (size_t)length, " %02d:%02d:%02d%s", reading.hour,
             reading.minute, reading.second, reading.fraction);
    return NULL;
}

bool moment_read(const char *text, struct moment *ret_moment, struct error *ret_error) {
    *ret_moment = (struct moment){.has_offset = true};
    char *copy = typed_copy(text);
    size_t length = strlen(copy);
    bool ago = length > 4 && strcasecmp(copy + length - 4, " ago") == 0;
    copy[ago ? length - 4 : length] = '\0';
    const char *problem = NULL;
    if (config_parse_duration_ms(copy, &ret_moment->age_ms, NULL) || strcasecmp(copy, "now") == 0) {
        ret_moment->is_age = true;
    } else if (strcasecmp(copy, "epoch") == 0 || strcasecmp(copy + (*copy == '-'), "infinity") == 0) {
        snprintf(ret_moment->local, sizeof ret_moment->local, "%s", copy);
    } else {
        problem = ago ? expected : read_time(copy, ret_moment);
    }
    free(copy);
    return !problem || error_set(ret_error, ERROR_USAGE, "%s", problem);
}
