// The shop's writers and its customers' receiver. A webhook that is wrong, repeated or missing ends the benchmark.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { FIRST_ORDERS, signature, tenantOf } from './shop.mjs';

/** @typedef {import('./shop.mjs').Kind} Kind */
/** @typedef {import('../tenants/server.mjs').Session} Session */

const MOST_UNDER_WAY = 1000; // orders, when the writers go flat out
const PATIENCE_MS = 120_000;

let lastId = FIRST_ORDERS;
/** @type {Map<number, {kind: Kind, arrived: () => void}>} */
const underWay = new Map();

const receiver = createServer({ keepAliveTimeout: 60_000 }, (request, response) => {
    let body = '';
    request.on('data', (part) => (body += part)).on('end', () => {
        const { type, data } = JSON.parse(body);
        const id = Number(data.key), order = underWay.get(id);
        assert.ok(order, `order ${id} has arrived twice`);
        order.arrived();
        underWay.delete(id);
        response.end('ok');
        const key = createHash('sha256').update(tenantOf(id)).digest();
        assert.deepEqual([request.url, type, data.object ?? data.new, request.headers['webhook-signature']],
            [`/${tenantOf(id)}`, order.kind.type, order.kind.values(id), signature(key, request.headers, body)]);
    });
});
await once(receiver.listen(0, '127.0.0.1', 4096), 'listening');

/** An endpoint's URL is this and its tenant. */
export const RECEIVER = `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (receiver.address()).port}/`;

/** Sorted random fractions, by the generator of Park and Miller. @type {(count: number, seed: number) => number[]} */
const fractions = (count, seed) =>
    Array.from({ length: count }, () => (seed = (seed * 48271) % 2147483647) / 2147483647).sort((a, b) => a - b);

/**
 * Commits orders, and waits for their webhooks. Returns the milliseconds of each transaction, and from each COMMIT to its webhook.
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
        assert.ok(performance.now() < endMs + PATIENCE_MS, `${underWay.size} of ${transactions.length} webhooks have not arrived`);
        await sleep(10);
    }
    return { transactions, latencies, rate: (1000 * latencies.length) / (performance.now() - beganMs) };
}
