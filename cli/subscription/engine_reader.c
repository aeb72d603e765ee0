// Elasticsearch reference: "Multi get API", "Scroll API". Meilisearch API reference: "Documents".
#include "cli/subscription/engine_reader.h"
#include "cli/subscription/outbound.h"
#include "common/base/memory.h"
#include "common/base/plain_text.h"
#include "common/db/db_array.h"
#include "common/rules/index_names.h"
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int ANSWER_MAX_BYTES = 8 << 20;
constexpr int ANSWER_MAX_DEPTH = 2000;
constexpr int DEADLINE_MS = 30000;
constexpr int CONNECT_MS = 5000;
constexpr int REQUESTS_AT_ONCE = 8;
constexpr int OVERLAP_KEYS = 100;

struct engine_reader {
    struct engine_settings settings;
    bool meilisearch;
    struct outbound outbound;
    uv_loop_t loop;
    struct http_client *client;
};

struct engine_reader *engine_reader_new(const struct cli *cli, const struct engine_settings *settings,
                                        struct error *ret_error) {
    struct engine_reader *reader = memory_alloc(sizeof *reader);
    reader->settings = *settings;
    reader->meilisearch = strcmp(settings->target, "meilisearch") == 0;
    if (!outbound_read(cli, &reader->outbound, ret_error)) {
        engine_reader_free(reader);
        return nullptr;
    }
    uv_loop_init(&reader->loop);
    reader->client = outbound_client_new(&reader->loop, &reader->outbound);
    return reader;
}

void engine_reader_free(struct engine_reader *reader) {
    if (!reader) {
        return;
    }
    if (reader->client) {
        http_client_close(reader->client, nullptr, nullptr);
        uv_run(&reader->loop, UV_RUN_DEFAULT);
        uv_loop_close(&reader->loop);
    }
    outbound_close(&reader->outbound);
    free(reader);
}

// ---- Requests

struct exchange {
    enum { EXCHANGE_OPEN, EXCHANGE_FOUND, EXCHANGE_ABSENT, EXCHANGE_TOO_LARGE, EXCHANGE_FAILED } state;
    struct buffer text;
    json_object *json;  // an object, if the state is FOUND
    struct error error; // if it is TOO_LARGE or FAILED
};

static void exchange_close(struct exchange *exchange) {
    buffer_free(&exchange->text);
    json_object_put(exchange->json);
    *exchange = (struct exchange){0};
}

// The value at a JSON pointer, or NULL if it is absent or has another type.
static json_object *value_at(json_object *json, const char *pointer, json_type type) {
    json_object *value;
    return json && json_pointer_get(json, pointer, &value) == 0 && json_object_is_type(value, type) ? value : nullptr;
}

static const char *text_at(json_object *json, const char *pointer) {
    json_object *value = value_at(json, pointer, json_type_string);
    return value ? json_object_get_string(value) : "";
}

// The engine's name for an error. Its message is not used, because it can quote a document.
static const char *error_name(json_object *json) {
    return *text_at(json, "/code") ? text_at(json, "/code") : text_at(json, "/error/type");
}

// The status 404 is not enough, because a wrong URL gets it too.
static bool says_absent(json_object *json) {
    const char *name = error_name(json);
    return strcmp(name, "index_not_found_exception") == 0 || strcmp(name, "index_not_found") == 0 ||
           strcmp(name, "document_not_found") == 0;
}

static bool unexpected(json_object *json, const char *what, struct error *ret_error) {
    error_set(ret_error, ERROR_PROTOCOL, "the engine's answer is not %s%s%.80s", what, *error_name(json) ? ": " : "",
              error_name(json));
    plain_text_make(ret_error->text, strlen(ret_error->text));
    return false;
}

static json_object *parse(const struct http_outcome *http) {
    json_tokener *tokener = json_tokener_new_ex(ANSWER_MAX_DEPTH);
    json_tokener_set_flags(tokener, JSON_TOKENER_VALIDATE_UTF8);
    json_object *json = json_tokener_parse_ex(tokener, http->answer, (int)http->answer_length);
    json_tokener_free(tokener);
    return json;
}

