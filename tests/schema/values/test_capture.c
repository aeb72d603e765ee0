// What capture stores of a row: operations, types, sizes, changes of the table, and the writer's context.
#include "tests/schema/values/world.h"
#include "tests/support/server_settings.h"
#include <string.h>

#define STATUS_TOTAL "`include`: [`status`, `total`]"

START_TEST(each_operation_has_its_sides) {
    orders(STATUS_TOTAL);
    worker("w", "a", STATUS_TOTAL);
    sql_run(admin, "insert into orders values (1, 'a', 'new', 1.50), (2, 'a', null, 2);"
                   "update orders set status = 'paid' where id = 1;"
                   "update orders set status = status;"
                   "update orders set total = total + 1;"
                   "update orders set note = 'x' where id = 2;"
                   "update orders set id = 3 where id = 2;"
                   "delete from orders where id = 1");
    JOBS("w",
         "{op: create, key: 1, new: {total: 1.50, status: new}}\n"
         "{op: create, key: 2, new: {total: 2, status: null}}\n"
         "{op: update, key: 1, new: {total: 1.50, status: paid}, old: {total: 1.50, status: new}, changed: [status]}\n"
         "{op: update, key: 2, new: {total: 3, status: null}, old: {total: 2, status: null}, changed: [total]}\n"
         "{op: update, key: 1, new: {total: 2.50, status: paid}, old: {total: 1.50, status: paid}, changed: [total]}\n"
         "{op: update, key: 2, new: {total: 3, status: null}, old: {total: 3, status: null}, changed: []}\n"
         "{op: delete, key: 2, old: {total: 3, status: null}}\n"
         "{op: create, key: 3, new: {total: 3, status: null}}\n"
         "{op: delete, key: 1, old: {total: 2.50, status: paid}}");
}

START_TEST(soft_deletes_watched_columns_and_long_keys_work_as_without_values) {
    orders("");
    sql_run(
        admin,
        text(
            "create table docs (k text primary key, gone boolean, title text, hits int);"
            "grant select on docs to %s; select rowbell.publish_table('docs', %s);"
            "select rowbell.add_worker('w', '{docs.*}', null, %s); select rowbell.set_subscription_owner('w', current_user)",
            PQuser(one), json("`soft_delete`: `gone`, `watch`: [`title`], `include`: [`title`, `hits`], `net`: false"),
            json("`include`: [`hits`]")));
    one = admin;
    sql_run(admin,
            "insert into docs values ('k', false, 't', 1), (repeat('x', 2000), false, 't', 1), ('g', true, 't', 1);"
            "update docs set hits = 2; update docs set gone = true, hits = 3 where k = 'k';"
            "delete from docs");
    JOBS("w", "{op: create, key: k, new: {hits: 1}}\n"
              "{op: create, key: , new: {}, omitted: [hits]}\n"
              "{op: delete, key: k, old: {hits: 2}}\n"
              "{op: delete, key: , old: {}, omitted: [hits]}");
}

static const struct {
    const char *type, *value, *expected;
} values[] = {
    {"bigint", "9007199254740993", "9007199254740993"},
    {"numeric", "0.100000000000000000000000000001", "0.100000000000000000000000000001"},
    {"numeric", "'NaN'", "\"NaN\""},
    {"float8", "0.1::float8 + 0.2", "0.30000000000000004"},
    {"boolean", "true", "true"},
    {"timestamptz", "'2026-01-02 03:04:05.678+01'", "\"2026-01-02T02:04:05.678+00:00\""},
    {"timestamptz[]", "'{2026-01-02 03:04:05+01}'", "[\"2026-01-02T02:04:05+00:00\"]"},
    {"date", "'2026-01-02'", "\"2026-01-02\""},
    {"daterange", "'[2026-01-02,2026-02-01)'", "\"[2026-01-02,2026-02-01)\""},
    {"interval", "'1 day 2 hours'", "\"P1DT2H\""},
    {"bytea", "'ab'", "\"\\\\x6162\""},
    {"json", "'{\"a\": [1]}'", "{\"a\": [1]}"},
    {"jsonb", "'[1, null]'", "[1, null]"},
    {"int[]", "'{{1},{2}}'", "[[1], [2]]"},
    {"mood", "'ok'", "\"ok\""},
    {"mood[]", "'{ok,NULL}'", "[\"ok\", null]"},
    {"positive", "7", "7"},
    {"positive[]", "'{7}'", "[7]"},
    {"visit", "row('2026-01-02', null)", "\"(2026-01-02,)\""},
    {"visit", "row(null, null)", "\"(,)\""},
    {"visit[]", "array[row('2026-01-02', 1)::visit, null]", "[\"(2026-01-02,1)\", null]"},
    {"visit", "null", "null"},
};

