// option_values: turns what a user has written for an option into the JSON that the SQL functions take.
#pragma once
#include "cli/line/command.h"
#include "common/rules/options.h"
#include <json-c/json.h>

// Reads one text into `json`, under the rule's key. An array or an object grows by its items; any other value is
// replaced. ERROR_USAGE begins with `name`, which may be empty. Not for secrets, patterns and VALUE_JSON.
[[nodiscard]] bool option_values_add(const struct option_rule *rule, const char *name, const char *text,
                                     json_object *json, struct error *ret_error);
// Does that for the values of a flag, if it was given.
[[nodiscard]] bool option_values_of_flag(const struct cli *cli, const char *flag, const struct option_rule *rule,
                                         json_object *json, struct error *ret_error);
// Does that for each flag of the command that has a rule, except secrets and patterns.
[[nodiscard]] bool option_values_of_command(const struct cli *cli, json_object *json, struct error *ret_error);
// Adds the option body from --body-file, if that is given.
[[nodiscard]] bool option_values_of_body_file(const struct cli *cli, json_object *json, struct error *ret_error);
