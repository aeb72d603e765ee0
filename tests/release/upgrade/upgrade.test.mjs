// The two promises of an upgrade: what a release stored opens whole, and calls that worked with it still work.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { LONG, SLOW } from '../../support/long.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import {
  assertAllDelivered, assertCallsKept, assertFollowsDdl, assertRekeys, assertRowsKept, doubtfulMappings, migrateLine, MODES, openShop, readRows,
  stopWithoutComplaints,
} from './checks.mjs';
import { assertTenantMovesOn } from './cluster.mjs';
import { eventually, PROCESSES, readStream } from './installation.mjs';
import { buildRelease, isInHistory, LAST, releaseOf, RELEASES, SINCE } from './releases.mjs';

const [FIRST] = RELEASES;

// Capture functions are not listed, and a retired function stays while an object of the application uses it.
async function assertFunctionsRetired(shop) {
  assert.deepEqual(await shop.values('postgres', `
    select proname from pg_proc f where pronamespace = 'rowbell'::regnamespace and proname !~ '^(capture_[0-9]|function_table$)'
       and not (proname ~ '_before_[0-9]+$' and exists (select from pg_depend where refobjid = f.oid))
    except all select name from rowbell.function_table()`), []);
}

test('each release upgrades with its data and its programs', async t => {
  for (const release of RELEASES) {
    for (const [name, mode] of Object.entries(MODES)) {
      const usual = [release === LAST, name === 'with roles'].filter(Boolean).length;
      await t.test(`${release.commit} ${name}`, [SLOW, LONG, {}][usual], async t => {
        const step = (what, check) => t.test(`${release.commit} ${name}: ${what}`, check);
        const shop = await openShop(t, release, mode);
        const before = await readRows(shop);
        await shop.rowbell('admin', migrateLine(shop));
        await step('no row is lost or changed', () => assertRowsKept(shop, before));
        await step('no earlier function is left', () => assertFunctionsRetired(shop));
        await step('calls give their old results', () => assertCallsKept(shop));
        const doubtful = release.schema < SINCE.mappings ? ['subscription engine'] : [];
        await step('the old index is reported', async () => assert.deepEqual(await doubtfulMappings(shop), doubtful));
        await step('everything is delivered', () => assertAllDelivered(shop));
        await step('the old index was checked', async () => assert.deepEqual(await doubtfulMappings(shop), []));
        if (release.schema >= SINCE.endpoints && !mode.roles) await step('a tenant moves on', () => assertTenantMovesOn(shop));
        await step('secrets move to a new key', () => assertRekeys(shop));
        if (mode.followsDdl) await step('new partitions are captured', () => assertFollowsDdl(shop));
      });
    }
  }
});

test('an option says that the last release knows it only if that release has it', LONG, async t => {
  const shop = await openShop(t, LAST, MODES['with roles']);
  const options = where =>
    shop.values('postgres', `select distinct key from rowbell.option_table() where ${where} order by 1`);
  const released = await options('true');
  await shop.rowbell('admin', migrateLine(shop));
  assert.deepEqual(await options(`(rule -> 'since')::int <= ${LAST.schema}`), released);
});

test('views and grants on attempts keep working', LONG, async t => {
  const shop = await openShop(t, RELEASES.findLast(({ schema }) => schema < SINCE.batches), MODES['with roles']);
  await shop.sql('postgres', `create view mine as table rowbell.attempts; grant select (class, event_seq) on rowbell.attempts to app`);
  await shop.rowbell('admin', migrateLine(shop));
  await assertAllDelivered(shop);
  const count = (login, relation) => shop.values(login, `select count(event_seq)::int from ${relation} where class = 'delivered'`);
  assert.deepEqual(await count('postgres', 'mine'), await count('app', 'rowbell.attempts'));
  await assert.rejects(shop.sql('app', 'select response_head from rowbell.attempts'), /permission denied/);
});

