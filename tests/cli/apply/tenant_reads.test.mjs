// No object has another tenant's row, whether or not the file gives its table a scope.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { psql } from '../../support/world.mjs';
import { HANG, project, summary } from './project.mjs';

const OPTIONS = { ...HANG, ...LONG };
const SHOP = `create table accounts (id int primary key); insert into accounts values (1), (2);
  create table users (id int primary key); insert into users values (5);
  create table notes (id int primary key, account_id int references accounts, user_id int references users, body text);
  insert into notes values (1, 1, 5, 'ours'), (2, 2, 5, 'theirs');
  create table loans (id int primary key, lender int references accounts, borrower int references accounts, user_id int references users);
  create table products (id int primary key, account_id int, name text); insert into products values (1, null, 'shared'), (2, 1, 'own'), (3, 2, 'theirs');
  create table stores (id int primary key, account_id int references accounts); insert into stores values (1, 1);
  create table orders (id int primary key, account_id int references accounts, store_id int default 1 references stores,
                       user_id int default 5 references users, product_id int references products);
  create table lines (id int primary key, order_id int references orders, product_id int references products, seller int)`;
const NOTES = 'select jsonb_agg(body order by id) from notes where user_id = new.user_id';
const file = (tables, type) => JSON.stringify({ tables: { orders: { scope: 'account_id' }, users: {}, ...tables },
  types: { saved: { from: 'orders', columns: [], ...type } }, subscriptions: { w: { kind: 'worker', types: ['saved'] } } });
const built = (p, write = 'insert into orders values (7, 1)') => JSON.parse(p.sql(`begin; ${write}; select from rowbell.make_jobs();
  select jsonb_agg(data -> 'object' || jsonb_strip_nulls(jsonb_build_object('omitted', data -> 'omitted')) order by data ->> 'key')
    from rowbell.worker_fetch('w', 9)`));
const BOTH = { join: ['users.notes.body'], compute: { bodies: NOTES } };
const having = (...bodies) => [{ users: { notes: bodies.map(body => ({ body })) }, bodies }];

test("tenant reads: a table with the tenant's column shows only the tenant's rows, unless it is shared", HANG, async t => {
  const p = await project(t, SHOP, { roles: false });
  await p.apply(file({ notes: {} }, BOTH));
  assert.deepEqual([built(p), await p.plan()], [having('ours'), []]);
  await p.apply(file({ notes: { shared: true } }, BOTH));
  assert.deepEqual([built(p), await p.plan()], [having('ours', 'theirs'), []]);
  assert.match((await p.exits(0, 'export')).out, /shared: true/);
  await p.refuses(file({ notes: { shared: true, scope: 'account_id' } }, BOTH), /shared or have a scope, not both/);
});

test('tenant reads: so it is for a parent\'s scope, a tracked type, an index and a table that is not published', OPTIONS, async t => {
  const shop = () => project(t, SHOP, { roles: false });
  for (const [tables, type] of [[{ orders: {}, stores: { scope: 'account_id' } }, { scope: 'stores.account_id' }], [{}, { track: true, compute: { bodies: 'select jsonb_agg(body order by n.id) from users u join notes n on n.user_id = u.id where u.id = new.user_id' } }]]) {
    const p = await shop();
    await p.apply(file({ notes: {}, ...tables }, { ...BOTH, ...type }));
    assert.deepEqual(built(p), having('ours'));
    if (!type.track) continue;
    p.sql('insert into orders values (7, 1); select rowbell.make_jobs(); select rowbell.worker_complete(array[token]) from rowbell.worker_fetch(\'w\')');
    assert.deepEqual(built(p, 'update notes set account_id = 1'), having('ours', 'theirs'));
    p.sh('rowbell subscription add index found --target postgres --type "orders.*" --columns id --join users.notes.body; rowbell deliver');
    assert.match(p.sql('select document from rowbell.search'), /^(?!.*theirs).*ours/);
  }
  const p = await shop();
  await p.apply(file({}, { compute: BOTH.compute }));
  assert.deepEqual(built(p), [{ bodies: ['ours'] }]);
});

test("tenant reads: a file is refused if the tenant's column is unclear", OPTIONS, async t => {
  const p = await project(t, SHOP, { roles: false });
  const unclear = /table public.loans has no scope, and it is unclear whether borrower or lender names its tenant.*shared: true/;
  await p.refuses(file({ loans: {} }, { join: ['users.loans.id'] }), unclear);
  await p.refuses(file({}, { compute: { n: 'select count(*) from loans where user_id = new.user_id' } }), unclear);
  for (const loans of [{ scope: 'lender' }, { shared: true }]) await p.apply(file({ loans }, { join: ['users.loans.id'] }));
  p.sql(`create table shops (owner int references accounts, id int, primary key (owner, id));
    create table coupons (id int primary key, order_id int references orders, owner int, shop int, foreign key (owner, shop) references shops)`);
  await p.refuses(file({ coupons: {} }, { join: ['coupons.id'] }), /unclear whether owner names its tenant/);
  await p.apply(file({ loans: { include: ['user_id'] } }, {}));
  assert.match((await p.run('subscription', 'add', 'index', 'found', '--target', 'postgres', '--type', 'orders.*', '--join', 'users.loans.id')).error, unclear);
});

