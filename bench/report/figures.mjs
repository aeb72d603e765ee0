// The figures of the docs, in words. Each reads the recorded output of one run of plan.mjs.

/** @typedef {(output: string[]) => string} Cell One number with its unit. */
/** @typedef {[run: string, what: string, ...cells: Cell[]]} Figure A row. It has one cell, or one for each of its table's COLUMNS. */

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
export const round = (value) => value.toLocaleString('en-US', { maximumSignificantDigits: 2 });
/** @param {number} fraction */
const percent = (fraction) => `${round(100 * fraction)} %`;
/** @param {number} ms */
export const time = (ms) => (ms < 1000 ? `${round(ms)} ms` : `${round(ms / 1000)} s`);
/** @param {number} value */
const times = (value) => `${round(value)}×`;
/** @type {(suffix: string) => (value: number) => string} */
const unit = (suffix) => (value) => round(value) + suffix;
/** @param {number} us */
const microTime = (us) => time(us / 1000);

/** @type {(start: string, nth: number, show: (value: number) => string) => Cell} */
const cell = (start, nth, show) => (output) => show(after(output, start, nth));
/** @type {(name: string) => Cell} */
const factor = (name) => cell(`ratio ${name}`, 0, times);
/** For a ratio near 1. @type {(name: string) => Cell} */
const exactFactor = (name) => cell(`ratio ${name}`, 0, (value) => `${value.toFixed(2)}×`);
/** Of all ratios whose names begin so. @type {(start: string) => Cell} */
const highest = (start) => (output) =>
    `${Math.max(...output.filter((line) => line.startsWith(`ratio ${start}_`)).map((line) => Number(line.split(' ')[2]))).toFixed(2)}×`;
/** @type {(name: string) => Cell} */
const share = (name) => cell(`ratio ${name}`, 0, percent);

/** @type {(nth: number, show: (value: number) => string) => Cell[]} */
const atEachRate = (nth, show) => ['20', '200', '1,000'].map((rate) => cell(rate, nth, show));

/**
 * The lines of one table, in a run whose tables begin their rows with the same words.
 * @type {(output: string[], heading: string) => string[]}
 */
function tableOf(output, heading) {
    const first = output.findIndex((line) => line.startsWith(`| ${heading}`));
    return output.slice(first, output.indexOf('', first));
}

/** @type {(table: string, start: string, nth: number, show: (value: number) => string) => Cell} */
const cellIn = (table, start, nth, show) => (output) => show(after(tableOf(output, table), start, nth));

/** @type {(table: string, nth: number, show: (value: number) => string, variant?: string) => Cell[]} */
const connectors = (table, nth, show, variant = '') =>
    ['Rowbell', 'Debezium'].map((system) => cellIn(table, system + variant, nth, show));

export const ENDPOINTS = ['10', '100', '1,000', '10,000'];

/** Rowbell with 1,000, 10 and 10,000 endpoints, and then graphile-worker with 1,000. */
const CUSTOMERS = ['Rowbell \\| 1,000', 'Rowbell \\| 10', 'Rowbell \\| 10,000', 'graphile \\| 1,000'];
/** @type {(table: string, nth: number, show: (value: number) => string) => Cell[]} */
const customers = (table, nth, show) => CUSTOMERS.map((row) => cellIn(table, row, nth, show));

/**
 * Rowbell and then graphile-worker, under each of these loads of the run quiet.
 * @type {(loads: string[], nth: number, show: (value: number) => string) => Cell[]}
 */
const senders = (loads, nth, show) =>
    loads.flatMap((load) => ['Rowbell', 'graphile'].map((system) => cellIn('for an order', `${load} \\| ${system}`, nth, show)));
/** @type {(nth: number, show: (value: number) => string) => Cell[]} */
const quietAndBusy = (nth, show) => senders(['object', 'object_busy'], nth, show);

/** @type {(nth: number, show: (value: number) => string) => Cell[]} */
const ofEachTable = (nth, show) => ['plain', 'published', 'values'].map((table) => cell(table, nth, show));

/** The rows per second of the first backfill. @type {(output: string[]) => number} */
function backfillRate(output) {
    const [, rows, seconds] = /^(\d+) rows +([\d.]+) s/m.exec(output.join('\n')) ?? [];
    return Number(rows) / Number(seconds);
}

