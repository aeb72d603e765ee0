// The console: commands run for a page over HTTP. What the page makes of them is in tests/cli/console/console.test.mjs.
#include "tests/cli/world.h"
#include <arpa/inet.h>
#include <curl/curl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static struct daemon *console;
static char address[64]; // "http://127.0.0.1:PORT"
static char bearer[600]; // "Authorization: Bearer ..."
static char answer[262144], answer_head[4096];

#define CONSOLE(...)                                                                                                   \
    start((const char *const[]){"console", "--listen", "127.0.0.1:0", __VA_ARGS__ __VA_OPT__(, ) nullptr})

static void start(const char *const *arguments) {
    console = daemon_start("rowbell", arguments);
    daemon_wait_log(console, "\n", HANG_MS);
    const char *path = strchr(console->log + strlen("http://"), '/'), *token = strstr(console->log, "#token=");
    ck_assert_ptr_nonnull(path);
    snprintf(address, sizeof address, "%.*s", (int)(path - console->log), console->log);
    if (token) {
        snprintf(bearer, sizeof bearer, "Authorization: Bearer %.*s", (int)strcspn(token + 7, "\n"), token + 7);
    }
}

static size_t keep(const char *bytes, char *into, size_t most, size_t length) {
    size_t there = strlen(into);
    ck_assert_uint_lt(there + length, most);
    memcpy(into + there, bytes, length);
    into[there + length] = 0;
    return length;
}
static size_t on_body(char *bytes, size_t size, size_t count, void *arg) {
    return keep(bytes, answer, sizeof answer, size * count);
}
static size_t on_head(char *bytes, size_t size, size_t count, void *arg) {
    return keep(bytes, answer_head, sizeof answer_head, size * count);
}

// body NULL: GET. Returns the status; `answer` has the body.
static long request(const char *path, const char *authorization, const char *body) {
    char url[128];
    long status = 0;
    snprintf(url, sizeof url, "%s%s", address, path);
    answer[0] = answer_head[0] = 0;
    CURL *curl = curl_easy_init();
    struct curl_slist *headers = authorization ? curl_slist_append(nullptr, authorization) : nullptr;
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_NOPROXY, "*");
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_head);
    if (body) {
        curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body);
    }
    CURLcode code = curl_easy_perform(curl);
    ck_assert_msg(code == CURLE_OK, "%s: %s", url, curl_easy_strerror(code));
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_slist_free_all(headers);
    curl_easy_cleanup(curl);
    return status;
}

static void expect_run(const char *body, long status) {
    long got = request("/run", bearer, body);
    ck_assert_msg(got == status, "%ld instead of %ld for %s: %s", got, status, body, answer);
    out = answer;
}

