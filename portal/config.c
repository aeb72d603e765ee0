#include "portal/config.h"
#include "common/base/memory.h"
#include "common/http/cors.h"
#include "common/http/http_target.h"
#include <stdlib.h>
#include <string.h>

static const struct config_option options[] = {
#define OPTION(kind, field, flag, fallback, argument, help)                                                            \
    {CONFIG_##kind, offsetof(struct portal_config, field), flag, fallback, argument, help},
#include "portal/config.def"
#undef OPTION
};

const struct config_program portal_program = {
    .name = "rowbell-portal",
    .summary = "Serves the page and the API with which customers manage their webhooks.",
    .options = options,
    .option_count = sizeof options / sizeof options[0],
};

static bool is_colour(const char *text) {
    return text[0] == '#' && strspn(text + 1, "0123456789abcdefABCDEF") == 6 && text[7] == '\0';
}

static bool is_base_path(const char *text) {
    size_t length = strspn(text, "/-_0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ");
    return text[0] == '/' && text[length] == '\0' && text[length - 1] != '/';
}

// A browser opens this URL, so it may have a fragment.
[[nodiscard]] static bool return_url_check(const char *url, struct error *ret_error) {
    char *address = memory_copy_text(url);
    address[strcspn(address, "#")] = '\0';
    bool valid = http_url_check(address, true, ret_error) || error_wrap(ret_error, "--return-url %s", url);
    free(address);
    return valid;
}

bool portal_config_check(const struct portal_config *config, struct error *ret_error) {
    char host[64];
    int port;
    if (!config_parse_address(config->listen, host, sizeof host, &port, ret_error)) {
        return error_wrap(ret_error, "--listen");
    }
    if (config->allow_privileged_login && !config_is_loopback(host)) {
        return error_set(ret_error, ERROR_USAGE,
                         "--allow-privileged-login is for development, and --listen %s is not a loopback address: "
                         "listen on 127.0.0.1, or give the portal a login without rights",
                         config->listen);
    }
    if (config->base_path && !is_base_path(config->base_path)) {
        return error_set(
            ret_error, ERROR_USAGE,
            "--base-path takes a path of letters, digits, - and _ without a slash at its end, such as /portal");
    }
    if (config->colour && !is_colour(config->colour)) {
        return error_set(ret_error, ERROR_USAGE, "--colour takes # and six hex digits, such as '#1f6feb'");
    }
    return (!config->return_url || return_url_check(config->return_url, ret_error)) &&
           config_check_range("database-connections", config->database_connections, 2, 64, ret_error) &&
           cors_check_origins("allow-origin", &config->origins, ret_error);
}
