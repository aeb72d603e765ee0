// Documents with joined tables: what they hold, which of them a change rewrites, and what is refused.
#include "tests/cli/world.h"
#include <stdio.h>
#include <string.h>

#define ADD(...) RUN("subscription", "add", "index", "i", "--target", "postgres", "--type", "films.*", __VA_ARGS__)
#define IDLE                                                                                                           \
    "select not exists (select from rowbell.events where fanned_out_at is null) and not exists (select from "          \
    "rowbell.job_states j where j.state <> 'poisoned' and j.subscription_id <> 1)"

static void create_films(void) {
    set_up();
    sql_run(
        conn,
        "create table countries (code text primary key, name text);"
        "create table studios (id int primary key, name text, country text references countries);"
        "create table films (id int primary key, title text, studio int references studios, sequel_of int references films);"
        "create table actors (id int primary key, name text, gone boolean);"
        "create table roles (film int references films on delete cascade, actor int references actors on delete cascade,"
        "  primary key (film, actor));"
        "create table reviews (id int primary key, film int references films, body text);"
        "create table covers (film int primary key references films, url text);"
        "insert into countries values ('a/b', 'Utopia'); insert into studios values (1, 'Big', 'a/b'), (2, 'Small', null);"
        "insert into films values (1, 'One', 1, null), (2, 'Two', 1, 1), (3, 'Three', 2, null), (4, 'Four', null, null);"
        "insert into actors values (1, 'Ann'), (2, 'Bob'), (3, 'Cy'); insert into roles values (1, 2), (1, 1), (3, 2);"
        "insert into reviews values (1, 1, 'good'), (2, null, 'lost'); insert into covers values (1, 'u');"
        "select rowbell.publish(t) from unnest('{countries,studios,films,roles,reviews,covers}'::regclass[]) t;"
        "select rowbell.publish('actors', soft_delete => 'gone'),"
        "rowbell.set_published('reviews', '{\"include\": [\"film\"], \"net\": false}')");
}

static void start(void) {
    daemon_start("rowbell-relay", (const char *const[]){nullptr});
    daemon_start("rowbell-dispatcher", WITH("--lanes", "index"));
    sql_wait(conn, HANG_MS, IDLE);
}

static const char *field(int film, const char *name) {
    char sql[200];
    snprintf(sql, sizeof sql, "select document -> '%s' from rowbell.search where key = '%d'", name, film);
    sql_wait(conn, HANG_MS, IDLE);
    return sql_text(conn, sql);
}

// The documents that a change writes.
static const char *rewritten_by(const char *change) {
    sql_wait(conn, HANG_MS, IDLE);
    sql_run(conn, "update rowbell.search set indexed_at = 'epoch'");
    sql_run(conn, change);
    sql_wait(conn, HANG_MS, IDLE);
    return sql_text(conn, "select string_agg(key, ' ' order by key) from rowbell.search where indexed_at <> 'epoch'");
}

