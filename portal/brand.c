#include "portal/brand.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>

constexpr int LOGO_MOST_KIB = 256;

// The content decides, not the name: a wrong path must not publish some other file.
static const char *image_type(const struct buffer *image) {
    static const struct {
        size_t offset;
        const char *signature, *type;
    } formats[] = {{0, "\x89PNG", "image/png"}, {0, "\xff\xd8\xff", "image/jpeg"}, {8, "WEBP", "image/webp"}};
    for (size_t i = 0; i < sizeof formats / sizeof *formats; i++) {
        if (image->length > formats[i].offset &&
            strncmp(image->bytes + formats[i].offset, formats[i].signature, strlen(formats[i].signature)) == 0) {
            return formats[i].type;
        }
    }
    return strstr(buffer_cstr(image), "<svg") ? "image/svg+xml" : nullptr;
}

[[nodiscard]] static bool logo_read(struct brand *brand, const char *path, struct error *ret_error) {
    static char bytes[LOGO_MOST_KIB * 1024 + 1];
    FILE *file = fopen(path, "rbe");
    if (!file) {
        return error_set(ret_error, ERROR_IO, "%s", strerror(errno));
    }
    size_t length = fread(bytes, 1, sizeof bytes, file);
    int failure = ferror(file) ? errno : 0;
    fclose(file);
    if (failure != 0) {
        return error_set(ret_error, ERROR_IO, "%s", strerror(failure));
    }
    if (length == sizeof bytes) {
        return error_set(ret_error, ERROR_USAGE, "the file is larger than %d KiB", LOGO_MOST_KIB);
    }
    buffer_append(&brand->logo, bytes, length);
    brand->logo_type = image_type(&brand->logo);
    return brand->logo_type || error_set(ret_error, ERROR_USAGE, "the file is not a PNG, JPEG, WebP or SVG image");
}

bool brand_init(struct brand *brand, const struct portal_config *config, struct error *ret_error) {
    if (config->logo && !logo_read(brand, config->logo, ret_error)) {
        return error_wrap(ret_error, "--logo %s", config->logo);
    }
    struct buffer *json = &brand->json;
    buffer_text(json, "{\"name\":");
    buffer_json_string(json, config->name, strlen(config->name));
    buffer_text(json, ",\"colour\":");
    if (config->colour) {
        buffer_json_string(json, config->colour, strlen(config->colour));
    } else {
        buffer_text(json, "null");
    }
    if (config->return_url) {
        buffer_text(json, ",\"return_url\":");
        buffer_json_string(json, config->return_url, strlen(config->return_url));
    }
    buffer_format(json, ",\"logo\":%s,\"origins\":[", config->logo ? "true" : "false");
    for (size_t i = 0; i < config->origins.count; i++) {
        buffer_text(json, i > 0 ? "," : "");
        buffer_json_string(json, config->origins.items[i], strlen(config->origins.items[i]));
    }
    buffer_text(json, "]}");
    return true;
}

void brand_close(struct brand *brand) {
    buffer_free(&brand->json);
    buffer_free(&brand->logo);
}
