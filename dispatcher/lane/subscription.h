// subscription: one version of a subscription's row, parsed and prepared by the sink. A change of the row makes a new
// version. Attempts that began under the old one keep a reference to it.
#pragma once
#include "dispatcher/lane/job_store.h"
#include "dispatcher/lane/retry_schedule.h"
#include "dispatcher/lane/sink.h"

// Without settings.max_in_flight, the concurrency starts at the first and may grow to the second.
constexpr int SUBSCRIPTION_MAX_IN_FLIGHT = 16;
constexpr int SUBSCRIPTION_CONCURRENCY_MOST = 64;

struct subscription_version {
    struct subscription subscription;
    const char *label; // static; its lane in metrics, if that is not the lane that serves it. Else NULL
    bool active;       // it is neither paused nor disabled, and this release knows its settings
    bool takes_values; // or the context, or a body that SQL renders
    int max_in_flight, concurrency_most;
    int batch_size; // 0: each job has its own request
    size_t batch_bytes;
    unsigned deadline_ms; // of one request
    double rate;          // requests or messages a second; 0: no limit
    double resume_rate;   // held jobs a second after a pause; 0: no limit
    struct retry_schedule schedule;
    bool prepared;
    struct error fault; // why it is not prepared
    char *row_version;
    int64_t url_key; // as in struct subscription_change
    const struct sink *sink;
    int references;
};

// Never fails: invalid settings give a version that is not prepared. Returns one reference.
struct subscription_version *subscription_version_new(const struct sink *sink,
                                                      const struct subscription_change *change);
struct subscription_version *subscription_version_ref(struct subscription_version *version);
void subscription_version_unref(struct subscription_version *version); // NULL is allowed
