// `rowbell endpoint import`. It rehearses every line, and stores the new ones only if none is bad. Both passes go in
// short transactions: one long one would hold up new types and tables, and behind those every new subscription.
// schema/portal/import.sql has the rules.
#include "cli/import/import_file.h"
#include "cli/import/import_url.h"
#include "cli/key_check.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/parameters.h"
#include "cli/line/patterns.h"
#include "cli/line/progress.h"
#include "cli/sql.h"
#include "cli/subscription/credentials.h"
#include "cli/subscription/option_values.h"
#include "common/base/text_file.h"
#include "common/db/db_row.h"
#include "common/http/http_client.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

constexpr int FILE_MOST_BYTES = 64 << 20;
constexpr int BATCH_LINES = 50;
constexpr int LOGGED_PROGRESS_LINES = 1000;
constexpr int WARNINGS_MOST = 5;
constexpr int NAMED_LINES_MOST = 50;
constexpr int RANGE_LEAST = 10;
// The columns of import_batch.sql.
enum : int { NAME, PROBLEM, DIFFERENCES, IS_COMPARED, SEAL_ID, SEALED };

struct import {
    struct cli *cli;
    const char *path;
    json_object *lines;  // owned; see import_line.h. The database's answers add `id` and `differences`
    json_object *shared; // owned; the options of the flags
    json_object *passed; // owned; its keys are the types_of new lines that have passed the rehearsal
    struct credentials credentials;
    char owner[64];
    bool has_scopes; // a line of the file has one
    int added, uncompared, warnings;
};

static json_object *line_at(json_object *lines, size_t index) {
    return index < json_object_array_length(lines) ? json_object_array_get_idx(lines, index) : nullptr;
}

static void set_text(json_object *object, const char *key, const char *text) {
    if (text) {
        json_object_object_add(object, key, json_object_new_string(text));
    }
}

static void copy_member(json_object *from, const char *key, json_object *to) {
    if (json_object_object_get(from, key)) {
        json_object_object_add(to, key, json_object_get(json_object_object_get(from, key)));
    }
}

// ---- the file and the flags

[[nodiscard]] static bool read_file(struct import *import, struct error *ret_error) {
    struct buffer text = {0}, ignored = {0};
    const char *path = strcmp(import->path, "-") == 0 ? "/dev/stdin" : import->path;
    if (!text_file_read_untrimmed(path, FILE_MOST_BYTES, &text, ret_error)) {
        return ret_error->code == ERROR_USAGE &&
               error_set(ret_error, ERROR_USAGE, "%s is not a text of at most 64 MiB: save a spreadsheet as CSV", path);
    }
    import->lines = import_file_read(buffer_cstr(&text), parameter_list(import->cli, "ignore", &ignored), ret_error);
    seal_wipe(&text);
    buffer_free(&ignored);
    if (!import->lines) {
        struct error cause = *ret_error;
        return error_set(ret_error, ERROR_USAGE, "%s:%s", import->path, cause.text);
    }
    return line_at(import->lines, 0) || error_set(ret_error, ERROR_USAGE, "%s has no endpoint", import->path);
}

[[nodiscard]] static bool add_pattern(void *patterns, const char *pattern) {
    return json_object_array_add(patterns, json_object_new_string(pattern)) == 0;
}

[[nodiscard]] static bool read_flags(struct import *import, struct error *ret_error) {
    struct cli *cli = import->cli;
    if (option_given(cli, "ed25519")) {
        return error_set(ret_error, ERROR_USAGE, "--ed25519 makes a new key: put each whsk_ key into the file instead");
    }
    if (!option_values_of_command(cli, import->shared, ret_error) ||
        !credentials_read(&import->credentials, cli, import->shared, ret_error) ||
        !cli_connect(cli, CONNECT_FOR_PUBLISH, ret_error)) {
        return false;
    }
    if (option_given(cli, "type")) {
        json_object_object_add(import->shared, "types", json_object_new_array());
        patterns_each(cli, "type", add_pattern, json_object_object_get(import->shared, "types"));
    }
    return true;
}

