// db_url: a parameter is named; a piece of a password is not.
#include "common/db/db_url.h"
#include "tests/common/unit/tests.h"
#include "tests/support/fixture.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

START_TEST(parameters_that_libpq_does_not_know_are_named) {
    static const struct {
        const char *url, *says;
    } cases[] = {
        {"postgres://u:hunter2@h/d?encoding=utf8", "know: encoding. It is of another tool: remove it"},
        {"postgresql://h/d?sslmode=require&a=1&connection_limit=5&b=2", "know: a, b. They"},
        {"postgres://u:hunter2@h/d?schema=publications", "write options=-csearch_path%3DNAME"},
        {"postgres://h/d?schema=public&sslaccept=strict", "write sslmode=verify-full"},
        {"postgres://h/d?sslidentity=me.p12&sslpassword=hunter2", "sslcert=FILE and sslkey=FILE"},
        {"postgres://h/d?schema=public&sslcert=ca.pem", "write sslrootcert in place of sslcert"},
        {"postgres://h/d?pool-size=5&x.y=1", "know: pool-size, x.y."},
        {"postgres://h/d?sslmode=verify", "sslmode=verify, which"},
        {"postgres://h/d?schema=a%zz", "the parameter schema,"},
        // These could be a piece of a password, or of whatever stands between.
        {"postgres://u:hunter2/x?hunter2=y@h/d", "malformed"},
        {"postgres://u:1/x?pool=hunter2@h/d", "malformed"},
        {"postgres://u:1/x?sslmode=hunter2@h/d", "sslmode=..., which"},
        {"postgres://h/d?sslmode=hunter2 hunter2", "sslmode=..., which"},
        {"postgres://h/d?hunter2 x=1", "malformed"},
        {"postgres://u:hunter2@h:hunter2/d", "malformed"},
        {"postgres://u:hunter2@h:0/d", "malformed"},
        {"postgres://u:hunter2@h:65536/d", "malformed"},
        {"host=h password=hunter2 x=1", "malformed"},
        {"", ""},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct error error = {0};
        bool good = db_url_check(cases[i].url, &error);
        ck_assert_msg(good == (*cases[i].says == '\0'), "%s: %s", cases[i].url, error.text);
        ck_assert_msg(good || error.code == ERROR_USAGE, "%s", cases[i].url);
        ck_assert_msg(strstr(error.text, cases[i].says), "%s: %s", cases[i].url, error.text);
        ck_assert_msg(!strstr(error.text, "hunter2"), "%s: %s", cases[i].url, error.text);
    }
}
END_TEST

START_TEST(a_url_with_certificates_never_falls_back_to_plain_text) {
    static const struct {
        const char *url, *mode;
    } cases[] = {
        {"postgres://h/d?sslrootcert=ca.pem", "require"},
        {"host=h sslcert=me.pem sslkey=me.key", "require"},
        {"postgres://h/d?sslrootcert=ca.pem&sslmode=verify-full", "verify-full"},
        {"postgres://h/d?sslrootcert=system", nullptr},
        {"service=s sslrootcert=ca.pem", nullptr},
        {"postgres://h/d", nullptr},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        PQconninfoOption *options = db_url_read(cases[i].url, &(struct error){0});
        ck_assert_ptr_nonnull(options);
        ck_assert_pstr_eq(db_url_value(options, "sslmode"), cases[i].mode);
        PQconninfoFree(options);
    }
    static const char *const inherited[][2] = {{"prefer", "require"}, {"allow", "require"}, {"verify-full", nullptr}};
    for (size_t i = 0; i < sizeof inherited / sizeof *inherited; i++) {
        setenv("PGSSLMODE", inherited[i][0], 1);
        PQconninfoOption *options = db_url_read(cases[0].url, &(struct error){0});
        ck_assert_pstr_eq(db_url_value(options, "sslmode"), inherited[i][1]);
        PQconninfoFree(options);
    }
    unsetenv("PGSSLMODE");
}
END_TEST

START_TEST(what_libpq_takes_is_taken) {
    static const char *const urls[] = {
        "postgres://u:p@h/d",
        "postgres://u:p%40@a:1,b:65535,c/d?target_session_attrs=read-write&sslmode=verify-full",
        "postgres://h/d?ssl=true&application_name=me",
        "postgres:///d?host=/tmp&port=5432",
        "postgres://a,b/d?port=,5433",
        "host=h dbname=d password='a?b=c'",
        "service=s",
    };
    for (size_t i = 0; i < sizeof urls / sizeof *urls; i++) {
        struct error error = {0};
        ck_assert_msg(db_url_check(urls[i], &error), "%s: %s", urls[i], error.text);
    }
}
END_TEST

START_TEST(parameters_of_an_orms_pool_are_ignored) {
    static const char *const queries[] = {
        "schema=public&sslmode=require",
        "sslmode=require&schema=public",
        "pgbouncer=true&connection_limit=1&sslmode=require&pool_timeout=0&socket_timeout=5&statement_cache_size=0",
        "max_connection_lifetime=60&max_idle_connection_lifetime=9&pool=5&pool_max_conns=4&sslmode=require&",
        "application_name=me@home&schema=public&sslmode=require",
        "single_use_connections=true&uselibpqcompat=true&sslmode=require",
        "sslmode=no-verify",
    };
    for (size_t i = 0; i < sizeof queries / sizeof *queries; i++) {
        char url[200];
        snprintf(url, sizeof url, "postgresql://u:a?pool=1&pool=2&b@h/d?%s", queries[i]);
        struct error error = {0};
        PQconninfoOption *options = db_url_read(url, &error);
        ck_assert_msg(options, "%s: %s", url, error.text);
        ck_assert_pstr_eq(db_url_value(options, "password"), "a?pool=1&pool=2&b");
        ck_assert_pstr_eq(db_url_value(options, "dbname"), "d");
        ck_assert_pstr_eq(db_url_value(options, "sslmode"), "require");
        PQconninfoFree(options);
    }
}
END_TEST

START_TEST(no_verify_in_the_environment_weakens_no_url) {
    static const struct {
        const char *url, *mode;
    } cases[] = {
        {"postgres://h/d", "require"},
        {"postgres://h/d?sslmode=verify-full", "verify-full"},
        {"postgres://h/d?service=strict", nullptr},
    };
    setenv("PGSSLMODE", "no-verify", 1);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct error error = {0};
        PQconninfoOption *options = db_url_read(cases[i].url, &error);
        ck_assert_msg(options, "%s: %s", cases[i].url, error.text);
        ck_assert_pstr_eq(db_url_value(options, "sslmode"), cases[i].mode);
        PQconninfoFree(options);
    }
    unsetenv("PGSSLMODE");
}
END_TEST

void db_url_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "db_url", 10);
    tcase_add_test(tcase, parameters_that_libpq_does_not_know_are_named);
    tcase_add_test(tcase, a_url_with_certificates_never_falls_back_to_plain_text);
    tcase_add_test(tcase, what_libpq_takes_is_taken);
    tcase_add_test(tcase, parameters_of_an_orms_pool_are_ignored);
    tcase_add_test(tcase, no_verify_in_the_environment_weakens_no_url);
}
