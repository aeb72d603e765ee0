#include "common/webhook/status_policy.h"
#include "tests/dispatcher/unit/webhook/tests.h"
#include "tests/support/fixture.h"
#include <stdio.h>

START_TEST(a_status_overrides_its_class_in_any_order) {
    json_object *json =
        json_tokener_parse("{\"404\": \"retry\", \"4xx\": \"reject\", \"409\": \"delivered\", \"501\": \"disable\"}");
    struct status_policy policy;
    ck_assert(status_policy_read(&policy, json, nullptr));
    json_object_put(json);
    static const int cases[][2] = {{399, STATUS_USUAL},     {400, STATUS_REJECT}, {404, STATUS_RETRY},
                                   {409, STATUS_DELIVERED}, {499, STATUS_REJECT}, {500, STATUS_USUAL},
                                   {501, STATUS_DISABLE}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        ck_assert_int_eq(status_policy_find(&policy, cases[i][0]), cases[i][1]);
    }
    ck_assert_int_eq(status_policy_find(nullptr, 404), STATUS_USUAL);
}
END_TEST

START_TEST(a_policy_has_a_limited_size) {
    json_object *json = json_object_new_object();
    for (int count = 1; count <= STATUS_POLICY_MAX + 1; count++) {
        char key[16];
        snprintf(key, sizeof key, "%d", 400 + count);
        json_object_object_add(json, key, json_object_new_string("retry"));
        struct status_policy policy;
        ck_assert_int_eq(status_policy_read(&policy, json, nullptr), count <= STATUS_POLICY_MAX);
    }
    json_object_put(json);
}
END_TEST

void status_policy_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "status_policy", 30);
    tcase_add_test(tcase, a_status_overrides_its_class_in_any_order);
    tcase_add_test(tcase, a_policy_has_a_limited_size);
}
