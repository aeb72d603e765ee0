#include "tests/gateway/sim/model_log.h"
#include "common/rules/stream.h"
#include "tests/support/sim.h"
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

constexpr int EPOCH_MS = 1008000;
constexpr int JUMP_US = 60000000;
constexpr int CLOCK_SKEW_MS = 20000;

struct model_log model_log;

void model_log_start(void) {
    memset(&model_log, 0, sizeof model_log);
    model_log_append();
}

// Chooses the position as dispatcher/stream/sql/stream_append.sql does.
const struct model_entry *model_log_append(void) {
    static const char *const scopes[] = {"a", "a", "a", "b", "b", "b", "c", "*", nullptr};
    int index = model_log.count++;
    int64_t prev = model_log.entries[model_log.newest].entry.position;
    int64_t position = MAX(prev + 1, (EPOCH_MS + (int64_t)sim_now() + model_log.clock_offset_ms) * 1000);
    if (model_log.new_timeline) {
        position += JUMP_US;
        model_log.new_timeline = false;
        model_log.durable = index; // assumed: the next standby has this entry before it is promoted
    }
    struct model_entry *added = &model_log.entries[index];
    *added = (struct model_entry){
        {position, prev, "*", "", added->key, "damaged"}, .parent = model_log.newest, .committed_ms = sim_now()};
    if (!sim_chance(0.005)) {
        added->entry.scope = scopes[sim_between(0, sizeof scopes / sizeof scopes[0] - 1)];
        added->entry.name = sim_chance(0.5) ? "posts" : "users";
        added->entry.op = "update";
    }
    snprintf(added->key, sizeof added->key, "%d", index);
    model_log.newest = index;
    sim_trace("entry %d follows %d", index, added->parent);
    return added;
}

void model_log_prune(unsigned kept) {
    int oldest = model_log.newest;
    for (; kept > 0 && oldest > model_log.oldest; kept--) {
        oldest = model_log.entries[oldest].parent;
    }
    model_log.oldest = oldest;
    model_log.durable = MAX(model_log.durable, oldest);
    sim_trace("the log begins at entry %d", oldest);
}

void model_log_fail_over(unsigned lost) {
    for (; lost > 0 && model_log.newest > model_log.durable; lost--) {
        model_log.entries[model_log.newest].lost = true;
        model_log.newest = model_log.entries[model_log.newest].parent;
    }
    model_log.new_timeline = true;
    model_log.clock_offset_ms = -(int64_t)sim_between(0, CLOCK_SKEW_MS);
    sim_trace("the log ends at entry %d", model_log.newest);
}

bool model_log_follows_milestone(int index, int64_t position) {
    const struct stream_entry *entry = &model_log.entries[index].entry;
    return position % STREAM_MILESTONE_US == 0 && entry->prev > 0 && entry->prev < position &&
           position < entry->position && entry->position < position + STREAM_MILESTONE_US;
}

static bool is_wanted(const struct stream_read *read, const struct stream_entry *entry) {
    struct event_address event = {entry->scope, entry->name[0] != '\0' ? entry->name : nullptr, entry->key};
    return read->kind == READ_AFTER || (entry->position <= read->head && scope_rights_see(read->rights, &event) &&
                                        event_filter_holds(read->filter, &event));
}

struct stream_page model_log_read(const struct stream_read *read, uint64_t lag_ms) {
    struct stream_entry *found = nullptr;
    struct stream_page page = {.primary = lag_ms == 0, .oldest = model_log.entries[model_log.oldest].entry.position};
    for (int i = model_log.oldest; i <= model_log.newest; i++) {
        const struct model_entry *row = &model_log.entries[i];
        if (row->lost || (i > model_log.oldest && row->committed_ms + lag_ms > sim_now())) {
            continue;
        }
        page.holds |= read->kind == READ_MISSED && model_log_follows_milestone(i, read->after);
        if (page.holds && page.count < read->limit && is_wanted(read, &row->entry)) {
            found = found ? found : sim_alloc(read->limit * sizeof *found);
            found[page.count++] = row->entry;
        }
        page.newest = row->entry.position;
        page.holds |= page.newest == read->after;
        page.holds_head |= page.newest == read->head;
        for (size_t k = 0; read->positions && k < read->limit; k++) {
            page.position = read->positions[k] == page.newest ? page.newest : page.position;
        }
    }
    if (read->kind == READ_BEGIN) {
        int begin = model_log.newest;
        for (size_t depth = 0; depth < read->limit && begin > model_log.oldest; depth++) {
            begin = model_log.entries[begin].parent;
        }
        page.position = model_log.entries[begin].entry.position;
    }
    page.entries = found;
    return page;
}
