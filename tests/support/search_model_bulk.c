// The APIs of OpenSearch and Elasticsearch that a dispatcher uses, and those with which tests set an index up.
#include "common/base/buffer.h"
#include "tests/support/search_model.h"
#include "tests/support/support.h"
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool index_name_valid(const char *name) {
    return name[0] && strlen(name) <= 255 && !strchr("-_+", name[0]) && strcmp(name, ".") != 0 &&
           strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789._-+@") == strlen(name);
}

static struct search_answer refuse(int status, const char *type, const char *reason) {
    return search_model_reply(status, "{\"error\":{\"type\":\"%s\",\"reason\":\"%s\"},\"status\":%d}", type, reason,
                              status);
}

// ---- Mappings

static const char *type_of(const struct search_index *index, const char *field) {
    const char *type = search_model_text(json_object_object_get(index->fields, field), "type");
    return type ? type : "";
}

static struct search_answer put_mapping(struct search_index *index, json_object *mapping) {
    json_object *properties = search_model_at(mapping, "/properties");
    index->strict |=
        search_model_text(mapping, "dynamic") && strcmp(search_model_text(mapping, "dynamic"), "strict") == 0;
    if (!properties) {
        return search_model_reply(200, "{\"acknowledged\":true}");
    }
    json_object_object_foreach(properties, name, field) {
        if (*type_of(index, name) && strcmp(type_of(index, name), search_model_text(field, "type")) != 0) {
            return refuse(400, "illegal_argument_exception", "mapper cannot be changed from one type to another");
        }
        json_object_object_add(index->fields, name, json_object_get(field));
    }
    return search_model_reply(200, "{\"acknowledged\":true}");
}

// Maps the new fields of a document. Returns one that a strict index does not allow, or NULL.
static const char *map_dynamically(struct search_index *index, json_object *source) {
    json_object_object_foreach(source, name, value) {
        if (json_object_object_get(index->fields, name)) {
            continue;
        }
        if (index->strict) {
            return name;
        }
        if (value) {
            json_object_object_add(
                index->fields, name,
                json_tokener_parse(json_object_is_type(value, json_type_int)
                                       ? "{\"type\":\"long\"}"
                                       : "{\"type\":\"text\",\"fields\":{\"keyword\":{\"type\":\"keyword\"}}}"));
        }
    }
    return nullptr;
}

static struct search_answer get_field_mappings(const struct search_index *index) {
    struct buffer fields = {0};
    json_object_object_foreach(index->fields, name, field) {
        if (strncmp(name, "rowbell_", 8) == 0) {
            buffer_format(&fields, "%s\"%s\":{\"full_name\":\"%s\",\"mapping\":{\"%s\":%s}}", fields.length ? "," : "",
                          name, name, name, json_object_to_json_string(field));
        }
    }
    struct search_answer answer =
        search_model_reply(200, "{\"%s\":{\"mappings\":{%s}}}", index->name, buffer_cstr(&fields));
    buffer_free(&fields);
    return answer;
}

// ---- _bulk

struct item {
    int status;
    const char *type; // of the error, or NULL
    char reason[700];
};

static void item_append(struct buffer *out, const char *action, const struct item *item) {
    buffer_format(out, "%s{\"%s\":{\"status\":%d", out->length ? "," : "", action, item->status);
    if (item->type) {
        buffer_format(out, ",\"error\":{\"type\":\"%s\",\"reason\":", item->type);
        buffer_json_string(out, item->reason, strlen(item->reason));
        buffer_char(out, '}');
    }
    buffer_text(out, "}}");
}

static bool metadata_known(json_object *metadata) {
    json_object_object_foreach(metadata, name, value) {
        static const char known[] = " _index _id version version_type routing require_alias ";
        char word[64];
        snprintf(word, sizeof word, " %s ", name);
        if (!strstr(known, word)) {
            return false;
        }
    }
    return true;
}

