// Contents are compared, because inodes, sizes and times miss some changes. A text counts when two reads in a row
// agree, since a writer may be halfway through the file, and half a URL or secret can look valid. The periodic reads
// run in libuv's threads, because a mounted secret may be a network call.
#include "common/base/rotation.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/variables.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utlist.h>
#include <uv.h>

constexpr int PERIOD_MS = 1000;

struct reading {
    char *text; // owned; NULL: `error` says why
    struct error error;
};

struct rotation_file {
    struct rotation_file *next;
    char name[VARIABLE_SIZE], *path;
    rotation_reader *reader; // NULL: a variable, which is read by its traits
    size_t most;
    unsigned traits;
    rotation_take *take;
    void *arg;
    bool watched;
    bool busy, overtaken; // a thread reads it; rotation_read_now has read it since
    uv_work_t work;
    struct reading in_thread, last;
    bool judged, refused; // of `last`
    char text[];          // in use; has room for `most` bytes
};

static struct rotation_file *files;
static uv_timer_t timer;
static uv_signal_t hangup;
static bool had_terminal;
static uint64_t changed_ms;

// ---- reading

static bool is_special(const char *path) {
    struct stat file;
    return stat(path, &file) == 0 && !S_ISREG(file.st_mode);
}

// Also runs in a thread, so it uses only the fields that never change.
static struct reading read_file(const struct rotation_file *file) {
    struct reading reading = {0};
    struct buffer text = {0};
    if (is_special(file->path)) { // a pipe would block
        error_set(&reading.error, ERROR_IO, "%s: not a regular file", file->path);
    } else if (!file->reader) {
        (void)variables_read_file(file->path, file->traits, &reading.text, &reading.error); // a failure leaves no text
    } else if (file->reader(file->path, file->most, &text, &reading.error)) {
        reading.text = text.bytes ? text.bytes : memory_copy_text("");
    }
    return reading;
}

static void reading_free(struct reading *reading) {
    if (reading->text) {
        explicit_bzero(reading->text, strlen(reading->text));
    }
    free(reading->text);
}

static bool reading_equals(const struct reading *a, const struct reading *b) {
    return a->text && b->text ? strcmp(a->text, b->text) == 0 : strcmp(a->error.text, b->error.text) == 0;
}

// ---- changes

static void set_text(struct rotation_file *file, const char *text) {
    explicit_bzero(file->text, strlen(file->text));
    snprintf(file->text, file->most + 1, "%s", text);
}

static void judge(struct rotation_file *file) {
    const char *text = file->last.text;
    struct error error = file->last.error;
    bool same = text && strcmp(text, file->text) == 0, was_refused = file->refused;
    if (text && !file->take) {
        error_set(&error, ERROR_USAGE, "this setting changes only with a restart");
    }
    file->judged = true;
    file->refused = !same && !(text && file->take && file->take(file->arg, text, &error));
    if (file->refused) {
        log_warn("file_refused", LOG_TEXT("name", file->name), LOG_TEXT("why", error.text));
        return;
    }
    if (!same) {
        set_text(file, text);
        changed_ms = file->reader ? clock_ms() : changed_ms;
    }
    if (!same || was_refused) {
        log_info("file_reloaded", LOG_TEXT("name", file->name), LOG_TEXT("path", file->path));
    }
}

// Takes the reading.
static void consider(struct rotation_file *file, struct reading reading, bool at_once) {
    bool steady = reading_equals(&reading, &file->last);
    reading_free(&file->last);
    file->last = reading;
    file->judged = file->judged && steady;
    if (file->watched && !file->judged && (steady || at_once)) {
        judge(file);
    }
}

bool rotation_read_now(struct rotation_file *file) {
    if (file->watched) {
        file->overtaken = file->busy;
        consider(file, read_file(file), true);
    }
    return !file->refused;
}

uint64_t rotation_quiet_ms(void) {
    return changed_ms ? clock_ms() - changed_ms : UINT64_MAX;
}

// ---- the list

