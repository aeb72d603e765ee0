// The statements of an index, without a dispatcher: how much one of them does, and which names it tolerates.
#include "tests/dispatcher/index/world.h"
#include <stdio.h>

#define INDEX "(select id from rowbell.subscriptions where name = 'i')"
#define SHORTEST_TURN "rowbell.index_turn_begin(" INDEX ", 0)"
#define FILM_EVENTS "array(select seq from rowbell.events where subject like 'films/%')"
#define DOCUMENTS "select string_agg(key, ' ' order by key) from rowbell.search"
#define STATES "select string_agg(coalesce(state, 'read'), ' ' order by seq) from "

// Films with their genres. `change` runs before they are published.
static PGconn *films(const char *change) {
    fixture_database();
    PGconn *conn = fixture_connect();
    sql_run(conn,
            "set jit = off; create table films (id int primary key, title text);"
            "create table genres (id int primary key, name text); insert into genres values (1), (2);"
            "create table links (film int references films, genre int references genres, primary key (film, genre));"
            "create index on links (genre)");
    sql_run(conn, change);
    sql_run(conn, "select rowbell.publish(t) from unnest('{films,genres,links}'::regclass[]) t;"
                  "select rowbell.add_index('i', '{films.*}', null,"
                  "  '{\"target\": \"postgres\", \"columns\": [\"title\"], \"join\": [\"genres.name\"]}');"
                  "delete from rowbell.jobs");
    return conn;
}

START_TEST(a_turn_that_is_over_postpones_all_rows_but_the_first) {
    PGconn *conn = films("update genres set name = repeat('x', 1100000)");
    sql_run(conn, "insert into films values (3), (2), (1), (4); update films set title = 'again' where id = 3");
    static const char reading[] = STATES "rowbell.index_read_batch(" SHORTEST_TURN ", " FILM_EVENTS ")",
                      writing[] = STATES "rowbell.index_write(" SHORTEST_TURN ", " FILM_EVENTS ")";
    ck_assert_str_eq(sql_text(conn, reading), "read later later later read");
    ck_assert_str_eq(sql_text(conn, writing), "later later later");
    ck_assert_str_eq(sql_text(conn, DOCUMENTS), "3");

    sql_run(conn, "insert into links values (3, 1), (1, 1)"); // these become too large
    ck_assert_str_eq(sql_text(conn, reading), "55000 later later later 55000");
    ck_assert_str_eq(sql_text(conn, writing), "55000 later later later 55000");
    ck_assert_str_eq(sql_text(conn, DOCUMENTS), "");
    ck_assert_str_eq(sql_text(conn, STATES "rowbell.index_read_batch(" INDEX ", " FILM_EVENTS ")"),
                     "55000 read 55000 read 55000");
    ck_assert_str_eq(sql_text(conn, STATES "rowbell.index_write(" INDEX ", " FILM_EVENTS ")"), "55000 55000 55000");
    ck_assert_str_eq(sql_text(conn, DOCUMENTS), "2 4");

    // A walk skips neither a row nor a document without one.
    sql_run(conn, "delete from films where id in (2, 4); insert into films values (5), (6)");
#define STEP " from rowbell.index_walk_step(" SHORTEST_TURN ", 1, 'films', 500)"
    sql_wait(conn, WAIT_MS, "select rows_done > 0" STEP);
    ck_assert_int_eq(sql_int(conn, "select rows_done" STEP), 2);
    sql_wait(conn, WAIT_MS, "select phase = 'done'" STEP);
    ck_assert_str_eq(sql_text(conn, "select rows_done || ' ' || refused from rowbell.index_walks"), "4 2");
    ck_assert_str_eq(sql_text(conn, DOCUMENTS), "5 6");
}
END_TEST

// Changes the first genre, and follows the jobs until all parents are queued. Returns the number of steps.
static int queue_parents(PGconn *conn) {
    sql_run(conn, "update genres set name = null where id = 1;"
                  "update rowbell.events set fanout = array[" INDEX "] where subject = 'genres/1'");
    int steps = 0;
    do {
        ck_assert_str_eq(sql_text(conn, "select f.state from rowbell.subscriptions s, rowbell.join_follow(s,"
                                        "  array(select max(seq) from rowbell.events)) f where s.name = 'i'"),
                         "done");
        steps++;
    } while (*sql_text(conn, "select subject = 'genres/*' and (select links is not null from rowbell.join_steps"
                             "  where event_seq = seq) from rowbell.events order by seq desc limit 1") == 't');
    return steps;
}

