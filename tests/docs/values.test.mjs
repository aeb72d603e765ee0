// The commands of docs/events/row-values.md, docs/events/schema-changes.md and the formats in docs/delivery/webhooks.md, with a real receiver.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { HTTP } from 'cloudevents';
import { Webhook } from 'standardwebhooks';
import { applying, inNewFolder, steps, toReceiver } from '../support/declarations.mjs';
import { openReceiver } from '../support/receiver.mjs';
import { testEachLogin } from './logins.mjs';
import { blocks, until, world } from '../support/world.mjs';

const ORDERS = `create table orders (id int primary key, status text, total numeric); insert into orders values (7, 'open', 5), (8, 'open', 6)`;
const PROGRAMS = [['rowbell-relay'], ['rowbell-dispatcher', '--allow-egress', '127.0.0.1']];
const IDLE = 'select not exists (select from rowbell.job_states) and not exists (select from rowbell.events where fanned_out_at is null)';
const SECRET = `whsec_${'a'.repeat(42)}A=`;
const TRACE = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';

/**
 * `here` points the URLs of a script at the receiver.
 * @param {import('node:test').TestContext} t
 */
async function receiver(t) {
  const { url, requests } = await openReceiver(t);
  return { requests, url, here: (/** @type {string} */ script) => script.replace(/https:\/\/[a-z.]+(\/\w+)/g, `${url}$1 --allow-http`) };
}

/**
 * Returns a function for each block of a page, which runs that block. The page's webhook gets the address of `url`.
 * @param {import('node:test').TestContext} t
 * @param {string} page
 * @param {{sh: (script: string) => string, sql: (statements: string) => string}} database
 * @param {string} url
 */
function runnersOf(t, page, { sh, sql }, url) {
  const enter = inNewFolder(t, '');
  return steps(page).map(({ language, input }) => () => language === 'sql' ? sql(input) : sh(enter + toReceiver(input, url)));
}

testEachLogin('docs/events/row-values.md: a webhook only when an order becomes paid, and who did it', async (t, login) => {
  const { sh, sql } = await world(t, ORDERS, PROGRAMS, login);
  const { requests, url } = await openReceiver(t);
  const [wish, addContext, write, ...others] = runnersOf(t, 'docs/events/row-values.md', { sh, sql }, url);
  assert.equal(others.length, 0, 'each block is run here');
  assert.ok(blocks('docs/events/row-values.md', 'yaml')[0].trim().split('\n').length < 10);
  wish();
  sql(`update orders set total = 9; update orders set status = 'paid' where id = 7; update orders set total = 10`);
  await until('the order is sent', () => requests.length === 1 && sql(IDLE) === 't');
  addContext();
  write();
  await until('the second order is sent', () => requests.length >= 2 && sql(IDLE) === 't');

  assert.equal(requests.length, 2);
  const [paid, traced] = requests;
  const { data } = JSON.parse(paid.body), printed = JSON.parse(blocks('docs/events/row-values.md', 'json')[0]);
  assert.equal(data.version.length, printed.version.length);
  assert.deepEqual(data, { ...printed, version: data.version });
  assert.deepEqual(JSON.parse(traced.body).data.context, { actor: 'ann' });
  assert.equal(traced.headers.traceparent, TRACE);
});

test('docs/events/schema-changes.md: what a receiver gets after each migration', { timeout: 300_000 }, async t => {
  const { sh, sql, env } = await world(t, 'create table invoices (id int primary key, status text, total numeric)', [], { roles: false });
  const { requests, url } = await openReceiver(t);
  const [declare, rename, keepName, newName, add, include, fill, exclude, drop, retype, , ...others] =
    runnersOf(t, 'docs/events/schema-changes.md', { sh, sql }, url); // examples.test.mjs runs the block for a superuser
  assert.equal(others.length, 0, 'each block is run here');
  const delivered = async () => {
    await promisify(execFile)('rowbell', ['deliver'], { env });
    return requests.splice(0).map(request => JSON.parse(request.body).data);
  };

  declare();
  rename();
  assert.deepEqual((await delivered()).map(data => data.new), [{ status: 'open', total: 5 }]);
  for (const [runners, values] of [[[keepName], { total: 6 }], [[newName], { amount: 7 }], [[add, include], { amount: 8, note: null }],
    [[fill], { amount: 9, note: 'invoice 1' }], [[exclude, drop], { amount: 10 }]]) {
    for (const run of runners) run();
    sql('update invoices set amount = amount + 1');
    assert.deepEqual((await delivered()).map(data => data.new), [{ status: 'open', ...values }]);
  }
  retype();
  assert.deepEqual((await delivered()).map(data => [data.key, data.op]), [['', 'update']]);
});