test("tenant reads: the table of tenants shows only the tenant's own row", OPTIONS, async t => {
  const p = await project(t, `${SHOP}; alter table orders add partner_id int default 2 references accounts`, { roles: false });
  await p.apply(file({ accounts: {} }, { join: ['own=accounts(account_id).id', 'partner=accounts(partner_id).id'],
    compute: { other: 'select id from accounts where id = new.partner_id' } }));
  assert.deepEqual(built(p), [{ own: { id: 1 }, partner: null, other: null }]);
});

test("tenant reads: a type stops if a migration renames the tenant's column of a joined table", OPTIONS, async t => {
  const p = await project(t, SHOP, { roles: false }), lost = /column account_id of table public.products was its tenant's/;
  const named = products => file({ products }, { join: ['products.name'] });
  await p.apply(named({}));
  p.sql('alter table products rename account_id to owner');
  assert.equal(p.sql(`begin; insert into orders values (7, 1, 1, 5, 3); select from rowbell.make_jobs(); select count(*) from rowbell.worker_fetch('w')`), '0');
  assert.match(p.sql(`select detail from rowbell.doctor() where problem = 'object type cannot work'`), lost);
  assert.notEqual((await p.run('apply')).status, 0);
  await p.apply(named({ scope: 'owner' }));
  assert.deepEqual(built(p, 'insert into orders values (7, 1, 1, 5, 3)'), [{ products: null }]);
});

test('tenant reads: an index stops too', OPTIONS, async t => {
  const p = await project(t, SHOP, { roles: false }), documents = 'select document from rowbell.search where key = \'7\'';
  await p.apply(file({ products: { shared: true } }, {}));
  p.sh('rowbell subscription add index found --target postgres --type "orders.*" --columns id --join products.name');
  await p.apply(file({ products: {} }, {}));
  p.sh('rowbell deliver');
  p.sql('alter table products rename account_id to owner; insert into orders values (7, 1, 1, 5, 3)');
  await p.run('subscription', 'set', 'found', '--join', 'products.name,products.id');
  await p.run('deliver');
  assert.equal(p.sql(documents), '');
  assert.match(p.sql('select detail from rowbell.doctor()'), /column account_id of table public.products was its tenant's/);
  await p.apply(file({ products: { scope: 'owner' } }, {}));
  p.sh('rowbell deliver');
  assert.equal(JSON.parse(p.sql(documents)).products, null);
});

test('tenant reads: a row without a tenant is shown where the tenant refers to it', OPTIONS, async t => {
  for (const options of [{}, { scope: 'account_id' }]) {
    const p = await project(t, `${SHOP}; insert into notes values (3, null, 5, 'orphan')`, { roles: false });
    await p.apply(file({ products: options, notes: options, lines: {} }, { join: ['products(product_id).name', 'lines.products.name', 'users.notes.body'],
      compute: { name: 'select name from products where id = new.product_id' } }));
    const order = (id, account, product) => `insert into orders values (${id}, ${account}, 1, 5, ${product}); insert into lines values (${id}, ${id}, ${product})`;
    const object = (name, body) => ({ products: name && { name }, lines: [{ products: name && { name } }], users: { notes: [{ body }] } });
    assert.deepEqual(built(p, [order(1, 1, 1), order(2, 1, 2), order(3, 1, 3), order(4, null, 1)].join(';')), [
      { ...object('shared', 'ours'), omitted: ['name'] }, { ...object('own', 'ours'), name: 'own' }, { ...object(null, 'ours'), name: null },
      { ...object('shared', 'orphan'), name: 'shared' }]);
  }
});

test("tenant reads: a type narrows when its table gets the tenant's column, and the plan names it", OPTIONS, async t => {
  const p = await project(t, `${SHOP}; alter table notes drop account_id`, { roles: false });
  const joined = file({ notes: {} }, { join: BOTH.join });
  await p.apply(joined);
  p.sql('alter table notes add account_id int; update notes set account_id = id');
  assert.deepEqual(built(p), [{ users: { notes: [{ body: 'ours' }] } }]);
  assert.match((await p.exits(5, 'plan')).out, /change type saved\s+table notes: only the tenant's rows, by its column account_id/);
  p.write(file({ notes: { shared: true } }, { join: BOTH.join }));
  assert.deepEqual(summary(await p.plan()), ['change table public.notes']);
  await p.apply(joined);
  assert.deepEqual(await p.plan(), []);
});

test('tenant reads: a type that SQL declares gets what it needs, or is refused', OPTIONS, async t => {
  const p = await project(t, SHOP);
  const declare = name => `select rowbell.declare_type('${name}'), rowbell.set_type_source('${name}',
    '{"from": "orders", "columns": ["id"], "join": ["lines.seller", "users.id"]}')`;
  p.sql(`select rowbell.publish('orders', scope => 'account_id'), rowbell.publish('lines'), rowbell.publish('users'); ${declare('saved')}`);
  const options = `select string_agg(concat(name, include, net), ' ' order by name) from rowbell.published`;
  assert.equal(p.sql(options), 'lines{order_id,seller}f orders{id,user_id}t usersf');

  p.sql(`select rowbell.publish_table('lines', '{"include": ["order_id"]}')`);
  const lacks = /table lines does not include seller, .*: run rowbell table set public.lines --include seller/;
  assert.match(p.sql(`select detail from rowbell.doctor() where problem = 'object type lacks values'`), lacks);
  assert.throws(() => psql(p.superuserUrl, `begin; create role reader in role rowbell_record; grant select on orders, lines, users to reader;
    set role reader; ${declare('other')}`), lacks);
});
