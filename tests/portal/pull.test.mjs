// Pull endpoints, through the portal's process (G4, G7).
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { after, test } from 'node:test';
import { daemonStart, logMatch, psqlWait } from '../support/harness.mjs';
import { LONG } from '../support/long.mjs';
import { fixtureStart, until } from './fixture.mjs';
import { assertDocumented, assertProblem, operations } from './openapi.mjs';

const { url, sql, link, portal, portalStart, receiver, stop } = await fixtureStart();
after(stop);

const RECEIVE = operations.find(({ name }) => name === 'receive');
const order = (tenant, count = 1) => sql('insert into orders (tenant, total) select $1, 5 from generate_series(1, $2) returning id', [tenant, count]);
const fannedOut = () => psqlWait('select not exists (select from rowbell.events where fanned_out_at is null)');
const parked = (replica, count) => until(`${count} waiting polls`, async () => await replica.metric('rowbell_portal_waiting_polls') === count);

async function puller(name, members = {}, { options, ...offer } = {}) {
  const { token } = await link(name, { ...offer, options: { allow_pull: true, ...options } });
  const added = await portal.request(token, 'POST', '/endpoints', { kind: 'pull', types: ['orders.*'], ...members });
  assert.equal(added.status, 201, JSON.stringify(added.body));
  const { id, secret: key } = added.body, path = `/endpoints/${id}`;
  const ask = (body, { replica = portal, by = key } = {}) => replica.request(by, 'POST', `${path}/receive`, body);
  async function poll(body, how) {
    const answer = await ask(body, how);
    assertDocumented(RECEIVE, answer);
    assert.equal(answer.status, 200, JSON.stringify(answer.body));
    return answer.body.data;
  }
  const manage = (method, below = '', body = undefined) => portal.request(token, method, path + below, body);
  const log = async () => (await portal.request(token, 'GET', '/events')).body.data.map(({ deliveries: [it] }) => it.wait?.reason ?? it.state);
  const endLeases = () => sql(`update rowbell.jobs set lease_until = now() - interval '1 s' where lease_until is not null
                                  and subscription_id = (select id from rowbell.subscriptions where name = $1)`, [id]);
  return { id, key, token, path, ask, poll, manage, log, endLeases, now: body => poll({ wait_seconds: 0, ...body }) };
}

const idsOf = events => events.map(({ id }) => id), acksOf = events => events.map(({ ack_id }) => ack_id);

test('a waiting poll gets the body of a webhook, and its acknowledgement delivers', async () => {
  const acme = await puller('acme', { include: ['total'] });
  await portal.request(acme.token, 'POST', '/endpoints', { url: `${receiver.url}/acme`, types: ['orders.*'], include: ['total'] });
  const waiting = acme.poll({ wait_seconds: 25 });
  await parked(portal, 1);
  await order('globex');
  await order('acme');
  const [event, ...others] = await waiting; // it would be empty without the hint
  const sent = await until('the webhook', () => receiver.requests.find(({ path }) => path === '/acme'));
  assert.deepEqual([event, others], [{ id: sent.headers['webhook-id'], type: 'orders.create', attempt: 1, ack_id: event.ack_id, body: JSON.parse(sent.body) }, []]);
  assert.deepEqual(await acme.log(), ['leased']);
  assert.deepEqual(await acme.now({ ack: [event.ack_id] }), []);
  assert.deepEqual(await acme.log(), ['delivered']);
  const { body: shown } = await acme.manage('GET');
  assert.ok(shown.kind === 'pull' && shown.url === null && shown.last_poll_at && shown.last_success_at && shown.waiting === 0);
});

