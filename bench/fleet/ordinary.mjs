// See bench/ordinary.sh.
import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { sleep } from '../../tests/system/reconcile/clock.mjs';
import { percentile, printTable, sum } from '../report/table.mjs';
import { Installation, positive } from './installation.mjs';

const WARM_UP_MS = 4000;
const WEBHOOKS = 3;
const IDLE_AFTER_MS = 12_000; // processes poll less often after ten quiet seconds
const STATE = `
    select (select count(*) from posts)::float8 as rows, sum(pg_total_relation_size(oid))::float8 as kept,
           sum(pg_total_relation_size(oid)) filter (where starts_with(relname, 'attempts'))::float8 as attempts
      from pg_class where relnamespace = 'rowbell'::regnamespace and relkind = 'r'`;

/** @param {Installation} installation */
async function totals(installation) {
    const { seconds, walBytes, parts } = await installation.counters();
    const [{ rows, kept, attempts }] = await installation.query(STATE);
    const cpu = sum(Object.entries(parts).map(([part, used]) => (part.startsWith('PostgreSQL') ? used : 0)));
    return { seconds, walBytes, rows, kept, attempts, cpu };
}

/**
 * @param {number} replicas 0: the table is not published
 * @param {number} rate
 */
async function measure(replicas, rate) {
    const installation = new Installation();
    const ours = replicas > 0;
    await installation.start({ replicas, streamsPerTenant: ours ? 1 : 0, answerMs });
    if (!ours) await installation.query(`select rowbell.unpublish('posts')`);
    if (rate > 0) installation.startWriters({ writers: 4, rowsPerCommit: 1, commitsPerSecond: rate });
    await sleep(rate > 0 ? WARM_UP_MS : IDLE_AFTER_MS);
    installation.webhooks.takeLatenciesMs();
    const first = await totals(installation);
    await sleep(seconds * 1000);
    const last = await totals(installation);
    const latencies = installation.webhooks.takeLatenciesMs();
    await installation.stop();
    /** @param {'cpu' | 'walBytes' | 'kept' | 'attempts'} what */
    const perRow = (what) => (last[what] - first[what]) / (last.rows - first.rows);
    const cores = (last.cpu - first.cpu) / (last.seconds - first.seconds);
    return { cores, cpu: perRow('cpu'), wal: perRow('walBytes'), kept: perRow('kept'), attempt: perRow('attempts') / WEBHOOKS, latencies };
}

const { values } = parseArgs({
    options: {
        rates: { type: 'string', default: '0,20,200,1000' },
        replicas: { type: 'string', default: '2' },
        seconds: { type: 'string', default: '15' },
        'answer-ms': { type: 'string' },
    },
});
const seconds = positive('seconds', values.seconds);
const answerMs = values['answer-ms'] === undefined ? 0 : positive('answer-ms', values['answer-ms']);
const replicaCounts = values.replicas.split(',').map((text) => positive('replicas', text));
// WAL is counted for the whole server, so autovacuum must find nothing to do in the newly migrated template.
execFileSync('psql', ['-qX', `${process.env.BENCH_POSTGRES}/bench`, '-c', 'vacuum analyze']);
const rows = [];
for (const rate of values.rates.split(',').map((text) => (text === '0' ? 0 : positive('rates', text)))) {
    console.error(`measuring ${rate} commits/s`);
    const bare = rate > 0 ? await measure(0, rate) : undefined;
    for (const replicas of replicaCounts) {
        const run = await measure(replicas, rate);
        rows.push({
            'commits/s': rate,
            replicas,
            'PostgreSQL cores': run.cores,
            'CPU against bare': bare && run.cpu / bare.cpu,
            'webhook p50 ms': percentile(run.latencies, 0.5),
            'webhook p99 ms': percentile(run.latencies, 0.99),
            'WAL against bare': bare && run.wal / bare.wal,
            'bytes kept': bare && run.kept,
            'of a delivery': bare && run.attempt,
        });
    }
}
printTable(rows);
