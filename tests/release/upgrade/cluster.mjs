// What schema 48 remembers of other databases: a failover, a tenant that has left, and one that has arrived.
import assert from 'node:assert/strict';
import { SECRET_KEY } from './installation.mjs';
import { SINCE } from './releases.mjs';

const DECLARE = `select rowbell.declare_type('visa.due', webhook => true)`;
const FORMER_TIMELINE = '00000000';

// Creates another installation in the shop's cluster.
async function openBranch(shop, database) {
  await shop.sql('postgres', `create database ${database} owner app`, 'postgres');
  await shop.inDatabase(database, async () => {
    await shop.rowbell('admin', shop.roles ? 'migrate' : 'migrate --no-roles');
    await shop.sql('app', DECLARE);
  });
}

async function addTenant(shop, scope, { origins, secrets }) {
  const line = `subscription add webhook ${scope} ${origins.http}/${scope} --type visa.due --scope ${scope} --allow-http --json`;
  secrets[scope] = [JSON.parse(await shop.rowbell('app', line)).secret];
  await shop.sql('app', `
    select rowbell.record_at(now() + '1 year', 'visa.due', 'later', scope => '${scope}', key => 'visa')`);
}

const move = (shop, scope, target) => shop.rowbell('admin', `tenant move --scope ${scope}`,
  { variables: { ROWBELL_TARGET_DATABASE_URL: shop.url('admin', target), ROWBELL_TARGET_SECRET_KEY: SECRET_KEY } });

const remind = (shop, scope) => shop.sql('app', `select rowbell.record('visa.due', 'now', scope => '${scope}')`);
const timersOf = (shop, scope) => shop.values('app', `select subject from rowbell.find_timer(key => 'visa', scope => '${scope}')`);

// Before the processes first start, because a failover resets the positions of the stream.
export async function installCluster(shop) {
  await shop.sql('postgres', `update rowbell.installation set timeline = '${FORMER_TIMELINE}'`);
  await shop.sql('dispatcher', `select rowbell.${shop.release.schema < SINCE.homes ? 'follow_failover()' : 'follow_database(null)'}`);
  await shop.sql('relay', `select rowbell.failover_report(1, '${FORMER_TIMELINE}', '0/0', 1)`);
  await shop.sql('dispatcher', 'select rowbell.failover_announce()');
}

// While no process runs. `umbrella` leaves an old subscription with a job, and `wonka` arrives.
export async function useCluster(shop, receiver) {
  const home = shop.database;
  await shop.sql('app', DECLARE);
  await openBranch(shop, 'abroad');
  await addTenant(shop, 'umbrella', receiver);
  await remind(shop, 'umbrella');
  await shop.output('relay', ['rowbell-relay', '--once']);
  await move(shop, 'umbrella', 'abroad');
  await shop.inDatabase('abroad', async () => {
    await addTenant(shop, 'wonka', receiver);
    await move(shop, 'wonka', home);
  });
}

// After the upgrade, before the processes start.
export const continueCluster = shop => remind(shop, 'wonka');

export async function assertClusterDelivered(shop) {
  assert.deepEqual(['umbrella', 'wonka'].map(scope => shop.receiver.accepted(scope)), [['visa.due now'], ['visa.due now']]);
  assert.deepEqual([await timersOf(shop, 'umbrella'), await timersOf(shop, 'wonka')], [[], ['later']]);
}

export async function assertTenantMovesOn(shop) {
  await openBranch(shop, 'further');
  await move(shop, 'wonka', 'further');
  assert.deepEqual(await timersOf(shop, 'wonka'), []);
  await shop.inDatabase('further', async () => {
    assert.deepEqual(await timersOf(shop, 'wonka'), ['later']);
    assert.deepEqual(await shop.values('postgres', `select name from rowbell.subscriptions where scope = 'wonka'`), ['wonka']);
  });
}
