// supervisor: reports to systemd, by the protocol of sd_notify(3).
#pragma once

// A line that may follow READY=1, with an address. `systemctl status` shows it, and `rowbell dev` reads it.
#define SUPERVISOR_LISTENS "STATUS=listening on "

// Sends "READY=1" or "STOPPING=1". Does nothing without NOTIFY_SOCKET. A failure is logged.
void supervisor_notify(const char *state);
