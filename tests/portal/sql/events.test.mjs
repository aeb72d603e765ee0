// A customer's log of events, the missing ones among them, and which types a link offers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { HANG, shop } from './shop.mjs';

const subjects = ({ data }) => data.map(({ subject }) => subject);

test('the log has each event once, with what has become of it at each endpoint, and one search finds it', HANG, async t => {
  const { admin, link, receiver, settled } = await shop(t, { delivers: true });
  const acme = await link('acme', { types: ['orders.*', 'audit.seen'] }), globex = await link('globex');
  const first = await acme.add({ types: ['orders.*', 'audit.seen'], include: ['total'] }), second = await acme.add({ url: `${receiver.url}/second` });
  await globex.add();
  await acme.ok('change_endpoint', second, { state: 'paused' });
  await admin(`insert into orders values (7, 'acme', 25), (8, 'globex', 1), (17, 'acme', 1);
    select rowbell.record('audit.seen', subject, '{}', 'acme') from unnest('{Users/ann%40x.de,100%ff}'::text[]) as subject`);
  await settled();
  const { data } = await acme.ok('list_events'), [order] = data.filter(({ subject }) => subject === 'orders/7');
  assert.deepEqual(subjects({ data }), ['100%ff', 'Users/ann%40x.de', 'orders/17', 'orders/7']);
  assert.deepEqual(order.deliveries.map(({ endpoint_id, state, wait }) => [endpoint_id, state, wait?.reason]),
    [[first.endpoint, 'delivered', undefined], [second.endpoint, 'waiting', 'paused']]);
  for (const search of ['7', 'Orders/7', ' order 7 ', order.id.toUpperCase()]) {
    assert.deepEqual(subjects(await acme.ok('list_events', { search })), ['orders/7'], search);
    assert.deepEqual(subjects(await globex.ok('list_events', { search })), [], search);
  }
  for (const search of ['8', 'users 7', '/7', 'ann']) assert.deepEqual(subjects(await acme.ok('list_events', { search })), [], search);
  assert.deepEqual(subjects(await acme.ok('list_events', { search: 'ANN@x.de' })), ['Users/ann%40x.de']);
  assert.deepEqual(subjects(await acme.ok('list_attempts', { ...first, subject: 'ANN@x.de' })), ['Users/ann%40x.de']);
  assert.deepEqual(subjects(await acme.ok('list_events', { type: 'orders.*', until: data[1].timestamp })), ['orders/17', 'orders/7']);
  assert.deepEqual(subjects(await acme.ok('list_events', { since: data[1].timestamp })), ['100%ff', 'Users/ann%40x.de']);

  const { deliveries: [sent, held] } = await acme.ok('get_event', { event: order.id });
  assert.deepEqual([JSON.parse(sent.body).data.new, sent.attempts.map(({ status }) => status)], [{ total: 25 }, [200]]);
  assert.deepEqual([JSON.parse(held.body).data, held.attempts], [{ table: 'orders', key: '7', op: 'create' }, []]);
  for (const event of [order.id.replace(/^../, 'ff'), 'none']) assert.equal(await acme.code('get_event', { event }), 'not_found');
  assert.equal(await globex.code('get_event', { event: order.id }), 'not_found');

  // A link that offers less shows less.
  const narrow = await link('acme', { types: ['audit.seen'], include: [] }), blind = await link('acme', { include: [] });
  assert.deepEqual(subjects(await narrow.ok('list_events', { search: '7' })), []);
  assert.equal(await narrow.code('get_event', { event: order.id }), 'not_found');
  assert.deepEqual((await blind.ok('get_event', { event: order.id })).deliveries.map(({ body }) => body !== null), [false, true]);
});

