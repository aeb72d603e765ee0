// broker_parts: the generated parts that come from common/rules/brokers.def. None of them uses `rows`.
#pragma once
#include "common/base/buffer.h"

void broker_parts_table(struct buffer *text, const void *rows);   // rowbell.broker_table
void broker_parts_lists(struct buffer *text, const void *rows);   // rowbell.broker_list
void broker_parts_console(struct buffer *text, const void *rows); // for the console's form
