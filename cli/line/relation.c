#include "cli/line/relation.h"
#include "cli/line/connect.h"
#include "cli/sql.h"
#include "common/base/buffer.h"
#include <string.h>

// SQL folds BlogPost to blogpost, and looks only on the search_path.
static bool no_table(struct cli *cli, const char *name, struct error *ret_error) {
    const char *dot = strrchr(name, '.');
    PGresult *near;
    if (!cli_query(cli, &sql_relation_near, DB_VALUES(dot ? dot + 1 : name, name), &near, ret_error)) {
        return false;
    }
    struct buffer names = {0};
    for (int row = 0; row < PQntuples(near); row++) {
        const char *found = PQgetvalue(near, row, 0), *quote = strchr(found, '"') ? "'" : "";
        buffer_format(&names, "%s%s%s%s", row > 0 ? " or " : "", quote, found, quote);
    }
    if (names.length > 0) {
        error_set(ret_error, ERROR_SQL, "there is no table %s: did you mean %s?%s", name, names.bytes,
                  strchr(names.bytes, '"') ? " A name with capitals or signs needs SQL's double quotes" : "");
    } else {
        error_set(ret_error, ERROR_SQL,
                  "there is no table %s: check its name, and put its schema before it if it is not on the search_path",
                  name);
    }
    buffer_free(&names);
    PQclear(near);
    return false;
}

bool relation_find(struct cli *cli, const char *name, struct relation *relation, struct error *ret_error) {
    bool ok = cli_query(cli, &sql_relation_find, DB_VALUES(name, cli->search_path), &relation->row, ret_error);
    // 42601, 42602, 0A000: a malformed name, such as "a..b".
    bool no_name = !ok && (strncmp(ret_error->sqlstate, "4260", 4) == 0 || strcmp(ret_error->sqlstate, "0A000") == 0);
    if (!ok && !no_name) {
        return false;
    }
    if (no_name || PQgetisnull(relation->row, 0, 0)) {
        return no_table(cli, name, ret_error);
    }
    relation->oid = PQgetvalue(relation->row, 0, 0);
    relation->name = PQgetvalue(relation->row, 0, 1);
    return true;
}
