// The second part of bench/portal.sh: the log of events, its search, and pull endpoints. Ten customers have the same
// events in two databases. Between these lie the events of others, who never poll: ten times as many in the second.
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import pg from 'pg';
import { sleep } from '../../tests/system/reconcile/clock.mjs';
import { percentile, printRatio, printTable } from '../report/table.mjs';

/** @typedef {{customer: string, token: string, id: string, key: string, ack?: string[]}} Customer */
/** @typedef {{url: string, database: pg.Client, customers: Customer[], times: Record<string, number[]>}} Site */

const MEASURED = 10, OTHERS = 20, IDLE = 1000;
const EVENTS = 2000; // of each measured customer
const BATCH = 100;

/** @type {(site: Site, bearer: string, path: string, body?: object) => Promise<{data: {ack_id: string}[]}>} */
async function ask({ url }, bearer, path, body) {
    const sent = request(url + path, { method: body ? 'POST' : 'GET', headers: { authorization: `Bearer ${bearer}` } });
    const [response] = await once(sent.end(JSON.stringify(body)), 'response');
    const answer = await text(response);
    assert.equal(response.statusCode, 200, answer);
    return JSON.parse(answer);
}

/** @type {(site: Site, customer: Customer, body: object) => Promise<string[]>} */
async function receive(site, customer, body) {
    const { data } = await ask(site, customer.key, `/endpoints/${customer.id}/receive`, { ack: customer.ack, ...body });
    return customer.ack = data.map(({ ack_id }) => ack_id);
}

/** @type {(site: Site, name: string, count: number, work: () => Promise<unknown[]>) => Promise<void>} */
async function time(site, name, count, work) {
    const began = performance.now();
    assert.equal((await work()).length, count, name);
    (site.times[name] ??= []).push(performance.now() - began);
}

/** @type {(site: Site, name: string) => Promise<void>} */
const timeLog = (site, name) =>
    time(site, name, 50, async () => (await ask(site, site.customers[randomInt(MEASURED)].token, '/events')).data);

/**
 * @param {string} address of an empty installation @param {number} between the events of others for each measured one
 * @param {() => Promise<string>} start starts its relay and its portal, and returns the URL of the API
 * @returns {Promise<Site>}
 */
async function siteMake(address, between, start) {
    const database = new pg.Client(address);
    await database.connect();
    await database.query(`create table orders (id bigint primary key, tenant int not null, total numeric);
        select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["total"]}')`);
    const customers = [];
    for (let customer = 0; customer < MEASURED + OTHERS + IDLE; customer++) {
        customers.push((await database.query(`
            select $1 as customer, l.token, r.answer::json ->> 'id' as id, r.answer::json ->> 'secret' as key
              from rowbell.portal_link('http://127.0.0.1', $1, '{orders.*}', include => '{total}', options => '{"allow_pull": true}') l,
                   rowbell.portal_request(l.token, 'add_endpoint', '{}', '{"kind": "pull", "types": ["orders.*"], "include": ["total"]}', null) r`,
        [customer])).rows[0]);
    }
    const url = await start();
    for (let first = 0; first < MEASURED * EVENTS; first += 200) {
        await database.query(`insert into orders select n * 1000 + i, case i when 0 then n % ${MEASURED} else ${MEASURED} + (n + i) % ${OTHERS} end, n
                                from generate_series(${first}, ${first + 199}) n, generate_series(0, ${between}) i order by n, i`);
    }
    while ((await database.query('select from rowbell.events where fanned_out_at is null limit 1')).rowCount) await sleep(200);
    await database.query('vacuum analyze');
    return { url, database, customers, times: {} };
}

/** Times the way from a commit to a poller that waits. @param {Site} site @param {string} name @param {Customer} customer */
async function timeWake(site, name, customer) {
    const waiting = receive(site, customer, {});
    await sleep(50 + randomInt(50));
    await time(site, name, 1, async () => {
        await site.database.query('insert into orders values ($1, $2)', [-randomInt(2 ** 47), customer.customer]);
        return waiting;
    });
}

/** @param {(name: string) => Promise<[address: string, start: () => Promise<string>]>} create makes an installation */
export async function measureEvents(create) {
    const sites = [];
    for (const between of [2, 20]) {
        const [address, start] = await create(`events_${between}`);
        sites.push(await siteMake(address, between, start));
    }
    const [few, many] = sites;
    for (let round = 0; round < MEASURED * EVENTS / BATCH; round++) {
        for (const site of sites) {
            await time(site, `receive ${BATCH} events`, BATCH, () => receive(site, site.customers[round % MEASURED], { max: BATCH }));
        }
    }
    for (const site of sites) for (const customer of site.customers.slice(0, MEASURED)) await receive(site, customer, { max: 0 });
    for (let round = 0; round < 100; round++) {
        const n = randomInt(MEASURED * EVENTS);
        for (const site of sites) {
            await timeLog(site, 'the log');
            await time(site, `a search in ${EVENTS} events`, 1,
                async () => (await ask(site, site.customers[n % MEASURED].token, `/events?search=${n * 1000}`)).data);
        }
    }
    for (let round = 0; round < 50; round++) for (const site of sites) await timeWake(site, 'a commit to an idle poller', site.customers[0]);

    // The idle pollers start over the length of one wait, as they would after a while.
    const idle = many.customers.slice(MEASURED + OTHERS), crowded = `the log, beside ${IDLE} waiting pollers`;
    let isPolling = true;
    const pollers = idle.map(async (customer, index) => {
        await sleep(index * 20_000 / IDLE);
        while (isPolling) await receive(many, customer, {});
    });
    await sleep(20_000);
    for (const end = performance.now() + 10_000; performance.now() < end; await sleep(20)) {
        await timeLog(many, crowded);
    }
    isPolling = false;
    await many.database.query('insert into orders select -n, n from unnest($1::int[]) n', [idle.map(({ customer }) => customer)]);
    await Promise.all(pollers);
    for (const end = performance.now() + 10_000; performance.now() < end; await sleep(20)) {
        await timeLog(many, 'the log, after them');
    }
    await Promise.all(sites.map(({ database }) => database.end()));

    const median = (/** @type {Site} */ site, /** @type {string} */ name) => percentile(site.times[name], 0.5);
    printTable(Object.keys(many.times).map((name) => ({
        'median ms': name, 'few events of others': few.times[name] ? median(few, name) : '', 'ten times as many': median(many, name),
    })));
    Object.keys(few.times).slice(0, 3).forEach((name, index) =>
        printRatio(`portal_${['receive', 'log', 'search'][index]}_tenfold`, median(many, name) / median(few, name)));
    printRatio('portal_log_beside_pollers', median(many, crowded) / median(many, 'the log, after them'));
}
