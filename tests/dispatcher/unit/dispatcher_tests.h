// The test cases of the dispatcher's pure parts.
#pragma once
#include "tests/support/fixture.h"

void add_retry_schedule_tests(Suite *suite);
void add_destinations_tests(Suite *suite);
void add_shard_tests(Suite *suite);
void add_lanes_tests(Suite *suite);
void add_rate_limit_tests(Suite *suite);
void add_job_hints_tests(Suite *suite);
void add_fair_share_tests(Suite *suite);
void add_queue_tests(Suite *suite);
void add_job_tests(Suite *suite);
void add_lane_tests(Suite *suite);
