// supervisor: reports to systemd or `rowbell serve`, by the protocol of sd_notify(3).
#pragma once
#include <signal.h>

// How `rowbell serve` stops a child. A platform may send SIGTERM to the children too, and a second one ends the drain.
#define SUPERVISOR_STOP_SIGNAL SIGUSR2

// A line that may follow READY=1, with an address. `systemctl status` shows it, and cli/run reads it.
#define SUPERVISOR_LISTENS "STATUS=listening on "

// Only a restart can give the process a password that the database accepts. systemd ignores this state.
#define SUPERVISOR_STALE_PASSWORD "X_ROWBELL_STALE_PASSWORD=1"

// Names what runs this process, if that cannot be detected. `rowbell serve` sets it for its children.
#define SUPERVISOR_VARIABLE "ROWBELL_SUPERVISOR"

// What runs this process: "systemd", "compose", "serve", "serve-unit" (serve under systemd), or NULL if it is unknown.
// Doctor chooses its remedies by it (schema/status/process_remedies.sql).
const char *supervisor_name(void);

// Sends a state, such as "READY=1" or "STOPPING=1". Does nothing without NOTIFY_SOCKET. A failure is logged.
void supervisor_notify(const char *state);
void supervisor_notify_listening(const char *address); // READY=1, with SUPERVISOR_LISTENS