START_TEST(a_change_of_a_joined_row_rewrites_exactly_its_parents) {
    static const char *const changes[][2] = {
        {"update actors set name = 'Bo' where id = 2", "1 3"},
        {"update actors set name = 'Cyd' where id = 3", ""},
        {"update countries set name = 'Erewhon'", "1 2"},
        {"update studios set country = 'a/b' where id = 2", "3"},
        {"insert into roles values (4, 3)", "4"},
        {"update roles set film = 2 where film = 4", "2 4"},
        {"update actors set gone = true where id = 1", "1"},
        {"delete from actors where id = 2", "1 3"},
        {"update reviews set film = 2 where id = 1; update reviews set film = 3 where id = 1", "1 2 3"},
        {"update reviews set body = 'x' where id = 2", ""},
        {"update reviews set film = 4 where id = 2", "4"},
        {"delete from reviews where id = 1", "3"},
        {"update films set title = 'Uno' where id = 1", "1 2"},
        {"truncate covers", "1 2 3 4"},
    };
    create_films();
    expect_status(ADD("--columns", "title", "--join", "actors.name,studio=studios.name,studio=studios.countries.name",
                      "--join", "reviews.body,covers.url,first=films(sequel_of).title"),
                  0);
    expect_text(err, "a join reads a whole table for each change: create index on public.roles (actor)");
    start();
    ck_assert_str_eq(
        sql_text(conn, "select document from rowbell.search where key = '1'"),
        "{\"first\": null, \"title\": \"One\", \"actors\": [{\"name\": \"Ann\"}, {\"name\": \"Bob\"}], \"covers\": {\"url\": \"u\"}, "
        "\"studio\": {\"name\": \"Big\", \"countries\": {\"name\": \"Utopia\"}}, \"reviews\": [{\"body\": \"good\"}]}");
    ck_assert_str_eq(
        sql_text(conn,
                 "select string_agg(key, ' ' order by key) from rowbell.search_documents('bob', all_scopes => true)"),
        "1 3");
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        const char *keys = rewritten_by(changes[i][0]);
        ck_assert_msg(strcmp(keys, changes[i][1]) == 0, "%s: %s", changes[i][0], keys);
        expect_status(RUN("index", "verify", "i"), 0);
    }
    ck_assert_str_eq(field(1, "actors"), "[]");
    ck_assert_str_eq(field(2, "actors"), "[{\"name\": \"Cyd\"}]");
    ck_assert_str_eq(field(2, "first"), "{\"title\": \"Uno\"}");
    ck_assert_str_eq(sql_text(conn, "select string_agg(distinct name, ' ') from rowbell.search"), "films");
    ck_assert_str_eq(
        sql_text(conn, "select string_agg(detail, '; ') from rowbell.doctor() where problem like 'index%'"), "");

    sql_run(
        conn,
        "alter table actors disable trigger user; update actors set name = 'unseen'; alter table actors enable trigger user" SWITCH_UNNOTICED);
    expect_status(RUN("index", "verify", "i"), 5);
    expect_text(out, "stale    films/2\n");
}
END_TEST

START_TEST(joins_change_online_and_follow_their_tables) {
    static const char doctor[] =
        "select string_agg(detail, '; ') from rowbell.doctor() where problem = 'index cannot work'";
    create_films();
    expect_status(ADD("--join", "actors.name"), 0);
    start();
    // The jobs of a table that is no longer joined make no documents of it.
    expect_status(RUN("subscription", "pause", "i"), 0);
    sql_run(conn, "update actors set name = name || '!'; truncate roles");
    sql_wait(conn, HANG_MS, "select count(*) = 4 from rowbell.job_states where subscription_id <> 1");
    expect_status(RUN("subscription", "set", "i", "--join", "reviews.body"), 0);
    expect_status(RUN("subscription", "resume", "i"), 0);
    ck_assert_str_eq(field(1, "reviews"), "[{\"body\": \"good\"}]");
    ck_assert_str_eq(field(1, "actors"), "");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.search"), 4);

    // Without the link in its events, a change costs a walk.
    sql_run(conn, "select rowbell.set_published('reviews', '{\"include\": null}')");
    expect_text(sql_text(conn, doctor), "rowbell table set public.reviews --include film");
    ck_assert_str_eq(rewritten_by("update reviews set film = 2 where id = 1"), "1 2 3 4");
    ck_assert_str_eq(field(1, "reviews"), "[]");

    sql_run(conn, "select rowbell.unpublish('reviews'); update reviews set film = 3 where id = 1");
    ck_assert_str_eq(sql_text(conn, doctor), "the joined table reviews is not published");
    expect_status(RUN("publish", "reviews", "--include", "film"), 0);
    ck_assert_str_eq(field(3, "reviews"), "[{\"body\": \"good\"}]");
    ck_assert_str_eq(rewritten_by("delete from reviews"), "3");

    expect_status(RUN("subscription", "set", "i", "--unset", "join"), 0);
    ck_assert_str_eq(field(3, "reviews"), "");
    ck_assert_str_eq(sql_text(conn, "select \"coalesce\" from rowbell.subscriptions where name = 'i'"), "t");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.job_states where subscription_id <> 1"), 0);
}
END_TEST

