// The contract of events (docs/events/event-types.md): what is delivered fits what is described, and a wrong body does not.
import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { HANG, project } from '../../cli/apply/project.mjs';
import { blocks, freePort, root, until } from '../../support/world.mjs';
import { merged } from '../../support/declarations.mjs';
import { LONG } from '../../support/long.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { SCHEMAS } from './schemas.mjs';
import { asyncapiErrors, compile, fits, openapiTypes, readAsyncapi, readOpenapi, typecheck } from './validators.mjs';

const SLOW = { ...HANG, ...LONG };
const EGRESS = ['--allow-egress', '127.0.0.1/32'];
const quoted = value => `$q$${typeof value === 'string' ? value : JSON.stringify(value)}$q$`;

// For each column: its type, a usual value and a rare one.
const COLUMNS = {
  id: ['bigint primary key', '1', '9007199254740993'],
  status: ['state not null', 'open', 'pa"id'],
  total: ['price', '9.50', 'NaN'],
  ratio: ['float8', '1e300', '-Infinity'],
  note: ['text', 'real row', 'x'.repeat(300)],
  urgent: ['boolean', 't', 'f'],
  token: ['uuid', 'ffffffff-ffff-ffff-ffff-ffffffffffff', null],
  due: ['timestamptz', '2020-01-01', 'infinity'],
  wait: ['interval', '1 day', '-1 s'],
  sizes: ['int[]', '{1,NULL}', '{{1},{2}}'],
  prices: ['price[]', '{1,NaN}', '{{1},{2}}'],
  states: ['state[]', '{open,NULL}', '{{open},{open}}'],
  paths: ['states[]', '{"{open}"}', '{}'],
  cost: ['amount', '(EUR,42)', '(,)'],
  costs: ['amount[]', '{"(EUR,NaN)"}', '{NULL}'],
  labels: ['hstore', 'a=>b', 'a=>NULL'],
  extra: ['jsonb', '{"a": 1}', '[null]'],
  span: ['int4range', '[1,2)', 'empty'],
  place: ['point', '(1,2)', null],
  blob: ['oid', '1', null],
};
const include = Object.keys(COLUMNS);
const row = nth => `(${Object.values(COLUMNS).map(column => column[nth] ? quoted(column[nth]) : 'null')}, 'acme')`;
const PAID = {
  $id: 'https://shop.example/paid', $ref: '#/$defs/a%20line',
  $defs: { 'a line': { type: 'object', additionalProperties: false, required: ['cents'],
    properties: { cents: { type: 'integer' }, parts: { type: 'array', items: { $ref: '#' } } } } },
};
const SHOP = `set client_min_messages = warning; create extension hstore;
  create type state as enum ('open', 'pa"id'); create domain states as state[];
  create domain price as numeric(10, 2); create type amount as (currency text, value price);
  create table orders (${include.map(name => `${name} ${COLUMNS[name][0]}`)}, tenant text);
  create table users (id int primary key);
  select rowbell.publish('orders', scope => 'tenant'), rowbell.publish('users');
  select rowbell.set_published('orders', ${quoted({ include, context: true, net: false })});
  select rowbell.declare_type('order.paid', 'Paid', true), rowbell.declare_type('private');
  select rowbell.set_type_schema('order.paid', ${quoted(PAID)}, '{"cents": 5}')`;
const CHANGES = `select set_config('rowbell.context', '{"actor": 7}', true),
    set_config('rowbell.traceparent', '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01', true);
  truncate orders, users; insert into users values (1);
  insert into orders values ${row(1)}, ${row(2)}; insert into orders (id, status) values (3, 'open');
  update orders set note = repeat('x', 70000) where id = 1; update orders set total = 1 where id = 3;
  delete from orders where id = 3; select rowbell.record('order.paid', null, '{"cents": 1, "parts": [{"cents": 1}]}')`;

