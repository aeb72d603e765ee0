// Every route of the OpenAPI document, with each kind of token (G7).
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { Validator } from '@seriousme/openapi-schema-validator';
import { fixtureStart, madeUpToken, until } from './fixture.mjs';
import { assertDocumented, assertProblem, document, operations as all } from './openapi.mjs';

const { portal, portalStart, receiver, link, sql, stop } = await fixtureStart({ flags: ['--log-level', 'debug'] });
after(stop);
receiver.answer = () => [400, 'no such order'];

const operations = all.filter(({ name }) => name !== 'receive'); // it takes a key, and no token: see pull.test.mjs
const named = name => operations.find(operation => operation.name === name);
const tokenOf = async (...words) => (await link(...words)).token;

// Sends the document's example, with the receiver's URL, and checks the answer against the document.
async function call(operation, token, ids, { replica = portal, headers, changes } = {}) {
  const path = operation.path.replace(/{(\w+)}/g, (_, name) => ids[name]);
  const body = operation.example && { ...operation.example, ...operation.example.url && { url: receiver.url }, ...changes };
  const answer = await replica.request(token, operation.method, path, body, headers);
  assertDocumented(operation, answer);
  return answer;
}

// A customer with one endpoint and one failed attempt.
async function customerMake(name) {
  const token = await tokenOf(name, { options: { defaults: { statuses: { 400: 'reject' } } } });
  const endpoint = (await call(named('add_endpoint'), token)).body.id;
  await sql('insert into orders (tenant) values ($1)', [name]);
  const attempt = await until('an attempt', async () => (await call(named('list_attempts'), token, { endpoint })).body.data[0]);
  return { token, endpoint, attempt: attempt.id, event: attempt.event_id };
}

// All that a request could change.
const stateOf = customer => sql(`
  select s::text, (select count(*) from rowbell.events e where e.scope = s.scope) as events,
         array(select j::text from rowbell.job_states j where j.subscription_id = s.id) as jobs
    from rowbell.subscriptions s where s.customer = $1`, [customer]);

let acme, globex;
before(async () => {
  [acme, globex] = await Promise.all(['acme', 'globex'].map(customerMake));
});

// Runs `check` for the operations at once. None may change anything of acme.
async function checkEach(chosen, check) {
  const earlier = await stateOf('acme');
  assert.ok(chosen.length > 0 && earlier.length > 0);
  await Promise.all(chosen.map(operation => check(operation).catch(cause => assert.fail(`${operation.name}: ${cause.message}`))));
  assert.deepEqual(await stateOf('acme'), earlier);
}

const allRefuse = token => checkEach(all, async operation => assertProblem(await call(operation, token, acme), 401, 'invalid_token'));

test('the served document is valid OpenAPI, and has the routes of the process', async () => {
  const served = await (await fetch(`${portal.url}/openapi.json`)).json();
  assert.deepEqual(served, document);
  assert.deepEqual(await new Validator().validate(served), { valid: true });
  const table = readFileSync(new URL('../../portal/routes.c', import.meta.url), 'utf8');
  assert.deepEqual([...table.matchAll(/{"(\w+)",\s+"(\w+)",\s+"(.*)"}/g)].map(row => row.slice(1)),
    all.map(({ name, method, path }) => [name, method, `/${document.servers[0].url}${path}`]));
});

