// The schema and the example of an object type (docs/reference/objects.md): what a receiver is shown is true.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { REFUSE_NO_MISTAKES } from '../../support/earlier.mjs';
import { psql } from '../../support/world.mjs';
import { HANG, project } from '../../cli/apply/project.mjs';
import { shop } from '../../portal/sql/shop.mjs';
import { LONG } from '../../support/long.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { compile, fits, readAsyncapi, readOpenapi, typecheck } from './validators.mjs';

/** @typedef {Awaited<ReturnType<typeof project>>} Project */
const SLOW = { ...HANG, ...LONG };
const TABLES = `create type state as enum ('draft', 'paid', 'void');
  create table orders (id int primary key, tenant text, state state not null, total int not null, paid_at timestamp(3),
    kind text not null check (kind in ('web', 'shop')), rush bool not null, note text, extra jsonb,
    tags jsonb not null default '[]', copy jsonb generated always as (extra -> 'a') stored);
  create table lines (id int primary key, order_id int references orders, sku text not null);
  create index on lines (order_id);
  insert into orders values (1, 'acme', 'paid', 4711, now(), 'shop', true, 'real row')`;
const ORDER = `insert into orders values (2, 'acme', 'paid', 9, now(), 'web', false);
  insert into lines values (1, 2, 'anvil')`;
const ITEMS = `select coalesce(jsonb_agg(jsonb_build_object('sku', sku, 'n', id)), '[]') from lines where order_id = new.id`;
const COMPUTED = { columns: ['state', 'total'], becomes: { state: 'paid' },
  compute: { items: ITEMS, paid: `to_char(new.paid_at, 'YYYY-MM-DD"T"HH24:MI:SS"Z"')`, cents: 'new.total * 100' } };
const EXAMPLE = { state: 'paid', total: 5, cents: 500, paid: '2030-01-01T00:00:00Z', items: [{ sku: 'rope', n: 1 }] };
const SCHEMA = {
  $defs: { Item: { type: 'object', required: ['sku', 'n'],
    properties: { sku: { type: 'string' }, n: { type: 'integer', minimum: 1 } } } },
  properties: { items: { type: 'array', items: { $ref: '#/$defs/Item' } }, paid: { type: 'string', format: 'date-time' },
    total: { description: 'In euros' } },
};

/** Returns a file whose type order.paid has these keys. @param {object} keys */
const file = (keys, others = {}) => JSON.stringify({
  tables: { orders: { scope: 'tenant' }, lines: {} },
  types: { 'order.paid': { webhook: true, from: 'orders', timestamps: 'utc', ...keys }, ...others },
  subscriptions: { mail: { kind: 'worker', types: ['order.*'] } },
});

/** Returns a type's schema and example, which must fit it. @param {Project} p */
function described(p, type = 'order.paid', subscription = 'null') {
  const { schema, example } = JSON.parse(p.sql(`select to_jsonb(t) from rowbell.describe_types(${subscription}, '{${type}}') t`));
  if (example) fits(compile(schema), example);
  return { schema, example, object: example?.object };
}

/** @param {Project} p */
const findings = async p => (await p.run('doctor')).out;

test('a test event has null for what Rowbell cannot know, until the type has an example', HANG, async t => {
  const p = await project(t, TABLES, { roles: false });
  /** @type {any[]} */
  const bodies = [];
  const { url } = await openReceiver(t, ({ body }) => {
    bodies.push(JSON.parse(body));
    return [204];
  });
  const tested = async () => {
    await p.exits(0, 'subscription', 'test', 'acme', '--type', 'order.paid', '--allow-egress', '127.0.0.1/32', '--allow-customer-egress', '127.0.0.1/32');
    return bodies.at(-1).data.object;
  };
  assert.match((await p.apply(file(COMPUTED))).error, /order.paid: .* of items, paid, .*`example`/);
  assert.equal((await p.apply(file(COMPUTED))).error, '');
  await p.exits(0, 'subscription', 'add', 'webhook', 'acme', url, '--allow-http', '--scope', 'acme', '--type', 'order.paid');
  assert.deepEqual(await tested(), { state: 'paid', total: 0, cents: 0, paid: null, items: null });

  p.write(file({ ...COMPUTED, example: EXAMPLE }));
  assert.deepEqual((await p.plan()).flatMap((/** @type {any} */ step) => step.changes), ['example: set']);
  assert.equal((await p.exits(0, 'apply')).error, '');
  assert.deepEqual(await tested(), EXAMPLE);
  assert.deepEqual(await p.plan(), []);
});

