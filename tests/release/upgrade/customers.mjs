// What schema 41 added, in use: the portal, OAuth2, batches, schemas of types, kept answers and a renamed column.
import assert from 'node:assert/strict';
import { eventually } from './installation.mjs';
import { OAUTH_CLIENT } from './receiver.mjs';

const SENT_SCHEMA = { type: 'object', properties: { number: { type: 'integer' } }, required: ['number'] };
const ENDPOINT_KEY = 'the first endpoint';

// Returns { status, answer } of a request to the portal at the address `portal`.
export async function askPortal(portal, token, route, body, idempotencyKey) {
  const [method, path] = route.split(' ');
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  if (idempotencyKey) headers['idempotency-key'] = idempotencyKey;
  const response = await fetch(`http://${portal}/api/v1${path}`, { method, headers, body: JSON.stringify(body) });
  return { status: response.status, answer: await response.json() };
}

export async function askOk(...request) {
  const { status, answer } = await askPortal(...request);
  assert.ok(status < 300, `${request[2]}: ${status} ${JSON.stringify(answer)}`);
  return answer;
}

// Each invoice's amount is ten times its id. Odd ones belong to the customer.
const bill = (shop, ...ids) => shop.sql('app', `
  insert into invoices
    select id, case id % 2 when 1 then 'hooli' else 'globex' end, id * 10 from unnest('{${ids}}'::int[]) id`);

const link = async shop => (await shop.sql('app', `
  select token, id from rowbell.portal_link('https://hooks.example', 'hooli', '{invoices.*}', include => '{amount}',
                                            options => '{"allow_http": true}')`))[0];

// Returns what the customer and the application keep. The customer's endpoint refuses its events until the upgrade.
export async function installCustomers(shop, { origins, secrets, statuses }) {
  await shop.sql('postgres', 'create role portal login; grant usage on schema rowbell to portal');
  await shop.sql('app', `
    create table invoices (id int primary key, tenant text not null, amount int);
    select rowbell.publish_table('invoices', '{"scope": "tenant", "include": ["amount"]}');
    select rowbell.declare_type('invoice.sent', 'An invoice was sent', webhook => true);
    select rowbell.set_type_schema('invoice.sent', '${JSON.stringify(SENT_SCHEMA)}', '{"number": 7}');
    select rowbell.add_schedule('dunning', '0 0 1 1 *', 'invoice.sent', data => '{"number": 0}');
    select rowbell.set_schedule('dunning', '{"latest_only": true}')`);
  for (const [name, flags] of Object.entries({
    batched: '--batch-size 10 --include amount --shapes postgres --scope-in-body',
    authorized: `--oauth-token-url ${origins.http}/token --oauth-client-id ${OAUTH_CLIENT.id} ` +
      '--oauth-client-secret-file -',
  })) {
    const line = `subscription add webhook ${name} ${origins.http}/${name} --type invoices.* --allow-http --json`;
    const added = await shop.rowbell('admin', `${line} ${flags}`, { input: OAUTH_CLIENT.secret });
    secrets[name] = [JSON.parse(added).secret];
  }

  const [{ token }, revoked] = [await link(shop), await link(shop)];
  await shop.sql('app', `select rowbell.revoke_portal_links('hooli', '${revoked.id}')`);
  const request = {
    url: `${origins.http}/hooli`, types: ['invoices.create'], include: ['amount'], description: 'Books',
  };
  const endpoint = await askOk(await shop.start('portal'), token, 'POST /endpoints', request, ENDPOINT_KEY);
  await shop.stop();
  secrets.hooli = [endpoint.secret];
  statuses.hooli = 400;
  await bill(shop, 1);
  return { token, revoked: revoked.token, endpoint: endpoint.id, request };
}

// While no process runs. Leaves jobs for a batch, and a pending event of a column that has been renamed.
export async function useCustomers(shop) {
  await bill(shop, 2, 3);
  await shop.output('relay', ['rowbell-relay', '--once']);
  await shop.sql('app', 'alter table invoices rename amount to cents');
  // A dispatcher would do this. A dump cannot carry a rename that Rowbell has not noticed.
  await shop.sql('admin', 'select rowbell.published_follow()');
  await bill(shop, 4);
}

// After the upgrade, before anything is repaired: the customer reads its failure, and sends that event again.
export async function continueCustomers(shop, portal) {
  const { token, revoked, endpoint, request } = shop.known.customer;
  const ask = (...rest) => askOk(portal, token, ...rest);
  assert.equal((await askPortal(portal, revoked, 'GET /session')).status, 401);
  assert.equal((await ask('POST /endpoints', request, ENDPOINT_KEY)).id, endpoint);
  assert.equal((await ask(`GET /endpoints/${endpoint}`)).description, request.description);

  const attempts = `/endpoints/${endpoint}/attempts`;
  const [{ id }] = (await ask(`GET ${attempts}`)).data;
  const attempt = await ask(`GET ${attempts}/${id}`);
  assert.deepEqual(JSON.parse(attempt.body).data.new, { amount: 10 });
  assert.deepEqual(await shop.values('admin', `
    select answer from rowbell.job_answers('${endpoint}', rowbell.event_seq('${attempt.event_id}'))`), ['answer 400']);
  await ask(`POST ${attempts}/${id}/retry`);
  await bill(shop, 5);
}

// The first invoice was sent before the upgrade, and only the customer refused it.
export async function assertCustomersDelivered(shop) {
  const requests = name => shop.receiver.requests.filter(({ webhook }) => webhook === name);
  const got = (name, part) => requests(name).map(({ event }) => part(event)).sort();
  await eventually(() => assert.deepEqual(got('hooli', ({ data }) => data.new.amount), [10, 30, 50]));
  assert.deepEqual(got('authorized', ({ data }) => data.key), ['2', '3', '4', '5']);
  assert.deepEqual(got('batched', ({ scope, data }) => `${data.new.amount} ${scope}`),
    ['20 globex', '30 hooli', '40 globex', '50 hooli']);
  assert.ok(requests('batched').every(({ isBatch }) => isBatch));

  assert.deepEqual(await shop.sql('app', `select schema, example from rowbell.describe_types(types => '{invoice.sent}')
                                           where type = 'invoice.sent'`),
    [{ schema: SENT_SCHEMA, example: { number: 7 } }]);
}
