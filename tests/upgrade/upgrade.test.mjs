// The two promises of an upgrade: what a release stored opens whole, and calls that worked with it still work.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { makeCalls, narrowedTo } from './calls.mjs';
import { loadFixture, readKnown } from './fixture.mjs';
import { eventually, Installation, PROCESSES, readStream, SECRET_KEY } from './installation.mjs';
import { Receiver } from './receiver.mjs';
import { buildRelease, isInHistory, RELEASES, SINCE } from './releases.mjs';
import { available, commit, eventsFor, WEBHOOKS, WRITES } from './shop.mjs';

const MODES = {
  'with roles': { roles: true },
  'without roles': { roles: false },
  'with follow_ddl': { roles: true, followsDdl: true },
};
const [FIRST, LAST] = [RELEASES[0], RELEASES.at(-1)];

// The only changes that an upgrade makes to stored rows. A field that becomes undefined is not compared.
const CHANGES = {
  // The files of schema/ are applied again. Only table migrations have a version.
  'rowbell.migrations': row => (row.version === null ? {} : row),
  // An object id gives way to the table's name.
  'rowbell.published': row => ({ ...row, relation: undefined }),
  // The types of a table go to that table's owner.
  'rowbell.event_types': row => ({ ...row, relation: undefined, owner: row.published_id ? 'app' : row.owner }),
  // This was a copy of the subscription's setting.
  'rowbell.search': row => ({ ...row, language: undefined }),
  // like_regex is not allowed in conditions.
  'rowbell.subscriptions': row => (row.name === 'by_pattern' ? { ...row, state: 'disabled' } : row),
};

// Returns the shop as `release` left it, with today's programs.
async function openShop(t, release, mode) {
  const shop = new Installation(process.env.ROWBELL_TEST_BIN, mode);
  const known = readKnown(release, mode);
  const receiver = new Receiver(known.secrets, known.tls);
  receiver.documents = known.documents;
  t.after(() => {
    receiver.close();
    return shop.close();
  });
  await Promise.all([shop.open(), receiver.open()]);
  await loadFixture(shop, release, receiver.origins);
  if (mode.followsDdl) await shop.sql('postgres', 'select rowbell.follow_ddl()');
  return Object.assign(shop, { release, known, receiver });
}

// The shortest command that upgrades the shop.
const migrateLine = ({ roles, release }) => `migrate${!roles ? ' --no-roles' : release.schema < SINCE.owners ? ' --owner app' : ''}`;

// { table: rows }, of Rowbell and of the application.
async function readRows(shop) {
  const tables = await shop.values('postgres', `select format('%I.%I', schemaname, tablename) from pg_tables
                                                 where schemaname in ('rowbell', 'public') union select 'rowbell.attempts'`);
  const lists = tables.map(table => `select '${table}', to_jsonb(array(select to_jsonb(t) from ${table} t order by 1))`);
  return Object.fromEntries((await shop.sql('postgres', lists.join(' union all '))).map(Object.values));
}

async function assertRowsKept(shop, before) {
  const after = await readRows(shop);
  const lost = Object.entries(before).flatMap(([table, rows]) => rows
    .map(CHANGES[table] ?? (row => row))
    .filter(row => !after[table]?.some(kept => Object.keys(row).every(key => row[key] === undefined || isDeepStrictEqual(kept[key], row[key]))))
    .map(row => `${table} ${JSON.stringify(row)}`));
  assert.deepEqual(lost, []);
}

async function assertCallsKept(shop) {
  const results = await makeCalls(shop, shop.release);
  assert.deepEqual(Object.keys(results), Object.keys(shop.known.calls), 'calls.mjs has changed: run make-fixtures.mjs');
  const changed = Object.entries(shop.known.calls)
    .filter(([call, earlier]) => !isDeepStrictEqual(narrowedTo(earlier, results[call]), earlier))
    .map(([call, earlier]) => `${call}\n  gave  ${JSON.stringify(earlier)}\n  gives ${JSON.stringify(results[call])}`);
  assert.equal(changed.length, 0, changed.join('\n'));
}

// The endpoints work again, so the operator puts back all that had stopped.
async function repair(shop) {
  for (const line of [
    'subscription resume paused', 'subscription enable gone', 'requeue events --all', 'requeue jobs --all --state poisoned --state cancelled',
    'requeue jobs --subscription failing --state waiting',
  ]) await shop.rowbell('operator', line);
}

