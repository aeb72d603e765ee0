// See bench/quiet.sh, and README.md for the method.
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { positive } from '../fleet/installation.mjs';
import { given, stop } from '../kafka/processes.mjs';
import { format, percentile, printRatio, printTable } from '../report/table.mjs';
import { counters, growth, means } from '../tenants/counters.mjs';
import { admin, connect, urlOf } from '../tenants/server.mjs';
import { KINDS, STATEMENTS, TABLES } from './shop.mjs';
import { PEERS, rowbell } from './systems.mjs';
import { openStreams, placeOrders } from './traffic.mjs';

/** @typedef {import('./systems.mjs').System} System */
/**
 * @typedef {object} Load
 * @property {string} part its name for --only
 * @property {string} kind of order
 * @property {number} rate orders a second
 * @property {number} seconds
 * @property {boolean} [slowCommits]
 * @property {Record<string, string>} ratios for the end of each ratio's name, the figure that it compares
 * @typedef {{system: System, load: Load, used: Record<string, number>, latencies: number[], transactions: number[]}} Sample
 */

const COPY = 'copy'; // the database of a run
const WRITERS = 4;
const SLOW_COMMIT_US = 5000;
const WARM_UP = { rate: 25, seconds: 3 }; // until all sessions have their plans
const RESULTS_MS = 1000; // Rowbell stores the result of a webhook up to this much later
const FULL_AFTER_MS = 500;

const LOADS = Object.keys(KINDS).flatMap((kind) => /** @type {Load[]} */ ([
    { kind, part: `${kind}_lone`, rate: 2, seconds: 15, ratios: { cpu_lone: 'postgres' } },
    { kind, part: kind, rate: 20, seconds: 9, ratios: { median: 'p50', cpu: 'postgres', total: 'total' } },
    ...Object.entries({ busy: 200, heavy: 1000 }).map(([name, rate]) => ({
        kind, part: `${kind}_${name}`, rate, seconds: 5,
        ratios: { [`median_${name}`]: 'p50', [`cpu_${name}`]: 'postgres', [`total_${name}`]: 'total' },
    })),
    ...[[20, 10], [50, 6], [100, 5]].map(([rate, seconds]) =>
        ({ kind, part: `${kind}_writers`, rate, seconds, slowCommits: true, ratios: { [`writers_p99_${rate}`]: 'writerP99' } })),
    { kind, part: `${kind}_rate`, rate: Infinity, seconds: 6, ratios: { rate: 'rate' } },
]));

const { values } = parseArgs({
    options: {
        only: { type: 'string', default: 'object_lone,object,object_busy,object_writers,object_rate,row,row_writers' },
        once: { type: 'string' },
        rounds: { type: 'string', default: '2' },
        seconds: { type: 'string' },
        alone: { type: 'boolean', default: false },
    },
});
const rounds = positive('rounds', values.rounds);
const once = values.once?.split(',') ?? [];
const parts = [...values.only.split(','), ...once], allParts = new Set(LOADS.map(({ part }) => part));
for (const part of parts.filter((name) => !allParts.has(name))) {
    console.error(`error: there is no part ${part}; there are: ${[...allParts].join(' ')}`);
    process.exit(2);
}
const loads = LOADS.filter(({ part }) => parts.includes(part))
    .map((load) => ({ ...load, seconds: positive('seconds', values.seconds ?? `${load.seconds}`) }));
const ours = rowbell('Rowbell', given('BINARIES')), beside = rowbell('beside', given('BINARIES_BESIDE'));
const builds = given('BINARIES_BESIDE') ? [ours, beside] : [ours];
const peers = new Set(Object.values(PEERS).flat());
/** @type {Sample[]} */
const samples = [];

/** @param {string} database */
const appUrlOf = (database) => Object.assign(new URL(urlOf(database)), { username: 'app' }).href;
/** @type {(system: System, kind: string) => string} */
const templateOf = (system, kind) => `${system.name.toLowerCase()}_${kind}`;

/** @type {(system: System, kind: string) => Promise<void>} */
async function prepare(system, kind) {
    const database = templateOf(system, kind);
    await admin.sql(`create database ${database} owner app`);
    const session = await connect(database);
    await session.sql(`set session authorization app; ${TABLES}`);
    await system.install(session, appUrlOf(database), kind);
    await session.sql('vacuum analyze');
    await session.end();
}

/** @param {number} us */
async function delayCommits(us) {
    await admin.sql(`alter system set commit_delay = ${us}`);
    await admin.sql('select pg_reload_conf()');
}

