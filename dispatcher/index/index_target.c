#include "dispatcher/index/index_target.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/http/http_client.h"
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

constexpr int CHECK_HOLDS_MS = 10000; // somebody may delete or replace the index at any time

struct index_checked {
    UT_hash_handle hh;
    uint64_t until_ms;
    char table[];
};

// ---- Which mappings were checked

static struct index_checked *find(const struct index_target *target, const char *table) {
    struct index_checked *checked;
    HASH_FIND_STR(target->checked, table, checked);
    return checked;
}

void index_target_note_mapping(struct index_target *target, const char *table) {
    struct index_checked *checked = find(target, table);
    if (!checked) {
        checked = memory_alloc(sizeof *checked + strlen(table) + 1);
        memcpy(checked->table, table, strlen(table) + 1);
        HASH_ADD_STR(target->checked, table, checked);
    }
    checked->until_ms = clock_ms() + CHECK_HOLDS_MS;
}

bool index_target_mapping_is_due(const struct index_target *target, const char *table) {
    const struct index_checked *checked = find(target, table);
    return target->engine->has_mappings && (!checked || clock_ms() >= checked->until_ms);
}

void index_target_forget_mapping(struct index_target *target, const char *table) {
    struct index_checked *checked = find(target, table);
    if (checked) {
        checked->until_ms = 0;
    }
}

static void free_checked(struct index_target *target) {
    struct index_checked *checked = target->checked;
    HASH_CLEAR(hh, target->checked);
    for (struct index_checked *next; checked; checked = next) {
        next = checked->hh.next;
        free(checked);
    }
}

// ---- Settings

static const struct index_engine index_postgres = {.in_database = true}; // rowbell.search

static const struct {
    const char *target;
    const struct index_engine *engine;
} engines[] = {
    {"postgres", &index_postgres},
    {"opensearch", &index_bulk},
    {"elasticsearch", &index_bulk},
    {"meilisearch", &index_meilisearch},
};

static const char *text_setting(struct json_object *settings, const char *key) {
    struct json_object *value;
    return json_object_object_get_ex(settings, key, &value) && json_object_is_type(value, json_type_string)
               ? json_object_get_string(value)
               : nullptr;
}

[[nodiscard]] static bool read_engine(struct index_target *target, const char *name, struct error *ret_error) {
    for (size_t i = 0; name && i < sizeof engines / sizeof *engines; i++) {
        if (strcmp(engines[i].target, name) == 0) {
            target->engine = engines[i].engine;
            return true;
        }
    }
    return error_set(ret_error, ERROR_USAGE,
                     "target: %.60s is not one of postgres, opensearch, elasticsearch, meilisearch",
                     name ? name : "null");
}

[[nodiscard]] static bool read_secret(struct index_target *target, const struct subscription *subscription,
                                      const struct seal_keys *keys, struct error *ret_error) {
    if (subscription->secret_count == 0) {
        return true;
    }
    int64_t end_s; // only signing secrets expire
    struct buffer line = {0};
    buffer_text(&line, "authorization: ");
    struct seal_place place = {.id = subscription->seal_id, .purpose = SEAL_AUTHORIZATION};
    bool good = seal_open(keys, place, seal_split(subscription->secrets[0], &end_s), &line, ret_error);
    target->authorization = line.bytes;
    return good || error_wrap(ret_error, "authorization");
}

[[nodiscard]] static bool read_settings(struct index_target *target, struct json_object *settings,
                                        const struct subscription *subscription, const struct seal_keys *keys,
                                        struct error *ret_error) {
    if (!json_object_is_type(settings, json_type_object)) {
        return error_set(ret_error, ERROR_USAGE, "settings: not a JSON object");
    }
    target->builds_objects = strcmp(subscription->kind, "index") != 0;
    if (!read_engine(target, target->builds_objects ? "postgres" : text_setting(settings, "target"), ret_error)) {
        return false;
    }
    target->unindexed = json_object_get(json_object_object_get(settings, "unindexed"));
    if (target->engine->in_database) {
        return true;
    }
    struct json_object *allow_http;
    target->allow_http = json_object_object_get_ex(settings, "allow_http", &allow_http) &&
                         json_object_is_type(allow_http, json_type_boolean) && json_object_get_boolean(allow_http);
    const char *url = text_setting(settings, "url"), *index = text_setting(settings, "index");
    if (!url) {
        return error_set(ret_error, ERROR_USAGE, "url: missing");
    }
    target->url = memory_copy_text(url);
    for (size_t length = strlen(target->url); length > 0 && target->url[length - 1] == '/'; length--) {
        target->url[length - 1] = '\0';
    }
    target->index = memory_copy_text(index ? index : "{table}");
    return http_url_check(target->url, target->allow_http, ret_error) &&
           read_secret(target, subscription, keys, ret_error);
}

struct index_target *index_target_new(const struct subscription *subscription, const struct seal_keys *keys,
                                      struct error *ret_error) {
    struct index_target *target = memory_alloc(sizeof *target);
    target->uses = 1;
    struct json_object *settings = json_tokener_parse(subscription->settings ? subscription->settings : "");
    bool good = read_settings(target, settings, subscription, keys, ret_error);
    json_object_put(settings);
    if (good) {
        return target;
    }
    index_target_unref(target);
    return nullptr;
}

bool index_target_has_documents(const struct index_target *target, const char *table) {
    size_t count =
        json_object_is_type(target->unindexed, json_type_array) ? json_object_array_length(target->unindexed) : 0;
    for (size_t i = 0; i < count; i++) {
        const char *name = json_object_get_string(json_object_array_get_idx(target->unindexed, i));
        if (name && strcmp(name, table) == 0) {
            return false;
        }
    }
    return !target->builds_objects;
}

struct index_target *index_target_ref(struct index_target *target) {
    target->uses++;
    return target;
}

void index_target_unref(struct index_target *target) {
    if (!target || --target->uses > 0) {
        return;
    }
    if (target->authorization) {
        explicit_bzero(target->authorization, strlen(target->authorization));
    }
    free_checked(target);
    json_object_put(target->unindexed);
    free(target->authorization);
    free(target->url);
    free(target->index);
    free(target);
}
