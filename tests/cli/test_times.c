// The times of --since and --until: the forms that are read and refused, whatever the database's settings are.
#include "cli/line/parameters.h"
#include "common/base/random.h"
#include "tests/support/fixture.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define COUNT(rows) ((int)(sizeof(rows) / sizeof *(rows)))

static const char *const settings[] = {
    "set datestyle = 'ISO, MDY'; set timezone = 'Etc/GMT+12'",
    "set datestyle = 'German, DMY'; set timezone = 'Etc/GMT-14'; set timezone_abbreviations = 'Australia'",
    "set datestyle = 'SQL, YMD'; set timezone = 'Asia/Kolkata'; set timezone_abbreviations = 'India'",
};

static struct error error;
static struct cli cli = {.json = true};

static void connect_with(const char *setting) {
    fixture_database();
    cli.conn = fixture_connect();
    sql_run(cli.conn, setting);
}

// NULL if the text is refused.
static const char *time_read(const char *text) {
    static char shown[100];
    char *time;
    error = (struct error){0};
    if (!parameter_time_text(&cli, "since", text, &time, &error)) {
        ck_assert_msg(error.code == ERROR_USAGE, "%s: %s", text, error.text);
        return nullptr;
    }
    snprintf(shown, sizeof shown, "%s", time);
    free(time);
    return shown;
}

static const char *const times[][2] = {
    {"2026-12-01", "2026-12-01 00:00:00+00"},
    {"2026-12-01T20:00Z", "2026-12-01 20:00:00+00"},
    {"2026-12-01t20:00:05.25z", "2026-12-01 20:00:05.25+00"},
    {"2026-12-01 20:00:05.123456+00", "2026-12-01 20:00:05.123456+00"},
    {"2026-12-01T20:00:05,123456789-03:30", "2026-12-01 23:30:05.123456+00"},
    {"20261201T200005+0200", "2026-12-01 18:00:05+00"},
    {"20261201", "2026-12-01 00:00:00+00"},
    {"2026-12-01T20", "2026-12-01 20:00:00+00"},
    {"2026-12-01 24:00", "2026-12-02 00:00:00+00"},
    {"2026-12-01 +02:00", "2026-11-30 22:00:00+00"},
    {"2026/12/1 8:05 pm", "2026-12-01 20:05:00+00"},
    {"2026-12-01 8pm", "2026-12-01 20:00:00+00"},
    {"2026-12-01 12:30 AM utc", "2026-12-01 00:30:00+00"},
    {"2020-12-01 20:00 America/Port-au-Prince", "2020-12-02 01:00:00+00"},
    {"2020-12-01 20:00 EST", "2020-12-02 01:00:00+00"},
    {"2020-07-01 20:00 WEST", "2020-07-01 19:00:00+00"},
    {"2020-12-01 20:00 SAST", "2020-12-01 18:00:00+00"},
    {"Tue Dec  1 20:00:05 CET 2020", "2020-12-01 19:00:05+00"},
    {"Tue Dec 1 20:00:05 2026 +0100", "2026-12-01 19:00:05+00"},
    {"Tue, 01 Dec 2026 20:00:05 -0500", "2026-12-02 01:00:05+00"},
    {"December 1, 2026", "2026-12-01 00:00:00+00"},
    {"01-Dec-2026", "2026-12-01 00:00:00+00"},
    {"2026-Dec-01", "2026-12-01 00:00:00+00"},
    {"29 Nov 2026", "2026-11-29 00:00:00+00"},
    {"25.12.2026", "2026-12-25 00:00:00+00"},
    {"12/25/2026", "2026-12-25 00:00:00+00"},
    {"2028-02-29", "2028-02-29 00:00:00+00"},
    {"epoch", "1970-01-01 00:00:00+00"},
    {"-infinity", "-infinity"},
    {"\xef\xbb\xbf 2026-12-01\r\n", "2026-12-01 00:00:00+00"},
};

START_TEST(times_are_read) {
    connect_with(settings[_i]);
    for (int i = 0; i < COUNT(times); i++) {
        const char *shown = time_read(times[i][0]);
        ck_assert_msg(shown && strcmp(shown, times[i][1]) == 0, "%s: %s", times[i][0], shown ? shown : error.text);
    }
}
END_TEST

// now() is constant in a transaction.
START_TEST(times_count_from_the_database_s_clock) {
    static const char *const rows[][2] = {
        {"1h30m", "now() - interval '90 minutes'"},
        {"2 hours ago", "now() - interval '2 hours'"},
        {"now", "now()"},
        {"Yesterday 08:00", "date_trunc('day', now(), 'UTC') - interval '16 hours'"},
    };
    connect_with(settings[_i]);
    for (int i = 0; i < COUNT(rows); i++) {
        sql_run(cli.conn, "begin");
        const char *shown = time_read(rows[i][0]);
        ck_assert_msg(shown, "%s: %s", rows[i][0], error.text);
        char sql[300];
        snprintf(sql, sizeof sql, "select ('%s' = %s)::int", shown, rows[i][1]);
        ck_assert_msg(sql_int(cli.conn, sql) == 1, "%s: %s", rows[i][0], shown);
        sql_run(cli.conn, "rollback");
    }
}
END_TEST