// Rows, functions and roles: all that a migration changes.
async function readEverything(shop) {
  return [await readRows(shop), await shop.values('postgres', `
    select concat_ws(' ', oid::regprocedure, proacl, md5(prosrc)) from pg_proc where pronamespace = 'rowbell'::regnamespace
    union all select rolname from pg_roles
    union all select roleid::regrole || ' to ' || member::regrole from pg_auth_members order by 1`)];
}

// The command must say each of `names`, and change nothing.
async function assertOnlySays(shop, line, expectedStatus, names) {
  const before = await readEverything(shop);
  const { status, errors } = await shop.run('admin', ['rowbell', ...line.split(' ')]);
  assert.equal(status, expectedStatus, `${line}: ${errors}`);
  const words = errors.split(/[^\w.-]+/).map(word => word.replace(/\.$/, ''));
  assert.deepEqual(names.filter(name => !words.includes(name)), [], `${line}: ${errors}`);
  assert.deepEqual(await readEverything(shop), before);
}

test('migrate lists what needs an owner, and changes nothing until it is given one', LONG, async t => {
  const shop = await openShop(t, FIRST, MODES['with roles']);
  const subscriptions = await shop.values('postgres', `select name from rowbell.subscriptions where kind <> 'sse'`);
  await assertOnlySays(shop, 'migrate --dry-run', 0, ['--owner']);
  await assertOnlySays(shop, 'migrate', 4, [...subscriptions, 'plan.chosen', '--owner']);
  await assertOnlySays(shop, 'migrate --owner nobody', 1, ['nobody']);

  const { status, errors } = await shop.run('admin', ['rowbell', 'migrate', '--owner', 'app']);
  assert.equal(status, 0, errors);
  assert.match(errors, /disables the webhook by_pattern\b/);
  assert.deepEqual(await shop.values('postgres', `select owner from rowbell.subscriptions where kind <> 'sse'
                                                  union select owner from rowbell.event_types where type = 'plan.chosen'`), ['app']);
});

test('another owner of an indexed table is trusted only on request', LONG, async t => {
  const shop = await openShop(t, FIRST, MODES['with roles']);
  await shop.sql('postgres', 'create role billing; alter table "Order Lines" owner to billing; grant all on "Order Lines" to app');
  await assertOnlySays(shop, 'migrate --owner app', 4, ['baskets', 'billing', '--trust']);
  await shop.rowbell('admin', 'migrate --owner app --trust billing');
  await assertAllDelivered(shop);
});

test('without roles, a login that read the values of one job may read those of a batch', LONG, async t => {
  const shop = await openShop(t, releaseOf(35), MODES['without roles']);
  await shop.sql('postgres', `create role fleet; grant usage on schema rowbell to fleet;
    grant execute on function rowbell.values_to_send, rowbell.values_bytes, rowbell.condition_on_values to fleet`);
  await shop.rowbell('admin', migrateLine(shop));
  await shop.sql('postgres', `set role fleet;
    select rowbell.values_of_jobs(0, '{0}', '{1}'), rowbell.values_sizes('{0}'), rowbell.condition_verdicts(0, '{0}')`);
});

test('without roles, the login of a dispatcher may seal secrets', LONG, async t => {
  const shop = await openShop(t, releaseOf(35), MODES['without roles']);
  await shop.sql('postgres', `create role sealer; grant usage on schema rowbell to sealer;
    grant execute on function rowbell.housekeeping_result to sealer`);
  await shop.rowbell('admin', migrateLine(shop));
  await shop.sql('postgres', `set role sealer; select rowbell.sealing_due(0, 1); select rowbell.sealing_store(0, '', '{}')`);
});

