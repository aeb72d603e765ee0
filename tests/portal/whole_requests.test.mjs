// Two products keep their published requests for endpoints that customers add in the portal. The schemas are small
// stand-ins. Each comparison is of all headers and all bytes of the body.
import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { tmpdir } from 'node:os';
import { text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { execFile, execFileSync } from 'node:child_process';
import { promisify } from 'node:util';
import { daemonStart } from '../support/harness.mjs';
import { LONG } from '../support/long.mjs';
import { fixtureStart, until } from './fixture.mjs';

/** @typedef {{path: string, headers: import('node:http').IncomingHttpHeaders, body: string}} Request */

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
const folder = mkdtempSync(`${tmpdir()}/rowbell-requests-`);
execFileSync('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', '/CN=receiver',
  '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', 'key', '-out', 'cert'], { cwd: folder, stdio: 'ignore' });

/** @type {Request[]} */
const requests = [];
const receiver = createServer({ key: readFileSync(`${folder}/key`), cert: readFileSync(`${folder}/cert`) }, async (request, response) => {
  requests.push({ path: String(request.url), headers: request.headers, body: await text(request) });
  response.end();
});
await once(receiver.listen(0, '127.0.0.1'), 'listening');
const host = `127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (receiver.address()).port}`;

const site = await fixtureStart({ deliver: false });
const [{ source }] = await site.sql('select rowbell.source()');
daemonStart('relay');
daemonStart('dispatcher', '--allow-egress', '127.0.0.1', '--allow-customer-egress', '127.0.0.1', '--ca-file', `${folder}/cert`);
after(async () => {
  await site.stop();
  receiver.close().closeAllConnections();
  rmSync(folder, { recursive: true });
});

/** @param {string} file */
async function apply(file) {
  writeFileSync(`${folder}/rowbell.yaml`, file);
  await promisify(execFile)(`${process.env.ROWBELL_TEST_BIN}/cli/rowbell`, ['apply', '--database-url', site.url], { cwd: folder });
}

/**
 * A customer adds an endpoint with a link that has no template.
 * @param {string} customer
 * @param {{types: string[], defaults: object}} offer
 * @param {string[]} types
 */
async function addEndpoint(customer, offer, types) {
  const { token } = await site.link(customer, { types: offer.types, include: [], options: { defaults: offer.defaults } });
  const url = `https://${host}/${customer}`;
  const { status, body: added } = await site.portal.request(token, 'POST', '/endpoints', { url, types });
  assert.equal(status, 201, JSON.stringify(added));
  let seen = 0;
  const own = () => requests.filter(({ path }) => path === `/${customer}`);
  return {
    url, id: String(added.id), secret: String(added.secret), own,
    /** @param {string[]} types */
    choose: async types => assert.equal((await site.portal.request(token, 'PATCH', `/endpoints/${added.id}`, { types })).status, 200),
    /** @type {(write: string) => Promise<Request>} */
    after: async write => {
      await site.sql(write);
      await until(`a request for: ${write}`, () => own().length > seen);
      return own()[seen++];
    },
  };
}

/** @type {(request: Request, headers: object, body: string) => void} */
function assertRequest(request, headers, body) {
  assert.equal(request.body, body);
  assert.match(String(request.headers['webhook-timestamp']), /^\d{10}$/);
  assert.deepEqual({ ...request.headers }, {
    host, accept: '*/*', 'content-type': 'application/json', 'content-length': String(Buffer.byteLength(body)),
    'webhook-source': source, // this and the time are Rowbell's additions
    'webhook-timestamp': request.headers['webhook-timestamp'], ...headers });
}

