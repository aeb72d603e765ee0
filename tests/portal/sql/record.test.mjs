// A customer's log is a record: what it has said of an event stays true after a repeat, a new URL or a removal.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { until } from '../../support/world.mjs';
import { HANG, shop } from './shop.mjs';

const REJECTS = { defaults: { statuses: { 409: 'reject' }, retry: [3_600_000] } };

/** Each delivery as a line. @param {{ ok: Function }} customer @param {object} [filters] @returns {Promise<string[]>} */
const log = async (customer, filters) => (await customer.ok('list_events', filters)).data.flatMap(({ subject, deliveries }) =>
  deliveries.map(({ state, url, repeat, removed }) => [subject, state, url?.replace(/.*\//, '/'), repeat, removed && 'removed'].filter(Boolean).join(' ')));

test('an event stays delivered whatever becomes of a repeat', { ...HANG, ...LONG }, async t => {
  const { admin, link, receiver } = await shop(t, { delivers: true });
  const acme = await link('acme', { options: REJECTS }), at = await acme.add();
  await admin("insert into orders values (1, 'acme', 1)");
  const [{ id: attempt }] = await acme.attempts(at, 1);
  for (const [count, [status, repeat]] of [[409, 'failed'], [503, 'waiting'], [410, 'failed']].entries()) {
    receiver.status = status;
    await acme.ok('retry_attempt', { ...at, attempt });
    const [last] = await acme.attempts(at, count + 2);
    assert.deepEqual([last.status, last.delivery, last.repeat, await log(acme)], [status, 'delivered', repeat, [`orders/1 delivered /acme ${repeat}`]]);
  }
});

test('each delivery and attempt keeps its URL, and a removed endpoint its events, for its customer only', { ...HANG, ...LONG }, async t => {
  const { admin, as, link, receiver, settled } = await shop(t, { delivers: true });
  const acme = await link('acme', { options: REJECTS }), at = await acme.add();
  /** @param {number} id @param {number} status @param {string} next path */
  async function sendAndMove(id, status, next) {
    receiver.status = status;
    await admin("insert into orders values ($1, 'acme', 1)", id);
    await acme.attempts(at, id);
    await acme.ok('change_endpoint', at, { url: `${receiver.url}/${next}` });
  }
  await sendAndMove(1, 200, 'second');
  await sendAndMove(2, 409, 'third');
  await sendAndMove(3, 200, 'fourth');
  await acme.ok('change_endpoint', at, { state: 'paused' });
  await admin("insert into orders values (4, 'acme', 1)");
  await settled();
  const ended = ['orders/3 delivered /third', 'orders/2 failed /second', 'orders/1 delivered /acme'];
  assert.deepEqual(await log(acme), ['orders/4 waiting /fourth', ...ended]);
  const urls = [];
  for (const { id } of await acme.attempts(at, 3)) urls.unshift((await acme.ok('get_attempt', { ...at, attempt: id })).url);
  assert.deepEqual(urls, receiver.got.map(({ path }) => receiver.url + path));

  await acme.ok('remove_endpoint', at);
  const kept = ['orders/4 cancelled', ...ended].map(line => `${line} removed`);
  const prune = () => admin(`update rowbell.removed_endpoints set removed_at = removed_at - interval '1 day';
    select rowbell.prune_orphans(), rowbell.prune_portal()`);
  await prune();
  assert.deepEqual([await log(acme), await log(acme, { search: '#4' }), await acme.ids()], [kept, [kept[0]], []]);

  // Its name goes to a webhook of all tenants, whose bodies are not the customer's.
  await admin("select rowbell.add_webhook($1, 'https://127.0.0.1:1/', '{orders.*}', null, $2, true)", at.endpoint, { include: ['margin'] });
  const { id: event } = (await acme.ok('list_events')).data[2], { deliveries: [gone, ...more] } = await acme.ok('get_event', { event });
  assert.deepEqual([gone.body, gone.body_note, gone.attempts.map(({ status }) => status), more], [null, 'The endpoint was removed.', [409], []]);
  const others = [await link('globex'), await link('branch', { scope: 'acme' }), await link('acme', { scope: 'globex' }),
    await link('acme', { by: await as('stranger'), include: [] }), await link('acme', { types: ['audit.seen'], include: [] })];
  for (const other of others) assert.deepEqual([await log(other), await other.code('get_event', { event })], [[], 'not_found']);
  await admin("select rowbell.reassign_owned('shop', 'blue')");
  assert.deepEqual([await log(await link('acme', { by: await as('blue') })), await log(await link('acme'))], [kept, []]);

  await admin('select rowbell.remove_subscription($1)', at.endpoint);
  await until('all is pruned', async () => {
    await admin(`delete from rowbell.jobs; select rowbell.prune_events(0), rowbell.prune_attempts(0, 100000);
                 update rowbell.former_urls set since = since - interval '1 day', until = until - interval '1 day'`);
    await prune();
    return (await admin('select from rowbell.removed_endpoints union all select from rowbell.removed_jobs union all select from rowbell.former_urls')).length === 0;
  });
});

test('an attempt between a change of the URL and its commit shows the URL that got it', { ...HANG, ...LONG }, async t => {
  const { admin, app, link, receiver } = await shop(t, { delivers: true });
  const acme = await link('acme', { options: REJECTS }), at = await acme.add();
  await app('begin');
  await app('select rowbell.set_webhook($1, $2)', at.endpoint, { url: `${receiver.url}/second` });
  for (const [id, status] of [[1, 200], [2, 409], [3, 200]]) {
    if (id === 3) await app('commit');
    receiver.status = status;
    await admin("insert into orders values ($1, 'acme', 1)", id);
    await acme.attempts(at, id);
  }
  assert.deepEqual(receiver.got.map(({ path }) => path), ['/acme', '/acme', '/second']);
  assert.deepEqual(await log(acme), ['orders/3 delivered /second', 'orders/2 failed /acme', 'orders/1 delivered /acme']);
});

test('a former URL is not shown to the next customer, nor once the URL is a secret', { ...HANG, ...LONG }, async t => {
  const { admin, app, link, receiver } = await shop(t, { delivers: true });
  const acme = await link('acme'), [given, hidden] = [await acme.add(), await acme.add()];
  await admin("insert into orders values (1, 'acme', 1)");
  for (const at of [given, hidden]) {
    await acme.attempts(at, 1);
    await acme.ok('change_endpoint', at, { url: `${receiver.url}/second` });
  }
  await app("select rowbell.set_subscription_customer($1, 'branch'), rowbell.set_webhook($2, $3)", given.endpoint, hidden.endpoint, { secret_url: true });
  assert.deepEqual([await log(acme), await admin('select url from rowbell.former_urls')], [['orders/1 delivered'], []]);
});

test('the search takes a key as people write it, and the name of a type', { ...HANG, ...LONG }, async t => {
  const { admin, link, settled } = await shop(t, { delivers: true });
  const types = ['orders.*', 'audit.seen'], acme = await link('acme', { types }), at = await acme.add({ types });
  await admin(`insert into orders values (7, 'acme', 1), (17, 'acme', 1), (8, 'globex', 1);
               select rowbell.record('audit.seen', 'tags/#1', '{}', 'acme')`);
  await admin('update orders set total = 2 where id = 17');
  await settled();
  for (const [subjects, searches] of [
    [['orders/7'], ['#7', 'order #7', 'Order#7', 'order id 7', 'order ID: 7', 'order_id=7', 'id 7', 'order no. 7', 'orders # 7']],
    [['orders/17'], ['orders.update', 'ORDERS.UPDATE', '*.update']],
    [['orders/17', 'orders/17', 'orders/7'], ['orders', 'orders.*']],
    [['tags/#1'], ['audit.seen', '#1', 'tag #1']],
    [[], ['#8', 'user id 7', 'user #7', 'order7', '#', 'id', 'orders.delete', 'order id']],
  ]) {
    for (const search of searches) {
      for (const { data } of [await acme.ok('list_events', { search }), await acme.ok('list_attempts', { ...at, subject: search })]) {
        assert.deepEqual(data.map(({ subject }) => subject).sort(), subjects, search);
      }
    }
  }
  assert.deepEqual(await log(await link('acme'), { search: 'audit.seen' }), []);
});

test('the log reads no more beside 10,000 endpoints with a month of history, half of them removed', { ...HANG, ...LONG }, async t => {
  const { admin, as, link } = await shop(t), superuser = await as('none');
  const offer = { types: ['audit.seen'], include: [] }, acme = await link('acme', offer);
  const [gone] = [await acme.add({ types: ['audit.seen'] }), await acme.add({ types: ['audit.seen'] })];
  await admin(`select rowbell.record('audit.seen', n::text, '{}', 'acme') from generate_series(1, 30) n;
    update rowbell.events set fanned_out_at = now(), fanout = '{}', occurred_at = now() - (40 - seq % 40) * interval '1 ms';
    insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class)
      select s.id, e.seq, 1, now(), 'delivered' from rowbell.events e join rowbell.subscriptions s on s.scope = e.scope`);
  await acme.ok('remove_endpoint', gone);
  async function rowsRead() {
    const count = async () => Number((await admin(`select sum(pg_stat_get_xact_tuples_returned(oid)) from pg_class
      where relnamespace = 'rowbell'::regnamespace`))[0].sum);
    await admin('begin');
    const before = await count();
    assert.equal((await acme.ok('list_events', {}, null, { session: admin })).data.flatMap(({ deliveries }) => deliveries).length, 60);
    await acme.ok('list_events', { search: 'absent' }, null, { session: admin });
    const read = await count() - before;
    await admin('commit');
    return read;
  }
  await rowsRead();
  const alone = await rowsRead();
  await superuser(`begin; set local session_replication_role = replica;
    insert into rowbell.subscriptions (name, kind, owner, types, scope, customer)
      select 'ep_' || n, 'webhook', 'shop', '{audit.seen}', n, n from generate_series(1, 5000) n;
    insert into rowbell.removed_endpoints (subscription_id, name, kind, owner, customer, scope)
      select 100000 + n, 'ep_' || n, 'webhook', 'shop', n, n from generate_series(1, 5000) n;
    insert into rowbell.former_urls (subscription_id, since, until, url)
      select 100000 + n, now() - interval '30 days', now(), 'https://127.0.0.1:1/' from generate_series(1, 5000) n;
    insert into rowbell.removed_jobs select 100000 + n, day, 'cancelled' from generate_series(1, 5000) n, generate_series(1, 30) day;
    insert into rowbell.endpoint_attempts
      select now() - day * interval '1 day', day, 100000 + n, 1, false from generate_series(1, 5000) n, generate_series(1, 30) day;
    commit`);
  const beside = await rowsRead();
  assert.ok(alone > 60 && beside <= 1.2 * alone, `${alone} and ${beside} rows`);
});

test('100 removed endpoints with the same events cost a search as much as a few, and it finds all', { ...HANG, ...LONG }, async t => {
  const { admin, link } = await shop(t), acme = await link('acme', { types: ['audit.seen'], include: [] });
  await admin(`select rowbell.record('audit.seen', 'n/' || n % 1000, '{}', 'acme') from generate_series(1, 10500) n`);
  /** Only the first has the events of n/7. @param {number} first @param {number} last */
  const remove = (first, last) => admin(`
    insert into rowbell.removed_endpoints (subscription_id, name, kind, owner, customer, scope)
      select 1000 + n, 'ep_' || n, 'webhook', 'shop', 'acme', 'acme' from generate_series(${first}, ${last}) n;
    insert into rowbell.removed_jobs select 1000 + n, e.seq, 'cancelled' from generate_series(${first}, ${last}) n, rowbell.events e
     where e.subject <> 'n/7' or n = 1`);
  async function rowsRead() {
    const count = async () => Number((await admin(`select pg_stat_get_xact_tuples_returned(indexrelid) as rows from pg_index
      where indrelid = 'rowbell.removed_jobs'::regclass and indisprimary`))[0].rows);
    await admin('begin');
    const before = await count();
    await acme.ok('list_events', { search: 'absent' }, null, { session: admin });
    const read = await count() - before;
    await admin('commit');
    return read;
  }
  await remove(1, 1);
  const one = await rowsRead();
  await remove(2, 100);
  const all = await rowsRead();
  assert.ok(one >= 10_000 && all <= 7 * one, `${one} and ${all} rows`);

  await admin('delete from rowbell.removed_endpoints where subscription_id > 1004');
  let found = 0, pages = 0;
  for (let cursor; cursor !== null; pages++) {
    const page = await acme.ok('list_events', { search: 'n/7', cursor });
    found += page.data.length;
    cursor = page.next_cursor;
  }
  assert.ok(found === 11 && pages > 2, `${found} events on ${pages} pages`);
});
