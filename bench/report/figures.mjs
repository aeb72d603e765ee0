// The figures of the docs, in words. Each reads the recorded output of one run of plan.mjs.

/** @typedef {[run: string, what: string, result: (output: string[]) => string]} Figure */

/**
 * The median over the rounds of the number that the pattern captures.
 * @param {string[]} output
 * @param {RegExp} pattern
 */
function median(output, pattern) {
    const values = output.flatMap((line) => pattern.exec(line)?.[1] ?? []).map((text) => Number(text.replaceAll(',', '')));
    if (values.length === 0) throw new Error(`no line of the recorded output matches ${pattern}: run that benchmark again`);
    return values.sort((a, b) => a - b)[Math.floor(values.length / 2)];
}

/**
 * The nth number after the words that start a line, counting from 0.
 * @type {(output: string[], start: string, nth?: number) => number}
 */
const after = (output, start, nth = 0) =>
    median(output, new RegExp(`^[ |]*${start.replaceAll(' ', ' +')}(?:[ |]+[\\d.,]+){${nth}}[ |]+([\\d.,]+)`));
/** @type {(output: string[], name: string) => number} */
const ratio = (output, name) => after(output, `ratio ${name}`);

/** @param {number} value */
const round = (value) => value.toLocaleString('en-US', { maximumSignificantDigits: 2 });
/** @param {number} share */
const percent = (share) => `${round(100 * share)} %`;
/** @param {number} ms */
const time = (ms) => (ms < 1000 ? `${round(ms)} ms` : `${round(ms / 1000)} s`);
/** @type {(output: string[], ...names: string[]) => string} */
const shares = (output, ...names) => names.map((name) => percent(ratio(output, name))).join(', ');
/** @type {(output: string[], ...names: string[]) => string} */
const factors = (output, ...names) => names.map((name) => `${round(ratio(output, name))}×`).join(', ');

/** @type {(output: string[], replicas: number) => string} */
const pathRate = (output, replicas) => `${round(after(output, `${replicas}`, 1))} events/s`;
/** @type {(output: string[], replicas: number) => string} */
const path = (output, replicas) => `${pathRate(output, replicas)}; p99 ${time(after(output, `${replicas}`, 5))} to a webhook, `
    + `${time(after(output, `${replicas}`, 6))} to a stream`;
/** @type {(output: string[], ...steps: string[]) => string} */
const cpu = (output, ...steps) => steps.map((step) => `${round(after(output, `${step} \\(µs\\)`))} µs`).join(', ');
/** @type {(output: string[], nth: number) => string} */
const latency = (output, nth) => time(after(output, '20', nth) / 1000);

/** @type {(output: string[], rate: string) => string} */
const ordinary = (output, rate) => `${round(after(output, rate, 2))}×, ${round(after(output, rate, 1))} cores; `
    + `to a webhook: median ${time(after(output, rate, 3))}, p99 ${time(after(output, rate, 4))}`;

/** The first table of the run kafka. Later ones begin their rows with the same words. @type {(output: string[]) => string[]} */
const drain = (output) => output.slice(0, output.findIndex((line) => line.startsWith('| latency')));
/** @type {(output: string[], system: string) => string} */
const drained = (output, system) => `${[1, 2].map((nth) => `${round(after(drain(output), system, nth))} µs`).join(', ')}; `
    + `${round(after(drain(output), system, 4))} MiB`;
/** @type {(output: string[], row: string) => string} */
const paced = (output, row) => `${time(after(output, row, 1))}, ${time(after(output, row, 2))} at ${round(after(output, row))}/s`;

/** The rows per second of the first backfill. @type {(output: string[]) => number} */
function backfillRate(output) {
    const [, rows, seconds] = /^(\d+) rows +([\d.]+) s/m.exec(output.join('\n')) ?? [];
    return Number(rows) / Number(seconds);
}

