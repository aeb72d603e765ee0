// A night on call: nine incidents in one installation. For each, the test checks what status, doctor, the console and
// the alert rules say, types doctor's remedy, and checks that all four are quiet again and that no order is missing.
// ROWBELL_TEST_TRANSCRIPT=FILE appends what was typed and printed to that file.
//
// Time is skipped in two ways: rows are made older, and the rules see one real scrape as if it had lasted 15 minutes.
import assert from 'node:assert/strict';
import { appendFileSync, readFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { Installation, eventually } from './installation.mjs';
import { assertAlerts, root, rulesFile } from './promtool.mjs';

const site = new Installation();
const owed = []; // the orders that the partner must receive
let orders = 0;
let unmended = null; // the incident in progress

const QUIET = {
  status(status) {
    assert.deepEqual(status.failing, []);
    assert.equal(status.events_pending + status.events_poisoned + status.jobs_open + status.jobs_waiting + status.jobs_poisoned, 0);
    assert.deepEqual(programs(status), ['rowbell-dispatcher', 'rowbell-gateway', 'rowbell-relay']);
    assert.deepEqual(status.processes[0].shards, { webhook: 64 });
    for (const { version } of status.processes) assert.match(version, /^\d+\.\d+\.\d+/);
  },
  doctor: [],
  alerts: [],
};

const programs = status => status.processes.map(process => process.program);
const webhooks = status => status.backlog.find(row => row.lane === 'webhook');
const tenMinutesPass = () => site.sql(`update rowbell.events set occurred_at = occurred_at - interval '10 minutes'`);
const allOrdersArrive = () => eventually(() => assert.deepEqual(owed.filter(order => !site.partner.orders.has(order)), []));

function note(text) {
  if (process.env.ROWBELL_TEST_TRANSCRIPT) appendFileSync(process.env.ROWBELL_TEST_TRANSCRIPT, `${text}\n`);
}

async function type(line, status = 0) {
  const result = await site.type(line);
  note(`$ ${line}\n${result.output}${result.errors}`);
  assert.equal(result.status, status, `${line}\n${result.output}${result.errors}`);
  return result.output;
}

function recordOrder(data) {
  const order = ++orders;
  site.sql(`select rowbell.record('order.paid', 'order/${order}', '${JSON.stringify({ order, ...data })}')`);
  return order;
}

function sell(count = 1) {
  for (let i = 0; i < count; i++) owed.push(recordOrder({ vip: true }));
}

// promtool is slow, so it gets only the metrics that the rules name, and runs again only if a gauge has changed.
async function alertsBecome(firing) {
  const rules = readFileSync(rulesFile, 'utf8');
  const verdicts = new Map();
  await eventually(async () => {
    const samples = Object.entries(await site.scrape()).filter(([name]) => rules.includes(name.split('{')[0]));
    const series = Object.fromEntries(samples.map(([name, value]) => [name, `${Math.round(value)}+0x15`]));
    const gauges = JSON.stringify(series, (name, values) => (name.includes('_total{') ? null : values));
    if (!verdicts.has(gauges)) verdicts.set(gauges, Promise.resolve([{ series, at: '15m', firing }]).then(assertAlerts));
    await verdicts.get(gauges);
  });
  note(`alerts: ${firing.join(', ') || 'none'}`);
}

// Waits until every source says what is expected. Returns the console's findings.
async function observe(expected) {
  await alertsBecome(expected.alerts);
  const askCli = async command => JSON.parse((await site.type(`rowbell ${command} --json`)).output);
  let findings;
  for (const ask of [askCli, command => site.askConsole(command)]) {
    await eventually(async () => {
      expected.status(await ask('status'));
      findings = await ask('doctor');
      const lines = findings.map(found => `${found.severity} ${found.problem}: ${found.subject} (${found.detail})`);
      assert.equal(lines.length, expected.doctor.length, lines.join('\n'));
      lines.forEach((line, i) => assert.match(line, expected.doctor[i]));
    });
  }
  note(`console: ${JSON.stringify(findings)}\n`);
  return findings;
}

// Returns the first finding, with its remedy as doctor prints it.
async function diagnose(t, expected) {
  assert.equal(unmended, null, 'an earlier incident was not mended');
  unmended = t.name;
  note(`\n======== ${t.name}\n`);
  const [worst] = await observe(expected);
  await type('rowbell status');
  const [, printed] = /^ {4}(.*)$/m.exec(await type('rowbell doctor', 5));
  assert.equal(printed, worst.remedy);
  return worst;
}

async function mend({ remedy }) {
  await type(remedy);
  await allOrdersArrive();
  await observe(QUIET);
  assert.equal(await type('rowbell doctor'), 'nothing is wrong\n');
  unmended = null;
}

before(async () => {
  await site.open();
  sell();
  await allOrdersArrive();
  await observe(QUIET);
});
after(() => site.close());

test('night: the endpoint is down', async t => {
  site.partner.down = true;
  sell(3);
  const finding = await diagnose(t, {
    status(status) {
      assert.equal(webhooks(status).waiting, 3);
      for (const partner of [status.failing[0], status.subscriptions[0]]) {
        assert.equal(partner.health, 'failing');
        assert.ok(partner.last_error);
        assert.ok(Date.parse(partner.failing_since) < Date.now() && Date.now() < Date.parse(partner.next_try_at));
      }
    },
    doctor: [/^warning failing: subscription partner \(since .*, last error: .*; 3 undelivered, next try at /],
    alerts: ['RowbellSubscriptionFailing'],
  });
  assert.match(await type('rowbell subscription list'), /^partner .* failing /m);
  site.partner.down = false;
  await mend(finding);
});

test('night: the partner has the wrong secret', async t => {
  site.partner.secret = 'whsec_d3Jvbmc=';
  sell(2);
  const finding = await diagnose(t, {
    status(status) {
      assert.equal(webhooks(status).waiting, 2);
      assert.match(status.failing[0].last_error, /401/);
    },
    doctor: [/^warning failing: subscription partner \(since .*401.*; 2 undelivered, next try at /],
    alerts: ['RowbellSubscriptionFailing'],
  });
  assert.match(finding.advice, /right secret/);
  site.partner.secret = site.secret;
  await mend(finding);
});

test('night: the partner has the wrong secret, and its answer ends the retries', async t => {
  await type('rowbell subscription set partner --status 401=reject');
  site.partner.secret = 'whsec_d3Jvbmc=';
  sell(2);
  await eventually(async () => { // the first attempts may come before the dispatcher knows the rule
    await site.type('rowbell job requeue --subscription partner --state waiting');
    assert.equal(site.sql('select jobs_poisoned from rowbell.status'), '2');
  });
  const finding = await diagnose(t, {
    status(status) {
      assert.equal(webhooks(status).poisoned, 2);
      assert.match(status.failing[0].last_error, /401/);
      assert.equal(status.failing[0].next_try_at, null);
    },
    doctor: [/^warning poisoned: jobs of partner \(2: http_4xx; failing since .*401/],
    alerts: ['RowbellJobsPoisoned', 'RowbellSubscriptionFailing'],
  });
  assert.match(finding.advice, /right secret/);
  await type(finding.remedy, 1); // too early, so it requeues nothing
  assert.equal(site.sql('select jobs_poisoned from rowbell.status'), '2');
  site.partner.secret = site.secret;
  await mend(finding);
});

test('night: a condition has no result', async t => {
  await type(`rowbell subscription set partner --condition '$.vip'`);
  sell();
  const unwanted = recordOrder({});
  const finding = await diagnose(t, {
    status: status => assert.deepEqual([webhooks(status).poisoned, status.failing], [1, []]),
    doctor: [/^warning poisoned: jobs of partner \(1: condition\)/],
    alerts: ['RowbellJobsPoisoned'],
  });
  assert.equal((await site.scrape())['rowbell_condition_jobs_poisoned_total{instance="relay"}'], 1);
  assert.deepEqual(finding.commands, [
    ['subscription', 'set', 'partner', '--condition', '$."vip" == true'],
    ['job', 'requeue', '--subscription', 'partner', '--class', 'condition'],
  ]);
  await mend(finding);
  assert.ok(!site.partner.orders.has(unwanted));
});

test('night: the relay has stopped', async t => {
  await site.stop('relay');
  sell(2);
  tenMinutesPass();
  await mend(await diagnose(t, {
    status(status) {
      assert.deepEqual(programs(status), ['rowbell-dispatcher', 'rowbell-gateway']);
      assert.ok(status.events_pending >= 2 && status.oldest_due_seconds >= 600);
    },
    doctor: [/^critical no process: rowbell-relay/, /^warning backlog: events/],
    alerts: ['RowbellBacklogOld', 'RowbellNoRelay'],
  }));
});

test('night: the dispatcher has stopped', async t => {
  await site.stop('dispatcher');
  sell(2);
  tenMinutesPass();
  await mend(await diagnose(t, {
    status(status) {
      assert.deepEqual(programs(status), ['rowbell-gateway', 'rowbell-relay']);
      assert.ok(webhooks(status).due === 2 && status.oldest_due_seconds >= 600);
    },
    doctor: [/^critical no process: rowbell-dispatcher/, /^warning backlog: jobs of partner/],
    alerts: ['RowbellNoDispatcher'],
  }));
});

test('night: the gateway has stopped', async t => {
  await site.stop('gateway');
  await mend(await diagnose(t, {
    status: status => assert.deepEqual(status.gateways, []),
    doctor: [/^critical no process: rowbell-gateway/],
    alerts: [], // RowbellNoGateway needs an earlier scrape: see rules.test.mjs
  }));
});

test('night: Redis has stopped', async t => {
  await site.stop('redis');
  sell();
  await allOrdersArrive();
  await mend(await diagnose(t, {
    status: status => assert.deepEqual(status.processes.map(process => process.redis), [false, false, null]),
    doctor: [/^warning not connected: Redis \(rowbell-dispatcher \d+ on .*, rowbell-gateway \d+ on /],
    alerts: ['RowbellRedisDisconnected'],
  }));
});

test('night: an event is poisoned', async t => {
  // Its fan-out violates a constraint. It starts with four failures, which skips 30 s of retries.
  site.sql(`alter table rowbell.events alter fanout_attempts set default 4,
    add constraint mistake check (fanned_out_at is null or subject <> 'order/${orders + 1}')`);
  sell(2);
  const finding = await diagnose(t, {
    status: status => assert.equal(status.events_poisoned, 1),
    doctor: [/^warning poisoned: events \(1 could not be fanned out\)/],
    alerts: ['RowbellEventsPoisoned'],
  });
  assert.match(finding.advice, /mistake/);
  site.sql('alter table rowbell.events alter fanout_attempts set default 0, drop constraint mistake');
  await mend(finding);
});

test('night: the clock of the dispatcher is wrong', async t => {
  site.setClock('+3600');
  sell();
  await allOrdersArrive();
  await mend(await diagnose(t, {
    status: status => assert.ok(status.processes[0].clock_offset_seconds > 3500),
    doctor: [/^warning clock is wrong: rowbell-dispatcher \d+ on .* \(\+3\d{3} s from/],
    alerts: ['RowbellClockWrong'],
  }));
});

test('night: every command of the runbook runs', async () => {
  const blocks = [...readFileSync(`${root}docs/operations/runbook.md`, 'utf8').matchAll(/^```sh\n(.*?)\n```/gms)];
  for (const line of new Set(blocks.flatMap(([, block]) => block.split('\n')))) {
    const { status, errors } = await site.type(line);
    assert.equal(status, 0, `${line}\n${errors}`);
  }
});