static struct rotation_file *file_add(const char *name, const char *path, size_t most, const char *text) {
    struct rotation_file *file = memory_alloc(sizeof *file + most + 1);
    snprintf(file->name, sizeof file->name, "%s", name);
    file->path = memory_copy_text(path);
    file->most = most;
    file->watched = strcmp(path, "-") != 0 && !is_special(path);
    file->work.data = file;
    file->last.text = memory_copy_text(text);
    set_text(file, text);
    LL_APPEND(files, file);
    return file;
}

struct rotation_file *rotation_follow_file(const char *flag, const char *path, rotation_reader *reader, size_t most,
                                           rotation_take *take, void *arg, struct error *ret_error) {
    struct buffer text = {0};
    struct rotation_file *file = nullptr;
    if (reader(path, most, &text, ret_error) &&
        (take(arg, buffer_cstr(&text), ret_error) || error_wrap(ret_error, "%s", path))) {
        file = file_add(flag, path, most, buffer_cstr(&text));
        file->reader = reader;
        file->take = take;
        file->arg = arg;
    }
    reading_free(&(struct reading){.text = text.bytes});
    return file;
}

const char *rotation_follow_variable(const char *flag, unsigned traits, const char *value) {
    char name[VARIABLE_SIZE], *path = value ? variables_file(flag, traits, name) : nullptr;
    if (!path) {
        return value;
    }
    struct rotation_file *file = file_add(name, path, VARIABLE_FILE_MOST_BYTES, value);
    file->traits = traits;
    free(path);
    return file->text;
}

static struct rotation_file *file_of(const char *value) {
    struct rotation_file *file;
    LL_SEARCH_SCALAR(files, file, text, value);
    return file;
}

bool rotation_is_followed(const char *value) {
    return file_of(value) != nullptr;
}

bool rotation_can_change(const char *value) {
    const struct rotation_file *file = file_of(value);
    return file && !is_special(file->path);
}

void rotation_allow(const char *value, rotation_take *take, void *arg) {
    struct rotation_file *file = file_of(value);
    if (file) {
        file->take = take;
        file->arg = arg;
    }
}

void rotation_forget(const void *arg) {
    for (struct rotation_file *file = files; file; file = file->next) {
        file->watched = file->watched && file->arg != arg;
    }
}

// ---- the loop

static void read_in_thread(uv_work_t *work) {
    struct rotation_file *file = work->data;
    file->in_thread = read_file(file);
}

static void on_read(uv_work_t *work, int status) {
    struct rotation_file *file = work->data;
    if (file->overtaken) {
        reading_free(&file->in_thread);
    } else {
        consider(file, file->in_thread, false);
    }
    file->busy = file->overtaken = false;
}

static void on_timer(uv_timer_t *handle) {
    for (struct rotation_file *file = files; file; file = file->next) {
        if (file->watched && !file->busy) {
            file->busy = uv_queue_work(handle->loop, &file->work, read_in_thread, on_read) == 0;
        }
    }
}

static void on_hangup(uv_signal_t *handle, int number) {
    if (had_terminal && !isatty(STDERR_FILENO)) { // its window was closed, and nobody could stop the process later
        had_terminal = false;
        raise(SIGTERM);
        return;
    }
    log_info("signal_received", LOG_TEXT("signal", "SIGHUP"));
    for (struct rotation_file *file = files; file; file = file->next) {
        rotation_read_now(file);
    }
}

void rotation_start(uv_loop_t *loop) {
    had_terminal = isatty(STDERR_FILENO);
    uv_signal_init(loop, &hangup);
    uv_signal_start(&hangup, on_hangup, SIGHUP);
    uv_unref((uv_handle_t *)&hangup);
    uv_timer_init(loop, &timer);
    uv_timer_start(&timer, on_timer, PERIOD_MS, PERIOD_MS);
    uv_unref((uv_handle_t *)&timer);
}

void rotation_close(void) {
    uv_close((uv_handle_t *)&hangup, nullptr);
    uv_close((uv_handle_t *)&timer, nullptr);
}
