// supervisor: reports to systemd or `rowbell serve`, by the protocol of sd_notify(3).
#pragma once
#include <signal.h>

// How `rowbell serve` stops a child. A platform may send SIGTERM to the children too, and a second one ends the drain.
#define SUPERVISOR_STOP_SIGNAL SIGUSR2

// A line that may follow READY=1, with an address. `systemctl status` shows it, and `rowbell dev` reads it.
#define SUPERVISOR_LISTENS "STATUS=listening on "

// Sends "READY=1" or "STOPPING=1". Does nothing without NOTIFY_SOCKET. A failure is logged.
void supervisor_notify(const char *state);
void supervisor_notify_listening(const char *address); // READY=1, with SUPERVISOR_LISTENS
