// Scopes of two kinds within one subscription or link: whichever comes last is refused. Doctor reports what a migration causes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { psql } from '../../support/world.mjs';
import { HANG, project } from './project.mjs';

const OPTIONS = { ...HANG, ...LONG };
const SHOP = `create table organizers (id serial primary key);
              create table orders (id serial primary key, organizer_id int references organizers);
              create table lines (id serial primary key, order_id int references orders, organizer_id int references organizers);`;
const MIX = 'the scope lines.order_id refers to public.orders.id, but orders.organizer_id to public.organizers.id';
const LINK = 'select from rowbell.portal_link(\'https://p.example\', \'1\', \'{orders.*,lines.create}\')';
const found = p => p.sql('select subject, detail from rowbell.doctor() where problem = \'scopes of two kinds\' order by 1');
const said = (p, sql) => p.sh(`psql -qAt 2>&1 <<'SQL'\n${sql}\nSQL`);
const refused = text => [...text.matchAll(/ERROR: +rowbell: (.*): scopes of two kinds, .*?: (.*)\. Use only/g)].map(([, who, mix]) => `${who}|${mix}`);
const pairOf = text => /(subscriptions? [a-z, ]+|links to the portal): scopes of two kinds, .*?: (.*)\. Use only/.exec(text)?.slice(1).join('|');

async function shop(t, tables = SHOP) {
  const p = await project(t, tables);
  psql(p.superuserUrl, 'select rowbell.set_stream(false)');
  return p;
}

test('scopes: a subscription, a link, a publish and a source that would make a mix are refused', OPTIONS, async t => {
  const p = await shop(t);
  const fails = async (...words) => pairOf((await p.exits(2, ...words)).error);
  await p.exits(0, 'publish', 'orders', '--scope', 'organizer_id');
  await p.exits(0, 'publish', 'lines', '--scope', 'order_id');
  p.sql(`select rowbell.add_worker('all', '{*}', all_scopes => true),
    rowbell.add_worker('page', '{lines.*}', '1'), rowbell.add_worker('a', '{orders.*,sold}', '1');
    select from rowbell.portal_link('https://p.example', '1', '{orders.*}'); select rowbell.declare_type('sold')`);

  assert.equal(await fails('subscription', 'set', 'a', '--type', '*'), `subscription a|${MIX}`);
  assert.equal(await fails('subscription', 'set', 'all', '--scope', '1'), `subscription all|${MIX}`);
  assert.equal(await fails('subscription', 'add', 'worker', 'b', '--type', '*.create', '--scope', '2'), `subscription b|${MIX}`);
  assert.deepEqual(refused(said(p, LINK)), [`the link to the portal|${MIX}`]);
  assert.deepEqual(refused(said(p, `select rowbell.set_published('lines', '{"include": ["id"], "net": true}');
    select rowbell.set_type_source('sold', '{"from": "lines"}')`)), [`subscription a|${MIX}`]);

  await p.exits(0, 'table', 'set', 'lines', '--scope', 'organizer_id');
  p.sql(LINK);
  assert.equal(await fails('table', 'set', 'lines', '--scope', 'order_id'), `links to the portal|${MIX}`);
  // Links and webhooks get no private table, but an operator's workers do.
  await p.exits(0, 'table', 'set', 'lines', '--scope', 'order_id', '--no-webhook');
  assert.deepEqual(refused(said(p, `select rowbell.set_published('lines', '{"webhook": true}')`)), [`links to the portal|${MIX}`]);
  await p.exits(0, 'table', 'set', 'lines', '--scope', 'organizer_id');
  p.sql(`select rowbell.set_worker('a', '{"types": ["*"]}'), rowbell.add_worker('b', '{*.create}', '2')`);
  assert.equal(await fails('table', 'set', 'lines', '--scope', 'order_id'), `subscriptions a, b|${MIX}`);
  assert.equal(found(p), '');
});

