// parameters: converts command line values to parameters of SQL statements.
#pragma once
#include "cli/line/command.h"
#include "common/base/buffer.h"

// The values of a repeatable flag as the literal of a PostgreSQL array; a value is split at separator (0: not). The
// view is NULL when the flag was not given, and valid as long as *buffer.
const char *parameter_array(const struct cli *cli, const char *flag, char separator, struct buffer *buffer);

// The same as a text with commas, which is "" when the flag was not given.
const char *parameter_list(const struct cli *cli, const char *flag, struct buffer *buffer);

// Like parameter_array, for a flag with choices. ERROR_USAGE names a value that is none of them. Leaves *ret_array
// unchanged if the flag was not given, or the command has no such flag.
[[nodiscard]] bool parameter_choices(const struct cli *cli, const char *flag, struct buffer *buffer,
                                     const char **ret_array, struct error *ret_error);

// An event's seq (decimal) or id (UUID)?
bool parameter_is_event(const char *text);
[[nodiscard]] bool parameter_event(const char *text, struct error *ret_error); // ERROR_USAGE names what is neither
// Like parameter_array, for a comma-separated argument or, if that is NULL, --id. ERROR_USAGE if a value is neither a
// seq nor a UUID.
[[nodiscard]] bool parameter_events(const struct cli *cli, const char *argument, struct buffer *buffer,
                                    const char **ret_array, struct error *ret_error);

// Reads a flag that takes a time or an age (cli/line/sql/time_parse.sql), and says on stderr how it was read. Needs a
// connection. *ret_time is owned, or NULL if the flag was not given. An invalid value is ERROR_USAGE.
[[nodiscard]] bool parameter_time(struct cli *cli, const char *flag, char **ret_time, struct error *ret_error);
// The same for a given text, which may be NULL.
[[nodiscard]] bool parameter_time_text(struct cli *cli, const char *flag, const char *text, char **ret_time,
                                       struct error *ret_error);
