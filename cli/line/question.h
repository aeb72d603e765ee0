// question: asks the person at the terminal before a change that cannot be undone.
#pragma once

bool question_can_be_asked(void); // false unless stdin and stderr are terminals
// Prints the question on stderr. Returns true only for the answer y or yes.
[[gnu::format(printf, 1, 2)]]
bool question_ask(const char *format, ...);
