#include "dispatcher/lanes.h"
#include <stdlib.h>
#include <string.h>

// The names of the sinks, each after ", ".
static const char sink_list[] =
#define SINK(id, name, ...) ", " #name
#include "common/rules/kinds.def"
    ;
static const char *const sink_names = &sink_list[2];

const char *lane_name(enum lane_kind lane) {
    return kind_table[lane].name;
}

kind_set lanes_needed(const struct lanes *lanes, kind_set in_use) {
    kind_set wanted = 0;
    for (int lane = 0; lane < LEASED_LANES; lane++) {
        wanted |= (kind_set)lanes->wanted[lane] << lane;
    }
    // Any lane promotes the retries of all kinds. Workers have no lane, so the first one runs for them if none does.
    bool has_workers = in_use >> LANE_COUNT != 0;
    return (wanted & in_use) == 0 && has_workers ? wanted & -wanted : wanted & in_use;
}

static bool lane_find(const char *text, size_t length, enum lane_kind *ret_lane) {
    for (int lane = 0; lane < LANE_COUNT; lane++) {
        if (strlen(kind_table[lane].name) == length && strncmp(kind_table[lane].name, text, length) == 0) {
            *ret_lane = (enum lane_kind)lane;
            return true;
        }
    }
    return false;
}

[[nodiscard]] static bool read_lane(struct lanes *lanes, const char *word, int length, struct error *error) {
    enum lane_kind lane;
    if (!lane_find(word, (size_t)length, &lane)) {
        return error_set(error, ERROR_USAGE, "--lanes: %.*s is not a lane; lanes are %s and sse", length, word,
                         sink_names);
    }
    lanes->wanted[lane] = true;
    return true;
}

[[nodiscard]] static bool read_concurrency(struct lanes *lanes, const char *word, int length, struct error *error) {
    enum lane_kind lane;
    const char *equals = memchr(word, '=', (size_t)length);
    if (!equals || !lane_find(word, (size_t)(equals - word), &lane)) {
        return error_set(error, ERROR_USAGE, "--concurrency: %.*s is not LANE=N; lanes are %s and sse", length, word,
                         sink_names);
    }
    char *end;
    long value = strtol(equals + 1, &end, 10);
    if (end != word + length || end == equals + 1 || value < 1 || value > kind_table[lane].most) {
        return error_set(error, ERROR_USAGE, "--concurrency: %.*s: from 1 to %d (%s)", length, word,
                         kind_table[lane].most, kind_table[lane].why_most);
    }
    lanes->concurrency[lane] = (int)value;
    return true;
}

[[nodiscard]] static bool
each_word(const struct config_list *list, struct lanes *lanes,
          bool (*read)(struct lanes *lanes, const char *word, int length, struct error *error), struct error *error) {
    for (size_t i = 0; i < list->count; i++) {
        for (const char *word = list->items[i]; *word;) {
            size_t length = strcspn(word, ",");
            if (!read(lanes, word, (int)length, error)) {
                return false;
            }
            word += length + (word[length] == ',');
        }
    }
    return true;
}

bool lanes_read(const struct config_list *names, const struct config_list *concurrency, struct lanes *ret_lanes,
                struct error *ret_error) {
    struct lanes lanes = {0};
    for (int lane = 0; lane < LANE_COUNT; lane++) {
        lanes.concurrency[lane] = kind_table[lane].concurrency;
    }
    if (!each_word(names, &lanes, read_lane, ret_error) ||
        !each_word(concurrency, &lanes, read_concurrency, ret_error)) {
        return false;
    }
    bool any = false;
    for (int lane = 0; lane < LANE_COUNT; lane++) {
        any = any || lanes.wanted[lane];
    }
    if (!any) {
        return error_set(ret_error, ERROR_USAGE, "--lanes: name at least one of %s, sse", sink_names);
    }
    *ret_lanes = lanes;
    return true;
}
