// errand: runs a blocking function on a thread of its own, and reports its end on the loop. libuv's pool has four
// threads, so four silent brokers would stop all others.
#pragma once
#include <uv.h>

struct errands;
typedef void errand_step(void *arg);

struct errands *errands_new(uv_loop_t *loop);
// Calls work(arg) on a thread, then after(arg) on the loop. False if there are too many threads.
[[nodiscard]] bool errand_start(struct errands *errands, errand_step *work, errand_step *after, void *arg);
// Waits for all errands, also for those that an `after` starts. After wait_ms, the rest are left to the end of the
// process, and their `after` is never called.
void errands_close(struct errands *errands, unsigned wait_ms, void (*on_closed)(void *arg), void *arg);
