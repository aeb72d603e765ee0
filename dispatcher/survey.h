// survey: the gauges that describe the whole installation. Only the housekeeper exports them, so their cost does not
// grow with the number of dispatchers.
#pragma once
#include <libpq-fe.h>
#include <stdint.h>

// Replaces the gauges by the rows of sql/survey.sql. Returns the number of failing and disabled subscriptions.
uint64_t survey_export(const PGresult *rows);
void survey_withdraw(void); // removes them: a stale value would look like a current one
