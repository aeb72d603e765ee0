// PostgreSQL's CPU time for a lone change follows the number of statements that it starts, on any machine.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { test } from 'node:test';
import pg from 'pg';
import { openReceiver } from '../../support/receiver.mjs';
import { emptyServer, path, psql } from '../../support/world.mjs';

const ORDERS = 30;
const TABLES = `create table orders (id int primary key, tenant text, status text, total numeric);
  create table lines (id serial primary key, order_id int references orders, sku text);
  create index on lines (order_id)`;
const published = options => `select rowbell.publish_table('orders', '${JSON.stringify({ scope: 'tenant', ...options })}')`;
const typeWith = keys => `
  select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["id", "status", "total"], "net": true}'),
         rowbell.publish_table('lines', '{"include": ["order_id", "sku"]}'), rowbell.declare_type('order.paid', webhook => true);
  select rowbell.set_type_source('order.paid', '${JSON.stringify(
    { from: 'orders', columns: ['status', 'total'], join: ['lines.sku'], becomes: { status: 'paid' }, ...keys })}')`;

const newRow = id => `insert into orders values (${id}, 'a', 'paid', 9)`;
const paidOrder = id => `insert into orders values (${id}, 'a', 'open', 0);
  insert into lines (order_id, sku) values (${id}, 'x'), (${id}, 'y'), (${id}, 'z');
  update orders set status = 'paid', total = 9 where id = ${id}`;
const rows = async (session, text, values) => (await session.query(text, values)).rows;
const comes = async (session, text) => {
  while ((await rows(session, text)).length === 0);
};
const NEXT = `select token from rowbell.worker_next('hook', $1, 8)`;
const ROW = { schema: published({ include: ['status', 'total'], net: false }), options: { include: ['total'], condition: '$.new.status == "paid"' } };

// `arrives` waits for an order that no webhook gets.
const KINDS = {
  'the stream': {
    budget: 1, write: newRow, schema: published({}),
    arrives: (session, id) => comes(session, `select from rowbell.stream_log where key = '${id}'`),
  },
  'a job': {
    budget: 14, write: newRow, schema: `${published({})}; select rowbell.add_worker('hook', '{orders.create}')`,
    async arrives(session) {
      await comes(session, 'select from rowbell.jobs');
      await rows(session, NEXT, [(await rows(session, NEXT, [[]])).map(job => job.token)]);
    },
  },
  'a new row': { ...ROW, budget: 7, write: newRow, type: 'orders.create' },
  'a net row': { ...ROW, schema: published({ include: ['status', 'total'] }), budget: 8, write: newRow, type: 'orders.create' },
  'a changed row': { ...ROW, budget: 9, type: 'orders.update' },
  'an object': { budget: 38, schema: typeWith({}) },
  'a computed object': { budget: 66, schema: typeWith({ compute: { n: 'select count(*) from lines where order_id = new.id' } }) },
  'a tracked object': { budget: 76, schema: typeWith({ track: true, becomes: undefined, condition: '$.new.status == "paid" && !($.old.status == "paid")' }) },
};

// Foreign keys are the application's own, and whether a writer wakes a relay depends on time, as do the polls for timers.
const COUNTS = `select query, sum(calls)::int as calls from pg_stat_statements
  where not toplevel and query !~* 'for key share of x|wake_relay|timer' group by query`;

const server = await emptyServer('shared_preload_libraries=pg_stat_statements', 'pg_stat_statements.track=all');

async function holdsBudget(t, kind, { budget, schema, write = paidOrder, arrives, type = 'order.paid', options }) {
  const arrivals = new EventEmitter(), receiver = await openReceiver(t, () => void arrivals.emit('order'));
  const database = kind.replaceAll(' ', '_'), url = `${server}/${database}`, env = { ...process.env, PATH: path, DATABASE_URL: url };
  psql(`${server}/postgres`, `create database ${database}`);
  execFileSync('rowbell', ['migrate', '--no-roles'], { env, stdio: 'pipe' });
  psql(url, `set client_min_messages = error; create extension pg_stat_statements; ${TABLES}; ${schema};
    select rowbell.set_stream(${kind === 'the stream'})`);
  if (!arrives) psql(url, `set client_min_messages = error;
    select rowbell.add_webhook('hook', '${receiver.url}', '{${type}}', options => '${JSON.stringify({ allow_http: true, ...options })}',
      all_scopes => true)`);
  if (kind.includes('tracked')) psql(url, 'select rowbell.trackers_clear(), rowbell.track_test_baselines()');
  const programs = [['rowbell-relay'], ['rowbell-dispatcher', '--allow-egress', '127.0.0.1']]
    .map(([program, ...flags]) => spawn(program, flags, { env, stdio: 'ignore' }));
  const session = new pg.Client(url);
  t.after(() => Promise.all([session.end(), ...programs.map(program => program.kill('SIGKILL') && once(program, 'exit'))]));
  await session.connect();

  // Polls, first calls and compilations do not come with each order, so the least count of each statement leaves them out.
  let least;
  for (let id = 1; id <= ORDERS; id++) {
    await session.query('select pg_stat_statements_reset()');
    await Promise.all([arrives ?? once(arrivals, 'order'), session.query(write(id))]);
    await arrives?.(session, id);
    const counts = new Map((await session.query(COUNTS)).rows.map(({ query, calls }) => [query, calls]));
    if (id > 5) least = [...least ?? counts].map(([query, calls]) => [query, Math.min(calls, counts.get(query) ?? 0)]);
  }
  const total = least.reduce((sum, [, calls]) => sum + calls, 0);
  t.diagnostic(`${total} statements`);
  assert.ok(total > budget / 2 && total <= budget, least.filter(([, calls]) => calls).map(([query, calls]) => `${calls} ${query.slice(0, 80)}`).join('\n'));
}

test('budgets of statements inside functions', async t => {
  for (const [kind, given] of Object.entries(KINDS)) await t.test(`budgets: ${kind}`, t => holdsBudget(t, kind, given));
});
