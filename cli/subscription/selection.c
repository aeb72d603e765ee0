#include "cli/subscription/selection.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/parameters.h"
#include "cli/sql.h"

bool selection_has_facts(const struct cli *cli) {
    return option_find(cli, "customer") && (option_given(cli, "customer") || option_given(cli, "all-customers") ||
                                            option_given(cli, "health") || option_given(cli, "finding"));
}

bool selection_given(const struct cli *cli) {
    return selection_has_facts(cli) || option_given(cli, "subscription") || option_given(cli, "search");
}

// An unset shell variable must not select everything, nor pass unnoticed.
[[nodiscard]] static bool check_not_empty(const struct cli *cli, const char *flag, struct error *ret_error) {
    const char *value = option_value(cli, flag);
    return !value || *value || error_set(ret_error, ERROR_USAGE, "--%s is empty: give a text or omit the flag", flag);
}

[[nodiscard]] static bool find(struct cli *cli, const char *search, bool all, const char *after, const char *limit,
                               PGresult **ret_rows, struct error *ret_error) {
    struct buffer name_array = {0}, health_array = {0};
    const char *names = parameter_array(cli, "subscription", ',', &name_array), *healths = nullptr;
    bool ok =
        check_not_empty(cli, "search", ret_error) && check_not_empty(cli, "finding", ret_error) &&
        check_not_empty(cli, "subscription", ret_error) && check_not_empty(cli, "customer", ret_error) &&
        parameter_choices(cli, "health", &health_array, &healths, ret_error) &&
        (cli->conn || cli_connect(cli, CONNECT_FOR_WORK, ret_error)) &&
        cli_query(cli, &sql_subscription_find,
                  DB_VALUES(names, option_value(cli, "customer"), search, healths, option_value(cli, "finding"), after,
                            limit, option_given(cli, "all-customers") ? "true" : "false", all ? "true" : "false"),
                  ret_rows, ret_error);
    buffer_free(&name_array);
    buffer_free(&health_array);
    return ok;
}

bool selection_read(struct cli *cli, const char *after, const char *limit, PGresult **ret_rows,
                    struct error *ret_error) {
    return find(cli, option_value(cli, "search"), option_given(cli, "all"), after, limit, ret_rows, ret_error);
}

bool selection_read_for_jobs(struct cli *cli, PGresult **ret_rows, struct error *ret_error) {
    return find(cli, nullptr, true, nullptr, nullptr, ret_rows, ret_error);
}
