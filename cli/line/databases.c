#include "cli/line/databases.h"
#include "cli/line/arguments.h"
#include "cli/line/output.h"
#include "common/base/clock.h"
#include "common/base/config_parse.h"
#include "common/base/memory.h"
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

constexpr int READING_MOST_MS = 60 * 1000;
constexpr int CHANGING_MOST_MS = 60 * 60 * 1000;
constexpr int TURN_MS = 1000; // how long a finished report waits for those before it in the file
constexpr int TICK_MS = 100;

struct databases {
    struct database_list list;
    struct database_child children[DATABASES_MOST];
    bool shown[DATABASES_MOST];
    int shown_count;
    bool json;
    json_object *problems; // owned; those between databases, as doctor's rows with `databases`
    bool listed_twice;
};

static bool has_failed(const struct database_child *child) {
    return child->error.code != ERROR_NONE && child->error.code != ERROR_PROBLEMS;
}

// ---- running

static void show(struct databases *all, int index) {
    const struct database_child *child = &all->children[index];
    if (!all->json) {
        printf("%s== %s%s ==\n%s", all->shown_count > 0 ? "\n" : "", child->name, has_failed(child) ? ": failed" : "",
               buffer_cstr(&child->output));
        fflush(stdout);
    }
    if (child->error.code != ERROR_NONE) {
        fprintf(stderr, "rowbell: %s: %s\n", child->name, child->error.text);
    }
    all->shown[index] = true;
    all->shown_count++;
}

static void show_ended(struct databases *all) {
    bool in_turn = true;
    for (int i = 0; i < all->list.count; i++) {
        const struct database_child *child = &all->children[i];
        if (!all->shown[i] && child->stderr_fd < 0 && (in_turn || clock_ms() - child->ended_ms >= TURN_MS)) {
            show(all, i);
        }
        in_turn &= all->shown[i];
    }
}

static void await_children(struct databases *all) {
    while (all->shown_count < all->list.count) {
        struct pollfd fds[DATABASES_MOST];
        for (int i = 0; i < all->list.count; i++) {
            fds[i] = (struct pollfd){.fd = all->children[i].stderr_fd, .events = POLLIN};
        }
        poll(fds, (nfds_t)all->list.count, TICK_MS);
        for (int i = 0; i < all->list.count; i++) {
            if (fds[i].revents != 0) {
                database_child_read(&all->children[i]);
            }
        }
        show_ended(all);
    }
}

// ---- what no two databases may share

static const char *text_at(json_object *object, const char *key) {
    const char *text = json_object_get_string(json_object_object_get(object, key));
    return text ? text : "";
}

// Returns an owned object: for each `key` of the children's rows, the first such row, with the `databases` that have
// it.
static json_object *group_rows(const struct databases *all, const char *rows_name, const bool *left_out) {
    json_object *groups = json_object_new_object();
    for (int i = 0; i < all->list.count; i++) {
        json_object *rows = left_out[i] ? nullptr : json_object_object_get(all->children[i].outcome, rows_name);
        for (size_t n = 0; rows && n < json_object_array_length(rows); n++) {
            json_object *row = json_object_array_get_idx(rows, n);
            json_object *group = json_object_object_get(groups, text_at(row, "key"));
            if (!group) {
                group = json_object_get(row);
                json_object_object_add(group, "databases", json_object_new_array());
                json_object_object_add(groups, text_at(row, "key"), group);
            }
            json_object_array_add(json_object_object_get(group, "databases"),
                                  json_object_new_string(all->children[i].name));
        }
    }
    return groups;
}

static void add_problems(struct databases *all, const char *rows_name, const bool *left_out) {
    json_object *groups = group_rows(all, rows_name, left_out);
    json_object_object_foreach(groups, key, group) {
        (void)key;
        if (json_object_array_length(json_object_object_get(group, "databases")) > 1) {
            json_object_object_del(group, "key");
            json_object_array_add(all->problems, json_object_get(group));
        }
    }
    json_object_put(groups);
}

static const char *place_of(const struct database_child *child) {
    json_object *rows = json_object_object_get(child->outcome, "place");
    return rows ? text_at(json_object_array_get_idx(rows, 0), "key") : nullptr;
}

// A database that is listed twice is no copy of itself, so only its first entry is compared further.
static void compare(struct databases *all) {
    bool repeats[DATABASES_MOST] = {0};
    for (int i = 0; i < all->list.count; i++) {
        const char *place = place_of(&all->children[i]);
        for (int earlier = 0; place && earlier < i; earlier++) {
            const char *other = place_of(&all->children[earlier]);
            repeats[i] |= other && strcmp(place, other) == 0;
        }
        all->listed_twice |= repeats[i];
    }
    add_problems(all, "place", (const bool[DATABASES_MOST]){0});
    add_problems(all, "claims", repeats);
}

// ---- the report

static void print_field(json_object *problem, const char *before, const char *key, const char *after) {
    if (*text_at(problem, key) != '\0') {
        fputs(before, stdout);
        output_text(text_at(problem, key));
        fputs(after, stdout);
    }
}