// The shop, with a receiver that keeps the requests of each webhook.
async function shop(t) {
  const site = await project(t, SHOP);
  const requests = {};
  const receiver = await openReceiver(t, ({ path, headers, body }) => void requests[path.slice(1)].push({ headers, body: JSON.parse(body) }));
  const text = async (...words) => (await site.exits(0, ...words)).out;
  const rows = query => JSON.parse(site.sql(`select coalesce(json_agg(r), '[]') from (${query}) r`));
  return {
    ...site, requests, text, rows,
    json: async (...words) => JSON.parse(await text(...words)),
    describe: name => Object.fromEntries(rows(`select * from rowbell.describe_types(${name ? quoted(name) : ''})`).map(type => [type.type, type])),
    typesById: () => JSON.parse(site.sql(`select json_object_agg(rowbell.event_id(occurred_at, seq), type)
                                            from rowbell.events join rowbell.event_types t on t.id = type_id`)),
    addWebhook(name, options) {
      requests[name] = [];
      site.sql(`select rowbell.add_webhook('${name}', '${receiver.url}/${name}', '{*}',
                                           options => ${quoted({ allow_http: true, ...options })}, all_scopes => true)`);
    },
  };
}

// `rowbell deliver` waits for no retry, and a stall can fail an attempt.
const deliverAll = site => until('all is delivered', async () => {
  site.sql(`select rowbell.requeue_jobs(states => '{waiting}')`);
  const { status, out, error } = await site.run('deliver', ...EGRESS);
  assert.ok(status === 0 || status === 5, out + error);
  return status === 0;
}, 3);

// `rowbell deliver` runs no backfill.
async function finishBackfills(site, names) {
  const dispatcher = spawn('rowbell-dispatcher', EGRESS, { env: site.env, stdio: 'ignore' });
  const ended = once(dispatcher, 'exit');
  try {
    await until('the backfills end', () => names.every(name => site.requests[name].some(({ body }) => body.data?.tables_left === 0)), 5);
  } finally {
    dispatcher.kill();
    await ended;
  }
}

// Delivers the changes to a webhook for each of these options, and checks each request against its document.
async function deliver(site, webhooks) {
  for (const [name, options] of Object.entries(webhooks)) site.addWebhook(name, options);
  site.sql(CHANGES);
  await deliverAll(site);
  const backfilled = Object.keys(webhooks).filter(name => webhooks[name].backfill);
  if (backfilled.length > 0) await finishBackfills(site, backfilled);
  const types = site.typesById();
  for (const [name, options] of Object.entries(webhooks)) {
    const check = await readOpenapi(await site.json('generate', 'openapi', '--subscription', name));
    const seen = new Set();
    for (const request of site.requests[name]) {
      request.type = types[request.headers['webhook-id']];
      seen.add(request.type);
      check(request.type, request);
      assert.equal(request.body.test, undefined);
      assert.throws(() => check(request.type === 'orders.create' ? 'orders.delete' : 'orders.create', request), /must/);
    }
    assert.equal(seen.size, options.backfill ? 8 : 6, [...seen].join());

    await site.exits(0, 'subscription', 'test', name, '--type', 'orders.update', ...EGRESS);
    const sample = site.requests[name].pop();
    check('orders.update', sample);
    assert.equal(sample.body.test, true);
    assert.equal((sample.body.rowbell ?? sample.body.data).key, 'rowbell-test');
    assert.doesNotMatch(JSON.stringify(sample), /real row|xxxxx|ffffffff-/);
    await site.exits(0, 'subscription', 'test', name, ...EGRESS);
    check('rowbell.test', site.requests[name].pop());
  }
}

test('delivered bodies and samples fit the OpenAPI document, and wrong ones do not', HANG, async t => {
  const site = await shop(t);
  await deliver(site, { hook: { include, context: true } });
  const { body } = site.requests.hook.find(request => request.type === 'orders.create' && request.body.data.key === '1');
  const validate = compile(site.describe('hook')['orders.create'].body_schema);
  fits(validate, body);
  const wrongs = [{ status: 'lost' }, { status: null }, { status: undefined }, { id: '1' }, { id: 1.5 }, { total: '9.50' },
    { total: 1e9 }, { urgent: 0 }, { token: 'x' }, { sizes: ['1'] }, { states: ['lost'] }, { cost: {} }];
  for (const wrong of wrongs) {
    assert.equal(validate({ ...body, data: { ...body.data, new: { ...body.data.new, ...wrong } } }), false, JSON.stringify(wrong));
  }
  const omitted = site.requests.hook.flatMap(request => request.body.data.omitted?.length ?? []);
  assert.deepEqual(new Set(omitted), new Set([1, include.length]), 'a long value, and the TRUNCATE');
});

