// What `dev/bench all` runs, and what the report says about the ratios.

// `command` is given to dev/bench; `smoke` is appended for a tiny run. An `extra` run must be named.
export const RUNS = {
    write_path: { command: 'write_path --rounds 3', smoke: '--rounds 1 --seconds 1' },
    fanout: { command: 'fanout --only bound,held', smoke: '--rounds 1 --events 1000' },
    jobs: { command: 'jobs --decay 300000', smoke: '--rounds 1 --jobs 2000 --decay 2000' },
    webhook: { command: 'webhook --only https,0ms', smoke: '--rounds 1 --jobs 300' },
    sse_latency: { command: 'sse_latency --pause 20', smoke: '--rounds 1 --count 20' },
    path: { command: 'path', smoke: '--seconds 3' },
    worker: { command: 'worker', smoke: '--rounds 1 --jobs 2000' },
    sse_fanout: { command: 'sse_fanout --only one,burst --rounds 3 --seconds 2', smoke: '--rounds 1 --seconds 1 --connections 100' },
    sse_idle: { command: 'sse_idle --rounds 1', smoke: '--connections 1000' },
    long_writer: { command: 'fanout --only long_writer', smoke: '--rounds 1 --backlog 2000' },
    backlog: { command: 'backlog', smoke: '--jobs 5000' },

    soak: { extra: true, command: 'soak', smoke: '--minutes 0.3 --warm-up 0.05' },
    partition: { extra: true, command: 'partition', smoke: '--events 1000' },
    fanout_more: { extra: true, command: 'fanout --only subscriptions,requeued,backlog', smoke: '--rounds 1 --events 1000 --backlog 10000' },
    webhook_more: { extra: true, command: 'webhook --only 20ms,100ms,isolation', smoke: '--rounds 1 --jobs 300 --seconds 2' },
    slow_neighbours: { extra: true, command: 'slow_neighbours', smoke: '--rounds 1 --seconds 3' },
    sse_more: { extra: true, command: 'sse_fanout --only tenants,stopped', smoke: '--rounds 1 --seconds 1' },
};

// The ratios of the summary table. The target is `min` or `max`. `peer` is the label in the plot of other systems.
export const RATIOS = {
    write_path_4: { min: 0.85, meaning: 'commits/s with capture ÷ without, 4 writers' },
    write_path_16: { min: 0.7, meaning: 'the same, 16 writers' },
    write_bulk_100000: { meaning: 'time of a 100,000-row INSERT with capture ÷ without' },
    fanout_vs_bound_3: { min: 0.5, meaning: 'jobs/s of the relay ÷ a plain INSERT of the same rows, 3 subscriptions' },
    fanout_held: { min: 0.9, meaning: 'fan-out rate under a held snapshot ÷ without' },
    fanout_long_writer: { min: 0.9, meaning: 'fan-out rate beside an open writer ÷ without, 1,000,000 events' },
    fanout_long_writer_50: { min: 0.9, meaning: 'the same, with 50 more writers that come and go' },
    jobs_vs_graphile: { min: 4, meaning: 'no-op jobs/s ÷ graphile-worker', peer: 'jobs: graphile-worker' },
    jobs_vs_pgboss: { meaning: 'no-op jobs/s ÷ pg-boss', peer: 'jobs: pg-boss' },
    worker_vs_graphile: { min: 1, meaning: 'jobs/s of a Node worker ÷ graphile-worker, one job at a time' },
    worker_vs_pgboss: { min: 1, meaning: 'the same ÷ pg-boss' },
    worker_vs_graphile_batched: { min: 2, meaning: 'the same ÷ graphile-worker, batches of 500', peer: 'batched worker: graphile-worker' },
    worker_vs_pgboss_batched: { min: 2, meaning: 'the same ÷ pg-boss, batches of 500', peer: 'batched worker: pg-boss' },
    webhook_vs_graphile_0ms: { min: 3.5, meaning: 'signed webhooks/s ÷ graphile-worker with undici', peer: 'webhooks: graphile-worker' },
    webhook_https_vs_http: { meaning: 'webhooks/s over https ÷ http, connections kept' },
    webhook_handshake_vs_http: { meaning: 'the same, with a TLS handshake for each delivery' },
    pause_healthy_p99: { max: 1.5, meaning: 'p99 of other webhooks while 1,000,000 jobs are paused ÷ usual' },
    requeue_healthy_p99: { max: 1.5, meaning: 'the same, while they are requeued' },
    sse_latency_p50: { max: 3, meaning: 'median time from COMMIT to a stream ÷ to a LISTEN client' },
    sse_vs_raw: { meaning: 'frames/s to 5,000 streams ÷ a minimal epoll server', peer: 'streams: minimal epoll server' },
    sse_vs_nchan: { meaning: 'the same ÷ nginx with nchan', peer: 'streams: nchan' },
    sse_vs_better_sse: { meaning: 'the same ÷ better-sse', peer: 'streams: better-sse' },
    sse_vs_pushpin: { meaning: 'the same ÷ Pushpin', peer: 'streams: Pushpin' },
    sse_idle_kib: { meaning: 'KiB of gateway memory for an idle stream, without the socket' },
    soak_cpu: { max: 1.1, meaning: 'CPU per event, last quarter of the soak ÷ first' },
    soak_p99: { max: 1.1, meaning: 'the same for the p99 of webhooks or streams, whichever grew more' },
    soak_size: { max: 1.1, meaning: 'the same for the size of tables and indexes' },
};
