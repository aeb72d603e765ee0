#include "gateway/auth/grant.h"
#include "common/base/buffer.h"
#include "common/base/memory.h"
#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

const char *const grant_rule_names[] = {
    [RULE_SCOPE_PREFIX] = "scope_prefix", [RULE_SUBJECT] = "subject", [RULE_SUBJECT_PREFIX] = "subject_prefix"};

// ---- scopes ----

static const char digest_prefix[] = "sha256:";

static bool looks_like_digest(const char *part) {
    size_t length = strlen(digest_prefix);
    return strncmp(part, digest_prefix, length) == 0 && strlen(part + length) == (size_t)2 * SHA256_DIGEST_LENGTH;
}

// Appends the stored form of one column's value, as rowbell.scope_of does.
static void append_part(struct buffer *scope, const char *part) {
    if (strlen(part) <= SCOPE_BYTES_MAX && !strchr(part, SCOPE_SEPARATOR) && !looks_like_digest(part)) {
        buffer_text(scope, part);
        return;
    }
    unsigned char digest[SHA256_DIGEST_LENGTH];
    SHA256((const unsigned char *)part, strlen(part), digest);
    buffer_text(scope, digest_prefix);
    buffer_hex(scope, digest, sizeof digest);
}

bool grant_has_scope(const struct grant *grant, const char *scope) {
    for (size_t at = 0; at < grant->scopes_size; at += strlen(grant->scopes + at) + 1) {
        if (strcmp(grant->scopes + at, scope) == 0) {
            return true;
        }
    }
    return false;
}

static void add_stored_scope(struct grant *grant, const char *scope) {
    size_t length = strlen(scope);
    if (length == 0 || grant_has_scope(grant, scope)) {
        return;
    }
    if (grant->count == GRANT_SCOPES_MAX) {
        grant->overflow = true;
        return;
    }
    grant->scopes = memory_resize(grant->scopes, 1, grant->scopes_size + length + 1);
    memcpy(grant->scopes + grant->scopes_size, scope, length + 1);
    grant->scopes_size += length + 1;
    grant->count++;
}

void grant_add_scope(struct grant *grant, const char *scope, bool allow_every) {
    if (strcmp(scope, "*") == 0) {
        grant->every_scope |= allow_every;
        return;
    }
    struct buffer stored = {0};
    append_part(&stored, scope);
    add_stored_scope(grant, buffer_cstr(&stored));
    buffer_free(&stored);
}

// ---- entries in JSON ----

static bool is_column_value(const struct json_value *value) {
    int64_t number;
    return json_is(value, JSON_STRING) || json_integer(value, &number);
}

[[nodiscard]] static bool read_part(const struct json_value *part, struct buffer *scope) {
    if (!is_column_value(part) || part->text[0] == '\0' || strcmp(part->text, "*") == 0) {
        return false;
    }
    if (scope->length > 0) {
        buffer_char(scope, SCOPE_SEPARATOR);
    }
    append_part(scope, part->text);
    return true;
}

// Reads one part or a list of parts into an empty buffer.
[[nodiscard]] static bool read_scope(const struct json_value *value, struct buffer *scope) {
    if (!json_is(value, JSON_ARRAY)) {
        return read_part(value, scope);
    }
    bool valid = value->count > 0 && value->count <= SCOPE_PARTS_MAX;
    for (const struct json_value *part = value->first; valid && part; part = part->next) {
        valid = read_part(part, scope);
    }
    return valid;
}

// Each kind has exactly its members. So a member that an issuer misspells or omits cannot widen the rule.
[[nodiscard]] static bool read_rule(const struct json_value *entry, struct grant_rule *rule, struct buffer *scope) {
    if (entry->count == 1) {
        rule->kind = RULE_SCOPE_PREFIX;
        return read_scope(json_member(entry, grant_rule_names[RULE_SCOPE_PREFIX]), scope);
    }
    rule->kind = json_member(entry, grant_rule_names[RULE_SUBJECT]) ? RULE_SUBJECT : RULE_SUBJECT_PREFIX;
    const char *subject = json_member_text(entry, grant_rule_names[rule->kind]);
    const struct json_value *within = json_member(entry, "scope");
    return entry->count == 2 && subject && (json_is(within, JSON_NULL) || read_scope(within, scope)) &&
           subject_parse(subject, rule->kind == RULE_SUBJECT_PREFIX, &rule->subject);
}

[[nodiscard]] static bool add_json_scope(struct grant *grant, const struct json_value *value, bool allow_every) {
    if (!is_column_value(value)) {
        return false;
    }
    grant_add_scope(grant, value->text, allow_every);
    return true;
}

