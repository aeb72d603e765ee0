// Roots that move or go, parents, expressions and quiet writes, one case at a time. rewind_model.test.mjs mixes them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { HANG } from '../../cli/apply/project.mjs';
import { until } from '../../support/world.mjs';
import { open } from './orders.mjs';

const TABLES = `create table stores (id int primary key, tenant text, note text); insert into stores select n, 'a' from generate_series(1, 20) n;
  create table buyers (id int primary key, email text, note text); insert into buyers select n, 'old' from generate_series(1, 20) n;
  create table orders (id int primary key, tenant text, store_id int, buyer_id int references buyers, status text);
  create table lines (id int primary key, order_id int references orders on delete cascade, sku text, note text);
  create table marks (id int primary key, order_id int, cents int)`;
const PAID = { from: 'orders', becomes: { status: 'paid' }, columns: [], join: ['lines.sku', 'buyers.email'] };
const shop = (t, type, tables = {}) => open(t, TABLES, {
  tables: { stores: { scope: 'tenant' }, orders: type.scope ? {} : { scope: 'tenant' }, lines: {}, buyers: {}, marks: {}, ...tables },
  types: { 'order.paid': { ...PAID, ...type } } });
const PLACE = "insert into orders values (#, 'a', #, #, 'paid'); insert into lines values (#1, #, 'anvil'); insert into marks values (#1, #, 5)";
const RELAY = null;
// So many events that the builder writes notes.
const BUSY = "select rowbell.declare_type('other'); select rowbell.record('other', 'x', '{}') from generate_series(1, 400)";
const quietly = write => `begin; set local rowbell.capture = 'off'; ${write}; commit`;
const told = ({ scope, object, omitted = [] }) =>
  [scope, object.lines?.map(line => line.sku), object.buyers?.email, object.sum, object.rows?.[0].sku, omitted.map(name => `-${name}`)].flat().filter(Boolean).join(' ');

// Each story has an order and a store of its own. No builder runs until its end.
async function assertStories(p, stories) {
  for (const [nth, [writes, expected]] of stories.entries()) {
    for (const write of writes) {
      if (write === RELAY) p.sh('rowbell-relay --once');
      else p.sql(write.replaceAll('#', nth + 1));
    }
    const stop = p.start();
    assert.equal((await p.got()).map(told).join('; ') + (p.poisoned() && 'poisoned'), expected, writes.join(' | '));
    await stop();
    p.sql('delete from rowbell.jobs_waiting');
  }
}

test('a root that moves or goes keeps its lines, and gets nothing of its next tenant', HANG, async t => {
  const move = "update orders set tenant = 'b' where id = #", rewrite = "update buyers set email = 'new' where id = #";
  await assertStories(await shop(t, {}), [
    [[PLACE, `${move}; insert into lines values (#2, #, 'secret')`], 'a anvil old'],
    [[PLACE, 'delete from orders where id = #', "insert into orders values (#, 'b'); insert into lines values (#1, #, 'secret')"], 'a anvil old'],
    [[PLACE, 'delete from orders where id = #', "insert into orders values (#, 'b'); insert into lines values (#2, #, 'secret')", BUSY], 'a anvil old'],
    [[PLACE, quietly('alter table lines drop constraint lines_order_id_fkey; delete from orders where id = #'),
      "insert into orders values (#, 'b'); insert into lines values (#2, #, 'secret')", BUSY, 'alter table lines add foreign key (order_id) references orders on delete cascade'], 'a anvil old'],
    [[PLACE, move, rewrite], 'a anvil -buyers'],
    [[PLACE, 'delete from orders where id = #', rewrite], 'a anvil new'],
    [[PLACE, 'delete from orders where id = #; delete from buyers where id = #', "insert into buyers values (#, 'secret')"], 'a anvil -buyers'],
    [[PLACE, move, quietly("update buyers set note = 'x'")], 'a anvil old'],
    [[PLACE, move, rewrite, "update orders set tenant = 'a' where id = #"], 'a anvil -buyers'],
  ]);
});