test('pages have each event once however late it was tried, and read no rows of other customers', { ...HANG, ...LONG }, async t => {
  const { admin, link } = await shop(t);
  const offer = { types: ['audit.seen'], include: [] }, acme = await link('acme', offer), globex = await link('globex', offer);
  for (const customer of [acme, acme, globex]) await customer.add({ types: ['audit.seen'] });
  // One event an hour. The oldest were tried last, and one of them many times.
  const history = (tenant, count) => admin(`
    select rowbell.record('audit.seen', n::text, '{}', '${tenant}') from generate_series(1, ${count}) n;
    with new as (update rowbell.events set fanned_out_at = now(), fanout = '{}', occurred_at = now() - (9999 - seq) * interval '1 hour'
                  where fanned_out_at is null returning *)
    insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class)
      select s.id, e.seq, attempt, case when e.seq < 12 then now() - (e.seq + attempt) * interval '1 s' else e.occurred_at end,
             case when attempt = 1 then 'delivered' else 'timeout' end
        from new e join rowbell.subscriptions s on s.scope = e.scope, generate_series(1, case e.seq when 5 then 30 else 1 end) attempt`);
  await history('acme', 60);
  const seen = [];
  for (let cursor; cursor !== null;) {
    const page = await acme.ok('list_events', { limit: '7', cursor });
    seen.push(...subjects(page));
    cursor = page.next_cursor;
  }
  assert.deepEqual(seen, Array.from({ length: 60 }, (_, i) => `${60 - i}`));

  // Attempts outlive their events.
  await admin(`insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class)
    select s.id, 1, n, now() - interval '3 years', 'timeout' from rowbell.subscriptions s, generate_series(2, 3000) n where s.scope = 'acme'`);
  const rowsRead = async () => {
    const count = async () => Number((await admin(`select sum(pg_stat_get_xact_tuples_returned(oid)) from pg_class
      where relnamespace = 'rowbell'::regnamespace`))[0].sum);
    await admin('begin');
    const before = await count();
    for (const parameters of [{}, { search: 'absent' }]) await acme.ok('list_events', parameters, null, { session: admin });
    const read = await count() - before;
    await admin('commit');
    return read;
  };
  await rowsRead();
  const alone = await rowsRead();
  await history('globex', 5000);
  const beside = await rowsRead();
  assert.ok(alone > 60 && alone < 3000 && beside <= 1.2 * alone, `${alone} and ${beside} rows`);
});

test('the count of missing events is free, and is what is then sent', { ...HANG, ...LONG }, async t => {
  const { admin, link, receiver, settled } = await shop(t, { delivers: true });
  const acme = await link('acme', { types: ['orders.*', 'audit.seen'], options: { replays_per_hour: 1 } }), at = await acme.add();
  await acme.ok('change_endpoint', at, { state: 'paused' });
  await admin("insert into orders select n, 'acme', n from generate_series(1, 2100) n; select rowbell.record('audit.seen', 'unwanted', '{}', 'acme')");
  await settled();
  await admin("update rowbell.jobs_waiting set state = 'cancelled', last_class = 'expired' where state = 'held'");
  await acme.ok('change_endpoint', at, { state: 'active', types: ['orders.*', 'audit.seen'], condition: '$.new.total > 2097' });
  const missing = async dry_run => {
    const first = await acme.ok('replay', at, { dry_run }), second = await acme.ok('replay', at, { dry_run, cursor: first.next_cursor });
    return [first.queued + second.queued, second.next_cursor];
  };
  assert.deepEqual([await missing(true), await missing(true), await missing(false)], Array(3).fill([3, null]));
  await settled();
  assert.deepEqual(receiver.got.map(({ subject }) => subject).sort(), ['orders/2098', 'orders/2099', 'orders/2100']);
  assert.equal((await acme.ok('get_endpoint', at)).expired_events, 0);
});

test('a pattern that matches declared types offers no raw row events, but a stored endpoint keeps them', { ...HANG, ...LONG }, async t => {
  const { admin, link } = await shop(t);
  const acme = await link('acme', { include: [] }), earlier = await acme.add();
  await admin("select rowbell.declare_type('orders.paid', webhook => true)");
  const offered = async ({ ok }) => [(await ok('get_session')).types, (await ok('list_types')).data.map(({ type }) => type)];
  const typesOf = async (customer, types) => (await customer.ok('add_endpoint', {}, { ...customer.usual, types })).types;
  assert.deepEqual(await offered(acme), [['orders.paid'], ['orders.paid']]);
  assert.deepEqual(await typesOf(acme, ['orders.*']), ['orders.paid']);
  assert.equal(await acme.code('add_endpoint', {}, { ...acme.usual, types: ['orders.create'] }), 'not_offered');
  assert.deepEqual((await acme.ok('change_endpoint', earlier, { url: `${acme.usual.url}/new`, types: ['orders.*', 'orders.paid'] })).types,
    ['orders.*', 'orders.paid']);

  const both = await link('acme', { types: ['*', 'orders.create'] }), all = ['audit.seen', 'orders.paid', 'orders.create'];
  assert.deepEqual(await offered(both), [all, all.toSorted()]);
  assert.deepEqual([await typesOf(both, ['*']), await typesOf(both, ['audit.*'])], [all.toSorted(), ['audit.*']]);
});