test('each format and option has its schema, also for backfills', SLOW, async t => {
  const site = await shop(t);
  const all = { include, context: true, backfill: true };
  site.sql(`select rowbell.add_worker('merged', '{*}', options => ${quoted({ include, coalesce: true })})`);
  await deliver(site, {
    address: { signature: 'body' },
    some: { include: ['status'], backfill: true },
    cloud: { ...all, backfill: false, format: 'cloudevents', numbers: 'strings', shapes: 'postgres' },
    supabase: { ...all, format: 'supabase', shapes: 'postgres' },
    hasura: { ...all, include: ['total', 'note'], format: 'hasura', numbers: 'strings' },
  });
  const check = await readOpenapi(await site.json('generate', 'openapi'));
  for (const request of site.requests.some) check(request.type, request);
  assert.deepEqual(site.describe('some')['orders.create'].example.new, { status: 'open' });

  const merged = site.describe('merged');
  const jobs = site.rows(`select type, data from rowbell.worker_fetch('merged', 100)`);
  for (const job of jobs) fits(compile(merged[job.type].schema), job.data);
  assert.ok(jobs.some(job => job.type === 'orders.update' && !job.data.old));
  for (const type of [merged, site.describe()].flatMap(Object.values)) fits(compile(type.schema), type.example ?? {});
  assert.match((await site.exits(1, 'generate', 'openapi', '--subscription', 'merged')).error, /is a worker: use asyncapi/);

  site.sql(`select rowbell.jobs_alert_poisoned(id, 'rejected', array[(select min(seq) from rowbell.events)])
              from rowbell.subscriptions where name = 'some'`);
  const [alert] = site.rows(`select data from rowbell.events order by seq desc limit 1`);
  fits(compile(site.describe()['rowbell.job.poisoned'].schema), alert.data);
});

test('the document follows templates and the headers of a signature', SLOW, async t => {
  const site = await shop(t);
  const row = { event: 'changed', type: '{{type}}', at: '{{timestamp|unix}}', status: '{{data.new.status}}', was: '{{data.old.total|text}}',
    blocks: [{ text: 'Is {{data.new.status|slack}}' }, '{{data.new.sizes[0]}}', []], id: '{{id}}', scope: '{{scope}}' };
  const webhooks = {
    own: { include: ['status', 'total', 'sizes'], backfill: true, signature: 'body', signature_header: 'X-Shop-Sig',
      signature_digest: 'sha1', id_header: 'X-Shop-Id', timestamp_header: 'X-Shop-Time', type_header: 'X-Shop-Event',
      bodies: { 'orders.*': JSON.stringify(row), 'order.paid': '["{{data.cents}}", "{{data.parts[0].cents}}"]' } },
    bare: { include, body: '"{{data}}"', signature: 'timestamp', signature_header: 'X-Sig', id_header: 'X-Id', standard_headers: true, type_header: 'X-Shop-Event' },
  };
  for (const [name, options] of Object.entries(webhooks)) site.addWebhook(name, options);
  site.sql(CHANGES.replace('truncate orders, users;', ''));
  await deliverAll(site);
  await finishBackfills(site, ['own']);
  for (const name of Object.keys(webhooks)) {
    for (const type of [[], ['--type', 'order.paid'], ['--type', 'orders.update']]) await site.exits(0, 'subscription', 'test', name, ...type, ...EGRESS);
    const check = await readOpenapi(await site.json('generate', 'openapi', '--subscription', name));
    readAsyncapi(await site.json('generate', 'asyncapi', '--subscription', name));
    for (const request of site.requests[name]) {
      check(request.headers['x-shop-event'], request);
      assert.throws(() => check(request.headers['x-shop-event'], { ...request, body: { a: 1 } }), /must/);
    }
    assert.equal(new Set(site.requests[name].map(request => request.headers['x-shop-event'])).size, name === 'own' ? 8 : 6);
  }
  const own = site.describe('own');
  const { body } = site.requests.own.find(request => request.body.type === 'orders.create');
  for (const wrong of [{ event: 'other' }, { at: null }, { status: null }, { status: 'lost' }, { was: '1' }, { blocks: [] }, { id: undefined }]) {
    assert.equal(compile(own['orders.create'].body_schema)({ ...body, ...wrong }), false, JSON.stringify(wrong));
  }
  assert.deepEqual([[1, 2], [1, null], [null, 2], [1, '2']].map(body => compile(own['order.paid'].body_schema)(body)), [true, true, false, false]);
});

