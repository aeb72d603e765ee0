// jobs: how dispatchers and workers count jobs and attempts. SQL names these as :NAME (common/base/embed.py).
#pragma once

// A job that crashes its process also loses the jobs beside it. So after this many lost attempts in a row it runs
// alone, and after as many more it is poisoned.
#define JOB_MOST_LOST 3
// The number of an attempt stops here, before smallint overflows.
#define JOB_LAST_ATTEMPT 32000
// A job whose claim takes longer than this on its own is set aside, once it has made rounds fail.
#define JOB_SLOW_MS 3000
// The default deadline of a webhook's request, and the longest for a customer's endpoint. A drain waits for that long.
#define JOB_DEADLINE_MS 20000
// The largest data of one event that can be delivered: 32 MiB.
#define JOB_DATA_MOST_BYTES 33554432
// The most jobs in one claim of a broker, and its jobs_each in kinds.def. Twice as many can be in flight.
#define JOB_BROKER_BATCH 1000
