// database_turn: how the children of --databases share their servers, whose connections and lock table belong to the
// applications too. A turn is a lock on a byte of a file that all children have open, so it ends with its process.
#pragma once
#include "cli/line/command.h"

struct database_turns {
    int fd;          // an empty file
    long timeout_ms; // a child that has had its turn for this long gets SIGALRM
};

// In a child: waits until it may work on the database of cli->url. `changes`: no other child may change that server.
[[nodiscard]] bool database_turn_take(const struct database_turns *turns, struct cli *cli, bool changes,
                                      struct error *ret_error);
void database_turn_stop_clock(void);