function assertWebhooksDelivered({ receiver, known, release }) {
  const forEach = list => Object.fromEntries(Object.entries(WEBHOOKS).map(([name, { wants }]) => [name, list(name, wants).sort()]));
  assert.deepEqual(receiver.faults, []);
  assert.deepEqual(forEach(name => [...known.accepted[name], ...receiver.accepted(name)].filter(event => !event.startsWith('rowbell.'))),
    forEach((name, wants) => eventsFor(wants, release)));
  const ofP1 = events => events.filter(event => event.endsWith('/p1'));
  assert.deepEqual(ofP1(receiver.accepted('ordered')), ofP1(eventsFor(WEBHOOKS.ordered.wants, release)));
  const requestsTo = name => receiver.requests.filter(({ webhook }) => webhook === name);
  assert.deepEqual(new Set(requestsTo('tuned').map(({ headers }) => headers['x-token'])), new Set(['kept']));
  for (const earlier of known.refused) {
    assert.deepEqual(narrowedTo(earlier, requestsTo('refusing').find(({ event }) => event.id === earlier.id)?.event), earlier);
  }
}

async function assertIndexed(shop) {
  const titles = Object.fromEntries((await shop.sql('app', 'select id, title from posts where deleted_at is null')).map(Object.values));
  const titlesOf = documents => Object.fromEntries(documents.map(([key, { title }]) => [key, title]));
  assert.deepEqual(titlesOf((await shop.sql('app', 'select key, document from found_posts')).map(Object.values)), titles);
  assert.deepEqual(titlesOf(Object.entries(shop.receiver.documents)), titles);
  assert.deepEqual(await shop.values('app', `select key from rowbell.search_documents('größer or second') order by 1`), ['1/a%2Fb', '2/c%20d']);
}

const doubtfulMappings = shop => shop.values('postgres', `select subject from rowbell.doctor() where problem = 'index mapping'`);

async function assertStreamResumes(shop, gateway) {
  const expected = eventsFor(write => write.event.startsWith('posts.'), shop.release);
  const changesOf = messages => messages.filter(({ event }) => event === 'change').map(({ data }) => JSON.parse(data));
  const messages = await readStream(gateway, { 'last-event-id': shop.known.position },
    read => changesOf(read).length >= expected.length || read.some(({ event }) => event === 'reset'));
  assert.deepEqual(changesOf(messages).map(({ table, op, key }) => `${table}.${op} ${table}/${key}`).sort(), expected.sort());
}

async function assertReceiptsAnswer(shop, gateway) {
  for (const [name, token] of Object.entries(shop.known.receipts)) {
    const expected = { state: 'committed', events: available(WRITES[name], shop.release).length, fanned_out: true, indexed: true };
    const [byFunction] = await shop.sql('app', `select state, events::int, fanned_out, indexed from rowbell.receipt_status('${token}')`);
    assert.deepEqual(byFunction, expected);
    assert.deepEqual(narrowedTo(expected, await (await fetch(`http://${gateway}/receipts/${token}`)).json()), expected);
  }
}

// The worker holds a lease from before the upgrade, on the first job.
async function assertWorkerFinishes(shop) {
  await shop.sql('app', `select rowbell.worker_complete('{${shop.known.leases}}')`);
  const jobs = await shop.sql('app', `select token, type || ' ' || subject as event from rowbell.worker_fetch('mailer', 100)`);
  assert.deepEqual(jobs.map(({ event }) => event), eventsFor(write => write.event.startsWith('posts.'), shop.release).slice(1));
  await shop.sql('app', `select rowbell.worker_complete('{${jobs.map(({ token }) => token)}}')`);
}

async function stopWithoutComplaints(shop) {
  assert.deepEqual((await shop.stop()).filter(status => status !== 0), [], shop.log);
  assert.deepEqual(shop.log.split('\n').filter(line => /level=(warn|error)/.test(line)), []);
}

