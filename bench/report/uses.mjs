// Each use of Rowbell beside its peer: the README's table, and its longer form on the page on performance.
// Whatever says who wins is derived here from the records.
import { round, time } from './figures.mjs';
import { machineOf } from './records.mjs';
import { parseTable } from './table.mjs';

/** @typedef {import('./records.mjs').Results} Results */
/** @typedef {'cpu' | 'postgres' | 'median' | 'p99' | 'rate'} Figure Times are in milliseconds, and `cpu` includes `postgres`. */
/** @typedef {Record<Figure, number>[] | undefined} Pair Rowbell's figures and the peer's, if the load is recorded. */
/** @typedef {'quiet' | 'busy' | 'full'} Load */
/**
 * @typedef {object} Use
 * @property {string} what
 * @property {string} peer
 * @property {string} run of plan.mjs
 * @property {Partial<Record<Load, string>>} loads in words
 * @property {(output: string[], load: Load) => Pair} read
 */

/** @type {(rows: Record<string, any>[], sender: string, rate: string) => Pair} */
const pairOf = (rows, sender, rate) => (rows.length < 2 ? undefined : rows.map((row) => ({
    cpu: (row['PostgreSQL µs'] + row[sender]) / 1000,
    postgres: row['PostgreSQL µs'] / 1000,
    median: row['p50 ms'],
    p99: row['p99 ms'],
    rate: row[rate],
})));

/** A kind of order in bench/quiet, which prints Rowbell before its peer. @type {(kind: string) => Pick<Use, 'loads' | 'read'>} */
const shop = (kind) => ({
    loads: { quiet: '20/s', busy: '200/s', full: 'full speed' },
    read(output, load) {
        const part = kind + { quiet: '', busy: '_busy', full: '_rate' }[load];
        return pairOf(parseTable(output, 'for an order').filter((row) => row['for an order'] === part), 'processes µs', 'orders/s');
    },
});

/** @type {Use} */
const KAFKA = {
    what: 'Kafka',
    peer: 'Debezium',
    run: 'kafka',
    loads: { busy: '1,000/s, both tuned', full: 'a backlog' },
    read: (output, load) => (load === 'full'
        ? pairOf(parseTable(output, 'drain'), 'connector µs', 'events/s')
        : pairOf(parseTable(output, 'latency').filter((row) => row.latency.endsWith('tuned')), 'connector µs', 'commits/s')),
};

/** @type {Use[]} */
const USES = [
    { what: 'the stream', peer: 'NOTIFY and Node', run: 'streams', ...shop('stream') },
    { what: 'webhooks of rows', peer: 'graphile-worker', run: 'quiet', ...shop('row') },
    { what: 'the order', peer: 'graphile-worker', run: 'quiet', ...shop('object') },
    { what: 'workers', peer: 'graphile-worker', run: 'jobs', ...shop('job') },
    KAFKA,
];

/** @type {(results: Results, use: Use, load: Load) => Pair} */
const recorded = (results, use, load) => (results[use.run] && use.loads[load] ? use.read(results[use.run].output, load) : undefined);

/** Rowbell's figure is bold if it is the worse one, as far as the rounded figures show. @type {(pair: Pair, figure: Figure) => string} */
function cell(pair, figure) {
    if (!pair) return 'not measured';
    const [ours, theirs] = pair.map((figures) => figures[figure]);
    const show = figure === 'rate' ? round : time;
    const loses = show(ours) !== show(theirs) && (figure === 'rate' ? ours < theirs : ours > theirs);
    return `${loses ? `**${show(ours)}**` : show(ours)} / ${show(theirs)}`;
}

/** @type {(heading: string[], alignment: string, rows: string[][]) => string} */
const table = (heading, alignment, rows) =>
    [`| ${heading.join(' | ')} |`, alignment, ...rows.map((row) => `| ${row.join(' | ')} |`)].join('\n');

/** @param {Use[]} uses */
const namesOf = (uses) => uses.map(({ what }) => what).join(', ');

/** The CPU time at Kafka's full speed, for which the README's table has no room. @param {Results} results */
function backlogCost(results) {
    const backlog = recorded(results, KAFKA, 'full');
    return backlog && `Kafka's full speed is that of a backlog. An event then takes ${cell(backlog, 'cpu')} of CPU time, `
        + `and ${cell(backlog, 'postgres')} in PostgreSQL alone.`;
}

/** @type {(results: Results, uses: Use[]) => string[]} */
function settings(results, uses) {
    /** @param {Use} use */
    const setting = ({ run }) => `Rowbell ${results[run].version} on ${machineOf(results[run])}`;
    const all = [...new Set(uses.map(setting))];
    /** @param {string} one */
    const usesOf = (one) => namesOf(uses.filter((use) => setting(use) === one));
    return all.map((one) => `Measured with ${one}${all.length > 1 ? ` (${usesOf(one)})` : ''}.`);
}

/** One row for each use. @param {Results} results */
export function headline(results) {
    const uses = USES.filter((use) => recorded(results, use, 'busy'));
    const missing = USES.filter((use) => !uses.includes(use));
    const rows = uses.map((use) => {
        const busy = recorded(results, use, 'busy');
        return [`${use.what}, ${use.loads.busy}`, use.peer, cell(busy, 'cpu'), cell(busy, 'postgres'), cell(busy, 'median'),
            cell(recorded(results, use, 'full'), 'rate')];
    });
    const heading = ['use and load', 'peer', 'CPU time: PostgreSQL and sender', 'PostgreSQL alone', 'median latency', 'events/s at full speed'];
    const sentences = [backlogCost(results), ...settings(results, uses), missing.length > 0 && `Not measured: ${namesOf(missing)}.`];
    return `${table(heading, '|---|---|---:|---:|---:|---:|', rows)}\n\n${sentences.filter(Boolean).join('\n')}`;
}

/** One row for each load of each use. @param {Results} results */
export function allLoads(results) {
    const rows = USES.flatMap((use) => Object.entries(use.loads).flatMap(([load, words]) => {
        const pair = recorded(results, use, /** @type {Load} */ (load));
        if (!pair) return [];
        // At full speed, the latency is only the length of the queue.
        const rest = load === 'full' ? ['', '', cell(pair, 'rate')] : [cell(pair, 'median'), cell(pair, 'p99'), ''];
        return [[`${use.what}, ${words}`, cell(pair, 'cpu'), cell(pair, 'postgres'), ...rest, `\`${use.run}\``]];
    }));
    return table(['use and load', 'CPU time: PostgreSQL and sender', 'PostgreSQL alone', 'median latency', 'p99', 'events/s', 'run'],
        '|---|---:|---:|---:|---:|---:|---|', rows);
}