/** @type {Record<string, Figure[]>} */
export const TABLES = {
    ordinary: [
        ['ordinary', 'no commits', (o) => `${round(after(o, '0', 1))} cores`],
        ['ordinary', '20 commits/s', (o) => ordinary(o, '20')],
        ['ordinary', '200 commits/s', (o) => ordinary(o, '200')],
        ['ordinary', '1,000 commits/s', (o) => ordinary(o, '1,000')],
        ['ordinary', 'at 200/s: WAL; bytes kept for an event, and for one of its deliveries',
            (o) => `${round(after(o, '200', 5))}×; ${round(after(o, '200', 6))}, ${round(after(o, '200', 7))}`],
        ['ordinary', 'graphile-worker behind a trigger, without a stream: 20 and 200 commits/s',
            (o) => `${round(after(o, 'graphile 20', 1))}×, ${round(after(o, 'graphile 200', 1))}×`],
    ],
    path: [
        ['path', 'one of each process', (o) => path(o, 1)],
        ['path', 'four of each, on the same cores', (o) => path(o, 4)],
        ['sse_latency', 'commit to stream, one commit every 20 ms, with `--pace 0s`', (o) => `median ${latency(o, 2)}, p99 ${latency(o, 3)}`],
        ['sse_latency', 'the same to a plain LISTEN client', (o) => `median ${latency(o, 0)}, p99 ${latency(o, 1)}`],
    ],
    costs: [
        ['path', 'PostgreSQL: the write with capture', (o) => cpu(o, 'PostgreSQL: the write, with capture')],
        ['path', 'PostgreSQL: fan-out, stream log', (o) => cpu(o, 'PostgreSQL: fan-out', 'PostgreSQL: stream log')],
        ['path', 'PostgreSQL: three webhook jobs', (o) => cpu(o, 'PostgreSQL: webhook jobs')],
        ['path', 'PostgreSQL: housekeeping, background', (o) => cpu(o, 'PostgreSQL: housekeeping', 'PostgreSQL: vacuum, background')],
        ['path', 'relay, dispatcher, gateway, Redis', (o) => cpu(o, 'relay', 'dispatcher', 'gateway', 'Redis')],
        ['path', 'WAL', (o) => `${round(after(o, 'WAL \\(bytes\\)') / 1000)} kB`],
    ],
    writers: [
        ['write_path', 'commit rate kept by 4 and 16 writers', (o) => shares(o, 'write_path_4', 'write_path_16')],
        ['write_path', 'the same with a minimal hand-written outbox', (o) => shares(o, 'write_minimal_4', 'write_minimal_16')],
        ['write_path', 'time of an INSERT of 100,000 rows', (o) => factors(o, 'write_bulk_100000')],
    ],
    parts: [
        ['fanout', 'a relay, three subscriptions', (o) => `${round(after(o, 'K=3'))} events/s`],
        ['webhook', 'signed webhooks over http', (o) => `${round(after(o, 'after 0 ms 1'))}/s`],
        ['https', 'over https, to 1 and 1,000 endpoints', (o) => `${round(after(o, 'kept 1'))}/s, ${round(after(o, 'kept 1000'))}/s`],
        ['https', 'with a TLS handshake for each', (o) => `${round(after(o, 'one per delivery 1'))}/s`],
        ['kafka', 'a relay and a dispatcher, into Kafka, in order', (o) => `${round(after(drain(o), 'Rowbell'))} events/s`],
        ['worker', '`rowbell/worker`, with prefetch and without', (o) => `${round(after(o, 'rowbell 500'))}/s, ${round(after(o, 'rowbell 1'))}/s`],
        ['sse_fanout', 'a gateway, 5,000 streams',
            (o) => `${round(after(o, 'one rowbell'))} frames/s, p99 ${time(after(o, 'one rowbell', 3) / 1000)}`],
        ['sse_idle', 'memory of an idle stream, without its socket', (o) => `${ratio(o, 'sse_idle_kib').toFixed(1)} KiB`],
        ['sse_idle', 'the same in Centrifugo', (o) => `${round(after(o, 'centrifugo'))} KiB`],
        ['sse_rows', 'CPU per event, 10,000 streams of other rows against one', (o) => factors(o, 'sse_rows_cpu_many_vs_one')],
    ],
    peers: [
        ['webhook', 'webhooks: graphile-worker with undici', (o) => factors(o, 'webhook_vs_graphile_0ms')],
        ['jobs', 'empty jobs: graphile-worker, pg-boss', (o) => factors(o, 'jobs_vs_graphile', 'jobs_vs_pgboss')],
        ['worker', 'a worker with batches: graphile-worker, pg-boss, River',
            (o) => factors(o, 'worker_vs_graphile_batched', 'worker_vs_pgboss_batched', 'worker_vs_river_batched')],
        ['worker', 'a worker with four jobs at a time: the same three', (o) => factors(o, 'worker_vs_graphile', 'worker_vs_pgboss', 'worker_vs_river')],
        ['kafka', 'into Kafka: the outbox router of Debezium', (o) => factors(o, 'kafka_vs_debezium')],
        ['sse_fanout', 'streams: Centrifugo, single events and bursts of 8', (o) => factors(o, 'sse_vs_centrifugo', 'sse_burst_vs_centrifugo')],
        ['sse_fanout', 'streams: nchan, better-sse, Pushpin', (o) => factors(o, 'sse_vs_nchan', 'sse_vs_better_sse', 'sse_vs_pushpin')],
        ['sse_fanout', 'streams: a minimal epoll server', (o) => factors(o, 'sse_vs_raw')],
    ],
    debezium: ['Rowbell', 'Debezium'].flatMap((system) => /** @type {Figure[]} */ ([
        ['kafka', `${system}: CPU for an event in the connector and in PostgreSQL; memory`, (o) => drained(o, system)],
        ['kafka', `${system}: median and p99 latency, with defaults and tuned`, (o) => `${paced(o, `${system}, defaults`)}; ${paced(o, `${system}, tuned`)}`],
        ['kafka', `${system}: commits of four writers beside it`, (o) => `${round(after(o.slice(o.findIndex((line) => line.startsWith('| writers'))).slice(0, 4), system))}/s`],
    ])),
    keys: [
        ['kafka', 'into Kafka, keys in turn: against 0.2.0', (o) => factors(o, 'kafka_vs_beside')],
        ['kafka', 'four events of a key in a row: against keys in turn', (o) => factors(o, 'kafka_bursts')],
        ['kafka', 'one key; against 0.2.0', (o) => `${round(after(o, 'one key, Rowbell'))} events/s; ${factors(o, 'kafka_hot_key')}`],
        ['kafka', 'the values of five columns: against addresses', (o) => factors(o, 'kafka_values')],
        ['backfill', 'a backfill of 100,000 rows with values, to a webhook; against 0.2.0',
            (o) => `${round(backfillRate(o))} rows/s; ${factors(o, 'backfill_vs_beside')}`],
        ['backfill', 'p99 of another webhook beside it', (o) => factors(o, 'backfill_others_p99')],
        ['backfill', 'its time and memory with ten times the rows', (o) => factors(o, 'backfill_time_tenfold', 'backfill_memory_tenfold')],
    ],
    strain: [
        ['timers', 'CPU of idle relays with a million future timers', (o) => factors(o, 'timers_idle')],
        ['timers', 'the latest timer of an idle installation, from its time to its fan-out', (o) => time(ratio(o, 'timers_latest_ms'))],
        ['timers', 'p99 of other webhooks while 100,000 timers are due; their rate',
            (o) => `${factors(o, 'timers_burst_p99')}; ${round(ratio(o, 'timers_per_second'))}/s`],
        ['held', 'p99 of streams, webhooks, ordered webhooks and a worker, after 5 million events beside an open writer',
            (o) => factors(o, 'held_stream_p99', 'held_webhook_p99', 'held_ordered_p99', 'held_worker_p99')],
        ['held', 'the slowest of these, if the processes then restart',
            (o) => time(Math.max(...[2, 5, 8, 11].map((nth) => after(o, 'the same, during a restart', nth))))],
        ['backlog', 'p99 of other webhooks while a million jobs are paused, or requeued',
            (o) => factors(o, 'pause_healthy_p99', 'requeue_healthy_p99')],
        ['soak', 'CPU per event, size of the tables and p99, at the end of half an hour of steady load',
            (o) => factors(o, 'soak_cpu', 'soak_size', 'soak_p99')],
    ],
};

/** @type {Figure[]} */
export const HEADLINE = [
    ['path', 'to three webhooks and ten streams each', (o) => `**${pathRate(o, 1)}** at a webhook p99 of ${time(after(o, '1', 5))},`],
    ['ordinary', 'from commit to webhook at 200 commits/s (median)', (o) => `**${time(after(o, '200', 3))}**`],
    ['write_path', 'of the commit rate remains with capture (four writers)', (o) => `**${shares(o, 'write_path_4')}**`],
];
