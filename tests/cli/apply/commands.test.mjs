// The commands that declare derive the options that apply derives, and refuse the mistakes that it refuses.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { LONG } from '../../support/long.mjs';
import { psql, until } from '../../support/world.mjs';
import { HANG, project } from './project.mjs';

const SHOP = `create table orders (id int primary key, tenant text default 'acme', status text, total int, email text, views int);
  create table lines (id int primary key, order_id int references orders, sku text); create index on lines (order_id)`;
const PAID = ['type', 'declare', 'order.paid', '--from', 'orders', '--becomes', '{"status": "paid"}', '--columns', 'total', '--join', 'lines.sku'];

/** @typedef {Awaited<ReturnType<typeof project>>} Project */
/** @param {Project} p */
const captured = p => p.sql(`select string_agg(concat(name, include, case when net then ' net' end, ' watch' || watch::text), ', ' order by name)
                               from rowbell.published`);

/** @param {import('node:test').TestContext} t @param {string[]} flags those of orders */
async function shop(t, ...flags) {
  const p = await project(t, SHOP, { roles: false });
  await p.exits(0, 'publish', 'orders', '--scope', 'tenant', ...flags);
  await p.exits(0, 'publish', 'lines');
  return p;
}

/** Runs a command. A file with the same declarations must then have nothing to change. @param {Project} p @param {string[]} words */
async function declare(p, ...words) {
  assert.doesNotMatch((await p.exits(0, ...words)).error, /warning/i);
  p.write((await p.exits(0, 'export')).out);
  assert.deepEqual(await p.plan(), []);
  return captured(p);
}

/** Runs a command that must be refused, and change nothing. @param {Project} p @param {RegExp} message @param {string[]} words */
async function refused(p, message, ...words) {
  const state = async () => [captured(p), (await p.exits(0, 'export')).out], before = await state();
  const { status, error } = await p.run(...words);
  assert.equal(status, 2, error);
  assert.match(error, message);
  assert.deepEqual(await state(), before);
  return error;
}

test('commands: a type gets what it needs of its tables, for as long as it needs it', HANG, async t => {
  const p = await shop(t);
  assert.equal(await declare(p, ...PAID), 'lines{order_id,sku}, orders{status,total} net');
  assert.deepEqual(JSON.parse((await p.exits(0, 'export', '--json')).out).tables, { 'public.orders': { scope: 'tenant' }, 'public.lines': {} });
  assert.equal(p.sql('select count(*) from rowbell.managed'), '0');

  await p.exits(0, 'subscription', 'add', 'worker', 'mail', '--type', 'order.paid');
  p.sql(`insert into orders (id, status, total) values (1, 'open', 7); insert into lines values (1, 1, 'rope')`);
  p.sql(`update orders set status = 'paid'`);
  p.sh('rowbell deliver');
  assert.deepEqual(JSON.parse(p.sql(`select data -> 'object' from rowbell.worker_fetch('mail', 9)`)), { total: 7, lines: [{ sku: 'rope' }] });
  assert.equal(p.sql(`select count(*) from rowbell.rewrites`), '0');

  assert.equal(await declare(p, 'table', 'set', 'orders', '--include', 'email'), 'lines{order_id,sku}, orders{email,status,total} net');
  assert.equal(await declare(p, 'publish', 'orders', '--context'), 'lines{order_id,sku}, orders{email,status,total} net');
  assert.equal(await declare(p, 'table', 'set', 'orders', '--unset', 'include'), 'lines{order_id,sku}, orders{status,total} net');
  assert.equal(await declare(p, 'type', 'declare', 'order.paid', '--unset', 'join', '--columns', 'views'), 'lines, orders{status,views} net');
  assert.equal(await declare(p, 'type', 'declare', 'order.paid', '--unset', 'from'), 'lines, orders');
});

test('commands: watch gets what types, indexes and conditions follow', { ...HANG, ...LONG }, async t => {
  const p = await shop(t, '--watch', 'email', '--include', 'status');
  const watch = async (/** @type {string[]} */ ...words) => /orders.* watch(.*)/.exec(await declare(p, ...words))?.[1];
  assert.equal(await watch('subscription', 'add', 'index', 'search', '--target', 'postgres', '--type', 'orders.*', '--columns', 'views'), '{email,views}');
  assert.equal(await watch('subscription', 'set', 'search', '--columns', 'total'), '{email,total}');
  assert.equal(await watch('subscription', 'add', 'worker', 'mail', '--type', 'orders.update', '--condition', '$.changed[*] == "status"'),
    '{email,status,total}');
  assert.equal(await watch('table', 'set', 'orders', '--watch', 'views'), '{views,status,total}');
  assert.equal(await watch('subscription', 'set', 'mail', '--unset', 'condition'), '{views,total}');
  assert.equal(await watch(...PAID), '{views,status,total}');
});

