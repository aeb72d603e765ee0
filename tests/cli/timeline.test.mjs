// The way from an application's write to its deliveries: in `event show` and `job show`, and in the metrics.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { openReceiver } from '../support/receiver.mjs';
import { freePort, until } from '../support/world.mjs';
import { HANG, project } from './apply/project.mjs';

/** @typedef {import('node:test').TestContext} TestContext */

const TRACE = '0af7651916cd43dd8448eb211c80319c', TRACEPARENT = `00-${TRACE}-b7ad6b7169203331-01`;
const TABLES = `create table orders (id int primary key, status text, note text);
  create table lines (id int primary key, order_id int references orders, amount int); create index on lines (order_id);
  insert into orders select n, 'open' from generate_series(1, 3) n; insert into lines values (1, 1, 1), (2, 2, 1), (3, 1, 1)`;
const PAID = 'order.paid: {webhook: true, from: orders, becomes: {status: paid}, columns: [status]}';
const JOIN = 'join: [lines.amount]';

/** @param {TestContext} t @param {string} types @param {string} subscriptions */
async function openShop(t, types, subscriptions) {
  /** @type {import('node:child_process').ChildProcess[]} */
  const children = [];
  t.after(() => Promise.all(children.map(child => child.kill() && once(child, 'close'))));
  const p = await project(t, TABLES);
  Object.assign(p.env, { ROWBELL_ALLOW_EGRESS: '127.0.0.1', ROWBELL_ALLOW_CUSTOMER_EGRESS: '127.0.0.1' });
  await p.apply(`tables: {orders: {context: true}, lines: {}}\ntypes:\n  ${types}\nsubscriptions:\n  ${subscriptions}\n`);
  const port = await freePort();
  const json = async (/** @type {string[]} */ ...words) => JSON.parse((await p.exits(0, ...words, '--json')).out);
  const scrape = () => fetch(`http://127.0.0.1:${port}/metrics`).then(answer => answer.text(), () => '');
  const metric = async (/** @type {string} */ series) =>
    Number((await scrape()).split('\n').find(line => line.startsWith(`rowbell_${series} `))?.split(' ').at(-1));
  return {
    ...p, json, scrape, metric,
    reaches: (/** @type {string} */ series, /** @type {number} */ value) =>
      until(`${series} to be ${value}`, async () => await metric(series) === value),
    start: () => children.push(spawn('rowbell-relay', [], { env: p.env, stdio: 'ignore' }),
      spawn('rowbell-dispatcher', ['--admin-listen', `127.0.0.1:${port}`], { env: p.env, stdio: 'ignore' })),
    /** The seq of the newest event of a type. @param {string} type */
    last: type => p.sql(`select max(seq) from rowbell.events where type_id = (select id from rowbell.event_types where type = '${type}')`),
    /** As if all processes had been down for a minute since the writes. */
    age: () => p.sql(`update rowbell.events set occurred_at = occurred_at - interval '1 minute' where fanned_out_at is null`),
  };
}

/** @param {{ timeline: { step: string }[] }} shown */
const steps = ({ timeline }) => timeline.map(({ step }) => step).join(' ');

