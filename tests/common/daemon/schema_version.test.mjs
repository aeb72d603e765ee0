// What running processes do when the schema is of another release (docs/upgrading.md).
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { bin, freePort, until, world } from '../../support/world.mjs';

const FLAGS = {
  relay: [],
  dispatcher: ['--allow-egress', '127.0.0.1'],
  gateway: ['--auth', 'none', '--listen', '127.0.0.1:0'],
  portal: ['--listen', '127.0.0.1:0', '--allow-privileged-login'],
};
const POSTS = "create table posts (id int primary key); select rowbell.publish('posts')";
const later = compatibleFrom => `insert into rowbell.migrations (name, version, compatible_from, checksum)
  values ('later', 9999, ${compatibleFrom}, '')`;

async function start(t, site, name, path = `${bin}/${name}/rowbell-${name}`, flags = FLAGS[name]) {
  const admin = `127.0.0.1:${await freePort()}`;
  const env = { ...site.env, ...name !== 'serve' && { ROWBELL_ADMIN_LISTEN: admin } };
  const child = spawn(path, flags, { env, stdio: ['ignore', 'ignore', 'pipe'] });
  t.after(() => child.kill('SIGKILL'));
  const running = {
    name, child, log: '',
    says: pattern => until(`${name} says ${pattern}`, () => pattern.test(running.log)),
    status: path => fetch(`http://${admin}${path}`).then(({ status }) => status, () => 0),
    isReady: () => until(`${name} is ready`, async () => await running.status('/readyz') === 200),
  };
  child.stderr.setEncoding('utf8').on('data', text => { running.log += text; });
  return running;
}
const startAll = (t, site) => Promise.all(Object.keys(FLAGS).map(name => start(t, site, name)));

test('each process exits with 4 when a later schema refuses it', async t => {
  const site = await world(t, POSTS), processes = await startAll(t, site);
  const serve = await start(t, site, 'serve', 'rowbell', ['serve']);
  await Promise.all([...processes.map(running => running.isReady()), serve.says(/serve_started/)]);
  site.sql(later(9999));
  for (const running of [...processes, serve]) {
    await until(`${running.name} ends`, () => running.child.exitCode !== null && running.child.stderr.closed);
    assert.equal(running.child.exitCode, 4, running.log);
    assert.match(running.log, /version 9999.*upgrade rowbell/);
    assert.doesNotMatch(running.log, /process_ended_by_force/);
  }
});

test('each process goes on with a later schema that allows it', LONG, async t => {
  const site = await world(t, POSTS), processes = await startAll(t, site);
  await Promise.all(processes.map(running => running.isReady()));
  site.sql(later('(select max(version) from rowbell.migrations)'));
  const since = site.sql('select clock_timestamp()').trim(), asked = new Set();
  await until('each has asked for the version', () => {
    for (const name of site.sql(`select substring(application_name, '^rowbell-([a-z]+)') from pg_stat_activity
      where datname = current_database() and query like 'select version, compatible_from %' and state = 'idle'
        and query_start > '${since}'`).match(/\w+/g) ?? []) asked.add(name);
    return asked.size === processes.length;
  });
  for (const running of processes) assert.equal(await running.status('/readyz'), 200, running.name);
});

test('each process waits for the migration of an earlier schema, alive and not ready', LONG, async t => {
  const site = await world(t, POSTS);
  site.sql('update rowbell.migrations set version = -version where version = (select max(version) from rowbell.migrations)');
  const processes = await startAll(t, site), serve = await start(t, site, 'serve', 'rowbell', ['serve']);
  for (const running of [...processes, serve]) await running.says(/run `rowbell migrate` first/);
  for (const running of processes) {
    assert.deepEqual([await running.status('/healthz'), await running.status('/readyz')], [200, 503], running.name);
  }
  for (const words of ['rowbell-relay --once', 'rowbell-dispatcher --once', 'rowbell check relay', 'rowbell status']) {
    assert.throws(() => site.sh(words), { status: 4 }, words);
  }
  site.sql('update rowbell.migrations set version = -version where version < 0');
  await Promise.all([...processes.map(running => running.isReady()), serve.says(/serve_started/)]);
});

async function assertHeld(t, setting) {
  const site = await world(t, POSTS), receiver = await openReceiver(t);
  site.sql(`select rowbell.add_webhook(name, '${receiver.url}/' || name, '{posts.*}', all_scopes => true,
                                       options => '{"allow_http": true}') from unnest('{held,other}'::text[]) name;
            update rowbell.subscriptions set settings = settings || '${JSON.stringify(setting)}' where name = 'held';
            insert into posts values (1)`);
  const deliver = () => site.sh('rowbell-relay --once; rowbell-dispatcher --once --allow-egress 127.0.0.1 2>&1');
  const dispatcher = await start(t, site, 'dispatcher');
  site.sh('rowbell-relay --once');
  const paths = () => receiver.requests.map(({ path }) => path);
  await until('the other has its event', () => paths().length > 0);
  await dispatcher.says(/subscription_unusable.*subscription=held.*(of_tomorrow|format)/);
  await until('only the held job is left', () => site.sql('select count(*) from rowbell.jobs').trim() === '1');
  assert.deepEqual(paths(), ['/other']);
  assert.equal(site.sql('select attempts from rowbell.jobs').trim(), '0');
  assert.doesNotThrow(deliver, 'a run with --once does not wait for it');

  site.sql(`update rowbell.subscriptions set settings = settings - '${Object.keys(setting)[0]}' where name = 'held'`);
  await until('the held one has its event', () => paths().includes('/held'));
}

test('a dispatcher holds a subscription with an unknown setting, and uses no attempt', t => assertHeld(t, { of_tomorrow: true }));
test('it does the same for an unknown choice', LONG, t => assertHeld(t, { format: 'of_tomorrow' }));
