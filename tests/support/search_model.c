#include "tests/support/search_model.h"
#include "tests/support/support.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// ---- Indexes and documents

struct search_index *search_model_index(struct search_model *model, const char *name) {
    for (size_t i = 0; i < model->index_count; i++) {
        if (strcmp(model->indexes[i].name, name) == 0) {
            return &model->indexes[i];
        }
    }
    return nullptr;
}

struct search_index *search_model_add_index(struct search_model *model, const char *name) {
    struct search_index *index = search_model_index(model, name);
    if (index) {
        return index;
    }
    model->indexes = realloc(model->indexes, (model->index_count + 1) * sizeof *model->indexes);
    index = &model->indexes[model->index_count++];
    *index = (struct search_index){.name = strdup(name), .fields = json_object_new_object(), .gc_deletes_ms = 60000};
    return index;
}

void search_model_remove_index(struct search_model *model, const char *name) {
    for (size_t i = 0; i < model->document_count; i++) {
        if (strcmp(model->documents[i].index, name) == 0) {
            search_model_store(&model->documents[i], -1, nullptr);
            json_object_put(model->documents[i].searchable);
            model->documents[i].searchable = nullptr;
        }
    }
    struct search_index *index = search_model_index(model, name);
    free(index->name);
    free(index->primary_key);
    json_object_put(index->fields);
    *index = model->indexes[--model->index_count];
}

static struct search_document *find(struct search_model *model, const char *index, const char *id) {
    for (size_t i = 0; i < model->document_count; i++) {
        if (strcmp(model->documents[i].id, id) == 0 && strcmp(model->documents[i].index, index) == 0) {
            return &model->documents[i];
        }
    }
    return nullptr;
}

struct search_document *search_model_document(struct search_model *model, const char *index, const char *id) {
    struct search_document *document = find(model, index, id);
    if (document) {
        return document;
    }
    model->documents = realloc(model->documents, (model->document_count + 1) * sizeof *model->documents);
    document = &model->documents[model->document_count++];
    *document = (struct search_document){.index = strdup(index), .id = strdup(id), .version = -1};
    return document;
}

void search_model_store(struct search_document *document, int64_t version, json_object *source) { // takes source
    json_object_put(document->source);
    document->source = source;
    document->version = version;
    document->stored_ms = support_now_ms();
}

bool search_model_is_unindexable(json_object *source) {
    return json_object_is_type(search_model_at(source, "/_geo"), json_type_string);
}

// ---- Requests and answers

json_object *search_model_at(json_object *root, const char *pointer) {
    json_object *value;
    return root && json_pointer_get(root, pointer, &value) == 0 ? value : nullptr;
}

const char *search_model_text(json_object *object, const char *key) {
    json_object *value;
    return json_object_object_get_ex(object, key, &value) ? json_object_get_string(value) : nullptr;
}

struct search_answer search_model_reply(int status, const char *format, ...) {
    struct search_answer answer = {.status = status};
    va_list arguments;
    va_start(arguments, format);
    if (vasprintf(&answer.body, format, arguments) < 0) {
        abort();
    }
    va_end(arguments);
    return answer;
}

struct search_answer search_model_complain(struct search_model *model, int status, const char *text) {
    if (!model->complaint[0]) {
        snprintf(model->complaint, sizeof model->complaint, "%s", text);
    }
    return search_model_reply(
        status,
        "{\"error\":{\"type\":\"illegal_argument_exception\",\"reason\":\"%s\"},\"message\":\"%s\","
        "\"code\":\"bad_request\",\"type\":\"invalid_request\"}",
        text, text);
}

// Strict, except with json-c 0.18, which then refuses every character beyond ASCII.
json_object *search_model_parse(const char *text, size_t length) {
    json_tokener *tokener = json_tokener_new();
    if (JSON_C_MAJOR_VERSION > 0 || JSON_C_MINOR_VERSION != 18) {
        json_tokener_set_flags(tokener, JSON_TOKENER_STRICT);
    }
    json_object *object = json_tokener_parse_ex(tokener, text, (int)length);
    if (json_tokener_get_error(tokener) == json_tokener_continue) {
        object = json_tokener_parse_ex(tokener, "", 1);
    }
    if (json_tokener_get_error(tokener) != json_tokener_success || json_tokener_get_parse_end(tokener) < length) {
        json_object_put(object);
        object = nullptr;
    }
    json_tokener_free(tokener);
    return object;
}

bool search_model_knows_parameters(const char *query, const char *known) {
    while (*query) {
        char word[64];
        size_t length = strcspn(query, "=&");
        snprintf(word, sizeof word, " %.*s ", (int)length, query);
        if (!strstr(known, word)) {
            return false;
        }
        query += strcspn(query, "&");
        query += *query == '&';
    }
    return true;
}
