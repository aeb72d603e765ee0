// Any bytes as the answer of a search engine: what is not the answer to a request is no success for any document.
#include "common/db/db_array.h"
#include "dispatcher/index/index_engine.h"
#include "dispatcher/index/index_fields.h"
#include "tests/fuzz/fuzz.h"

constexpr int DOCUMENTS = 2;

static void check_documents(struct index_document *documents, enum index_judgement judgement, char *problem) {
    require((judgement == JUDGED_FAILED || judgement == JUDGED_SPLIT) == (problem != nullptr));
    for (size_t i = 0; i < DOCUMENTS; i++) {
        require(judgement != JUDGED_DONE || documents[i].state != DOCUMENT_PENDING);
        index_document_clear(&documents[i]);
    }
    free(problem);
}

static void judge_as(const struct index_engine *engine, const char *answer, bool task) {
    struct index_document documents[DOCUMENTS] = {0};
    char *problem = nullptr;
    int64_t number = 0;
    enum index_judgement judgement =
        (task ? engine->judge_task : engine->judge)(documents, DOCUMENTS, answer, &number, &problem);
    check_documents(documents, judgement, problem);
}

FUZZ_TARGET(index_answer) {
    char *answer = input_text(bytes, length);
    struct buffer keys = {0};
    db_array_begin(&keys);
    size_t count = 0;
    bool more;
    judge_as(&index_bulk, answer, false);
    judge_as(&index_meilisearch, answer, false);
    judge_as(&index_meilisearch, answer, true);
    index_bulk.judge_sweep(answer, &more);
    int64_t highest = 0;
    require(index_bulk.judge_highest(answer, &highest) ? highest >= 0 : highest == 0);
    struct index_fields fields = {0};
    (void)index_fields_judge(answer, &fields);
    require((fields.missing & fields.wrong) == 0);
    index_meilisearch.blames_document(answer);
    require(index_meilisearch.judge_list(answer, &keys, &count) || count == 0);
    buffer_free(&keys);
    free(answer);
    return 0;
}
