// The process itself: its flags, its login, its headers, input that it refuses, and a database that goes away.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { logMatch, programStart } from '../support/harness.mjs';
import { freePort } from '../support/port.mjs';
import { run } from '../release/surface/build.mjs';
import { fixtureStart, madeUpToken, until } from './fixture.mjs';
import { assertProblem } from './openapi.mjs';

const folder = mkdtempSync(`${tmpdir()}/rowbell-portal-`);
after(() => rmSync(folder, { recursive: true }));
function file(name, content) {
  writeFileSync(`${folder}/${name}`, content);
  return `${folder}/${name}`;
}

const { url, portal, portalLogin, portalStart, receiver, link, login, sql, stop } = await fixtureStart({ deliver: false });
after(stop);
const { token } = await link('acme');
const check = (databaseUrl, flags = [], variables = {}) => run(['rowbell-portal', '--check', ...flags], { DATABASE_URL: databaseUrl, ...variables });
const disconnect = name => sql('select pg_terminate_backend(pid) from pg_stat_activity where usename = $1', [name]);

function assertEnds({ status, stderr }, expected, pattern) {
  assert.match(stderr, pattern);
  assert.equal(status, expected);
}

for (const [attributes, grant, power] of [
  ['superuser', '', 'is a superuser'],
  ['noinherit in role postgres', '', 'is a superuser as a member of postgres'],
  ['in role pg_read_all_data', '', 'can read rowbell.events'],
  ['noinherit in role rowbell_relay', '', 'can read rowbell.events as a member of rowbell_relay'],
  ['in role rowbell_gateway', '', 'can read rowbell'],
  ['', 'select (name) on rowbell.subscriptions', 'can read rowbell.subscriptions'],
  ['', 'insert on rowbell.portal_links', 'can write rowbell.portal_links'],
  ['in role rowbell_subscribe', '', 'can call rowbell.add_webhook'],
  ['', 'execute on function rowbell.portal_link', 'can call rowbell.portal_link'],
  ['createrole', '', 'can create roles'],
  ['replication', '', 'can reach the server'],
]) {
  test(`a login is refused: ${attributes || grant}`, async () => {
    const role = await login(attributes);
    if (grant) await sql(`grant ${grant} to ${role.name}`);
    assertEnds(await check(role.url), 2, new RegExp(`the login ${role.name} ${power}.*create role`));
  });
}

// Not a member of rowbell_owner: while that has one, the first migration of any other test is refused.
test('a login is refused: a member of the owner of the schema', async context => {
  const owner = await login(), member = await login(`in role ${owner.name}`);
  await sql(`alter schema rowbell owner to ${owner.name}`);
  context.after(() => sql('alter schema rowbell owner to rowbell_owner'));
  assertEnds(await check(member.url), 2, new RegExp(`the login ${member.name} owns the schema rowbell as a member.*create role`));
});

test('a login that gains a right is refused when it connects again', async () => {
  const role = await login(), replica = await portalStart('--database-url', role.url);
  await sql(`grant select on rowbell.events to ${role.name}`);
  await disconnect(role.name);
  await logMatch(replica.daemon, /can read rowbell.events/);
  assert.equal(await replica.daemon.ended, 2);
});

test('a privileged login is allowed only on loopback', async () => {
  assert.equal((await check(url, ['--allow-privileged-login'])).status, 0);
  assertEnds(await check(url, ['--allow-privileged-login', '--listen', '0.0.0.0:0']), 2, /not a loopback address/);
});

test('a missing schema, or a missing right to it, is told with the remedy', async context => {
  assertEnds(await check(new URL('/postgres', portalLogin.url).href), 4, /run `rowbell migrate`/);
  await sql('revoke usage on schema rowbell from public');
  context.after(() => sql('grant usage on schema rowbell to public'));
  assertEnds(await check(portalLogin.url), 4, /grant usage on schema rowbell to t_portal/);
});