// The body names the event, has the document with its recipients, and repeats the endpoint's URL. Nothing is signed:
// a header has the secret. Unlike the original's, the time has six digits after the second, and not three.
test('in the manner of Documenso', async () => {
  await site.sql(`create table documents (id int primary key, team text, title text, status text);
    create table signers (id int primary key, document_id int references documents, email text, signed boolean);
    create index on signers (document_id)`);
  /** @type {(event: string, status: string) => string} */
  const type = (event, status) => `
  ${event}:
    webhook: true
    from: documents
    columns: [id, title, status]
    join: [recipients=signers.email, recipients=signers.signed]
    becomes: {status: ${status}}
    body: {event: "{{type}}", payload: "{{data.object}}", createdAt: "{{timestamp}}", webhookEndpoint: "{{endpoint.url}}"}`;
  await apply(`name: signing
tables: {documents: {scope: team}, signers: {}}
types:${type('DOCUMENT_SENT', 'PENDING')}${type('DOCUMENT_COMPLETED', 'COMPLETED')}`);
  const offer = { types: ['DOCUMENT_SENT', 'DOCUMENT_COMPLETED'],
    defaults: { signature: 'secret', signature_header: 'X-Documenso-Secret', headers: { 'User-Agent': 'node' } } };
  const [sales, legal] = [await addEndpoint('sales', offer, ['DOCUMENT_SENT']), await addEndpoint('legal', offer, offer.types)];

  /** @type {(endpoint: typeof sales, write: string, event: string, payload: object) => Promise<void>} */
  const expect = async (endpoint, write, event, payload) => {
    const request = await endpoint.after(write), { createdAt } = JSON.parse(request.body), id = request.headers['webhook-id'];
    assert.match(createdAt, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z$/);
    assert.match(String(id), UUID);
    assertRequest(request, { 'user-agent': 'node', 'x-documenso-secret': endpoint.secret, 'webhook-id': id },
      JSON.stringify({ event, payload, createdAt, webhookEndpoint: endpoint.url }));
  };
  await site.sql(`insert into documents values (1, 'sales', 'Lease "Nord"', 'DRAFT'), (2, 'legal', 'Déclaration', 'DRAFT');
    insert into signers values (1, 1, 'tenant@example.com', false)`);
  const lease = (/** @type {string} */ status, /** @type {boolean} */ signed) =>
    ({ id: 1, title: 'Lease "Nord"', status, recipients: [{ email: 'tenant@example.com', signed }] });
  await expect(sales, "update documents set status = 'PENDING' where id = 1", 'DOCUMENT_SENT', lease('PENDING', false));
  await expect(legal, "update documents set status = 'PENDING' where id = 2", 'DOCUMENT_SENT',
    { id: 2, title: 'Déclaration', status: 'PENDING', recipients: [] });
  await sales.choose(offer.types);
  await expect(sales, "update signers set signed = true; update documents set status = 'COMPLETED' where id = 1",
    'DOCUMENT_COMPLETED', lease('COMPLETED', true));
  assert.deepEqual([sales.own().length, legal.own().length], [2, 1]);
});

// The body names the endpoint and the workspace, and an update tells of one field with its two values. A header has the
// bare HMAC of the body. The original's X-Plane-Event is `issue`, but Rowbell can send only the whole type there.
test('in the manner of Plane', LONG, async () => {
  await site.sql('create table issues (id int primary key, workspace text, name text, priority text)');
  /** @type {(action: string, data: string, activity: string) => string} */
  const body = (action, data, activity) => `body: {event: issue, action: ${action}, webhook_id: "{{endpoint.id}}",
      workspace_id: "{{scope}}", data: ${data}, activity: ${activity}}`;
  const none = '{field: null, new_value: null, old_value: null}';
  await apply(`name: planning
tables: {issues: {scope: workspace}}
types:
  issue.created:
    webhook: true
    from: issues
    track: true
    columns: [id, name, priority]
    operations: [create]
    ${body('created', '"{{data.object}}"', none)}
  issue.prioritized:
    webhook: true
    of: issue.created
    operations: [update]
    condition: $.changed[*] == "priority"
    ${body('updated', '"{{data.object}}"', '{field: priority, new_value: "{{data.object.priority}}", old_value: "{{previous_object.priority}}"}')}
  issue.deleted:
    webhook: true
    of: issue.created
    operations: [delete]
    ${body('deleted', '{id: "{{data.object.id}}"}', none)}`);
  const endpoint = await addEndpoint('studio', { types: ['issue.*'], defaults: {
    signature: 'body', signature_header: 'X-Plane-Signature', signature_prefix: '', id_header: 'X-Plane-Delivery',
    type_header: 'X-Plane-Event', headers: { 'User-Agent': 'Autopilot' } } }, ['issue.*']);

  const nothing = { field: null, new_value: null, old_value: null };
  for (const [write, type, action, data, activity] of /** @type {[string, string, string, object, object][]} */ ([
    ["insert into issues values (7, 'studio', 'Crash', 'low')", 'issue.created', 'created', { id: 7, name: 'Crash', priority: 'low' }, nothing],
    ["update issues set priority = 'urgent'", 'issue.prioritized', 'updated', { id: 7, name: 'Crash', priority: 'urgent' },
      { field: 'priority', new_value: 'urgent', old_value: 'low' }],
    ['delete from issues', 'issue.deleted', 'deleted', { id: 7 }, nothing],
  ])) {
    const request = await endpoint.after(write), delivery = request.headers['x-plane-delivery'];
    const expected = JSON.stringify({ event: 'issue', action, webhook_id: endpoint.id, workspace_id: 'studio', data, activity });
    assert.match(String(delivery), UUID);
    assertRequest(request, { 'user-agent': 'Autopilot', 'x-plane-delivery': delivery, 'x-plane-event': type,
      'x-plane-signature': createHmac('sha256', endpoint.secret).update(expected).digest('hex') }, expected);
  }
});
