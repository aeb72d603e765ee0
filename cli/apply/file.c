#include "cli/apply/file.h"
#include "cli/apply/file_keys.h"
#include "cli/apply/file_value.h"
#include "cli/apply/yaml_tree.h"
#include "common/base/typed.h"
#include "common/webhook/pem.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

[[nodiscard]] static bool read_keys(struct reading *reading, const char *place, json_object *map, json_object *json);

static bool unknown_key(struct reading *reading, const struct file_keys *keys, const char *place, const char *typed) {
    if (strcmp(place, "types") == 0 && (strcmp(typed, "where") == 0 || strcmp(typed, "settle") == 0)) {
        error_set(reading->error, ERROR_USAGE, "%s is a key of track: write track: {%s: ...}", typed, typed);
        return false;
    }
    struct buffer all = {0};
    const char *nearest = file_keys_nearest(keys, typed);
    for (int i = 0; i < keys->count; i++) {
        if (!keys->keys[i].is_hidden) {
            buffer_format(&all, "%s%s", i > 0 ? ", " : "", keys->keys[i].name);
        }
    }
    error_set(reading->error, ERROR_USAGE, "there is no key %.60s %s%s: the nearest is %s. The keys are %s",
              typed_is_harmless(typed) ? typed : "like this", *place != '\0' ? "for " : "at the top", place, nearest,
              all.bytes);
    buffer_free(&all);
    return false;
}

// The kind decides which keys a subscription has.
static const char *kind_of(struct reading *reading, json_object *map) {
    struct buffer kinds = {0};
    const char *typed = "", *kind;
    json_object_object_foreach(map, name, node) {
        if (strcasecmp(name, "kind") == 0 && json_object_is_type(node, json_type_string)) {
            typed = json_object_get_string(node);
            reading->line = yaml_tree_line(node);
        }
    }
    for (int i = 0; (kind = option_kinds[i]) && strcasecmp(kind, typed) != 0; i++) {
        buffer_format(&kinds, "%s%s", i > 0 ? ", " : "", kind);
    }
    if (!kind) {
        error_set(reading->error, ERROR_USAGE, "a subscription needs the key kind, with one of %s", kinds.bytes);
    }
    buffer_free(&kinds);
    return kind;
}

// As with --scope, the first column is the tenant.
static void split_scope(json_object *options) {
    json_object *columns = json_object_object_get(options, "scope");
    if (!columns) {
        return;
    }
    json_object_object_add(options, "subscope", json_object_get(columns));
    json_object_object_add(options, "scope", json_object_get(json_object_array_get_idx(columns, 0)));
    json_object_array_del_idx(columns, 0, 1);
}

[[nodiscard]] static bool read_subscription(struct reading *reading, json_object *map, json_object *options) {
    const char *kind = kind_of(reading, map);
    if (!kind || !read_keys(reading, kind, map, options)) {
        return false;
    }
    json_object_object_add(options, "kind", json_object_new_string(kind));
    reading->line = yaml_tree_line(map);
    const char *certificate = json_object_get_string(json_object_object_get(options, "client_certificate"));
    const char *key = json_object_get_string(json_object_object_get(options, "client_key"));
    return !certificate || !key || pem_pair_check(certificate, key, reading->error);
}

[[nodiscard]] static bool read_entry(struct reading *reading, const char *section, json_object *node,
                                     json_object *options) {
    bool is_subscription = strcmp(section, "subscriptions") == 0;
    if (yaml_tree_is_empty(node) && !is_subscription) {
        return true;
    }
    if (!json_object_is_type(node, json_type_object)) {
        return error_set(reading->error, ERROR_USAGE, "expected its keys below it, indented, each as `key: value`");
    }
    if (is_subscription) {
        return read_subscription(reading, node, options);
    }
    bool ok = read_keys(reading, section, node, options);
    if (ok && strcmp(section, "tables") == 0) {
        split_scope(options);
    }
    return ok;
}

