// Secrets and URLs from files and variables, as editors, Windows and containers leave them.
#include "common/base/flags.h"
#include "common/base/rotation.h"
#include "common/base/text_file.h"
#include "common/base/variables.h"
#include "tests/common/unit/tests.h"
#include "tests/support/fixture.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <uv.h>

#define BOM "\xef\xbb\xbf"
#define BYTES(text) text, sizeof(text) - 1
#define COUNT(rows) ((int)(sizeof(rows) / sizeof *(rows)))

static struct error error;

static const char *file_of(const char *bytes, size_t length) {
    static char path[40];
    int fd = memfd_create("input", 0);
    ck_assert_int_eq(write(fd, bytes, length), (ssize_t)length);
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    return path;
}

static const struct {
    const char *bytes;
    size_t length;
    const char *line, *whole; // line NULL: refused, and `whole` says why
} files[] = {
    {BYTES("s3 cret"), "s3 cret", "s3 cret"},
    {BYTES("s3cret\n"), "s3cret", "s3cret\n"},
    {BYTES(BOM "s3cret \r\nnext\r\n"), "s3cret", "s3cret\nnext\n"},
    {BYTES("\r\n  s3cret\t\rnext"), "s3cret", "\ns3cret\nnext"},
    {BYTES("a\n" BOM "b\xc2\xa0\n"), "a", "a\nb\n"},
    {BYTES("\xff\xfe"
           "a\0\xe9\0\x3d\xd8\x14\xdd\r\0\n\0"),
     "a\xc3\xa9\xf0\x9f\x94\x94", "a\xc3\xa9\xf0\x9f\x94\x94\n"},
    {BYTES("\xfe\xff\0a\0b\0\n"), "ab", "ab\n"},
    {BYTES("a\0b\0\n\0"), "ab", "ab\n"},
    {BYTES(""), "", ""},
    {BYTES("\x30\x82\x01\0\x01"), nullptr, "not a text file"},
    {BYTES("\xff\xfe\x14\xdd"), nullptr, "not a text file"},
    {BYTES("123456789012345678901"), nullptr, "more than 20 bytes"},
};

START_TEST(reader_of_files_and_secrets) {
    const char *path = file_of(files[_i].bytes, files[_i].length);
    struct buffer line = {0}, whole = {0};
    ck_assert_int_eq(text_file_read_line(path, 20, &line, &error), files[_i].line != nullptr);
    ck_assert_int_eq(text_file_read(path, 20, &whole, &error), files[_i].line != nullptr);
    if (files[_i].line) {
        ck_assert_str_eq(buffer_cstr(&line), files[_i].line);
        ck_assert_str_eq(buffer_cstr(&whole), files[_i].whole);
    } else {
        ck_assert_msg(strstr(error.text, files[_i].whole) && strstr(error.text, path), "%s", error.text);
    }
    buffer_free(&line);
    buffer_free(&whole);
}
END_TEST

START_TEST(reader_of_files_needs_no_end) {
    struct buffer text = {0};
    ck_assert(!text_file_read("/dev/zero", 100, &text, &error));
    ck_assert_str_eq(error.text, "/dev/zero: more than 100 bytes");
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    ck_assert_int_eq(write(ends[1], "typed\n", 6), 6);
    dup2(ends[0], STDIN_FILENO);
    ck_assert(text_file_read_line("-", 100, &text, &error));
    ck_assert_str_eq(text.bytes, "typed");
    buffer_free(&text);
    ck_assert(!text_file_read_line("AAECAwQFBgcICQoLDA0ODxAREhMUFRYX", 100, &text, &error));
    ck_assert_str_eq(error.text, "(the value, which must be the path of a file): No such file or directory");
}
END_TEST

// `expected` NULL: not set. After "!": a part of the error.
static void expect_value(const char *flag, const char *argument, const char *expected) {
    char name[VARIABLE_SIZE], *value = nullptr;
    bool ok = variables_read(flag, flags_traits(flag, argument), &value, name, &error);
    if (expected && *expected == '!') {
        ck_assert_msg(!ok && error.code == ERROR_USAGE && strstr(error.text, expected + 1), "%s", error.text);
    } else {
        ck_assert_msg(ok, "%s", error.text);
        ck_assert_pstr_eq(value, expected);
    }
    free(value);
}

START_TEST(reader_of_urls_in_variables) {
    static const char *const rows[][2] = {
        {"redis://h", "redis://h"},
        {BOM "redis://h \r", "redis://h"},
        {"\"redis://h\"\r", "redis://h"},
        {"'redis://h'", "redis://h"},
        {"host=h password='a b'", "host=h password='a b'"},
        {"\r", nullptr},
        {"\"\"", nullptr},
    };
    for (int i = 0; i < COUNT(rows); i++) {
        setenv("REDIS_URL", rows[i][0], 1);
        expect_value("redis-url", "URL", rows[i][1]);
    }
    setenv("REDIS_URL_FILE", file_of(BYTES(BOM "redis://file\r\n")), 1);
    expect_value("redis-url", "URL", "redis://file");
    setenv("REDIS_URL", "redis://plain", 1);
    expect_value("redis-url", "URL", "redis://plain");
    setenv("ROWBELL_REDIS_URL_FILE", file_of(BYTES("redis://ours\n")), 1);
    expect_value("redis-url", "URL", "redis://ours");
    setenv("ROWBELL_REDIS_URL_FILE", "/no/such", 1);
    expect_value("redis-url", "URL", "!ROWBELL_REDIS_URL_FILE: /no/such: No such file");
    setenv("ROWBELL_REDIS_URL_FILE", file_of(BYTES("\n")), 1);
    expect_value("redis-url", "URL", "!is empty");
}
END_TEST