test('a key is stored as a digest, and works for nothing else', LONG, async () => {
  const [one, sibling, other] = [await puller('keyed'), await puller('keyed'), await puller('rival')];
  assert.deepEqual(await sql(`select from (select k::text from rowbell.pull_keys k union all select s::text from rowbell.subscriptions s
                                           union all select r::text from rowbell.portal_requests r) t (stored) where strpos(stored, $1) > 0`, [one.key.slice(4)]), []);
  for (const { name, method, path, example } of operations.filter(it => it !== RECEIVE)) {
    const answer = await portal.request(one.key, method, path.replace('{endpoint}', one.id).replace(/{\w+}/, '1'), example);
    assert.equal(answer.body?.code, 'not_allowed', name);
  }
  await order('rival');
  const [event] = await other.poll();
  for (const { ask } of [sibling, other]) assertProblem(await ask({}, { by: one.key }), 404, 'not_found');
  assertProblem(await one.ask({}, { by: one.token }), 403, 'not_allowed');
  assertProblem(await one.ask({ ack: [event.ack_id] }), 422, 'invalid');
  assert.deepEqual(await other.log(), ['leased']);
  await one.manage('DELETE');
  assertProblem(await one.ask({}), 401, 'invalid_token');
  await assert.rejects(sql('select rowbell.set_subscription_customer($1, null)', [other.id]), /is a pull endpoint/);
});

test('only a link with allow_pull adds one, and it takes no option of requests', LONG, async () => {
  const add = async (options, members) =>
    portal.request((await link('asker', { options })).token, 'POST', '/endpoints', { kind: 'pull', types: ['orders.*'], ...members });
  assertProblem(await add({}), 403, 'not_offered');
  for (const [field, value] of Object.entries({ url: receiver.url, headers: { a: 'b' }, batch_size: 5, oauth_client_id: 'me', kind: 'worker' })) {
    assert.equal((await add({ allow_pull: true }, { [field]: value })).body.field, field);
  }
  const { manage, ask } = await puller('asker');
  const { body: shown } = await manage('GET');
  assert.deepEqual((await manage('PATCH', '', { ...shown, ordered: true })).body, { ...shown, ordered: true });
  for (const change of [{ kind: 'webhook' }, { url: receiver.url }]) assertProblem(await manage('PATCH', '', change), 422, 'invalid');
  for (const [field, value] of Object.entries({ ack: ['7'], max: 1001, wait_seconds: 26, lease_seconds: 0, cursor: 'a' })) {
    assert.equal((await ask({ [field]: value })).body.field, field);
  }
});

test('a rotation has a grace, and needs a link that offers all that the endpoint gets', LONG, async () => {
  const { manage, ask, key, path } = await puller('rotor', { include: ['total'] });
  const works = async by => (await ask({ wait_seconds: 0 }, { by })).status === 200;
  const narrow = await link('rotor', { include: ['status'] });
  assertProblem(await portal.request(narrow.token, 'POST', `${path}/secret`), 403, 'not_offered');
  const second = (await manage('POST', '/secret')).body.secret;
  assert.deepEqual([await works(key), await works(second)], [true, true]);
  const third = (await manage('POST', '/secret', { grace_seconds: 0 })).body.secret;
  assert.deepEqual([await works(key), await works(second), await works(third)], [false, false, true]);
});

test('it gets no private type and no alert, whatever its pattern', LONG, async () => {
  await sql("select rowbell.declare_type('audit.private'), rowbell.declare_type('audit.seen', webhook => true)");
  const { id, now } = await puller('nosy', { types: ['*'] }, { types: ['*'] });
  await sql("update rowbell.subscriptions set types = '{*,rowbell.*,audit.private}' where name = $1", [id]);
  await sql(`select rowbell.record('audit.private', 'a', scope => 'nosy'), rowbell.record('audit.seen', 'a', scope => 'nosy'),
                    rowbell.announce(id, 'rowbell.subscription.failing', '{}') from rowbell.subscriptions where name = $1`, [id]);
  await fannedOut();
  assert.deepEqual((await now()).map(({ type }) => type), ['audit.seen']);
});

