// No customer, and no stranger, stops another (G7). The tests hold locks instead of measuring time; `dev/bench portal` measures.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import pg from 'pg';
import { logMatch } from '../support/harness.mjs';
import { fixtureStart, madeUpToken, until } from './fixture.mjs';
import { assertProblem } from './openapi.mjs';

const { url, portal, portalStart, receiver, link, sql, stop } = await fixtureStart({ deliver: false, flags: ['--database-connections', '2'] });
after(stop);

const times = (count, make) => Promise.all(Array.from({ length: count }, (_, i) => make(i)));
const tokenOf = async customer => (await link(customer)).token;
const session = (replica, token) => replica.request(token, 'GET', '/session');
const untilOpen = (replica, count) =>
  until(`${count} open requests`, async () => await replica.metric('rowbell_portal_open_requests') === count);
const blockedCalls = async () =>
  (await sql(`select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`)).length;

// Returns a function that releases the statement's locks.
async function lock(context, statement) {
  const client = new pg.Client(url);
  await client.connect();
  await client.query(`begin; ${statement}`);
  context.after(() => client.end());
  return () => client.query('rollback');
}

// Adds an endpoint whose changes wait until `release`.
async function lockedEndpoint(context, token) {
  const { id } = (await portal.request(token, 'POST', '/endpoints', { url: receiver.url, types: ['orders.*'] })).body;
  return { path: `/endpoints/${id}`, release: await lock(context, `select from rowbell.subscriptions where name = '${id}' for update`) };
}

test('a customer with many tokens and slow requests has one connection and a bounded queue', async context => {
  const tokens = await times(40, () => tokenOf('greedy'));
  const { path, release } = await lockedEndpoint(context, tokens[0]);
  assert.equal(await portal.metric('rowbell_portal_database_connections'), 1); // no call has waited yet
  const flood = times(40, i => portal.request(tokens[i], 'PATCH', path, { description: `change ${i}` }));
  await until('the refusals', async () => await portal.metric('rowbell_portal_refused_total{reason="queue"}') === 8);
  await until('the first change to wait', blockedCalls);
  assert.equal((await session(portal, await tokenOf('modest'))).status, 200);
  assert.equal(await blockedCalls(), 1);
  await release();
  assert.deepEqual((await flood).map(({ status }) => status).sort(), [...Array(32).fill(200), ...Array(8).fill(429)]);
});

test('the rate counts all tokens of a customer, and no other customer', async () => {
  const replica = await portalStart('--customer-rate', '1');
  const tokens = await times(30, () => tokenOf('hasty')), began = Date.now();
  const refused = (await times(30, i => session(replica, tokens[i]))).filter(({ status }) => status !== 200);
  assert.ok(refused.length <= 25 && refused.length >= 25 - (Date.now() - began) / 1000, `${refused.length} were refused`);
  assertProblem(refused[0], 429, 'rate_limited');
  assert.equal(refused[0].headers.get('retry-after'), '1');
  assert.equal((await session(replica, await tokenOf('patient'))).status, 200);
  await until('the rate to admit the customer again', async () => (await session(replica, tokens[0])).status === 200);
});

test('a revoked token does not use up the rate of its customer', async () => {
  const replica = await portalStart('--customer-rate', '1'), stolen = await tokenOf('robbed');
  await session(replica, stolen);
  await sql(`select rowbell.revoke_portal_links('robbed')`);
  for (const answer of [await session(replica, stolen), ...await times(20, () => session(replica, stolen))]) assertProblem(answer, 401, 'invalid_token');
  assert.equal((await session(replica, await tokenOf('robbed'))).status, 200);
});

test('made-up tokens share one connection, and new links among them find their own customers', async context => {
  const isReal = i => i % 50 === 49;
  const tokens = await times(200, i => (isReal(i) ? tokenOf(`new-${i}`) : madeUpToken()));
  const release = await lock(context, 'lock rowbell.portal_links');
  const flood = times(200, i => session(portal, tokens[i]));
  await untilOpen(portal, 200);
  assert.equal(await until('the lookup to wait', blockedCalls), 1);
  await release();
  assert.deepEqual((await flood).map(({ body }) => body.customer ?? body.code), tokens.map((_, i) => (isReal(i) ? `new-${i}` : 'invalid_token')));
});

test('after SIGTERM, running and queued requests are still answered', async context => {
  const replica = await portalStart(), token = await tokenOf('late');
  const { path, release } = await lockedEndpoint(context, token);
  const answers = times(3, i => replica.request(token, 'PATCH', path, { description: `change ${i}` }));
  await untilOpen(replica, 3);
  replica.daemon.kill('SIGTERM');
  await logMatch(replica.daemon, /process_stopping/);
  await release();
  assert.deepEqual((await answers).map(({ status }) => status), [200, 200, 200]);
  assert.equal(await replica.daemon.ended, 0);
});
