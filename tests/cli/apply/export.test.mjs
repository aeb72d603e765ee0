// What an export may carry from other roles, what it leaves out, and what variables may make of a file.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { bin, psql, server } from '../../support/world.mjs';
import { HANG, project, secret } from './project.mjs';

const HOOK = { kind: 'webhook', url: 'https://a.example/x', types: ['*'], scope: 't' };
const applying = (/** @type {object} */ document) => `select rowbell.apply($j$${JSON.stringify(document)}$j$)`;

test('export: the text of another role stays text', HANG, async t => {
  const p = await project(t);
  psql(`${server}/postgres`, `create role guest in role rowbell_app; create role staff in role rowbell_operator;
                              grant guest, staff to you`);
  Object.assign(p.env, { TOKEN: 'of-the-deploy' });
  const references = { url: { url: 'https://a.example/${TOKEN}' }, secret: { secret_file: 'private.txt' },
    headers: { headers: { a: '${TOKEN}' } } };
  for (const role of ['guest', 'staff']) {
    const entry = { ...HOOK, headers: { a: 'b' }, references };
    p.sql(`set role ${role}; ${applying({ subscriptions: { [role]: entry } })}`);
    assert.match(p.sql(`set role ${role}; select rowbell.export()`), /TOKEN/);
  }
  p.sql(`set role staff; ${applying({ subscriptions: {
    bus: { kind: 'kafka', url: 'kafka://a.example:9092', types: ['*'], properties: { 'client.id': 'a' } } } })}`);
  psql(p.superuserUrl, `update rowbell.subscriptions
    set settings = jsonb_set(settings, '{properties,client.id}', '"\${TOKEN}"') where name = 'bus'`);
  const { out, error } = await p.exits(0, 'export');
  assert.doesNotMatch(out, /[^$]\${TOKEN}|private/);
  assert.match(error, /references to variables and files, because another role has applied them: "guest", "staff"/);
  p.write(out);
  assert.deepEqual(await p.plan(), []);

  await p.apply(JSON.stringify({ subscriptions: { guest: { ...HOOK, headers: { a: '${TOKEN}' } } } }));
  assert.match((await p.exits(0, 'export')).out, /a: \${TOKEN}/);
  p.sql(`set role guest; select rowbell.set_webhook('guest', '{"url": "https://b.example", "headers": {"a": "b"}}')`);
  const moved = await p.exits(0, 'export');
  assert.match(moved.out, /a: null/);
  assert.doesNotMatch(moved.out, /[^$]\${TOKEN}/);
  assert.match(moved.error, /applied for another URL: "guest"/);
});

test('export: the default of a credential is not stored, and a migration removes a stored one', HANG, async t => {
  const p = await project(t);
  const headers = { a: 'Bearer ${UNSET:-private}', b: 'private$${x}', c: 'private${UNSET:-}' };
  const written = { scope: '${UNSET:-t}', secret: `\${UNSET:-${secret('P')}}`, headers };
  const kept = { scope: { scope: written.scope }, secret: { secret: '${UNSET}' },
    headers: { headers: { a: 'Bearer ${UNSET}' } } };
  await p.apply(JSON.stringify({ subscriptions: { hook: { ...HOOK, ...written } } }));
  assert.deepEqual(JSON.parse(p.sql('select sources from rowbell.managed')), kept);
  assert.deepEqual(await p.plan(), []);

  const earlier = { ...kept, secret: { secret: written.secret }, headers: { headers }, odd: 1,
    client_key: { client_key: '${UNSET:------BEGIN PRIVATE KEY-----\nprivate}' } };
  psql(p.superuserUrl, `update rowbell.managed
    set sources = '${JSON.stringify(earlier)}', origin = null;
    delete from rowbell.migrations where name ~ 'references'`);
  assert.match((await p.exits(0, 'migrate')).error, /stored in plain text for hook/);
  assert.deepEqual(JSON.parse(p.sql('select sources from rowbell.managed')), { ...kept, client_key: { client_key: '${UNSET}' } });
  const doubted = await p.exits(0, 'export');
  assert.doesNotMatch(doubted.out, /UNSET/);
  assert.match(doubted.error, /their author is not known.*"hook"/);
  await p.exits(0, 'apply');
  assert.deepEqual(JSON.parse(p.sql(`select rowbell.export() #> '{subscriptions,hook,references}'`)), kept);
});

