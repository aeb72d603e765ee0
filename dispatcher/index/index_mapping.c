// Elasticsearch reference: "Get field mapping API", "Get mapping API", "Create index API", "Update mapping API".
#include "dispatcher/index/index_mapping.h"
#include "common/base/memory.h"
#include "dispatcher/index/index_fields.h"
#include "dispatcher/index/index_outcome.h"
#include "dispatcher/index/index_target.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct check {
    struct index_io *io;
    struct index_target *target;
    const char *table;
    struct buffer index;
    bool read_again;
    bool reads_whole;    // the engine cannot show single fields
    bool scope_is_exact; // by the last answer
    index_mapping_done *done;
    void *arg;
};

// ---- The end of a check

static void check_end(struct check *check, struct attempt_outcome overall, const char *fault) {
    check->done(check->arg, overall, fault);
    buffer_free(&check->index);
    free(check);
}

static void check_fail(struct check *check, const char *why) {
    struct buffer fault = {0};
    buffer_format(&fault, "index %s: %s", check->index.bytes, why);
    check_end(check, index_outcome_delivered(), fault.bytes);
    buffer_free(&fault);
}

static void check_pass(struct check *check) {
    index_target_note_mapping(check->target, check->table);
    check_end(check, index_outcome_delivered(), nullptr);
}

// ---- Requests

static void check_send(struct check *check, struct index_request *request, http_done *done) {
    if (!index_io_send(check->io, check->target, request, done, check)) {
        check_end(check, index_outcome_retry(CLASS_LOST, "the process is closing"), nullptr);
    }
}

// True if a status says that the engine has no such request. Elastic Cloud Serverless answers 410.
static bool lacks_api(int status) {
    return status == 405 || status == 410 || status == 501;
}

// Returns true for a success. Otherwise it ends the check.
[[nodiscard]] static bool accept_answer(struct check *check, const struct http_outcome *http) {
    struct index_answer_texts texts;
    struct attempt_outcome outcome = index_outcome_of_answer(http, check->io->clock, &texts);
    int status = http->failure == HTTP_OK ? http->status : 0;
    if (outcome.verdict == VERDICT_DELIVERED) {
        return true;
    }
    bool refused = status == 403 || status == 404 || lacks_api(status); // by a credential or a proxy
    if (refused && check->scope_is_exact) { // the engine's own mapping will do for the other fields
        check_pass(check);
    } else if (refused) {
        char why[240];
        snprintf(why, sizeof why,
                 "the mapping of rowbell_scope cannot be read or set (%d), so a filter on it could match other "
                 "tenants: the credential needs the privileges view_index_metadata, create_index and manage",
                 status);
        check_fail(check, why);
    } else if (status == 400) {
        check_fail(check, outcome.error);
    } else {
        check_end(check, outcome, nullptr);
    }
    return false;
}

static void mapping_read(struct check *check);

static void on_put(void *arg, const struct http_outcome *http) {
    struct check *check = arg;
    if (http->failure == HTTP_OK && http->status == 400 && !check->read_again) { // another writer may have been faster
        check->read_again = true;
        check->scope_is_exact = false;
        mapping_read(check);
    } else if (http->failure == HTTP_OK && strstr(http->answer, "resource_already_exists_exception")) {
        check_fail(check, "it exists, but shows no mapping: open it if it is closed");
    } else if (accept_answer(check, http)) {
        check_pass(check);
    }
}

static void mapping_put(struct check *check, bool create, unsigned fields) {
    struct index_request request = {.put = true, .content_type = "content-type: application/json"};
    buffer_format(&request.path, "/%s%s", check->index.bytes, create ? "" : "/_mapping");
    buffer_text(&request.body, create ? "{\"mappings\":" : "");
    index_fields_write(fields, &request.body);
    buffer_text(&request.body, create ? "}" : "");
    check_send(check, &request, on_put);
}

static void on_read(void *arg, const struct http_outcome *http) {
    struct check *check = arg;
    if (http->failure == HTTP_OK && http->status == 404) {
        mapping_put(check, true, INDEX_FIELDS_ALL);
        return;
    }
    if (http->failure == HTTP_OK && (lacks_api(http->status) || http->status == 400) && !check->reads_whole) {
        check->reads_whole = true;
        mapping_read(check);
        return;
    }
    if (!accept_answer(check, http)) {
        return;
    }
    struct index_fields fields;
    if (!index_fields_judge(http->answer, &fields)) {
        check_end(check, index_outcome_retry(CLASS_HTTP_5XX, "the target's answer is not a mapping"), nullptr);
        return;
    }
    if (fields.wrong & INDEX_FIELD_SEQ) { // a sweep would remove the wrong documents
        check_fail(check, "rowbell_seq is not mapped as a long: delete the index, and rebuild it");
        return;
    }
    if (fields.wrong & INDEX_FIELD_SCOPE) {
        check_fail(check, "rowbell_scope is not mapped as an exact keyword, so a filter on it would match other "
                          "tenants: delete the index, and rebuild it");
        return;
    }
    check->scope_is_exact = !(fields.missing & INDEX_FIELD_SCOPE);
    if (fields.missing) {
        mapping_put(check, false, fields.missing);
    } else {
        check_pass(check);
    }
}

// It asks for our own fields first, because a whole mapping can be large.
static void mapping_read(struct check *check) {
    struct index_request request = {.get = true};
    buffer_format(&request.path, "/%s/_mapping%s", check->index.bytes, check->reads_whole ? "" : "/field/rowbell_*");
    check_send(check, &request, on_read);
}

void index_mapping_check(struct index_io *io, struct index_target *target, const char *table, index_mapping_done *done,
                         void *arg) {
    struct check *check = memory_alloc(sizeof *check);
    *check = (struct check){.io = io, .target = target, .table = table, .done = done, .arg = arg};
    index_target_name(target, table, &check->index);
    mapping_read(check);
}
