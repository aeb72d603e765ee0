// What schema 74 added for customers, in use: pull endpoints with a rotated key, and the former body of an edited type.
// Each endpoint has a bid that it has acknowledged, one that it has leased, a queued one and a pending one.
import assert from 'node:assert/strict';
import { askOk, askPortal } from './customers.mjs';
import { eventually } from './installation.mjs';

const CUSTOMER = 'gringotts';
const FORMER_BODY = { type: '{{type}}', amount: '{{data.amount}}' };

const giveBody = (shop, body) => shop.sql('app', `select rowbell.set_type_body('bid.placed', '${JSON.stringify(body)}')`);
const bid = (shop, data) => shop.sql('app', `select rowbell.record('bid.placed', 'lots/1', '${JSON.stringify(data)}', '${CUSTOMER}')`);
const sent = data => ({ type: 'bid.placed', ...data });

const poll = async (portal, { id, key }, request) =>
  (await askOk(portal, key, `POST /endpoints/${id}/receive`, { wait_seconds: 0, lease_seconds: 3600, ...request })).data;
const acksOf = events => events.map(event => event.ack_id);
const bodiesOf = events => events.map(event => event.body);

// While no process runs, before the last relay. Returns what the pollers keep.
export async function usePull(shop) {
  await shop.sql('app', `select rowbell.declare_type('bid.placed', webhook => true)`);
  await giveBody(shop, FORMER_BODY);
  const portal = await shop.start('portal');
  const [token] = await shop.values('app', `
    select token from rowbell.portal_link('https://hooks.example', '${CUSTOMER}', '{bid.*}', options => '{"allow_pull": true}')`);
  const add = async more => {
    const { id, secret } = await askOk(portal, token, 'POST /endpoints', { kind: 'pull', types: ['bid.placed'], ...more });
    return { id, formerKey: secret, key: (await askOk(portal, token, `POST /endpoints/${id}/secret`)).secret };
  };
  const pollers = { eager: await add(), ordered: await add({ ordered: true }) };
  for (const amount of [1, 2, 3]) await bid(shop, { amount });
  await shop.output('relay', ['rowbell-relay', '--once']);
  for (const poller of Object.values(pollers)) {
    const leased = await poll(portal, poller, { max: 1, ack: acksOf(await poll(portal, poller, { max: 1 })) });
    assert.deepEqual(bodiesOf(leased), [sent({ amount: 2 })]);
    poller.leased = acksOf(leased);
  }
  await shop.stop();
  await giveBody(shop, { ...FORMER_BODY, currency: '{{data.currency}}' });
  return pollers;
}

// After the last relay.
export const leavePull = shop => bid(shop, { amount: 4, currency: 'EUR' });

// After the upgrade, before the processes start. The leases still hold, and the queued bid keeps its body.
export async function continuePull(shop, portal) {
  const { eager, ordered } = shop.known.pollers;
  assert.equal((await askPortal(portal, ordered.key, `POST /endpoints/${eager.id}/receive`, { wait_seconds: 0 })).status, 404);
  assert.deepEqual(await poll(portal, ordered), []);
  for (const [poller, queued] of [
    [eager, await poll(portal, { ...eager, key: eager.formerKey })],
    [ordered, await poll(portal, ordered, { ack: ordered.leased })],
  ]) {
    assert.deepEqual(bodiesOf(queued), [sent({ amount: 3 })]);
    await poll(portal, poller, { max: 0, ack: [...poller.leased, ...acksOf(queued)] });
  }
  await bid(shop, { amount: 5, currency: 'DKK' });
}

export async function assertPullDelivered(shop, portal) {
  for (const poller of Object.values(shop.known.pollers)) {
    const received = [];
    await eventually(async () => {
      received.push(...await poll(portal, poller, { ack: acksOf(received) }));
      assert.deepEqual(await shop.sql('postgres', `
        select j.state from rowbell.job_states j join rowbell.subscriptions s on s.id = subscription_id where s.name = '${poller.id}'`), []);
    });
    assert.deepEqual(bodiesOf(received), [{ amount: 4, currency: 'EUR' }, { amount: 5, currency: 'DKK' }].map(sent));
  }
}
