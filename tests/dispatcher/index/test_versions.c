// Versions in OpenSearch and Elasticsearch: those of another history, and those that the engine has forgotten.
#include "tests/dispatcher/index/world.h"
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#define LAST_SEQ "select last_value from rowbell.events_seq_seq"

static const int64_t FAR = INT64_C(1000000000000);

// A document as an earlier installation wrote it; or, without rowbell_seq, as another program did.
static void plant(struct search_fake *fake, const char *key, int64_t version, bool with_seq) {
    char body[400], seq[50];
    snprintf(seq, sizeof seq, ",\"rowbell_seq\":%" PRId64, version);
    snprintf(body, sizeof body,
             "{\"index\":{\"_index\":\"posts\",\"_id\":\"%s\",\"version\":%" PRId64
             ",\"version_type\":\"external_gte\"}}\n"
             "{\"title\":\"old\",\"rowbell_key\":\"%s\"%s}\n",
             key, version, key, with_seq ? seq : "");
    search_fake_call(fake, "POST", "/_bulk", body);
}

START_TEST(a_reused_index_is_taken_over) {
    static const struct {
        int64_t ahead;
        bool conflicts;
    } histories[] = {{FAR, true}, {FAR, false}, {0, false}}; // 0: the same steps gave the same seq
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts values ('kept', 'new'), ('deleted later', 'new')");
    struct search_fake *fake = add_index(conn, OPENSEARCH, "null", "");
    int64_t version = sql_int(conn, LAST_SEQ) + histories[_i].ahead;
    plant(fake, "no-row", version, true);
    if (histories[_i].conflicts) {
        plant(fake, "kept", version - 1, true);
    }
    start_relay();
    start("rowbell-dispatcher", WITH("--lanes", "index", "--allow-egress", "127.0.0.1", "--database-url",
                                     fixture_login("rowbell_dispatcher")));
    sql_run(conn, "grant select on posts to public");
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, OPENSEARCH, fake, "null");
    sql_run(conn, "delete from posts where id = 'deleted later'; update posts set title = 'newer'");
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, OPENSEARCH, fake, "null");
}
END_TEST

START_TEST(a_conflict_with_a_foreign_version_is_no_success) { // as after a restore that left no trace
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts values ('a', 'first'), ('b', 'first')");
    struct search_fake *fake = add_index(conn, OPENSEARCH, "null", "");
    start_relay();
    struct daemon *dispatcher = start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    plant(fake, "a", FAR, _i != 1);
    sql_run(conn, _i == 2 ? "delete from posts where id = 'a'" : "update posts set title = 'second' where id = 'a'");
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, OPENSEARCH, fake, "null");
    daemon_wait_log(dispatcher, "index_versions_foreign", WAIT_MS);
}
END_TEST

START_TEST(a_conflict_with_a_newer_write_of_ours_rebuilds_nothing) {
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, OPENSEARCH, "null", "");
    sql_run(conn, "insert into posts values ('a', 'first'); select nextval('rowbell.events_seq_seq')");
    start_dispatcher();
    wait_documents(conn, OPENSEARCH, fake, 1); // by the walk, whose mark is above the event of the row
    sql_wait(conn, WAIT_MS, "select phase = 'done' from rowbell.index_walks");
    int64_t seq = sql_int(conn, LAST_SEQ);
    start_relay();
    sql_wait(conn, WAIT_MS, QUIET);
    ck_assert_int_eq(search_fake_requests(fake), 2);
    ck_assert_int_lt(sql_int(conn, LAST_SEQ), seq + 10);
    ck_assert_str_eq(sql_text(conn, "select string_agg(concat_ws(' ', t.type, a.class, a.error), ', ' order by e.seq) "
                                    "from rowbell.attempts a join rowbell.events e on e.seq = a.event_seq "
                                    "join rowbell.event_types t on t.id = e.type_id"),
                     "rowbell.index.rebuild delivered, posts.create delivered");
    compare(conn, OPENSEARCH, fake, "null");
}
END_TEST

START_TEST(an_engine_cannot_use_up_the_event_sequence) { // met by a rebuild, and by a change
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, OPENSEARCH, "null", "");
    plant(fake, "a", INT64_MAX - 1, _i == 0);
    start_relay();
    start_dispatcher();
    if (_i == 1) {
        sql_wait(conn, WAIT_MS, QUIET);
        sql_run(conn, "insert into posts values ('a', 'b')");
    }
    wait_error(conn, "%version 9223372036854775806, which Rowbell cannot exceed: delete the index%");
    ck_assert_int_lt(sql_int(conn, LAST_SEQ), FAR);
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
}
END_TEST