test('a shared row that is gone is restored, and its key leads to nobody else', HANG, async t => {
  const p = await open(t, TABLES.replace('buyer_id int references buyers', 'buyer_id int'), {
    tables: { orders: { scope: 'tenant' }, buyers: { include: ['email'] } }, types: { 'order.paid': { ...PAID, join: ['buyers(buyer_id).email'] } } });
  await assertStories(p, [
    [[PLACE, 'delete from buyers where id = #'], 'a old'],
    [[PLACE, 'delete from buyers where id = #', "insert into buyers values (#, 'secret')"], 'a old'],
    [[PLACE, 'delete from buyers where id = #', BUSY, "insert into buyers values (#, 'secret')"], 'a old'],
  ]);
});

test('a quiet transaction that began before the payment is later, if it has written since', HANG, async t => {
  const p = await shop(t, {}), writer = new pg.Client(p.env.DATABASE_URL);
  await writer.connect();
  p.sql(PLACE.replaceAll('#', 20).replace('paid', 'open'));
  for (const [id, write, expected] of [
    [1, "update orders set tenant = 'b' where id = 1; insert into lines values (12, 1, 'secret')", 'a old -lines'],
    [2, "update lines set sku = 'later' where id = 21", 'a old -lines'],
    [3, "update lines set note = 'x' where id = 31", 'a anvil old']]) {
    p.sql(PLACE.replaceAll('#', id).replace('paid', 'open'));
    await writer.query("begin; set local rowbell.capture = 'off'; update orders set id = id where id = 20; update lines set note = 'x' where id = 201");
    p.sql(`update orders set status = 'paid' where id = ${id}`);
    await writer.query(`${write}; commit`);
    await assertStories(p, [[[], expected]]);
  }
  await writer.end();
});

test('a table that cannot be rewound is not read for a root that has been away', HANG, async t => {
  const sum = 'select sum(cents) from marks where order_id = new.id', secret = 'insert into marks values (#2, #, 100)';
  for (const [scope, set] of [[undefined, tenant => `orders set tenant = '${tenant}'`], ['stores(store_id).tenant', tenant => `orders set store_id = ${{ a: '#', b: 20 }[tenant]}`]]) {
    const p = await open(t, `${TABLES}; update stores set tenant = 'b' where id = 20`, {
      tables: { stores: { scope: 'tenant' }, orders: scope ? {} : { scope: 'tenant' } }, types: { 'order.paid': { ...PAID, operations: ['update'], scope, join: undefined, compute: { sum } } } });
    const pay = [PLACE.replace('paid', 'open'), "update orders set status = 'paid' where id = #"];
    await assertStories(p, [
      [[...pay, 'update orders set buyer_id = 1 where id = #', 'update orders set buyer_id = 2 where id = #'], 'a 5'],
      [[...pay, `update ${set('b')} where id = #`, secret, `update ${set('a')} where id = #`], 'a -sum'],
      [[...pay, 'delete from orders where id = #', `insert into orders values (#, 'a', #); ${secret}`], 'a -sum'],
    ]);
  }
});

test('an expression whose children cannot be rewound is omitted if they have changed', HANG, async t => {
  const p = await open(t, `create table orders (tenant text, id int, status text, primary key (tenant, id));
    create table lines (tenant text, id int primary key, order_id int, cents int, deleted_at timestamptz, foreign key (tenant, order_id) references orders on delete cascade);
    create table taxes (id int primary key, line_id int references lines on delete cascade, cents int)`, {
    tables: { orders: { scope: 'tenant' }, lines: { soft_delete: 'deleted_at' }, taxes: {} },
    types: { 'order.paid': { ...PAID, join: undefined, compute: {
      sum: 'select sum(cents) from lines where order_id = new.id and deleted_at is null', all: 'select sum(cents) from lines where order_id = new.id',
      tax: 'select sum(cents) from taxes where line_id in (select id from lines l where order_id = new.id and l.deleted_at is null)' } } } });
  const place = "insert into orders values ('a', #, 'paid'); insert into lines values ('a', #1, #, 5); insert into taxes values (#1, #1, 1)";
  await assertStories(p, [
    [[place], 'a 5'],
    [[place, 'update taxes set cents = 2 where id = #1'], 'a 5 -tax'],
    [[place, 'update lines set deleted_at = now() where id = #1'], 'a 5 -all'],
    [[place, 'delete from orders where id = #', "insert into orders values ('a', #); insert into lines values ('a', #2, #, 100, now())"], 'a 5 -all -tax'],
  ]);
});