test('without roles, a group that a login only switches to keeps what it was granted by hand', LONG, async t => {
  const shop = await openShop(t, FIRST, MODES['without roles']);
  await shop.sql('postgres', `create role web; create role authenticator login noinherit in role web;
    grant usage on schema rowbell to web; grant select on all tables in schema public to web;
    grant execute on function rowbell.remove_subscription, rowbell.search_documents to web`);
  await assertOnlySays(shop, 'migrate --no-roles', 4, ['paused', 'search', 'web']);

  // What stays with the schema's owner can be given away later.
  await shop.rowbell('admin', 'migrate --no-roles --owner app');
  await assert.rejects(shop.sql('postgres', `set role web; select rowbell.remove_subscription('paused')`), /has no owner yet/);
  await shop.rowbell('admin', 'migrate --no-roles --owner web');
  await shop.sql('postgres', `set role web; select rowbell.search_documents('bell'), rowbell.remove_subscription('paused')`);
  assert.deepEqual(await shop.values('postgres', `select name from rowbell.subscriptions where name = 'paused'`), []);
});

test('the printed script upgrades as migrate does', LONG, async t => {
  const shop = await openShop(t, FIRST, MODES['with follow_ddl']);
  const before = await readRows(shop);
  await shop.psql('admin', await shop.rowbell('admin', 'migrate --print --owner app'));
  await assertRowsKept(shop, before);
  await assertCallsKept(shop);
  await assertAllDelivered(shop);
});

test('the plain SQL upgrades as migrate does', LONG, async t => {
  const shop = await openShop(t, FIRST, MODES['with follow_ddl']);
  const before = await readRows(shop);
  await shop.psql('admin', await shop.rowbell('admin', 'migrate --sql --owner app'));
  await assertRowsKept(shop, before);
  await assertCallsKept(shop);
  await assertAllDelivered(shop);
});

test('the SQL of the Python package upgrades as migrate does', LONG, async t => {
  const shop = await openShop(t, LAST, MODES['with roles']);
  const before = await readRows(shop);
  await shop.psql('admin', execFileSync('python3', ['-Bc', 'import rowbell.schema as s; print(s.install_sql(True, []))'],
    { cwd: new URL('../../../python', import.meta.url), encoding: 'utf8', maxBuffer: 1 << 26 }));
  assert.match(await shop.rowbell('admin', 'migrate --dry-run'), /^nothing to do/);
  await assertRowsKept(shop, before);
});

test('an owner given to migrate gets nothing from a release that has owners', LONG, async t => {
  const shop = await openShop(t, RELEASES.find(({ schema }) => schema >= SINCE.owners), MODES['with roles']);
  await shop.sql('postgres', 'create role bystander');
  const before = await readRows(shop);
  await shop.rowbell('admin', 'migrate --owner bystander');
  await assertRowsKept(shop, before);
  assert.deepEqual(await shop.values('postgres', `select roleid::regrole::text from pg_auth_members where member = 'bystander'::regrole
    union all select 'all_scopes' where has_function_privilege('bystander', 'rowbell.all_scopes()', 'execute')`), []);
});

// Marks every chore of the dispatcher as failing. It deletes each mark when that chore has succeeded.
async function assertKeepsHouse(shop) {
  const source = readFileSync(`${shop.build}/../source/dispatcher/housekeeper.c`, 'utf8');
  const chores = [...source.matchAll(/\] = \{"(\w+)", &sql_/g)].map(([, chore]) => chore);
  assert.ok(chores.includes('events_pruned'), 'the table of chores was not found');
  await shop.sql('postgres', `insert into rowbell.housekeeping (chore, failing_since, failed_at, failures, error)
                              select unnest('{${chores}}'::text[]), now(), now(), 1, 'has not run yet'`);
  await shop.start('dispatcher', '--keep-events', '1s', '--keep-attempts', '1s', '--keep-stream', '1s');
  await eventually(async () => assert.deepEqual(await shop.sql('postgres', 'select chore, error from rowbell.housekeeping'), []));
  await stopWithoutComplaints(shop);
  for (const table of ['events', 'attempts', 'stream_log']) assert.ok(shop.log.includes(`event=${table}_pruned `), shop.log);
}

