#include "dev/generator/yaml_parts.h"
#include "cli/apply/file_keys.h"
#include <string.h>

static const char *form_of(const struct file_key *key) {
    static const char *const shapes[] = {[SHAPE_ONE] = "text",
                                         [SHAPE_LIST] = "list",
                                         [SHAPE_MAP] = "map",
                                         [SHAPE_JSON] = "JSON",
                                         [SHAPE_SWITCH] = "boolean or map"};
    switch (key->rule.type) {
    case VALUE_BOOLEAN:
        return "boolean";
    case VALUE_INTEGER:
        return "integer";
    case VALUE_DURATION:
        return "duration";
    case VALUE_DELAYS:
        return "list of durations";
    case VALUE_RATE:
        return "rate";
    case VALUE_SECRET:
        return key->is_path ? "path" : "secret";
    case VALUE_CERTIFICATES:
    case VALUE_SEALED:
        return "PEM";
    default:
        return shapes[file_key_shape(key)];
    }
}

// An option belongs to some kinds. The key of a secret has a rule of its own, which names none.
static bool is_option(const struct file_key *key) {
    return key->rule.kinds != 0 || key->rule.type == VALUE_SECRET;
}

void yaml_parts_keys(struct buffer *text, const void *place) {
    struct file_keys keys;
    file_keys_init(&keys, place);
    buffer_text(text, "| key | value | meaning |\n|---|---|---|\n");
    for (const struct file_key *key = keys.keys; key < keys.keys + keys.count; key++) {
        if (!key->is_hidden && !is_option(key)) {
            buffer_format(text, "| `%s` | %s | %s |\n", key->name, form_of(key), key->rule.help);
        }
    }
}
