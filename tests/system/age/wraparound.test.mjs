// PostgreSQL's transaction ids have 32 bits and begin again after 2^32. Rowbell stores them with their epoch, and
// compares them with those of rows and locks, which have none. The seqs of events pass 2^32 here too.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readStream } from '../../release/upgrade/installation.mjs';
import { newOrder, openShop } from './world.mjs';

const WRAP = 2n ** 32n;
const XACTS_OF_A_PAGE = 32_768n;
const CUSTOMERS = ['acme', 'globex', 'initech'];
const LATE = 1; // the order whose transaction is open across the wrap

const nextXact = async shop => BigInt(await shop.value('select pg_snapshot_xmax(pg_current_snapshot())'));

// Commits the statements, and returns their receipt.
const commit = async (session, statements) =>
  (await session.query(`${statements}; select rowbell.receipt()`)).at(-1).rows[0].receipt;

// An order's three transactions leave the totals 1, 2 and 3. Each first writes a total that nobody may get.
async function sell(session, id, customer) {
  const change = columns => `update orders set total = 0 where id = ${id}; update orders set ${columns} where id = ${id}`;
  return [
    await commit(session, newOrder(id, customer)),
    await commit(session, change('total = 2')),
    await commit(session, change("total = 3, status = 'paid'")),
  ];
}

// Sells until the ids are well beyond the wrap. Returns the orders, each with its receipts, and the worker's jobs.
async function sellAcrossTheWrap(shop) {
  const orders = [], jobs = [];
  let lastId = LATE;
  const sellUntil = xact => Promise.all(CUSTOMERS.map(customer => shop.session(async session => {
    do {
      const id = ++lastId;
      orders.push({ id, customer, receipts: await sell(session, id, customer) });
      jobs.push(...await shop.work());
    } while (await nextXact(shop) < xact);
  })));

  await shop.session(async late => {
    await late.query(`begin; ${newOrder(LATE, 'acme')}`);
    await sellUntil(WRAP + 500n);
    const receipt = await commit(late, `update orders set total = 3, status = 'paid' where id = ${LATE}`);
    assert.equal(await shop.value(`select state from rowbell.receipt_status('${receipt}')`), 'in_progress');
    await late.query('commit');
    orders.push({ id: LATE, customer: 'acme', receipts: [receipt] });
  });
  await sellUntil(WRAP + 1000n);
  await shop.untilDelivered();
  jobs.push(...await shop.work());
  return { orders, jobs };
}

test('all deliveries stay right while transaction ids and seqs pass 2^32', async t => {
  const shop = await openShop(t, { xact: WRAP - XACTS_OF_A_PAGE, seq: WRAP - 300n });
  await shop.addEndpoints(CUSTOMERS);
  await shop.start('relay');
  await shop.start('dispatcher');
  const gateway = await shop.start('gateway', '--max-replay', '10000');
  await shop.untilDelivered();
  const start = await shop.value('select max(position) from rowbell.stream_log');
  await shop.psql('app', `do $$ begin
    while pg_current_xact_id() < '${WRAP - 1500n}' loop commit; end loop; end $$`);
  const { orders, jobs } = await sellAcrossTheWrap(shop);

  // What a path has got for an order, without repeats, which G4 allows.
  const received = (path, type, { id }) => [...new Map(shop.received
    .filter(body => body.path === path && body.type.startsWith(type) && body.subject === `orders/${id}`)
    .map(body => [body.id, body.data])).values()];
  const totalsOf = order => (order.id === LATE ? [3] : [1, 2, 3]);
  const byVersion = (a, b) => (a.version < b.version ? -1 : 1);

  await t.test('the work is on both sides', async () => {
    const sides = await shop.sql('app', `select count(distinct xact) filter (where xact < '${WRAP}') > 9 as low_xacts,
      count(distinct xact) filter (where xact > '${WRAP}') > 9 as high_xacts, min(seq) < ${WRAP} as low_seqs,
      max(seq) > ${WRAP} as high_seqs, bool_and(xact < '${WRAP}') filter (where key = '${LATE}') as late_began_before
      from rowbell.steps s join (select seq, key from rowbell.events) e using (seq)`);
    assert.deepEqual(Object.keys(sides[0]).filter(side => !sides[0][side]), []);
  });

  await t.test('an ordered webhook gets one net change for each transaction, in order', () => {
    for (const order of orders) {
      assert.deepEqual(received('/ledger', 'orders.', order).map(data => data.new.total), totalsOf(order));
    }
  });

  await t.test('each transaction makes one object event, for its own customer', () => {
    for (const order of orders) {
      for (const customer of CUSTOMERS) {
        const objects = received(`/${customer}`, 'order.changed', order).sort(byVersion).map(data => data.object);
        assert.deepEqual(objects.map(object => [object.total, object.lines.length]),
          customer === order.customer ? totalsOf(order).map(total => [total, 2]) : []);
      }
    }
  });

  await t.test('the newest event of a tracked type has the present object (G11)', () => {
    for (const order of orders) {
      const { object } = received(`/${order.customer}`, 'order.synced', order).sort(byVersion).at(-1);
      assert.deepEqual([object.status, object.total, object.lines.length], ['paid', 3, 2]);
    }
  });

  await t.test('the worker gets each payment once', () => {
    assert.deepEqual(jobs.map(job => job.subject).sort(), orders.map(order => `orders/${order.id}`).sort());
  });

  await t.test('each receipt finds the events of its transaction', () => shop.session(async session => {
    for (const { id, receipts } of orders) {
      const { rows } = await session.query(`select s.state, s.events::int, s.indexed
        from unnest($1::text[]) with ordinality r, rowbell.receipt_status(r.r) s order by ordinality`, [receipts]);
      const counts = id === LATE ? [5] : [4, 2, 2];
      assert.deepEqual(rows, counts.map(events => ({ state: 'committed', events, indexed: true })));
    }
  }));

  await t.test('the stream resumes from before the wrap, with every order (G5)', async () => {
    const keysOf = messages => new Set(messages.flatMap(({ data }) => JSON.parse(data ?? '{}').key ?? []));
    const end = await shop.value("select max(position) from rowbell.stream_log where name = 'orders'");
    const messages = await readStream(gateway, { 'last-event-id': start },
      all => all.some(({ id, event }) => id === end || event === 'reset'), 'orders');
    assert.deepEqual(keysOf(messages), new Set(orders.map(order => `${order.id}`)));
  });

  await t.test('no process has met an error', async () => {
    assert.deepEqual(await shop.stop(), [0, 0, 0]);
    assert.doesNotMatch(shop.log, /level=error|_failed/);
  });
});
