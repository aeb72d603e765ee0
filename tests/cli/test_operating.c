// What people watch an installation with, and `rowbell dev`.
#include "tests/cli/world.h"
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

START_TEST(test_status) {
    make_events();
    expect_status(RUN("status"), 0);
    ck_assert_msg(strstr(out, "critical: no process: rowbell-dispatcher, and ") == out, "%s", out);
    expect_text(out, "events pending             1\n");
    expect_text(out, "events poisoned            1\n");
    expect_text(out, "jobs poisoned              1\n");
    expect_text(out, "stream  ");
    expect_status(RUN("status", "--json"), 0);
    expect_json(
        "j -> 'events_pending' = '1' and j -> 'jobs_poisoned' = '1' and jsonb_array_length(j -> 'subscriptions') = 3 "
        "and jsonb_typeof(j -> 'stream_position') = 'number'");
}
END_TEST

START_TEST(test_status_watch) {
    set_up();
    struct daemon *status = daemon_start("rowbell", (const char *const[]){"status", "--watch", "--json", nullptr});
    daemon_wait_log(status, "\"events_pending\":0", HANG_MS);
    sql_run(conn, "select rowbell.declare_type('a.b'); select rowbell.record('a.b', 's')");
    daemon_wait_log(status, "\"events_pending\":1", HANG_MS);
    daemon_signal(status, SIGINT);
    ck_assert_int_eq(daemon_wait_exit(status, HANG_MS), 128 + SIGINT);
}
END_TEST

START_TEST(test_doctor) {
    set_up();
    static const struct {
        const char *sql;
        const char *says;
    } problems[] = {
        {"select 1", "no process: rowbell-dispatcher, rowbell-relay ("},
        {"select rowbell.publish('posts', scope => 'tenant'); alter table posts rename tenant to org",
         "column was renamed: public.posts (tenant is now org)"},
        {"select 1", "\n    select rowbell.publish_table('public.posts', "
                     "'{\"key\": [\"id\"], \"name\": \"posts\", \"scope\": \"org\", \"webhook\": true}')"},
        {"select rowbell.publish('posts'); alter table posts disable trigger \"~rowbell_update\"",
         "not captured: public.posts"},
        {"alter table posts enable trigger \"~rowbell_update\"; create table q (id int primary key) partition by range "
         "(id);"
         "select rowbell.publish('q'); create table q1 partition of q default",
         "some statements are captured in part: public.q (a partition lacks triggers"},
        {"create table base (id int primary key); select rowbell.publish('base'); create table child () inherits (base)",
         "not captured: public.child (written directly, its changes are missed)"},
        {"select rowbell.publish(t) from unnest('{posts,q,base}'::regclass[]) t; create table k (id int not null unique); select rowbell.publish('k', key => "
         "'{id}');"
         "alter table k drop constraint k_id_key",
         "key is not unique: public.k (id)"},
        {"drop table k", "table is gone: k"},
        {"update rowbell.events set poisoned_at = now(), retry_at = now(); insert into posts values ('p'); "
         "update rowbell.events set poisoned_at = now(), retry_at = now();"
         "insert into rowbell.events_set_aside select max(seq) from rowbell.events",
         "poisoned: events (1 could not be fanned out)"},
        {"select rowbell.set_wake('notify')", "prepared transactions may fail"},
    };
    for (size_t i = 0; i < sizeof problems / sizeof *problems; i++) {
        sql_run(conn, problems[i].sql);
        expect_status(RUN("doctor"), 5);
        expect_text(out, problems[i].says);
        expect_status(RUN("doctor", "--json"), 5);
        expect_json("jsonb_array_length(j) > 0 and j->0 ? 'remedy'");
    }
    // What it says to do helps.
    sql_run(
        conn,
        "delete from rowbell.published where name = 'k'; select rowbell.set_wake('poll'); delete from rowbell.events; "
        "delete from rowbell.events_set_aside");
    daemon_wait_log(daemon_start("rowbell-relay", (const char *const[]){nullptr}), "relay_started", HANG_MS);
    daemon_wait_log(daemon_start("rowbell-dispatcher", (const char *const[]){nullptr}), "dispatcher_started", HANG_MS);
    expect_status(RUN("doctor"), 0);
    ck_assert_str_eq(out, "nothing is wrong\n");
}
END_TEST

START_TEST(test_doctor_says_if_nothing_makes_events) {
    set_up();
    expect_status(RUN("doctor"), 5);
    expect_text(err, "no table is published");
    expect_status(RUN("doctor", "--json"), 5);
    ck_assert_ptr_null(strstr(err, "no table is published"));
    sql_run(conn, _i == 0 ? "select rowbell.publish_table('posts')" : "select rowbell.declare_type('a.b')");
    expect_status(RUN("doctor"), 5);
    ck_assert_ptr_null(strstr(err, "no table is published"));
}
END_TEST

