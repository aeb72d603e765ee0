// rowbell plan, apply and export, against a real database.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import pg from 'pg';
import { blocks, psql, server, until } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { HANG, TABLES, project, secret, summary } from './project.mjs';

const KEY = Buffer.alloc(32, 1).toString('base64'), NEW_KEY = Buffer.alloc(32, 2).toString('base64');
const [GUIDE] = blocks('docs/setup/apply.md', 'yaml');
const hook = (keys = '', name = 'hook') => `subscriptions:\n  ${name}: {kind: webhook, url: 'https://a.example/x', types: ['*'], ${keys}}\n`;
const stored = (p, columns, name = 'hook') => p.sql(`select ${columns} from rowbell.subscriptions where name = '${name}'`);
const addJob = p => p.sh(`psql -qc "insert into posts values (1, 'a')"; rowbell-relay --once`);

async function connect(t, url) {
  const client = new pg.Client(url);
  client.on('error', () => {}); // the database is dropped first
  await client.connect();
  t.after(() => client.end());
  return client;
}

test('apply: the guide\'s file installs everything, and then changes nothing', HANG, async t => {
  const p = await project(t, `${TABLES}; create table schema_migrations (version text)`, { migrated: false });
  p.env.PARTNER_SECRET = secret('A');
  p.write(GUIDE);
  assert.match((await p.exits(4, 'apply')).error, /rowbell migrate/);
  const planned = await p.plan();
  assert.equal(p.sql("select to_regnamespace('rowbell')"), '');
  const { out } = await p.exits(0, 'apply', '--migrate', '--json');
  assert.deepEqual(summary(JSON.parse(out)), ['add type order.paid', 'add table public.posts', 'add table public.users',
    'add subscription mail', 'add subscription partner', 'add subscription search']);
  assert.deepEqual(summary(planned), summary(JSON.parse(out)));
  assert.equal(stored(p, 'secrets[1], settings -> \'retry\'', 'partner'), `plain:${secret('A')}|[5000, 300000, 3600000]`);
  addJob(p);
  assert.equal(p.sql('select scope from rowbell.events where subject = \'posts/1\''), 'a');
  assert.deepEqual(await p.plan(), []);
  assert.match((await p.exits(0, 'apply', '--migrate')).out, /^nothing to change/);
});

test('apply: an unchanged file takes no lock on a table, and plan writes nothing', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  await p.apply(`tables: {posts: {scope: tenant}, users: }\n${hook()}`);
  const holder = await connect(t, p.url);
  await holder.query('begin; lock table posts, users in access exclusive mode');
  await p.exits(0, 'apply', '--migrate');
  p.write(`tables: {posts: {scope: team}}\n${hook('rate: 5')}`);
  p.env.PGOPTIONS = '-c default_transaction_read_only=on';
  assert.deepEqual(summary(await p.plan('--prune')), ['remove table public.users', 'change table public.posts', 'change subscription hook']);
});

test('apply: two machines at once make each change once', { ...HANG, ...LONG }, async t => {
  const p = await project(t, Array.from({ length: 12 }, (_, i) => `create table t${i} (id int primary key);`).join(''), { migrated: false });
  p.write(`tables: {public.*: }\n${hook()}`);
  const runs = await Promise.all([1, 2, 3].map(() => p.exits(0, 'apply', '--migrate', '--json')));
  assert.deepEqual(runs.map(({ out }) => JSON.parse(out).length).sort(), [0, 0, 13]);
});

test('apply: a table that is busy makes no writer wait long, and the next apply continues', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  const [holder, writer] = [await connect(t, p.url), await connect(t, p.url)];
  await holder.query('begin; insert into users values (1)');
  p.write('tables: {posts: , users: }');
  const applied = p.run('apply');
  await until('posts is published', () => p.sql('select count(*) from rowbell.published') === '1');
  await writer.query('set lock_timeout = \'1s\'; insert into posts values (1); insert into users values (2)');
  const { status, out, error } = await applied;
  assert.equal(status, 1);
  assert.match(out, /1 change made; the next apply continues/);
  assert.match(error, /rowbell.yaml:1: table public.users: lock timeout/);
  await holder.query('commit');
  assert.deepEqual(summary(await p.plan()), ['add table public.users']);
});

