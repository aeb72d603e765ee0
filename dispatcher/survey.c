#include "dispatcher/survey.h"
#include "common/base/metrics.h"
#include "common/db/db_row.h"
#include "dispatcher/metrics.h"

static const int gauges[] = {
    METRIC_BACKLOG_EVENTS,          METRIC_BACKLOG_JOBS,           METRIC_BACKLOG_DUE_JOBS,  METRIC_OLDEST_DUE_AGE,
    METRIC_SUBSCRIPTIONS_UNHEALTHY, METRIC_OLDEST_TRANSACTION_AGE, METRIC_INACTIVE_SLOT_WAL, METRIC_BACKFILL_TABLES,
    METRIC_BACKFILL_REMAINING_ROWS,
};

void survey_export(const PGresult *rows) {
    survey_withdraw();
    for (int row = 0; row < PQntuples(rows); row++) {
        metric_set(metric_find(db_text(rows, row, 0)), db_text(rows, row, 1), db_text(rows, row, 2),
                   db_double(rows, row, 3));
    }
}

void survey_withdraw(void) {
    for (size_t i = 0; i < sizeof gauges / sizeof *gauges; i++) {
        metric_remove(gauges[i]);
    }
}
