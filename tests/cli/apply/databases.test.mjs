// --databases: plan, apply, migrate, status and doctor on several real databases, some of them down or silent.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { test } from 'node:test';
import { emptyServer, freePort, psql, root, until, world } from '../../support/world.mjs';
import { HANG, TABLES, project, summary } from './project.mjs';

/** @typedef {import('node:test').TestContext} Context */
const FILE = `tables: {posts: {scope: tenant}}\nsubscriptions: {mail: {kind: worker, types: posts.create}}\n`;
const SOURCE = 'select id from rowbell.installation';
const LIST = ['--databases', 'databases'];

/**
 * The databases eu and us. Migrated ones are copies of one template, so they have one source unless `distinct`.
 * @param {Context} t
 */
async function pair(t, { migrated = true, distinct = migrated } = {}) {
  const eu = await project(t, TABLES, { migrated }), us = await world(t, TABLES, [], { migrated });
  if (distinct) us.sql('update rowbell.installation set id = default');
  const list = (/** @type {Record<string, string>} */ urls) =>
    eu.write(Object.entries(urls).map(([name, url]) => `${name}=${url}\n`).join(''), 'databases');
  const json = async (/** @type {number} */ status, /** @type {string[]} */ ...words) =>
    JSON.parse((await eu.exits(status, ...words, ...LIST, '--json')).out);
  list({ eu: eu.url, us: us.url });
  eu.write(FILE);
  return { eu, us, list, json };
}

/** @param {string} url @param {Partial<URL>} parts */
const changed = (url, parts) => Object.assign(new URL(url), parts).href;
/** @param {{databases: {name: string, exit_status: number}[]}} report */
const statuses = report => report.databases.map(({ name, exit_status: status }) => `${name} ${status}`);

/**
 * A way to the database that passes nothing on once the client has sent `word`.
 * @param {Context} t @param {string} url @param {string} word
 */