static pid_t child_of(struct daemon *daemon, const char *name) {
    char pattern[64];
    snprintf(pattern, sizeof pattern, "rowbell-%s runs as process ", name);
    daemon_wait_log(daemon, pattern, HANG_MS); // a child may log its start first
    const char *found = strstr(daemon->log, pattern);
    ck_assert_ptr_nonnull(found);
    return atoi(found + strlen(pattern));
}

static struct daemon *start_dev(void) {
    static const char *const arguments[] = {"dev", "--listen", "127.0.0.1:0", nullptr};
    struct daemon *daemon = daemon_start("rowbell", arguments);
    daemon_wait_log(daemon, "event=relay_started", HANG_MS);
    daemon_wait_log(daemon, "event=dispatcher_started", HANG_MS);
    daemon_wait_log(daemon, "event=gateway_started", HANG_MS);
    return daemon;
}

// The process has ended, but its new parent may not have reaped it.
static bool is_gone(pid_t pid) {
    char path[64], stat[200] = "";
    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    FILE *file = fopen(path, "r");
    if (!file) {
        return true;
    }
    bool read = fgets(stat, sizeof stat, file) != nullptr;
    fclose(file);
    const char *state = strrchr(stat, ')');
    return !read || !state || state[2] == 'Z';
}

static bool are_gone(void *arg) {
    const pid_t *children = arg;
    return is_gone(children[0]) && is_gone(children[1]) && is_gone(children[2]);
}

START_TEST(test_dev_runs_all_and_stops_all) {
    set_up();
    expect_status(RUN("publish", "posts"), 0);
    struct receiver *receiver = receiver_start();
    add_endpoint("w", receiver_url(receiver));
    struct daemon *daemon = start_dev();
    sql_run(conn, "insert into posts values ('p1', 't1', 'x')");
    receiver_wait(receiver, 1, HANG_MS); // through relay and dispatcher, to this machine
    sql_wait(conn, HANG_MS, "select count(*) > 1 from rowbell.stream_log");
    pid_t children[] = {child_of(daemon, "relay"), child_of(daemon, "dispatcher"), child_of(daemon, "gateway")};
    daemon_signal(daemon, SIGINT);
    ck_assert_int_eq(daemon_wait_exit(daemon, HANG_MS), 0);
    ck_assert(are_gone(children));
}
END_TEST

START_TEST(test_dev_ends_with_any_of_its_children) {
    set_up();
    struct daemon *daemon = start_dev();
    pid_t children[] = {child_of(daemon, "relay"), child_of(daemon, "dispatcher"), child_of(daemon, "gateway")};
    kill(children[1], SIGKILL);
    ck_assert_int_eq(daemon_wait_exit(daemon, HANG_MS), 1);
    expect_text(daemon->log, "rowbell-dispatcher ended with signal 9, so the others were stopped");
    ck_assert(are_gone(children));

    daemon = start_dev(); // killed itself, it takes them along
    pid_t others[] = {child_of(daemon, "relay"), child_of(daemon, "dispatcher"), child_of(daemon, "gateway")};
    daemon_signal(daemon, SIGKILL);
    daemon_wait_exit(daemon, HANG_MS);
    wait_for(are_gone, others, HANG_MS, "the children to end");
    expect_status(RUN("dev", "--database-url", "postgres://nobody@127.0.0.1:1/x"), 3);
}
END_TEST

START_TEST(test_settings_of_the_database_do_not_end_a_command) {
    set_up();
    char sql[900];
    snprintf(sql, sizeof sql,
             "create function public.tell() returns trigger language plpgsql as $$ begin raise warning 'settings %%', "
             "concat_ws('|', current_setting('exit_on_error'), current_setting('idle_session_timeout'), "
             "coalesce(current_setting('transaction_timeout', true), '0'), current_setting('client_encoding')); "
             "return null; end $$; "
             "create trigger tell after insert on rowbell.subscriptions execute function public.tell(); "
             "alter database %s set exit_on_error = on; alter database %s set idle_session_timeout = '1h'; "
             "alter database %s set client_encoding = latin1",
             PQdb(conn), PQdb(conn), PQdb(conn));
    sql_run(fixture_admin(), sql);
    if (PQserverVersion(conn) >= 170000) {
        snprintf(sql, sizeof sql, "alter database %s set transaction_timeout = '1h'", PQdb(conn));
        sql_run(conn, sql);
    }
    expect_status(RUN("subscription", "add", "webhook", "a", "https://a.example/", "--type", "*"), 0);
    expect_text(err, "settings off|0|0|UTF8");
}
END_TEST