test('scopes: an object type that would make a mix stays private', OPTIONS, async t => {
  for (const [sharer, who] of [
    ['select rowbell.add_webhook(\'w\', \'https://127.0.0.1\', \'{orders.*,line.*}\', \'1\')', 'subscription w'],
    ['select from rowbell.portal_link(\'https://127.0.0.1\', \'1\', \'{orders.*,line.*}\')', 'links to the portal']]) {
    const p = await shop(t);
    await p.apply('tables: {orders: {scope: organizer_id}, lines: {scope: order_id}}\ntypes: {line.sold: {from: lines, webhook: false}}');
    p.sql(sharer);
    assert.deepEqual(refused(said(p, 'select rowbell.declare_type(\'line.sold\', webhook => true)')), [`${who}|${MIX}`]);
  }
});

test('scopes: a mix from a migration is reported, and blocks only a change that adds to it', OPTIONS, async t => {
  const p = await shop(t, `${SHOP} alter table lines drop constraint lines_order_id_fkey; create table notes (like lines including all);
    alter table notes add foreign key (order_id) references orders`);
  const file = types => `tables: {orders: {scope: organizer_id}, lines: {scope: order_id}, notes: {scope: order_id}}
subscriptions: {one: {kind: worker, types: [${types}], scope: '1'}}`;
  await p.apply(file('orders.*, lines.*'));
  p.sql(`${LINK}; alter table lines add foreign key (order_id) references orders`);
  assert.equal(found(p), `portal links for orders.*,lines.create|${MIX}\nsubscription one|${MIX}`);
  await p.exits(0, 'plan');
  await p.exits(0, 'apply');
  await p.apply(file('orders.*, lines.create'));
  assert.equal(pairOf((await p.exits(2, 'subscription', 'set', 'one', '--type', '*')).error),
    `subscription one|${MIX.replace('lines.', 'notes.')}`);
  await p.exits(0, 'table', 'set', 'lines', '--no-webhook');
  p.sql('alter table lines rename order_id to parent_id; select rowbell.set_published(\'lines\', \'{"scope": "parent_id"}\')');
  assert.equal(found(p), `subscription one|${MIX.replace('lines.order_id', 'lines.parent_id')}`);
});

test('scopes: plan and apply refuse a mix, whether the subscription or the table is new', OPTIONS, async t => {
  const p = await shop(t);
  const file = scope => `tables: {orders: {scope: organizer_id}, lines: {scope: ${scope}}}
subscriptions: {one: {kind: worker, types: ['*'], scope: '1'}}`;
  for (let turn = 0; turn < 2; turn++) {
    p.write(file('order_id'));
    for (const command of ['plan', 'apply']) assert.equal(pairOf((await p.exits(2, command)).error), `subscription one|${MIX}`);
    assert.equal(found(p), '');
    await p.apply(file('organizer_id'));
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
  const p = await shop(t, 'select');
  for (const [name, [isMix, tables]] of Object.entries(SCHEMAS)) {
    const told = said(p, `begin; ${tables}; select rowbell.publish('a', 's'); savepoint start;
      select rowbell.add_worker('early', '{*}', '1'); select rowbell.publish('b', 's'); rollback to start;
      select rowbell.publish('b', 's'); select rowbell.add_worker('late', '{*}', '1'); rollback`);
    assert.deepEqual(refused(told).map(line => line.split('|')[0]), isMix ? ['subscription early', 'subscription late'] : [], name);
    assert.equal(told.match(/ERROR/g)?.length ?? 0, isMix ? 2 : 0, told);
  }
});

test('scopes: the stream covers all tables, so it is not on beside a mix', OPTIONS, async t => {
  const p = await project(t, SHOP);
  const publishLines = `select rowbell.publish('lines', scope => 'order_id')`;
  p.sql(`select rowbell.publish('orders', scope => 'organizer_id')`);
  assert.deepEqual(refused(said(p, publishLines)), [`the stream|${MIX}`]);
  psql(p.superuserUrl, 'select rowbell.set_stream(false)');
  p.sql(publishLines);
  assert.throws(() => psql(p.superuserUrl, 'select rowbell.set_stream(true)'), /the stream: scopes of two kinds/);
  assert.throws(() => psql(p.superuserUrl, 'select rowbell.stream_start()'), /the stream: scopes of two kinds/);
  assert.equal(found(p), '');
  psql(p.superuserUrl, `update rowbell.streams set state = 'on'`); // as in an earlier release
  assert.match(found(p), new RegExp(`^stream.*${MIX}`));
});
