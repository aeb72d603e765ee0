// The portal's routes and input on any request: what they pass on is text that PostgreSQL can take, and a query never
// replaces a parameter of the path.
#include "common/base/json_read.h"
#include "portal/input.h"
#include "tests/fuzz/fuzz.h"
#include <unistr.h>

static void check_input(const struct input *input, const struct route *route, const struct http_request *request) {
    struct json_document *parameters = json_read(input->parameters.bytes, strlen(input->parameters.bytes), nullptr);
    require(parameters && json_is(json_root(parameters), JSON_OBJECT));
    for (const struct json_value *member = json_root(parameters)->first; member; member = member->next) {
        require(member->kind == JSON_STRING);
    }
    const char *hole = strstr(route->pattern, "{endpoint}");
    if (hole && u8_check((const uint8_t *)request->path, strlen(request->path)) == nullptr) {
        const char *segment = request->path + (hole - route->pattern);
        const char *endpoint = json_member_text(json_root(parameters), "endpoint");
        require(strlen(endpoint) == strcspn(segment, "/") && strncmp(endpoint, segment, strlen(endpoint)) == 0);
    }
    json_free(parameters);
    require(!input->body || (strlen(input->body) == request->body_length &&
                             u8_check((const uint8_t *)input->body, request->body_length) == nullptr));
    require(!input->idempotency_key ||
            u8_check((const uint8_t *)input->idempotency_key, strlen(input->idempotency_key)) == nullptr);
}

static void check_request(const struct http_request *request) {
    const char *token = input_token(request);
    require(!token || (strlen(token) == 68 && !strchr(token, ' '))); // spaces separate the tokens of a lookup
    const struct route *route = routes_find(request->method, request->path);
    struct buffer methods = {0};
    routes_append_methods(request->path, &methods);
    require(!route == !strstr(buffer_cstr(&methods), request->method));
    buffer_free(&methods);
    struct input input = {0};
    struct error error;
    if (route && input_read(&input, route, request->path, request, &error)) {
        check_input(&input, route, request);
    }
    buffer_free(&input.parameters);
}

FUZZ_TARGET(portal) {
    struct http_parser *parser = http_parser_new();
    size_t consumed;
    int status;
    if (http_parser_feed(parser, (const char *)bytes, length, &consumed, &status) == HTTP_PARSE_DONE) {
        check_request(http_parser_request(parser));
    }
    http_parser_free(parser);
    return 0;
}
