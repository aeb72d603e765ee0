// story: the frames that one client has received over all its connections, checked against the model log (G5, G6, G7).
#pragma once
#include "common/base/buffer.h"

constexpr int STORY_KEYS = 64;

struct story {
    int client;
    const char *scope, *table; // what it may see; NULL: all
    bool by_row;               // with a table: it asks only for the rows with even keys below STORY_KEYS
    bool sees_unscoped;
    size_t max_replay;
    int64_t id;            // its Last-Event-ID
    int last;              // the entry at that id, or just before it if it is a milestone; or -1
    bool sent_garbage;     // as its Last-Event-ID
    char bookmark[40];     // its Last-Event-ID, if that is a bookmark
    unsigned rights;       // counts the changes of its grant
    unsigned bookmarked;   // `rights` when it got that bookmark
    bool owed_reset;       // it has connected with a bookmark of other rights
    struct buffer partial; // an incomplete frame
};

void story_receive(struct story *story, const char *bytes, size_t length);
bool story_is_complete(const struct story *story); // up to the end of the log