// source NULL: a deletion.
static struct item bulk_one(struct search_model *model, json_object *metadata, json_object *source) {
    const char *name = search_model_text(metadata, "_index"), *id = search_model_text(metadata, "_id");
    int64_t version = strtoll(search_model_text(metadata, "version"), nullptr, 10);
    if (!index_name_valid(name)) {
        return (struct item){400, "invalid_index_name_exception", "Invalid index name"};
    }
    if (strlen(id) > 512) {
        return (struct item){400, "illegal_argument_exception", "id is too long"};
    }
    struct search_index *index = search_model_add_index(model, name);
    if (index->closed) {
        return (struct item){400, "index_closed_exception", "closed"};
    }
    if (search_model_is_unindexable(source)) {
        return (struct item){400, "mapper_parsing_exception",
                             "object mapping for [_geo] tried to parse field [_geo] as object"};
    }
    struct item item = {0};
    const char *unmapped = source ? map_dynamically(index, source) : nullptr;
    struct search_document *document = search_model_document(model, name, id);
    bool forgotten = !document->source && support_now_ms() > document->stored_ms + index->gc_deletes_ms;
    if (unmapped) {
        item = (struct item){.status = 400, .type = "strict_dynamic_mapping_exception"};
        snprintf(item.reason, sizeof item.reason,
                 "mapping set to strict, dynamic introduction of [%s] within [_doc] is not allowed", unmapped);
    } else if (document->version > version && !forgotten) {
        item = (struct item){.status = 409, .type = "version_conflict_engine_exception"};
        snprintf(item.reason, sizeof item.reason,
                 "[%s]: version conflict, current version [%" PRId64 "] is higher than the one provided [%" PRId64 "]",
                 id, document->version, version);
    } else {
        item.status = document->source ? 200 : source ? 201 : 404;
        search_model_store(document, version, json_object_get(source));
    }
    return item;
}

static struct search_answer bulk(struct search_model *model, const char *body, size_t length) {
    if (length == 0 || body[length - 1] != '\n') {
        return search_model_complain(model, 400, "The bulk request must be terminated by a newline");
    }
    struct buffer out = {0};
    int count = 0;
    for (const char *at = body, *end = body + length; at < end;) {
        const char *eol = memchr(at, '\n', (size_t)(end - at));
        json_object *line = search_model_parse(at, (size_t)(eol - at)), *metadata = nullptr, *source = nullptr;
        const char *action = "";
        at = eol + 1;
        if (json_object_is_type(line, json_type_object) && json_object_object_length(line) == 1) {
            json_object_object_foreach(line, name, value) {
                action = name;
                metadata = value;
            }
        }
        bool index = strcmp(action, "index") == 0;
        struct search_answer bad = {0};
        if (!index && strcmp(action, "delete") != 0) {
            bad = search_model_complain(model, 400, "Malformed action/metadata line");
        } else if (!metadata_known(metadata)) {
            bad = search_model_complain(model, 400, "Action/metadata line contains an unknown parameter");
        } else if (!search_model_text(metadata, "_index") || !search_model_text(metadata, "_id") ||
                   !search_model_text(metadata, "version") ||
                   strcmp(search_model_text(metadata, "version_type") ? search_model_text(metadata, "version_type")
                                                                      : "",
                          "external_gte") != 0) {
            bad = search_model_complain(model, 400, "an item without _index, _id or an external version");
        }
        if (!bad.body && index) {
            eol = at < end ? memchr(at, '\n', (size_t)(end - at)) : nullptr;
            source = eol ? search_model_parse(at, (size_t)(eol - at)) : nullptr;
            at = eol ? eol + 1 : end;
            if (!json_object_is_type(source, json_type_object)) {
                bad = search_model_complain(model, 400, "the source of a document is not a JSON object on one line");
            }
        }
        if (!bad.body) {
            struct item item = bulk_one(model, metadata, source);
            item_append(&out, action, &item);
            count++;
        }
        json_object_put(source);
        json_object_put(line);
        if (bad.body) {
            buffer_free(&out);
            return bad;
        }
    }
    model->largest_batch = count > model->largest_batch ? count : model->largest_batch;
    struct search_answer answer = search_model_reply(200, "{\"items\":[%s]}", buffer_cstr(&out));
    buffer_free(&out);
    return answer;
}

