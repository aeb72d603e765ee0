// What objects cost in schemas with text keys, partial indexes and grandchildren, by counts.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HANG } from '../../cli/apply/project.mjs';
import { LONG } from '../../support/long.mjs';
import { psql, until } from '../../support/world.mjs';
import { open } from './orders.mjs';

const OPTIONS = { ...HANG, ...LONG };
const store = (deleted = 'timestamptz', alive = 'deleted is null') => `
  create table products (id text primary key, title text); insert into products select n, 'old' from generate_series(1, 5000) n;
  create table orders (id varchar(30) primary key, tenant text default 'a', total int);
  create table lines (id text primary key, order_id text references orders, product_id text references products, sku text, deleted ${deleted});
  create table taxes (id serial primary key, line_id text references lines, rate int);
  create index on lines (order_id) where ${alive}; create index on lines (product_id) where ${alive} and product_id is not null; create index on taxes (line_id);
  ${place(1001, 6000)}; analyze`;
const place = (first, last) => `insert into orders (id) select 'o/' || n from generate_series(${first}, ${last}) n;
  insert into lines select 'l' || n, 'o/' || n, n % 5000 + 1, 'rope' from generate_series(${first}, ${last}) n;
  insert into taxes (line_id, rate) select 'l' || n, 19 from generate_series(${first}, ${last}) n`;
const SAVED = { from: 'orders', columns: ['total'], join: ['lines.sku', 'lines.taxes.rate', 'lines.products.title'] };
const shop = (t, tables, type = {}) => open(t, tables, {
  tables: { orders: { scope: 'tenant' }, lines: { soft_delete: 'deleted' }, taxes: {}, products: {} }, types: { 'order.saved': { ...SAVED, ...type } } });

// Builds one batch, and returns the rows that it has read of `lines`, and the calls of some functions.
function account(p, ...writes) {
  writes.forEach(write => p.sql(write));
  p.sh('rowbell-relay --once');
  const lines = psql(p.superuserUrl, `begin; set local track_functions = 'all'; set local rowbell.index_turn = '1 h';
    select count(rowbell.build_next(subscription_id, 1000, 0)) from rowbell.object_types;
    select jsonb_build_object('read', (select seq_tup_read + idx_tup_fetch from pg_stat_xact_user_tables where relname = 'lines'),
      'notes', (select n_tup_ins from pg_stat_xact_user_tables where relname = 'child_notes'))
      || (select jsonb_object_agg(funcname, calls) from pg_stat_xact_user_functions); commit`);
  return JSON.parse(lines.split('\n').find(line => line.startsWith('{')));
}

test('a join uses the partial index of its soft delete, also for former rows and for a search', OPTIONS, async t => {
  for (const [deleted, alive] of [[], ['bool not null default false', 'deleted = false'], ['bool', 'deleted is not true']]) {
    const p = await shop(t, store(deleted, alive));
    const { read } = account(p, place(1, 20), "update lines set sku = 'x' where id = 'l1'");
    assert.ok(read > 20 && read < 200, `${alive}: ${read}`);
    assert.deepEqual((await p.got()).filter(job => job.key === 'o%2F1').map(job => job.object.lines[0].sku), ['rope', 'x']);
    assert.equal(p.sql(`select count(*) from rowbell.doctor() where problem = 'join has no index'`), '0');
  }
  const p = await shop(t, store(), { track: true });
  const stop = p.start();
  await p.got();
  await stop();
  assert.ok(account(p, "update products set title = 'new' where id = '1500'").read < 100);
  assert.deepEqual((await p.got()).map(job => job.object.lines[0].products.title), ['new']);
});

