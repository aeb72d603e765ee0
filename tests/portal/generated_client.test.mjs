// OpenAPI Generator's Python client reads the portal's answers. routes.test.mjs checks that they fit the document, so the client
// also gets each form of answer that the document allows. A new route or member takes part by itself.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { after, before, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { fixtureStart, madeUpToken, until } from './fixture.mjs';
import { document, operations, resolve } from './openapi.mjs';

const { ROWBELL_TEST_OPENAPI_GENERATOR: home } = process.env;
assert.ok(home, 'run this with dev/test --suite generated_client');

const { portal, receiver, link, sql, stop } = await fixtureStart();
const folder = mkdtempSync(`${tmpdir()}/rowbell-client-`);
const run = (program, ...words) => promisify(execFile)(`${home}/bin/${program}`, words,
  { cwd: folder, env: { ...process.env, PYTHONPATH: folder, no_proxy: '*', JAVA_TOOL_OPTIONS: '-XX:TieredStopAtLevel=1' } });

before(async () => {
  writeFileSync(`${folder}/openapi.json`, JSON.stringify(document));
  await run('openapi-generator-cli', 'generate', '-g', 'python', '-i', 'openapi.json');
});
after(async () => {
  rmSync(folder, { recursive: true });
  await stop();
});

// Describes a call with the document's example, for generated_client.py.
function callOf({ name, method, path, example }, host, token, status, ids = { endpoint: 'none', attempt: '1', event: FORMATS.uuid[0] }) {
  const given = Object.fromEntries(Object.entries(ids).filter(([key]) => path.includes(`{${key}}`)));
  if (example) {
    const model = document.paths[path][method.toLowerCase()].requestBody.content['application/json'].schema.$ref.split('/').at(-1);
    given[model.replace(/\B[A-Z]/g, '_$&').toLowerCase()] = { ...example, ...example.url && { url: receiver.url } };
  }
  return { operation: name, status, host, arguments: given, token };
}

async function assertRead(calls) {
  writeFileSync(`${folder}/calls.json`, JSON.stringify(calls));
  await run('python', fileURLToPath(new URL('generated_client.py', import.meta.url)), 'calls.json');
}

const FORMATS = { 'date-time': ['2030-01-31T14:05:00.12+00:00', '2030-01-31T14:05:00+00:00'], uuid: ['019ac2b1-5d1f-7000-8000-00000000002a'] };

// Returns values of a schema, among which each member has each of its types and choices.
function samples(node) {
  const schema = resolve(node);
  const properties = Object.assign({}, ...(schema.allOf ?? [schema]).map(part => resolve(part).properties));
  const members = Object.entries(properties).map(([name, member]) => [name, samples(member)]);
  const objects = Array.from({ length: Math.max(0, ...members.map(([, values]) => values.length)) },
    (_, i) => Object.fromEntries(members.map(([name, values]) => [name, values[i % values.length]])));
  const byType = {
    object: objects.length > 0 ? objects : [{}, { a: [null] }],
    array: [[], schema.items ? samples(schema.items) : [1, 'a']],
    string: FORMATS[schema.format] ?? (schema.pattern ? ['1'] : ['', 'ü']),
    integer: [schema.minimum ?? 0], number: [1, 1.5], boolean: [true, false], null: [null],
  };
  return schema.enum ?? [schema.type ?? (schema.allOf ? 'object' : Object.keys(byType))].flat().flatMap(type => byType[type]);
}

test('the client reads the success and the errors of every route', async () => {
  await sql("select rowbell.declare_type('audit.seen', webhook => true)");
  receiver.answer = () => [400, 'no such order'];
  const host = `${portal.url}/api/v1`, calls = [];
  for (const [customer, defaults] of [['acme', {}], ['globex', { body: '{"sum": "{{data.new.total}}"}' }]]) {
    const { token } = await link(customer, { types: ['orders.*', 'audit.*'],
      options: { allow_pull: true, defaults: { ...defaults, statuses: { 400: 'reject' } } } });
    const endpoint = (await portal.request(token, 'POST', '/endpoints', { url: receiver.url, types: ['orders.*'] })).body.id;
    await sql('insert into orders (tenant) values ($1)', [customer]);
    const { id: attempt, event_id: event } =
      await until('an attempt', async () => (await portal.request(token, 'GET', `/endpoints/${endpoint}/attempts`)).body.data[0]);
    const pull = (await portal.request(token, 'POST', '/endpoints', { kind: 'pull', types: ['orders.*'] })).body;
    await sql('insert into orders (tenant) values ($1)', [customer]);
    // The retry comes before the replay, which would queue its event, and the removal comes last.
    for (const operation of [...operations].reverse().sort((a, b) => (a.method === 'DELETE') - (b.method === 'DELETE'))) {
      if (operation.name === 'receive') {
        calls.push(callOf(operation, host, pull.secret, 200, { endpoint: pull.id }));
        continue;
      }
      calls.push(callOf(operation, host, token, Number(Object.keys(operation.responses)[0]), { endpoint, attempt, event }));
      if (operation.responses[404]) calls.push(callOf(operation, host, token, 404));
    }
  }
  await assertRead([...calls, ...operations.map(operation => callOf(operation, host, madeUpToken(), 401))]);
});

test('the client reads each form of answer that the document allows', async t => {
  // The mock gives the answer that the token describes.
  const mock = createServer({ maxHeaderSize: 1 << 24 }, (request, response) => {
    const { status, type, body } = JSON.parse(request.headers.authorization.slice('Bearer '.length));
    request.resume().on('end', () => response.writeHead(status, { 'content-type': type, connection: 'close' }).end(JSON.stringify(body)));
  });
  await once(mock.listen(0, '127.0.0.1'), 'listening');
  t.after(() => mock.close());
  const host = `http://127.0.0.1:${mock.address().port}`;
  await assertRead(operations.flatMap(operation => Object.entries(operation.responses).flatMap(([key, response]) => {
    const status = { '4XX': 431, '5XX': 500 }[key] ?? Number(key);
    return Object.entries(resolve(response).content ?? {}).flatMap(([type, { schema }]) =>
      samples(schema).map(body => callOf(operation, host, JSON.stringify({ status, type, body }), status)));
  })));
});
