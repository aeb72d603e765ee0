// An expression has the result that its author expects: on the tenant's rows only, on JSON's null, and at any size.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HANG, project } from '../../cli/apply/project.mjs';

/** @typedef {Awaited<ReturnType<typeof project>>} Project */
/** @param {object} tables @param {object} keys */
const file = (tables, keys) => JSON.stringify({
  tables: { orders: { scope: 'tenant' }, ...tables },
  types: { 'order.saved': { from: 'orders', columns: [], ...keys } },
  subscriptions: { mail: { kind: 'worker', types: ['order.*'] } },
});
/**
 * Returns the objects of a write, and then the result of a query. psql 14 prints only its last result, so the
 * transaction is left open, and is rolled back. @param {Project} p @param {string} write
 */
const built = (p, write, query = '0') => JSON.parse(p.sql(`begin; ${write}; select from rowbell.make_jobs();
  create temp table got as select data from rowbell.worker_fetch('mail', 100);
  select jsonb_build_array((select jsonb_agg(data -> 'object' order by data ->> 'key') from got), (${query}))`));

/** The scope of tenant n, for each type. */
const SCOPES = { text: "'t' || n", int8: 'n', 'char(9)': "'t' || n" };

for (const [type, scope] of Object.entries(SCOPES)) {
  test(`a condition sees no row of the 999 other tenants, and uses indexes: ${type}`, HANG, async t => {
    const p = await project(t, `create table orders (id int primary key, tenant ${type});
      create table settings (id int primary key, tenant ${type} not null, name text, value text, flag jsonb);
      insert into settings select n * 10 + i, ${scope}, 'n' || i, case n when 7 then '5' else '(' end,
                                  case n when 7 then 'true' else '"no"' end::jsonb
        from generate_series(1, 1000) n, generate_series(0, 9) i; analyze settings`, { roles: false });
    const orders = `insert into orders select 70 + i, ${scope} from (values (7)) v (n), generate_series(0, 9) i`;
    const read = `select seq_tup_read + idx_tup_fetch from pg_stat_xact_user_tables where relname = 'settings'`;
    const count = (/** @type {string} */ where) => `select count(*) + 0 * new.id from settings s where ${where}`;
    const apply = (/** @type {object} */ compute) => p.apply(file({ settings: { scope: 'tenant' } }, { compute }));

    await apply({ cast: count('value::int < new.id'), flag: count('flag::bool'), pattern: count("'5' ~ value"),
      joined: 'select count(*) from settings a left join settings b on b.flag::bool where a.id = new.id' });
    assert.deepEqual(built(p, orders)[0], Array(10).fill({ cast: 10, flag: 10, pattern: 10, joined: 10 }));

    await apply({ value: 'select value::int from settings where id = new.id and flag::bool' });
    assert.deepEqual(built(p, orders, read), [Array(10).fill({ value: 5 }), 10]);

    p.sql('create index on settings (tenant)');
    await apply({ n: count('tenant = new.tenant and value::int = 5') });
    assert.deepEqual(built(p, orders, read), [Array(10).fill({ n: 10 }), 100]);
  });
}

test('rows without a tenant belong together, and a name that fits no row finds none', HANG, async t => {
  const p = await project(t, `create table orders (id int primary key, tenant text);
    create table notes (id serial primary key, tenant text); insert into notes (tenant) values (null), (''), ('*'), ('1');
    create table rates (id serial primary key, tenant int); insert into rates (tenant) values (null), (1)`, { roles: false });
  await p.apply(file({ notes: { scope: 'tenant' }, rates: { scope: 'tenant' } }, { compute: {
    n: 'array[(select count(*) from notes where new.id > 0), (select count(*) from rates)]' } }));
  assert.deepEqual(built(p, "insert into orders values (1, null), (2, '1')")[0], [{ n: [3, 1] }, {}]);
  p.sql("delete from notes where tenant is distinct from '1'; delete from rates where tenant is null");
  assert.deepEqual(built(p, "insert into orders values (2, '1'), (3, '01'), (4, 'acme'), (5, '9999999999')")[0],
    [[1, 1], [0, 0], [0, 0], [0, 0]].map(n => ({ n })));
});

test('a tracked type tells the JSON value null from NULL', HANG, async t => {
  const p = await project(t, 'create table orders (id int primary key, tenant text, a jsonb, b json)', { roles: false });
  await p.apply(file({}, { track: true, compute: { kinds: 'array[jsonb_typeof(new.a), json_typeof(new.b)]' } }));
  assert.deepEqual(built(p, "insert into orders values (1, 'a', 'null', null), (2, 'a', null, 'null'), (3, 'a', '1', '[]')")[0],
    [['null', null], [null, 'null'], ['number', 'array']].map(kinds => ({ kinds })));
});

test('an expression may have 64 KiB', HANG, async t => {
  const p = await project(t, 'create table orders (id int primary key, tenant text); create table lines as select 1 as id',
    { roles: false });
  const list = `select cardinality(array[${'l.id,'.repeat(13000)} 0]) from public.lines l where l.id = new.id`;
  await p.apply(file({}, { compute: { n: list.replace(' ', ' '.repeat(65537 - list.length)) } }));
  assert.deepEqual(built(p, "insert into orders values (1, 'a')")[0], [{ n: 13001 }]);
  await p.refuses(file({}, { compute: { n: '1'.repeat(70000) } }), /it has 70000 bytes, and the limit is 65536/);
});
