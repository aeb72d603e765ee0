// Other tenants overtake a backlog in a builder or a tracker (schema/builders/builder_turns.sql).
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openTables } from './warm_shop.mjs';

const TABLES = `create table orders (id int primary key, tenant text, total int default 1);
  create table lines (id serial primary key, order_id int references orders, sku text); create index on lines (order_id);
  reset role; grant create on schema public to typer; select rowbell.trust_role('typer');
  select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["total"], "net": true}'),
    rowbell.publish_table('lines', '{"include": ["order_id", "sku"]}')`;
const IMPORT = `insert into orders select n, 'a' from generate_series(1, 5000) n`;

/** The jobs of these transactions all wait, and then a dispatcher starts. */
async function behind(t, keys, ...transactions) {
  const shop = await openTables(t, `${TABLES}; set role typer; select rowbell.declare_type('order.saved', webhook => true);
    select rowbell.set_type_source('order.saved', '${JSON.stringify({ from: 'orders', columns: ['total'], ...keys })}')`);
  await shop.addWebhook('b', 'order.saved', 'b');
  shop.start('relay');
  for (const transaction of transactions) await shop.sql(transaction);
  await shop.untilNone('the relay is done', 'select from rowbell.events where fanned_out_at is null');
  shop.start('dispatcher');
  await shop.settled();
  await shop.untilNone('the turns are gone', 'select from rowbell.turns union all select from rowbell.fair_queues');
  const events = await shop.sql(`select e.scope, e.data ->> 'key' as key, e.data ->> 'op' as op, v.new[1] -> 'object' as object
    from rowbell.events e join rowbell.event_values v on v.event_seq = e.seq
    where e.type_id = (select id from rowbell.event_types where type = 'order.saved') order by e.seq`);
  return { ...shop, events, places: scope => events.flatMap((event, place) => (event.scope === scope ? [place] : [])) };
}

for (const track of [false, true]) {
  test(`G7: behind 5,000 changes in a ${track ? 'tracker' : 'builder'}, another tenant's objects are among the first`, async t => {
    const { events, places } = await behind(t, { track }, IMPORT, `insert into orders values (6000, 'b'), (6001, 'b')`,
      `insert into orders select n, 'c' from generate_series(7001, 8000) n`);
    assert.equal(events.length, 6002);
    assert.ok(places('b')[1] < (track ? 10 : 203), `${places('b')}`);
    assert.ok(places('c')[999] < 2600, `two backlogs alternate: ${places('c').filter((_, nth) => nth % 111 === 0)}`);
  });
}

test('a job overtakes no earlier one of its root, and a child without a scope overtakes nothing', async t => {
  const { events, places } = await behind(t, { join: ['lines.sku'] }, IMPORT.replace('5000', '2000'),
    `update orders set tenant = 'b' where id = 2000`, `insert into lines (order_id, sku) values (1999, 'x')`,
    `insert into orders values (6000, 'b')`, 'update orders set total = 2 where id = 6000');
  const of = key => events.filter(event => event.key === key).map(({ scope, op, object }) => `${scope} ${op} ${object.total}`);
  assert.deepEqual(of('2000'), ['a create 1', 'a delete 1', 'b create 1']);
  assert.deepEqual(of('1999'), ['a create 1', 'a update 1']);
  assert.deepEqual(of('6000'), ['b create 1', 'b update 2']);
  assert.deepEqual(places('b').slice(0, 2), [0, 1]);
});

test('the oldest jobs go on while others keep overtaking them', async t => {
  const shop = await openTables(t, `${TABLES}; select rowbell.declare_type('order.saved');
    select rowbell.set_type_source('order.saved', '{"from": "orders", "columns": ["total"]}')`);
  shop.start('relay');
  await shop.sql(IMPORT.replace('5000', '1000'));
  const built = [];
  for (let id = 6000; id < 6004; id++) {
    await shop.sql(`insert into orders values (${id}, 'b')`);
    await shop.untilNone('the relay is done', 'select from rowbell.events where fanned_out_at is null');
    built.push((await shop.sql('select b.built from rowbell.object_types o, rowbell.build_next(o.subscription_id, 100, 0) b'))[0].built);
  }
  assert.deepEqual(built, [1, 100, 2, 100]);
});

