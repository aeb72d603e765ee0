#include "portal/site.h"
#include "common/http/page_file.h"
#include "portal/files.h"
#include <string.h>

// An SVG can hold scripts, which would run if someone opened it by itself.
static const char logo_policy[] = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; sandbox";

// Something that is served from memory, without a token.
struct resource {
    const char *type; // NULL: there is no such resource
    const char *bytes;
    size_t length;
    const char *policy;
};

static bool is_probe(const char *path) {
    return strcmp(path, "/healthz") == 0 || strcmp(path, "/readyz") == 0;
}

static struct resource resource_find(const struct site *site, const char *path) {
    const struct brand *brand = &site->brand;
    const struct embedded_file *file = page_file_find(portal_files, portal_files_count, path);
    if (file) {
        return (struct resource){page_file_type(file), file->bytes, file->length, site->page_policy.bytes};
    }
    if (strcmp(path, "/brand.json") == 0) {
        return (struct resource){"application/json", brand->json.bytes, brand->json.length, nullptr};
    }
    if (strcmp(path, "/logo") == 0) {
        return (struct resource){brand->logo_type, brand->logo.bytes, brand->logo.length, logo_policy};
    }
    if (is_probe(path)) {
        return (struct resource){"text/plain; charset=utf-8", "ok\n", strlen("ok\n"), nullptr};
    }
    return (struct resource){0};
}

// Answers OPTIONS, a method that the path does not have, or an unknown path.
static void reply_with_methods(struct reply reply, bool is_resource) {
    struct buffer methods = {0};
    if (is_resource) {
        buffer_text(&methods, "GET, HEAD, ");
    }
    routes_append_methods(reply.path, &methods);
    if (methods.length == 0) {
        reply_problem(&reply, 404, nullptr);
        return;
    }
    buffer_text(&methods, "OPTIONS");
    reply.allow = methods.bytes;
    if (strcmp(reply.request->method, "OPTIONS") == 0) {
        reply_json(&reply, 204, nullptr);
    } else {
        reply_problem(&reply, 405, nullptr);
    }
    buffer_free(&methods);
}

// Returns what follows --base-path, or NULL for a path outside of it. The probes also answer at the top.
static const char *path_below(const char *base, const char *path) {
    if (!base || is_probe(path)) {
        return path;
    }
    size_t length = strlen(base);
    return strncmp(path, base, length) == 0 && (path[length] == '/' || path[length] == '\0') ? path + length : nullptr;
}

// The page's relative links need the slash. The location is relative too, because a proxy may have removed a prefix.
static void redirect_to_page(const char *base, const struct reply *reply) {
    struct buffer header = {0};
    const char *query = reply->request->query;
    buffer_format(&header, "Location: .%s/%s%s\r\n", strrchr(base, '/'), *query ? "?" : "", query);
    http_exchange_respond(reply->exchange, 308, nullptr, header.bytes, "", 0);
    buffer_free(&header);
}

void site_handle(void *arg, struct http_exchange *exchange, const struct http_request *request) {
    const struct site *site = arg;
    struct reply reply = {.exchange = exchange, .request = request, .origins = &site->config->origins};
    const char *base = site->config->base_path;
    reply.path = path_below(base, request->path);
    if (!reply.path) {
        reply_problem(&reply, 404, "There is nothing at this path.");
        return;
    }
    if (base && *reply.path == '\0') {
        redirect_to_page(base, &reply);
        return;
    }
    const struct route *route = routes_find(request->method, reply.path);
    if (route) {
        api_handle(site->api, route, &reply);
        return;
    }
    struct resource resource = resource_find(site, reply.path);
    if (!resource.type || (strcmp(request->method, "GET") != 0 && strcmp(request->method, "HEAD") != 0)) {
        reply_with_methods(reply, resource.type != nullptr);
    } else if (!site->ready && strcmp(reply.path, "/readyz") == 0) {
        reply_problem(&reply, 503, nullptr);
    } else {
        reply.policy = resource.policy;
        reply_send(&reply, 200, resource.type, resource.bytes, resource.length);
    }
}

bool site_init(struct site *site, const struct portal_config *config, struct error *ret_error) {
    *site = (struct site){.config = config};
    buffer_format(&site->page_policy,
                  "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; "
                  "base-uri 'none'; form-action 'none'; frame-ancestors%s",
                  config->origins.count == 0 ? " 'none'" : "");
    for (size_t i = 0; i < config->origins.count; i++) {
        buffer_format(&site->page_policy, " %s", config->origins.items[i]);
    }
    return brand_init(&site->brand, config, ret_error);
}

void site_close(struct site *site) {
    brand_close(&site->brand);
    buffer_free(&site->page_policy);
}
