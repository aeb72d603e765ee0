// See bench/portal.sh. Each size has its own database and a portal with default flags, so that the measurements can alternate.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { parseArgs, promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { now, sleep } from '../../tests/system/reconcile/clock.mjs';
import { Fleet } from '../../tests/system/reconcile/fleet.mjs';
import { freePort } from '../../tests/support/port.mjs';
import { percentile, printRatio, printTable } from '../report/table.mjs';
import { positive } from './installation.mjs';
import { measureEvents } from './portal_events.mjs';

/** @typedef {{name: string, url: string, events: number, tokens: string[]}} Portal */

const { BENCH_POSTGRES, BENCH_BINARIES, BENCH_DIRECTORY } = process.env;
const CUSTOMERS = 20; // customer 0 floods, and the others are measured
const ENDPOINTS = 5; // of each customer; an event has one attempt at each
const PAGE = 50;
const PAUSE_MS = 3; // keeps the measured customers below their rate
const START_S = 1_700_000_000; // the event with the seq n occurred n seconds later

const { values } = parseArgs({
    options: {
        attempts: { type: 'string', default: '10000000' },
        rounds: { type: 'string', default: '3' },
        seconds: { type: 'string', default: '5' },
        connections: { type: 'string', default: '128' },
    },
});
const [attempts, rounds, seconds, connections] =
    /** @type {const} */ (['attempts', 'rounds', 'seconds', 'connections']).map((name) => positive(name, values[name]));
const leastAttempts = 20 * PAGE * CUSTOMERS * ENDPOINTS;
if (attempts < leastAttempts) {
    console.error(`error: --attempts takes at least ${leastAttempts}, so that every page is full`);
    process.exit(2);
}
const fleet = new Fleet(BENCH_DIRECTORY, process.env);
process.on('exit', () => fleet.kill());

/** Runs one transaction, and returns the lines that it prints. @type {(database: string, sql: string) => Promise<string[]>} */
const psql = async (database, sql) =>
    (await promisify(execFile)('psql', [`${BENCH_POSTGRES}/${database}`, '-qXAtc', sql])).stdout.trim().split('\n');

/** @type {(database: string, customer: string, count: number) => Promise<string[]>} */
const makeTokens = (database, customer, count) => psql(database, `
    select (rowbell.portal_link('http://127.0.0.1', (${customer})::text, '{orders.*}')).token from generate_series(0, ${count - 1}) i`);

/**
 * Fills the tables in the order of time, as dispatchers do, but side by side and without the trigger. One attempt in seven has failed.
 * @param {string} database
 * @param {number} events
 */
async function load(database, events) {
    await psql(database, `
        create table orders (id bigint primary key, tenant int not null);
        select rowbell.publish_table('orders', '{"scope": "tenant"}');
        select rowbell.add_webhook('e' || i, 'https://127.0.0.1/', '{orders.*}', (i / ${ENDPOINTS})::text)
          from generate_series(0, ${CUSTOMERS * ENDPOINTS - 1}) i;
        select rowbell.set_subscription_customer(name, scope) from rowbell.subscriptions where kind = 'webhook'`);
    const [firstId] = await psql(database, `select id from rowbell.subscriptions where name = 'e0'`);
    const time = `to_timestamp(${START_S} + seq)`;
    const rows = `(select i / ${ENDPOINTS} as seq, ${firstId} + i % ${CUSTOMERS * ENDPOINTS} as id, i % 7 = 0 as failed
                     from (select generate_series(${ENDPOINTS}, ${(events + 1) * ENDPOINTS - 1}) as i) s) r`;
    await Promise.all(Object.entries({
        events: `(seq, occurred_at, type_id, scope, key, op, subject, fanned_out_at) overriding system value
            select seq, ${time}, (select id from rowbell.event_types where type = 'orders.create'), seq % ${CUSTOMERS}, seq, 'create',
                   'orders/' || seq, now() from (select generate_series(1, ${events}) as seq) s`,
        attempts_stored: `(subscription_id, event_seq, attempt, started_at, total_ms, status, class)
            select id, seq, 1, ${time}, 20, case when failed then 503 else 200 end,
                   case when failed then 'http_5xx' else 'delivered' end from ${rows}`,
        endpoint_attempts: `(subscription_id, event_seq, attempt, started_at, failed) select id, seq, 1, ${time}, failed from ${rows}`,
    }).map(async ([table, insert]) => {
        await psql(database, `set session_replication_role = replica; truncate rowbell.${table}; insert into rowbell.${table} ${insert}`);
        await psql(database, `vacuum analyze rowbell.${table}`);
    }));
}