test('doctor names the index that a large table lacks, and not one that is partial in another way', OPTIONS, async t => {
  const p = await shop(t, store('timestamptz', "sku <> 'x'"));
  const found = () => p.sql(`select string_agg(detail, ';') from rowbell.doctor() where problem = 'join has no index'`);
  assert.match(found(), /^[^;]*all of table public.lines, with about 5000 rows[^;]*$/);
  assert.match((await p.run('doctor')).out, /create index concurrently on public.lines \(order_id\)/);
  p.sql('create index on lines (order_id) where deleted is not null');
  assert.notEqual(found(), '');
  p.sql('create index on lines (order_id)');
  assert.equal(found(), '');
});

test('a batch searches once for the roots of all grandchildren, and never for a text key', OPTIONS, async t => {
  const p = await shop(t, store());
  assert.equal(account(p, "update lines set sku = 'x' where id like 'l10__'").join_parents, undefined);
  assert.equal((await p.got()).length, 99);
  assert.equal(account(p, "update taxes set rate = 7 where line_id like 'l10__'").join_parents, 1);
  assert.deepEqual((await p.got()).map(job => `${job.key} ${job.object.lines[0].taxes[0].rate}`), Array.from({ length: 99 }, (_, n) => `o%2F${1001 + n} 7`));
});

test('a link that may be spelled otherwise than the key is searched', OPTIONS, async t => {
  const p = await open(t, `create collation ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
    create table orders (id text collate ci primary key); create table lines (id int primary key, order_id text collate ci references orders, sku text);
    insert into orders values ('One')`, { tables: { orders: {}, lines: {} }, types: { 'order.saved': { from: 'orders', columns: [], join: ['lines.sku'] } } });
  p.start();
  assert.deepEqual((await p.got("insert into lines values (1, 'ONE', 'rope')")).map(job => [job.key, job.object]), [['One', { lines: [{ sku: 'rope' }] }]]);
});

test('a backlog rewinds only the roots that have changed, and notes no line that came with its order', OPTIONS, async t => {
  const p = await shop(t, store(), { operations: ['create'] });
  const each = `do $$ begin for i in 1 .. 200 loop ${place('i', 'i')}; commit; end loop; end $$`;
  const calm = account(p, each, "insert into products values ('new')");
  assert.equal(calm.rewind_point_of, undefined);
  assert.ok(calm.notes >= 200 && calm.notes < 210, `one for each tax: ${calm.notes}`);
  await p.got();
  assert.equal(account(p, each.replace('1 .. 200', '201 .. 400'), "update lines set sku = 'x' where id = 'l300'").rewind_point_of, 1);
  assert.deepEqual(new Set((await p.got()).map(job => job.object.lines[0].sku)), new Set(['rope']));
});

test("a tax that came with a line's next life is not its earlier one's", OPTIONS, async t => {
  const p = await shop(t, store(), { operations: ['create'] });
  account(p, place(1, 1), "delete from taxes where line_id = 'l1'; delete from lines where id = 'l1'",
    "insert into lines values ('l1', 'o/1001', '1', 'other'); insert into taxes (line_id, rate) values ('l1', 99)", place(2, 200));
  assert.deepEqual((await p.got())[0].object.lines.map(line => [line.sku, line.taxes]), [['rope', [{ rate: 19 }]]]);
});

test('after a batch that was too large for its turn, the next is smaller', OPTIONS, async t => {
  const p = await open(t, `create table orders (id int primary key); create function slow(int) returns int immutable language plpgsql
    as 'begin perform pg_sleep(0.1); return 1; end'`, { tables: { orders: {} }, types: { 'order.saved': { from: 'orders', columns: [], compute: { n: 'public.slow(new.id)' } } } });
  psql(p.superuserUrl, `do $$ begin execute format('alter database %I set track_functions = ''all''', current_database()); end $$`);
  p.sql('insert into orders select generate_series(1, 60)');
  p.sh('rowbell-relay --once; rowbell-dispatcher --once');
  assert.equal((await p.got()).length, 60);
  const prepared = `select calls from pg_stat_user_functions where funcname = 'object_valued'`;
  await until('the session has reported', () => p.sql(prepared) >= 60);
  assert.ok(p.sql(prepared) < 170, p.sql(prepared));
});
