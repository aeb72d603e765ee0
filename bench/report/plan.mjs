// What `dev/bench all` runs. Each run gives figures to the docs (figures.mjs, uses.mjs).

// `command` is given to dev/bench; `smoke` is appended for a tiny run.
export const RUNS = {
    quiet: {
        command: 'quiet --only object_busy,object_rate,row_busy,row_rate --once object_lone,object,row --rounds 4 --beside release',
        smoke: '--rounds 1 --seconds 1',
    },
    jobs: { command: 'quiet --only job_busy,job_rate --once job --rounds 4 --beside release', smoke: '--rounds 1 --seconds 1' },
    streams: { command: 'quiet --only stream_busy,stream_rate --once stream --rounds 4 --beside release', smoke: '--rounds 1 --seconds 1' },
    tenants: { command: 'tenants --quiet-seconds 0', smoke: '--seconds 1 --rounds 1 --idle-seconds 1' },
    pace: {
        command: 'tenants --endpoints 1000 --paces 0ms,20ms,50ms,100ms,200ms --idle-seconds 0 --quiet-seconds 0',
        smoke: '--seconds 1 --rounds 1',
    },
    write_path: { command: 'write_path --rounds 3', smoke: '--rounds 1 --seconds 1' },
    values: { command: 'values --only writes --rounds 3', smoke: '--rounds 1 --seconds 1' },
    first_write: { command: 'first_write', smoke: '--rounds 1 --tables 2' },
    objects: {
        command: 'objects --only writer,compute,transaction,track_cpu,track_touch,track_walk --roots 100000',
        smoke: '--rounds 1 --updates 200 --seconds 1 --rows 1000 --roots 1000',
    },
    shops: { command: 'shops --only shapes,growth --kinds untracked', smoke: '--rounds 1 --orders 20 --shapes store --loads import' },
    ordinary: { command: 'ordinary', smoke: '--seconds 1' },
    path: { command: 'path --replicas 1,4 --seconds 20', smoke: '--seconds 3' },
    sse_latency: { command: 'sse_latency --pause 20', smoke: '--rounds 1 --count 20' },
    webhook: { command: 'webhook --only 0ms,100ms --jobs 8000', smoke: '--rounds 1 --jobs 300' },
    https: { command: 'webhook --only https,batched --jobs 10000', smoke: '--rounds 1 --jobs 300' },
    worker: { command: 'worker --jobs 40000', smoke: '--rounds 1 --jobs 2000' },
    serializer: { command: 'serializer --rounds 2', smoke: '--rows 100 --commits 5 --rounds 1' },
    portal: { command: 'portal --attempts 1000000 --seconds 2', smoke: '--attempts 100000 --rounds 1 --seconds 1' },
    kafka: { command: 'kafka --only writers,latency,drain,hot_key,values --events 400000', smoke: '--events 10000 --hot-events 200 --seconds 1' },
    sse_fanout: { command: 'sse_fanout --only one,burst --rounds 3 --seconds 2', smoke: '--rounds 1 --seconds 1 --connections 100' },
    sse_idle: { command: 'sse_idle --rounds 1', smoke: '--connections 1000' },
    backfill: { command: 'backfill --sizes 1', smoke: '--rows 300 --seconds 3' },
    slow_neighbours: { command: 'slow_neighbours --rounds 1', smoke: '--seconds 3' },
    timers: { command: 'timers', smoke: '--future 1000 --burst 500 --seconds 1' },
    held: { command: 'held --events 2000000 --seconds 20', smoke: '--events 100000 --seconds 2' },
};
