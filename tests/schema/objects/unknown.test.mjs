// An object event says only what happened: nothing unknown passes for null or false, and nothing old for new.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HANG } from '../../cli/apply/project.mjs';
import { until } from '../../support/world.mjs';
import { IDLE, open } from './orders.mjs';

const PAID = { 'order.paid': { from: 'orders', becomes: { status: ['paid', 'shipped'] }, columns: ['status'] } };
const set = changes => `update orders set ${changes}`;

test('becomes fires when a row gets the value, and not when it moves or comes back', HANG, async t => {
  const p = await open(t, 'create table orders (id int primary key, tenant text, status text, total int, gone boolean)',
    { tables: { orders: { scope: 'tenant', soft_delete: 'gone', include: ['total'] } }, types: PAID });
  p.start();
  const insert = status => `insert into orders values (1, 'a', '${status}', 0)`;
  // The former status, the transactions, and the tenants that get an event.
  for (const [status, writes, tenants] of [
    ['paid', [set("tenant = 'b'")], []],
    ['paid', [set('tenant = null')], []],
    ['paid', [set("tenant = 'b', status = 'shipped'")], []],
    ['paid', [`${set("tenant = 'b'")}; ${set("tenant = 'c'")}; ${set('total = 1')}`], []],
    ['paid', [set('gone = true'), set('gone = false')], []],
    ['paid', [set('gone = true'), `${set("gone = false, tenant = 'b'")}; ${set('total = 1')}`], []],
    ['open', [set("tenant = 'b', status = 'paid'")], ['b']],
    ['open', [`${set("status = 'paid'")}; ${set("tenant = 'b'")}`], ['b']],
    ['open', [`${set("tenant = 'b'")}; ${set("status = 'paid'")}`], ['b']],
    ['open', [`${set("status = 'paid'")}; ${set('id = 2')}`], ['a']],
    ['open', [set('gone = true'), set("gone = false, status = 'paid'")], ['a']],
    ['open', [set('gone = true'), `${set('gone = false')}; ${set("status = 'paid'")}`], ['a']],
    ['open', [set('gone = true'), set("status = 'paid'"), set('gone = false')], ['a']],
    ['open', [set("gone = true, status = 'paid'"), set('gone = false')], ['a']],
    ['open', [set('gone = true'), set("status = 'paid'"), set('gone = false'), set('gone = true'), set('gone = false')], ['a']],
    ['open', ['delete from orders', `${insert('paid')}; ${set("tenant = 'b'")}`], ['b']],
  ]) {
    assert.equal((await p.got('delete from orders', insert(status))).length, Number(status === 'paid'));
    assert.deepEqual((await p.got(...writes)).map(job => job.scope), tenants, writes.join(' | '));
  }
  assert.equal(p.poisoned(), '');
});

test('becomes does not fire when a row gets the parent of another tenant', HANG, async t => {
  const p = await open(t, `create table shops (id int primary key, tenant text); insert into shops values (1, 'a'), (2, 'b');
    create table orders (id int primary key, shop_id int references shops, status text)`,
  { tables: { shops: { scope: 'tenant' }, orders: {} }, types: { 'order.paid': { ...PAID['order.paid'], scope: 'shops.tenant' } } });
  p.start();
  assert.equal((await p.got("insert into orders values (1, 1, 'paid'), (2, 1, 'open')")).length, 1);
  assert.deepEqual((await p.got(set("shop_id = 2, status = 'paid'"))).map(job => `${job.scope} ${job.key}`), ['b 2']);
});

test('a change that may be meant waits while becomes names a value that the column cannot have', HANG, async t => {
  for (const [type, migration] of [['state', "alter type state rename value 'paid' to 'settled'"],
    ["text constraint allowed check (status in ('open', 'paid'))",
      "alter table orders drop constraint allowed, add check (status in ('open', 'settled'))"]]) {
    const types = status => ({ 'order.paid': { from: 'orders', becomes: { status }, columns: ['total'] } });
    const p = await open(t, `create type state as enum ('open', 'paid'); create table orders (id int primary key, total int, status ${type});
      insert into orders select n, 0, 'open' from generate_series(1, 3) n`, { tables: { orders: {} }, types: types('paid') });
    p.start();
    assert.equal((await p.got(set("status = 'paid' where id = 1"))).length, 1); // the dispatcher now keeps its statement
    assert.deepEqual(await p.got('delete from orders where id = 1', migration,
      set("status = 'settled' where id = 2"), set('total = 1 where id = 3')), []);
    assert.equal(p.poisoned(), 'orders/2');
    await p.apply(types('settled'));
    assert.deepEqual((await p.got()).map(job => job.key), ['2']);
    assert.equal(p.poisoned(), '');
  }
});

