// index verify: compares an index with its tables. schema/index/index_verify.sql judges; this file drives the steps.
//
// A table gets two passes: over its rows, for missing and stale documents, and over its documents, for extra ones. A
// step takes ENGINE_PAGE_KEYS keys. A round fetches their documents, then reads their rows, then looks for pending
// work.
//
// A change that is delivered in the middle of a round looks like a difference. So a difference must last for three
// rounds, with no new event of its row since the step began. The first round shows that all committed changes of the
// row are delivered. Only one writer can have held the row since before the step, and it spoils at most one more round.
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/parameters.h"
#include "cli/line/progress.h"
#include "cli/line/result_json.h"
#include "cli/secrets.h"
#include "cli/sql.h"
#include "cli/subscription/engine_reader.h"
#include "cli/subscription/outbound.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/base/plain_text.h"
#include "common/db/db_array.h"
#include "common/db/db_row.h"
#include "common/rules/sqlstates.h"
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

constexpr int ROUNDS = 3;
constexpr int KEPT_DIFFERENCES = 1000; // of one table, for --json and --repair
constexpr int BUSY_MOST_MS = 10000;
constexpr int BUSY_PAUSE_MS = 100;

enum count { ROWS, DOCUMENTS, MISSING, STALE, EXTRA, PENDING, COUNTS };
static const char *const count_names[] = {"rows", "documents", "missing", "stale", "extra", "pending"};

struct verify {
    struct cli *cli;
    struct engine_reader *engine; // NULL: rowbell.search
    const char *trusted;          // an array literal, or NULL
    // The current table.
    const char *table;
    int64_t counts[COUNTS];
    json_object *differences; // the first ones
    bool needs_walk;          // jobs for those would not repair everything
    // The current step.
    enum count side;  // ROWS or DOCUMENTS
    const char *mark; // the newest seq when it began
};

// Runs a statement that reads the application's tables. It never waits for their locks, so it is repeated for a while.
[[nodiscard]] static bool read_tables(struct cli *cli, const struct db_statement *statement, int value_count,
                                      const char *const *values, PGresult **ret_rows, struct error *ret_error) {
    uint64_t give_up_ms = clock_ms() + BUSY_MOST_MS;
    while (!cli_query(cli, statement, value_count, values, ret_rows, ret_error)) {
        if (strcmp(ret_error->sqlstate, SQLSTATE_TABLE_BUSY) != 0 || clock_ms() >= give_up_ms) {
            return false;
        }
        poll(nullptr, 0, BUSY_PAUSE_MS);
    }
    return true;
}

// ---- Differences

static void note(struct verify *verify, const char *key, const char *difference, const char *problem) {
    enum count kind = MISSING;
    while (kind < EXTRA && strcmp(count_names[kind], difference) != 0) {
        kind++;
    }
    verify->counts[kind]++;
    // The job of a row that cannot be read is poisoned, and would leave the document.
    verify->needs_walk |= kind == EXTRA && problem;
    if (json_object_array_length(verify->differences) < KEPT_DIFFERENCES) {
        json_object *json = json_object_new_object();
        json_object_object_add(json, "key", json_object_new_string(key));
        json_object_object_add(json, "kind", json_object_new_string(difference));
        json_object_object_add(json, "problem", problem ? json_object_new_string(problem) : nullptr);
        json_object_array_add(verify->differences, json);
    } else {
        verify->needs_walk = true;
    }
    if (!verify->cli->json) {
        struct buffer line = {0};
        buffer_format(&line, "%-7s  %s/%s%s%s", difference, verify->table, key, problem ? "  " : "",
                      problem ? problem : "");
        progress_clear();
        output_text(line.bytes);
        putchar('\n');
        buffer_free(&line);
    }
}

[[nodiscard]] static bool compare(struct verify *verify, const char *const *keys, size_t count, const char *answer,
                                  PGresult **ret_rows, struct error *ret_error) {
    struct buffer array = {0};
    db_array_begin(&array);
    for (size_t i = 0; i < count; i++) {
        db_array_text(&array, keys[i]);
    }
    bool ok = read_tables(verify->cli, &sql_index_verify_compare,
                          DB_VALUES(verify->cli->arguments[0], verify->table, verify->trusted,
                                    count_names[verify->side], db_array_end(&array), answer, verify->mark),
                          ret_rows, ret_error);
    buffer_free(&array);
    return ok;
}