START_TEST(a_join_that_names_its_column_needs_no_foreign_key) {
    static const char *const changes[][2] = {
        {"update notes set body = 'other' where id = 2", ""},
        {"update notes set about_id = 2 where id = 1", "1 2"},
        {"update actors set name = 'Bo' where id = 2", "2"},
        {"update notes set about_type = 'Art::Film' where id = 2", "1"},
        {"update notes set about_type = 'Studio' where id = 1", "2"},
        {"update studios set name = 'Tiny' where id = 2", "3"},
        {"delete from notes", "1"},
    };
    create_films();
    sql_run(conn, "create table notes (id int primary key, about_id bigint, about_type varchar, author int, body text);"
                  "insert into notes values (1, 1, 'Art::Film', 2, 'ours'), (2, 1, 'Studio', 2, 'foreign');"
                  "alter table films add object_id int, add content_type_id int;"
                  "update films set object_id = 2, content_type_id = id; select rowbell.published_follow()");
    expect_status(RUN("publish", "notes", "--include", "about_id,about_type"), 0);
    expect_status(ADD("--join", "notes[about_id:about_type=Art::Film].body", "--join",
                      "notes[about_id:about_type=Art::Film].actors(author).name", "--join",
                      "studios(object_id:content_type_id=3).name"),
                  0);
    start();
    ck_assert_str_eq(field(1, "notes"), "[{\"body\": \"ours\", \"actors\": {\"name\": \"Bob\"}}]");
    ck_assert_str_eq(field(1, "studios"), "null");
    ck_assert_str_eq(field(3, "studios"), "{\"name\": \"Small\"}");
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        const char *keys = rewritten_by(changes[i][0]);
        ck_assert_msg(strcmp(keys, changes[i][1]) == 0, "%s: %s", changes[i][0], keys);
    }
    expect_status(RUN("index", "verify", "i"), 0);
    expect_status(RUN("subscription", "set", "i", "--join", "studios(object_id:content_type_id=*).name"), 0);
    ck_assert_str_eq(field(1, "studios"), "{\"name\": \"Tiny\"}");
}
END_TEST

START_TEST(children_are_marked_and_a_tree_without_marks_is_not_rebuilt) {
    static const char paths[] = "actors.name,studios.name,covers.url,reviews[id].body";
    create_films();
    expect_status(ADD("--join", paths), 0);
    ck_assert_str_eq(sql_text(conn, "select string_agg(n.name || ':' || n.many, ' ' order by n.id) "
                                    "from rowbell.subscriptions s, rowbell.join_nodes(s.settings) n where n.child"),
                     "roles:true covers:false reviews:false");
    sql_run(conn, "update rowbell.subscriptions set settings = replace(settings::text, '\"child\": true,', '')::jsonb "
                  "where name = 'i'; delete from rowbell.jobs");
    expect_status(RUN("subscription", "set", "i", "--join", paths), 0);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.jobs"), 0);
}
END_TEST

// Runs the jobs that are there now, as a dispatcher does.
static void run_jobs(void) {
    ck_assert_str_eq(
        sql_text(
            conn,
            "with done as (delete from rowbell.jobs where subscription_id <> 1 returning *) "
            "select string_agg(w.problem, '; ') from (select subscription_id, array_agg(event_seq) as seqs from done group by 1) d, "
            "rowbell.index_write(d.subscription_id, d.seqs) w"),
        "");
}

