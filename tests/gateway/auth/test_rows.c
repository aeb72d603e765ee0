// Streams of single rows, and grants for rows and prefixes (docs/browsers/rows.md, G7).
#include "common/base/buffer.h"
#include "tests/gateway/auth/world.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BY_HEADER "--auth", "header", "--trusted-peer", "127.0.0.1", "--grants-header", "X-Grants"

// grants is JSON in which ' stands for ". Position 0 opens a fresh stream.
static struct sse_client *open_with(const struct gateway *gateway, const char *grants, const char *query,
                                    int64_t position) {
    char json[4000], target[4000];
    snprintf(json, sizeof json, "%s", grants);
    for (char *quote = json; (quote = strchr(quote, '\''));) {
        *quote = '"';
    }
    snprintf(target, sizeof target, "/events?%s", query);
    return open_as(gateway, target, "X-Grants: %s\r\nLast-Event-ID: %" PRId64 "\r\n", json, position);
}

// The letter gives the position. In scopes, | stands for the separator. Every stream receives the final damage marker.
static const char append_entries[] =
    "insert into rowbell.stream_log (stream_id, position, prev, event_seq, scope, name, key, op)"
    " select 1, newest + ascii(letter) - 96, newest + ascii(letter) - 97, 1, replace(scope, '|', chr(31)), name, key,"
    "        case name when '' then 'damaged' else 'delete' end"
    "   from (select max(position) as newest from rowbell.stream_log) l, (values"
    "   ('a', 'acme', 'posts', 'p1'),       ('b', 'acme', 'posts', 'p10'),     ('c', 'acme', 'posts', 'P1'),"
    "   ('d', 'acme', 'posts', 'p1/c1'),    ('e', 'acme', 'posts', 'p1%2Fc1'), ('f', 'acme', 'posts2', 'p1'),"
    "   ('g', 'acme', 'posts/p1', 'c1'),    ('h', 'acme', 'posts', null),      ('i', 'acme2', 'posts', 'p1'),"
    "   ('j', 'acme2', 'posts', null),      ('k', '*', 'posts', null),         ('l', '*', 'tags', null),"
    "   ('m', null, 'posts', 'p1'),         ('n', 'acme|red', 'tags', '1'),    ('o', 'acme|red2', 'tags', '2'),"
    "   ('p', 'acme|red|x', 'tags', '3'),   ('q', 'acme2|red', 'tags', '4'),   ('r', 'acme/red', 'tags', '5'),"
    "   ('s', 'acme|', 'tags', '6'),        ('t', '|red', 'tags', '7'),        ('u', 'acme', 'posts', ''),"
    "   ('v', null, 'posts', null),         ('w', '*', '', null)) as e (letter, scope, name, key);"
    "select pg_notify('rowbell_stream', max(position)::text) from rowbell.stream_log";

static const struct {
    const char *grants; // NULL: --auth none
    const char *query, *letters;
} streams[] = {
    {"['acme']", "", "abcdefghklu"},
    {"['acme']", "subject=posts/p1", "ahk"},
    {"['acme']", "subject=posts/p1/c1", "dhk"},
    {"['acme']", "subject=posts/p1%252Fc1", "ehk"},
    {"['acme']", "subject=posts/p10&subject=posts/p1&subject=posts/p1", "abhk"},
    {"['acme']", "subject=posts/p1&table=posts2", "afhk"},
    {"['acme']", "subject=posts/p1&table=posts", "abcdehku"},
    {"['acme']", "subject=tags/1", "l"},
    {"['mallory']", "subject=posts/p1", "k"},
    {"['*']", "subject=posts/p1", "ahijk"},
    {"[{'scope':'acme','subject':'posts/p1'}]", "", "ahk"},
    {"[{'scope':'acme','subject':'posts/p1'}]", "table=posts&table=tags&table=posts2", "ahk"},
    {"[{'scope':'acme','subject':'posts/p1'}]", "subject=posts/p10&subject=tags/1", "hk"},
    {"[{'scope':'acme','subject':'tags/1'}]", "", "l"},
    {"[{'scope':['acme','red'],'subject':'tags/1'}]", "", "ln"},
    {"[{'scope':null,'subject':'posts/p1'}]", "", "kmv"},
    {"[{'scope':null,'subject_prefix':'posts'}]", "", "kmv"},
    {"[{'scope':'acme','subject_prefix':'posts/p1'}]", "", "adhk"},
    {"[{'scope':'acme','subject_prefix':'posts'}]", "", "abcdehku"},
    {"[{'scope':'acme','subject_prefix':'post'}]", "", ""},
    {"['acme2',{'scope':'acme','subject':'posts/p10'}]", "", "bhijkl"},
    {"[['acme','red']]", "", "kln"},
    {"['acme/red']", "", "klr"},
    {"['acme\\u001fred']", "", "kl"},
    {"[{'scope_prefix':'acme'}]", "", "abcdefghklnopsu"},
    {"[{'scope_prefix':'acme'}]", "subject=tags/2&subject=tags/4", "lo"},
    {"[{'scope_prefix':['acme','red']}]", "", "klnp"},
    {"[{'scope_prefix':'acm'},{'scope_prefix':'ACME'},{'scope_prefix':'red'},{'scope_prefix':'%'}]", "", "kl"},
    {"[['acme','red'],{'scope_prefix':'acme'},{'scope_prefix':['acme','red']}]", "table=tags", "lnops"},
    {"['*',{'scope_prefix':'acme'}]", "table=tags", "lnopqrst"},
    {nullptr, "subject=posts/p1", "ahijkmv"},
    {nullptr, "subject=tags/1&table=posts2", "fln"},
};
constexpr int STREAMS = sizeof streams / sizeof streams[0];
enum : int { LIVE, FROM_RING, FROM_LOG, FROM_LOG_WITHOUT_INDEXES, WAYS };