// One round. *ret_rows stays NULL if the keys must be split: their rows or documents are too large, or one document is
// no valid jsonb. A single such document is not one of ours.
[[nodiscard]] static bool run_round(struct verify *verify, const char *const *keys, size_t count, PGresult **ret_rows,
                                    struct error *ret_error) {
    struct buffer answer = {0};
    bool split = false;
    bool ok =
        !verify->engine || engine_reader_fetch(verify->engine, verify->table, keys, count, &answer, &split, ret_error);
    if (ok && !split && !compare(verify, keys, count, answer.bytes, ret_rows, ret_error)) {
        split = strncmp(ret_error->sqlstate, "54", 2) == 0 || strncmp(ret_error->sqlstate, "22", 2) == 0;
        ok = split && (count > 1 || verify->engine);
    }
    buffer_free(&answer);
    return ok && (!split || count > 1 || compare(verify, keys, 1, ENGINE_FOREIGN_ANSWER, ret_rows, ret_error));
}

[[nodiscard]] static bool examine(struct verify *verify, const char *const *keys, size_t count, int round,
                                  struct error *ret_error) {
    enum : int { KEY, DIFFERENCE, PROBLEM, IS_PENDING };
    PGresult *rows = nullptr;
    if (count == 0) {
        return true;
    }
    if (!run_round(verify, keys, count, &rows, ret_error)) {
        return false;
    }
    if (!rows) {
        return examine(verify, keys, count / 2, round, ret_error) &&
               examine(verify, keys + count / 2, count - count / 2, round, ret_error);
    }
    const char **suspects = memory_array((size_t)PQntuples(rows) + 1, sizeof *suspects);
    size_t suspect_count = 0;
    for (int row = 0; row < PQntuples(rows); row++) {
        if (db_bool(rows, row, IS_PENDING)) {
            verify->counts[PENDING]++;
        } else if (round < ROUNDS) {
            suspects[suspect_count++] = db_text(rows, row, KEY);
        } else {
            note(verify, db_text(rows, row, KEY), db_text(rows, row, DIFFERENCE), db_text(rows, row, PROBLEM));
        }
    }
    bool ok = examine(verify, suspects, suspect_count, round + 1, ret_error);
    free(suspects);
    PQclear(rows);
    return ok;
}

// ---- Passes

// Examines the keys that an engine has listed, or else those after *after_key. That becomes the last key of the step,
// or NULL at the end.
[[nodiscard]] static bool run_step(struct verify *verify, const char *listed, char **after_key,
                                   struct error *ret_error) {
    enum : int { KEY, COMPARE, MARK };
    PGresult *rows;
    if (!read_tables(verify->cli, &sql_index_verify_keys,
                     DB_VALUES(verify->cli->arguments[0], verify->table, verify->trusted, count_names[verify->side],
                               *after_key, listed, DB_INT(ENGINE_PAGE_KEYS)),
                     &rows, ret_error)) {
        return false;
    }
    int row_count = PQntuples(rows);
    const char **keys = memory_array((size_t)row_count + 1, sizeof *keys);
    size_t count = 0;
    for (int row = 0; row < row_count; row++) {
        if (db_bool(rows, row, COMPARE) && db_text(rows, row, KEY)) {
            keys[count++] = db_text(rows, row, KEY);
            verify->mark = db_text(rows, row, MARK);
        }
    }
    verify->counts[verify->side] += verify->side == ROWS ? (int64_t)count : row_count;
    free(*after_key);
    *after_key =
        !listed && row_count == ENGINE_PAGE_KEYS ? memory_copy_text(db_text(rows, row_count - 1, KEY)) : nullptr;
    bool ok = examine(verify, keys, count, 1, ret_error);
    free(keys);
    PQclear(rows);
    progress_show("%" PRId64 " rows, %" PRId64 " documents", verify->counts[ROWS], verify->counts[DOCUMENTS]);
    return ok;
}

