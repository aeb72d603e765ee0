// A release of the application: its columns, its rowbell.yaml, and the migrations that lead to the next release.
// Receivers know each column by its first name, and `columns` gives its present one.
import { YEARLY } from '../../support/calendar.mjs';
import { OBJECT_TYPE, PAID_TYPE } from './objects.mjs';
import { TRACKED_TYPES } from './tracked.mjs';

const PARTITIONS = `partition by range (id);
  create table orders_low partition of orders for values from (0) to (100);
  create table orders_high partition of orders default`;

export const tablesOf = ({ isPartitioned }) => `create table customers (id int primary key, name text, views int);
  create table orders (id int primary key, tenant text, customer int references customers, status text, total int, note text,
                       card text default 'masked', secret text default 'secret', views int) ${isPartitioned ? PARTITIONS : ''};
  create index on orders (customer);
  create table lines (id int generated always as identity primary key, order_id int, sku text);
  create index on lines (order_id);
  insert into customers values (1, 'one'), (2, 'two');
  insert into orders select i, (array['a', 'b'])[1 + i / 2 % 2], 1 + i % 2, (array['open', 'paid', 'paid'])[1 + i % 3], i
    from generate_series(1, 6) i;
  grant all on orders, customers, lines to team;
  grant select on orders, customers, lines to you;
  grant select (card) on orders to partner`;

export const FIRST = {
  columns: Object.fromEntries(['id', 'tenant', 'customer', 'status', 'total', 'note', 'name'].map(name => [name, name])),
  name: 'orders', // in events
  hook: 'copy',
  keepsNames: true, // whether the file's include gives the columns their first names
  hasLostTotal: false, // one deploy has renamed and replaced it, so only the file knows its first name
};

export const LEGACY_PATH = '/legacy/hush-hush-hush';
// Its receiver was written for another sender. It can tell what is missing, so no migration poisons its jobs.
const LEGACY = {
  url: '${LEGACY_URL}', secret_url: true,
  body: '{"ref": "{{id}}", "hook": "{{endpoint.id}}", "event": "{{type}}", "order": "{{data.key}}", '
    + '"at": "{{data.version}}", "now": "{{data.new}}", "lacks": "{{data.omitted}}"}',
  signature: 'body', signature_header: 'X-Legacy-Signature', signature_prefix: '', signature_encoding: 'base64',
  type_header: 'X-Legacy-Event', fixed_headers: { 'User-Agent': 'Legacy/1' },
};

