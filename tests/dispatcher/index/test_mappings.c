// In OpenSearch and Elasticsearch, a term filter on rowbell_scope matches exactly one tenant, or doctor says why not.
#include "tests/dispatcher/index/world.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FINDING "select detail from rowbell.doctor() where problem = 'index mapping'"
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
    ck_assert_str_eq(sql_text(conn, FINDING), "");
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

START_TEST(a_wrong_mapping_of_the_scope_is_reported_until_its_remedy) {
    static const char *const mappings[] = {SCOPE_AS("{\"type\":\"text\"}"),
                                           SCOPE_AS("{\"type\":\"keyword\",\"normalizer\":\"lowercase\"}")};
    PGconn *conn = fresh();
    struct search_fake *fake = add_tenants(conn);
    search_fake_call(fake, "PUT", "/posts", mappings[_i]);
    index_tenants(conn, fake); // such an index still gets its documents
    if (_i == 0) {
        ck_assert_int_eq(matches(fake, "rowbell_scope", "acme"), 3);
    }
    ck_assert_ptr_nonnull(
        strstr(sql_text(conn, FINDING), "index posts: rowbell_scope is not mapped as an exact keyword"));
    ck_assert_str_eq(sql_text(conn, "select remedy from rowbell.doctor() where problem = 'index mapping'"),
                     "rowbell index rebuild opensearch");
    const char *out, *err;
    ck_assert_int_eq(program_run("rowbell", WITH("index", "status", "opensearch", "--json"), &out, &err), 0);
    ck_assert_ptr_nonnull(strstr(out, "may match other tenants"));

    search_fake_call(fake, "DELETE", "/posts", "");
    ck_assert_msg(program_run("rowbell", WITH("index", "rebuild", "opensearch"), &out, &err) == 0, "%s", err);
    check_exact(conn, fake);
}
END_TEST

START_TEST(a_credential_without_the_mapping_privileges_still_writes) {
    PGconn *conn = fresh();
    struct search_fake *fake = add_tenants(conn);
    search_fake_refuse(fake, "/_mapping", 403);
    index_tenants(conn, fake);
    compare(conn, OPENSEARCH, fake, "null");
    ck_assert_ptr_nonnull(strstr(sql_text(conn, FINDING), "view_index_metadata"));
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
    index_tenants(conn, fake);
    ck_assert_ptr_nonnull(strstr(sql_text(conn, FINDING), "rowbell_scope is not mapped as an exact keyword"));

    const char *out, *err;
    search_fake_call(fake, "DELETE", "/posts", "");
    ck_assert_msg(program_run("rowbell", WITH("index", "rebuild", "opensearch"), &out, &err) == 0, "%s", err);
    check_exact(conn, fake);
}
END_TEST

START_TEST(a_change_checks_an_index_that_an_upgrade_has_marked) {
    PGconn *conn = fresh();
    struct search_fake *fake = add_tenants(conn);
    struct daemon *dispatcher = start_dispatcher();
    start_relay();
    sql_wait(conn, WAIT_MS, QUIET);
    kill_hard(dispatcher);
    sql_run(fixture_admin(), "update rowbell.index_walks set warning = 'not checked yet'");
    ck_assert_str_eq(sql_text(conn, FINDING), "table posts: not checked yet");
    start_dispatcher();
    sql_run(conn, "update posts set title = 'new'");
    sql_wait(conn, WAIT_MS, QUIET);
    check_exact(conn, fake);
}
END_TEST

void mappings_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "mappings", 150);
    add_sampled_loop_test(tcase, a_filter_on_the_scope_is_exact, 0, 2);
    add_long_loop_test(tcase, a_wrong_mapping_of_the_scope_is_reported_until_its_remedy, 0, 2);
    add_long_test(tcase, a_credential_without_the_mapping_privileges_still_writes);
    add_long_test(tcase, an_engine_without_field_mappings_is_judged_by_the_whole_one);
    add_long_test(tcase, a_change_checks_an_index_that_an_upgrade_has_marked);
}
