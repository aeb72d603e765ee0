#include "common/base/variables.h"
#include "common/base/aliases.h"
#include "common/base/flags.h"
#include "common/base/memory.h"
#include "common/base/text_file.h"
#include "common/base/typed.h"
#include <assert.h>
#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

constexpr int FILE_VARIABLE_SIZE = VARIABLE_SIZE + 8;

static const char ours[] = "ROWBELL_";

void variables_name(const char *flag, const char *prefix, char ret_name[VARIABLE_SIZE]) {
    int length = snprintf(ret_name, VARIABLE_SIZE, "%s%s", prefix, flag);
    assert(length > 0 && length < VARIABLE_SIZE);
    for (char *c = ret_name; *c != '\0'; c++) {
        *c = *c == '-' ? '_' : (char)toupper((unsigned char)*c);
    }
}

bool variables_has_plain(const char *flag) {
    return strcmp(flag, "database-url") == 0 || strcmp(flag, "direct-database-url") == 0 ||
           strcmp(flag, "redis-url") == 0;
}

// ---- reading

// `docker run --env-file` leaves the quotes that a shell would remove.
static char *unquoted_copy(const char *value) {
    char *copy = typed_copy(value);
    size_t length = strlen(copy);
    if (length >= 2 && strchr("\"'", copy[0]) && strchr(copy + 1, copy[0]) == copy + length - 1) {
        memmove(copy, copy + 1, length - 2);
        copy[length - 2] = '\0';
    }
    return copy;
}

// An empty variable counts as unset: compose files pass `${REDIS_URL:-}` on.
char *variables_get(const char *name, unsigned traits) {
    const char *value = getenv(name);
    char *bare = unquoted_copy(value ? value : "");
    char *clean = !value || !*bare ? nullptr : flags_clean(traits & FLAG_VERBATIM ? value : bare, traits);
    free(bare);
    return clean;
}

// Returns why the text of a file is not a value, or NULL.
[[nodiscard]] static const char *file_problem(const char *value, unsigned traits) {
    const char *line_end = strchr(value, '\n');
    if (!line_end) {
        return *value ? nullptr : "is empty";
    }
    if (!(traits & FLAG_TWO_LINES)) {
        return "has several lines: it must hold only the value";
    }
    return strchr(line_end + strspn(line_end, "\n"), '\n') ? "has more than two lines: give one value on each"
                                                           : nullptr;
}

bool variables_read_file(const char *path, unsigned traits, char **ret_value, struct error *ret_error) {
    struct buffer text = {0};
    if (!text_file_read(path, VARIABLE_FILE_MOST_BYTES, &text, ret_error)) {
        return false;
    }
    char *value = flags_clean(buffer_cstr(&text), traits & ~(unsigned)FLAG_VERBATIM);
    if (text.bytes) {
        explicit_bzero(text.bytes, text.length);
    }
    buffer_free(&text);
    const char *problem = file_problem(value, traits);
    if (problem) {
        free(value);
        return error_set(ret_error, ERROR_USAGE, "%s: %s", path, problem);
    }
    *ret_value = value;
    return true;
}

// Returns the text (owned) of the first variable that is set, or NULL.
static char *find(const char *flag, unsigned traits, char ret_name[VARIABLE_SIZE], bool *ret_is_path) {
    const char *const prefixes[] = {ours, variables_has_plain(flag) ? "" : nullptr, nullptr};
    char *text = nullptr;
    for (const char *const *prefix = prefixes; *prefix && !text; prefix++) {
        variables_name(flag, *prefix, ret_name);
        text = variables_get(ret_name, traits);
        *ret_is_path = !text && (traits & FLAG_SECRET);
        if (*ret_is_path) {
            size_t length = strlen(ret_name);
            snprintf(ret_name + length, VARIABLE_SIZE - length, "_FILE");
            text = variables_get(ret_name, 0);
        }
    }
    return text;
}

bool variables_has(const char *flag, unsigned traits) {
    char name[VARIABLE_SIZE];
    bool is_path;
    char *text = find(flag, traits, name, &is_path);
    bool found = text != nullptr;
    free(text);
    return found;
}

char *variables_file(const char *flag, unsigned traits, char ret_name[VARIABLE_SIZE]) {
    bool is_path = false;
    char *text = find(flag, traits, ret_name, &is_path);
    if (is_path) {
        return text;
    }
    free(text);
    return nullptr;
}

bool variables_read(const char *flag, unsigned traits, char **ret_value, char ret_name[VARIABLE_SIZE],
                    struct error *ret_error) {
    bool is_path = false;
    char *text = find(flag, traits, ret_name, &is_path);
    *ret_value = is_path ? nullptr : text;
    if (!is_path || !text) {
        return true;
    }
    bool ok = variables_read_file(text, traits, ret_value, ret_error);
    free(text);
    if (!ok) {
        ret_error->code = ERROR_USAGE;
    }
    return ok || error_wrap(ret_error, "%s", ret_name);
}

// ---- who reads a name

