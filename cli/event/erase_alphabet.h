// erase_alphabet: what the search of schema/erasure/erase_text.sql must know of Unicode. PostgreSQL's own cases and
// classes of characters depend on the database's locale, and know only ASCII in the locale C.
#pragma once
#include <json-c/json.h>

// Returns the owned argument of rowbell.erasure_hold for these lines, which must be valid UTF-8.
json_object *erase_alphabet_for(const char *lines);