test('a made-up example meets each form of becomes, and its former value does not', SLOW, async t => {
  const p = await project(t, TABLES, { roles: false });
  psql(p.superuserUrl, REFUSE_NO_MISTAKES);   // a tracked type may still have the becomes of an earlier release
  const columns = ['state', 'total', 'paid_at', 'kind', 'rush', 'note', 'tags'];
  const time = '2000-01-01T12:00:00+00:00';
  const usual = { state: 'draft', total: 0, paid_at: time, kind: 'web', rush: false, note: 'example', tags: [] };
  for (const [becomes, now, previous] of [
    [{ state: 'void' }, { state: 'void' }, { state: 'draft' }],
    [{ state: ['draft', 'paid'] }, {}, { state: 'void' }],
    [{ state: { not: ['draft', 'paid'] } }, { state: 'void' }, { state: 'draft' }],
    [{ kind: { not: 'web' } }, { kind: 'shop' }, { kind: 'web' }],
    [{ total: { not: [0, 1] } }, { total: 2 }, { total: 0 }],
    [{ rush: { not: false }, total: 7 }, { rush: true, total: 7 }, { rush: false }],
    [{ paid_at: { not: null } }, {}, { paid_at: null }],
    [{ paid_at: '2031-02-03T04:05:06' }, { paid_at: '2031-02-03T04:05:06+00:00' }, { paid_at: time }],
    [{ note: null }, { note: null }, { note: 'example' }],
    [{ note: { not: [null, 'example'] } }, { note: 'other' }, { note: null }],
  ]) {
    const tracked = { webhook: true, from: 'orders', timestamps: 'utc', track: true, operations: ['update'] };
    const { error } = await p.apply(file({ columns, becomes }, { 'order.changed': { ...tracked, columns, becomes } }));
    assert.doesNotMatch(error, /`example`/);
    const plain = described(p).example, changed = described(p, 'order.changed').example;
    assert.deepEqual([plain.op, plain.object, plain.previous], ['create', { ...usual, ...now }, undefined]);
    assert.deepEqual([changed.op, changed.object, changed.changed, changed.previous],
      ['update', { ...usual, ...now }, Object.keys(previous), previous]);
  }
});

test('a computed member is made up only if its SQL type tells what it looks like', SLOW, async t => {
  const p = await project(t, TABLES, { roles: false });
  const known = { status: ['new.state', 'paid'], channel: ['new.kind', 'web'], ref: ["'ord_' || new.id", 'example'],
    count: ['select count(*) from lines where order_id = new.id', 0], day: ['new.paid_at::date', '2000-01-01'],
    object: ["'order'", 'order'], live: ['true', true], skus: ['array(select sku from lines where order_id = new.id)', []] };
  const unknown = { cast: 'new.paid_at::text', amount: "to_char(new.total, 'FM990.00')", inner: "new.extra ->> 'at'",
    json: 'json_build_array(new.id)', done: "new.state = 'paid'", name: 'upper(new.state::text)' };
  const compute = { ...unknown, ...Object.fromEntries(Object.entries(known).map(([name, [sql]]) => [name, sql])) };
  const { error } = await p.apply(file({ columns: ['extra', 'copy'], becomes: { state: 'paid' }, compute }));
  assert.match(error, /value of amount, cast, copy, done, extra, inner, json, name, so/);
  assert.deepEqual(described(p).object, Object.fromEntries([...Object.keys(unknown).map(name => [name, null]),
    ...Object.entries(known).map(([name, [, value]]) => [name, value]), ['extra', null], ['copy', null]]));

  await p.apply(file({ columns: ['total'], operations: ['delete'], join: ['lines.sku'], compute: { items: ITEMS } }));
  const { op, object, omitted } = described(p).example;
  assert.deepEqual([op, object, omitted], ['delete', { total: 0, lines: [{ sku: 'example' }], items: null }, undefined]);
});

