// stream_message: the bytes on a stream's Redis channel (rowbell.stream_channel). Written by the dispatcher after an
// append commits, read by every gateway. An invalid message is dropped, and the log is read instead.
//
//   rowbell-stream 2 <key id> <signature>\n
//   <prev> <first> <count>\n
//   <scope>\t<name>\t<key>\t<op>\n          (count lines; PostgreSQL's COPY text format: \N is NULL, \t \n \\ escaped)
//
// Entry i has position first + i; the predecessor of the first is prev. At most STREAM_MESSAGE_MAX_ENTRIES entries.
//
// Redis is not trusted. The signature is HMAC-SHA-256 (RFC 2104) over "rowbell-stream 2\n<channel>\n" and all that
// follows the first line, the leftmost 128 bits, in lower-case hex: a message is valid for one stream of one
// database. The keys are in rowbell.stream_keys; several are valid at a time, so that they can be rotated.
#pragma once
#include "common/base/buffer.h"
#include <stdint.h>

constexpr int STREAM_MESSAGE_MAX_ENTRIES = 200;
constexpr int STREAM_MESSAGE_MAX_BYTES = 1 << 20;
constexpr int STREAM_KEYS_MAX = 8;
constexpr int STREAM_KEY_BYTES = 32;
constexpr int STREAM_CHANNEL_SIZE = 128;

struct stream_key {
    int id;
    unsigned char bytes[STREAM_KEY_BYTES];
};

// The currently valid keys. Wipe them with stream_keys_clear.
struct stream_keys {
    struct stream_key keys[STREAM_KEYS_MAX];
    int count;
};

// Adds a key from texts: "7", and 64 hex digits. Invalid keys and keys above the limit are ignored.
void stream_keys_add(struct stream_keys *keys, const char *id, const char *hex);
void stream_keys_clear(struct stream_keys *keys);

struct stream_entry {
    int64_t position;
    int64_t prev;
    const char *scope; // NULL: none
    const char *name;
    const char *key; // NULL: the whole collection
    const char *op;
};

// Empties the buffer first. Then `count` entries, in order, then the signature. False: it is too long to be sent.
void stream_message_begin(struct buffer *buffer, int64_t prev, int64_t first, int count);
void stream_message_entry(struct buffer *buffer, const struct stream_entry *entry);
[[nodiscard]] bool stream_message_sign(struct buffer *buffer, const struct stream_key *key, const char *channel);

// Why a message is dropped.
enum stream_message_fault {
    STREAM_MESSAGE_GOOD,
    STREAM_MESSAGE_TOO_LONG,
    STREAM_MESSAGE_VERSION,   // another version, including the unsigned version 1
    STREAM_MESSAGE_KEY,       // signed with an unknown or retired key
    STREAM_MESSAGE_SIGNATURE, // forged, or meant for another stream
    STREAM_MESSAGE_DAMAGED,   // correctly signed, but malformed
};
const char *stream_message_fault_name(enum stream_message_fault fault);

// Checks the signature, which costs a hash, then reads the message in place (the bytes are changed: escapes are
// undone). each is called per entry, in order; its strings are views. It is called only after the signature is
// verified. If the message turns out to be damaged it may have been called for some entries.
[[nodiscard]] enum stream_message_fault stream_message_read(char *bytes, size_t length, const struct stream_keys *keys,
                                                            const char *channel,
                                                            void (*each)(void *arg, const struct stream_entry *entry),
                                                            void *arg);
