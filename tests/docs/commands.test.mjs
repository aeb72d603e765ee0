// The commands that the documents print are run as they are printed: only addresses are put in.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { needs, testEachLogin } from './logins.mjs';
import { applying } from '../support/declarations.mjs';
import { PAGES, blocksOf } from '../support/pages.mjs';
import { bin, blocks, freePort, path, psql, root, server, shellBlocks, until, world } from '../support/world.mjs';

test('docs/setup/installing.md: the processes, started by hand', { timeout: 300_000 }, async t => {
  const section = readFileSync(`${root}docs/setup/installing.md`, 'utf8').split('\n## By hand\n')[1];
  const [commands] = shellBlocks(section), [file] = blocksOf(section, 'yaml');
  const folder = mkdtempSync(`${tmpdir()}/rowbell-by-hand-`);
  t.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(`${folder}/rowbell.yaml`, file);
  const name = `t_docs_${process.pid}`;
  const url = `${server}/${name}`;
  psql(`${server}/postgres`, `create database ${name}`);
  psql(url, `create table posts (id int primary key, tenant_id text, title text); insert into posts values (1, 't1', 'a')`);

  const port = await freePort();
  let script = commands;
  for (const [printed, here] of [
    ['postgres://you@host/app', url], ['redis://host', process.env.ROWBELL_TEST_REDIS], ['127.0.0.1:8080 &', `127.0.0.1:${port} &`],
  ]) {
    assert.ok(script.includes(printed), `the page prints ${printed}`);
    script = script.replace(printed, here);
  }
  script = script.replace(/^export PARTNER_SECRET=.*/m, line => `${line}; printf %s "$PARTNER_SECRET" >secret`);
  // The update is for a gateway that is up: a person types slower than the processes start.
  script = script.replace(/^psql /m, `until curl -sf --noproxy '*' -o /dev/null http://127.0.0.1:${port}/readyz; do sleep 0.1; done\n$&`);
  const shell = spawn('bash', ['-e', '-c', `${script}\nwait`],
    { cwd: folder, env: { ...process.env, PATH: path }, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '', errors = '';
  shell.stdout.on('data', bytes => { output += bytes; });
  shell.stderr.on('data', bytes => { errors += bytes; });
  const ended = new Promise(resolve => shell.on('close', resolve));
  t.after(async () => {
    process.kill(-shell.pid, 'SIGTERM');
    await ended;
    psql(`${server}/postgres`, `drop database ${name} with (force)`);
  });

  await until('rowbell status has been printed', () => {
    assert.equal(shell.exitCode, null, `${output}${errors}`);
    return /schema version/.test(output);
  });
  const secret = readFileSync(`${folder}/secret`, 'utf8');
  assert.match(secret, /^whsec_/);
  assert.ok(psql(url, `select secrets[1] from rowbell.subscriptions where name = 'partner'`).endsWith(secret), 'the reader has the secret');
  // The update is in the stream, for the gateway's clients, and queued for the partner, which is offline.
  await until('the change is in the log', () => psql(url, `select count(*) from rowbell.stream_log where name = 'posts'`) === '1');
  const before = psql(url, `select prev from rowbell.stream_log where name = 'posts'`);
  const stream = await fetch(`http://127.0.0.1:${port}/events`, { headers: { 'Last-Event-ID': before } });
  assert.equal(stream.status, 200);
  let text = '';
  for await (const bytes of stream.body) {
    text += Buffer.from(bytes).toString();
    if (/\nid: \d+\n/.test(text)) break;
  }
  assert.match(text, /event: change\ndata: \{"table":"posts","key":"1","op":"update"\}\nid: \d+/);
  await until('the partner was tried', () => psql(url, `select count(*) > 0 from rowbell.attempts`) === 't');
});

test('every flag that a document gives to a program is one of its flags', () => {
  const flagsOf = program => execFileSync(`${bin}/${program.slice(8)}/${program}`, ['--help'], { encoding: 'utf8' });
  const help = Object.fromEntries(['relay', 'dispatcher', 'gateway'].map(part => [`rowbell-${part}`, flagsOf(`rowbell-${part}`)]));
  const files = ['README.md', ...PAGES];
  let seen = 0;
  for (const file of files) {
    for (const line of shellBlocks(readFileSync(root + file, 'utf8')).join('\n').replace(/\\\n/g, ' ').split('\n')) {
      for (const [, program, rest] of line.matchAll(/\b(rowbell-(?:relay|dispatcher|gateway))\b([^#&|]*)/g)) {
        for (const [flag] of rest.matchAll(/--[a-z-]+/g)) {
          assert.ok(help[program].includes(`${flag} `) || help[program].includes(`${flag}\n`), `${file}: ${program} has no ${flag}`);
          seen++;
        }
      }
    }
  }
  assert.ok(seen > 0);
});

testEachLogin('docs/search/indexing.md: a table is searchable, an engine is added, an index is rebuilt', async (t, login) => {
  const { sh, sql } = await world(t, `create table posts (id int primary key, tenant text, title text, body text);
    insert into posts values (1, 'tenant-7', 'Animals', 'a quick fox'), (2, 'tenant-8', 'Others', 'a quick fox')`,
    [['rowbell-relay'], ['rowbell-dispatcher', '--lanes', 'index']], login);
  const [verify, rebuild, ...others] = blocks('docs/search/indexing.md', 'sh');
  const [first, films, change, ...otherParts] = blocks('docs/search/indexing.md', 'yaml');
  assert.deepEqual([...others, ...otherParts], [], 'each block is run here');
  const [engines] = blocks('docs/search/search-engines.md', 'yaml');
  const [search, prefix, ...statements] = blocks('docs/search/indexing.md', 'sql').filter(block => login.roles || !needs(block));
  const folder = mkdtempSync(`${tmpdir()}/rowbell-indexing-`);
  t.after(() => rmSync(folder, { recursive: true }));
  const apply = (...parts) => sh(`cd ${folder}\n${applying(...parts)}`);
  apply(first);
  await until('what was there is found', () => sql(search) !== '');
  sql(`insert into posts values (3, 'tenant-7', 'The hare', 'runs')`);
  await until('what is new is found', () => sql(search).split('\n').length === 2);
  assert.match(sql(search), /^posts\|1\|.*<mark>quick<\/mark> <mark>fox<\/mark>/m);
  assert.match(sh('rowbell index status search'), /posts/);
  for (const statement of statements) sql(statement);
  apply(first, engines);
  assert.equal(sql(`select string_agg(name || ' ' || (settings ->> 'target'), ',' order by name) from rowbell.subscriptions where kind = 'index'`),
    'es elasticsearch,ms meilisearch,search postgres');
  sql(`delete from rowbell.search`);
  sh(rebuild);
  assert.equal(sql(search).split('\n').length, 2);
  assert.match(sh(verify), /^posts: 3 rows, 3 documents, 0 missing/m);
  assert.match(sql(prefix), /^1\|<mark>quick<\/mark> <mark>fox<\/mark> … Animals$/);
  apply(first, engines, films);
  sql(`insert into films values (1, 'Alien'); insert into actors values (1, 'Sigourney Weaver'); insert into film_actors values (1, 1)`);
  const cast = name => sql(`select document from rowbell.search_documents('${name}', all_scopes => true)`);
  await until('a film is found by its actor', () => cast('weaver') !== '');
  assert.deepEqual(JSON.parse(cast('weaver')), JSON.parse(blocks('docs/search/indexing.md', 'json')[0]));
  sql(`update actors set name = 'Tom Skerritt'`);
  await until('the film follows its actor', () => cast('skerritt') !== '');
  apply(first, engines, films, change);
  await until('the body is no longer searched', () => sql(prefix) === '');
});

testEachLogin('docs/events/receipts.md: from SQL, HTTP and the browser', async (t, login) => {
  const port = await freePort();
  const { sql, sh } = await world(t, `create table posts (id text primary key, title text); insert into posts values ('p1', 'old');
    select rowbell.publish('posts');
    select rowbell.add_index('search', '{posts.*}', null, '{"target": "postgres"}')`,
    [['rowbell-relay'], ['rowbell-dispatcher'], ['rowbell-gateway', '--auth', 'none', '--listen', `127.0.0.1:${port}`]], login);
  const [transaction, wait] = blocks('docs/events/receipts.md', 'sql');
  const [request] = blocks('docs/events/receipts.md', '').filter(block => block.startsWith('GET '));
  const [answer] = blocks('docs/events/receipts.md', 'json').map(JSON.parse);
  const gateway = `http://127.0.0.1:${port}`;
  await until('the gateway is ready', () => fetch(`${gateway}/readyz`).then(({ ok }) => ok, () => false));

  // The first line that the transaction prints is the receipt; the answer has the form that is printed.
  const receipt = sql(transaction);
  assert.match(receipt, /^r2\.[0-9a-f]+\.\d+\.\d+\.\d+\.[0-9a-f]+$/);
  const [, target] = request.match(/^GET (\S+)/);
  const response = await fetch(gateway + target.replace('{token}', receipt).replace('2s', '20s'));
  assert.equal(response.status, 200, await response.clone().text());
  const told = await response.json();
  assert.deepEqual(Object.keys(told), Object.keys(answer));
  assert.deepEqual(Object.keys(told.open), Object.keys(answer.open));
  assert.equal(told.indexed, true);
  assert.equal(sql(`select count(*) from rowbell.search_documents('new', all_scopes => true)`), '1');
  const [fromDatabase] = [...readFileSync(`${root}docs/events/receipts.md`, 'utf8').matchAll(/`(select \* from rowbell\.receipt_status.*?)`/g)];
  assert.match(sql(fromDatabase[1].replace(/r[0-9]+\.\.\.\./, receipt)), /^committed\|1\|0\|/);
  assert.equal(sql(wait.replace('r2....', receipt)), 't');

  // The page's own code, with an application that answers PUT with a receipt.
  const page = new (Object.getPrototypeOf(async () => {}).constructor)('fetch', 'search', 'body', 'words',
    `let results;\n${blocks('docs/events/receipts.md', 'js')[0]}\nreturn results`);
  const application = async (path, options) => {
    if (options?.method !== 'PUT') return fetch(gateway + path.replace('2s', '20s'));
    assert.equal(path, '/posts/p1');
    return Response.json({ receipt: sql(`begin; update posts set title = '${options.body}' where id = 'p1'; select rowbell.receipt(); commit`) });
  };
  for (const word of ['aardvark', 'badger', 'civet']) {
    const found = await page(application, words => sql(`select key from rowbell.search_documents('${words}',
      all_scopes => true)`), word, word);
    assert.equal(found, 'p1', `${word}: in the very next answer`);
  }
});