START_TEST(filters_and_grants_select_exactly_their_rows) {
    fresh_database();
    int64_t start = log_newest();
    if (_i == FROM_LOG_WITHOUT_INDEXES) {
        sql_run(db, "drop index rowbell.stream_log_subject, rowbell.stream_log_tenant");
    }
    if (_i != LIVE) {
        sql_run(db, append_entries);
    }
    const char *ring = _i >= FROM_LOG ? "1" : "100";
    struct gateway guarded = gateway_start(WITH(BY_HEADER, "--allow-all-scopes", "--ring", ring));
    struct gateway open = gateway_start(WITH("--ring", ring));
    struct sse_client *clients[STREAMS];
    for (size_t i = 0; i < STREAMS; i++) {
        const char *grants = streams[i].grants;
        clients[i] = open_with(grants ? &guarded : &open, grants ? grants : "", streams[i].query, start);
        ck_assert_int_eq(status_of(clients[i]), 200);
    }
    if (_i == LIVE) {
        sql_run(db, append_entries);
    }
    for (size_t i = 0; i < STREAMS; i++) {
        struct buffer letters = {0};
        const char *at = sse_wait(clients[i], "event: reset", SOON_MS);
        for (; (at = strstr(at, "event: change")); at++) {
            buffer_char(&letters, (char)('a' + strtoll(strstr(at, "\nid: ") + 5, nullptr, 10) - start - 1));
        }
        ck_assert_msg(strcmp(buffer_cstr(&letters), streams[i].letters) == 0, "stream %zu (%s): '%s' instead of '%s'",
                      i, streams[i].query, buffer_cstr(&letters), streams[i].letters);
        buffer_free(&letters);
    }
}
END_TEST