static void on_answer(void *arg, const struct http_outcome *http) {
    struct exchange *exchange = arg;
    struct error *error = &exchange->error;
    exchange->state = EXCHANGE_FAILED;
    if (http->failure == HTTP_EGRESS_DENIED) {
        error_set(error, ERROR_REFUSED, "%s: if the dispatchers may reach it, give --allow-egress", http->error);
        return;
    }
    if (http->failure != HTTP_OK) {
        error_set(error, ERROR_CONNECT, "the engine cannot be read from this machine: %s", http->error);
        return;
    }
    exchange->json = parse(http);
    if (http->status == 200 && json_object_is_type(exchange->json, json_type_object)) {
        exchange->state = EXCHANGE_FOUND;
        buffer_append(&exchange->text, http->answer, http->answer_length);
    } else if (http->status == 200 && http->answer_length > ANSWER_MAX_BYTES / 2) { // the client has cut it off
        exchange->state = EXCHANGE_TOO_LARGE;
        error_set(error, ERROR_PROTOCOL, "the engine's answer has more than %d bytes", ANSWER_MAX_BYTES);
    } else if (http->status == 200) {
        unexpected(nullptr, "a JSON object: is the URL right?", error);
    } else if (http->status == 404 && says_absent(exchange->json)) {
        exchange->state = EXCHANGE_ABSENT;
    } else if (http->location) {
        error_set(error, ERROR_PROTOCOL, "the engine answered %d, a redirect to %s", http->status, http->location);
    } else {
        const char *name = error_name(exchange->json);
        error_set(error, ERROR_PROTOCOL, "the engine answered %d%s%.80s%s", http->status, *name ? " " : "", name,
                  http->status == 401 || http->status == 403 ? ": the index's authorization must allow reading" : "");
        plain_text_make(error->text, strlen(error->text));
    }
}

// Starts a request below the index of a table, or below the engine's URL if table is NULL. body NULL: a GET.
static void start(struct engine_reader *reader, const char *table, const char *path, const char *body,
                  struct exchange *exchange) {
    const struct engine_settings *settings = &reader->settings;
    struct buffer url = {0}, name = {0};
    buffer_text(&url, settings->url);
    if (table) {
        buffer_text(&url, reader->meilisearch ? "/indexes/" : "/");
        index_names_index(settings->index, table, &name);
    }
    for (size_t i = 0; i < name.length; i++) {
        unsigned char c = (unsigned char)name.bytes[i];
        buffer_format(&url, isalnum(c) || strchr("._-", c) ? "%c" : "%%%02X", c);
    }
    buffer_text(&url, path);
    const char *headers[] = {"content-type: application/json", settings->authorization, nullptr};
    http_client_send(reader->client,
                     &(struct http_call){.url = url.bytes,
                                         .headers = headers,
                                         .body = body ? body : "",
                                         .body_length = body ? strlen(body) : 0,
                                         .get = !body,
                                         .deadline_ms = DEADLINE_MS,
                                         .connect_ms = CONNECT_MS,
                                         .allow_http = settings->allow_http,
                                         .answer_max_bytes = ANSWER_MAX_BYTES},
                     on_answer, exchange);
    buffer_free(&url);
    buffer_free(&name);
}

// Waits for the answer. ret_too_large NULL: an answer that is too large is an error.
[[nodiscard]] static bool finish(struct engine_reader *reader, struct exchange *exchange, bool *ret_too_large,
                                 struct error *ret_error) {
    while (exchange->state == EXCHANGE_OPEN) {
        uv_run(&reader->loop, UV_RUN_ONCE);
    }
    if (exchange->state == EXCHANGE_TOO_LARGE && ret_too_large) {
        *ret_too_large = true;
    } else if (exchange->state == EXCHANGE_TOO_LARGE || exchange->state == EXCHANGE_FAILED) {
        *ret_error = exchange->error;
        return false;
    }
    return true;
}

[[nodiscard]] static bool ask(struct engine_reader *reader, const char *table, const char *path, const char *body,
                              struct exchange *exchange, bool *ret_too_large, struct error *ret_error) {
    // The loop has not run during the last statement. It must notice the time, and connections that were closed.
    uv_run(&reader->loop, UV_RUN_NOWAIT);
    exchange_close(exchange);
    start(reader, table, path, body, exchange);
    return finish(reader, exchange, ret_too_large, ret_error);
}

// ---- Documents

