// order: what an ordered broker must see of each subject. `index` is the subscription's place in the database.
#pragma once
#include <stdint.h>

void order_start(void);
// has_lease is false for a copy that a fence would refuse. is_bound is false if it was claimed without order.
void order_sent(int index, int64_t seq, bool has_lease, bool is_bound);
void order_settled(int index, int64_t seq); // it was stored, or given up for good
void order_finish(void);
