// check and portal: replace this process with one of Rowbell's other programs.
#include "cli/line/command.h"
#include "cli/run/program.h"
#include "common/base/memory.h"
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// `words` ends with NULL. Returns only if the program cannot be run.
static bool become(const struct cli *cli, const char *name, char *const *words, struct error *ret_error) {
    char path[PATH_MAX];
    if (!program_find(name, path, ret_error)) {
        return false;
    }
    program_export_database_url(cli);
    size_t count = 0;
    while (words[count]) {
        count++;
    }
    char **argv = memory_alloc((count + 2) * sizeof *argv);
    argv[0] = path;
    memcpy(argv + 1, words, count * sizeof *argv);
    execv(path, argv);
    error_set(ret_error, ERROR_IO, "%s: %m", path);
    free(argv);
    return false;
}

bool run_portal(struct cli *cli, struct error *ret_error) {
    program_unset_secrets();
    return become(cli, "portal", cli->program, ret_error);
}

bool run_check(struct cli *cli, struct error *ret_error) {
    for (int i = 0; i < PROGRAMS; i++) {
        if (strcmp(cli->arguments[0], program_names[i]) == 0) {
            return become(cli, program_names[i], (char *[]){"--check", NULL}, ret_error);
        }
    }
    return error_set(ret_error, ERROR_USAGE, "check %s: expected relay, dispatcher, gateway or portal",
                     cli->arguments[0]);
}
