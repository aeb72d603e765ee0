// What a customer sees of deliveries, and can have sent again (schema/portal).
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { HANG, shop } from './shop.mjs';

const REJECTS = { defaults: { statuses: { 400: 'reject' } } };
const BOTH = ['orders.*', 'audit.*'];
const EVER = { since: '2020-01-01T00:00:00+01:00' };

test('bodies and answers are shown only as far as the link and its owner may', { ...HANG, ...LONG }, async t => {
  const { admin, link, receiver } = await shop(t, { delivers: true });
  const wide = { by: admin, include: ['total', 'margin'], options: { private_answers: true, ...REJECTS } };
  const acme = await link('acme', wide), at = await acme.add({ include: ['margin'] });
  receiver.status = 400;
  await admin("insert into orders values (1, 'acme', 5, 77777), (2, 'globex', 6, 8)");
  const [listed] = await acme.attempts(at, 1), attempt = { ...at, attempt: listed.id };
  assert.deepEqual([listed.message, listed.delivery, listed.subject], ['Your server answered 400.', 'failed', 'orders/1']);
  const shown = async more => {
    const { type, body, answer, ...rest } = await (await link('acme', { ...wide, ...more })).ok('get_attempt', attempt);
    assert.doesNotMatch(JSON.stringify({ ...rest, url: null }), /127\.0\.0|role/);
    return [type, body && JSON.parse(body).data.new, answer];
  };
  assert.deepEqual(await shown(), ['orders.create', { margin: 77777 }, 'said the receiver']);
  assert.deepEqual(await shown({ options: {} }), ['orders.create', { margin: 77777 }, null]);
  assert.deepEqual(await shown({ options: { bodies: false } }), ['orders.create', null, null]);
  assert.deepEqual(await shown({ include: ['total'] }), ['orders.create', null, null]);
  assert.deepEqual(await shown({ types: ['orders.delete'] }), [null, null, null]);
  await acme.ok('change_endpoint', at, { include: ['total'] });
  assert.deepEqual(await shown({ include: ['total'] }), ['orders.create', { total: 5 }, null]);
  assert.equal(await acme.code('get_attempt', { ...attempt, ...await acme.add() }), 'not_found');

  await admin("update rowbell.subscriptions set scope = 'globex' where name = $1", at.endpoint);
  assert.deepEqual(await shown({ scope: 'globex' }), [null, null, null]);
  assert.equal(await (await link('acme', { ...wide, scope: 'globex' })).code('retry_attempt', attempt), 'conflict');
});

test('a test, a retry and a replay reach that endpoint only', HANG, async t => {
  const { admin, app, link, receiver, hints, settled } = await shop(t, { delivers: true });
  await admin('listen rowbell_jobs');
  const sent = async () => {
    await settled();
    return receiver.got.splice(0).map(({ path, subject, type }) => `${path} ${subject ?? type}`).sort();
  };
  await admin("insert into orders values (1, 'acme'), (2, 'globex')");
  await settled();
  const acme = await link('acme', { options: REJECTS }), at = await acme.add({ ordered: true, include: ['total'] });
  await acme.add({ url: `${receiver.url}/other`, types: ['orders.delete'] });
  await admin("select rowbell.add_worker('alerts', '{rowbell.test}')");
  const { event_id: event } = await acme.ok('send_test', at);
  assert.deepEqual(await sent(), ['/acme rowbell.test']);
  assert.deepEqual(await admin("select queued from rowbell.replay('alerts', '2020-01-01')"), [{ queued: '0' }]);

  receiver.status = 400;
  await admin("insert into orders values (3, 'acme'), (4, 'acme'), (5, 'acme')");
  await sent();
  receiver.status = 200;
  assert.deepEqual((await acme.attempts({ ...at, event }, 1)).map(({ type }) => type), ['rowbell.test']);
  const failed = Object.fromEntries((await acme.attempts({ ...at, failed: 'true' }, 3)).map(one => [one.subject, one]));
  await app('select rowbell.cancel_job($1, rowbell.event_seq($2))', at.endpoint, failed['orders/5'].event_id);
  assert.equal(await acme.code('retry_attempt', { ...at, attempt: failed['orders/5'].id }), 'conflict');
  await acme.ok('retry_attempt', { ...at, attempt: failed['orders/3'].id });
  await acme.attempts(at, 5);
  assert.deepEqual(await sent(), ['/acme orders/3']);
  assert.deepEqual(await acme.ok('replay', at, EVER), { queued: 2, next_cursor: null });
  assert.deepEqual(await sent(), ['/acme orders/1', '/acme orders/4']);
  await acme.ok('replay', at, { ...EVER, again: true });
  assert.deepEqual(await sent(), ['/acme orders/1', '/acme orders/3', '/acme orders/4']);
  const [{ id }] = await admin('select id from rowbell.subscriptions where name = $1', at.endpoint);
  assert.deepEqual(new Set(hints.filter(hint => hint.startsWith('requeue'))), new Set([`requeue ${id}`]), 'others keep their back-off');
  for (const since of ['yesterday', '2020-02-30T00:00:00Z', '2020-01-01T00:00:00']) assert.equal(await acme.code('replay', at, { since }), 'invalid');
  await acme.ok('change_endpoint', at, { state: 'paused' });
  assert.equal(await acme.code('replay', at, EVER), 'conflict');

  await admin("insert into orders values (6, 'acme')");
  await settled();
  const forgotten = () => admin("select subject from rowbell.doctor() where problem = 'customer has paused'");
  assert.deepEqual(await forgotten(), []);
  await admin("update rowbell.events set occurred_at = occurred_at - interval '8 days' where subject = 'orders/6'");
  assert.deepEqual(await forgotten(), [{ subject: `subscription ${at.endpoint}` }]);
});