START_TEST(test_console_runs_commands) {
    make_events();
    CONSOLE();
    expect_run("{\"command\":\"event list\",\"options\":{\"state\":\"poisoned\",\"limit\":\"5\"}}", 200);
    expect_json("j -> 'exit' = '0' and j -> 'error' = 'null' and j -> 'output' -> 0 -> 'seq' = '2' and "
                "j ->> 'command' = 'rowbell event list --state=poisoned --limit=5'");
    expect_run("{\"command\":\"event show\",\"arguments\":[\"1\"]}", 200);
    expect_json("j -> 'output' ->> 'state' = 'fanned-out' and jsonb_array_length(j -> 'output' -> 'attempts') = 2");
    expect_run("{\"command\":\"status\"}", 200);
    expect_json(
        "j -> 'output' -> 'events_poisoned' = '1' and jsonb_array_length(j -> 'output' -> 'subscriptions') = 3 and "
        "j -> 'output' -> 'tables' -> 0 -> 'bytes' > '8000'");
    expect_run("{\"command\":\"attempt list\",\"options\":{\"subscription\":\"b\"}}", 200);
    expect_json("jsonb_array_length(j -> 'output') = 1 and j -> 'output' -> 0 ->> 'class' = 'http_5xx'");

    // A command that finds problems, and one that fails.
    expect_run("{\"command\":\"doctor\"}", 200);
    expect_json("j -> 'exit' = '5' and jsonb_array_length(j -> 'output') > 0 and j ->> 'error' like '%problem%'");
    expect_run("{\"command\":\"event show\",\"arguments\":[\"99\"]}", 200);
    expect_json("j -> 'exit' = '1' and j -> 'output' = 'null' and j ->> 'error' like '%there is no event 99%'");

    expect_run("{\"command\":\"event requeue\",\"options\":{\"id\":[\"2\",\"3\"],\"dry-run\":true}}", 200);
    expect_json(
        "j -> 'output' -> 'requeued' = '1' and j ->> 'command' = 'rowbell event requeue --id=2 --id=3 --dry-run'");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events where poisoned_at is not null"), 1);
    expect_run("{\"command\":\"event requeue\",\"options\":{\"id\":\"2\"}}", 200);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events where poisoned_at is not null"), 0);
    daemon_signal(console, SIGTERM);
    ck_assert_int_eq(daemon_wait_exit(console, HANG_MS), 0);
}
END_TEST

START_TEST(test_console_words_are_never_flags) {
    make_events();
    CONSOLE();
    expect_run("{\"command\":\"event show\",\"arguments\":[\"--help\"]}", 200);
    expect_json("j -> 'exit' = '2' and j -> 'output' = 'null'");
    expect_run("{\"command\":\"subscription show\",\"arguments\":[\"--database-url=postgres://elsewhere.example/x\"]}",
               200);
    expect_json("j -> 'exit' = '1' and j ->> 'error' like '%there is no subscription --database-url%'");
    expect_run("{\"command\":\"subscription show\",\"arguments\":[\"a'; rm -rf / $(id)\"]}", 200);
    expect_json("j ->> 'command' = 'rowbell subscription show ''a''\\''''; rm -rf / $(id)'''");
    expect_run("{\"command\":\"job list\",\"options\":{\"subscription\":\"--json\"}}", 200);
    expect_json("j -> 'exit' = '1' and j ->> 'error' like '%no subscription named ''--json''%'");
}
END_TEST

START_TEST(test_console_refuses) {
    static const struct {
        const char *body;
        long status;
    } bad[] = {
        {"", 400},
        {"{\"command\":\"status\"", 400},
        {"[]", 404},
        {"{}", 404},
        {"{\"command\":[\"status\"]}", 404},
        {"{\"command\":\"migrate\"}", 404},
        {"{\"command\":\"status --watch\"}", 404},
        {"{\"command\":\"secrets rekey\"}", 404},
        {"{\"command\":\"subscription rotate-secret\",\"arguments\":[\"a\"]}", 403},
        {"{\"command\":\"subscription add webhook\"}", 403},
        {"{\"command\":\"subscription set\"}", 403},
        {"{\"command\":\"subscription set\",\"options\":{\"dry-run\":true}}", 400},
        {"{\"command\":\"worker\"}", 404},
        {"{\"command\":\"subscription remove\",\"arguments\":[\"a\"]}", 404},
        {"{\"command\":\"console\"}", 404},
        {"{\"command\":\"status\",\"options\":{\"watch\":true}}", 400},
        {"{\"command\":\"status\",\"options\":{\"database-url\":\"postgres://elsewhere.example/x\"}}", 400},
        {"{\"command\":\"status\",\"options\":[]}", 400},
        {"{\"command\":\"event list\",\"options\":{\"limit\":5}}", 400},
        {"{\"command\":\"event list\",\"options\":{\"type\":true},\"arguments\":[\"--help\"]}", 400},
        {"{\"command\":\"event list\",\"options\":{\"type\":[true]},\"arguments\":[\"--help\"]}", 400},
        {"{\"command\":\"event list\",\"options\":{\"type=\":\"x\"}}", 400},
        {"{\"command\":\"job requeue\",\"options\":{\"all\":\"x\"}}", 400},
        {"{\"command\":\"event list\",\"options\":{\"limit\":[\"5\",false]}}", 400},
        {"{\"command\":\"event list\",\"options\":{\"\":\"5\"}}", 400},
        {"{\"command\":\"event list\",\"options\":{\"type state\":\"5\"}}", 400},
        {"{\"command\":\"subscription test\",\"arguments\":[\"a\"],\"options\":{\"ca-file\":\"/etc/passwd\"}}", 400},
        {"{\"command\":\"event show\",\"arguments\":\"1\"}", 400},
        {"{\"command\":\"event show\",\"arguments\":[1]}", 400},
    };
    make_events();
    CONSOLE();
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        expect_run(bad[i].body, bad[i].status);
    }
    char many[2000] = "{\"command\":\"event show\",\"arguments\":[\"1\"";
    for (int i = 0; i < 100; i++) {
        strcat(many, ",\"1\"");
    }
    strcat(many, "]}");
    expect_run(many, 400);
    ck_assert_int_eq(request("/run", bearer, nullptr), 405);
    ck_assert_int_eq(request("/", bearer, "{}"), 405);
    ck_assert_int_eq(request("/../etc/passwd", bearer, nullptr), 404);
    expect_run("{\"command\":\"status\"}", 200); // it goes on
}
END_TEST

