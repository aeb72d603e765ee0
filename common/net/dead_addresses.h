// dead_addresses: where this process could not connect within the last hour. Such an address is tried after the others
// of its host, and is never left out. Any thread may call these functions.
#pragma once
#include "common/net/name_cache.h"

void dead_addresses_add(const union resolver_address *address, int port);
// 0 if it is not among them. Else a number that is higher for a later failure.
uint64_t dead_addresses_rank(const union resolver_address *address, int port);
// Sorts by rank. Equal ones keep their order.
void dead_addresses_put_last(struct resolver_answer *answer, int port);
