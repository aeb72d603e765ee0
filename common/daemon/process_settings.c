#include "common/daemon/process_settings.h"
#include "common/base/log.h"
#include "common/base/typed.h"
#include "common/base/variables.h"
#include "common/webhook/pem.h"
#include <string.h>
#include <strings.h>

// A file with `urls` is used only if one of these flags has the scheme.
static const struct authorities {
    const char *flag, *scheme, *urls[2];
} authorities[] = {
    {"ca-file", NULL, {NULL}},
    {"redis-ca", "rediss:", {"redis-url"}},
    {"auth-ca", "https:", {"callout-url", "jwt-jwks"}},
};

static bool is_used(const struct authorities *file, const struct config_program *program, void *config) {
    for (size_t i = 0; i < 2 && file->urls[i]; i++) {
        const char **url = config_text(program, config, file->urls[i]);
        if (url && *url && strncasecmp(*url, file->scheme, strlen(file->scheme)) == 0) {
            return true;
        }
    }
    return !file->scheme;
}

static void warn_ignored(const char *name, const char *problem, bool likely) {
    log_warn("setting_ignored", LOG_TEXT("name", name), LOG_TEXT("why", problem));
}

void process_settings_warn(const struct config_program *program, void *config) {
    variables_check(warn_ignored);
    const char **secret = config_text(program, config, "jwt-secret");
    if (secret && *secret && typed_has_blanks(*secret)) {
        log_warn("secret_has_blanks", LOG_TEXT("name", "jwt-secret"),
                 LOG_TEXT("why", "a space, line end or byte order mark at its start or end is part of the secret"));
    }
}

bool process_settings_check(const struct config_program *program, void *config, struct error *ret_error) {
    for (size_t i = 0; i < sizeof authorities / sizeof *authorities; i++) {
        const char **path = config_text(program, config, authorities[i].flag);
        char *usable = NULL;
        if (!path || !*path || !**path) {
            continue;
        }
        if (pem_authorities_open(*path, &usable, ret_error)) {
            *path = config_keep(config, usable);
        } else if (is_used(&authorities[i], program, config)) {
            return error_wrap(ret_error, "--%s", authorities[i].flag);
        } else {
            warn_ignored(authorities[i].flag, ret_error->text, true);
        }
    }
    return true;
}
