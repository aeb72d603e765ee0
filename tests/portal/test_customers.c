#include "portal/customers.h"
#include "tests/support/fixture.h"

static int admitted(const struct customers *customers, struct customer *customer, uint64_t now_ms) {
    int count = 0;
    for (int i = 0; i < 1000; i++) {
        count += customers_admit(customers, customer, now_ms * 1000000);
    }
    return count;
}

START_TEST(tokens_of_a_customer_share_one_rate) {
    struct customers customers = {.most_tokens = 10, .rate = 20};
    ck_assert_int_eq(admitted(&customers, customers_learn(&customers, "first", "acme"), 1000), 100);
    ck_assert_int_eq(admitted(&customers, customers_learn(&customers, "second", "acme"), 1000), 0);
    ck_assert_int_eq(admitted(&customers, customers_learn(&customers, "third", "globex"), 1000), 100);
    ck_assert_int_eq(admitted(&customers, customers_find(&customers, "first"), 1500), 10);
    ck_assert_int_eq(admitted(&customers, customers_find(&customers, "first"), 3600000), 100);
    customers_close(&customers);
}
END_TEST

START_TEST(the_least_recently_used_token_is_forgotten) {
    struct customers customers = {.most_tokens = 2};
    struct customer *acme = customers_learn(&customers, "first", "acme");
    customers_learn(&customers, "second", "globex");
    customers_find(&customers, "first");
    customers_learn(&customers, "third", "initech");
    ck_assert_ptr_null(customers_find(&customers, "second"));
    ck_assert_ptr_eq(customers_find(&customers, "first"), acme);
    ck_assert_uint_eq(HASH_COUNT(customers.by_key), 2);
    customers_close(&customers);
}
END_TEST

START_TEST(a_customer_with_a_request_outlives_its_tokens) {
    struct customers customers = {.most_tokens = 2};
    struct customer *acme = customers_ref(customers_learn(&customers, "first", "acme"));
    customers_forget(&customers, "first");
    ck_assert_ptr_eq(customers.by_key, acme);
    customers_unref(&customers, acme);
    ck_assert_ptr_null(customers.by_key);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tests = tcase_create("customers");
    tcase_add_test(tests, tokens_of_a_customer_share_one_rate);
    tcase_add_test(tests, the_least_recently_used_token_is_forgotten);
    tcase_add_test(tests, a_customer_with_a_request_outlives_its_tokens);
    suite_add_tcase(suite, tests);
}

int main(void) {
    return suite_main("portal", add_tests);
}
