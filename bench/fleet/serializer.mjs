// See bench/serializer.sh.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { now, sleep, until } from '../../tests/system/reconcile/clock.mjs';
import { percentile, printRatio, printTable, sum } from '../report/table.mjs';
import { Arrivals, startReceiver } from './consumers.mjs';
import { familySeconds, processSeconds } from './cpu.mjs';
import { DATABASE_URL, Installation, pidIn, positive } from './installation.mjs';

const { values } = parseArgs({
    options: {
        rows: { type: 'string', default: '5000' },
        commits: { type: 'string', default: '200' },
        rounds: { type: 'string', default: '3' },
        only: { type: 'string', default: 'node,python' },
    },
});
const [rows, commits, rounds] = /** @type {const} */ (['rows', 'commits', 'rounds']).map((name) => positive(name, values[name]));
/** @param {string} path */
const beside = (path) => fileURLToPath(new URL(path, import.meta.url));
/** @type {Record<string, string[]>} */
const WORKERS = {
    node: [process.execPath, beside('serializer_worker.mjs')],
    python: [`${process.env.BENCH_PYTHON}`, '-B', beside('serializer_worker.py')],
};
const languages = values.only.split(',');
if (!languages.every((language) => language in WORKERS)) {
    console.error('error: --only takes node or python');
    process.exit(2);
}
const PAUSE_MS = 50; // between commits of one row
const FILE = `${process.env.BENCH_DIRECTORY}/rowbell.yaml`;

const installation = new Installation();
await installation.start({ replicas: 1, streamsPerTenant: 0 });
const arrivals = new Arrivals();
const receiver = await startReceiver(arrivals);
const { port } = /** @type {import('node:net').AddressInfo} */ (receiver.address());
await installation.query(`
    create table orders (id int primary key, tenant text not null, changed_ns bigint);
    create table lines (id serial primary key, order_id int not null references orders, sku text);
    create index on lines (order_id);
    insert into orders select n, 'acme' from generate_series(1, ${rows}) n;
    insert into lines (order_id, sku) select id, sku from orders, unnest('{anvil,rope,magnet}'::text[]) sku;
    analyze orders, lines`);
writeFileSync(FILE, `
tables: {orders: {scope: tenant}, lines: {}}
types:
  order.written: {from: orders, track: true, columns: ['*'], join: ['lines.*']}
  order.updated: {webhook: true}
subscriptions:
  serializer: {kind: worker, types: [order.written], serializer: true, ordered: true, fair: true}
`);
execFileSync(`${process.env.BENCH_BINARIES}/cli/rowbell`, ['apply', '--file', FILE], { env: { ...process.env, DATABASE_URL }, stdio: 'pipe' });
await installation.query(`select rowbell.add_webhook('acme', 'http://127.0.0.1:${port}/', '{order.updated}', 'acme', '{"allow_http": true}')`);

/** Changes some orders in one commit, and returns the milliseconds until each webhook. @param {number} count @returns {Promise<number[]>} */
async function change(count) {
    const awaited = arrivals.count + count;
    await installation.query(`update orders set changed_ns = date_part('epoch', now()) * 1e9 where id <= ${count}`);
    await until('the webhooks', 600_000, () => arrivals.count >= awaited);
    return arrivals.takeLatenciesMs();
}

/** The milliseconds from each of the last changes to the event of this type. @param {string} type @returns {Promise<number[]>} */
async function msUntilEvent(type) {
    /** @param {string} name @param {string} time */
    const timesOf = (name, time) => installation.query(`select ${time} as ms from rowbell.events
        where type_id = (select id from rowbell.event_types where type = '${name}') and data is not null order by seq desc limit ${commits}`);
    const changes = await timesOf('order.updated', `(data ->> 'key')::float8 / 1e6`);
    const events = await timesOf(type, `date_part('epoch', occurred_at) * 1000`);
    return events.map((/** @type {{ms: number}} */ { ms }, /** @type {number} */ nth) => ms - changes[nth].ms);
}

const lone = [], bulk = [];
for (const language of languages) {
    const [program, ...words] = WORKERS[language];
    const worker = spawn(program, [...words, DATABASE_URL], { env: { ...process.env, PYTHONPATH: beside('../../python') }, stdio: 'inherit' });
    process.on('exit', () => worker.kill('SIGKILL'));
    await change(Math.min(rows, 100)); // opens the connections, and plans the statements

    const latencies = [];
    for (let commit = 0; commit < commits; commit++, await sleep(PAUSE_MS)) latencies.push(...await change(1));
    lone.push({
        'one row': language,
        'to the tracker, ms': percentile(await msUntilEvent('order.written'), 0.5),
        'to the worker\'s event, ms': percentile(await msUntilEvent('order.updated'), 0.5),
        'to the webhook, ms': percentile(latencies, 0.5),
        'p99 ms': percentile(latencies, 0.99),
    });

    const seconds = () => [familySeconds(pidIn('pg/postmaster.pid')), processSeconds(worker.pid)];
    const before = seconds(), firsts = [], totals = [];
    for (let round = 0; round < rounds; round++) {
        const began = now();
        firsts.push((await change(rows))[0]);
        totals.push((now() - began) / 1000);
    }
    const [serverUs, workerUs] = seconds().map((after, nth) => ((after - before[nth]) * 1e6) / rows / rounds);
    bulk.push({
        [`${rows} rows`]: language,
        'first webhook, ms': percentile(firsts, 0.5),
        'last webhook, s': percentile(totals, 0.5),
        'rows/s': (rows * rounds) / sum(totals),
        'PostgreSQL µs/row': serverUs,
        'worker µs/row': workerUs,
    });
    worker.kill('SIGTERM');
    await once(worker, 'exit');
}
await installation.stop();
receiver.close();

printTable(lone);
printTable(bulk);
for (const [nth, language] of languages.entries()) {
    printRatio(`serializer_${language}_ms`, lone[nth]['to the webhook, ms']);
    printRatio(`serializer_${language}_per_second`, Number(bulk[nth]['rows/s']));
}