test('the messages of a broker fit the AsyncAPI document', SLOW, async t => {
  const site = await shop(t);
  const port = String(await freePort());
  const redis = spawn('redis-server', ['--bind', '127.0.0.1', '--port', port, '--save', '', '--dir', site.folder], { stdio: 'ignore' });
  t.after(() => redis.kill());
  await until('Redis answers', () => spawnSync('redis-cli', ['-p', port, 'ping']).status === 0);
  const brokers = { own: {}, bare: { format: 'debezium' } };
  for (const [name, options] of Object.entries(brokers)) {
    site.sql(`select rowbell.add_broker('${name}', 'redis://127.0.0.1:${port}', '{*}',
                options => ${quoted({ include, context: true, topic: `${name}.{table}`, ...options })}, all_scopes => true)`);
  }
  site.sql(CHANGES);
  await deliverAll(site);
  for (const name of Object.keys(brokers)) {
    await site.exits(0, 'subscription', 'test', name, '--type', 'order.paid', ...EGRESS);
    const document = await site.json('generate', 'asyncapi', '--subscription', name);
    const check = readAsyncapi(document);
    const entries = ['orders', 'order'].flatMap(table => JSON.parse(execFileSync('redis-cli',
      ['-p', port, '--json', 'xrange', document.channels.events.address.replace('{table}', table), '-', '+'])));
    const messages = entries.map(([, fields]) => Object.fromEntries(fields.flatMap((field, i) => i % 2 ? [] : [[field, fields[i + 1]]])));
    assert.equal(new Set(messages.map(message => message.id)).size, 9);
    for (const { key, 'content-type': contentType, value, ...headers } of messages) {
      assert.equal(/rowbell-test$/.test(key), headers.id === messages.at(-1).id);
      assert.equal(contentType, document.defaultContentType);
      check(headers.type, { headers, body: JSON.parse(value) });
      assert.throws(() => check(headers.type, { headers, body: {} }), /must/);
    }
  }
  site.sql(`select rowbell.set_broker('bare', '{"topic": null}')`);
  const outbox = await site.json('generate', 'asyncapi', '--subscription', 'bare');
  assert.equal(outbox.channels.events.address, 'outbox.event.{aggregate}');

  site.sql(`select rowbell.set_broker('own', '{"key": "{scope}"}');
            select rowbell.add_broker('keyed', 'kafka://127.0.0.1:1', '{order.*}', options => '{"key": "{scope}"}', all_scopes => true)`);
  const [own, keyed] = [await site.json('generate', 'asyncapi', '--subscription', 'own'), await site.json('generate', 'asyncapi', '--subscription', 'keyed')];
  for (const document of [own, keyed]) readAsyncapi(document);
  assert.match(own.components.messageTraits.headers.headers.properties.key.description, /template \{scope\}/);
  assert.match(keyed.channels.events.messages['order.paid'].bindings.kafka.key.description, /template \{scope\}/);
  assert.equal(keyed.components.messageTraits.headers.headers.properties.key, undefined);
});