test('a value that is only removed poisons nothing, also if another was added before the last apply', HANG, async t => {
  const types = { 'order.placed': { from: 'orders', becomes: { status: { not: ['cart', 'draft'] } }, columns: ['id'] },
    'order.begun': { from: 'orders', becomes: { status: ['placed', 'draft'], note: 'in progress' }, columns: ['id'] } };
  const allow = values => `alter table orders drop constraint if exists known, add constraint known check (status in (${values}))`;
  const p = await open(t, `create table orders (id int primary key, status text, note text); ${allow("'cart', 'draft', 'placed'")}`,
    { tables: { orders: {} }, types });
  p.sql(allow("'cart', 'draft', 'placed', 'sent'"));
  await p.exits(0, 'plan');
  await p.apply(types);
  p.sql(allow("'cart', 'placed', 'sent'"));
  p.start();
  const jobs = await p.got("insert into orders values (1, 'cart'), (2, 'sent'), (3, 'placed')", set("status = 'placed', note = 'in progress' where id = 1"));
  assert.deepEqual([jobs.map(job => job.key), p.poisoned()], [['1', '1', '2', '3'], '']);
});

test('a renamed label loses no change from before the migration, and makes no false one', HANG, async t => {
  const types = (paid, draft) => ({ 'order.paid': { from: 'orders', becomes: { status: paid }, columns: ['id'] },
    'order.placed': { from: 'orders', becomes: { status: { not: draft } }, columns: ['id'] } });
  const p = await open(t, `create type state as enum ('draft', 'paid'); create table orders (id int primary key, status state)`,
    { tables: { orders: {} }, types: types('paid', 'draft') });
  const rename = (from, to) => p.sql(`alter type state rename value '${from}' to '${to}'`);
  p.sql("insert into orders values (1, 'paid'), (2, 'draft')");
  rename('paid', 'settled');
  rename('draft', 'new');
  await p.apply(types('settled', 'new'));
  await p.exits(0, 'plan');
  p.start();
  assert.deepEqual((await p.got("insert into orders values (3, 'settled')")).map(job => job.key), ['1', '1', '3', '3']);
  rename('new', 'begun');
  assert.deepEqual([await p.got("insert into orders values (4, 'begun')"), p.poisoned()], [[], 'orders/4']);
});

test('a condition that needs an omitted field poisons the job', HANG, async t => {
  for (const [condition, keys, poisoned] of [
    ['$.object.lines[*].sku == "anvil"', ['2'], 'orders/1'], ['!exists($.object.lines[*] ? (@.sku == "anvil"))', [], 'orders/1'],
    ['exists($.object ? (@.lines.sku == "anvil"))', ['2'], 'orders/1'], ['$.object.status == "paid"', ['1', '2'], ''],
    ['$.object.lines[*].sku == "anvil" || $.omitted[*] == "lines"', ['1', '2'], '']]) {
    const p = await open(t, `create table orders (id int primary key, status text); insert into orders values (1, 'open'), (2, 'open');
      create table lines (id serial primary key, order_id int references orders on delete cascade, sku text); create index on lines (order_id);
      insert into lines (order_id, sku) select 1, repeat('x', 100) from generate_series(1, 3000) union all select n, 'anvil' from generate_series(1, 2) n`,
    { tables: { orders: {}, lines: {} }, types: { 'order.saved': { from: 'orders', columns: ['status'], join: ['lines.sku'] } } }, { condition });
    p.start();
    const jobs = await p.got(set("status = 'paid'"));
    assert.deepEqual([jobs.map(job => job.key).sort(), p.poisoned()], [keys, poisoned], condition);
    if (poisoned) assert.match(p.sh(`rowbell event show ${p.sql('select event_seq from rowbell.jobs_waiting')}`), /the object lacks the field lines, which the condition needs/);
  }
});