test('bodies follow the link, the type and a change of all endpoints, and keep the order of their members', LONG, async () => {
  const defaults = { body: '{"zone": "{{scope}}", "a": "{{data.new.total}}"}', signature: 'body', max_in_flight: 1 };
  const shaped = await puller('shaped', { types: ['orders.create'] }, { options: { defaults } });
  await order('shaped', 2);
  await fannedOut();
  const events = await shaped.now();
  assert.deepEqual(events.map(({ body }) => JSON.stringify(body)), Array(2).fill('{"zone":"shaped","a":5}'));
  await sql('select rowbell.set_webhook($1, $2)', [shaped.id, { body: '{"sum": "{{data.new.total}}"}' }]);
  await order('shaped');
  assert.deepEqual((await shaped.poll({ ack: acksOf(events) }))[0].body, { sum: 5 });

  await sql(`select rowbell.declare_type('note.made', webhook => true); select rowbell.set_type_body('note.made', '{"said": "{{data.text}}"}')`);
  const plain = await puller('plain', { types: ['note.made'] }, { types: ['note.made'], include: [] });
  await sql(`select rowbell.record('note.made', 'note', '{"text": "hello"}', scope => 'plain')`);
  assert.deepEqual((await plain.poll())[0].body, { said: 'hello' });
});

test('an event comes again until it is acknowledged, and then follows the retry schedule', LONG, async () => {
  const { now, endLeases, log, manage } = await puller('forgetful');
  await order('forgetful');
  await fannedOut();
  for (let attempt = 1; attempt <= 6; attempt++) {
    assert.deepEqual((await now()).map(it => it.attempt), [attempt]);
    assert.deepEqual(await now(), []);
    await endLeases();
  }
  assert.deepEqual([await now(), await log(), (await manage('GET')).body.health], [[], ['retry'], 'failing']);
  assert.equal((await manage('GET', '/attempts')).body.data[0].code, 'unacknowledged');
  assert.equal((await manage('POST', '/replay', {})).body.queued, 1);
  let events;
  await until('the event', async () => (events = await now()).length === 1);
  await endLeases();
  await now({ ack: acksOf(events), max: 0 });
  assert.deepEqual([await log(), (await manage('GET')).body.health], [['delivered'], 'healthy']);
});

test('a repeated acknowledgement does not count for an event that was sent again', LONG, async () => {
  const { now, poll, log, manage } = await puller('eager');
  await order('eager');
  const first = await poll(), ack = acksOf(first);
  await now({ ack });
  await manage('POST', '/replay', { since: '2020-01-01T00:00:00Z', again: true });
  assert.deepEqual(idsOf(await now({ ack })), idsOf(first));
  await now({ ack });
  assert.deepEqual(await log(), ['leased']);
});

test('each answer after a gap tells of it, also one that has waited in vain', LONG, async () => {
  const { id, ask, now, manage } = await puller('away', {}, { options: { expire_after: '1 day' } });
  const told = async body => (({ data, ...gap }) => [data.length, gap])((await ask(body)).body);
  assert.deepEqual(await told({ wait_seconds: 0 }), [0, { expired: 0, expired_events: 0, failed_events: 0 }]);
  await order('away', 2);
  await fannedOut();
  await sql(`update rowbell.events set occurred_at = occurred_at - interval '2 days', fanned_out_at = fanned_out_at - interval '2 days' where scope = 'away';
             select rowbell.expire_step(s, 100) from rowbell.subscriptions s where name = '${id}';
             insert into orders (tenant, total) values ('away', 0), ('away', 1)`);
  await fannedOut();
  await sql(`select rowbell.job_fail(j, 'rejected', null) from (
    select j from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id where s.name = $1 limit 1) one`, [id]);
  const gap = { expired: 2, expired_events: 2, failed_events: 1 };
  assert.deepEqual(await told({ wait_seconds: 0 }), [1, gap]);
  await sql('delete from rowbell.jobs where subscription_id = (select id from rowbell.subscriptions where name = $1)', [id]);
  assert.deepEqual(await told({ wait_seconds: 2 }), [0, gap]);
  await manage('POST', '/replay', {});
  const got = [];
  await until('the missing events', async () => got.push(...await now()) === 3);
  assert.deepEqual(await told({ wait_seconds: 0 }), [0, { expired: 2, expired_events: 0, failed_events: 0 }]);
});

