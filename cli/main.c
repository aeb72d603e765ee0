// rowbell: the command line program. Its commands are in cli/line/commands.c.
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/progress.h"
#include "common/base/variables.h"
#include "common/daemon/process.h"
#include <stdio.h>
#include <stdlib.h>

// A shell has the variables of many things, so only likely mistakes are named.
static void warn_ignored(const char *name, const char *problem, bool likely) {
    if (likely) {
        fprintf(stderr, "rowbell: %s is ignored: %s\n", name, problem);
    }
}

int main(int argc, char **argv) {
    process_keep_memory_private();
    struct cli cli = {0};
    struct error error = {0};
    bool exit_early = false;
    bool ok = arguments_parse(commands, argc, argv, &cli, &exit_early, &error);
    if (ok && !exit_early) {
        if (!cli.json) {
            progress_enable();
        }
        if (cli.command->run != run_check) { // the process that it runs does this
            variables_check(warn_ignored);
        }
        ok = cli.command->run(&cli, &error);
        progress_clear();
    }
    cli_disconnect(&cli);
    arguments_free(&cli);
    free(cli.url);
    free(cli.direct_url);
    if (ok && (fflush(stdout) != 0 || ferror(stdout))) {
        ok = error_set(&error, ERROR_IO, "standard output: %m");
    }
    if (ok) {
        return 0;
    }
    fflush(stdout);
    fprintf(stderr, "rowbell: %s\n", error.text);
    return error_exit_status(&error);
}