// ---- what needs no database

// Prints one warning that names all lines for which `applies` is true.
static void warn_of_lines(const struct import *import, bool (*applies)(json_object *line), const char *warning) {
    struct buffer numbers = {0};
    json_object *line;
    int count = 0;
    for (size_t i = 0; (line = line_at(import->lines, i)); i++) {
        if (applies(line) && ++count <= NAMED_LINES_MOST) {
            buffer_format(&numbers, "%s%s", count > 1 ? ", " : "", import_line_text(line, "line"));
        }
    }
    if (count > NAMED_LINES_MOST) {
        buffer_format(&numbers, " and %d more", count - NAMED_LINES_MOST);
    }
    if (count > 0) {
        fprintf(stderr, "rowbell: %s: %s: lines %s\n", import->path, warning, buffer_cstr(&numbers));
    }
    buffer_free(&numbers);
}

static bool has_padded_secret(json_object *line) {
    return import_line_text(line, "padded_secret") != nullptr;
}

// A receiver that cannot change may verify with the blanks. A standard secret is base64, and so has none.
static void keep_padded_secrets(const struct import *import) {
    const char *style = import_line_text(import->shared, "signature");
    if (!style || strcmp(style, "standard") == 0) {
        return;
    }
    json_object *line;
    for (size_t i = 0; (line = line_at(import->lines, i)); i++) {
        set_text(line, "secret", import_line_text(line, "padded_secret"));
    }
    warn_of_lines(import, has_padded_secret,
                  "a secret keeps the blanks at its ends only between quotes. Check that the receivers have the same "
                  "secret");
}

static bool lacks_types(json_object *line) {
    return !json_object_object_get(line, "types") && !import_line_text(line, "problem");
}

// An export that has lost its types looks like one whose endpoints get everything.
static void warn_of_patterns(const struct import *import) {
    const char *patterns = import_line_text(import->shared, "types");
    if (patterns && strchr(patterns, '*')) {
        warn_of_lines(import, lacks_types,
                      "an endpoint without types gets all that --type matches. Check that the file has not lost them");
    }
}

static void check_secret(const struct import *import, json_object *line) {
    const char *secret = import_line_text(line, "secret"), *style = import_line_text(import->shared, "signature");
    struct error error = {0};
    if (!secret && !option_given(import->cli, "new-secrets")) {
        import_line_refuse(line, "the secret is missing: if the receiver checks no signature, give --new-secrets");
    } else if (secret && !secret_check("webhook", style, secret, &error)) {
        bool is_plain = secret_check("webhook", "body", secret, &(struct error){0});
        import_line_refuse(line, "%s%s", error.text,
                           is_plain && (!style || strcmp(style, "standard") == 0)
                               ? "; if the receiver uses the secret as it is, give --signature body or timestamp"
                               : "");
    }
}

// `seen` has the first good line with each customer, scope and URL.
static void check_line(const struct import *import, json_object *line, json_object *seen) {
    import_url_tidy(line);
    const char *customer = import_line_text(line, "customer"), *url = import_line_text(line, "url");
    struct error error = {0};
    if (!customer || !url) {
        import_line_refuse(line, "the %s is missing", customer ? "url" : "customer");
        return;
    }
    if (!import_line_text(line, "scope")) {
        const char *scope = import_line_text(import->shared, "scope");
        if (!scope && import->has_scopes) { // the customer's name may be another tenant's scope
            import_line_refuse(line, "the scope is missing, and other lines have one");
        }
        set_text(line, "scope", scope ? scope : customer);
    }
    if (!import_line_text(line, "secret") && option_given(import->cli, "secret-file")) {
        set_text(line, "secret", import->credentials.secret.text.bytes);
    }
    if (!http_url_check(url, true, &error)) {
        import_line_refuse(line, "%s", error.text);
    } else if (!http_url_check(url, option_given(import->cli, "allow-http"), &error)) {
        import_line_refuse(line, "url: http:// is not encrypted: use https://, or give --allow-http");
    }
    if (!json_object_object_get(line, "types") && !json_object_object_get(import->shared, "types")) {
        import_line_refuse(line, "the types are missing: write them into the line, or * if it gets all events");
    } else if (!json_object_object_get(line, "types")) {
        json_object *types = nullptr; // a copy, because later lines may add to it
        json_object_deep_copy(json_object_object_get(import->shared, "types"), &types, nullptr);
        json_object_object_add(line, "types", types);
    }
    check_secret(import, line);
    if (import_line_text(line, "problem")) {
        return;
    }

    struct buffer key = {0};
    buffer_format(&key, "%zu %s %s %s", strlen(customer), customer, url, import_line_text(line, "scope"));
    if (json_object_object_get(seen, key.bytes)) {
        import_line_join(line, json_object_object_get(seen, key.bytes));
    } else {
        json_object_object_add(seen, key.bytes, json_object_get(line));
    }
    buffer_free(&key);
}