test('a long replay counts once, and a made-up cursor counts again', { ...HANG, ...LONG }, async t => {
  const { admin, link } = await shop(t);
  await admin("select rowbell.record('audit.seen', n::text, '{}', 'acme') from generate_series(1, 4100) n");
  await admin("update rowbell.events set fanned_out_at = now(), fanout = '{}'");
  const acme = await link('acme', { types: ['*'], options: { replays_per_hour: 1, retries_per_hour: 0 } }), at = await acme.add({ types: ['audit.*'] });
  const steps = [await acme.ok('replay', at, EVER)];
  while (steps.at(-1).next_cursor) steps.push(await acme.ok('replay', at, { ...EVER, cursor: steps.at(-1).next_cursor }));
  assert.deepEqual(steps.map(({ queued }) => queued), [2000, 2000, 100]);
  assert.equal(await acme.code('replay', at, { ...EVER, cursor: steps[0].next_cursor }), 'rate_limited');
});

test('pages have each attempt once, read little, and follow retention', { ...HANG, ...LONG }, async t => {
  const { as, admin, app, link } = await shop(t);
  const acme = await link('acme'), at = await acme.add();
  await app("select rowbell.add_webhook('own', 'https://crm.example', '{orders.*}', 'acme')");
  // Batches of three successes, and some failures, with many equal times.
  const log = (from, to) => admin(`insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class, batch_offsets)
    select s.id, n * 65536::bigint, 1, now() - (1 + n / 7) * interval '1.000001 s', case when n <= 5 then 'timeout' else 'delivered' end,
           case when n > 5 then '{0,2,5}'::smallint[] end
      from rowbell.subscriptions s, generate_series($1::int, $2) n where s.kind = 'webhook'`, from, to);
  await log(1, 30);
  const seen = [];
  for (let cursor; cursor !== null;) {
    const page = await acme.ok('list_attempts', { ...at, limit: '8', cursor });
    assert.equal(page.data.length, 8);
    seen.push(...page.data);
    cursor = page.next_cursor;
  }
  assert.equal(new Set(seen.map(({ id }) => id)).size, 80);
  assert.deepEqual(seen, (await acme.ok('list_attempts', { ...at, limit: '100' })).data);
  for (const bad of [{ limit: '0' }, { limit: '1e9' }, { cursor: 'x' }, { failed: '1' }, { event: '1' }]) {
    assert.equal(await acme.code('list_attempts', { ...at, ...bad }), 'invalid');
  }

  await log(31, 5000);
  for (const filter of [{}, { failed: 'true' }, { cursor: `${(Date.now() - 400_000) * 1000}-0-0` }]) {
    const session = await as('portal');
    await session('begin');
    assert.ok((await acme.ok('list_attempts', { ...at, ...filter }, null, { session })).data.length >= 5);
    const [{ rows }] = await session("select sum(pg_stat_get_xact_tuples_returned(oid)) as rows from pg_class where relnamespace = 'rowbell'::regnamespace");
    assert.ok(rows > 0 && rows < 500, `${rows} rows for ${JSON.stringify(filter)}`);
    await session('commit');
  }

  await admin("insert into rowbell.jobs_waiting (subscription_id, event_seq, state) select id, 65536, 'poisoned' from rowbell.subscriptions where name = 'own'");
  await app("select rowbell.set_subscription_customer('own', 'acme')");
  assert.deepEqual((await acme.attempts({ endpoint: 'own' }, 0)).map(({ code }) => code), ['timeout']);
  await app("select rowbell.set_subscription_customer('own', 'branch')");
  assert.deepEqual(await (await link('branch', { scope: 'acme' })).attempts({ endpoint: 'own' }, 0), []);
  await acme.ok('remove_endpoint', at);
  await admin('select rowbell.prune_attempts(0, 100000)');
  assert.deepEqual(await admin('select from rowbell.endpoint_attempts'), []);
});

