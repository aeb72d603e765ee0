// outcomes: the histograms of the delay and the counters of each queue, which the housekeeper reads from the stored
// attempts (schema/status/measures.sql).
#pragma once
#include <libpq-fe.h>

// Starts the histograms at 0, because Prometheus misses the first increase of a series that does not.
void outcomes_init(void);
// Adds the rows of sql/count_outcomes.sql. A queue without a row loses its series.
void outcomes_export(const PGresult *rows);
// Removes the series of the queues, which the next housekeeper continues.
void outcomes_withdraw(void);
