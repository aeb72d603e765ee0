// G7: a client never receives another tenant's events, live or by replay.
#include "common/base/buffer.h"
#include "common/rules/stream.h"
#include "tests/gateway/auth/world.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// ---- replay ----

START_TEST(a_quiet_tenant_is_replayed_its_few) {
    fresh_database();
    // The ring holds next to nothing, so that the log answers.
    struct gateway gateway =
        gateway_told_all(WITH("--auth", "header", "--trusted-peer", "127.0.0.1", "--ring", "4", "--max-replay", "50"));
    int64_t start = append("'acme'", "posts", "first-", 1);
    append("'globex'", "posts", "globex-", 5000);
    append("'acme'", "posts", "acme-", 20);
    append("null", "posts", "unscoped-", 500);
    append("'*'", "posts", "everyone-", 3);
    append("'globex'", "posts", "more-", 5000);
    wait_gateway(&gateway);
    struct sse_client *client =
        open_as(&gateway, "/events", "X-Rowbell-Scopes: acme\r\nLast-Event-ID: %" PRId64 "\r\n", start);
    sse_wait(client, "everyone-2", SOON_MS);
    ck_assert(has(client, "acme-0\"") && has(client, "acme-19\"") && has(client, "everyone-0\""));
    ck_assert(!has(client, "globex-") && !has(client, "unscoped-") && !has(client, "more-") && !has(client, "first-"));
    ck_assert(!has(client, "event: reset"));
    // A table in another case: none of its rows.
    client =
        open_as(&gateway, "/events?table=Posts", "X-Rowbell-Scopes: acme\r\nLast-Event-ID: %" PRId64 "\r\n", start);
    sse_wait(client, ": rowbell\n\n", SOON_MS);
    // A busy one is reset, and so is one whose scopes together have too many.
    client = open_as(&gateway, "/events", "X-Rowbell-Scopes: globex\r\nLast-Event-ID: %" PRId64 "\r\n", start);
    sse_wait(client, "replay_limit", SOON_MS);
    ck_assert(!has(client, "event: change"));
    append("'a'", "posts", "a-", 30);
    append("'b'", "posts", "b-", 30);
    append("'a'", "tags", "tags-", 4);
    append("'globex'", "posts", "rest-", 10);
    wait_gateway(&gateway);
    client = open_as(&gateway, "/events", "X-Rowbell-Scopes: a,b\r\nLast-Event-ID: %" PRId64 "\r\n", start);
    sse_wait(client, "replay_limit", SOON_MS);
    client = open_as(&gateway, "/events?table=tags", "X-Rowbell-Scopes: a,b\r\nLast-Event-ID: %" PRId64 "\r\n", start);
    sse_wait(client, "tags-3", SOON_MS);
    ck_assert(!has(client, "event: reset") && !has(client, "\"a-"));
    // In order.
    const char *bytes = strstr(sse_bytes(client), "tags-0");
    for (int i = 1; i < 4; i++) {
        char key[10];
        snprintf(key, sizeof key, "tags-%d", i);
        ck_assert_ptr_nonnull(bytes = strstr(bytes, key));
    }
}
END_TEST

START_TEST(replay_looks_at_a_bounded_number_of_rows) {
    fresh_database();
    struct gateway gateway = gateway_told_all(WITH("--auth", "header", "--trusted-peer", "127.0.0.1", "--ring", "4"));
    int64_t start = append("'acme'", "posts", "first-", 1);
    append("'acme'", "posts", "many-", 50000);
    append("'acme'", "tags", "tag-", 1);
    append("'globex'", "posts", "rest-", 10);
    wait_gateway(&gateway);
    struct sse_client *client =
        open_as(&gateway, "/events?table=tags", "X-Rowbell-Scopes: acme\r\nLast-Event-ID: %" PRId64 "\r\n", start);
    sse_wait(client, "replay_limit", 2 * SOON_MS);
    sql_run(db, "delete from rowbell.stream_log where key = 'many-0'");
    client = open_as(&gateway, "/events?table=tags", "X-Rowbell-Scopes: acme\r\nLast-Event-ID: %" PRId64 "\r\n", start);
    sse_wait(client, "tag-0", 2 * SOON_MS);
}
END_TEST

