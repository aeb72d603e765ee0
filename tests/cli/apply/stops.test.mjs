// What a file no longer has stops, a rollback loses nothing, and no other deploy stops by that.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { HANG, project, summary } from './project.mjs';

const SLOW = { ...HANG, ...LONG };
const SHOP = `create table orders (id int primary key, tenant text default 'acme', status text default 'paid');
  create table users (id int primary key)`;
const PAID = { webhook: true, from: 'orders', becomes: { status: 'paid' }, columns: ['status'] };
const MAIL = { kind: 'worker', types: ['order.*'] };
/** @param {object} subscriptions @param {object} sections */
const file = (subscriptions, sections = {}) =>
  JSON.stringify({ tables: { orders: { scope: 'tenant' } }, types: { 'order.paid': PAID }, subscriptions, ...sections });

/** @param {import('node:test').TestContext} t */
async function shop(t) {
  const p = await project(t, SHOP, { roles: false });
  p.env.ROWBELL_ALLOW_EGRESS = '127.0.0.1';
  const pay = (/** @type {number} */ id) => p.sql(`insert into orders (id) values (${id})`);
  const deliver = () => p.exits(0, 'deliver');
  /** Runs a worker's jobs, and returns their types and keys. @param {string} name */
  const work = async name => {
    await deliver();
    return p.sql(`with got as materialized (select * from rowbell.worker_fetch('${name}', 50))
      select string_agg(type || ' ' || (data ->> 'key'), ', ' order by data ->> 'key') from got`);
  };
  const steps = async (/** @type {string} */ text, /** @type {string[]} */ ...words) => summary(JSON.parse((await p.apply(text, '--json', ...words)).out));
  return { ...p, pay, deliver, work, steps };
}

test('stops: a removed partner gets earlier changes and no later one, until its entry returns', HANG, async t => {
  const p = await shop(t), receiver = await openReceiver(t);
  const partner = { kind: 'webhook', url: receiver.url, allow_http: true, types: ['order.paid', 'orders.create'] };
  const got = async () => {
    await p.deliver();
    return receiver.requests.map(request => JSON.parse(request.body)).map(body => `${body.type} ${body.data.key}`).sort();
  };
  await p.apply(file({ partner }));
  p.pay(1); // no relay has seen it, and its object is built after the deploy
  assert.match((await p.apply(file({}))).out, /^stop subscription partner\n.*later ones are held/);
  p.pay(2);
  assert.deepEqual(await got(), ['order.paid 1', 'orders.create 1']);
  assert.match((await p.apply(file({}))).out, /its jobs are held.*\nnothing to change, but the database keeps 1 entry that/);
  assert.match((await p.exits(0, 'subscription', 'resume', 'partner')).error, /stay held/);
  await p.run('job', 'requeue', '--subscription', 'partner', '--state', 'held');
  const later = p.sql(`select max(event_seq) from rowbell.jobs_waiting`);
  for (const words of [['job', 'retry', 'partner', later], ['subscription', 'replay', 'partner', '--since', '1h']]) {
    assert.match((await p.exits(1, ...words)).error, /no longer has it, so it gets no later change/);
  }
  assert.equal((await got()).length, 2);
  assert.doesNotMatch((await p.exits(0, 'export')).out, /partner/);
  assert.match((await p.exits(0, 'job', 'show', 'partner', later)).out, /its file no longer has/);

  assert.match((await p.apply(file({ partner }))).out, /^change subscription partner\n.*held jobs are sent/);
  assert.deepEqual(await got(), ['order.paid 1', 'order.paid 2', 'orders.create 1', 'orders.create 2']);
  assert.match((await p.apply(file({ partner }))).out, /the database matches/);
});

test('stops: each kind of worker keeps its earlier jobs, and gets the later ones after a rollback', SLOW, async t => {
  const p = await shop(t);
  const workers = { plain: MAIL, fair: { ...MAIL, fair: true }, ordered: { ...MAIL, ordered: true }, some: { ...MAIL, condition: '$.op == "create"' } };
  await p.apply(file(workers));
  p.pay(1);
  await p.apply(file({}));
  p.pay(2);
  for (const name of Object.keys(workers)) assert.deepEqual([name, await p.work(name), await p.work(name)], [name, 'order.paid 1', '']);
  await p.apply(file(workers));
  for (const name of Object.keys(workers)) assert.deepEqual([name, await p.work(name)], [name, 'order.paid 2']);
});

test('stops: a later change does not stand for an earlier one by coalescing', SLOW, async t => {
  const p = await shop(t);
  await p.apply(file({ mail: { kind: 'worker', types: ['orders.*'], coalesce: true } }));
  p.pay(1);
  await p.apply(file({}));
  p.sql(`update orders set status = 'sent'`);
  assert.equal(await p.work('mail'), 'orders.create 1');
});