#define READERS                                                                                                        \
    "from pg_stat_activity where datname = current_database() and application_name = 'rowbell-dispatcher index'"

START_TEST(a_stalled_dispatcher_revives_no_document) {
    PGconn *conn = fresh(), *locker = fixture_connect();
    sql_run(conn, "insert into posts values ('a', 'first')");
    struct search_fake *fake = add_index(conn, OPENSEARCH, "null", "");
    struct daemon *stalled = start_dispatcher();
    sql_wait(conn, WAIT_MS, "select phase = 'done' from rowbell.index_walks");
    search_fake_call(fake, "PUT", "/posts/_settings", "{\"gc_deletes\":\"1s\"}");
    // No reader waits for a table. But it plans with this index, and so waits for the locker. An index that is made
    // after an update is ignored while any older transaction runs on the server.
    sql_run(conn, "create function gate() returns boolean language sql immutable set lock_timeout = 0 "
                  "as 'select true from pg_advisory_xact_lock_shared(1)'; create index on posts (n) where gate()");
    sql_run(conn, "update posts set title = 'second'");
    sql_run(locker, "begin; select pg_advisory_xact_lock(1)");
    start_relay();
    sql_wait(conn, WAIT_MS, "select count(*) " READERS " and wait_event_type = 'Lock'");
    daemon_signal(stalled, SIGSTOP);
    sql_run(locker, "create temporary table stall as select clock_timestamp() as began; commit");
    sql_wait(conn, WAIT_MS, "select count(*) = 0 " READERS " and state = 'active'"); // the row is on its way
    sql_run(conn, "delete from posts");
    start_dispatcher();
    wait_documents(conn, OPENSEARCH, fake, 0);
    sql_wait(conn, WAIT_MS, QUIET);
    sql_wait(
        locker, WAIT_MS,
        "select now() > began + '30 s' and now() > (select max(started_at) from rowbell.attempts) + '3 s' from stall");
    daemon_signal(stalled, SIGTERM); // it finishes what it has begun
    daemon_signal(stalled, SIGCONT);
    daemon_wait_exit(stalled, WAIT_MS);
    compare(conn, OPENSEARCH, fake, "null");
}
END_TEST

// The change of a post takes its seq, and commits after the change of its joined row was indexed. Or the other way
// round.
START_TEST(a_late_commit_reaches_a_document_with_joins) {
    static const char *const changes[] = {"update posts set title = 'new'", "update tags set name = 'new'"};
    int target = _i / 2 ? MEILISEARCH : OPENSEARCH;
    PGconn *conn = fresh(), *late = fixture_connect();
    sql_run(
        conn,
        "create table tags (id int8 primary key, name text); insert into tags values (1, 'old'); select rowbell.publish('tags');"
        "alter table posts add foreign key (n) references tags; insert into posts values ('a', 'old', 't', null, 1)");
    struct search_fake *fake = add_index(conn, target, "'t'", ", \"join\": [\"tags.name\"]");
    start_relay();
    start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    sql_run(late, "begin");
    sql_run(late, changes[_i % 2]);
    sql_run(conn, changes[1 - _i % 2]);
    sql_wait(conn, WAIT_MS, QUIET);
    sql_run(late, "commit");
    sql_wait(conn, WAIT_MS, QUIET);
    ck_assert_str_eq(search_fake_field(fake, "posts", "a", "title"), "new");
    ck_assert_ptr_nonnull(strstr(search_fake_field(fake, "posts", "a", "tags"), "\"new\""));

    sql_run(conn, "set local rowbell.capture = 'collection'; update tags set name = 'newer'");
    sql_wait(conn, WAIT_MS, QUIET);
    ck_assert_ptr_nonnull(strstr(search_fake_field(fake, "posts", "a", "tags"), "\"newer\""));
    ck_assert_int_eq(search_fake_count(fake, "tags"), 0);
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
}
END_TEST

void versions_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "versions", 150);
    add_long_loop_test(tcase, a_reused_index_is_taken_over, 0, 3);
    add_long_loop_test(tcase, a_conflict_with_a_foreign_version_is_no_success, 0, 3);
    add_long_test(tcase, a_conflict_with_a_newer_write_of_ours_rebuilds_nothing);
    add_long_loop_test(tcase, an_engine_cannot_use_up_the_event_sequence, 0, 2);
    tcase_add_test(superuser_case(suite_long_case(suite, "stall", 150)), a_stalled_dispatcher_revives_no_document);
    add_long_loop_test(tcase, a_late_commit_reaches_a_document_with_joins, 0, 4);
}
