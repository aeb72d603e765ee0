// A database that nobody has marked knows its copies (docs/operations/environments.md).
import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { LONG } from '../support/long.mjs';
import { openReceiver } from '../support/receiver.mjs';
import { emptyServer, freePort, path, psql, until } from '../support/world.mjs';

const HANG = { timeout: 300_000 };
const WAITS = /is a copy, or has moved.*rowbell environment adopt NAME.*rowbell environment claim/;
const SCHEMA = `create table orders (id int primary key, note text);
  select rowbell.publish_table('orders', '{"include": ["note"]}'), rowbell.add_worker('mail', '{orders.*}');
  select rowbell.add_index('inside', '{orders.*}', options => '{"target": "postgres", "columns": ["note"]}')`;
const server = await emptyServer('wal_level=logical');
let databases = 0;

// The commands and processes of one database, whose URL may lead anywhere.
function at(t, url) {
  const env = { ...process.env, PATH: path, DATABASE_URL: url, ROWBELL_ALLOW_EGRESS: '127.0.0.1' };
  const sql = statement => psql(url, statement);
  const run = async line => {
    const child = spawn('bash', ['-ec', `exec 2>&1; ${line}`], { env });
    let output = '';
    child.stdout.on('data', text => output += text);
    return { status: (await once(child, 'close'))[0], output };
  };
  const sh = async line => {
    const { status, output } = await run(line);
    assert.equal(status, 0, output);
    return output;
  };
  const serve = async (name = '') => {
    const port = await freePort();
    const children = [['rowbell-relay'], ['rowbell-dispatcher', '--admin-listen', `127.0.0.1:${port}`]].map(
      ([program, ...rest]) => spawn(program, rest, { env: { ...env, ROWBELL_ENVIRONMENT: name }, stdio: 'ignore' }));
    const ended = Promise.all(children.map(child => once(child, 'close')));
    const stop = () => {
      for (const child of children) child.kill();
      return ended;
    };
    t.after(stop);
    const answers = pattern => until(`/readyz says ${pattern}`, () => fetch(`http://127.0.0.1:${port}/readyz`).then(
      async answer => pattern.test(`${answer.status} ${await answer.text()}`), () => false));
    return { stop, isReady: () => answers(/^200/), waits: () => answers(new RegExp(`^503 .*${WAITS.source}`)) };
  };
  const fetches = () => sql(`begin; select count(*) from rowbell.worker_fetch('mail', 100); rollback`) !== '0';
  return { url, sql, run, sh, serve, fetches };
}

function created(t, on = server, how = '') {
  const name = `app_${++databases}`;
  psql(`${on}/postgres`, `create database ${name} ${how}`);
  return Object.assign(at(t, `${on}/${name}`), { name });
}

// A shop whose dispatcher has run and stopped. The worker has a job left.
async function production(t, name, on = server) {
  const site = created(t, on), got = [];
  const { url } = await openReceiver(t, ({ body }) => void got.push(JSON.parse(body).data));
  await site.sh('rowbell migrate --no-roles');
  site.sql(SCHEMA);
  await site.sh(`rowbell subscription add webhook partner ${url} --allow-http --type 'orders.*' --include note`);
  let orders = 0;
  const order = place => place.sql(`insert into orders values (${++orders}, 'note${orders}')`);
  const delivers = async place => {
    order(place);
    await until('the order arrives', () => got.some(data => data.key === `${orders}`));
    assert.ok(place.fetches());
    return got.at(-1).version;
  };
  // The index in PostgreSQL shows that relay and dispatcher have worked on the order.
  const callsNobody = async place => {
    const before = got.length;
    order(place);
    await until('the order is indexed', () => place.sql(`select count(*) from rowbell.search_documents('note${orders}',
      all_scopes => true)`) === '1');
    assert.equal(place.sql(`select count(*) from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id
      where s.name = 'partner' and j.attempts = 0`), '1');
    assert.equal(got.length, before);
    assert.ok(!place.fetches());
  };
  const running = await site.serve(name);
  await delivers(site);
  await running.stop();
  return { ...site, got, delivers, callsNobody };
}

async function restored(t, site) {
  const copy = created(t);
  await copy.sh(`pg_dump ${site.url} | psql -qX -v ON_ERROR_STOP=1 ${copy.url}`);
  return copy;
}

