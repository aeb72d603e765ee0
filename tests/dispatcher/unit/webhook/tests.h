// The unit tests of the webhook sink: each file adds its cases to the one suite of webhook_main.c.
#pragma once
#include <check.h>

void outcome_tests(Suite *suite);
void webhook_signature_tests(Suite *suite);
void status_policy_tests(Suite *suite);
void webhook_header_tests(Suite *suite);
void pem_tests(Suite *suite);
void oauth_token_tests(Suite *suite);
void token_rule_tests(Suite *suite);
void plain_text_tests(Suite *suite);
void event_id_tests(Suite *suite);
