#include "common/broker/sqs/sqs_request.h"
#include "common/base/clock.h"
#include "common/broker/sqs/aws_signature.h"
#include <inttypes.h>
#include <string.h>

constexpr int GROUP_MOST_BYTES = 128;

struct entry {
    struct buffer json;
    size_t bytes; // of the body, and of each attribute's name, type and value
    int attributes;
};

// SQS takes only the characters of XML. Returns the length of another one in UTF-8, or 0.
static size_t forbidden_length(const unsigned char *at) {
    if (at[0] == 0xef && at[1] == 0xbf && at[2] >= 0xbe) { // U+FFFE and U+FFFF
        return 3;
    }
    return *at < ' ' && *at != '\t' && *at != '\n' && *at != '\r';
}

// A forbidden character becomes \uXXXX. A body has one only in a string of JSON, so its meaning stays.
static void write_text(struct entry *entry, const char *text) {
    struct buffer legal = {0};
    for (const unsigned char *at = (const unsigned char *)text; *at;) {
        size_t length = 0;
        while (forbidden_length(at + length) == 0) {
            length++;
        }
        buffer_append(&legal, at, length);
        at += length;
        if (*at) {
            buffer_format(&legal, "\\u%04x", *at < ' ' ? *at : 0xffc0U | at[2]);
            at += forbidden_length(at);
        }
    }
    buffer_json_string(&entry->json, buffer_cstr(&legal), legal.length);
    entry->bytes += legal.length;
    buffer_free(&legal);
}

// SQS refuses an empty value.
static void write_attribute(struct entry *entry, const char *name, const char *value) {
    if (value && *value) {
        buffer_text(&entry->json, entry->attributes++ > 0 ? "," : "");
        write_text(entry, name);
        buffer_text(&entry->json, ":{\"DataType\":");
        write_text(entry, "String");
        buffer_text(&entry->json, ",\"StringValue\":");
        write_text(entry, value);
        buffer_char(&entry->json, '}');
    }
}

// A group's id is short, printable ASCII without spaces. Any other name is hashed.
static void write_group(struct buffer *json, const char *name) {
    char digest[AWS_DIGEST_BYTES];
    size_t legal = 0;
    while (name[legal] > ' ' && name[legal] <= '~') {
        legal++;
    }
    if (legal == 0 || legal > GROUP_MOST_BYTES || name[legal]) {
        aws_digest(name, strlen(name), digest);
        name = digest;
    }
    buffer_text(json, ",\"MessageGroupId\":");
    buffer_json_string(json, name, strlen(name));
}

// A FIFO queue acknowledges and drops an id that it has seen within five minutes, so a replay needs a new one.
static void write_deduplication(struct buffer *json, const struct broker_message *message, const char *seal_id) {
    buffer_format(json, ",\"MessageDeduplicationId\":\"%s:%s", message->id, seal_id);
    if (message->is_requested) {
        buffer_format(json, ":%" PRIx64, clock_ns());
    }
    buffer_char(json, '"');
}

static void write_entry(struct entry *entry, const struct broker_message *message, const struct broker_target *target) {
    const char *scope = nullptr;
    buffer_text(&entry->json, "\"MessageBody\":");
    write_text(entry, message->value);
    buffer_text(&entry->json, ",\"MessageAttributes\":{");
    for (int i = 0; i < message->header_count; i++) {
        write_attribute(entry, message->headers[i].name, message->headers[i].value);
        scope = strcmp(message->headers[i].name, "scope") == 0 ? message->headers[i].value : scope;
    }
    write_attribute(entry, "key", message->key);
    buffer_char(&entry->json, '}');
    if (strstr(message->topic, BROKER_FIFO_SUFFIX)) {
        write_group(&entry->json, message->key ? message->key : message->id);
        write_deduplication(&entry->json, message, target->seal_id);
    } else if (scope) { // a standard queue is fair among its groups
        write_group(&entry->json, scope);
    }
}

[[nodiscard]] static bool is_within_limits(const struct entry *entry, const char *queue,
                                           struct broker_fault *ret_fault) {
    if (strlen(queue) > SQS_QUEUE_MOST_BYTES) {
        return broker_fault_set(ret_fault, CLASS_REJECTED, "its queue's name has more than %d characters: %s",
                                SQS_QUEUE_MOST_BYTES, queue);
    }
    if (entry->attributes > SQS_ATTRIBUTES_MOST) {
        return broker_fault_set(ret_fault, CLASS_REJECTED, "it has %d attributes, and SQS takes %d: remove a header",
                                entry->attributes, SQS_ATTRIBUTES_MOST);
    }
    return entry->bytes <= SQS_MOST_BYTES ||
           broker_fault_set(ret_fault, CLASS_REJECTED, "it has %zu bytes with its attributes, and SQS takes %d",
                            entry->bytes, SQS_MOST_BYTES);
}

bool sqs_request_add(struct sqs_request *request, struct broker_message *message, const struct broker_target *target) {
    if (request->count == SQS_ENTRIES_MOST ||
        (request->count > 0 && strcmp(request->messages[0]->topic, message->topic) != 0)) {
        return false;
    }
    struct entry entry = {0};
    struct broker_fault fault;
    write_entry(&entry, message, target);
    bool is_legal = is_within_limits(&entry, message->topic, &fault),
         fits = request->bytes + entry.bytes <= SQS_MOST_BYTES;
    if (!is_legal) {
        broker_message_end(message, BROKER_REFUSED, &fault);
    } else if (fits) {
        buffer_format(&request->entries, "%s{\"Id\":\"%zu\",%s}", request->count > 0 ? "," : "", request->count,
                      entry.json.bytes);
        request->messages[request->count++] = message;
        request->bytes += entry.bytes;
    }
    buffer_free(&entry.json);
    return fits || !is_legal;
}

void sqs_request_finish(struct sqs_request *request, const char *account_url, struct buffer *ret_body) {
    buffer_format(ret_body, "{\"QueueUrl\":\"%s/%s\",\"Entries\":[%s]}", account_url, request->messages[0]->topic,
                  request->entries.bytes);
    buffer_free(&request->entries);
}