START_TEST(the_many_parents_of_a_joined_row_are_queued_in_steps_that_a_receipt_awaits) {
    static const char jobs[] = "select count(*) from rowbell.jobs where subscription_id <> 1",
                      indexed[] = "select indexed from receipt, rowbell.receipt_status(token)";
    create_films();
    sql_run(
        conn,
        "set local rowbell.capture = 'collection'; insert into films select i, 't', 2 - i % 2 from generate_series(5, 5000) i");
    ck_assert_int_eq(program_run("rowbell-relay", WITH("--once", "--database-url", database_url), &out, &err), 0);
    expect_status(ADD("--join", "studios.countries.name"), 0);
    sql_run(
        conn,
        "delete from rowbell.jobs; update countries set name = 'Erewhon'; create table receipt as select rowbell.receipt() as token");
    ck_assert_int_eq(program_run("rowbell-relay", WITH("--once", "--database-url", database_url), &out, &err), 0);
    static const int queued[] = {1, 1001, 1001, 500};
    for (size_t i = 0; i < sizeof queued / sizeof *queued; i++) {
        ck_assert_int_eq(sql_int(conn, jobs), queued[i]);
        ck_assert_str_eq(sql_text(conn, indexed), "f");
        run_jobs();
    }
    ck_assert_str_eq(sql_text(conn, indexed), "t");
    ck_assert_str_eq(
        sql_text(
            conn,
            "select count(*) || ' ' || count(*) filter (where document::text like '%Erewhon%') from rowbell.search"),
        "2500 2500");
}
END_TEST

START_TEST(a_continuation_is_taken_once_and_walks_if_it_has_no_links) {
    static const char take[] =
        "select string_agg(coalesce(t.links::text, 'walk'), ' ') from rowbell.events e,"
        "  rowbell.join_take(e.fanout[1], array[e.seq]) t where rowbell.event_kind(e) = 'continuation'";
    create_films();
    expect_status(ADD("--join", "studios.name"), 0);
    sql_run(conn,
            "select rowbell.join_queue(id, '{1}', '[1, 1]', 2, '{[1]}') from rowbell.subscriptions where name = 'i'");
    ck_assert_str_eq(sql_text(conn, take), "{[1]}");
    ck_assert_str_eq(sql_text(conn, take), "");
    sql_run(conn, "delete from rowbell.join_steps"); // as for a continuation that schema 35 has queued
    ck_assert_str_eq(sql_text(conn, take), "walk");

    sql_run(conn, "select rowbell.prune_events(0, 0, 100)");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.join_steps"), 1);
    sql_run(conn, "delete from rowbell.events; select rowbell.prune_events(0, 0, 100)");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.join_steps"), 0);
}
END_TEST

START_TEST(names_that_look_like_parts_of_a_query_stay_names) {
    create_films();
    sql_run(conn, "alter table films rename studio to \"{place}%s\"; alter table films rename title to \"{key}%1$s\";"
                  "alter table films add asked int, add stored int, add found int, add root int, add bytes int;"
                  "select rowbell.published_follow()"); // else the dispatcher's look would start a walk at any time
    expect_status(ADD("--join", "studios.name"), 0);
    start();
    ck_assert_str_eq(field(1, "{key}%1$s"), "\"One\"");
    ck_assert_str_eq(rewritten_by("update studios set name = 'Huge' where id = 1"), "1 2");
}
END_TEST

START_TEST(a_row_with_too_many_joined_rows_is_given_up_alone) {
    create_films();
    expect_status(ADD("--join", "reviews.body"), 0);
    start();
    sql_run(
        conn,
        "insert into reviews select i, 2, repeat('x ', 10000) from generate_series(10, 70) i; update reviews set body = 'fine' where id = 1");
    ck_assert_str_eq(field(1, "reviews"), "[{\"body\": \"fine\"}]");
    ck_assert_str_eq(field(2, "title"), "");
    expect_text(sql_text(conn, "select error from rowbell.attempts where error is not null"),
                "with its joined rows, the row has more bytes");
}
END_TEST

