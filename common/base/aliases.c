#include "common/base/aliases.h"
#include <stdio.h>
#include <string.h>

enum alias_kind { ALIAS_RENAMED, ALIAS_FIXED, ALIAS_ABBREVIATED };

static const struct alias {
    enum alias_kind kind;
    const char *program, *old, *meaning;
} aliases[] = {
#define RENAMED(program, old, flag) {ALIAS_RENAMED, program, old, flag},
#define FIXED(program, old, value) {ALIAS_FIXED, program, old, value},
#define ABBREVIATED(program, flags) {ALIAS_ABBREVIATED, program, flags, ""},
#include "common/base/aliases.def"
};

// A NULL for `program`, `old` or `meaning` matches every row.
static const struct alias *find(enum alias_kind kind, const char *program, const char *old, const char *meaning) {
    for (size_t i = 0; i < sizeof aliases / sizeof aliases[0]; i++) {
        const struct alias *alias = &aliases[i];
        if (alias->kind == kind && (!program || strcmp(alias->program, program) == 0) &&
            (!old || strcmp(alias->old, old) == 0) && (!meaning || strcmp(alias->meaning, meaning) == 0)) {
            return alias;
        }
    }
    return NULL;
}

// Counts the words that start with `prefix`. *ret_word is the last of them, and ends at a space.
static int count_completions(const char *words, const char *prefix, const char **ret_word) {
    int count = 0;
    for (const char *word = words; *word != '\0'; word += strcspn(word, " "), word += *word == ' ') {
        if (strncmp(word, prefix, strlen(prefix)) == 0) {
            *ret_word = word;
            count++;
        }
    }
    return count;
}

// Returns the one flag that `prefix` abbreviates, or NULL. The name ends at a space.
static const char *complete(const char *program, const char *prefix) {
    const struct alias *own = find(ALIAS_ABBREVIATED, program, NULL, NULL);
    const struct alias *global = find(ALIAS_ABBREVIATED, "rowbell", NULL, NULL);
    if (!own || !global) {
        return NULL;
    }
    const char *word = NULL;
    int count = count_completions(own->old, prefix, &word);
    if (own != global) {
        count += count_completions(global->old, prefix, &word);
    }
    return count == 1 ? word : NULL;
}

bool aliases_resolve(struct flags *flags) {
    const struct alias *renamed = find(ALIAS_RENAMED, flags->program, flags->name, NULL);
    const char *name = renamed ? renamed->meaning : complete(flags->program, flags->name);
    if (name) {
        snprintf(flags->name, sizeof flags->name, "%.*s", (int)strcspn(name, " "), name);
    }
    return name != NULL;
}

const char *aliases_old_name(const char *program, const char *flag) {
    const struct alias *alias = find(ALIAS_RENAMED, program, NULL, flag);
    return alias ? alias->old : NULL;
}

const char *aliases_fixed_value(const char *program, const char *flag) {
    const struct alias *alias = find(ALIAS_FIXED, program, flag, NULL);
    return alias ? alias->meaning : NULL;
}
