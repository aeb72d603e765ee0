// tcp_race: connects to whichever address of a host answers first, much as in RFC 8305. The next address starts when
// one fails, or after 200 ms, while up to three earlier ones go on. Those that are overtaken become dead_addresses.
#pragma once
#include "common/net/name_cache.h"
#include <uv.h>

struct tcp_race;

// Gets the connected socket, or else minus the errno of the last failure, and its address. Never called inside
// tcp_race_start. The race has ended by then.
typedef void tcp_race_done(void *arg, int fd, const union resolver_address *address);

// Copies the addresses, of which there must be at least one.
struct tcp_race *tcp_race_start(uv_loop_t *loop, const struct resolver_answer *addresses, int port, unsigned timeout_ms,
                                tcp_race_done *done, void *arg);
void tcp_race_cancel(struct tcp_race *race);