test('a line that the moving transaction has written before the payment is later too', HANG, async t => {
  const p = await shop(t, {}), mover = new pg.Client(p.env.DATABASE_URL);
  await mover.connect();
  p.sql(PLACE.replaceAll('#', 1).replace('paid', 'open'));
  await mover.query("begin; insert into lines values (12, 1, 'secret')");
  p.sql("update orders set status = 'paid'");
  await mover.query("update orders set tenant = 'b'; commit");
  await mover.end();
  p.start();
  assert.deepEqual((await p.got()).map(told), ['a anvil old']);
});

test('a delete has the object from before its transaction, and an erasure reaches it', HANG, async t => {
  const p = await shop(t, { becomes: undefined, operations: ['delete'] });
  await assertStories(p, [
    [[PLACE, RELAY, `update lines set sku = 'x' where id = #1; ${BUSY}; insert into lines values (#2, #, 'y'); delete from orders where id = #`], 'a anvil old'],
    [[PLACE, "update lines set sku = 'rope' where id = #1", 'delete from lines where id = #1; delete from orders where id = #'], 'a rope old'],
    [[PLACE, "insert into lines values (#2, #, 'secret'); update orders set tenant = 'b' where id = #"], 'a anvil old'],
  ]);
  const stored = sku => p.sql(`select count(*) from rowbell.event_values v where v::text like '%${sku}%'`);
  assert.notEqual(stored('rope'), '0');
  p.sh('rowbell event erase --subject orders/2 --yes');
  assert.equal(stored('rope'), '0');

  // The erasure comes before the delete is built.
  p.sql(PLACE.replaceAll('#', 9).replace('anvil', 'harp'));
  p.sql('delete from orders where id = 9');
  p.sh('rowbell-relay --once; rowbell event erase --subject orders/9 --yes --force');
  p.sql("delete from rowbell.jobs_waiting where state = 'cancelled'");
  p.start();
  assert.doesNotMatch(JSON.stringify(await p.got()), /harp/);
});

test('a change that commits just before the rows are read again is undone too', HANG, async t => {
  const p = await shop(t, { join: ['lines.sku', 'marks[order_id].cents'] }), holder = new pg.Client(p.env.DATABASE_URL);
  await holder.connect();
  await holder.query('select pg_advisory_lock(1)');
  p.sql(`do $$ begin execute replace(pg_get_functiondef('rowbell.rewind_point_of'::regproc), 'return point;',
    'set local lock_timeout = 0; perform pg_advisory_xact_lock_shared(1); return point;'); end $$`);
  p.sql(PLACE.replaceAll('#', 1));
  p.sql('update marks set cents = 6');
  p.sh('rowbell-relay --once');
  const builder = new pg.Client(p.env.DATABASE_URL);
  await builder.connect();
  const built = builder.query("set rowbell.index_turn = '1 h'; select rowbell.build_next(subscription_id, 100, 0) from rowbell.object_types");
  await until('the builder waits', () => p.sql(`select count(*) from pg_locks where pid = ${builder.processID} and not granted`) === '1');
  p.sql("update orders set tenant = 'b'; insert into lines values (12, 1, 'secret')");
  await holder.end();
  await built;
  await builder.end();
  await assertStories(p, [[[], 'a anvil']]);
});

test('a delete keeps its lines if its relay had begun before its transaction', HANG, async t => {
  const p = await shop(t, { becomes: undefined, operations: ['delete'] }), relay = new pg.Client(p.env.DATABASE_URL);
  await relay.connect();
  p.sql(PLACE.replaceAll('#', 1));
  await relay.query('begin; select pg_current_xact_id()');
  p.sql('delete from orders');
  p.sh('rowbell-relay --once');
  await relay.query(`update rowbell.events set fanned_out_at = now() where op = 'delete'; commit`);
  await relay.end();
  await assertStories(p, [[[], 'a anvil old']]);
});

