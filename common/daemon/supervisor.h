// supervisor: reports to systemd, by the protocol of sd_notify(3).
#pragma once

// Sends "READY=1" or "STOPPING=1". Does nothing without NOTIFY_SOCKET. A failure is logged.
void supervisor_notify(const char *state);
