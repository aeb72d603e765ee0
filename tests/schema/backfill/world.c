#include "tests/schema/backfill/world.h"

PGconn *walker;

void existing_orders(const char *options, int count) {
    orders(options);
    walker = open_session(fixture_login("rowbell_dispatcher"));
    sql_run(admin,
            text("grant select on orders to %s; alter table orders disable trigger user;"
                 "insert into orders select i, (array['a', 'b'])[i %% 2 + 1], (array['paid', 'open'])[i %% 2 + 1], i"
                 "  from generate_series(1, %d) i; alter table orders enable trigger user" SWITCH_UNNOTICED,
                 PQuser(walker), count));
}

void step(void) {
    sql_run(admin, "update rowbell.backfills set due_at = now()");
    sql_run(walker, "select rowbell.backfill_step()");
}

static bool stepped_to(void *condition) {
    step();
    return *sql_text(admin, condition) == 't';
}

void step_until(const char *condition) {
    wait_for(stepped_to, (void *)condition, HANG_MS, condition);
}

void step_until_detail(const char *name, const char *pattern) {
    step_until(text("select bool_or(detail like '%s') from rowbell.backfill_status('%s')", pattern, name));
}

struct collected {
    const char *name, *lines;
};

static bool collected_all(void *arg) {
    struct collected *got = arg;
    step();
    EXPECT(
        admin, "",
        "select error from rowbell.backfills b join rowbell.subscriptions s on s.id = b.subscription_id where name = '%s'",
        got->name);
    const char *more = sql_text(
        one,
        text("select string_agg(replace((data - '{table,version}'::text[])::text, '\"', ''), e'\\n'),"
             "       rowbell.worker_complete(coalesce(array_agg(token), '{}')) from rowbell.worker_fetch('%s', 1000)",
             got->name));
    got->lines = *more ? text("%s%s%s", got->lines, *got->lines ? "\n" : "", more) : got->lines;
    return *sql_text(one, text("select bool_and(state in ('done', 'cancelled')) from rowbell.backfill_status('%s')",
                               got->name)) == 't';
}

const char *backfilled(const char *name) {
    struct collected got = {name, ""};
    wait_for(collected_all, &got, HANG_MS, "the end of the backfill");
    return got.lines;
}
