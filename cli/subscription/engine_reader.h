// engine_reader: reads the documents of a search engine, for `index verify`. Its calls block. An index that does not
// exist has no documents. Errors never quote a document or the authorization.
#pragma once
#include "cli/line/command.h"
#include "common/base/buffer.h"
#include <json-c/json.h>

constexpr int ENGINE_PAGE_KEYS = 500;

// All are views, which the reader keeps.
struct engine_settings {
    const char *target, *url;
    const char *index;         // "{table}" stands for the table
    const char *authorization; // header line; NULL: none
    bool allow_http;
};

struct engine_reader;
[[nodiscard]] struct engine_reader *engine_reader_new(const struct cli *cli, const struct engine_settings *settings,
                                                      struct error *ret_error); // returns owned; NULL: a flag is wrong
void engine_reader_free(struct engine_reader *reader);

// Appends the current documents of some keys, in their order and in the form of an answer to _mget. The documents keep
// their bytes, so no number is rounded. If they are too large for one call, it sets *ret_too_large instead.
[[nodiscard]] bool engine_reader_fetch(struct engine_reader *reader, const char *table, const char *const *keys,
                                       size_t count, struct buffer *answer, bool *ret_too_large,
                                       struct error *ret_error);
// An answer for one key whose document exists and equals no row.
#define ENGINE_FOREIGN_ANSWER "{\"docs\":[{\"found\":true,\"_source\":{}}]}"

// A pass over the keys of an index. Start it zeroed.
struct engine_listing {
    bool started, done;
    char *scroll_id;       // OpenSearch and Elasticsearch
    int64_t end;           // Meilisearch: the documents before this offset are still to come
    json_object *previous; // the keys of the last page, as a set
};
// Appends the next keys to a db_array. A document without a key is not ours, and is left out.
[[nodiscard]] bool engine_reader_list(struct engine_reader *reader, const char *table, struct engine_listing *listing,
                                      struct buffer *keys, struct error *ret_error);
void engine_listing_close(struct engine_reader *reader, struct engine_listing *listing);