test('attempts are found by type, subject, time and batch, and are counted for the chart', { ...HANG, ...LONG }, async t => {
  const { admin, link, receiver, settled } = await shop(t, { delivers: true });
  const acme = await link('acme', { types: BOTH, options: REJECTS }), other = await acme.add({ types: ['orders.delete'] });
  const at = await acme.add({ types: BOTH, batch_size: 10 });
  const found = async (filter, by = acme) => (await by.ok('list_attempts', { ...at, ...filter })).data.map(({ subject }) => subject).sort();
  await admin("insert into orders values (1, 'acme'), (2, 'acme'), (3, 'acme')");
  await settled();
  const [{ now }] = await admin('select to_json(now()) as now');
  receiver.status = 400; // this batch is split, so its request is not an attempt
  await admin("select rowbell.record('audit.seen', n, '{}', 'acme') from unnest('{a,b}'::text[]) n");
  await acme.attempts(at, 5);

  assert.ok(receiver.got.some(request => request[1]), 'a batch has several events');
  for (const [i, { path, ...events }] of receiver.got.entries()) {
    assert.deepEqual(await found({ batch: receiver.ids[i] }), Object.values(events).map(({ subject }) => subject), path);
  }
  assert.deepEqual(await found({ ...other, batch: receiver.ids[0] }), []);
  const orders = ['orders/1', 'orders/2', 'orders/3'];
  for (const [filter, subjects] of [[{ type: 'orders.create' }, orders], [{ type: 'audit.*' }, ['a', 'b']], [{ type: 'no.such' }, []],
    [{ subject: 'orders/2' }, ['orders/2']], [{ subject: '2' }, ['orders/2']], [{ subject: 'a', failed: 'false' }, []],
    [{ until: now }, orders], [{ since: now }, ['a', 'b']], [{ since: now, batch: receiver.ids[0] }, []]]) {
    assert.deepEqual(await found(filter), subjects, JSON.stringify(filter));
  }
  const first = await acme.ok('list_attempts', { ...at, type: 'orders.*', limit: '2' });
  assert.deepEqual([...first.data.map(({ subject }) => subject), ...await found({ type: 'orders.*', cursor: first.next_cursor })].sort(), orders);
  const narrow = await link('acme');
  for (const hidden of [{ type: 'audit.seen' }, { subject: 'a' }]) assert.deepEqual(await found(hidden, narrow), []);
  for (const bad of [{ batch: 'batch_1' }, { type: '' }, { since: 'today' }, { since: now, until: now }, { cursor: '1-1-99999' }]) {
    assert.equal(await acme.code('list_attempts', { ...at, ...bad }), 'invalid', JSON.stringify(bad));
  }

  async function counted(period) {
    const { data } = await acme.ok('get_history', { ...at, period });
    return [data.length, ...['succeeded', 'failed'].map(key => data.reduce((sum, step) => sum + step[key], 0)), data.every(({ exact }) => exact)];
  }
  await admin(`insert into rowbell.endpoint_attempts select now() - interval '48 hours', n, id, 1, true
                 from rowbell.subscriptions, generate_series(1, 1001) n where name = $1`, at.endpoint);
  await admin(`insert into rowbell.subscription_history select 60, subscription_id, date_bin('1 hour', min(started_at), 'epoch'), 0, 0, 7000
                 from rowbell.endpoint_attempts group by subscription_id`);
  assert.deepEqual([await counted('hour'), await counted(), await counted('week')], [[30, 3, 2, true], [24, 3, 2, true], [28, 3, 7002, false]]);

  const batchesKept = async () => (await admin('select rowbell.prune_portal()'), (await admin('select from rowbell.endpoint_batches')).length);
  await admin("update rowbell.endpoint_batches set sent_at = sent_at - interval '1 day'");
  assert.equal(await batchesKept(), new Set(receiver.ids).size);
  await admin("delete from rowbell.endpoint_attempts where started_at < now() - interval '12 hours'");
  assert.equal(await batchesKept(), 0);
});

