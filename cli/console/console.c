// console: a web page for the commands of this program.
//
//   POST /run {"command": "event list", "options": {"state": "poisoned"}}
//     --> rowbell event list --json --state=poisoned
//
// Each request runs one command from the table in console_request.c in a child process. The response has its exit
// status, output and error. The page therefore has the same rights, checks and messages as the command line. Every
// request carries a token in a header that other sites cannot set. The page reads the token from the URL's fragment,
// which the browser never sends.
#include "cli/console/console_child.h"
#include "cli/console/console_request.h"
#include "cli/console_files.h"
#include "cli/line/arguments.h"
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "common/base/hex.h"
#include "common/base/json_read.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/rotation.h"
#include "common/base/text_file.h"
#include "common/http/http_server.h"
#include "common/http/page_file.h"
#include <assert.h>
#include <ctype.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int MAX_CHILDREN = 8;
constexpr int MAX_READERS = 6; // slow reads must leave room for commands that write
constexpr int READER_DEADLINE_MS = 60 * 1000;
constexpr int TOKEN_BYTES = 24;
constexpr int TOKEN_LEAST = 16;
constexpr int TOKEN_MOST = 512;

// A recent answer of a command that counts rows. All open pages share it.
struct cached_answer {
    struct buffer line; // of the request, as in struct run
    struct buffer body;
    uint64_t until_ms;
};

struct console {
    uv_loop_t loop;
    struct http_server *server;
    uv_signal_t signals[2];
    char token[TOKEN_MOST + 1];
    const char *url, *direct_url;
    enum console_access access;
    bool stopping;
    struct run *runs[MAX_CHILDREN]; // NULL: free
    struct cached_answer *cache;    // owned; one for each row of `runnables`
};

// A command that runs for a request.
struct run {
    struct console *console;
    bool acts;
    const struct runnable *cache_as; // NULL: the answer is not cached
    struct http_exchange *exchange;
    struct console_child *child;
    struct buffer line; // as a person would type it
};

// ---- answers

static const char page_headers[] =
    "Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\n"
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src "
    "data:; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'\r\n";

static void respond_json(struct http_exchange *exchange, int status, struct buffer *body) {
    http_exchange_respond(exchange, status, "application/json", page_headers, buffer_cstr(body), body->length);
    buffer_free(body);
}

static void respond_error(struct http_exchange *exchange, int status, const char *text) {
    struct buffer body = {0};
    buffer_text(&body, "{\"error\":");
    buffer_json_string(&body, text, strlen(text));
    buffer_text(&body, "}\n");
    respond_json(exchange, status, &body);
}

// ---- the cache

static void cache_forget(struct cached_answer *cached) {
    buffer_free(&cached->line);
    buffer_free(&cached->body);
    cached->until_ms = 0;
}

static void cache_store(const struct run *run, const struct buffer *body) {
    struct cached_answer *cached = &run->console->cache[run->cache_as - runnables];
    cache_forget(cached);
    buffer_append(&cached->line, run->line.bytes, run->line.length);
    buffer_append(&cached->body, body->bytes, body->length);
    cached->until_ms = uv_now(&run->console->loop) + run->cache_as->cache_ms;
}

static bool cache_respond(struct console *console, const struct runnable *runnable, const struct command_line *line,
                          struct http_exchange *exchange) {
    const struct cached_answer *cached = &console->cache[runnable - runnables];
    struct buffer asked = {0};
    command_line_show(line, &asked);
    bool found = uv_now(&console->loop) < cached->until_ms && strcmp(cached->line.bytes, asked.bytes) == 0;
    buffer_free(&asked);
    if (!found) {
        return false;
    }
    http_exchange_respond(exchange, 200, "application/json", page_headers, cached->body.bytes, cached->body.length);
    return true;
}