// ---- G7 ----

constexpr int TENANTS = 8;
constexpr int READERS = 16;
constexpr int ROUNDS = 30;

struct reader {
    struct sse_client *client;
    unsigned scopes; // bits
    bool deliver;
    int64_t last;
    int64_t joined; // everything after this position is owed
    int table;      // -1: all
    char *got;      // what earlier connections received
};

static const char *const tables[] = {"posts", "tags"};

static void reader_open(const struct gateway *gateway, struct reader *reader) {
    char scopes[200] = "";
    char target[100];
    for (int t = 0; t < TENANTS; t++) {
        if (reader->scopes >> t & 1) {
            snprintf(scopes + strlen(scopes), sizeof scopes - strlen(scopes), "t%d,", t);
        }
    }
    snprintf(target, sizeof target, reader->table < 0 ? "/events" : "/events?table=%s", tables[reader->table & 1]);
    reader->client =
        open_as(gateway, target, "X-Rowbell-Scopes: %s\r\nLast-Event-ID: %" PRId64 "\r\n", scopes, reader->last);
    ck_assert_int_eq(status_of(reader->client), 200);
}

// Keeps what came, and where it stopped.
static void reader_close(struct reader *reader) {
    const char *bytes = sse_bytes(reader->client);
    const char *end = bytes;
    for (const char *at = bytes; (at = strstr(at, "\n\n")); at += 2) {
        end = at + 2; // a partial frame is discarded
    }
    ck_assert_ptr_null(strstr(bytes, "event: reset"));
    for (const char *at = bytes; (at = strstr(at, "\nid: ")) && at < end; at++) {
        reader->last = strtoll(at + 5, nullptr, 10);
    }
    size_t before = strlen(reader->got);
    reader->got = realloc(reader->got, before + (size_t)(end - bytes) + 1);
    memcpy(reader->got + before, bytes, (size_t)(end - bytes));
    reader->got[before + (size_t)(end - bytes)] = '\0';
    sse_close(reader->client);
    reader->client = nullptr;
}

