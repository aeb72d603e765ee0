// What an edit of a webhook or a body does to the events before and after it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { until } from '../../support/world.mjs';
import { billing, isUsual, record } from './billing.mjs';
import { HANG } from './shop.mjs';

test('no event after a change has the former URL or headers', { ...HANG, ...LONG }, async t => {
  const { admin, add, url, receiver, settled } = await billing(t);
  const kinds = { single: {}, ordered: { ordered: true }, batched: { batch_size: 50 } };
  for (const [name, options] of Object.entries(kinds)) await add(name, options);
  for (const [round, events] of [1, 1, 40, 40, 1].entries()) {
    const from = receiver.requests.length;
    await admin(`select rowbell.set_webhook(name, jsonb_build_object('url', '${url(String(round))}', 'headers', '{"x-round": "${round}"}'::jsonb))
                   from rowbell.subscriptions where kind = 'webhook';
                 ${record('bill.paid')} from generate_series(1, ${events})`);
    const arrived = () => receiver.requests.slice(from);
    await until('the events have arrived', () => arrived().flatMap(({ body }) => JSON.parse(body)).length >= 3 * events);
    await settled();
    assert.deepEqual([...new Set(arrived().map(({ path, headers }) => `${path} ${headers['x-round']}`))], [`/${round} ${round}`]);
  }
});

/**
 * Orders with lines. `bodies` returns what a webhook sends for each of its events, or why it cannot.
 * @param {import('node:test').TestContext} t
 */
async function deploys(t) {
  const site = await billing(t), { admin, settled } = site;
  await admin(`create table lines (id int primary key, order_id int references orders, sku text, extra jsonb);
               create index on lines (order_id)`);
  const tables = { orders: { scope: 'tenant', include: ['total', 'margin'], webhook: true }, lines: {} };
  let orders = 0;
  return { ...site,
    /** @type {(entry: object) => void} */
    deploy: entry => {
      site.file(JSON.stringify({ tables, types: { 'order.placed': { webhook: true, from: 'orders', operations: ['create'], ...entry } } }));
      site.rowbell('apply', '--no-wait');
    },
    /** @type {(name: string, extra?: object) => Promise<string>} */
    order: (name, extra = {}) => site.sent(name, `insert into orders values (${++orders}, 'acme', 42, 5);
      insert into lines values (${orders}, ${orders}, 'anvil', '${JSON.stringify(extra)}')`),
    /** @type {(name: string) => Promise<string[]>} */
    bodies: async name => {
      await settled();
      return (await admin(`select coalesce(b.body, b.hidden) as body from rowbell.events e, rowbell.subscriptions s,
        rowbell.job_body(s.name, e.seq) b where s.name = $1 and s.id = any (e.fanout) order by e.seq`, name)).map(row => row.body);
    } };
}

test('an object keeps its body when a deploy renames its members', { ...HANG, ...LONG }, async t => {
  const { admin, add, deploy, order, bodies, sent } = await deploys(t);
  const amount = { columns: [], compute: { amount: 'new.total' }, join: ['lines.sku'] };
  deploy({ columns: ['total'], body: '{"v":1,"n":"{{data.object.total}}"}' });
  await add('hook', {}, admin, ['order.placed']);
  await order('hook');
  deploy({ ...amount, body: '{"v":2,"n":"{{data.object.amount}}"}' });
  assert.equal(await order('hook'), '{"v":2,"n":42}');
  assert.equal(await sent('hook', "select rowbell.retry_job('hook', min(seq)) from rowbell.events where data ? 'op'"), '{"v":1,"n":42}');

  // An edit that reads nothing new applies to all events that it fits. A missing key within a JSON value is just null.
  deploy({ ...amount, body: '{"v":3,"n":"{{data.object.amount}}"}' });
  deploy({ ...amount, join: ['lines.sku', 'lines.extra'], body: '{"v":4,"gift":"{{data.object.lines[0].extra.gift}}"}' });
  await order('hook', { gift: true });
  await order('hook');
  assert.deepEqual(await bodies('hook'), ['{"v":1,"n":42}', '{"v":3,"n":42}', '{"v":4,"gift":true}', '{"v":4,"gift":null}']);
});

test('an old object gets the usual body only if its receiver had it', { ...HANG, ...LONG }, async t => {
  const { admin, add, deploy, order, bodies, rowbell } = await deploys(t);
  deploy({ columns: ['total'] });
  await add('early', {}, admin, ['order.placed']);
  await add('own', { body: '{"n":"{{data.object.total}}"}' }, admin, ['order.placed']);
  const usual = await order('early');
  deploy({ columns: ['total', 'margin'], body: '{"m":"{{data.object.margin}}"}' });
  await admin("select rowbell.set_webhook('own', $1)", { body: '{"m":"{{data.object.margin}}"}' });
  await add('late', {}, admin, ['order.placed']);
  rowbell('subscription', 'replay', 'late', '--since', '1h');
  assert.ok(isUsual(usual));
  assert.deepEqual([await bodies('early'), await bodies('own')], [[usual], ['{"n":42}']]);
  assert.match((await bodies('late')).join(), /reads data.object.margin, which the type did not have/);
});

test('a recorded event and a row keep their body only if they are older than the edit', { ...HANG, ...LONG }, async t => {
  const { admin, add, setBody, sent, bodies } = await deploys(t);
  await add('hook');
  await setBody('bill.void', '{"v":1,"n":"{{data.cents}}"}');
  await sent('hook', record('bill.void'));
  // The body in between was never committed.
  await admin(`select rowbell.set_type_body('bill.void', '{"v":2}'); select rowbell.set_type_body('bill.void', '{"v":3,"n":"{{data.sum}}"}')`);
  await sent('hook', record('bill.void'));
  assert.deepEqual(await bodies('hook'), ['{"v":1,"n":5}', '{"v":3,"n":null}']);

  await admin(`select rowbell.set_published('orders', '{"include": ["total"]}')`);
  await add('rows', { include: ['total'], body: '{"n":"{{data.new.total}}"}' }, admin, ['orders.create']);
  await sent('rows', "insert into orders values (1, 'acme', 42, 5)");
  await admin(`select rowbell.set_published('orders', '{"include": ["total", "margin"]}')`);
  await admin("select rowbell.set_webhook('rows', $1)", { include: ['total', 'margin'], body: '{"m":"{{data.new.margin}}"}' });
  await sent('rows', "insert into orders values (2, 'acme', 42, 5)");
  assert.deepEqual(await bodies('rows'), ['{"n":42}', '{"m":5}']);
});
