#include "cli/line/patterns.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/sql.h"
#include "common/base/typed.h"
#include "common/db/db_array.h"
#include <string.h>

constexpr int PATTERN_MOST_BYTES = 800; // 200 characters

struct splitting {
    struct cli *cli;
    bool asked;
    PGresult *types; // those with a comma; NULL if they cannot be read
    bool (*each)(void *arg, const char *pattern);
    void *arg;
};

// The rule of rowbell.type_matches, for a pattern with a comma.
static bool matches(const char *pattern, size_t length, const char *type) {
    size_t type_length = strlen(type);
    if (length > 2 && memcmp(pattern, "*.", 2) == 0) {
        return type_length >= length - 1 && memcmp(type + type_length - (length - 1), pattern + 1, length - 1) == 0;
    }
    if (length > 2 && memcmp(pattern + length - 2, ".*", 2) == 0) {
        return strncmp(type, pattern, length - 1) == 0;
    }
    return type_length == length && memcmp(type, pattern, length) == 0;
}

// The length of the first item: the longest run of parts that names a known type, or else one part.
static size_t item_length(const char *list, const PGresult *types) {
    size_t found = strcspn(list, ",");
    for (size_t end = found; end < PATTERN_MOST_BYTES && list[end] == ',';) {
        end += 1 + strcspn(list + end + 1, ",");
        size_t length = end;
        const char *pattern = typed_trim(list, &length);
        for (int row = 0; row < PQntuples(types); row++) {
            found = matches(pattern, length, PQgetvalue(types, row, 0)) ? end : found;
        }
    }
    return found;
}

static bool is_like_a_pattern(void *arg, const char *item) {
    return strpbrk(item, ".*") != nullptr;
}

static bool is_not_an_item(void *arg, const char *item) {
    return false;
}

[[nodiscard]] static bool split(void *arg, const char *value) {
    struct splitting *splitting = arg;
    if (!strchr(value, ',') || typed_each(value, is_not_an_item, nullptr)) {
        return option_each_part(value, ',', splitting->each, splitting->arg);
    }
    if (!splitting->asked) {
        splitting->asked = true;
        (void)cli_query(splitting->cli, &sql_types_with_commas, 0, nullptr, &splitting->types, &(struct error){0});
    }
    // Without the types, only the look of the parts tells a list from a name.
    if (!splitting->types && !strchr(value, ' ') && !typed_each(value, is_like_a_pattern, nullptr)) {
        return splitting->each(splitting->arg, value);
    }
    struct buffer item = {0};
    while (*value != '\0') {
        size_t whole = item_length(value, splitting->types), length = whole;
        const char *pattern = typed_trim(value, &length);
        if (length > 0) {
            buffer_clear(&item);
            buffer_append(&item, pattern, length);
            splitting->each(splitting->arg, item.bytes);
        }
        value += whole + (value[whole] == ',');
    }
    buffer_free(&item);
    return true;
}

void patterns_each(struct cli *cli, const char *flag, bool (*each)(void *arg, const char *pattern), void *arg) {
    struct splitting splitting = {.cli = cli, .each = each, .arg = arg};
    option_each(cli, flag, 0, split, &splitting);
    PQclear(splitting.types);
}

static bool add_pattern(void *arg, const char *pattern) {
    db_array_text(arg, pattern);
    return true;
}

const char *patterns_array(struct cli *cli, const char *flag, struct buffer *buffer) {
    if (!option_given(cli, flag)) {
        return nullptr;
    }
    db_array_begin(buffer);
    patterns_each(cli, flag, add_pattern, buffer);
    return db_array_end(buffer);
}
