// job_watch: lets a poll wait until its endpoint may have a new job.
//
// One connection listens for the hints of all endpoints. It opens with the first poll, and closes a minute after the
// last. Endpoints share a fixed number of bells, so a wait can end in vain. While hints are missed, as behind a
// transaction pooler, a wait lasts two seconds at most.
#pragma once
#include "portal/config.h"
#include <stdint.h>
#include <uv.h>

struct poll_wait {
    int endpoint_id;
    uint64_t mark;       // hints since this result of job_watch_mark count too
    uint64_t soonest_ms; // a hint ends the wait no sooner than this
    uint64_t latest_ms;
    void (*on_end)(void *arg);
    void *arg;
};

// Keeps config.
struct job_watch *job_watch_new(uv_loop_t *loop, const struct portal_config *config);
// Call it before the database is asked for jobs.
uint64_t job_watch_mark(struct job_watch *watch);
// Copies the wait. Its callback runs exactly once, in a later turn of the loop.
void job_watch_wait(struct job_watch *watch, const struct poll_wait *wait);
// Acts as a hint for every endpoint.
void job_watch_ring_all(struct job_watch *watch);
void job_watch_close(struct job_watch *watch); // no wait may be open
