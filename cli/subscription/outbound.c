#include "cli/subscription/outbound.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/parameters.h"
#include "cli/sql.h"
#include "common/base/buffer.h"
#include "common/base/config.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/variables.h"
#include "common/db/db_row.h"
#include "common/net/resolver.h"
#include "common/webhook/pem.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool add_range(void *arg, const char *value) {
    struct config_list *ranges = arg;
    ranges->items = (const char **)memory_resize((void *)ranges->items, ranges->count + 1, sizeof *ranges->items);
    ranges->items[ranges->count++] = memory_copy_text(value);
    return true;
}

[[nodiscard]] static bool read_dns_servers(struct error *ret_error) {
    char name[VARIABLE_SIZE], *servers = nullptr;
    bool ok = variables_read("dns-servers", flags_traits("dns-servers", nullptr), &servers, name, ret_error) &&
              (resolver_set_servers(servers, ret_error) || error_wrap(ret_error, "%s", name));
    free(servers);
    return ok;
}

// True if the flag is given, or its variable says yes.
[[nodiscard]] static bool switch_read(const struct cli *cli, const char *flag, bool *ret_on, struct error *ret_error) {
    char name[VARIABLE_SIZE], *variable = nullptr;
    *ret_on = option_given(cli, flag);
    bool ok = *ret_on ||
              (variables_read(flag, 0, &variable, name, ret_error) &&
               (!variable || config_parse_boolean(variable, ret_on, ret_error) || error_wrap(ret_error, "%s", name)));
    free(variable);
    return ok;
}

[[nodiscard]] static bool authorities_read(const struct cli *cli, struct outbound *outbound, struct error *ret_error) {
    char name[VARIABLE_SIZE] = "--ca-file", *variable = nullptr;
    bool ok = switch_read(cli, "ca-only", &outbound->ca_only, ret_error) &&
              (option_given(cli, "ca-file") ||
               variables_read("ca-file", flags_traits("ca-file", nullptr), &variable, name, ret_error));
    const char *path = variable ? variable : option_value(cli, "ca-file");
    if (ok && outbound->ca_only && !(path && *path)) {
        ok = error_set(ret_error, ERROR_USAGE, "--ca-only needs --ca-file, the authorities to trust");
    }
    ok =
        ok && (!path || pem_authorities_open(path, &outbound->ca_file, ret_error) || error_wrap(ret_error, "%s", name));
    free(variable);
    return ok;
}

[[nodiscard]] static bool egress_read(const struct cli *cli, const char *flag, struct egress_policy *ret_egress,
                                      struct error *ret_error) {
    char name[VARIABLE_SIZE], *variable = nullptr;
    if (!variables_read(flag, 0, &variable, name, ret_error)) {
        return false;
    }
    struct config_list ranges = {0};
    if (option_given(cli, flag)) {
        option_each(cli, flag, ',', add_range, &ranges);
    } else if (variable) {
        option_each_part(variable, ',', add_range, &ranges);
    }
    bool ok = egress_policy_init(ret_egress, &ranges, ret_error) || error_wrap(ret_error, "--%s", flag);
    for (size_t i = 0; i < ranges.count; i++) {
        free((char *)ranges.items[i]);
    }
    free((void *)ranges.items);
    free(variable);
    return ok;
}

[[nodiscard]] static bool proxy_read(const struct cli *cli, struct http_proxy *ret_proxy, struct error *ret_error) {
    char name[VARIABLE_SIZE], *url = nullptr, *bypassed = nullptr;
    bool resolves = false;
    bool ok = (option_given(cli, "proxy") || variables_read("proxy", FLAG_SECRET, &url, name, ret_error)) &&
              variables_read("proxy-bypass", FLAG_JOINED, &bypassed, name, ret_error) &&
              switch_read(cli, "proxy-resolves", &resolves, ret_error);
    struct buffer list = {0};
    const char *bypass =
        option_given(cli, "proxy-bypass") || !bypassed ? parameter_list(cli, "proxy-bypass", &list) : bypassed;
    ok = ok && http_proxy_init(ret_proxy, url ? url : option_value(cli, "proxy"), &(struct config_list){&bypass, 1},
                               resolves, ret_error);
    buffer_free(&list);
    free(url);
    free(bypassed);
    if (ok && http_proxy_ignored_variable(ret_proxy)) {
        fprintf(stderr, "rowbell: %s is ignored: for a proxy, give --proxy or set ROWBELL_PROXY\n",
                http_proxy_ignored_variable(ret_proxy));
    }
    return ok;
}

const char *outbound_flag_given(const struct cli *cli) {
    static const char *const flags[] = {"allow-egress", "allow-customer-egress", "ca-file",       "ca-only",
                                        "proxy",        "proxy-bypass",          "proxy-resolves"};
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
        if (option_given(cli, flags[i])) {
            return flags[i];
        }
    }
    return nullptr;
}

bool outbound_read(const struct cli *cli, struct outbound *ret_outbound, struct error *ret_error) {
    return read_dns_servers(ret_error) && authorities_read(cli, ret_outbound, ret_error) &&
           egress_read(cli, "allow-egress", &ret_outbound->egress, ret_error) &&
           egress_read(cli, "allow-customer-egress", &ret_outbound->customer_egress, ret_error) &&
           proxy_read(cli, &ret_outbound->proxy, ret_error);
}

void outbound_close(struct outbound *outbound) {
    egress_policy_close(&outbound->egress);
    egress_policy_close(&outbound->customer_egress);
    free(outbound->ca_file);
}

bool outbound_check_environment(struct cli *cli, const char *subscription, struct error *ret_error) {
    char name[VARIABLE_SIZE], *environment = nullptr;
    PGresult *result = nullptr;
    bool ok = variables_read("environment", 0, &environment, name, ret_error) &&
              cli_query(cli, &sql_environment_allows, DB_VALUES(environment, subscription), &result, ret_error);
    PQclear(result);
    free(environment);
    return ok;
}

struct http_client *outbound_client_new(uv_loop_t *loop, const struct outbound *outbound) {
    log_init("rowbell", LOG_ERROR, LOG_LOGFMT); // the command reports a failing proxy in its own words
    return http_client_new(loop, &(struct http_client_options){.user_agent = "rowbell/" ROWBELL_VERSION,
                                                               .egress = &outbound->egress,
                                                               .customer_egress = &outbound->customer_egress,
                                                               .ca_file = outbound->ca_file,
                                                               .ca_only = outbound->ca_only,
                                                               .proxy = &outbound->proxy});
}