test('an expression sees the children of the commit, or its field is omitted', HANG, async t => {
  const p = await shop(t, { join: undefined, compute: { sum: 'select sum(cents) from marks where order_id = new.id',
    rows: 'select jsonb_agg(l) from lines l where order_id = new.id' } });
  await assertStories(p, [
    [[PLACE], 'a 5 anvil'],
    [[PLACE, "update marks set cents = 6 where id = #1; insert into marks values (#2, #, 7); insert into lines values (#0, #, 'x')"], 'a 5 anvil'],
    [[PLACE, 'delete from marks where id = #1; delete from orders where id = #'], 'a 5 -rows'],
    [[PLACE, "update orders set tenant = 'b' where id = #"], 'a 5 anvil'],
  ]);
});

test("a parent's move is rewound where the order of the commits is proven", HANG, async t => {
  const move = "update stores set tenant = 'b' where id = #", touch = "update orders set buyer_id = 20 where id = #";
  await assertStories(await shop(t, { scope: 'stores(store_id).tenant' }), [
    [[`${move}; ${PLACE}`], 'b anvil old'], [[`${PLACE}; ${move}`], 'b anvil old'],
    [[PLACE, RELAY, move], 'a anvil old'], [[move, RELAY, PLACE], 'b anvil old'],
    [[PLACE, move], 'poisoned'], [[move, PLACE], 'poisoned'],
    [[PLACE, touch, move], 'a anvil old'], [[move, "update stores set tenant = 'b', id = id, note = 'x' where id = #", PLACE], 'b anvil old'],
    [[PLACE, 'delete from orders where id = #; delete from stores where id = #', "insert into stores values (#, 'b')"], 'a anvil old'],
    [['delete from stores where id = #', "insert into stores values (#, 'b')", PLACE], 'b anvil old'],
    [['delete from stores where id = #', RELAY, PLACE, RELAY, "insert into stores values (#, 'b')"], 'poisoned'],
    [[PLACE, "begin; set local rowbell.capture = 'collection'; update stores set note = 'x' where id = #; commit"], 'a anvil old'],
    [[`truncate stores, orders, lines; insert into stores values (#, 'a'); ${PLACE}`], 'a anvil old'],
    [['truncate stores, orders, lines', `insert into stores values (#, 'a'); ${PLACE}`], 'a anvil old'],
  ]);
});

test('a quiet write puts in doubt only what it has changed', HANG, async t => {
  const backfill = table => `update ${table} set note = 'n#'`;
  await assertStories(await shop(t, { scope: 'stores(store_id).tenant' }, { lines: { include: ['note'] } }), [
    [[PLACE, quietly(backfill('stores')), quietly(backfill('lines')), quietly('update lines set sku = sku')], 'a anvil old'],
    [[PLACE, quietly("insert into stores values (99, 'b'); delete from stores where id = 0; delete from lines where id = 0")], 'a anvil old'],
    [[PLACE, quietly(`${backfill('lines')}; update lines set sku = 'x' where id = #1`)], 'a old -lines'],
    [[PLACE, quietly("insert into lines values (#2, #, 'x')")], 'a old -lines'],
    [[PLACE, quietly("update lines set order_id = 9 - order_id where order_id in (4, 5)")], 'a old -lines'],
    [[PLACE, quietly(`${backfill('stores')}; update stores set tenant = 'b' where id = #`)], 'poisoned'],
  ]);
});

test('an event has the actor of its root, or of a child that is provably its tenant\'s', HANG, async t => {
  for (const track of [true, false]) {
    const p = await open(t, TABLES, { tables: { orders: { scope: 'tenant', context: true }, lines: { context: true }, buyers: { context: true } },
      types: { 'order.saved': { ...PAID, becomes: undefined, track } } }, { context: true });
    const as = (actor, write) => `begin; set local rowbell.context = '{"actor": "${actor}"}'; ${write}; commit`;
    for (const [writes, actors] of [
      [[as('ann', PLACE.replaceAll('#', 1))], ['a ann']], [[as('bob', "update lines set sku = 'x'")], ['a bob']],
      [[as('admin', "update buyers set email = 'x'")], track ? ['a'] : []],
      [[as('bob', "update lines set sku = 'y'"), "update orders set tenant = 'b'"], track ? ['a', 'b'] : ['b', 'a', 'b']],
    ]) {
      writes.forEach(write => p.sql(write));
      const stop = p.start();
      assert.deepEqual((await p.got()).map(job => [job.scope, job.context?.actor].join(' ').trim()), actors, `${track} ${writes}`);
      await stop();
    }
  }
});
