#include "common/broker/broker_target.h"
#include "common/base/memory.h"
#include "common/base/text_file.h"
#include "common/http/http_target.h"
#include "common/net/authorities.h"
#include "common/rules/formats.h"
#include "common/secrets/hidden.h"
#include "common/webhook/webhook_header.h"
#include <assert.h>
#include <json-c/json.h>
#include <openssl/crypto.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

constexpr int AUTHORITIES_MOST_BYTES = 4 << 20;

static bool has_scheme(const char *text, const char *scheme) {
    return strncasecmp(text, scheme, strlen(scheme)) == 0 && strncmp(text + strlen(scheme), "://", 3) == 0;
}

// Returns what follows the scheme, or NULL.
static const char *read_scheme(const char *text, struct broker_url *url) {
    for (enum broker_kind kind = 0; kind < BROKER_COUNT; kind++) {
        url->tls = has_scheme(text, broker_table[kind].tls_scheme);
        if (url->tls || has_scheme(text, broker_table[kind].scheme)) {
            url->kind = kind;
            return strstr(text, "://") + 3;
        }
    }
    return nullptr;
}

static bool refuse_scheme(struct error *ret_error) {
    struct buffer schemes = {0};
    for (int i = 0; i < BROKER_COUNT; i++) {
        buffer_format(&schemes, "%s%s://", i == 0 ? "" : i + 1 < BROKER_COUNT ? ", " : " or ", broker_table[i].scheme);
    }
    error_set(ret_error, ERROR_USAGE, "the URL must begin with %s", schemes.bytes);
    buffer_free(&schemes);
    return false;
}

static bool matches(const char *text, const char *pattern) {
    regex_t compiled;
    int failure = regcomp(&compiled, pattern, REG_EXTENDED | REG_NOSUB);
    assert(failure == 0);
    bool found = regexec(&compiled, text, 0, nullptr, 0) == 0;
    regfree(&compiled);
    return found;
}

static bool path_is_allowed(const struct broker_url *url) {
    const char *pattern = broker_table[url->kind].path_pattern;
    return pattern ? matches(url->path, pattern) : *url->path == '\0';
}

// rowbell.broker_key_problem has the same pattern, and explains it.
static bool names_subject(const char *key) {
    return matches(key, "^[^{]*([{]scope[}][^{A-Za-z0-9_%-][^{]*)?[{]aggregate[}]/[{]key[}][^{]*$");
}

// A host is written as in the URL of a webhook.
[[nodiscard]] static bool read_host(const char *text, int length, struct broker_url *url, struct error *ret_error) {
    const struct broker_protocol *protocol = &broker_table[url->kind];
    char as_http[300];
    struct http_target http;
    snprintf(as_http, sizeof as_http, "https://%.*s", length, text);
    if (url->host_count == (protocol->several_hosts ? BROKER_HOSTS_MOST : 1)) {
        return error_set(ret_error, ERROR_USAGE, "the URL has too many hosts");
    }
    if (length > 280 || strpbrk(as_http, "?#") || !http_target_parse(as_http, false, &http, nullptr)) {
        return error_set(ret_error, ERROR_USAGE, "the URL must list hosts as host:port,host:port");
    }
    const char *colon = strrchr(as_http + strlen("https://"), ':');
    struct broker_host *host = &url->hosts[url->host_count++];
    snprintf(host->name, sizeof host->name, "%s", http.host);
    const char *usual_port = url->tls && protocol->tls_port ? protocol->tls_port : protocol->port;
    snprintf(host->port, sizeof host->port, "%s", colon && !strchr(colon, ']') ? http.port : usual_port);
    return true;
}

bool broker_url_parse(const char *text, struct broker_url *ret_url, struct error *ret_error) {
    *ret_url = (struct broker_url){.path = ""};
    const char *at = text ? read_scheme(text, ret_url) : nullptr;
    if (!at) {
        return refuse_scheme(ret_error);
    }
    do {
        int length = (int)strcspn(at, ",/");
        if (!read_host(at, length, ret_url, ret_error)) {
            return false;
        }
        at += length;
    } while (*at == ',' && at++);
    ret_url->path = at + (*at == '/');
    return path_is_allowed(ret_url) || error_set(ret_error, ERROR_USAGE, "the URL has a path");
}

