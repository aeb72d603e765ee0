// environment set, show, unset, adopt: the mark of a database (schema/jobs/environment.sql).
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/sql.h"
#include "common/db/db_row.h"
#include <stdio.h>

enum { MARK, PAUSED }; // the columns; only environment_adopt.sql has the second

static void print_text(const PGresult *result) {
    const char *mark = db_text(result, 0, MARK);
    if (!mark) {
        puts("this database is not marked: any dispatcher may deliver from it, and from its copies");
        return;
    }
    printf("this database is marked as %s\n", mark);
    if (PQnfields(result) > PAUSED) {
        printf("paused: %d (all webhooks, brokers, workers and outside indexes)\n"
               "start Rowbell on this copy with ROWBELL_ENVIRONMENT=%s\n",
               db_int(result, 0, PAUSED), mark);
    }
}

static bool run_statement(struct cli *cli, const struct db_statement *statement, struct error *ret_error) {
    PGresult *result = NULL;
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error) ||
        !cli_query(cli, statement, cli->argument_count, cli->arguments, &result, ret_error)) {
        return false;
    }
    if (cli->json) {
        output_json(output_json_row(result, 0));
    } else {
        print_text(result);
    }
    PQclear(result);
    return true;
}

bool run_environment_set(struct cli *cli, struct error *ret_error) {
    return run_statement(cli, &sql_environment_set, ret_error);
}

bool run_environment_show(struct cli *cli, struct error *ret_error) {
    return run_statement(cli, &sql_environment_show, ret_error);
}

bool run_environment_unset(struct cli *cli, struct error *ret_error) {
    return run_statement(cli, &sql_environment_unset, ret_error);
}

bool run_environment_adopt(struct cli *cli, struct error *ret_error) {
    return run_statement(cli, &sql_environment_adopt, ret_error);
}
