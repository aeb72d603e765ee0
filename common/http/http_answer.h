// http_answer: parses one HTTP/1.x answer incrementally with llhttp, within size limits. Pure. It rejects ambiguous
// answers (two lengths, a bare LF in the head, a space in a header name).
#pragma once
#include "common/base/buffer.h"
#include <stddef.h>

constexpr int HTTP_ANSWER_HEADER_MAX_BYTES = 16384; // status line and headers, those of interim answers (1xx) included
constexpr int HTTP_ANSWER_BODY_MAX_BYTES = 65536;   // unless the body is kept
constexpr int HTTP_ANSWER_HEAD_BYTES = 4096;

enum http_answer_state {
    HTTP_ANSWER_MORE,
    HTTP_ANSWER_DONE,
    HTTP_ANSWER_CUT, // its status is known, its body is longer than the limit: the rest was not read
    HTTP_ANSWER_BAD, // reason says why
};

struct http_answer {
    int status;      // of the final answer; 0: its head is not whole yet
    bool keep_alive; // when DONE: the connection may take another request
    size_t header_bytes, body_bytes;
    char retry_after[128]; // the headers that we know, "" when absent or longer
    char delivery_control[64];
    char date[64];
    char location[1024];
    char head[HTTP_ANSWER_HEAD_BYTES + 1]; // the first bytes of the body, as they came
    struct buffer body;                    // all of it, when whole_max_bytes was set; owned
    char reason[160];                      // when BAD

    // Private.
    struct llhttp__internal_s *llhttp; // owned
    size_t whole_max_bytes;
    size_t body_wire_bytes; // with the framing of chunks
    bool in_body, complete, chunked, unclear_end, has_retry_after, has_delivery_control, has_date;
    char last;                  // byte that was read
    char name[32], value[1024]; // of the header that is being read
    size_t name_length, value_length;
};

// The answer must be zeroed or previously used. whole_max_bytes: keep the body up to this size; 0: only its start.
void http_answer_start(struct http_answer *answer, size_t whole_max_bytes);
// Call it while it returns MORE. Bytes after a complete answer clear keep_alive.
[[nodiscard]] enum http_answer_state http_answer_read(struct http_answer *answer, const char *bytes, size_t length);
// Call it if the stream ends after MORE. Returns DONE if the body is delimited by the end of the stream.
[[nodiscard]] enum http_answer_state http_answer_end(struct http_answer *answer);
void http_answer_close(struct http_answer *answer);