/** Rowbell's rate divided by that of another system: the run, the comparison, and the name of its ratio. */
const PEERS = [
    ['webhook', 'webhooks: graphile-worker with undici', 'webhook_vs_graphile_0ms'],
    ['webhook', 'webhooks to a receiver that needs 100 ms: graphile-worker', 'webhook_vs_graphile_100ms'],
    ['worker', 'jobs in batches: graphile-worker', 'worker_vs_graphile_batched'],
    ['worker', 'jobs in batches: pg-boss', 'worker_vs_pgboss_batched'],
    ['worker', 'jobs in batches: River', 'worker_vs_river_batched'],
    ['worker', 'four jobs at a time: graphile-worker', 'worker_vs_graphile'],
    ['worker', 'four jobs at a time: pg-boss', 'worker_vs_pgboss'],
    ['worker', 'four jobs at a time: River', 'worker_vs_river'],
    ['worker', 'jobs in Go, in batches: River', 'worker_go_vs_river_batched'],
    ['worker', 'jobs in Go, four at a time: River', 'worker_go_vs_river'],
    ['worker', 'jobs in Python: Procrastinate 3.10', 'worker_python_vs_procrastinate'],
    ['kafka', 'a backlog into Kafka: Debezium', 'kafka_vs_debezium'],
    ['kafka', 'commits while events go to Kafka: Debezium', 'kafka_writers_vs_debezium'],
    ['sse_fanout', 'streams: Centrifugo', 'sse_vs_centrifugo'],
    ['sse_fanout', 'streams with bursts of 8 events: Centrifugo', 'sse_burst_vs_centrifugo'],
    ['sse_fanout', 'streams: nchan', 'sse_vs_nchan'],
    ['sse_fanout', 'streams: better-sse', 'sse_vs_better_sse'],
    ['sse_fanout', 'streams: Pushpin', 'sse_vs_pushpin'],
];

/** @param {import('./records.mjs').Results} results */
export const peerRatios = (results) => PEERS.filter(([run]) => results[run]).map(([run, what, name]) => {
    const value = ratio(results[run].output, name);
    return { what, value, text: times(value) };
});

/**
 * The milliseconds of CPU time for a commit, in PostgreSQL and in the system's processes, at each number of ENDPOINTS.
 * @param {string[]} output of the run tenants
 */
export function costsByEndpoints(output) {
    /** @param {string} row */
    const ms = (row) => [0, 5].reduce((us, nth) => us + after(tableOf(output, 'for a commit'), row, nth), 0) / 1000;
    return [
        { name: 'Rowbell', values: ENDPOINTS.map((count) => ms(`Rowbell \\| ${count}`)) },
        { name: 'graphile-worker', values: ENDPOINTS.map((count) => ms(`graphile \\| ${count}`)) },
        { name: 'no events', values: ENDPOINTS.map(() => ms('unpublished \\| 0')) },
    ];
}

/**
 * The median latency and PostgreSQL's CPU time for a commit, in milliseconds, at each pace and for graphile-worker.
 * @param {string[]} output of the run pace
 */
export function costsByPace(output) {
    const table = tableOf(output, 'for a commit');
    /** @type {(name: string, row: string) => import('./charts.mjs').CostPoint} */
    const point = (name, row) => ({ name, latency: after(table, row, 8), cpu: after(table, row, 1) / 1000 });
    const paces = table.flatMap((line) => /^\| pace (\w+)/.exec(line)?.[1] ?? []).map((pace) => point(pace, `pace ${pace}`));
    return {
        curve: [...paces, point('5ms, the default', 'Rowbell')].sort((a, b) => parseInt(a.name) - parseInt(b.name)),
        peer: point('graphile-worker', 'graphile'),
    };
}

/** The headings of the tables that have several cells in a row. @type {Record<string, string[]>} */
export const COLUMNS = {
    order: ['20/s: Rowbell', '20/s: by hand', '200/s: Rowbell', '200/s: by hand'],
    lone_orders: ['Rowbell', 'by hand'],
    tenants: ['1,000 endpoints', '10 endpoints', '10,000 endpoints', 'graphile-worker, 1,000 endpoints'],
    first_write: ['not published', 'published', 'with values'],
    ordinary: ['20 commits/s', '200 commits/s', '1,000 commits/s'],
    path: ['one of each process', 'four of each'],
    latency: ['median', 'p99'],
    debezium: ['Rowbell', 'Debezium'],
};