// The page is public; its data needs the token.
START_TEST(test_console_asks_for_its_token) {
    static const char *const wrong[] = {nullptr, "Authorization: Bearer", "Authorization: Bearer x",
                                        "Authorization: Basic eDp5"};
    make_events();
    CONSOLE();
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        ck_assert_int_eq(request("/run", wrong[i], "{\"command\":\"status\"}"), 401);
    }
    ck_assert_int_eq(request("/commands", nullptr, "{}"), 401);
    bearer[strlen(bearer) - 1] ^= 1;
    ck_assert_int_eq(request("/run", bearer, "{\"command\":\"status\"}"), 401);
    ck_assert_int_eq(request("/", nullptr, nullptr), 200);
    expect_text(answer, "<title>Rowbell console</title>");
    expect_text(answer_head, "Content-Security-Policy: default-src 'none'; script-src 'self';");
    ck_assert_int_eq(request("/console.js", nullptr, nullptr), 200);
    ck_assert_int_eq(request("/console.css", nullptr, nullptr), 200);
    ck_assert_ptr_null(strstr(console->log, "postgres://"));
}
END_TEST

static const char *token_file(const char *text) {
    static char path[64];
    strcpy(path, "/tmp/rowbell-token-XXXXXX");
    int file = mkstemp(path);
    ck_assert_int_ge(file, 0);
    ck_assert_int_eq(write(file, text, strlen(text)), (ssize_t)strlen(text));
    close(file);
    return path;
}

START_TEST(test_console_token_file) {
    make_events();
    const char *path = token_file("a token of mine\n");
    expect_status(RUN("console", "--token-file", path), 2);
    expect_text(err, "its first line must be 16 to 512 printable characters");
    unlink(path);
    expect_status(RUN("console", "--token-file", path), 1);
    expect_text(err, "No such file");
    path = token_file("correct-horse-battery\nsecond line\n");
    CONSOLE("--token-file", path);
    unlink(path);
    ck_assert_ptr_null(strstr(console->log, "token"));
    strcpy(bearer, "Authorization: Bearer correct-horse-battery");
    expect_run("{\"command\":\"status\"}", 200);
}
END_TEST

