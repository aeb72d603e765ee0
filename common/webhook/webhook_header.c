#include "common/webhook/webhook_header.h"
#include <json-c/json.h>
#include <string.h>
#include <strings.h>

const char *const webhook_reserved_headers[] = {"accept-encoding",
                                                "connection",
                                                "content-encoding",
                                                "content-length",
                                                "content-type",
                                                "expect",
                                                "host",
                                                "keep-alive",
                                                "te",
                                                "trailer",
                                                "transfer-encoding",
                                                "upgrade",
                                                "x-hub-signature-256",
                                                nullptr};

static bool is_reserved(const char *name) {
    for (const char *const *reserved = webhook_reserved_headers; *reserved; reserved++) {
        if (strcasecmp(*reserved, name) == 0) {
            return true;
        }
    }
    return strncasecmp(name, "webhook-", 8) == 0 || strncasecmp(name, "proxy-", 6) == 0;
}

static bool is_token(const char *name) {
    static const char token[] =
        "!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"; // RFC 9110, 5.6.2
    return *name && strspn(name, token) == strlen(name);
}

static bool value_is_sendable(const char *value, size_t length) {
    for (size_t i = 0; i < length; i++) {
        unsigned char byte = (unsigned char)value[i];
        if ((byte < ' ' && byte != '\t') || byte >= 0x7f) {
            return false;
        }
    }
    return true;
}

bool webhook_header_check(const char *name, const char *value, size_t value_length, struct error *ret_error) {
    if (!is_token(name)) {
        return error_set(ret_error, ERROR_USAGE, "%.60s is not a header name", name);
    }
    if (is_reserved(name)) {
        return error_set(ret_error, ERROR_USAGE, "%.60s is reserved", name);
    }
    if (!value_is_sendable(value, value_length)) {
        return error_set(ret_error, ERROR_USAGE, "%.60s has a line break, control or non-ASCII character", name);
    }
    if (strlen(name) + value_length > WEBHOOK_HEADER_MAX_BYTES) {
        return error_set(ret_error, ERROR_USAGE, "%.60s is longer than %d bytes", name, WEBHOOK_HEADER_MAX_BYTES);
    }
    return true;
}

bool webhook_headers_check(json_object *headers, struct error *ret_error) {
    if (json_object_object_length(headers) > WEBHOOK_HEADERS_MAX) {
        return error_set(ret_error, ERROR_USAGE, "headers: at most %d", WEBHOOK_HEADERS_MAX);
    }
    json_object_object_foreach(headers, name, value) {
        if (!json_object_is_type(value, json_type_string)) {
            return error_set(ret_error, ERROR_USAGE, "headers: the value of %.60s must be a text", name);
        }
        size_t length = (size_t)json_object_get_string_len(value);
        if (!webhook_header_check(name, json_object_get_string(value), length, ret_error)) {
            return error_wrap(ret_error, "headers");
        }
    }
    return true;
}

bool webhook_header_check_own(const char *name, struct error *ret_error) {
    bool is_signing = strncasecmp(name, "webhook-", 8) == 0 || strcasecmp(name, "x-hub-signature-256") == 0;
    return (is_signing && is_token(name)) || webhook_header_check(name, "", 0, ret_error);
}