START_TEST(dev_passes_on_a_long_list) {
    set_up();
    char origins[800] = "https://a.example";
    for (int i = 0; i < 30; i++) {
        snprintf(origins + strlen(origins), sizeof origins - strlen(origins), ",https://a%d.example", i);
    }
    struct daemon *daemon = daemon_start("rowbell", WITH("dev", "--listen", "127.0.0.1:0", "--cors-origin", origins));
    daemon_wait_log(daemon, "Rowbell is ready", HANG_MS); // the gateway needs the flags that follow the list
    daemon_signal(daemon, SIGINT);
    ck_assert_int_eq(daemon_wait_exit(daemon, HANG_MS), 0);
}
END_TEST

START_TEST(dev_avoids_a_busy_port_and_says_when_it_is_ready) {
    set_up();
    struct sockaddr_in usual = {
        .sin_family = AF_INET, .sin_port = htons(8080), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int holder = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    setsockopt(holder, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    setsockopt(holder, SOL_SOCKET, SO_REUSEPORT, &(int){1}, sizeof(int)); // shared with this test of another login
    if (bind(holder, (struct sockaddr *)&usual, sizeof usual) == 0) {     // otherwise it is busy already
        listen(holder, 1);
    }
    struct daemon *daemon = daemon_start("rowbell", WITH("dev"));
    daemon_wait_log(daemon, "Ctrl-C stops it", HANG_MS);
    expect_text(daemon->log, "port 8080 is busy");
    expect_text(daemon->log, "Rowbell is ready. No table is published yet");
    int port = daemon_log_port(daemon, "listen");
    char url[64];
    const char *body;
    snprintf(url, sizeof url, "http://127.0.0.1:%d/", port);
    ck_assert_int_ne(port, 8080);
    expect_text(daemon->log, url);
    ck_assert_int_eq(http_get(url, &body), 200);
    daemon_signal(daemon, SIGINT);
    ck_assert_int_eq(daemon_wait_exit(daemon, HANG_MS), 0);

    expect_status(RUN("dev", "--listen", "127.0.0.1:8080"), 1); // a port that was asked for is not replaced
    expect_text(err, "address already in use");
    ck_assert_ptr_null(strstr(out, "is ready"));
    close(holder);
}
END_TEST

struct screen {
    int fd;
    char text[16384];
    const char *wanted;
};

static bool screen_shows(void *arg) {
    struct screen *screen = arg;
    size_t length = strlen(screen->text);
    ssize_t got = read(screen->fd, screen->text + length, sizeof screen->text - 1 - length);
    screen->text[length + (size_t)(got > 0 ? got : 0)] = '\0';
    return strstr(screen->text, screen->wanted) != nullptr;
}

START_TEST(a_long_command_shows_progress_only_on_a_terminal) {
    set_up();
    struct screen screen = {.fd = posix_openpt(O_RDWR | O_NOCTTY | O_NONBLOCK), .wanted = "waiting for the database, "};
    ck_assert(screen.fd >= 0 && grantpt(screen.fd) == 0 && unlockpt(screen.fd) == 0);
    int terminal = open(ptsname(screen.fd), O_RDWR | O_NOCTTY);
    char program[4096];
    snprintf(program, sizeof program, "%s/cli/rowbell", getenv("ROWBELL_TEST_BIN"));
    setenv("TERM", "xterm", 1);
    PGconn *holder = fixture_admin();
    sql_run(holder, "begin; lock table rowbell.stream_log");
    pid_t pid = fork();
    if (pid == 0) {
        dup2(terminal, STDOUT_FILENO);
        dup2(terminal, STDERR_FILENO);
        execl(program, program, "prune", "--database-url", database_url, (char *)nullptr);
        _exit(127);
    }
    wait_for(screen_shows, &screen, HANG_MS, "the wait to be shown");
    sql_run(holder, "rollback");
    screen.wanted = "\r\033[K0 events pruned";
    wait_for(screen_shows, &screen, HANG_MS, "the result in place of the progress");
    ck_assert_int_eq(waitpid(pid, nullptr, 0), pid);
    close(terminal);
    close(screen.fd);
    expect_status(RUN("prune"), 0);
    ck_assert_str_eq(err, "");
}
END_TEST

void operating_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "operating", 60);
    add_long_test(tcase, test_settings_of_the_database_do_not_end_a_command);
    tcase_add_test(tcase, test_status);
    add_long_test(tcase, test_status_watch);
    add_long_test(tcase, test_doctor);
    add_sampled_loop_test(tcase, test_doctor_says_if_nothing_makes_events, 0, 2);
    add_long_test(tcase, dev_passes_on_a_long_list);
    add_long_test(tcase, dev_avoids_a_busy_port_and_says_when_it_is_ready);
    add_long_test(tcase, a_long_command_shows_progress_only_on_a_terminal);
    tcase_add_test(tcase, test_dev_runs_all_and_stops_all);
    add_long_test(tcase, test_dev_ends_with_any_of_its_children);
}
