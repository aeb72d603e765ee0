// The unit tests of the relay's machine: each file adds its cases to the one suite of main.c.
#pragma once
#include <check.h>

void blame_tests(Suite *suite);
void cycle_tests(Suite *suite);
