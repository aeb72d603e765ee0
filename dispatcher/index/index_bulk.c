// index_bulk: OpenSearch and Elasticsearch by _bulk. Each item has the event's seq as its external version, so an older
// write that comes later is a conflict. index_write.c decides whether the stored version is one of ours.
// Elasticsearch reference: "Bulk API", "Index API: external versioning", "Delete by query API".
#include "common/base/memory.h"
#include "common/rules/index_names.h"
#include "dispatcher/index/index_engine.h"
#include <inttypes.h>
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

[[nodiscard]] static const char *name_fault(const char *index) {
    size_t length = strlen(index);
    if (length == 0 || length > 255) {
        return "1 to 255 bytes";
    }
    if (strspn(index, "abcdefghijklmnopqrstuvwxyz0123456789._-") != length || strchr("._-", index[0])) {
        return "lowercase letters, digits, . _ -, and a letter or digit first";
    }
    return nullptr;
}

static void write_item(const struct index_target *target, const struct index_document *document, struct buffer *body) {
    struct buffer text = {0};
    buffer_format(body, "{\"%s\":{\"_index\":", document->body ? "index" : "delete");
    index_target_name(target, document->table, &text);
    buffer_json_string(body, text.bytes, text.length);
    buffer_clear(&text);
    index_names_bulk_id(document->key, &text);
    buffer_text(body, ",\"_id\":");
    buffer_json_string(body, text.bytes, text.length);
    buffer_format(body, ",\"version\":%" PRId64 ",\"version_type\":\"external_gte\"}}\n", document->version);
    buffer_free(&text);
    if (!document->body) {
        return;
    }
    char more[48];
    snprintf(more, sizeof more, ",\"rowbell_seq\":%" PRId64, document->version);
    index_document_write(document, more, body);
    buffer_char(body, '\n');
}

static size_t build(const struct index_target *target, const struct index_document *documents, size_t count,
                    struct index_request *request) {
    buffer_text(&request->path, "/_bulk?filter_path=items.*.status,items.*.error.type,items.*.error.reason");
    request->content_type = "content-type: application/x-ndjson";
    size_t taken = 0;
    while (taken < count && (taken == 0 || request->body.length < INDEX_REQUEST_BYTES)) {
        write_item(target, &documents[taken++], &request->body);
    }
    return taken;
}

static const char *text_of(struct json_object *object, const char *key) {
    struct json_object *value;
    const char *text =
        object && json_object_object_get_ex(object, key, &value) ? json_object_get_string(value) : nullptr;
    return text ? text : "";
}

// Errors of an item with status 400 that every document of the index gets.
static bool is_fault_of_index(const char *type, const char *reason) {
    static const struct {
        const char *type, *words; // of the reason
    } faults[] = {
        {"index_not_found_exception", ""},
        {"index_closed_exception", ""},
        {"invalid_index_name_exception", ""},
        {"routing_missing_exception", ""},
        {"validation_exception", "shards"},
        {"strict_dynamic_mapping_exception", "within [_doc]"}, // a column, not a key inside a JSON value
        {"illegal_argument_exception", "no write index is defined"},
        {"illegal_argument_exception", "pipeline with id"},
        {"illegal_argument_exception", "op_type of create"},      // a data stream
        {"mapper_parsing_exception", "failed to parse field [_"}, // a column has the name of a metadata field
        {"document_parsing_exception", "failed to parse field [_"},
    };
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
        if (strcmp(type, faults[i].type) == 0 && strstr(reason, faults[i].words)) {
            return true;
        }
    }
    return false;
}

// "[ID]: version conflict, current version [9] is higher than the one provided [3]". 0: the reason is another.
static int64_t stored_version(const char *reason) {
    static const char words[] = "current version [";
    const char *last = nullptr; // the id may contain the words too
    for (const char *at = reason; (at = strstr(at, words)); at++) {
        last = at;
    }
    return last ? strtoll(last + sizeof words - 1, nullptr, 10) : 0;
}

