// lanes: which work a dispatcher does and how much at once: the values of --lanes and --concurrency. Pure.
#pragma once
#include "common/base/config.h"
#include "common/base/error.h"
#include "common/rules/kinds.h"

// Also an index into kind_table.
enum lane_kind {
#define LANE(id, ...) LANE_##id,
#include "common/rules/kinds.def"
    LANE_COUNT,
    LEASED_LANES = LANE_SSE, // the lanes before it have sinks, and claim jobs under leases
};

struct lanes {
    bool wanted[LANE_COUNT];
    int concurrency[LANE_COUNT];
};

// A set of kinds or of lanes: bit n stands for kind_table[n].
typedef unsigned kind_set;

// The lanes with a sink that need a session while these kinds have subscriptions.
kind_set lanes_needed(const struct lanes *lanes, kind_set in_use);
const char *lane_name(enum lane_kind lane); // static
// Values may hold several words between commas. ERROR_USAGE names the bad one and what is allowed.
[[nodiscard]] bool lanes_read(const struct config_list *names, const struct config_list *concurrency,
                              struct lanes *ret_lanes, struct error *ret_error);
