#include "cli/line/parameters.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/sql.h"
#include "common/base/config.h"
#include "common/base/memory.h"
#include "common/db/db_array.h"
#include <ctype.h>
#include <string.h>

static bool add_value(void *arg, const char *value) {
    db_array_text(arg, value);
    return true;
}

const char *parameter_array(const struct cli *cli, const char *flag, char separator, struct buffer *buffer) {
    if (!option_given(cli, flag)) {
        return NULL;
    }
    db_array_begin(buffer);
    option_each(cli, flag, separator, add_value, buffer);
    return db_array_end(buffer);
}

static bool is_seq(const char *text) {
    size_t digits = strspn(text, "0123456789");
    return digits > 0 && digits <= 18 && text[digits] == 0;
}

static bool is_uuid(const char *text) {
    for (int i = 0; i < 36; i++) {
        bool dash = i == 8 || i == 13 || i == 18 || i == 23;
        if (dash ? text[i] != '-' : !isxdigit((unsigned char)text[i])) {
            return false;
        }
    }
    return text[36] == 0;
}

bool parameter_is_event(const char *text) {
    return is_seq(text) || is_uuid(text);
}

bool parameter_event(const char *text, struct error *ret_error) {
    return parameter_is_event(text) ||
           error_set(ret_error, ERROR_USAGE, "%s is not an event: give its number or UUID, as in rowbell event list",
                     text);
}

static bool check_event(void *arg, const char *value) {
    return parameter_is_event(value) ||
           error_set(arg, ERROR_USAGE, "--id %s: expected an event's number or UUID, as in rowbell event list", value);
}

static bool check_argument(void *arg, const char *value) {
    return parameter_event(value, arg);
}

bool parameter_events(const struct cli *cli, const char *argument, struct buffer *buffer, const char **ret_array,
                      struct error *ret_error) {
    if (argument) {
        db_array_begin(buffer);
        option_each_part(argument, ',', add_value, buffer);
        *ret_array = db_array_end(buffer);
        return option_each_part(argument, ',', check_argument, ret_error);
    }
    if (!option_each(cli, "id", ',', check_event, ret_error)) {
        return false;
    }
    *ret_array = parameter_array(cli, "id", ',', buffer);
    return true;
}

bool parameter_time(struct cli *cli, const char *flag, char **ret_time, struct error *ret_error) {
    return parameter_time_text(cli, flag, option_value(cli, flag), ret_time, ret_error);
}

bool parameter_time_text(struct cli *cli, const char *flag, const char *text, char **ret_time,
                         struct error *ret_error) {
    *ret_time = NULL;
    if (!text) {
        return true;
    }
    long age_ms = 0;
    bool is_age = config_parse_duration_ms(text, &age_ms, NULL);
    const char *values[] = {is_age ? DB_INT(age_ms) : NULL, is_age ? NULL : text};
    PGresult *result;
    if (!cli_query(cli, &sql_time_parse, 2, values, &result, ret_error)) {
        // Class 22: PostgreSQL cannot parse the time.
        if (strncmp(ret_error->sqlstate, "22", 2) == 0) {
            error_set(ret_error, ERROR_USAGE, "--%s %s: expected a time (2026-11-29T20:00Z) or an age (2h)", flag,
                      text);
        }
        return false;
    }
    *ret_time = memory_copy_text(PQgetvalue(result, 0, 0));
    PQclear(result);
    return true;
}
