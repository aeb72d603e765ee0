// An object that fits its limit arrives, and one that lacks a member says so.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { openShop } from './warm_shop.mjs';

/** @typedef {Awaited<ReturnType<typeof openShop>>} Shop */

const TABLES = `create table orders (id int primary key, tenant text default 'a', total int default 1, note text, buyer int);
  create table lines (id serial primary key, order_id int references orders on delete cascade, sku text);
  create table tasks (id int primary key, order_id int references orders, note text);
  create table buyers (id int primary key, email text, last_order int references orders on delete set null);
  create table remarks (order_id int, remark text);
  create index on lines (order_id);
  reset role; grant create on schema public to typer; select rowbell.trust_role('typer');
  select rowbell.publish_table('lines', '{"include": ["order_id", "sku"], "net": false}'),
    rowbell.publish_table('tasks', '{"include": ["order_id", "note"], "net": true}'),
    rowbell.publish_table('orders', '{"scope": "tenant", "include": ["id", "total", "note", "buyer"], "net": true}')`;
const LONG = 'x'.repeat(70000);

/** @type {(shop: Shop, keys: object) => Promise<unknown>} */
const set = (shop, keys) => shop.sql(`set local role typer; select rowbell.set_type_source(
  'order.paid', ${pg.escapeLiteral(JSON.stringify({ from: 'orders', columns: ['note'], ...keys }))})`);
/** @type {(key: number, op: string, object: object, ...omitted: string[]) => object} */
const event = (key, op, object, ...omitted) => ({ key: String(key), op, object, ...omitted.length && { omitted } });
/** @type {(id: number) => string} */
const insert = id => `insert into orders (id, note) values (${id}, '${LONG}')`;

/** Commits each text before the builder sees the first. @param {Shop} shop @param {string[]} transactions */
async function late(shop, ...transactions) {
  shop.sh('rowbell subscription pause objects.orders');
  for (const transaction of transactions) await shop.sql(transaction);
  shop.sh('rowbell subscription resume objects.orders');
}

