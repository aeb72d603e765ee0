// stack: Rowbell's processes as the children of one command. `rowbell dev` and `rowbell serve` choose their flags.
#pragma once
#include "cli/run/family.h"
#include "common/base/config.h"

#define STACK_LISTEN "127.0.0.1:8080" // the gateway's default
constexpr int STACK_PORT = 8080;

struct stack {
    uv_loop_t loop;
    struct family family;
    struct config_common config; // the variables that every process reads
    char admin_host[64];
    int admin_port;
};

// Appends the address of --listen or ROWBELL_LISTEN, if there is one.
[[nodiscard]] bool stack_listen(const struct cli *cli, struct buffer *ret_listen, struct error *ret_error);
// The caller has set family.on_start and family.passes_hangup, and zeroed the rest.
[[nodiscard]] bool stack_open(struct stack *stack, const struct cli *cli, struct error *ret_error);
struct child *stack_add(struct stack *stack, enum program program);
// These two return what family_start does. The first runs --apply, if that was given.
[[nodiscard]] bool stack_apply(struct stack *stack, const struct cli *cli);
// Starts the gateway, the portal below /portal/, or both, on one address. Either may be NULL.
[[nodiscard]] bool stack_start_on(struct stack *stack, const char *listen, struct child *gateway, struct child *portal);
void stack_close(struct stack *stack); // after family_wait
