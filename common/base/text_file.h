// text_file: reads a small text file, however an editor saved it: UTF-8 or UTF-16, with or without a byte order mark,
// and with any line ends. The result is UTF-8 with LF, and each line is trimmed (typed.h).
//
// A file that cannot be read is ERROR_IO, and one that is too long or not text is ERROR_USAGE. The error starts with
// the path, unless that looks like a secret which was given in place of its file. It never quotes the content.
#pragma once
#include "common/base/buffer.h"
#include "common/base/error.h"

// `most` limits the bytes of the result. *ret_text must be empty.
[[nodiscard]] bool text_file_read(const char *path, size_t most, struct buffer *ret_text, struct error *ret_error);
// The same, but the lines keep their blanks and their ends.
[[nodiscard]] bool text_file_read_untrimmed(const char *path, size_t most, struct buffer *ret_text,
                                            struct error *ret_error);
// Only the first line that is not empty, without its end; "" if there is none. The path "-" is standard input, which
// need not end after that line.
[[nodiscard]] bool text_file_read_line(const char *path, size_t most, struct buffer *ret_line, struct error *ret_error);
// As text_file_read, but the path "-" is standard input. Of a terminal, it reads only one line.
[[nodiscard]] bool text_file_read_given(const char *path, size_t most, struct buffer *ret_text,
                                        struct error *ret_error);