test('stops: an operator\'s pause outlasts the rollback, and a resume sends only earlier changes', SLOW, async t => {
  const p = await shop(t);
  await p.apply(file({ mail: MAIL }));
  await p.exits(0, 'subscription', 'pause', 'mail');
  p.pay(1);
  await p.deliver();
  await p.apply(file({}));
  p.pay(2);
  assert.match((await p.apply(file({ mail: MAIL }))).out, /once it is resumed/);
  assert.equal(await p.work('mail'), '');
  await p.apply(file({}));
  p.pay(3);
  await p.deliver();
  await p.exits(0, 'subscription', 'resume', 'mail');
  assert.deepEqual([await p.work('mail'), await p.work('mail')], ['order.paid 1, order.paid 2', '']);
});

test('stops: the object event of an earlier change overtakes the held job of a later one', SLOW, async t => {
  const p = await shop(t), both = { kind: 'worker', types: ['order.paid', 'orders.update'] };
  await p.apply(file({ ordered: { ...both, ordered: true }, paused: both }));
  await p.exits(0, 'subscription', 'pause', 'paused');
  p.pay(1);
  await p.apply(file({}));
  p.sql(`update orders set status = 'sent'`);
  assert.equal(await p.work('ordered'), 'order.paid 1');
  await p.exits(0, 'subscription', 'resume', 'paused');
  assert.equal(await p.work('paused'), 'order.paid 1');
});

test('stops: an index reads no later rows for a change of its table, until it returns', SLOW, async t => {
  const p = await shop(t), search = { kind: 'index', target: 'postgres', types: ['orders.*'] };
  const documents = async () => { await p.deliver(); return p.sql('select count(*) from rowbell.search'); };
  await p.apply(file({ search }));
  await p.deliver();
  await p.apply(file({}));
  p.pay(1);
  const tables = { orders: { scope: 'status' } };
  await p.apply(file({}, { tables }));
  assert.equal(await documents(), '0');
  await p.apply(file({ search }, { tables }));
  assert.equal(await documents(), '1');
});

test('stops: later jobs block neither prune nor an erasure, but earlier ones do', SLOW, async t => {
  const p = await shop(t);
  await p.apply(file({ mail: MAIL }));
  p.pay(1);
  await p.apply(file({}));
  p.sql(`insert into orders values (2, 'globex')`);
  await p.refuses(file({}), /undelivered jobs/, '--prune');
  await p.deliver();
  await p.refuses(file({}), /undelivered jobs/, '--prune');
  assert.match((await p.run('event', 'erase', '--scope', 'acme', '--yes')).error, /1 job has yet to deliver a last state: mail/);
  await p.exits(0, 'event', 'erase', '--scope', 'globex', '--yes');
  p.pay(3);
  await p.deliver();
  p.sql(`select rowbell.worker_complete(array_agg(token)) from rowbell.worker_fetch('mail', 9)`);
  p.pay(4); // it waits for a relay
  assert.deepEqual(await p.steps(file({}), '--prune'), ['remove subscription mail']);
});

test('stops: a renamed type arrives once, also after a rollback, and a schedule ends', SLOW, async t => {
  const p = await shop(t);
  const schedules = { nightly: { cron: '0 3 * * *', type: 'report.due' } };
  const first = file({ mail: MAIL }, { types: { 'order.paid': PAID, 'report.due': {} }, schedules });
  await p.apply(first);
  p.pay(1);
  assert.deepEqual(await p.steps(file({ mail: MAIL }, { types: { 'order.settled': PAID } })),
    ['remove type order.paid', 'add type order.settled', 'remove schedule nightly']);
  assert.equal(p.sql('select count(*) from rowbell.timers'), '0');
  p.pay(2);
  await p.apply(first);
  p.pay(3);
  assert.equal(await p.work('mail'), 'order.paid 1, order.settled 2, order.paid 3');
  assert.equal(p.sql('select count(*) from rowbell.timers'), '1');
});

test('stops: no other deploy stops', SLOW, async t => {
  const p = await shop(t), inSql = (/** @type {object} */ part) => p.sql(`select rowbell.apply('${JSON.stringify(part)}')`);
  await p.apply(file({ mail: MAIL }));
  inSql({ subscriptions: { audit: MAIL } });
  assert.deepEqual(await p.steps(file({ mail: MAIL })), ['keep subscription audit']);
  const other = { tables: { users: {} }, subscriptions: { welcome: { kind: 'worker', types: ['users.create'] } } };
  await p.refuses(JSON.stringify(other), /shares no entry .* would stop subscription mail, type order.paid. Give it a `name`/);
  await p.exits(2, 'plan');
  await p.apply(JSON.stringify({ name: 'accounts', ...other }));
  const [first, second] = [{ tables: { lines: {} } }, { subscriptions: { all: MAIL } }].map(part => JSON.stringify({ name: 'same', ...part }));
  p.sql('create table lines (id int primary key)');
  await p.apply(first);
  await p.apply(second);
  await p.refuses(first, /shares no entry .* would stop subscription all/);
  await p.exits(0, 'migrate');
  p.pay(1);
  assert.deepEqual([await p.work('mail'), await p.work('audit')], ['order.paid 1', 'order.paid 1']);
});