[[nodiscard]] static bool run_pass(struct verify *verify, enum count side, struct error *ret_error) {
    bool lists = side == DOCUMENTS && verify->engine, ok;
    struct engine_listing listing = {0};
    struct buffer listed = {0};
    char *after_key = nullptr;
    verify->side = side;
    do {
        db_array_begin(&listed);
        ok = (!lists || engine_reader_list(verify->engine, verify->table, &listing, &listed, ret_error)) &&
             run_step(verify, lists ? db_array_end(&listed) : nullptr, &after_key, ret_error);
    } while (ok && (lists ? !listing.done : after_key != nullptr));
    engine_listing_close(verify->engine, &listing);
    buffer_free(&listed);
    free(after_key);
    return ok;
}

// ---- Tables

[[nodiscard]] static bool repair(struct verify *verify, struct error *ret_error) {
    struct buffer keys = {0};
    db_array_begin(&keys);
    for (size_t i = 0; i < json_object_array_length(verify->differences); i++) {
        json_object *difference = json_object_array_get_idx(verify->differences, i);
        db_array_text(&keys, json_object_get_string(json_object_object_get(difference, "key")));
    }
    bool ok = cli_query(
        verify->cli, &sql_index_verify_repair,
        DB_VALUES(verify->cli->arguments[0], verify->table, verify->needs_walk ? nullptr : db_array_end(&keys)),
        nullptr, ret_error);
    buffer_free(&keys);
    return ok;
}

// queued: the kind of repair, or NULL. error: why the table was not compared to its end, or NULL.
static void report_table(const struct verify *verify, const char *queued, const char *error, json_object *tables) {
    progress_clear();
    if (verify->cli->json) {
        json_object *json = json_object_new_object();
        json_object_object_add(json, "table", json_object_new_string(verify->table));
        for (enum count i = 0; i < COUNTS; i++) {
            json_object_object_add(json, count_names[i], json_object_new_int64(verify->counts[i]));
        }
        json_object_object_add(json, "differences", json_object_get(verify->differences));
        json_object_object_add(json, "repair", queued ? json_object_new_string(queued) : nullptr);
        json_object_object_add(json, "error", error ? json_object_new_string(error) : nullptr);
        json_object_array_add(tables, json);
        return;
    }
    struct buffer line = {0};
    buffer_format(&line, "%s:%s%s", verify->table, error ? " not verified: " : "", error ? error : "");
    for (enum count i = 0; i < COUNTS && !error; i++) {
        buffer_format(&line, "%s %" PRId64 " %s", i > 0 ? "," : "", verify->counts[i], count_names[i]);
    }
    buffer_format(&line, "%s%s", queued ? "; repair queued: " : "", queued ? queued : "");
    output_text(line.bytes);
    putchar('\n');
    fflush(stdout);
    buffer_free(&line);
}

// The database may refuse a single table, and the others are still compared. Any other error ends the command.
[[nodiscard]] static bool verify_tables(struct verify *verify, json_object *names, struct error *ret_error) {
    const char *name = verify->cli->arguments[0];
    bool repairs = option_given(verify->cli, "repair");
    json_object *tables = json_object_new_array();
    struct error failure = {0};
    int64_t differences = 0, pending = 0;
    for (size_t i = 0; i < json_object_array_length(names) && (!failure.code || failure.code == ERROR_SQL); i++) {
        verify->table = json_object_get_string(json_object_array_get_idx(names, i));
        verify->differences = json_object_new_array();
        verify->needs_walk = false;
        memset(verify->counts, 0, sizeof verify->counts);
        struct error error = {0};
        bool ok = run_pass(verify, ROWS, &error) && run_pass(verify, DOCUMENTS, &error);
        int64_t found = verify->counts[MISSING] + verify->counts[STALE] + verify->counts[EXTRA];
        bool queues = ok && repairs && found > 0;
        ok = ok && (!queues || repair(verify, &error));
        report_table(verify,
                     !ok || !queues       ? nullptr
                     : verify->needs_walk ? "walk"
                                          : "jobs",
                     ok ? nullptr : error.text, tables);
        json_object_put(verify->differences);
        differences += found;
        pending += verify->counts[PENDING];
        if (!ok) {
            failure = error;
            error_wrap(&failure, "table %s", verify->table);
            plain_text_make(failure.text, strlen(failure.text));
        }
    }
    if (verify->cli->json) {
        output_json(json_object_get(tables));
    }
    json_object_put(tables);
    if (failure.code) {
        *ret_error = failure;
        return false;
    }
    if (pending > 0) {
        fprintf(stderr, "rowbell: not judged, because work is pending: %" PRId64 "; see rowbell subscription show %s\n",
                pending, name);
    }
    return differences == 0 ||
           error_set(ret_error, ERROR_PROBLEMS, "%s has %" PRId64 " difference%s: %s", name, differences,
                     differences == 1 ? "" : "s", repairs ? "verify it again when the repair is done" : "add --repair");
}

