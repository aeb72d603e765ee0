// A file of endpoints gives the same lines however it was saved, or else names the line and the cause.
#include "cli/import/import_file.h"
#include "tests/support/fixture.h"
#include <string.h>

#define TITLES "customer,url,types,secret,headers\n"
#define CELLS(separator, types, headers) "007" separator "u" separator types separator "s" separator headers
#define HEADERS "\"{\"\"a\"\": \"\"1\"\", \"\"b\"\": \"\"x, y\"\"}\""
#define ROW CELLS(",", "\"a.b,c.*\"", HEADERS)

static const char expected[] =
    "{\"customer\": \"007\", \"url\": \"u\", \"types\": [\"a.b\", \"c.*\"], \"secret\": \"s\", "
    "\"headers\": {\"a\": \"1\", \"b\": \"x, y\"}}";

static const struct {
    int number;
    const char *text;
} alike[] = {
    {2, TITLES ROW},
    {2, "\xef\xbb\xbf\"Customer ID\",URL, Event types ,SECRET,Headers\r\n" ROW "\r\n\r\n,,,,\r\n"},
    {2, "customer,url,types,secret,headers\r" ROW "\r"},
    {3, "sep=;\r\ncustomer;url;types;secret;headers;;\r\n" CELLS(";", "a.b, c.*", HEADERS) ";;\r\n"},
    {2, "customer\turl\ttypes\tscope\tsecret\theaders\n007\tu\t{a.b,c.*}\t\ts\t" HEADERS},
    {5, "Our endpoints,,,,\n\n" TITLES "\n" CELLS(",", "\"a.b\r\nc.*\"", "\"a: 1\r\nb: x, y\"")},
    {2, TITLES CELLS(",", "\"[\"\"a.b\"\", \"\"c.*\"\"]\"", HEADERS)},
    {2, TITLES "\"=\"\"007\"\"\",\xc2\xa0u ,\"['a.b', 'c.*']\",s," HEADERS},
    {2, "id,customer,url,types,secret,headers,,\n1," ROW ",,x"},
    {1, expected},
    {2, "\r\n{\"ID\": 1, \"Customer\": \"007\", \"url\": \"u\", \"filterTypes\": \"a.b c.*\", \"secret\": \"s\", "
        "\"scope\": null, \"headers\": {\"a\": 1, \"b\": \"x, y\"}}\r\n\r\n"},
};

START_TEST(each_spelling_gives_the_same_line) {
    struct error error = {0};
    json_object *lines = import_file_read(alike[_i].text, "id,8", &error), *wanted = json_tokener_parse(expected);
    ck_assert_msg(lines, "%s", error.text);
    json_object_object_add(wanted, "line", json_object_new_int(alike[_i].number));
    ck_assert_msg(json_object_array_length(lines) == 1 &&
                      json_object_equal(json_object_array_get_idx(lines, 0), wanted),
                  "%s", json_object_to_json_string(lines));
    json_object_put(lines);
    json_object_put(wanted);
}
END_TEST

// `problem` is the beginning of the last one, or "" if there is none.
static const struct {
    const char *text, *problem;
} refused[] = {
    {"", "1: expected a line of titles"},
    {"acme,https://a.example/,a.b,MARK\n" TITLES, "1: expected a line of titles"},
    {"customer,url,colour\n", "1: the column colour is unknown"},
    {"customer,url,type,events\n", "1: columns 3 and 4 both give the types"},
    {"[{\"url\": 1}]", "1: this is a JSON array"},
    {"customer,url,\na,u,MARK", "2: column 3 has no title"},
    {TITLES "a,u,a.b,c.d,MARK,", "2: it has 6 cells, but there are 5 titles"},
    {TITLES "a,u,\"a.b\n\nc.d\"\na,u,a.b,MA\"RK\na,u", "5: a quote is misplaced"},
    {TITLES "a,u,a.b,\"MARK\na,u,a.b,s\n", "2: a quote is never closed"},
    {TITLES "M\xfcller,u", "2: customer: it is not in UTF-8"},
    {TITLES "1.23457E+11,u", "2: customer: a spreadsheet"},
    {TITLES "\"1,23457E+11\",u", "2: customer: a spreadsheet"},
    {TITLES "42.0,u", "2: customer: a spreadsheet"},
    {TITLES "\"1,234\",u", "2: customer: a spreadsheet"},
    {TITLES "a,u,a.b,#NAME?", "2: secret: a spreadsheet"},
    {TITLES "a,u,a.b,\\N", "2: secret: a spreadsheet"},
    {TITLES "123456789012345000,u\n1,u", "2: customer: its digits after the 15th"},
    {TITLES "123456789012345000,u\n123456789012345678,u", ""},
    {TITLES "\"=\"\"42.0\"\"\",u,a.b,12e45", ""},
    {TITLES "a,u,a.b,s,a: 1; b: MARK", "2: headers: expected"},
    {TITLES "a,u,a.b,s,Bearer MARK:1", "2: headers: expected"},
    {TITLES "a,u,a.b,s,\"a: 1\nA: MARK\"", "2: headers: A is given twice"},
    {TITLES "a,u,a.b,s,Host: MARK", "2: headers: Host is reserved"},
    {"{}\n{\"secret\": \"MARK\"", "2: expected one JSON object"},
    {"{\"customer\": 1.2e11}", "1: customer: a number with a fraction"},
    {"{\"secret\": [\"MARK\"]}", "1: secret: expected a text"},
    {"{\"deleted\": true}", "1: the column deleted is unknown"},
};

START_TEST(a_fault_is_named_with_its_line_and_without_a_secret) {
    struct error error = {0};
    json_object *lines = import_file_read(refused[_i].text, "", &error);
    for (size_t i = 0; lines && i < json_object_array_length(lines); i++) {
        json_object *line = json_object_array_get_idx(lines, i);
        if (import_line_text(line, "problem")) {
            error_set(&error, ERROR_USAGE, "%s: %s", import_line_text(line, "line"), import_line_text(line, "problem"));
        }
    }
    const char *problem = refused[_i].problem;
    ck_assert_msg(strncmp(error.text, problem, *problem ? strlen(problem) : 1) == 0 && !strstr(error.text, "MARK"),
                  "%s", error.text);
    json_object_put(lines);
}
END_TEST

static void add_tests(Suite *suite) {
    TCase *tcase = suite_case(suite, "file", 120);
    tcase_add_loop_test(tcase, each_spelling_gives_the_same_line, 0, sizeof alike / sizeof *alike);
    tcase_add_loop_test(tcase, a_fault_is_named_with_its_line_and_without_a_secret, 0,
                        sizeof refused / sizeof *refused);
}

int main(void) {
    return suite_main("import", add_tests);
}