test('export: a value that came from a variable is withheld while its reference is in doubt', HANG, async t => {
  const p = await project(t);
  Object.assign(p.env, { URL: 'https://a.example/private', SCOPE: 'private', TYPE: '*.b', RATE: '7', NO: 'no',
    SECRET: secret('A'), BUS: 'kafka://private.example:9092' });
  const original = JSON.stringify({ subscriptions: {
    hook: { ...HOOK, url: '${URL}', scope: '${SCOPE}', types: ['a.*', '${TYPE}'], rate: '${RATE}', ordered: '${NO}',
      secret: '${SECRET}', headers: { a: '${SCOPE}' } },
    bus: { kind: 'kafka', url: '${BUS}', types: '*', properties: { 'client.id': '${SCOPE}' } } } });
  p.sql(`select rowbell.declare_type('a.b', webhook => true)`);
  await p.apply(original);
  const stored = () =>
    psql(p.superuserUrl, 'select (types, scope, settings, secrets) from rowbell.subscriptions order by id');
  const before = stored();
  psql(p.superuserUrl, `update rowbell.managed set origin = origin || '{"author": null}'`);   // as an upgrade leaves it
  assert.doesNotMatch((await p.exits(0, 'export', '--json')).out, /private|[*][.]b/);
  assert.equal(p.sql('select count(*) from rowbell.plan(rowbell.export())'), '0');
  let exported = '';
  for (const when of ['in doubt', 'after the export was applied']) {
    const { out, error } = await p.exits(0, 'export');
    assert.doesNotMatch(out, /private|[*][.]b|\$/, when);
    assert.deepEqual(out.match(/\w+(?=: null)/g)?.sort(), ['a', 'properties', 'rate', 'scope', 'types', 'url', 'url']);
    assert.match(error, /written as null: "bus", "hook"/);
    assert.match((await p.apply(exported = out)).out, /^nothing to change/);
  }
  assert.equal(stored(), before);
  await p.refuses(exported.replace('a: null', 'a: ${SECRET}'), /url is null, but other keys have variables/);
  await p.refuses(exported.replace('  hook:', '  other:'), /has no value, and none is stored/);
  await p.apply(original);
  assert.match((await p.exits(0, 'export')).out, /url: \${URL}/);
});

test('export: deep data comes back, and each omission is named', HANG, async t => {
  const p = await project(t);
  psql(`${server}/postgres`, 'create role shopper in role rowbell_app; grant shopper to you');
  const nested = (/** @type {number} */ levels) => `(repeat('{"<<":', ${levels}) || 1 || repeat('}', ${levels}))::jsonb`;
  p.sql(`${applying({ name: 'other', tables: { users: { scope: 'name' } }, types: { x: {} }, subscriptions: { theirs: HOOK } })};
    select rowbell.add_schedule('deep', '@daily', 'x', data => ${nested(96)}),
           rowbell.add_schedule('deeper', '@daily', 'x', data => ${nested(97)}),
           rowbell.add_schedule('scoped', '@daily', 'x', scope => 't'),
           rowbell.add_webhook('mine', 'https://a.example', '{*}', 't', '{"headers": {"a": "b"}}');
    set role shopper;
    select rowbell.add_webhook('customer', 'https://a.example', '{*}', 't'), rowbell.add_schedule('deep', '@daily', 'x')`);
  const { out, error } = await p.exits(0, 'export', '--name', 'default');
  assert.deepEqual(error.replaceAll('rowbell: the export leaves out ', '').trim().split('\n'), [
    'endpoints of customers: "customer"',
    'schedules of tenants: "scoped"',
    'schedules whose data has more than 96 levels: "deeper"',
    'schedules whose name another exported schedule has: "deep"',
    'subscriptions of the file "other": "theirs"',
    'tables of the file "other": "users"',
    'the secrets of subscriptions: "mine"',
    'the values of headers: "mine"',
  ]);
  assert.equal(out.match(/<</g)?.length, 96);
  assert.match((await p.apply(out)).out, /^nothing to change/);
});

const skip = readFileSync(`${bin}/cli/rowbell`).includes('__asan_init') && 'not under the sanitizers';
test('file: variables, named files and lists are bounded within 256 MB', { ...HANG, skip }, async t => {
  const p = await project(t);
  Object.assign(p.env, { BIG: 'a'.repeat(100_000), LIST: `${'a,'.repeat(50_000)}a` });
  p.write('a'.repeat(4000), 'secret.txt');
  const many = (/** @type {string} */ entry) =>
    `x-a: &a ${entry}\nsubscriptions:\n${Array.from({ length: 30_000 }, (_, i) => `  s${i}: *a\n`).join('')}`;
  for (const [text, message] of /** @type {[string, RegExp][]} */ ([
    [`schedules: {a: {data: {a: [${'"${BIG}",'.repeat(30_000)}]}}}`, /add more than 16 MiB/],
    [many('{kind: webhook, secret_file: secret.txt}'), /add more than 16 MiB/],
    [many('{kind: worker, types: "${LIST}"}'), /more than 200000 items/],
  ])) {
    p.write(text);
    const { status, stderr } = spawnSync('sh', ['-c', 'ulimit -d 256000; rowbell plan'],
      { cwd: p.folder, env: p.env, encoding: 'utf8' });
    assert.match(stderr, message);
    assert.equal(status, 2);
  }
});