START_TEST(one_invalid_entry_refuses_the_grant) {
    static const char *const entries[] = {
        "{}",
        "[]",
        "null",
        "['acme']",
        "['acme','']",
        "['acme','*']",
        "['acme',null]",
        "['acme',['red']]",
        "[1,2,3,4,5]",
        "{'scope':'acme'}",
        "{'subject':'posts/p1'}",
        "{'scope_prefix':''}",
        "{'scope_prefix':[]}",
        "{'scope_prefix':null}",
        "{'scope_prefix':'*'}",
        "{'scope_prefix':'acme','subject':'posts/p1'}",
        "{'scope':'acme','subjects':'posts/p1'}",
        "{'scope':'*','subject':'posts/p1'}",
        "{'scope':'','subject':'posts/p1'}",
        "{'scope':'acme','subject':null}",
        "{'scope':'acme','subject':'posts'}",
        "{'scope':'acme','subject':'posts/'}",
        "{'scope':'acme','subject':'posts/*'}",
        "{'scope':'acme','subject_prefix':''}",
        "{'scope':'acme','subject_prefix':'*'}",
        "{'scope':'acme','subject_prefix':'posts/'}",
        "{'scope':'acme','subject_prefix':'posts/p1/'}",
        "{'scope':'acme','subject':'posts/p1','op':'update'}",
        "{'scope':'acme','subject':'posts/p1','subject_prefix':'posts'}",
        "{",
    };
    fresh_database();
    struct gateway gateway = gateway_start(WITH(BY_HEADER, "--allow-all-scopes"));
    for (size_t i = 0; i < sizeof entries / sizeof entries[0]; i++) {
        char grants[200];
        snprintf(grants, sizeof grants, "['acme',{'scope_prefix':'acme'},%s]", entries[i]);
        ck_assert_msg(status_of(open_with(&gateway, grants, "", 0)) == 403, "%s", entries[i]);
    }
    ck_assert_int_eq(status_of(open_with(&gateway, "['a']\r\nX-Grants: ['b']", "", 0)), 403);
    ck_assert_int_eq(status_of(sse_open(gateway.port, "/events", nullptr)), 401);
    // A proxy that does not know the header would pass on the client's.
    ck_assert_int_eq(status_of(sse_open(gateway.port, "/events", "X-Rowbell-Scopes: acme\r\n")), 401);
    struct gateway without_flag = gateway_start(WITH("--auth", "header", "--trusted-peer", "127.0.0.1"));
    ck_assert_int_eq(status_of(open_with(&without_flag, "['acme']", "", 0)), 401);
}
END_TEST

START_TEST(invalid_and_misspelled_row_filters_are_refused) {
    static const char *const queries[] = {
        "subjects=posts/p1",   "Subject=posts/p1",     "subject[]=posts/p1",
        "subjcet=posts/p1",    "subject_prefix=posts", "subject",
        "subject=posts",       "subject=posts/",       "subject=/p1",
        "subject=posts/*",     "subject=posts/a%20b",  "subject=posts/p1,posts/p2",
        "subject=posts/%252f", "subject=posts/%2541",  "subject=posts/%2500",
        "subject=posts/%252",
    };
    fresh_database();
    struct gateway gateway = gateway_start(nullptr);
    for (size_t i = 0; i < sizeof queries / sizeof queries[0]; i++) {
        ck_assert_msg(status_of(open_with(&gateway, "", queries[i], 0)) == 400, "%s", queries[i]);
    }
    ck_assert_int_eq(status_of(open_with(&gateway, "", "subject=posts/%25C3%25A9&sub=1", 0)), 200);
}
END_TEST

START_TEST(row_filters_and_rules_are_bounded) {
    fresh_database();
    struct gateway gateway = gateway_start(WITH(BY_HEADER, "--max-per-scopes", "2"));
    for (int excess = 0; excess <= 1; excess++) {
        struct buffer query = {0}, grants = {0};
        for (int i = 0; i < 64 + excess; i++) {
            buffer_format(&query, i % 2 ? "&table=t%d" : "&subject=posts/%d", i);
            buffer_format(&grants, "%c{'scope':'acme','subject':'posts/%d'}", i > 0 ? ',' : '[', i);
        }
        buffer_char(&grants, ']');
        ck_assert_int_eq(status_of(open_with(&gateway, "['acme']", query.bytes, 0)), excess ? 400 : 200);
        ck_assert_int_eq(status_of(open_with(&gateway, grants.bytes, "", 0)), excess ? 403 : 200);
        buffer_clear(&query);
        buffer_format(&query, "subject=posts/%0*d", 1024 + excess, 1);
        ck_assert_int_eq(status_of(open_with(&gateway, "['globex']", query.bytes, 0)), excess ? 400 : 200);
        buffer_free(&query);
        buffer_free(&grants);
    }
    check_come_again(open_with(&gateway, "[{'scope':'acme','subject':'tags/1'}]", "", 0)); // acme's third stream
}
END_TEST

START_TEST(a_callout_grants_rows_within_its_tables) {
    fresh_database();
    struct gateway gateway = gateway_start(WITH("--auth", "callout", "--callout-url", app_start("/")));
    app_answer(
        200,
        "{\"scopes\":[{\"scope\":7,\"subject\":\"posts/p0\"},{\"scope\":7,\"subject\":\"tags/t1\"}],\"tables\":[\"tags\"]}");
    const char *queries[] = {"", "subject=posts/p0&subject=tags/t0&subject=tags/t1"};
    for (size_t i = 0; i < 2; i++) {
        struct sse_client *client = open_with(&gateway, "", queries[i], log_newest());
        append("'7'", "posts", "p", 1);
        wait_position(client, append("'7'", "tags", "t", 2));
        ck_assert_int_eq(count_of(sse_bytes(client), "event: change"), 1);
    }
    app_answer(200, "{\"scopes\":[7,{\"subject\":\"posts/p0\"}]}");
    check_come_again(sse_open(gateway.port, "/events", nullptr));
    app_stop();
}
END_TEST