/** @type {Record<string, (shop: Shop) => Promise<void>>} */
const CASES = {
  async 'a long text is read from the table, also beside a join'(shop) {
    await set(shop, {});
    await shop.sql(insert(1));
    await shop.gets({ a: [event(1, 'create', { note: LONG })] });
    await set(shop, { join: ['lines.sku'] });
    await shop.sql('update orders set total = 2 where id = 1');
    await shop.gets({ a: [event(1, 'update', { note: LONG, lines: [] })] });
  },

  async 'computed members get a long text, but no guess at a former one'(shop) {
    await set(shop, { columns: [], compute: { size: 'length(new.note)' } });
    await shop.sql(insert(2));
    await shop.gets({ a: [event(2, 'create', { size: 70000 })] });
    await shop.sql("update orders set note = note || 'y' where id = 2");
    await shop.gets({ a: [event(2, 'update', { size: 70001 })] });
    await set(shop, { columns: [], compute: { grown: 'length(new.note) - length(OLD.note)' } });
    await shop.sql('update orders set total = 2 where id = 2');
    await shop.gets({ a: [event(2, 'update', { grown: 0 })] });
    await shop.sql("update orders set note = note || 'y' where id = 2");
    await shop.gets({ a: [event(2, 'update', {}, 'grown')] });
  },

  async 'a long text stays omitted after a move, and if its key was reused'(shop) {
    await set(shop, { operations: ['create'] });
    await late(shop, insert(3), "update orders set tenant = 'b', note = 'of b' where id = 3",
      insert(4), 'delete from orders where id = 4', "insert into orders (id, note) values (4, 'other')");
    await shop.gets({ a: [event(3, 'create', {}, 'note'), event(4, 'create', {}, 'note'), event(4, 'create', { note: 'other' })],
      b: [event(3, 'create', { note: 'of b' })] });
  },

  async 'a long text stays omitted if its root has got a parent of another tenant'(shop) {
    await set(shop, { from: 'tasks', scope: 'orders.tenant', operations: ['create'] });
    await shop.sql("insert into orders (id, tenant) values (5, 'a'), (6, 'b')");
    shop.sh('rowbell subscription pause objects.tasks');
    await shop.sql(`insert into tasks values (1, 5, '${LONG}'), (2, 5, '${LONG}')`);
    await shop.sql("update tasks set order_id = 6, note = 'of b' where id = 2");
    shop.sh('rowbell subscription resume objects.tasks');
    await shop.gets({ a: [event(1, 'create', { note: LONG }), event(2, 'create', {}, 'note')], b: [event(2, 'create', { note: 'of b' })] });
  },

  async 'a long text stays omitted if the dispatcher may not read it'(shop) {
    await set(shop, {});
    await shop.sql(`revoke readers from dispatcher; ${insert(7)}`);
    await shop.gets({ a: [event(7, 'create', {}, 'note')] });
    await shop.sql('grant readers to dispatcher');
  },

  async 'long texts that fill a batch all arrive'(shop) {
    await late(shop, "insert into orders (id, note) select i, repeat('x', 250000) from generate_series(100, 139) i");
    const sizes = new Map((await shop.settled()).map(({ data }) => [data.key, data.object.note?.length]));
    assert.deepEqual([...sizes.values()], Array(40).fill(250000));
  },

  async 'a delete omits the members of children that are not published, and keeps the others'(shop) {
    await shop.sql(`insert into orders (id, buyer) values (8, 1), (9, 1); insert into lines (order_id, sku) values (8, 'rope');
      insert into buyers values (1, 'kept', 8); insert into remarks values (8, 'kept')`);
    await shop.settled();
    await set(shop, { columns: [], operations: ['delete'], compute: {
      count: 'select count(*) from lines where order_id = new.id', email: 'select email from buyers where id = new.buyer',
      last: 'select count(*) from buyers where last_order = new.id',
      remarks: "select coalesce(jsonb_agg(remark), '[]') from remarks where order_id = new.id" } });
    const [{ data }] = await shop.sql("select data from rowbell.object_preview('order.paid', '8')");
    assert.deepEqual(data.omitted, ['last']);
    await shop.sql('delete from orders where id in (8, 9)');
    await shop.gets({ a: [event(8, 'delete', { count: 1, email: 'kept', remarks: ['kept'] }, 'last'),
      event(9, 'delete', { count: 0, email: 'kept' }, 'last', 'remarks')] });
  },

  async 'a raised limit completes only the failed jobs, unless they are erased'(shop) {
    const limit = (/** @type {number} */ bytes) => shop.sql(`update rowbell.installation set event_bytes = ${bytes}`);
    const requeue = () => shop.sql("select rowbell.requeue_jobs('whole')");
    await set(shop, { columns: ['total', 'note'], operations: ['create'] });
    await shop.addWebhook('whole', 'order.paid', 'a', { body: '{"id": "{{id}}", "data": {"object": "{{data.object}}"}}' });
    await limit(50000);
    await shop.sql([10, 11, 12, 13].map(insert).join(';'));
    const ids = new Map((await shop.settled()).map(({ id, data }) => [data.key, id]));
    await limit(60000);
    await requeue();
    assert.deepEqual(await shop.settled(), []);

    await shop.sql("update orders set note = 'newer' where id = 10; delete from orders where id = 12");
    await shop.sql("call rowbell.erase_events(scope => 'a', subject => 'orders/13', force => true)");
    await limit(100000);
    const again = (/** @type {string} */ name, /** @type {number} */ key) => shop.sql(`select rowbell.retry_job('${name}', seq)
      from rowbell.events where subject = 'orders/${key}' and op is null`);
    const whole = (/** @type {string} */ key) => [{ path: 'whole', id: ids.get(key), data: { object: { total: 1, note: LONG } } }];
    await again('whole', 11);
    assert.deepEqual(await shop.settled(), whole('11'));
    await requeue();
    assert.deepEqual(new Set(await shop.settled()), new Set([...whole('10'), ...whole('12')]));
    assert.deepEqual(await shop.poisoned(), []);
    await again('a', 10);
    assert.deepEqual((await shop.settled()).map(({ data }) => data.omitted), [['note']]);

    await shop.sql("call rowbell.erase_events(scope => 'a', subject => 'orders/10', force => true)");
    assert.deepEqual(await shop.sql(`select e.subject from rowbell.event_values v join rowbell.events e on e.seq = v.event_seq
      where e.subject in ('orders/10', 'orders/13')`), []);
  },

  async 'a raised limit also completes the delete of a tracked type'(shop) {
    await shop.sql("select rowbell.remove_subscription('a'); update rowbell.installation set event_bytes = 50000");
    await set(shop, { track: true, operations: ['delete'] });
    await shop.untilNone('the type has begun', 'select from rowbell.trackers where begun_at is null');
    await shop.sql('delete from orders where id = 11');
    await shop.untilNone('its job is poisoned', "select from rowbell.jobs_waiting where state = 'poisoned' having count(*) < 1");
    await shop.sql("update rowbell.installation set event_bytes = 100000; select rowbell.requeue_jobs('whole')");
    assert.deepEqual((await shop.settled()).map(({ data }) => data.object), [{ note: LONG }]);
  },
};

test('whole objects', async t => {
  const shop = await openShop(t, TABLES);
  shop.start('relay');
  shop.start('dispatcher');
  for (const [name, run] of Object.entries(CASES)) await t.test(`whole objects: ${name}`, () => run(shop));
});
