#include "cli/run/program.h"
#include "cli/line/arguments.h"
#include "common/base/memory.h"
#include <libgen.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

const char *const program_names[PROGRAMS] = {"relay", "dispatcher", "gateway", "portal"};
const char *const program_files[PROGRAMS] = {"rowbell-relay", "rowbell-dispatcher", "rowbell-gateway",
                                             "rowbell-portal"};

// Installed programs share one directory. In a build directory, each is in its component's folder.
bool program_find(enum program program, char ret_path[PATH_MAX], struct error *ret_error) {
    char self[PATH_MAX];
    ssize_t length = readlink("/proc/self/exe", self, sizeof self - 1);
    if (length < 0) {
        return error_set(ret_error, ERROR_IO, "/proc/self/exe: %m");
    }
    self[length] = 0;
    if (program == PROGRAM_CLI) {
        memcpy(ret_path, self, (size_t)length + 1);
        return true;
    }
    const char *directory = dirname(self), *name = program_names[program];
    if (snprintf(ret_path, PATH_MAX, "%s/rowbell-%s", directory, name) < PATH_MAX && access(ret_path, X_OK) == 0) {
        return true;
    }
    if (snprintf(ret_path, PATH_MAX, "%s/../%s/rowbell-%s", directory, name, name) < PATH_MAX &&
        access(ret_path, X_OK) == 0) {
        return true;
    }
    return error_set(ret_error, ERROR_IO, "rowbell-%s is not in this program's directory (%s)", name, directory);
}

void program_export_database_url(const struct cli *cli) {
    if (option_given(cli, "database-url")) {
        setenv("ROWBELL_DATABASE_URL", option_value(cli, "database-url"), 1);
    }
}

void words_add(struct words *words, const char *format, ...) {
    words->items = (char **)memory_resize((void *)words->items, words->count + 2, sizeof *words->items);
    va_list values;
    va_start(values, format);
    if (vasprintf(&words->items[words->count], format, values) < 0) {
        abort(); // as memory_alloc does
    }
    va_end(values);
    words->items[++words->count] = nullptr;
}

void words_free(struct words *words) {
    for (size_t i = 0; i < words->count; i++) {
        free(words->items[i]);
    }
    free((void *)words->items);
    *words = (struct words){0};
}