test('a poll waits 10 s by default, which a proxy with a limit of 15 s allows', LONG, async () => {
  const { id, key } = await puller('idle');
  assert.deepEqual(await sql("select wait_seconds from rowbell.portal_request($1, 'receive', $2, '{}', null)", [key, { endpoint: id }]), [{ wait_seconds: 10 }]);
});

test('Retry and Send missing hand out again what a poller holds', LONG, async () => {
  const { now, poll, manage, endLeases } = await puller('holder'), long = { lease_seconds: 3600 };
  await order('holder');
  const ids = idsOf(await poll());
  await endLeases();
  assert.deepEqual(idsOf(await now(long)), ids);
  assert.deepEqual([(await manage('POST', '/replay', { dry_run: true })).body.queued, await now()], [1, []]);
  await manage('POST', '/replay', {});
  assert.deepEqual(idsOf(await now(long)), ids);
  await manage('POST', `/attempts/${(await manage('GET', '/attempts')).body.data[0].id}/retry`);
  assert.deepEqual(idsOf(await now(long)), ids);
});

test('an answer ends at about 1 MiB, also if a template enlarges the events', LONG, async () => {
  const defaults = { body: JSON.stringify({ url: '{{endpoint.url}}', copies: Array(20).fill('{{data.new.status}}') }) };
  const { now } = await puller('wordy', { types: ['orders.create'] }, { options: { defaults } });
  await sql("insert into orders (tenant, status) select 'wordy', repeat('x', 10000) from generate_series(1, 10)");
  await fannedOut();
  const answers = [await now(), await now()];
  assert.deepEqual(answers.map(events => events.length), [6, 4]);
  assert.ok(answers.flat().every(({ attempt, body }) => attempt === 1 && body.url === null));
});

test('failures that lie days apart disable nothing', LONG, async () => {
  const { id, now, poll, endLeases, manage } = await puller('seldom');
  await order('seldom');
  await poll();
  for (let round = 0; round < 2; round++) {
    await sql(`update rowbell.subscription_state set failing_since = failing_since - interval '6 days', last_failure_at = last_failure_at - interval '6 days'
                where subscription_id = (select id from rowbell.subscriptions where name = $1)`, [id]);
    await endLeases();
    await now();
  }
  await sql('select rowbell.disable_failing(5 * 86400000)');
  assert.equal((await manage('GET')).body.health, 'failing');
});

test('a direct URL with rights is not used, and a poll still gets its event', LONG, async () => {
  const replica = await portalStart('--direct-database-url', url), { poll } = await puller('direct');
  const waiting = poll({ wait_seconds: 25 }, { replica });
  await logMatch(replica.daemon, /event=polls_are_slower .*faces the internet/);
  await psqlWait("select count(*) = 0 from pg_stat_activity where application_name = 'rowbell-portal' and usename = current_user and datname = current_database()");
  await order('direct');
  assert.equal((await waiting).length, 1);
});

test('order, pause, tests, replay and erasure are those of any endpoint', LONG, async () => {
  const { now, poll, ask, manage, log } = await puller('tidy', { ordered: true });
  const [{ id }] = await order('tidy');
  await sql('update orders set total = 6 where id = $1', [id]);
  await fannedOut();
  const first = await now();
  assert.deepEqual([first.map(({ type }) => type), await now()], [['orders.create'], []]);
  await manage('PATCH', '', { state: 'paused' });
  assertProblem(await ask({ ack: acksOf(first) }), 409, 'conflict');
  assertProblem(await manage('POST', '/test'), 409, 'conflict');
  assert.deepEqual(await log(), ['paused', 'delivered']);
  await manage('PATCH', '', { state: 'active' });
  const second = await now();
  assert.deepEqual(second.map(({ type }) => type), ['orders.update']);

  const { body: { event_id } } = await manage('POST', '/test', { type: 'orders.create' });
  const [example] = await poll({ ack: acksOf(second) });
  assert.deepEqual([example.id, example.body.test, example.body.type], [event_id, true, 'orders.create']);
  await now({ ack: [example.ack_id] });
  const { body: { data: [tested] } } = await manage('GET', `/attempts?event=${event_id}`);
  await manage('POST', `/attempts/${tested.id}/retry`);
  const repeated = await poll();
  assert.deepEqual(idsOf(repeated), [event_id]);

  assert.equal((await manage('POST', '/replay', { since: '2020-01-01T00:00:00Z', again: true })).body.queued, 2);
  const again = await poll({ ack: acksOf(repeated) });
  assert.deepEqual(idsOf(again), idsOf(first));
  await sql("call rowbell.erase_events(scope => 'tidy', force => true)");
  assert.deepEqual(await now({ ack: acksOf(again) }), []);
});