START_TEST(test_console_read_only) {
    make_events();
    CONSOLE("--read-only");
    expect_run("{\"command\":\"job cancel\",\"arguments\":[\"b\",\"1\"]}", 403);
    expect_run("{\"command\":\"event requeue\",\"options\":{\"all\":true}}", 403);
    expect_run("{\"command\":\"event requeue\",\"options\":{\"all\":true,\"dry-run\":\"true\"}}", 403);
    // --dry-run must not become the subscription's name.
    expect_run("{\"command\":\"job requeue\",\"options\":{\"all\":true,\"subscription\":true,\"dry-run\":true}}", 400);
    expect_run("{\"command\":\"event requeue\",\"options\":{\"all\":true,\"dry-run\":true}}", 200);
    expect_json("j -> 'output' -> 'requeued' = '1'");
    expect_run("{\"command\":\"job list\"}", 200);
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.events where poisoned_at is not null"), 1);
    ck_assert_str_eq(sql_text(conn, "select string_agg(state, ' ') from rowbell.jobs_waiting"), "poisoned");
}
END_TEST

START_TEST(test_console_starts_with_an_error) {
    set_up();
    expect_status(RUN("console", "--listen", "nonsense"), 2);
    expect_text(err, "nonsense");
    expect_status(RUN("console", "--database-url", "postgres://127.0.0.1:1/x"), 3);
    CONSOLE();
    expect_status(RUN("console", "--listen", address + strlen("http://")), 1);
    expect_text(err, "address already in use");
}
END_TEST

// A request on a socket of its own whose answer is read later.
static int send_request(const char *body) {
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(strrchr(address, ':') + 1))};
    inet_pton(AF_INET, "127.0.0.1", &to.sin_addr);
    int handle = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(connect(handle, (struct sockaddr *)&to, sizeof to), 0);
    char text[2000];
    int length = snprintf(text, sizeof text,
                          "POST /run HTTP/1.1\r\nHost: x\r\nConnection: close\r\n%s\r\nContent-Length: %zu\r\n\r\n%s",
                          bearer, strlen(body), body);
    ck_assert_int_eq(write(handle, text, (size_t)length), length);
    return handle;
}

static void read_answer(int handle) {
    size_t length = 0;
    ssize_t got;
    while ((got = read(handle, answer + length, sizeof answer - 1 - length)) > 0) {
        length += (size_t)got;
    }
    answer[length] = 0;
    close(handle);
}

#define WAITING "select count(*) from pg_stat_activity where wait_event_type = 'Lock' and datname = current_database()"

// Slow reads leave room for actions.
START_TEST(test_console_bounds_what_runs) {
    int handles[8];
    make_events();
    CONSOLE();
    PGconn *other = fixture_connect();
    sql_run(other, "begin; lock table rowbell.events in access exclusive mode");
    for (size_t i = 0; i < 6; i++) {
        handles[i] = send_request("{\"command\":\"event list\"}");
    }
    sql_wait(conn, HANG_MS, "select (" WAITING ") = 6");
    expect_run("{\"command\":\"doctor\"}", 503);
    expect_json("j ->> 'error' like 'too many commands are running%'");
    for (size_t i = 6; i < 8; i++) {
        handles[i] = send_request("{\"command\":\"event requeue\",\"options\":{\"all\":true}}");
    }
    sql_wait(conn, HANG_MS, "select (" WAITING ") = 8");
    expect_run("{\"command\":\"subscription pause\",\"arguments\":[\"a\"]}", 503);
    sql_run(other, "rollback");
    for (size_t i = 0; i < 8; i++) {
        read_answer(handles[i]);
        expect_text(answer, "HTTP/1.1 200 OK");
        expect_text(answer, "\"exit\":0");
    }
    expect_run("{\"command\":\"event list\"}", 200);
}
END_TEST

