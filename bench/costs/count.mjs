// Runs the loads of one use, and counts what each stage costs.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { given } from '../kafka/processes.mjs';
import { FIRST_ORDERS, STATEMENTS } from '../quiet/shop.mjs';
import { connect } from '../tenants/server.mjs';
import { expect, missing, openStream } from './arrivals.mjs';
import { beginCounting, readCounts } from './callgrind.mjs';
import { total } from './figures.mjs';
import { advanceTo, settle, start, stopAll } from './lockstep.mjs';

/** @import { Session } from '../tenants/server.mjs' */
/** @import { Figure } from './figures.mjs' */
/** @import { Use } from './uses.mjs' */

const WARM_BATCHES = 2; // the programs choose their statements by the batch before
const WARM_ORDERS = 12; // after ten, they expect no more batches, and PostgreSQL has kept its plans
const BATCH = 40; // more than the relay and the dispatcher take for a few
const PAUSE_MS = 2000; // a dispatcher defers a result if it has written one in the last second

/** The application_name of each stage's sessions. */
const STAGES = {
    writer: ['writer'],
    relay: ['rowbell-relay', 'rowbell-relay-listen'],
    main: ['rowbell-dispatcher-main'],
    builder: ['rowbell-dispatcher index'],
    lanes: ['rowbell-dispatcher'],
    gateway: ['rowbell-gateway', 'rowbell-gateway reads'],
    worker: ['worker'],
};

/** @param {string} path */
const fileOf = (path) => fileURLToPath(new URL(`../../${path}`, import.meta.url));
/** @param {string} name */
const lockKeys = (name) => `${Number(readFileSync(fileOf('common/rules/locks.h'), 'utf8').match(`#define ${name} (\\w+)`)?.[1])}, 0`;
/** @param {string} name */
const stageOf = (name) =>
    Object.entries(STAGES).find(([, names]) => names.includes(name))?.[0] ?? assert.fail(`no stage has the session ${name}`);

/** All polls that are due run now, and not during the next load. */
async function pause() {
    advanceTo(PAUSE_MS);
    await settle();
}

class Shop {
    lastId = FIRST_ORDERS;

    /** @param {string} name of the use and of its database @param {Use} use @param {Session} observer */
    constructor(name, use, observer) {
        this.name = name;
        this.use = use;
        this.observer = observer;
    }

    async startPrograms() {
        const url = `${given('APP')}/${this.name}`;
        /** @type {(program: string, ...flags: string[]) => Promise<void>} */
        const run = (program, ...flags) => start(`${given('BINARIES')}/${program}/rowbell-${program}`, ['--database-url', url, ...flags]);
        await this.observer.sql(`select pg_advisory_lock(${lockKeys('LOCK_HOUSEKEEPER')})`); // no order causes its chores
        await run('relay');
        await run('dispatcher', '--allow-customer-egress', '127.0.0.1');
        if (this.name === 'workers') {
            await start(process.execPath,
                [fileOf('bench/quiet/worker.mjs'), fileOf('client/worker.js'), `${url}?application_name=worker`, given('JOBS_PORT')]);
        }
        if (this.name === 'stream') {
            await run('gateway', '--listen', `127.0.0.1:${given('STREAM_PORT')}`, '--auth', 'header',
                '--trusted-peer', '127.0.0.1', '--allow-all-scopes');
        }
        await settle();
        await pause();
        await pause();
        if (this.name === 'stream') openStream();
    }

    async connectWriter() {
        const writer = await connect(this.name, 'writer');
        await writer.sql(`set session authorization app; ${STATEMENTS}`);
        return writer;
    }

    /** @param {Session} writer */
    async write(writer) {
        expect(++this.lastId, this.use);
        await writer.sql(`begin; ${this.use.writes(this.lastId)}`);
        await writer.sql('commit');
    }

    /** Only the last order wakes the relay, as if that had gathered them. @param {Session} writer */
    async writeBatch(writer) {
        await this.observer.sql(`select pg_advisory_lock_shared(${lockKeys('LOCK_RELAY_AWAKE')})`);
        for (let i = 1; i < BATCH; i++) await this.write(writer);
        await this.observer.sql(`select pg_advisory_unlock_shared(${lockKeys('LOCK_RELAY_AWAKE')})`);
        await this.write(writer);
    }

    /** Runs the programs until all orders have arrived and all jobs have ended. Time passes only if they wait for it. */
    async deliver() {
        for (let stepMs = 1; ; stepMs *= 10) {
            await settle();
            const [{ jobs }] = await this.observer.sql(
                'select (select count(*) from rowbell.jobs) + (select count(*) from rowbell.jobs_waiting) as jobs');
            if (missing() === 0 && jobs === '0') return;
            assert.ok(stepMs < PAUSE_MS, `${this.name}: ${missing()} orders have not arrived, and ${jobs} jobs have not ended`);
            advanceTo(stepMs);
        }
    }

    async sessions() {
        const rows = await this.observer.sql(`select pid, application_name as name from pg_stat_activity
                                               where datname = current_database() and pid <> pg_backend_pid() order by pid`);
        return rows.map(({ pid, name }) => ({ pid, stage: stageOf(name) }));
    }

    /**
     * @param {string} load
     * @param {() => Promise<void>} work
     * @param {string[]} stages
     * @returns {Promise<Figure[]>}
     */
    async count(load, work, stages = Object.keys(STAGES)) {
        const sessions = await this.sessions(), counted = sessions.filter(({ stage }) => stages.includes(stage));
        await beginCounting(counted);
        await work();
        assert.deepEqual(await this.sessions(), sessions, 'a session has begun or ended');
        const byStage = Object.groupBy(await readCounts(counted, `${this.name}-${load}`), ({ stage }) => stage);
        const figures = stages.flatMap((stage) => (byStage[stage] ? { use: this.name, load, stage, ...total(byStage[stage]) } : []));
        assert.ok(Object.values(total(figures)).every((count) => count > 0), 'a count is missing in the profiles');
        return figures.length > 1 ? [...figures, { use: this.name, load, stage: 'all', ...total(figures) }] : figures;
    }
}

/** @type {(name: string, use: Use) => Promise<Figure[]>} */
export async function countUse(name, use) {
    const observer = await connect(name), shop = new Shop(name, use, observer);
    await shop.startPrograms();
    let writer = await shop.connectWriter();
    const lone = () => shop.write(writer).then(() => shop.deliver());
    const batch = () => shop.writeBatch(writer).then(() => shop.deliver());

    for (let i = 0; use.batch && i < WARM_BATCHES; i++) await pause().then(batch);
    for (let i = 0; i < WARM_ORDERS; i++) await pause().then(lone);
    const figures = await pause().then(() => shop.count('lone', lone));
    if (use.batch) {
        await pause().then(batch); // the programs then expect another
        figures.push(...await pause().then(() => shop.count('batch', batch)));
    }
    if (use.first) {
        await writer.end();
        writer = await shop.connectWriter();
        figures.push(...await shop.count('first', lone, ['writer']));
    }
    await Promise.all([stopAll(), writer.end(), observer.end()]);
    return figures;
}
