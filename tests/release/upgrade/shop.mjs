// The application in the fixtures: its tables, its subscriptions, what it writes, and what each webhook must get.
import assert from 'node:assert/strict';
import { SINCE } from './releases.mjs';

export const TABLES = `
  create table posts (id text primary key, tenant text not null, title text, views int, deleted_at timestamptz);
  create table "Order Lines" (basket int, article text, note text, primary key (basket, article));
  create table visits (id int primary key) partition by range (id);
  create table visits_early partition of visits for values from (0) to (100);
  create table accounts (id serial primary key);
  create table notes (body text);
  create table counters (id int primary key);
  create table tasks (id int primary key, tenant text, project text);
  create table drafts (id int primary key)`;

// `since` is the first schema version that has the feature.
export const PUBLICATIONS = [
  { call: `'posts', scope => 'tenant', soft_delete => 'deleted_at', watch => '{title}'` },
  { call: `'"Order Lines"', name => 'lines'` },
  { call: `'visits'` },
  { call: `'accounts', webhook => false` },
  { call: `'notes'` },
  { call: `'counters', capture => 'collection'`, since: SINCE.capture },
  { call: `'tasks', scope => 'tenant', subscope => '{project}'`, since: SINCE.subscopes },
];

// PostgreSQL records what these depend on, so a migration cannot simply drop it.
export const DEPENDENTS = `
  create function choose_plan(customer text, plan text) returns uuid
    return rowbell.record('plan.chosen', 'plans/' || customer, jsonb_build_object('plan', plan), 'acme');
  create function add_customer_webhook(name text, url text) returns text
    return (select secret from rowbell.add_webhook(name, url, '{plan.chosen}', 'acme'));
  create function publish_drafts() returns void begin atomic select rowbell.publish('drafts'); end;
  create view found_posts as select * from rowbell.search_documents('ring');
  create view unknown_receipt as select * from rowbell.receipt_status('none')`;
export const OPERATOR_DEPENDENTS = `
  create view latest_attempts as select * from rowbell.attempt_log('refusing');
  create view problems as select * from rowbell.doctor();
  create view open_jobs as select * from rowbell.job_states;
  create view overview as select * from rowbell.status`;

const post = (id, tenant, title) => ({
  sql: `insert into posts (id, tenant, title) values ('${id}', '${tenant}', '${title}')`, event: `posts.create posts/${id}`, tenant });
const plan = (customer, name) => ({
  sql: `select choose_plan('${customer}', '${name}')`, event: `plan.chosen plans/${customer}`, tenant: 'acme', plan: name });

// One transaction for each state that events have in the fixture, and one after the upgrade. `event` is what webhooks get.
export const WRITES = {
  dispatched: [
    post('p1', 'acme', 'ringing bells'),
    post('p2', 'globex', 'ringing twice'),
    { sql: `update posts set title = 'ringing again' where id = 'p1'`, event: 'posts.update posts/p1', tenant: 'acme' },
    { sql: `insert into "Order Lines" values (1, 'a/b', 'größer')`, event: 'lines.create lines/1/a%2Fb' },
    { sql: `insert into notes values ('first')`, event: 'notes.create notes' },
    { sql: 'insert into counters values (1), (2)', event: 'counters.create counters', since: SINCE.capture },
    { sql: `insert into tasks values (1, 'acme', 'cellar')`, event: 'tasks.create tasks/1', tenant: 'acme', since: SINCE.subscopes },
    plan('first', 'pro'),
  ],
  poisoned: [post('p3', 'acme', 'ringing late')],
  queued: [post('p4', 'acme', 'ringing soon'), { sql: 'insert into visits values (1)', event: 'visits.create visits/1' }],
  pending: [post('p5', 'globex', 'ringing next'), plan('second', 'pro')],
  upgraded: [
    post('p6', 'acme', 'ringing now'),
    { sql: `update posts set views = 1 where id = 'p1'` },
    { sql: `update posts set deleted_at = now() where id = 'p2'`, event: 'posts.delete posts/p2', tenant: 'globex' },
    { sql: `insert into "Order Lines" values (2, 'c d', 'second')`, event: 'lines.create lines/2/c%20d' },
    { sql: 'insert into visits_early values (2)', event: 'visits.create visits/2' },
    { sql: 'insert into accounts default values' },
    { sql: `insert into notes values ('second')`, event: 'notes.create notes' },
    { sql: 'insert into counters values (3), (4)', event: 'counters.create counters', since: SINCE.capture },
    { sql: `insert into tasks values (2, 'acme', 'roof')`, event: 'tasks.create tasks/2', tenant: 'acme', since: SINCE.subscopes },
    plan('third', 'pro'),
    plan('fourth', 'free'),
  ],
};

const isPost = write => write.event.startsWith('posts.');
const webhook = (flags, more) => ({ flags: `--type posts.* ${flags}`.trim(), wants: isPost, ...more });

// `status` is the endpoint's answer until the upgrade. Secrets are sealed unless `plain` is set.
export const WEBHOOKS = {
  unsealed: webhook('', { plain: true }),
  everything: { flags: '--type *', wants: () => true },
  scoped: { flags: '--type * --scope acme', wants: write => write.tenant === 'acme' },
  conditional: { flags: '--type plan.chosen --condition $.plan=="pro"', wants: write => write.plan === 'pro' },
  tuned: webhook('--header x-token:kept --rate 500 --deadline 10s --max-in-flight 2'),
  ed25519: webhook('--ed25519'),
  rotated: webhook(''),
  own_secret: webhook('--signature body --secret-file secret'),
  mutual_tls: webhook('--ca cert.pem --client-certificate cert.pem --client-key key.pem', { scheme: 'https' }),
  failing: webhook('--retry 1h,1h', { status: 500 }),
  refusing: webhook('', { status: 400 }),
  ordered: webhook('--ordered', { status: 400 }),
  gone: webhook('', { status: 410 }),
  paused: webhook(''),
};

export const available = (rows, { schema }) => rows.filter(({ since = 0 }) => since <= schema);

// The events of all transactions that `wants` is true of, in order.
export const eventsFor = (wants, release) =>
  available(Object.values(WRITES).flat(), release).filter(write => write.event && wants(write)).map(write => write.event);

// Commits one of the transactions, and returns its receipt.
export async function commit(installation, writes, release) {
  const statements = available(writes, release).map(write => write.sql);
  return (await installation.values('app', `${statements.join(';')}; select rowbell.receipt()`))[0];
}

export const lacksNet = ({ release }) => release.schema < SINCE.impliedNet;
export const statusOf = (shop, line) => line.startsWith('plan') && lacksNet(shop) ? 5 : 0;

// A file plans nothing but net, for these tables with an include, and only if its release did not turn that on.
export function assertPlansNet(shop, output, ...tables) {
  assert.deepEqual(JSON.parse(output).map(({ name, changes }) => `${name} ${changes}`).sort(),
    lacksNet(shop) ? tables.map(name => `public.${name} net: false -> true`) : []);
}