test('a late object does not look on time, in its timeline or in the histogram', HANG, async t => {
  let requests = 0;
  const receiver = await openReceiver(t, () => [requests++ === 0 ? 500 : 200, {}, '']);
  const p = await openShop(t, PAID, `mail: {kind: worker, types: [order.paid]}
  partner: {kind: webhook, url: '${receiver.url}/', allow_http: true, types: [order.paid], retry: [1s]}`);
  p.sql(`select set_config('rowbell.traceparent', '${TRACEPARENT}', false); update orders set status = 'paid' where id = 1`);
  const change = p.last('orders.update');
  p.age();
  const pending = await p.json('event', 'show', change);
  assert.equal(steps(pending), 'write relay');
  assert.ok(pending.timeline[1].open && pending.timeline[1].seconds >= 60);

  p.start();
  await until('the worker to finish', () =>
    p.sql(`select count(rowbell.worker_complete(array[token])) from rowbell.worker_fetch('mail')`) === '1');
  const object = p.last('order.paid');
  await until('the delivery', async () => (await p.json('job', 'show', 'partner', object)).state === 'delivered');
  const job = await p.json('job', 'show', 'partner', object);
  assert.match(steps(job), /^write relay builder (relay )?queue attempt retry attempt$/);
  assert.deepEqual([job.occurred_at, job.timeline[0].at], [pending.occurred_at, pending.occurred_at]);
  assert.deepEqual([job.trace, job.made_from], [TRACEPARENT, Number(change)]);
  assert.ok(job.timeline[1].seconds >= 60 && job.timeline.at(-1).total >= 60);
  assert.deepEqual(job.timeline.filter((/** @type {any} */ it) => it.step === 'attempt').map((/** @type {any} */ it) => it.detail),
    ['1: http_5xx, 500', '2: delivered, 200']);
  assert.match((await p.exits(0, 'job', 'show', 'partner', object)).out, /^timeline\n.*\n.* write .*orders\.update orders\/1$/m);
  assert.match((await p.json('event', 'show', change, '--subscription', 'partner')).skipped[0].detail, /see the object events/);
  assert.deepEqual((await p.json('event', 'show', change)).objects.map((/** @type {any} */ it) => [it.seq, it.inferred]),
    [[Number(object), false]]);

  p.sql(`update orders set note = 'without a trace' where id = 2`);
  for (const text of [TRACE, TRACE.toUpperCase(), `00-${TRACE}-1111111111111111-00`]) {
    assert.deepEqual((await p.json('event', 'list', '--search', text)).map((/** @type {any} */ it) => [it.seq, it.occurred_at]),
      [[Number(object), pending.occurred_at], [Number(change), pending.occurred_at]]);
  }
  assert.deepEqual(await p.json('event', 'list', '--search', TRACE.replace('0', '1')), []);

  for (const lane of ['webhook', 'worker']) {
    await p.reaches(`own_delivery_delay_seconds_count{lane="${lane}"}`, 1);
    assert.equal(await p.metric(`delivery_delay_seconds_bucket{lane="${lane}",le="60"}`), 0);
  }
  await until('the lane objects', async () => await p.metric('delivery_delay_seconds_sum{lane="objects"}') >= 60);
  assert.ok(await p.metric('attempts_total{lane="objects",class="delivered"}') >= 1);
  assert.equal(await p.metric('attempts_total{lane="index",class="delivered"}'), 0);
  assert.equal(await p.metric('queue_attempts_total{subscription="partner",outcome="failed"}'), 1);
  assert.equal(await p.metric('queue_attempts_total{subscription="mail",outcome="delivered"}'), 1);
  assert.ok(await p.metric('delivery_delay_seconds_sum{lane="sse"}') >= 60);
});

for (const [kind, track] of [['builder', ''], ['tracker', ', track: true']]) {
  test(`a change leads to the events that a ${kind} has made of it, or says why there are none`, HANG, async t => {
    const p = await openShop(t, `order.saved: {from: orders, columns: [status], ${JOIN}${track}}
  ${PAID}`, 'mail: {kind: worker, types: [order.*]}');
    const name = kind === 'builder' ? 'objects.orders' : 'tracked.orders';
    const objects = async (/** @type {string} */ seq, builder = name) => (await p.json('event', 'show', seq)).objects
      .filter((/** @type {any} */ it) => it.builder === builder && (it.type !== 'order.paid'))
      .map((/** @type {any} */ it) => it.reason ?? `${it.type} ${it.subject}${it.inferred ? '?' : ''}`).join();
    const settled = async (/** @type {string} */ seq, builder = name) => {
      await until('the build', async () => !['', 'pending'].includes(await objects(seq, builder)));
      return objects(seq, builder);
    };
    const seqs = (/** @type {string} */ writes) => {
      const before = p.sql('select coalesce(max(seq), 0) from rowbell.events');
      p.sql(writes);
      return p.sql(`select seq from rowbell.events where seq > ${before} and op is not null and data is null order by key, seq`).split('\n');
    };
    p.start();
    await until('the first walk', () => p.sql('select count(*) from rowbell.trackers where begun_at is null') === '0');
    await p.exits(0, 'subscription', 'pause', name);
    const [first, other, second] = seqs('update lines set amount = 2');
    await until('the fan-out', async () => await objects(first) === 'pending');
    await p.exits(0, 'subscription', 'resume', name);
    assert.deepEqual([await settled(first), await settled(second), await settled(other)],
      ['order.saved orders/1', 'order.saved orders/1', 'order.saved orders/2']);
    const object = await p.json('event', 'show', p.last('order.saved'));
    assert.ok([first, other, second].includes(String(object.made_from)));
    assert.match(steps(object), /^write relay builder (relay )?queue$/);

    if (kind === 'tracker') {
      const [undone] = seqs(`update lines set amount = 3 where id = 2; update lines set amount = 2 where id = 2;
        update orders set note = 'not in the object' where id = 3`).slice(-1);
      assert.equal(await settled(undone), 'unchanged');
      const [later] = seqs(`update orders set status = 'sent' where id = 3`);
      assert.equal(await settled(later), 'order.saved orders/3');
      assert.equal(await objects(undone), 'unchanged', 'a later event of its object is not made from it');
      assert.equal(await settled(later, 'objects.orders'), 'unwanted');
    }
  });
}

