#include "cli/line/parameters.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/sql.h"
#include "common/base/config_parse.h"
#include "common/base/memory.h"
#include "common/base/typed.h"
#include "common/db/db_array.h"
#include "common/db/db_row.h"
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static bool add_value(void *arg, const char *value) {
    db_array_text(arg, value);
    return true;
}

const char *parameter_array(const struct cli *cli, const char *flag, char separator, struct buffer *buffer) {
    if (!option_given(cli, flag)) {
        return nullptr;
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

[[nodiscard]] static bool check_choice(void *arg, const char *value) {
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

[[nodiscard]] static bool check_event(void *arg, const char *value) {
    return parameter_is_event(value) ||
           error_set(arg, ERROR_USAGE, "--id %s: expected an event's number or UUID, as in rowbell event list", value);
}

[[nodiscard]] static bool check_argument(void *arg, const char *value) {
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

// "2h", "2 hours ago" or "now".
[[nodiscard]] static bool read_age(const char *text, long *ret_ms) {
    char *duration = typed_copy(text);
    size_t length = strlen(duration);
    if (length > 4 && strcasecmp(duration + length - 4, " ago") == 0) {
        duration[length - 4] = '\0';
    }
    *ret_ms = 0;
    bool is_age = strcasecmp(duration, "now") == 0 || config_parse_duration_ms(duration, ret_ms, nullptr);
    free(duration);
    return is_age;
}

bool parameter_time(struct cli *cli, const char *flag, char **ret_time, struct error *ret_error) {
    return parameter_time_text(cli, flag, option_value(cli, flag), ret_time, ret_error);
}

bool parameter_time_text(struct cli *cli, const char *flag, const char *text, char **ret_time,
                         struct error *ret_error) {
    *ret_time = nullptr;
    if (!text) {
        return true;
    }
    enum : int { TIME, SHOWN, REFUSAL };
    const char *quoted = typed_is_harmless(text) ? text : "...";
    long age_ms;
    bool is_age = read_age(text, &age_ms);
    char *trimmed = typed_copy(text);
    const char *values[] = {is_age ? DB_INT(age_ms) : nullptr, is_age ? nullptr : trimmed};
    PGresult *result;
    bool ok = cli_query(cli, &sql_time_parse, 2, values, &result, ret_error);
    free(trimmed);
    if (!ok) {
        if (strcmp(ret_error->sqlstate, "22008") == 0) { // datetime_field_overflow, whose hint is about DateStyle
            error_set(ret_error, ERROR_USAGE, "there is no such day or time: write it as 2026-11-29T20:00Z");
        } else if (strncmp(ret_error->sqlstate, "22", 2) == 0) { // bad data, such as a place that is not known
            ret_error->code = ERROR_USAGE;
        } else {
            return false;
        }
        return error_wrap(ret_error, "--%s %s", flag, quoted);
    }
    ok = PQgetisnull(result, 0, REFUSAL) ||
         error_set(ret_error, ERROR_USAGE, "--%s %s: %s", flag, quoted, PQgetvalue(result, 0, REFUSAL));
    if (ok) {
        *ret_time = memory_copy_text(PQgetvalue(result, 0, TIME));
        // Commands that change something have --dry-run.
        if (option_find(cli, "dry-run") || (!is_age && !cli->json)) {
            fprintf(stderr, "rowbell: --%s is read as %s\n", flag, PQgetvalue(result, 0, SHOWN));
        }
    }
    PQclear(result);
    return ok;
}