START_TEST(test_console_ends_with_what_runs) {
    make_events();
    CONSOLE();
    PGconn *other = fixture_connect();
    sql_run(other, "begin; lock table rowbell.events in access exclusive mode");
    int handle = send_request("{\"command\":\"event list\"}");
    sql_wait(conn, HANG_MS, WAITING);
    daemon_signal(console, SIGINT);
    read_answer(handle);
    expect_text(answer, "HTTP/1.1 503 ");
    expect_text(answer, "the console ends");
    ck_assert_int_eq(daemon_wait_exit(console, HANG_MS), 0);
    sql_run(other, "rollback");
}
END_TEST

START_TEST(test_console_edits_webhooks_without_local_files) {
    static const char *const commands[] = {"add webhook", "set", "rotate-secret"};
    static const char *const flags[] = {"secret-file", "ca", "client-certificate", "client-key", "header"};
    make_events();
    expect_status(RUN("console", "--read-only", "--edit-webhooks"), 2);
    CONSOLE("--edit-webhooks");
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        for (size_t k = 0; k < sizeof flags / sizeof *flags; k++) {
            char body[200];
            snprintf(body, sizeof body, "{\"command\":\"subscription %s\",\"options\":{\"%s\":\"/etc/passwd\"}}",
                     commands[i], flags[k]);
            expect_run(body, 400);
        }
    }
    expect_run("{\"command\":\"subscription rotate-secret\",\"arguments\":[\"a\"]}", 200);
    expect_json("j -> 'output' ->> 'secret' like 'whsec%'");
    expect_text(answer_head, "Cache-Control: no-store");
}
END_TEST

#define INSERT_SAMPLE(age)                                                                                             \
    "insert into rowbell.history values (now() - interval '" age "', 0, 0, 0, 0, 0, null, null, 0);"

START_TEST(test_console_caches_until_an_action) {
    static const char history[] = "{\"command\":\"history\"}";
    make_events();
    CONSOLE();
    sql_run(conn, INSERT_SAMPLE("1 minute"));
    // On a slow machine the cache can expire between two requests, so this tries several times.
    char fresh[32];
    int tries = 0;
    do {
        ck_assert_int_lt(++tries, 10);
        expect_run(history, 200);
        sql_run(conn, "update rowbell.history set backlog = backlog + 1");
        snprintf(fresh, sizeof fresh, "\"backlog\":%d", tries);
        expect_run(history, 200);
    } while (strstr(answer, fresh));
    ck_assert_int_eq(request("/run", nullptr, history), 401);
    expect_run("{\"command\":\"subscription pause\",\"arguments\":[\"a\"]}", 200);
    expect_run(history, 200);
    expect_text(answer, fresh);

    // A request with filters never gets the cached answer.
    expect_run("{\"command\":\"attempt errors\"}", 200);
    expect_run("{\"command\":\"attempt errors\",\"options\":{\"class\":\"dns\"}}", 200);
    expect_text(answer, "--class=dns");

    // Nor does one with other switches.
    expect_run("{\"command\":\"status\",\"options\":{\"brief\":true}}", 200);
    expect_text(answer, "\"rowbell status --brief\"");
    expect_run("{\"command\":\"status\"}", 200);
    expect_text(answer, "\"rowbell status\"");
}
END_TEST

START_TEST(a_brief_doctor_has_five_findings_of_a_kind) {
    set_up();
    // Each has an error of its own, so the findings are not merged.
    sql_run(conn, "select rowbell.add_webhook('w' || i, 'https://w.example/', '{*}', "
                  "all_scopes => true) from generate_series(1, 8) i;"
                  "update rowbell.subscriptions set state = 'disabled' where name like 'w_';"
                  "insert into rowbell.subscription_state (subscription_id, last_error)"
                  "  select id, name || repeat(' long', 100) from rowbell.subscriptions where name like 'w_'"
                  "  on conflict (subscription_id) do update set last_error = excluded.last_error");
    expect_status(RUN("doctor", "--json", "--brief"), 5);
    expect_json("jsonb_path_query_array(j, '$[*] ? (@.problem == \"disabled\" && @.detail_is_cut == true).omitted')"
                " = '[0, 0, 0, 0, 3]'");
    expect_json("(select max(length(f ->> 'detail')) <= 400 from jsonb_array_elements(j) f)");
    expect_status(RUN("doctor", "--json"), 5);
    expect_json("jsonb_array_length(jsonb_path_query_array(j, '$[*] ? (@.problem == \"disabled\")')) = 8");
}
END_TEST

