// A receiver builds a copy of a table from a backfill and live events, by the rules of docs/delivery/copies.md.
#include "tests/schema/backfill/world.h"
#include <signal.h>

#define ALL "`include`: [`id`, `tenant`, `status`, `total`]"

constexpr int ROWS = 1500;
constexpr int WRITERS = 2;
constexpr int KILLS = 3;

// Changes values, keys and scopes, inserts and deletes, until the table `stop` has a row. Transactions stay open for a
// moment, so that they commit out of order. Live events go before a backfill, so on a slow machine the writers must
// slow down too.
static PGconn *start_writer(void) {
    PGconn *writer = fixture_connect();
    sql_run(writer, "set synchronous_commit = off");
    ck_assert(PQsendQuery(
        writer,
        text(
            "do $$ declare k int; begin while not exists (select from stop) loop"
            "  k := 1 + floor(random() * %1$d);"
            "  begin case (case when (select count(*) from rowbell.jobs j join rowbell.events e on e.seq = j.event_seq"
            "                         join rowbell.subscriptions s on s.id = j.subscription_id where s.kind = 'webhook' and e.op is not null)"
            "  < 20 then floor(random() * 6) else -1 end)"
            "    when -1 then null;"
            "    when 0 then update orders set total = total + 1 where id between k and k + 2;"
            "    when 1 then update orders set id = floor(random() * 2 * %1$d) where id = k;"
            "    when 2 then update orders set tenant = translate(tenant, 'ab', 'ba'), total = total + 1 where id = k;"
            "    when 3 then delete from orders where id = k;"
            "    when 4 then update orders set note = case when note is null then 'deleted' end where id = k;"
            "    else insert into orders values (k, 'a', 'new', 1) on conflict (id) do update set status = random();"
            "  end case; exception when unique_violation or deadlock_detected then null; end;"
            "  perform pg_sleep(random() * 0.04); commit;"
            "end loop; end $$",
            ROWS)));
    return writer;
}

static void stop_writer(PGconn *writer) {
    for (PGresult *result; (result = PQgetResult(writer)); PQclear(result)) {
        ck_assert_msg(PQresultStatus(result) == PGRES_COMMAND_OK, "%s", PQresultErrorMessage(result));
    }
}

// Applies the requests in the order of their arrival. The copy begins with a row that the table does not have.
static void expect_copy(struct receiver *receiver, const char *rows) {
    sql_run(
        admin,
        "drop table if exists pg_temp.copy; create temp table copy (key text primary key, version text collate \"C\", image jsonb);"
        "insert into copy values ('-1', '', '{}');"
        "create or replace function pg_temp.receive(body jsonb) returns void language sql as $$"
        "  update copy set image = null, version = body #>> '{data,version}'"
        "   where body ->> 'type' = 'rowbell.backfill.done' and version < body #>> '{data,version}';"
        "  insert into copy select d ->> 'key', d ->> 'version', d -> 'new' from jsonb_extract_path(body, 'data') d where d ? 'key'"
        "  on conflict (key) do update set version = excluded.version, image = excluded.image where copy.version < excluded.version $$;"
        "begin");
    for (int i = 0; i < receiver_count(receiver); i++) {
        sql_run(admin, text("select pg_temp.receive($body$%s$body$)", receiver_get(receiver, i).body));
    }
    sql_run(admin, "commit");
    EXPECT(admin, "",
           "select left(string_agg(concat(o.image, ' <> ', c.image), ', '), 1000)"
           "  from (select id::text as key, to_jsonb(o) - 'note' as image from orders o where note is null and %s) o"
           "  full join copy c using (key) where o.image is distinct from c.image",
           rows);
}

// Fails if the backfills stand still, however long they take in all.
static void await_rows(const char *read, int rows) {
    for (int64_t seen = 0; (seen = sql_int(admin, read)) < rows;) {
        sql_wait(admin, HANG_MS, text("select (%s) > %lld", read, (long long)seen));
    }
}

START_TEST(the_copy_equals_the_table_despite_writers_and_kills) {
    existing_orders(ALL ", `soft_delete`: `note`", ROWS);
    sql_run(admin, "create table stop (); create function react() returns trigger language plpgsql as $$ begin"
                   "  update orders set total = total + 1 where id = new.id and total % 3 <> 0; return null; end $$;"
                   "create trigger react after insert or update on orders for each row execute function react()");
    const char *const *relay_flags = WITH("--poll", "20ms");
    const char *const *dispatcher_flags =
        WITH("--allow-egress", "127.0.0.1", "--database-url", fixture_login("rowbell_dispatcher"));
    sql_run(admin, "grant select on orders to public");
    struct daemon *relay = daemon_start("rowbell-relay", relay_flags);
    struct daemon *dispatcher = daemon_start("rowbell-dispatcher", dispatcher_flags);
    PGconn *writers[WRITERS];
    for (int i = 0; i < WRITERS; i++) {
        writers[i] = start_writer();
    }
    sql_wait(admin, HANG_MS, "select count(*) > 50 from rowbell.events where fanned_out_at is not null");

    struct receiver *whole = receiver_start(), *tenant = receiver_start();
    sql_run(admin, text("select rowbell.add_webhook('whole', '%s', '{orders.*}', null, %s, "
                        "all_scopes => true), rowbell.backfill('whole', rate => 250)",
                        receiver_url(whole), json(ALL ", `allow_http`: true")));
    webhook("tenant", tenant, ALL ", `backfill`: true, `ordered`: true, `max_in_flight`: 16");
    for (int i = 1; i <= KILLS; i++) {
        await_rows("select rows_read from rowbell.backfill_status('whole')", i * ROWS / (KILLS + 2));
        daemon_signal(dispatcher, SIGKILL);
        daemon_signal(relay, SIGKILL);
        daemon_wait_exit(dispatcher, HANG_MS);
        daemon_wait_exit(relay, HANG_MS);
        relay = daemon_start("rowbell-relay", relay_flags);
        dispatcher = daemon_start("rowbell-dispatcher", dispatcher_flags);
    }
    await_rows(
        "select case when bool_and(phase in ('sweep', 'done')) then 1000000 else sum(rows_done) end from rowbell.index_walks",
        1000000);
    sql_wait(admin, 2 * HANG_MS, "select count(*) = 0 from rowbell.backfills");
    sql_run(admin, "insert into stop default values");
    for (int i = 0; i < WRITERS; i++) {
        stop_writer(writers[i]);
    }
    sql_wait(admin, 2 * HANG_MS, NO_JOBS " and not exists (select from rowbell.events where fanned_out_at is null)");

    expect_copy(whole, "true");
    expect_copy(tenant, "tenant = 'a'");
    // No kill has made a step repeat.
    EXPECT(
        admin, "0",
        "select count(*) from (select from rowbell.events where op is null group by fanout, subject having count(*) > 1) twice");
}

void backfill_mirror_tests(Suite *suite) {
    add_long_test(suite_case(suite, "mirror", 600), the_copy_equals_the_table_despite_writers_and_kills);
}
