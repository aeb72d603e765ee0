// The APIs of Meilisearch that a dispatcher uses, and those with which tests set an index up.
#include "tests/support/search_model.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool id_valid(const char *id) {
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";
    return id && id[0] && strlen(id) <= 511 && strspn(id, allowed) == strlen(id);
}

static void task_fail(struct search_task *task, const char *code) {
    task->status = "failed";
    task->code = code;
}

static void task_run_documents(struct search_model *model, struct search_task *task) {
    size_t count = json_object_array_length(task->body);
    bool removal = task->kind == TASK_REMOVE;
    const char *key = search_model_add_index(model, task->index)->primary_key;
    if (!removal && key && strcmp(key, "rowbell_id") != 0) {
        task_fail(task, "index_primary_key_already_exists");
        return;
    }
    for (size_t i = 0; i < count && !removal; i++) { // all or nothing
        json_object *source = json_object_array_get_idx(task->body, i);
        if (!search_model_text(source, "rowbell_id")) {
            task_fail(task, "missing_document_id");
        } else if (!id_valid(search_model_text(source, "rowbell_id"))) {
            task_fail(task, "invalid_document_id");
        } else if (search_model_is_unindexable(source)) {
            task_fail(task, "invalid_document_geo_field");
        }
    }
    for (size_t i = 0; i < count && strcmp(task->status, "succeeded") == 0; i++) {
        json_object *element = json_object_array_get_idx(task->body, i);
        const char *id = removal ? json_object_get_string(element) : search_model_text(element, "rowbell_id");
        search_model_store(search_model_document(model, task->index, id), 0,
                           removal ? nullptr : json_object_get(element));
    }
}

static void task_run(struct search_model *model, struct search_task *task) {
    task->status = "succeeded";
    if ((task->kind == TASK_REMOVE || task->kind == TASK_DELETE_INDEX) && !search_model_index(model, task->index)) {
        task_fail(task, "index_not_found");
    } else if (task->kind == TASK_DELETE_INDEX) {
        search_model_remove_index(model, task->index);
    } else if (task->kind == TASK_CREATE_INDEX) {
        search_model_add_index(model, task->index)->primary_key = strdup(search_model_text(task->body, "primaryKey"));
    } else if (task->kind == TASK_SETTINGS) {
        search_model_add_index(model, task->index);
    } else {
        task_run_documents(model, task);
    }
}

void search_model_run_tasks(struct search_model *model, int until) {
    while (model->tasks_run < until) {
        task_run(model, &model->tasks[model->tasks_run++]);
    }
}

static struct search_answer enqueue(struct search_model *model, struct search_task task, const char *index) {
    model->tasks = realloc(model->tasks, ((size_t)model->task_count + 1) * sizeof *model->tasks);
    task.index = strdup(index);
    task.status = "enqueued";
    model->tasks[model->task_count] = task;
    if (task.kind == TASK_WRITE || task.kind == TASK_REMOVE) {
        int count = (int)json_object_array_length(task.body), open = model->task_count - model->tasks_run;
        model->largest_batch = count > model->largest_batch ? count : model->largest_batch;
        model->most_open = open > model->most_open ? open : model->most_open;
        model->requests++;
    }
    return search_model_reply(202, "{\"taskUid\":%d,\"indexUid\":\"%s\",\"status\":\"enqueued\"}", model->task_count++,
                              index);
}

static struct search_answer get_task(struct search_model *model, int uid) {
    if (uid < 0 || uid >= model->task_count) {
        return search_model_complain(model, 404, "task_not_found");
    }
    struct search_task *task = &model->tasks[uid];
    if (++task->polls == 1 && model->tasks_run <= uid) {
        return search_model_reply(200, "{\"uid\":%d,\"status\":\"processing\",\"error\":null}", uid);
    }
    search_model_run_tasks(model, uid + 1);
    if (strcmp(task->status, "failed") != 0) {
        return search_model_reply(200, "{\"uid\":%d,\"status\":\"%s\",\"error\":null}", uid, task->status);
    }
    return search_model_reply(200,
                              "{\"uid\":%d,\"status\":\"failed\",\"error\":{\"message\":\"as the fake "
                              "says\",\"code\":\"%s\",\"type\":\"%s\"}}",
                              uid, task->code, "invalid_request");
}

