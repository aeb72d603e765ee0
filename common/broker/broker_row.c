#include "common/broker/broker_row.h"
#include "common/base/json_read.h"
#include <string.h>

enum { VERSION_BYTES = 32 }; // rowbell.row_version

// Returns the object with `key` and `version`. Other products' formats keep them in the member `rowbell`.
static const char *own_members(const struct webhook_event *event) {
    return event->is_body ? json_span_member(event->data, "rowbell").text : event->data;
}

// If `text` ends with these bytes, it removes them and returns true.
static bool cut_end(struct json_span *text, const char *end, size_t length) {
    if (text->length < length || memcmp(text->text + text->length - length, end, length) != 0) {
        return false;
    }
    text->length -= length;
    return true;
}

// Returns the key of a captured change, which has the type TABLE.OP and the subject [TENANT.]TABLE[/KEY]. Nobody can
// record the types of a table, so a domain event does not pass for a change of its rows.
static struct json_span captured_key(const struct webhook_event *event) {
    const char *op = strrchr(event->type, '.');
    if (!event->subject || !op ||
        (strcmp(op, ".create") != 0 && strcmp(op, ".update") != 0 && strcmp(op, ".delete") != 0)) {
        return (struct json_span){0};
    }
    struct json_span key = json_span_string(own_members(event), "key"), rest = {event->subject, strlen(event->subject)};
    bool fits = key.text && (key.length == 0 || (cut_end(&rest, key.text, key.length) && cut_end(&rest, "/", 1))) &&
                cut_end(&rest, event->type, (size_t)(op - event->type)) && (rest.length == 0 || cut_end(&rest, ".", 1));
    return fits ? key : (struct json_span){0};
}

bool broker_row_is_backfill(const struct webhook_event *event) {
    return strcmp(event->type, "rowbell.backfill.read") == 0 || strcmp(event->type, "rowbell.backfill.done") == 0;
}

void broker_row_write_table(struct buffer *name, const struct webhook_event *event) {
    struct json_span table = json_span_member(event->data, "table");
    if (table.text && *table.text == '{') { // Hasura's
        table = json_span_member(table.text, "name");
    }
    struct json_document *decoded = table.text ? json_read(table.text, table.length, &(struct error){0}) : NULL;
    if (decoded && json_is(json_root(decoded), JSON_STRING)) {
        buffer_text(name, json_root(decoded)->text);
    }
    json_free(decoded);
}

bool broker_row_is_collection(const struct webhook_event *event) {
    struct json_span key = captured_key(event);
    return key.text && key.length == 0;
}

struct json_span broker_row_version(const struct webhook_event *event) {
    struct json_span version = json_span_string(own_members(event), "version");
    bool is_ours = version.length == VERSION_BYTES && strspn(version.text, "0123456789abcdef-") == VERSION_BYTES &&
                   (broker_row_is_backfill(event) || captured_key(event).text);
    return is_ours ? version : (struct json_span){0};
}
