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
  const refusesFetch = () => assert.throws(fetches, WAITS);
  return { url, env, sql, run, sh, serve, fetches, refusesFetch };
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
    place.refusesFetch();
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

// A server of its own, from a base backup. `how` has further flags of pg_basebackup.
async function snapshotOf(t, url, ...how) {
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
  tool('pg_basebackup', '--no-sync', '--checkpoint=fast', '-d', url, '-D', data, ...how);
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
  // Returns a function that puts the present files back, behind the same port.
  const backUp = () => {
    tool('pg_basebackup', '--no-sync', '--checkpoint=fast', '-d', place.href, '-D', `${directory}/backup`);
    return () => {
      stop();
      rmSync(data, { recursive: true });
      execFileSync('cp', ['-a', `${directory}/backup`, data]);
      start();
    };
  };
  return { ...at(t, place.href), upgrade, restart, backUp };
}

// A pooler that several projects share. The login USER.PROJECT leads to USER on the server at ports[PROJECT].
// Returns a function that gives a site's commands and processes in a project.
async function sharedPooler(t, ports) {
  const pooler = createServer(client => {
    client.on('error', () => client.destroy()).once('data', packet => {
      const text = packet.toString('latin1'), [login, project] = /(?<=\0user\0\w+)\.(\w+)/.exec(text) ?? [];
      if (!login) return void client.destroy(); // a request to cancel
      const first = Buffer.from(text.replace(login, ''), 'latin1'), database = connect(Number(ports[project]), '127.0.0.1');
      first.writeUInt32BE(first.length);
      database.write(first);
      client.pipe(database).on('error', () => client.destroy()).pipe(client).on('close', () => database.destroy());
    });
  }).listen(0, '127.0.0.1');
  await once(pooler, 'listening');
  t.after(() => void pooler.close());
  return (site, project, user = new URL(site.url).username) => {
    const url = `postgres://${user}.${project}@127.0.0.1:${pooler.address().port}/${site.name}?sslmode=disable&gssencmode=disable`;
    const place = at(t, url);
    Object.assign(place.env, { DIRECT_DATABASE_URL: url, PGPASSWORD: new URL(site.url).password });
    return place;
  };
}

const portOf = ({ url }) => new URL(url).port;

// Runs the processes at `address` until an order of `place` has arrived, and returns its version.
async function deliversAt(address, site, place, name = '') {
  const running = await address.serve(name);
  await running.isReady();
  const version = await site.delivers(place);
  await running.stop();
  return version;
}

// A production that was never claimed, on a server that the test may stop. It has no address yet.
async function productionApart(t, name) {
  const site = await production(t, name, await emptyServer()), live = await snapshotOf(t, site.url);
  live.sql(`select rowbell.environment_write((name, home, '{}', null, false, null)) from rowbell.environment`);
  return { site, live };
}

