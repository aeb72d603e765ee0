#include "common/daemon/process_settings.h"
#include "common/base/log.h"
#include "common/base/rotation.h"
#include "common/base/text_file.h"
#include "common/base/typed.h"
#include "common/base/variables.h"
#include "common/db/db_target.h"
#include "common/redis/redis_conn.h"
#include "common/webhook/pem.h"
#include <string.h>
#include <strings.h>
#include <unistd.h>

// A file with `urls` is used only if one of these flags has the scheme.
static const struct authorities {
    const char *flag, *scheme, *urls[2];
} authorities[] = {
    {"ca-file", nullptr, {nullptr}},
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
    static const char *const flags[] = {"jwt-secret", "jwt-second-secret"};
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
        const char **secret = config_text(program, config, flags[i]);
        if (secret && *secret && typed_has_blanks(*secret)) {
            log_warn("secret_has_blanks", LOG_TEXT("name", flags[i]),
                     LOG_TEXT("why", "a space, line end or byte order mark at its start or end is part of the secret"));
        }
    }
}

[[nodiscard]] static bool take_authorities(void *copy, const char *text, struct error *ret_error) {
    return pem_authorities_store(copy, text, ret_error);
}

bool process_settings_check(const struct config_program *program, void *config, struct error *ret_error) {
    static struct pem_authorities copies[sizeof authorities / sizeof *authorities];
    for (size_t i = 0; i < sizeof authorities / sizeof *authorities; i++) {
        const char **path = config_text(program, config, authorities[i].flag);
        if (!path || !*path || !**path) {
            continue;
        }
        if (rotation_follow_file(authorities[i].flag, *path, text_file_read, PEM_AUTHORITIES_MAX_BYTES,
                                 take_authorities, &copies[i], ret_error)) {
            *path = access(copies[i].path, R_OK) == 0 ? copies[i].path : *path; // a chroot may lack /proc
        } else if (is_used(&authorities[i], program, config)) {
            ret_error->code = ERROR_USAGE;
            return error_wrap(ret_error, "--%s", authorities[i].flag);
        } else {
            warn_ignored(authorities[i].flag, ret_error->text, true);
        }
    }
    return true;
}

[[nodiscard]] static bool take_redis_url(void *arg, const char *url, struct error *ret_error) {
    return redis_url_check(url, ret_error);
}

void process_settings_rotate(const struct config_program *program, void *config) {
    const struct config_common *common = config;
    const char **redis_url = config_text(program, config, "redis-url");
    db_target_allow_rotation(common->database_url);
    db_target_allow_rotation(common->direct_database_url);
    rotation_allow(redis_url ? *redis_url : nullptr, take_redis_url, nullptr);
}
