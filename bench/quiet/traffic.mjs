// The shop's writers and where their events arrive. An event that is wrong, repeated or missing ends the benchmark.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { Agent, createServer, get } from 'node:http';
import { createServer as createTcpServer } from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../kafka/processes.mjs';
import { FIRST_ORDERS, TENANTS, signature, tenantOf } from './shop.mjs';

/** @typedef {import('./shop.mjs').Kind} Kind */
/** @typedef {import('../tenants/server.mjs').Session} Session */
/**
 * @typedef {object} Protocol how a client reads a server's streams
 * @property {(tenant: number) => import('node:http').RequestOptions} request
 * @property {(line: string) => boolean} isPosition the stream is open once such a line has come
 * @property {(data: any) => string | undefined} keyOf
 */

const MOST_UNDER_WAY = 1000; // orders, when the writers go flat out
const PATIENCE_MS = 120_000;

let lastId = FIRST_ORDERS;
/** @type {Map<number, {kind: Kind, arrived: () => void}>} */
const underWay = new Map();

/** @type {(id: number, tenant: string | undefined) => Kind} */
function arrive(id, tenant) {
    const order = underWay.get(id);
    assert.ok(order, `order ${id} has arrived twice`);
    order.arrived();
    underWay.delete(id);
    assert.equal(tenant, tenantOf(id), `order ${id} has arrived for another tenant`);
    return order.kind;
}

/** Returns the port. @param {import('node:net').Server} server */
async function listen(server) {
    await once(server.listen(0, '127.0.0.1', 4096), 'listening');
    return /** @type {import('node:net').AddressInfo} */ (server.address()).port;
}

const receiver = createServer({ keepAliveTimeout: 60_000 }, (request, response) => {
    let body = '';
    request.on('data', (part) => (body += part)).on('end', () => {
        const { type, data } = JSON.parse(body);
        const id = Number(data.key), kind = arrive(id, request.url?.slice(1));
        response.end('ok');
        const key = createHash('sha256').update(tenantOf(id)).digest();
        assert.deepEqual([type, data.object ?? data.new, request.headers['webhook-signature']],
            [kind.type, kind.values?.(id), signature(key, request.headers, body)]);
    });
});

/** An endpoint's URL is this and its tenant. */
export const RECEIVER = `http://127.0.0.1:${await listen(receiver)}/`;

/** A worker writes a line to this port for each job, with its order and tenant. */
export const JOBS_PORT = await listen(createTcpServer((socket) => createInterface(socket).on('line', (line) => {
    const [key, tenant] = line.split(' ');
    arrive(Number(key), tenant);
})));

const placeholder = createTcpServer();
/** Free for the server of the streams. */
export const STREAMS_PORT = await listen(placeholder);
placeholder.close();

/** @type {Protocol} */
const GATEWAY = {
    request: (tenant) => ({ path: '/events', headers: { 'x-rowbell-scopes': tenant } }),
    isPosition: (line) => line.startsWith('id:'),
    keyOf: (data) => data.key,
};

/** Opens a stream for each tenant, as soon as their server has started. Returns a function that closes them. */
export async function openStreams(protocol = GATEWAY) {
    const agent = new Agent();
    for (let tenant = 0; tenant < TENANTS; tenant++) {
        await until('the server of the streams answers', async () => {
            const request = get({ host: '127.0.0.1', port: STREAMS_PORT, agent, ...protocol.request(tenant) });
            const [response] = await once(request.on('error', () => {}), 'response').catch(() => []);
            if (response?.statusCode !== 200) return void request.destroy();
            // A gateway that cannot serve yet answers with 200 too, and ends the stream before it has sent a position.
            return new Promise((resolve) => {
                createInterface(response).on('error', () => {}).on('close', () => resolve(false)).on('line', (line) => {
                    if (protocol.isPosition(line)) resolve(true);
                    const key = line.startsWith('data:') && protocol.keyOf(JSON.parse(line.slice('data:'.length)));
                    if (key) arrive(Number(key), `${tenant}`);
                });
            });
        });
    }
    return () => agent.destroy();
}

/** Sorted random fractions, by the generator of Park and Miller. @type {(count: number, seed: number) => number[]} */
const fractions = (count, seed) =>
    Array.from({ length: count }, () => (seed = (seed * 48271) % 2147483647) / 2147483647).sort((a, b) => a - b);

/**
 * Commits orders, and waits for their events. Returns the milliseconds of each transaction, and from each COMMIT to its arrival.
 * @param {Session[]} writers
 * @param {Kind} kind
 * @param {{rate: number, seconds: number}} load a rate of Infinity is flat out
 * @param {number} seed decides the times of the commits
 */
export async function placeOrders(writers, kind, { rate, seconds }, seed) {
    /** @type {{transactions: number[], latencies: number[]}} */
    const { transactions, latencies } = { transactions: [], latencies: [] };
    /** @param {Session} writer */
    async function place(writer) {
        const id = ++lastId, beginMs = performance.now();
        await writer.sql(`begin; ${kind.writes(id)}`);
        const commitMs = performance.now();
        underWay.set(id, { kind, arrived: () => latencies.push(performance.now() - commitMs) });
        await writer.sql('commit');
        transactions.push(performance.now() - beginMs);
    }

    const beganMs = performance.now(), endMs = beganMs + 1000 * seconds;
    const due = rate === Infinity ? [] : fractions(Math.ceil(rate * seconds), seed).map((part) => beganMs + 1000 * seconds * part);
    await Promise.all(writers.map(async (writer) => {
        for (let dueMs; (dueMs = due.shift());) {
            if (dueMs > performance.now()) await sleep(dueMs - performance.now());
            await place(writer);
        }
        while (rate === Infinity && performance.now() < endMs) await (underWay.size < MOST_UNDER_WAY ? place(writer) : sleep(5));
    }));
    while (underWay.size > 0 || performance.now() < endMs) {
        assert.ok(performance.now() < endMs + PATIENCE_MS, `${underWay.size} of ${transactions.length} events have not arrived`);
        await sleep(10);
    }
    return { transactions, latencies, rate: (1000 * latencies.length) / (performance.now() - beganMs) };
}
