// Computed members, with a role of its own for the tables, the type, the webhooks and each process.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import pg from 'pg';
import { byWebhook, openShop } from '../objects/warm_shop.mjs';

/** @typedef {Awaited<ReturnType<typeof openShop>>} Shop */

const TABLES = `create domain code as text not null;
  create table orders (id int primary key, tenant text default 'a', status text, total numeric default 0,
    buyer int default 1, note text, code code default 'x', gone date);
  create table lines (id serial primary key, order_id int references orders on delete cascade, sku text default '07');
  create table buyers (id int primary key, tenant text, email text) partition by range (id);
  create table all_buyers partition of buyers default; insert into buyers values (1, 'a', 'of a'), (2, 'b', 'of b');
  create table rates (id int primary key, region text, rate int); insert into rates values (1, 'b', 19);
  create table tasks (id int primary key, order_id int references orders);
  create index on lines (order_id); create view line_view as table lines;
  create sequence runs; grant all on runs to typer;
  create function twice(int) returns int language sql immutable return $1 * 2;
  create function moody(int) returns int language sql stable return $1;
  create function sly(command text) returns text language plpgsql immutable
    as $$ declare answer text; begin execute command into answer; return answer; end $$;
  reset role; create extension citext; grant create on schema public to typer; select rowbell.trust_role('typer');
  select rowbell.publish_table('lines', '{"include": ["order_id", "sku"], "net": false}'), rowbell.publish('buyers', scope => 'tenant'),
    rowbell.publish_table('tasks', '{"include": ["id", "order_id"], "net": true}'), rowbell.publish_table('orders',
      '{"scope": "tenant", "include": ["id", "total", "status", "buyer", "note"], "net": true}')`;
const SKUS = 'select jsonb_agg(sku order by id desc) from lines where order_id = new.id';
const RATE = 'select rate from rates where id = new.buyer';
const FUNCTIONS = "select oid::regproc as name from pg_proc where proname ^@ 'rowbell_compute_'";

/** @type {(shop: Shop, compute: object, keys?: object, type?: string) => Promise<unknown>} */
const set = (shop, compute, keys, type = 'order.paid') => shop.sql(`set local role typer; select rowbell.set_type_source(
  '${type}', ${pg.escapeLiteral(JSON.stringify({ from: 'orders', columns: [], compute, ...keys }))})`);
/** @type {(key: number | string, op: string, object: object, ...omitted: string[]) => object} */
const event = (key, op, object, ...omitted) => ({ key: String(key), op, object, ...omitted.length && { omitted } });
/** @param {Shop} shop */
const requeue = shop => shop.sql("select rowbell.requeue_jobs('objects.orders')");

/** Commits each text before the builder sees the first. @param {Shop} shop @param {string[]} transactions */
async function late(shop, ...transactions) {
  shop.sh('rowbell subscription pause objects.orders');
  for (const transaction of transactions) await shop.sql(transaction);
  shop.sh('rowbell subscription resume objects.orders');
}

/** Asserts that nothing arrives, and that one job is poisoned. @param {Shop} shop @param {RegExp} message */
async function poisons(shop, message) {
  assert.deepEqual(await shop.settled(), []);
  const errors = await shop.poisoned();
  assert.equal(errors.length, 1, errors.join());
  assert.match(errors[0], message);
}

/** @type {[string, RegExp][]} */
const REFUSED = [
  ['1) as value, (2', /parentheses/], ['1 -- (\n), (2 -- )', /parentheses/], ["'(' ), ( ')'", /parentheses/],
  ["e'\\'' ), ( e'\\''", /backslash/], ['1 /* ( */', /comment/], ['$$a$$', /\$ outside/], ['$2', /\$ outside/],
  ['select 1;', /semicolon/], ["'a", /not closed/], [' -- x', /empty/], ['1'.repeat(65537), /65537 bytes.*65536/],
  ['1 +', /syntax error/], ['1, 2', /one value/], ['total', /new\.NAME/], ['to_jsonb(new)', /whole rows/],
  ['row(new.*)', /whole rows/], ['new.totl', /no column totl/], ['new.code', /does not include code/],
  ['select count(*) from lines where order_id = id', /no column of new or old/],
  ['select sku from line_view where id = new.id', /not a plain table/],
  ['select email from all_buyers where id = new.buyer', /published table public.buyers/],
  ['select email from only public.buyers where id = new.buyer', /cannot read public.buyers/],
  ['select email from U&"public".buyers where id = new.buyer', /cannot read public.buyers/],
  ['with buyers as (select new.id) select id from public.buyers', /names two tables/],
  ['select count(*) + new.id from pg_class', /cannot read pg_class/],
  ['select count(*) + new.id from rowbell.events', /no table of the application/],
  ["query_to_xml('table public.buyers', true, true, '')", /query_to_xml/],
  ["table_to_xml('public.buyers', true, true, '')", /table_to_xml/], ["set_config('a.b', 'c', false)", /set_config/],
  ['pg_try_advisory_lock(1)', /pg_try_advisory_lock/], ["pg_notify('a', 'b')::text", /pg_notify/],
  ["('role'::text).current_setting", /current_setting/], ['public.moody(1)', /not immutable/],
  ['twice(1)', /with its schema/], ["new.status::public.citext = 'A'", /operator\(public.=\)/],
];