test('the page works, TypeScript checks its worker, and odd names stay text', SLOW, async t => {
  const site = await shop(t);
  const page = language => blocks('docs/events/event-types.md', language);
  site.addWebhook('partner', { include });
  site.addWebhook('own', { body: '{"at": "{{timestamp|unix}}", "blocks": [{"text": "Is {{type}}"}, "{{type}}"]}' });
  await site.apply(merged(...page('yaml')));
  assert.deepEqual(await site.plan(), []);
  assert.deepEqual(site.describe()['invoice.paid'].example, { cents: 4200 });
  site.sh(`cd ${site.folder}\n${page('sh').filter(block => !block.includes('subscription test')).join('')}`);

  const odd = '"\\`${x}é~/#%';
  const prose = 'a */ broken( /*\n// @ts-expect-error\u2028 **/';
  const schema = { type: 'object', properties: { [prose]: { const: prose, description: prose }, $ref: { enum: [-1, null, { a: [] }] } } };
  for (const name of [odd, odd.replace('é', 'è'), '__proto__']) {
    site.sql(`select rowbell.declare_type(${quoted(name)}, ${quoted(prose)}, true), rowbell.set_type_schema(${quoted(name)}, ${quoted(schema)})`);
  }
  const document = await site.json('generate', 'asyncapi');
  readAsyncapi(document);
  assert.equal(Object.values(document.channels.events.messages).filter(message => message.description === prose).length, 3);
  assert.doesNotMatch(JSON.stringify(document), /private/);

  site.sql(CHANGES);
  await deliverAll(site);
  site.write(await site.text('generate', 'types'), 'all.ts');
  site.write(await site.text('generate', 'types', '--subscription', 'partner'), 'partner.ts');
  site.write(await site.text('generate', 'types', '--subscription', 'own'), 'own.ts');
  site.write(readFileSync(`${root}client/worker.d.ts`, 'utf8').replace(/^import.*/, 'type Pool = 1; type PoolClient = 2;'), 'worker.d.ts');
  site.write(`${page('ts')[0].replace('rowbell/worker', './worker')}
    import type { Handler, Handlers, Job } from './worker';
    import type { Events as All } from './all';
    import type { Body } from './partner';
    import type { Bodies as OwnOf, Body as Own } from './own';
    declare const pool: 1, console: { log(...values: unknown[]): void };
    const bodies: Body[] = ${JSON.stringify(site.requests.partner.map(request => request.body))};
    const templated: Own[] = ${JSON.stringify(site.requests.own.map(request => request.body))};
    const text = (body: OwnOf['order.paid']) => body.blocks[0].text.repeat(body.at);
    const odd: All[${JSON.stringify(odd)}] = ${JSON.stringify({ [prose]: prose, $ref: -1 })};
    startWorker<All>(pool, 'w', {
      'order.paid': job => job.data.parts?.[0].cents.toFixed(),
      'rowbell.backfill.done': job => job.data.rows + 1,
      // @ts-expect-error: it may be a bigint
      'orders.update': job => job.data.new?.id?.toFixed(),
      // @ts-expect-error: not a label
      'orders.create': job => job.data.new?.status === 'lost',
      '*': job => job.type === 'orders.delete' && job.data.old,
    });
    // @ts-expect-error: a handler is missing
    startWorker<Events>(pool, 'w', { 'invoice.paid'() {} });
    // @ts-expect-error: not a type
    startWorker<Events>(pool, 'w', { 'invoice.payed'() {}, '*'() {} });
    // @ts-expect-error: the value may be omitted
    startWorker<Events>(pool, 'w', { 'orders.update': job => job.data.new.status.length, '*'() {} });
    // Programs without generated types.
    startWorker(pool, 'w', { a: job => job.data.anything, b: (job: Job<number>) => job.data, '*': job => job.data.n });
    startWorker<{ a: 1; '*': string }>(pool, 'w', { a() {}, '*': job => job.data.length });
    const start = <E>(handlers: Handlers<E>) => startWorker<E>(pool, 'w', handlers);
    const own = <E>(handlers: { [K in keyof E]: Handler<E[K]> }) => startWorker<E>(pool, 'w', handlers);
    const call = <E, K extends keyof E>(handlers: Handlers<E>, type: K, job: Job<E[K]>) => handlers[type](job);`, 'program.ts');
  typecheck(site.folder, 'program.ts');
});