START_TEST(test_history_samples_the_last_minute) {
    set_up();
    sql_run(conn, "begin"); // now() stays the same
    sql_run(conn, INSERT_SAMPLE("168 hours 1 minute") INSERT_SAMPLE("1 minute") INSERT_SAMPLE("-1 day"));
    sql_run(conn, "select rowbell.declare_type('order.paid', 'x', true);"
                  "select rowbell.record('order.paid', 'order/' || n) from generate_series(1, 30) n;"
                  "update rowbell.events set occurred_at = now() - interval '40 seconds'");
    // Of the last two attempts, only the slow one ended within the minute.
    sql_run(conn,
            "insert into rowbell.attempts (subscription_id, event_seq, attempt, started_at, total_ms, class) "
            "select 1, 1, 1, now() - interval '10 seconds', n, 'delivered' from generate_series(1, 99) n union all "
            "select 1, 1, 1, now() - interval '70 seconds', unnest('{5, 20000}'::int[]), 'timeout'");
    sql_run(conn, "select rowbell.sample_history(); select rowbell.sample_history(); commit");
    ck_assert_int_eq(sql_int(conn, "select count(*) from rowbell.history"), 2);
    expect_status(RUN("history", "--json"), 0);
    expect_json(
        "j -> 1 @> '{\"oldest_due_seconds\": 40, \"failing\": 0, \"backlog\": 30, \"delivered\": 99, \"failed\": 1, "
        "\"p99_ms\": 99, \"events_per_second\": 0.5}'");
}
END_TEST

START_TEST(a_longer_history_is_kept_and_merged) {
    set_up();
    sql_run(conn,
            "insert into rowbell.history select now() - ago * interval '1 minute', 0, 0, ago, 10, ago % 2, 5, 1, 0"
            "  from unnest('{10, 20, 130, 131, 9000}'::int[]) ago;"
            "select rowbell.sample_history()");
    expect_status(RUN("history", "--range", "15m", "--json"), 0);
    expect_json("jsonb_path_query_array(j, '$[*].backlog') = '[10, 0]'");
    expect_status(RUN("history", "--range", "7d", "--json"), 0);
    expect_json("jsonb_path_query_array(j, '$[*].backlog') = '[9000, 131]'");
    expect_status(RUN("history", "--range", "6h", "--json"), 0);
    expect_json("j -> 0 @> '{\"age_seconds\": 7560, \"backlog\": 131, \"delivered\": 10, \"failed\": 0.5}'");
    expect_status(RUN("history", "--range", "8d"), 2);
    expect_text(err, "--range 8d: expected 1m to 7d");
}
END_TEST

// No dispatcher runs, so a command that followed the backfill would never end.
START_TEST(the_console_does_not_wait_for_a_backfill) {
    set_up();
    sql_run(conn, "select rowbell.publish('posts'); select rowbell.add_worker('copier', '{posts.*}')");
    CONSOLE();
    expect_run("{\"command\":\"backfill start\",\"arguments\":[\"copier\"],\"options\":{\"no-wait\":[]}}", 200);
    expect_json("j ->> 'command' = 'rowbell backfill start --no-wait copier'");
}
END_TEST