[[nodiscard]] static bool add_entry(struct grant *grant, const struct json_value *entry, bool allow_every) {
    struct buffer scope = {0};
    struct grant_rule rule = {0};
    bool valid = true;
    if (json_is(entry, JSON_ARRAY) && entry->count > 1 && read_scope(entry, &scope)) {
        add_stored_scope(grant, buffer_cstr(&scope));
    } else if (json_is(entry, JSON_OBJECT) && read_rule(entry, &rule, &scope)) {
        rule.scope = memory_copy_text(buffer_cstr(&scope));
        grant->rules = memory_resize(grant->rules, grant->rule_count + 1, sizeof rule);
        grant->rules[grant->rule_count++] = rule;
        grant->overflow |= grant->rule_count > GRANT_RULES_MAX;
    } else {
        valid = add_json_scope(grant, entry, allow_every);
    }
    buffer_free(&scope);
    return valid;
}

bool grant_add_scopes(struct grant *grant, const struct json_value *value, bool allow_every) {
    if (!value || json_is(value, JSON_NULL)) {
        return true;
    }
    if (!json_is(value, JSON_ARRAY)) {
        return add_json_scope(grant, value, allow_every);
    }
    for (const struct json_value *item = value->first; item && !grant->overflow; item = item->next) {
        if (!add_entry(grant, item, allow_every)) {
            return false;
        }
    }
    return true;
}

// ---- the whole grant ----

void grant_narrow_filter(const struct grant *grant, struct event_filter **filter) {
    bool implies_filter = !*filter && !grant->every_scope && grant->count == 0;
    for (size_t i = 0; i < grant->rule_count; i++) {
        implies_filter &= grant->rules[i].kind == RULE_SUBJECT;
    }
    for (size_t i = 0; implies_filter && i < grant->rule_count; i++) {
        event_filter_add(filter, &grant->rules[i].subject);
    }
    event_filter_narrow(filter, grant->tables);
}

static uint64_t entry_digest(const char *kind, const char *scope, const struct subject *subject) {
    const char *parts[] = {kind, scope, subject ? subject->table : nullptr, subject ? subject->key : nullptr};
    unsigned char digest[SHA256_DIGEST_LENGTH];
    struct buffer text = {0};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0] && parts[i]; i++) {
        buffer_append(&text, parts[i], strlen(parts[i]) + 1);
    }
    SHA256((const unsigned char *)text.bytes, text.length, digest);
    buffer_free(&text);
    uint64_t number = 0;
    for (size_t i = 0; i < sizeof number; i++) {
        number = number << 8 | digest[i];
    }
    return number;
}

uint64_t grant_rule_digest(const struct grant_rule *rule) {
    return entry_digest(grant_rule_names[rule->kind], rule->scope, &rule->subject);
}

static uint64_t scopes_digest(const struct grant *grant) {
    if (grant->every_scope) {
        return entry_digest("every scope", nullptr, nullptr);
    }
    uint64_t sum = 0;
    for (size_t at = 0; at < grant->scopes_size; at += strlen(grant->scopes + at) + 1) {
        sum += entry_digest("scope", grant->scopes + at, nullptr);
    }
    return sum;
}

static uint64_t tables_digest(const struct event_filter *tables) {
    uint64_t sum = tables ? entry_digest("some tables", nullptr, nullptr) : 0;
    for (size_t i = 0; tables && i < tables->count; i++) {
        sum += entry_digest("table", "", &tables->entries[i]);
    }
    return sum;
}

uint64_t grant_access_digest(const struct grant *grant) {
    uint64_t sum = scopes_digest(grant) + tables_digest(grant->tables);
    for (size_t i = 0; i < grant->rule_count; i++) {
        sum += grant->rules[i].kind == RULE_SUBJECT ? 0 : grant_rule_digest(&grant->rules[i]);
    }
    return sum;
}

uint64_t grant_filtered_digest(const struct grant *grant, const struct event_filter *filter) {
    uint64_t sum = scopes_digest(grant) + tables_digest(grant->tables ? filter : nullptr);
    for (size_t i = 0; i < grant->rule_count; i++) {
        const struct grant_rule *rule = &grant->rules[i];
        struct event_address rows = {.table = rule->subject.table,
                                     .key = rule->kind == RULE_SUBJECT ? rule->subject.key : nullptr};
        sum += event_filter_holds(filter, &rows) ? grant_rule_digest(rule) : 0;
    }
    return sum;
}

void grant_set_subject(struct grant *grant, const char *kind, const char *text) {
    unsigned char digest[SHA256_DIGEST_LENGTH];
    struct buffer named = {0};
    buffer_append(&named, kind, strlen(kind) + 1);
    buffer_text(&named, text);
    SHA256((const unsigned char *)named.bytes, named.length, digest);
    OPENSSL_cleanse(named.bytes, named.length);
    buffer_free(&named);
    memcpy(grant->subject, digest, sizeof grant->subject);
    grant->has_subject = true;
}

void grant_rules_free(struct grant_rule *rules, size_t count) {
    for (size_t i = 0; i < count; i++) {
        free(rules[i].scope);
        subject_free(&rules[i].subject);
    }
    free(rules);
}

void grant_free(struct grant *grant) {
    grant_rules_free(grant->rules, grant->rule_count);
    free(grant->scopes);
    event_filter_free(grant->tables);
    *grant = (struct grant){0};
}
