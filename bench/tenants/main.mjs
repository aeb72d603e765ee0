// See bench/tenants.sh, and README.md for the method.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { positive } from '../fleet/installation.mjs';
import { given, mebibytes } from '../kafka/processes.mjs';
import { percentile, printRatio, printTable, sum } from '../report/table.mjs';
import { DEAD_EVERY } from './application.mjs';
import { counters, growth, means } from './counters.mjs';
import { admin, backends, connect, preciseSeconds } from './server.mjs';
import { Graphile, ManyTables, Paced, Rowbell, Templated, Unpublished } from './systems.mjs';
import { TOOLS, measureTool } from './tools.mjs';
import { Writers, arrivals } from './traffic.mjs';

/** @typedef {Record<string, number>} Figures */
/** @typedef {{rate: number, seconds: number, warmUpSeconds: number}} Day Its rate is in commits a second. */

const USUAL_ENDPOINTS = 1000; // of the quiet day and of the paces
const IDLE_AFTER_SECONDS = 12; // processes poll less often after ten quiet seconds
const STORED_WITHIN_MS = 30_000;
const COPY = 'copy'; // the database of a run
const BUILDS = [
    { name: 'Rowbell', template: 'bench', binaries: given('BINARIES') },
    { name: 'beside', template: 'beside', binaries: given('BINARIES_BESIDE') },
].filter((build) => build.binaries);

const { values } = parseArgs({
    options: {
        'endpoints': { type: 'string', default: '10,100,1000,10000' },
        'rate': { type: 'string', default: '200' },
        'seconds': { type: 'string', default: '8' },
        'rounds': { type: 'string', default: '2' },
        'idle-seconds': { type: 'string', default: '60' },
        'quiet-seconds': { type: 'string', default: '25' },
        'paces': { type: 'string' },
        'bodies': { type: 'boolean', default: false },
        'alone': { type: 'boolean', default: false },
    },
});
const [rate, seconds, rounds] = /** @type {const} */ (['rate', 'seconds', 'rounds']).map((name) => positive(name, values[name]));
const [idleSeconds, quietSeconds] = /** @type {const} */ (['idle-seconds', 'quiet-seconds'])
    .map((name) => (values[name] === '0' ? 0 : positive(name, values[name])));
const busyDay = { rate, seconds, warmUpSeconds: 2 };
const quietDay = { rate: 20, seconds: quietSeconds, warmUpSeconds: 25 };
const sizes = [...new Set(values.endpoints.split(',').map((text) => positive('endpoints', text)))];
if (sizes.some((size) => size % DEAD_EVERY !== 0)) {
    console.error(`error: --endpoints takes multiples of ${DEAD_EVERY}, because one endpoint in ${DEAD_EVERY} is dead`);
    process.exit(2);
}
if (values.paces && !sizes.includes(USUAL_ENDPOINTS)) {
    console.error(`error: --paces needs ${USUAL_ENDPOINTS} among --endpoints`);
    process.exit(2);
}

/** Measures all systems at the same time, and returns a row for each. @param {Rowbell[]} systems which run */
async function measureIdle(systems) {
    const read = async () => {
        const sessions = await backends();
        return systems.map(({ database, processes }) => {
            const its = sessions.filter((session) => session.database === database);
            return {
                sessions: new Map(its.map((session) => [session.pid, preciseSeconds(session)])),
                own: sum(processes.map(preciseSeconds)),
            };
        });
    };
    await sleep(1000 * Math.min(IDLE_AFTER_SECONDS, idleSeconds));
    const before = await read();
    await sleep(1000 * idleSeconds);
    return (await read()).map(({ sessions, own }, i) => {
        const { name, endpoints } = systems[i];
        if ([...before[i].sessions.keys()].some((pid) => !sessions.has(pid))) {
            console.error(`warning: a session of ${name} with ${endpoints} endpoints has ended, and is not counted`);
        }
        const postgres = sum([...sessions].map(([pid, used]) => used - (before[i].sessions.get(pid) ?? 0)));
        const processes = own - before[i].own;
        return {
            'without events': name,
            endpoints,
            'CPU ms/s': (1000 * (postgres + processes)) / idleSeconds,
            'of PostgreSQL': (1000 * postgres) / idleSeconds,
        };
    });
}

