#include "tests/gateway/sim/story.h"
#include "common/rules/stream.h"
#include "tests/gateway/sim/model_log.h"
#include "tests/support/sim.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool has_scope(const struct story *story, int index) {
    const char *scope = model_log.entries[index].entry.scope;
    return !story->scope || (scope ? scope[0] == '*' || strcmp(scope, story->scope) == 0 : story->sees_unscoped);
}

// Written independently of the gateway's filters.
static bool may_see(const struct story *story, int index) {
    const struct stream_entry *entry = &model_log.entries[index].entry;
    bool other_row = story->by_row && (index % 2 == 1 || index >= STORY_KEYS);
    if (story->table && entry->name[0] != '\0' && (other_row || strcmp(story->table, entry->name) != 0)) {
        return false;
    }
    return has_scope(story, index);
}

// Returns what is wrong if the client goes on after entry `index` without a further frame, or NULL.
static const char *find_hole(const struct story *story, int index) {
    for (; index > story->last; index = model_log.entries[index].parent) {
        if (may_see(story, index)) {
            return "an event is skipped without a reset";
        }
    }
    return index == story->last ? nullptr : "a lost position continues without a reset";
}

static bool has_cause(const struct story *story, const char *frame) {
    if (strstr(frame, "id_unreadable")) {
        return story->sent_garbage;
    }
    if (strstr(frame, "access_changed")) {
        return story->owed_reset;
    }
    int64_t position = story->id;
    size_t missed = 0;
    bool lost = false;
    for (int i = 0; i < model_log.count; i++) {
        missed += i > story->last && may_see(story, i);
        lost |= model_log.entries[i].lost && model_log.entries[i].entry.position >= position;
    }
    if (strstr(frame, "history_expired")) {
        return position < model_log.entries[model_log.oldest].entry.position;
    }
    return strstr(frame, "replay_limit") ? missed > story->max_replay : lost;
}

static void check_frame(struct story *story, const char *frame) {
    const char *id = strstr(frame, "id: "), *key = strstr(frame, "\"key\":\"");
    if (!id) {
        return;
    }
    int64_t position = strtoll(id + 4, nullptr, 10);
    sim_require(!story->owed_reset || strstr(frame, "access_changed"), "other rights continue without a reset");
    story->bookmark[0] = '\0';
    if (strstr(frame, "event: bookmark")) {
        sim_require(position == story->id, "a bookmark moves the position");
        snprintf(story->bookmark, sizeof story->bookmark, "%s", id + 4);
        story->bookmarked = story->rights;
        return;
    }
    int index = key ? (int)strtol(key + 7, nullptr, 10) : model_log.count - 1;
    while (!key && index > 0 && model_log.entries[index].entry.position != position &&
           !model_log_follows_milestone(index, position)) {
        index--;
    }
    bool is_milestone = model_log_follows_milestone(index, position);
    index = is_milestone ? model_log.entries[index].parent : index;
    sim_trace("client %d, at entry %d, receives entry %d %s", story->client, story->last, index, strchr(frame, '{'));
    sim_require(is_milestone || model_log.entries[index].entry.position == position, "an id was never in the log");
    // The model also prunes the newest milestone, which leaves a gateway only the start of the log.
    sim_require(position % STREAM_MILESTONE_US == 0 || has_scope(story, index) || index <= model_log.oldest,
                "the id of a foreign event");
    if (key || strstr(frame, "stream_damaged")) {
        sim_require(may_see(story, index), "an event of a foreign scope or table");
        sim_require(index > story->last, "an event is repeated or out of order");
        // With ?control=1, a new client gets its changes since the milestone before its first ping.
        const char *hole = story->last < 0 ? nullptr : find_hole(story, model_log.entries[index].parent);
        sim_require(!hole, "%s", hole);
    } else if (!strstr(frame, "event: ") || (strstr(frame, "\"access\"") && story->last >= 0)) {
        // A gateway without its database moves the id, and so does the ping that follows a replay.
        const char *hole = position < story->id ? "an id moves back" : find_hole(story, index);
        sim_require(!hole, "%s", hole);
        if (position == story->id) {
            return;
        }
    } else if (strstr(frame, "event: ping")) {
        sim_require(story->last < 0, "a client that resumes is treated as fresh");
    } else {
        sim_require(has_cause(story, frame), "a reset without a cause");
    }
    story->id = position;
    story->last = index;
    story->sent_garbage = story->owed_reset = false;
}

void story_receive(struct story *story, const char *bytes, size_t length) {
    buffer_append(&story->partial, bytes, length);
    for (char *end; story->partial.length > 0 && (end = strstr(story->partial.bytes, "\n\n"));) {
        *end = '\0';
        check_frame(story, story->partial.bytes);
        story->partial.length -= (size_t)(end + 2 - story->partial.bytes);
        memmove(story->partial.bytes, end + 2, story->partial.length + 1);
    }
}

bool story_is_complete(const struct story *story) {
    return story->last >= 0 && !find_hole(story, model_log.newest);
}
