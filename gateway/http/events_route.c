#include "gateway/http/events_route.h"
#include "common/base/log.h"
#include "gateway/http/parameter_name.h"
#include "gateway/metrics.h"
#include <stdlib.h>
#include <string.h>
#include <strings.h>

// Limits on requests that wait for auth. Each holds its parser, up to 35 KiB.
constexpr int IN_AUTH_MOST = 2048;
constexpr int IN_AUTH_PER_ADDRESS_MOST = 256;

static const char outage[] = "database"; // an obstacle

struct events_request {
    struct route_request route;
    struct subscriber_request stream; // owns its filter until the stream opens
};

bool accept_allows_stream(const char *accept) {
    static const char *const ranges[] = {"text/event-stream", "text/*", "*/*"}; // the most specific one decides
    if (!accept || accept[strspn(accept, " \t")] == '\0') {
        return true;
    }
    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
        size_t length = strlen(ranges[i]);
        for (const char *at = accept; at; at = strchr(at, ',')) {
            at += strspn(at, ", \t");
            if (strcspn(at, " \t;,") != length || strncasecmp(at, ranges[i], length) != 0) {
                continue;
            }
            for (at += strcspn(at, ";,"); *at == ';'; at += strcspn(at, ";,")) {
                at += strspn(at, "; \t");
                if (strncasecmp(at, "q=", 2) == 0) {
                    return strspn(at + 2, "0.") == 0 || strtod(at + 2, nullptr) > 0;
                }
            }
            return true;
        }
    }
    return false;
}

[[nodiscard]] static bool take_filter(struct event_filter **filter, bool is_row, const char *value,
                                      struct error *ret_error) {
    struct subject row;
    if (!is_row && value[0] == '\0') {
        return error_set(ret_error, ERROR_USAGE, "query parameter table is empty");
    }
    if (!is_row) {
        event_filter_add_table(filter, value);
    } else if (subject_parse(value, false, &row)) {
        event_filter_add(filter, &row);
        subject_free(&row);
    } else {
        return error_set(
            ret_error, ERROR_USAGE,
            "query parameter subject takes TABLE/KEY, with the key as events have it; in a URL, write its %% as %%25");
    }
    return (*filter)->count <= EVENT_FILTER_REQUEST_MAX ||
           error_set(ret_error, ERROR_USAGE, "a stream takes at most %d tables and subjects", EVENT_FILTER_REQUEST_MAX);
}

// Parameters of other tools are ignored. A misspelled filter is refused, because ignoring it would widen the stream.
[[nodiscard]] static bool may_ignore(const char *name, struct error *ret_error) {
    static const struct {
        const char *name, *advice;
    } filters[] = {
        {"table", "the filter is table=NAME"},
        {"subject", "the filter is subject=TABLE/KEY"},
        {"scope", "scopes are what the credential grants, not a parameter"},
    };
    for (size_t i = 0; i < sizeof filters / sizeof filters[0]; i++) {
        if (parameter_name_near(name, filters[i].name)) {
            struct buffer quoted = {0};
            buffer_json_string(&quoted, name, strnlen(name, 100));
            error_set(ret_error, ERROR_USAGE, "query parameter %.200s is unknown: %s", quoted.bytes, filters[i].advice);
            buffer_free(&quoted);
            return false;
        }
    }
    return true;
}

[[nodiscard]] static bool take_parameter(struct route_request *route, const char *name, const char *value,
                                         struct error *ret_error) {
    struct subscriber_request *stream = &((struct events_request *)route)->stream;
    bool is_row = strcmp(name, "subject") == 0;
    if (is_row || strcmp(name, "table") == 0) {
        return take_filter(&stream->filter, is_row, value, ret_error);
    }
    bool *flag = strcmp(name, "ping") == 0 ? &stream->ping : strcmp(name, "control") == 0 ? &stream->control : nullptr;
    if (flag) {
        *flag = strcmp(value, "1") == 0;
        return *flag || strcmp(value, "0") == 0 ||
               error_set(ret_error, ERROR_USAGE, "query parameter %s takes 0 or 1", name);
    }
    // Polyfills spell this name in many ways. They add it to a URL that may already have an older position.
    if (parameter_name_same(name, "last_event_id") || parameter_name_same(name, "evs_last_event_id")) {
        stream->ask = resume_ask_newer(stream->ask, resume_ask_parse(value));
        return true;
    }
    return may_ignore(name, ret_error);
}

// Returns a buffer that is reused by the next call. The body has no length and no chunks: it ends with the connection.
static struct buffer *stream_head(const struct route_request *route) {
    static struct buffer head;
    buffer_clear(&head);
    buffer_text(&head, "HTTP/1.1 200 OK\r\nDate: ");
    buffer_text(&head, http_date_now());
    // no-transform: a proxy that compresses would also buffer. X-Accel-Buffering: nginx passes each event on at once.
    buffer_text(&head, "\r\nContent-Type: text/event-stream; charset=utf-8\r\n"
                       "Cache-Control: no-store, no-transform\r\nX-Accel-Buffering: no\r\n");
    const char *origin = http_request_header(route->auth.http, "origin");
    cors_append_headers(&route->routes->config->cors_origins, &route_cors, origin, false, &head);
    buffer_text(&head, "Connection: close\r\n\r\n");
    return &head;
}