test('commands: a mistake is refused, also in an entry that depends on the changed one', { ...HANG, ...LONG }, async t => {
  const p = await shop(t, '--include', 'status,email');
  await refused(p, /orders has no column totl/, ...PAID, '--columns', 'totl');
  await refused(p, /no known event type matches 'invoices.\*'/, 'subscription', 'add', 'worker', 'mail', '--type', 'invoices.*');
  await declare(p, 'subscription', 'add', 'worker', 'mail', '--type', 'orders.*', '--scope', 'acme', '--condition', '$.new.status == "paid"');
  await refused(p, /no known event type/, 'subscription', 'set', 'mail', '--type', 'invoices.*');
  await refused(p, /subscription mail: it has a scope/, 'table', 'set', 'orders', '--unset', 'scope');
  await refused(p, /subscription mail: none of its tables includes status. So its condition poisons/, 'publish', 'orders', '--include', 'email');

  await declare(p, 'type', 'declare', 'order.saved', '--from', 'orders');
  await refused(p, /type order.saved: it has no `columns`, so its objects would still have email/, 'table', 'set', 'orders', '--include', 'status');
  await refused(p, /^[^\n]*type order.saved: table orders has no net changes/, 'table', 'set', 'orders', '--no-net');
  await refused(p, /subscription mail: it has a scope/, 'table', 'set', 'orders', '--no-webhook', '--unset', 'scope');

  await declare(p, 'subscription', 'add', 'webhook', 'hook', 'https://127.0.0.1:1/', '--type', 'lines.*');
  assert.match((await p.exits(0, 'table', 'set', 'lines', '--no-webhook')).error, /get no more events of table public.lines: hook/);

  // What a migration has broken stops no other change.
  p.sql('alter table orders drop column email');
  await p.exits(0, 'table', 'set', 'orders', '--context');
});

test('commands: net is not derived behind the receivers of row events', { ...HANG, ...LONG }, async t => {
  const p = await shop(t);
  await declare(p, 'subscription', 'add', 'worker', 'rows', '--type', 'orders.*');
  const error = await refused(p, /has no net changes. With them, the subscriptions of its row events/, ...PAID);
  p.sh(/run (rowbell .*)/.exec(error)?.[1]);
  await declare(p, ...PAID);
});

test('commands: what they derive outlasts the file of the table, and only its owner derives', { ...HANG, ...LONG }, async t => {
  const p = await project(t, SHOP, { roles: false }), file = 'tables: {orders: {scope: tenant}, lines: {}}';
  await p.apply(file);
  await p.exits(0, ...PAID);
  assert.equal((await p.exits(0, 'table', 'set', 'orders')).error, '');
  assert.deepEqual(await p.plan('--prune'), []);
  assert.equal(captured(p), 'lines{order_id,sku}, orders{status,total} net');

  psql(p.superuserUrl, 'alter table orders owner to postgres; grant select on orders to you');
  const { status, error } = await p.run('type', 'declare', 'order.paid', '--columns', 'email');
  assert.notEqual(status, 0);
  assert.match(error, /table orders does not include email/);
  assert.equal(captured(p), 'lines{order_id,sku}, orders{status,total} net');
});

test('commands: the followers of a tracked type, and the subscribers of types, count too', { ...HANG, ...LONG }, async t => {
  const p = await shop(t);
  await declare(p, 'type', 'declare', 'order.saved', '--from', 'orders', '--track', 'true', '--columns', 'total,email,status');
  await declare(p, 'type', 'declare', 'order.named', '--of', 'order.saved', '--becomes', '{"email": {"not": null}}');
  await declare(p, 'subscription', 'add', 'worker', 'mail', '--type', 'order.named', '--scope', 'acme', '--condition', '$.object.total > 5');
  await refused(p, /type order.named: .*no field email/, 'type', 'declare', 'order.saved', '--columns', 'total');
  await refused(p, /subscription mail: /, 'type', 'declare', 'order.saved', '--columns', 'email');
  await refused(p, /subscription mail: /, 'table', 'set', 'orders', '--unset', 'scope', '--allow-deletes');
  await declare(p, 'type', 'declare', 'order.saved', '--columns', 'total,email');
});

test('commands: no tenant loses a column that a condition reads', { ...HANG, ...LONG }, async t => {
  const p = await project(t, `create schema t1; create schema t2; create table t1.posts (id int primary key, a text, b text);
    create table t2.posts (like t1.posts including all)`, { roles: false });
  await p.exits(0, 'publish', 't*.posts', '--schema-scope', '--include', 'a,b');
  await p.exits(0, 'subscription', 'add', 'worker', 'mail', '--type', 'posts.create', '--condition', '$.new.b == "x"');
  await refused(p, /subscription mail: .* the column b/, 'publish', 't*.posts', '--include', 'a');
});

test('commands: a repair does not warn of what it repairs', { ...HANG, ...LONG }, async t => {
  const p = await shop(t);
  await declare(p, ...PAID);
  p.sql('alter table orders rename total to amount');
  assert.equal((await p.exits(0, 'type', 'declare', 'order.paid', '--columns', 'amount')).error, '');
  p.sql('drop table lines; create table lines (id int primary key, order_id int references orders, sku text)');
  assert.match((await p.exits(0, 'publish', 'orders', '--context')).error, /type order.paid makes no events/);
  assert.doesNotMatch((await p.exits(0, 'publish', 'lines')).error, /makes no events/);
});

test('G8 commands: no table stays locked while another is busy', { ...HANG, ...LONG }, async t => {
  for (const [busy, other] of [['lines', 'orders'], ['orders', 'lines']]) {
    const p = await shop(t), writer = new pg.Client(p.url);
    p.sql("alter function rowbell.lock_gently set lock_timeout = '1h'");   // or a slow test would outlast the command's 10 s
    await writer.connect();
    await writer.query(`begin; lock table ${busy} in row exclusive mode`);
    const command = p.run(...PAID);
    await until('the command waits for the table', async () => (await writer.query(
      `select from pg_locks where relation = '${busy}'::regclass and not granted
          and database = (select oid from pg_database where datname = current_database())`)).rowCount);
    await writer.query(`insert into ${other} (id) values (1); commit`);   // it would wait for the command, which would give up
    await writer.end();
    assert.equal((await command).status, 0);
    assert.equal(captured(p), 'lines{order_id,sku}, orders{status,total} net');
  }
});
