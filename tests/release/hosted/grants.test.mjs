// Default privileges open nothing of Rowbell's, and an upgrade breaks no backup.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MODES, openShop } from '../upgrade/checks.mjs';
import { releaseOf } from '../upgrade/releases.mjs';
import { SERVICES } from './services.mjs';
import { attempt, findings, MIGRATIONS, openService, shell } from './world.mjs';

const DUMP = 'pg_dump --schema rowbell --file /dev/null "$DATABASE_URL"';
const defaultsFor = login => ['tables', 'sequences', 'functions', 'schemas']
  .map(kind => `alter default privileges grant all on ${kind} to ${login};`).join('');
const readAll = login => `grant usage on schema rowbell to ${login}; grant select on all tables in schema rowbell to ${login};
  grant select on all sequences in schema rowbell to ${login};`;

// What was granted to the login itself, as "PRIVILEGE object".
const grantsOf = (site, login) => site.values('postgres', `
  select a.privilege_type || ' ' || o.name from (
    select relname::text, relacl from pg_class where relnamespace = 'rowbell'::regnamespace
    union all select proname, proacl from pg_proc where pronamespace = 'rowbell'::regnamespace) o (name, acl), aclexplode(o.acl) a
   where pg_get_userbyid(a.grantee) = '${login}' order by 1`);
const unread = (site, login) => site.values('postgres', `select relname::text from pg_class
  where relnamespace = 'rowbell'::regnamespace and relkind = 'r' and not has_table_privilege('${login}', oid, 'select') order by 1`);

for (const [way, command] of Object.entries({ ...MIGRATIONS, 'a migration with roles': 'rowbell migrate' })) {
  test(`default privileges open nothing that ${way} installs`, async t => {
    const site = await openService(t, SERVICES.RDS);
    await site.sql('main', `create role "Web app"; create role backup login; ${defaultsFor('"Web app"')}
      alter default privileges grant select on tables to backup`);
    const [, grants] = (await shell(site, 'main', command)).match(/default privileges for "Web app", backup .*pg_dump.*: (grant .*)/);
    await site.sql('main', "create table notes (id int primary key); select rowbell.publish('notes')");
    assert.deepEqual([await grantsOf(site, 'Web app'), await grantsOf(site, 'backup')], [[], []]);
    await site.sql('postgres', 'set role "Web app"; insert into notes values (1)');
    assert.doesNotMatch(await shell(site, 'main', 'rowbell migrate'), /default privileges/);

    assert.notEqual((await attempt(site, 'backup', DUMP)).status, 0);
    await site.sql('main', grants.replaceAll('LOGIN', 'backup'));
    await shell(site, 'backup', DUMP);
    assert.deepEqual(await findings(site, 'main', 'role has wide grants'), []);
  });
}

for (const mode of ['with roles', 'without roles']) {
  test(`an upgrade ${mode} lets the readers of all tables read the new ones, and nothing more`, async t => {
    const shop = await openShop(t, releaseOf(48), MODES[mode]);
    await shop.sql('postgres', `create role backup login; create role analyst; create role web; ${readAll('backup, analyst')}
      revoke all on rowbell.event_values, rowbell.join_steps from analyst; grant select on rowbell.events to web`);
    await shop.sql('app', defaultsFor('analyst, web'));
    await shop.rowbell('admin', 'migrate');
    await shell(shop, 'backup', DUMP);
    assert.deepEqual(await unread(shop, 'analyst'), ['event_values', 'join_steps', 'serialized', 'tracked_copies']);
    for (const login of ['backup', 'analyst']) assert.deepEqual((await grantsOf(shop, login)).filter(grant => !grant.startsWith('SELECT')), []);
    assert.deepEqual(await grantsOf(shop, 'web'), ['SELECT events']);
  });
}

test('an upgrade opens the first tables of row values only to readers of their sources', async t => {
  const shop = await openShop(t, releaseOf(24), MODES['without roles']);
  await shop.sql('postgres', `create role backup login; create role analyst; ${readAll('backup, analyst')}
    grant select on all tables in schema public to backup`);
  await shop.rowbell('admin', 'migrate');
  await shell(shop, 'backup', DUMP);
  assert.deepEqual(await unread(shop, 'analyst'), ['event_values', 'join_steps', 'serialized', 'tracked_copies']);
});

test('doctor prints the statements that take wide grants back, and keeps a login in its groups', async t => {
  const site = await openService(t, SERVICES.RDS);
  await shell(site, 'main', 'rowbell migrate --no-roles');
  await site.sql('main', `create role "Web app"; create role analyst; create role auditor; create role late; create role sender;
    select rowbell.grant_group('rowbell_operator', 'Web app'), rowbell.grant_group('rowbell_dispatcher', 'sender')`);
  const ofGroup = await grantsOf(site, 'Web app');
  await site.sql('main', `${['tables', 'sequences', 'routines'].map(kind => `grant all on all ${kind} in schema rowbell to "Web app";`).join('')}
    ${readAll('analyst')} revoke all on rowbell.event_values from analyst; grant select on rowbell.portal_requests to auditor;
    alter default privileges grant update on tables to late; grant update on rowbell.steps to late`);
  const found = await findings(site, 'main', 'role has wide grants');
  assert.deepEqual(found.map(({ subject }) => subject).sort(), ['role Web app', 'role analyst', 'role late']);
  for (const { remedy } of found) await site.sql('main', remedy);
  assert.deepEqual(await findings(site, 'main', 'role has wide grants'), []);
  assert.deepEqual([await grantsOf(site, 'Web app'), await grantsOf(site, 'analyst')], [ofGroup, []]);
});