test('one that is not polled is announced and disabled, and none is late before that', LONG, async () => {
  const [silent, quiet, hourly] = [await puller('silent'), await puller('quiet'), await puller('hourly')];
  await Promise.all([order('silent'), order('hourly')]);
  await fannedOut();
  const names = [silent.id, quiet.id, hourly.id], of = 'subscription_id in (select id from rowbell.subscriptions where name = any ($1))';
  await sql("update rowbell.subscriptions set created_at = now() - interval '3 hours' where name = any ($1)", [names]);
  await sql(`update rowbell.subscription_state set polled_at = now() - interval '61 minutes' where ${of}`, [[hourly.id]]);
  await sql("update rowbell.events set occurred_at = occurred_at - interval '1 hour' where scope in ('silent', 'hourly')");
  const health = () => Promise.all([silent, quiet, hourly].map(async ({ manage }) => (await manage('GET')).body.health));
  await sql('select rowbell.announce_outages(), rowbell.alert_backlog()');
  assert.deepEqual(await health(), ['failing', 'healthy', 'healthy']);
  assert.deepEqual(await sql('select * from rowbell.doctor() d where strpos(d::text, $1) > 0', [hourly.id]), []);
  await sql(`update rowbell.subscription_state set failing_since = failing_since - interval '6 days' where ${of}`, [names]);
  await sql('select rowbell.announce_outages()');
  await sql('select rowbell.disable_failing(5 * 86400000)');
  assert.deepEqual(await health(), ['disabled', 'healthy', 'healthy']);
  const told = await sql(`select t.type, e.data ->> 'customer' as customer, e.data ->> 'class' as class from rowbell.events e join rowbell.event_types t on t.id = e.type_id
                           where e.subject = any ($1) order by e.seq`, [names.map(name => `subscription/${name}`)]);
  assert.deepEqual(told, ['failing', 'disabled'].map(what => ({ type: `rowbell.subscription.${what}`, customer: 'silent', class: 'timeout' })));
  await silent.manage('PATCH', '', { state: 'active' });
  await sql('select rowbell.announce_outages()');
  assert.equal((await health())[0], 'failing', 'only a poll ends it');

  // After the resume its job is still held, and the next poll ends the failure.
  await sql(`update rowbell.subscription_state set repaired_at = now() - interval '3 hours', last_failure_at = null where ${of}`, [[silent.id]]);
  await sql('select rowbell.announce_outages()');
  const found = await sql("select d::text from rowbell.doctor() d where d::text like '%failing%silent%'");
  assert.ok(found.length === 1 && !/next try/.test(found[0].d), JSON.stringify(found));
  assert.deepEqual([(await silent.now()).length, (await health())[0]], [1, 'healthy']);
});

test('nothing is leased to a poller that has gone', LONG, async () => {
  const { key, path, log } = await puller('gone'), leaving = new AbortController();
  const waiting = fetch(`${portal.url}/api/v1${path}/receive`, { method: 'POST', headers: { authorization: `Bearer ${key}` }, signal: leaving.signal });
  await parked(portal, 1);
  leaving.abort();
  await assert.rejects(waiting);
  await order('gone');
  await until('the end of the request', async () => await portal.metric('rowbell_portal_open_requests') === 0);
  await fannedOut();
  assert.deepEqual(await log(), ['poll']);
});

