// option_parts: the generated parts that come from common/rules/options.def. None of them uses `rows`.
#pragma once
#include "common/base/buffer.h"

void option_parts_reference(struct buffer *text, const void *rows);  // docs/reference/options.md
void option_parts_table(struct buffer *text, const void *rows);      // rowbell.option_table
void option_parts_limits(struct buffer *text, const void *rows);     // rowbell.option_limits
void option_parts_forms(struct buffer *text, const void *rows);      // the fields of the console's forms
void option_parts_form_flags(struct buffer *text, const void *rows); // the flags that the console may pass
