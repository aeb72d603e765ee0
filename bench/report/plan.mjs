// What `dev/bench all` runs.

// `command` is given to dev/bench; `smoke` is appended for a tiny run. An `extra` run must be named.
export const RUNS = {
    write_path: { command: 'write_path --rounds 3', smoke: '--rounds 1 --seconds 1' },
    fanout: { command: 'fanout --only bound,held', smoke: '--rounds 1 --events 1000' },
    jobs: { command: 'jobs --decay 300000', smoke: '--rounds 1 --jobs 2000 --decay 2000' },
    webhook: { command: 'webhook --only 0ms', smoke: '--rounds 1 --jobs 300' },
    https: { command: 'webhook --only https', smoke: '--rounds 1 --jobs 300' },
    batched: { command: 'webhook --only batched', smoke: '--rounds 1 --jobs 300' },
    sse_latency: { command: 'sse_latency --pause 20', smoke: '--rounds 1 --count 20' },
    ordinary: { command: 'ordinary', smoke: '--seconds 1' },
    path: { command: 'path', smoke: '--seconds 3' },
    worker: { command: 'worker', smoke: '--rounds 1 --jobs 2000' },
    sse_fanout: { command: 'sse_fanout --only one,burst --rounds 3 --seconds 2', smoke: '--rounds 1 --seconds 1 --connections 100' },
    sse_idle: { command: 'sse_idle --rounds 1', smoke: '--connections 1000' },
    sse_rows: { command: 'sse_rows', smoke: '--rounds 1 --connections 100 --events 1000' },
    long_writer: { command: 'fanout --only long_writer', smoke: '--rounds 1 --backlog 20000' },
    backlog: { command: 'backlog', smoke: '--jobs 5000 --seconds 2' },

    soak: { extra: true, command: 'soak', smoke: '--minutes 0.3 --warm-up 0.05' },
    held: { extra: true, command: 'held', smoke: '--events 100000 --seconds 2' },
    instructions: { extra: true, command: 'instructions', smoke: '' },
    values: { extra: true, command: 'values', smoke: '--rounds 1 --seconds 1' },
    partition: { extra: true, command: 'partition', smoke: '--events 1000' },
    apply: { extra: true, command: 'apply', smoke: '--tables 10' },
    kafka: { extra: true, command: 'kafka', smoke: '--events 10000 --hot-events 200 --seconds 1' },
    backfill: { extra: true, command: 'backfill', smoke: '--rows 300 --seconds 3' },
    timers: { extra: true, command: 'timers', smoke: '--future 1000 --burst 500 --seconds 1' },
    fanout_more: { extra: true, command: 'fanout --only subscriptions,requeued,backlog', smoke: '--rounds 1 --events 1000 --backlog 10000' },
    webhook_more: { extra: true, command: 'webhook --only 20ms,100ms,isolation', smoke: '--rounds 1 --jobs 300 --seconds 2' },
    slow_neighbours: { extra: true, command: 'slow_neighbours', smoke: '--rounds 1 --seconds 3' },
    sse_more: { extra: true, command: 'sse_fanout --only tenants,stopped', smoke: '--rounds 1 --seconds 1' },
};
