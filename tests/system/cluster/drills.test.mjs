// Failovers, silent partitions and a deploy, under load (G2, G4, G5, G6, G9, G10). README.md describes the drills.
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { now } from '../reconcile/clock.mjs';
import { evidence, expectLog } from '../reconcile/faults/evidence.mjs';
import { forgetLost, idsSince, markOf } from '../reconcile/faults/postgres.mjs';
import { delayMs } from '../reconcile/report.mjs';
import { withSession } from '../reconcile/servers.mjs';
import { deliveries, firstWrite } from './deliveries.mjs';
import { Network } from './network.mjs';
import { Patroni } from './patroni.mjs';
import { Site } from './site.mjs';

const FAILOVER_LIMIT_MS = 20_000;
const CUT_LIMIT_MS = 40_000;
const AIM_MS = 5000;
const DETAILS_MOST = 20;
const ALL_WAYS = ['haproxy', 'hosts', 'pooler'];

const network = new Network();
const patroni = new Patroni(network);
const running = new Map(); // way -> Site
const told = new Set(); // the accounts cover the whole run, but a difference fails only the drill that caused it

const each = (items, act) => Promise.all(items.map(act));
const seconds = (ms) => (ms / 1000).toFixed(1);

before(() => patroni.start());
after(async () => {
    for (const { fleet, workers } of running.values()) for (const processes of [fleet, workers]) processes.kill();
    await each(network.machines, (machine) => network.crash(machine));
});

// strike(sites) causes the fault, waits until everything flows again, and returns for each site {sign, began, ended}:
// its evidence, and the period whose deliveries are measured. Without `began`, the delay is the longest wait.
async function drill({ name }, ways, limitMs, strike) {
    console.log(name);
    for (const way of ways.filter((way) => !running.has(way))) {
        running.set(way, new Site(patroni, way));
        await running.get(way).start();
    }
    const sites = ways.map((way) => running.get(way));
    await patroni.whole();
    await each(sites, (site) => site.ready().then(() => site.divided()));

    const load = new AbortController();
    const loaded = now();
    const writing = each(sites, (site) => site.write(load.signal));
    let results;
    try {
        await each(sites, (site) => site.flowing());
        results = await strike(sites);
    } finally {
        network.heal();
        load.abort();
        await writing;
    }
    const faults = [];
    for (const [i, site] of sites.entries()) faults.push(...await judge(site, { loaded, ...results[i] }, limitMs));
    assert.deepEqual(faults.slice(0, DETAILS_MOST), []);
}

// Prints the site's result, and returns what went wrong there.
async function judge(site, { sign, loaded, began, ended = Infinity }, limitMs) {
    await site.caughtUp();
    const kinds = await deliveries(site);
    const accounts = kinds.flatMap((kind) => kind.accounts);
    const faults = [...accounts.flatMap(({ details }) => details),
        ...[site, site.fleet, site.workers, ...site.subscribers].flatMap(({ problems }) => problems)]
        .map((fault) => `${site.way}: ${fault}`).filter((fault) => !told.has(fault) && told.add(fault));

    const delays = kinds.map(({ kind, waits }) => {
        const measured = waits.filter(({ since, at }) => since > loaded && since < ended && at > (began ?? 0));
        assert.ok(measured.length > 0, `${site.way}: ${kind} had no delivery to measure`);
        const ms = began ? delayMs(measured, began) : Math.max(...measured.map(({ since, at }) => at - since));
        return { kind, ms };
    });
    const over = (ms) => delays.filter((delay) => delay.ms > ms).map(({ kind }) => kind).join(', ');
    const verdict = (what, ms) => `${what} ${ms / 1000} s ${over(ms) ? `missed by ${over(ms)}` : 'met'}`;
    const total = (name) => `${name} ${accounts.reduce((sum, account) => sum + account[name], 0)}`;
    console.log(`  ${site.way.padEnd(11)}` + [
        sign,
        `delay in s: ${delays.map(({ kind, ms }) => `${kind} ${seconds(ms)}`).join(', ')}`,
        [['lost', 'foreign', 'false_resets'].map(total).join(' '), verdict('limit', limitMs), verdict('aim', AIM_MS)]
            .join('; '),
    ].join(`\n${' '.repeat(13)}`));
    if (process.env.ROWBELL_TEST_TIMED && over(limitMs)) faults.push(`${site.way}: ${verdict('limit', limitMs)}`);
    return faults;
}

