// lane_texts: the lanes of kinds.def as texts for config.def. Each ends with sse, the last lane.
#pragma once

static const char lane_texts_default[] =
#define SINK(id, name, ...) #name ","
#include "common/rules/kinds.def"
    "sse";

static const char lane_texts_help[] = "which work this process does: "
#define SINK(id, name, ...) #name ", "
#include "common/rules/kinds.def"
                                      "sse";

static const char lane_texts_concurrency[] =
#define SINK(id, name, concurrency, ...) #name "=" #concurrency ","
#include "common/rules/kinds.def"
    "sse=1";
