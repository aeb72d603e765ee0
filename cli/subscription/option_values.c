#include "cli/subscription/option_values.h"
#include "cli/line/arguments.h"
#include "cli/line/option_flags.h"
#include "cli/line/result_json.h"
#include "common/base/config.h"
#include "common/base/text_file.h"
#include "common/base/typed.h"
#include "common/webhook/pem.h"
#include "common/webhook/status_policy.h"
#include "common/webhook/webhook_header.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct reading {
    const char *name; // for errors
    const struct option_rule *rule;
    json_object *value; // owned
    struct error *error;
};

static bool expected(const struct reading *reading, const char *text, const char *what) {
    struct buffer range = {0};
    option_rule_write_range(reading->rule, " from ", &range);
    error_set(reading->error, ERROR_USAGE, "%s%s%.60s: expected %s%s", reading->name, *reading->name ? " " : "",
              typed_is_harmless(text) ? text : "...", what, buffer_cstr(&range));
    buffer_free(&range);
    return false;
}

static bool is_in_range(const struct reading *reading, double number) {
    return reading->rule->most == 0 || (number >= reading->rule->least && number <= reading->rule->most);
}

static bool read_boolean(void *arg, const char *text) {
    struct reading *reading = arg;
    reading->value = json_object_new_boolean(!option_rule_is_negated(reading->rule));
    return true;
}

[[nodiscard]] static bool read_switch(void *arg, const char *text) {
    struct reading *reading = arg;
    bool is_on;
    reading->value = config_parse_boolean(text, &is_on, &(struct error){0})
                         ? json_object_new_boolean(is_on)
                         : result_json_parse_exactly(text, &(struct error){0});
    return reading->value || expected(reading, text, "true, false, or its settings as a JSON object");
}

[[nodiscard]] static bool read_text(void *arg, const char *text) {
    struct reading *reading = arg;
    reading->value = json_object_new_string(text);
    struct buffer list = {0};
    bool ok = !reading->rule->choices;
    for (const char *const *choice = reading->rule->choices; !ok && *choice; choice++) {
        ok = strcmp(*choice, text) == 0;
        buffer_format(&list, "%s%s", list.length > 0 ? ", " : "one of ", *choice);
    }
    ok = ok || expected(reading, text, buffer_cstr(&list));
    buffer_free(&list);
    return ok;
}

static bool read_name(void *arg, const char *text) {
    struct reading *reading = arg;
    json_object_array_add(reading->value, json_object_new_string(text));
    return true;
}

[[nodiscard]] static bool read_integer(void *arg, const char *text) {
    struct reading *reading = arg;
    long number = 0;
    bool ok = config_parse_integer(text, &number, nullptr) && is_in_range(reading, (double)number);
    reading->value = json_object_new_int64(number);
    return ok || expected(reading, text, "a whole number");
}

[[nodiscard]] static bool read_duration(void *arg, const char *text) {
    struct reading *reading = arg;
    long ms = 0;
    bool ok = config_parse_duration_ms(text, &ms, nullptr) && is_in_range(reading, (double)ms);
    reading->value = json_object_new_int64(ms);
    return ok || expected(reading, text, "a duration");
}

[[nodiscard]] static bool read_delay(void *arg, const char *text) {
    struct reading *reading = arg;
    long ms = 0;
    bool ok = config_parse_duration_ms(text, &ms, nullptr) && is_in_range(reading, (double)ms);
    json_object_array_add(reading->value, json_object_new_int64(ms));
    return ok || expected(reading, text, "delays such as 1s,5s,5m, each");
}

[[nodiscard]] static bool read_rate(void *arg, const char *text) {
    struct reading *reading = arg;
    char decimal[40];
    double rate = 0;
    bool ok = config_parse_rate(text, &rate, nullptr) && is_in_range(reading, rate);
    snprintf(decimal, sizeof decimal, "%.9g", rate);
    reading->value = json_object_new_double_s(rate, decimal);
    return ok || expected(reading, text, "a rate such as 10, 30/m or 100/h,");
}

[[nodiscard]] static bool read_header(void *arg, const char *text) {
    struct reading *reading = arg;
    const char *colon = strchr(text, ':');
    char name[WEBHOOK_HEADER_MAX_BYTES];
    if (!colon || (size_t)(colon - text) >= sizeof name) {
        return expected(reading, "...", "'name: value'"); // the text may be a credential
    }
    snprintf(name, sizeof name, "%.*s", (int)(colon - text), text);
    const char *value = colon + 1 + strspn(colon + 1, " \t");
    json_object_object_add(reading->value, name, json_object_new_string(value));
    bool ok = webhook_header_check(name, value, strlen(value), reading->error) &&
              (json_object_object_length(reading->value) <= WEBHOOK_HEADERS_MAX ||
               error_set(reading->error, ERROR_USAGE, "at most %d", WEBHOOK_HEADERS_MAX));
    return ok || (*reading->name != '\0' && error_wrap(reading->error, "%s", reading->name));
}

[[nodiscard]] static bool read_status(void *arg, const char *text) {
    struct reading *reading = arg;
    const char *equals = strchr(text, '=');
    size_t length = strcspn(text, "=");
    const char *status = typed_trim(text, &length);
    char key[8], *fate = typed_copy(equals ? equals + 1 : "");
    snprintf(key, sizeof key, "%.*s", (int)length, status);
    json_object_object_add(reading->value, key, json_object_new_string(fate));
    free(fate);
    struct status_policy policy;
    return status_policy_read(&policy, reading->value, nullptr) ||
           expected(reading, text, "a status (404) or a class (4xx), then =delivered, =retry, =reject or =disable");
}

