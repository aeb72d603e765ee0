// index_meilisearch: Meilisearch by its documents API. Writes become tasks, which it runs in the order of their
// arrival; there are no versions, so one write is in flight at a time. A task is all or nothing: one that was refused
// for its documents is sent again in halves. Meilisearch API reference: "Documents", "Tasks", "Errors".
#include "common/base/memory.h"
#include "common/db/db_array.h"
#include "common/rules/index_names.h"
#include "dispatcher/index/index_engine.h"
#include <inttypes.h>
#include <json-c/json.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int NAME_MAX_BYTES = 400;

static const char word_characters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";

[[nodiscard]] static const char *name_fault(const char *index) {
    size_t length = strlen(index);
    return length > 0 && length <= NAME_MAX_BYTES && strspn(index, word_characters) == length
               ? nullptr
               : "letters, digits, _ -, at most 400 bytes";
}

static void write_path(const struct index_target *target, const char *table, const char *rest, struct buffer *path) {
    buffer_text(path, "/indexes/");
    index_target_name(target, table, path);
    buffer_text(path, rest);
}

// Takes the leading documents of one index that are all deletions or all writes.
static size_t build(const struct index_target *target, const struct index_document *documents, size_t count,
                    struct index_request *request) {
    bool gone = !documents[0].body;
    size_t taken = 0;
    write_path(target, documents[0].table, gone ? "/documents/delete-batch" : "/documents?primaryKey=rowbell_id",
               &request->path);
    request->content_type = "content-type: application/json";
    struct buffer id = {0}, more = {0};
    while (taken < count && !documents[taken].body == gone && strcmp(documents[taken].table, documents[0].table) == 0 &&
           (taken == 0 || request->body.length < INDEX_REQUEST_BYTES)) {
        buffer_char(&request->body, taken == 0 ? '[' : ',');
        buffer_clear(&id);
        index_names_meilisearch_id(documents[taken].key, &id);
        buffer_clear(&more);
        buffer_text(&more, ",\"rowbell_id\":");
        buffer_json_string(&more, id.bytes, id.length);
        if (gone) {
            buffer_json_string(&request->body, id.bytes, id.length);
        } else {
            index_document_write(&documents[taken], more.bytes, &request->body);
        }
        taken++;
    }
    buffer_char(&request->body, ']');
    buffer_free(&id);
    buffer_free(&more);
    return taken;
}

static enum index_judgement failed(char **ret_problem, const char *text) {
    *ret_problem = memory_copy_text(text);
    return JUDGED_FAILED;
}

static enum index_judgement judge(struct index_document *documents, size_t count, const char *answer, int64_t *ret_task,
                                  char **ret_problem) {
    struct json_object *root = json_tokener_parse(answer), *task = nullptr;
    bool good = json_object_is_type(root, json_type_object) && json_object_object_get_ex(root, "taskUid", &task) &&
                json_object_is_type(task, json_type_int);
    if (good) {
        *ret_task = json_object_get_int64(task);
    }
    json_object_put(root);
    return good ? JUDGED_TASK : failed(ret_problem, "the target's answer has no taskUid");
}

static void build_task(int64_t task, struct index_request *request) {
    buffer_format(&request->path, "/tasks/%" PRId64, task);
    request->get = true;
}

static const char *text_of(struct json_object *object, const char *key) {
    struct json_object *value;
    const char *text =
        object && json_object_object_get_ex(object, key, &value) ? json_object_get_string(value) : nullptr;
    return text ? text : "";
}

static bool blames_document(const char *answer) {
    struct json_object *root = json_tokener_parse(answer);
    bool blames = strcmp(text_of(root, "code"), "malformed_payload") == 0; // such as a number that is too large
    json_object_put(root);
    return blames;
}

// Codes of a refused task that every document of the index gets. Our ids are always present and valid.
static bool is_fault_of_index(const char *code) {
    static const char *const beginnings[] = {"index_", "missing_document_id", "invalid_document_id",
                                             "vector_embedding_error"};
    for (size_t i = 0; i < sizeof beginnings / sizeof *beginnings; i++) {
        if (strncmp(code, beginnings[i], strlen(beginnings[i])) == 0) {
            return true;
        }
    }
    return false;
}

static enum index_judgement judge_status(struct index_document *documents, size_t count, struct json_object *task,
                                         char **ret_problem) {
    const char *status = text_of(task, "status");
    struct json_object *error = nullptr;
    json_object_object_get_ex(task, "error", &error);
    if (strcmp(status, "enqueued") == 0 || strcmp(status, "processing") == 0) {
        return JUDGED_TASK;
    }
    bool refused = strcmp(status, "failed") == 0 && strcmp(text_of(error, "type"), "invalid_request") == 0;
    // Nothing to delete where there is no index.
    bool nothing = refused && !documents[0].body && strcmp(text_of(error, "code"), "index_not_found") == 0;
    if (strcmp(status, "succeeded") == 0 || nothing) {
        for (size_t i = 0; i < count; i++) {
            index_document_judge(&documents[i], DOCUMENT_WRITTEN, nullptr);
        }
        return JUDGED_DONE;
    }
    const char *code = text_of(error, "code");
    char problem[500];
    snprintf(problem, sizeof problem, "the target's task is %.20s: %.60s: %.280s%s", status, code,
             text_of(error, "message"),
             strcmp(code, "index_primary_key_already_exists") == 0
                 ? " Delete the index, or create it with the primary key rowbell_id."
                 : "");
    if (refused && is_fault_of_index(code)) { // other indexes of the target may be well
        for (size_t i = 0; i < count; i++) {
            index_document_judge(&documents[i], DOCUMENT_RETRY, problem);
        }
        return JUDGED_DONE;
    }
    *ret_problem = memory_copy_text(problem);
    return refused ? JUDGED_SPLIT : JUDGED_FAILED;
}

static enum index_judgement judge_task(struct index_document *documents, size_t count, const char *answer,
                                       int64_t *ret_task, char **ret_problem) {
    struct json_object *root = json_tokener_parse(answer);
    enum index_judgement judgement = json_object_is_type(root, json_type_object)
                                         ? judge_status(documents, count, root, ret_problem)
                                         : failed(ret_problem, "the target's answer is not a task");
    json_object_put(root);
    return judgement;
}

static void build_list(const struct index_target *target, const char *table, int64_t offset, int limit,
                       struct index_request *request) {
    write_path(target, table, "/documents/fetch", &request->path);
    request->content_type = "content-type: application/json";
    buffer_format(&request->body, "{\"offset\":%" PRId64 ",\"limit\":%d,\"fields\":[\"rowbell_key\"]}", offset, limit);
}

static bool judge_list(const char *answer, struct buffer *keys, size_t *ret_count) {
    struct json_object *root = json_tokener_parse(answer), *results = nullptr;
    bool good = json_object_is_type(root, json_type_object) && json_object_object_get_ex(root, "results", &results) &&
                json_object_is_type(results, json_type_array);
    size_t count = good ? json_object_array_length(results) : 0;
    for (size_t i = 0; i < count; i++) {
        const char *key = text_of(json_object_array_get_idx(results, i), "rowbell_key");
        if (*key) { // a document without a key is not ours
            db_array_text(keys, key);
        }
    }
    json_object_put(root);
    *ret_count = count;
    return good;
}

const struct index_engine index_meilisearch = {
    .serial = true,
    .name_fault = name_fault,
    .build = build,
    .judge = judge,
    .blames_document = blames_document,
    .build_task = build_task,
    .judge_task = judge_task,
    .build_list = build_list,
    .judge_list = judge_list,
};