// Twice, because the first time may only work off the backlog.
const flowsAgain = (site) => site.flowing().then(() => site.flowing());

// ---- failovers ------------------------------------------------------------------------------------------------------

// What the metrics say about the loss of a failover after that time, if anything.
async function lossReported(site, time) {
    const metrics = (await each(site.fleet.of('dispatcher'), (member) => site.metrics(member))).join('');
    return [...metrics.matchAll(/^rowbell_failover_timestamp_seconds\{loss="(\w+)"\} (\S+)$/gm)]
        .find(([, , noticed]) => noticed * 1000 > time)?.[1];
}

// Waits for the failover that `cause` begins, until Rowbell has reported it and everything flows from the new primary.
async function failOver(sites, cause) {
    const struck = now();
    const reconnected = sites.map(({ fleet }) => expectLog(fleet, 'db_connected', fleet.members.length));
    await cause();
    const timeline = await patroni.promoted();
    for (const site of running.values()) site.follow();
    return each(sites, async (site, i) => {
        await site.flowing();
        await reconnected[i]();
        const loss = await evidence(`a report of the failover in ${site.way}`, () => lossReported(site, struck), 500);
        await flowsAgain(site);
        const sign = `${patroni.primary} leads timeline ${timeline}, all processes reconnected; loss reported: ${loss}`;
        return { sign, loss, began: await firstWrite(site), ended: now() };
    });
}

// A switchover loses no commit, so the accounts excuse nothing.
const switchOver = (sites) => failOver(sites, () => patroni.switchOver());

// Any other failover may lose commits: those that the former primary has, and the new one lacks.
async function failOverAfter(sites, cause) {
    await patroni.shortenLease();
    const marks = await each(sites, markOf);
    await patroni.whole(); // so that nothing before the marks is lost
    const results = await failOver(sites, () => cause(patroni.primary));
    const had = await patroni.inspectFormer(
        (url) => each(sites, (site, i) => withSession(url(site.way), (client) => idsSince(client, marks[i]))));
    return each(sites, async (site, i) => {
        await site.collect();
        const { lost, undone } = await forgetLost(site, marks[i], had[i]);
        const sign = `${results[i].sign}; events and entries lost: ${lost.size}`;
        return { ...results[i], sign, lost, undone };
    });
}

const dropped = () => evidence('dropped packets', () => network.dropped());

// ---- one process is cut off -----------------------------------------------------------------------------------------

// Cuts the process off from the database, until everything flows without it and `noticed` has resolved.
async function cutOff(site, member, noticed) {
    const began = now();
    network.cut(member.name, patroni.machines);
    await flowsAgain(site);
    const sign = `${member.name} ${await noticed()}; ${await dropped()} packets were dropped`;
    const ended = now();
    await site.flowing();
    network.heal();
    await site.ready();
    await site.flowing();
    return [{ sign, began, ended }];
}

// Cuts off the process of that program for which `isBusy` holds. It must say that it cannot work.
const cutOffBusy = (program, role, isBusy) => async ([site]) => {
    const member = await evidence(`a ${program} that ${role}`, async () => {
        const busy = await each(site.fleet.of(program), (member) => isBusy(site, member));
        return busy.includes(true) && site.fleet.of(program)[busy.indexOf(true)];
    });
    assert.equal(await site.gauge(member, 'rowbell_working'), 1);
    return cutOff(site, member, async () => {
        await site.expect(`${member.name} says so`, async () => await site.gauge(member, 'rowbell_working') === 0);
        return `${role}, and then had rowbell_working 0`;
    });
};