test("status counts a late builder as objects, and doctor's remedies name only what a builder has", HANG, async t => {
  const p = await openShop(t, PAID, 'mail: {kind: worker, types: [order.paid]}');
  p.sql(`update orders set status = 'paid' where id = 1; update rowbell.events set occurred_at = now() - interval '8 days'`);
  p.sh('rowbell-relay --once');
  assert.equal(p.sql(`select lane from rowbell.lane_backlog(10) where due > 0 and lane <> 'sse'`), 'objects');
  const findings = JSON.parse((await p.exits(5, 'doctor', '--json')).out).map((/** @type {object} */ it) => JSON.stringify(it));
  const ofBuilder = findings.filter((/** @type {string} */ it) => it.includes('objects.orders'));
  assert.match(ofBuilder.join(), /It builds object events/);
  assert.match(ofBuilder.join(), /Resume the builder/);
  assert.doesNotMatch(ofBuilder.join(), /\brate\b|receiver|max_in_flight|expire-after/);
});

test("a failed job hides no backlog, and a queue's gauges count what a worker could fetch", HANG, async t => {
  const p = await openShop(t, 'mail.due: {}', `mail: {kind: worker, types: [mail.due], retry: [1h]}`);
  p.sql(`select rowbell.add_worker('of_a_tenant', '{mail.due}', 'acme')`);
  const jobs = (/** @type {string} */ state) => `queue_jobs{subscription="mail",state="${state}"}`;
  const fetch = (/** @type {string} */ call) => p.sql(`select ${call} from rowbell.worker_fetch('mail', 1, '1 hour')`);
  p.start();
  await p.reaches(jobs('ready'), 0);
  p.sql(`select rowbell.record('mail.due', 'mail/' || n) from generate_series(1, 5) n`);
  await until('the jobs', () => p.sql('select count(*) from rowbell.jobs') === '5');
  fetch(`rowbell.worker_fail(token, 'no such mailbox')`);
  const token = fetch('token');
  assert.equal(steps(await p.json('job', 'show', 'mail', p.sql('select event_seq from rowbell.jobs where lease_until is not null'))), 'write relay attempt');
  p.sql(`update rowbell.events set occurred_at = occurred_at - interval '2 minutes'`);
  await until('the age', async () => await p.metric('queue_oldest_due_age_seconds{subscription="mail"}') >= 120);
  assert.deepEqual(await Promise.all(['ready', 'running', 'waiting'].map(state => p.metric(jobs(state)))), [3, 1, 1]);
  assert.equal(await p.metric('backlog_due_jobs{lane="worker"}'), 4);
  assert.ok(await p.metric('own_oldest_due_age_seconds{lane="worker"}') >= 120);
  assert.equal(p.sql('select rowbell.alert_backlog(jobs_ms => 60000)'), '1');
  assert.doesNotMatch(await p.scrape(), /of_a_tenant/);

  // Once the failure is counted, the period in which the running attempt began is over, or ends with the next count.
  await p.reaches('queue_attempts_total{subscription="mail",outcome="failed"}', 1);
  p.sql(`update rowbell.jobs_waiting set run_at = now()`);
  await p.reaches(jobs('ready'), 4);
  assert.equal(await p.metric(jobs('waiting')), 0);
  p.sql(`select rowbell.worker_complete('{${token}}')`);
  await p.reaches('queue_attempts_total{subscription="mail",outcome="delivered"}', 1);
  await p.exits(0, 'subscription', 'pause', 'mail');
  await p.reaches(jobs('ready'), 0);
  await p.exits(0, 'subscription', 'remove', 'mail', '--yes');
  await until('its series to end', async () => !(await p.scrape()).includes('subscription="mail"'));
});

