// What schema 35 added, in use: a managed file, row values, joins, a broker, timers, and a backfill that is under way.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { eventually } from './installation.mjs';
import { assertPlansNet, statusOf } from './shop.mjs';

// The dump has this address, and loading replaces it. The broker is paused until then.
export const BROKER_URL = 'redis://127.0.0.1:1';
export const FEATURE_EVENT = new RegExp('^(orders|books|authors|reminder|invoices?|parcels|labels|visa|deals?|items|claims?|photos|' +
  'quotes?|boards|cards?|tags|letter|shelf|shelves|volumes|notice|bid|carts?|cart_lines|crates?|bottles)\\.');
const FEATURE_SECRETS = Object.fromEntries(['paid', 'copy'].map(name => [name, [`whsec_${'A'.repeat(43)}=`]]));
const EXISTING_ORDERS = 50;

const FILE = `
tables:
  orders: {scope: tenant, include: [status, total], context: true}
  authors:
  books: {include: [author_id]}
types:
  reminder.due: {description: A reminder}
schedules:
  yearly: {cron: '0 0 1 1 *', type: reminder.due}
subscriptions:
  paid: {kind: webhook, url: '\${HOOKS}/paid', allow_http: true, secret: '\${SECRET}', types: orders.*,
         include: [status], context: true, condition: '$.new.status == "paid"'}
  copy: {kind: webhook, url: '\${HOOKS}/copy', allow_http: true, secret: '\${SECRET}', types: orders.create, include: [total]}
  bus: {kind: redis, url: '\${BROKER}', types: orders.update, include: [status], topic: 'upgrade.{table}'}
  library: {kind: index, target: postgres, types: books.*, columns: [title], join: [authors.name]}
  reminders: {kind: worker, types: reminder.due}
`;

function withFile(shop, line, origins, broker) {
  writeFileSync(`${shop.directory}/rowbell.yaml`, FILE);
  return shop.rowbell('app', line, { status: statusOf(shop, line), variables: { HOOKS: origins.http, BROKER: broker, SECRET: FEATURE_SECRETS.paid[0] } });
}

const pay = (shop, id) => shop.sql('app', `set local rowbell.context = '{"user": ${id}}'; update orders set status = 'paid' where id = ${id}`);

export async function installFeatures(shop, { origins, secrets }) {
  Object.assign(secrets, FEATURE_SECRETS);
  await shop.sql('app', `
    create table orders (id int primary key, tenant text not null, status text, total int);
    create table authors (id int primary key, name text);
    create table books (id int primary key, author_id int references authors, title text);
    create index on books (author_id);
    insert into orders select i, 'globex', 'open', i from generate_series(1, ${EXISTING_ORDERS}) i;
    insert into authors values (1, 'first'); insert into books values (1, 1, 'Bells')`);
  if (shop.roles) {
    await shop.sql('admin', `grant select on orders, authors, books to rowbell_dispatcher; grant execute on function rowbell.add_broker to app`);
  }
  await withFile(shop, 'apply', origins, BROKER_URL);
  await shop.sql('app', `select rowbell.set_subscription_state('bus', 'paused')`);
}

// While no process runs. Leaves jobs with values, pending events, timers, and a backfill that has queued its first rows.
export async function useFeatures(shop) {
  await pay(shop, 1);
  await shop.output('relay', ['rowbell-relay', '--once']);
  await pay(shop, 2);
  await shop.sql('app', `
    update authors set name = 'renamed';
    select rowbell.record_at(now(), 'reminder.due', 'now'), rowbell.record_at(now() + '1 year', 'reminder.due', 'later', key => 'later');
    select rowbell.backfill('copy')`);
  const queued = () => shop.values('postgres', `select count(*)::int from rowbell.events where op is null and key is not null`);
  while ((await queued())[0] === 0) await shop.sql('dispatcher', 'select rowbell.backfill_step()');
  assert.ok((await queued())[0] < EXISTING_ORDERS, 'the backfill is under way');
}

const redis = (shop, ...words) => shop.output('app', ['redis-cli', '-u', process.env.ROWBELL_TEST_REDIS, ...words]);

// After the upgrade, before the processes start.
export async function continueFeatures(shop) {
  assertPlansNet(shop, await withFile(shop, 'plan --json', shop.receiver.origins, process.env.ROWBELL_TEST_REDIS), 'books', 'orders');
  await shop.sql('app', `select rowbell.set_broker('bus', '{"topic": "upgrade.${shop.port}"}'), rowbell.set_subscription_state('bus', 'active')`);
  await redis(shop, 'del', `upgrade.${shop.port}`);
  await pay(shop, 3);
}

export async function assertFeaturesDelivered(shop) {
  await eventually(async () => assert.deepEqual(await shop.sql('postgres', `
    select from rowbell.backfills union all select from rowbell.timers where due_at < now()
    union all select from rowbell.events where fanned_out_at is null
    union all select from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id where s.kind not in ('worker', 'pull')`), []));
  const bodies = name => shop.receiver.requests.filter(({ webhook }) => webhook === name).map(({ event }) => event);
  assert.deepEqual(bodies('paid').map(({ data, context }) => [data.key, data.old.status, data.new.status, context ?? data.context]).sort(),
    [1, 2, 3].map(id => [`${id}`, 'open', 'paid', { user: id }]));

  const reads = bodies('copy').filter(({ type }) => type === 'rowbell.backfill.read');
  assert.deepEqual(reads.map(({ data }) => data.new.total).sort((a, b) => a - b), Array.from({ length: EXISTING_ORDERS }, (_, i) => i + 1));
  assert.equal(bodies('copy').at(-1).data.rows, EXISTING_ORDERS);

  const messages = (await redis(shop, 'xrange', `upgrade.${shop.port}`, '-', '+')).split('\n').filter(line => line.startsWith('{'));
  assert.deepEqual(messages.map(text => JSON.parse(text).data).map(data => `${data.key} ${data.new.status}`).sort(), ['1 paid', '2 paid', '3 paid']);

  const [book] = await shop.values('app', `select document from rowbell.search_documents('bells',
    all_scopes => true) where name = 'books'`);
  assert.deepEqual(book, { title: 'Bells', authors: { name: 'renamed' } });

  assert.deepEqual(await shop.values('app', `select subject from rowbell.find_timer(key => 'later')
                                             union all select subject from rowbell.find_timer(key => 'yearly')`), ['later', 'yearly']);
  assert.deepEqual(await shop.values('app', `select subject from rowbell.worker_fetch('reminders', 10)`), ['now']);
}