test('the document has only forms that the generators of clients understand', () => {
  JSON.stringify(document, (key, node) => {
    if (key === '$ref') assert.match(node, /^#\/components\/\w+\/\w+$/, 'they follow a $ref only to a whole component');
    assert.ok(!(node?.allOf && node.properties), `${key}: they drop the properties beside an allOf`);
    for (const [name, member] of Object.entries(node?.properties ?? {})) {
      assert.ok(!('default' in member), `${name}: they make a member with a default required`);
      assert.ok([member.type].flat().filter(type => type !== 'null').length === 1, `${name}: they read only one of several types`);
    }
    return node;
  });
  for (const { name, responses } of all) assert.ok(responses['4XX'] && responses['5XX'], `${name}: they read only the errors that it lists`);
  const { NewEndpoint, EndpointChange } = document.components.schemas, { state, allow_new_secret, add_headers, remove_headers } = EndpointChange.properties;
  assert.deepEqual(EndpointChange.properties, { state, allow_new_secret, add_headers, remove_headers, ...NewEndpoint.properties });
});

test('PATCH takes what GET returned, and keeps what GET does not show', async () => {
  const token = await tokenOf('editor');
  const { id } = (await call(named('add_endpoint'), token, {}, { changes: {
    include: ['total'], condition: '$.new.total > 5', headers: { 'x-key': 'k' }, batch_size: 5,
    oauth_token_url: `${receiver.url}/token`, oauth_client_id: 'me', oauth_client_secret: 's' } })).body;
  const send = (method, body) => portal.request(token, method, `/endpoints/${id}`, body);
  const stored = () => sql(`select state, secrets, settings - 'batch_size' as settings, condition
                              from rowbell.subscriptions where name = $1`, [id]);
  for (const [index, state] of ['active', 'paused', 'disabled'].entries()) {
    await sql('update rowbell.subscriptions set state = $2 where name = $1', [id, state]);
    const earlier = await stored(), { body: read } = await send('GET'), changed = { ...read, batch_size: 10 + index };
    assert.deepEqual((await send('PATCH', read)).body, read);
    assert.deepEqual((await send('PATCH', { ...changed, failed_events: 7 })).body, changed);
    assert.deepEqual(await stored(), earlier);
  }
  const { body: read } = await send('GET');
  for (const [field, value] of [['id', acme.endpoint], ['header_names', []], ['secret', 'mine'], ['uri', 'a']]) {
    assert.equal((await send('PATCH', { ...read, [field]: value })).body.field, field);
  }
  assert.deepEqual((await send('PATCH', { ...read, headers: { a: 'b' } })).body.header_names, ['a']);
  assert.equal((await send('PATCH', { ...read, header_names: ['a'], oauth_token_url: null })).body.oauth_client_id, null);
});

test('every route refuses a missing, a malformed and a made-up token', async () => {
  await Promise.all([undefined, `${acme.token}0`, madeUpToken()].map(allRefuse));
});

for (const [kind, end] of [
  ['an expired', id => sql('update rowbell.portal_links set expires_at = now() where id = $1', [id])],
  ['a revoked', id => sql(`select rowbell.revoke_portal_links('acme', $1)`, [id])],
]) {
  test(`every route refuses ${kind} token that has just worked`, () => checkEach(operations, async operation => {
    const { token, id } = await link('acme');
    assert.equal((await call(named('get_session'), token)).status, 200);
    await end(id);
    assertProblem(await call(operation, token, acme), 401, 'invalid_token');
  }));
}

test('a read-only token can read every route, and change nothing', async () => {
  const token = await tokenOf('acme', { rights: 'view' });
  await checkEach(operations, async operation => {
    const answer = await call(operation, token, acme);
    if (operation.method === 'GET') assert.equal(answer.status, 200);
    else assertProblem(answer, 403, 'read_only');
  });
});

for (const [kind, customer, scope] of [['another customer', 'globex', 'globex'], ['another customer of the same scope', 'partner', 'acme']]) {
  test(`for ${kind}, an id is like one that does not exist`, async () => {
    const token = await tokenOf(customer, { scope });
    await checkEach(operations, async operation => {
      const answer = await call(operation, token, acme);
      assert.ok(!JSON.stringify(answer.body).includes(acme.endpoint));
      if (!operation.path.includes('{')) return;
      assertProblem(answer, 404, 'not_found');
      assert.deepEqual(answer.body, (await call(operation, token, { ...acme, endpoint: 'none', event: 'none' })).body);
    });
  });
}

test('a foreign attempt is not found below an own endpoint', () =>
  checkEach(operations.filter(({ path }) => path.includes('{attempt}')), async operation =>
    assertProblem(await call(operation, globex.token, { ...globex, attempt: acme.attempt }), 404, 'not_found')));

test('every route succeeds as documented', () => checkEach(operations, async operation => {
  const customer = operation.method === 'GET' ? acme : await customerMake(operation.name);
  const answer = await call(operation, customer.token, customer);
  assert.ok(answer.status < 300, JSON.stringify(answer.body));
  assert.equal(answer.headers.get('cache-control'), 'no-store');
}));

test('a POST that reaches two replicas at once with one Idempotency-Key acts once', async () => {
  const replicas = [portal, await portalStart()];
  await checkEach(operations.filter(({ method }) => method === 'POST'), async operation => {
    const name = `twice-${operation.name}`, customer = await customerMake(name), headers = { 'idempotency-key': 'one' };
    await call(named('get_session'), customer.token, {}, { replica: replicas[1] });
    const answers = await Promise.all([...replicas, ...replicas].map(replica => call(operation, customer.token, customer, { replica, headers })));
    for (const { status, body } of answers) {
      assert.ok(status < 300, JSON.stringify(body));
      assert.deepEqual({ ...body, secret: null }, { ...answers[0].body, secret: null });
    }
    assert.equal(answers.filter(({ body }) => body.secret).length, 'secret' in answers[0].body ? 1 : 0);
    assertProblem(await call(named('add_endpoint'), customer.token, {}, { headers, changes: { description: 'other' } }), 422, 'key_reused');
    assert.equal((await stateOf(name)).length, operation.name === 'add_endpoint' ? 2 : 1);
  });
});

test('the limits of a link are told with their status and Retry-After', async () => {
  const customer = await customerMake('small');
  const token = await tokenOf('small', { options: { max_endpoints: 1, tests_per_hour: 1 } });
  assertProblem(await call(named('add_endpoint'), token), 409, 'too_many_endpoints');
  assert.equal((await call(named('send_test'), token, customer)).status, 202);
  const refused = await call(named('send_test'), token, customer);
  assertProblem(refused, 429, 'rate_limited');
  assert.ok(refused.headers.get('retry-after') > 60);
});

test('the log has no token and no secret, also of refused input', async () => {
  const token = await tokenOf('careless');
  for (const changes of [{ headers: { 'X-Key': 'hush\n' } }, { headers: 'hush' }, { url: 'ftp://user:hush@127.0.0.1/?hush' }, { oauth_client_secret: ['hush'] }]) {
    assertProblem(await call(named('add_endpoint'), token, {}, { changes }), 422, 'invalid');
  }
  assert.match((await call(named('add_endpoint'), token)).body.secret, /^whsec_/);
  assert.doesNotMatch(portal.daemon.log, /rbp_|whsec_|hush/);
});
