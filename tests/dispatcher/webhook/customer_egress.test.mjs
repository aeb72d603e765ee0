// A range of --allow-egress stays closed to customers' endpoints, which have --allow-customer-egress.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { until } from '../../support/world.mjs';
import { partner, sender, serve } from './oauth/parties.mjs';

const OWN = ['--allow-egress', '127.0.0.1'], CUSTOMERS = ['--allow-customer-egress', '127.0.0.1'];
const DENIED = /its address is loopback, which customers' endpoints may not reach without --allow-customer-egress/;

/**
 * Makes the webhook `own` and the endpoint `acme`, with one receiver, and starts the processes.
 * @param {import('node:test').TestContext} t @param {string[]} flags of the dispatcher
 */
async function shop(t, ...flags) {
  const s = await sender(t);
  /** @type {Record<string, (number | undefined)[]>} the client's port of each request */
  const ports = { own: [], acme: [] };
  const url = await serve(t, (request, response) => {
    ports[String(request.url).slice(1)].push(request.socket.remotePort);
    request.resume().on('end', () => response.end());
  });
  /** @type {(name: string, customer: string | null) => Promise<unknown>} */
  const give = (name, customer) => s.row('select rowbell.set_subscription_customer($1, $2)', name, customer);
  for (const name of ['own', 'acme']) await s.add(name, { url: `${url}/${name}`, options: { allow_http: true } });
  await give('acme', 'acme');
  s.start('rowbell-relay');
  s.start('rowbell-dispatcher', ...flags);
  /** Runs an action, and returns the attempt that it causes. @param {string} name @param {() => Promise<unknown>} act */
  const attempt = async (name, act = () => s.ping(name)) => {
    const read = async () => (await s.row(`select coalesce(json_agg(a order by a.started_at), '[]') as list
      from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id where s.name = $1`, name)).list;
    const before = (await read()).length;
    await act();
    await until(`an attempt of ${name}`, async () => (await read()).length > before);
    return (await read()).at(-1);
  };
  /** Returns the portal's answer to acme. @param {string} operation */
  const portal = async (operation, endpoint = 'acme') => (await s.row(`select r.answer
    from rowbell.portal_link('https://127.0.0.1', 'acme', '{ping}', $3) l,
         rowbell.portal_request(l.token, $1, $2, null, null) r`, operation, { endpoint }, endpoint)).answer;
  return { ...s, ports, give, attempt, portal };
}

test('customer egress: --allow-egress opens nothing to customers', async t => {
  const s = await shop(t, ...OWN);
  assert.equal((await s.attempt('own')).class, 'delivered'); // and leaves a connection in the pool
  const denied = await s.attempt('acme');
  assert.equal(denied.class, 'egress_denied');
  assert.match(denied.error, DENIED);
  assert.equal((await s.attempt('acme', () => s.portal('send_test'))).class, 'egress_denied');
  assert.deepEqual(s.ports.acme, []);

  const shown = await s.portal('list_attempts') + await s.portal('get_endpoint');
  assert.match(shown, /We do not send to this address/);
  assert.doesNotMatch(shown, /allow.customer.egress|loopback/i);
  const { advice } = await s.row(`select advice from rowbell.doctor() where problem = 'poisoned'`);
  assert.match(advice, /for the customer to fix.*ROWBELL_ALLOW_CUSTOMER_EGRESS/);
  assert.doesNotMatch(advice, /ROWBELL_ALLOW_EGRESS/);
});

test('customer egress: its ranges are only for customers, also in subscription test', LONG, async t => {
  const s = await shop(t, ...CUSTOMERS);
  assert.equal((await s.attempt('acme')).class, 'delivered');
  assert.equal((await s.attempt('own')).class, 'egress_denied');
  assert.match((await s.exits(1, 'subscription', 'test', 'acme', ...OWN)).out, /egress +FAILED .*give --allow-customer-egress/);
  assert.match((await s.exits(1, 'subscription', 'test', 'own', ...CUSTOMERS)).out, /egress +FAILED .*give --allow-egress/);
  await s.exits(0, 'subscription', 'test', 'acme', ...CUSTOMERS);
  assert.match((await s.exits(2, 'subscription', 'test', 'acme', '--allow-customer-egress', 'all')).error, /--allow-customer-egress: /);
  s.env.ROWBELL_ALLOW_CUSTOMER_EGRESS = '127.0.0.1';
  await s.exits(0, 'subscription', 'test', 'acme');
  assert.deepEqual([s.ports.acme.length, s.ports.own.length], [3, 0]);
});

for (const proxied of [false, true]) {
  test(`customer egress: customers share no ${proxied ? 'tunnel' : 'connection'} with others`, LONG, async t => {
    const proxy = createServer().on('connect', (request, client) => {
      const server = connect(Number(request.url?.split(':')[1]), '127.0.0.1', () => client.write('HTTP/1.1 200 OK\r\n\r\n'));
      for (const [from, to] of [[client, server], [server, client]]) from.on('error', () => to.destroy()).pipe(to);
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    t.after(() => proxy.close());
    const { port } = /** @type {import('node:net').AddressInfo} */ (proxy.address());
    const s = await shop(t, ...OWN, ...CUSTOMERS, ...(proxied ? ['--proxy', `127.0.0.1:${port}`] : []));
    for (const name of ['own', 'acme', 'own', 'acme']) assert.equal((await s.attempt(name)).class, 'delivered');
    assert.deepEqual(s.ports.acme.filter(used => s.ports.own.includes(used)), []);
  });
}

test('customer egress: the setting follows a webhook that gains or loses its customer, also for its token URL', LONG, async t => {
  const s = await shop(t, ...OWN, '--allow-customer-egress', '127.0.0.2'), to = await partner(t);
  let received = 0;
  const url = await serve(t, (request, response) => request.resume().on('end', () => response.end(String(++received))), undefined, '127.0.0.2');
  await s.add('moved', to, { retry: [] });
  assert.equal((await s.attempt('moved')).class, 'delivered');

  await s.set('moved', { url, ...to.options }); // now only the token server is closed to customers
  await s.give('moved', 'acme');
  const tested = await s.attempt('moved', () => s.portal('send_test', 'moved'));
  assert.match(tested.error, /^no OAuth2 token: /);
  assert.match(tested.error, DENIED);
  assert.deepEqual([to.tokenRequests, received], [1, 0]);

  await s.give('own', 'acme');
  await until('it is denied', async () => (await s.attempt('own')).class === 'egress_denied');
  await s.give('own', null);
  await until('it is allowed', async () => (await s.attempt('own')).class === 'delivered');
});

test('customer egress: a webhook that gains a customer fetches a new token', LONG, async t => {
  const s = await shop(t, ...OWN, ...CUSTOMERS), to = await partner(t);
  await s.add('moved', to);
  assert.equal((await s.attempt('moved')).class, 'delivered');
  await s.give('moved', 'acme');
  assert.equal((await s.attempt('moved', () => s.portal('send_test', 'moved'))).class, 'delivered');
  assert.equal(new Set(to.requests.map(({ token }) => token)).size, 2);
});