static bool loses_description(json_object *line) {
    json_object *first = json_object_object_get(line, "first"), *own = json_object_object_get(line, "description");
    return first && own && !json_object_equal(own, json_object_object_get(first, "description"));
}

// ---- a batch

static const char *types_of(json_object *line) {
    return json_object_to_json_string(json_object_object_get(line, "types"));
}

// A line's header replaces a flag's of the same name, in any case.
static void merge_headers(json_object *options, json_object *own) {
    json_object *shared = json_object_object_get(options, "headers"), *merged = nullptr;
    json_object_deep_copy(own, &merged, nullptr);
    if (shared) {
        json_object_object_foreach(shared, name, value) {
            bool is_replaced = false;
            json_object_object_foreach(own, own_name, own_value) {
                is_replaced = is_replaced || (own_value && strcasecmp(name, own_name) == 0);
            }
            if (!is_replaced) {
                json_object_object_add(merged, name, json_object_get(value));
            }
        }
    }
    json_object_object_add(options, "headers", merged);
}

// Returns the line as rowbell.import_endpoints_as takes it (owned).
static json_object *line_to_send(const struct import *import, json_object *line, const char *seal_id) {
    json_object *sent = json_object_new_object(), *options = json_object_new_object();
    json_object_object_add(sent, "options", options);
    for (const char *const *key = FIELDS("customer", "scope", "description", "state"); *key; key++) {
        copy_member(line, *key, sent);
    }
    if (json_object_object_get_ex(import->passed, types_of(line), nullptr)) {
        json_object_object_add(sent, "types_passed", json_object_new_boolean(true));
    }
    json_object_object_foreach(import->shared, key, value) {
        json_object_object_add(options, key, json_object_get(value));
    }
    copy_member(line, "url", options);
    copy_member(line, "types", options);
    if (json_object_object_get(line, "headers")) {
        merge_headers(options, json_object_object_get(line, "headers"));
    }

    const struct credentials *credentials = &import->credentials;
    const char *secret = import_line_text(line, "secret");
    struct buffer text = {0};
    if (secret) {
        buffer_format(&text, "%s%s", credentials->keys.count > 0 ? "" : "plain:", secret);
    } else if (credentials->keys.count > 0) {
        secret_generate(&text);
    }
    set_text(credentials->keys.count > 0 ? credentials->unsealed : options, "secret", text.bytes);
    struct secret_place place = {.secret = KIND_SECRET_SIGNING};
    snprintf(place.seal_id, sizeof place.seal_id, "%s", seal_id);
    secrets_seal(&credentials->keys, &place, credentials->unsealed, options);
    seal_wipe(&text);
    return sent;
}

