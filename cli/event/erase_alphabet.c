#include "cli/event/erase_alphabet.h"
#include "common/base/buffer.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <unicase.h>
#include <unictype.h>
#include <uninorm.h>
#include <unistr.h>
#include <uniwbrk.h>
#include <uniwidth.h>

constexpr int LAST_CHARACTER = 0x10ffff;
constexpr int SOFT_HYPHEN = 0xad;
constexpr int LETTER_APOSTROPHE = 0x2bc;
constexpr int TYPESET_APOSTROPHE = 0x2019;

// Returns the character that stands for all its cases and widths. The way through the capital joins the Turkish i's.
static ucs4_t folded(ucs4_t character) {
    ucs4_t parts[UC_DECOMPOSITION_MAX_LENGTH];
    int tag = 0;
    if (uc_decomposition(character, &tag, parts) == 1 && (tag == UC_DECOMP_WIDE || tag == UC_DECOMP_NARROW)) {
        character = parts[0];
    }
    if (uc_is_property_white_space(character)) {
        return ' ';
    }
    return character == TYPESET_APOSTROPHE || character == LETTER_APOSTROPHE ? '\'' : uc_tolower(uc_toupper(character));
}

// True for a letter or digit of a script that parts its words. Korean is wide, and joins its particles to a name.
static bool is_letter(ucs4_t character) {
    int kind = uc_wordbreak_property(character);
    return character == '_' || ((kind == WBP_ALETTER || kind == WBP_HL || kind == WBP_NUMERIC) &&
                                uc_is_general_category_withtable(character, UC_CATEGORY_MASK_L | UC_CATEGORY_MASK_Nd) &&
                                uc_width(folded(character), "UTF-8") < 2);
}

// True for a letter of the other scripts, such as Chinese or Thai.
static bool is_unspaced(ucs4_t character) {
    return uc_is_general_category(character, UC_CATEGORY_L) && !is_letter(character);
}

static bool is_mark(ucs4_t character) {
    return uc_is_general_category(character, UC_CATEGORY_M);
}

static void append(struct buffer *text, ucs4_t character) {
    uint8_t bytes[4];
    buffer_append(text, bytes, (size_t)u8_uctomb(bytes, character, sizeof bytes));
}

// Frees the text.
static void add(json_object *held, const char *name, struct buffer *text) {
    json_object_object_add(held, name, json_object_new_string(buffer_cstr(text)));
    buffer_free(text);
}

// Adds a class as the ranges of a regular expression.
static void add_class(json_object *held, const char *name, bool (*is_member)(ucs4_t)) {
    struct buffer ranges = {0};
    for (ucs4_t character = 1; character < LAST_CHARACTER; character++) {
        if (is_member(character)) {
            append(&ranges, character);
            append(&ranges, '-');
            while (is_member(character + 1)) {
                character++;
            }
            append(&ranges, character);
        }
    }
    add(held, name, &ranges);
}

// Adds only the characters that fold to one of the lines', because translate() takes time for each.
static void add_folding(json_object *held, const char *lines) {
    size_t length = 0;
    uint8_t *decomposed = u8_normalize(UNINORM_NFD, (const uint8_t *)lines, strlen(lines) + 1, nullptr, &length);
    assert(decomposed);
    struct buffer wanted = {0}, from = {0}, to = {0};
    buffer_append(&wanted, " '", 2); // these also decide where a text ends
    ucs4_t character = 0;
    for (const uint8_t *at = decomposed; (at = u8_next(&character, at));) {
        append(&wanted, folded(character));
    }
    for (character = 0x80; character <= LAST_CHARACTER; character++) {
        ucs4_t target = folded(character);
        if (target != character && u8_strchr((const uint8_t *)buffer_cstr(&wanted), target)) {
            append(&from, character);
            append(&to, target);
        }
    }
    // translate() drops those that have no target. They are not seen, and come along when a text is copied.
    for (character = 0x80; character <= LAST_CHARACTER; character++) {
        if (character == SOFT_HYPHEN || uc_is_property_bidi_control(character)) {
            append(&from, character);
        }
    }
    add(held, "fold_from", &from);
    add(held, "fold_to", &to);
    buffer_free(&wanted);
    free(decomposed);
}

json_object *erase_alphabet_for(const char *lines) {
    json_object *held = json_object_new_object();
    json_object_object_add(held, "lines", json_object_new_string(lines));
    add_class(held, "letters", is_letter);
    add_class(held, "unspaced", is_unspaced);
    add_class(held, "marks", is_mark);
    add_folding(held, lines);
    return held;
}
