// Requests to search engines: their size and order, and targets that are busy or away.
#include "tests/dispatcher/index/world.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

START_TEST(too_many_and_too_large_are_handled) { // 429 waits, 413 is sent in halves
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, _i, "null", "");
    start_relay();
    start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    search_fake_busy(fake, 2);
    search_fake_limit(fake, 4000);
    sql_run(conn, "insert into posts select 'r' || i, repeat('x', 100) from generate_series(1, 200) i;"
                  "insert into posts values ('huge', repeat('y', 5000))");
    wait_documents(conn, _i, fake, 200);
    sql_wait(conn, WAIT_MS, QUIET);
    ck_assert_int_eq(sql_int(conn, POISONED), 1); // the one that never fits
    ck_assert_int_ge(sql_int(conn, "select count(*) from rowbell.attempts where status = 429"), 1);
    // The connection of a 413 is not used again.
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.attempts where class = 'timeout'"), 0);
    ck_assert_str_eq(search_fake_complaint(fake), "");
}
END_TEST

START_TEST(what_is_too_much_for_one_reading_comes_with_the_next) { // a walk, and then a batch
    PGconn *conn = fresh();
    static const char rows[] = "insert into posts select '%s' || i, repeat('x', 600000) from generate_series(1, 60) i";
    char sql[200];
    snprintf(sql, sizeof sql, rows, "walk");
    sql_run(conn, sql);
    struct search_fake *fake = add_index(conn, _i, "null", "");
    start_relay();
    start_dispatcher();
    wait_documents(conn, _i, fake, 60);
    sql_wait(conn, WAIT_MS, QUIET); // the walk is over, so that it does not meet the huge row, too
    snprintf(sql, sizeof sql, rows, "batch");
    sql_run(conn, sql);
    wait_documents(conn, _i, fake, 120);
    sql_run(conn, "insert into posts values ('huge', repeat('x', 100000000))"); // 100 MB, beside which the others live
    sql_wait(conn, WAIT_MS, POISONED);
    sql_run(conn, "insert into posts values ('after', 'x')");
    wait_documents(conn, _i, fake, 121);
    sql_wait(conn, WAIT_MS, QUIET);
    ck_assert_int_eq(sql_int(conn, POISONED), 1);
    ck_assert_str_eq(search_fake_complaint(fake), "");
}
END_TEST

START_TEST(without_versions_one_write_at_a_time) {
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, MEILISEARCH, "null", "");
    search_fake_jitter(fake, 50, 1);
    start_relay();
    start_dispatcher();
    for (int i = 0; i < 200 || search_fake_requests(fake) <= 2; i++) { // until there were writes that could overlap
        char sql[200];
        snprintf(sql, sizeof sql,
                 "insert into posts values ('r%d', '%d') on conflict (id) do update set title = excluded.title", i % 20,
                 i);
        sql_run(conn, sql);
    }
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, MEILISEARCH, fake, "null");
    ck_assert_int_gt(search_fake_requests(fake), 2);
    // One whose answer was not waited for to the end, on a machine that stood still, may be open when the next one
    // comes.
    ck_assert_int_le(search_fake_most_open(fake),
                     sql_int(conn, "select count(*) from rowbell.attempts where class <> 'delivered'"));
}
END_TEST

START_TEST(one_job_per_subject_is_in_flight) { // others are: versions are not all that keeps order
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, _i, "null", "");
    search_fake_jitter(fake, 200, 1);
    start_relay();
    start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    for (int i = 0; i < 600; i++) {
        char sql[200];
        snprintf(sql, sizeof sql,
                 "insert into posts values ('r%d', '%d') on conflict (id) do update set title = excluded.title",
                 i % 3 ? i % 5 : i, i);
        sql_run(conn, sql);
    }
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, _i, fake, "null");
    ck_assert_int_eq(search_fake_overlaps(fake), 0);
    ck_assert_int_gt(search_fake_most_requests(fake), 1);
}
END_TEST

// A minute (ROWBELL_TEST_DOWN_S=60) is only more waiting than these seconds: pauses grow to 15 s and stay there.
START_TEST(a_target_that_is_away_is_waited_for) {
    PGconn *conn = fresh();
    const char *down_s = getenv("ROWBELL_TEST_DOWN_S");
    struct timespec down = {.tv_sec = down_s ? atoi(down_s) : 5};
    struct search_fake *fake = add_index(conn, _i, "null", ", \"max_in_flight\": 50");
    start_relay();
    start_dispatcher();
    sql_wait(conn, WAIT_MS, QUIET);
    time_t began = time(nullptr);
    search_fake_down(fake, true);
    sql_run(conn, "insert into posts select 'r' || i, 'row ' || i from generate_series(1, 400) i");
    sql_wait(conn, WAIT_MS,
             "select failing_since is not null and last_error <> '' from rowbell.subscription_state st join "
             "rowbell.subscriptions s on s.id = st.subscription_id and s.kind = 'index'");
    nanosleep(&down, nullptr); // this is what the test is about
    sql_run(
        conn,
        "update posts set title = title || '!' where n is null and id like '%7'; delete from posts where id like '%3'");
    int64_t tried = attempts_of_index(conn);
    // It is left alone in between: a batch at the start, then after 0.5, 1, 2, 4, 8, 15, 15, ... s.
    int64_t most = 50 * (6 + (time(nullptr) - began) / 10);
    ck_assert_msg(tried <= most, "%lld attempts while it was away, more than %lld", (long long)tried, (long long)most);
    search_fake_down(fake, false);
    sql_wait(conn, WAIT_MS + 15000, QUIET);
    compare(conn, _i, fake, "null");
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
    ck_assert_str_eq(
        sql_text(conn, "select failing_since is null from rowbell.subscription_state st join rowbell.subscriptions s "
                       "on s.id = st.subscription_id and s.kind = 'index'"),
        "t");
}
END_TEST

