// An upgrade beside the running processes of an earlier release, while the application writes (docs/upgrading.md).
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { LONG, SLOW } from '../../support/long.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { withSession } from '../../system/reconcile/servers.mjs';
import { eventually, Installation, PROCESSES, readStream } from './installation.mjs';
import { buildRelease, isInHistory, LAST, releaseOf } from './releases.mjs';

const TODAY = process.env.ROWBELL_TEST_BIN;
// Its processes check the schema only when they connect. Later ones check it every few seconds, and exit.
const UNAWARE = releaseOf(73);

// The body of a test that runs `body` for each of these releases.
const forEach = (releases, body) => async t => {
  for (const release of releases) {
    const skip = (release !== LAST && SLOW.skip) || (!isInHistory(release) && 'needs the git history');
    await t.test(release.commit, { skip }, t => body(t, release));
  }
};

// Returns a shop on a release. With roles, each process has its own login, and the login `deploy` may end none of their
// sessions.
async function installedShop(t, release, roles) {
  const shop = new Installation(await buildRelease(release), { roles });
  t.after(() => shop.close());
  await shop.open();
  await shop.sql('postgres', 'create role app login; create role portal login', 'postgres');
  await shop.sql('postgres', 'create database shop owner app', 'postgres');
  await shop.rowbell('admin', roles ? 'migrate' : 'migrate --no-roles');
  await shop.sql('postgres', roles ? `create role deploy login in role rowbell_owner; grant create on database shop to deploy;
    grant rowbell_app, rowbell_publish, rowbell_operator to app; ${PROCESSES.map(name => `create role ${name} login in role rowbell_${name};`).join(' ')}`
    : 'grant usage on schema rowbell to portal');
  const receiver = await openReceiver(t);
  await shop.sql('app', `create table posts (id int primary key, title text);
    select rowbell.publish_table('posts', '{"include": ["title"]}'), rowbell.declare_type('post.seen', webhook => true);
    select rowbell.add_webhook('hook', '${receiver.url}', '{posts.*,post.seen}', all_scopes => true,
                               options => '{"allow_http": true, "include": ["title"]}');
    select rowbell.add_worker('mail', '{posts.*}', all_scopes => true)`);
  return Object.assign(shop, { receiver });
}

// The same with the release's processes running, and today's programs for all that follows.
async function runningShop(t, release, roles) {
  const shop = await installedShop(t, release, roles);
  const [, , gateway] = await Promise.all(PROCESSES.map(name => shop.start(name)));
  const position = await eventually(async () => (await readStream(gateway, {}, read => read.some(({ id }) => id))).find(({ id }) => id).id);
  await eventually(async () => assert.equal((await shop.values('postgres', 'select 1 from rowbell.heartbeats')).length, PROCESSES.length));
  shop.build = TODAY;
  return Object.assign(shop, { position });
}

// Commits rows and domain events, and finishes a worker's jobs, until `stop` is called.
async function startLoad(t, shop) {
  const [writer, worker] = [0, 1].map(() => new pg.Client(shop.url('app')).on('error', () => {}));
  await Promise.all([writer.connect(), worker.connect()]);
  const load = { written: 0, worked: new Set(), failures: [], writes: true, works: true };
  const repeat = async (goesOn, step) => {
    while (goesOn()) await step().catch(error => load.failures.push(error.message) < 10 || (load.writes = load.works = false));
  };
  const writing = repeat(() => load.writes, async () => {
    const id = load.written + 1;
    await writer.query(`insert into posts values (${id}, 'a'); select rowbell.record('post.seen', 'seen/${id}'), pg_sleep(0.005)`);
    load.written = id;
  });
  const working = repeat(() => load.works, async () => {
    const { rows } = await worker.query("select j.subject, rowbell.worker_complete(array[j.token]) from rowbell.worker_fetch('mail', 50) j");
    for (const { subject } of rows) load.worked.add(subject);
    await worker.query('select pg_sleep(0.02)');
  });
  t.after(() => { load.writes = load.works = false; });
  return Object.assign(load, {
    async goesOn() {
      const from = load.written;
      await eventually(() => assert.ok(load.written > from + 50 || load.failures.length > 0));
    },
    async stop() {
      load.writes = false;
      await writing;
      await eventually(() => assert.ok(load.worked.size === load.written || load.failures.length > 0));
      load.works = false;
      await working;
      await Promise.all([writer.end(), worker.end()]);
    },
  });
}

const sessions = shop => shop.values('postgres', "select pid from pg_stat_activity where application_name like 'rowbell-%'");
// In a line of the log, or in the message with which the process exits.
const logged = (shop, name, text) => eventually(() => assert.match(shop.log, new RegExp(`(process=rowbell-${name}|^rowbell-${name}:) .*${text}`, 'm')));