/**
 * Runs a system on a copy of its database. The work begins when the first webhook has arrived.
 * @template T
 * @param {Unpublished} system
 * @param {(writers: Writers, startSeconds: number) => Promise<T>} work
 */
async function inCopy(system, work) {
    await admin.sql(`create database ${COPY} template ${system.database}`);
    const writers = new Writers(system.endpoints);
    await writers.start(COPY);
    const beganMs = performance.now();
    system.start(COPY);
    const first = await writers.write(2, rate);
    if (system.delivers) await arrivals(first);
    const result = await work(writers, (performance.now() - beganMs) / 1000);
    await Promise.all([writers.stop(), system.stop()]);
    await admin.sql(`drop database ${COPY} with (force)`);
    return result;
}

/**
 * Fails unless each delivery is stored with its answer, and the dead endpoints' events are all that is left to do.
 * @type {(system: Unpublished, writers: Writers, session: import('./server.mjs').Session) => Promise<void>}
 */
async function checkStored(system, { live, dead }, session) {
    for (const endMs = performance.now() + STORED_WITHIN_MS; ; await sleep(200)) {
        const { delivered, undone } = await system.stored(session);
        if (delivered >= live && undone === dead) return;
        assert.ok(performance.now() < endMs,
            `${system.database} has stored ${delivered} of ${live} deliveries, and has ${undone} jobs for ${dead}`);
    }
}

/** CPU time and WAL are for each commit. @type {(system: Unpublished, day: Day) => Promise<Figures>} */
const measureLoad = (system, day) => inCopy(system, async (writers, startSeconds) => {
    /** @param {number} count */
    const load = async (count) => {
        const commits = await writers.write(count, day.rate);
        return system.delivers ? arrivals(commits) : [];
    };
    const count = Math.ceil(day.rate * day.seconds);
    await load(Math.min(count, day.rate * day.warmUpSeconds));
    const session = await connect(COPY);
    const before = await counters(system);
    const latencies = await load(count);
    const used = growth(before, await counters(system), count);
    const sessions = (await backends()).filter(({ database, name }) => database === COPY && name !== 'writer');
    const memory = sum(system.processes.map(({ pid }) => mebibytes(pid, 'VmHWM')));
    const sessionMemory = sum(sessions.map(({ pid }) => mebibytes(pid, 'RssAnon')));
    if (system.delivers) await checkStored(system, writers, session);
    await session.end();
    const [p50, p99] = [0.5, 0.99].map((share) => percentile(latencies, share));
    return { ...used, p50, p99, arrived: latencies.length, startSeconds, memory, sessionMemory };
});

/**
 * Every other round goes backwards, so that a drift of the machine affects all alike.
 * @param {Unpublished[]} systems
 * @param {Day} day
 */
async function measureLoads(systems, day) {
    const runs = new Map(systems.map((system) => [system, /** @type {Figures[]} */ ([])]));
    for (let round = 1; round <= rounds; round++) {
        for (const system of round % 2 === 1 ? systems : systems.toReversed()) {
            const figures = await measureLoad(system, day);
            runs.get(system)?.push(figures);
            console.error(`round ${round}, ${system.name}, ${system.endpoints}: ${Math.round(figures.postgres)} µs of PostgreSQL`);
        }
    }
    return new Map([...runs].map(([system, figures]) => [system, means(figures)]));
}

/** @type {(heading: string, loads: Map<Unpublished, Figures>) => void} */
function printLoads(heading, loads) {
    const bare = [...loads].find(([system]) => !system.delivers)?.[1];
    printTable([...loads].map(([{ name, endpoints, delivers }, load]) => ({
        [heading]: name,
        'endpoints': delivers ? endpoints : 0,
        'PostgreSQL µs': load.postgres,
        ...bare && { 'against bare': load.postgres / bare.postgres },
        'of writers': load.writer,
        'of relay': load.relay,
        'of dispatcher': load.dispatcher,
        'processes µs': load.processes,
        'WAL bytes': load.wal,
        'p50 ms': delivers ? load.p50 : undefined,
        'p99 ms': delivers ? load.p99 : undefined,
        'arrived': load.arrived,
    })));
}

