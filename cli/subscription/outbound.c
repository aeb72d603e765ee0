#include "cli/subscription/outbound.h"
#include "cli/line/arguments.h"
#include "common/base/memory.h"
#include "common/net/resolver.h"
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

bool outbound_read(const struct cli *cli, struct egress_policy *ret_egress, struct error *ret_error) {
    if (!resolver_set_servers(getenv("ROWBELL_DNS_SERVERS"), ret_error)) {
        return error_wrap(ret_error, "ROWBELL_DNS_SERVERS");
    }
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

struct http_client *outbound_client_new(const struct cli *cli, uv_loop_t *loop, const struct egress_policy *egress) {
    return http_client_new(loop, &(struct http_client_options){.user_agent = "rowbell/" ROWBELL_VERSION,
                                                               .egress = egress,
                                                               .ca_file = option_value(cli, "ca-file")});
}