// ---- Queries. They see only what was written before the last _refresh.

static void refresh(struct search_model *model, const char *index) {
    for (size_t i = 0; i < model->document_count; i++) {
        struct search_document *document = &model->documents[i];
        if (strcmp(document->index, index) == 0) {
            json_object_put(document->searchable);
            document->searchable = json_object_get(document->source);
        }
    }
}

static struct search_answer delete_by_query(struct search_model *model, const char *index, const char *query,
                                            json_object *body) {
    json_object *at = search_model_at(body, "/query/range/rowbell_seq/lt");
    if (!at || !search_model_knows_parameters(query, " conflicts max_docs refresh ")) {
        return search_model_complain(model, 400, "not a delete by query");
    }
    int64_t below = json_object_get_int64(at),
            most = strstr(query, "max_docs=") ? atoll(strstr(query, "max_docs=") + 9) : 1000;
    int64_t deleted = 0;
    for (size_t i = 0; i < model->document_count && deleted < most; i++) {
        struct search_document *document = &model->documents[i];
        json_object *seq;
        if (strcmp(document->index, index) == 0 && document->source && document->source == document->searchable &&
            json_object_object_get_ex(document->source, "rowbell_seq", &seq) && json_object_get_int64(seq) < below) {
            search_model_store(document, document->version + 1, nullptr);
            deleted++;
        }
    }
    return search_model_reply(
        200, "{\"took\":1,\"total\":%" PRId64 ",\"deleted\":%" PRId64 ",\"version_conflicts\":0,\"failures\":[]}",
        deleted, deleted);
}

static struct search_answer search_highest(const struct search_model *model, const char *index) {
    int64_t highest = INT64_MIN;
    bool any = false;
    for (size_t i = 0; i < model->document_count; i++) {
        const struct search_document *document = &model->documents[i];
        if (document->searchable && strcmp(document->index, index) == 0) {
            json_object *seq = search_model_at(document->searchable, "/rowbell_seq");
            highest = seq && json_object_get_int64(seq) > highest ? json_object_get_int64(seq) : highest;
            any = true;
        }
    }
    return any ? search_model_reply(200, "{\"timed_out\":false,\"hits\":{\"hits\":[{\"sort\":[%" PRId64 "]}]}}",
                                    highest)
               : search_model_reply(200, "{\"timed_out\":false}");
}

// An analysed text is stored as its words, in lower case.
static bool has_word(const char *text, const char *word) {
    for (const char *at = text; *at; at += *at != '\0') {
        size_t length = 0;
        bool same = true;
        for (; isalnum((unsigned char)at[length]); length++) {
            same = same && tolower((unsigned char)at[length]) == word[length];
        }
        if (same && !word[length]) {
            return true;
        }
        at += length;
    }
    return false;
}

// _count with one term query, on a field or its subfield `keyword`.
static struct search_answer count_term(const struct search_model *model, const struct search_index *index,
                                       json_object *term) {
    int count = 0;
    json_object_object_foreach(term, path, wanted) {
        char name[64];
        snprintf(name, sizeof name, "%.*s", (int)strcspn(path, "."), path);
        bool subfield = strchr(path, '.'), exact = subfield || strcmp(type_of(index, name), "keyword") == 0;
        bool mapped = !subfield || search_model_at(json_object_object_get(index->fields, name), "/fields/keyword");
        for (size_t i = 0; mapped && i < model->document_count; i++) {
            const char *value = search_model_text(model->documents[i].searchable, name),
                       *word = json_object_get_string(wanted);
            count += value && strcmp(model->documents[i].index, index->name) == 0 &&
                     (exact ? strcmp(value, word) == 0 : has_word(value, word));
        }
    }
    return search_model_reply(200, "{\"count\":%d}", count);
}

// ---- Routes. A route is the method and the path after the index.