/** Runs loads of one kind on a new copy of the system's database. @type {(system: System, its: Load[], round: number) => Promise<void>} */
async function measure(system, its, round) {
    if (its.length === 0) return;
    const [{ kind }] = its;
    if (round === 1) await prepare(system, kind);
    await admin.sql(`create database ${COPY} template ${templateOf(system, kind)} owner app`);
    await admin.sql('checkpoint'); // the copy is not written out during the loads
    const processes = system.start(appUrlOf(COPY), kind);
    const closeStreams = kind === 'stream' ? await openStreams(system.protocol) : undefined;
    const observer = await connect(COPY);
    const writers = await Promise.all(Array.from({ length: WRITERS }, () => connect(COPY, 'writer')));
    for (const writer of writers) await writer.sql(`set session authorization app; ${STATEMENTS}`);
    await placeOrders(writers, KINDS[kind], { rate: 1, seconds: 0.1 }, round); // the processes have started
    await placeOrders(writers, KINDS[kind], WARM_UP, round);

    for (const [i, load] of its.entries()) {
        if (load.slowCommits) await delayCommits(SLOW_COMMIT_US);
        else if (i === 0 || its[i - 1].slowCommits) await sleep(RESULTS_MS);
        const before = await counters({ processes });
        const [{ rate, latencies, transactions }] = await Promise.all([
            placeOrders(writers, KINDS[kind], load, round),
            load.rate === Infinity && sleep(FULL_AFTER_MS).then(() => observer.sql(system.whenFull ?? '')),
        ]);
        if (load.slowCommits) await delayCommits(0);
        else if (load.rate > 10) await sleep(RESULTS_MS); // below that, the polls of this second would outweigh the results
        const used = { ...growth(before, await counters({ processes }), latencies.length), rate: load.rate === Infinity ? rate : load.rate };
        samples.push({ system, load, used, latencies, transactions });
        const { postgres, p50, writerP99 } = figuresOf(samples.slice(-1));
        console.error(`round ${round}, ${load.part}, ${system.name}: ${format(used.rate)}/s, ${format(postgres)} µs of PostgreSQL, ` +
            `median ${format(p50)} ms, writers' p99 ${format(writerP99)} ms`);
    }
    closeStreams?.(); // a stopping gateway would take many seconds for that
    await Promise.all([...[observer, ...writers].map((session) => session.end()), ...processes.map(stop)]);
    await admin.sql(`drop database ${COPY} with (force)`);
}

/** The percentiles are those of all samples together. @type {(some: Sample[]) => Record<string, number>} */
function figuresOf(some) {
    const latencies = some.flatMap((sample) => sample.latencies), transactions = some.flatMap((sample) => sample.transactions);
    const [p50, p99] = [0.5, 0.99].map((share) => percentile(latencies, share));
    const [writerP50, writerP90, writerP99] = [0.5, 0.9, 0.99].map((share) => percentile(transactions, share));
    const used = means(some.map((sample) => sample.used));
    return { ...used, total: used.postgres + used.processes, p50, p99, writerP50, writerP90, writerP99, orders: latencies.length };
}

/** @type {(system: System, ...some: Load[]) => Sample[]} */
const samplesOf = (system, ...some) => samples.filter((sample) => sample.system === system && some.includes(sample.load));

/** @type {(heading: string, some: Load[], columns: Record<string, string>) => void} */
function printLoads(heading, some, columns) {
    const rows = some.flatMap((load) => [...builds, ...peers].filter((system) => samplesOf(system, load).length > 0).map((system) => {
        const figures = figuresOf(samplesOf(system, load));
        const cells = Object.entries(columns).map(([figure, name]) => [name, figures[figure]]);
        return { [heading]: load.part, system: system.name, ...Object.fromEntries(cells) };
    }));
    if (rows.length > 0) printTable(rows);
}

/** @type {(name: string, figure: string, other: System, ...some: Load[]) => void} */
function compare(name, figure, other, ...some) {
    const theirs = samplesOf(other, ...some);
    if (theirs.length > 0) printRatio(name, figuresOf(samplesOf(ours, ...some))[figure] / figuresOf(theirs)[figure]);
}

await admin.sql(`create role app login password '${new URL(urlOf(COPY)).password}'`);
for (const kind of new Set(loads.map((load) => load.kind))) {
    for (let round = 1; round <= rounds; round++) {
        const its = loads.filter((load) => load.kind === kind && (round === 1 || !once.includes(load.part)));
        // Every other round goes backwards, so that a drift of the machine affects all alike.
        for (const system of round % 2 === 1 ? builds : builds.toReversed()) await measure(system, its, round);
        if (round > 1 || values.alone) continue;
        for (const peer of PEERS[kind]) await measure(peer, its.filter((load) => !load.slowCommits), round);
    }
}

const slowLoads = loads.filter((load) => load.slowCommits);
printLoads('for an order', loads.filter((load) => !load.slowCommits), {
    rate: 'orders/s', postgres: 'PostgreSQL µs', writer: 'of writers', relay: 'of relay', dispatcher: 'of dispatcher',
    processes: 'processes µs', wal: 'WAL bytes', p50: 'p50 ms', p99: 'p99 ms', orders: 'orders',
});
printLoads('with slow commits', slowLoads, {
    rate: 'orders/s', writerP50: 'writer p50 ms', writerP90: 'writer p90 ms', writerP99: 'writer p99 ms',
    p50: 'webhook p50 ms', orders: 'orders',
});
for (const other of [beside, ...peers]) {
    const suffix = other === beside ? '' : `_vs_${other.name}`;
    for (const load of loads) {
        for (const [name, figure] of Object.entries(load.ratios)) compare(`${load.kind}_${name}${suffix}`, figure, other, load);
    }
    compare(`writers_p99${suffix}`, 'writerP99', other, ...slowLoads);
}
process.exit();