START_TEST(no_setting_of_the_writer_changes_a_value) {
    orders("");
    sql_run(admin, "create type mood as enum ('ok'); create domain positive as int check (value > 0);"
                   "create type visit as (day date, n int); create table t (id int primary key)");
    const char *columns = "", *row = "";
    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        sql_run(admin, text("alter table t add c%zu %s", i, values[i].type));
        columns = text("%s%s`c%zu`", columns, i ? "," : "", i);
        row = text("%s, %s", row, values[i].value);
    }
    const char *include = json(text("`include`: [%s]", columns));
    sql_run(
        admin,
        text(
            "select rowbell.publish_table('t', %s || '{\"net\": false}'::jsonb); select rowbell.add_worker('w', '{t.*}', null, %s);"
            "set timezone = 'Asia/Tokyo'; set datestyle = 'German'; set intervalstyle = 'sql_standard';"
            "set bytea_output = 'escape'; set extra_float_digits = -5; set %s;"
            "set rowbell.marks = 'x;;y';"
            "insert into t values (1%s); update t set id = 2",
            include, include, server_setting(admin, "standard_conforming_strings = off"), row));
    fan_out();
    sql_run(admin, "create temp table got as select data from rowbell.worker_fetch('w', 10)");
    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        EXPECT(
            admin, text("3 %s", values[i].expected),
            "select count(v) || ' ' || string_agg(distinct v::text, ' or ') from got, coalesce(data -> 'new' -> 'c%zu', data -> 'old' -> 'c%zu') v",
            i, i);
    }
}

START_TEST(a_large_value_is_left_out_and_named) {
    orders("`include`: [`status`, `note`]");
    worker("w", "a", "`include`: [`status`, `note`]");
    worker("small", "a", "`include`: [`status`]");
    sql_run(admin,
            "insert into orders values (1, 'a', 'new', 1, repeat('x', 70000));"
            "update orders set status = 'paid'; update orders set note = note || 'y'; update orders set note = 'z'");
    JOBS("w",
         "{op: create, key: 1, new: {status: new}, omitted: [note]}\n"
         "{op: update, key: 1, new: {status: paid}, old: {status: new}, changed: [status], omitted: [note]}\n"
         "{op: update, key: 1, new: {status: paid}, old: {status: paid}, changed: [note], omitted: [note]}\n"
         "{op: update, key: 1, new: {note: z, status: paid}, old: {status: paid}, changed: [note], omitted: [note]}");
    ck_assert_ptr_null(strstr(jobs("small"), "omitted"));
    sql_run(admin, "update orders set note = repeat('x', 65534)");
    fan_out();
    EXPECT(one, "65534", "select length(data #>> '{new,note}') from rowbell.worker_fetch('w')");
}

#define STATUS_NOTE "`include`: [`status`, `note`]"