// A property or a template. The database checks the name and the value.
[[nodiscard]] static bool read_pair(void *arg, const char *text) {
    struct reading *reading = arg;
    size_t length = strcspn(text, "=");
    if (text[length] == '\0') {
        return expected(reading, text, reading->rule->type == VALUE_TEMPLATES ? "TYPE=JSON" : "name=value");
    }
    char name[1000], *value = typed_copy(text + length + 1);
    const char *start = typed_trim(text, &length);
    snprintf(name, sizeof name, "%.*s", (int)length, start);
    json_object_object_add(reading->value, name, json_object_new_string(value));
    free(value);
    return true;
}

[[nodiscard]] static bool read_certificates(void *arg, const char *path) {
    struct reading *reading = arg;
    struct buffer text = {0};
    bool ok = (text_file_read(path, PEM_MAX_BYTES, &text, reading->error) ||
               error_set(reading->error, reading->error->code, "%s %s", reading->name, reading->error->text)) &&
              pem_certificates_check(buffer_cstr(&text), reading->name, reading->error) &&
              read_text(reading, text.bytes);
    buffer_free(&text);
    return ok;
}

static const struct reader {
    bool (*read)(void *reading, const char *text);
    json_object *(*new_collection)(void); // NULL for a single value
    char separator;
} readers[VALUE_JSON + 1] = {
    [VALUE_BOOLEAN] = {.read = read_boolean},
    [VALUE_INTEGER] = {.read = read_integer},
    [VALUE_DURATION] = {.read = read_duration},
    [VALUE_RATE] = {.read = read_rate},
    [VALUE_TEXT] = {.read = read_text},
    [VALUE_CERTIFICATES] = {.read = read_certificates},
    [VALUE_DELAYS] = {read_delay, json_object_new_array, ','},
    [VALUE_NAMES] = {read_name, json_object_new_array, ','},
    [VALUE_LIST] = {read_name, json_object_new_array, ','},
    [VALUE_HEADERS] = {read_header, json_object_new_object, 0},
    [VALUE_STATUSES] = {read_status, json_object_new_object, ','},
    [VALUE_PROPERTIES] = {read_pair, json_object_new_object, ','},
    [VALUE_SWITCH] = {.read = read_switch},
    [VALUE_TEMPLATE] = {.read = read_text},
    [VALUE_TEMPLATES] = {read_pair, json_object_new_object, 0},
};

bool option_values_add(const struct option_rule *rule, const char *name, const char *text, json_object *json,
                       struct error *ret_error) {
    const struct reader *reader = &readers[rule->type];
    assert(reader->read);
    struct reading reading = {name, rule, nullptr, ret_error};
    if (reader->new_collection) {
        json_object *earlier = json_object_object_get(json, rule->key);
        reading.value = earlier ? json_object_get(earlier) : reader->new_collection();
    }
    bool ok = option_each_part(text, reader->separator, reader->read, &reading);
    json_object_object_add(json, rule->key, reading.value);
    return ok;
}

bool option_values_of_flag(const struct cli *cli, const char *flag, const struct option_rule *rule, json_object *json,
                           struct error *ret_error) {
    char name[48];
    snprintf(name, sizeof name, "--%s", flag);
    if (!readers[rule->type].new_collection) { // only the last value counts
        return !option_given(cli, flag) || option_values_add(rule, name, option_value(cli, flag), json, ret_error);
    }
    bool ok = true;
    for (const struct given_option *given = cli->given; ok && given < cli->given + cli->given_count; given++) {
        ok = strcmp(given->option->flag, flag) != 0 || option_values_add(rule, name, given->value, json, ret_error);
    }
    return ok;
}

bool option_values_of_body_file(const struct cli *cli, json_object *json, struct error *ret_error) {
    constexpr int FILE_MOST_BYTES = 1 << 20; // the database has the limit of a template
    if (!option_given(cli, "body-file")) {
        return true;
    }
    if (option_given(cli, "body")) {
        return error_set(ret_error, ERROR_USAGE, "give --body or --body-file, not both");
    }
    struct buffer text = {0};
    bool ok = text_file_read_untrimmed(option_value(cli, "body-file"), FILE_MOST_BYTES, &text, ret_error) ||
              error_set(ret_error, ret_error->code, "--body-file %s", ret_error->text);
    json_object_object_add(json, "body", json_object_new_string(buffer_cstr(&text)));
    buffer_free(&text);
    return ok;
}

bool option_values_of_command(const struct cli *cli, json_object *json, struct error *ret_error) {
    for (const struct command_option *option = option_flags_of(cli->command); option->flag; option++) {
        const struct option_rule *rule = option->rule;
        if (strcmp(option->flag, "body-file") == 0 && !option_values_of_body_file(cli, json, ret_error)) {
            return false;
        }
        if (!rule || !readers[rule->type].read || !option_given(cli, option->flag)) {
            continue;
        }
        if (option_rule_is_negated(rule) && json_object_object_get(json, rule->key)) {
            return error_set(ret_error, ERROR_USAGE, "give --%s or --%s, not both", rule->key, rule->flag);
        }
        if (!option_values_of_flag(cli, option->flag, rule, json, ret_error)) {
            return false;
        }
    }
    return true;
}
