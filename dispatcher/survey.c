#include "dispatcher/survey.h"
#include "common/base/metrics.h"
#include "common/db/db_row.h"
#include "dispatcher/metrics.h"

static const int gauges[] = {
    METRIC_BACKLOG_EVENTS,
    METRIC_BACKLOG_JOBS,
    METRIC_BACKLOG_DUE_JOBS,
    METRIC_OLDEST_DUE_AGE,
    METRIC_SUBSCRIPTIONS_UNHEALTHY,
    METRIC_OLDEST_TRANSACTION_AGE,
    METRIC_INACTIVE_SLOT_WAL,
    METRIC_BACKFILL_TABLES,
    METRIC_BACKFILL_REMAINING_ROWS,
    METRIC_OWN_BACKLOG_JOBS,
    METRIC_OWN_OLDEST_DUE_AGE,
    METRIC_OWN_SUBSCRIPTIONS_UNHEALTHY,
    METRIC_QUEUE_JOBS,
    METRIC_QUEUE_OLDEST_DUE_AGE,
    METRIC_CUSTOMERS,
    METRIC_CUSTOMERS_OUTAGE,
    METRIC_BEYOND_RETENTION,
    METRIC_FAILOVER_TIMESTAMP,
    METRIC_STREAM_OFF,
};

uint64_t survey_export(const PGresult *rows) {
    survey_withdraw();
    uint64_t unhealthy = 0;
    for (int row = 0; row < PQntuples(rows); row++) {
        int metric = metric_find(db_text(rows, row, 0));
        metric_set(metric, db_text(rows, row, 1), db_text(rows, row, 2), db_double(rows, row, 3));
        unhealthy += metric == METRIC_SUBSCRIPTIONS_UNHEALTHY ? (uint64_t)db_double(rows, row, 3) : 0;
    }
    return unhealthy;
}

void survey_withdraw(void) {
    for (size_t i = 0; i < sizeof gauges / sizeof *gauges; i++) {
        metric_remove(gauges[i]);
    }
}