test('what contradicts the type is named and left out', SLOW, async t => {
  const p = await project(t, TABLES, { roles: false });
  const source = { ...COMPUTED, columns: ['state', 'total', 'kind', 'paid_at'], join: ['lines.sku'],
    compute: { ...COMPUTED.compute, half: 'new.total / 2.0' } };
  const example = { ...EXAMPLE, half: 2.5, kind: 'shop', paid_at: '2030-01-01T00:00:00Z', lines: [{ sku: 'rope' }] };
  assert.equal((await p.apply(file({ ...source, example, schema: SCHEMA }))).error, '');
  assert.deepEqual(described(p).object, example);
  for (const [wrong, warning] of /** @type {[object, RegExp][]} */ ([
    [{ totl: 1 }, /example.totl is unknown/], [{ total: '5' }, /example.total must be a JSON integer/],
    [{ total: null }, /example.total must be/], [{ cents: 1.5 }, /example.cents must be a JSON integer/],
    [{ half: '2.5' }, /example.half must be a JSON number/],
    [{ state: 'void' }, /example.state does not meet becomes/], [{ state: 'PAID' }, /example.state must be one of/],
    [{ kind: 'fax' }, /example.kind is never "fax".* web, shop/], [{ paid_at: 'soon' }, /example.paid_at is never "soon"/],
    [{ lines: { sku: 'a' } }, /example.lines must be a JSON array/], [{ lines: [{}] }, /example.lines\[0\] lacks sku/],
    [{ lines: [{ sku: 'a', n: 1 }] }, /example.lines\[0\].n is unknown/],
    [{ items: [{ sku: 'a', n: 0 }] }, /example.items\[0\].n is outside/],
  ])) {
    assert.match((await p.apply(file({ ...source, schema: SCHEMA, example: { ...example, ...wrong } }))).error, warning);
    const [[name, value]] = Object.entries(wrong), { object } = described(p);
    assert.notDeepEqual(object[name], value);
    assert.equal(object.paid, example.paid);
  }
  assert.match((await p.apply(file({ ...source, example: { total: 5 } }))).error, /lacks cents, half, items, kind, lines, paid, /);
  assert.equal((await p.exits(0, 'apply')).error, '');

  const { schema: own } = described(p);
  for (const [schema, warning] of /** @type {[object, RegExp][]} */ ([
    [{ properties: { totl: {} } }, /schema.totl is unknown/], [{ required: ['object'] }, /schema.object is unknown/],
    [{ properties: { total: { type: 'string' } } }, /schema.total is a JSON number, and no string/],
    [{ properties: { lines: { items: { properties: { sku: { enum: [1] } } } } } }, /schema.lines\[0\].sku is a JSON string/],
    [{ additionalProperties: false }, /schema lacks cents.*and 4 more/], [{ type: 'array' }, /schema is a JSON object/],
    [{ anyOf: [SCHEMA.$defs.Item] }, /schema must list the fields/],
  ])) {
    assert.match((await p.apply(file({ ...source, example, schema }))).error, warning);
    assert.deepEqual(described(p).schema, own);
  }
});

