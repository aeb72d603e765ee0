// See bench/ordinary.sh.
import { parseArgs } from 'node:util';
import { sleep } from '../../tests/system/reconcile/clock.mjs';
import { percentile, printTable, sum } from '../report/table.mjs';
import { Installation, positive } from './installation.mjs';

const WARM_UP_MS = 4000;
const IDLE_AFTER_MS = 12_000; // processes poll less often after ten quiet seconds
const STATE = `
    select (select count(*) from posts)::float8 as rows, sum(pg_total_relation_size(oid))::float8 as kept
      from pg_class where relnamespace = 'rowbell'::regnamespace and relkind = 'r'`;

/** @param {Installation} installation */
async function totals(installation) {
    const { seconds, walBytes, parts } = await installation.counters();
    const [{ rows, kept }] = await installation.query(STATE);
    const cpu = sum(Object.entries(parts).map(([part, used]) => (part.startsWith('PostgreSQL') ? used : 0)));
    return { seconds, walBytes, rows, kept, cpu };
}

/**
 * Without replicas, the table is not published.
 * @param {number} replicas
 * @param {number} rate
 * @param {number} seconds
 */
async function measure(replicas, rate, seconds) {
    const installation = new Installation();
    await installation.start({ replicas, streamsPerTenant: Math.min(replicas, 1) });
    if (replicas === 0) await installation.query(`select rowbell.unpublish('posts')`);
    if (rate > 0) installation.startWriters({ writers: 4, rowsPerCommit: 1, commitsPerSecond: rate });
    await sleep(rate > 0 ? WARM_UP_MS : IDLE_AFTER_MS);
    installation.webhooks.takeLatenciesMs();
    const first = await totals(installation);
    await sleep(seconds * 1000);
    const last = await totals(installation);
    const latencies = installation.webhooks.takeLatenciesMs();
    await installation.stop();
    /** @param {'cpu' | 'walBytes' | 'kept'} what */
    const perRow = (what) => (last[what] - first[what]) / (last.rows - first.rows);
    const cores = (last.cpu - first.cpu) / (last.seconds - first.seconds);
    return { cores, cpu: perRow('cpu'), wal: perRow('walBytes'), kept: perRow('kept'), latencies };
}

const { values } = parseArgs({
    options: {
        rates: { type: 'string', default: '0,20,200,1000' },
        replicas: { type: 'string', default: '2' },
        seconds: { type: 'string', default: '15' },
    },
});
const seconds = positive('seconds', values.seconds);
const rows = [];
for (const rate of values.rates.split(',').map((text) => (text === '0' ? 0 : positive('rates', text)))) {
    console.error(`measuring ${rate} commits/s`);
    const bare = rate > 0 ? await measure(0, rate, seconds) : undefined;
    for (const replicas of values.replicas.split(',').map((text) => positive('replicas', text))) {
        const run = await measure(replicas, rate, seconds);
        rows.push({
            'commits/s': rate,
            replicas,
            'PostgreSQL cores': run.cores,
            'CPU against bare': bare && run.cpu / bare.cpu,
            'webhook p50 ms': percentile(run.latencies, 0.5),
            'webhook p99 ms': percentile(run.latencies, 0.99),
            'WAL against bare': bare && run.wal / bare.wal,
            'bytes kept': bare && run.kept,
        });
    }
}
printTable(rows);