// Random tenants write, random readers come and go at where they stopped, with a ring so small that most of what they
// missed comes from the log. At the end each has got exactly what it may see, once, and no position of anything else.
START_TEST(nobody_ever_sees_anothers_events) {
    unsigned seed = (unsigned)_i + 1;
    bool deliver = _i % 2 == 1;
    fresh_database();
    struct gateway gateway =
        gateway_told_all(WITH("--auth", "header", "--trusted-peer", "127.0.0.1", "--ring", _i < 2 ? "16" : "16384",
                              "--unscoped", deliver ? "deliver" : "drop"));
    struct reader readers[READERS] = {0};
    int64_t begin = append("'t0'", "posts", "begin-", 1);
    for (int r = 0; r < READERS; r++) {
        readers[r] = (struct reader){.last = begin, .table = rand_r(&seed) % 4, .got = strdup("")};
        readers[r].table = readers[r].table > 1 ? -1 : readers[r].table;
        // About a quarter of them; the first reader has none.
        unsigned some = (unsigned)rand_r(&seed);
        readers[r].scopes = r == 0 ? 0 : some & (some >> TENANTS) & ((1u << TENANTS) - 1);
        reader_open(&gateway, &readers[r]);
    }
    for (int round = 0; round < ROUNDS; round++) {
        int tenant = rand_r(&seed) % (TENANTS + 2);
        char scope[20];
        char prefix[40];
        snprintf(scope, sizeof scope, tenant == TENANTS ? "'*'" : tenant == TENANTS + 1 ? "null" : "'t%d'", tenant);
        snprintf(prefix, sizeof prefix, "r%d-of%d-", round, tenant);
        append_rows(scope, tables[rand_r(&seed) % 2], prefix, 1 + rand_r(&seed) % 12, rand_r(&seed) % 4 != 0);
        int r = rand_r(&seed) % READERS;
        if (readers[r].client) {
            reader_close(&readers[r]);
        } else {
            reader_open(&gateway, &readers[r]);
        }
    }
    append("'*'", "posts", "end-", 1);
    append("'*'", "tags", "end-", 1);
    wait_gateway(&gateway);
    for (int r = 0; r < READERS; r++) {
        if (!readers[r].client) {
            reader_open(&gateway, &readers[r]);
        }
        bool anything = readers[r].scopes != 0;
        if (anything) {
            sse_wait(readers[r].client, "\"end-0\"", SOON_MS);
            if (readers[r].table < 0) {
                sse_wait(readers[r].client, "{\"table\":\"tags\",\"key\":\"end-0\"", SOON_MS);
            }
        }
        reader_close(&readers[r]);
        // The expected list, by the database.
        char sql[1200];
        struct buffer got = {0};
        snprintf(sql, sizeof sql,
                 "select coalesce(string_agg(position::text, ' ' order by position), '') from rowbell.stream_log"
                 " where position > %" PRId64 " and %s and (%s or name = '%s')"
                 "   and (scope = '*' or (scope is null and %s)"
                 "        or (scope ~ '^t[0-9]$' and (%u >> substr(scope, 2)::int) & 1 = 1))",
                 begin, anything ? "true" : "false", readers[r].table < 0 ? "true" : "false",
                 tables[readers[r].table & 1], deliver ? "true" : "false", readers[r].scopes);
        for (const char *at = readers[r].got; (at = strstr(at, "\"}\nid: ")); at++) {
            buffer_format(&got, "%s%" PRId64, got.length > 0 ? " " : "", (int64_t)strtoll(at + 7, nullptr, 10));
        }
        ck_assert_msg(strcmp(buffer_cstr(&got), sql_text(db, sql)) == 0, "seed %d reader %d scopes %x table %d\n%s\n%s",
                      _i, r, readers[r].scopes, readers[r].table, buffer_cstr(&got), sql_text(db, sql));
        buffer_free(&got);
        free(readers[r].got);
    }
}
END_TEST

// ---- ids ----

// Appends one entry for each letter, which is its scope, just after a new milestone. Returns the milestone.
static int64_t append_after_milestone(const char *scopes) {
    int64_t newest = log_newest(), milestone = (newest / STREAM_MILESTONE_US + 100) * STREAM_MILESTONE_US;
    char sql[600];
    snprintf(sql, sizeof sql,
             "insert into rowbell.stream_log (stream_id, position, prev, event_seq, scope, name, key, op)"
             " select 1, m + n, case n when 1 then %" PRId64
             " else m + n - 1 end, n, scope, 'posts', scope || n, 'update'"
             "   from string_to_table('%s', null) with ordinality s (scope, n), cast(%" PRId64 " as bigint) m",
             newest, scopes, milestone);
    sql_run(db, sql);
    sql_run(db, "select pg_notify('rowbell_stream', (select max(position)::text from rowbell.stream_log))");
    return milestone;
}

static bool has_id(struct sse_client *client, int64_t position) {
    char line[40];
    snprintf(line, sizeof line, "id: %" PRId64 "\n", position);
    return has(client, line);
}

