// filter: turns the flags that select events, jobs or attempts into the parameters of sql/filter.sql. Lists and bulk
// changes share it, so a change affects the rows that the list with the same filters shows.
#pragma once
#include "cli/line/command.h"
#include "common/base/buffer.h"

enum filter_value {
    FILTER_MOST,
    FILTER_STEP_ROWS,
    FILTER_SUBSCRIPTION_ID, // from here to FILTER_HIGHEST_SEQ: the columns of sql/filter_resolve.sql
    FILTER_SEQS,
    FILTER_TYPE_IDS,
    FILTER_HIDDEN_TYPE_IDS,
    FILTER_SCOPE,
    FILTER_LOWEST_SEQ,
    FILTER_HIGHEST_SEQ,
    FILTER_SINCE,
    FILTER_UNTIL,
    FILTER_SUBJECT,
    FILTER_SEARCH,
    FILTER_STATES,
    FILTER_CLASSES,
    FILTER_CODE,
    FILTER_AFTER,
    FILTER_DRY_RUN,
    FILTER_VALUES
};

// What a command adds to its flags. Each may be NULL.
struct filter_defaults {
    const char *subscription, *events; // positional arguments; events are comma-separated
    const char *states;                // an array literal, used without --state
    const char *since;                 // an age, used without --since, --until and --id
    const char *listed;                // one of the subscriptions that --subscription lists, used instead of the list
    bool leaves_subscription;          // the caller sets FILTER_SUBSCRIPTION_ID itself
    bool reads_history;                // it would read all events or attempts, so --subject is turned into seqs
};

struct filter {
    const char *values[FILTER_VALUES]; // views; the caller sets FILTER_MOST and FILTER_AFTER for each step
    struct buffer events, types, states, classes;
    char *since, *until;
    PGresult *resolved;
};

// True if any filter flag was given.
bool filter_given(const struct cli *cli);
// True if the argument (may be NULL) names one event, and there is no filter and no --dry-run.
bool filter_is_single(const struct cli *cli, const char *events);
// Connects, and fails unless that one event is stored.
[[nodiscard]] bool filter_check_single(struct cli *cli, const char *event, struct error *ret_error);
// Fails with ERROR_USAGE if both the argument (may be NULL) and --subscription are given.
[[nodiscard]] bool filter_check_subscription(const struct cli *cli, const char *argument, struct error *ret_error);
// Checks the flags (ERROR_USAGE), connects if need be, and looks up names. For a change, each id must name a stored
// event. Call filter_close even after a failure.
[[nodiscard]] bool filter_init(struct filter *filter, struct cli *cli, const struct filter_defaults *defaults,
                               struct error *ret_error);
void filter_close(struct filter *filter);
