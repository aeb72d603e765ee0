// Rowbell's objects belong to the schema's owner, whoever migrates.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertAllDelivered, assertRowsKept, MODES, openShop, readRows } from '../upgrade/checks.mjs';
import { releaseOf } from '../upgrade/releases.mjs';
import { SERVICES } from './services.mjs';
import { attempt, findings, MIGRATIONS, openService, shell } from './world.mjs';

// Many tables, types and functions are newer than this release.
const openOldShop = t => openShop(t, releaseOf(48), MODES['without roles']);
const owners = site => site.values('postgres', `
  select pg_get_userbyid(relowner) from pg_class where relnamespace = 'rowbell'::regnamespace
  union select pg_get_userbyid(proowner) from pg_proc where pronamespace = 'rowbell'::regnamespace
  union select pg_get_userbyid(typowner) from pg_type where typnamespace = 'rowbell'::regnamespace order by 1`);

const SECOND_LOGINS = [
  ...Object.entries(MIGRATIONS).map(([way, command]) => [`a member, by ${way}`, 'in role app', command]),
  ['a member that inherits nothing', 'noinherit in role app', 'rowbell migrate'],
  ['a superuser', 'superuser', 'rowbell migrate --trust app'],
];
for (const [who, attributes, command] of SECOND_LOGINS) {
  test(`a second login's upgrade keeps the owner: ${who}`, async t => {
    const shop = await openOldShop(t);
    await shop.sql('postgres', `create role "App 2" login ${attributes}`);
    await shell(shop, 'App 2', command);
    assert.deepEqual(await owners(shop), ['app']);
    await shop.sql('app', "update posts set title = 'renewed'");
    assert.match(await shell(shop, 'app', 'rowbell migrate'), /^nothing to do/);
  });
}

test('a login that cannot become the owner changes nothing, and is told the grant', async t => {
  const shop = await openOldShop(t);
  await shop.sql('postgres', 'create role deploy login in role pg_read_all_data, pg_write_all_data');
  const before = await readRows(shop);
  let grant;
  for (const command of Object.values(MIGRATIONS)) {
    const { status, errors } = await attempt(shop, 'deploy', command);
    assert.notEqual(status, 0);
    [, grant] = errors.match(/cannot become app.*(grant app to deploy( with set true)?)/s);
  }
  assert.deepEqual(await readRows(shop), before);
  await shop.sql('postgres', grant);
  await shell(shop, 'deploy', 'rowbell migrate');
  assert.deepEqual(await owners(shop), ['app']);
});

for (const way of ['the command', '--sql']) {
  test(`what a second login has made is given back by ${way}, and nothing is dropped`, async t => {
    const shop = await openOldShop(t);
    await shop.psql('postgres', `create role app_clone login in role app;
      alter table rowbell.timers owner to app_clone; alter table rowbell.event_values owner to app_clone;
      alter view rowbell.status owner to app_clone; alter type rowbell.finding owner to app_clone;
      select rowbell.follow_ddl();
      select format('alter routine %s owner to app_clone', oid::regprocedure) from pg_proc
       where pronamespace = 'rowbell'::regnamespace and proname > 'm' \\gexec`);
    const before = await readRows(shop);
    const { status, errors } = await attempt(shop, 'app', MIGRATIONS[way]);
    assert.notEqual(status, 0);
    assert.match(errors, /app_clone owns \d+ of its objects.*run rowbell migrate as app_clone/);
    assert.doesNotMatch(errors.split('CONTEXT')[0], /drop/);

    assert.match(await shell(shop, 'app_clone', MIGRATIONS[way]), /giving \d+ objects of app_clone/);
    assert.deepEqual(await owners(shop), ['app']);
    await assertRowsKept(shop, before);
    if (way === 'the command') await assertAllDelivered(shop);
  });
}

test('apply --migrate reads a mark whose function a second login has made', async t => {
  const site = await openService(t, SERVICES['Cloud SQL']);
  await shell(site, 'main', 'rowbell migrate --no-roles && rowbell environment set production');
  await site.sql('postgres', 'create role clone login in role main; alter function rowbell.environment_mark owner to clone');
  const apply = (/** @type {string} */ name) => `echo 'types: {a: {}}' | ROWBELL_ENVIRONMENT=${name} rowbell apply --migrate -f -`;
  assert.match((await attempt(site, 'clone', apply('preview'))).errors, /marked as "production"/);
  await shell(site, 'clone', apply('production'));
  assert.deepEqual(await owners(site), ['main']);
});

test('doctor names a second login\'s functions, and a stranger\'s are not taken over', async t => {
  const site = await openService(t, SERVICES['Cloud SQL']);
  await shell(site, 'main', 'rowbell migrate --no-roles');
  await site.sql('postgres', `create role clone login in role main; create role stranger role clone;
    alter function rowbell.trust_role owner to clone; alter function rowbell.grant_group owner to stranger`);
  const found = await findings(site, 'main', 'belongs to another role');
  assert.deepEqual(found.map(({ remedy }) => remedy),
    ['alter function rowbell.grant_group(group_name name, login name) owner to main', 'rowbell migrate']);
  assert.equal((await attempt(site, 'clone', 'rowbell migrate')).status, 4);
  assert.deepEqual(await owners(site), ['clone', 'main', 'stranger']);
  await site.sql('clone', found[0].remedy);
  await shell(site, 'clone', found[1].remedy);
  assert.deepEqual(await owners(site), ['main']);
});

test('--no-roles is harmless where there are roles', async t => {
  const site = await openService(t, SERVICES.RDS);
  await shell(site, 'main', 'rowbell migrate');
  for (const command of Object.values(MIGRATIONS)) {
    await site.sql('main', `drop function rowbell.trust_role; revoke select on rowbell.stream_log from rowbell_gateway;
      update rowbell.migrations set checksum = 'older' where name = 'functions/text'`);
    await shell(site, 'main', command);
    assert.deepEqual(await owners(site), ['rowbell_owner'], command);
    assert.deepEqual(await site.values('main', `select to_regproc('rowbell.trust_role') is not null
      and has_table_privilege('rowbell_gateway', 'rowbell.stream_log', 'select')`), [true], command);
  }
});