// A server of its own, from a base backup.
async function snapshotOf(t, url) {
  const directory = mkdtempSync(`${tmpdir()}/snapshot-`), place = new URL(url);
  const asOwner = process.getuid() === 0 ? ['setpriv', '--reuid=postgres', '--regid=postgres', '--init-groups'] : [];
  const tool = (name, ...words) => {
    const [program, ...rest] = [...asOwner, `${process.env.ROWBELL_TEST_PG_BIN}/${name}`, ...words];
    const { status, stdout, stderr } = spawnSync(program, rest, { cwd: directory, encoding: 'utf8' });
    assert.equal(status, 0, stdout + stderr);
  };
  if (asOwner.length > 0) execFileSync('chown', ['postgres', directory]);
  let data = `${directory}/data`;
  const stop = () => tool('pg_ctl', '-D', data, '-m', 'fast', 'stop');
  const start = () => tool('pg_ctl', '-D', data, '-l', `${directory}/log`, '-w', 'start', '-o',
    `-p ${place.port} -c listen_addresses=127.0.0.1 -c unix_socket_directories='' -c fsync=off`);
  tool('pg_basebackup', '--no-sync', '--checkpoint=fast', '-d', url, '-D', data);
  place.port = `${await freePort()}`;
  start();
  t.after(() => {
    stop();
    rmSync(directory, { recursive: true });
  });
  const upgrade = () => {
    const [encoding, locale, checksums] = psql(place.href, `select pg_encoding_to_char(encoding), datcollate,
      current_setting('data_checksums') from pg_database where datname = 'template0'`).split('|');
    const refusal = Number(psql(place.href, 'show server_version_num')) >= 180000 ? ['--no-data-checksums'] : [];
    stop();
    execFileSync('sed', ['-i', '1i local all all trust', `${data}/pg_hba.conf`]);
    tool('initdb', '--no-sync', '-U', 'postgres', '-A', 'trust', '-E', encoding, '--locale', locale, '-D', `${directory}/new`,
      ...checksums === 'on' ? ['--data-checksums'] : refusal);
    const settings = '-c fsync=off -c wal_level=logical';
    tool('pg_upgrade', '-U', 'postgres', '-d', data, '-D', `${directory}/new`, '-b', process.env.ROWBELL_TEST_PG_BIN,
      '-p', place.port, '-P', place.port, '-o', settings, '-O', settings);
    data = `${directory}/new`;
    start();
  };
  const restart = () => {
    stop();
    start();
  };
  return { ...at(t, place.href), upgrade, restart };
}

test('copies: a restored dump waits until it is claimed, and then its versions are higher', HANG, async t => {
  const site = await production(t), copy = await restored(t, site);
  assert.ok(site.fetches() && !copy.fetches());
  const running = await copy.serve('laptop');
  await running.waits();
  await site.callsNobody(copy);
  for (const line of ['doctor', 'check dispatcher', 'subscription test partner', 'environment set laptop']) {
    const { status, output } = await copy.run(`rowbell ${line}`);
    assert.notEqual(status, 0, line);
    assert.match(output, /rowbell environment adopt NAME[^]*rowbell environment claim/, line);
  }
  assert.match(await copy.sh('rowbell environment show'), /not marked\n.*is a copy/);

  await copy.sh('rowbell environment claim');
  await running.isReady();
  await until('the waiting order arrives', () => site.got.length === 2);
  assert.ok(BigInt(`0x${(await site.delivers(copy)).slice(0, 16)}`) > 2n ** 32n);
  await until('the name is stored', () => copy.sql('select rowbell.environment_mark()') === 'laptop');
});

test('copies: a clone waits, and can be adopted while its dispatcher runs', { ...HANG, ...LONG }, async t => {
  const site = await production(t), clone = created(t, server, `template ${site.name}`);
  assert.ok(!clone.fetches());
  assert.match((await clone.run('rowbell deliver')).output, WAITS);
  const running = await clone.serve('staging');
  await running.waits();
  await clone.sh('rowbell environment adopt staging');
  await running.isReady();
  assert.equal(clone.sql(`select string_agg(name, ' ' order by name) from rowbell.subscriptions where state = 'paused'`), 'mail partner');
  assert.equal(site.got.length, 1);
});