// Reads that are still running may have seen the old state, so their answers are not cached either.
static void cache_clear(struct console *console) {
    for (size_t i = 0; i < runnables_count; i++) {
        cache_forget(&console->cache[i]);
    }
    for (size_t i = 0; i < MAX_CHILDREN; i++) {
        if (console->runs[i]) {
            console->runs[i]->cache_as = nullptr;
        }
    }
}

// ---- a command

static void run_end(struct run *run) {
    for (size_t i = 0; i < MAX_CHILDREN; i++) {
        if (run->console->runs[i] == run) {
            run->console->runs[i] = nullptr;
        }
    }
    buffer_free(&run->line);
    free(run);
}

static void on_end(void *arg, const struct console_outcome *outcome, const struct error *error) {
    struct run *run = arg;
    if (run->acts) {
        cache_clear(run->console);
    }
    if (!outcome) {
        struct error wrapped = *error;
        if (run->acts) {
            error_wrap(&wrapped, "it may be partly done: run it again to continue");
        }
        respond_error(run->exchange, error->code == ERROR_CANCELLED ? 503 : 500, wrapped.text);
        run_end(run);
        return;
    }
    struct buffer body = {0};
    buffer_text(&body, "{\"command\":");
    buffer_json_string(&body, buffer_cstr(&run->line), run->line.length);
    buffer_format(&body, ",\"exit\":%d,\"output\":%s,\"error\":", outcome->status,
                  outcome->output.length > 0 ? outcome->output.bytes : "null");
    size_t length = outcome->error.length;
    while (length > 0 && outcome->error.bytes[length - 1] == '\n') {
        length--;
    }
    if (length > 0) {
        buffer_json_string(&body, outcome->error.bytes, length);
    } else {
        buffer_text(&body, "null");
    }
    buffer_text(&body, "}\n");
    if (run->cache_as && outcome->output.length > 0) {
        cache_store(run, &body);
    }
    respond_json(run->exchange, 200, &body);
    run_end(run);
}

// MAX_CHILDREN: there is no room.
static size_t slot_find(const struct console *console, bool acts) {
    size_t slot = MAX_CHILDREN, readers = 0;
    for (size_t i = 0; i < MAX_CHILDREN; i++) {
        if (!console->runs[i]) {
            slot = i;
        } else {
            readers += !console->runs[i]->acts;
        }
    }
    return acts || readers < MAX_READERS ? slot : MAX_CHILDREN;
}

// A command gets the last good URL instead of its file, which may be half written.
static void export_url(const char *url, const char *variable, const char *file_variable) {
    if (rotation_is_followed(url)) {
        setenv(variable, url, 1);
        unsetenv(file_variable);
    }
}

static void run_start(struct console *console, struct http_exchange *exchange, const struct command_line *line,
                      bool acts, const struct runnable *cache_as) {
    struct error error = {0};
    size_t slot = slot_find(console, acts);
    if (slot == MAX_CHILDREN || console->stopping) {
        respond_error(exchange, 503,
                      console->stopping ? "the console ends" : "too many commands are running: try again");
        return;
    }
    struct run *run = memory_alloc(sizeof *run);
    *run = (struct run){.console = console, .acts = acts, .cache_as = cache_as, .exchange = exchange};
    command_line_show(line, &run->line);
    console->runs[slot] = run;
    export_url(console->url, "ROWBELL_DATABASE_URL", "ROWBELL_DATABASE_URL_FILE");
    if (console->direct_url != console->url) {
        export_url(console->direct_url, "ROWBELL_DIRECT_DATABASE_URL", "ROWBELL_DIRECT_DATABASE_URL_FILE");
    }
    run->child = console_child_start(&console->loop, line->words, acts ? 0 : READER_DEADLINE_MS, on_end, run, &error);
    if (!run->child) {
        respond_error(exchange, 500, error.text);
        run_end(run);
    }
}

