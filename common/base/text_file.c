#include "common/base/text_file.h"
#include "common/base/typed.h"
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>
#include <unistr.h>

// These files hold secrets.
static void wipe(struct buffer *buffer) {
    if (buffer->bytes) {
        explicit_bzero(buffer->bytes, buffer->length);
    }
    buffer_free(buffer);
}

// `high` is the place of a unit's high byte. A lone surrogate becomes a NUL, which no text has. The last character
// may be incomplete, because a pipe is decoded after each read.
static void decode_utf16(const unsigned char *bytes, size_t length, size_t high, struct buffer *out) {
    uint16_t units[2];
    uint8_t encoded[4];
    size_t count = 0;
    for (size_t at = 0; at + 1 < length; at += 2) {
        units[count++] = (uint16_t)(bytes[at + high] << 8 | bytes[at + 1 - high]);
        ucs4_t code;
        int used = u16_mbtoucr(&code, units, count);
        if (used != -2) { // -2: the second unit is still to come
            buffer_append(out, encoded, (size_t)u8_uctomb(encoded, used > 0 ? code : 0, sizeof encoded));
            count = 0;
        }
    }
    explicit_bzero(units, sizeof units);
    explicit_bzero(encoded, sizeof encoded);
}

// Without a byte order mark, UTF-16 shows by the NULs of its first two letters.
static void decode(const struct buffer *raw, struct buffer *out) {
    const unsigned char *bytes = (const unsigned char *)buffer_cstr(raw);
    for (size_t high = 0; high < 2 && raw->length >= 2; high++) {
        size_t low = 1 - high;
        if ((bytes[high] == 0xfe && bytes[low] == 0xff) ||
            (raw->length >= 4 && !bytes[high] && bytes[low] && !bytes[2 + high] && bytes[2 + low])) {
            decode_utf16(bytes, raw->length, high, out);
            return;
        }
    }
    buffer_append(out, bytes, raw->length);
}

// Returns true if `one_line` is set and that line is complete.
static bool clean(const struct buffer *raw, bool one_line, struct buffer *out) {
    struct buffer text = {0};
    decode(raw, &text);
    bool complete = false;
    const char *line = buffer_cstr(&text), *end = line + text.length;
    while (line < end && !complete) {
        const char *stop = line;
        while (stop < end && *stop != '\n' && *stop != '\r') {
            stop++;
        }
        size_t length = (size_t)(stop - line);
        const char *trimmed = typed_trim(line, &length);
        buffer_append(out, trimmed, length);
        if (stop == end) {
            break;
        }
        complete = one_line && length > 0;
        if (!one_line) {
            buffer_char(out, '\n');
        }
        line = stop + 1 + (stop[0] == '\r' && stop[1] == '\n');
    }
    wipe(&text);
    return complete;
}

static const char *shown(const char *path) {
    bool plain = !strpbrk(path, "@=\n") && strncmp(path, "-----", 5) != 0;
    bool like_a_path = path[0] == '/' || (!strchr(path, ' ') && (strchr(path, '.') || strlen(path) < 24));
    return (plain && like_a_path) || access(path, F_OK) == 0 ? path : "(the value, which must be the path of a file)";
}

enum extent { FIRST_LINE, GIVEN_LINES, TRIMMED_LINES, UNTRIMMED_LINES };

[[nodiscard]] static bool read_text(const char *path, size_t most, enum extent extent, struct buffer *ret_text,
                                    struct error *ret_error) {
    bool one_line = extent == FIRST_LINE;
    size_t raw_most = 4 * most + 4096; // UTF-16 and blanks take more room than the result
    bool is_stdin = (one_line || extent == GIVEN_LINES) && strcmp(path, "-") == 0, complete = false;
    int fd = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC), failure = fd < 0 ? errno : 0;
    struct buffer raw = {0};
    char chunk[4096];
    while (fd >= 0 && !failure && !complete && raw.length <= raw_most) {
        ssize_t got = read(fd, chunk, sizeof chunk);
        if (got < 0) {
            failure = errno == EINTR ? 0 : errno;
            continue;
        }
        buffer_append(&raw, chunk, (size_t)got);
        if (extent == UNTRIMMED_LINES && got == 0) {
            decode(&raw, ret_text);
            complete = true;
        } else if (one_line || got == 0) {
            wipe(ret_text);
            complete = clean(&raw, one_line, ret_text) || got == 0;
        }
    }
    if (fd >= 0 && !is_stdin) {
        close(fd);
    }
    explicit_bzero(chunk, sizeof chunk);
    wipe(&raw);
    if (failure) {
        error_set(ret_error, ERROR_IO, "%s: %s", shown(path), strerror(failure));
    } else if (!complete || ret_text->length > most) {
        error_set(ret_error, ERROR_USAGE, "%s: more than %zu bytes%s", path, most,
                  one_line ? " in its first line" : "");
    } else if (strlen(buffer_cstr(ret_text)) < ret_text->length) {
        error_set(ret_error, ERROR_USAGE, "%s: not a text file (save a text as UTF-8, and a certificate or key as PEM)",
                  path);
    } else {
        return true;
    }
    wipe(ret_text);
    return false;
}

bool text_file_read(const char *path, size_t most, struct buffer *ret_text, struct error *ret_error) {
    return read_text(path, most, TRIMMED_LINES, ret_text, ret_error);
}

bool text_file_read_untrimmed(const char *path, size_t most, struct buffer *ret_text, struct error *ret_error) {
    return read_text(path, most, UNTRIMMED_LINES, ret_text, ret_error);
}

bool text_file_read_line(const char *path, size_t most, struct buffer *ret_line, struct error *ret_error) {
    return read_text(path, most, FIRST_LINE, ret_line, ret_error);
}

bool text_file_read_given(const char *path, size_t most, struct buffer *ret_text, struct error *ret_error) {
    bool is_typed = strcmp(path, "-") == 0 && isatty(STDIN_FILENO);
    return read_text(path, most, is_typed ? FIRST_LINE : GIVEN_LINES, ret_text, ret_error);
}