[[nodiscard]] static bool check_documents(json_object *answer, size_t count, struct error *ret_error) {
    json_object *documents = value_at(answer, "/docs", json_type_array);
    if (!documents || json_object_array_length(documents) != count) {
        return unexpected(answer, "a list of documents", ret_error);
    }
    for (size_t i = 0; i < count; i++) {
        json_object *document = json_object_array_get_idx(documents, i);
        json_object *found = value_at(document, "/found", json_type_boolean);
        if (!found && !says_absent(document)) { // such as a shard that is down
            return unexpected(document, "a document", ret_error);
        }
        if (json_object_get_boolean(found) && !value_at(document, "/_source", json_type_object)) {
            return error_set(ret_error, ERROR_PROTOCOL,
                             "the index keeps no _source, so it cannot be compared: rebuild it if in doubt");
        }
    }
    return true;
}

[[nodiscard]] static bool fetch_bulk(struct engine_reader *reader, const char *table, const char *const *keys,
                                     size_t count, struct buffer *answer, bool *ret_too_large,
                                     struct error *ret_error) {
    struct buffer body = {0}, id = {0};
    buffer_text(&body, "{\"ids\":");
    for (size_t i = 0; i < count; i++) {
        buffer_clear(&id);
        index_names_bulk_id(keys[i], &id);
        buffer_char(&body, i == 0 ? '[' : ',');
        buffer_json_string(&body, id.bytes, id.length);
    }
    buffer_text(&body, "]}");
    struct exchange exchange = {0};
    bool ok = ask(reader, table, "/_mget", body.bytes, &exchange, ret_too_large, ret_error) &&
              (exchange.state != EXCHANGE_FOUND || check_documents(exchange.json, count, ret_error));
    buffer_text(answer, exchange.state == EXCHANGE_FOUND ? exchange.text.bytes : "{\"docs\":[]}");
    exchange_close(&exchange);
    buffer_free(&body);
    buffer_free(&id);
    return ok;
}

// Before version 1.14, Meilisearch returns only one document by its id.
[[nodiscard]] static bool fetch_meilisearch(struct engine_reader *reader, const char *table, const char *const *keys,
                                            size_t count, struct buffer *answer, bool *ret_too_large,
                                            struct error *ret_error) {
    struct exchange exchanges[REQUESTS_AT_ONCE] = {0};
    struct buffer path = {0};
    size_t started = 0;
    bool ok = true;
    uv_run(&reader->loop, UV_RUN_NOWAIT); // as in ask
    buffer_text(answer, "{\"docs\":[");
    for (size_t next = 0; next < count; next++) {
        for (; started < count && started < next + REQUESTS_AT_ONCE; started++) {
            buffer_clear(&path);
            buffer_text(&path, "/documents/");
            index_names_meilisearch_id(keys[started], &path);
            start(reader, table, path.bytes, nullptr, &exchanges[started % REQUESTS_AT_ONCE]);
        }
        struct exchange *exchange = &exchanges[next % REQUESTS_AT_ONCE];
        ok &= finish(reader, exchange, ret_too_large, ret_error);
        buffer_text(answer, next > 0 ? "," : "");
        if (exchange->state == EXCHANGE_FOUND) {
            buffer_format(answer, "{\"found\":true,\"_source\":%s}", exchange->text.bytes);
        } else {
            buffer_text(answer, "{\"found\":false}");
        }
        exchange_close(exchange);
        *ret_too_large |= answer->length > ANSWER_MAX_BYTES;
        if (!ok || *ret_too_large) {
            count = started; // only the open requests are still awaited
        }
    }
    buffer_text(answer, "]}");
    buffer_free(&path);
    return ok;
}

bool engine_reader_fetch(struct engine_reader *reader, const char *table, const char *const *keys, size_t count,
                         struct buffer *answer, bool *ret_too_large, struct error *ret_error) {
    *ret_too_large = false;
    return (reader->meilisearch ? fetch_meilisearch : fetch_bulk)(reader, table, keys, count, answer, ret_too_large,
                                                                  ret_error);
}

// ---- Keys

// Pages may overlap, so the keys of the previous one are left out.
static void take_page(struct engine_listing *listing, json_object *page, const char *key_pointer, struct buffer *keys) {
    json_object *seen = json_object_new_object();
    for (size_t i = 0; i < json_object_array_length(page); i++) {
        json_object *value = value_at(json_object_array_get_idx(page, i), key_pointer, json_type_string);
        const char *key = json_object_get_string(value);
        if (!key || json_object_object_get_ex(seen, key, nullptr)) {
            continue;
        }
        json_object_object_add(seen, key, nullptr);
        if (!json_object_object_get_ex(listing->previous, key, nullptr)) {
            db_array_text(keys, key);
        }
    }
    json_object_put(listing->previous);
    listing->previous = seen;
}