START_TEST(jobs_are_counted_by_state) {
    set_up();
    add_endpoint("a", "https://a.example/");
    add_endpoint("b", "https://b.example/");
    sql_run(
        conn,
        "insert into rowbell.jobs (subscription_id, event_seq, lease_until)"
        "  select s.id, n, now() + (n - 1.5) * interval '1 hour' from rowbell.subscriptions s, generate_series(1, 3) n"
        "   where s.name in ('a', 'b');"
        "insert into rowbell.jobs_waiting (subscription_id, event_seq, state, run_at)"
        "  select s.id, 10 * k.place + n, k.state, now() from rowbell.subscriptions s,"
        "         unnest('{waiting,held,poisoned,cancelled}'::text[]) with ordinality k (state, place),"
        "         generate_series(1, k.place + 2) n where s.name in ('a', 'b')");
    expect_status(RUN("job", "count", "--json"), 0);
    expect_json("jsonb_path_query_array(j, '$[*].jobs') = '[2, 4, 6, 8, 10, 12]' and j -> 1 ->> 'state' = 'running'");
    expect_status(RUN("job", "count", "--subscription", "b", "--json"), 0);
    expect_json("jsonb_path_query_array(j, '$[*].jobs') = '[1, 2, 3, 4, 5, 6]' and not j @> '[{\"at_least\": true}]'");
    expect_status(RUN("job", "count", "--subscription", "c"), 1);
    expect_text(err, "there is no subscription named 'c'");
}
END_TEST

START_TEST(the_body_that_is_shown_is_the_one_that_was_sent) {
    set_up();
    expect_status(RUN("publish", "posts"), 0);
    struct receiver *receiver = receiver_start();
    add_endpoint("w", receiver_url(receiver));
    sql_run(conn, "insert into posts values ('p \"1\"/é', 't1', 'x');"
                  "select rowbell.declare_type('order.paid', 'x', true);"
                  "select rowbell.record('order.paid', 'order/1', '{\"price\": 1.10, \"note\": \"a\\nb\"}');"
                  "select rowbell.record('order.paid', null)");
    daemon_start("rowbell-relay", nullptr);
    daemon_start("rowbell-dispatcher", WITH("--allow-egress", "127.0.0.1"));
    receiver_wait(receiver, 3, HANG_MS);
    for (int i = 0; i < 3; i++) {
        struct received sent = receiver_get(receiver, i);
        expect_status(RUN("event", "show", received_header(&sent, "webhook-id"), "--body"), 0);
        ck_assert_str_eq(out, sent.body);
    }
}
END_TEST

START_TEST(test_history_is_sampled_by_a_dispatcher) {
    set_up();
    daemon_start("rowbell-dispatcher", nullptr);
    sql_wait(conn, HANG_MS, "select count(*) from rowbell.history");
    expect_status(RUN("history", "--json"), 0);
    expect_json("j -> 0 @> '{\"backlog\": 0, \"p99_ms\": null, \"events_per_second\": null}'");
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tests = suite_case(suite, "console", 120);
    tcase_add_test(tests, test_console_runs_commands);
    add_long_test(tests, test_console_words_are_never_flags);
    add_long_test(tests, test_console_refuses);
    tcase_add_test(tests, test_console_asks_for_its_token);
    add_long_test(tests, test_console_token_file);
    tcase_add_test(tests, test_console_read_only);
    add_long_test(tests, test_console_starts_with_an_error);
    add_long_test(tests, test_console_bounds_what_runs);
    add_long_test(tests, test_console_ends_with_what_runs);
    add_long_test(tests, test_console_edits_webhooks_without_local_files);
    add_long_test(tests, test_console_caches_until_an_action);
    add_long_test(tests, a_brief_doctor_has_five_findings_of_a_kind);
    add_long_test(tests, test_history_samples_the_last_minute);
    add_long_test(tests, a_longer_history_is_kept_and_merged);
    add_long_test(tests, the_console_does_not_wait_for_a_backfill);
    add_long_test(tests, jobs_are_counted_by_state);
    add_long_test(tests, the_body_that_is_shown_is_the_one_that_was_sent);
    add_long_test(tests, test_history_is_sampled_by_a_dispatcher);
}

int main(void) {
    return suite_main("console", add_tests);
}
