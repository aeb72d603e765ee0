// The tests of `index verify` that hold for every target.
#pragma once
#include <check.h>

// url: of a real engine; NULL for postgres. Keeps both.
void verify_cases_add(Suite *suite, const char *target, const char *url);