/** @param {Map<Unpublished, Figures>} loads */
function printTimeAndMemory(loads) {
    printTable([...loads].filter(([system]) => system.delivers).map(([system, load]) => ({
        'time and memory': system.name,
        'endpoints': system.endpoints,
        'making them s': system instanceof Rowbell ? system.makingSeconds : undefined,
        'first webhook s': load.startSeconds,
        'processes MiB': load.memory,
        'sessions MiB': load.sessionMemory,
    })));
}

/** @param {Rowbell} system */
const measureTools = (system) => inCopy(system, async () => {
    const rows = [];
    for (const [name, tool] of Object.entries(TOOLS)) {
        try {
            const figures = await measureTool(tool, `${system.binaries}/cli/rowbell`, COPY);
            rows.push({ tool: name, endpoints: system.endpoints, ...figures });
        } catch (error) { // such as a timeout; the other tools are still measured
            console.error(`error: ${name} with ${system.endpoints} endpoints: ${error}`);
            process.exitCode = 1;
        }
    }
    return rows;
});

const installations = sizes.flatMap((size) => BUILDS.map((build) => new Rowbell(size, build)));
const manyTables = BUILDS.filter(() => idleSeconds > 0)
    .map((build) => new ManyTables(sizes[0], { ...build, name: `${build.name}, ${ManyTables.TABLES} tables` }));
const templated = sizes.filter(() => values.bodies).flatMap((size) =>
    ['templates', 'bodies'].map((name) => new Templated(size, { ...BUILDS[0], name })));
const idlers = [...installations, ...templated, ...manyTables];
const bare = new Unpublished(sizes[0]);
const graphile = values.alone ? [] : sizes.map((size) => new Graphile(size));

await admin.sql('create role app in role rowbell_app, rowbell_publish');
for (const system of [bare, ...graphile, ...idlers]) {
    console.error(`preparing ${system.database}`);
    await system.prepare();
}
for (const system of idlers) {
    system.start(system.database);
    await system.beginOutages();
}
if (idleSeconds > 0) console.error(`measuring ${idleSeconds} s without events`);
const idle = idleSeconds > 0 ? await measureIdle(idlers) : [];
if (idle.length > 0) printTable(idle);
await Promise.all(idlers.map((system) => system.stop()));

const usual = installations.filter(({ endpoints }) => endpoints === USUAL_ENDPOINTS);
const paced = values.paces?.split(',').map((pace) => new Paced(usual[0], pace)) ?? [];
const loads = await measureLoads([bare, ...installations, ...templated, ...paced, ...graphile], busyDay);
printLoads('for a commit', loads);
printTimeAndMemory(loads);
const quiet = await measureLoads(quietSeconds > 0 ? usual : [], quietDay);
if (quiet.size > 0) printLoads('on a quiet day', quiet);

/** @type {(name: string, endpoints: number, day?: Map<Unpublished, Figures>) => number} */
const loadCpu = (name, endpoints, day = loads) =>
    Number([...day].find(([system]) => system.name === name && system.endpoints === endpoints)?.[1].postgres);
/** @type {(endpoints: number, name?: string) => number} */
const idleCpu = (endpoints, name = 'Rowbell') =>
    Number(idle.find((row) => row['without events'] === name && row.endpoints === endpoints)?.['CPU ms/s']);
for (const [name, value] of Object.entries({
    tenants_cpu: loadCpu('Rowbell', 1000) / loadCpu('beside', 1000),
    tenants_quiet: loadCpu('Rowbell', 1000, quiet) / loadCpu('beside', 1000, quiet),
    tenants_growth: loadCpu('Rowbell', 10_000) / loadCpu('Rowbell', 1000),
    tenants_idle: idleCpu(10_000) / idleCpu(10),
    tenants_idle_tables: idleCpu(sizes[0], manyTables[0]?.name) / idleCpu(sizes[0]),
    tenants_bodies: loadCpu('bodies', 1000) / loadCpu('templates', 1000),
    tenants_cpu_vs_graphile: loadCpu('Rowbell', 1000) / loadCpu('graphile', 1000),
})) {
    if (!Number.isNaN(value)) printRatio(name, value); // both of its sides have run
}
console.log();

const tools = [];
for (const system of installations.filter(({ name }) => name === 'Rowbell')) {
    tools.push(...(await measureTools(system)));
}
if (tools.length > 0) printTable(tools);
process.exit();
