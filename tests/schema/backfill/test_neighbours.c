// What backfills that wait, are slow or fail do to the others.
#include "tests/schema/backfill/world.h"

#define NOW "`backfill`: true"
#define ID_OF_W "(select id from rowbell.subscriptions where name = 'w')"

// Takes turns without their steps. Those of `w` cost nothing. Returns a letter for each.
static const char *turns(int count, const char *others_take) {
    const char *letters = "";
    for (int i = 0; i < count; i++) {
        const char *sql = text("select case when ours then 'w' else '-' end,"
                               "       rowbell.backfill_turn_end(party, (not ours)::int * interval '%s')"
                               "  from (select party, subscription = " ID_OF_W " as ours"
                               "          from rowbell.backfill_turn_take()) t",
                               others_take);
        letters = text("%s%s", letters, sql_text(walker, sql));
    }
    return letters;
}

// The crowd belongs to another owner, or stands still.
START_TEST(a_crowd_of_backfills_gets_one_share_of_the_time) {
    existing_orders("", 2);
    sql_run(
        _i == 0 ? admin : one,
        text("select rowbell.add_worker('crowd' || i, '{orders.*}', 'a', %s) from generate_series(1, 5) i", json(NOW)));
    if (_i == 1) {
        sql_run(admin, "update rowbell.backfills set waits_for = 'jobs', stepped_at = now() - interval '1 h'");
    }
    worker("w", "a", NOW);
    ck_assert_str_eq(turns(6, "0"), "-w-w-w");
    ck_assert_str_eq(turns(10, "60 ms"), "-wwww-wwww");
    sql_run(walker, "select rowbell.backfill_step()");
    sql_run(walker, "select rowbell.backfill_step()");
    EXPECT(admin, "t", "select shape is not null from rowbell.index_walks where subscription_id = " ID_OF_W);
}

static bool others_have_rows(void *arg) {
    // A step that the machine has stalled twice is postponed for ten times as long.
    sql_run(admin, "update rowbell.backfills set due_at = now() where due_at > now() + interval '10 s'");
    sql_run(walker, "select rowbell.backfill_step()");
    return *sql_text(one, "select b.state = 'failing' and b.detail = 'injected' and w.sent = 1"
                          "  from rowbell.backfill_status('bad') b, rowbell.backfill_status('w') w") == 't';
}

START_TEST(a_backfill_whose_rows_keep_failing_is_set_aside) {
    static const char *const states[] = {"54001", "53200", "57014"}; // too deep, out of memory, a timeout
    existing_orders("", 2);
    sql_run(admin, text("create function fail() returns trigger language plpgsql"
                        "  as $$ begin raise 'injected' using errcode = '%s'; end $$;"
                        "create trigger fail before insert on rowbell.events"
                        "  for each row when (new.scope = 'b') execute function fail()",
                        states[_i]));
    worker("bad", "b", NOW);
    worker("w", "a", NOW);
    wait_for(others_have_rows, nullptr, HANG_MS, "the rows of the healthy backfill");
    sql_run(one, "select rowbell.cancel_backfill('w')");
    sql_run(admin, "drop function fail cascade");
    BACKFILLED("bad", "{op: read, key: 1}\n" DONE(1));
}

void backfill_neighbour_tests(Suite *suite) {
    TCase *tests = suite_case(suite, "neighbours", 120);
    add_long_loop_test(tests, a_crowd_of_backfills_gets_one_share_of_the_time, 0, 2);
    add_long_loop_test(tests, a_backfill_whose_rows_keep_failing_is_set_aside, 0, 3);
}
