// environment set, show, unset, adopt, claim: the mark and the home of a database (schema/jobs/environment.sql).
#include "cli/environment.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/sql.h"
#include "common/base/variables.h"
#include "common/db/db_row.h"
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

enum : int { MARK }; // the first column of each statement

bool environment_check_mark(struct cli *cli, struct error *ret_error) {
    if (!cli->checks_mark) {
        return true;
    }
    char name[VARIABLE_SIZE], *claimed = nullptr;
    PGresult *exists = nullptr, *shown = nullptr;
    bool ok = variables_read("environment", 0, &claimed, name, ret_error) &&
              cli_query(cli, &sql_environment_exists, 0, nullptr, &exists, ret_error) &&
              (!db_bool(exists, 0, 0) || cli_query(cli, &sql_environment_show, 0, nullptr, &shown, ret_error));
    const char *mark = shown ? db_text(shown, 0, MARK) : nullptr, *quote = claimed ? "\"" : "";
    if (mark && (!claimed || strcasecmp(mark, claimed) != 0)) {
        ok = error_set(
            ret_error, ERROR_USAGE,
            "this database is marked as \"%s\", but ROWBELL_ENVIRONMENT is %s%.63s%s, so nothing was changed: "
            "check that variable and DATABASE_URL. If the database is a new copy, run "
            "`rowbell environment adopt NAME` with a new name",
            mark, quote, claimed ? claimed : "not set", quote);
    }
    PQclear(exists);
    PQclear(shown);
    free(claimed);
    return ok;
}

static void print_text(const PGresult *result) {
    const char *mark = db_text(result, 0, MARK);
    int paused = PQfnumber(result, "paused"), error = PQfnumber(result, "error");
    if (mark) {
        printf("this database is marked as %s\n", mark);
    } else {
        puts("this database is not marked");
    }
    if (paused >= 0) {
        printf("paused: %d (all webhooks, brokers, workers and outside indexes)\n"
               "start Rowbell on this copy with ROWBELL_ENVIRONMENT=%s\n",
               db_int(result, 0, paused), mark);
    }
    if (error >= 0 && db_text(result, 0, error)) {
        puts(db_text(result, 0, error));
    }
}

[[nodiscard]] static bool run_statement(struct cli *cli, const struct db_statement *statement,
                                        struct error *ret_error) {
    PGresult *result = nullptr;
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
    return run_statement(cli, &sql_environment_state, ret_error);
}

bool run_environment_unset(struct cli *cli, struct error *ret_error) {
    return run_statement(cli, &sql_environment_unset, ret_error);
}

bool run_environment_claim(struct cli *cli, struct error *ret_error) {
    if (!run_statement(cli, &sql_environment_claim, ret_error)) {
        return false;
    }
    if (!cli->json) {
        puts("it is the original now: deliveries go on, with higher versions, and the portal's links have ended");
    }
    return true;
}

bool run_environment_adopt(struct cli *cli, struct error *ret_error) {
    return run_statement(cli, &sql_environment_adopt, ret_error);
}