test('an overtaking job that fails is poisoned in its place, and stops nothing', async t => {
  const shop = await behind(t, { compute: { share: '1 / new.total' } }, IMPORT.replace('5000', '1000'),
    `insert into orders values (6000, 'b', 0), (6001, 'b', 1)`);
  assert.deepEqual([shop.events.length, shop.places('b')], [1001, [0]]);
  assert.match((await shop.poisoned()).join(), /^objects.orders: .*division by zero$/);
});

test(`G7: behind 5,000 changes of one tenant, a serializer sends another's webhook among the first 100`, async t => {
  const shop = await openTables(t, `${TABLES}; select rowbell.declare_type('order.written'), rowbell.declare_type('order.sent', webhook => true);
    select rowbell.set_type_source('order.written', '{"from": "orders", "track": true, "columns": ["*"]}');
    select rowbell.add_worker('w', '{order.written}', all_scopes => true, options => '{"fair": true, "ordered": true}')`);
  for (const tenant of 'ab') await shop.addWebhook(tenant, 'order.sent', tenant);
  shop.start('relay');
  shop.start('dispatcher');
  await shop.sql(IMPORT);
  await shop.sql(`insert into orders values (6000, 'b')`);
  await shop.untilNone('the worker has all jobs', `select from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id
    where s.name = 'w' having count(*) < 5001`);
  for (let round = 0; round < 10; round++) {
    await shop.sql(`select rowbell.record('order.sent', subject, '{}', scope), rowbell.worker_complete(array[token])
      from rowbell.worker_fetch('w', 10)`);
  }
  await shop.untilNone('100 webhooks have arrived', `select from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id
    where s.kind = 'webhook' having count(*) < 100`);
  assert.deepEqual([shop.deliveries.length, shop.deliveries.filter(({ path }) => path === 'b').length], [100, 1]);
});

/** No dispatcher runs. `build` takes one batch. `finish` takes the rest, and lists a root's events by their versions. */
async function byHand(t, keys, tables = TABLES) {
  const shop = await openTables(t, `${tables}; select rowbell.declare_type('order.saved');
    select rowbell.set_type_source('order.saved', '${JSON.stringify({ from: 'orders', columns: ['total'], ...keys })}')`);
  const stopRelay = shop.start('relay');
  const write = async (...transactions) => {
    for (const transaction of transactions) await shop.sql(transaction);
    await shop.untilNone('the relay is done', 'select from rowbell.events where fanned_out_at is null');
  };
  const build = async () => (await shop.sql('select b.built from rowbell.object_types o, rowbell.build_next(o.subscription_id, 100, 0) b'))[0].built;
  const finish = async key => {
    while (await build() > 0);
    return (await shop.sql(`select concat_ws(' ', e.data ->> 'op', v.new[1] #> '{object,total}') as line
      from rowbell.events e join rowbell.event_values v on v.event_seq = e.seq
      where e.subject = 'orders/${key}' and e.data is not null order by v.new[1] ->> 'version'`)).map(({ line }) => line);
  };
  return { ...shop, write, build, finish, stopRelay };
}

test('a job overtakes no earlier one of its root that has committed late', async t => {
  const shop = await byHand(t);
  const late = await shop.connect();
  await shop.write(IMPORT.replace('5000', '800'));
  await late(`begin; insert into orders values (6000, 'b')`);
  await shop.write(`insert into orders values (6001, 'a')`);
  await shop.build();
  await late('commit');
  await shop.write('update orders set total = 2 where id = 6000');
  assert.deepEqual(await shop.finish(6000), ['create 1', 'update 2']);
});