// The fast path keeps the lines out of the server's log: see rowbell.import_hold.
[[nodiscard]] static bool send_lines(struct import *import, json_object *const *lines, int count,
                                     struct error *ret_error) {
    PGresult *places = nullptr;
    if (!cli_query(import->cli, &sql_import_begin, DB_VALUES(DB_INT(count)), &places, ret_error)) {
        return false;
    }
    const char *owner = option_value(import->cli, "owner");
    snprintf(import->owner, sizeof import->owner, "%s", owner ? owner : db_text(places, 0, 2));
    json_object *batch = json_object_new_array();
    for (int i = 0; i < count; i++) {
        json_object_array_add(batch, line_to_send(import, lines[i], db_text(places, i, 0)));
    }
    const char *text = json_object_to_json_string_ext(batch, JSON_C_TO_STRING_PLAIN);
    bool ok = cli_call_unlogged(import->cli, db_int64(places, 0, 1), text, ret_error);
    PQclear(places);
    json_object_put(batch);
    return ok;
}

static void compare_secret(struct import *import, json_object *line, const PGresult *rows, int row) {
    const char *secret = import_line_text(line, "secret"), *sealed = db_text(rows, row, SEALED);
    struct seal_place place = {db_text(rows, row, SEAL_ID), SEAL_SIGNING};
    struct buffer stored = {0};
    if (!secret || db_bool(rows, row, IS_COMPARED)) {
        return;
    }
    if (!sealed || !seal_open(&import->credentials.keys, place, sealed, &stored, &(struct error){0})) {
        import->uncompared++;
    } else if (strcmp(buffer_cstr(&stored), secret) != 0) {
        json_object_array_add(json_object_object_get(line, "differences"), json_object_new_string("secret"));
    }
    seal_wipe(&stored);
}

// The database has compared the names of the headers, and the values that are not sealed.
[[nodiscard]] static bool compare_headers(struct import *import, json_object *line, struct error *ret_error) {
    json_object *differences = json_object_object_get(line, "differences");
    for (size_t i = 0; i < json_object_array_length(differences); i++) {
        if (strcmp(json_object_get_string(json_object_array_get_idx(differences, i)), "headers") == 0) {
            return true;
        }
    }
    json_object *options = json_object_new_object();
    copy_member(import->shared, "headers", options);
    if (json_object_object_get(line, "headers")) {
        merge_headers(options, json_object_object_get(line, "headers"));
    }
    json_object *headers = json_object_object_get(options, "headers");
    struct stored_hidden stored = {0};
    bool ok = !headers || stored_hidden_read(import->cli, import_line_text(line, "id"), &stored, ret_error);
    if (headers && hidden_headers_differ(&import->credentials.keys, stored.place, headers)) {
        json_object_array_add(differences, json_object_new_string("headers"));
    }
    stored_hidden_close(&stored);
    json_object_put(options);
    return ok;
}

[[nodiscard]] static bool run_batch(struct import *import, json_object *const *lines, int count, bool is_rehearsal,
                                    struct error *ret_error) {
    struct cli *cli = import->cli;
    PGresult *rows = nullptr;
    bool ok = cli_script(cli, "begin", ret_error) && send_lines(import, lines, count, ret_error) &&
              cli_query(cli, &sql_import_batch,
                        DB_VALUES(option_value(cli, "owner"), is_rehearsal ? "true" : "false",
                                  DB_INT(is_rehearsal ? import->added : 0)),
                        &rows, ret_error) &&
              cli_script(cli, is_rehearsal ? "rollback" : "commit", ret_error);
    for (int row = 0; ok && row < count; row++) {
        set_text(lines[row], "id", db_text(rows, row, NAME));
        if (db_text(rows, row, PROBLEM)) {
            import_line_refuse(lines[row], "%s", cli_message_shown(db_text(rows, row, PROBLEM)));
        } else if (db_text(rows, row, DIFFERENCES)) {
            json_object_object_add(lines[row], "differences", json_tokener_parse(db_text(rows, row, DIFFERENCES)));
            ok = compare_headers(import, lines[row], ret_error);
            compare_secret(import, lines[row], rows, row);
        } else {
            import->added++;
            json_object_object_add(import->passed, types_of(lines[row]), nullptr);
        }
    }
    PQclear(rows);
    return ok;
}

