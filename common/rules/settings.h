// settings: the settings of a subscription, read from JSON and checked against the table in options.def. Pure.
#pragma once
#include "common/base/error.h"
#include "common/rules/options.h"
#include <stdint.h>

struct json_object;

// The default of `retry`: 5 s, 5 min, 30 min, 2 h, 5 h, 10 h, 14 h, 20 h, 24 h.
#define SETTINGS_RETRY_MS 5000, 300000, 1800000, 7200000, 18000000, 36000000, 50400000, 72000000, 86400000

// The properties of librdkafka that a subscription may set, each with a pattern for its value. Among the others are
// some that load code, run commands, read files or weaken the acknowledgement.
#define SETTINGS_PROPERTIES(ROW)                                                                                       \
    ROW("allow.auto.create.topics", "true|false")                                                                      \
    ROW("batch.size", "[1-9][0-9]{0,7}")                                                                               \
    ROW("broker.address.family", "any|v4|v6")                                                                          \
    ROW("client.id", "[A-Za-z0-9._-]{1,100}")                                                                          \
    ROW("compression.type", "none|gzip|snappy|lz4|zstd")                                                               \
    ROW("connections.max.idle.ms", "0|[1-9][0-9]{3,8}")                                                                \
    ROW("enable.idempotence", "true|false")                                                                            \
    ROW("linger.ms", "[0-9]{1,3}")                                                                                     \
    ROW("metadata.max.age.ms", "[1-9][0-9]{3,6}")                                                                      \
    ROW("socket.keepalive.enable", "true|false")                                                                       \
    ROW("topic.metadata.refresh.interval.ms", "[1-9][0-9]{3,5}")

struct setting_delays {
    bool given;
    int count;
    uint64_t ms[OPTION_DELAYS_MOST];
};

// The C type of each setting type.
typedef bool setting_BOOLEAN;
typedef unsigned setting_INTEGER, setting_DURATION;
typedef double setting_RATE;
typedef struct setting_delays setting_DELAYS;
typedef const char *setting_TEXT, *setting_SECRET, *setting_CERTIFICATES, *setting_SEALED, *setting_TEMPLATE;
typedef struct json_object *setting_NAMES, *setting_HEADERS, *setting_STATUSES, *setting_PROPERTIES, *setting_TEMPLATES;

// One field for each SETTING. A missing or null key gives a number's default, or else zero. Pointers are views of
// `json`.
struct settings {
#define SETTING(key, type, ...) setting_##type key;
#include "common/rules/options.def"
    struct json_object *json; // owned
};

// Checks types, ranges and choices. The code that uses a certificate, a header or a status checks its content. The
// error names the key: ERROR_OUTDATED if this release does not know it or its choice, else ERROR_USAGE. Close the
// settings also after a failure.
[[nodiscard]] bool settings_init(struct settings *settings, const char *json, struct error *ret_error);
void settings_close(struct settings *settings);

bool setting_property_is_allowed(const char *name);