[[nodiscard]] static bool read_section(struct reading *reading, const char *section, json_object *map,
                                       json_object *entries) {
    json_object *lines = json_object_new_object();
    json_object_object_add(reading->lines, section, lines);
    if (yaml_tree_is_empty(map)) {
        return true;
    }
    if (!json_object_is_type(map, json_type_object)) {
        return error_set(reading->error, ERROR_USAGE, "%s: expected names below it, each as `name:`, without dashes",
                         section);
    }
    struct buffer name = {0};
    bool ok = true;
    json_object_object_foreach(map, typed, node) {
        reading->line = yaml_tree_line(node);
        buffer_clear(&name);
        ok = expansion_run(reading->expansion, typed, &name, reading->error) &&
             (!json_object_object_get(entries, buffer_cstr(&name)) ||
              error_set(reading->error, ERROR_USAGE, "it is there twice"));
        if (ok) {
            json_object *options = json_object_new_object();
            json_object_object_add(entries, buffer_cstr(&name), options);
            json_object_object_add(lines, buffer_cstr(&name), json_object_new_int(reading->line));
            reading->entry = typed;
            ok = read_entry(reading, section, node, options);
        }
        if (!ok) {
            error_wrap(reading->error, "%.100s", typed);
            break;
        }
    }
    buffer_free(&name);
    return ok;
}

static json_object *references_of(json_object *options) {
    json_object *references = json_object_object_get(options, "references");
    if (!references) {
        json_object_object_add(options, "references", references = json_object_new_object());
    }
    return references;
}

// Keeps a value as it was written, for the export and so that a plan does not show what it stands for.
static void note_reference(json_object *options, const struct file_key *key, json_object *node) {
    json_object *written = json_object_new_object();
    json_object_object_add(references_of(options), key->rule.key, written);
    if (!file_key_hides_headers(key) && key->rule.type != VALUE_TEMPLATES) {
        json_object_object_add(written, key->name,
                               key->rule.type == VALUE_TEMPLATE ? file_value_template_written(node)
                                                                : json_object_get(node));
        return;
    }
    json_object *members = json_object_new_object();
    json_object_object_add(written, key->name, members);
    json_object_object_foreach(node, name, value) {
        if (key->rule.type == VALUE_TEMPLATES) {
            json_object_object_add(members, name, file_value_template_written(value));
        } else if (strstr(json_object_get_string(value), "${")) { // the others may be credentials
            json_object_object_add(members, name, json_object_get(value));
        }
    }
}

[[nodiscard]] static bool read_key(struct reading *reading, const struct file_key *key, bool negated, json_object *node,
                                   json_object *json) {
    if (json_object_object_get_ex(json, key->rule.key, nullptr) ||
        json_object_object_get_ex(json_object_object_get(json, "references"), key->rule.key, nullptr)) {
        return error_set(reading->error, ERROR_USAGE, "%s is given twice, in two ways", key->name);
    }
    if (key->is_section) {
        json_object *entries = json_object_new_object();
        json_object_object_add(json, key->rule.key, entries);
        return read_section(reading, key->rule.key, node, entries);
    }
    // An export writes null for a value that it withholds. The stored one stays (schema/apply/references.sql).
    if (reading->keeps_references && yaml_tree_is_null(node) && key->rule.type != VALUE_SECRET &&
        key->rule.type != VALUE_SEALED && !file_key_hides_headers(key)) {
        json_object_object_add(references_of(json), key->rule.key, nullptr);
        return true;
    }
    int uses = reading->expansion->uses;
    reading->used_file = false;
    if (!file_value_read(reading, key, node, json)) {
        return error_wrap(reading->error, "%s", key->name);
    }
    if (negated) {
        json_object *value = json_object_object_get(json, key->rule.key);
        json_object_set_boolean(value, !json_object_get_boolean(value));
    }
    if (reading->keeps_references && (reading->used_file || reading->expansion->uses > uses)) {
        note_reference(json, key, node);
    }
    return true;
}

// Adds the present error to the file's faults.
static void note_fault(struct reading *reading) {
    expansion_hide(reading->expansion, reading->error->text, sizeof reading->error->text);
    error_wrap(reading->error, "%s:%d", reading->path, reading->line);
    json_object_array_add(reading->faults, json_object_new_string(reading->error->text));
}