static void print_problems(json_object *problems) {
    for (size_t i = 0; i < json_object_array_length(problems); i++) {
        json_object *problem = json_object_array_get_idx(problems, i);
        json_object *names = json_object_object_get(problem, "databases");
        printf("%s[%s] %s", i == 0 ? "\n== between databases ==\n" : "", text_at(problem, "severity"),
               text_at(problem, "problem"));
        for (size_t n = 0; n < json_object_array_length(names); n++) {
            printf("%s%s", n == 0 ? ": " : ", ", json_object_get_string(json_object_array_get_idx(names, n)));
        }
        print_field(problem, " (", "detail", ")");
        print_field(problem, "\n  ", "advice", "");
        print_field(problem, "\n    ", "remedy", ";");
        putchar('\n');
    }
}

static void print_json(struct databases *all) {
    json_object *document = json_object_new_object(), *reports = json_object_new_array();
    for (int i = 0; i < all->list.count; i++) {
        struct database_child *child = &all->children[i];
        json_object *report = json_object_new_object();
        bool has_output = child->outcome && child->output.length > 0; // a killed child may have left half a document
        json_object_object_add(report, "name", json_object_new_string(child->name));
        json_object_object_add(report, "exit_status", json_object_new_int(error_exit_status(&child->error)));
        json_object_object_add(report, "error",
                               child->error.code == ERROR_NONE ? nullptr : json_object_new_string(child->error.text));
        json_object_object_add(report, "output",
                               has_output ? output_json_verbatim(strtok(child->output.bytes, "\n")) : nullptr);
        json_object_array_add(reports, report);
    }
    json_object_object_add(document, "databases", reports);
    json_object_object_add(document, "problems", json_object_get(all->problems));
    output_json(document);
}

[[nodiscard]] static bool conclude(const struct databases *all, struct error *ret_error) {
    struct error worst = {.code = all->listed_twice ? ERROR_USAGE : ERROR_NONE};
    struct buffer failed = {0}, troubled = {0}, text = {0};
    for (int i = 0; i < all->list.count; i++) {
        const struct database_child *child = &all->children[i];
        struct buffer *names = has_failed(child) ? &failed : &troubled;
        if (child->error.code != ERROR_NONE) {
            buffer_format(names, "%s%s", names->length > 0 ? ", " : "", child->name);
        }
        if (has_failed(child) && error_exit_status(&worst) != error_exit_status(&child->error)) {
            worst.code = worst.code == ERROR_NONE ? child->error.code : ERROR_IO;
        }
    }
    size_t between = json_object_array_length(all->problems);
    if (failed.length > 0) {
        buffer_format(&text, "; failed in %s", failed.bytes);
    }
    if (troubled.length > 0) {
        buffer_format(&text, "; something to do in %s", troubled.bytes);
    }
    if (between > 0) {
        buffer_format(&text, "; %zu problem%s between databases", between, between == 1 ? "" : "s");
    }
    bool ok = text.length == 0 ||
              error_set(ret_error, worst.code == ERROR_NONE ? ERROR_PROBLEMS : worst.code, "%s", text.bytes + 2);
    buffer_free(&failed);
    buffer_free(&troubled);
    buffer_free(&text);
    return ok;
}

// ---- the command

[[nodiscard]] static bool read_timeout(const struct cli *cli, long *timeout_ms, struct error *ret_error) {
    const char *text = option_value(cli, "timeout");
    return !text ||
           (config_parse_duration_ms(text, timeout_ms, ret_error) &&
            (*timeout_ms > 0 || error_set(ret_error, ERROR_USAGE, "it must be longer than 0s"))) ||
           error_wrap(ret_error, "--timeout");
}

[[nodiscard]] static bool run_all(struct databases *all, struct cli *cli, const struct database_work *work,
                                  long timeout_ms, struct error *ret_error) {
    struct database_turns turns = {.fd = memfd_create("turns", MFD_CLOEXEC), .timeout_ms = timeout_ms};
    for (int i = 0; i < all->list.count; i++) {
        database_child_start(&all->children[i], &all->list.items[i], cli, work, &turns);
    }
    if (turns.fd >= 0) {
        close(turns.fd);
    }
    await_children(all);
    all->problems = json_object_new_array();
    compare(all);
    if (all->json) {
        print_json(all);
    } else {
        print_problems(all->problems);
    }
    bool ok = conclude(all, ret_error);
    json_object_put(all->problems);
    for (int i = 0; i < all->list.count; i++) {
        database_child_close(&all->children[i]);
    }
    return ok;
}

bool databases_run(struct cli *cli, const struct database_work *work, struct error *ret_error) {
    const char *path = option_value(cli, "databases");
    if (!path && option_given(cli, "timeout")) {
        return error_set(ret_error, ERROR_USAGE, "--timeout is an option of --databases: give both, or neither");
    }
    if (!path) {
        return work->run(cli, work->arg, ret_error);
    }
    if (option_given(cli, "database-url")) {
        return error_set(ret_error, ERROR_USAGE, "--databases and --database-url exclude each other: give one");
    }
    long timeout_ms = work->changes ? CHANGING_MOST_MS : READING_MOST_MS;
    struct databases *all = memory_alloc(sizeof *all);
    all->json = cli->json;
    bool ok = read_timeout(cli, &timeout_ms, ret_error) && database_list_read(&all->list, path, ret_error) &&
              run_all(all, cli, work, timeout_ms, ret_error);
    database_list_close(&all->list);
    free(all);
    return ok;
}