export function fileOf({ columns, name: published, hook, formerHook, keepsNames, hasLostTotal, hasObjects, isTracked }, site) {
  const types = [`${published}.*`], values = ['status', 'total', 'note'].filter(name => columns[name]);
  const entry = name => ((keepsNames || (hasLostTotal && name === 'total')) && name !== columns[name] ? `${name}=${columns[name]}` : columns[name]);
  const webhook = path => ({ kind: 'webhook', url: site.hooks + path, allow_http: true, secret: '${SECRET}', scope: 'a', backfill: true,
    types, include: ['status', 'total'] });
  const file = {
    tables: { orders: { name: published, scope: columns.tenant, include: [...values.map(entry), 'card'], net: hasObjects }, customers: {} },
    types: { due: { description: 'A reminder', webhook: true } },
    schedules: { yearly: { cron: YEARLY, type: 'due', scope: 'a', subject: hook, latest_only: true } },
    subscriptions: {
      [hook]: { ...webhook('/copy'), types: [...types, 'due'], renamed_from: formerHook },
      batched: { ...webhook('/batched'), batch_size: 3, ordered: true },
      paid: { ...webhook('/paid'), condition: '$.new.status == "paid"' },
      legacy: { ...webhook(''), ...LEGACY },
      shaped: { ...webhook(''), url: site.shapedUrl, signature: 'secret', signature_header: 'X-Token', keep_answers: true,
        body: '{"id": "{{id}}", "to": "{{endpoint.url}}", "order": "{{data.key}}", "status": "{{data.new.status}}"}' },
      bus: { kind: 'redis', url: site.redisUrl, topic: site.stream, types, include: values, backfill: true },
      tenants: { kind: 'redis', url: site.redisUrl, topic: `${site.stream}.{scope}`, types, include: ['status', 'total'], backfill: true,
        scope_in_body: true },
      absent: { kind: 'worker', types: ['due'], scope: 'a' },
      search: { kind: 'index', target: 'postgres', types, columns: ['status', 'total'], join: ['customers.name'] },
    },
  };
  if (hasObjects) {
    if (keepsNames) file.tables.orders.include.push(entry('customer'));
    file.tables.lines = keepsNames ? { include: ['order_id'], net: false } : {}; // apply derives the link
    file.types[PAID_TYPE] = { webhook: true, from: published, becomes: { status: 'paid' }, columns: ['id'],
      body: '{"id": "{{id}}", "type": "{{type}}", "data": "{{data}}", "payment": "{{data.object}}"}' };
    file.types[OBJECT_TYPE] = { webhook: true, from: published, columns: ['status', 'total'], join: ['customers.name', 'lines[order_id].sku'] };
    file.subscriptions.objects = { ...webhook('/objects'), types: [OBJECT_TYPE, PAID_TYPE], include: undefined, backfill: undefined };
  }
  if (isTracked) {
    const [saved, removed] = TRACKED_TYPES;
    file.types[saved] = { webhook: true, from: published, track: true, columns: ['status', 'total'], join: ['customers.name'],
      operations: ['create', 'update'] };
    file.types[removed] = { webhook: true, of: saved, operations: ['delete'] };
    file.subscriptions.tracked = { ...webhook('/tracked'), types: TRACKED_TYPES, include: undefined };
  }
  return file;
}

const SWAP = ['alter table orders rename card to other', 'alter table orders rename secret to card', 'alter table orders rename other to secret'];

function rename({ columns }, dice, fresh) {
  const first = dice.pick(Object.keys(columns)), old = columns[first], table = first === 'name' ? 'customers' : 'orders';
  columns[first] = fresh;
  return { up: [`alter table ${table} rename ${old} to ${fresh}`], down: [`alter table ${table} rename ${fresh} to ${old}`] };
}

// Each changes the release that it is given. It returns the statements that lead there and back.
export const MIGRATIONS = [
  rename,
  rename,
  rename,
  function dropNote({ columns }) {
    const { note } = columns;
    delete columns.note;
    return note ? { up: [`alter table orders drop ${note}`], down: [`alter table orders add ${note} text`] } : {};
  },
  function rewrite({ columns: { id, customer, total, status }, isPartitioned }, dice) {
    const change = dice.pick([`${isPartitioned ? customer : id} type bigint`, `${total} type int using ${total} + 100`,
      `${status} type text using ${status} || ''`]);
    return { up: [`alter table orders alter ${change}`] };
  },
  function replaceTotal({ columns: { total } }, dice, fresh) {
    return { up: [`alter table orders add ${fresh} int default 7`, `alter table orders rename ${total} to old_${fresh}`,
      `alter table orders rename ${fresh} to ${total}`, `alter table orders drop old_${fresh}`], replaces: true };
  },
  function loseScope({ columns: { tenant } }, dice) {
    return { up: [`alter table orders drop ${tenant}`, `alter table orders add ${tenant} text default '${dice.pick(['a', 'b'])}'`] };
  },
  function reload() {
    return { up: ['lock orders; create temp table kept as table orders; truncate orders; insert into orders table kept; drop table kept'] };
  },
  function swapCard() {
    return { up: SWAP, down: SWAP };
  },
  function renameHook(release, dice, fresh) {
    Object.assign(release, { formerHook: release.hook, hook: fresh });
    return {};
  },
  function renameEvents(release) {
    release.name = release.name === 'orders' ? 'sales' : 'orders';
    return {};
  },
  function changeStyle(release) {
    release.keepsNames = !release.keepsNames;
    return {};
  },
];