async function assertNothingLost(shop, load, gateway) {
  await load.goesOn();
  await load.stop();
  assert.deepEqual(load.failures, []);
  const subjects = () => new Set(shop.receiver.requests.map(({ body }) => JSON.parse(body).subject));
  await eventually(() => assert.equal(subjects().size, 2 * load.written));
  const keys = read => new Set(read.filter(({ event }) => event === 'change').map(({ data }) => JSON.parse(data).key));
  const isReset = ({ event }) => event === 'reset';
  const read = await readStream(gateway, { 'last-event-id': shop.position }, all => keys(all).size === load.written || all.some(isReset));
  assert.deepEqual(read.filter(isReset), []);
  assert.deepEqual(await shop.values('postgres', `select class from rowbell.attempts where class not in ('delivered', 'lost')
    union all select 'a failed fan-out' from rowbell.events where fanout_attempts > 0`), []);
}

test('one login: migrate ends the sessions of the old processes, and new ones deliver everything', LONG, forEach([UNAWARE, LAST], async (t, release) => {
  const shop = await runningShop(t, release, false), load = await startLoad(t, shop);
  await load.goesOn();
  const old = await sessions(shop);
  await shop.rowbell('admin', 'migrate --no-roles');
  // With this function, the processes would end their own sessions at the next heartbeat.
  await shop.sql('postgres', 'alter function rowbell.end_silent_sessions rename to put_aside');
  await eventually(async () => assert.deepEqual(await shop.values('postgres', `select backend_pid from rowbell.heartbeats
    intersect select pid from pg_stat_activity where pid = any ('{${old}}')`), []));
  await shop.sql('postgres', 'alter function rowbell.put_aside rename to end_silent_sessions');
  for (const name of PROCESSES) await logged(shop, name, 'upgrade rowbell');
  await shop.stop();
  const [, , gateway] = await Promise.all(PROCESSES.map(name => shop.start(name, ...name === 'gateway' ? ['--max-replay', '50000'] : [])));
  await assertNothingLost(shop, load, gateway);
}));

test('separate logins: new processes wait for the migration, and take over from old ones that nobody stops', LONG, forEach([UNAWARE, LAST], async (t, release) => {
  const shop = await runningShop(t, release, true), load = await startLoad(t, shop);
  const starting = [...PROCESSES, 'portal'].map(name => shop.start(name, ...name === 'gateway' ? ['--max-replay', '50000'] : []));
  for (const name of [...PROCESSES, 'portal']) await logged(shop, name, 'run `rowbell migrate` first');
  await load.goesOn();
  await shop.rowbell('deploy', 'migrate');
  const [, , gateway] = await Promise.all(starting);
  for (const name of PROCESSES) await logged(shop, name, 'upgrade rowbell');
  await assertNothingLost(shop, load, gateway);
  if (release !== UNAWARE) await eventually(() => assert.deepEqual(shop.statuses().slice(0, PROCESSES.length), [4, 4, 4]));
}));

test('old processes that connect during the transaction of the migration lose their sessions too', LONG, forEach([UNAWARE, LAST], async (t, release) => {
  const shop = await installedShop(t, release, false);
  shop.build = TODAY;
  const script = await shop.rowbell('admin', 'migrate --sql --no-roles');
  shop.build = await buildRelease(release);
  await withSession(shop.url('admin'), async tool => {
    await tool.query('begin; select');
    await shop.start('dispatcher');
    await tool.query(script);
    const relay = shop.run('relay', ['rowbell-relay']);
    await eventually(async () => assert.deepEqual(await shop.values('postgres', `
      select true from pg_locks where not granted and relation = 'rowbell.migrations'::regclass limit 1`), [true]));
    await tool.query('commit');
    assert.equal((await relay).status, 4);
  });
  await logged(shop, 'dispatcher', 'upgrade rowbell');
}));

test('an old process that keeps its sessions claims nothing, and uses no attempt', SLOW, forEach([UNAWARE], async (t, release) => {
  const shop = await runningShop(t, release, true);
  await shop.rowbell('deploy', 'migrate');
  await shop.sql('postgres', 'revoke execute on function rowbell.end_silent_sessions from rowbell_relay, rowbell_dispatcher, rowbell_gateway');
  const refused = (name, missing) => logged(shop, name, `(function rowbell.${missing}.* does not exist|upgrade rowbell)`);
  await shop.sql('app', "insert into posts values (1, 'a')");
  await refused('relay', '');
  assert.deepEqual(await shop.sql('postgres', 'select fanned_out_at, fanout_attempts from rowbell.events where key is not null'),
    [{ fanned_out_at: null, fanout_attempts: 0 }]);
  await shop.output('relay', ['rowbell-relay', '--once']);
  await refused('dispatcher', 'environment_check');
  await refused('dispatcher', 'commit_waits');
  assert.deepEqual(await shop.values('postgres', 'select attempts from rowbell.jobs'), [0, 0, 0]);
  assert.deepEqual(shop.receiver.requests, []);
}));
