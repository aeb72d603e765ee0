// dev/reconcile: does everything that an application commits arrive, everywhere, and nothing else? Commits come from
// pgbench and from a recorder of domain events; deliveries are taken at a webhook receiver, two brokers and subscribers of the
// stream; then both are compared (report.mjs). dev/reconcile starts this with a database and a Redis of its own.
import { parseArgs } from 'node:util';
import { now, sleep } from './clock.mjs';
import { BadEndpoints } from './endpoints.mjs';
import { outage } from './faults/network.mjs';
import { faultsNamed } from './faults/table.mjs';
import { commitTimes, committed, committedOrders, longestWait, openWork } from './ledger.mjs';
import { keepWriting, LEASE_MS, pgbenchRun, recorderRun } from './load.mjs';
import { Pace } from './pace.mjs';
import { account, exitCode, lastLine, percentile, table, withWaiting } from './report.mjs';
import { Schedule } from './schedule.mjs';
import { withSession } from './servers.mjs';
import { accountOrders, withOrders } from './shop_report.mjs';
import { roam } from './subscribers.mjs';
import { workersPrepare, workersRun } from './workers.mjs';
import { World } from './world.mjs';

const DRAIN_S = 60;
const DETAILS_MOST = 20;
const MEMORY_S = 300; // how long single deliveries are remembered, and how long the database keeps finished work
const SHOP_WRITERS = 2;
const TAKEOVER_MS = LEASE_MS + 5000;

const texts = ['seconds', 'rate', 'faults', 'seed', 'kills', 'outage', 'database-url', 'redis-url', 'binaries', 'other-build',
    'pgbench', 'directory', 'disk'];
const { values: options } = parseArgs({
    options: {
        ...Object.fromEntries(texts.map((name) => [name, { type: 'string' }])),
        'bad-endpoints': { type: 'boolean' },
        objects: { type: 'boolean' },
        values: { type: 'boolean' },
        yields: { type: 'boolean' },
        workers: { type: 'boolean' },
        'gateway-port': { type: 'string', multiple: true },
    },
});
const [seconds, rate, kills, outageSeconds] = [options.seconds, options.rate, options.kills, options.outage].map(Number);
const say = (text) => process.stderr.write(`${new Date().toISOString().slice(11, 19)} ${text}\n`);

const load = new AbortController(); // the end of the load
const pace = new Pace(rate, load.signal);
const world = new World(options);
const { servers, fleet, receiver, shop, problems } = world;
const extra = options['bad-endpoints'] ? new BadEndpoints(!options.faults) : null;

process.on('exit', () => {
    load.abort();
    fleet.kill();
});
for (const [signal, number] of Object.entries({ SIGHUP: 1, SIGINT: 2, SIGTERM: 15 })) {
    process.on(signal, () => process.exit(128 + number));
}

try {
    process.exit(await reconcile());
} catch (error) {
    say(`error: ${error instanceof RangeError ? error.message : error.stack}`);
    process.exit(2);
}

async function reconcile() {
    const schedule = new Schedule(world, faultsNamed(options.faults), options.seed, say);
    // --kills and --bad-endpoints read all attempts in the end.
    await world.start({ wired: options.faults || outageSeconds, retention: kills || extra ? '30d' : `${MEMORY_S}s` });
    if (extra) await withSession(world.logins.app, (client) => extra.add(client));
    if (options.workers) await workersPrepare(world);
    setInterval(() => world.channels.forEach((channel) => channel.fold(now() - MEMORY_S * 1000)), 10_000);

    const transactions = await loadRun(schedule);
    const expected = { ...await committed(servers), orders: shop && await committedOrders(servers) };
    if (shop) await world.expect('the backfills end', () => servers.value('select count(*) = 0 from rowbell.backfills'))
        .catch((error) => problems.push(error.message));
    const drained = await drain(expected);
    const open = await openWork(servers, extra?.stuck);
    for (const subscriber of world.subscribers) subscriber.close();
    const stopMs = await fleet.stop();
    say(`drained in ${drained.toFixed(1)} s; all six processes stopped in ${(stopMs / 1000).toFixed(1)} s`);

    const report = compare(expected);
    const tracked = await shop?.tracked.audit(servers, expected.orders);
    for (const { kind, text } of tracked?.faults ?? []) {
        report[kind]++;
        report.details.push(text);
    }
    print(report, transactions, await latencies());
    for (const line of schedule.summary()) console.log(line);
    if (pace.slowMs) console.log(`load: it yielded to a backlog for ${(pace.slowMs / 1000).toFixed(0)} s`);
    if (kills) await judgeTakeovers();
    if (options.values) {
        const { compared, differences } = await receiver.mirror.compare(servers);
        console.log(`row values: ${compared} changed rows were compared with their copies, and ${differences.length} differ`);
        problems.push(...differences.slice(0, DETAILS_MOST));
    }
    if (shop) {
        console.log(`orders: ${expected.orders.length} transactions were committed, and the tenants got ${report.orders.received} events`);
        if (report.orders.received === 0) problems.push('no event of an order was checked');
        console.log(`tracked types: the tenants got ${tracked.received} events, of which failovers lost ${tracked.undone}`);
        if (tracked.received === tracked.undone) problems.push('no event of a tracked type was checked');
    }
    if (extra) {
        const more = await extra.report(servers, expected.domain, (await commitTimes(servers)).domain);
        for (const line of more.lines) console.log(line);
        problems.push(...more.problems);
    }
    if (open.events + open.jobs + open.waiting + open.stopped > 0) {
        problems.push(`left in the queue: ${open.events} events, ${open.jobs} jobs, ${open.waiting} waiting, ${open.stopped} held or poisoned`);
    }
    problems.push(...fleet.problems, ...world.subscribers.flatMap((subscriber) => subscriber.problems));
    for (const problem of problems) console.log(`problem: ${problem}`);
    console.log(lastLine(withWaiting(report, open.events + open.jobs + open.waiting)));
    return exitCode(report) || (problems.length ? 1 : 0);
}

