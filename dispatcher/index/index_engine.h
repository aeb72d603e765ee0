// index_engine: the interface of a search engine, and the functions that all engines share.
//
// An engine (index_bulk.c, index_meilisearch.c) only builds requests and judges answers; index_write.c sends them.
#pragma once
#include "common/base/buffer.h"
#include <stddef.h>
#include <stdint.h>

constexpr int INDEX_REQUEST_BYTES = 4 << 20; // a body is closed when it reaches this size
constexpr int INDEX_ANSWER_BYTES = 8 << 20;
constexpr int INDEX_SWEEP_DOCUMENTS = 5000; // removed by one request

enum document_state { DOCUMENT_PENDING, DOCUMENT_WRITTEN, DOCUMENT_RETRY, DOCUMENT_REJECTED };

// The document of one row. All texts are owned.
struct index_document {
    char *table, *key;
    char *scope;            // NULL: none
    char *body;             // a JSON object; NULL: delete the document
    int64_t version;        // a seq: every change up to it is in the body
    int64_t stored_version; // the engine kept a document with this higher version; 0: it did not
    enum document_state state;
    char *problem;            // with DOCUMENT_RETRY and DOCUMENT_REJECTED
    char *read_problem;       // in a walk: why the row has no body
    struct index_item *items; // in a batch: the deliveries that wait for this document
};
void index_document_clear(struct index_document *document);
void index_documents_free(struct index_document *documents, size_t count);
void index_document_judge(struct index_document *document, enum document_state state, const char *problem);

struct index_request {
    bool get, put; // neither: POST
    const char *content_type;
    struct buffer path; // begins with /
    struct buffer body;
};

enum index_judgement {
    JUDGED_DONE,   // the state of each document is set
    JUDGED_TASK,   // accepted: poll *ret_task
    JUDGED_SPLIT,  // a document is invalid: send halves, or reject a single document with *ret_problem
    JUDGED_FAILED, // retry later; *ret_problem says why
};

struct index_target;

// Judges an answer with status 2xx. If *ret_problem is set, the caller owns it.
typedef enum index_judgement index_judge(struct index_document *documents, size_t count, const char *answer,
                                         int64_t *ret_task, char **ret_problem);

struct index_engine {
    // The statement that reads the rows also writes the documents. Such an engine needs none of the members below.
    bool in_database;
    // The engine has no document versions, so it gets one write at a time, in the order of reading.
    bool serial;
    bool has_mappings; // see index_mapping.h
    // Returns the rule that an index name breaks (static), or NULL if the name is valid.
    const char *(*name_fault)(const char *index);
    // Builds a request for the first documents. Returns how many it took, at least 1.
    size_t (*build)(const struct index_target *target, const struct index_document *documents, size_t count,
                    struct index_request *request);
    index_judge *judge;
    // Whether one document can have caused this answer with status 400. NULL: never.
    bool (*blames_document)(const char *answer);
    void (*build_task)(int64_t task, struct index_request *request); // NULL if answers are final
    index_judge *judge_task;
    // An engine has one of two sweeps. By query: deletes up to INDEX_SWEEP_DOCUMENTS documents older than version.
    void (*build_refresh)(const struct index_target *target, const char *table, struct index_request *request);
    void (*build_sweep)(const struct index_target *target, const char *table, int64_t version,
                        struct index_request *request);
    bool (*judge_sweep)(const char *answer, bool *ret_more);
    // A sweep by query misses documents with higher versions. These find the highest one; 0 if there is none.
    void (*build_highest)(const struct index_target *target, const char *table, struct index_request *request);
    bool (*judge_highest)(const char *answer, int64_t *ret_version);
    // By list: judge_list counts the documents of a page, and appends the keys of ours to a db_array.
    void (*build_list)(const struct index_target *target, const char *table, int64_t offset, int limit,
                       struct index_request *request);
    bool (*judge_list)(const char *answer, struct buffer *keys, size_t *ret_count);
};
extern const struct index_engine index_bulk;        // OpenSearch and Elasticsearch
extern const struct index_engine index_meilisearch; // 1.2 and newer

// The parsed settings of one version of a subscription.
struct index_queue;
struct index_target {
    int uses;
    struct index_queue *queue; // the sink's
    const struct index_engine *engine;
    char *url;           // without a slash at its end
    char *index;         // "{table}" stands for the table
    char *authorization; // header line; NULL: none
    bool allow_http;
    struct index_checked *checked; // owned: the tables whose mapping was checked
    bool builds_objects;           // it is a builder or a tracker
    struct json_object *unindexed; // owned; the setting of that name, or NULL
};
void index_target_name(const struct index_target *target, const char *table, struct buffer *name); // appends
// Returns why the engine forbids the name of the table's index (owned), or NULL if it is valid.
[[nodiscard]] char *index_target_name_fault(const struct index_target *target, const char *table);

// Appends the document as JSON: the columns of the row, rowbell_key, rowbell_scope, then more (such as `,"x":1`).
void index_document_write(const struct index_document *document, const char *more, struct buffer *json);
