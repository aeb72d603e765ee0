// What schema 74 added to builders, in use: a backlog of objects whose children have changed since. The release has built
// the first, and has noted the changes for the others.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { dataOf } from './objects.mjs';

const SECRET = `whsec_${'H'.repeat(42)}A=`;
const CRATES = [1, 2, 3, 4, 5, 6];

const TABLES = `
  create table crates (id int primary key, tenant text not null);
  create table bottles (id serial primary key, crate_id int references crates, wine text);
  create index on bottles (crate_id)`;

const FILE = `
name: crates
tables:
  crates: {scope: tenant}
  bottles:
types:
  crate.packed: {webhook: true, from: crates, operations: [create], columns: [id], join: [bottles.wine]}
subscriptions:
  packed: {kind: webhook, url: '\${HOOKS}/packed', allow_http: true, secret: '\${SECRET}', types: crate.packed}
`;

function withFile(shop, line, { http }) {
  writeFileSync(`${shop.directory}/crates.yaml`, FILE);
  return shop.rowbell('app', `${line} -f crates.yaml`, { variables: { HOOKS: http, SECRET } });
}

const spoil = (shop, crate) => shop.sql('app', `update bottles set wine = 'vinegar' where crate_id = ${crate}`);

export async function installBacklog(shop, { origins, secrets }) {
  await shop.sql('app', TABLES);
  if (shop.roles) await shop.sql('admin', 'grant select on crates, bottles to rowbell_dispatcher, operator');
  await withFile(shop, 'apply --no-wait', origins);
  secrets.packed = [SECRET];
}

// While no process runs, before the last relay. The change of crate 5 comes too late for a note.
export async function useBacklog(shop) {
  for (const id of CRATES) {
    await shop.sql('app', `
      insert into crates values (${id}, 'moes'); insert into bottles (crate_id, wine) values (${id}, 'red'), (${id}, 'white')`);
  }
  await spoil(shop, 1);
  await spoil(shop, 2);
  await shop.sql('app', `delete from bottles where crate_id = 3 and wine = 'red'; insert into bottles (crate_id, wine) values (4, 'late')`);
  await shop.output('relay', ['rowbell-relay', '--once']);
  const [builder] = await shop.values('postgres', `select id from rowbell.subscriptions where name = 'objects.crates'`);
  await shop.sql('dispatcher', `set local rowbell.index_turn = '10 s'; select rowbell.build_next(${builder}, 1, 0)`);
  assert.deepEqual(await shop.values('postgres', `
    select e.key from rowbell.jobs j join rowbell.events e on e.seq = j.event_seq
     where j.subscription_id = ${builder} and e.subject ^@ 'crates/' order by 1`), CRATES.slice(1).map(String));
  await spoil(shop, 5);
}

// After the upgrade, before the processes start.
export async function continueBacklog(shop) {
  assert.equal(await withFile(shop, 'plan --json', shop.receiver.origins), '[]\n');
  await spoil(shop, 6);
}

// The builder does not read the noted events again, so without the release's notes it would send today's bottles.
export function assertBacklogDelivered(shop) {
  assert.deepEqual(dataOf(shop, 'packed').map(({ object }) => object),
    CRATES.map(id => ({ id, bottles: [{ wine: 'red' }, { wine: 'white' }] })));
}