static struct search_answer answer_query(struct search_model *model, const struct search_index *index,
                                         const char *route, const struct search_request *request, json_object *body) {
    if (strcmp(route, "POST /_refresh") == 0) {
        refresh(model, index->name);
        return request->length ? search_model_complain(model, 400, "request does not support having a body")
                               : search_model_reply(200, "{\"_shards\":{\"total\":1,\"successful\":1,\"failed\":0}}");
    }
    if (strcmp(route, "POST /_delete_by_query") == 0) {
        return delete_by_query(model, index->name, request->query, body);
    }
    if (strcmp(route, "POST /_search") == 0 && search_model_at(body, "/sort/0/rowbell_seq")) {
        return search_highest(model, index->name);
    }
    if (strcmp(route, "POST /_count") == 0 && search_model_at(body, "/query/term")) {
        return count_term(model, index, search_model_at(body, "/query/term"));
    }
    return search_model_complain(model, 400, "no handler found for uri");
}

static struct search_answer answer_index(struct search_model *model, const char *name, const char *route,
                                         const struct search_request *request, json_object *body) {
    struct search_index *index = search_model_index(model, name);
    if (strcmp(route, "PUT ") == 0) {
        return index ? refuse(400, "resource_already_exists_exception", "index already exists")
                     : put_mapping(search_model_add_index(model, name), search_model_at(body, "/mappings"));
    }
    if (!index) {
        return refuse(404, "index_not_found_exception", "no such index");
    }
    if (strcmp(route, "GET /_mapping/field/rowbell_*") == 0) {
        return index->closed ? search_model_reply(404, "{}") : get_field_mappings(index);
    }
    if (strcmp(route, "GET /_mapping") == 0) {
        return search_model_reply(200, "{\"%s\":{\"mappings\":{\"properties\":%s}}}", name,
                                  json_object_to_json_string(index->fields));
    }
    if (strcmp(route, "PUT /_mapping") == 0) {
        return put_mapping(index, body);
    }
    if (strcmp(route, "DELETE ") == 0) {
        search_model_remove_index(model, name);
    } else if (strcmp(route, "POST /_close") == 0 || strcmp(route, "POST /_open") == 0) {
        index->closed = strcmp(route, "POST /_close") == 0;
    } else if (strcmp(route, "PUT /_settings") == 0 && search_model_text(body, "gc_deletes")) {
        index->gc_deletes_ms = 1000 * strtoull(search_model_text(body, "gc_deletes"), nullptr, 10);
    } else {
        return index->closed ? refuse(400, "index_closed_exception", "closed")
                             : answer_query(model, index, route, request, body);
    }
    return search_model_reply(200, "{\"acknowledged\":true}");
}

struct search_answer search_model_bulk(struct search_model *model, const struct search_request *request) {
    if (request->length > 0 && strcmp(request->type, "application/x-ndjson") != 0 &&
        strcmp(request->type, "application/json") != 0) {
        return search_model_complain(model, 406, "Content-Type header is not supported");
    }
    if (strcmp(request->path, "/_bulk") == 0 && strcmp(request->method, "POST") == 0) {
        if (!search_model_knows_parameters(request->query, " filter_path refresh timeout ")) {
            return search_model_complain(model, 400, "request [/_bulk] contains an unrecognized parameter");
        }
        model->requests++;
        return bulk(model, request->body, request->length);
    }
    char name[300], route[100];
    int length = (int)strcspn(request->path + 1, "/");
    snprintf(name, sizeof name, "%.*s", length, request->path + 1);
    snprintf(route, sizeof route, "%s %s", request->method, request->path + 1 + length);
    if (!index_name_valid(name)) {
        return search_model_complain(model, 400, "Invalid index name");
    }
    json_object *body = search_model_parse(request->body, request->length);
    struct search_answer answer = request->length > 0 && !body
                                      ? search_model_complain(model, 400, "the body is not JSON")
                                      : answer_index(model, name, route, request, body);
    json_object_put(body);
    return answer;
}