// A wrong key of a type is noted and left out, so that one run reports all faults of the types.
static bool read_keys(struct reading *reading, const char *place, json_object *map, json_object *json) {
    constexpr int FAULTS_MOST = 100;
    struct file_keys keys;
    file_keys_init(&keys, place);
    json_object_object_foreach(map, typed, node) {
        bool negated = false;
        const struct file_key *key = file_keys_find(&keys, typed, &negated);
        reading->line = yaml_tree_line(node);
        reading->keeps_references = strcmp(keys.keys[0].name, "kind") == 0;
        // As in a compose file, x-NAME is a place for anchors. Editors read $schema.
        bool is_ignored = *place == '\0' && (strncasecmp(typed, "x-", 2) == 0 || strcmp(typed, "$schema") == 0);
        if (is_ignored ||
            (key ? read_key(reading, key, negated, node, json) : unknown_key(reading, &keys, place, typed))) {
            continue;
        }
        if (strcmp(place, "types") != 0 || json_object_array_length(reading->faults) >= FAULTS_MOST) {
            return false;
        }
        error_wrap(reading->error, "%.100s", reading->entry);
        note_fault(reading);
        if (key) {
            json_object_object_del(json, key->rule.key);
        }
    }
    return true;
}

bool file_parse(struct file *file, const char *path, const char *bytes, size_t length, struct error *ret_error) {
    *file = (struct file){.path = path,
                          .document = json_object_new_object(),
                          .lines = json_object_new_object(),
                          .faults = json_object_new_array()};
    struct error problem = {0};
    struct yaml_tree tree;
    if (!yaml_tree_read(&tree, bytes, length, &problem)) {
        yaml_tree_close(&tree);
        return error_set(ret_error, problem.code, "%s:%s", path, problem.text);
    }
    struct reading reading = {.path = path,
                              .expansion = &file->expansion,
                              .lines = file->lines,
                              .faults = file->faults,
                              .line = yaml_tree_line(tree.root),
                              .error = &problem};
    file->is_read =
        json_object_is_type(tree.root, json_type_object)
            ? read_keys(&reading, "", tree.root, file->document)
            : error_set(&problem, ERROR_USAGE, "expected the keys tables, types, subscriptions and schedules");
    yaml_tree_close(&tree);
    if (!file->is_read) {
        note_fault(&reading);
    }
    size_t count = json_object_array_length(file->faults);
    if (count > 0) {
        error_set(ret_error, ERROR_USAGE, "%s",
                  json_object_get_string(json_object_array_get_idx(file->faults, count - 1)));
        json_object_array_del_idx(file->faults, count - 1, 1);
    }
    return count == 0;
}

bool file_read(struct file *file, const char *path, struct error *ret_error) {
    *file = (struct file){0};
    bool is_stdin = strcmp(path, "-") == 0;
    FILE *input = is_stdin ? stdin : fopen(path, "re");
    if (!input) {
        return error_set(ret_error, ERROR_USAGE, "%s: %m: name the file with --file, or write one with rowbell init",
                         path);
    }
    struct buffer text = {0};
    char chunk[16384];
    while (text.length <= YAML_BYTES_MOST && !feof(input) && !ferror(input)) {
        buffer_append(&text, chunk, fread(chunk, 1, sizeof chunk, input));
    }
    bool ok = ferror(input) ? error_set(ret_error, ERROR_IO, "%s: %m", path)
              : text.length > YAML_BYTES_MOST
                  ? error_set(ret_error, ERROR_USAGE, "%s has more than %d MiB: split it", path, YAML_BYTES_MOST >> 20)
                  : file_parse(file, path, buffer_cstr(&text), text.length, ret_error);
    if (!is_stdin) {
        fclose(input);
    }
    buffer_free(&text);
    return ok;
}

void file_close(struct file *file) {
    json_object_put(file->document);
    json_object_put(file->lines);
    json_object_put(file->faults);
    buffer_free(&file->expansion.names);
}
