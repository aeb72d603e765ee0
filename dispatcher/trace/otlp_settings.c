// The variables are those of OpenTelemetry's specification: configuration/sdk-environment-variables.md, and
// protocol/exporter.md.
#include "dispatcher/trace/otlp_settings.h"
#include "common/base/config_parse.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/percent.h"
#include "common/base/text_file.h"
#include "common/http/http_target.h"
#include "common/webhook/pem.h"
#include <json-c/json.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <unistd.h>

constexpr int NUMBER_MOST = 1'000'000;

struct variable {
    char name[64];
    const char *value; // NULL if it is unset or empty
};

[[gnu::format(printf, 1, 2)]]
static struct variable variable_of(const char *format, ...) {
    struct variable variable = {};
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(variable.name, sizeof variable.name, format, arguments);
    va_end(arguments);
    const char *value = getenv(variable.name);
    variable.value = value && *value ? value : nullptr;
    return variable;
}

// The variable for traces replaces the one for all signals.
static struct variable exporter_variable(const char *option) {
    struct variable own = variable_of("OTEL_EXPORTER_OTLP_TRACES_%s", option);
    return own.value ? own : variable_of("OTEL_EXPORTER_OTLP_%s", option);
}

// Cuts the text in place.
static char *trimmed(char *text) {
    text += strspn(text, " \t");
    size_t length = strlen(text);
    while (length > 0 && strchr(" \t\r\n", text[length - 1])) {
        text[--length] = '\0';
    }
    return text;
}

// True if the value is a list with commas that has this word, in any case.
static bool lists(struct variable variable, const char *word) {
    char *copy = memory_copy_text(variable.value), *rest = copy;
    bool found = false;
    while (rest && !found) {
        found = strcasecmp(trimmed(strsep(&rest, ",")), word) == 0;
    }
    free(copy);
    return found;
}

static void ignore(struct variable variable, const char *why) {
    log_warn("setting_ignored", LOG_TEXT("name", variable.name), LOG_TEXT("why", why));
}

static long number_of(struct variable variable, long least, long usual) {
    int64_t number = usual;
    struct error error;
    if (variable.value && (!config_parse_whole(variable.value, NUMBER_MOST, &number, &error) || number < least)) {
        ignore(variable,
               least ? "it must be a whole number from 1 to 1000000" : "it must be a whole number up to 1000000");
        return usual;
    }
    return (long)number;
}

// Adds the pairs of a list such as a=1,b=x%20y to an object.
[[nodiscard]] static bool read_pairs(struct variable variable, struct json_object *pairs, struct error *ret_error) {
    char *copy = memory_copy_text(variable.value), *rest = copy;
    bool ok = true;
    while (rest && ok) {
        char *value = trimmed(strsep(&rest, ","));
        if (!*value) {
            continue;
        }
        const char *name = trimmed(strsep(&value, "="));
        value = value ? trimmed(value) : nullptr;
        size_t length = value ? strlen(value) : 0;
        ok = *name && value && percent_decode(value, &length) && strlen(value) == length;
        if (ok) {
            json_object_object_add(pairs, name, json_object_new_string(value));
        }
    }
    free(copy);
    return ok || error_set(ret_error, ERROR_USAGE,
                           "%s: write name=value,name=value, with %%2C for a comma and %%25 for %%", variable.name);
}

[[nodiscard]] static bool read_url(struct buffer *url, struct error *ret_error) {
    struct variable endpoint = exporter_variable("ENDPOINT"), protocol = exporter_variable("PROTOCOL");
    if (protocol.value && !lists(protocol, "http/json") && !lists(protocol, "http/protobuf")) {
        return error_set(
            ret_error, ERROR_USAGE,
            "%s: spans go only over HTTP. Set it to http/json, and give the collector's HTTP port, usually 4318",
            protocol.name);
    }
    buffer_text(url, endpoint.value ? endpoint.value : "http://localhost:4318");
    if (!strstr(endpoint.name, "_TRACES_")) {
        buffer_text(url, url->bytes[url->length - 1] == '/' ? "v1/traces" : "/v1/traces");
    }
    return http_url_check(url->bytes, true, ret_error) || error_wrap(ret_error, "%s", endpoint.name);
}

[[nodiscard]] static bool read_headers(char **headers, struct error *ret_error) {
    struct variable variable = exporter_variable("HEADERS");
    struct json_object *pairs = json_object_new_object();
    bool ok = read_pairs(variable, pairs, ret_error) &&
              (webhook_headers_check(pairs, ret_error) || error_wrap(ret_error, "%s", variable.name));
    if (ok) {
        *headers++ = memory_copy_text("content-type: application/json");
        json_object_object_foreach(pairs, name, value) {
            struct buffer line = {};
            buffer_format(&line, "%s: %s", name, json_object_get_string(value));
            *headers++ = line.bytes;
        }
    }
    json_object_put(pairs);
    return ok;
}