test('plan: compares with the catalog', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  await p.apply('tables: {posts: {scope: tenant}}');
  for (const damage of ['drop trigger "~rowbell_truncate" on posts', 'alter table posts disable trigger all',
    `drop table posts, users; ${TABLES}`, 'alter table posts alter tenant type uuid using null', 'select rowbell.unpublish(\'posts\')']) {
    psql(p.superuserUrl, `set role ${damage.includes('disable') ? 'none' : 'you'}; ${damage}`);
    assert.equal((await p.plan()).length, 1, damage);
    await p.exits(0, 'apply');
    assert.deepEqual(await p.plan(), [], damage);
  }
  p.sql('alter table posts rename tenant to org');
  await p.refuses('tables: {posts: {scope: tenant}}', /rowbell.yaml:1: table public.posts: column tenant .* does not exist/);
  await p.apply('tables: {posts: {scope: org}}');
  p.sql('insert into posts values (7, \'00000000-0000-0000-0000-000000000001\')');
  assert.equal(p.sql('select scope from rowbell.events where subject = \'posts/7\''), '00000000-0000-0000-0000-000000000001');
});

test('plan: names locks, rebuilds, dropped jobs and wider access', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  await p.apply(`tables: {posts: {scope: [tenant, team]}, users: {webhook: no}}
subscriptions:
  hook: {kind: webhook, url: 'https://a.example', types: posts.update, scope: a, condition: '$.op == "update"'}
  mail: {kind: worker, types: posts.*}
  search: {kind: index, target: postgres, types: posts.*}`);
  addJob(p);
  p.sql('create table more (id int primary key)');
  p.write(`tables: {posts: , users: {name: people, include: name}, more: }
subscriptions:
  hook: {kind: webhook, url: 'https://b.example', types: [posts.*, people.*], include: name}
  search: {kind: index, target: postgres, types: posts.*}`);
  assert.match((await p.exits(2, 'apply', '--prune')).error, /mail.*would drop its undelivered jobs/);
  assert.equal(stored(p, 'scope'), 'a', 'nothing has changed');
  assert.deepEqual(Object.fromEntries((await p.plan('--prune', '--drop-jobs')).map(step => [step.name, step.effects])), {
    'public.more': ['writes wait while its triggers are created'],
    'public.posts': ['wider access: without a scope, its changes reach subscribers of all tenants', 'rebuilds the index search',
      '1 subscription gets no more of its events'],
    'public.users': ['writes wait while its triggers are created', 'wider access: its events carry the values of more columns',
      'wider access: its events may be sent to webhooks'],
    hook: ['wider access: it gets the events of every scope', 'wider access: it gets more types', 'wider access: it gets the values of more columns',
      'wider access: no condition limits its events', 'wider access: its events go to another host'],
    mail: ['drops 1 undelivered job'],
  });
  await p.exits(0, 'apply', '--prune', '--drop-jobs');
  assert.deepEqual(await p.plan('--prune'), []);
  assert.equal(stored(p, 'scope, condition, types'), '||{posts.*,people.*}');
});

test('apply: prune also keeps the events that have no job yet', { ...HANG, ...LONG }, async t => {
  const p = await project(t, 'create table posts (id int primary key, tenant text)');
  const declared = 'tables: {posts: {scope: tenant}}\ntypes: {post.saved: {from: posts}}\n';
  const workers = { rows: 'types: posts.*', objects: 'types: post.saved', own: 'types: post.*, scope: a', other: 'types: [posts.*, post.*], scope: b' };
  const without = name => `${declared}subscriptions: {${Object.entries(workers).filter(([key]) => key !== name)
    .map(([key, keys]) => `${key}: {kind: worker, ${keys}}`)}}`;
  await p.apply(without());
  p.sql('insert into posts values (1, \'a\')');
  for (const step of ['true', 'rowbell-relay --once']) { // the relay gives the object's builder a job
    p.sh(step);
    for (const name of ['rows', 'objects', 'own']) await p.refuses(without(name), /would drop its undelivered jobs/, '--prune');
    p.write(without('other'));
    await p.exits(5, 'plan', '--prune');
  }
});

