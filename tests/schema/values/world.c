#include "tests/schema/values/world.h"
#include "tests/support/prepared.h"
#include "tests/support/support.h"
#include <string.h>

const char *json(const char *written) {
    char *copy = support_keep(strdup(written));
    for (char *at = strchr(copy, '`'); at; at = strchr(at, '`')) {
        *at = '"';
    }
    return text("$json${%s}$json$::jsonb", copy);
}

void orders(const char *options) {
    prepared_database(
        text("create table orders (id int primary key, tenant text, status text, total numeric, note text);"
             "select rowbell.publish_table('orders', %s || %s)",
             json("`scope`: `tenant`, `net`: false"), json(options)));
    admin = fixture_connect();
    app_url = fixture_login("rowbell_app");
    one = open_session(app_url);
    sql_run(admin, text("grant select on orders to %s", PQuser(one)));
}

void worker(const char *name, const char *scope, const char *options) {
    sql_run(one, text("select rowbell.add_worker('%s', '{orders.*}', '%s', %s)", name, scope, json(options)));
}

void webhook(const char *name, struct receiver *receiver, const char *options) {
    sql_run(one, text("select rowbell.add_webhook('%s', '%s', '{orders.*}', 'a', %s || %s)", name,
                      receiver_url(receiver), json("`allow_http`: true, `max_in_flight`: 1"), json(options)));
}

const char *jobs(const char *name) {
    fan_out();
    return sql_text(one, text("select string_agg(replace((data - '{table,version}'::text[])::text, '\"', ''), e'\\n'),"
                              "       rowbell.worker_complete(coalesce(array_agg(token), '{}'))"
                              "  from rowbell.worker_fetch('%s', 1000)",
                              name));
}

void deliver(void) {
    const char *out, *err;
    fan_out();
    int status = program_run("rowbell-dispatcher", WITH("--once", "--allow-egress", "127.0.0.1"), &out, &err);
    ck_assert_msg(status == 0, "%.1000s", err);
}

const char *body_at(struct receiver *receiver, int index, const char *path) {
    return sql_text(admin, text("select replace(($body$%s$body$::jsonb #> '%s')::text, '\"', '')",
                                receiver_get(receiver, index).body, path));
}