[[nodiscard]] static bool append_file(struct buffer *text, const char *path, struct error *ret_error) {
    struct buffer content = {0};
    bool ok = text_file_read(path, AUTHORITIES_MOST_BYTES, &content, ret_error);
    buffer_format(text, "%s\n", buffer_cstr(&content));
    buffer_free(&content);
    return ok;
}

// The clients take one text, so the system's authorities are read here if they count besides the file's.
[[nodiscard]] static bool read_authorities(struct broker_target *target, const struct broker_rules *rules,
                                           struct error *ret_error) {
    if (target->values.ca) {
        buffer_text(&target->authorities, target->values.ca);
    } else if (target->url.tls && rules->ca_file && *rules->ca_file) {
        const char *const system_files[] = {authorities_file(), authorities_replaced_file()};
        for (size_t i = 0; i < 2 && !rules->ca_only; i++) {
            if (system_files[i]) {
                (void)append_file(&target->authorities, system_files[i], &(struct error){0}); // ca_file may be enough
            }
        }
        return append_file(&target->authorities, rules->ca_file, ret_error);
    }
    return true;
}

[[nodiscard]] static bool open_secret(const struct seal_keys *keys, struct seal_place place, const char *stored,
                                      struct buffer *ret_text, struct error *ret_error) {
    int64_t end_s; // only signing secrets expire
    return !stored || seal_open(keys, place, seal_split(stored, &end_s), ret_text, ret_error);
}

// SQL has checked them, but the schema's owner can store anything.
[[nodiscard]] static bool check_headers(const struct settings *values, struct error *ret_error) {
    return (!values->headers || webhook_headers_check(values->headers, ret_error)) &&
           (!values->id_header || webhook_header_check_own(values->id_header, ret_error)) &&
           (!values->type_header || webhook_header_check_own(values->type_header, ret_error));
}

bool broker_target_init(struct broker_target *target, const struct broker_stored *stored, const struct seal_keys *keys,
                        const struct broker_rules *rules, struct error *ret_error) {
    const char *seal_id = stored->seal_id, *secret = stored->secret;
    *target = (struct broker_target){
        .egress = rules->egress, .types = memory_copy_text(stored->types), .of_operator = stored->of_operator};
    const struct settings *values = &target->values;
    if (!settings_init(&target->values, stored->settings, ret_error) ||
        !hidden_open(&target->values, seal_id, keys, nullptr, ret_error) ||
        !broker_url_parse(values->url, &target->url, ret_error)) {
        return false;
    }
    target->counts_replicas = !json_object_object_get(values->json, "wait_replicas");
    target->shares_keys = values->key && !names_subject(values->key);
    target->topic = values->topic ? values->topic : format_find(values->format)->topic;
    const char *queue = broker_table[target->url.kind].has_queue_urls ? strchr(target->url.path, '/') : nullptr;
    target->topic = queue && queue[1] ? queue + 1 : target->topic;
    snprintf(target->seal_id, sizeof target->seal_id, "%s", seal_id);
    snprintf(target->source, sizeof target->source, "%s", stored->source);
    if (!open_secret(keys, (struct seal_place){seal_id, SEAL_AUTHORIZATION}, secret, &target->password, ret_error)) {
        return error_wrap(ret_error, "password");
    }
    if (!open_secret(keys, (struct seal_place){seal_id, SEAL_CLIENT_KEY}, values->client_key, &target->client_key,
                     ret_error)) {
        return error_wrap(ret_error, "client_key");
    }
    if (values->user && !secret) {
        return error_set(ret_error, ERROR_USAGE,
                         "it has a user and no password: give one with rowbell subscription set --password-file");
    }
    return check_headers(values, ret_error) && read_authorities(target, rules, ret_error);
}

const char *broker_target_tls_hint(const struct broker_target *target) {
    return target->authorities.bytes ? "" : authorities_hint();
}

static void wipe(struct buffer *secret) {
    if (secret->bytes) {
        OPENSSL_cleanse(secret->bytes, secret->length);
    }
    buffer_free(secret);
}

void broker_target_close(struct broker_target *target) {
    wipe(&target->password);
    wipe(&target->client_key);
    buffer_free(&target->authorities);
    free(target->types);
    target->types = nullptr;
    settings_close(&target->values);
}
