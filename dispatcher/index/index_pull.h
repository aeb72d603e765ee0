// index_pull: does the next jobs of a builder, in a turn of its owner (schema/builders/builder_jobs.sql).
#pragma once
#include "dispatcher/index/index_queue.h"

struct index_pull {
    const char *owner; // a view, valid until done is called
    int most;
    int64_t lowest;
    sink_pulled *done;
    void *done_arg;
    struct index_queue *queue;
};

// Each of these takes the pull, reports its result and frees it.
void index_pull_start(struct index_pull *pull);
void index_pull_finish(struct index_pull *pull, struct pull_result result);
