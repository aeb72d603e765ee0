// See bench/path.sh. Writers can commit faster than events are delivered, so they are held while the backlog is above a limit.
// Their rate is then the rate that the whole path sustains.
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { now, sleep } from '../../tests/system/reconcile/clock.mjs';
import { mean, percentile, printRatio, printTable } from '../report/table.mjs';
import { Installation, costTable, positive, usageBetween } from './installation.mjs';

const BACKLOG_LIMIT = 2000; // events
const CHECK_MS = 50;
const WARM_UP_SECONDS = 4;

// Returns the progress at each check, and whether the writers were held after it.
async function drive(installation, seconds) {
    const checks = [];
    for (const endMs = now() + seconds * 1000; now() < endMs; await sleep(CHECK_MS)) {
        const progress = await installation.progress();
        const backlog = Math.max(progress.webhookBacklog, progress.streamBacklog);
        const held = backlog > BACKLOG_LIMIT;
        installation.holdWriters(held);
        checks.push({ ...progress, backlog, held });
    }
    return checks;
}

// If both kinds of consumers lag, the stage that they share is slow.
function slowestStage(checks) {
    const lags = (field) => mean(checks.map((check) => check[field])) > BACKLOG_LIMIT / 2;
    if (lags('webhookBacklog')) return lags('streamBacklog') ? 'fan-out' : 'webhooks';
    return lags('streamBacklog') ? 'streams' : 'writers';
}

async function measure(replicas, seconds) {
    const installation = new Installation();
    await installation.start({ replicas, streamsPerTenant: 10 });
    installation.startWriters({ writers: 8, rowsPerCommit: 1 });
    await drive(installation, WARM_UP_SECONDS);
    installation.webhooks.takeLatenciesMs();
    installation.frames.takeLatenciesMs();
    const before = await installation.counters();
    const checks = await drive(installation, seconds);
    const usage = usageBetween(before, await installation.counters());
    await installation.stop();
    const row = {
        replicas,
        seconds,
        'events/s': usage.rate,
        'first backlog': Math.round(checks[0].backlog),
        'last backlog': Math.round(checks.at(-1).backlog),
        'writers held %': Math.round(100 * mean(checks.map((check) => Number(check.held)))),
        'webhook p99 ms': percentile(installation.webhooks.takeLatenciesMs(), 0.99),
        'stream p99 ms': percentile(installation.frames.takeLatenciesMs(), 0.99),
        'machine busy %': Math.round((100 * usage.busyCores) / availableParallelism()),
        'slowest stage': slowestStage(checks),
    };
    return { replicas, usage, row };
}

const { values } = parseArgs({
    options: { seconds: { type: 'string', default: '15' }, replicas: { type: 'string', default: '1,2,4' } },
});
const seconds = positive('seconds', values.seconds);
const counts = values.replicas.split(',').map((text) => positive('replicas', text));
// There and back, because the machine's speed drifts by more than replicas cost.
const runs = [];
for (const replicas of [...counts, ...counts.toReversed()]) {
    console.error(`measuring with ${replicas} of each process`);
    runs.push(await measure(replicas, seconds));
}
const rates = counts.map((_, place) => mean([runs[place].usage.rate, runs.at(-1 - place).usage.rate]));
const there = runs.slice(0, counts.length);
printTable(there.map((run, place) => ({ ...run.row, 'events/s': rates[place] })));
printTable(costTable(Object.fromEntries(there.map((run) => [`${run.replicas} of each`, run.usage]))));
for (const [place, replicas] of counts.entries()) if (place > 0) printRatio(`path_replicas_${replicas}`, rates[place] / rates[0]);
