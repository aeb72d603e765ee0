// Lists have what the user has declared. They add builders and trackers on request, or if these have a problem.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { freePort, until } from '../support/world.mjs';
import { HANG, project } from './apply/project.mjs';

const SCHEMA = `create table orders (id int primary key, total int);
  select rowbell.publish_table('orders', '{"include": ["total"], "net": true}');
  select rowbell.declare_type('order.built'), rowbell.declare_type('order.saved');
  select rowbell.set_type_source('order.built', '{"from": "orders", "columns": ["total"]}');
  select rowbell.set_type_source('order.saved', '{"from": "orders", "columns": ["total"], "track": true}');
  select rowbell.add_worker('billing', '{order.*}', all_scopes => true)`;
const DECLARED = ['billing', 'stream'];
const ALL = ['billing', 'objects.orders', 'stream', 'tracked.orders'];
const BUILDER = "(select id from rowbell.subscriptions where kind = 'builder')";

/** @param {import('node:test').TestContext} t */
async function openShop(t) {
  const p = await project(t, SCHEMA);
  const json = async (/** @type {string[]} */ ...words) => JSON.parse((await p.exits(0, ...words, '--json')).out);
  const names = (/** @type {{ name: string }[]} */ rows) => rows.map(({ name }) => name).sort();
  // Each of these has a statement of its own.
  const lists = async () => [names(await json('subscription', 'list')), names(await json('subscription', 'list', '--limit', '9')),
    names((await json('status')).subscriptions), names((await json('status', '--brief')).subscriptions)];
  const shows = async (/** @type {string[]} */ expected) => assert.deepEqual(await lists(), Array(4).fill(expected));
  const order = () => {
    p.sql('insert into orders values (1, 5)');
    p.sh('rowbell-relay --once');
  };
  return { ...p, json, names, shows, order };
}

test('healthy builders and trackers are listed only on request, with their own kinds', HANG, async t => {
  const p = await openShop(t);
  await p.shows(DECLARED);
  assert.deepEqual((await p.json('subscription', 'list', '--all')).map((/** @type {any} */ { name, kind }) => `${name} ${kind}`),
    ['billing worker', 'objects.orders builder', 'stream sse', 'tracked.orders tracker']);
  assert.deepEqual(p.names(await p.json('subscription', 'list', '--all', '--search', 'tracker')), ['tracked.orders']);
  assert.deepEqual(p.names(await p.json('subscription', 'list', '--subscription', 'objects.orders')), ['objects.orders']);
  assert.deepEqual(p.names((await p.json('status', '--all')).subscriptions), ALL);
  assert.doesNotMatch((await p.exits(0, 'status')).out, /objects\.orders|tracked\.orders/);
  assert.match((await p.exits(0, 'status', '--all')).out, /^trackers:\n.*\ntracked\.orders +order\.saved +following/m);
  assert.equal((await p.json('status')).trackers.length, 1);
});

test('a change of many subscriptions affects those that the list with its flags has', HANG, async t => {
  const p = await openShop(t);
  const paused = () => p.sql("select string_agg(name, ' ' order by name) from rowbell.subscriptions where state = 'paused'");
  await p.exits(0, 'subscription', 'pause', '--health', 'ok');
  assert.equal(paused(), DECLARED.join(' '));
  await p.exits(0, 'subscription', 'pause', '--all');
  assert.equal(paused(), ALL.join(' '));
  await p.exits(0, 'subscription', 'resume', '--health', 'paused');
  assert.equal(paused(), '');
});

test('a builder or a tracker with a problem is listed', HANG, async t => {
  const p = await openShop(t), withBuilder = ['billing', 'objects.orders', 'stream'];
  for (const state of ['paused', 'disabled']) {
    p.sql(`update rowbell.subscriptions set state = '${state}' where kind = 'tracker'`);
    await p.shows([...DECLARED, 'tracked.orders']);
    assert.match((await p.exits(0, 'status')).out, /^trackers:\n.*\ntracked\.orders /m);
  }
  p.sql(`select rowbell.set_subscription_state('tracked.orders', 'active'); update rowbell.trackers set problem = 'no table'`);
  await p.shows([...DECLARED, 'tracked.orders']);
  assert.deepEqual((await p.json('subscription', 'list', '--health', 'failing')).map((/** @type {any} */ it) => [it.name, it.last_error]),
    [['tracked.orders', 'no table']]);
  p.sql('update rowbell.trackers set problem = null');
  p.order();
  p.sql(`delete from rowbell.jobs where subscription_id <> ${BUILDER}`);
  await p.shows(DECLARED);

  for (const [problem, mended] of [
    [`update rowbell.subscription_state set failing_since = now() where subscription_id = ${BUILDER}`,
      'update rowbell.subscription_state set failing_since = null'],
    [`update rowbell.events set occurred_at = now() - interval '2 minutes'`, 'update rowbell.events set occurred_at = now()'],
    [`with taken as (delete from rowbell.jobs returning *)
      insert into rowbell.jobs_waiting (subscription_id, event_seq, state) select subscription_id, event_seq, 'poisoned' from taken`,
    'delete from rowbell.jobs_waiting'],
  ]) {
    p.sql(problem);
    await p.shows(withBuilder);
    p.sql(mended);
    await p.shows(DECLARED);
  }

  p.sql(`insert into rowbell.due_roots (subscription_id, key, first_seq, last_seq, tenant, since, due_at)
         select subscription_id, '1', 1, 1, '', now(), now() - interval '2 minutes' from rowbell.trackers`);
  assert.match((await p.exits(0, 'status')).out, /^trackers:\n.*\ntracked\.orders +order\.saved +following/m);
});

test('totals have the jobs of builders and trackers, under objects, and the index lane builds them', HANG, async t => {
  const p = await openShop(t);
  p.order();
  const status = await p.json('status', '--brief');
  const ready = Number(p.sql('select count(*) from rowbell.jobs'));
  const ofBoth = Number(p.sql(`select count(*) from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id
                                where s.kind in ('builder', 'tracker')`));
  assert.ok(ofBoth >= 2);
  assert.equal(status.jobs_open, ready);
  assert.deepEqual(status.health.map((/** @type {any} */ it) => [it.health, it.subscriptions, it.open]), [['ok', DECLARED.length, ready]]);
  assert.deepEqual(status.backlog.map((/** @type {any} */ it) => it.lane), ['objects', 'sse', 'worker']);
  assert.equal(status.backlog[0].ready, ofBoth);

  const address = `127.0.0.1:${await freePort()}`;
  const other = spawn('rowbell-dispatcher', ['--lanes', 'webhook', '--admin-listen', address], { env: p.env, stdio: 'ignore' });
  const closed = once(other, 'close');
  try {
    let metrics = '';
    await until('the backlog is measured', async () => {
      metrics = await fetch(`http://${address}/metrics`).then(answer => answer.text(), () => '');
      return metrics.includes('rowbell_backlog_jobs{');
    });
    assert.ok(metrics.includes(`rowbell_backlog_jobs{lane="objects",state="ready"} ${ofBoth}\n`), metrics);
    assert.doesNotMatch(metrics, /lane="(builder|tracker)"/);
  } finally {
    other.kill('SIGTERM');
    await closed;
  }

  await until('both types have their event', () => {
    p.sh('rowbell-dispatcher --lanes index --once');
    return p.sql(`select count(distinct t.type) from rowbell.events e join rowbell.event_types t on t.id = e.type_id
                   where t.type like 'order.%'`) === '2';
  });
});
