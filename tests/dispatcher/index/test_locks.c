// Readers of the application's tables beside its migrations: they never wait for a table, and try again in silence.
#include "tests/dispatcher/index/world.h"
#include <stdio.h>

#define INDEX "(select id from rowbell.subscriptions where kind = 'index')"
#define SEQS(subject) "array(select seq from rowbell.events where subject = '" subject "')"
#define JOIN ", \"join\": [\"authors.name\"]"

// What a migration holds while Rowbell reads, and what it takes afterwards.
static const struct {
    const char *first, *second;
} migrations[] = {
    {"alter table authors add x int", "alter table posts add x int"},
    {"alter table posts add x int", "alter table authors add x int"},
    {"lock authors_2", "lock authors, posts"},
    {"reindex table authors_1", "lock posts, authors"},
};
constexpr int MIGRATIONS = sizeof migrations / sizeof *migrations;

static PGconn *posts_with_authors(void) {
    PGconn *conn = fresh();
    sql_run(conn, "create table authors (id int8 primary key, name text) partition by list (id);"
                  "create table authors_1 partition of authors for values in (1);"
                  "create table authors_2 partition of authors default;"
                  "alter table posts add foreign key (n) references authors; create index on posts (n);"
                  "select rowbell.publish('authors');"
                  "insert into authors values (1, 'Ann'); insert into posts (id, title, n) values ('a', 'first', 1)");
    return conn;
}

// A reader that waited would end with 57014.
START_TEST(no_reader_waits_for_a_table) {
    static const char *const report[] = {
        "select min(state) from rowbell.index_write(" INDEX ", " SEQS("posts/a") ")",
        "select min(state) from rowbell.index_write(" INDEX ", " SEQS("authors/1") ")",
        "select min(state) from rowbell.index_read_batch(" INDEX ", " SEQS("posts/a") ")",
    };
    static const char *const raise[] = {
        "select rowbell.index_walk_rows(" INDEX ", 'posts', null, 10)",
        "select rowbell.index_read_keys(" INDEX ", 'posts', '{a}')",
        "select rowbell.verify_keys('postgres', 'posts', null, 'rows', null, null, 10)",
        "select rowbell.verify_compare('postgres', 'posts', null, 'rows', '{a}', null, 0)",
    };
    PGconn *conn = posts_with_authors(), *migration = fixture_connect();
    add_index(conn, POSTGRES, "null", JOIN);
    sql_run(migration, "begin");
    sql_run(migration, migrations[_i].first);
    sql_run(conn, "set statement_timeout = '60s'");
    for (size_t i = 0; i < sizeof report / sizeof *report; i++) {
        ck_assert_pstr_eq(sql_text(conn, report[i]), "55006");
    }
    for (size_t i = 0; i < sizeof raise / sizeof *raise; i++) {
        ck_assert_str_eq(sql_error(conn, raise[i]), "55006");
    }
}
END_TEST

START_TEST(nothing_else_locks_a_table) {
    PGconn *conn = posts_with_authors(), *migration = fixture_connect();
    add_index(conn, POSTGRES, "null", JOIN);
    // The housekeeper asks for the size of a new partition when it follows the new name.
    sql_run(conn,
            "create table authors_3 partition of authors for values in (3); alter table authors rename to writers;"
            "delete from rowbell.capture_made where published_id = (rowbell.published_named('posts')).id");
    sql_run(migration, "begin; lock posts, writers");
    sql_run(conn, "set statement_timeout = '60s'");
    sql_run(conn,
            "select (rowbell.follow_database('{}')).rebuilds; select rowbell.capture_renew(id) from rowbell.published");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.published where relation_name = 'writers'"), 1);
    sql_run(conn, "select rowbell.doctor(); select rowbell.plan(rowbell.export(), adopt => true);"
                  "select rowbell.add_webhook('w', 'https://localhost/', '{posts.*}', "
                  "all_scopes => true); select rowbell.backfill('w')");
}
END_TEST

// The jobs of both tables and a rebuild meet the first lock.
START_TEST(a_migration_takes_joined_tables_in_any_order) {
    int target = (int[]){POSTGRES, OPENSEARCH, MEILISEARCH}[_i % 3];
    PGconn *conn = posts_with_authors(), *migration = fixture_connect();
    struct search_fake *fake = add_index(conn, target, "null", JOIN);
    sql_run(conn, "update posts set title = 'second'; update authors set name = 'Bo'");
    start_relay();
    sql_wait(conn, WAIT_MS, "select count(*) = 0 from rowbell.events where fanned_out_at is null");
    sql_run(conn, "select rowbell.index_walk_open(subscription_id, event_seq, 'posts') from rowbell.jobs "
                  "where subscription_id = " INDEX " order by event_seq limit 1"); // or it would wait for the migration
    sql_run(migration, "begin");
    sql_run(migration, migrations[_i].first);
    daemon_wait_log(start_dispatcher(), "index_table_busy", WAIT_MS);
    sql_wait(conn, WAIT_MS, "select count(*) from rowbell.jobs where lease_until is null and subscription_id = " INDEX);
    sql_run(migration, migrations[_i].second);
    sql_run(migration, "rollback");
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, target, fake, "null");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.index_walks where phase = 'done'"), 1);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts where attempt > 1 or error is not null"), 0);
    ck_assert_int_eq(sql_int(conn, "select count(last_error) from rowbell.subscription_state"), 0);
}
END_TEST

// The rebuild is of a name that the migration takes away, before or after the walk has begun.
START_TEST(a_rebuild_ends_when_its_table_is_no_longer_published) {
    PGconn *conn = fresh();
    add_index(conn, _i ? OPENSEARCH : POSTGRES, "null", "");
    if (_i) {
        sql_run(conn, "select rowbell.index_walk_open(subscription_id, event_seq, 'posts') from rowbell.jobs");
    }
    sql_run(conn, "select rowbell.set_published('posts', '{\"name\": \"articles\"}')");
    start_relay();
    start_dispatcher();
    sql_wait(conn, WAIT_MS, "select count(*) from rowbell.attempts where subscription_id = " INDEX);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts where error is not null"), 0);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.index_walks where name = 'posts'"), 0);
}
END_TEST

START_TEST(verify_goes_on_after_a_migration) {
    PGconn *conn = fresh(), *migration = fixture_connect();
    add_index(conn, POSTGRES, "null", "");
    sql_run(migration, "begin; lock posts");
    struct daemon *verify = daemon_start("rowbell", WITH("index", "verify", "postgres"));
    sql_wait(conn, WAIT_MS,
             "select count(*) from pg_stat_activity where datname = current_database() and state = 'idle' "
             "and query ~ 'rowbell.verify_keys'");
    sql_run(migration, "commit");
    ck_assert_msg(daemon_wait_exit(verify, WAIT_MS) == 0, "%s", verify->log);
}
END_TEST

void locks_tests(Suite *suite) {
    TCase *tcase = superuser_case(suite_long_case(suite, "locks", 180));
    tcase_add_loop_test(tcase, no_reader_waits_for_a_table, 0, MIGRATIONS);
    tcase_add_test(tcase, verify_goes_on_after_a_migration);
    tcase_add_loop_test(tcase, a_rebuild_ends_when_its_table_is_no_longer_published, 0, 2);
    tcase_add_test(tcase, nothing_else_locks_a_table);
    tcase_add_loop_test(tcase, a_migration_takes_joined_tables_in_any_order, 0, MIGRATIONS);
}
