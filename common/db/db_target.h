// db_target: where a connection goes. A URL can list several hosts, and a name can have several addresses. libpq limits
// the time for each only in its blocking calls, so we give it one place at a time, in the order that it would choose.
// This module does not wait: its owner looks up names and drives the handshakes.
//
//   db_target_begin, then db_target_next until a handshake succeeds:
//     DB_TARGET_LOOK_UP   look up db_target_name; call db_target_found or db_target_failed
//     DB_TARGET_TRY       db_target_start; if that handshake fails, db_target_failed or db_target_silent
//     DB_TARGET_END       db_target_error says why
#pragma once
#include "common/base/error.h"
#include "common/net/name_cache.h"
#include <libpq-fe.h>
#include <stdint.h>

struct db_target;

enum db_target_owner {
    DB_TARGET_PROCESS, // must not block, and speaks UTF-8
    DB_TARGET_COMMAND,
};
enum db_target_step { DB_TARGET_LOOK_UP, DB_TARGET_TRY, DB_TARGET_END };

struct db_target *db_target_new(const char *url, enum db_target_owner owner); // a bad URL shows at the end of a round
void db_target_free(struct db_target *target);
// If the URL is a followed value (rotation.h), lets it change to any valid URL with the same database name. Each round
// of a target that was made from this pointer uses the current URL.
void db_target_allow_rotation(const char *url);

void db_target_begin(struct db_target *target); // starts a round, and reads libpq's variables and service file
enum db_target_step db_target_next(struct db_target *target);
const char *db_target_name(const struct db_target *target);
void db_target_found(struct db_target *target, const struct resolver_answer *answer);
// Returns an owned connection in libpq's connecting state, or with CONNECTION_BAD. Its errors are verbose.
PGconn *db_target_start(struct db_target *target);
uint64_t db_target_timeout_ms(const struct db_target *target); // for one handshake; 0: the user wants no limit
// As in libpq, a refused login or a bad parameter ends the round.
void db_target_failed(struct db_target *target, const struct error *failure);
void db_target_silent(struct db_target *target, uint64_t waited_ms);
const struct error *db_target_error(const struct db_target *target); // never holds the password
// A connection string for the place that was tried last; a view. It may hold the password.
const char *db_target_place(const struct db_target *target);
// The hosts of this round as the URL names them, each as HOST:PORT/DATABASE?user=LOGIN, in an array literal; a view.
const char *db_target_addresses(const struct db_target *target);
// True if the password of this round came from a flag or a variable, so that only a restart can change it.
bool db_target_password_is_fixed(const struct db_target *target);
