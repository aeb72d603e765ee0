// What schema 74 added for an application's serializer, in use: a tracked type with whole rows, a worker that is fair and
// ordered, and the digests of the last bodies.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { eventually } from './installation.mjs';

const SECRET = `whsec_${'G'.repeat(42)}A=`;

const TABLES = `
  create table carts (id int primary key, tenant text not null, title text default 'old', remark text);
  create table cart_lines (id serial primary key, cart_id int references carts, sku text);
  create index on cart_lines (cart_id)`;

const FILE = `
name: carts
tables:
  carts: {scope: tenant}
  cart_lines:
types:
  cart.written: {from: carts, track: {settle: 500ms}, columns: ['*'], join: ['cart_lines.*']}
  cart.created: &public {webhook: true, body: '{"type": "{{type}}", "cart": "{{data}}"}'}
  cart.updated: *public
  cart.deleted: *public
subscriptions:
  serializer: {kind: worker, types: [cart.written], serializer: true, ordered: true, fair: true}
  carted: {kind: webhook, url: '\${HOOKS}/carted', allow_http: true, secret: '\${SECRET}', types: [cart.created, cart.updated, cart.deleted]}
`;

function withFile(shop, line, { http }) {
  writeFileSync(`${shop.directory}/carts.yaml`, FILE);
  return shop.rowbell('app', `${line} -f carts.yaml`, { variables: { HOOKS: http, SECRET } });
}

// Runs the jobs that wait, as the libraries do, and returns their keys and operations. A body lacks the remark.
async function serialize(shop) {
  const jobs = await shop.sql('app', `select token, data from rowbell.worker_fetch('serializer', 100)`);
  for (const { token } of jobs) {
    await shop.sql('app', `
      select rowbell.serializer_end('${token}', (wanted ->> 2)::bigint, (
               select jsonb_build_object('id', id, 'title', title, 'skus', array(select sku from cart_lines where cart_id = carts.id))
                 from carts where id = (wanted ->> 0)::int and tenant = wanted ->> 1))
        from cast(rowbell.serializer_begin('${token}') as jsonb) as wanted where wanted is not null;
      select rowbell.worker_complete('{${token}}')`);
  }
  return jobs.map(({ data }) => `${data.key} ${data.op}`).sort();
}

// Waits until each change has reached the worker, and each body the webhook.
const settle = shop => eventually(async () => assert.deepEqual(await shop.values('postgres', `
  select name from rowbell.jobs join rowbell.subscriptions s on s.id = subscription_id where name in ('tracked.carts', 'carted')
  union select 'a root' from rowbell.due_roots
  union select 'an event' from rowbell.events where fanned_out_at is null`), [], shop.log));

export async function installSerializer(shop, { origins, secrets }) {
  await shop.sql('app', TABLES);
  if (shop.roles) await shop.sql('admin', 'grant select on carts, cart_lines to rowbell_dispatcher, operator');
  await withFile(shop, 'apply --no-wait', origins);
  secrets.carted = [SECRET];
}

// While the release's processes run, and its trackers have begun. Leaves two jobs of the worker.
export async function startSerializer(shop) {
  await shop.sql('app', `insert into carts select id, 'duff' from generate_series(1, 5) id`);
  await settle(shop);
  assert.deepEqual(await serialize(shop), [1, 2, 3, 4, 5].map(id => `${id} create`));
  await shop.sql('app', `update carts set remark = 'unsent' where id = 1; insert into cart_lines (cart_id, sku) values (2, 'keg')`);
}

// After the last relay.
export const leaveSerializer = shop => shop.sql('app', 'delete from carts where id = 3');

// After the upgrade, before the processes start.
export async function continueSerializer(shop) {
  if (!shop.isUnrenewed) assert.equal(await withFile(shop, 'plan --json', shop.receiver.origins), '[]\n');
  await shop.sql('app', `update carts set title = 'upgraded' where id = 4; update carts set title = title where id = 5`);
}

// Only the digests that the release has stored show that the row of cart 5 and the body of cart 1 are unchanged.
export async function assertSerializerDelivered(shop) {
  await settle(shop);
  assert.deepEqual(await serialize(shop), ['1 update', '2 update', '3 delete', '4 update']);
  await settle(shop);
  const events = shop.receiver.requests.filter(({ webhook }) => webhook === 'carted').map(({ event }) => event);
  assert.deepEqual(events.sort((a, b) => a.cart.id - b.cart.id), [
    { type: 'cart.updated', cart: { id: 2, title: 'old', skus: ['keg'] } },
    { type: 'cart.deleted', cart: { id: 3 } },
    { type: 'cart.updated', cart: { id: 4, title: 'upgraded', skus: [] } },
  ]);
}
