// worker: the command line of `rowbell worker`.
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/subscription/option_values.h"
#include "cli/worker/child.h"
#include "cli/worker/runner.h"
#include "common/base/config.h"
#include "common/base/log.h"

constexpr int MINUTE_MS = 60000;
constexpr int DAY_MS = 24 * 60 * MINUTE_MS;

// *ret_ms is left alone when the flag was not given.
[[nodiscard]] static bool read_duration(const struct cli *cli, const char *flag, long least_ms, uint64_t *ret_ms,
                                        struct error *ret_error) {
    const char *text = option_value(cli, flag);
    long ms = (long)*ret_ms;
    if (text && (!config_parse_duration_ms(text, &ms, nullptr) || ms < least_ms || ms > DAY_MS)) {
        return error_set(ret_error, ERROR_USAGE, "--%s %s: expected a duration from %ldms to 1d", flag, text, least_ms);
    }
    *ret_ms = (uint64_t)ms;
    return true;
}

[[nodiscard]] static bool read_options(const struct cli *cli, struct runner_options *options, struct error *ret_error) {
    int64_t concurrency = 1;
    json_object *settings = json_object_new_object();
    bool ok = option_integer(cli, "concurrency", 1, CHILD_MAX, &concurrency, ret_error) &&
              read_duration(cli, "deadline", 10, &options->deadline_ms, ret_error) &&
              read_duration(cli, "lease", 1000, &options->lease_ms, ret_error) &&
              read_duration(cli, "try-later", 0, &options->try_later_ms, ret_error) &&
              read_duration(cli, "poll", 10, &options->poll_ms, ret_error) &&
              option_values_of_flag(cli, "rate", option_rule_find("rate"), settings, ret_error);
    options->concurrency = (int)concurrency;
    options->rate = json_object_get_double(json_object_object_get(settings, "rate"));
    json_object_put(settings);
    return ok;
}

bool run_worker(struct cli *cli, struct error *ret_error) {
    struct runner_options options = {
        .subscription = cli->arguments[0],
        .argv = cli->program,
        .deadline_ms = 5UL * MINUTE_MS,
        .lease_ms = MINUTE_MS,
        .try_later_ms = MINUTE_MS,
        .poll_ms = 1000,
    };
    if (!options.argv) {
        return error_set(ret_error, ERROR_USAGE, "the command is missing: rowbell worker %s -- COMMAND",
                         options.subscription);
    }
    // This connection checks the URL and the schema. The runner has its own.
    if (!read_options(cli, &options, ret_error) || !cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error)) {
        return false;
    }
    cli_disconnect(cli);
    cli_follow_urls(cli, &options.url, &options.listen_url);
    log_init("rowbell-worker", LOG_INFO, cli->json ? LOG_JSON : LOG_LOGFMT);
    return runner_run(&options, ret_error);
}