/** @type {Record<string, (shop: Shop) => Promise<void>>} */
const CASES = {
  async 'what could read or do more than it shows is refused'(shop) {
    for (const [text, message] of REFUSED) await assert.rejects(set(shop, { m: text }), message, text);
    await assert.rejects(set(shop, { total: '1' }, { columns: ['total'] }), /compute total: a column or a join/);
    assert.deepEqual(await shop.sql(FUNCTIONS), []);
  },

  async 'new and old are as committed, and a child has the present root'(shop) {
    await set(shop, { id: "'ord_' || NEW.\"id\" -- it's (", was: 'old.total', twice: 'public.twice(new.total::int)' },
      { join: ['lines.sku'] });
    await late(shop, 'insert into orders (id, total) values (101, 1)', 'update orders set total = 2 where id = 101');
    await shop.gets({ a: [event(101, 'create', { id: 'ord_101', was: null, twice: 2, lines: [] }),
      event(101, 'update', { id: 'ord_101', was: 1, twice: 4, lines: [] })] });
    await shop.sql('insert into lines (order_id) values (101)');
    await shop.gets({ a: [event(101, 'update', { id: 'ord_101', was: 2, twice: 4, lines: [{ sku: '07' }] })] });
    await shop.sql("update orders set tenant = 'b', total = 3 where id = 101");
    await shop.gets({ a: [event(101, 'delete', { id: 'ord_101', was: 2, twice: 4, lines: [{ sku: '07' }] })],
      b: [event(101, 'create', { id: 'ord_101', was: null, twice: 6, lines: [{ sku: '07' }] })] });
  },

  async 'a table with a scope is filtered however it is spelled'(shop) {
    const froms = ['buyers', 'public.buyers', '"public" . BUYERS', '(select 1) x, buyers', '(table buyers) buyers',
      '(public.buyers join (values (1)) v on 1 is distinct from 2)', 'lateral (with w as (table buyers) table w) buyers'];
    /** @param {(from: string) => unknown} value */
    const members = value => Object.fromEntries(froms.map((from, nth) => [nth, value(from)]));
    await set(shop, members(from => `select buyers.email from ${from} where id = new.buyer`));
    await shop.sql('insert into orders (id, buyer) values (102, 1), (103, 2)');
    await shop.gets({ a: [event(102, 'create', members(() => 'of a')), event(103, 'create', members(() => null))] });
    await shop.sql('delete from orders where id = 102');
    await shop.gets({ a: [event(102, 'delete', members(() => 'of a'))] });
  },

  async 'a root that has left keeps its children, and gets no rows that cannot be rewound'(shop) {
    await set(shop, { skus: SKUS, rate: RATE }, { operations: ['create'] });
    await late(shop, 'insert into orders values (104); insert into lines (order_id) values (104)',
      "update orders set tenant = 'b' where id = 104; update lines set sku = 'of b' where order_id = 104");
    await shop.gets({ a: [event(104, 'create', { skus: ['07'] }, 'rate')], b: [event(104, 'create', { skus: ['of b'], rate: 19 })] });
  },

  async 'a root takes the scope of its parent'(shop) {
    await set(shop, { emails: 'select jsonb_agg(email) from buyers where new.id > 0' }, { from: 'tasks', scope: 'orders.tenant' });
    await shop.sql("insert into orders values (105, 'a'), (106, 'b'); insert into tasks values (1, 105)");
    await shop.gets({ a: [event(1, 'create', { emails: ['of a'] })] });
    await shop.sql('update tasks set order_id = 106');
    await shop.gets({ a: [event(1, 'delete', {}, 'emails')], b: [event(1, 'create', { emails: ['of b'] })] });
  },

  async 'it runs as the owner, writes nothing, and only for who may build events'(shop) {
    await set(shop, { who: "public.sly('select current_user -- ' || new.id)", did: 'public.sly(new.note)' });
    await shop.sql(`insert into orders (id, note) values (107, $$select set_config('a.b', 'c', false)$$),
                                                         (108, $$select current_setting('a.b')$$)`);
    await shop.gets({ a: [event(107, 'create', { who: 'typer', did: 'c' }), event(108, 'create', { who: 'typer', did: '' })] });
    await shop.sql("insert into orders (id, note) values (109, $$select nextval('public.runs')$$)");
    await poisons(shop, /compute did: .*read-only/);
    for (const { name } of await shop.sql(FUNCTIONS)) {
      await assert.rejects(shop.sql(`set local role partner; select ${name}(null, rowbell.caller_ticket())`), /permission denied/);
    }
  },

  async 'an error poisons only its job, shows no value, and is repaired'(shop) {
    await set(shop, { number: 'new.note::int' });
    await shop.sql("insert into orders (id, note) values (110, 'hidden'), (111, '5')");
    assert.deepEqual(byWebhook(await shop.settled()), { a: [event(111, 'create', { number: 5 })] });
    await poisons(shop, /compute number: invalid input syntax for type integer \(SQLSTATE 22P02\)(?!.*hidden)/);
    await assert.rejects(shop.sql("select rowbell.object_preview('order.paid', '110')"), /"hidden"/);
    await set(shop, { number: 'length(new.note)' });
    await requeue(shop);
    await shop.gets({ a: [event(110, 'create', { number: 6 })] });
  },

  async 'a slow member poisons only its job, beside another type'(shop) {
    await shop.sql("set local role typer; select rowbell.declare_type('order.other', webhook => true)");
    await set(shop, { id: 'new.id' }, {}, 'order.other');
    await shop.addWebhook('other', 'order.other', 'a');
    await set(shop, { a: '1', nap: "public.sly(format('select pg_sleep(%s)', new.total))" });
    await shop.sql('insert into orders (id, total) values (112, 0), (113, 9999), (114, 0)');
    assert.deepEqual(byWebhook(await shop.settled()), { a: [112, 114].map(id => event(id, 'create', { a: 1, nap: '' })),
      other: [112, 113, 114].map(id => event(id, 'create', { id })) });
    await poisons(shop, /type order.paid: compute nap: it took too long/);
    await shop.sql("select rowbell.set_type_source('order.other', null)");
    await set(shop, { nap: '0' });
    await requeue(shop);
    await shop.gets({ a: [event(113, 'create', { nap: 0 })] });
  },

  async 'a large result is omitted'(shop) {
    await set(shop, { size: 'length(new.note)', big: "repeat('x', 2000000)", id: 'new.id' });
    await shop.sql("insert into orders (id, note) values (115, repeat('x', 70000))");
    await shop.gets({ a: [event(115, 'create', { id: 115, size: 70000 }, 'big')] });
    assert.equal((await shop.sql('select from rowbell.objects_cut()')).length, 1);
  },

  async 'a kept plan follows rights, trust, tables and its function'(shop) {
    await set(shop, { rate: RATE });
    const [{ name }] = await shop.sql(`${FUNCTIONS} and prosrc ~ 'rates' and prosrc !~ 'skus'`);
    /** @type {[string, string, RegExp][]} */
    const changes = [
      ["select rowbell.trust_role('typer', false)", "select rowbell.trust_role('typer')", /the type is not trusted/],
      [`alter function ${name} security invoker`, `alter function ${name} security definer`, /is gone, changed/],
      ['alter table rates owner to stranger', 'alter table rates owner to shop', /rates is not trusted/],
      ['revoke all on rates from readers', 'grant select on rates to readers', /compute rate: permission denied/],
      ['alter table rates enable row level security', 'alter table rates disable row level security', /row-level/],
      ['alter table rates rename rate to r', 'alter table rates rename r to rate', /compute rate: column "rate"/],
      ['alter table rates rename to r; create view rates as table r', 'drop view rates; alter table r rename to rates', /plain table/],
      ["select rowbell.publish('rates', webhook => false)", "select rowbell.publish('rates', webhook => true)", /is private/],
      ["select rowbell.publish('rates', scope => 'region')", "select rowbell.unpublish('rates')", /scope of table public.rates/],
    ];
    await shop.gets({ a: [event(await shop.order(), 'create', { rate: 19 })] });
    for (const [change, undo, message] of changes) {
      await shop.sql(change);
      const key = await shop.order();
      await poisons(shop, message);
      await shop.sql(undo);
      await requeue(shop);
      await shop.gets({ a: [event(key, 'create', { rate: 19 })] });
    }
    await shop.sql(`revoke all on rates from readers; grant select on rates to typer;
      grant select (id, region, rate) on rates to partner; alter table rates add secret text`);
    await shop.order();
    await poisons(shop, /^a: .*grant select \(secret\) on public.rates to partner/);
  },

  async 'an ended type computes its waiting changes'(shop) {
    await set(shop, { skus: SKUS });
    await late(shop, 'insert into orders values (116)', "select rowbell.set_type_source('order.paid', null)");
    await shop.gets({ a: [event(116, 'create', { skus: null })] });
  },

  async 'a soft-deleted root that has moved gets no rows that cannot be rewound'(shop) {
    await shop.sql(`select rowbell.publish_table('orders',
      '{"scope": "tenant", "include": ["id", "buyer"], "net": true, "soft_delete": "gone"}'); grant select on rates to readers`);
    await set(shop, { skus: SKUS, rate: RATE }, { operations: ['delete'] });
    await late(shop, 'insert into orders values (117), (118)', 'update orders set gone = now() where id in (117, 118)',
      "update orders set tenant = 'b' where id = 118");
    await shop.gets({ a: [event(117, 'delete', { skus: null, rate: 19 }), event(118, 'delete', { skus: null }, 'rate')] });
  },
};