async function fallsSilent(t, url, word) {
  const state = { url: '', silent: 0, closed: 0 };
  const proxy = createServer(client => {
    const server = connect(Number(new URL(url).port), '127.0.0.1');
    let silent = false;
    server.on('error', () => {}).pipe(client);
    client.on('data', bytes => {
      if (!silent && bytes.includes(word)) state.silent++;
      silent ||= bytes.includes(word);
      if (!silent) server.write(bytes);
    }).on('error', () => {}).on('close', () => {
      state.closed++;
      server.destroy();
    });
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  t.after(() => proxy.close());
  const { port } = /** @type {import('node:net').AddressInfo} */ (proxy.address());
  state.url = changed(url, { port: String(port), search: 'sslmode=disable' });
  return state;
}

test('databases: one file is planned and applied to all, and each is reported', HANG, async t => {
  const { eu, us, json } = await pair(t, { migrated: false });
  assert.deepEqual(statuses(await json(4, 'status')), ['eu 4', 'us 4']);
  const migrated = await json(0, 'migrate');
  for (const { output } of migrated.databases) assert.ok(output.applied.some(name => name.includes('0001_outbox')));
  assert.notEqual(eu.sql(SOURCE), us.sql(SOURCE));

  await eu.exits(0, 'apply');
  const planned = await json(5, 'plan');
  assert.deepEqual(planned.databases[0], { name: 'eu', exit_status: 0, error: null, output: [] });
  assert.equal(planned.databases[1].error, '2 changes to make: run rowbell apply');
  assert.deepEqual(summary(planned.databases[1].output), ['add table public.posts', 'add subscription mail']);
  assert.deepEqual(planned.databases[1].output, await eu.plan('--database-url', us.url));

  const applied = await eu.exits(0, 'apply', '--migrate', ...LIST);
  assert.match(applied.out, /^== eu ==\nnothing to change: the database matches rowbell.yaml$/m);
  assert.match(applied.out, /^== us ==\nadd table public.posts\n[^=]*\n2 changes made$/m);
  assert.match(applied.error, /^rowbell: us: nothing to do: the schema is at version/m);
  await eu.exits(0, 'plan', ...LIST);

  us.sql(`insert into posts values (1, 'a'), (2, 'a')`);
  const [pendingEu, pendingUs] = (await json(0, 'status')).databases.map(({ output }) => output.events_pending);
  assert.equal(pendingUs - pendingEu, 2);
});

test('databases: a login that is not yet an owner migrates several databases of one cluster', HANG, async t => {
  const { superuserUrl, url, sql, write, exits } = await project(t, 'select');
  psql(superuserUrl, `create role second login createdb createrole password 'second'`);
  if (Number(sql('show server_version_num')) >= 160000) psql(superuserUrl, 'grant rowbell_owner to second with admin true, set false, inherit false');
  const as = (/** @type {string} */ name) => changed(url, { username: 'second', password: 'second', pathname: name });
  const names = ['first_1', 'first_2', 'first_3'];
  for (const name of names) psql(as('postgres'), `create database ${name}`);
  write(names.map(name => `${name}=${as(name)}\n`).join(''), 'databases');
  try {
    await exits(0, 'migrate', '--trust', 'you', ...LIST);
    await exits(0, 'status', ...LIST);
  } finally { // other migrations would refuse a further member of rowbell_owner
    for (const name of names) psql(superuserUrl, `drop database ${name} with (force)`);
    psql(superuserUrl, 'revoke rowbell_owner from second cascade; drop role second');
  }
});

test('databases: a server migrates one database at a time, whatever its names', HANG, async t => {
  const { eu, us, list, json } = await pair(t);
  list({ eu: eu.url, us: `${us.url}?hostaddr=127.0.0.1` });
  for (const { superuserUrl } of [eu, us]) {
    psql(superuserUrl, `create table beside (migrations bigint);
      create function count_migrations() returns event_trigger language plpgsql security definer as $$ begin
        insert into public.beside select count(*) from pg_locks where locktype = 'advisory' and objsubid = 1;
      end $$;
      create event trigger count_migrations on ddl_command_end execute function count_migrations()`);
  }
  await json(0, 'migrate');
  for (const { superuserUrl } of [eu, us]) assert.equal(psql(superuserUrl, 'select max(migrations) from beside'), '1');
});

test('databases: one address gets four connections at a time, and each has the whole timeout', HANG, async t => {
  const { url, write, exits } = await project(t, 'select', { migrated: false });
  const silent = await fallsSilent(t, url, 'user');
  write(Array.from({ length: 12 }, (_, n) => `d${n}=${silent.url}&application_name=d${n}\n`).join(''), 'databases');
  const began = performance.now(), { error } = await exits(1, 'status', ...LIST, '--timeout', '1s');
  assert.ok(performance.now() - began >= 3000, 'three turns');
  assert.equal(error.match(/not finished after 1s/g)?.length, 12);
});

test('databases: a migration waits for the roles that another one is making, and uses them', HANG, async t => {
  const admin = `${await emptyServer()}/postgres`, url = changed(admin, { username: 'app', password: 'app', pathname: 'app' });
  psql(admin, `create role app login createrole password 'app'`);
  psql(admin, 'create database app owner app');
  const other = spawn('psql', ['-qXAt', changed(url, { pathname: 'postgres' })], { stdio: ['pipe', 'pipe', 'inherit'] });
  t.after(() => other.kill());
  other.stdin.write(`begin; ${readFileSync(`${root}migrations/roles.sql`)} select 'made';\n`);
  await once(other.stdout, 'data');
  const { exits } = await project(t, 'select', { migrated: false });
  const migrated = exits(0, 'migrate', '--database-url', url);
  await until('it waits', () => psql(url, 'select count(*) from pg_locks where not granted') === '1');
  other.stdin.end('commit;\n');
  await migrated;
});

test('databases: all get a file that can be read only once', HANG, async t => {
  const { eu, us } = await pair(t);
  eu.sh(`cd ${eu.folder}; export US_URL='${us.url}'
    cat rowbell.yaml | rowbell apply -f - --databases <(printf '# ours\\r\\n\\r\\neu = %s\\r\\nus=\${US_URL}\\r\\n' "$DATABASE_URL")`);
  for (const { sql } of [eu, us]) assert.equal(sql(`select name from rowbell.subscriptions where kind = 'worker'`), 'mail');
});

test('databases: one that is down or refuses hides no other, and no password is shown', HANG, async t => {
  const { eu, us, list, json } = await pair(t);
  const down = changed(us.url, { port: String(await freePort()), password: 'hunter2' });
  list({ down, eu: eu.url, refuses: changed(us.url, { password: 'hunter2' }) });
  assert.deepEqual(statuses(await json(3, 'plan')), ['down 3', 'eu 5', 'refuses 3'], 'a failure outweighs changes');
  for (const command of ['migrate', 'apply', 'plan', 'status', 'doctor']) {
    const { out, error } = await eu.exits(3, command, ...LIST);
    assert.deepEqual(out.match(/^==.*/gm)?.sort(), ['== down: failed ==', '== eu ==', '== refuses: failed ==']);
    assert.match(error, /^rowbell: down: .*is its line of --databases right\?$/m);
    assert.match(error, /^rowbell: refuses: .*check user, password/m);
    assert.match(error, /^rowbell: failed in down, refuses/m);
    for (const password of ['hunter2', new URL(eu.url).password]) assert.ok(!(out + error).includes(password));
  }
  assert.deepEqual(await eu.plan(), []);

  list({ down, empty: (await world(t, 'select', [], { migrated: false })).url });
  assert.deepEqual(statuses(await json(1, 'status')), ['down 3', 'empty 4'], 'failures of different kinds');
});

test('databases: a silent one is given up, and the others are reported before that', HANG, async t => {
  const { eu, us, list, json } = await pair(t);
  const silent = await fallsSilent(t, us.url, 'search_path');
  list({ silent: silent.url, eu: eu.url });
  const child = spawn('rowbell', ['apply', ...LIST], { cwd: eu.folder, env: eu.env, stdio: ['ignore', 'pipe', 'inherit'] });
  t.after(() => child.kill());
  let out = '';
  child.stdout.on('data', bytes => { out += bytes; });
  await until('eu is reported while the other is awaited', () => out.includes('2 changes made') && silent.silent === 1);
  assert.deepEqual([child.exitCode, silent.closed], [null, 0]);
  child.kill('SIGKILL');
  await until('no process outlives the command', () => silent.closed === 1);

  list({ silent: silent.url });
  assert.deepEqual((await json(1, 'status', '--timeout', '300ms')).databases,
    [{ name: 'silent', exit_status: 1, error: 'not finished after 300ms: check the database, or raise --timeout', output: null }]);
});

test('databases: status and doctor name a copy, and its remedy works', HANG, async t => {
  const { eu, us, json } = await pair(t, { distinct: false });
  for (const command of ['status', 'doctor']) {
    const { out, error } = await eu.exits(5, command, ...LIST);
    assert.ok(out.includes(`== between databases ==\n[critical] same source: eu, us (${eu.sql(SOURCE)})\n`), out);
    assert.match(error, /1 problem between databases$/m);
  }
  await eu.exits(0, 'apply', ...LIST);
  const [problem, ...others] = (await json(5, 'status')).problems;
  assert.deepEqual([problem.databases, others], [['eu', 'us'], []]);
  us.sql(problem.remedy);
  assert.deepEqual((await json(0, 'status')).problems, []);
});

test('databases: two that write to one search index are named', HANG, async t => {
  const { eu, us, json } = await pair(t);
  await eu.exits(0, 'apply', ...LIST);
  const add = (/** @type {string} */ name, /** @type {string} */ index, url = 'https://search.example') =>
    `rowbell subscription add index ${name} --target opensearch --url ${url} --type 'posts.*' --index '${index}'`;
  eu.sh(`${add('own', 'eu-{table}')}; ${add('local', '{table}', 'https://localhost:9200')}`);
  us.sh(`${add('own', 'us-{table}')}; ${add('local', '{table}', 'https://localhost:9200')}`);
  await json(0, 'status');
  us.sh(add('other', 'eu-{table}'));
  assert.deepEqual((await json(5, 'status')).problems.map(({ problem, detail }) => [problem, detail]), [['same search index', 'eu-posts']]);
  us.sh(`rowbell subscription remove other; ${add('other', 'more-{table}')}`);
  await json(0, 'status');
});

test('databases: one database under two URLs is a mistake, and no copy', HANG, async t => {
  const { eu, us, list, json } = await pair(t);
  list({ eu: eu.url, us: us.url, again: `${eu.url}?application_name=again` });
  for (const command of ['migrate', 'apply', 'plan', 'status', 'doctor']) {
    const { problems } = await json(2, command);
    assert.deepEqual(problems.map(({ problem, databases }) => [problem, databases]), [['listed twice', ['eu', 'again']]], command);
  }
  list({ eu: eu.url, us: us.url });
  assert.deepEqual((await json(0, 'apply')).problems, []);
});

test('databases: bad lists and flags are refused before anything is done', HANG, async t => {
  const { eu, us } = await pair(t);
  const good = `eu=${eu.url}\n`;
  /** @type {[string, RegExp][]} */
  const lists = [
    ['# none\n', /databases lists no database/],
    [`${good}postgres://you:hunter2@127.0.0.1/app?sslmode=disable`, /databases:2: expected NAME=URL/],
    [`${good}${'n'.repeat(64)}=${us.url}`, /databases:2: expected NAME=URL/],
    [`${good}us=`, /databases:2: the URL is missing/],
    [`${good}us=postgres://you:hunter2/x@127.0.0.1/app`, /databases:2: the database URL is malformed/],
    [`${good}\nus=\${NO_SUCH_URL}`, /databases:3: the variable NO_SUCH_URL is not set/],
    [`${good}eu=${us.url}`, /databases:2: the name eu is used twice/],
    [`${good}us=${eu.url}`, /databases:2: us has the same URL as eu/],
    [Array.from({ length: 257 }, (_, n) => `d${n}=${us.url}${n}\n`).join(''), /databases:257: more than 256 databases/],
  ];
  for (const [text, message] of lists) {
    eu.write(text, 'databases');
    const { error } = await eu.exits(2, 'apply', ...LIST);
    assert.match(error, message);
    assert.doesNotMatch(error, /hunter2/);
  }
  eu.write(good, 'databases');
  /** @type {[string[], RegExp][]} */
  const lines = [
    [['apply', '--databases', 'missing'], /--databases: missing: /],
    [['apply', '--databases', 'postgres://you:hunter2@127.0.0.1/app'], /^rowbell: --databases takes a file with a line NAME=URL for each database\n$/],
    [['apply', ...LIST, '--databases', 'other'], /--databases/],
    [['apply', ...LIST, '--database-url', eu.url], /exclude each other/],
    [['apply', ...LIST, '--timeout', '0s'], /--timeout: it must be longer/],
    [['apply', ...LIST, '--timeout', 'soon'], /--timeout: /],
    [['apply', '--timeout', '1m'], /--timeout is an option of --databases/],
    [['status', ...LIST, '--watch'], /--watch cannot be used with --databases/],
    [['migrate', ...LIST, '--print'], /use no database/],
    [['job', 'list', ...LIST], /only plan, apply, migrate, status and doctor/],
  ];
  for (const [words, message] of lines) assert.match((await eu.exits(2, ...words)).error, message);
  assert.equal(eu.sql('select count(*) from rowbell.published'), '0');
});

test('databases: without the flag, the last --database-url wins and a list of hosts is one database', HANG, async t => {
  const { eu, us } = await pair(t);
  const { host } = new URL(us.url);
  await eu.exits(0, 'apply', '--database-url', eu.url, '--database-url', us.url.replace(host, `127.0.0.1:${await freePort()},${host}`));
  assert.deepEqual([eu, us].map(({ sql }) => sql('select count(*) from rowbell.published')), ['0', '1']);
});