// Without `scroll`, the engine frees the scroll after this request.
[[nodiscard]] static bool scroll(struct engine_reader *reader, const struct engine_listing *listing, bool last,
                                 struct exchange *exchange, struct error *ret_error) {
    struct buffer body = {0};
    buffer_text(&body, last ? "{\"scroll_id\":" : "{\"scroll\":\"5m\",\"scroll_id\":");
    buffer_json_string(&body, listing->scroll_id, strlen(listing->scroll_id));
    buffer_char(&body, '}');
    bool ok = ask(reader, nullptr, "/_search/scroll", body.bytes, exchange, nullptr, ret_error);
    buffer_free(&body);
    return ok;
}

// A scroll, because search_after needs a sortable key, which the user's mapping may lack.
[[nodiscard]] static bool list_bulk(struct engine_reader *reader, const char *table, struct engine_listing *listing,
                                    struct exchange *exchange, struct buffer *keys, struct error *ret_error) {
    char body[100];
    snprintf(body, sizeof body, "{\"size\":%d,\"sort\":[\"_doc\"],\"_source\":[\"rowbell_key\"]}", ENGINE_PAGE_KEYS);
    bool ok = listing->started ? scroll(reader, listing, false, exchange, ret_error)
                               : ask(reader, table, "/_refresh", "", exchange, nullptr, ret_error) &&
                                     ask(reader, table, "/_search?scroll=5m", body, exchange, nullptr, ret_error);
    if (!ok || exchange->state == EXCHANGE_ABSENT) {
        return ok;
    }
    json_object *page = value_at(exchange->json, "/hits/hits", json_type_array);
    if (!page || json_object_get_int(value_at(exchange->json, "/_shards/failed", json_type_int)) > 0 ||
        json_object_get_boolean(value_at(exchange->json, "/timed_out", json_type_boolean))) {
        return unexpected(exchange->json, "a complete page of documents", ret_error);
    }
    free(listing->scroll_id);
    listing->scroll_id = memory_copy_text(text_at(exchange->json, "/_scroll_id"));
    take_page(listing, page, "/_source/rowbell_key", keys);
    listing->done = json_object_array_length(page) == 0;
    return true;
}

// Meilisearch pages only by offset. Going backwards, a deletion repeats a document instead of skipping one. A new
// document can take the place of an old one and push the others up, so the pages overlap. The first call only counts.
[[nodiscard]] static bool list_meilisearch(struct engine_reader *reader, const char *table,
                                           struct engine_listing *listing, struct exchange *exchange,
                                           struct buffer *keys, struct error *ret_error) {
    int64_t offset = listing->end > ENGINE_PAGE_KEYS ? listing->end - ENGINE_PAGE_KEYS : 0;
    char body[100];
    snprintf(body, sizeof body, "{\"offset\":%" PRId64 ",\"limit\":%" PRId64 ",\"fields\":[\"rowbell_key\"]}", offset,
             listing->started ? listing->end - offset + OVERLAP_KEYS : 0);
    bool ok = ask(reader, table, "/documents/fetch", body, exchange, nullptr, ret_error);
    if (!ok || exchange->state == EXCHANGE_ABSENT) {
        return ok;
    }
    json_object *page = value_at(exchange->json, "/results", json_type_array);
    json_object *total = value_at(exchange->json, "/total", json_type_int);
    if (!page || !total) {
        return unexpected(exchange->json, "a page of documents", ret_error);
    }
    take_page(listing, page, "/rowbell_key", keys);
    listing->end = listing->started ? offset : json_object_get_int64(total);
    listing->done = listing->end <= 0;
    return true;
}

bool engine_reader_list(struct engine_reader *reader, const char *table, struct engine_listing *listing,
                        struct buffer *keys, struct error *ret_error) {
    struct exchange exchange = {0};
    bool ok = (reader->meilisearch ? list_meilisearch : list_bulk)(reader, table, listing, &exchange, keys, ret_error);
    listing->started = true;
    listing->done |= exchange.state == EXCHANGE_ABSENT;
    exchange_close(&exchange);
    return ok;
}

void engine_listing_close(struct engine_reader *reader, struct engine_listing *listing) {
    if (listing->scroll_id) { // an engine allows few open scrolls. If this fails, the scroll expires
        struct exchange exchange = {0};
        struct error ignored;
        (void)scroll(reader, listing, true, &exchange, &ignored);
        exchange_close(&exchange);
    }
    free(listing->scroll_id);
    json_object_put(listing->previous);
}