START_TEST(an_unchanged_long_value_is_stored_once_and_read_twice) {
    orders(STATUS_NOTE);
    worker("w", "a", STATUS_NOTE);
    worker("merged", "a", STATUS_NOTE ", `coalesce`: true");
    worker("picky", "a", STATUS_NOTE ", `condition`: `$.old.note starts with \\`nnn\\``");
    const char *note = sql_text(admin, "select repeat('n', 600)");
    sql_run(admin, text("insert into orders values (1, 'a', 'a', 1, '%s'), (2, 'b', 'a', 1, '%s')", note, note));
    jobs("w");
    jobs("merged");
    sql_run(admin, "update orders set status = 'b' where id = 1; update orders set status = 'c'");
    EXPECT(admin, "3", "select count(*) from rowbell.event_values where old::text !~ 'nnn' and new::text ~ 'nnn'");
    EXPECT(admin, "6",
           "select count(*) from rowbell.events e, rowbell.published p, rowbell.join_event_links(e, p, '{note}') link"
           " where e.op = 'update' and p.name = 'orders' and link ->> 0 = '%s'",
           note);
#define UPDATE "{op: update, key: 1, new: {note: %s, status: %s}, old: {note: %s, status: %s}, changed: [status]}"
    const char *both = text(UPDATE "\n" UPDATE, note, "b", note, "a", note, "c", note, "b");
    JOBS("w", both);
    JOBS("picky", both);
    JOBS("merged", text(UPDATE, note, "c", note, "a"));

    // A value that is left out is no repeat, and a row that moves has only one side in each event.
    sql_run(admin, "update orders set note = repeat('x', 70000) where id = 1");
    jobs("w");
    sql_run(admin, text("update orders set note = '%s' where id = 1; update orders set tenant = 'b'", note));
    JOBS("w",
         text("{op: update, key: 1, new: {note: %s, status: c}, old: {status: c}, changed: [note], omitted: [note]}\n"
              "{op: delete, key: 1, old: {note: %s, status: c}}",
              note, note));
}

// Each value is included, or `too_long` for the limit of 64 KiB. A `usual` one is rendered without rowbell.value_of.
static const struct {
    const char *type, *value;
    bool usual, too_long;
} long_values[] = {
    {"text", "repeat(chr(1), 10000)", .usual = true},
    {"char(200)", "'padded'::char(200)", .usual = true},
    {"text", "repeat(chr(1), 10923)", .too_long = true},
    {"jsonb", "jsonb_build_array(1.0, repeat('x', 600))", .usual = true},
    {"jsonb", "'[1e70000]'", .too_long = true},
    {"text[]", "array[repeat('x', 200), null]", .usual = true},
    {"int[]", "array_fill(null::int, '{7000,1,1,1,1,1}')", .too_long = true},
};

START_TEST(only_a_value_that_may_be_too_long_is_measured) {
    orders("`include`: [`note`]");
    PGconn *writer = fixture_admin();
    sql_run(writer, "insert into orders (id) values (1), (2)");
    for (size_t i = 0; i < sizeof long_values / sizeof *long_values; i++) {
        const char *value = long_values[i].value;
        const char *calls = "select coalesce(pg_stat_get_xact_function_calls('rowbell.value_of'::regproc), 0)";
        sql_run(writer,
                text("begin; set local track_functions = 'all'; alter table orders alter note type %s using null",
                     long_values[i].type));
        const char *calls_before = sql_text(writer, calls);
        sql_run(writer, text("update orders set note = %s; delete from rowbell.event_values;"
                             "update orders set total = 1; update orders set total = 2 where id = 1",
                             value));
        ck_assert_msg(long_values[i].usual == (strcmp(sql_text(writer, calls), calls_before) == 0), "%s", value);
        EXPECT(writer, "3",
               "select count(*) from rowbell.event_values, cast(%s as text) expected"
               " where new[1]::text is not distinct from expected"
               "   and (rowbell.values_old(old, new, unchanged))[1]::text is not distinct from expected",
               long_values[i].too_long ? "null" : text("to_jsonb(%s)", value));
        sql_run(writer, "rollback");
    }
    sql_run(writer, "alter table orders alter note type jsonb using jsonb_build_array(1.0, repeat('x', 600));"
                    "delete from rowbell.event_values; update orders set note = jsonb_set(note, '{0}', '1.00');"
                    "update orders set note = jsonb_set(note, '{0}', '1.000') where id = 1");
    EXPECT(writer, "1.0 1.0 1.00", "select string_agg(old[1] ->> 0, ' ' order by event_seq) from rowbell.event_values");
}

