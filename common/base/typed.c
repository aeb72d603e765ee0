#include "common/base/typed.h"
#include "common/base/memory.h"
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

static const char *const blanks[] = {" ", "\t", "\n", "\v", "\f", "\r", "\xc2\xa0", "\xe2\x80\x8b", "\xef\xbb\xbf"};

// The length of the blank at the start or at the end of the text, or 0.
static size_t blank_length(const char *text, size_t length, bool at_end) {
    for (size_t i = 0; i < sizeof blanks / sizeof *blanks; i++) {
        size_t size = strlen(blanks[i]);
        if (size <= length && memcmp(at_end ? text + length - size : text, blanks[i], size) == 0) {
            return size;
        }
    }
    return 0;
}

const char *typed_trim(const char *text, size_t *length) {
    for (size_t size; (size = blank_length(text, *length, false)) > 0; text += size) {
        *length -= size;
    }
    for (size_t size; (size = blank_length(text, *length, true)) > 0;) {
        *length -= size;
    }
    return text;
}

static char *copy_trimmed(const char *text, size_t length) {
    text = typed_trim(text, &length);
    return memcpy(memory_alloc(length + 1), text, length);
}

char *typed_copy(const char *text) {
    return copy_trimmed(text, strlen(text));
}

bool typed_has_blanks(const char *text) {
    size_t length = strlen(text);
    return blank_length(text, length, false) > 0 || blank_length(text, length, true) > 0;
}

bool typed_each(const char *list, bool (*each)(void *arg, const char *item), void *arg) {
    bool ok = true;
    while (ok && *list != '\0') {
        size_t length = strcspn(list, ",\r\n");
        char *item = copy_trimmed(list, length);
        ok = *item == '\0' || each(arg, item);
        explicit_bzero(item, strlen(item)); // it may be a key
        free(item);
        list += length + (list[length] != '\0');
    }
    return ok;
}

// ---- near names

static int smaller(int a, int b) {
    return a < b ? a : b;
}

static bool same_letter(char a, char b) {
    return tolower((unsigned char)a) == tolower((unsigned char)b);
}

// Optimal string alignment: a letter is added, left out or wrong, or two letters are swapped.
int typed_distance(const char *a, const char *b) {
    constexpr int MOST = 100;
    int rows = (int)strnlen(a, MOST + 1), columns = (int)strnlen(b, MOST + 1), cost[3][MOST + 1] = {{0}};
    if (rows > MOST || columns > MOST) {
        return 1000;
    }
    for (int i = 0; i <= rows; i++) {
        int *row = cost[i % 3];
        const int *last = cost[(i + 2) % 3], *before = cost[(i + 1) % 3];
        for (int k = 0; k <= columns; k++) {
            if (i == 0 || k == 0) {
                row[k] = i + k;
                continue;
            }
            row[k] = smaller(smaller(last[k], row[k - 1]) + 1, last[k - 1] + !same_letter(a[i - 1], b[k - 1]));
            if (i > 1 && k > 1 && same_letter(a[i - 1], b[k - 2]) && same_letter(a[i - 2], b[k - 1])) {
                row[k] = smaller(row[k], before[k - 2] + 1);
            }
        }
    }
    return cost[rows % 3][columns];
}

bool typed_is_near(const char *typed, const char *name) {
    return typed_distance(typed, name) <= (int)(strlen(name) + 1) / 3;
}

// ---- secrets in messages

bool typed_is_harmless(const char *value) {
    static const char *const signs[] = {"@",     "://",   "pass", "secret", "key",
                                        "token", "whsec", "whsk", "bearer", "basic "};
    for (size_t i = 0; i < sizeof signs / sizeof *signs; i++) {
        if (strcasestr(value, signs[i])) {
            return false;
        }
    }
    return strlen(value) <= 40;
}

// Returns the end of the asterisks, which never need more room than the secret did.
static char *hide(char *secret, size_t length) {
    size_t stars = length < 3 ? length : 3;
    memset(secret, '*', stars);
    memmove(secret + stars, secret + length, strlen(secret + length) + 1);
    return secret + stars;
}

// A password may hold an unescaped / or @, so it ends at the last @ of the word.
static void hide_url_passwords(char *message) {
    for (char *at = message; (at = strstr(at, "://"));) {
        at += 3;
        char *colon = at + strcspn(at, ":/ ");
        const char *end = *colon == ':' ? memrchr(colon, '@', strcspn(colon, " ")) : nullptr;
        // Our own messages show the form of a URL with the word itself.
        if (end && strncmp(colon, ":password@", 10) != 0) {
            at = hide(colon + 1, (size_t)(end - colon - 1));
        }
    }
}

void typed_hide_secrets(char *message) {
    static const char base64[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=";
    static const char *const prefixes[] = {"whsec_", "whsk_"};
    hide_url_passwords(message);
    for (char *at = message; (at = strcasestr(at, "password="));) {
        at += strlen("password=");
        at = *at == '\'' ? hide(at + 1, strcspn(at + 1, "'")) : hide(at, strcspn(at, " &"));
    }
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++) {
        for (char *at = message; (at = strstr(at, prefixes[i]));) {
            at += strlen(prefixes[i]);
            at = hide(at, strspn(at, base64));
        }
    }
}
