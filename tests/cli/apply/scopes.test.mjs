// Scopes of two kinds within one subscription or link: whichever comes last warns, and doctor reports it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { HANG, project } from './project.mjs';

const OPTIONS = { ...HANG, ...LONG };
const SHOP = `create table organizers (id serial primary key);
              create table orders (id serial primary key, organizer_id int references organizers);
              create table lines (id serial primary key, order_id int references orders, organizer_id int references organizers);`;
const MIX = 'the scope lines.order_id refers to public.orders.id, but orders.organizer_id to public.organizers.id';
const LINK = 'select from rowbell.portal_link(\'https://p.example\', \'1\', \'{orders.*,lines.create}\')';
const found = p => p.sql('select subject, detail from rowbell.doctor() where problem = \'scopes of two kinds\' order by 1');
const said = (p, sql) => p.sh(`psql -qAt -v ON_ERROR_STOP=1 2>&1 <<'SQL'\n${sql}\nSQL`);
const warned = text => [...text.matchAll(/rowbell: (.*): scopes of two kinds, .*?: (.*)\. Use only/g)].map(([, who, mix]) => `${who}|${mix}`);

test('scopes: a mix is told by a subscription, a link and a publish, until it is mended', OPTIONS, async t => {
  const p = await project(t, SHOP);
  const run = async (...words) => warned((await p.exits(0, ...words)).error);
  await run('publish', 'orders', '--scope', 'organizer_id');
  assert.deepEqual(await run('publish', 'lines', '--scope', 'order_id'), []);
  assert.deepEqual(warned(said(p, `select rowbell.add_worker('all', '{*}', all_scopes => true),
    rowbell.add_worker('page', '{lines.*}', '1'), rowbell.add_worker('a', '{orders.*}', '1');
    select from rowbell.portal_link('https://p.example', '1', '{orders.*}')`)), []);
  assert.equal(found(p), '');

  assert.deepEqual(await run('subscription', 'set', 'a', '--type', '*'), [`subscription a|${MIX}`]);
  assert.deepEqual(await run('subscription', 'add', 'worker', 'b', '--type', '*.create', '--scope', '2'), [`subscription b|${MIX}`]);
  assert.deepEqual(warned(said(p, LINK)), [`the link to the portal|${MIX}`]);
  assert.equal(found(p), `portal links for orders.*,lines.create|${MIX}\nsubscriptions a, b|${MIX}`);

  assert.deepEqual(await run('table', 'set', 'lines', '--scope', 'organizer_id'), []);
  assert.equal(found(p), '');
  assert.deepEqual((await run('table', 'set', 'lines', '--scope', 'order_id')).sort(), [`links to the portal|${MIX}`, `subscriptions a, b|${MIX}`]);
  assert.deepEqual(await run('table', 'set', 'lines', '--include', 'id'), []);
  // Links and webhooks get no private table, but an operator's workers do.
  await run('table', 'set', 'lines', '--no-webhook');
  assert.deepEqual(warned(said(p, LINK.replace('lines.create', '*'))), []);
  p.sql('alter table lines rename order_id to parent_id; select rowbell.set_published(\'lines\', \'{}\')');
  assert.equal(found(p), `subscriptions a, b|${MIX.replace('lines.order_id', 'lines.parent_id')}`);
});

test('scopes: plan and apply tell of a mix, whether the subscription or the table is new', OPTIONS, async t => {
  const p = await project(t, SHOP);
  const file = scope => `tables: {orders: {scope: organizer_id}, lines: {scope: ${scope}}}
subscriptions: {one: {kind: worker, types: ['*'], scope: '1'}}`;
  for (let turn = 0; turn < 2; turn++) {
    p.write(file('order_id'));
    assert.deepEqual(warned((await p.exits(5, 'plan')).error), [`subscription one|${MIX}`]);
    assert.deepEqual(warned((await p.exits(0, 'apply')).error), [`subscription one|${MIX}`]);
    assert.deepEqual(warned((await p.apply(file('organizer_id'))).error), []);
  }
});

// Each schema has the tables a and b, whose scope is the column s.
const SCHEMAS = {
  'a chain of foreign keys': [false, `create table t (id int primary key); create table settings (id int primary key references t);
    create table a (s int references t); create table b (s int references settings)`],
  'the tenant\'s own id': [false, 'create table a (s serial primary key); create table b (s int references a)'],
  'composite keys': [false, `create table t (id int primary key); create table a (s int references t, id serial, unique (s, id));
    create table b (a_id int, s int, foreign key (a_id, s) references a (id, s))`],
  'composite keys without a table of tenants': [false, `create table x (s text, id int, unique (s, id)); create table y (like x including all);
    create table a (s text, id int, foreign key (s, id) references x (s, id)); create table b (like a, foreign key (s, id) references y (s, id))`],
  'a column without a foreign key': [false, 'create table t (id int primary key); create table a (s int references t); create table b (s int primary key)'],
  'a circle': [false, 'create table a (s int primary key); create table b (s int primary key references a); alter table a add foreign key (s) references b'],
  'partitions': [false, `create table t (id int primary key) partition by list (id); create table t1 partition of t default;
    create table a (s int references t) partition by list (s); create table a1 partition of a default; create table b (s int references t1)`],
  'UUIDs': [false, `create table t (id uuid primary key); create table u (id uuid primary key);
    create table a (s uuid references t); create table b (s uuid references u)`],
  'a row\'s own id beside its tenant': [true, `create table t (id int primary key); create table a (s int references t);
    create table b (s int primary key); create table c (b int references b)`],
  'the wrong half of a composite key': [true, `create table t (id int primary key); create table a (s int references t, id serial, unique (s, id));
    create table b (t int, s int, foreign key (t, s) references a (s, id))`],
  'two partitioned tables': [true, `create table t (id int primary key) partition by list (id); create table t1 partition of t default;
    create table u (id text primary key); create table a (s int references t) partition by list (s); create table b (s text references u)`],
};

test('scopes: foreign keys tell a mix from an ordinary schema', OPTIONS, async t => {
  const p = await project(t, 'select');
  for (const [name, [isMix, tables]] of Object.entries(SCHEMAS)) {
    const told = said(p, `begin; ${tables}; select rowbell.publish('a', 's'), rowbell.add_worker('early', '{*}', '1');
      select rowbell.publish('b', 's'), rowbell.add_worker('late', '{*}', '1'); rollback`);
    assert.deepEqual(warned(told).map(line => line.split('|')[0]), isMix ? ['subscription early', 'subscription late'] : [], name);
  }
});
