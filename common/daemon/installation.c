#include "common/daemon/installation.h"
#include "common/db/db_conn.h"
#include <stdio.h>

static const struct db_statement sql_installation = {
    "installation", "select concat(current_database(), '/', left(rowbell.source(), 100))"};

static char name[512];

static void on_answer(void *arg, const struct db_reply *reply, const struct error *error) {
    if (!error) {
        snprintf(name, sizeof name, "%s", PQgetvalue(reply->results[0], 0, 0));
    }
}

void installation_ask(struct db_conn *conn) {
    db_query(conn, &sql_installation, 0, nullptr, 0, on_answer, nullptr);
}

bool installation_is_known(void) {
    return name[0] != '\0';
}

const char *installation_name(void) {
    return installation_is_known() ? name : "unknown";
}