test('docs/delivery/webhooks.md: the SDK of CloudEvents reads that format', { timeout: 300_000 }, async t => {
  const { sh, sql } = await world(t, ORDERS, PROGRAMS);
  const { requests, here, url } = await receiver(t), secret = SECRET;
  const bus = blocks('docs/delivery/webhooks.md', 'yaml').find(block => block.includes('format:')) ?? '';
  sh(inNewFolder(t, `export BUS_SECRET=${secret}\n${applying(toReceiver(bus, url), 'tables: {orders: {context: true}}')}`));
  sh(here(`rowbell subscription add webhook edge https://edge.example/hook --type 'orders.*' --format supabase --include id,status`));
  sql(`select rowbell.declare_type('ping', webhook => true)`);
  sh(here(`rowbell subscription add webhook all https://bus.example/all --type '*' --format cloudevents --include status --context`));
  sql(`set local rowbell.traceparent = '${TRACE}'; update orders set status = 'paid' where id = 7; select rowbell.record('ping', '', '[1]')`);
  await until('all are sent', () => requests.length === 4);

  /** @type {(path: string, type: string) => import('cloudevents').CloudEvent<any>} */
  const read = (path, type) => {
    const request = requests.find(it => it.path === path && JSON.parse(it.body).type === type);
    assert.ok(request && HTTP.isEvent(request));
    const event = /** @type {import('cloudevents').CloudEvent<any>} */ (HTTP.toEvent(request));
    assert.ok(event.validate());
    assert.deepEqual([event.id, event.source, event.specversion], [request.headers['webhook-id'], request.headers['webhook-source'], '1.0']);
    if (path === '/events') new Webhook(secret).verify(request.body, request.headers);
    return event;
  };
  const address = read('/events', 'orders.update'), values = read('/all', 'orders.update'), ping = read('/all', 'ping');
  assert.deepEqual([address.subject, address.data, address.traceparent], ['orders/7', { table: 'orders', key: '7', op: 'update' }, undefined]);
  assert.equal(Date.parse(address.time ?? ''), Number(sql(`select floor(extract(epoch from occurred_at) * 1000) from rowbell.events where key = '7'`)));
  assert.deepEqual([values.data.new, values.traceparent], [{ status: 'paid' }, TRACE]);
  assert.deepEqual([ping.subject, ping.data, ping.traceparent], [undefined, [1], TRACE]);
  const { rowbell, ...supabase } = JSON.parse(requests.find(it => it.path === '/hook')?.body ?? '');
  assert.deepEqual(supabase, { type: 'UPDATE', schema: 'public', table: 'orders', record: { id: 7, status: 'paid' }, old_record: { id: 7, status: 'open' } });
  assert.deepEqual(rowbell.changed, ['status']);
});

test('docs/delivery/webhooks.md: a request names its tenant, in each format', { timeout: 300_000 }, async t => {
  const { sh, sql } = await world(t, ORDERS, PROGRAMS);
  const { requests, here } = await receiver(t);
  const formats = ['rowbell', 'cloudevents', 'supabase', 'hasura'], tenant = 'é "%\r\nx: y';
  const add = (/** @type {string} */ name, flags = '') =>
    sh(here(`rowbell subscription add webhook ${name} https://a.example/${name} --type 'orders.*' ${flags}`));
  sh('rowbell publish orders --scope status --include total');
  const secrets = formats.map(name => add(name, `--format ${name} --include total --scope-in-body`).match(/whsec_\S+/));
  add('plain', "--header 'scope: mine'");
  add('single', '--scope acme');
  sql(`insert into orders values (1, 'acme'), (2, '${tenant}'), (3, null); truncate orders`);
  await until('all are sent', () => sql(IDLE) === 't');

  const got = (/** @type {string} */ name) => requests.filter(it => it.path === `/${name}`);
  const scopes = (/** @type {string} */ name) =>
    Object.fromEntries(got(name).map(it => [it.headers['webhook-scope'] ?? 'none', JSON.parse(it.body).scope]));
  const encoded = encodeURIComponent(tenant);
  for (const [i, name] of formats.entries()) {
    const none = name === 'cloudevents' ? undefined : null;
    assert.deepEqual(scopes(name), { acme: 'acme', [encoded]: tenant, '*': '*', none });
    for (const { body, headers } of got(name)) new Webhook(String(secrets[i])).verify(body, headers);
  }
  assert.deepEqual(scopes('plain'), { acme: 'acme', [encoded]: tenant, '*': '*', none: null });
  assert.equal(got('plain')[0].headers.scope, 'mine');
  assert.deepEqual(Object.keys(scopes('single')), ['none']);
  assert.deepEqual(got('single').map(it => JSON.parse(it.body).scope).sort(), ['*', 'acme']);
  assert.deepEqual(got('rowbell').filter(it => it.body.split('"scope"').length !== 2), [], 'the flag adds no second member');
});
