// Customers' endpoints after the application has renamed or dropped a column that they name.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { HANG, shop } from './shop.mjs';

const NOTES = `create table notes (id int primary key, tenant text);
  select rowbell.publish_table('notes', '{"scope": "tenant", "webhook": true}')`;
const RENAME = 'alter table orders rename total to amount', DROP = 'alter table orders drop total';
const including = (...include) => `select rowbell.set_published('orders', '${JSON.stringify({ include })}')`;
const template = column => `{"sum": "{{data.new.${column}}}"}`;
const offer = (column, isFixed) =>
  ({ types: ['orders.*', 'notes.*', 'audit.*'], include: [column], options: isFixed && { defaults: { body: template(column) } } });

// column: the one that links offer after the migration.
async function assertEditable(t, migration, column) {
  const { admin, link } = await shop(t), isRenamed = column === 'amount';
  await admin(NOTES);
  const plain = await link('acme', offer('total')), fixed = await link('acme', offer('total', true)), types = ['orders.create'];
  const templated = await fixed.add({ types }), chosen = await plain.add({ types, include: ['total'] });
  const filtered = await plain.add({ types, condition: '$.new.total > 5' }), late = await fixed.add({ types: ['notes.*'] });
  await admin(migration);
  const acme = await link('acme', offer(column, true));
  for (const at of [templated, chosen, filtered, late]) {
    await acme.ok('change_endpoint', at, { ...await acme.ok('get_endpoint', at), url: `${acme.usual.url}/new` });
    for (const next of [['orders.create', 'orders.update'], ['orders.update'], ...at === filtered ? [] : [['orders.*', 'audit.*']]]) {
      const { include, condition } = await acme.ok('change_endpoint', at, { types: next });
      assert.deepEqual([include.includes('total'), condition !== null], [isRenamed && at !== filtered, at === filtered]);
    }
  }
  assert.equal(await acme.code('change_endpoint', filtered, { condition: '$.new.total > 6' }), isRenamed ? undefined : 'not_offered');
  await acme.ok('change_endpoint', filtered, { condition: null });
}

test('a customer changes its URL and its types after a rename', { ...HANG, ...LONG },
  t => assertEditable(t, RENAME, 'amount'));
test('a customer changes its URL and its types after a rename that the options repeat', { ...HANG, ...LONG },
  t => assertEditable(t, `${RENAME}; ${including('total=amount', 'margin')}`, 'amount'));
test('a customer changes its URL and its types after a drop', { ...HANG, ...LONG },
  t => assertEditable(t, DROP, 'margin'));
test('a customer changes its URL and its types after a drop that the options repeat', { ...HANG, ...LONG },
  t => assertEditable(t, `${including('margin')}; ${DROP}`, 'margin'));

test('one command gives a template to all endpoints, whatever their types', { ...HANG, ...LONG }, async t => {
  const { admin, env, link, receiver, settled } = await shop(t, { delivers: true });
  await admin(NOTES);
  const acme = await link('acme', offer('total', true));
  const endpoints = [];
  for (const type of ['orders.create', 'orders.delete', 'notes.create', 'notes.create', 'audit.seen']) endpoints.push(await acme.add({ types: [type] }));
  await admin(`${RENAME}; ${including('total=amount', 'margin')}; grant shop to you`);
  const set = column =>
    spawnSync('rowbell', ['subscription', 'set', '--all-customers', '--body', template(column)], { env, encoding: 'utf8' });

  assert.match(set('amuont').stderr, /4 of 5 subscriptions failed/, 'only the type without a schema may have that path');
  for (const [id, column, sum] of [[1, 'amount', 7], [2, 'margin', 3]]) {
    const { stdout, stderr } = set(column);
    assert.equal(stdout, '5 subscriptions changed\n');
    assert.equal(stderr.match(/notes.create gets null/g).length, 1);
    await admin("insert into orders values ($1, 'acme', 7, 3)", id);
    await settled();
    assert.equal(receiver.got.at(-1).sum, sum);
  }
  const narrower = await link('acme', offer('margin', true));
  for (const at of endpoints) await narrower.ok('change_endpoint', at, { url: `${acme.usual.url}/new` });
  await admin('revoke select on orders from shop; grant select (id, tenant, margin) on orders to shop');
  assert.match(set('amount').stdout, /failed: .*shop.*amount/);
});
