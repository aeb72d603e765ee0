// What schema 58 added to events, in use: net changes, object types, and a fair worker with a rate.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { lacksNet, statusOf } from './shop.mjs';

const SECRET = `whsec_${'C'.repeat(42)}A=`;

const TABLES = `
  create table buyers (id int primary key, email text);
  create table deals (id int primary key, tenant text not null, buyer_id int references buyers, status text, total int);
  create table items (id serial primary key, deal_id int references deals on delete cascade, sku text);
  create table claims (id int primary key, deal_id int references deals, reason text);
  create table photos (id int primary key, owner_type text, owner_id int, path text);
  create table archive_2020 (id int primary key);
  create index on deals (buyer_id); create index on items (deal_id); create index on photos (owner_id);
  insert into buyers values (1, 'buyer@shop.example')`;

const webhook = (name, options) =>
  `${name}: {kind: webhook, url: '\${HOOKS}/${name}', allow_http: true, secret: '\${SECRET}', ${options}}`;

const FILE = `
name: deals
tables:
  buyers:
  deals: {scope: tenant, include: [tenant, buyer_id, status, total], net: true}
  items: {include: [deal_id]}
  claims: {include: [deal_id, reason], net: true}
  photos: {include: [owner_type, owner_id]}
  archive_*:
types:
  deal.won:
    webhook: true
    from: deals
    condition: $.new.status == "won" && !($.old.status == "won")
    columns: [total]
    join: [items.sku, buyer=buyers.email]
  deal.saved: {webhook: true, from: deals, columns: [status], join: [items.sku]}
  claim.filed:
    webhook: true
    from: claims
    scope: deals.tenant
    operations: [create]
    columns: [reason]
    join: ['photos[owner_id:owner_type=Claim].path']
subscriptions:
  ${webhook('won', 'types: deal.won, scope: soylent, keep_answers: true')}
  ${webhook('saved', 'types: deal.saved, batch_size: 10, retry: [1h, 1h], keep_answers: true')}
  ${webhook('claimed', 'types: claim.filed, scope: soylent, keep_answers: true')}
  ${webhook('net', 'types: deals.*, include: [total], skip_ddl: true')}
  fair: {kind: worker, types: deal.won, fair: true, rate: 1000}
`;

function withFile(shop, line, { http }) {
  writeFileSync(`${shop.directory}/deals.yaml`, FILE);
  return shop.rowbell('app', `${line} -f deals.yaml`, { status: statusOf(shop, line), variables: { HOOKS: http, SECRET } });
}

// One transaction that writes a deal in steps, as an ORM does. The total 0 is never committed.
const winDeal = (id, tenant = 'soylent') => `
  insert into deals values (${id}, '${tenant}', 1, 'won', 0);
  insert into items (deal_id, sku) values (${id}, 'anvil'), (${id}, 'rope');
  update deals set total = ${id} * 10 where id = ${id}`;

const wonDeal = id =>
  ({ total: id * 10, items: [{ sku: 'anvil' }, { sku: 'rope' }], buyer: { email: 'buyer@shop.example' } });

const fileClaim = id => `
  insert into claims values (${id}, 1, 'late');
  insert into photos values (${id}, 'Claim', ${id}, 'dent.png'), (-${id}, 'Buyer', ${id}, 'face.png')`;

// The release builds the objects of these rows. Until the upgrade, no receiver accepts them.
export async function installObjects(shop, { origins, secrets, statuses }) {
  await shop.sql('app', TABLES);
  if (shop.roles) await shop.sql('admin', 'grant select on buyers, deals, items, claims, photos to rowbell_dispatcher, operator');
  await withFile(shop, 'apply', origins);
  // Schema 74 notes that subscribers rely on the net of items and photos only at the second apply.
  if (shop.release.schema === 74) await withFile(shop, 'apply', origins);
  for (const name of ['won', 'saved', 'claimed', 'net']) {
    secrets[name] = [SECRET];
    statuses[name] = name === 'saved' ? 503 : 400;
  }
  for (const write of [winDeal(1), winDeal(2), winDeal(3), winDeal(4, 'vandelay'), fileClaim(1)]) await shop.sql('app', write);
}

const fetchDeals = (shop, most) => shop.sql('app', `select token, data from rowbell.worker_fetch('fair', ${most}, '1 hour')`);

// While no process runs. Leaves jobs of the builders, steps that no relay has folded, and a running job of the worker.
export async function useObjects(shop) {
  for (const write of [winDeal(5), fileClaim(2), 'delete from deals where id = 2']) await shop.sql('app', write);
  await shop.output('relay', ['rowbell-relay', '--once']);
  for (const write of [winDeal(6), `delete from items where deal_id = 1 and sku = 'rope'`]) await shop.sql('app', write);
  assert.deepEqual((await fetchDeals(shop, 1)).map(({ data }) => data.key), ['1']);
}

// After the upgrade, before the processes start.
export async function continueObjects(shop) {
  assert.deepEqual(JSON.parse(await withFile(shop, 'plan --json --all', shop.receiver.origins))
    .map(({ name, derived, changes }) => [name, derived, ...changes]), lacksNet(shop) ? [
    ['public.items', { include: ['sku'] }, 'net: false -> true'], ['public.photos', { include: ['path'] }, 'net: false -> true']] : []);
  await shop.rowbell('operator', 'job requeue --subscription saved --state waiting');
  for (const write of [winDeal(7), fileClaim(3), `update deals set status = 'lost' where id = 3`]) await shop.sql('app', write);
}

// The data of a webhook's events, by key and then by version.
export const dataOf = ({ receiver }, name) => receiver.requests.filter(request => request.webhook === name)
  .map(({ event }) => event.data).sort((a, b) => a.key - b.key || (a.version < b.version ? -1 : 1));

export async function assertObjectsDelivered(shop) {
  const objects = name => dataOf(shop, name).map(({ object }) => object);
  assert.deepEqual(objects('won'), [1, 2, 3, 5, 6, 7].map(wonDeal));
  assert.deepEqual(objects('claimed'), Array(3).fill({ reason: 'late', photos: [{ path: 'dent.png' }] }));
  assert.deepEqual(dataOf(shop, 'saved').map(({ key, op, object }) => `${key} ${op} ${object.status} ${object.items?.length ?? '-'}`), [
    '1 create won 2', '1 update won 1', '2 create won 2',
    `2 delete won ${lacksNet(shop) ? '-' : 2}`, // these releases have not captured the deleted items
    '3 create won 2', '3 update lost 2',
    '4 create won 2', '5 create won 2', '6 create won 2', '7 create won 2',
  ]);
  assert.deepEqual(dataOf(shop, 'net').map(data => `${data.op} ${(data.new ?? data.old).total}`).sort(),
    [...[1, 2, 3, 4, 5, 6, 7].map(id => `create ${id * 10}`), 'delete 20', 'update 30']);

  // The other tenant's deal has kept its turn before an older one.
  const fetched = async most => (await fetchDeals(shop, most)).map(({ data }) => data.object).sort((a, b) => a.total - b.total);
  assert.deepEqual(await fetched(2), [2, 4].map(wonDeal));
  assert.deepEqual(await fetched(10), [3, 5, 6, 7].map(wonDeal));
}