test("the own delay leaves out customers' endpoints, and no delay counts a replay", HANG, async t => {
  const receiver = await openReceiver(t, () => [200, {}, '']);
  const p = await openShop(t, 'mail.due: {webhook: true}', `mail: {kind: worker, types: [mail.due]}
  theirs: {kind: webhook, url: '${receiver.url}/', allow_http: true, types: [mail.due], scope: acme}`);
  p.sql(`update rowbell.subscriptions set customer = 'acme' where name = 'theirs'`);
  const work = () => until('a job', () =>
    p.sql(`select count(rowbell.worker_complete(array[token])) from rowbell.worker_fetch('mail', 1)`) === '1');
  p.sql(`select rowbell.record('mail.due', 'mail/1', '{}', 'acme')`);
  p.start();
  await work();
  p.sql(`select rowbell.replay('mail', now() - interval '1 hour', again => true)`);
  await work();
  await p.reaches('queue_attempts_total{subscription="mail",outcome="delivered"}', 2);
  await p.reaches('delivery_delay_seconds_count{lane="webhook"}', 1);
  assert.equal(await p.metric('own_delivery_delay_seconds_count{lane="webhook"}'), 0);
  assert.equal(await p.metric('delivery_delay_seconds_count{lane="worker"}'), 1);
  assert.doesNotMatch(await p.scrape(), /theirs/);
});

test("the own delay counts no old event of a new subscription, no requeue, and no tenant's subscription", HANG, async t => {
  const p = await openShop(t, 'mail.due: {}', 'mail: {kind: worker, types: [mail.due]}');
  p.sql(`select rowbell.add_worker('late', '{mail.due}', all_scopes => true), rowbell.add_worker('theirs', '{mail.due}', 'acme'),
                rowbell.add_worker('requeued', '{mail.due}', all_scopes => true), rowbell.record('mail.due', 'mail/1', '{}', 'acme');
    select from rowbell.make_jobs();
    update rowbell.subscriptions set created_at = now() + interval '1 hour' where name = 'late';
    insert into rowbell.attempts (subscription_id, event_seq, attempt, started_at, class, manual)
      select s.id, (select max(seq) from rowbell.events), a.*
        from rowbell.subscriptions s, lateral (values (1, now() - interval '1 minute', 'failed', true),
          (case s.name when 'requeued' then 2 else 1 end, now() - interval '1 minute', 'delivered', false)) as a (attempt, at, class, manual)
       where s.kind = 'worker' and (s.name = 'requeued' or not a.manual)`);
  assert.equal(p.sql(`select string_agg(metric || ' ' || n, ', ' order by metric) from (select metric, sum(amount) as n
    from rowbell.outcomes_since(jsonb_build_object('until', now() - interval '1 hour')) where metric ~ 'delay' group by 1) m`),
  'rowbell_delivery_delay_seconds 2, rowbell_own_delivery_delay_seconds 1');
});

test("a queue's gauge counts its backlog, however many others have one", HANG, async t => {
  const p = await openShop(t, 'mail.due: {}\n  other.due: {}', 'first: {kind: worker, types: [other.due]}\n  mail: {kind: worker, types: [mail.due]}');
  p.sql(`select rowbell.add_worker('of_' || n, '{other.due}', n::text) from generate_series(1, 100) n;
    select count(rowbell.record('other.due', null, '{}', (n % 100 + 1)::text)) from generate_series(1, 10000) n;
    select count(rowbell.record('mail.due', null)) from generate_series(1, 1000)`);
  p.start();
  await until('all jobs', () => p.sql('select count(*) from rowbell.jobs') === '21000');
  await p.reaches('queue_jobs{subscription="first",state="ready"}', 10000);
  assert.equal(await p.metric('queue_jobs{subscription="mail",state="ready"}'), 1000);
});

test('above 2,000 deliveries of a lane, a sample stands for all', HANG, async t => {
  const p = await openShop(t, 'mail.due: {}', 'mail: {kind: worker, types: [mail.due]}');
  p.sql(`select count(rowbell.record('mail.due', 'mail/' || n)) from generate_series(1, 6000) n;
    insert into rowbell.attempts (subscription_id, event_seq, attempt, started_at, class)
      select s.id, e.seq, 1, now() - interval '1 minute', 'delivered' from rowbell.events e, rowbell.subscriptions s
       where s.name = 'mail' and e.subject like 'mail/%'`);
  const amount = (/** @type {string} */ metric) => Number(p.sql(`select sum(amount)
    from rowbell.outcomes_since(jsonb_build_object('until', now() - interval '1 hour')) where metric = 'rowbell_${metric}'`));
  assert.equal(amount('queue_attempts_total'), 6000);
  assert.ok(Math.abs(amount('delivery_delay_seconds') - 6000) < 600);
});