test('compute', async t => {
  const shop = await openShop(t, TABLES);
  shop.start('relay');
  shop.start('dispatcher');
  for (const [name, run] of Object.entries(CASES)) {
    await t.test(`compute: ${name}`, () => run(shop));
    await shop.settled();
    await shop.sql('delete from rowbell.jobs_waiting');
  }
});

// Each commit gives an order a new total, and lines that name its tenant. dev/test --seed gives other runs.
test('compute does not take a table for empty that was rewritten after its snapshot', async t => {
  const shop = await openShop(t, `${TABLES}; drop view line_view; insert into orders values (1); insert into lines (order_id) values (1);
    create function gate(int) returns int language plpgsql immutable
      as 'begin while not pg_try_advisory_xact_lock(1) loop perform pg_sleep(0.01); end loop; return 1; end'`);
  await set(shop, { a: 'public.gate(new.id)', skus: SKUS });
  const reader = await shop.connect(), preview = () => reader("select data #> '{object,skus}' as skus from rowbell.object_preview('order.paid', '1')");
  await shop.sql('select pg_advisory_lock(1)');
  const overtaken = preview().catch(error => error.code);
  await shop.untilNone('the first member waits', `select where not exists (
    select from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep')`);
  await shop.sql('alter table lines alter sku type varchar(9)');
  await shop.sql('select pg_advisory_unlock(1)');
  assert.equal(await overtaken, '55006');
  assert.deepEqual(await preview(), [{ skus: ['07'] }]);
});