// True if the request has an argument, or an option such as a filter that is more than a switch.
static bool has_values(const struct json_value *request) {
    const struct json_value *arguments = json_member(request, "arguments"), *options = json_member(request, "options");
    for (const struct json_value *option = options ? options->first : nullptr; option; option = option->next) {
        if (!json_is(option, JSON_TRUE)) {
            return true;
        }
    }
    return arguments && arguments->first;
}

static void handle_run(struct console *console, struct http_exchange *exchange, const struct http_request *request) {
    struct error error = {0};
    struct command_line line = {0};
    struct json_document *document = json_read(request->body, request->body_length, &error);
    const struct json_value *root = document ? json_root(document) : nullptr;
    const struct runnable *runnable = runnable_find(json_member_text(root, "command"));
    bool dry = json_is(json_member(json_member(root, "options"), "dry-run"), JSON_TRUE);
    bool cached = runnable && runnable->cache_ms > 0 && !has_values(root);
    if (!document) {
        respond_error(exchange, 400, error.text);
    } else if (!runnable) {
        respond_error(exchange, 404, "expected {\"command\": ...} with a command that the console runs");
    } else if (runnable->access > console->access && !dry) {
        respond_error(exchange, 403,
                      console->access == CONSOLE_READ ? "this console was started with --read-only"
                                                      : "this console was started without --edit-webhooks");
    } else if (!command_line_read(root, runnable, &line)) {
        respond_error(exchange, 400,
                      "expected \"arguments\": [text, ...] and \"options\": {name: text, true or a list of "
                      "texts}, with options that the console allows for this command");
    } else if (!cached || !cache_respond(console, runnable, &line, exchange)) {
        run_start(console, exchange, &line, runnable->access > CONSOLE_READ && !dry, cached ? runnable : nullptr);
    }
    command_line_free(&line);
    json_free(document);
}

// ---- requests

static bool token_matches(const struct console *console, const struct http_request *request) {
    static const char scheme[] = "Bearer ";
    const char *given = http_request_header(request, "authorization");
    if (!given || strncmp(given, scheme, sizeof scheme - 1) != 0) {
        return false;
    }
    given += sizeof scheme - 1;
    size_t length = strlen(console->token);
    return strlen(given) == length && CRYPTO_memcmp(given, console->token, length) == 0;
}

static void handle(void *arg, struct http_exchange *exchange, const struct http_request *request) {
    struct console *console = arg;
    const struct embedded_file *page = page_file_find(console_files, console_files_count, request->path);
    if (page && (strcmp(request->method, "GET") == 0 || strcmp(request->method, "HEAD") == 0)) {
        http_exchange_respond(exchange, 200, page_file_type(page), page_headers, page->bytes, page->length);
    } else if (page) {
        http_exchange_respond(exchange, 405, nullptr, "Allow: GET, HEAD\r\n", "", 0);
    } else if (strcmp(request->path, "/run") != 0 && strcmp(request->path, "/commands") != 0) {
        respond_error(exchange, 404, "nothing here; the page is at /");
    } else if (strcmp(request->method, "POST") != 0) {
        http_exchange_respond(exchange, 405, nullptr, "Allow: POST\r\n", "", 0);
    } else if (!token_matches(console, request)) {
        respond_error(exchange, 401,
                      "expected Authorization: Bearer TOKEN, with the token that the console was started with");
    } else if (strcmp(request->path, "/commands") == 0) {
        struct buffer body = {0};
        runnables_json(console->access, &body);
        respond_json(exchange, 200, &body);
    } else {
        handle_run(console, exchange, request);
    }
}

// ---- start and end

[[nodiscard]] static bool take_token(void *arg, const char *line, struct error *ret_error) {
    struct console *console = arg;
    bool ok = strlen(line) >= TOKEN_LEAST;
    for (const char *c = line; *c; c++) {
        ok = ok && isgraph((unsigned char)*c);
    }
    if (ok) {
        snprintf(console->token, sizeof console->token, "%s", line);
    }
    return ok || error_set(ret_error, ERROR_USAGE, "its first line must be %d to %d printable characters", TOKEN_LEAST,
                           TOKEN_MOST);
}