[[nodiscard]] static bool read_pem(const char *option, struct buffer *ret_text, struct error *ret_error) {
    struct variable path = exporter_variable(option);
    return !path.value || text_file_read(path.value, PEM_AUTHORITIES_MAX_BYTES, ret_text, ret_error) ||
           error_wrap(ret_error, "%s", path.name);
}

[[nodiscard]] static bool read_certificates(struct otlp_settings *settings, struct error *ret_error) {
    if (!read_pem("CERTIFICATE", &settings->authorities, ret_error) ||
        !read_pem("CLIENT_CERTIFICATE", &settings->certificate, ret_error) ||
        !read_pem("CLIENT_KEY", &settings->key, ret_error)) {
        return false;
    }
    if (settings->authorities.bytes &&
        !pem_certificates_check(settings->authorities.bytes, exporter_variable("CERTIFICATE").name, ret_error)) {
        return false;
    }
    return (!settings->certificate.bytes && !settings->key.bytes) ||
           pem_pair_check(buffer_cstr(&settings->certificate), buffer_cstr(&settings->key), ret_error) ||
           error_wrap(ret_error, "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and _KEY");
}

[[nodiscard]] static bool read_resource(struct json_object *resource, struct error *ret_error) {
    char host[256] = "";
    json_object_object_add(resource, "service.name", json_object_new_string("rowbell-dispatcher"));
    json_object_object_add(resource, "service.version", json_object_new_string(ROWBELL_VERSION));
    if (gethostname(host, sizeof host - 1) == 0) {
        json_object_object_add(resource, "host.name", json_object_new_string(host));
    }
    if (!read_pairs(variable_of("OTEL_RESOURCE_ATTRIBUTES"), resource, ret_error)) {
        return false;
    }
    const char *service = variable_of("OTEL_SERVICE_NAME").value;
    if (service) {
        json_object_object_add(resource, "service.name", json_object_new_string(service));
    }
    return true;
}

static bool is_wanted(void) {
    struct variable exporters = variable_of("OTEL_TRACES_EXPORTER");
    if (lists(variable_of("OTEL_SDK_DISABLED"), "true") || lists(variable_of("OTEL_TRACES_SAMPLER"), "always_off")) {
        return false;
    }
    return exporters.value ? lists(exporters, "otlp") : exporter_variable("ENDPOINT").value != nullptr;
}

bool otlp_settings_init(struct otlp_settings *settings, struct error *ret_error) {
    *settings = (struct otlp_settings){};
    if (!is_wanted()) {
        return true;
    }
    struct variable compression = exporter_variable("COMPRESSION"), sampler = variable_of("OTEL_TRACES_SAMPLER"),
                    propagators = variable_of("OTEL_PROPAGATORS");
    if (compression.value && !lists(compression, "none")) {
        ignore(compression, "spans are sent without compression");
    }
    if (sampler.value && strncasecmp(sampler.value, "parentbased_", strlen("parentbased_")) != 0) {
        ignore(sampler, "an event has spans if its writer's trace is sampled");
    }
    settings->propagates = !propagators.value || lists(propagators, "tracecontext");
    settings->timeout_ms = number_of(exporter_variable("TIMEOUT"), 0, 10'000);
    settings->timeout_ms = settings->timeout_ms ? settings->timeout_ms : NUMBER_MOST; // 0 asks for no limit
    settings->delay_ms = number_of(variable_of("OTEL_BSP_SCHEDULE_DELAY"), 0, 5000);
    settings->queue_spans = number_of(variable_of("OTEL_BSP_MAX_QUEUE_SIZE"), 1, 2048);
    long batch_spans = number_of(variable_of("OTEL_BSP_MAX_EXPORT_BATCH_SIZE"), 1, 512);
    settings->batch_spans = MIN(batch_spans, settings->queue_spans);
    settings->resource = json_object_new_object();
    return read_url(&settings->url, ret_error) && read_headers(settings->headers, ret_error) &&
           read_certificates(settings, ret_error) && read_resource(settings->resource, ret_error);
}

void otlp_settings_close(struct otlp_settings *settings) {
    for (char **header = settings->headers; *header; header++) {
        free(*header);
    }
    buffer_free(&settings->url);
    buffer_free(&settings->authorities);
    buffer_free(&settings->certificate);
    buffer_free(&settings->key);
    json_object_put(settings->resource);
}
