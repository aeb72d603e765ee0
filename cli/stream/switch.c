// stream on, stream off: the switch of the stream (schema/housekeeping/stream_switch.sql).
#include "cli/line/command.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/progress.h"
#include "cli/sql.h"
#include <string.h>
#include <time.h>

constexpr int LOOK_MS = 50;

// Turning on takes at least two transactions, so the call is repeated until the stream has the wanted state.
[[nodiscard]] static bool stream_switch(struct cli *cli, bool enabled, struct error *ret_error) {
    const char *wanted = enabled ? "on" : "off", *argument = enabled ? "true" : "false";
    bool ok = cli_connect(cli, CONNECT_FOR_WORK, ret_error);
    for (bool waits = ok; waits;) {
        PGresult *result = nullptr;
        ok = cli_query(cli, &sql_stream_set, 1, &argument, &result, ret_error);
        waits = ok && strcmp(PQgetvalue(result, 0, 0), wanted) != 0;
        PQclear(result);
        if (waits) {
            progress_show("waiting for the transactions that are making jobs");
            nanosleep(&(struct timespec){.tv_nsec = LOOK_MS * 1000000L}, nullptr);
        }
    }
    progress_clear();
    if (ok) {
        output_done(cli->json, FIELDS("stream", wanted), "the stream is %s", wanted);
    }
    return ok;
}

bool run_stream_on(struct cli *cli, struct error *ret_error) {
    return stream_switch(cli, true, ret_error);
}

bool run_stream_off(struct cli *cli, struct error *ret_error) {
    return stream_switch(cli, false, ret_error);
}