// Sends the first line of each endpoint, unless it is known to be bad, or to exist.
[[nodiscard]] static bool run_pass(struct import *import, bool is_rehearsal, struct error *ret_error) {
    const char *verb = is_rehearsal ? "checking" : "storing";
    size_t total = json_object_array_length(import->lines);
    json_object *batch[BATCH_LINES], *line;
    int count = 0;
    import->added = 0;
    for (size_t done = 1; (line = line_at(import->lines, done - 1)); done++) {
        if (!json_object_object_get(line, "problem") && !json_object_object_get(line, "differences") &&
            !json_object_object_get(line, "first")) {
            batch[count++] = line;
        }
        if (count == BATCH_LINES || (count > 0 && done == total)) {
            progress_show("%s endpoint %zu of %zu", verb, done, total);
            if (!run_batch(import, batch, count, is_rehearsal, ret_error)) {
                return false;
            }
            count = 0;
        }
        if (done % LOGGED_PROGRESS_LINES == 0 && !import->cli->json && !isatty(STDERR_FILENO)) {
            fprintf(stderr, "rowbell: %s endpoint %zu of %zu\n", verb, done, total);
        }
    }
    progress_clear();
    return true;
}

// A flag that draws a warning does so for every line.
static void print_warning(void *arg, const PGresult *notice) {
    struct import *import = arg;
    struct error warning;
    cli_error_from_result(notice, &warning);
    if (import->warnings++ < WARNINGS_MOST) {
        progress_clear();
        fprintf(stderr, "rowbell: %s%s\n", warning.text,
                import->warnings == WARNINGS_MOST ? " (further warnings are not shown)" : "");
    }
}

// ---- the report

static int count_lines(const struct import *import, const char *key) {
    int count = 0;
    for (size_t i = 0; line_at(import->lines, i); i++) {
        count += json_object_object_get(line_at(import->lines, i), key) != nullptr;
    }
    return count;
}

// A wrong flag gives all lines one cause, so a long run of them is printed as a range.
static void print_problems(const struct import *import) {
    json_object *line;
    for (size_t i = 0, last; (line = line_at(import->lines, i)); i = last + 1) {
        json_object *problem = json_object_object_get(line, "problem");
        last = i;
        while (problem &&
               json_object_equal(problem, json_object_object_get(line_at(import->lines, last + 1), "problem"))) {
            last++;
        }
        last = last - i + 1 < RANGE_LEAST ? i : last;
        if (problem) {
            fprintf(stderr, "%s:%s%s%s: %s\n", import->path, import_line_text(line, "line"), last > i ? "-" : "",
                    last > i ? import_line_text(line_at(import->lines, last), "line") : "",
                    json_object_get_string(problem));
        }
    }
}

static void print_text(const struct import *import, bool dry_run) {
    int differing = 0;
    json_object *line;
    for (size_t i = 0; (line = line_at(import->lines, i)); i++) {
        json_object *keys = json_object_object_get(line, "differences");
        if (keys && line_at(keys, 0)) {
            differing++;
            printf("%s:%s: %s exists, and differs in", import->path, import_line_text(line, "line"),
                   import_line_text(line, "id"));
            for (size_t k = 0; line_at(keys, k); k++) {
                printf("%s %s", k > 0 ? "," : "", json_object_get_string(line_at(keys, k)));
            }
            putchar('\n');
        }
    }
    printf("endpoints: %d %s, %d already there, of which %d differ\n", import->added,
           dry_run ? "would be added" : "added", count_lines(import, "differences"), differing);
    if (count_lines(import, "first") > 0) {
        printf("lines that add their types to an earlier line's endpoint: %d\n", count_lines(import, "first"));
    }
    if (differing > 0) {
        puts("An import changes no endpoint: use rowbell subscription set, or rotate-secret.");
    }
    if (import->uncompared > 0) {
        printf("The secrets of %d were not compared: that needs an operator, and the ROWBELL_SECRET_KEY that sealed "
               "them.\n",
               import->uncompared);
    }
    if (import->added > 0) {
        printf("Their owner is the role ");
        output_text(import->owner);
        puts(". Customers see them only through portal links of that owner.");
    }
}

