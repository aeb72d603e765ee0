// check and portal: replace this process with one of Rowbell's other programs.
#include "cli/line/command.h"
#include "cli/run/inheritance.h"
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// `words` ends with NULL. Returns only if the program cannot be run.
static bool become(const struct cli *cli, enum program program, char *const *words, struct error *ret_error) {
    char path[PATH_MAX];
    if (!program_find(program, path, ret_error)) {
        return false;
    }
    program_export_database_url(cli);
    struct words arguments = {0}, variables = {0};
    words_add(&arguments, "%s", path);
    for (; *words; words++) {
        words_add(&arguments, "%s", *words);
    }
    // A check gets every variable, so that it can warn of those that the process should not have.
    bool all = cli->command->run == run_check;
    words_add(&variables, "NOTIFY_SOCKET=%s", getenv("NOTIFY_SOCKET") ? getenv("NOTIFY_SOCKET") : "");
    inheritance_append(program, false, &variables);
    execve(path, arguments.items, all ? environ : variables.items);
    error_set(ret_error, ERROR_IO, "%s: %m", path);
    words_free(&arguments);
    words_free(&variables);
    return false;
}

bool run_portal(struct cli *cli, struct error *ret_error) {
    return become(cli, PROGRAM_PORTAL, cli->program, ret_error);
}

bool run_check(struct cli *cli, struct error *ret_error) {
    for (int i = 0; i < PROGRAMS; i++) {
        if (strcmp(cli->arguments[0], program_names[i]) == 0) {
            return become(cli, (enum program)i, (char *[]){"--check", nullptr}, ret_error);
        }
    }
    return error_set(ret_error, ERROR_USAGE, "check %s: expected relay, dispatcher, gateway or portal",
                     cli->arguments[0]);
}