test('apply: a job that comes after the plan stops the removal or replacement', { ...HANG, ...LONG }, async t => {
  for (const entry of ['', "hook: {kind: worker, types: ['*']}"]) {
    const p = await project(t), holder = await connect(t, p.url);
    await p.apply(`tables: {posts: {webhook: true}}\n${hook()}`);
    await p.refuses(`tables: {posts: {webhook: true}}\nsubscriptions: {${entry}}`, /--drop-jobs is an option of --prune/, '--drop-jobs');
    await holder.query(`begin; select from rowbell.subscriptions where name = 'hook' for no key update`);
    const applied = p.run('apply', '--prune');
    await until('it waits', () => p.sql(`select count(*) from pg_stat_activity
      where datname = current_database() and wait_event = 'transactionid'`) === '1');
    addJob(p);
    await holder.query('commit');
    const { status, error } = await applied;
    assert.match(error, /hook.*would drop its undelivered jobs/);
    assert.deepEqual([status, stored(p, 'kind, (select count(*) from rowbell.job_states j where j.subscription_id = id)')], [2, 'webhook|1']);
    await p.exits(0, 'apply', '--prune', '--drop-jobs');
  }
});

test('apply: an index changes online, unless it moves', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  const file = keys => `tables: {posts: , users: }\nsubscriptions:\n  search: {kind: index, ${keys}}`;
  const planned = async keys => {
    p.write(file(keys));
    return (await p.plan('--prune', '--drop-jobs')).map(step => [step.action, ...step.effects]);
  };
  await p.apply(file('target: postgres, types: [posts.*, users.*], max_in_flight: 7'));
  const id = stored(p, 'id', 'search');
  assert.deepEqual(await planned('target: postgres, types: [posts.*, users.*]'), [['change']]);
  assert.deepEqual(await planned('target: postgres, types: posts.*, columns: id, coalesce: false'),
    [['change', 'rebuilds the index online: reads all rows of its tables', 'deletes the documents of the tables that it loses']]);
  await p.exits(0, 'apply');
  assert.deepEqual(await p.plan(), []);
  assert.equal(stored(p, `id, types, "coalesce", settings -> 'columns', settings -> 'max_in_flight'`, 'search'), `${id}|{posts.*}|f|["id"]|200`);
  assert.equal((await planned(`target: meilisearch, url: 'https://m.example', types: posts.*`))[0][0], 'replace');
});

test('apply: the joins of an index are declared, exported and changed', { ...HANG, ...LONG }, async t => {
  const p = await project(t, `create table actors (id int primary key, name text, born date); create table films (id int primary key);
    create table roles (film int references films, actor int references actors, primary key (film, actor))`);
  const file = paths => `tables: {films: , actors: , roles: }\nsubscriptions:\n  search: {kind: index, target: postgres, types: films.*, join: [${paths}]}`;
  await p.apply(file(`'cast=actors[roles].name'`));
  assert.deepEqual(await p.plan(), []);
  const { out } = await p.exits(0, 'export');
  assert.doesNotMatch(out, /joined|unindexed|coalesce/);
  p.write(out);
  assert.deepEqual(await p.plan(), []);
  p.write(file('actors.name, actors.born'));
  assert.deepEqual((await p.plan()).map(step => [step.action, ...step.effects]), [['change', 'rebuilds the index online: reads all rows of its tables']]);
  await p.exits(0, 'apply');
  assert.equal(stored(p, `settings -> 'joined' -> 2 -> 'columns'`, 'search'), '["name", "born"]');
  p.write(file('actors.name, actors.born').replace('actors: ,', 'actors: {soft_delete: born},'));
  assert.deepEqual((await p.plan()).map(step => step.effects), [['rebuilds the index search']]);
  await p.refuses(file('actors'), /is not a path/);
  assert.match((await p.exits(0, 'generate', 'schema')).out, /"join"/);
});

test('apply: only what the file manages is pruned, and only on request', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  psql(`${server}/postgres`, 'create role shop in role rowbell_app; grant shop to you');
  p.sql('set role shop; select rowbell.add_webhook(\'customer\', \'https://c.example\', \'{*}\', \'c\')');
  p.sh('rowbell subscription add worker by-hand --type "*"');
  await p.apply(`name: other\ntables: {users: }\n${hook('', 'theirs')}`);
  await p.apply(`tables: {posts: }\n${hook()}`);
  const left = () => p.sql(`select string_agg(name, ' ' order by name) from
    (select name from rowbell.published union all select name from rowbell.subscriptions where kind <> 'sse') a`);
  assert.match((await p.apply('tables: {posts: }')).out, /stop subscription hook/);
  assert.match((await p.apply('tables:')).out, /keep subscription hook.*keep table public.posts/s);
  assert.equal(left(), 'by-hand customer hook posts theirs users');
  await p.exits(0, 'apply', '--prune');
  assert.equal(left(), 'by-hand customer theirs users');

  assert.doesNotMatch((await p.exits(0, 'export')).out, /customer/);
  await p.refuses(hook('', 'customer'), /role shop added it for the scope 'c'/);
  await p.refuses(hook('', 'theirs'), /rowbell.yaml \(name: 'other'\) manages it/);
  await p.refuses('tables: {users: }', /rowbell.yaml \(name: 'other'\) manages it/);
  await p.exits(0, 'apply', '--adopt');
  assert.deepEqual(summary(await p.plan('--prune')), []);
  p.sh('rowbell publish posts --scope tenant');
  await p.refuses('tables: {posts: }', /published with {"scope": "tenant"}.*wider access/);
  await p.refuses('', /the file is empty/, '--prune');

  p.sh(`rowbell subscription add worker limited --type 'posts.*' --scope acme --condition '$.op == "create"'`);
  const limited = (/** @type {string} */ more) => `subscriptions: {limited: {kind: worker, types: posts.*${more}}}`;
  await p.refuses(limited(''), /added by hand with a scope, and the file gives none/);
  await p.refuses(limited(', scope: acme'), /added by hand with a condition, and the file gives none/);
  assert.match((await p.exits(0, 'apply', '--adopt')).out, /wider access: no condition limits its events/);
});