test('G7: a root waits only for those events of an import that are its own', async t => {
  const shop = await byHand(t), held = await shop.connect();
  await shop.write(`insert into orders values (1, 'a'), (2, 'a')`);
  await shop.build();
  await shop.stopRelay();
  await shop.sql(`update orders set total = 2 where id = 1; insert into orders select n, 'a' from generate_series(100, 400) n`);
  await held('begin; select from rowbell.events where fanned_out_at is null for update');
  shop.start('relay');
  for (const write of ['update orders set total = 3 where id = 1', 'update orders set total = 3 where id = 2', `insert into orders values (6000, 'b')`]) await shop.sql(write);
  await shop.untilNone('the relay has the later events', `select from rowbell.jobs j join rowbell.object_types o using (subscription_id) having count(*) < 3`);
  await shop.untilNone('two are built', `select from rowbell.object_types o, rowbell.build_next(o.subscription_id, 100, 0)
    where (select count(*) from rowbell.jobs j where j.subscription_id = o.subscription_id) > 1`);
  assert.deepEqual([await shop.finish(1), await shop.finish(2), await shop.finish(6000)], [['create 1'], ['create 1', 'update 3'], ['create 1']]);
  await held('commit');
  await shop.write();
  assert.deepEqual(await shop.finish(1), ['create 1', 'update 2', 'update 3']);
});

test("G7: another tenant's object does not wait until the relay has finished an import", async t => {
  const shop = await openTables(t, `${TABLES}; select rowbell.declare_type('order.saved');
    select rowbell.set_type_source('order.saved', '{"from": "orders", "columns": ["total"]}')`);
  await shop.sql(IMPORT.replace('5000', '40000'));
  await shop.sql(`insert into orders values (60000, 'b')`);
  shop.start('dispatcher');
  shop.start('relay');
  const theirs = `from rowbell.events where scope = 'b' and op is null`;
  await shop.untilNone('the object is built', `select ${theirs} having count(*) = 0`);
  assert.deepEqual(await shop.sql(`select count(*) < 30000 as overtook from rowbell.events
    where scope = 'a' and op is not null and fanned_out_at < (select occurred_at ${theirs})`), [{ overtook: true }]);
});

test('G7: a visit of the housekeeper costs another tenant no turn', async t => {
  const shop = await byHand(t), housekeeper = await shop.connect();
  await shop.write(IMPORT.replace('5000', '1000'));
  await shop.build();
  await shop.write(`insert into orders values (6000, 'b')`);
  await housekeeper('begin; select rowbell.turns_tend()');
  let built;
  const building = shop.build().then(count => { built = count; });
  while (built === undefined && (await housekeeper('select from pg_locks where not granted and transactionid = pg_current_xact_id()::xid')).length === 0);
  await housekeeper('commit');
  await building;
  assert.equal(built, 1);
});

test('a build that makes no job sends no hint', async t => {
  const shop = await byHand(t);
  await shop.write(`insert into orders values (1, 'a')`);
  assert.deepEqual(await shop.sql('select b.built, b.hints from rowbell.object_types o, rowbell.build_next(o.subscription_id, 100, 0) b'),
    [{ built: 1, hints: null }]);
});

test('a backlog of one tenant gets no turns', async t => {
  const shop = await byHand(t);
  await shop.write(IMPORT.replace('5000', '1000'));
  assert.deepEqual([await shop.build(), await shop.build(), await shop.sql('select from rowbell.turns')], [100, 100, []]);
});

test('a child with a scope overtakes no change of its root', async t => {
  const shop = await byHand(t, { join: ['lines.sku'] }, TABLES.replace('sku text', 'sku text, tenant text')
    .replace('{"include": ["order_id"', '{"scope": "tenant", "include": ["order_id"'));
  await shop.write(`insert into orders values (6000, 'b')`, IMPORT.replace('5000', '500'),
    `insert into lines (order_id, sku, tenant) values (6000, 'x', 'b')`);
  assert.deepEqual(await shop.finish(6000), ['create 1', 'update 1']);
});