/** Starts the portal of a database, and returns the URL of its API. @type {(name: string, ...flags: string[]) => Promise<string>} */
async function serve(name, ...flags) {
    const listen = `127.0.0.1:${await freePort()}`;
    const login = Object.assign(new URL(`${BENCH_POSTGRES}/${name}`), { username: 'portal', password: 'bench' });
    fleet.start(name, `${BENCH_BINARIES}/portal/rowbell-portal`, ['--listen', listen, '--database-url', login.href, ...flags]);
    await fleet.ready(name);
    return `http://${listen}/api/v1`;
}

/** @type {(name: string, size: number) => Promise<Portal>} */
async function startPortal(name, size) {
    const events = Math.floor(size / ENDPOINTS), began = now();
    await psql('postgres', `create database ${name} template bench`);
    await load(name, events);
    console.error(`loaded ${size} attempts in ${Math.round(now() - began) / 1000} s`);
    return { name, url: await serve(name), events, tokens: await makeTokens(name, 'i', CUSTOMERS) };
}

/**
 * Reads pages at random depths of the customers' lists, and returns the milliseconds of each.
 * @param {Portal} portal
 * @param {number} ms
 */
async function readPages({ url, events, tokens }, ms) {
    const latencies = [];
    for (const end = now() + ms; now() < end; await sleep(PAUSE_MS)) {
        const endpoint = randomInt(ENDPOINTS, CUSTOMERS * ENDPOINTS);
        const cursor = `${START_S + randomInt(PAGE * CUSTOMERS + 1, events)}000000-0-0`;
        const headers = { authorization: `Bearer ${tokens[Math.floor(endpoint / ENDPOINTS)]}` };
        const began = performance.now();
        const [response] = await once(get(`${url}/endpoints/e${endpoint}/attempts?cursor=${cursor}`, { headers }), 'response');
        const body = await text(response);
        latencies.push(performance.now() - began);
        assert.equal(JSON.parse(body).data?.[PAGE - 1]?.type, 'orders.create', body);
    }
    return latencies;
}

/**
 * @param {Portal} portal
 * @param {string[] | undefined} tokens of a flood at the same time; an empty list means made-up ones
 * @returns {Promise<[latencies: number[], floodAnswers: number[]]>}
 */
async function measure(portal, tokens) {
    const ms = seconds * 1000;
    if (!tokens) return [await readPages(portal, ms), [0]];
    const flood = new Worker(new URL('portal_flood.mjs', import.meta.url),
        { workerData: { url: `${portal.url}/endpoints/e0/attempts?limit=100`, tokens, connections, ms } });
    await once(flood, 'message');
    return Promise.all([readPages(portal, ms), once(flood, 'message')]);
}

await psql('postgres', `create role portal login password 'bench'`);
const small = await startPortal('small', attempts / 10);
const large = await startPortal('large', attempts);
await psql('postgres', 'checkpoint');
const cases = [
    { name: 'a tenth of the attempts', portal: small },
    { name: 'all attempts', portal: large },
    { name: 'a customer floods', portal: large, tokens: await makeTokens(large.name, '0', connections) },
    { name: 'made-up tokens flood', portal: large, tokens: [] },
].map((each) => ({ ...each, latencies: /** @type {number[]} */ ([]), flooded: 0 }));

// Several readers at once warm up several connections.
for (const portal of [small, large]) await Promise.all([1, 2, 3, 4].map(() => readPages(portal, 500)));
for (let round = 0; round < rounds; round++) {
    for (const each of cases) {
        const [latencies, [answers]] = await measure(each.portal, each.tokens);
        each.latencies.push(...latencies);
        each.flooded += answers;
    }
}

printTable(cases.map(({ name, latencies, flooded }) => ({
    [`a page of ${PAGE} attempts`]: name,
    pages: latencies.length,
    'p50 ms': percentile(latencies, 0.5),
    'p99 ms': percentile(latencies, 0.99),
    'requests/s of the flood': flooded / rounds / seconds,
})));
const [tenth, calm, flood, madeUp] = cases.map(({ latencies }) => percentile(latencies, 0.99));
printRatio('portal_page_tenfold', calm / tenth);
printRatio('portal_flood_p99', flood / calm);
printRatio('portal_made_up_p99', madeUp / calm);

await measureEvents(async (name) => {
    await psql('postgres', `create database ${name} template bench`);
    return [`${BENCH_POSTGRES}/${name}`, () => {
        fleet.start(`${name}-relay`, `${BENCH_BINARIES}/relay/rowbell-relay`, ['--database-url', `${BENCH_POSTGRES}/${name}`]);
        return serve(name, '--customer-rate', '0');
    }];
});
await fleet.stop();
assert.deepEqual(fleet.problems, []);
