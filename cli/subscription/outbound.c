#include "cli/subscription/outbound.h"
#include "cli/line/arguments.h"
#include "common/base/buffer.h"
#include "common/base/config.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/net/resolver.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct ranges {
    const char *items[64];
    size_t count;
    char *copy; // of the variable
};

static bool add_range(void *arg, const char *value) {
    struct ranges *ranges = arg;
    if (ranges->count < sizeof ranges->items / sizeof *ranges->items) {
        ranges->items[ranges->count++] = memory_copy_text(value);
    }
    return true;
}

static bool egress_read(const struct cli *cli, struct egress_policy *ret_egress, struct error *ret_error) {
    struct ranges ranges = {0};
    const char *variable = getenv("ROWBELL_ALLOW_EGRESS");
    if (option_given(cli, "allow-egress")) {
        option_each(cli, "allow-egress", ',', add_range, &ranges);
    } else if (variable) {
        ranges.copy = memory_copy_text(variable);
        for (char *rest = ranges.copy, *item; (item = strsep(&rest, ","));) {
            add_range(&ranges, item);
        }
    }
    bool ok = egress_policy_init(ret_egress, &(struct config_list){ranges.items, ranges.count}, ret_error) ||
              error_wrap(ret_error, "--allow-egress");
    for (size_t i = 0; i < ranges.count; i++) {
        free((char *)ranges.items[i]);
    }
    free(ranges.copy);
    return ok;
}

static bool add_bypass(void *arg, const char *value) {
    buffer_format(arg, "%s,", value);
    return true;
}

static bool proxy_read(const struct cli *cli, struct http_proxy *ret_proxy, struct error *ret_error) {
    const char *url = option_given(cli, "proxy") ? option_value(cli, "proxy") : getenv("ROWBELL_PROXY");
    const char *variable = getenv("ROWBELL_PROXY_RESOLVES");
    bool resolves = option_given(cli, "proxy-resolves");
    if (!resolves && variable && *variable && !config_parse_boolean(variable, &resolves, ret_error)) {
        return error_wrap(ret_error, "ROWBELL_PROXY_RESOLVES");
    }
    struct buffer bypass = {0};
    if (option_given(cli, "proxy-bypass")) {
        option_each(cli, "proxy-bypass", 0, add_bypass, &bypass);
    } else if ((variable = getenv("ROWBELL_PROXY_BYPASS"))) {
        buffer_text(&bypass, variable);
    }
    bool ok = http_proxy_init(ret_proxy, url, &(struct config_list){(const char *[]){buffer_cstr(&bypass)}, 1},
                              resolves, ret_error);
    buffer_free(&bypass);
    if (ok && http_proxy_ignored_variable(ret_proxy)) {
        fprintf(stderr, "rowbell: %s is ignored: for a proxy, give --proxy or set ROWBELL_PROXY\n",
                http_proxy_ignored_variable(ret_proxy));
    }
    return ok;
}

bool outbound_read(const struct cli *cli, struct outbound *ret_outbound, struct error *ret_error) {
    if (!resolver_set_servers(getenv("ROWBELL_DNS_SERVERS"), ret_error)) {
        return error_wrap(ret_error, "ROWBELL_DNS_SERVERS");
    }
    const char *ca_file = option_value(cli, "ca-file");
    if (option_given(cli, "ca-only") && !(ca_file && *ca_file)) {
        return error_set(ret_error, ERROR_USAGE, "--ca-only needs --ca-file, the authorities to trust");
    }
    return egress_read(cli, &ret_outbound->egress, ret_error) && proxy_read(cli, &ret_outbound->proxy, ret_error);
}

void outbound_close(struct outbound *outbound) {
    egress_policy_close(&outbound->egress);
}

struct http_client *outbound_client_new(const struct cli *cli, uv_loop_t *loop, const struct outbound *outbound) {
    log_init("rowbell", LOG_ERROR, LOG_LOGFMT); // the command reports a failing proxy in its own words
    return http_client_new(loop, &(struct http_client_options){.user_agent = "rowbell/" ROWBELL_VERSION,
                                                               .egress = &outbound->egress,
                                                               .ca_file = option_value(cli, "ca-file"),
                                                               .ca_only = option_given(cli, "ca-only"),
                                                               .proxy = &outbound->proxy});
}