test('an example that a migration or an edit has outdated is reported', SLOW, async t => {
  const p = await project(t, TABLES, { roles: false });
  const text = file({ columns: ['total', 'note'], example: { total: 5, note: 'hi' } });
  await p.apply(text);
  assert.doesNotMatch(await findings(p), /example/);
  p.sql('alter table orders alter total type text');
  assert.deepEqual(described(p).object, { total: 'example', note: 'hi' });
  assert.match(await findings(p), /example contradicts its type[^]*example.total must be a JSON string/);
  assert.match((await p.apply(text)).error, /example.total must be a JSON string/);

  const declare = async (/** @type {string[]} */ ...words) => (await p.exits(0, 'type', 'declare', 'order.own', ...words)).error;
  assert.equal(await declare('--from', 'orders', '--compute', '{"list": "to_jsonb(new.note)"}', '--columns', 'note',
    '--example', '{"note": "a", "list": "b"}'), '');
  assert.equal(await declare('--schema', '{"properties": {"list": {"type": "string"}}}'), '');
  assert.deepEqual(described(p, 'order.own').object, { note: 'a', list: 'b' });
  assert.match(await declare('--unset', 'compute'), /schema.list is unknown; example.list is unknown/);
  const source = `select rowbell.set_type_source('order.own', '{"from": "orders", "columns": ["total"]}')`;
  assert.match(p.sh(`psql -c "${source.replaceAll('"', '\\"')}" 2>&1`), /example.note is unknown[^]*lacks total/);
  await declare('--unset', 'from');
  assert.deepEqual(described(p, 'order.own'), { schema: {}, example: null, object: undefined });

  p.sql('alter table orders drop note');
  assert.deepEqual(described(p).object, { total: 'example' });
  p.sql('drop table orders cascade');
  assert.match(await findings(p), /example.note is unknown/);
});

test('an example does not wait for a migration', SLOW, async t => {
  const p = await project(t, TABLES, { roles: false }), migration = new pg.Client(p.url);
  await p.apply(file({ columns: ['kind', 'tags'], example: { kind: 'shop' } }));
  await migration.connect();
  try {
    await migration.query('begin; lock orders');
    const { out } = await p.exits(0, 'subscription', 'preview', '--type', 'order.paid');
    assert.deepEqual(JSON.parse(out).data.object, { kind: 'shop', tags: [] });
  } finally {
    await migration.end();
  }
});

test('a schema alone gives an example that fits it, or none', SLOW, async t => {
  const p = await project(t, TABLES, { roles: false });
  assert.equal((await p.apply(file({ ...COMPUTED, schema: SCHEMA }))).error, '');
  assert.deepEqual(described(p).object,
    { state: 'paid', total: 0, cents: 0, paid: '2000-01-01T12:00:00Z', items: [{ sku: 'example', n: 1 }] });

  const tree = { type: 'object', required: ['below'], properties: { below: { type: 'array', items: { $ref: '#/$defs/Tree' } } } };
  const paid = { type: 'string', pattern: '^[0-9]' };
  const schema = { $defs: { Tree: tree }, properties: { items: { $ref: '#/$defs/Tree' }, paid } };
  assert.match((await p.apply(file({ ...COMPUTED, schema }))).error, /no test events.* with paid$/m);
  assert.match((await p.exits(1, 'subscription', 'preview', '--type', 'order.paid')).error, /has a schema but no example/);
  assert.match((await p.exits(0, 'subscription', 'preview', '--type', 'order.paid', '--key', '1')).out, /4711/);
  Object.assign(paid, { examples: ['1'] });
  assert.equal((await p.apply(file({ ...COMPUTED, schema }))).error, '');
  assert.deepEqual(described(p).object, { state: 'paid', total: 0, cents: 0, paid: '1', items: { below: [] } });
});

test('a type with `of` takes the example of the other, and meets its own becomes', SLOW, async t => {
  const p = await project(t, TABLES, { roles: false });
  psql(p.superuserUrl, REFUSE_NO_MISTAKES);   // a tracked type may still have the becomes of an earlier release
  const { error } = await p.apply(file({ ...COMPUTED, track: true, schema: SCHEMA, example: EXAMPLE }, {
    'order.void': { of: 'order.paid', becomes: { state: 'void' } },
    'order.priced': { of: 'order.paid', condition: '$.changed[*] == "total"' } }));
  assert.doesNotMatch(error, /example/);
  assert.deepEqual(described(p, 'order.void').object, { ...EXAMPLE, state: 'void' });
  const { example, schema } = described(p, 'order.priced');
  assert.deepEqual([example.op, example.object, example.previous], ['update', EXAMPLE, { total: 0 }]);
  assert.ok(schema.$defs.Item);
});