// ---- The command

enum : int { TARGET, URL, INDEX, ALLOW_HTTP, HAS_SECRET, SECRET, SEAL_ID, TABLES }; // of index_verify_open.sql

[[nodiscard]] static bool read_authorization(const PGresult *index, struct buffer *line, struct error *ret_error) {
    if (!db_bool(index, 0, HAS_SECRET)) {
        return true;
    }
    if (!db_text(index, 0, SECRET)) {
        return error_set(ret_error, ERROR_SQL,
                         "authorization: it is stored unsealed, and this login may not read it: seal it (rowbell "
                         "secrets rekey), or connect as the schema's owner");
    }
    struct seal_keys keys;
    if (!secrets_keys(&keys, ret_error)) {
        return false;
    }
    buffer_text(line, "authorization: ");
    struct seal_place place = {.id = db_text(index, 0, SEAL_ID), .purpose = SEAL_AUTHORIZATION};
    bool ok = seal_open(&keys, place, db_text(index, 0, SECRET), line, ret_error);
    seal_keys_close(&keys);
    return ok || error_wrap(ret_error, "authorization");
}

[[nodiscard]] static bool open_engine(struct verify *verify, const PGresult *index, struct buffer *authorization,
                                      struct error *ret_error) {
    // Documents are UTF-8. A pooler keeps this one setting for each client.
    PGconn *conn = verify->cli->conn;
    if (PQclientEncoding(conn) != pg_char_to_encoding("UTF8") && PQsetClientEncoding(conn, "UTF8") != 0) {
        return error_set(ret_error, ERROR_SQL, "the database cannot use UTF-8: %s", PQerrorMessage(conn));
    }
    if (!outbound_check_environment(verify->cli, verify->cli->arguments[0], ret_error) ||
        !read_authorization(index, authorization, ret_error)) {
        return false;
    }
    verify->engine = engine_reader_new(verify->cli,
                                       &(struct engine_settings){.target = db_text(index, 0, TARGET),
                                                                 .url = PQgetvalue(index, 0, URL),
                                                                 .index = db_text(index, 0, INDEX),
                                                                 .authorization = authorization->bytes,
                                                                 .allow_http = db_bool(index, 0, ALLOW_HTTP)},
                                       ret_error);
    return verify->engine != nullptr;
}

bool run_index_verify(struct cli *cli, struct error *ret_error) {
    PGresult *index;
    if (!cli_connect(cli, CONNECT_FOR_WORK, ret_error) ||
        !cli_query(cli, &sql_index_verify_open, 1, cli->arguments, &index, ret_error)) {
        return false;
    }
    struct buffer trusted = {0}, authorization = {0};
    struct verify verify = {.cli = cli, .trusted = parameter_array(cli, "trust", ',', &trusted)};
    json_object *tables = result_json_parse(db_text(index, 0, TABLES), json_type_array, ret_error);
    bool ok =
        tables && (json_object_array_length(tables) > 0 ||
                   error_set(ret_error, ERROR_SQL,
                             "%s covers no published table with a key: publish one, or see rowbell subscription show",
                             cli->arguments[0]));
    ok = ok &&
         (strcmp(PQgetvalue(index, 0, TARGET), "postgres") == 0 ||
          open_engine(&verify, index, &authorization, ret_error)) &&
         verify_tables(&verify, tables, ret_error);
    engine_reader_free(verify.engine);
    json_object_put(tables);
    seal_wipe(&authorization);
    buffer_free(&trusted);
    PQclear(index);
    return ok;
}
