#include "dispatcher/outcomes.h"
#include "common/base/memory.h"
#include "common/base/metrics.h"
#include "common/db/db_row.h"
#include "common/rules/kinds.h"
#include "dispatcher/metrics.h"
#include <stdlib.h>

enum : int { COLUMN_METRIC = 2, COLUMN_LABEL, COLUMN_OUTCOME, COLUMN_AMOUNT, COLUMN_SECONDS };
constexpr int FIRST_ROW = 1; // the row before it has the housekeeper's memory

void outcomes_init(void) {
    for (const struct kind *kind = kind_table; kind->name; kind++) {
        metric_observe_many(METRIC_DELIVERY_DELAY, kind_label(kind), 0, 0);
        metric_observe_many(METRIC_OWN_DELIVERY_DELAY, kind_label(kind), 0, 0);
    }
}

void outcomes_export(const PGresult *rows) {
    double *totals = memory_array((size_t)PQntuples(rows), sizeof *totals);
    for (int row = FIRST_ROW; row < PQntuples(rows); row++) {
        int metric = metric_find(db_text(rows, row, COLUMN_METRIC));
        const char *label = db_text(rows, row, COLUMN_LABEL);
        int64_t amount = db_int64(rows, row, COLUMN_AMOUNT);
        if (metric == METRIC_QUEUE_ATTEMPTS) {
            totals[row] = metric_value(metric, label, db_text(rows, row, COLUMN_OUTCOME)) + (double)amount;
        } else {
            metric_observe_many(metric, label, db_double(rows, row, COLUMN_SECONDS), (uint64_t)amount);
        }
    }
    outcomes_withdraw();
    for (int row = FIRST_ROW; row < PQntuples(rows); row++) {
        const char *outcome = db_text(rows, row, COLUMN_OUTCOME);
        if (outcome) {
            metric_add(METRIC_QUEUE_ATTEMPTS, db_text(rows, row, COLUMN_LABEL), outcome, totals[row]);
        }
    }
    free(totals);
}

void outcomes_withdraw(void) {
    metric_remove(METRIC_QUEUE_ATTEMPTS);
}
