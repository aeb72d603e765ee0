#include "tests/support/search_real.h"
#include "common/base/buffer.h"
#include "common/rules/index_names.h"
#include "tests/support/fixture.h"
#include "tests/support/support.h"
#include <curl/curl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct search_real {
    enum search_fake_kind kind;
    const char *url;
    char prefix[64];
    CURL *easy;
};

struct search_real *search_real_new(enum search_fake_kind kind) {
    static int made;
    const char *url = getenv(kind == FAKE_BULK ? "ROWBELL_TEST_OPENSEARCH" : "ROWBELL_TEST_MEILISEARCH");
    if (!url) {
        return nullptr;
    }
    struct search_real *real = calloc(1, sizeof *real);
    *real = (struct search_real){.kind = kind, .url = url, .easy = curl_easy_init()};
    snprintf(real->prefix, sizeof real->prefix, "t%d-%" PRIu64 "-%d-", getpid(), support_now_ms(), made++);
    return real;
}

// ---- Requests

static size_t on_bytes(char *bytes, size_t size, size_t count, void *arg) {
    buffer_append(arg, bytes, size * count);
    return size * count;
}

// Appends text, with the prefix after each mark.
static void append_prefixed(const struct search_real *real, const char *text, size_t length, const char *mark,
                            struct buffer *out) {
    for (const char *at; (at = memmem(text, length, mark, strlen(mark)));) {
        size_t taken = (size_t)(at - text) + strlen(mark);
        buffer_append(out, text, taken);
        buffer_text(out, real->prefix);
        text += taken;
        length -= taken;
    }
    buffer_append(out, text, length);
}