test('documents, generated types, templates and export have the same schema and example', SLOW, async t => {
  const p = await project(t, TABLES, { roles: false });
  const keys = { ...COMPUTED, schema: SCHEMA, example: EXAMPLE };
  await p.refuses(file({ ...keys, body: '"{{data.object.items[0].skew}}"' }), /nearest is data.object.items\[0\].sku/);
  await p.apply(file(keys));
  const out = async (/** @type {string[]} */ ...words) => (await p.exits(0, ...words)).out;
  const hook = ['subscription', 'add', 'webhook', 'acme', 'https://acme.example/', '--scope', 'acme', '--type', 'order.paid'];
  assert.match((await p.exits(2, ...hook, '--body', '{"a": "{{data.object.items[0].skew}}"}')).error,
    /nearest is data.object.items\[0\].sku/);
  await p.exits(0, ...hook, '--body', '{"first": "{{data.object.items[0]}}"}');
  assert.deepEqual(JSON.parse(await out('subscription', 'preview', 'acme')), { first: EXAMPLE.items[0] });
  await readOpenapi(JSON.parse(await out('generate', 'openapi', '--subscription', 'acme')));

  await p.exits(0, 'subscription', 'add', 'worker', 'texts', '--type', 'order.paid', '--numbers', 'strings');
  assert.deepEqual(described(p, 'order.paid', "'texts'").object.items, [{ sku: 'rope', n: '1' }]);
  p.sql(`begin; ${ORDER}; select from rowbell.make_jobs(); commit`);
  for (const worker of ['mail', 'texts']) {
    const data = JSON.parse(p.sql(`select data from rowbell.worker_fetch('${worker}', 1)`));
    const validate = compile(described(p, 'order.paid', `'${worker}'`).schema);
    fits(validate, data);
    assert.equal(validate({ ...data, object: { ...data.object, items: {} } }), false);
    readAsyncapi(JSON.parse(await out('generate', 'asyncapi', '--subscription', worker)));
  }

  p.write(`${await out('generate', 'types', '--subscription', 'mail')}
    export const sku = (data: Events['order.paid']): string => data.omitted ? '' : data.object.items[0].sku;`, 'events.ts');
  typecheck(p.folder, 'events.ts');
  assert.match(await out('generate', 'python', '--subscription', 'mail'), /"sku": str/);

  p.write(await out('export'));
  assert.deepEqual(await p.plan(), []);
  assert.match(await out('export'), /In euros[^]*rope|rope[^]*In euros/);
});

test('the portal lists and sends the example, unless the link may not offer the object', SLOW, async t => {
  const { admin, link, receiver, settled } = await shop(t, { delivers: true });
  const example = { total: 5, list: [1] };
  await admin(`select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["total", "margin"], "net": true}');
    select rowbell.declare_type('order.saved', webhook => true);
    select rowbell.set_type_source('order.saved',
      '{"from": "orders", "columns": ["total"], "compute": {"list": "jsonb_build_array(new.margin)"}}');
    select rowbell.set_type_schema('order.saved', '{"properties": {"list": {"type": "array"}}}', '${JSON.stringify(example)}')`);
  const acme = await link('acme', { types: ['order.*'], include: [] });
  const [offered] = (await acme.ok('list_types')).data;
  assert.deepEqual(offered.example.object, example);
  assert.equal(compile(offered.schema)({ ...offered.example, object: { ...example, list: 1 } }), false);
  await acme.ok('send_test', await acme.add({ types: ['order.saved'] }), { type: 'order.saved' });
  await settled();
  assert.deepEqual(receiver.got.map(({ data }) => data), [offered.example]);

  await admin('revoke select on orders from shop; grant select (id, tenant, total) on orders to shop');
  assert.deepEqual((await acme.ok('list_types')).data, []);
});
