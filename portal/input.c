#include "portal/input.h"
#include "common/base/json_read.h"
#include <string.h>
#include <strings.h>
#include <unistr.h>

constexpr int TOKEN_DIGITS = 64;

const char *input_token(const struct http_request *request) {
    static const char scheme[] = "Bearer ", of_link[] = "rbp_", of_key[] = "rbk_";
    const char *token = http_request_header(request, "authorization");
    if (!token || strncasecmp(token, scheme, strlen(scheme)) != 0) {
        return nullptr;
    }
    token += strlen(scheme);
    token += strspn(token, " ");
    if (strncmp(token, of_link, strlen(of_link)) != 0 && strncmp(token, of_key, strlen(of_key)) != 0) {
        return nullptr;
    }
    const char *digits = token + strlen(of_link);
    return strspn(digits, "0123456789abcdef") == TOKEN_DIGITS && digits[TOKEN_DIGITS] == '\0' ? token : nullptr;
}

[[nodiscard]] static bool is_json(const char *text, size_t length, struct error *ret_error) {
    struct json_document *document = json_read(text, length, ret_error);
    bool valid = document != nullptr;
    json_free(document);
    return valid;
}

[[nodiscard]] static bool append_pair(void *arg, const char *name, const char *value) {
    struct buffer *members = arg;
    buffer_json_string(members, name, strlen(name));
    buffer_char(members, ':');
    buffer_json_string(members, value, strlen(value));
    buffer_char(members, ',');
    return u8_check((const uint8_t *)name, strlen(name)) == nullptr &&
           u8_check((const uint8_t *)value, strlen(value)) == nullptr;
}

[[nodiscard]] static bool read_parameters(struct buffer *object, const struct route *route, const char *path,
                                          const struct http_request *request, struct error *ret_error) {
    buffer_char(object, '{');
    routes_append_parameters(route, path, object);
    if (!http_query_each(request->query, append_pair, object)) {
        return error_set(ret_error, ERROR_PROTOCOL, "The query must be a short list of percent-encoded UTF-8 texts.");
    }
    if (object->length > 1) {
        object->length--; // the last comma
    }
    buffer_char(object, '}');
    // json_read refuses a repeated member, so a query cannot replace a parameter of the path.
    return is_json(object->bytes, object->length, ret_error) ||
           error_set(ret_error, ERROR_PROTOCOL, "A parameter is given twice.");
}

bool input_read(struct input *input, const struct route *route, const char *path, const struct http_request *request,
                struct error *ret_error) {
    const char *key = strcmp(route->method, "POST") == 0 ? http_request_header(request, "idempotency-key") : nullptr;
    *input = (struct input){.body = request->body_length > 0 ? request->body : nullptr, .idempotency_key = key};
    if (key && u8_check((const uint8_t *)key, strlen(key)) != nullptr) {
        return error_set(ret_error, ERROR_PROTOCOL, "The Idempotency-Key must be UTF-8 text, such as a UUID.");
    }
    if (input->body && !is_json(request->body, request->body_length, ret_error)) {
        return error_wrap(ret_error, "The body cannot be read");
    }
    return read_parameters(&input->parameters, route, path, request, ret_error);
}