static bool judge_item(struct index_document *document, struct json_object *item) {
    struct json_object *result = nullptr, *status_value = nullptr, *error = nullptr;
    if (!json_object_is_type(item, json_type_object)) {
        return false;
    }
    json_object_object_foreach(item, action, value) {
        if (strcmp(action, document->body ? "index" : "delete") == 0) {
            result = value;
        }
    }
    if (!result || !json_object_object_get_ex(result, "status", &status_value)) {
        return false;
    }
    int status = json_object_get_int(status_value);
    json_object_object_get_ex(result, "error", &error);
    const char *type = text_of(error, "type"), *reason = text_of(error, "reason");
    char problem[400];
    snprintf(problem, sizeof problem, "the target says %d %.80s: %.280s", status, type, reason);
    if (status == 409 && stored_version(reason) > 0) {
        document->stored_version = stored_version(reason);
        index_document_judge(document, DOCUMENT_WRITTEN, nullptr);
    } else if ((status >= 200 && status < 300) || (status == 404 && !document->body)) {
        index_document_judge(document, DOCUMENT_WRITTEN, nullptr);
    } else if (status != 400 || is_fault_of_index(type, reason)) {
        index_document_judge(document, DOCUMENT_RETRY, problem);
    } else {
        index_document_judge(document, DOCUMENT_REJECTED, problem);
    }
    return true;
}

static enum index_judgement judge(struct index_document *documents, size_t count, const char *answer, int64_t *ret_task,
                                  char **ret_problem) {
    struct json_object *root = json_tokener_parse(answer), *items = nullptr;
    bool good = json_object_is_type(root, json_type_object) && json_object_object_get_ex(root, "items", &items) &&
                json_object_is_type(items, json_type_array) && json_object_array_length(items) == count;
    for (size_t i = 0; good && i < count; i++) {
        good = judge_item(&documents[i], json_object_array_get_idx(items, i));
    }
    json_object_put(root);
    if (good) {
        return JUDGED_DONE;
    }
    *ret_problem = memory_copy_text("the target's answer is not a bulk response");
    return JUDGED_FAILED;
}

static void build_refresh(const struct index_target *target, const char *table, struct index_request *request) {
    buffer_char(&request->path, '/');
    index_target_name(target, table, &request->path);
    buffer_text(&request->path, "/_refresh");
    request->content_type = "content-type: application/json";
}

static void build_sweep(const struct index_target *target, const char *table, int64_t version,
                        struct index_request *request) {
    buffer_char(&request->path, '/');
    index_target_name(target, table, &request->path);
    buffer_format(&request->path, "/_delete_by_query?conflicts=proceed&refresh=true&max_docs=%d",
                  INDEX_SWEEP_DOCUMENTS);
    buffer_format(&request->body, "{\"query\":{\"range\":{\"rowbell_seq\":{\"lt\":%" PRId64 "}}}}", version);
    request->content_type = "content-type: application/json";
}

static bool judge_sweep(const char *answer, bool *ret_more) {
    struct json_object *root = json_tokener_parse(answer), *total = nullptr, *failures = nullptr;
    bool good = json_object_is_type(root, json_type_object) && json_object_object_get_ex(root, "total", &total) &&
                (!json_object_object_get_ex(root, "failures", &failures) ||
                 (json_object_is_type(failures, json_type_array) && json_object_array_length(failures) == 0));
    *ret_more = good && json_object_get_int64(total) >= INDEX_SWEEP_DOCUMENTS;
    json_object_put(root);
    return good;
}

static void build_highest(const struct index_target *target, const char *table, struct index_request *request) {
    buffer_char(&request->path, '/');
    index_target_name(target, table, &request->path);
    buffer_text(&request->path, "/_search?allow_partial_search_results=false&filter_path=timed_out,hits.hits.sort");
    buffer_text(&request->body, "{\"size\":1,\"_source\":false,\"track_total_hits\":false,"
                                "\"sort\":[{\"rowbell_seq\":{\"order\":\"desc\",\"unmapped_type\":\"long\"}}]}");
    request->content_type = "content-type: application/json";
}

static bool judge_highest(const char *answer, int64_t *ret_version) {
    struct json_object *root = json_tokener_parse(answer), *timed_out = nullptr, *version = nullptr;
    bool good = json_object_object_get_ex(root, "timed_out", &timed_out) && !json_object_get_boolean(timed_out);
    bool found = good && json_pointer_get(root, "/hits/hits/0/sort/0", &version) == 0;
    // A document without the field sorts as the lowest number.
    *ret_version = found && json_object_get_int64(version) > 0 ? json_object_get_int64(version) : 0;
    json_object_put(root);
    return good;
}

const struct index_engine index_bulk = {
    .has_mappings = true,
    .name_fault = name_fault,
    .build = build,
    .judge = judge,
    .build_refresh = build_refresh,
    .build_sweep = build_sweep,
    .judge_sweep = judge_sweep,
    .build_highest = build_highest,
    .judge_highest = judge_highest,
};
