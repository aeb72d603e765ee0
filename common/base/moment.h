// moment: reads a point in time, or an age. It takes ISO 8601 and what `date` prints, and refuses a date or a zone that
// can be read in two ways. The database has the clock and the zones, so it finishes the work (cli/sql/time_parse.sql).
#pragma once
#include "common/base/error.h"

struct moment {
    bool is_age;
    long age_ms;
    char local[64];  // for PostgreSQL's timestamp: "2026-11-29 20:00:00", "yesterday 00:00:00", "infinity"
    bool has_offset; // false only with a zone
    int offset_s;    // east of UTC
    char zone[64];   // "Europe/Berlin" or "". With an offset: a zone that must have it at that time
};

// A time without a zone is in UTC. The error (ERROR_USAGE) does not repeat the text.
bool moment_read(const char *text, struct moment *ret_moment, struct error *ret_error);