test('apply: a role sees and changes only its own', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  psql(`${server}/postgres`, 'create role tenant in role rowbell_app, rowbell_publish; grant tenant to you');
  await p.apply(`tables: {posts: {scope: tenant}}\ntypes: {a.b: }\n${hook('headers: {X-Key: hidden}')}`);
  const as = sql => p.sql(`set role tenant; ${sql}`);
  assert.deepEqual(JSON.parse(as('select rowbell.export()')), { name: 'default', tables: {}, types: {}, subscriptions: {}, schedules: {} });
  assert.equal(as('select * from rowbell.apply(\'{}\', prune => true)'), '');
  for (const [document, message] of [
    [{ tables: { posts: {} } }, /role tenant must own it/],
    [{ types: { 'a.b': { webhook: true } } }, /another role has declared it/],
    [{ subscriptions: { hook: { remove: true } } }, /the name is taken/],
    [{ subscriptions: { mine: { kind: 'worker', types: ['*'], scope: 't', renamed_from: 'hook' } } }, /the name is taken/],
    [{ subscriptions: { mine: { kind: 'worker', types: ['*'] } } }, /may not subscribe to all scopes/],
    [{ subscriptions: { mine: { kind: 'worker', types: ['*'], scope: null } } }, /scope must be a JSON string/],
  ]) assert.throws(() => as(`select rowbell.apply('${JSON.stringify(document)}', adopt => true)`), message);
  const step = `jsonb_populate_record(null::rowbell.plan_step, '{"file": "x", "object": "subscription", "name": "hook"}')`;
  for (const call of [`apply_rename_as('hook', 'mine')`, `apply_note_as(${step}, '{}')`]) {
    assert.throws(() => as(`select rowbell.${call}`), /no subscription named/);
  }
  assert.equal(as('select action from rowbell.apply(\'{"subscriptions": {"mine": {"kind": "worker", "types": ["*"], "scope": "t"}}}\')'), 'add');
});

test('apply: the owner of a worker can run its jobs', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  psql(`${server}/postgres`, 'create role mailer in role rowbell_app; grant mailer to you');
  const file = owner => `tables: {posts: }\nsubscriptions: {mail: {kind: worker, types: posts.*, owner: ${owner}}}`;
  await p.refuses(file('maler'), /there is no role maler/);
  await p.apply(file('mailer'));
  addJob(p);
  assert.equal(p.sql('set role mailer; select subject from rowbell.worker_fetch(\'mail\')'), 'posts/1');
  assert.match((await p.exits(0, 'export')).out, /owner: mailer/);
  assert.deepEqual(await p.plan(), []);
  await p.apply(file('you'));
  assert.equal(stored(p, 'owner', 'mail'), 'you');
});