test('copies: a restored dump waits until it is claimed, and then its versions are higher', HANG, async t => {
  const site = await production(t), copy = await restored(t, site);
  assert.ok(site.fetches());
  copy.refusesFetch();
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
  clone.refusesFetch();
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
  copy.refusesFetch();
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
  copy.refusesFetch();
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
  other.refusesFetch();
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

test('copies: behind a shared pooler, a clone waits, and another login of the project goes on', { ...HANG, ...LONG }, async t => {
  const { site, live } = await productionApart(t), ports = { live: portOf(live) }, pooled = await sharedPooler(t, ports);
  await deliversAt(pooled(site, 'live'), site, live);
  const clone = await snapshotOf(t, live.url);
  ports.clone = portOf(clone);
  await (await pooled(site, 'clone').serve()).waits();
  await site.callsNobody(clone);

  live.sql(`create role rotated login superuser password '${new URL(live.url).password}'`);
  live.restart();
  await deliversAt(pooled(site, 'live', 'rotated'), site, live);
});

test('copies: a production behind a shared pooler goes on after an upgrade from 0.8.0', { ...HANG, ...LONG }, async t => {
  const { site, live } = await productionApart(t), ports = { live: portOf(live) }, pooled = await sharedPooler(t, ports);
  const address = `${new URL(pooled(site, 'live').url).host}/${site.name}`; // as 0.8.0 stored it
  live.sql(`select rowbell.environment_write((null, 'here', '{${address}}', rowbell.server_start(), false, null))`);
  live.restart();
  await deliversAt(pooled(site, 'live'), site, live);
  const clone = await snapshotOf(t, live.url);
  ports.clone = portOf(clone);
  await (await pooled(site, 'clone').serve()).waits();
});

// A claim ends the link. A claim and a failover build the index again.
const LINK_AND_INDEX = `alter table orders add tenant text;
  select rowbell.publish_table('orders', '{"include": ["note"], "scope": "tenant"}');
  select from rowbell.portal_link('https://p.example', 'acme', '{orders.*}');
  select rowbell.add_index('outside', '{orders.*}',
    options => '{"target": "opensearch", "url": "https://127.0.0.1:1", "columns": ["note"]}');
  update rowbell.subscriptions set state = 'paused' where name = 'outside'`;
const tracesOf = place => JSON.parse(place.sql(`select json_build_object(
  'links', (select count(*) from rowbell.portal_links), 'failovers', (select count(*) from rowbell.failovers),
  'rebuilds', (select count(*) from rowbell.events e join rowbell.event_types t on t.id = e.type_id
                where t.type = 'rowbell.index.rebuild'))`));

test('copies: versions rise after each restore in place, and no index is built again', { ...HANG, ...LONG }, async t => {
  const { site, live } = await productionApart(t, 'production');
  live.sql(`${LINK_AND_INDEX}; select setval('rowbell.events_seq_seq', 1000)`); // a new index has raised it
  const running = await live.serve('production');
  await running.isReady();
  await site.delivers(live);
  const traces = tracesOf(live);
  const isNoticed = () => live.sql('select server = rowbell.server_start() from rowbell.environment') === 't';
  live.restart();
  await until('the restart is noticed', isNoticed);
  const restore = live.backUp();
  for (let round = 0; round < 2; round++) {
    live.sql(`select nextval('rowbell.events_seq_seq') from generate_series(1, 100)`);
    const lost = await site.delivers(live);
    await until('a second has passed since the last start', () => live.sql(
      'select extract(epoch from now()) * 1e6 > last_value + 1e6 from rowbell.events_seq_seq') === 't');
    restore();
    await until('the restore is noticed', isNoticed);
    assert.ok(await site.delivers(live) > lost);
    assert.equal(live.sql(`select (rowbell.follow_database('{}')).rebuilds`), '0');
    assert.deepEqual(tracesOf(live), { ...traces, links: 1, failovers: 0 });
  }
  await running.stop();
});

test('copies: a failover behind a shared pooler is reported, and is no claim', { ...HANG, ...LONG }, async t => {
  const { site, live } = await productionApart(t, 'production'), ports = { live: portOf(live) };
  const address = (await sharedPooler(t, ports))(site, 'live');
  live.sql(LINK_AND_INDEX);
  const version = await deliversAt(address, site, live, 'production'), { rebuilds } = tracesOf(live);
  const standby = await snapshotOf(t, live.url, '--write-recovery-conf');
  standby.sql('select pg_promote()');
  ports.live = portOf(standby);
  const running = await address.serve('production');
  await until('the failover is noticed', () => tracesOf(standby).failovers === 1);
  assert.ok(await site.delivers(standby) > version);
  assert.deepEqual(tracesOf(standby), { links: 1, failovers: 1, rebuilds: rebuilds + 1 });
  await running.stop();
});

test('copies: VACUUM FULL after a failover makes no event', { ...HANG, ...LONG }, async t => {
  const site = created(t, await emptyServer());
  await site.sh('rowbell migrate --no-roles');
  const standby = await snapshotOf(t, site.url, '--write-recovery-conf');
  // The WAL does not say which command of its transaction made a column.
  site.sql(`begin; create table counters (id int primary key); alter table counters add total int;
    select rowbell.publish('counters'); commit`);
  await until('the table is replicated', () => standby.sql(`select to_regclass('counters') is not null`) === 't');
  standby.sql('select pg_promote()');
  standby.sql('vacuum full counters');
  const events = () => {
    standby.sql('select rowbell.published_follow()');
    return standby.sql(`select count(*) from rowbell.events where subject ^@ 'counters'`);
  };
  assert.equal(events(), '0');
  standby.sql('alter table counters alter total type int using total + 1');
  assert.equal(events(), '1');
});

test('copies: a worker of a database that waits completes its jobs, and is told why it gets none', { ...HANG, ...LONG }, async t => {
  const site = await production(t), token = site.sql(`select token from rowbell.worker_fetch('mail', 1, '1 hour')`);
  const clone = created(t, server, `template ${site.name}`);
  assert.equal(clone.sql(`select count(*) from rowbell.worker_next('mail', '{${token}}')`), '0');
  const jobs = () => clone.sql(`select count(*) from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id
    where s.name = 'mail'`);
  assert.equal(jobs(), '0');
  clone.refusesFetch();

  const worker = spawn('rowbell', ['worker', 'mail', '--', 'true'], { env: clone.env, stdio: ['ignore', 'ignore', 'pipe'] });
  t.after(() => void worker.kill());
  let log = '';
  worker.stderr.on('data', text => log += text);
  await until('the worker says why', () => WAITS.test(log));
  clone.sql(`select rowbell.environment_claim(); insert into orders values (2, 'a')`);
  await clone.sh('rowbell deliver');
  await until('the same worker runs the job', () => jobs() === '0');
});

test('copies: a database that only rowbell dev has served can be cloned', { ...HANG, ...LONG }, async t => {
  const model = created(t);
  await model.sh('rowbell migrate --no-roles');
  model.sql(`${SCHEMA}; insert into orders values (1, 'a')`);
  const dev = spawn('rowbell', ['dev', '--listen', '127.0.0.1:0'], { env: model.env, stdio: 'ignore' }), ended = once(dev, 'close');
  t.after(() => void dev.kill());
  await until('the housekeeper has run', () => model.sql('select count(*) > 0 from rowbell.history') === 't');
  await until('the job is made', model.fetches);
  dev.kill();
  await ended;
  assert.ok(created(t, server, `template ${model.name}`).fetches());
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