// Steps have ten parents here. A search has all of them, 25, or an exact number of steps.
START_TEST(the_parents_of_a_joined_row_are_read_once_for_many_steps) {
    static const struct {
        int search_rows, steps, most_read;
    } cases[] = {{100000, 20, 1000}, {25, 25, 10000}, {100, 21, 5000}};
    static const char rows_read[] = "select sum(seq_tup_read + idx_tup_fetch) from pg_stat_xact_user_tables"
                                    " where relname in ('films', 'links')";
    PGconn *conn = films("insert into films select generate_series(1, 400); update genres set name = 'old';"
                         "insert into links select id, 1 + id % 2 from films order by md5(id::text)");
    char limit[200];
    snprintf(limit, sizeof limit, "create or replace function rowbell.join_search_rows() returns int return %d",
             cases[_i].search_rows);
    if (_i > 0) {
        sql_run(conn, limit);
    }
    sql_run(conn, "create or replace function rowbell.join_step_rows() returns int return 10");
    sql_run(conn, "begin; set local enable_seqscan = off");
    int64_t before = sql_int(conn, rows_read);
    ck_assert_int_eq(queue_parents(conn), cases[_i].steps);
    ck_assert_int_le(sql_int(conn, rows_read) - before, cases[_i].most_read);
    ck_assert_str_eq(sql_text(conn,
                              "select array_agg(key::int order by key::int) = array(select generate_series(2, 400, 2))"
                              "  from rowbell.events where subject like 'films/%'"),
                     "t");
    ck_assert_int_eq(sql_int(conn, "select count(parents) + count(links) from rowbell.join_steps"), 0);
}
END_TEST

// Each word in a function that writes SQL becomes a column of the tables.
START_TEST(no_column_is_taken_for_an_alias) {
    PGconn *conn = films(
        "create type pair as (e text, value int);"
        "alter table films alter title type pair[] using null; alter table genres alter name type pair[] using '{}';"
        "do $$ declare columns text := ("
        "  select string_agg(distinct format('add if not exists %I boolean', word[1]), ', ')"
        "    from pg_proc f, regexp_matches(pg_get_functiondef(f.oid), '[a-z][a-z0-9_]*', 'g') word"
        "   where f.pronamespace = 'rowbell'::regnamespace and f.proname ~ '_sql$|^capture_body$'"
        "     and word[1] !~ '^([xc]m(in|ax)|ctid|tableoid|genres)$|_sql$');"
        "begin set local client_min_messages = warning;"
        "  execute 'alter table films ' || columns; execute 'alter table genres ' || columns; end $$");
    sql_run(conn, "select rowbell.set_published('films', '{\"include\": [\"title\"], \"context\": true}');"
                  "insert into films (id) values (1), (2); insert into links values (1, 1);"
                  "update films set title = '{}'; delete from films where id = 2;"
                  "update films set title = array[('a', 1), null, (null, null)]::pair[]");
    ck_assert_int_eq(queue_parents(conn), 1);
    sql_run(conn, "update genres set name = array[('b', 2)::pair]");
    sql_wait(conn, WAIT_MS, "select phase = 'done' from rowbell.index_walk_step(" INDEX ", 1, 'films', 500)");
    ck_assert_str_eq(sql_text(conn, "select document from rowbell.search"),
                     "{\"title\": [\"(a,1)\", null, \"(,)\"], \"genres\": [{\"name\": [\"(b,2)\"]}]}");
    ck_assert_str_eq(sql_text(conn, "select keys from rowbell.backfill_read(" INDEX ","
                                    "  (rowbell.published_named('films')).id, '{title}', 10, null)"),
                     "{1}");
}
END_TEST

void statements_tests(Suite *suite) {
    TCase *tcase = superuser_case(suite_case(suite, "statements", 150));
    add_long_test(tcase, a_turn_that_is_over_postpones_all_rows_but_the_first);
    add_long_loop_test(tcase, the_parents_of_a_joined_row_are_read_once_for_many_steps, 0, 3);
    add_long_test(tcase, no_column_is_taken_for_an_alias);
}