// Runs the processes until all old and new work is done, and checks every lane.
async function assertAllDelivered(shop) {
  await repair(shop);
  await commit(shop, WRITES.upgraded, shop.release);
  const [, , gateway] = await Promise.all(PROCESSES.map(name => shop.start(name)));
  await eventually(async () => assert.deepEqual(await shop.sql('postgres', `
    select s.name, j.state from rowbell.job_states j join rowbell.subscriptions s on s.id = subscription_id where s.kind <> 'worker'
    union all select 'event', seq::text from rowbell.events where fanned_out_at is null`), [], shop.log));
  assertWebhooksDelivered(shop);
  await assertIndexed(shop);
  await assertStreamResumes(shop, gateway);
  await assertReceiptsAnswer(shop, gateway);
  if (shop.release.schema >= SINCE.workers) await assertWorkerFinishes(shop);
  await stopWithoutComplaints(shop);
}

async function assertRekeys(shop) {
  const forms = () => shop.values('postgres', `select unnest(secrets || (settings ->> 'client_key')) from rowbell.subscriptions`);
  const before = (await forms()).filter(Boolean);
  await shop.rowbell('admin', 'secrets rekey', { variables: { ROWBELL_SECRET_KEY: `${randomBytes(32).toString('base64')},${SECRET_KEY}` } });
  const after = (await forms()).filter(Boolean);
  assert.equal(after.length, before.length);
  assert.deepEqual(after.filter(form => before.includes(form)), []);
}

// Only the event trigger gives a new partition its capture triggers.
async function assertFollowsDdl(shop) {
  await shop.sql('app', 'create table visits_late partition of visits for values from (100) to (200); insert into visits_late values (100)');
  assert.deepEqual(await shop.values('postgres', `select subject from rowbell.events where key = '100'`), ['visits/100']);
}

test('each release upgrades with its data and its programs', async t => {
  for (const release of RELEASES) {
    for (const [name, mode] of Object.entries(MODES)) {
      await t.test(`${release.commit} ${name}`, async t => {
        const step = (what, check) => t.test(`${release.commit} ${name}: ${what}`, check);
        const shop = await openShop(t, release, mode);
        const before = await readRows(shop);
        await shop.rowbell('admin', migrateLine(shop));
        await step('no row is lost or changed', () => assertRowsKept(shop, before));
        await step('calls give their old results', () => assertCallsKept(shop));
        await step('the old index is reported', async () => assert.deepEqual(await doubtfulMappings(shop), ['subscription engine']));
        await step('everything is delivered', () => assertAllDelivered(shop));
        await step('the old index was checked', async () => assert.deepEqual(await doubtfulMappings(shop), []));
        await step('secrets move to a new key', () => assertRekeys(shop));
        if (mode.followsDdl) await step('new partitions are captured', () => assertFollowsDdl(shop));
      });
    }
  }
});

test('views and grants on attempts keep working', async t => {
  const shop = await openShop(t, LAST, MODES['with roles']);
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

test('migrate lists what needs an owner, and changes nothing until it is given one', async t => {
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

test('another owner of an indexed table is trusted only on request', async t => {
  const shop = await openShop(t, FIRST, MODES['with roles']);
  await shop.sql('postgres', 'create role billing; alter table "Order Lines" owner to billing; grant all on "Order Lines" to app');
  await assertOnlySays(shop, 'migrate --owner app', 4, ['baskets', 'billing', '--trust']);
  await shop.rowbell('admin', 'migrate --owner app --trust billing');
  await assertAllDelivered(shop);
});

test('without roles, a group that a login only switches to keeps what it was granted by hand', async t => {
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

test('the printed script upgrades as migrate does', async t => {
  const shop = await openShop(t, FIRST, MODES['with follow_ddl']);
  const before = await readRows(shop);
  await shop.psql('admin', await shop.rowbell('admin', 'migrate --print --owner app'));
  await assertRowsKept(shop, before);
  await assertCallsKept(shop);
  await assertAllDelivered(shop);
});

test('the plain SQL upgrades as migrate does', async t => {
  const shop = await openShop(t, FIRST, MODES['with follow_ddl']);
  const before = await readRows(shop);
  await shop.psql('admin', await shop.rowbell('admin', 'migrate --sql --owner app'));
  await assertRowsKept(shop, before);
  await assertCallsKept(shop);
  await assertAllDelivered(shop);
});

test('an owner given to migrate gets nothing from a release that has owners', async t => {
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

const skip = !process.env.ROWBELL_TEST_LONG ? 'it compiles that release, so it needs dev/test --long'
  : !isInHistory(LAST) && `the commit ${LAST.commit} is not in the history of this copy`;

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
