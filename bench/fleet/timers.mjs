// See bench/timers.sh.
import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { now, sleep, until } from '../../tests/system/reconcile/clock.mjs';
import { percentile, printTable, sum } from '../report/table.mjs';
import { Arrivals, startReceiver } from './consumers.mjs';
import { Installation, positive } from './installation.mjs';

const WARM_UP_MS = 3000;
const IDLE_AFTER_MS = 12_000; // processes poll less often after ten quiet seconds

const { values } = parseArgs({
    options: {
        future: { type: 'string', default: '1000000' },
        burst: { type: 'string', default: '100000' },
        seconds: { type: 'string', default: '15' },
        replicas: { type: 'string', default: '2' },
        rate: { type: 'string', default: '100' },
    },
});
const [future, burst, seconds, replicas, rate] =
    /** @type {const} */ (['future', 'burst', 'seconds', 'replicas', 'rate']).map((name) => positive(name, values[name]));
const installation = new Installation();
/** @param {string} sql */
const one = async (sql) => Object.values((await installation.query(sql))[0])[0];

// Only relays read timers. The scheduler's nanoseconds, because an idle session uses too few clock ticks.
async function idleCores() {
    const sessions = await installation.query(`select pid from pg_stat_activity where application_name like 'rowbell-relay%'`);
    const used = () => sum(sessions.map((/** @type {{pid: number}} */ { pid }) => parseInt(readFileSync(`/proc/${pid}/schedstat`, 'utf8'), 10)));
    const before = used();
    await sleep(seconds * 1000);
    return (used() - before) / 1e9 / seconds;
}

// Each timer is set for sooner than any that a relay knows. Returns the milliseconds from its time to its fan-out.
async function lateness() {
    for (const end = now() + seconds * 1000; now() < end; await sleep(300 * Math.random())) {
        await installation.query(`select rowbell.record_at(at, 'alarm', 's', jsonb_build_object('at', at))
                                    from (select now() + random() * interval '100 ms' as at) t`);
        await until('the alarm', 60_000, async () => !(await one(`select exists (select from rowbell.timers where due_second < now() + interval '1 hour')`)));
    }
    await until('its fan-out', 60_000, () => one('select count(*) = count(fanned_out_at) from rowbell.events'));
    const rows = await installation.query(`select date_part('epoch', fanned_out_at - (data ->> 'at')::timestamptz) * 1000 as ms from rowbell.events`);
    return rows.map((/** @type {{ms: number}} */ row) => row.ms);
}

/** @param {number} count @param {string} at @param {string} scope */
const fill = (count, at, scope) => installation.query(`
    insert into rowbell.timers (planned_at, due_at, owner, scope, type, subject, data)
      select ${at}, ${at}, current_user, ${scope}, 'reminder', 'users/' || i, '{"key": "0"}' from generate_series(1, ${count}) i`);

await installation.start({ replicas, streamsPerTenant: 0 });
const reminders = new Arrivals();
const receiver = await startReceiver(reminders);
const { port } = /** @type {import('node:net').AddressInfo} */ (receiver.address());
await installation.query(`
    select rowbell.declare_type('alarm'), rowbell.declare_type('reminder', '', true);
    select rowbell.add_webhook('reminders', 'http://127.0.0.1:${port}/', '{reminder}', null, '{"allow_http": true}', all_scopes => true)`);

console.error('measuring the idle installation');
await sleep(Math.min(IDLE_AFTER_MS, seconds * 1000));
const idleWithout = await idleCores();
await fill(future, `now() + interval '1 day' + i * interval '1 s'`, `'tenant' || i`);
await installation.query('vacuum analyze rowbell.timers');
await installation.query('checkpoint');
const idleWith = await idleCores();
const late = await lateness();

console.error('measuring the burst');
// Setting the timers is not part of the burst. It takes less than a second for 20,000.
const dueMs = now() + burst / 20 + WARM_UP_MS + seconds * 1000;
await fill(burst, `now() + ${dueMs - now()} * interval '1 ms'`, `'big'`);
installation.startWriters({ writers: 4, rowsPerCommit: 1, commitsPerSecond: rate });
await sleep(WARM_UP_MS);
installation.webhooks.takeLatenciesMs();
await sleep(dueMs - now());
const calm = installation.webhooks.takeLatenciesMs();
await until('the burst is delivered', 600_000, () => reminders.count >= burst);
const burstSeconds = (now() - dueMs) / 1000;
const beside = installation.webhooks.takeLatenciesMs();
await installation.stop();
receiver.close();

printTable([
    { idle: 'no timers', 'cores of the relays\' sessions in percent': 100 * idleWithout },
    { idle: `${future} timers`, 'cores of the relays\' sessions in percent': 100 * idleWith },
]);
printTable([['timer to fan-out', late], ['webhooks, calm', calm], ['webhooks, in the burst', beside]].map(([latency, ms]) =>
    ({ latency, count: ms.length, 'p50 ms': percentile(ms, 0.5), 'p99 ms': percentile(ms, 0.99) })));
for (const [name, value] of Object.entries({
    timers_idle: idleWith / idleWithout,
    timers_latest_ms: Math.max(...late),
    timers_burst_p99: percentile(beside, 0.99) / percentile(calm, 0.99),
    timers_per_second: burst / burstSeconds,
})) console.log(`ratio ${name} ${value.toFixed(3)}`);