// A text, and a part of its refusal.
static const char *const refusals[][2] = {
    {"01.12.2026", "order of day, month and year"},
    {"1/12/2026 10:00", "order of day, month and year"},
    {"26-12-01", "order of day, month and year"},
    {"1 Dec 26", "order of day, month and year"},
    {"2026-12-01 20:00 UTC+2", "east of Greenwich"},
    {"2026-12-01 20:00 GMT-2", "east of Greenwich"},
    {"2026-12-01 20:00 Etc/GMT+2", "east of Greenwich"},
    {"2026-12-01 20:00 Etc/GMT-2", "east of Greenwich"},
    {"2026-12-01 20:00 IST", "several meanings"},
    {"2026-12-01 20:00 CST", "several meanings"},
    {"2026-02-29", "no such day"},
    {"2026-13-01", "no such day"},
    {"2026-12-01 25:00", "no such day"},
    {"2026-12-01T20:00 02:00", "expected a time"},
    {"2026-12-01-05", "expected a time"},
    {"2026-12", "expected a time"},
    {"Dec 1", "expected a time"},
    {"20:00", "expected a time"},
    {"2", "expected a time"},
    {"", "expected a time"},
    // PostgreSQL alone would read these.
    {"Dec 1, 26", "order of day, month and year"},
    {"261201", "expected a time"},
    {"2026.335", "expected a time"},
    {"J2461376", "expected a time"},
    {"2026-12-01 20:05.5", "expected a time"},
    {"epoch 20:00", "expected a time"},
    {"2026-12-01 20:00 EST5EDT", "expected a time"},
    {"2026-12-01 20:00 CET DST", "expected a time"},
    {"2026-12-01 allballs", "several meanings"},
    {"2026-12-01 BC", "several meanings"},
    {"2020-07-01 12:00 EST", "other half of the year"},
};

START_TEST(times_are_refused) {
    connect_with(settings[_i]);
    for (int i = 0; i < COUNT(refusals); i++) {
        ck_assert_msg(!time_read(refusals[i][0]), "accepted: %s", refusals[i][0]);
        ck_assert_msg(strstr(error.text, refusals[i][1]), "%s: %s", refusals[i][0], error.text);
    }
}
END_TEST

// ---- random values; _i is the seed

static int below(struct random *random, int limit) {
    return (int)(random_next(random) * limit);
}

static void add_blanks(struct random *random, struct buffer *text) {
    static const char *const blanks[] = {" ", "\t", "\r\n", "\n", "\xef\xbb\xbf", "\xc2\xa0"};
    for (int count = below(random, 3); count > 0; count--) {
        buffer_text(text, blanks[below(random, COUNT(blanks))]);
    }
}

// The C library writes the time. With the year last, it is read right or refused, never swapped.
static void check_time(struct random *random, struct buffer *text) {
    time_t at = (time_t)(random_next(random) * 4e9);
    struct tm parts;
    gmtime_r(&at, &parts);
    char forms[7][60], expected[60];
    strftime(forms[0], sizeof *forms, "%Y-%m-%dT%H:%M:%SZ", &parts);
    strftime(forms[1], sizeof *forms, "%Y%m%dT%H%M%S%z", &parts);
    strftime(forms[2], sizeof *forms, "%a, %d %b %Y %T %z", &parts);
    strftime(forms[3], sizeof *forms, "%a %b %e %I:%M:%S %p UTC %Y", &parts);
    strftime(forms[4], sizeof *forms, "%A, %B %d, %Y %T", &parts);
    strftime(forms[5], sizeof *forms, "%d.%m.%Y %T", &parts);
    strftime(forms[6], sizeof *forms, "%m/%d/%Y %T", &parts);
    strftime(expected, sizeof expected, "%F %T+00", &parts);
    int form = below(random, COUNT(forms));
    buffer_text(text, forms[form]);
    add_blanks(random, text);
    const char *shown = time_read(text->bytes);
    bool two_ways = form >= 5 && parts.tm_mday <= 12 && parts.tm_mday != parts.tm_mon + 1;
    ck_assert_msg(two_ways ? !shown : shown && strcmp(shown, expected) == 0, "%s: %s", text->bytes,
                  shown ? shown : error.text);
}

// Pieces of values in any order are read, or refused as the user's mistake.
static void check_noise(struct random *random, struct buffer *text) {
    static const char *const pieces[] = {
        "2026", "12", "1", "00", "999999999999", "-",  "+",     ":",     ".",    "/", " ", "T",
        "Z",    "h",  "M", "P",  "Dec",          "pm", "today", "Asia/", "\xff", "[", "]"};
    for (int count = below(random, 12); count > 0; count--) {
        buffer_text(text, pieces[below(random, COUNT(pieces))]);
    }
    const char *shown = time_read(buffer_cstr(text));
    ck_assert_msg(!shown || strstr(shown, "+00"), "%s: %s", text->bytes, shown);
}

START_TEST(times_are_the_same_for_clean_and_messy_values) {
    connect_with(settings[_i % COUNT(settings)]);
    struct random random = {.state = (uint64_t)_i};
    struct buffer text = {0};
    for (int round = 0; round < 1000; round++) {
        buffer_clear(&text);
        add_blanks(&random, &text);
        (round % 2 ? check_noise : check_time)(&random, &text);
    }
    buffer_free(&text);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "times", 60);
    add_sampled_loop_test(tcase, times_are_read, 0, COUNT(settings));
    add_long_loop_test(tcase, times_count_from_the_database_s_clock, 0, COUNT(settings));
    add_sampled_loop_test(tcase, times_are_refused, 0, COUNT(settings));
    add_long_loop_test(tcase, times_are_the_same_for_clean_and_messy_values, 1, 6);
}

int main(void) {
    return suite_main("times", add_tests);
}
