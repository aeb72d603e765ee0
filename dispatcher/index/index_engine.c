#include "dispatcher/index/index_engine.h"
#include "common/base/memory.h"
#include "common/rules/index_names.h"
#include <stdlib.h>
#include <string.h>

void index_document_clear(struct index_document *document) {
    free(document->table);
    free(document->key);
    free(document->scope);
    free(document->body);
    free(document->problem);
    free(document->read_problem);
    *document = (struct index_document){0};
}

void index_documents_free(struct index_document *documents, size_t count) {
    for (size_t i = 0; i < count; i++) {
        index_document_clear(&documents[i]);
    }
    free(documents);
}

void index_document_judge(struct index_document *document, enum document_state state, const char *problem) {
    document->state = state;
    free(document->problem);
    document->problem = memory_copy_text(problem);
}

void index_target_name(const struct index_target *target, const char *table, struct buffer *name) {
    index_names_index(target->index, table, name);
}

char *index_target_name_fault(const struct index_target *target, const char *table) {
    struct buffer name = {0}, text = {0};
    index_target_name(target, table, &name);
    const char *rule = target->engine->name_fault(buffer_cstr(&name));
    if (rule) {
        buffer_format(&text, "%.200s is not a valid index name (%s): publish the table with another name",
                      buffer_cstr(&name), rule);
    }
    buffer_free(&name);
    return text.bytes;
}

void index_document_write(const struct index_document *document, const char *more, struct buffer *json) {
    size_t length = strlen(document->body) - 1; // without the closing brace
    buffer_append(json, document->body, length);
    buffer_text(json, length > 1 ? ",\"rowbell_key\":" : "\"rowbell_key\":");
    buffer_json_string(json, document->key, strlen(document->key));
    buffer_text(json, ",\"rowbell_scope\":");
    if (document->scope) {
        buffer_json_string(json, document->scope, strlen(document->scope));
    } else {
        buffer_text(json, "null");
    }
    buffer_text(json, more);
    buffer_char(json, '}');
}