test('a link cannot redirect waiting events that it does not show', { ...HANG, ...LONG }, async t => {
  const { admin, app, link, settled } = await shop(t, { delivers: true });
  const wide = await link('acme', { types: BOTH }), narrow = await link('acme'), at = await wide.add({ types: BOTH });
  await narrow.ok('change_endpoint', at, { state: 'paused' });
  await admin("select rowbell.record('audit.seen', 'a', '{}', 'acme')");
  await settled();
  assert.equal(await narrow.code('change_endpoint', at, { types: ['orders.*'] }), 'not_offered');
  await wide.ok('change_endpoint', at, { types: ['orders.*'] });
  const moved = { url: `${wide.usual.url}/moved` };
  assert.equal(await narrow.code('change_endpoint', at, moved), 'not_offered');
  await app(`select rowbell.set_subscription_customer($1, null), rowbell.set_webhook($1, '{"scope": "globex"}'),
    rowbell.set_subscription_customer($1, 'acme')`, at.endpoint);
  assert.equal(await (await link('acme', { types: ['*'], scope: 'globex' })).code('change_endpoint', at, moved), 'not_offered');
});

test('an event whose condition has no result is counted, though it has no attempt', { ...HANG, ...LONG }, async t => {
  const { admin, link, settled } = await shop(t, { delivers: true });
  const acme = await link('acme'), at = await acme.add({ condition: '$.new.total > 5' });
  await admin("revoke select on orders from shop; insert into orders values (1, 'acme', 9)");
  await settled();
  assert.equal((await acme.ok('get_endpoint', at)).failed_events, 1);
  await admin('grant select on orders to shop');
  await acme.ok('replay', at, EVER);
  await acme.attempts(at, 1);
  assert.equal((await acme.ok('get_endpoint', at)).failed_events, 0);
});

test('a customer learns why its token server failed, and mends the URL of a backfill', { ...HANG, ...LONG }, async t => {
  const { admin, link, receiver } = await shop(t, { delivers: true });
  await admin("insert into orders values (1, 'acme'); grant select on orders to rowbell_dispatcher");
  const tokens = await openReceiver(t, () => [401, {}, '{"error": "invalid_client"}']);
  const types = ['orders.update'], acme = await link('acme', { types });
  const at = await acme.add({ types, batch_size: 5,
    oauth_token_url: tokens.url, oauth_client_id: 'a', oauth_client_secret: 'b' });
  await admin('select rowbell.backfill($1)', at.endpoint);
  const [{ id: attempt, type, message }] = await acme.attempts(at, 1);
  assert.deepEqual([type, message], ['rowbell.backfill.read',
    'Your token server refused the client ID or secret (invalid_client). It answered 401.']);
  const shownAfter = async change => {
    await admin(`update rowbell.attempts_stored set ${change}`);
    const { code, message } = await acme.ok('get_attempt', { ...at, attempt });
    return [code, message];
  };
  assert.deepEqual(await shownAfter("error = 'in other words'"), ['oauth_failed', message]);
  assert.deepEqual(await shownAfter("token_status = null, token_error = 'egress_denied', error = 'at 10.1.2.3'"),
    ['oauth_failed', 'We do not send to the address of the token URL. Use one on the public internet.']);
  // Earlier releases stored the causes only in the error.
  const earlier = 'token_status = null, token_error = null, withheld = null';
  assert.deepEqual(
    await shownAfter(`${earlier}, error = 'no OAuth2 token: the token server answered 401, invalid_client'`),
    ['oauth_failed', message]);
  assert.deepEqual(
    await shownAfter(`${earlier}, class = 'dns', code = null, error = 'dns nxdomain: a.invalid: no such name'`),
    ['dns_nxdomain', 'The host name of the URL does not exist.']);
  assert.match((await acme.ok('get_attempt', { ...at, attempt })).body_note, /one element of the array/);
  assert.equal((await (await link('acme', { types: ['orders.delete'] })).attempts(at, 1))[0].subject, null);
  await acme.ok('change_endpoint', at, { url: `${receiver.url}/mended`, oauth_token_url: null });
});
