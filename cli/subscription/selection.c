#include "cli/subscription/selection.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/parameters.h"
#include "cli/sql.h"

bool selection_given(const struct cli *cli) {
    return option_given(cli, "subscription") || option_given(cli, "customer") || option_given(cli, "search") ||
           option_given(cli, "health") || option_given(cli, "finding") || option_given(cli, "all-customers");
}

// An unset shell variable must not select everything, nor pass unnoticed.
static bool check_not_empty(const struct cli *cli, const char *flag, struct error *ret_error) {
    const char *value = option_value(cli, flag);
    return !value || *value || error_set(ret_error, ERROR_USAGE, "--%s is empty: give a text or omit the flag", flag);
}

bool selection_read(struct cli *cli, const char *after, const char *limit, PGresult **ret_rows,
                    struct error *ret_error) {
    struct buffer name_array = {0}, health_array = {0};
    const char *names = parameter_array(cli, "subscription", ',', &name_array), *healths = NULL;
    bool ok = check_not_empty(cli, "search", ret_error) && check_not_empty(cli, "finding", ret_error) &&
              check_not_empty(cli, "subscription", ret_error) && check_not_empty(cli, "customer", ret_error) &&
              parameter_choices(cli, "health", &health_array, &healths, ret_error) &&
              cli_connect(cli, CONNECT_FOR_WORK, ret_error) &&
              cli_query(cli, &sql_subscription_find,
                        DB_VALUES(names, option_value(cli, "customer"), option_value(cli, "search"), healths,
                                  option_value(cli, "finding"), after, limit,
                                  option_given(cli, "all-customers") ? "true" : "false"),
                        ret_rows, ret_error);
    buffer_free(&name_array);
    buffer_free(&health_array);
    return ok;
}
