#include "cli/line/question.h"
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>
#include <unistd.h>

bool question_can_be_asked(void) {
    return isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
}

bool question_ask(const char *format, ...) {
    fflush(stdout);
    va_list arguments;
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputs(" This cannot be undone. [y/N] ", stderr);
    char answer[16];
    return fgets(answer, sizeof answer, stdin) && (strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0);
}
