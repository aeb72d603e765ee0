#include "cli/line/arguments.h"
#include "tests/cli/unit/tests.h"
#include "tests/support/fixture.h"
#include <string.h>

START_TEST(test_table_is_sound) {
    for (const struct command *command = commands; command->path; command++) {
        ck_assert_ptr_nonnull(command->run);
        ck_assert_int_le(command->least, command->most);
        ck_assert_msg((command->most == 0) == (command->arguments[0] == 0), "%s", command->path);
        for (const struct command *other = commands; other != command; other++) {
            ck_assert_str_ne(other->path, command->path);
        }
        ck_assert_int_le(command->most, COMMAND_ARGUMENTS_MAX);
        // The parser takes the first complete path, so a command must not also be a group.
        size_t length = strlen(command->path);
        for (const struct command *other = commands; other->path; other++) {
            ck_assert(strncmp(other->path, command->path, length) != 0 || other->path[length] != ' ');
        }
    }
}
END_TEST

void add_commands_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "commands", 10);
    tcase_add_test(tcase, test_table_is_sound);
}