function compare(expected) {
    const channelsOf = (consumers) => consumers.map(({ channel }) => channel);
    const report = account(expected, receiver.channel, channelsOf(world.subscribers), channelsOf(world.brokers));
    return shop ? withOrders(report, accountOrders(expected.orders, shop.channels)) : report;
}

// Runs the application and the faults. Returns how the recorder's transactions ended.
async function loadRun(schedule) {
    say(`load: ${rate} transactions a second for at least ${seconds} s${options.faults ? `; --seed ${options.seed}` : ''}`);
    const transactions = { commit: 0, part: 0, rollback: 0, error: 0 };
    const mayFail = schedule.faults.some((fault) => fault.track === 'server');
    const keepRunning = (writer) => keepWriting(writer, load.signal, mayFail);
    const faults = Promise.all([schedule.run(kills || 1, now() + seconds * 1000), outageSeconds && outage(world, outageSeconds, say)]);
    await Promise.all([
        faults.then(() => load.abort()),
        options.yields && pace.yieldTo(backlog),
        keepRunning(() => pgbenchRun(options.pgbench, world.logins.app, pace.rate, pace.signal)),
        keepRunning(() => recorderRun(world.logins.app, Math.max(1, pace.rate / 10), transactions, pace.signal)),
        ...Array.from({ length: shop ? SHOP_WRITERS : 0 }, () =>
            keepRunning(() => shop.write(world.logins.app, Math.max(5, pace.rate / 20), pace.signal))),
        options.workers && workersRun(world, load.signal, mayFail),
        roam(world.subscribers.at(-1), world.gatewayUrls, load.signal),
    ]);
    await world.expect('the last commits end', () => servers.value(`select count(*) = 0 from pg_stat_activity where usename = 'reconcile_app'`));
    return transactions;
}

// Returns how many events and jobs are open. It fails while the database is down, or a fault has locked the queue.
async function backlog() {
    const open = await withSession({ connectionString: servers.databaseUrl, statement_timeout: 2000 },
        (client) => openWork(client, extra?.stuck));
    return open.events + open.jobs + open.waiting + open.stopped;
}

async function judgeTakeovers() {
    const { ms, jobs, interrupted } = await longestWait(servers);
    console.log(`${interrupted} attempts were interrupted; the longest wait of ${jobs} jobs was ${(ms / 1000).toFixed(1)} s `
        + `(lease ${LEASE_MS / 1000} s, limit ${TAKEOVER_MS / 1000} s)`);
    if (ms > TAKEOVER_MS) problems.push('a job waited longer than its lease and 5 s');
    if (interrupted < kills) problems.push(`${kills} kills interrupted only ${interrupted} attempts`);
}

// Waits until everything has arrived and nothing is in hand any more, at most DRAIN_S. Returns how long it took (s).
async function drain(expected) {
    const began = now();
    for (let said = began; now() < began + DRAIN_S * 1000; await sleep(500)) {
        const open = await openWork(servers, extra?.stuck);
        for (const broker of world.brokers) await broker.collect();
        const { lost } = compare(expected);
        if (lost === 0 && !extra?.missing(expected.domain) && open.events + open.jobs + open.waiting === 0) break;
        if (now() > said + 5000) {
            say(`draining: ${lost} deliveries missing, ${open.events} events and ${open.jobs + open.waiting} jobs in hand`);
            said = now();
        }
    }
    return (now() - began) / 1000;
}

// From the commit's timestamp to the first arrival, ms: of domain events by webhook, of updated accounts on the stream.
async function latencies() {
    const times = await commitTimes(servers);
    const waits = (channel, committedAt) => {
        const found = [];
        for (const [id, { change, at }] of channel.deliveries) {
            const from = committedAt(id, change);
            if (from !== undefined) found.push(at - from);
        }
        return found;
    };
    const onStream = (_, change) => times.changes.get(change);
    return {
        webhook: waits(receiver.channel, (id, change) => (change === null ? times.domain.get(id) : times.changes.get(change))),
        stream: world.subscribers.slice(0, -1).flatMap((subscriber) => waits(subscriber.channel, onStream)),
        roaming: waits(world.subscribers.at(-1).channel, onStream),
    };
}

function print(report, transactions, waits) {
    for (const line of report.details.slice(0, DETAILS_MOST)) console.log(line);
    if (report.details.length > DETAILS_MOST) console.log(`... and ${report.details.length - DETAILS_MOST} more`);
    console.log('');
    console.log(table(report));
    console.log('');
    for (const [name, values] of Object.entries(waits)) {
        const [p50, p99] = [50, 99].map((percent) => percentile(values, percent)?.toFixed(1) ?? '-');
        console.log(`commit to arrival, ${name}: p50 ${p50} ms, p99 ${p99} ms (${values.length})`);
    }
    console.log(`recorder: ${transactions.commit} commits, ${transactions.part} with a part rolled back, `
        + `${transactions.rollback} rollbacks, ${transactions.error} failed`);
    console.log(`connections: ${world.subscribers.map((each) => `${each.channel.name} ${each.opened}`).join(', ')}`);
    console.log(`committed = ${report.changes} row changes (webhook and stream) + ${report.domain} domain events (not on the stream)`);
}