test('a sealing key in the environment is reported, and not read', async () => {
  const result = await check(portalLogin.url, [], { ROWBELL_SECRET_KEY_FILE: `${folder}/missing` });
  assertEnds(result, 0, /level=warn .*ROWBELL_SECRET_KEY_FILE.*never uses the sealing key/);
});

test('a wrong flag is named', async () => {
  for (const [flag, value, status, words] of [
    ['--colour', 'red', 2, 'six hex digits'],
    ['--return-url', 'javascript:alert(1)', 2, 'http'],
    ['--allow-origin', '*', 2, 'takes an origin'],
    ['--database-connections', '1', 2, 'from 2 to 64'],
    ['--logo', `${folder}/missing`, 1, 'No such file'],
    ['--logo', file('text.png', 'not an image'), 2, 'not a PNG'],
    ['--logo', file('large.svg', '<svg>'.padEnd(256 * 1024 + 1)), 2, 'larger than'],
  ]) assertEnds(await check(portalLogin.url, [flag, value]), status, new RegExp(`${flag} .*${words}`));
});

test('the brand comes from the flags, and a logo cannot run scripts', async () => {
  const brandOf = async replica => (await fetch(`${replica.url}/brand.json`)).json();
  assert.deepEqual(await brandOf(portal), { name: 'Webhooks', colour: null, logo: false, origins: [] });
  assert.equal((await fetch(`${portal.url}/logo`)).status, 404);
  const replica = await portalStart('--name', 'A "shop"', '--color', '#00aa77', '--logo', file('logo', '<svg/>'), '--allow-origin', 'https://a.example');
  assert.deepEqual(await brandOf(replica), { name: 'A "shop"', colour: '#00aa77', logo: true, origins: ['https://a.example'] });
  const logo = await fetch(`${replica.url}/logo`);
  assert.deepEqual([logo.headers.get('content-type'), await logo.text()], ['image/svg+xml', '<svg/>']);
  assert.match(logo.headers.get('content-security-policy'), /sandbox$/);
});

test('only allowed origins may frame the page and call the API', async () => {
  const replica = await portalStart('--allow-origin', 'https://a.example,https://b.example');
  const policyOf = async ({ url: page }) => (await fetch(page)).headers.get('content-security-policy');
  assert.match(await policyOf(portal), /script-src 'self';.* frame-ancestors 'none'$/);
  assert.match(await policyOf(replica), /frame-ancestors https:\/\/a.example https:\/\/b.example$/);
  const preflight = await replica.request(null, 'OPTIONS', '/endpoints', undefined, { origin: 'https://b.example' });
  assert.equal(preflight.status, 204);
  assert.match(preflight.headers.get('access-control-allow-headers'), /Authorization.*Idempotency-Key/);
  for (const [origin, allowed] of [['https://b.example', 'https://b.example'], ['https://c.example', null]]) {
    for (const sent of [token, null]) {
      const { headers } = await replica.request(sent, 'GET', '/session', undefined, { origin });
      assert.deepEqual([headers.get('access-control-allow-origin'), headers.get('access-control-allow-credentials')], [allowed, null]);
    }
  }
});

