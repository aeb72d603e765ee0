// See bench/soak.sh.
import { parseArgs } from 'node:util';
import { now, sleep } from '../../tests/system/reconcile/clock.mjs';
import { mean, percentile, printRatio, printTable, sum } from '../report/table.mjs';
import { Installation, costTable, positive, usageBetween } from './installation.mjs';

const SAMPLES = 200; // divisible into tenths and quarters; several for each cycle of pruning and vacuum
const ROWS_PER_COMMIT = 8;
const SIZES = `
    select c.relname as name, c.relkind = 'i' as is_index, pg_table_size(c.oid)::float8 / 1024 as kib,
           pg_stat_get_dead_tuples(c.oid)::float8 as dead
      from pg_class c
     where c.relnamespace = 'rowbell'::regnamespace and c.relkind in ('r', 'i')
     order by 1`;

async function takeSamples(installation, minutes) {
    const samples = [];
    const startMs = now();
    let from = await installation.counters();
    installation.webhooks.takeLatenciesMs();
    installation.frames.takeLatenciesMs();
    while (samples.length < SAMPLES) {
        await sleep(Math.max(0, startMs + ((samples.length + 1) * minutes * 60_000) / SAMPLES - now()));
        const to = await installation.counters();
        samples.push({
            from,
            to,
            relations: await installation.query(SIZES),
            webhookMs: installation.webhooks.takeLatenciesMs(),
            streamMs: installation.frames.takeLatenciesMs(),
        });
        from = to;
        if (samples.length % (SAMPLES / 10) === 0) console.error(`measured ${(100 * samples.length) / SAMPLES} %`);
    }
    return samples;
}

const split = (samples, count) =>
    Array.from({ length: count }, (_, i) => samples.slice((i * SAMPLES) / count, ((i + 1) * SAMPLES) / count));
const usageOf = (samples) => usageBetween(samples[0].from, samples.at(-1).to);
const latencyOf = (samples, field, share) => percentile(samples.flatMap((sample) => sample[field]), share);

// The mean, over time, of a field's sum over the chosen relations.
function meanTotal(samples, field, chosen = () => true) {
    return mean(samples.map((sample) => sum(sample.relations.filter(chosen).map((relation) => relation[field]))));
}

function periodRow(samples, minute) {
    const usage = usageOf(samples);
    return {
        minute,
        'events/s': usage.rate,
        'CPU µs/event': usage.cpuUs,
        'webhook p50 ms': latencyOf(samples, 'webhookMs', 0.5),
        'webhook p99 ms': latencyOf(samples, 'webhookMs', 0.99),
        'stream p50 ms': latencyOf(samples, 'streamMs', 0.5),
        'stream p99 ms': latencyOf(samples, 'streamMs', 0.99),
        'tables MiB': meanTotal(samples, 'kib', (relation) => !relation.is_index) / 1024,
        'indexes MiB': meanTotal(samples, 'kib', (relation) => relation.is_index) / 1024,
        'dead rows': meanTotal(samples, 'dead'),
        'busy cores': usage.busyCores,
    };
}

function sizeRow(quarters, name) {
    const sizes = quarters.map((quarter, i) => [`quarter ${i + 1} KiB`, meanTotal(quarter, 'kib', (relation) => relation.name === name)]);
    return { relation: name, ...Object.fromEntries(sizes) };
}

function report(samples, minutes) {
    const quarters = split(samples, 4);
    const largest = samples.at(-1).relations.sort((a, b) => b.kib - a.kib).slice(0, 12);
    printTable(split(samples, 10).map((tenth, i) => periodRow(tenth, ((i + 1) * minutes) / 10)));
    printTable(largest.map(({ name }) => sizeRow(quarters, name)));
    printTable(costTable({ soak: usageOf(samples) }));

    const growth = (measure) => measure(quarters[3]) / measure(quarters[0]);
    const p99Growth = (field) => growth((quarter) => latencyOf(quarter, field, 0.99));
    printRatio('soak_cpu', growth((quarter) => usageOf(quarter).cpuUs));
    printRatio('soak_p99', Math.max(p99Growth('webhookMs'), p99Growth('streamMs')));
    printRatio('soak_size', growth((quarter) => meanTotal(quarter, 'kib')));
}

const { values } = parseArgs({
    options: {
        minutes: { type: 'string', default: '30' },
        'warm-up': { type: 'string', default: '6' },
        rate: { type: 'string', default: '200' },
    },
});
const [minutes, warmUpMinutes, rate] = ['minutes', 'warm-up', 'rate'].map((option) => positive(option, values[option]));

const installation = new Installation();
await installation.start({
    replicas: 2,
    streamsPerTenant: 2,
    dispatcherFlags: ['--keep-events', '2m', '--keep-attempts', '2m', '--keep-stream', '2m'],
});
installation.startWriters({ writers: 2, rowsPerCommit: ROWS_PER_COMMIT, commitsPerSecond: rate / ROWS_PER_COMMIT });
console.log(`${rate} events/s; ${warmUpMinutes} minutes of warm-up, then ${minutes} measured minutes`);
await sleep(warmUpMinutes * 60_000);
const [{ pruned, vacuums }] = await installation.query(
    `select n_tup_del as pruned, autovacuum_count as vacuums from pg_stat_user_tables where relid = 'rowbell.events'::regclass`);
console.log(`in the warm-up, ${pruned} events were pruned and their table was vacuumed ${vacuums} times\n`);
report(await takeSamples(installation, minutes), minutes);
await installation.stop();
