// The advice of the three paths for frameworks that commit an order in steps, or that only flag a row as deleted.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { applying, inNewFolder } from '../support/declarations.mjs';
import { root, until, world } from '../support/world.mjs';

const SHOP = `create table accounts (id int primary key);
  create table orders (id int primary key, account_id int references accounts, status text, total int, paid_at timestamptz, deleted_at timestamptz);
  create table lines (id int primary key, order_id int references orders on delete cascade, sku text);
  create table payments (id int primary key, account_id int references accounts, order_id int references orders);
  insert into accounts values (1)`;
const PROGRAMS = [['rowbell-relay'], ['rowbell-dispatcher']];
const BUILT = `select not exists (select from rowbell.events where fanned_out_at is null)
                  and not exists (select from rowbell.job_states join rowbell.subscriptions s on s.id = subscription_id where s.name <> 'billing')`;
const JOBS = "select json_agg(data) from rowbell.worker_fetch('billing', 10)";

/** @type {(type: string, options?: string) => string} */
const fileWith = (type, options = '') => `tables:
  orders: {scope: account_id${options}}
  lines: {}
  payments: {scope: account_id}
types:
  order.paid: ${type}
subscriptions:
  billing: {kind: worker, types: [order.paid]}
`;

const section = readFileSync(`${root}docs/events/objects.md`, 'utf8').split('\n## ').find(part => part.startsWith('An order in several transactions')) ?? '';
const TYPES = [...section.matchAll(/^\| (.*?) \| `(\{.*?\})`/gm)];
assert.equal(TYPES.length, 3);

for (const [, lastCommit, type] of TYPES) {
  test(`docs/events/objects.md: if the last commit ${lastCommit}, only the paid order is sent, with its lines`, async t => {
    const { sh, sql } = await world(t, SHOP, PROGRAMS, { roles: false });
    sh(inNewFolder(t, applying(fileWith(type))));
    for (const step of [
      "insert into orders values (7, 1, 'open', 69), (8, 1, 'open', 5)",
      "insert into lines values (1, 7, 'anvil'), (2, 8, 'rope')",
      'delete from orders where id = 8',
      "update orders set status = 'paid', paid_at = now() where id = 7",
      'insert into payments values (1, 1, 7)',
    ]) sql(step);
    await until('all is built', () => sql(BUILT) === 't');
    const orders = JSON.parse(sql(JOBS)).map(({ object }) => object.orders ?? object);
    assert.deepEqual(orders.map(({ total, lines }) => ({ total, lines })), [{ total: 69, lines: [{ sku: 'anvil' }] }]);
  });
}

test('with soft_delete, a flag that watch does not list makes a delete', async t => {
  const { sh, sql } = await world(t, `${SHOP}; insert into orders values (7, 1, 'open', 69)`, PROGRAMS, { roles: false });
  sh(inNewFolder(t, applying(fileWith('{from: orders, columns: [total]}', ', watch: [total], soft_delete: deleted_at'))));
  sql('update orders set deleted_at = now()');
  await until('all is built', () => sql(BUILT) === 't');
  assert.deepEqual(JSON.parse(sql(JOBS)).map(({ op }) => op), ['delete']);
});