static struct search_answer forward(struct search_real *real, const struct search_request *request) {
    struct buffer url = {0}, body = {0}, type = {0}, answer = {0};
    buffer_text(&url, real->url);
    if (real->kind == FAKE_MEILISEARCH) {
        append_prefixed(real, request->path, strlen(request->path), "/indexes/", &url);
    } else {
        buffer_format(&url, "/%s%s", request->path[1] == '_' ? "" : real->prefix, request->path + 1);
    }
    buffer_format(&url, "%s%s", *request->query ? "?" : "", request->query);
    append_prefixed(real, request->body, request->length, real->kind == FAKE_BULK ? "{\"_index\":\"" : "{\"uid\":\"",
                    &body);
    buffer_format(&type, "content-type: %s", request->type);
    struct curl_slist *headers = curl_slist_append(curl_slist_append(nullptr, type.bytes), "expect:");
    curl_easy_reset(real->easy);
    curl_easy_setopt(real->easy, CURLOPT_URL, url.bytes);
    curl_easy_setopt(real->easy, CURLOPT_PROXY, "");
    curl_easy_setopt(real->easy, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(real->easy, CURLOPT_TIMEOUT_MS, (long)HANG_MS);
    curl_easy_setopt(real->easy, CURLOPT_CUSTOMREQUEST, request->method);
    curl_easy_setopt(real->easy, CURLOPT_HTTPHEADER, headers);
    if (body.length > 0) {
        curl_easy_setopt(real->easy, CURLOPT_POSTFIELDSIZE, (long)body.length);
        curl_easy_setopt(real->easy, CURLOPT_POSTFIELDS, body.bytes);
    }
    curl_easy_setopt(real->easy, CURLOPT_WRITEFUNCTION, on_bytes);
    curl_easy_setopt(real->easy, CURLOPT_WRITEDATA, &answer);
    long status = 502;
    if (curl_easy_perform(real->easy) == CURLE_OK) {
        curl_easy_getinfo(real->easy, CURLINFO_RESPONSE_CODE, &status);
    }
    struct search_answer result = search_model_reply((int)status, "%s", buffer_cstr(&answer));
    curl_slist_free_all(headers);
    buffer_free(&url);
    buffer_free(&body);
    buffer_free(&type);
    buffer_free(&answer);
    return result;
}

// ---- Comparing the answers

static void append_at(json_object *root, const char *pointer, struct buffer *out) {
    json_object *value = search_model_at(root, pointer);
    if (value) {
        buffer_format(out, " %s", json_object_get_string(value));
    }
}

// What a dispatcher decides by, as a text. Hits are left out, because the engine also refreshes by itself.
static void summarize(const struct search_answer *answer, struct buffer *out) {
    json_object *root = json_tokener_parse(answer->body), *items = search_model_at(root, "/items");
    buffer_format(out, "%d", answer->status);
    append_at(root, "/error/type", out);
    append_at(root, "/error/code", out);
    append_at(root, "/code", out);
    append_at(root, "/total", out);
    for (size_t i = 0; items && i < json_object_array_length(items); i++) {
        json_object_object_foreach(json_object_array_get_idx(items, i), action, item) {
            buffer_format(out, " %c", action[0]);
            append_at(item, "/status", out);
            append_at(item, "/error/type", out);
        }
    }
    json_object_put(root);
}

static void compare(struct search_model *model, const struct search_request *request, const struct search_answer *real,
                    const struct search_answer *modelled) {
    struct buffer said = {0}, expected = {0};
    summarize(real, &said);
    summarize(modelled, &expected);
    size_t same = 0;
    while (said.bytes[same] && said.bytes[same] == expected.bytes[same]) {
        same++;
    }
    if (said.bytes[same] != expected.bytes[same] && !model->complaint[0]) {
        size_t from = same > 40 ? same - 40 : 0;
        snprintf(model->complaint, sizeof model->complaint, "%.8s %.80s: the engine says '%.150s', the fake '%.150s'",
                 request->method, request->path, said.bytes + from, expected.bytes + from);
    }
    buffer_free(&said);
    buffer_free(&expected);
}

// ---- Tasks. Clients see the model's numbers.

static void renumber_task(struct search_model *model, struct search_answer *answer) {
    json_object *root = json_tokener_parse(answer->body);
    model->tasks[model->task_count - 1].real_uid = json_object_get_int64(search_model_at(root, "/taskUid"));
    json_object_object_add(root, "taskUid", json_object_new_int(model->task_count - 1));
    free(answer->body);
    answer->body = strdup(json_object_to_json_string(root));
    json_object_put(root);
}

static struct search_answer ask_task(struct search_real *real, struct search_model *model,
                                     const struct search_request *request, int uid) {
    char path[64];
    snprintf(path, sizeof path, "/tasks/%" PRId64, model->tasks[uid].real_uid);
    struct search_request translated = *request;
    translated.path = path;
    struct search_answer answer = forward(real, &translated);
    if (strstr(answer.body, "\"status\":\"succeeded\"") || strstr(answer.body, "\"status\":\"failed\"")) {
        search_model_run_tasks(model, uid + 1);
        struct search_answer modelled = search_model_meilisearch(model, request);
        compare(model, request, &answer, &modelled);
        free(modelled.body);
    }
    return answer;
}

struct search_answer search_real_answer(struct search_real *real, struct search_model *model,
                                        const struct search_request *request, struct search_answer modelled) {
    struct search_answer answer;
    if (modelled.status == 200 && strncmp(request->path, "/tasks/", 7) == 0) {
        answer = ask_task(real, model, request, atoi(request->path + 7));
    } else {
        answer = forward(real, request);
        compare(model, request, &answer, &modelled);
    }
    if (answer.status == 202 && modelled.status == 202) {
        renumber_task(model, &answer);
    }
    free(modelled.body);
    return answer;
}

// ---- What the engine holds

// Returns the value at a JSON pointer in the answer (owned), or NULL. Frees path.
static json_object *ask(struct search_real *real, struct buffer *path, const char *pointer) {
    struct search_answer answer = forward(real, &(struct search_request){"GET", path->bytes, "", "", "", 0});
    ck_assert_msg(answer.status == 200 || answer.status == 404 || answer.status == 503, "GET %s: %d %s", path->bytes,
                  answer.status, answer.body); // 503: the index is being created
    json_object *root = answer.status == 200 ? json_tokener_parse(answer.body) : nullptr;
    json_object *value = json_object_get(search_model_at(root, pointer));
    json_object_put(root);
    free(answer.body);
    buffer_free(path);
    return value;
}

int search_real_count(struct search_real *real, const char *index) {
    struct buffer path = {0};
    bool bulk = real->kind == FAKE_BULK;
    if (bulk) {
        buffer_format(&path, "/%s/_refresh", index);
        json_object_put(ask(real, &path, ""));
    }
    buffer_format(&path, bulk ? "/%s/_count" : "/indexes/%s/stats", index);
    json_object *value = ask(real, &path, bulk ? "/count" : "/numberOfDocuments");
    int count = json_object_get_int(value);
    json_object_put(value);
    return count;
}

json_object *search_real_source(struct search_real *real, const char *index, const char *key) {
    struct buffer id = {0}, path = {0};
    bool bulk = real->kind == FAKE_BULK;
    (bulk ? index_names_bulk_id : index_names_meilisearch_id)(key, &id);
    char *escaped = curl_easy_escape(real->easy, id.bytes, 0);
    buffer_format(&path, bulk ? "/%s/_doc/%s" : "/indexes/%s/documents/%s", index, escaped);
    curl_free(escaped);
    buffer_free(&id);
    return ask(real, &path, bulk ? "/_source" : "");
}
