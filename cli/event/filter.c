#include "cli/event/filter.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/parameters.h"
#include "cli/line/patterns.h"
#include "cli/sql.h"
#include "common/db/db_row.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// Returns NULL also if the command has no such flag.
static const char *value_of(const struct cli *cli, const char *flag) {
    return option_find(cli, flag) ? option_value(cli, flag) : nullptr;
}

static bool given_besides_time(const struct cli *cli) {
    static const char *const flags[] = {"id",           "type",  "subject", "scope", "search",
                                        "subscription", "state", "class",   "code"};
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
        if (value_of(cli, flags[i])) {
            return true;
        }
    }
    return false;
}

bool filter_given(const struct cli *cli) {
    return given_besides_time(cli) || option_given(cli, "since") || option_given(cli, "until");
}

bool filter_is_single(const struct cli *cli, const char *events) {
    return events && parameter_is_event(events) && !filter_given(cli) && !option_given(cli, "dry-run");
}

bool filter_check_subscription(const struct cli *cli, const char *argument, struct error *ret_error) {
    return !argument || !value_of(cli, "subscription") ||
           error_set(ret_error, ERROR_USAGE, "give the subscription as an argument or as --subscription, not both");
}

[[nodiscard]] static bool check_flags(const struct cli *cli, const struct filter_defaults *defaults,
                                      struct error *ret_error) {
    if (defaults->events && filter_given(cli)) {
        return error_set(ret_error, ERROR_USAGE, "to combine events with filters, give them as --id %s",
                         defaults->events);
    }
    if (!filter_check_subscription(cli, defaults->subscription, ret_error)) {
        return false;
    }
    // An unset shell variable must not select everything.
    const char *search = option_value(cli, "search");
    return !search || *search || error_set(ret_error, ERROR_USAGE, "--search is empty: give a text or omit the flag");
}

// `events` is an array literal.
[[nodiscard]] static bool check_stored(struct cli *cli, const char *events, struct error *ret_error) {
    enum : int { FIRST, COUNT };
    PGresult *unknown = nullptr;
    bool ok = cli_query(cli, &sql_event_unknown, DB_VALUES(events), &unknown, ret_error);
    if (ok && PQntuples(unknown) > 0) {
        int count = db_int(unknown, 0, COUNT);
        char more[40] = "";
        if (count > 1) {
            snprintf(more, sizeof more, " (%d of the ids are unknown)", count);
        }
        ok = error_set(ret_error, ERROR_SQL,
                       "there is no event %s%s, so nothing was changed: the id is mistyped, or the event was pruned; "
                       "see rowbell event list",
                       db_text(unknown, 0, FIRST), more);
    }
    PQclear(unknown);
    return ok;
}

bool filter_check_single(struct cli *cli, const char *event, struct error *ret_error) {
    char array[40];
    snprintf(array, sizeof array, "{%s}", event);
    // 42501: an application's login may repair its own jobs, but cannot read events.
    return cli_connect(cli, CONNECT_FOR_WORK, ret_error) &&
           (check_stored(cli, array, ret_error) || strcmp(ret_error->sqlstate, "42501") == 0);
}

[[nodiscard]] static bool resolve(struct filter *filter, struct cli *cli, const char *subscription, const char *events,
                                  const char *subject, struct error *ret_error) {
    bool hides =
        option_find(cli, "internal") && !option_given(cli, "internal") && !subscription && !given_besides_time(cli);
    const char *types = patterns_array(cli, "type", &filter->types), *scope = option_value(cli, "scope");
    if (!cli_query(cli, &sql_filter_resolve,
                   DB_VALUES(subscription, events, types, scope, filter->since, filter->until, hides ? "t" : "f",
                             subject, filter->values[FILTER_SEARCH]),
                   &filter->resolved, ret_error)) {
        return false;
    }
    for (int value = FILTER_SUBSCRIPTION_ID; value <= FILTER_HIGHEST_SEQ; value++) {
        filter->values[value] = db_text(filter->resolved, 0, value - FILTER_SUBSCRIPTION_ID);
    }
    filter->values[FILTER_SEARCH] = db_text(filter->resolved, 0, PQfnumber(filter->resolved, "search"));
    filter->values[FILTER_SINCE] = filter->since;
    filter->values[FILTER_UNTIL] = filter->until;
    return !subscription || filter->values[FILTER_SUBSCRIPTION_ID] ||
           error_set(ret_error, ERROR_SQL, "there is no subscription named '%s': see rowbell subscription list",
                     subscription);
}

bool filter_init(struct filter *filter, struct cli *cli, const struct filter_defaults *defaults,
                 struct error *ret_error) {
    *filter = (struct filter){0};
    const char **values = filter->values;
    values[FILTER_SUBJECT] = option_value(cli, "subject");
    values[FILTER_SEARCH] = option_value(cli, "search");
    values[FILTER_CODE] = value_of(cli, "code");
    values[FILTER_STATES] = defaults->states;
    bool is_change = option_find(cli, "dry-run") != nullptr;
    if (is_change) {
        values[FILTER_DRY_RUN] = option_given(cli, "dry-run") ? "t" : "f";
    }
    values[FILTER_STEP_ROWS] = values[FILTER_SEARCH] ? "4000" : "20000"; // a search reads the data of each event

    const char *subscription = defaults->subscription ? defaults->subscription : value_of(cli, "subscription");
    if (defaults->listed) {
        subscription = defaults->listed;
    } else if (defaults->leaves_subscription) {
        subscription = nullptr;
    }
    const char *since = option_value(cli, "since"), *events = nullptr;
    if (!since && !option_given(cli, "id") && !option_given(cli, "until")) {
        since = defaults->since;
    }
    return check_flags(cli, defaults, ret_error) &&
           parameter_choices(cli, "state", &filter->states, &values[FILTER_STATES], ret_error) &&
           parameter_choices(cli, "class", &filter->classes, &values[FILTER_CLASSES], ret_error) &&
           parameter_events(cli, defaults->events, &filter->events, &events, ret_error) &&
           (cli->conn || cli_connect(cli, CONNECT_FOR_WORK, ret_error)) &&
           parameter_time_text(cli, "since", since, &filter->since, ret_error) &&
           parameter_time(cli, "until", &filter->until, ret_error) &&
           resolve(filter, cli, subscription, events, defaults->reads_history ? values[FILTER_SUBJECT] : nullptr,
                   ret_error) &&
           (!is_change || !events || check_stored(cli, events, ret_error)); // a list also has attempts of pruned events
}

void filter_close(struct filter *filter) {
    buffer_free(&filter->events);
    buffer_free(&filter->types);
    buffer_free(&filter->states);
    buffer_free(&filter->classes);
    free(filter->since);
    free(filter->until);
    PQclear(filter->resolved);
}