START_TEST(a_join_that_cannot_work_is_refused_with_its_remedy) {
    static const char *const refused[][3] = {
        {"select", "actors", "is not a path of one to five tables and then a column"},
        {"select", "actors.*", "has whole rows"},
        {"select", "actor.name", "no table is published as actor"},
        {"select", "actors.nam", "table public.actors has no column nam"},
        {"select", "covers.countries.name", "connects covers and countries: write countries[COLUMN] if"},
        {"select", "actors[film].name", "table actors has no column film"},
        {"select", "actors(star).name", "table films has no column star"},
        {"select", "roles(studio).actor", "the key of table roles has several columns (film, actor)"},
        {"select", "actors(title).name", "films.title (text) and actors.id (integer) cannot be compared"},
        {"select", "actors(id:studio=Big).name", "films.studio (integer) and the value 'Big' cannot be compared"},
        {"select", "actors(id:kind=Big).name", "table films has no column kind"},
        {"alter table actors add of_id int, add of_type text", "actors[of_id].name", "actors[of_id:of_type=VALUE]"},
        {"select", "actors[of_id:of_type=Film].name", "--include of_id,of_type"},
        {"alter table films add object_id int, add content_type_id int", "actors(object_id).name",
         "actors(object_id:content_type_id=VALUE)"},
        {"select", "films.title", "write films(sequel_of) or films[sequel_of]"},
        {"select", "films[sequel_of].title", "rowbell table set public.films --include sequel_of"},
        {"select", "title=actors.name", "the field title is also a column of table films"},
        {"select", "x=actors.name,x=reviews.body", "the field x is taken by another join"},
        {"select", "rowbell_scope=actors.name", "does not begin with rowbell_"},
        {"select rowbell.set_published('reviews', '{\"watch\": [\"body\"]}')", "reviews.body",
         "does not watch its column film"},
        {"select rowbell.set_published('studios', '{\"scope\": \"name\"}')", "studios.name",
         "a document would mix the rows of tenants"},
        {"create table awards (film int references films, actor int references actors)", "actors.name",
         "write actors[awards] or actors[roles]"},
        {"select", "actors[awards].name", "the joined table awards is not published"},
        {"select rowbell.publish('awards')", "actors[awards].name", "table awards has no key: add a primary key"},
    };
    create_films();
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        sql_run(conn, refused[i][0]);
        ck_assert_msg(ADD("--join", refused[i][1]) != 0, "%s", refused[i][1]);
        expect_text(err, refused[i][2]);
    }
    expect_status(ADD("--join", "actors[roles].name", "--type", "actors.*"), 2);
    expect_text(err, "the types must match exactly one published table");
    expect_status(ADD("--join", "\"the \"\"cast\"\"; --\"=\"actors\"[roles].\"name\""), 0);
    start();
    ck_assert_str_eq(field(3, "the \"cast\"; --"), "[{\"name\": \"Bob\"}]");
}
END_TEST

void index_joins_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "index_joins", 120);
    add_long_test(tcase, a_change_of_a_joined_row_rewrites_exactly_its_parents);
    tcase_add_test(tcase, joins_change_online_and_follow_their_tables);
    tcase_add_test(tcase, a_join_that_names_its_column_needs_no_foreign_key);
    add_long_test(tcase, children_are_marked_and_a_tree_without_marks_is_not_rebuilt);
    add_long_test(tcase, the_many_parents_of_a_joined_row_are_queued_in_steps_that_a_receipt_awaits);
    add_long_test(tcase, a_continuation_is_taken_once_and_walks_if_it_has_no_links);
    add_long_test(tcase, names_that_look_like_parts_of_a_query_stay_names);
    add_long_test(tcase, a_row_with_too_many_joined_rows_is_given_up_alone);
    add_long_test(tcase, a_join_that_cannot_work_is_refused_with_its_remedy);
}
