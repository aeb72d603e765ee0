#include "common/rules/brokers.h"

const struct broker_protocol broker_table[] = {
#define BROKER(id, word, sentence, ...) {.name = #word, __VA_ARGS__},
#include "common/rules/brokers.def"
    {0}};

const char *broker_kind_name(enum broker_kind kind) {
    return broker_table[kind].name;
}