static const struct {
    const char *flag, *argument;
    const char *reader; // the folder of the program; "base": all of them
} known[] = {
#include "flag_names.h"
    {"allow-core-dumps", nullptr, "base"},         {"target-database-url", "URL", "cli"},  // of `rowbell tenant move`
    {"target-secret-key", nullptr, "cli"},         {"gateway-database-url", "URL", "cli"}, // of `rowbell serve`
    {"gateway-direct-database-url", "URL", "cli"}, {"portal-database-url", "URL", "cli"},
};

static bool is_name_of(const char *name, const char *flag, const char *prefix) {
    char variable[VARIABLE_SIZE];
    variables_name(flag, prefix, variable);
    size_t length = strlen(variable);
    return strncmp(name, variable, length) == 0 && (name[length] == '\0' || strcmp(name + length, "_FILE") == 0);
}

bool variables_is_read_by(const char *process, const char *name) {
    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        const char *flag = known[i].flag, *old = aliases_old_name(nullptr, flag);
        if ((strcmp(known[i].reader, process) == 0 || strcmp(known[i].reader, "base") == 0) &&
            (is_name_of(name, flag, ours) || (old && is_name_of(name, old, ours)) ||
             (variables_has_plain(flag) && is_name_of(name, flag, "")))) {
            return true;
        }
    }
    return false;
}

static const char *const foreign[] = {
    // Kubernetes sets these for each Service whose name starts with rowbell.
    "*_PORT", "*_PORT_[0-9]*", "*_SERVICE_HOST", "*_SERVICE_PORT_*",
    // `rowbell worker` sets these for its command, which may run one of our programs.
    "ROWBELL_ATTEMPT", "ROWBELL_LAST_ATTEMPT", "ROWBELL_EVENT_*",
    // common/daemon/supervisor.h
    "ROWBELL_SUPERVISOR",
    // Those of docker-compose.yml, of the image and of the scripts in dev/.
    "ROWBELL_RELAYS", "ROWBELL_DISPATCHERS", "ROWBELL_GATEWAYS", "ROWBELL_PORTALS", "ROWBELL_BIND",
    "ROWBELL_COMPOSE_PROJECT", "ROWBELL_FRONT_NET", "ROWBELL_VERSION", "ROWBELL_TEST_*", "ROWBELL_PG_BIN",
    "ROWBELL_OWN_MOUNTS", "ROWBELL_POSTGRES_IMAGE"};

static bool is_foreign(const char *name) {
    for (size_t i = 0; i < sizeof foreign / sizeof *foreign; i++) {
        if (fnmatch(foreign[i], name, 0) == 0) {
            return true;
        }
    }
    return false;
}

struct nearest {
    const char *wanted;
    char name[FILE_VARIABLE_SIZE];
    int distance;
};

// Returns true if the candidate is the wanted name.
static bool consider(struct nearest *nearest, const char *candidate) {
    int distance = typed_distance(nearest->wanted, candidate);
    if (distance < nearest->distance) {
        nearest->distance = distance;
        snprintf(nearest->name, sizeof nearest->name, "%s", candidate);
    }
    return strcmp(nearest->wanted, candidate) == 0;
}

// Returns false if the variable is read. Else *ret_problem says why not.
static bool is_ignored(const char *name, struct buffer *ret_problem, bool *ret_likely) {
    struct nearest nearest = {.wanted = name, .distance = 1001};
    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        char variable[VARIABLE_SIZE], file[FILE_VARIABLE_SIZE];
        const char *old = aliases_old_name(nullptr, known[i].flag);
        variables_name(old ? old : known[i].flag, ours, variable);
        if (strcmp(name, variable) == 0) {
            return false;
        }
        variables_name(known[i].flag, ours, variable);
        snprintf(file, sizeof file, "%s_FILE", variable);
        if (consider(&nearest, variable)) {
            return false;
        }
        if ((flags_traits(known[i].flag, known[i].argument) & FLAG_SECRET) && consider(&nearest, file)) {
            char *value = variables_get(variable, 0);
            *ret_likely = value != nullptr;
            free(value);
            buffer_format(ret_problem, "%s is set too, and wins", variable);
            return *ret_likely;
        }
    }
    *ret_likely = typed_is_near(name + strlen(ours), nearest.name + strlen(ours));
    buffer_format(ret_problem,
                  *ret_likely ? "no program reads it: did you mean %s?" : "no program reads it: the nearest name is %s",
                  nearest.name);
    return true;
}

void variables_check(void (*warn)(const char *name, const char *problem, bool likely)) {
    for (char **entry = environ; *entry; entry++) {
        char given[VARIABLE_SIZE];
        snprintf(given, sizeof given, "%.*s", (int)strcspn(*entry, "="), *entry);
        char *name = typed_copy(given), *value = variables_get(given, 0);
        struct buffer problem = {0};
        bool likely = false, is_ours = strncasecmp(name, ours, strlen(ours)) == 0;
        if (value && strcmp(name, given) != 0 &&
            (is_ours || strstr(name, "DATABASE_URL") || strstr(name, "REDIS_URL"))) {
            warn(name, "its name has a byte order mark or a space: correct the file that sets it", true);
        } else if (value && is_ours && !is_foreign(name) && is_ignored(name, &problem, &likely)) {
            warn(name, problem.bytes, likely);
        }
        buffer_free(&problem);
        free(value);
        free(name);
    }
}
