// A fault of a whole index: its jobs wait and say why, other tables go on, and nothing is lost after the repair.
#include "tests/dispatcher/index/world.h"

struct call {
    const char *method, *path, *body;
};

static const struct {
    int target;
    struct call causes[2], repair;
    const char *error;
} faults[] = {
    {OPENSEARCH, {{"PUT", "/posts", "{}"}, {"POST", "/posts/_close", ""}}, {"POST", "/posts/_open", ""}, "%closed%"},
    {OPENSEARCH,
     {{"PUT", "/posts", "{\"mappings\":{\"dynamic\":\"strict\"}}"}},
     {"DELETE", "/posts", ""},
     "%strict%within [_doc]%"},
    {OPENSEARCH,
     {{"PUT", "/posts", "{\"mappings\":{\"properties\":{\"rowbell_seq\":{\"type\":\"float\"}}}}"}},
     {"DELETE", "/posts", ""},
     "index posts: rowbell_seq is not mapped as a long: delete%"},
    {MEILISEARCH,
     {{"POST", "/indexes", "{\"uid\":\"posts\",\"primaryKey\":\"id\"}"}},
     {"DELETE", "/indexes/posts", ""},
     "%index_primary_key_already_exists%primary key rowbell_id%"},
};

static void make(struct search_fake *fake, struct call call) {
    if (call.method) {
        search_fake_call(fake, call.method, call.path, call.body);
    }
}

// The subscription covers a second table, whose name sorts after posts.
static void add_table(PGconn *conn, const char *publish) {
    sql_run(conn, "create table replies (id int primary key)");
    sql_run(conn, publish);
    sql_run(conn, "update rowbell.subscriptions set types = '{*}' where kind = 'index'");
}

static bool has_a_reply(void *fake) {
    return search_fake_count(fake, "replies") == 1;
}

// Every event of posts has had an attempt.
#define ALL_TRIED                                                                                                      \
    "select count(distinct event_seq) >= 21 from rowbell.attempts a join rowbell.subscriptions s on s.id = "           \
    "a.subscription_id and s.kind = 'index' where a.class <> 'delivered'"

START_TEST(a_fault_of_the_index_poisons_no_job) {
    PGconn *conn = fresh();
    sql_run(conn, "insert into posts values ('walked', 'w')");
    struct search_fake *fake = add_index(conn, faults[_i].target, "null", "");
    add_table(conn, "select rowbell.publish('replies')");
    make(fake, faults[_i].causes[0]);
    make(fake, faults[_i].causes[1]);
    sql_run(conn,
            "insert into posts select 'r' || i, 'row' from generate_series(1, 20) i; insert into replies values (1)");
    start_relay();
    start_dispatcher();
    sql_wait(conn, WAIT_MS, ALL_TRIED);
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
    wait_error(conn, faults[_i].error);
    wait_for(has_a_reply, fake, WAIT_MS, "the document of the other table");

    sql_run(conn,
            "select rowbell.set_subscription_state(name, 'paused') from rowbell.subscriptions where kind = 'index'");
    sql_wait(conn, WAIT_MS, "select count(*) = 0 from rowbell.jobs where lease_token is not null");
    make(fake, faults[_i].repair);
    sql_run(conn,
            "select rowbell.set_subscription_state(name, 'active') from rowbell.subscriptions where kind = 'index'");
    wait_documents(conn, faults[_i].target, fake, 21);
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, faults[_i].target, fake, "null");
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
}
END_TEST

START_TEST(an_index_that_is_closed_while_in_use_poisons_no_job) { // the check of its mapping has passed
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, OPENSEARCH, "null", "");
    start_relay();
    start_dispatcher();
    sql_run(conn, "insert into posts values ('a', 'b')");
    wait_documents(conn, OPENSEARCH, fake, 1);
    sql_wait(conn, WAIT_MS, QUIET);
    search_fake_call(fake, "POST", "/posts/_close", "");
    sql_run(conn, "insert into posts values ('c', 'd')");
    wait_error(conn, "%closed%");
    search_fake_call(fake, "POST", "/posts/_open", "");
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, OPENSEARCH, fake, "null");
}
END_TEST

START_TEST(a_400_that_blames_no_document_poisons_no_job) { // as from a proxy that expects TLS
    int target = _i ? MEILISEARCH : OPENSEARCH;
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, target, "null", "");
    search_fake_refuse(fake, _i ? "/documents" : "/_bulk", 400);
    start_relay();
    start_dispatcher();
    sql_run(conn, "insert into posts select 'r' || i, 'row' from generate_series(1, 21) i");
    sql_wait(conn, WAIT_MS, ALL_TRIED);
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
    wait_error(conn, "the target answered 400: refused by the test");
    search_fake_refuse(fake, nullptr, 0);
    sql_wait(conn, WAIT_MS, QUIET);
    compare(conn, target, fake, "null");
}
END_TEST

START_TEST(a_forbidden_index_name_poisons_no_job) { // add_index cannot refuse a table that is published later
    PGconn *conn = fresh();
    struct search_fake *fake = add_index(conn, OPENSEARCH, "null", "");
    add_table(conn, "select rowbell.publish('replies', name => 'Replies')");
    start_relay();
    start_dispatcher();
    sql_run(conn, "insert into replies values (1); insert into posts values ('a', 'b')");
    wait_documents(conn, OPENSEARCH, fake, 1);
    wait_error(conn, "Replies is not a valid index name%");
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
    ck_assert_str_eq(search_fake_complaint(fake), "");
}
END_TEST

void faults_tests(Suite *suite) {
    TCase *tcase = superuser_case(suite_case(suite, "faults", 150));
    add_long_loop_test(tcase, a_fault_of_the_index_poisons_no_job, 0, sizeof faults / sizeof *faults);
    tcase_add_test(tcase, an_index_that_is_closed_while_in_use_poisons_no_job);
    add_long_loop_test(tcase, a_400_that_blames_no_document_poisons_no_job, 0, 2);
    add_long_test(tcase, a_forbidden_index_name_poisons_no_job);
}