const isOnDuty = async ({ fleet }, member) =>
    (await fleet.log(member)).match(/(?<=in_reserve=)\w+/g)?.at(-1) !== 'true';
const hasClients = async (site, member) => await site.gauge(member, 'rowbell_stream_subscribers') > 0;

async function cutOffWorker([site]) {
    writeFileSync(`${site.folder}/hold`, '');
    const worker = await evidence('a job in hand',
        () => site.workers.members.find(({ name }) => existsSync(`${site.folder}/held-by-${name}`)));
    return cutOff(site, worker, () => 'held a job');
}

// ---- a deploy -------------------------------------------------------------------------------------------------------

async function deploy([site]) {
    const replaced = [];
    for (const fleet of [site.fleet, site.workers]) {
        for (const member of fleet.members) {
            const { pid } = member.child;
            await fleet.restart(member, 'SIGTERM');
            await site.ready();
            await site.flowing();
            assert.notEqual(member.child.pid, pid);
            replaced.push(member);
        }
    }
    await site.expect('both subscribers reconnect', () => site.subscribers.every(({ opened }) => opened > 1));
    return [{ sign: `${replaced.length} processes were replaced after SIGTERM; the delay is the longest wait` }];
}

// ---- the drills -----------------------------------------------------------------------------------------------------
// dev/cluster reads the names, and uses them as patterns.
// In this order, the primary that vanishes is the first host of the list.

test('the short drill: a switchover behind HAProxy', (t) => drill(t, ['haproxy'], FAILOVER_LIMIT_MS, switchOver));

test('a dispatcher is cut off', (t) => drill(t, ['haproxy'], CUT_LIMIT_MS,
    cutOffBusy('dispatcher', 'appended to the stream', isOnDuty)));

test('a relay is cut off', (t) => drill(t, ['haproxy'], CUT_LIMIT_MS, cutOffBusy('relay', 'was on duty', isOnDuty)));

test('a gateway is cut off', (t) => drill(t, ['haproxy'], CUT_LIMIT_MS,
    cutOffBusy('gateway', 'had clients', hasClients)));

test('a worker is cut off', (t) => drill(t, ['haproxy'], CUT_LIMIT_MS, cutOffWorker));

test('a rolling deploy', (t) => drill(t, ['haproxy'], FAILOVER_LIMIT_MS, deploy));

test('failover: a switchover', (t) => drill(t, ALL_WAYS, FAILOVER_LIMIT_MS, switchOver));

test('failover: the primary vanishes', (t) => drill(t, ALL_WAYS, FAILOVER_LIMIT_MS, (sites) =>
    failOverAfter(sites, async (primary) => {
        network.cut(primary, network.machines.filter((machine) => machine !== primary));
        await network.crash(primary);
        await dropped();
    })));

test('failover: the primary is killed', (t) => drill(t, ALL_WAYS, FAILOVER_LIMIT_MS, (sites) =>
    failOverAfter(sites, (primary) => network.crash(primary))));

test('failover: the primary is isolated', (t) => drill(t, ALL_WAYS, FAILOVER_LIMIT_MS, async (sites) => {
    const results = await failOverAfter(sites, (primary) => network.cut(primary, ['etcd', patroni.standby]));
    return each(sites, async (site, i) => {
        const { lost, undone, loss } = results[i];
        assert.ok(undone.every((count) => count > 0), `${site.way}: consumers had ${undone} of the lost commits`);
        for (const { channel } of site.subscribers) {
            if (!channel.resets.some(({ from }) => lost.has(from))) site.problems.push(`${channel.name} got no reset`);
        }
        assert.equal(loss, 'certain', `${site.way}: the operator must be told of the loss`);
        return results[i];
    });
}));
