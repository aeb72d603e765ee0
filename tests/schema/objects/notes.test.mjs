// Objects and kept answers name a note of their sources (schema/rows/source_notes.sql).
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { world } from '../../support/world.mjs';

const SCHEMA = `create table orders (id int primary key, total numeric);
  select rowbell.publish_table('orders', '{"include": ["total"], "net": true}');
  select rowbell.declare_type('order.new'), rowbell.set_type_source('order.new', '{"from": "orders"}');
  select rowbell.add_worker('w', '{order.new}', null, '{"keep_answers": true}');
  create role support in role rowbell_operator`;
const order = (/** @type {number} */ id) => `insert into orders values (${id}, 69); select rowbell.make_jobs();`;
const FAIL = `select rowbell.worker_fail(token, 'a total of 69') from rowbell.worker_fetch('w', 9);`;
const OBJECTS = 'rowbell.event_values v where v.columns is null';

test('source notes', async t => {
  /** @type {pg.Client[]} */
  const clients = [];
  t.after(() => Promise.all(clients.map(client => client.end())));
  const database = await world(t, SCHEMA);
  const connect = async () => {
    const client = new pg.Client(database.superuserUrl);
    clients.push(client);
    await client.connect();
    /** Returns the first column of the last statement. @type {(sql: string) => Promise<any[]>} */
    return async sql => [await client.query(sql)].flat().at(-1)?.rows.map(row => Object.values(row)[0]) ?? [];
  };
  const query = await connect();
  /** @type {(name: string, play: () => Promise<void>) => Promise<void>} */
  const undone = (name, play) => t.test(`source notes: ${name}`, () =>
    query('begin').then(play).finally(() => query('rollback')));
  /** Returns the body and the answer of the first object as a role sees them, or why they are hidden. */
  const seenBy = async (/** @type {string} */ role) => {
    const [seq] = await query(`reset role; select min(v.event_seq) from ${OBJECTS}`);
    const seen = await query(`set role ${role}; select coalesce(hidden, body) from rowbell.job_body('w', ${seq})
      union all select coalesce(hidden, answer) from rowbell.job_answers('w', ${seq})`);
    await query('reset role');
    return seen.join('\n');
  };
  const OPEN = /"total": 69.*\na total of 69$/, CLOSED = /grant select .* to support\n.*grant select .* to support$/;

  await undone('objects and answers share one note, and keep it when the type changes', async () => {
    await query(order(1) + order(2) + FAIL);
    assert.deepEqual(
      await query(`select v.new[2] from ${OBJECTS} union select unnest(sources) from rowbell.answers`),
      await query('select digest from rowbell.source_notes'));
    await query(`select rowbell.set_type_source('order.new', '{"from": "orders", "columns": []}'); ${order(3)}
      grant select (id) on orders to support`);
    assert.deepEqual(await query('select count(*)::int from rowbell.source_notes'), [2]);
    assert.match(await seenBy('support'), CLOSED);
    await query('grant select (total) on orders to support');
    assert.match(await seenBy('support'), OPEN);
  });

  await undone('a missing note denies reading, until another object brings it back', async () => {
    await query(`${order(1) + FAIL + order(2)} delete from rowbell.source_notes`);
    for (const role of ['support', 'none']) assert.match(await seenBy(role), /note .* is missing.*\n.*note .* is missing/);
    assert.deepEqual(await query(`select data from rowbell.worker_fetch('w', 9)`), []);
    await query(order(3));
    assert.match(await seenBy('none'), OPEN);
  });

  await undone('rows with their own sources need no note', async () => {
    await query(`${order(1) + FAIL}
      update rowbell.event_values set new[2] = rowbell.sources_noted(new[2]) where columns is null;
      update rowbell.answers set sources = array[rowbell.sources_noted(sources[1])];
      delete from rowbell.source_notes`);
    assert.match(await seenBy('none'), OPEN);
    assert.match(await seenBy('support'), CLOSED);
  });

  await undone('the first writers of a note neither wait for each other nor depend on each other', async () => {
    const other = await connect();
    await other(`begin; ${order(1)}`);
    await query(`set local lock_timeout = '5s'; ${order(2)}`);
    await other('rollback');
    await query(FAIL);
    assert.match(await seenBy('none'), OPEN);
  });
});