static struct search_answer fetch(struct search_model *model, const char *index, const char *body, size_t length) {
    json_object *root = search_model_parse(body, length), *value;
    search_model_run_tasks(model, model->task_count);
    if (!json_object_is_type(root, json_type_object)) {
        return search_model_complain(model, 400, "malformed_payload");
    }
    json_object_object_foreach(root, name, unused) {
        (void)unused;
        if (!strstr(" offset limit fields filter retrieveVectors ", name)) {
            return search_model_complain(model, 400, "unknown field in documents/fetch");
        }
    }
    if (!search_model_index(model, index)) {
        json_object_put(root);
        return search_model_reply(
            404, "{\"message\":\"Index not found\",\"code\":\"index_not_found\",\"type\":\"invalid_request\"}");
    }
    int64_t offset = json_object_object_get_ex(root, "offset", &value) ? json_object_get_int64(value) : 0;
    int64_t limit = json_object_object_get_ex(root, "limit", &value) ? json_object_get_int64(value) : 20;
    json_object *results = json_object_new_array();
    int64_t at = 0;
    for (size_t i = 0; i < model->document_count; i++) {
        struct search_document *document = &model->documents[i];
        if (strcmp(document->index, index) != 0 || !document->source) {
            continue;
        }
        if (at >= offset && at < offset + limit) {
            json_object *result = json_object_new_object();
            json_object_object_add(result, "rowbell_key",
                                   json_object_new_string(search_model_text(document->source, "rowbell_key")));
            json_object_array_add(results, result);
        }
        at++;
    }
    struct search_answer answer =
        search_model_reply(200, "{\"results\":%s,\"offset\":%" PRId64 ",\"limit\":%" PRId64 ",\"total\":%" PRId64 "}",
                           json_object_to_json_string(results), offset, limit, at);
    json_object_put(results);
    json_object_put(root);
    return answer;
}

static struct search_answer change_documents(struct search_model *model, const char *index, bool removal,
                                             const struct search_request *request) {
    if (!search_model_knows_parameters(request->query, removal ? " " : " primaryKey csvDelimiter ")) {
        return search_model_complain(model, 400, "bad_request: unknown parameter");
    }
    json_object *array = search_model_parse(request->body, request->length);
    if (!json_object_is_type(array, json_type_array)) {
        json_object_put(array);
        return search_model_complain(model, 400, "malformed_payload");
    }
    return enqueue(model, (struct search_task){.kind = removal ? TASK_REMOVE : TASK_WRITE, .body = array}, index);
}

struct search_answer search_model_meilisearch(struct search_model *model, const struct search_request *request) {
    const char *method = request->method, *path = request->path;
    int uid, used = 0;
    if (strcmp(method, "GET") == 0 && sscanf(path, "/tasks/%d%n", &uid, &used) == 1 && !path[used]) {
        return get_task(model, uid);
    }
    if (request->length > 0 && strcmp(request->type, "application/json") != 0) {
        return search_model_complain(model, 415, "invalid_content_type");
    }
    if (strcmp(method, "POST") == 0 && strcmp(path, "/indexes") == 0) {
        json_object *body = search_model_parse(request->body, request->length);
        return enqueue(model, (struct search_task){.kind = TASK_CREATE_INDEX, .body = body},
                       search_model_text(body, "uid"));
    }
    char index[512], route[100];
    if (sscanf(path, "/indexes/%500[^/]%n", index, &used) != 1) {
        return search_model_complain(model, 404, "not_found");
    }
    if (!id_valid(index) || strlen(index) > 400) {
        return search_model_complain(model, 400, "invalid_index_uid");
    }
    snprintf(route, sizeof route, "%s %s", method, path + used);
    if (strcmp(route, "POST /documents/fetch") == 0) {
        return fetch(model, index, request->body, request->length);
    }
    if (strcmp(route, "POST /documents") == 0 || strcmp(route, "POST /documents/delete-batch") == 0) {
        return change_documents(model, index, strstr(route, "delete"), request);
    }
    if (strcmp(route, "DELETE ") == 0 || strcmp(route, "PATCH /settings") == 0) {
        return enqueue(model, (struct search_task){.kind = route[0] == 'D' ? TASK_DELETE_INDEX : TASK_SETTINGS}, index);
    }
    return search_model_complain(model, 404, "not_found");
}