const skip = LONG.skip || !isInHistory(LAST) && `the commit ${LAST.commit} is not in the history of this copy`;

test('the processes of the last release work on the new schema', { skip }, async t => {
  const build = await buildRelease(LAST);
  for (const name of ['with roles', 'without roles']) {
    await t.test(`the processes of ${LAST.commit} ${name}`, async t => {
      const shop = await openShop(t, LAST, MODES[name]);
      await shop.rowbell('admin', migrateLine(shop));
      shop.build = build;
      await assertAllDelivered(shop);
      await assertKeepsHouse(shop);
    });
  }
});

test('a webhook of the last release keeps its body, and its dispatcher sends that of a type to a new one', { skip }, async t => {
  const old = await buildRelease(LAST), shop = await openShop(t, LAST, MODES['without roles']), receiver = await openReceiver(t);
  const add = name => shop.sql('app', `select rowbell.add_webhook('${name}', '${receiver.url}/${name}', '{bill.paid}',
    options => '{"allow_http": true}', all_scopes => true)`);
  const setBody = body => shop.sql('app', `select rowbell.set_type_body('bill.paid', '${body}')`);
  const send = async () => {
    receiver.requests.length = 0;
    await shop.sql('app', "select rowbell.record('bill.paid', 'bills/1')");
    await eventually(() => assert.equal(receiver.requests.length, 2));
    return ['/earlier', '/later'].map(name => JSON.parse(receiver.requests.find(({ path }) => path === name).body).type);
  };
  await shop.sql('app', "select rowbell.declare_type('bill.paid', webhook => true)");
  await add('earlier');
  await shop.rowbell('admin', migrateLine(shop));
  await add('later');
  await setBody('{"type": "paid"}');
  shop.build = old;
  await shop.start('relay');
  await shop.start('dispatcher');
  assert.deepEqual(await send(), ['bill.paid', 'paid']);
  await eventually(async () => assert.equal((await shop.values('app', "select 1 from rowbell.processes where program ~ 'dispatcher'")).length, 1));
  await assert.rejects(setBody('{}'), /a dispatcher of version .* is running/);
});

// Takes the logins of the processes and the operator out of their groups, and grants them each privilege instead.
async function grantByHand(shop) {
  for (const login of [...PROCESSES, 'operator']) {
    const grants = await shop.values('postgres', `
      select format('grant %s to ${login}', privilege) from rowbell.group_rights() where '${login}' = any (groups)
      union all
      select format('grant select on %s to ${login}', oid::regclass) from pg_class
       where relnamespace = 'public'::regnamespace and relkind in ('r', 'p') and has_table_privilege('${login}', oid, 'select')`);
    await shop.sql('postgres', `${grants.join(';')}; revoke rowbell_${login} from ${login}`);
  }
}

test('logins with rights granted by hand keep working', LONG, async t => {
  for (const isOld of [false, true]) {
    await t.test(`granted by hand, with the programs of ${isOld ? LAST.commit : 'today'}`, { skip: isOld && skip }, async t => {
      const shop = await openShop(t, LAST, MODES['with roles']);
      await grantByHand(shop);
      await shop.rowbell('admin', migrateLine(shop));
      assert.deepEqual(await shop.values('postgres', `
        select login || ' lacks ' || f.proname from unnest('{${PROCESSES}}'::text[]) login, pg_proc f
         where has_function_privilege('rowbell_' || login, f.oid, 'execute') and not has_function_privilege(login, f.oid, 'execute')
        union all
        select login || ' gains ' || f.proname from unnest('{${PROCESSES}, operator}'::text[]) login, pg_proc f
         where has_function_privilege(login, f.oid, 'execute') and not has_function_privilege('rowbell_' || login, f.oid, 'execute')
        union all
        select 'app gains ' || f.proname from rowbell.function_table() d join pg_proc f on f.proname = d.name
         where d.kind = 'helper' and f.pronamespace = 'rowbell'::regnamespace and has_function_privilege('app', f.oid, 'execute')`), []);
      if (isOld) shop.build = await buildRelease(LAST);
      await assertAllDelivered(shop);
    });
  }
});

