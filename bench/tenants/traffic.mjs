// The application's writers and its customers' receiver. Together they know which webhook each commit must cause.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import {
    INSERT, NOTE, ORDERS, TOTAL, UNWANTED_TOTAL, UPDATE, columnsOf, isDead, tenantOf,
} from './application.mjs';
import { connect } from './server.mjs';

/** @typedef {import('./server.mjs').Session} Session */
/** @typedef {{tenant: number, op: 'create' | 'update', sentMs: number, arrivedMs?: number}} Commit */

const WRITERS = 4;
const UNWANTED_EVERY = 49; // odd, so that both inserts and updates fail conditions
const PATIENCE_MS = 120_000;

// A commit writes its number into the column quantity, which every endpoint includes.
let lastNumber = 0;
/** The commits that a live endpoint must get. @type {Map<number, Commit>} */
const wanted = new Map();

/**
 * Throws if the webhook is not the one that its commit must cause, which ends the benchmark.
 * @param {number} tenant
 * @param {any} body
 */
function receive(tenant, { data }) {
    const commit = wanted.get(data.new?.quantity);
    assert.ok(commit, `tenant ${tenant} got a webhook that it must not get: ${JSON.stringify(data)}`);
    commit.arrivedMs ??= performance.now();
    assert.deepEqual([tenant, data.op], [commit.tenant, commit.op]);
    for (const row of commit.op === 'update' ? [data.old, data.new] : [data.new]) {
        assert.deepEqual(Object.keys(row).sort(), columnsOf(tenant).sort());
        assert.equal(row.note, NOTE);
    }
}

const receiver = createServer({ keepAliveTimeout: 60_000 }, async (request, response) => {
    const tenant = Number(request.url?.slice(1));
    if (isDead(tenant)) {
        request.resume().on('end', () => response.writeHead(503).end('unavailable'));
    } else {
        receive(tenant, await json(request));
        response.end('ok');
    }
});
await once(receiver.listen(0, '127.0.0.1', 4096), 'listening');

/** An endpoint's URL is this and its tenant. */
export const RECEIVER = `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (receiver.address()).port}/`;

export class Writers {
    /** How many commits were wanted by live endpoints, and by dead ones. */
    live = 0;
    dead = 0;
    /** @type {Session[]} */
    #sessions = [];
    #orders = ORDERS;
    #commits = 0;
    #seed = 1; // every run writes the same rows at the same times
    #tenants;

    /** @param {number} tenants */
    constructor(tenants) {
        this.#tenants = tenants;
    }

    /** @param {string} database */
    async start(database) {
        this.#sessions = await Promise.all(Array.from({ length: WRITERS }, () => connect(database, 'writer')));
    }

    async stop() {
        await Promise.all(this.#sessions.map((session) => session.end()));
    }

    /**
     * Commits at random times, and returns the commits that must arrive.
     * @param {number} count
     * @param {number} rate commits a second
     */
    async write(count, rate) {
        const turns = this.#sessions.map(() => Promise.resolve());
        /** @type {Commit[]} */
        const commits = [];
        let dueMs = performance.now();
        for (let i = 0; i < count; i++) {
            dueMs -= (1000 * Math.log(this.#random())) / rate;
            if (dueMs > performance.now()) await sleep(dueMs - performance.now());
            const send = this.#nextCommit(commits);
            turns[i % WRITERS] = turns[i % WRITERS].then(() => send(this.#sessions[i % WRITERS]));
        }
        await Promise.all(turns);
        return commits;
    }

    /**
     * Returns a function that sends the next commit. Inserts and updates take turns.
     * @param {Commit[]} commits gets the commit if it must arrive
     * @returns {(session: Session) => Promise<void>}
     */
    #nextCommit(commits) {
        const number = ++lastNumber;
        const op = ++this.#commits % 2 === 1 ? 'create' : 'update';
        const order = op === 'create' ? this.#orders++ : Math.floor(this.#random() * ORDERS);
        const tenant = tenantOf(order, this.#tenants);
        const total = this.#commits % UNWANTED_EVERY === 0 ? UNWANTED_TOTAL : TOTAL;
        /** @type {Commit} */
        const commit = { tenant, op, sentMs: performance.now() };
        if (total === TOTAL && isDead(tenant)) {
            this.dead++;
        } else if (total === TOTAL) {
            this.live++;
            wanted.set(number, commit);
            commits.push(commit);
        }
        return async (session) => {
            if (op === 'create') await session.sql(INSERT, [order, total, number, tenant], op);
            else await session.sql(UPDATE, [order, total, number], op);
        };
    }

    // Above 0 and below 1, by the generator of Park and Miller.
    #random() {
        this.#seed = (this.#seed * 48271) % 2147483647;
        return this.#seed / 2147483647;
    }
}

/**
 * Waits until all have arrived, and returns the milliseconds that each took.
 * @param {Commit[]} commits
 */
export async function arrivals(commits) {
    const endMs = performance.now() + PATIENCE_MS;
    const missing = () => commits.filter((commit) => commit.arrivedMs === undefined).length;
    while (missing() > 0) {
        assert.ok(performance.now() < endMs, `${missing()} of ${commits.length} webhooks have not arrived`);
        await sleep(10);
    }
    return commits.map((commit) => Number(commit.arrivedMs) - commit.sentMs);
}
