#include "common/http/http_quote.h"
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

// For each character of a secret, on average: the few longer names stand between plain letters.
constexpr int ESCAPE_MOST_BYTES = sizeof "&#x002B;" - 1;

// Each is a character and its escape: the plus of a form, and all names that HTML has for ASCII.
// clang-format off
static const char *const named_escapes[] = {
    " +", "\t&Tab;", "!&excl;", "\"&quot;", "#&num;", "$&dollar;", "%&percnt;", "&&amp;", "'&apos;", "(&lpar;",
    ")&rpar;", "*&ast;", "*&midast;", "+&plus;", ",&comma;", ".&period;", "/&sol;", ":&colon;", ";&semi;", "<&lt;",
    "=&equals;", ">&gt;", "?&quest;", "@&commat;", "[&lbrack;", "[&lsqb;", "\\&bsol;", "]&rbrack;", "]&rsqb;", "^&Hat;",
    "_&lowbar;", "_&UnderBar;", "`&grave;", "`&DiacriticalGrave;", "{&lbrace;", "{&lcub;", "|&vert;", "|&verbar;",
    "|&VerticalLine;", "}&rbrace;", "}&rcub;",
};
// clang-format on

// Returns the length of an escape of this character at the start of the text, or 0. A backslash is already skipped.
static size_t escape_length(const char *text, char character) {
    for (size_t i = 0; i < sizeof named_escapes / sizeof *named_escapes; i++) {
        const char *escape = named_escapes[i] + 1;
        if (named_escapes[i][0] == character && strncasecmp(text, escape, strlen(escape)) == 0) {
            return strlen(escape);
        }
    }
    unsigned code = 0;
    int length = 0;
    if (*text == '%' || *text == 'u') {
        sscanf(text, *text == '%' ? "%%%2x%n" : "u00%2x%n", &code, &length);
    } else if (text[0] == '&' && text[1] == '#') {
        sscanf(text, tolower((unsigned char)text[2]) == 'x' ? "&#%*c%8x;%n" : "&#%8u;%n", &code, &length);
    }
    return code == (unsigned char)character ? (size_t)length : 0;
}

// Returns the length of the quotation at the start of the text, or 0. Backslashes do not count on either side.
static size_t quotation_length(const char *secret, const char *text) {
    if (strncmp(text, secret, strlen(secret)) == 0) {
        return strlen(secret);
    }
    const char *at = text;
    for (; *secret; secret++) {
        at += strspn(at, "\\");
        size_t escaped = escape_length(at, *secret);
        if (escaped > 0 || tolower((unsigned char)*at) == tolower((unsigned char)*secret)) {
            at += escaped > 0 ? escaped : 1;
        } else if (*secret != '\\') {
            return 0;
        }
    }
    return (size_t)(at - text);
}

void http_quote_hide(const char *secret, char *text, bool is_cut) {
    size_t length = strlen(text), unsure = is_cut ? ESCAPE_MOST_BYTES * strlen(secret) : 0;
    for (char *at = text; *at; at++) {
        memset(at, '*', quotation_length(secret, at));
    }
    size_t kept = length > unsure ? length - unsure : 0;
    while (kept > 0 && (text[kept] & 0xc0) == 0x80) { // within a character of UTF-8
        kept--;
    }
    text[kept] = '\0';
}