for (const [what, status, code, ...request] of [
  ['an unknown path', 404, 'not_found', 'GET', '/endpoints/'],
  ['an unknown method', 405, 'method_not_allowed', 'PUT', '/endpoints'],
  ['a body over 64 KiB', 413, 'too_large', 'POST', '/endpoints', '{}'.padEnd(65537)],
  ['a body of 64 KiB without a URL', 422, 'invalid', 'POST', '/endpoints', '{}'.padEnd(65536)],
  ['a long URL', 414, 'too_large', 'GET', `/${'a'.repeat(17000)}`],
  ['a NUL in the path', 400, 'malformed', 'GET', '/endpoints/a%00'],
  ['a path that is not UTF-8', 404, 'not_found', 'GET', '/endpoints/%ff'],
  ['a query that is not UTF-8', 400, 'malformed', 'GET', '/endpoints?a=%ff'],
  ['an unknown parameter', 422, 'invalid', 'GET', '/endpoints?limit=1'],
  ['a query that repeats the path', 400, 'malformed', 'GET', '/endpoints/a?endpoint=b'],
  ['a body that is not UTF-8', 400, 'malformed', 'POST', '/endpoints', Buffer.from('"\xff"', 'latin1')],
  ['a NUL after the body', 400, 'malformed', 'POST', '/endpoints', '{}\0'],
  ['an escaped NUL', 400, 'malformed', 'POST', '/endpoints', { url: '\0' }],
  ['a repeated member', 400, 'malformed', 'POST', '/endpoints', '{"url": 1, "url": 2}'],
  ['a deep body', 400, 'malformed', 'POST', '/endpoints', `{"url": ${'['.repeat(30000)}${']'.repeat(30000)}}`],
  ['a number that PostgreSQL cannot hold', 400, 'malformed', 'POST', '/endpoints', '{"batch_size": 1e999999999}'],
  ['a key that is not UTF-8', 400, 'malformed', 'POST', '/endpoints', {}, { 'idempotency-key': '\xff' }],
]) test(`${what} is a problem with status ${status}`, async () => assertProblem(await portal.request(token, ...request), status, code));

test('pipelined requests are answered in order', async () => {
  const socket = connect(new URL(portal.url).port, '127.0.0.1'), fresh = (await link('acme')).token;
  const request = (path, sent) => `GET /api/v1${path} HTTP/1.1\r\nHost: portal\r\nAuthorization: Bearer ${sent}\r\n\r\n`;
  socket.write([request('/session?%', fresh), request('/session', madeUpToken()), request('/session', token),
    request('/endpoints/none', token), 'BREW '].join(''));
  assert.deepEqual((await text(socket)).match(/(?<=HTTP\/1.1 )\d+/g), ['400', '401', '200', '404', '501']);
});

test('without its database, the portal answers 503 and recovers', async () => {
  const role = await login(), replica = await portalStart('--database-url', role.url);
  const untilReadiness = status => until(`/readyz to be ${status}`, async () => (await fetch(`${replica.admin}/readyz`)).status === status);
  assert.equal((await replica.request(token, 'GET', '/session')).status, 200);
  assert.equal(await replica.metric('rowbell_portal_database_connections'), 1);
  await sql(`alter role ${role.name} nologin`);
  await disconnect(role.name);
  await untilReadiness(503);
  for (const sent of [token, (await link('acme')).token]) assertProblem(await replica.request(sent, 'GET', '/session'), 503, 'unavailable');
  for (const [path, status] of [['/', 200], ['/healthz', 200], ['/readyz', 503]]) assert.equal((await fetch(replica.url + path)).status, status);
  assert.equal(await replica.metric('rowbell_portal_requests_total{operation="get_session",status="5xx"}'), 2);
  await sql(`alter role ${role.name} login`);
  await untilReadiness(200);
  assert.equal((await replica.request(token, 'GET', '/session')).status, 200);
});

test('the portal works through a transaction pooler', async () => {
  const direct = new URL(portalLogin.url), port = await freePort();
  const settings = file('pgbouncer.ini', [
    '[databases]', `* = host=${direct.hostname} port=${direct.port} user=${direct.username} password=${direct.password}`,
    '[pgbouncer]', 'listen_addr = 127.0.0.1', `listen_port = ${port}`, 'unix_socket_dir =', 'auth_type = any',
    'pool_mode = transaction', 'default_pool_size = 1'].join('\n'));
  await logMatch(programStart('pgbouncer', [...process.getuid() === 0 ? ['-u', 'postgres'] : [], settings]), /process up/);
  const replica = await portalStart('--database-url', Object.assign(direct, { port }).href);
  await Promise.all(['a', 'b', 'c', 'd'].map(async customer => {
    const answer = await replica.request((await link(customer)).token, 'POST', '/endpoints', { url: receiver.url, types: ['orders.*'] });
    assert.equal(answer.status, 201);
  }));
  replica.daemon.kill('SIGTERM'); // a newer pooler waits for its clients before it ends
  await replica.daemon.ended;
});
