// In OpenSearch and Elasticsearch, a term filter on rowbell_scope matches exactly one tenant, or nothing is written.
#include "tests/dispatcher/index/world.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SCOPE_AS(mapping) "{\"mappings\":{\"properties\":{\"rowbell_scope\":" mapping "}}}"

static struct search_fake *add_tenants(PGconn *conn) {
    sql_run(
        conn,
        "insert into posts values ('1', 'a', 'acme'), ('2', 'b', 'acme-corp'), ('3', 'c', 'ACME'), ('4', 'd', 'tenant-7')");
    return add_index(conn, OPENSEARCH, "null", "");
}

static void index_tenants(PGconn *conn, struct search_fake *fake) {
    start_relay();
    start_dispatcher();
    wait_documents(conn, OPENSEARCH, fake, 4);
    sql_wait(conn, WAIT_MS, QUIET);
}

static int matches(struct search_fake *fake, const char *field, const char *tenant) {
    char query[200];
    snprintf(query, sizeof query, "{\"query\":{\"term\":{\"%s\":\"%s\"}}}", field, tenant);
    search_fake_call(fake, "POST", "/posts/_refresh", "");
    return atoi(strstr(search_fake_call(fake, "POST", "/posts/_count", query), "\"count\":") + 8);
}

static void check_exact(PGconn *conn, struct search_fake *fake) {
    ck_assert_int_eq(matches(fake, "rowbell_scope", "acme"), 1);
    ck_assert_int_eq(matches(fake, "rowbell_scope", "tenant-7"), 1);
    ck_assert_int_eq(matches(fake, "rowbell_scope.keyword", "ACME"), 1); // as with the engine's own mapping
    compare(conn, OPENSEARCH, fake, "null");
}

START_TEST(a_filter_on_the_scope_is_exact) { // in an index that Rowbell creates, and in one of the user
    PGconn *conn = fresh();
    struct search_fake *fake = add_tenants(conn);
    if (_i == 1) {
        search_fake_call(fake, "PUT", "/posts", "{\"mappings\":{\"properties\":{\"title\":{\"type\":\"text\"}}}}");
    }
    index_tenants(conn, fake);
    check_exact(conn, fake);
}
END_TEST

// The rebuild and a later change both wait.
static void check_waiting(PGconn *conn, struct search_fake *fake, const char *error) {
    sql_run(conn, "update posts set title = 'new' where id = '1'");
    start_relay();
    start_dispatcher();
    wait_error(conn, error);
    sql_wait(conn, WAIT_MS,
             "select count(distinct event_seq) >= 2 from rowbell.attempts a join rowbell.subscriptions s on s.id = "
             "a.subscription_id and s.kind = 'index' where a.class <> 'delivered'");
    ck_assert_int_eq(search_fake_requests(fake), 0);
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
}

static void check_going_on(PGconn *conn, struct search_fake *fake) {
    wait_documents(conn, OPENSEARCH, fake, 4);
    sql_wait(conn, WAIT_MS, QUIET);
    check_exact(conn, fake);
    ck_assert_int_eq(sql_int(conn, POISONED), 0);
}

START_TEST(jobs_wait_while_the_scope_has_a_wrong_mapping) {
    static const char *const mappings[] = {SCOPE_AS("{\"type\":\"text\"}"),
                                           SCOPE_AS("{\"type\":\"keyword\",\"normalizer\":\"lowercase\"}")};
    PGconn *conn = fresh();
    struct search_fake *fake = add_tenants(conn);
    search_fake_call(fake, "PUT", "/posts", mappings[_i]);
    check_waiting(conn, fake, "index posts: rowbell_scope is not mapped as an exact keyword%");
    search_fake_call(fake, "DELETE", "/posts", "");
    check_going_on(conn, fake);
}
END_TEST

START_TEST(jobs_wait_while_the_credential_lacks_the_mapping_privileges) {
    PGconn *conn = fresh();
    struct search_fake *fake = add_tenants(conn);
    search_fake_refuse(fake, "/_mapping", 403);
    check_waiting(conn, fake, "%(403)%view_index_metadata%");
    search_fake_refuse(fake, nullptr, 0);
    check_going_on(conn, fake);
}
END_TEST

// As Elastic Cloud Serverless. The mapping is deeper than json-c reads by default.
START_TEST(an_engine_without_field_mappings_is_judged_by_the_whole_one) {
    PGconn *conn = fresh();
    struct search_fake *fake = add_tenants(conn);
    search_fake_call(
        fake, "PUT", "/posts",
        sql_text(conn, "select '{\"mappings\":{\"properties\":{\"rowbell_scope\":{\"type\":\"text\"},\"a\":' "
                       "|| repeat('{\"properties\":{\"a\":', 13) || '{\"type\":\"long\",\"meta\":{\"a\":\"b\"}}' "
                       "|| repeat('}', 29)"));
    search_fake_refuse(fake, "/_mapping/field/", 410);
    check_waiting(conn, fake, "index posts: rowbell_scope is not mapped as an exact keyword%");
    search_fake_call(fake, "DELETE", "/posts", "");
    check_going_on(conn, fake);
}
END_TEST

void mappings_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "mappings", 150);
    add_sampled_loop_test(tcase, a_filter_on_the_scope_is_exact, 0, 2);
    add_long_loop_test(tcase, jobs_wait_while_the_scope_has_a_wrong_mapping, 0, 2);
    add_long_test(tcase, jobs_wait_while_the_credential_lacks_the_mapping_privileges);
    add_long_test(tcase, an_engine_without_field_mappings_is_judged_by_the_whole_one);
}
