// The README's order causes no work that nobody needs.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { test } from 'node:test';
import pg from 'pg';
import { until, world } from '../../support/world.mjs';

const SCHEMA = `create table orders (id int primary key, tenant text, status text);
  create table lines (id serial primary key, order_id int references orders, sku text);
  create index on lines (order_id);
  select rowbell.set_stream(false),
         rowbell.publish_table('orders', '{"scope": "tenant", "include": ["status"], "net": true}'),
         rowbell.publish_table('lines', '{"include": ["order_id"]}'),
         rowbell.declare_type('order.paid', webhook => true)`;
const source = keys => `select rowbell.set_type_source('order.paid', '${JSON.stringify({ from: 'orders', columns: [], join: ['lines.sku'], ...keys })}')`;
const PAID = source({ becomes: { status: 'paid' } });

test('spared work: a child gets a job of the builder only while a type or the stream follows it', async t => {
  const { sql } = await world(t, `${SCHEMA}; ${PAID}; insert into orders values (7, 'a', 'open')`, [['rowbell-relay']]);
  const getsJob = async () => {
    const seq = sql("insert into lines (order_id) values (7); select max(seq) from rowbell.events where subject like 'lines/%'");
    await until('it is fanned out', () => sql(`select fanned_out_at is not null from rowbell.events where seq = ${seq}`) === 't');
    return sql(`select count(*) from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id
                 where s.name = 'objects.orders' and j.event_seq = ${seq}`) === '1';
  };
  const got = [await getsJob()];
  for (const change of ['select rowbell.set_stream(true)', PAID, 'select rowbell.set_stream(false)', source({}), PAID]) {
    sql(change);
    got.push(await getsJob());
  }
  assert.deepEqual(got, [false, true, true, false, true, false]);
});

test('spared work: a build notifies a worker, but not the lanes of its own process', async t => {
  let requests = 0;
  const receiver = createServer((request, response) => response.end(() => requests++)).listen(0, '127.0.0.1');
  await once(receiver, 'listening');
  t.after(() => receiver.close() && listener.end());
  const { sql, url } = await world(t, `${SCHEMA}; ${PAID};
    select rowbell.add_webhook('hook', 'http://127.0.0.1:${receiver.address().port}', '{order.paid}', options => '{"allow_http": true}',
      all_scopes => true);
    select rowbell.add_worker('ledger', '{order.paid}')`, [['rowbell-relay'], ['rowbell-dispatcher', '--allow-egress', '127.0.0.1']]);
  const listener = new pg.Client(url), kinds = [];
  await listener.connect();
  listener.on('notification', ({ payload }) => kinds.push(payload.split(' ')[0]));
  await listener.query('listen rowbell_jobs');

  // Before the lane has its shards, or if a claim builds the order, the hint is sent.
  let orders = 0;
  await until('only the worker is notified', async () => {
    kinds.length = 0;
    sql(`insert into orders values (${++orders}, 'a', 'paid')`);
    await until('the order is delivered', () => requests >= orders && kinds.includes('worker'));
    sql("notify rowbell_jobs, 'end 0 0'");
    await until('all notifications have come', () => kinds.includes('end'));
    return !kinds.includes('webhook');
  });
});

test("spared work: a builder keeps its statement in a dispatcher's own session, and in none of a pooler", async t => {
  const session = new pg.Client((await world(t, `${SCHEMA}; ${PAID}`)).url);
  await session.connect();
  // A pooler may prepare a client's unnamed statement under a name of its own.
  const keptBy = async name => {
    await session.query({ name, text: `select rowbell.build_objects(rowbell.index_turn_begin(subscription_id, 60000), '{}')
                                         from rowbell.object_types` });
    return (await session.query('select from pg_prepared_statements where from_sql')).rowCount;
  };
  const kept = [await keptBy('6f3a91c2'), await keptBy('dispatcher_index_build_objects')];
  await session.end();
  assert.deepEqual(kept, [0, 1]);
});

test('spared work: most statements stay if there are a few more than a session keeps', async t => {
  const session = new pg.Client((await world(t, 'select')).url), statements = 270, rounds = 4;
  await session.connect();
  await session.query(`create function pg_temp.misses() returns int language plpgsql as $$
    declare kept text; missed int := 0;
    begin
      for nth in 1 .. ${statements} loop
        kept := 'rowbell_kept_' || md5(nth::text);
        continue when exists (select from pg_prepared_statements where name = kept);
        perform rowbell.keep_clear(kept);
        execute format('prepare %I as select', kept);
        missed := missed + 1;
      end loop;
      return missed;
    end $$`);
  let missed;
  for (let round = 0; round < rounds; round++) [{ missed }] = (await session.query('select pg_temp.misses() as missed')).rows;
  const { rowCount } = await session.query('select from pg_prepared_statements');
  await session.end();
  assert.equal(rowCount, 256);
  assert.ok(missed < statements / 3, `${missed} were compiled again`);
});