START_TEST(a_busy_foreign_row_causes_no_reset) {
    fresh_database();
    int64_t start = log_newest();
    sql_run(db, "insert into rowbell.stream_log (stream_id, position, prev, event_seq, scope, name, key, op)"
                " select 1, position + i, position + i - 1, i, 'globex', 'posts', 'busy', 'update'"
                "   from rowbell.stream_log, generate_series(1, 50001) as i");
    int64_t own = append("'acme'", "posts", "p", 1);
    struct gateway gateway = gateway_start(WITH(BY_HEADER, "--ring", "1"));
    // Above the scan limit, and then only above the replay limit.
    for (int64_t position = start; position <= start + 48000; position += 48000) {
        struct sse_client *client = open_with(&gateway, "['acme']", "subject=posts/busy&subject=posts/p0", position);
        wait_position(client, own);
        ck_assert(has(client, "\"p0\"") && !has(client, "busy"));
        sse_wait(open_with(&gateway, "['globex']", "subject=posts/busy", position), "replay_limit", SOON_MS);
    }
}
END_TEST

START_TEST(deletes_key_changes_and_scope_moves_obey_row_filters) {
    static const struct {
        const char *grants, *query, *story; // keys, with the first letter of each op
    } readers[] = {
        {"[['acme','red']]", "", "1c 2c 2d 1d "},
        {"[['acme','blue']]", "subject=docs/1", "1c 1d "},
        {"[{'scope':['acme','red'],'subject':'docs/1'}]", "", "1c 1d "},
        {"[{'scope_prefix':'acme'}]", "subject=docs/3", "3c 3d "},
        {"[{'scope_prefix':'acme\\u001fred'}]", "", "3c "},
        {"['acme']", "", ""},
    };
    fresh_database();
    sql_run(db, "create table docs (id int primary key, tenant text, team text)");
    const char *out, *err;
    ck_assert_int_ne(program_run("rowbell", WITH("publish", "docs", "--scope", ""), &out, &err), 0);
    ck_assert_int_ne(program_run("rowbell", WITH("publish", "docs", "--scope", "tenant,"), &out, &err), 0);
    ck_assert_int_eq(program_run("rowbell", WITH("publish", "docs", "--scope", "tenant,team"), &out, &err), 0);
    int64_t start = log_newest();
    sql_run(db, "insert into docs values (1, 'acme', 'red'), (2, 'acme', 'red'); delete from docs where id = 2;"
                "update docs set team = 'blue'; update docs set id = 3; update docs set tenant = E'acme\\x1fred';"
                "truncate docs");
    daemon_start("rowbell-relay", nullptr);
    daemon_start("rowbell-dispatcher", WITH("--lanes", "sse"));
    struct gateway gateway = gateway_start(WITH(BY_HEADER));
    for (size_t i = 0; i < sizeof readers / sizeof readers[0]; i++) {
        struct buffer story = {0};
        const char *at =
            sse_wait(open_with(&gateway, readers[i].grants, readers[i].query, start), "\"key\":\"\"", SOON_MS);
        for (char key[2], op;
             (at = strstr(at, "\"key\"")) && sscanf(at, "\"key\":\"%1[0-9]\",\"op\":\"%c", key, &op) == 2; at++) {
            buffer_format(&story, "%s%c ", key, op);
        }
        ck_assert_str_eq(buffer_cstr(&story), readers[i].story);
        buffer_free(&story);
    }
}
END_TEST

void row_tests(Suite *suite) {
    TCase *rows = suite_case(suite, "rows", 60);
    add_sampled_loop_test(rows, filters_and_grants_select_exactly_their_rows, 0, WAYS);
    add_long_test(rows, one_invalid_entry_refuses_the_grant);
    tcase_add_test(rows, invalid_and_misspelled_row_filters_are_refused);
    add_long_test(rows, row_filters_and_rules_are_bounded);
    add_long_test(rows, a_callout_grants_rows_within_its_tables);
    add_long_test(rows, a_busy_foreign_row_causes_no_reset);
    add_long_test(rows, deletes_key_changes_and_scope_moves_obey_row_filters);
}