/** @type {Record<string, Figure[]>} */
export const TABLES = {
    order: [
        ['quiet', "CPU time of the application's own transaction", ...quietAndBusy(2, microTime)],
        ['quiet', 'WAL for an order', ...quietAndBusy(6, unit(' bytes'))],
    ],
    lone_orders: [
        ['quiet', 'from commit to webhook, median', ...senders(['object_lone'], 7, time)],
        ['quiet', "PostgreSQL's CPU time for an order", ...senders(['object_lone'], 1, microTime)],
    ],
    tenants: [
        ['tenants', 'from commit to webhook, median', ...customers('for a commit', 7, time)],
        ['tenants', 'from commit to webhook, p99', ...customers('for a commit', 8, time)],
        ['tenants', "PostgreSQL's CPU time for a commit", ...customers('for a commit', 0, microTime)],
        ['tenants', 'the same, against an unpublished table', ...customers('for a commit', 1, times)],
        ['tenants', "the part of it in the application's own statement", ...customers('for a commit', 2, microTime)],
        ['tenants', "the processes' CPU time for a commit", ...customers('for a commit', 5, microTime)],
        ['tenants', 'WAL for a commit', ...customers('for a commit', 6, unit(' bytes'))],
        // graphile-worker's row lacks the first number.
        ['tenants', "the processes' peak memory",
            ...CUSTOMERS.map((row) => cellIn('time and memory', row, row.startsWith('Rowbell') ? 2 : 1, unit(' MiB')))],
        ['tenants', 'CPU time in a second without events', ...customers('without events', 0, time).slice(0, -1), () => 'not measured'],
    ],
    first_write: [
        ['first_write', "a connection's first INSERT", ...ofEachTable(0, time)],
        ['first_write', 'a later INSERT', ...ofEachTable(2, time)],
        ['first_write', 'memory that it keeps for each table', ...ofEachTable(3, unit(' KiB'))],
    ],
    ordinary: [
        ['ordinary', 'from commit to webhook, median', ...atEachRate(3, time)],
        ['ordinary', 'from commit to webhook, p99', ...atEachRate(4, time)],
        ['ordinary', 'cores that PostgreSQL uses', ...atEachRate(1, round)],
        ['ordinary', "PostgreSQL's CPU time, against an unpublished table", ...atEachRate(2, times)],
        ['ordinary', 'WAL, against an unpublished table', ...atEachRate(5, times)],
        ['ordinary', 'bytes kept for an event', ...atEachRate(6, round)],
        ['ordinary', 'bytes kept for one of its deliveries', ...atEachRate(7, round)],
    ],
    path: [
        ['path', 'events per second', cell('1', 1, round), cell('4', 1, round)],
        ['path', 'from commit to webhook, p99', cell('1', 5, time), cell('4', 5, time)],
        ['path', 'from commit to stream, p99', cell('1', 6, time), cell('4', 6, time)],
    ],
    latency: [
        ['sse_latency', 'from commit to stream', cell('20', 2, microTime), cell('20', 3, microTime)],
        ['sse_latency', 'from commit to a plain LISTEN client', cell('20', 0, microTime), cell('20', 1, microTime)],
    ],
    writers: [
        ['write_path', 'commit rate that 4 writers keep', share('write_path_4')],
        ['write_path', 'commit rate that 16 writers keep', share('write_path_16')],
        ['write_path', 'commit rate that 4 writers keep with a minimal hand-written outbox', share('write_minimal_4')],
        ['write_path', 'time of an INSERT of 100,000 rows', factor('write_bulk_100000')],
        ['values', 'rate of UPDATEs by 4 writers with five included columns, against capture without values', share('values_update_4')],
        ['values', 'rate of a bulk UPDATE with five included columns, against capture without values', share('values_update_bulk')],
    ],
    objects: [
        ['objects', "a writer's CPU time for an update with `net`, against without", exactFactor('net_writer')],
        ['objects', "PostgreSQL's CPU time for an order whose lines are computed, against joined", exactFactor('compute_cpu')],
        ['objects', "PostgreSQL's CPU time for a change of a tracked type, against an untracked one", exactFactor('track_cpu')],
        ['objects', 'the same for a commit that changes no field of the object', exactFactor('track_touch')],
        ['objects', "time of a tracked type's first walk over 100,000 orders", cell('long', 1, unit(' s'))],
        ['objects', 'time to write and deliver a transaction of a million rows', cell('large', 1, unit(' s'))],
        ['shops', "an object's CPU time with text or UUID keys and partial indexes, against plain ones, at worst", highest('untracked')],
        ['shops', 'time for ten times the backlog, if a line of each order has changed since', factor('backlog_growth')],
    ],
    parts: [
        ['https', 'webhooks over https, to 1,000 endpoints', cell('kept 1000', 0, unit('/s'))],
        ['https', 'webhooks with a TLS handshake for each', cell('one per delivery 1', 0, unit('/s'))],
        ['https', 'webhooks in batches of 100 against single requests, if the receiver needs 20 ms', factor('webhook_batched')],
        ['worker', '`rowbell/worker` with prefetch', cell('rowbell 500', 0, unit(' jobs/s'))],
        ['worker', '`rowbell/worker` without prefetch', cell('rowbell 1', 0, unit(' jobs/s'))],
        ['worker', 'the drain of 1,000 tenants with `fair`, against without', exactFactor('worker_fair')],
        ['serializer', 'from a commit to the webhook of a serializer in Node', cell('ratio serializer_node_ms', 0, time)],
        ['serializer', 'the same in Python', cell('ratio serializer_python_ms', 0, time)],
        ['serializer', 'a serializer in Node, after an update of 5,000 rows', cell('ratio serializer_node_per_second', 0, unit(' rows/s'))],
        ['serializer', 'the same in Python', cell('ratio serializer_python_per_second', 0, unit(' rows/s'))],
        ['portal', "time of a customer's event log, with ten times the events of other customers", exactFactor('portal_log_tenfold')],
        ['portal', 'the same for a search in it', exactFactor('portal_search_tenfold')],
        ['portal', 'the same for a poll', exactFactor('portal_receive_tenfold')],
        ['sse_fanout', 'a gateway with 5,000 streams', cell('one rowbell', 0, unit(' frames/s'))],
        ['sse_idle', 'memory of an idle stream, without its socket', (o) => `${ratio(o, 'sse_idle_kib').toFixed(1)} KiB`],
        ['sse_idle', 'memory of an idle stream in Centrifugo', cell('centrifugo', 0, unit(' KiB'))],
        ['kafka', 'messages into Kafka if all events have one key', cell('one key, Rowbell', 0, unit('/s'))],
        ['backfill', 'a backfill of 100,000 rows with values, to a webhook', (o) => `${round(backfillRate(o))} rows/s`],
        ['timers', "longest delay from a timer's time to its fan-out, in an idle installation", cell('ratio timers_latest_ms', 0, time)],
        ['timers', 'rate at which 100,000 due timers fire', cell('ratio timers_per_second', 0, unit('/s'))],
    ],
    debezium: [
        ['kafka', 'backlog: events per second, in order', ...connectors('drain', 0, round)],
        ['kafka', "backlog: the connector's CPU time for an event", ...connectors('drain', 1, unit(' µs'))],
        ['kafka', "backlog: PostgreSQL's CPU time for an event", ...connectors('drain', 2, unit(' µs'))],
        ['kafka', "backlog: the connector's peak memory", ...connectors('drain', 4, unit(' MiB'))],
        ...['defaults', 'tuned'].flatMap((settings) => /** @type {Figure[]} */ ([
            ['kafka', `${settings}: median latency`, ...connectors('latency', 1, time, `, ${settings}`)],
            ['kafka', `${settings}: p99 latency`, ...connectors('latency', 2, time, `, ${settings}`)],
        ])),
        ['kafka', 'commits per second of four writers at full speed', ...connectors('writers', 0, round)],
    ],
    strain: [
        ['slow_neighbours', 'p99 of healthy endpoints while 10 of 100 answer after 15 s', factor('webhook_p99_beside_slow')],
        ['backfill', 'p99 of another webhook during a backfill', factor('backfill_others_p99')],
        ['held', 'p99 of webhooks beside a long transaction', factor('held_webhook_p99')],
        ['held', 'p99 of ordered webhooks beside it', factor('held_ordered_p99')],
    ],
};