test('apply: a pause, a rotation and jobs survive a change and a rename', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  p.env.S = secret('A');
  await p.apply(`tables: {posts: }\n${hook('secret: "${S}"')}`);
  p.sh('rowbell subscription rotate-secret hook --grace 0s; rowbell subscription resume hook --rate 5; rowbell subscription pause hook');
  addJob(p);
  const before = stored(p, 'id, state, secrets, (select count(*) from rowbell.job_states j where j.subscription_id = id)');
  assert.match(before, /\|paused\|.*\|1$/);
  assert.deepEqual(await p.plan(), []);
  await p.apply(`tables: {posts: }\n${hook('secret: "${S}", rate: 1/m, renamed_from: hook', 'partner')}`, '--prune');
  assert.equal(stored(p, 'id, state, secrets, (select count(*) from rowbell.job_states j where j.subscription_id = id)', 'partner'), before);
  assert.deepEqual(await p.plan('--prune'), []);
  p.env.S = secret('B');
  assert.deepEqual((await p.plan())[0].changes, ['secret: changed']);
  await p.exits(0, 'apply');
  assert.equal(stored(p, 'secrets[1], cardinality(secrets)', 'partner'), `plain:${secret('B')}|2`);
  await p.refuses('subscriptions: {partner: {kind: worker, types: posts.*}}', /removes it with its jobs.*prune/);
  assert.match((await p.exits(2, 'apply', '--prune')).error, /would drop its undelivered jobs/);
  await p.exits(0, 'apply', '--prune', '--drop-jobs');
  assert.equal(stored(p, 'kind', 'partner'), 'worker');
});

test('apply: secrets are sealed, recognized while the key changes, and never printed', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  execFileSync('openssl', 'req -x509 -newkey ed25519 -nodes -subj /CN=a -keyout key.pem -out cert.pem'.split(' '), { cwd: p.folder, stdio: 'pipe' });
  Object.assign(p.env, { ROWBELL_SECRET_KEY: KEY, TOKEN: 'hidden-token-1\r', PATH_PART: 'hidden-path-1' });
  p.write(`\ufeff${secret('C')}\r\n`, 'secret.txt');
  p.write(`tables: {posts: }
subscriptions:
  hook:
    kind: webhook
    url: https://a.example/\${PATH_PART}
    types: posts.*
    secret_file: secret.txt
    client_certificate: cert.pem
    client_key: key.pem
    headers:
      Authorization: Bearer \${TOKEN}
      X-Literal: hidden-literal
  plain: {kind: webhook, url: 'https://a.example', types: posts.*}
  search: {kind: index, target: meilisearch, url: 'https://m.example', types: posts.*, authorization: 'Bearer \${TOKEN}'}`);
  const printed = [await p.exits(5, 'plan'), await p.exits(0, 'apply'), await p.exits(0, 'export'), await p.exits(0, 'export', '--json')];
  assert.equal(p.sql('select string_agg(left(s, 9), \'\') from rowbell.subscriptions, unnest(secrets || (settings ->> \'client_key\')) s'),
    'sealed:2:'.repeat(4));
  assert.doesNotMatch(stored(p, 'settings -> \'headers\''), /hidden/);
  p.env.TOKEN = 'hidden-token-1'; // the plans below show that this is what was sealed
  assert.doesNotMatch(p.sql('select json_agg(m) from rowbell.managed m'), /hidden|CCCC/);
  assert.deepEqual(await p.plan(), []);
  p.write(printed[2].out, 'exported.yaml');
  assert.deepEqual(await p.plan('-f', 'exported.yaml', '--prune'), []);

  p.env.ROWBELL_SECRET_KEY = `${NEW_KEY},${KEY}`;
  assert.match((await p.exits(0, 'apply')).out, /^nothing to change/);
  assert.match((await p.exits(0, 'secrets', 'rekey')).out, /secrets of 3 subscriptions sealed/);
  p.env.ROWBELL_SECRET_KEY = NEW_KEY;
  assert.deepEqual(await p.plan(), []);

  Object.assign(p.env, { TOKEN: 'hidden-token-2', PATH_PART: 'hidden-path-2' });
  assert.deepEqual((await p.plan()).map(step => step.changes), [['headers: changed', 'url: changed'], ['secret: changed']]);
  printed.push(await p.exits(0, 'apply'));
  assert.deepEqual(await p.plan(), []);
  p.env.PATH_PART = 'hidden path 3';
  printed.push(await p.exits(2, 'apply'));
  assert.doesNotMatch(JSON.stringify(printed), /hidden|CCCC|PRIVATE|whsec/);
  assert.ok(readFileSync(`${p.folder}/key.pem`, 'utf8').includes('PRIVATE'));
});