test('the schemas of Pydantic and Zod keep their meaning in each document, and in the types made of it', SLOW, async t => {
  const site = await shop(t);
  await site.apply(JSON.stringify({ types: Object.fromEntries(SCHEMAS.map(([type, { schema, right }]) =>
    [type, { webhook: true, schema, example: right[0] }])) }));
  const types = [...SCHEMAS.map(([type]) => type), 'orders.update', 'rowbell.test'].join();
  const [openapi, asyncapi] = await Promise.all(['openapi', 'asyncapi'].map(standard => site.json('generate', standard, '--type', types)));
  assert.deepEqual(await asyncapiErrors(asyncapi), []);
  assert.deepEqual(openapi.components.schemas.paid.properties.data.properties.method.discriminator.mapping,
    { bank: '#/components/schemas/paid.Bank', card: '#/components/schemas/paid.Card', debit: '#/components/schemas/paid.Card' });

  const [inOpenapi, inAsyncapi] = [await readOpenapi(openapi), readAsyncapi(asyncapi)];
  const headers = { 'webhook-id': 'a', 'webhook-timestamp': '1', 'webhook-signature': 'a' };
  const program = [`import type { components } from './theirs'; import type { Bodies, Events } from './ours';`];
  for (const [type, { right, wrong, beyondTypes = [] }] of SCHEMAS) {
    for (const data of [...right, ...wrong, ...beyondTypes]) {
      const body = { id: '019ac2b1-5d1f-7000-8000-00000000000a', type, timestamp: '2030-01-01T00:00:00Z', subject: null, data, scope: null };
      for (const check of [() => inAsyncapi(type, { headers, body }),
        () => inOpenapi(type, { headers: { ...headers, 'content-type': 'application/json' }, body })]) {
        if (right.includes(data)) check(); else assert.throws(check, /must/, JSON.stringify(body));
      }
      if (beyondTypes.includes(data)) continue;
      for (const name of [`components['schemas']['${type}']['data']`, `Bodies['${type}']['data']`, `Events['${type}']`]) {
        program.push(wrong.includes(data) ? '// @ts-expect-error' : '', `{ const data: ${name} = ${JSON.stringify(data)}; }`);
      }
    }
  }
  site.write(await openapiTypes(openapi), 'theirs.ts');
  site.write(await site.text('generate', 'types'), 'ours.ts');
  site.write(program.join('\n'), 'program.ts');
  typecheck(site.folder, 'program.ts');
});