test('compute loses and leaks nothing during moves, migrations and kills', async t => {
  const COMMITS = 300, tenants = ['a', 'a', 'a', 'a', 'a', 'a'], totals = tenants.map(() => 0);
  let draws = 0;
  const random = (/** @type {number} */ below) =>
    createHash('sha256').update(`${process.env.ROWBELL_TEST_SEED ?? 1} ${draws++}`).digest().readUInt32BE() % below;
  const shop = await openShop(t, `${TABLES}; drop view line_view; insert into orders select generate_series(0, 5);
    insert into lines (order_id, sku) select id, tenant from orders`);
  await set(shop, { total: 'new.total', was: 'old.total', skus: SKUS,
    emails: 'select jsonb_agg(email) from public.buyers where new.id >= 0' });
  shop.start('relay');
  let kill = shop.start('dispatcher');
  const expected = [], arrived = [];
  for (let total = 1; total <= COMMITS; total++) {
    const id = random(tenants.length), from = tenants[id], to = 'ab'[random(2)], was = totals[id];
    await shop.sql(`update orders set tenant = '${to}', total = ${total} where id = ${id};
                    update lines set sku = '${to}' where order_id = ${id}`);
    expected.push(...from === to ? [`${to} ${id} update ${was} ${total}`]
      : [`${from} ${id} delete ${was} ${was}`, `${to} ${id} create null ${total}`]);
    [tenants[id], totals[id]] = [to, total];
    if (random(20) === 0) {
      const steps = [`alter table lines alter sku type varchar(${total})`, `alter table orders add c${total} int`,
        `alter table orders alter total type ${['int', 'bigint', 'numeric'][random(3)]}`];
      await shop.sql((random(2) ? steps : steps.reverse()).join(';'));
    }
    if (total % 80 === 0) {
      await kill();
      await shop.sql('update rowbell.jobs set lease_until = now() where lease_until is not null');
      kill = shop.start('dispatcher');
    } else if (total % 25 === 0) {
      arrived.push(...await shop.settled());
    }
  }
  const events = [...new Map([...arrived, ...await shop.settled()].map(one => [one.id, one])).values()];
  assert.deepEqual(await shop.poisoned(), []);
  assert.deepEqual(events.map(({ path, data: { key, op, object } }) => `${path} ${key} ${op} ${object.was} ${object.total}`).sort(),
    expected.sort());
  for (const { path, data: { object, omitted } } of events) {
    assert.deepEqual([object.skus, object.emails], [[path], [`of ${path}`]].map((rows, nth) => omitted?.includes(['skus', 'emails'][nth]) ? undefined : rows));
  }
  assert.ok(events.filter(({ data }) => !data.omitted).length >= COMMITS / 25);
});
