// survey: the gauges that describe the whole installation. Only the housekeeper exports them, so their cost does not
// grow with the number of dispatchers.
#pragma once
#include <libpq-fe.h>

void survey_export(const PGresult *rows); // replaces the gauges by the rows of sql/survey.sql
void survey_withdraw(void);               // removes them: a stale value would look like a current one
