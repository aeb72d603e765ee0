// The tenant `a` as a customer of the portal. Its endpoint has the owner that applies the file, and must outlive each deploy.
import assert from 'node:assert/strict';
import { until } from '../../support/world.mjs';
import { OBJECT_TYPE } from './objects.mjs';
import { TRACKED_TYPES } from './tracked.mjs';

// Returns the endpoint's id, a repair, a check that takes the bodies which the tenant's own webhook has got, and its end.
export async function addCustomer(site) {
  const [{ token }] = await site.deploy(`select token from rowbell.portal_link('https://hooks.example', 'a', '{*}',
    include => '{status}', options => '{"allow_http": true, "replays_per_hour": 10000, "retries_per_hour": 10000, "changes_per_hour": 10000,
      "defaults": {"headers": {"X-Product": "shop"}, "statuses": {"4xx": "reject", "410": "disable"}}}')`);
  async function call(operation, parameters, body = {}) {
    const [{ status, answer }] = await site.partner(
      `select * from rowbell.portal_request('${token}', '${operation}', '${JSON.stringify(parameters)}', '${JSON.stringify(body)}', null)`);
    assert.ok(status < 300 || answer.includes('waits for an earlier one'), `${operation}: ${answer}`);
    return JSON.parse(answer);
  }
  const { id: endpoint } = await call('add_endpoint', {}, { url: `${site.hooks}/customer`, types: ['*'], ordered: true,
    batch_size: 4, oauth_token_url: `${site.hooks}/token`, oauth_client_id: 'a', oauth_client_secret: 'of a' });
  // The link offers only the declared types, so the application adds the row events.
  await site.deploy(`select rowbell.set_webhook('${endpoint}', '{"types": ["*"], "include": ["status"]}')`);

  // Retries the latest failure and sends the other missing events, if there are any.
  async function repair() {
    site.customer.rejects = false;
    if ((await call('get_endpoint', { endpoint })).failed_events === 0) return;
    const { data: [{ id: attempt }] } = await call('list_attempts', { endpoint, failed: 'true' });
    await call('retry_attempt', { endpoint, attempt });
    for (let cursor; cursor !== null;) cursor = (await call('replay', { endpoint }, { cursor })).next_cursor;
  }

  // The customer's log also has the removed endpoints of earlier stories.
  const hasArrived = ({ endpoint_id, state }) => endpoint_id === endpoint && state === 'delivered';

  async function check(expected) {
    const { data: logged } = await call('list_events', {});
    const got = new Map(site.requests.filter(({ path }) => path === '/customer').map(({ body }) => [body.id, body]));
    assert.deepEqual(logged.filter(({ id, deliveries }) => deliveries.some(hasArrived) && !got.has(id)), []);
    assert.deepEqual(expected.filter(({ id, type, data }) => !type.startsWith('rowbell.') && data.key !== '' && !got.has(id)), []);
    assert.deepEqual([...got.values()].filter(({ data }) => Object.keys({ ...data.old, ...data.new }).some(name => name !== 'status')), []);
    const listed = new Set();
    for (let cursor; cursor !== null;) {
      const page = await call('list_attempts', { endpoint, cursor, failed: 'false' });
      for (const attempt of page.data) listed.add(attempt.event_id);
      cursor = page.next_cursor;
    }
    assert.deepEqual(listed, new Set(got.keys()));
    const { data: types } = await call('list_types', {});
    assert.doesNotMatch(JSON.stringify(types.filter(({ type }) => ![OBJECT_TYPE, ...TRACKED_TYPES].includes(type))), /"(total|card)"/);
  }

  // The receiver asks to be disabled. Its owner's worker hears of that, and no stranger's.
  async function leave() {
    const addWorker = (name, scope) => `select rowbell.add_worker('${name}', '{rowbell.subscription.*}', ${scope});`;
    await site.deploy(addWorker('told', "'a'"));
    await site.partner(addWorker('untold', "'a'") + addWorker('untold-all', 'all_scopes => true'));
    site.customer.isGone = true;
    await site.deploy("select rowbell.record('due', 'the end', scope => 'a')");
    let told;
    await until('the owner is told', async () =>
      (told = await site.deploy("select scope, data from rowbell.worker_fetch('told', 9)")).length > 0, 3);
    const data = { subscription: endpoint, customer: 'a', scope: 'a', class: 'http_4xx', reason: 'the receiver said so' };
    assert.deepEqual(told, [{ scope: 'a', data }]);
    assert.deepEqual(await site.partner("select from unnest('{untold,untold-all}'::text[]) w, rowbell.worker_fetch(w)"), []);
  }
  return { endpoint, repair, check, leave };
}