test('a gateway tells the portal that a poller has gone, and waits for no poll when it stops', LONG, async t => {
  const server = createServer().listen(0, '127.0.0.1'), leaving = new AbortController();
  t.after(() => server.close());
  await once(server, 'listening');
  const gateway = daemonStart('gateway', '--listen', '127.0.0.1:0', '--forward-portal', `127.0.0.1:${server.address().port}`);
  const [, listen] = await logMatch(gateway, /event=gateway_started .*listen=(\S+)/);
  const waiting = fetch(`http://${listen}/portal/api/v1/endpoints/a/receive`, { method: 'POST', signal: leaving.signal });
  const [forwarded] = await once(server, 'connection');
  leaving.abort();
  await assert.rejects(waiting);
  await once(forwarded.resume(), 'end', { signal: AbortSignal.timeout(30_000) }); // its own deadline is later

  const next = fetch(`http://${listen}/portal/api/v1/endpoints/a/receive`, { method: 'POST', signal: AbortSignal.timeout(30_000) });
  (await once(server, 'connection'))[0].resume();
  gateway.kill('SIGTERM');
  assert.deepEqual([(await next).status, await gateway.ended], [503, 0]);
});

test('waiting polls hold no connection, and one customer has at most 32', LONG, async () => {
  const replica = await portalStart('--database-connections', '2'), { poll, ask, token } = await puller('crowd');
  const waiting = [];
  for (let count = 1; count <= 32; count++) {
    waiting.push(poll({ wait_seconds: 25, max: 1 }, { replica }));
    await parked(replica, count);
  }
  assert.equal((await replica.request(token, 'GET', '/endpoints')).status, 200);
  await until('a refusal', async () => (await ask({ wait_seconds: 1 }, { replica })).status === 429);
  replica.daemon.kill('SIGTERM');
  await Promise.allSettled(waiting);
});

test('a poller that is killed at random gets each of 10,000 events, and none of another customer', LONG, async () => {
  const [mine, theirs] = [await puller('mine'), await puller('theirs')], got = new Set();
  await sql("insert into orders (tenant) select case when n % 6 = 0 then 'theirs' else 'mine' end from generate_series(1, 12000) n");
  const program = `for (let ack = []; ; ) {
    const answer = await fetch(process.argv[1], { method: 'POST', headers: { authorization: 'Bearer ' + process.argv[2] },
      body: JSON.stringify({ ack, lease_seconds: 2 }) }), { data } = await answer.json();
    for (const { body } of data) await new Promise(written => process.stdout.write(body.scope + ' ' + body.subject + '\\n', written));
    ack = data.map(({ ack_id }) => ack_id);
  }`;
  let kills = 0;
  for (let seed = 7; got.size < 10_000; kills++) {
    const child = spawn(process.execPath, ['--input-type=module', '-e', program, `${portal.url}/api/v1${mine.path}/receive`, mine.key]);
    let left = 1 + (seed = seed * 48271 % 2147483647) % 1000;
    for await (const line of createInterface({ input: child.stdout })) {
      got.add(line);
      if (--left === 0 || got.size === 10_000) child.kill('SIGKILL');
    }
    assert.ok(left <= 0 || got.size === 10_000, 'the poller ended by itself');
  }
  assert.ok(kills > 10);
  assert.deepEqual([...got].sort(), (await sql("select 'mine orders/' || id as line from orders where tenant = 'mine'")).map(({ line }) => line).sort());
  assert.equal((await theirs.manage('GET')).body.waiting, 1000);
});

test('a portal that stops answers its waiting polls, and a fast poller is slowed instead of refused', LONG, async () => {
  const replica = await portalStart('--customer-rate', '5'), { poll, token } = await puller('hasty');
  for (let count = 0; count < 32; count++) await poll({ wait_seconds: 0 }, { replica });
  assert.equal((await replica.request(token, 'GET', '/endpoints')).status, 200);
  const endsAt = Date.now() + 24_000, waiting = poll({ wait_seconds: 25 }, { replica });
  await parked(replica, 1);
  replica.daemon.kill('SIGTERM');
  assert.deepEqual([await waiting, await replica.daemon.ended, Date.now() < endsAt], [[], 0, true]);
});