static bool is_head(const struct route_request *route) {
    return strcmp(route->auth.http->method, "HEAD") == 0;
}

static void on_closed(uv_handle_t *tcp) {
    free(tcp);
}

// During an outage, a new client is given a position, so that it misses nothing until it reaches a gateway that works.
// Only such a client is authorized meanwhile, because a position tells when the last change was made.
static bool needs_position(const struct route_request *route, const char *obstacle) {
    return obstacle == outage && ((const struct events_request *)route)->stream.ask.kind == RESUME_ASK_FRESH;
}

// Answers with a stream that ends at once. obstacle: why it cannot stay open; NULL for a successful HEAD.
static void respond_and_close(const struct route_request *route, const char *obstacle) {
    struct buffer *text = stream_head(route);
    if (obstacle) {
        metric_add(METRIC_STREAM_OPENED, "refused", nullptr, 1);
        metric_add(METRIC_STREAM_REFUSED, obstacle, nullptr, 1);
    }
    if (!is_head(route)) {
        subscribers_append_refusal(route->routes->sockets.subscribers, text,
                                   &((const struct events_request *)route)->stream, needs_position(route, obstacle));
    }
    uv_tcp_t *tcp = http_exchange_take(route->auth.exchange);
    // A new connection's send buffer is empty. If the write still fails, the client reconnects.
    uv_try_write((uv_stream_t *)tcp, &(uv_buf_t){.base = text->bytes, .len = text->length}, 1);
    uv_close((uv_handle_t *)tcp, on_closed);
}

// Returns why no stream can be opened now, or NULL.
static const char *find_obstacle(const struct routes *routes) {
    if (!routes->open) {
        return "not_ready";
    }
    if (subscribers_have_outage(routes->sockets.subscribers)) {
        return outage;
    }
    return subscribers_count(routes->sockets.subscribers) < (size_t)routes->config->max_connections ? nullptr : "full";
}

static void request_free(struct events_request *request) {
    event_filter_free(request->stream.filter);
    route_request_free(&request->route);
}

static void on_auth(struct auth_request *auth, const struct auth_answer *answer) {
    struct events_request *request = (struct events_request *)auth;
    struct routes *routes = request->route.routes;
    struct client_address client = route_client(&request->route);
    struct admission_ticket ticket;
    const char *obstacle = answer->verdict == AUTH_ADMITTED ? find_obstacle(routes) : "auth";
    routes->streams_in_auth--;
    admission_give_back(routes->admission, &request->route.place);
    if (answer->verdict == AUTH_ADMITTED) {
        request->stream.grant = answer->grant;
        grant_narrow_filter(answer->grant, &request->stream.filter);
    }
    if (answer->verdict == AUTH_REFUSED) {
        log_debug("stream_refused", LOG_INT("status", answer->status), LOG_TEXT("problem", answer->problem));
        route_fail(&request->route, answer->status, answer->problem);
    } else if (obstacle || is_head(&request->route) ||
               !admission_take(routes->admission, answer->grant, &client, &ticket, &obstacle)) {
        respond_and_close(&request->route, obstacle);
    } else {
        request->stream.head = stream_head(&request->route);
        stream_socket_open(&routes->sockets, http_exchange_take(auth->exchange), &request->stream, ticket);
        request->stream.filter = nullptr;
    }
    request_free(request);
}

// Returns false after it has answered. These checks come before auth, so that our overload costs the application
// nothing.
static bool may_ask_auth(struct route_request *route) {
    if (!accept_allows_stream(http_request_header(route->auth.http, "accept"))) {
        route_fail(route, 406, "this is a stream of text/event-stream");
        return false;
    }
    struct client_address client = route_client(route);
    const char *obstacle = find_obstacle(route->routes);
    if (needs_position(route, obstacle)) {
        obstacle = nullptr; // until it is authorized
    }
    if (obstacle || route->routes->streams_in_auth == IN_AUTH_MOST ||
        !admission_ask(route->routes->admission, &client, IN_AUTH_PER_ADDRESS_MOST, &route->place)) {
        respond_and_close(route, obstacle ? obstacle : "asking");
        return false;
    }
    return true;
}

[[nodiscard]] static bool read_request(struct events_request *request) {
    if (!route_read_query(&request->route, take_parameter)) {
        return false;
    }
    // A browser's first connection can only use the parameter. When it reconnects, the header is newer.
    const char *header = http_request_header(request->route.auth.http, "last-event-id");
    if (header && header[0] != '\0') {
        request->stream.ask = resume_ask_parse(header);
    }
    return true;
}

void events_route_get(const struct route_request *incoming) {
    struct events_request *request = route_request_keep(incoming, sizeof *request);
    if (read_request(request) && may_ask_auth(&request->route)) {
        incoming->routes->streams_in_auth++;
        request->route.auth.done = on_auth;
        auth_check(incoming->routes->auth, &request->route.auth);
    } else {
        request_free(request);
    }
}
