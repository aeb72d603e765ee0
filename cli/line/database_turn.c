#include "cli/line/database_turn.h"
#include "cli/line/connect.h"
#include "cli/sql.h"
#include "common/base/buffer.h"
#include "common/db/db_url.h"
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/time.h>
#include <uthash.h>

constexpr int CONNECTIONS_MOST = 4;
constexpr int PAUSE_MS = 50;

static void set_clock(long ms) {
    setitimer(ITIMER_REAL, &(struct itimerval){.it_value = {.tv_sec = ms / 1000, .tv_usec = ms % 1000 * 1000}},
              nullptr);
}

void database_turn_stop_clock(void) {
    set_clock(0);
}

// Waits until fewer than `most` others have a turn of this name. The wait does not count against the timeout.
[[nodiscard]] static bool take(const struct database_turns *turns, const char *name, size_t length, int most,
                               struct error *ret_error) {
    unsigned hash;
    HASH_VALUE(name, length, hash);
    database_turn_stop_clock();
    for (;; poll(nullptr, 0, PAUSE_MS)) {
        for (int slot = 0; slot < most; slot++) {
            struct flock byte = {.l_type = F_WRLCK, .l_start = (off_t)hash * CONNECTIONS_MOST + slot, .l_len = 1};
            if (fcntl(turns->fd, F_SETLK, &byte) == 0) {
                set_clock(turns->timeout_ms);
                return true;
            }
            if (errno != EAGAIN && errno != EACCES) {
                return error_set(ret_error, ERROR_IO, "cannot wait for its turn: %m");
            }
        }
    }
}

[[nodiscard]] static bool take_connection(const struct database_turns *turns, const char *url,
                                          struct error *ret_error) {
    PQconninfoOption *options = db_url_read(url, ret_error);
    if (!options) {
        return false;
    }
    static const char *const keywords[] = {"host", "hostaddr", "port", "service"};
    struct buffer address = {0};
    for (size_t i = 0; i < sizeof keywords / sizeof *keywords; i++) {
        const char *value = db_url_value(options, keywords[i]);
        buffer_format(&address, "%s ", value ? value : "");
    }
    bool ok = take(turns, address.bytes, address.length, CONNECTIONS_MOST, ret_error);
    buffer_free(&address);
    PQconninfoFree(options);
    return ok;
}

// One migration takes a large part of a default lock table. A server can have many names, so it is asked who it is.
[[nodiscard]] static bool take_server(const struct database_turns *turns, struct cli *cli, struct error *ret_error) {
    PGresult *place = nullptr;
    bool ok = cli_connect(cli, CONNECT_FOR_MIGRATE, ret_error);
    cli->transaction_sets = false;
    ok = ok && cli_query(cli, &sql_database_place, 0, nullptr, &place, ret_error);
    cli_disconnect(cli);
    ok = ok && take(turns, PQgetvalue(place, 0, 0), strcspn(PQgetvalue(place, 0, 0), "/"), 1, ret_error);
    PQclear(place);
    return ok;
}

bool database_turn_take(const struct database_turns *turns, struct cli *cli, bool changes, struct error *ret_error) {
    sigset_t alarm; // our own parent may block or ignore it
    sigemptyset(&alarm);
    sigaddset(&alarm, SIGALRM);
    sigprocmask(SIG_UNBLOCK, &alarm, nullptr);
    signal(SIGALRM, SIG_DFL);
    return take_connection(turns, cli->url, ret_error) && (!changes || take_server(turns, cli, ret_error));
}