test('copies: a dispatcher stores its name, and claims a restore with it', { ...HANG, ...LONG }, async t => {
  const site = await production(t, 'Production'), copy = await restored(t, site);
  const original = await site.serve('production'), version = await site.delivers(site);
  await original.stop();
  assert.match((await copy.run('rowbell-dispatcher')).output, /marked as "production/);
  assert.ok(!copy.fetches());
  await (await copy.serve('production')).isReady();
  assert.ok(await site.delivers(copy) > version);

  // The claim came while the restore ran, whose last step sets the sequences.
  copy.sql(`select setval('rowbell.events_seq_seq', 1000)`);
  await until('the versions are raised again', () => copy.sql('select last_value > 2 ^ 32 from rowbell.events_seq_seq') === 't');
});

test('copies: a restore of the structure and then the data makes no events, and waits', { ...HANG, ...LONG }, async t => {
  const site = await production(t), copy = created(t), events = 'select string_agg(subject, \' \' order by seq) from rowbell.events';
  // The rows of this schema are loaded after those of the schema rowbell.
  site.sql(`create schema shop; create table shop.parts (id int primary key) partition by range (id);
    create table shop.parts_0 partition of shop.parts for values from (0) to (10); select rowbell.publish('shop.parts');
    create table shop.parts_1 partition of shop.parts default; insert into shop.parts values (1), (11)`);
  await copy.sh(`pg_dump --schema-only ${site.url} | psql -qX -v ON_ERROR_STOP=1 ${copy.url}
    pg_dump --data-only ${site.url} | PGOPTIONS='-c session_replication_role=replica' psql -qX -v ON_ERROR_STOP=1 ${copy.url}`);
  assert.equal(copy.sql('select count(*) from shop.parts'), '2');
  assert.equal(copy.sql(events), site.sql(events));
  assert.ok(!copy.fetches());
});

test('copies: a claim is enough for writes as replica to be captured', { ...HANG, ...LONG }, async t => {
  const copy = await restored(t, await production(t));
  await copy.sh('rowbell environment claim');
  assert.equal(copy.sql(`set session_replication_role = replica; insert into orders values (9, 'a');
    select count(*) from rowbell.events where subject = 'orders/9'`), '1');
});

test('copies: a snapshot waits once a dispatcher has noticed it', { ...HANG, ...LONG }, async t => {
  const site = await production(t), marked = await production(t, 'production'), snapshot = await snapshotOf(t, site.url);
  assert.match((await snapshot.run('rowbell environment set laptop')).output, /may be a snapshot/);
  assert.match((await snapshot.run('rowbell check dispatcher')).output, WAITS);
  await (await snapshot.serve('laptop')).waits();
  await site.callsNobody(snapshot);

  const other = at(t, snapshot.url.replace(site.name, marked.name));
  assert.equal((await other.run('rowbell-dispatcher')).status, 2);
  assert.ok(!other.fetches());
});

test('copies: a restart, another name, a list of hosts and pg_upgrade need no step', { ...HANG, ...LONG }, async t => {
  const site = await production(t, '', await emptyServer()), moved = await snapshotOf(t, site.url), { port } = new URL(moved.url);
  const proxy = createServer(client => {
    const database = connect(Number(port), '127.0.0.1');
    client.on('error', () => database.destroy()).pipe(database).on('error', () => client.destroy()).pipe(client);
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  t.after(() => void proxy.close());
  const via = hosts => at(t, moved.url.replace(`127.0.0.1:${port}`, hosts));
  const works = async place => {
    const running = await place.serve();
    await running.isReady();
    await site.delivers(moved);
    await running.stop();
  };
  // A failover: the list has the address of the former server.
  await works(via(`127.0.0.1:${port},${new URL(site.url).host}`));
  moved.restart();
  const early = await via(`127.0.0.1:${proxy.address().port}`).serve();
  await early.waits();
  await works(moved);
  await early.isReady();
  await early.stop();
  if (Number(moved.sql('show server_version_num')) >= 150000) { // to 14, only an older version could be upgraded
    moved.upgrade();
    await works(moved);
  }
});

test('copies: a test database that only rowbell deliver has served can be cloned', { ...HANG, ...LONG }, async t => {
  const model = created(t);
  await model.sh('rowbell migrate --no-roles');
  model.sql(SCHEMA);
  await model.sh('rowbell deliver');
  const clone = created(t, server, `template ${model.name}`);
  clone.sql(`insert into orders values (1, 'a')`);
  await clone.sh('rowbell deliver');
  assert.ok(clone.fetches());
});

test('copies: a logical subscriber captures nothing, and delivers after its switch-over', { ...HANG, ...LONG }, async t => {
  const site = await production(t, 'production'), next = created(t, await emptyServer());
  site.sql(`create table parts (id int primary key) partition by range (id);
    create table parts_1 partition of parts default; select rowbell.publish('parts')`);
  await next.sh(`pg_dump --schema-only ${site.url} | psql -qX -v ON_ERROR_STOP=1 ${next.url}`);
  site.sql('create publication everything for all tables');
  next.sql(`create subscription everything connection '${site.url}' publication everything`);
  await until('all is copied', () => next.sql(`select bool_and(srsubstate = 'r') from pg_subscription_rel`) === 't');
  site.sql(`insert into parts values (1); truncate parts; insert into parts values (2)`);
  await until('the writes are replicated', () => next.sql('select id from parts') === '2');
  const events = place => place.sql('select string_agg(subject, \' \' order by seq) from rowbell.events');
  assert.equal(events(next), events(site));
  assert.match((await next.run('rowbell environment claim')).output, /logical replication still copies/);

  next.sql('drop subscription everything');
  await next.sh('rowbell migrate');
  await (await next.serve('production')).isReady();
  await site.delivers(next);
});