test('a stream that is off stays off, until a gateway of the last release starts', { skip }, async t => { // G5
  const shop = await openShop(t, LAST, MODES['with roles']);
  const state = () => shop.values('postgres', 'select stream from rowbell.status');
  await shop.sql('operator', 'select rowbell.set_stream(false)');
  await shop.rowbell('admin', migrateLine(shop));
  assert.deepEqual(await state(), ['off']);

  shop.build = await buildRelease(LAST);
  const gateway = await shop.start('gateway');
  await eventually(async () => assert.deepEqual(await state(), ['on']));
  await shop.start('relay');
  await shop.start('dispatcher', '--lanes', 'sse');
  await assert.rejects(shop.sql('operator', 'select rowbell.set_stream(false)'), /a gateway uses the stream/);
  await readStream(gateway, { 'last-event-id': shop.known.position }, messages => messages.some(({ event }) => event === 'reset'));
  const [position] = await shop.values('postgres', 'select stream_position from rowbell.status');
  await shop.sql('app', `insert into posts (id, tenant) values ('streamed', 'acme')`);
  await readStream(gateway, { 'last-event-id': position }, messages => messages.some(({ data }) => data?.includes('streamed')));
});

test('headers and secret URLs of schema 48 are sealed only on request, and not beside its dispatcher', LONG, async t => {
  const shop = await openShop(t, releaseOf(48), MODES['with roles']);
  const step = 'secrets rekey --headers-and-urls';
  const sealed = () => shop.values('postgres', 'select name from rowbell.subscriptions where rowbell.hidden_is_sealed(settings) order by 1');
  // It has stayed connected during the upgrade.
  const besideOlder = async action => {
    await shop.sql('dispatcher', `select rowbell.heartbeat('rowbell-dispatcher', 1, 'old', 1, '0.4.0', null, 0, 'schema_version 48')`);
    await action();
    await shop.sql('postgres', 'delete from rowbell.heartbeats');
  };
  await shop.rowbell('admin', migrateLine(shop));
  await shop.sql('postgres', `select rowbell.declare_type('ping', webhook => true)`);
  for (const line of [
    'subscription add webhook by-header https://127.0.0.1:1 --type ping --header x-token:hush',
    'subscription add webhook by-url https://127.0.0.1:1/hush --type ping --secret-url',
    `${step} --dry-run`, 'secrets rekey',
  ]) await shop.rowbell('admin', line);
  await besideOlder(() => assert.rejects(shop.rowbell('admin', step), /cannot open sealed headers and URLs: upgrade it first/));
  assert.deepEqual(await sealed(), []);

  await shop.rowbell('admin', step);
  assert.deepEqual(await sealed(), ['by-header', 'by-url', 'chat', 'tuned']);
  await besideOlder(async () => {
    assert.ok((await shop.values('postgres', 'select problem from rowbell.doctor()')).includes('process is too old'));
    await assert.rejects(shop.rowbell('admin', 'subscription set by-url --add-header a:b'), /upgrade it first/);
  });
  await assertAllDelivered(shop);
});

test('an installation that the last release has upgraded can be upgraded again', { skip }, async t => {
  const shop = await openShop(t, RELEASES.at(-2), MODES['with roles']);
  const today = shop.build;
  shop.build = await buildRelease(LAST);
  await shop.rowbell('admin', migrateLine(shop));
  const before = await readRows(shop);
  shop.build = today;
  await shop.rowbell('admin', migrateLine(shop));
  await assertRowsKept(shop, before);
  await assertFunctionsRetired(shop);
  await assertAllDelivered(shop);
});