START_TEST(reader_of_secrets_in_variables) {
    setenv("ROWBELL_JWT_SECRET", "\"as it is\" \r", 1); // it must keep verifying
    expect_value("jwt-secret", "TEXT", "\"as it is\" \r");
    unsetenv("ROWBELL_JWT_SECRET");
    setenv("ROWBELL_JWT_SECRET_FILE", file_of(BYTES(BOM "s3cret \r\n")), 1);
    expect_value("jwt-secret", "TEXT", "s3cret");
    setenv("ROWBELL_JWT_SECRET_FILE", file_of(BYTES("new, one\r\nold one\r\n")), 1);
    expect_value("jwt-secret", "TEXT", "new, one\nold one");
    setenv("ROWBELL_JWT_SECRET_FILE", file_of(BYTES("a\nwrapped\nbase64\n")), 1);
    expect_value("jwt-secret", "TEXT", "!has more than two lines");
    setenv("ROWBELL_JWT_SECOND_SECRET_FILE", file_of(BYTES("wrapped\nbase64\n")), 1);
    expect_value("jwt-second-secret", "TEXT", "!has several lines");
    setenv("ROWBELL_SECRET_KEY_FILE", file_of(BYTES("new\r\nold\r\n")), 1);
    expect_value("secret-key", "BASE64", "new,old");
    setenv("ROWBELL_SECRET_KEY", " new , old\r", 1);
    expect_value("secret-key", "BASE64", "new,old");
}
END_TEST

static char warned[300];

static void note(const char *name, const char *problem, bool likely) {
    snprintf(warned, sizeof warned, "%s: %s", name, problem);
}

START_TEST(reader_of_variable_names) {
    static const char *const rows[][2] = {
        {"ROWBELL_KEEP_EVENT", "did you mean ROWBELL_KEEP_EVENTS?"},
        {"rowbell_log_level", "did you mean ROWBELL_LOG_LEVEL?"},
        {"ROWBELL_SECRETKEY_FILE", "did you mean ROWBELL_SECRET_KEY_FILE?"},
        {"ROWBELL_DRAIN_FILE", "no program reads it"},
        {"ROWBELL_COLOUR_SCHEME", "the nearest name is"},
        {BOM "DATABASE_URL", "byte order mark"},
        {"ROWBELL_JWT_SECRET_FILE", "ROWBELL_JWT_SECRET is set too"},
        {"ROWBELL_KEEP_EVENTS", nullptr},
        {"ROWBELL_SWEEP", nullptr},
        {"ROWBELL_COLOR", nullptr},
        {"ROWBELL_CALLOUT_URL_FILE", nullptr},
        {"ROWBELL_CA_FILE", nullptr},
        {"ROWBELL_GATEWAY_PORT", nullptr},
        {"ROWBELL_PORT_8080_TCP_ADDR", nullptr},
        {"ROWBELL_RELAY_SERVICE_HOST", nullptr},
        {"ROWBELL_GATEWAY_SERVICE_PORT_HTTP", nullptr},
        {"ROWBELLS", nullptr},
    };
    for (int i = 0; i < COUNT(rows); i++) {
        clearenv();
        setenv("ROWBELL_JWT_SECRET", "x", 1);
        setenv(rows[i][0], "90d", 1);
        warned[0] = '\0';
        variables_check(note);
        ck_assert_msg(rows[i][1] ? strstr(warned, rows[i][1]) != nullptr : !*warned, "%s: %s", rows[i][0], warned);
    }
}
END_TEST

// What each read finds, while a slow writer is at work.
static bool read_scripted(const char *path, size_t most, struct buffer *ret_text, struct error *ret_error) {
    static const char *const texts[] = {"old", "ne", "new", "new"};
    static int reads;
    buffer_text(ret_text, texts[reads < COUNT(texts) - 1 ? reads++ : reads]);
    return true;
}

static bool take_noting(void *taken, const char *text, struct error *ret_error) {
    buffer_format(taken, "%s ", text);
    return true;
}

static void on_awake(uv_timer_t *timer) {
}

START_TEST(rotation_takes_no_half_written_file) {
    struct buffer taken = {0};
    uv_loop_t loop;
    uv_timer_t awake;
    ck_assert(rotation_follow_file("key", file_of("", 0), read_scripted, 10, take_noting, &taken, &error));
    uv_loop_init(&loop);
    uv_timer_init(&loop, &awake);
    uv_timer_start(&awake, on_awake, 1000, 1000);
    rotation_start(&loop);
    while (!strstr(taken.bytes, "new")) {
        uv_run(&loop, UV_RUN_ONCE);
    }
    ck_assert_str_eq(taken.bytes, "old new ");
    rotation_forget(&taken);
    rotation_close();
    uv_close((uv_handle_t *)&awake, nullptr);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    buffer_free(&taken);
}
END_TEST

void variables_tests(Suite *suite) {
    TCase *variables = suite_case(suite, "variables", 10);
    tcase_add_loop_test(variables, reader_of_files_and_secrets, 0, COUNT(files));
    tcase_add_test(variables, reader_of_files_needs_no_end);
    tcase_add_test(variables, reader_of_urls_in_variables);
    tcase_add_test(variables, reader_of_secrets_in_variables);
    tcase_add_test(variables, reader_of_variable_names);
    add_long_test(suite_case(suite, "rotation", 60), rotation_takes_no_half_written_file);
}
