// support: what the files of this directory share and tests do not see.
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

// Memory that lives until fixture_close.
void *support_keep(void *memory);                // takes malloc'ed memory, returns it
const char *support_keep_text(const char *text); // a copy; NULL gives ""
void support_forget_memory(void);

uint64_t support_now_ms(void);
// When a wait gives up: after deadline_ms, but at least HANG_MS, so that a slow machine fails no test.
// dev/test --hang-seconds shortens it.
uint64_t support_end_ms(unsigned deadline_ms);
bool support_gives_up(uint64_t end_ms); // that time has come; it calls support_note_hang then
void support_note_hang(void);           // tells dev/test that a wait has given up
void support_pause(void);               // 2 ms, between two checks of a cheap condition
// For conditions that cost a query or a request: grows from 2 to 25 ms with the number of checks so far.
void support_pause_after(int checks);
const char *support_env(const char *name); // fails the test when it is not set
// A port that nobody listens on, below those that the kernel gives to outgoing connections: it stays free until used.
int support_port(void);
// Waits for a child's end and returns its wait status; one that is late is killed, and the test fails.
int support_wait_child(pid_t pid, unsigned deadline_ms, const char *what);

// Parts that fixture_close ends, in this order.
void support_stop_daemons(void);
void support_stop_receivers(void);
void support_stop_sse_clients(void);
void support_stop_databases(void);
// After the last test, in the runner: what failed tests left behind.
void support_drop_leftover_databases(void);

// NULL when there is no fixture_database yet.
const char *support_database_url(void);
