// search_model: the documents and the protocol of a fake search engine. Tests use search_fake.h instead.
#pragma once
#include "tests/support/search_fake.h"
#include <json-c/json.h>
#include <stdint.h>

struct search_index {
    char *name;
    json_object *fields;    // _bulk: the mapping of each field that has one
    bool closed, strict;    // _bulk
    uint64_t gc_deletes_ms; // _bulk: how long the version of a deleted document is kept
    char *primary_key;      // Meilisearch
};

struct search_document {
    char *index, *id;
    int64_t version;
    json_object *source; // NULL: a tombstone
    uint64_t stored_ms;
    json_object *searchable; // _bulk: the source at the last refresh
};

struct search_task {
    enum { TASK_WRITE, TASK_REMOVE, TASK_CREATE_INDEX, TASK_DELETE_INDEX, TASK_SETTINGS } kind;
    char *index;
    json_object *body;
    int polls;
    const char *status, *code; // static
    int64_t real_uid;          // search_real.c's
};

struct search_request {
    const char *method, *path, *query, *type, *body;
    size_t length;
};

struct search_answer {
    int status;
    char *body; // owned
};

struct search_model {
    enum search_fake_kind kind;
    struct search_index *indexes;
    size_t index_count;
    struct search_document *documents;
    size_t document_count;
    struct search_task *tasks;
    int task_count, tasks_run;
    char complaint[500];
    int requests, largest_batch, most_open;
};

// Pointers into the model are valid until the next change.
struct search_index *search_model_index(struct search_model *model, const char *name);     // NULL: there is none
struct search_index *search_model_add_index(struct search_model *model, const char *name); // or the existing one
void search_model_remove_index(struct search_model *model, const char *name);
struct search_document *search_model_document(struct search_model *model, const char *index, const char *id); // adds it
void search_model_store(struct search_document *document, int64_t version, json_object *source); // takes source
bool search_model_is_unindexable(json_object *source);

[[gnu::format(printf, 2, 3)]]
struct search_answer search_model_reply(int status, const char *format, ...);
// For a request that breaks a rule of the protocol.
struct search_answer search_model_complain(struct search_model *model, int status, const char *text);
json_object *search_model_parse(const char *text, size_t length);     // one document and nothing else; NULL otherwise
json_object *search_model_at(json_object *root, const char *pointer); // by a JSON pointer; NULL if it is absent
const char *search_model_text(json_object *object, const char *key);  // NULL if it is absent
// True if every parameter of the query is one of these (space-separated, with spaces around).
bool search_model_knows_parameters(const char *query, const char *known);

struct search_answer search_model_bulk(struct search_model *model, const struct search_request *request);
struct search_answer search_model_meilisearch(struct search_model *model, const struct search_request *request);
void search_model_run_tasks(struct search_model *model, int until);