static void make_token(char ret_token[TOKEN_MOST + 1]) {
    unsigned char bytes[TOKEN_BYTES];
    int done = RAND_bytes(bytes, sizeof bytes);
    assert(done == 1);
    hex_write(ret_token, bytes, sizeof bytes);
}

static void on_signal(uv_signal_t *signal, int number) {
    struct console *console = signal->data;
    if (console->stopping) {
        return;
    }
    console->stopping = true;
    for (size_t i = 0; i < MAX_CHILDREN; i++) {
        if (console->runs[i]) {
            console_child_stop(console->runs[i]->child);
        }
    }
    http_server_close(console->server, nullptr, nullptr);
    rotation_close();
    for (size_t i = 0; i < 2; i++) {
        uv_close((uv_handle_t *)&console->signals[i], nullptr);
    }
}

static void tell_address(const struct cli *cli, const struct console *console, bool with_token) {
    struct buffer url = {0};
    buffer_format(&url, "http://%s/", http_server_address(console->server));
    if (with_token) {
        buffer_format(&url, "#token=%s", console->token);
    }
    if (cli->json) {
        json_object *json = json_object_new_object();
        json_object_object_add(json, "url", json_object_new_string(url.bytes));
        output_json(json);
    } else {
        puts(url.bytes);
    }
    fflush(stdout);
    buffer_free(&url);
}

bool run_console(struct cli *cli, struct error *ret_error) {
    struct console console = {.access = option_given(cli, "edit-webhooks") ? CONSOLE_EDIT : CONSOLE_OPERATE};
    if (option_given(cli, "read-only")) {
        if (console.access == CONSOLE_EDIT) {
            return error_set(ret_error, ERROR_USAGE, "give either --read-only or --edit-webhooks");
        }
        console.access = CONSOLE_READ;
    }
    const char *token_file = option_value(cli, "token-file");
    if (token_file && !rotation_follow_file("token-file", token_file, text_file_read_line, TOKEN_MOST, take_token,
                                            &console, ret_error)) {
        struct error cause = *ret_error;
        return error_set(ret_error, cause.code, "--token-file %s", cause.text);
    }
    if (!token_file) {
        make_token(console.token);
    }
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error)) { // reports a problem once, at the start
        return false;
    }
    cli_disconnect(cli);
    cli_follow_urls(cli, &console.url, &console.direct_url);
    log_init("rowbell-console", LOG_INFO, cli->json ? LOG_JSON : LOG_LOGFMT);
    // Passed in the environment, because other users can see command lines.
    if (option_given(cli, "database-url")) {
        setenv("ROWBELL_DATABASE_URL", option_value(cli, "database-url"), 1);
    }

    console.cache = memory_array(runnables_count, sizeof *console.cache);
    uv_loop_init(&console.loop);
    const struct http_server_options options = {.listen = option_given(cli, "listen") ? option_value(cli, "listen")
                                                                                      : "127.0.0.1:8070",
                                                .max_connections = 64,
                                                .arg = &console,
                                                .handle = handle};
    console.server = http_server_new(&console.loop, &options, ret_error);
    if (console.server) {
        static const int numbers[] = {SIGINT, SIGTERM};
        for (size_t i = 0; i < 2; i++) {
            uv_signal_init(&console.loop, &console.signals[i]);
            console.signals[i].data = &console;
            uv_signal_start(&console.signals[i], on_signal, numbers[i]);
        }
        signal(SIGPIPE, SIG_IGN);
        rotation_start(&console.loop);
        tell_address(cli, &console, !token_file);
    }
    uv_run(&console.loop, UV_RUN_DEFAULT);
    uv_loop_close(&console.loop);
    cache_clear(&console);
    free(console.cache);
    OPENSSL_cleanse(console.token, sizeof console.token);
    return console.server != nullptr;
}