test('a tracked type omits a join with a child of no tenant, and still tells of its changes', HANG, async t => {
  const p = await open(t, `create table orders (id int primary key, tenant text); insert into orders values (1, 'a');
    create table lines (id int primary key, order_id int references orders, tenant text, amount int);
    create index on lines (order_id); insert into lines values (1, 1, null, 1), (2, 1, 'a', 1)`,
  { tables: { orders: { scope: 'tenant' }, lines: {} },
    types: { 'order.changed': { from: 'orders', track: true, columns: ['id'], join: ['lines.amount'] } } });
  p.start();
  const told = async write => (await p.got(write)).filter(job => job.object)
    .map(({ object, omitted, changed, previous }) => ({ object, omitted, changed, previous }));
  const lines = [{ amount: 2 }, { amount: 2 }], without = { object: { id: 1 }, omitted: ['lines'], changed: ['lines'] };
  assert.deepEqual(await told('update lines set amount = 2'), [{ ...without, previous: {} }]);
  assert.doesNotMatch(p.sh('rowbell subscription preview --type order.changed --key 1'), /unknown|amount/);
  p.sh('rowbell backfill start w --no-wait');
  let read;
  await until('the backfill has read it', async () => (read = (await p.got()).find(job => job.op === 'read')));
  assert.deepEqual(read.omitted, ['lines']);
  assert.deepEqual(await told("update lines set tenant = 'a'"), [{ ...without, object: { id: 1, lines }, omitted: undefined, previous: {} }]);
  assert.deepEqual(await told('update lines set tenant = null'), [{ ...without, previous: { lines } }]);
});

test('a tracked type notices a change between NULL and the JSON value null', HANG, async t => {
  const p = await open(t, `create table users (id int primary key, prefs jsonb); insert into users values (1, null);
    create table orders (id int primary key, user_id int references users); create index on orders (user_id); insert into orders values (1, 1)`,
  { tables: { orders: {}, users: {} }, types: { 'order.changed': { from: 'orders', track: true, columns: ['id'],
    compute: { asked: 'select prefs is not null from users where id = new.user_id' } } } });
  p.start();
  for (const [value, asked] of [["'null'", true], ['null', false]]) {
    assert.deepEqual((await p.got(`update users set prefs = ${value}`)).map(job => job.object.asked), [asked]);
  }
});

test('an expression tells the JSON value null from NULL', HANG, async t => {
  const saved = compute => ({ 'order.saved': { from: 'orders', columns: ['id'], join: ['lines.id'], compute } });
  const p = await open(t, `create domain notes as json; create table orders (id int primary key, prefs jsonb, notes notes);
    create table lines (id int primary key, order_id int references orders); create index on lines (order_id)`,
  { tables: { orders: { include: ['prefs', 'notes'] }, lines: {} }, types: saved({ n: 'new.id' }) });
  p.sql('insert into orders values (9)'); // before there are flags
  await p.apply(saved({ set: "concat(old.prefs is not null, new.prefs is not null, new.notes is not null)" }));
  p.start();
  assert.deepEqual((await p.got()).map(job => job.omitted), [['set']]);
  for (const [write, expected] of [
    ["insert into orders values (1, 'null', null)", ['ftf']], ['insert into lines values (1, 1)', ['ttf']],
    [set("prefs = null, notes = 'null' where id = 1"), ['tft']], [set("prefs = 'null'"), ['ftf', 'ftt']],
    [`${set("prefs = '1' where id = 9")}; ${set('prefs = null where id = 9')}`, ['tff']],
  ]) {
    assert.deepEqual((await p.got(write)).map(job => job.object.set).sort(), expected, write);
  }
  await p.exits(0, 'plan');
});

test('--since and --until choose the jobs of objects by their timestamp', HANG, async t => {
  const p = await open(t, 'create table orders (id int primary key)', { tables: { orders: {} }, types: { 'order.saved': { from: 'orders', columns: ['id'] } } });
  for (const id of [1, 2, 3]) {
    p.sql(`insert into orders values (${id}); update rowbell.events set occurred_at = now() - interval '${4 - id} h' where key = '${id}'`);
  }
  p.sql(`select rowbell.declare_type('other'); select rowbell.record('other', 'x', '{}') from generate_series(1, 1000)`);
  p.start();
  await until('all is built', () => p.sql(IDLE) === 't');
  const window = '--since 150m --until 90m';
  const count = state => p.sql(`select string_agg(e.subject, ' ' order by e.seq) from rowbell.job_states j join rowbell.events e on e.seq = j.event_seq
    where j.state = '${state}'`);
  p.sh(`rowbell job cancel w ${window}`);
  assert.equal(count('cancelled'), 'orders/2');
  p.sh('rowbell job cancel w --since 1d');
  p.sql(`select rowbell.requeue_jobs('w', since => now() - interval '150 min', until => now() - interval '90 min', states => '{cancelled}')`);
  assert.deepEqual((await p.got()).map(job => job.key), ['2']);
  p.sh(`rowbell subscription replay w ${window} --again`);
  assert.deepEqual((await p.got()).map(job => job.key), ['2']);
});
