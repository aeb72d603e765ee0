// Each use of Rowbell beside its peers: the README's table, and its longer form on the page on performance.
// Whatever says who wins is derived here from the records.
import { round, time } from './figures.mjs';
import { machineOf } from './records.mjs';
import { parseTable } from './table.mjs';

/** @typedef {import('./records.mjs').Results} Results */
/** @typedef {'cpu' | 'postgres' | 'median' | 'p99' | 'rate'} Figure Times are in milliseconds, and `cpu` includes `postgres`. */
/** @typedef {Record<Figure, number>} Figures */
/** @typedef {Figures[] | undefined} Pair Rowbell's figures and a peer's, if both are recorded. */
/** @typedef {'quiet' | 'busy' | 'full'} Load */
/**
 * @typedef {object} Use
 * @property {string} what
 * @property {Record<string, string[]>} peers for each name in the docs, its systems in the output: one for each of its settings
 * @property {string} run of plan.mjs
 * @property {Partial<Record<Load, string>>} loads in words
 * @property {(output: string[], load: Load) => Record<string, Figures>} read by system
 */

/** @type {(rows: Record<string, any>[], system: string, sender: string, rate: string) => Record<string, Figures>} */
const bySystem = (rows, system, sender, rate) => Object.fromEntries(rows.map((row) => [row[system].replace(', tuned', ''), {
    cpu: (row['PostgreSQL µs'] + row[sender]) / 1000,
    postgres: row['PostgreSQL µs'] / 1000,
    median: row['p50 ms'],
    p99: row['p99 ms'],
    rate: row[rate],
}]));

/** A kind of order in bench/quiet. @type {(kind: string) => Pick<Use, 'loads' | 'read'>} */
const shop = (kind) => ({
    loads: { quiet: '20/s', busy: '200/s', full: 'full speed' },
    read(output, load) {
        const part = kind + { quiet: '', busy: '_busy', full: '_rate' }[load];
        return bySystem(parseTable(output, 'for an order').filter((row) => row['for an order'] === part), 'system', 'processes µs', 'orders/s');
    },
});

/** @type {Use} */
const KAFKA = {
    what: 'Kafka',
    peers: { Debezium: ['Debezium'] },
    run: 'kafka',
    loads: { busy: '1,000/s, both tuned', full: 'a backlog' },
    read: (output, load) => (load === 'full'
        ? bySystem(parseTable(output, 'drain'), 'drain', 'connector µs', 'events/s')
        : bySystem(parseTable(output, 'latency').filter((row) => row.latency.endsWith('tuned')), 'latency', 'connector µs', 'commits/s')),
};

const WEBHOOKS_BY_HAND = { 'by hand, on graphile-worker': ['graphile'] };

/** @type {Use[]} */
const USES = [
    {
        what: 'the stream',
        peers: { 'Centrifugo': ['centrifugo', 'centrifugo_sharded'], 'by hand, on NOTIFY': ['notify'] },
        run: 'streams',
        ...shop('stream'),
    },
    { what: 'webhooks of rows', peers: WEBHOOKS_BY_HAND, run: 'quiet', ...shop('row') },
    { what: 'the order', peers: WEBHOOKS_BY_HAND, run: 'quiet', ...shop('object') },
    { what: 'workers', peers: { 'River': ['river'], 'graphile-worker': ['graphile'] }, run: 'jobs', ...shop('job') },
    KAFKA,
];

/** @type {(results: Results, use: Use, load: Load) => Record<string, Figures | undefined>} */
const recorded = (results, use, load) => (results[use.run] && use.loads[load] ? use.read(results[use.run].output, load) : {});

/** A peer with several settings gets the best of each figure. @type {(results: Results, use: Use, load: Load, peer: string) => Pair} */
function pairOf(results, use, load, peer) {
    const systems = recorded(results, use, load), theirs = use.peers[peer].flatMap((system) => systems[system] ?? []);
    if (!systems.Rowbell || theirs.length === 0) return undefined;
    /** @param {Figure} figure */
    const best = (figure) => (figure === 'rate' ? Math.max : Math.min)(...theirs.map((figures) => figures[figure]));
    return [systems.Rowbell, { cpu: best('cpu'), postgres: best('postgres'), median: best('median'), p99: best('p99'), rate: best('rate') }];
}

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
    const backlog = pairOf(results, KAFKA, 'full', 'Debezium');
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

/** One row for each peer of each use. @param {Results} results */
export function headline(results) {
    const uses = USES.filter((use) => recorded(results, use, 'busy').Rowbell);
    const missing = USES.filter((use) => !uses.includes(use));
    const rows = uses.flatMap((use) => Object.keys(use.peers).map((peer) => {
        const busy = pairOf(results, use, 'busy', peer);
        return [`${use.what}, ${use.loads.busy}`, peer, cell(busy, 'cpu'), cell(busy, 'postgres'), cell(busy, 'median'),
            cell(pairOf(results, use, 'full', peer), 'rate')];
    }));
    const heading = ['use and load', 'peer', 'CPU time: PostgreSQL and sender', 'PostgreSQL alone', 'median latency', 'events/s at full speed'];
    const sentences = [backlogCost(results), ...settings(results, uses), missing.length > 0 && `Not measured: ${namesOf(missing)}.`];
    return `${table(heading, '|---|---|---:|---:|---:|---:|', rows)}\n\n${sentences.filter(Boolean).join('\n')}`;
}

/** One row for each load of each use, and each of its peers. @param {Results} results */
export function allLoads(results) {
    const rows = USES.flatMap((use) => /** @type {Load[]} */ (Object.keys(use.loads))
        .filter((load) => recorded(results, use, load).Rowbell)
        .flatMap((load) => Object.keys(use.peers).map((peer) => {
            const pair = pairOf(results, use, load, peer);
            // At full speed, the latency is only the length of the queue.
            const rest = load === 'full' ? ['', '', cell(pair, 'rate')] : [cell(pair, 'median'), cell(pair, 'p99'), ''];
            return [`${use.what}, ${use.loads[load]}`, peer, cell(pair, 'cpu'), cell(pair, 'postgres'), ...rest, `\`${use.run}\``];
        })));
    return table(['use and load', 'peer', 'CPU time: PostgreSQL and sender', 'PostgreSQL alone', 'median latency', 'p99', 'events/s', 'run'],
        '|---|---|---:|---:|---:|---:|---:|---|', rows);
}
