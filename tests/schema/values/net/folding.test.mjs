// What the subscribers of a table with the option net get for a transaction (G2).
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../../support/long.mjs';
import { HANG, PAID, insert, orders, remove, update } from './orders.mjs';

const RARE = { ...HANG, ...LONG };
const bulk = (/** @type {string} */ sql) => `set local rowbell.capture = 'collection'; ${sql} reset rowbell.capture;`;

test('net: a row has one event, and conditions read what was committed', HANG, async t => {
  const { gives, addWorker, lines } = await orders(t);
  await addWorker('paid', { condition: PAID });
  await gives(insert(30, 'paid') + update(30, 'total = 69')
    + insert(31, 'paid') + remove(31)
    + update(1, `status = 'paid'`) + update(1, `status = 'open'`)
    + update(2, 'total = 1') + remove(2)
    + remove(3) + insert(3, 'again')
    + update(4, 'total = total + 1').repeat(450)
    + insert(32, 'pack') + insert(33, 'drop')
    + update(5, `tenant = 'b'`) + update(5, `tenant = 'c', total = 1`)
    + update(6, 'total = 1'),
  'create a/30 - paid,69', 'update a/1 open,0 open,0', 'delete a/2 open,0 -', 'update a/3 open,0 again,0',
  'update a/4 open,0 open,450', 'create a/32 - packed,0', 'delete a/5 open,0 -', 'create c/5 - open,1',
  'update a/6 open,0 open,1');
  assert.deepEqual(await lines('paid'), ['create a/30 - paid,69']);
});

test('net: watch decides whether there is an event, and not its values', RARE, async t => {
  const { gives } = await orders(t, { watch: ['note'] });
  const both = (/** @type {string} */ changes) => `update orders set ${changes} where id in (2, 3);`;
  await gives(update(1, 'total = 1') + both('total = 1') + update(2, 'total = 2'));
  await gives(update(1, 'total = 2') + update(1, `note = 'x'`) + update(1, 'total = 3'), 'update a/1 open,1 open,3');
  await gives(both(`total = 4, note = case id when 3 then 'x' end`) + both('total = 5'), 'update a/3 open,1 open,5');
  await gives('alter table orders rename note to remark;' + update(4, `remark = 'x'`)
    + update(4, 'total = 1') + update(5, 'total = 1'), 'update a/4 open,0 open,1');
});

test('net: values that a bulk write may have changed are left out, and poison a condition', RARE, async t => {
  const { admin, gives, addWorker } = await orders(t, { context: true });
  await addWorker('paid', { condition: PAID });
  await gives(insert(30, 'paid') + insert(31, 'paid', 'b') + bulk(update(30, 'total = 69')),
    'create a/30 - ?,?', 'create b/31 - paid,0', 'update a/');
  assert.match(await admin.one(`select rowbell.condition_lacks(subscription_id, event_seq) from rowbell.jobs_waiting
                                 where state = 'poisoned' order by event_seq`), /without row events/);
  await admin(`select rowbell.set_published('orders', '{"context": null}')`);
  await gives(bulk(update(1, 'total = 1')) + update(1, 'total = 2'), 'update a/', 'update a/1 ?,? open,2');
  await gives(update(2, 'total = 1') + 'alter table orders rename hidden to gone;' + bulk(update(2, 'total = 2')),
    'update a/2 open,0 ?,?', 'update a/');
  await gives(insert(32) + 'truncate orders;' + insert(33), 'create a/32 - ?,?', 'delete */', 'create a/33 - open,0');
});

test('net: columns and options may change within a transaction', RARE, async t => {
  const { gives } = await orders(t);
  const set = (/** @type {object} */ changes) => `select rowbell.set_published('orders', '${JSON.stringify(changes)}');`;
  const twice = (/** @type {number} */ id) => update(id, 'total = total + 1').repeat(2);
  await gives(twice(1) + twice(2) + set({ include: ['note', 'total', 'status'] }) + twice(1) + remove(2),
    'update a/1 open,0 open,4', 'delete a/2 open,0 -');
  await gives(twice(3) + set({ net: false }) + twice(4) + set({ net: true }) + twice(4),
    'update a/3 open,0 open,2', 'update a/4 open,0 open,1', 'update a/4 open,1 open,2', 'update a/4 open,2 open,4');
  await gives(twice(5) + 'alter table orders drop note; alter table orders rename total to amount;'
    + update(5, 'amount = 9') + set({ net: false }), 'update a/5 open,0 open,9');
});

test('net: long values, and the context of the last change', RARE, async t => {
  const { admin, fanOut, jobs, addWorker } = await orders(t, { context: true });
  await admin(update(1, `status = repeat('x', 500)`) + update(2, `status = repeat('x', 70000)`));
  await fanOut();
  await addWorker('late', { context: true, condition: '!($.changed[*] == "status")' });
  await admin([1, 2].map(total => `set local rowbell.context = '{"step": ${total}}';`
    + update(1, `total = ${total}`) + update(2, `total = ${total}`)).join(''));
  await fanOut();
  assert.deepEqual((await jobs('late')).map(({ data }) => [data.old.status?.length, data.changed, data.context.step]),
    [[500, ['total'], 2], [undefined, ['total'], 2]]);
});

test('net: tables that share a name keep their rows apart', RARE, async t => {
  const { admin, gives } = await orders(t);
  await admin(`select rowbell.unpublish('orders')`);
  for (const schema of ['t1', 't2']) {
    await admin(`create schema ${schema}; create table ${schema}.orders (like orders including all);
      select rowbell.publish_table('${schema}.orders', '{"schema_scope": true, "include": ["status", "total"], "net": true}')`);
  }
  await gives([1, 2].map(n => `set local search_path = t${n};` + insert(1) + update(1, `total = ${n}`)).join(''),
    'create t1/1 - open,1', 'create t2/1 - open,2');
});

test('net: a coalescing worker gets the sum of several net changes', RARE, async t => {
  const { admin, addWorker, fanOut, lines } = await orders(t);
  await addWorker('latest', { coalesce: true });
  for (let i = 0; i < 2; i++) await admin(update(1, 'total = total + 1').repeat(2));
  await fanOut();
  assert.deepEqual(await lines('latest'), ['update a/1 open,0 open,4']);
});

test('net: in a test\'s transaction, each make_jobs counts as a commit', RARE, async t => {
  const { admin, lines } = await orders(t);
  const recorded = () => admin.one(`select string_agg(type || ' ' || (data ->> 'op') || ' ' || key, ', ')
                                      from rowbell.recorded_events()`);
  const makes = async (/** @type {string} */ sql, /** @type {string[]} */ ...expected) => {
    await admin(sql);
    const before = await recorded();
    assert.equal(await admin.one('select rowbell.make_jobs(current_database())::int'), expected.length);
    assert.deepEqual(await lines(), expected);
    assert.equal(await recorded(), before);
  };
  await makes('begin; truncate orders;' + insert(1) + update(1, 'total = 1') + insert(2) + remove(2),
    'delete */', 'create a/1 - open,1');
  await makes(update(1, 'total = 2'), 'update a/1 open,1 open,2');
  await makes(update(1, 'total = 3') + remove(1), 'delete a/1 open,2 -');
  assert.equal(await recorded(), 'orders.create create 1, orders.update update 1, orders.delete delete 1');
  await admin('select rowbell.clear_events(current_database())');
  assert.deepEqual(await admin('table rowbell.steps'), []);
});