test('a schema is kept by the CLI, export and apply, and its mistakes are named', SLOW, async t => {
  const site = await shop(t);
  site.write('\uFEFF{"cents": 123456789012345678901234,\r\n "a": null, "b": "${X}", "c": "null", "d": {}}\r\n', 'example.json');
  await site.exits(0, 'type', 'declare', 'order.paid', '--example', 'example.json');
  site.sql(`select rowbell.declare_type('order.paid', 'Paid', true)`);
  const shown = await site.json('type', 'show', 'order.paid', '--json');
  assert.deepEqual([shown.description, shown.schema, shown.example.a], ['Paid', PAID, null]);
  assert.match(await site.text('generate', 'openapi', '--type', 'order.*'), /123456789012345678901234/);
  const file = await site.text('export');
  await site.exits(0, 'type', 'declare', 'order.paid', '--example', 'null');
  site.addWebhook('hook', {});
  assert.match((await site.exits(1, 'subscription', 'test', 'hook', '--type', 'order.paid')).error, /no example/);
  assert.match((await site.exits(1, 'subscription', 'test', 'hook', '--type', 'private')).error, /gets no event type/);
  site.write(file);
  assert.deepEqual((await site.plan()).flatMap(step => step.changes), ['example: set']);
  await site.apply(file);
  assert.deepEqual(await site.json('type', 'show', 'order.paid', '--json'), shown);

  // Paths start at the file's folder, and the files that it names have no variables.
  mkdirSync(`${site.folder}/deploy`);
  const template = '{\n  "text": "${X} {{data.cents}}"\n}';
  site.write(JSON.stringify(PAID), 'deploy/paid.json');
  site.write(`\uFEFF${template}\n`, 'deploy/body.json');
  site.env.TEAM = 'a"b';
  site.write(`types: {order.paid: {description: Paid, webhook: true, schema: paid.json, example: ../example.json}}
subscriptions:
  own:
    kind: webhook
    url: https://partner.example/
    types: [order.paid, orders.*]
    body_file: body.json
    bodies: {orders.*: {z: 1, text: '\${{data.key}} \${TEAM}', a: [null]}}`, 'deploy/rowbell.yaml');
  assert.doesNotMatch((await site.exits(0, 'apply', '--file', 'deploy/rowbell.yaml')).out, /order.paid\n|a\\*"b/);
  assert.deepEqual(site.rows(`select settings -> 'body' as body, settings -> 'bodies' as bodies from rowbell.subscriptions where name = 'own'`),
    [{ body: template, bodies: { 'orders.*': '{"z":1,"text":"${{data.key}} a\\"b","a":[null]}' } }]);
  site.env.TEAM = 'a';
  await site.exits(0, 'apply', '--file', 'deploy/rowbell.yaml');
  const exported = await site.text('export');
  assert.match(exported, /body: body.json\n.*\$\{TEAM\}/s);
  site.write(exported, 'deploy/rowbell.yaml');
  assert.deepEqual(await site.plan('--file', 'deploy/rowbell.yaml'), []);

  site.write('{\n  "type": "object",\n}\n', 'bad.json');
  await site.refuses('types:\n  a: {schema: bad.json}', /rowbell.yaml:2: a: schema: bad.json: not JSON: line 2: a comma after the last/);
  await site.refuses('types: {a: {schema: gone.json}}', /gone.json: No such file/);
  assert.match((await site.exits(2, 'type', 'declare', 'new', '--schema', 'bad.json')).error, /--schema: bad.json: not JSON: line 2/);
  await site.refuses('types: {a: {schema: {type: text}}}', /schema.type must be object, array/);
  for (const [schema, message] of [
    ['{a: 1}', /--schema/], ['[]', /must be a JSON object/],
    ['{"properties": {"a": "string"}}', /schema.properties.a must be a schema/],
    ['{"items": {"required": true}}', /schema.items.required must be a JSON array/],
    ['{"anyOf": {}}', /anyOf must be a JSON array/], ['{"x-a": {"$ref": "other.json"}}', /to another document/],
    ['{"$ref": "#/$defs/gone"}', /must name a part/], ['{"allOf": [{"$ref": "#"}]}', /leads back to itself/],
    [`${'{"not":'.repeat(25)}{}${'}'.repeat(25)}`, /more than 24 levels/],
  ]) assert.match((await site.exits(2, 'type', 'declare', 'new', '--schema', schema)).error, message);
  assert.match((await site.exits(1, 'type', 'show', 'new')).error, /there is no event type new/);
});

test('the list follows the tables, and shows a role only what it may get', SLOW, async t => {
  const site = await shop(t);
  site.addWebhook('hook', { include: ['status'] });
  site.sql(`alter table orders rename status to phase; drop table users;
            create role app in role rowbell_record, rowbell_subscribe; create role writer in role rowbell_record;
            grant app, writer to you; set role writer; select rowbell.declare_type('mine')`);
  assert.deepEqual(site.describe('hook')['orders.create'].example.new, { status: 'open' });
  assert.deepEqual(await site.json('type', 'list', '--type', 'private,users.*', '--json'),
    [{ type: 'private', kind: 'declared', table: null, webhook: false, has_schema: false, description: '' }]);
  const as = (role, query) => site.sh(`psql -qXAt -v ON_ERROR_STOP=1 <<'END'\nset role ${role}; ${query}\nEND`).trim();
  for (const lister of ['list_types', 'describe_types']) {
    const query = `select string_agg(type, ' ') from rowbell.${lister}(types => '{*}')`;
    assert.equal(as('app', query), 'order.paid orders.create orders.delete orders.update');
    assert.equal(as('writer', query), 'mine');
    assert.throws(() => as('app', `select rowbell.${lister}('hook')`), /there is no subscription/);
  }
  assert.throws(() => as('app', `select rowbell.set_type_schema('order.paid', '{}')`), /declared by another role/);
  assert.throws(() => as('you', `select rowbell.set_type_schema('orders.create', '{}')`), /is not a declared type/);

  for (const [tenant, type] of [['t1', 'int'], ['t2', 'text']]) site.sql(`create schema ${tenant}; create table ${tenant}.notes (id ${type} primary key)`);
  await site.exits(0, 'publish', '--schema', 't*', '--schema-scope', '--include', 'id');
  site.sql(`select rowbell.add_worker('one', '{notes.*}', 't2', '{"include": ["id"]}')`);
  const allowed = name => [1, 'a'].filter(id =>
    compile(site.describe(name)['notes.create'].schema)({ table: 'notes', key: '', op: 'create', version: '', new: { id } }));
  assert.deepEqual([allowed(), allowed('one')], [[1, 'a'], ['a']]);
});

// The shop with an object type. Its root and its child have every kind of column, and tags come through a join table.
async function objectShop(t) {
  const site = await shop(t);
  site.sql(`create table lines (like orders including all, order_id bigint default 1 references orders on delete cascade);
    create table tags (id int primary key);
    create table taggings (order_id bigint references orders on delete cascade, tag_id int references tags, primary key (order_id, tag_id));
    alter table orders add user_id int references users;
    set client_min_messages = error;
    select rowbell.publish_table('lines', '{"include": ["order_id"]}'), rowbell.publish('tags'), rowbell.publish('taggings'),
           rowbell.set_published('orders', '{"net": true}'), rowbell.declare_type('sale.saved', 'Saved', true);
    select rowbell.set_type_source('sale.saved',
      ${quoted({ from: 'orders', join: [...include.map(name => `lines.${name}`), 'tags.id', 'buyer=users.id'] })})`);
  return site;
}

test('object events fit the schema of their columns and joins, and so do samples and previews', SLOW, async t => {
  const site = await objectShop(t);
  const webhooks = { plain: {}, shaped: { include: ['id'], numbers: 'strings', shapes: 'postgres', context: true } };
  for (const [name, options] of Object.entries(webhooks)) site.addWebhook(name, options);
  for (const changes of [
    `insert into orders values ${row(1)}, ${row(2)}; insert into lines values ${row(1)}, ${row(2)};
     insert into tags values (1); insert into taggings values (1, 1)`,
    `insert into lines (id, status, tenant) values (3, 'open', 'acme'); delete from orders where id > 1`,
  ]) {
    site.sql(changes);
    await deliverAll(site);
  }
  for (const name of Object.keys(webhooks)) {
    await site.exits(0, 'subscription', 'test', name, '--type', 'sale.saved', ...EGRESS);
    const check = await readOpenapi(await site.json('generate', 'openapi', '--subscription', name));
    const requests = site.requests[name].filter(({ body }) => body.type === 'sale.saved');
    for (const request of requests) check('sale.saved', request);
    const sample = requests.pop().body;
    assert.deepEqual([sample.subject, sample.data.object.lines.length], ['orders/rowbell-test', 1]);
    assert.doesNotMatch(JSON.stringify(sample), /real row/);
    assert.deepEqual([...new Set(requests.map(({ body }) => body.data.op))].sort(), ['create', 'delete', 'update']);

    const { headers, body } = requests.find(request => request.body.data.op === 'update');
    const preview = await site.json('subscription', 'preview', name, '--type', 'sale.saved', '--key', '1');
    assert.deepEqual([preview.subject, preview.data.object], [body.subject, body.data.object]);
    for (const wrong of [{ lines: undefined }, { tags: [{ id: true }] }, { status: null }]) {
      const data = { ...body.data, object: { ...body.data.object, ...wrong } };
      assert.throws(() => check('sale.saved', { headers, body: { ...body, data } }), /must/);
    }
  }
});

test('an object type is known to templates, previews, the portal, AsyncAPI and TypeScript', SLOW, async t => {
  const site = await objectShop(t);
  site.sql(`insert into orders values ${row(1)}; insert into lines values ${row(1)}`);
  const add = (name, scope, path) => ['subscription', 'add', 'webhook', name, 'https://partner.example/', '--type', 'sale.saved',
    '--scope', scope, '--condition', '$.op != "delete"', '--body', `{"first": "{{data.object.${path}}}"}`];
  const preview = (name, key) => ['subscription', 'preview', name, '--type', 'sale.saved', '--key', key];
  assert.match((await site.exits(2, ...add('acme', 'acme', 'lines[0].notes'))).error, /nearest is data.object.lines\[0\].note\b/);
  for (const scope of ['acme', 'globex']) await site.exits(0, ...add(scope, scope, 'lines[0].note'));
  assert.deepEqual(await site.json(...preview('acme', '1')), { first: 'real row' });
  assert.match((await site.run(...preview('acme', '2'))).error, /no row with the key 2/);
  assert.match((await site.run(...preview('globex', '1'))).error, /gets only the scope 'globex'/);

  const [token] = site.sql("select link from rowbell.portal_link('https://hooks.example', 'acme', '{sale.*}', include => '{}')").match(/rbp_\w+/);
  const offered = () => JSON.parse(site.sql(`select answer from rowbell.portal_request('${token}', 'list_types', '{}', null, null)`)).data;
  const [{ type, schema, example, columns }] = offered();
  assert.deepEqual([type, columns], ['sale.saved', []]);
  fits(compile(schema), example);
  readAsyncapi(await site.json('generate', 'asyncapi', '--type', 'sale.saved'));
  site.write(await site.text('generate', 'types', '--type', 'sale.saved') +
    "export const tag = (data: Events['sale.saved']): number => data.omitted ? 0 : data.object.tags[0].id;", 'events.ts');
  typecheck(site.folder, 'events.ts');

  site.sql('revoke select on lines from current_user');
  assert.deepEqual(offered(), [], 'a link offers only what its owner may read');
});
