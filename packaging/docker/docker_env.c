// docker-env FILE PROGRAM [ARGUMENT...]: starts a program with the variables of a file, for docker-entrypoint. A
// variable that is already set stays, even if it is empty. No message repeats a part of the file.
#include "common/base/env_line.h"
#include "common/base/text_file.h"
#include "common/base/typed.h"
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { FILE_MOST_BYTES = 1 << 20, EXIT_USAGE = 2, EXIT_CANNOT_RUN = 126, EXIT_NOT_FOUND = 127 };

static const char variable_letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";

// True for the secrets of which any character can be a part, also a quote.
static bool is_verbatim(const char *name) {
    return fnmatch("*SECRET", name, 0) == 0 || fnmatch("*PASSWORD", name, 0) == 0;
}

// True if release 0.2 gave the variable another value. Its shell took NAME=anything up to the LF, without the spaces
// and tabs around the line.
static bool was_read_otherwise(const char *untrimmed, const char *name, const char *value) {
    const char *start = untrimmed + strspn(untrimmed, " \t");
    if (strncmp(start, name, strlen(name)) != 0 || start[strlen(name)] != '=') {
        return false;
    }
    const char *written = start + strlen(name) + 1;
    if (strncmp(written, value, strlen(value)) != 0) {
        return true;
    }
    const char *rest = written + strlen(value);
    rest += strspn(rest, " \t");
    return *rest != '\n' && *rest != '\0';
}

// Sets the variable of one line, or returns false. The lines that `docker run --env-file` takes, NAME and
// NAME=anything, are never refused: if one is in doubt, it means the same as there, with a warning. `untrimmed`
// is the file from this line on.
static bool set_variable(const char *path, int number, const char *text, const char *untrimmed) {
    struct env_line line;
    if (!env_line_read(text, &line)) {
        return true;
    }
    const char *name = buffer_cstr(&line.name), *value = buffer_cstr(&line.value), *problem = line.problem;
    const char *after_name = text + strspn(text, variable_letters);
    const char *written = *name != '\0' && *after_name == '=' ? after_name + 1 : NULL;
    if (!problem && name[strspn(name, variable_letters)] != '\0') {
        problem = "a variable's name has only letters, digits and underscores";
    } else if (!problem && written && is_verbatim(name) && strcmp(written, value) != 0) {
        problem = "quotes, blanks and # count as part of this secret, unless the line begins with export";
    }
    if (problem) {
        fprintf(stderr, "rowbell: %s:%d: %s%s\n", path, number, problem,
                written ? "; the value is used as it is written" : "");
        value = written;
    } else if (!getenv(name) && was_read_otherwise(untrimmed, name, value)) {
        fprintf(stderr, "rowbell: %s:%d: %s\n", path, number, ENV_LINE_CHANGED);
    }
    bool ok = value ? setenv(name, value, 0) == 0 : *after_name == '\0';
    env_line_close(&line);
    return ok;
}

// Sets the variables of a file. Returns false after it has said why it cannot.
static bool set_variables(const char *path) {
    struct buffer text = {0};
    struct error error;
    bool ok = text_file_read_untrimmed(path, FILE_MOST_BYTES, &text, &error);
    if (!ok) {
        fprintf(stderr, "rowbell: %s\n", error.text);
    }
    const char *rest = buffer_cstr(&text);
    struct buffer line = {0};
    for (int number = 1; ok && *rest != '\0'; number++) {
        size_t length = strcspn(rest, "\r\n");
        const char *end = rest + length, *start = typed_trim(rest, &length);
        buffer_clear(&line);
        buffer_append(&line, start, length);
        ok = set_variable(path, number, buffer_cstr(&line), rest);
        rest = end + (strncmp(end, "\r\n", 2) == 0 ? 2 : *end != '\0');
    }
    buffer_free(&line);
    buffer_free(&text);
    return ok;
}

int main(int argc, char **argv) {
    if (argc < 3) {
        fputs("Usage: docker-env FILE PROGRAM [ARGUMENT...]\n", stderr);
        return EXIT_USAGE;
    }
    if (!set_variables(argv[1])) {
        return EXIT_USAGE;
    }
    execvp(argv[2], argv + 2);
    int status = errno == ENOENT ? EXIT_NOT_FOUND : EXIT_CANNOT_RUN;
    perror(argv[2]);
    return status;
}