START_TEST(a_wrong_authorization_says_so) {
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, _i, "null", "");
    sql_run(conn, "update rowbell.subscriptions set secrets = '{plain:wrong}' where kind = 'index'");
    start_relay();
    start_dispatcher();
    sql_run(conn, "insert into posts values ('a', 'b')");
    sql_wait(conn, WAIT_MS,
             "select last_error like '%401%refuses our authorization%' from rowbell.subscription_state st join "
             "rowbell.subscriptions s on s.id = st.subscription_id and s.kind = 'index'");
    char sql[200];
    snprintf(sql, sizeof sql, "update rowbell.subscriptions set secrets = array['plain:%s'] where kind = 'index'",
             targets[_i].authorization);
    sql_run(conn, sql);
    wait_documents(conn, _i, fake, 1);
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
}
END_TEST

START_TEST(the_command_line_seals_indexes_and_rebuilds) {
    const struct target *target = target_of_this_login(_i);
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts select 'r' || i, 'row ' || i from generate_series(1, 1500) i");
    struct search_fake *fake = search_fake_start(target->kind, target->authorization);
    char file[] = "/tmp/rowbell-authorization-XXXXXX";
    int fd = mkstemp(file);
    ck_assert_int_gt(dprintf(fd, "%s\n", targets[_i].authorization), 0);
    close(fd);
    setenv("ROWBELL_SECRET_KEY", "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=", 1); // of the daemons, too
    const char *out, *err;
    int status = program_run("rowbell",
                             (const char *const[]){"subscription", "add", "index", targets[_i].name, "--target",
                                                   targets[_i].name, "--url", search_fake_url(fake), "--type",
                                                   "posts.*", "--authorization-file", file, "--allow-http", nullptr},
                             &out, &err);
    unlink(file);
    ck_assert_msg(status == 0, "%s", err);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.subscriptions where kind = 'index' and "
                                   "secrets[1] like 'sealed:2:%' and settings::text not like '%uthorization%'"),
                     1);
    start_relay();
    start_dispatcher();
    wait_documents(conn, _i, fake, 1500);
    sql_run(conn, "alter table posts disable trigger user; delete from posts where id = 'r7'");
    const char *const rebuild[] = {"index", "rebuild", targets[_i].name, "--json", nullptr};
    ck_assert_msg(program_run("rowbell", rebuild, &out, &err) == 0, "%s", err);
    ck_assert_msg(strstr(err, "1500 of about 1500 rows, 1 of 1 tables ready") ||
                      strstr(err, "1499 of about 1499 rows, 1 of 1 tables ready"),
                  "%s", err);
    ck_assert_msg(strstr(out, "\"posts\""), "%s", out);
    compare(conn, _i, fake, "null");
    ck_assert_int_eq(program_run("rowbell", (const char *const[]){"index", "rebuild", "nobody", nullptr}, &out, &err),
                     1);
    ck_assert_ptr_nonnull(strstr(err, "no subscription named 'nobody'"));
}
END_TEST

void engines_tests(Suite *suite) {
    TCase *engines = superuser_case(suite_case(suite, "engines", 150));
    add_long_loop_test(engines, the_command_line_seals_indexes_and_rebuilds, OPENSEARCH, TARGETS);
    add_long_loop_test(engines, a_wrong_authorization_says_so, OPENSEARCH, TARGETS);
    add_long_loop_test(engines, too_many_and_too_large_are_handled, OPENSEARCH, TARGETS);
    add_long_test(engines, without_versions_one_write_at_a_time);
    add_long_loop_test(engines, one_job_per_subject_is_in_flight, OPENSEARCH, MEILISEARCH);
    add_long_loop_test(engines, a_target_that_is_away_is_waited_for, OPENSEARCH, TARGETS);
    TCase *large = superuser_case(suite_long_case(suite, "large", 150));
    tcase_add_loop_test(large, what_is_too_much_for_one_reading_comes_with_the_next, OPENSEARCH, TARGETS);
}