START_TEST(a_value_that_jsonb_cannot_hold_fails_no_write) {
    orders("`include`: [`note`]");
    worker("w", "a", "`include`: [`note`]");
    sql_run(
        admin,
        "alter table orders alter note type json using null;"
        "insert into orders (id, tenant, note) values (1, 'a', '\"\\u0000\"'), (2, 'a', '1e999999'), (3, 'a', '[1e131000]'),"
        "  (4, 'a', '[1]')");
    JOBS("w", "{op: create, key: 1, new: {}, omitted: [note]}\n{op: create, key: 2, new: {}, omitted: [note]}\n"
              "{op: create, key: 3, new: {}, omitted: [note]}\n{op: create, key: 4, new: {note: [1]}}");
}

START_TEST(a_table_without_values_runs_none_of_their_code) {
    static const char *const code =
        "select md5(string_agg(concat(prosrc, proconfig), '' order by proname)) || (select md5(string_agg("
        "pg_get_triggerdef(oid), '' order by tgname)) from pg_trigger where tgrelid = 'orders'::regclass "
        "and pg_get_triggerdef(oid) !~ 'WHEN .false.') "
        "from pg_proc where proname ~ '^capture_[0-9]'";
    orders("");
    const char *before = sql_text(admin, code);
    EXPECT(admin, "0",
           "select count(*) from pg_proc where proname ~ '^capture_[0-9]' and prosrc ~ 'value|context|mark'");
    sql_run(admin, text("select rowbell.set_published('orders', %s)", json(STATUS_TOTAL ", `context`: true")));
    EXPECT(admin, "", "select string_agg(problem, ', ') from rowbell.doctor() where subject like '%%orders'");
    sql_run(admin, text("select rowbell.set_published('orders', %s)", json("`include`: null, `context`: null")));
    ck_assert_str_eq(sql_text(admin, code), before);
}

START_TEST(include_names_existing_columns) {
    orders("");
    EXPECT_ERROR(admin, "22023", "select rowbell.set_published('orders', %s)", json("`include`: [`*`]"));
    EXPECT_ERROR(admin, "22023", "select rowbell.set_published('orders', %s)", json("`include`: [null]"));
    EXPECT_ERROR(admin, "22023", "select rowbell.set_published('orders', %s)", json("`include`: [`id`, `id`]"));
    EXPECT_ERROR(admin, "22023", "select rowbell.set_published('orders', %s)",
                 json(text("`include`: [`%064d=id`]", 0)));
    EXPECT_ERROR(admin, "42703", "select rowbell.set_published('orders', %s)", json("`include`: [`Status`]"));
}

START_TEST(values_keep_lastval_and_work_in_partitions) {
    orders("");
    const char *include = json("`include`: [`n`]");
    sql_run(
        admin,
        text(
            "create table parts (id serial primary key, n int) partition by range (id);"
            "create table low partition of parts for values from (0) to (10);"
            "create table high (n int, id int not null); alter table parts attach partition high default;"
            "select rowbell.publish_table('parts', %s || '{\"net\": false}'::jsonb); select rowbell.add_worker('w', '{parts.*}', null, %s);"
            "insert into orders values (1), (2); insert into parts (n) values (5)",
            include, include));
    EXPECT(admin, "1", "select lastval()");
    sql_run(admin, "update parts set id = 20, n = 6; update high set n = 7");
    one = admin;
    JOBS("w",
         "{op: create, key: 1, new: {n: 5}}\n{op: delete, key: 1, old: {n: 5}}\n{op: create, key: 20, new: {n: 6}}\n"
         "{op: update, key: 20, new: {n: 7}, old: {n: 6}, changed: [n]}");
}

