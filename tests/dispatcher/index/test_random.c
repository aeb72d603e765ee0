// Random writes to one table, while the dispatchers of all targets are killed.
#include "tests/dispatcher/index/world.h"
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

constexpr int WRITERS = 8;
constexpr int ROWS = 50;

struct writer {
    pthread_t thread;
    char url[400];
    unsigned seed;
};

constexpr int CHANGES = 70; // of each writer, and more until the kills are over
static atomic_bool kills_are_over;

static void *write_at_random(void *arg) {
    struct writer *writer = arg;
    static const char *const operations[] = {
        "insert into posts values ('k%d', 'v%d', 't%d', null, %d) on conflict do nothing",
        "update posts set title = 'v%2$d', n = %4$d where id = 'k%1$d'",
        "update posts set tenant = 't%3$d' where id = 'k%1$d'",
        "delete from posts where id = 'k%1$d'",
        "update posts set id = 'k%4$d' where id = 'k%1$d'",
        "update posts set deleted_at = case when deleted_at is null then now() end where id = 'k%1$d'",
        "begin; update posts set title = 'never' where id = 'k%1$d'; rollback",
        ("begin; update posts set title = 'a%2$d' where id = 'k%1$d'; update posts set title = 'b%2$d' where id = "
         "'k%1$d'; commit"),
    };
    PGconn *conn = PQconnectdb(writer->url);
    for (int changes = 0; changes < CHANGES || !atomic_load(&kills_are_over); changes++) {
        int which = rand_r(&writer->seed) % 11;
        char sql[300];
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        snprintf(sql, sizeof sql, operations[which < 8 ? which : which % 2], rand_r(&writer->seed) % ROWS,
                 rand_r(&writer->seed), rand_r(&writer->seed) % 3, rand_r(&writer->seed) % ROWS);
#pragma GCC diagnostic pop
        PQclear(PQexec(conn, sql)); // a key that is taken, or a deadlock, is part of the game
        if (PQtransactionStatus(conn) != PQTRANS_IDLE) {
            PQclear(PQexec(conn, "rollback"));
        }
        // However fast the machine is: what is left to do in the end must be done in time.
        struct timespec pause = {.tv_nsec = 5000000L};
        nanosleep(&pause, nullptr);
    }
    PQfinish(conn);
    return nullptr;
}

START_TEST(whatever_happens_the_index_equals_the_tables) {
    PGconn *conn = fresh();
    static struct writer writers[WRITERS];
    struct search_fake *fakes[TARGETS];
    struct daemon *daemons[2];
    const char *given = getenv("ROWBELL_TEST_SEED");
    unsigned seed = given ? (unsigned)strtoul(given, nullptr, 10) : 1;
    fprintf(stderr, "ROWBELL_TEST_SEED=%u\n", seed);
    for (int target = 0; target < TARGETS; target++) {
        fakes[target] = add_index(conn, target, target == ELASTICSEARCH ? "'t1'" : "null", "");
        if (fakes[target]) { // so that requests overtake each other
            search_fake_jitter(fakes[target], 100, seed);
        }
    }
    sql_run(
        conn,
        "update rowbell.subscriptions set settings = settings || "
        "'{\"retry\": [1000, 2000, 2000, 2000, 2000, 2000, 2000]}' where kind = 'index'"); // quiet comes after the last
    start_relay();
    for (int i = 0; i < 2; i++) {
        daemons[i] = start_dispatcher();
    }
    for (int i = 0; i < WRITERS; i++) {
        snprintf(writers[i].url, sizeof writers[i].url, "postgresql://%s@%s:%s/%s", PQuser(conn), PQhost(conn),
                 PQport(conn), PQdb(conn));
        if (PQpass(conn) && PQpass(conn)[0]) {
            snprintf(writers[i].url, sizeof writers[i].url, "postgresql://%s:%s@%s:%s/%s", PQuser(conn), PQpass(conn),
                     PQhost(conn), PQport(conn), PQdb(conn));
        }
        writers[i].seed = seed + (unsigned)i;
        ck_assert_int_eq(pthread_create(&writers[i].thread, nullptr, write_at_random, &writers[i]), 0);
    }
    for (int i = 0; i < 4; i++) {
        struct timespec pause = {.tv_nsec = 1000000L * (400 + rand_r(&seed) % 600)};
        nanosleep(&pause, nullptr); // between two kills
        kill_hard(daemons[i % 2]);
        if (i == 2) { // an event of the whole table in the middle of it
            PQclear(PQexec(conn, "begin; set local rowbell.capture = 'collection'; update posts set n = 0; commit"));
            if (PQtransactionStatus(conn) != PQTRANS_IDLE) {
                PQclear(PQexec(conn, "rollback"));
            }
        }
        daemons[i % 2] = start_dispatcher();
    }
    atomic_store(&kills_are_over, true);
    for (int i = 0; i < WRITERS; i++) {
        pthread_join(writers[i].thread, nullptr);
    }
    sql_wait(conn, HANG_MS, QUIET); // the leases of those that were killed run out first
    fprintf(stderr, "attempts: %s\n",
            sql_text(conn, "select string_agg(c.class || ' ' || c.n, ', ') from (select class, count(*) as n from "
                           "rowbell.attempts group by class) c"));
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
    for (int target = 0; target < TARGETS; target++) {
        compare(conn, target, fakes[target], target == ELASTICSEARCH ? "'t1'" : "null");
    }
}
END_TEST

void random_tests(Suite *suite) {
    tcase_add_test(superuser_case(suite_long_case(suite, "property", 200)),
                   whatever_happens_the_index_equals_the_tables);
}
