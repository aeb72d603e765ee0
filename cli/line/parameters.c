#include "cli/line/parameters.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/sql.h"
#include "common/base/memory.h"
#include "common/base/moment.h"
#include "common/base/typed.h"
#include "common/db/db_array.h"
#include "common/db/db_row.h"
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

struct choice_check {
    const struct command_option *option;
    struct error *error;
};

static bool check_choice(void *arg, const char *value) {
    const struct choice_check *check = arg;
    return option_check_choice(check->option->flag, value, check->option->choices, check->error);
}

bool parameter_choices(const struct cli *cli, const char *flag, struct buffer *buffer, const char **ret_array,
                       struct error *ret_error) {
    if (!option_find(cli, flag) || !option_given(cli, flag)) {
        return true;
    }
    *ret_array = parameter_array(cli, flag, ',', buffer);
    return option_each(cli, flag, ',', check_choice, &(struct choice_check){option_find(cli, flag), ret_error});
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

static bool add_to_text(void *arg, const char *value) {
    struct buffer *text = arg;
    buffer_format(text, "%s%s", text->length > 0 ? "," : "", value);
    return true;
}

const char *parameter_list(const struct cli *cli, const char *flag, struct buffer *buffer) {
    option_each(cli, flag, ',', add_to_text, buffer);
    return buffer_cstr(buffer);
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
    enum { TIME, READINGS, SHOWN };
    const char *quoted = typed_is_harmless(text) ? text : "...";
    struct moment moment;
    if (!moment_read(text, &moment, ret_error)) {
        return error_wrap(ret_error, "--%s %s", flag, quoted);
    }
    const char *values[] = {moment.is_age ? DB_INT(moment.age_ms) : NULL, moment.is_age ? NULL : moment.local,
                            moment.has_offset ? DB_INT(moment.offset_s) : NULL, *moment.zone ? moment.zone : NULL};
    PGresult *result;
    if (!cli_query(cli, &sql_time_parse, 4, values, &result, ret_error)) {
        // Class 22: bad data, such as a place that the server does not know.
        if (strncmp(ret_error->sqlstate, "22", 2) == 0) {
            ret_error->code = ERROR_USAGE;
            error_wrap(ret_error, "--%s %s", flag, quoted);
        }
        return false;
    }
    int readings = db_int(result, 0, READINGS);
    if (readings != 1) {
        error_set(ret_error, ERROR_USAGE, "--%s %s: %s: write an offset such as +02:00", flag, quoted,
                  readings > 1        ? "that hour comes twice there, because the clocks go back"
                  : moment.has_offset ? "that zone's name belongs to the other half of the year"
                                      : "that hour is left out there, because the clocks go forward");
    } else {
        *ret_time = memory_copy_text(PQgetvalue(result, 0, TIME));
        // Commands that change something have --dry-run.
        if (option_find(cli, "dry-run") || (!moment.is_age && !cli->json)) {
            fprintf(stderr, "rowbell: --%s is read as %s\n", flag, PQgetvalue(result, 0, SHOWN));
        }
    }
    PQclear(result);
    return readings == 1;
}