static void print_json(const struct import *import, bool dry_run, int bad) {
    json_object *report = json_object_new_object(), *lines = json_object_new_array(), *line;
    for (size_t i = 0; (line = line_at(import->lines, i)); i++) {
        json_object *shown = json_object_new_object();
        for (const char *const *key = FIELDS("line", "id", "differences", "problem"); *key; key++) {
            json_object_object_add(shown, *key, json_object_get(json_object_object_get(line, *key)));
        }
        copy_member(json_object_object_get(line, "first"), "id", shown);
        copy_member(json_object_object_get(line, "first"), "differences", shown);
        json_object_array_add(lines, shown);
    }
    json_object_object_add(report, "dry_run", json_object_new_boolean(dry_run));
    json_object_object_add(report, "owner", *import->owner ? json_object_new_string(import->owner) : nullptr);
    json_object_object_add(report, "added", json_object_new_int(bad > 0 ? 0 : import->added));
    json_object_object_add(report, "existing", json_object_new_int(count_lines(import, "differences")));
    json_object_object_add(report, "secrets_not_compared", json_object_new_int(import->uncompared));
    json_object_object_add(report, "bad", json_object_new_int(bad));
    json_object_object_add(report, "lines", lines);
    output_json(report);
}

[[nodiscard]] static bool check_and_store(struct import *import, struct error *ret_error) {
    keep_padded_secrets(import);
    warn_of_patterns(import);
    json_object *seen = json_object_new_object();
    for (size_t i = 0; line_at(import->lines, i); i++) {
        import->has_scopes |= import_line_text(line_at(import->lines, i), "scope") != nullptr;
    }
    for (size_t i = 0; line_at(import->lines, i); i++) {
        check_line(import, line_at(import->lines, i), seen);
    }
    json_object_put(seen);
    warn_of_lines(import, loses_description, "an endpoint keeps its first description, and others are left out");
    const struct seal_keys *keys = &import->credentials.keys; // without one, dispatchers seal the new endpoints
    if (!run_pass(import, true, ret_error) ||
        (import->added > 0 && keys->count > 0 &&
         !key_check(import->cli, keys, (struct secret_write){.has_secret = true}, ret_error))) {
        return error_wrap(ret_error, "nothing was stored");
    }
    bool dry_run = option_given(import->cli, "dry-run");
    int bad = count_lines(import, "problem");
    import->warnings = WARNINGS_MOST; // the second pass repeats them
    if (bad == 0 && !dry_run && import->added > 0 && !run_pass(import, false, ret_error)) {
        return error_wrap(ret_error, "the import is unfinished after %d endpoints, and continues when you repeat it",
                          import->added);
    }
    if (import->cli->json) {
        print_json(import, dry_run, bad);
    } else if (bad > 0) {
        print_problems(import);
    } else {
        print_text(import, dry_run);
    }
    return bad == 0 || error_set(ret_error, ERROR_USAGE, "nothing was stored, because of bad lines: %d of %zu", bad,
                                 json_object_array_length(import->lines));
}

bool run_endpoint_import(struct cli *cli, struct error *ret_error) {
    struct import import = {
        .cli = cli, .path = cli->arguments[0], .shared = json_object_new_object(), .passed = json_object_new_object()};
    bool ok = read_file(&import, ret_error) && read_flags(&import, ret_error);
    if (ok) {
        PQsetNoticeReceiver(cli->conn, print_warning, &import);
        ok = check_and_store(&import, ret_error);
        cli_disconnect(cli); // the receiver of notices points to `import`
    }
    credentials_close(&import.credentials);
    json_object_put(import.shared);
    json_object_put(import.passed);
    json_object_put(import.lines);
    return ok;
}