START_TEST(values_are_pruned_with_their_events) {
    orders(STATUS_TOTAL);
    worker("w", "a", STATUS_TOTAL);
    sql_run(admin,
            "select rowbell.set_subscription_state(name, 'paused') from rowbell.subscriptions where kind = 'sse';"
            "insert into orders values (1, 'a'), (2, 'b'), (3, 'b')");
    fan_out();
    sql_run(
        admin,
        "delete from rowbell.jobs_waiting; delete from rowbell.events where key = '3'; select rowbell.prune_events(0)");
    EXPECT(
        fixture_admin(), "1",
        "select string_agg(coalesce(e.key, '?'), ' ') from rowbell.event_values v left join rowbell.events e on e.seq = v.event_seq");
}

#define TRACE "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

START_TEST(the_context_travels_with_the_events_of_its_transaction) {
    orders("`context`: true");
    sql_run(one, text("select rowbell.declare_type('note'); select rowbell.add_worker('w', '{orders.*,note}', 'a', %s)",
                      json("`context`: true")));
    worker("plain", "a", "");
    worker("ann", "a", "`context`: true, `condition`: `$.context.actor == \\`ann\\``");
    sql_run(
        admin,
        "begin; set local rowbell.context = '{\"actor\": \"ann\"}'; set local rowbell.traceparent = '" TRACE "';"
        "insert into orders values (1, 'a'); select rowbell.record('note', 's', '{\"n\": 1}', 'a'), rowbell.record('note', 's', '[1]', 'a');"
        "set local rowbell.traceparent = ''; update orders set total = 1; truncate orders; commit;"
        "insert into orders values (2, 'a')");
    JOBS(
        "w",
        "{op: create, key: 1, context: {actor: ann}, traceparent: " TRACE "}\n"
        "{n: 1, context: {actor: ann}, traceparent: " TRACE "}\n[1]\n"
        "{op: update, key: 1, context: {actor: ann}}\n{op: delete, key: , context: {actor: ann}}\n{op: create, key: 2}");
    JOBS("plain", "{op: create, key: 1}\n{op: update, key: 1}\n{op: delete, key: }\n{op: create, key: 2}");
    ck_assert_ptr_null(strstr(jobs("ann"), "key: 2"));
    EXPECT(
        admin, "3",
        "select count(*) from rowbell.events e, rowbell.subscriptions s where s.name = 'ann' and s.id = any (e.fanout)");
}

START_TEST(a_bad_context_fails_no_write) {
    static const char *const bad[] = {"'{'", "'[1]'", "'{\"a\": \"\\u0000\"}'", "'{\"a\": 1e131000}'",
                                      "jsonb_build_object('a', repeat('x', 3000))::text"};
    orders("`context`: true");
    worker("w", "a", "`context`: true");
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        sql_run(
            admin,
            text(
                "select set_config('rowbell.context', %s, true), set_config('rowbell.traceparent', '00-' || repeat('0', 32) || "
                "'-b7ad6b7169203331-01', true); insert into orders values (%zu, 'a')",
                bad[i], i));
        JOBS("w", text("{op: create, key: %zu, context: null}", i));
    }
}

void value_capture_tests(Suite *suite) {
    TCase *capture = suite_case(suite, "capture", 60);
    tcase_add_test(capture, each_operation_has_its_sides);
    add_long_test(capture, soft_deletes_watched_columns_and_long_keys_work_as_without_values);
    add_long_test(capture, no_setting_of_the_writer_changes_a_value);
    tcase_add_test(capture, a_large_value_is_left_out_and_named);
    add_long_test(capture, an_unchanged_long_value_is_stored_once_and_read_twice);
    add_long_test(capture, only_a_value_that_may_be_too_long_is_measured);
    add_long_test(capture, a_value_that_jsonb_cannot_hold_fails_no_write);
    add_long_test(capture, a_table_without_values_runs_none_of_their_code);
    add_long_test(capture, include_names_existing_columns);
    add_long_test(capture, values_keep_lastval_and_work_in_partitions);
    add_long_test(capture, values_are_pruned_with_their_events);
    tcase_add_test(capture, the_context_travels_with_the_events_of_its_transaction);
    add_long_test(capture, a_bad_context_fails_no_write);
}