START_TEST(no_client_gets_the_id_of_a_foreign_event) { // _i: the ring reaches the milestone, or only the log does
    static const struct {
        const char *target, *id;
    } openings[] = {{"/events", ""}, {"/events?control=1", ""}, {"/events", "garbage"}, {"/events?control=1", "5"}};
    constexpr int OPENINGS = sizeof openings / sizeof openings[0];
    fresh_database();
    struct gateway gateway = gateway_told_all(
        WITH("--auth", "header", "--trusted-peer", "127.0.0.1", "--ring", _i ? "2" : "100", "--max-replay", "2"));
    append_after_milestone("xx");
    int64_t milestone = append_after_milestone("xabbbbbbxxx");
    sql_run(db, "select rowbell.prune_stream_log(-60000)");
    ck_assert_int_eq(sql_int(db, "select count(*) from rowbell.stream_log"), 12);
    wait_gateway(&gateway);

    // Each ends at its own newest change, which a read replica must have reached, or at the milestone if it has none.
    const int64_t ends[] = {milestone + 2, milestone + 8, milestone};
    struct sse_client *clients[3][OPENINGS + 1];
    for (int s = 0; s < 3; s++) {
        for (int i = 0; i < OPENINGS; i++) {
            clients[s][i] = open_as(&gateway, openings[i].target, "X-Rowbell-Scopes: %c\r\nLast-Event-ID: %s\r\n",
                                    'a' + s, openings[i].id);
            wait_position(clients[s][i], ends[s]);
        }
        clients[s][OPENINGS] = open_as(&gateway, "/events?control=1",
                                       "X-Rowbell-Scopes: %c\r\nLast-Event-ID: %" PRId64 "\r\n", 'a' + s, milestone);
        sse_wait(clients[s][OPENINGS], "access", SOON_MS);
    }
    ck_assert(has(clients[0][OPENINGS], "\"a2\"") && !has(clients[0][OPENINGS], "reset"));
    ck_assert(has(clients[1][OPENINGS], "replay_limit"));
    ck_assert(!has(clients[2][OPENINGS], "reset"));

    int64_t last = append("'*'", "posts", "everyone", 1);
    for (int s = 0; s < 3; s++) {
        for (int i = 0; i <= OPENINGS; i++) {
            wait_position(clients[s][i], last);
            for (int n = 1; n <= 11; n++) {
                ck_assert_msg("xabbbbbbxxx"[n - 1] == 'a' + s || !has_id(clients[s][i], milestone + n), "%s",
                              body_of(clients[s][i]));
            }
        }
    }
}
END_TEST

START_TEST(a_milestone_that_the_log_does_not_hold_is_a_reset) { // G5
    fresh_database();
    int64_t before_start = log_newest() - 1 - (log_newest() - 1) % STREAM_MILESTONE_US;
    int64_t milestone = append_after_milestone("aa");
    struct gateway gateway = gateway_told_all(WITH("--auth", "header", "--trusted-peer", "127.0.0.1"));
    const char *headers = "X-Rowbell-Scopes: a\r\nLast-Event-ID: ";
    sse_wait(open_as(&gateway, "/events", "%s%" PRId64 "\r\n", headers, before_start), "history_expired", SOON_MS);
    // As after a failover, which has lost the entries after that milestone, and has jumped.
    sse_wait(open_as(&gateway, "/events", "%s%" PRId64 "\r\n", headers, milestone - STREAM_MILESTONE_US),
             "stream_rewound", SOON_MS);
    sql_run(db, "delete from rowbell.stream_log where key = 'a1' or prev = 0");
    gateway = gateway_told_all(WITH("--auth", "header", "--trusted-peer", "127.0.0.1"));
    sse_wait(open_as(&gateway, "/events", "%s%" PRId64 "\r\n", headers, milestone), "history_expired", SOON_MS);
}
END_TEST

void isolation_tests(Suite *suite) {
    TCase *replay = suite_case(suite, "replay", 60);
    add_long_test(replay, a_quiet_tenant_is_replayed_its_few);
    add_long_test(replay, replay_looks_at_a_bounded_number_of_rows);
    TCase *isolation = suite_case(suite, "isolation", 60);
    add_long_loop_test(isolation, no_client_gets_the_id_of_a_foreign_event, 0, 2);
    add_long_test(isolation, a_milestone_that_the_log_does_not_hold_is_a_reset);
    add_sampled_loop_test(isolation, nobody_ever_sees_anothers_events, 0, 4);
}
