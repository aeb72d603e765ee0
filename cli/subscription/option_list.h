// option_list: the options of a stored subscription, for `subscription show` and the console. They come from
// common/rules/options.def, so a new option needs no change here.
#pragma once
#include <json-c/json.h>

// `subscription` is the parsed row of subscription_show.sql. Returns owned: an array with an object for each option of
// its kind, without secrets and internal settings.
//   key, name   as in SQL, and as a flag
//   value       as text, in the units of the flag; null if the option is unset and has no fixed default
//   is_default  the option is unset, or equal to its default
//   help        what it does
json_object *option_list_new(json_object *subscription);
// Prints a line for each option of such an array.
void option_list_print(json_object *options);
