#include "common/secrets/hidden.h"
#include "common/base/typed.h"
#include <json-c/json.h>
#include <string.h>

// Returns what follows the host and port (a view).
static const char *resource_of(const char *url) {
    const char *slashes = strstr(url, "://");
    return slashes ? slashes + 3 + strcspn(slashes + 3, "/?#") : url;
}

// `header` is NULL for the URL itself. The origin is spelled as rowbell.url_origin spells it.
static struct buffer purpose_of(const char *url, const char *header) {
    struct buffer origin = {0}, purpose = {0};
    for (const char *at = url, *end = resource_of(url); at < end; at++) {
        buffer_char(&origin, (char)(*at >= 'A' && *at <= 'Z' ? *at - 'A' + 'a' : *at));
    }
    const char *text = buffer_cstr(&origin), *port = strrchr(text, ':');
    bool is_usual = port && ((strncmp(text, "https:", 6) == 0 && strcmp(port, ":443") == 0) ||
                             (strncmp(text, "http:", 5) == 0 && strcmp(port, ":80") == 0));
    buffer_format(&purpose, "%s%s %.*s", header ? "header " : "url", header ? header : "",
                  is_usual ? (int)(port - text) : (int)origin.length, text);
    buffer_free(&origin);
    return purpose;
}

static const char *text_at(json_object *object, const char *key) {
    return json_object_get_string(json_object_object_get(object, key));
}

static void set_text(json_object *object, const char *key, const char *text) {
    json_object_object_add(object, key, json_object_new_string(text));
}

// ---- opening

[[nodiscard]] static bool open_value(const struct seal_keys *keys, struct hidden_place place, const char *header,
                                     const char *form, struct buffer *ret_text, struct error *ret_error) {
    struct buffer purpose = purpose_of(place.url, header);
    bool ok = seal_open(keys, (struct seal_place){place.seal_id, purpose.bytes}, form, ret_text, ret_error);
    buffer_free(&purpose);
    return ok;
}

[[nodiscard]] static bool open_headers(const struct seal_keys *keys, struct hidden_place place, json_object *headers,
                                       struct buffer *ret_words, struct error *ret_error) {
    json_object_object_foreach(headers, name, value) {
        const char *form = text_at(value, "sealed");
        if (!form) {
            continue;
        }
        struct buffer text = {0};
        if (!open_value(keys, place, name, form, &text, ret_error)) {
            return error_wrap(ret_error, "header %.60s", name);
        }
        set_text(headers, name, buffer_cstr(&text)); // replacing a value keeps the iteration valid
        if (ret_words) {
            const char *space = strrchr(buffer_cstr(&text), ' ');
            buffer_format(ret_words, "%s ", space ? space + 1 : buffer_cstr(&text));
        }
        seal_wipe(&text);
    }
    return true;
}

[[nodiscard]] static bool open_url(const struct seal_keys *keys, struct hidden_place place, struct settings *settings,
                                   struct error *ret_error) {
    const char *resource = resource_of(place.url), *colon = strstr(resource, ":sealed:");
    if (strncmp(resource, "/#", 2) != 0 || !colon) {
        return true;
    }
    struct buffer url = {0};
    buffer_append(&url, place.url, (size_t)(resource - place.url));
    bool ok = open_value(keys, place, nullptr, colon + 1, &url, ret_error);
    if (ok) {
        set_text(settings->json, "url", buffer_cstr(&url));
        settings->url = text_at(settings->json, "url");
    }
    seal_wipe(&url);
    return ok || error_wrap(ret_error, "url");
}

bool hidden_open(struct settings *settings, const char *seal_id, const struct seal_keys *keys, struct buffer *ret_words,
                 struct error *ret_error) {
    struct hidden_place place = {.seal_id = seal_id, .url = settings->url ? settings->url : ""};
    return (!settings->headers || open_headers(keys, place, settings->headers, ret_words, ret_error)) &&
           (!settings->secret_url || open_url(keys, place, settings, ret_error));
}

// ---- comparing

enum match { MATCH_UNKNOWN, MATCH_SAME, MATCH_DIFFERENT };

static enum match compare_header(const struct seal_keys *keys, struct hidden_place place, const char *header,
                                 const char *text) {
    const char *form = text_at(place.headers, header);
    struct buffer stored = {0};
    enum match match = MATCH_UNKNOWN;
    if (form && text && open_value(keys, place, header, form, &stored, &(struct error){0})) {
        match = strcmp(buffer_cstr(&stored), text) == 0 ? MATCH_SAME : MATCH_DIFFERENT;
    }
    seal_wipe(&stored);
    return match;
}

bool hidden_headers_differ(const struct seal_keys *keys, struct hidden_place place, json_object *headers) {
    json_object_object_foreach(headers, name, value) {
        if (compare_header(keys, place, name, json_object_get_string(value)) == MATCH_DIFFERENT) {
            return true;
        }
    }
    return false;
}

// ---- sealing

static void add_twin(const struct seal_keys *keys, struct hidden_place place, const char *header, const char *text,
                     json_object *twins) {
    if (!text || strlen(text) > SEAL_TEXT_MAX_BYTES) { // the database refuses one that is too long
        return;
    }
    struct buffer purpose = purpose_of(place.url, header), plain = {0}, sealed = {0};
    if (header && compare_header(keys, place, header, text) == MATCH_SAME) {
        buffer_text(&sealed, text_at(place.headers, header));
    } else {
        seal_text(keys, (struct seal_place){place.seal_id, purpose.bytes}, text, &sealed);
    }
    buffer_format(&plain, "plain:%s", text);
    json_object *twin = json_object_new_object();
    set_text(twin, "plain", plain.bytes);
    set_text(twin, "sealed", sealed.bytes);
    json_object_object_add(twins, purpose.bytes, twin);
    buffer_free(&purpose);
    buffer_free(&sealed);
    seal_wipe(&plain);
}

static void add_header_twins(const struct seal_keys *keys, struct hidden_place place, json_object *headers,
                             json_object *twins) {
    if (json_object_is_type(headers, json_type_object)) {
        json_object_object_foreach(headers, name, value) {
            add_twin(keys, place, name, json_object_get_string(value), twins);
        }
    }
}

void hidden_add_twins(const struct seal_keys *keys, struct hidden_place place, json_object *options) {
    json_object_object_del(options, "sealed_twins"); // those of another subscription or database
    const char *given = text_at(options, "url"), *untrimmed = given ? given : place.url;
    if (!untrimmed) {
        return;
    }
    bool may_be_secret = text_at(options, "secret_url") || (given && place.url);
    size_t length = strlen(untrimmed);
    const char *trimmed = typed_trim(untrimmed, &length);
    struct buffer url = {0};
    buffer_append(&url, trimmed, length);
    place.url = buffer_cstr(&url);

    json_object *twins = json_object_new_object();
    if (may_be_secret) {
        add_twin(keys, place, nullptr, resource_of(place.url), twins);
    }
    add_header_twins(keys, place, json_object_object_get(options, "headers"), twins);
    add_header_twins(keys, place, json_object_object_get(options, "add_headers"), twins);
    if (json_object_object_length(twins) > 0) {
        json_object_object_add(options, "sealed_twins", json_object_get(twins));
    }
    json_object_put(twins);
    seal_wipe(&url);
}