test('export: what the flags made gives an empty plan here, and the same setup elsewhere', { ...HANG, ...LONG }, async t => {
  const schema = `${TABLES}; create schema "Odd. one"; create table "Odd. one"."no" ("010" int primary key, "a,b" text);
                  create schema t1; create table t1.notes (id int primary key); create schema t2; create table t2.notes (id int primary key)`;
  const [p, other] = [await project(t, schema), await project(t, schema)];
  p.sh(`rowbell publish posts --scope tenant,team --watch title --soft-delete team --name articles --lastval true
    rowbell publish users --no-webhook --capture collection
    rowbell publish t1.notes --schema-scope; rowbell publish t2.notes --schema-scope
    rowbell subscription add webhook 010 http://a.example/ --allow-http --type 'articles.*' --type '*.delete' --scope no --ordered \\
      --condition '$.key == "\${x}"' --retry 1500ms,1h --deadline 2s --connect-timeout 1s --max-in-flight 3 --rate 1/m --status 404=retry --signature body
    rowbell subscription add worker 2026-01-01 --type '*' --coalesce --retry 1s --scope ' null '
    rowbell subscription add index search --type 'articles.*' --target postgres --columns title --language german --no-coalesce --max-in-flight 7`);
  p.sql(`select rowbell.publish('"Odd. one".no', watch => '{"a,b"}'), rowbell.declare_type('on', E'yes: #1\\n  “é” 🔔', true)`);
  for (const format of [[], ['--json']]) {
    const { out } = await p.exits(0, 'export', ...format);
    p.write(out);
    assert.deepEqual(await p.plan('--prune'), []);
    await other.apply(out);
    assert.equal((await other.exits(0, 'export', ...format)).out, out);
  }
  const all = `select json_agg(s order by name) from (select name, kind, types @> '{*.delete}', scope, condition, ordered, "coalesce",
                 settings - 'rate' from rowbell.subscriptions) s`;
  assert.equal(other.sql(all), p.sql(all));
  assert.equal(p.sql('select * from rowbell.plan(rowbell.export(), prune => true)'), '');

  p.sh('rowbell subscription set 010 --header "X-Key: hidden"');
  const { out } = await p.exits(0, 'export');
  await p.apply(out.replace('X-Key: null', 'X-Key: null\n      X-New: 1'));
  assert.equal(stored(p, 'settings -> \'headers\'', '010'), '{"X-Key": "hidden", "X-New": "1"}');
  await other.refuses(out, /the header X-Key has no value, and none is stored/);
});

test('apply: a bad entry is named with its line, and nothing is changed', HANG, async t => {
  const p = await project(t, `${TABLES}; create schema a; create table a.users (id int primary key)`);
  p.write(`types: {fine.one: }
tables:
  post:
  users: {watch: nme}
subscriptions:
  a: {kind: webhook, url: 'http://a.example', types: '*'}
  b: {kind: worker, types: '*', condition: '$.a =='}
  c: {kind: index, types: '*', target: opensearch, url: solr}
  d: {kind: worker}`);
  const { error } = await p.exits(2, 'apply');
  for (const expected of [/:3: table post: there is no such table: did you mean public.posts/, /:4: table public.users: column nme/,
    /:6: subscription a: .* is not https/, /:7: subscription b: the condition/, /:8: subscription c: 'solr' is not the URL/,
    /:9: subscription d: a subscription needs at least one type/]) assert.match(error, expected);
  assert.equal(p.sql('select count(*) from rowbell.event_types where type = \'fine.one\''), '0');
  await p.refuses(`subscriptions:\n  c: {kind: index, types: '*', target: solr}`, /:2: c: target: solr: expected one of postgres, /);
  await p.refuses('tables:', /--no-roles is an option of --migrate/, '--no-roles');
  await p.refuses('tables: {users: , a.users: }', /another table would also have the name 'users'/);
  await p.refuses('tables: {p*: {scope: tenant}, public.po*: }', /p\* and public.po\* give it different options/);
});

test('apply: in SQL it is part of the transaction, and finds tables on the search_path', { ...HANG, ...LONG }, async t => {
  const p = await project(t, 'create schema app; create table app."BlogPost" (id int primary key)');
  const apply = document => `select action || ' ' || name from rowbell.apply('${JSON.stringify(document)}');`;
  const add = `set search_path = app; ${apply({ tables: { BlogPost: {} } })}`;
  assert.equal(p.sql(`begin; ${add} rollback; ${add} ${add}`), 'add app."BlogPost"\nadd app."BlogPost"');
  assert.equal(p.sql(apply({ tables: { 'app."BlogPost"': { remove: true }, gone: { remove: true } } })), 'remove app."BlogPost"');
  assert.throws(() => p.sql(apply({ table: {} })), /there is no key 'table': the nearest is tables/);
});
