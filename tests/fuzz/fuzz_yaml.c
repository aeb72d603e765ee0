// Any bytes as a rowbell.yaml: it is read or refused with a line, and a tree that was read survives being written.
#include "cli/apply/file.h"
#include "cli/apply/file_keys.h"
#include "cli/apply/yaml_tree.h"
#include "tests/fuzz/fuzz.h"
#include <ctype.h>

// True if the key is one whose text can name a file with JSON. In `bodies`, any key is.
static bool names_json(const char *key, json_object *value) {
    struct file_keys keys;
    bool negated;
    for (const char *const *place = (const char *const[]){"types", "schedules", "webhook", nullptr}; *place; place++) {
        file_keys_init(&keys, *place);
        const struct file_key *found = file_keys_find(&keys, key, &negated);
        if (found && (found->rule.type == VALUE_TEMPLATES ||
                      (file_key_shape(found) == SHAPE_JSON && json_object_is_type(value, json_type_string)))) {
            return true;
        }
    }
    return false;
}

// A key that names a file makes the reader open it.
static bool may_open_a_file(json_object *node) {
    if (!json_object_is_type(node, json_type_object)) {
        return false;
    }
    json_object_object_foreach(node, key, value) {
        size_t letters = strspn(key, "-_cCaA");
        if (strcasestr(key, "f") || strcasestr(key, "cl") || key[letters] == '\0' || names_json(key, value) ||
            may_open_a_file(value)) {
            return true;
        }
    }
    return false;
}

FUZZ_TARGET(yaml) {
    char *copy = input_copy(bytes, length);
    struct error error = {0};
    struct yaml_tree tree, again;
    bool is_read = yaml_tree_read(&tree, copy, length, &error);
    require(is_read || (error.code == ERROR_USAGE && isdigit((unsigned char)error.text[0])));
    if (is_read && !may_open_a_file(tree.root)) {
        struct file file;
        if (file_parse(&file, "f", copy, length, &error)) {
            struct buffer text = {0};
            yaml_tree_write(file.document, &text);
            require(yaml_tree_read(&again, text.bytes, text.length, &error));
            require(json_object_object_length(again.root) == json_object_object_length(file.document));
            yaml_tree_close(&again);
            buffer_free(&text);
        } else {
            require(error.code == ERROR_USAGE && strncmp(error.text, "f:", 2) == 0 &&
                    isdigit((unsigned char)error.text[2]));
        }
        file_close(&file);
    }
    yaml_tree_close(&tree);
    free(copy);
    return 0;
}
