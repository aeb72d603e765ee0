#include "gateway/stream/frame.h"
#include "common/base/memory.h"
#include "gateway/stream/resume.h"
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static void append_member(struct buffer *buffer, const char *name, const char *value) {
    buffer_text(buffer, name);
    buffer_json_string(buffer, value, strlen(value));
}

// The id is the last line. Some clients keep an id as soon as they read it, and would skip a frame that is then cut.
void frame_append_id(struct buffer *buffer, int64_t position) {
    buffer_text(buffer, "id: ");
    buffer_int(buffer, position);
    buffer_text(buffer, "\n\n");
}

static size_t text_size(const char *text) {
    return text ? strlen(text) + 1 : 0;
}

// Copies text to *room, and moves *room past it.
static const char *place_text(char **room, const char *text) {
    const char *copy = text ? memcpy(*room, text, text_size(text)) : nullptr;
    *room += text_size(text);
    return copy;
}

// The frame, its bytes and its strings are one allocation.
static struct frame *frame_of(const struct stream_entry *entry, const struct buffer *text,
                              struct event_address address) {
    size_t address_size = text_size(address.scope) + text_size(address.table) + text_size(address.key);
    struct frame *frame = memory_alloc(sizeof *frame + text->length + address_size);
    char *room = (char *)(frame + 1);
    *frame = (struct frame){.position = entry->position, .prev = entry->prev, .length = text->length, .bytes = room};
    room = mempcpy(room, text->bytes, text->length);
    frame->address.scope = place_text(&room, address.scope);
    frame->address.table = place_text(&room, address.table);
    frame->address.key = place_text(&room, address.key);
    return frame;
}

// The dispatcher appends a damage marker when it gives up an entry (stream_fault.sql).
static bool is_damage_marker(const struct stream_entry *entry) {
    return strcmp(entry->op, "damaged") == 0;
}

struct frame *frame_new(const struct stream_entry *entry) {
    assert(entry->position > 0);
    // Kept from call to call: an entry costs one allocation, its own.
    static struct buffer text;
    buffer_clear(&text);
    if (is_damage_marker(entry)) {
        frame_append_reset(&text, entry->position, reset_reason_name(RESET_STREAM_DAMAGED));
        return frame_of(entry, &text, (struct event_address){.scope = "*"});
    }
    buffer_text(&text, "event: change\ndata: ");
    append_member(&text, "{\"table\":", entry->name);
    // A keyless event names the whole collection; its key is empty, so that clients read one shape.
    append_member(&text, ",\"key\":", entry->key ? entry->key : "");
    append_member(&text, ",\"op\":", entry->op);
    buffer_text(&text, "}\n");
    frame_append_id(&text, entry->position);
    return frame_of(entry, &text, (struct event_address){entry->scope, entry->name, entry->key});
}

void frame_free(struct frame *frame) {
    free(frame);
}

void frame_append_opening(struct buffer *buffer, unsigned long retry_ms) {
    buffer_text(buffer, "retry: ");
    buffer_int(buffer, (int64_t)retry_ms);
    buffer_text(buffer, "\n: rowbell\n\n");
}

void frame_append_retry(struct buffer *buffer, unsigned long retry_ms) {
    buffer_format(buffer, "retry: %lu\n\n", retry_ms);
}

static void append_lag(struct buffer *buffer, const char *field, unsigned behind_seconds) {
    buffer_format(buffer, "%s: {\"behind_seconds\":%u}\n", field, behind_seconds);
}

static void append_ping(struct buffer *buffer, unsigned behind_seconds) {
    if (behind_seconds > 0) {
        append_lag(buffer, "event: ping\ndata", behind_seconds);
    } else {
        buffer_text(buffer, "event: ping\ndata: {}\n");
    }
}

void frame_append_position(struct buffer *buffer, int64_t position, unsigned behind_seconds) {
    append_ping(buffer, behind_seconds);
    frame_append_id(buffer, position);
}

static void append_granted_rows(struct buffer *buffer, const struct scope_rights *rights) {
    size_t count = 0;
    const struct grant_rule *rules = rights ? scope_rights_rules(rights, &count) : nullptr;
    struct buffer row = {0};
    for (size_t i = 0; i < count; i++) {
        if (rules[i].kind == RULE_SUBJECT) {
            const char *before = row.length == 0 ? ",\"rows\":[" : ",";
            buffer_clear(&row);
            buffer_format(&row, "%s/%s %016" PRIx64, rules[i].subject.table, rules[i].subject.key,
                          grant_rule_digest(&rules[i]));
            append_member(buffer, before, buffer_cstr(&row));
        }
    }
    buffer_text(buffer, row.length > 0 ? "]" : "");
    buffer_free(&row);
}

void frame_append_admission(struct buffer *buffer, int64_t position, uint64_t access, const struct scope_rights *rights,
                            unsigned behind_seconds) {
    buffer_format(buffer, "event: ping\ndata: {\"access\":\"%016" PRIx64 "\"", access);
    append_granted_rows(buffer, rights);
    if (behind_seconds > 0) {
        buffer_format(buffer, ",\"behind_seconds\":%u", behind_seconds);
    }
    buffer_text(buffer, "}\n");
    if (position > 0) {
        frame_append_id(buffer, position);
    } else {
        buffer_text(buffer, "\n");
    }
}

void frame_append_retry_ping(struct buffer *buffer, unsigned long retry_ms) {
    buffer_format(buffer, "event: ping\ndata: {\"retry_ms\":%lu}\n\n", retry_ms);
}

void frame_append_heartbeat(struct buffer *buffer, bool as_ping, unsigned behind_seconds) {
    if (as_ping) {
        append_ping(buffer, behind_seconds);
    } else if (behind_seconds > 0) {
        append_lag(buffer, "", behind_seconds);
    } else {
        buffer_text(buffer, ":\n");
    }
    buffer_text(buffer, "\n");
}

void frame_append_reset(struct buffer *buffer, int64_t position, const char *reason) {
    buffer_format(buffer, "event: reset\ndata: {\"reason\":\"%s\"}\n", reason);
    frame_append_id(buffer, position);
}

void frame_append_bookmark(struct buffer *buffer, int64_t position, uint64_t access) {
    buffer_format(buffer, "event: bookmark\ndata: {}\nid: %" PRId64 "-%016" PRIx64 "\n\n", position, access);
}
