#include "tests/cli/migrate/fresh/fresh.h"
#include "tests/support/support.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char files[4][64];
static size_t file_count;

static void remove_files(void) {
    while (file_count > 0) {
        unlink(files[--file_count]);
    }
}

const char *structure_file(void) {
    ck_assert_uint_lt(file_count, sizeof files / sizeof *files);
    char *path = files[file_count++];
    snprintf(path, sizeof *files, "/tmp/rowbell-structure-%d-%zu", (int)getpid(), file_count);
    atexit(remove_files);
    // pg_dump writes a random key into its lines \restrict and \unrestrict.
    SHELL("pg_dump --schema-only --no-owner --no-privileges -f %s '%s' && sed -i '/^.\\(un\\)\\?restrict /d' %s", path,
          support_database_url(), path);
    return path;
}

const char *plain_sql(const char *flag) {
    expect_status(RUN("migrate", "--sql", "--database-url", "postgres://127.0.0.1:1/none", flag), 0);
    return support_keep(strdup(out));
}

static void add_tests(Suite *suite) {
    add_empty_schema(suite);
    add_plain_sql(suite);
    add_server_version(suite);
    add_structure(suite);
}

int main(void) {
    return suite_main("fresh", add_tests);
}
