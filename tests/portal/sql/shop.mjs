// An application with two tenants, whose customers call rowbell.portal_request as the portal does.
import assert from 'node:assert/strict';
import pg from 'pg';
import { until, world } from '../../support/world.mjs';
import { openReceiver } from '../../support/receiver.mjs';

export const HANG = { timeout: 300_000 };
const PROGRAMS = [['rowbell-relay'], ['rowbell-dispatcher', '--lanes', 'webhook,index',
  '--allow-egress', '127.0.0.1/32', '--allow-customer-egress', '127.0.0.1/32']];
const SCHEMA = `set client_min_messages = error;
  do $$ begin
    create role shop in role rowbell_app; create role blue in role shop; create role stranger in role rowbell_app;
    create role support in role rowbell_operator; create role portal;
  exception when duplicate_object then null; end $$;
  create table orders (id int primary key, tenant text, total int, margin int);
  grant select on orders to shop;
  select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["total", "margin"], "webhook": true}');
  select rowbell.declare_type('audit.seen', webhook => true), rowbell.declare_type('audit.private')`;

async function receiverFor(t) {
  const receiver = { status: 200, got: [], ids: [] };
  const { url } = await openReceiver(t, ({ path, headers, body }) => {
    receiver.got.push({ path, ...JSON.parse(body) });
    receiver.last = { body, headers };
    receiver.ids.push(headers['webhook-id']);
    return [receiver.status, {}, 'said the receiver'];
  });
  return Object.assign(receiver, { url });
}

export async function shop(t, { delivers = false } = {}) {
  const clients = [], warnings = [], hints = [];
  t.after(() => Promise.all(clients.map(client => client.end())));
  const site = await world(t, SCHEMA, delivers ? PROGRAMS : [], { prepared: true }), receiver = await receiverFor(t);
  const as = async role => {
    const client = new pg.Client({ connectionString: site.superuserUrl, options: `-c role=${role}` });
    clients.push(client.on('notice', ({ message }) => warnings.push(message)));
    await client.on('notification', ({ payload }) => hints.push(payload)).connect();
    return async (text, ...values) => (await client.query(text, values)).rows;
  };
  const [admin, app, portal] = await Promise.all(['you', 'shop', 'portal'].map(as));

  const link = async (customer, { by = app, options, ...more } = {}) => {
    const given = { url: 'https://hooks.example', customer, types: ['orders.*'], include: ['total'], ...more,
      options: { allow_http: true, ...options } };
    const [made] = await by(`select * from rowbell.portal_link(${Object.keys(given).map((key, i) => `${key} => $${i + 1}`)})`,
      ...Object.values(given));
    const call = async (operation, parameters = {}, body = null, { key, session = portal } = {}) => {
      const [row] = await session('select * from rowbell.portal_request($1, $2, $3, $4, $5)', made.token, operation, parameters, body, key);
      return { ...row, answer: JSON.parse(row.answer) };
    };
    const ok = async (...request) => {
      const { status, answer, reason } = await call(...request);
      assert.ok(status < 300, `${request[0]}: ${JSON.stringify(answer)} ${reason}`);
      return answer;
    };
    const usual = { url: `${receiver.url}/${customer}`, types: ['orders.*'] };
    return { ...made, call, ok, usual,
      code: async (...request) => (await call(...request)).answer?.code,
      add: async members => ({ endpoint: (await ok('add_endpoint', {}, { ...usual, ...members })).id }),
      ids: async () => (await ok('list_endpoints')).data.map(({ id }) => id),
      attempts: async (at, count) => {
        let data;
        await until(`${count} attempts`, async () => ({ data } = await ok('list_attempts', at)).data.length >= count);
        return data;
      } };
  };
  const settled = () => until('all is sent', async () => (await admin(`select from rowbell.events where fanned_out_at is null union all
    select from rowbell.endpoint_tests union all
    select from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id and s.kind = 'webhook'`)).length === 0);
  return { ...site, as, admin, app, link, receiver, warnings, hints, settled };
}
