// Bodies of one's own (docs/delivery/templates.md): what arrives at a real receiver and in Redis, and what is refused.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import pg from 'pg';
import { blocks, until, world } from '../../../support/world.mjs';
import { applying } from '../../../support/declarations.mjs';
import { Dice } from '../../../support/dice.mjs';
import { openReceiver } from '../../../support/receiver.mjs';
import { damaged, ENVELOPE, randomTemplate } from './random_templates.mjs';

const REDIS = String(process.env.ROWBELL_TEST_REDIS), STREAM = `templates-${randomUUID()}`;
const SCHEMA = `create type price as (currency text, cents int);
  create table orders (id int primary key, tenant text, buyer text, status text, total numeric, paid_at timestamptz,
                       price price);
  create table notes (id int primary key, a text, b text, c text, d text);
  select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["buyer", "status", "total", "paid_at", "price"], "net": false}'),
         rowbell.publish_table('notes', '{"include": ["a", "b", "c", "d"], "net": false}'),
         rowbell.declare_type('invoice.sent', webhook => true), rowbell.declare_type('free.form', webhook => true);
  select rowbell.set_type_schema('invoice.sent', '{"type": "object", "properties": {"number": {"type": "string"},
      "lines": {"type": "array", "items": {"$ref": "#/$defs/line"}}, "extra": {"type": "object"}},
    "$defs": {"line": {"type": "object", "properties": {"amount": {"type": "integer"}, "part": {"$ref": "#/$defs/line"}}}}}',
    '{"number": "A-1"}')`;
const BUYER = '<!channel> & "Ann" \\ {{id}}';
const HOME_MADE = `{"zone":"eu","event":"order.paid","at":"{{data.new.paid_at|unix}}","order":{"total":"{{data.new.total}}",`
  + '"id":"{{data.key}}","tags":["web","{{data.new.status}}",1.50]},"tenant":"{{scope}}"}';

test('templates', async t => {
  /** @type {{ name: string, id: string, agents: unknown, body: string }[]} */
  const requests = [];
  // As Slack does, the receiver of that name refuses a body without a text.
  const { url: base } = await openReceiver(t, ({ path, headers, body }, { headersDistinct }) => {
    const name = path.slice(1);
    requests.push({ name, id: String(headers['webhook-id']), agents: headersDistinct['user-agent'], body });
    return name === 'slack' && typeof JSON.parse(body).text !== 'string' ? [400, {}, 'no_text'] : [200, {}, 'ok'];
  });
  const folder = mkdtempSync(`${tmpdir()}/rowbell-templates-`);
  t.after(() => rmSync(folder, { recursive: true }));
  t.after(() => client.end());
  const database = await world(t, SCHEMA, [['rowbell-relay'], ['rowbell-dispatcher', '--allow-egress', '127.0.0.1']]);
  const client = new pg.Client(database.url);
  await client.connect();
  /** @type {string[]} */
  const warnings = [];
  client.on('notice', notice => warnings.push(String(notice.message)));

  /** @type {(sql: string, ...values: unknown[]) => Promise<any[]>} */
  const query = async (sql, ...values) => (await client.query(sql, values)).rows;
  /** @type {(sql: string, ...values: unknown[]) => Promise<any>} */
  const value = async (sql, ...values) => Object.values((await query(sql, ...values))[0])[0];
  /** @type {(program: string, ...words: string[]) => Promise<{ status: number, out: string, error: string }>} */
  const run = async (program, ...words) => {
    const child = spawn(program, words, { env: database.env, cwd: folder, stdio: ['ignore', 'pipe', 'pipe'] });
    const [out, error, [status]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
    return { status, out, error };
  };
  /** @type {(...words: string[]) => Promise<string>} */
  const rowbell = async (...words) => {
    const { status, out, error } = await run('rowbell', ...words);
    assert.equal(status, 0, out + error);
    return out;
  };
  /** @type {(name: string, types: string[], options: object) => Promise<unknown>} */
  const add = (name, types, options) => query('select rowbell.add_webhook($1, $2, $3, options => $4, all_scopes => true)', name,
    `${base}/${name}`, types, { allow_http: true, retry: Array(9).fill(100), ...options });
  const set = (/** @type {string} */ name, /** @type {object} */ changes) =>
    query('select rowbell.set_webhook($1, $2)', name, changes);
  const settled = () => until('all jobs have ended', () => value(`select
    not exists (select from rowbell.events where fanned_out_at is null) and not exists (select from rowbell.endpoint_tests)
    and not exists (select from rowbell.job_states where state <> 'poisoned')`), 3);
  // A stalled dispatcher may send an event twice.
  const got = (/** @type {string} */ name) =>
    [...new Map(requests.filter(each => each.name === name).map(each => [each.id, each.body]))].sort().map(([, body]) => body);
  const poisoned = async (/** @type {string} */ name) => (await query(`select distinct a.event_seq, a.error
    from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id
    where s.name = $1 and a.class = 'rejected' order by 1`, name)).map(row => row.error);
  /** Each test has its own subscriptions. @type {(name: string, play: () => Promise<void>) => Promise<void>} */
  const check = (name, play) => t.test(`templates: ${name}`, async () => {
    await query(`select rowbell.remove_subscription(name) from rowbell.subscriptions where kind <> 'sse'`);
    warnings.length = 0;
    await play();
  });

  await check('a paid order reaches Slack with the file of the manual, and its tests pass', async () => {
    // The other tests need the table as SCHEMA has published it.
    const file = blocks('docs/delivery/templates.md', 'yaml')[0].replace(/^tables:\n.*\n/, '');
    const here = `subscriptions: {slack: {url: '${base}/slack', allow_http: true}}`;
    const command = applying(file, here);
    assert.equal((await run('bash', '-ec', command)).status, 0);
    await query(`insert into orders values (1, 'acme', $1, 'open', 19.90)`, BUYER);
    await query(`update orders set status = 'paid'`);
    await query(`insert into orders values (1000, 'acme', 'Bob', 'paid', 5); delete from orders where id = 1000`);
    await settled();
    assert.deepEqual(got('slack').map(body => JSON.parse(body)),
      [{ text: '&lt;!channel&gt; &amp; "Ann" \\ {{id}} paid 19.90 for order 1' }, { text: 'Bob paid 5 for order 1000' }]);
    await rowbell('subscription', 'test', 'slack', '--allow-egress', '127.0.0.1');
    assert.equal(requests.at(-1)?.body, '{"text": " paid  for order ","test":true}');
    await rowbell('subscription', 'test', 'slack', '--allow-egress', '127.0.0.1', '--type', 'orders.update');
    assert.equal(requests.at(-1)?.body, '{"text": "example paid 0 for order rowbell-test","test":true}');
  });

  await check('each type gets its template, byte for byte, and is shown as it was sent', async () => {
    const include = ['status', 'total', 'paid_at', 'price'];
    await add('own', ['orders.*', 'invoice.sent', 'free.form'], { include, bodies: {
      'orders.create': HOME_MADE, 'orders.*': '["table", "{{type}}"]', '*.delete': '"op"', 'invoice.*': '"{{data}}"' } });
    assert.match(warnings.join(), /the usual body is sent for free.form,/);
    await add('envelope', ['orders.create'],
      { body: '["{{id}}","{{timestamp}}","{{timestamp|unix_ms}}","{{subject}}","{{source}}","{{test}}","{{data.op}}"]' });
    await add('usual', ['orders.create'], {});
    await add('converted', ['orders.create'], { include, numbers: 'strings', shapes: 'postgres', context: true,
      body: '["{{data.new.total}}","{{data.new.price.cents}}","{{data.context.actor}}"]' });
    await add('batched', ['orders.create'], { batch_size: 5, body: '{"key":"{{data.key}}"}' });
    await query(`select rowbell.set_published('orders', '{"context": true}')`);
    await query(`select rowbell.add_broker('queue', $1, '{orders.create}', options => $2,
      all_scopes => true)`, REDIS.replace(/\/\/.*@/, '//'),
      { include, body: '"{{data.new.total}}"', topic: STREAM, password: new URL(REDIS).password || undefined });
    await query(`set local rowbell.context = '{"actor": "ann"}';
      insert into orders values (2, 'acme', null, null, 9007199254740993.10, '2001-09-09 03:46:40.9+02', ('EUR', 5));
      delete from orders where id = 2;
      select rowbell.record('invoice.sent', 'i/1', '{"number": "A-2", "omitted": ["number"]}');
      select rowbell.record('free.form', null, '[1]')`);
    await settled();

    const [created, deleted, invoice, free] = got('own');
    assert.equal(created, '{"zone":"eu","event":"order.paid","at":1000000000,"order":{"total":9007199254740993.10,'
      + '"id":"2","tags":["web",null,1.50]},"tenant":"acme"}');
    assert.deepEqual([deleted, invoice], ['["table", "orders.delete"]', '{"number":"A-2","omitted":["number"]}']);
    assert.match(free, /^{"id":"[-0-9a-f]+","type":"free.form","timestamp":"[^"]+","subject":null,"data":\[1\],"scope":null}$/);
    const { id, timestamp } = JSON.parse(got('usual')[0]), source = await value('select rowbell.source()');
    assert.deepEqual(JSON.parse(got('envelope')[0]), [id, timestamp, Date.parse(timestamp), 'orders/2', source, false, 'create']);
    assert.deepEqual([got('converted'), got('batched')], [['["9007199254740993.10","5","ann"]'], ['[{"key":"2"}]']]);
    const [[, fields]] = JSON.parse(execFileSync('redis-cli', ['-u', REDIS.replace('//:', '//default:'), '--json',
      'xrange', STREAM, '-', '+'], { encoding: 'utf8', stdio: 'pipe' }));
    assert.equal(fields[fields.indexOf('value') + 1], '9007199254740993.10');
    assert.match(fields[fields.indexOf('row-version') + 1], /^[0-9a-f]{16}-/);

    for (const request of requests.filter(({ name }) => ['own', 'envelope', 'converted'].includes(name))) {
      assert.equal(await value('select body from rowbell.job_body($1, rowbell.event_seq($2))', request.name, request.id),
        request.body);
    }
    assert.equal(await rowbell('subscription', 'preview', 'own', '--event', id), created);
    writeFileSync(`${folder}/draft.json`, '\ufeff{"sum": "{{data.new.total|text}}"}\r\n');
    assert.equal(await rowbell('subscription', 'preview', 'own', '--event', id, '--body-file', 'draft.json'),
      '{"sum": "9007199254740993.10"}');
    assert.equal(await rowbell('subscription', 'preview', 'own', '--type', 'invoice.sent'), '{"number":"A-1"}');
    assert.equal(await rowbell('subscription', 'preview', '--type', 'orders.create', '--body', '["{{data.new.buyer}}"]'),
      '["example"]');
    const blind = await run('rowbell', 'subscription', 'preview', '--type', 'free.form', '--body', '["{{data.id}}"]');
    assert.deepEqual([blind.status, blind.out], [0, '[null]']);
    assert.match(blind.error, /free.form has no example.*--example/s);
    assert.equal((await run('rowbell', 'subscription', 'preview', 'own', '--type', 'invoice.sent')).error, '');
    assert.match(await rowbell('subscription', 'preview', 'usual'), /"subject":"orders\/rowbell-test","data":/);
    assert.match((await run('rowbell', 'subscription', 'preview', 'usual', '--event', id, '--body', '"{{data.new.buyer}}"')).error,
      /has no data.new.buyer/);
  });

  await check('the old values of an update are there however a template names them', async () => {
    const paths = ['data.old.status', "data['old'].status", 'data.\\u006fld.status', 'data.changed', 'data', ' data ', 'data|text'];
    const options = { include: ['status'] };
    for (const [nth, path] of paths.entries()) await add(`old${nth}`, ['orders.update'], { ...options, body: `"{{${path}}}"` });
    await add('beside', ['orders.update'], { ...options, body: '0', bodies: { '*': '"{{data.old}}"' } });
    await add('without', ['orders.*'], { ...options, bodies: { 'orders.create': '0' } });
    await query(`update orders set status = 'sent'`);
    await settled();
    for (const name of ['beside', 'without', ...paths.map((_, nth) => `old${nth}`)]) {
      assert.match(got(name)[0], /paid|^\["status"\]$/, name);
    }
  });

  await check('backfills, timers, alerts and the tests of customers', async () => {
    const row = { include: ['buyer'], backfill: true };
    await add('copy', ['orders.*'], { ...row, bodies: { 'orders.create': '["{{data.new.buyer}}","{{data.op}}"]', '*': '0' } });
    await add('all', ['orders.*'], { ...row, body: '{"key":"{{data.key}}"}' });
    await add('ends', ['orders.*'], { ...row, body: '1', bodies: { 'rowbell.backfill.done': '{"rows":"{{data.rows}}"}' } });
    await add('timer', ['free.form'], { body: '{"at":"{{data.at|unix}}","dry":"{{test}}"}' });
    await add('alert', ['rowbell.job.poisoned'], { body: '{"text":"{{data.jobs}} of {{data.subscription|slack}}"}' });
    await query(`select rowbell.record_at(now(), 'free.form', null, '{"at": "1970-01-02"}')`);
    await query(`select rowbell.record('free.form', null, '{"at": "private"}')`);
    await until('all have arrived', () => ['copy', 'all', 'ends'].every(name => got(name).length === 2)
      && got('timer').length > 0 && got('alert').length > 0, 3);
    assert.deepEqual(JSON.parse(got('copy')[0]), [BUYER, 'read']);
    assert.deepEqual([got('all')[0], JSON.parse(got('all')[1]).type], ['{"key":"1"}', 'rowbell.backfill.done']);
    assert.deepEqual(got('ends'), ['1', '{"rows":1}']);
    assert.deepEqual([got('timer'), got('alert')], [['{"at":86400,"dry":false}'], ['{"text":"1 of timer"}']]);
    assert.deepEqual(await poisoned('timer'), ['the template needs a time in ISO 8601 at data.at']);

    await query(`select rowbell.test_queue(s.id, (rowbell.direct_events(s, 'rowbell.test', '{null}', array[$1::jsonb]))[1])
      from rowbell.subscriptions s where name in ('all', 'timer')`, { type: 'free.form', example: { key: 'k' } });
    await settled();
    assert.deepEqual([got('all')[2], got('timer')[1]], ['{"key":"k","test":true}', '{"at":null,"dry":true}']);
  });

  await check('a value that an event omits is never sent as null', async () => {
    const include = ['a', 'b', 'c', 'd'], types = ['notes.create', 'notes.delete'];
    for (const column of include) await add(column, types, { include, body: `["{{data.new.${column}}}","{{data.old.${column}}}"]` });
    await add('side', ['notes.create'], { include, body: '"{{data.new}}"' });
    await add('told', types, { include, body: '["{{data.key}}","{{data.new.a}}","{{data.omitted}}"]' });
    await add('large', ['free.form'], { body: JSON.stringify(Array(17).fill('{{data}}')) });
    await query(`insert into notes values (1, repeat('a', 70000), 'b', 'c', 'd');
      select rowbell.record('free.form', null, to_jsonb(repeat('x', 250000)))`);
    await settled();
    await query(`alter table notes rename a to renamed; alter table notes drop b`);
    await query(`select rowbell.set_published('notes', '{"include": ["a", "d"]}')`);
    await query(`insert into notes values (2, 'a', 'c', 'd'); set local rowbell.capture = 'collection'; delete from notes`);
    await settled();

    const omits = (/** @type {string} */ name) => `the template reads ${name}, which this event omits`;
    const lacks = (/** @type {string} */ name) => `the template reads ${name}, which an event about a whole table does not have`;
    const causes = async (/** @type {string} */ name) => (await poisoned(name)).map(error => error.split(':')[0]);
    assert.deepEqual([got('a'), await causes('a')], [['["a",null]'], [omits('a'), lacks('a')]]);
    assert.deepEqual([got('b'), await causes('b')], [['["b",null]'], [omits('b'), lacks('b')]]);
    assert.deepEqual([got('c'), await causes('c')], [['["c",null]'], [omits('c'), lacks('c')]]);
    assert.deepEqual([got('d'), await causes('d')], [['["d",null]', '["d",null]'], [lacks('d')]]);
    assert.deepEqual([got('side'), await causes('side')], [[], [omits('a'), omits('b, c')]]);
    assert.deepEqual(got('told'), ['["1",null,["a"]]', '["2","a",["b","c"]]', '["",null,["a","b","c","d"]]']);
    assert.deepEqual(await poisoned('large'), ['the template makes a body of more than 4194304 bytes']);
    assert.match(await value(`select hidden from rowbell.job_body('d', (select max(seq) from rowbell.events where op = 'delete'))`),
      /the template reads d/);
  });

  await check('inserted JSON is compact, and keeps its strings, nulls and digits', async () => {
    const pieces = ['', ' ', ', ', '": ', '"', '\\', ': null', 'null', '-0E', '-0E0', '-0E1', '0', '\n', '\u001f', 'é😀'];
    const texts = pieces.flatMap(first => pieces.map(second => first + second));
    const data = JSON.stringify(texts.map(each => [{ [each]: null }, { a: each, b: { c: null }, d: [null, [], {}] }]));
    await add('compact', ['free.form'], { body: '"{{data}}"' });
    await add('rows', ['orders.create'], { include: ['buyer', 'total'], batch_size: 5, body: '{"row":"{{data.new}}"}' });
    await query(`select rowbell.record('free.form', null, $1)`, data);
    await query(`insert into orders (id, tenant, total) values (3, 'acme', 19.90)`);
    await settled();
    assert.deepEqual([got('compact'), got('rows')], [[data], ['[{"row":{"buyer":null,"total":19.90}}]']]);
  });

  await check('truncate counts characters, cuts no escape, and is in the schema', async () => {
    for (const [filter, data, expected] of [
      ['truncate:5', 'größe', 'größe'], ['truncate:5', '😀é😀é😀é', '😀é...'], ['truncate:6', '\n"\\abcd', '\n"\\...'],
      ['truncate:3', 12345, '123'], ['truncate:9', { a: [1, 2] }, '{"a":[...'], ['truncate:6', 'a&bcdefg', 'a&b...'],
      ['slack|truncate:8', 'a<&>', 'a&lt;...'], ['slack|truncate:12', 'a<&>', 'a&lt;...'], ['truncate:7|slack', 'a<&>', 'a...'],
    ]) {
      assert.equal(await value('select (rowbell.template_filled(rowbell.template_parts($1), $2)).body', `["{{data|${filter}}}","={{data|${filter}}}"]`, { data }),
        JSON.stringify([expected, `=${expected}`]));
    }
    await add('short', ['orders.create'], { include: ['buyer'], body: '{"a":"{{data.new.buyer|slack|truncate:9}}"}' });
    assert.deepEqual(await value(`select body_schema #> '{properties,a}' from rowbell.describe_types('short', '{orders.create}')`),
      { type: ['string', 'null'], maxLength: 9 });
  });

  await check('a placeholder in a header or a URL is refused on each way in', async () => {
    const refusal = (/** @type {string} */ place) => new RegExp(`${place} has {{.*--id-header or --type-header`);
    await assert.rejects(add('literal', ['free.form'], { headers: { 'User-Agent': 'private/{{id}}' } }), refusal('the header User-Agent'));
    await add('literal', ['free.form'], { headers: { 'User-Agent': 'private/{{7}}' } });
    await query(`select rowbell.record('free.form', null, '1')`);
    await settled();
    assert.deepEqual(requests.find(({ name }) => name === 'literal')?.agents, ['private/{{7}}']);

    for (const [place, url, key] of [['the URL', `${base}/private/{{id}}`, 'k'], ['the header Key', base, 'private{{id}}']]) {
      const flags = ['--allow-http', '--type', 'free.form', '--header', `Key: ${key}`];
      writeFileSync(`${folder}/endpoints.csv`, `customer,url\nacme,${url}\n`);
      writeFileSync(`${folder}/literal.yaml`, JSON.stringify({ name: 'literal', subscriptions: { applied:
        { kind: 'webhook', url, secret_url: true, allow_http: true, types: ['free.form'], headers: { Key: key } } } }));
      for (const words of [['subscription', 'add', 'webhook', 'typed', url, '--secret-url', ...flags],
        ['endpoint', 'import', 'endpoints.csv', '--new-secrets', ...flags], ['plan', '--file', 'literal.yaml'],
        ['apply', '--file', 'literal.yaml']]) {
        const { error } = await run('env', `ROWBELL_SECRET_KEY=${Buffer.alloc(32, 7).toString('base64')}`, 'rowbell', ...words);
        assert.match(error, refusal(place), `${words[0]}: ${error}`);
        assert.doesNotMatch(error, /private[/{]/);
      }
    }
    assert.equal(await value(`select count(*)::int from rowbell.subscriptions where types = '{free.form}' and name ~ '^(typed|applied|ep_)'`), 0);
  });

  await check('mistakes are refused when a template is saved', async () => {
    const include = ['total', 'status', 'paid_at'];
    /** @type {[string, string | object, RegExp][]} */
    const mistakes = [
      ['orders.*', '"{{data.new.totl}}"', /body: the event has no data.new.totl: the nearest is data.new.total/],
      ['orders.*', '"{{total}}"', /the nearest is data.(new|old).total/],
      ['orders.*', '"{{timestmp}}"', /the nearest is timestamp/],
      ['orders.*', '"{{data.new.buyer}}"', /A column must be in the option include/],
      ['orders.*', '"{{data.context.actor}}"', /needs the option context/],
      ['orders.*', '"{{data.new.total.cents}}"', /no data.new.total.cents/],
      ['orders.delete', '"{{data.new.total}}"', /orders.delete has no data.new.total: the nearest is data.old.total/],
      ['invoice.sent', '"{{data.lines[2].part.amont}}"', /the nearest is data.lines\[0\].part.amount/],
      ['invoice.sent', '"{{data.lines[0].amount|unix}}"', /is not a time/],
      ['rowbell.backlog', '"{{data.wat}}"', /the nearest is data.what/],
      ['later.*', '"{{dta.x}}"', /has no dta.x/],
      ['orders.*', '"{{id|unix}}"', /id is not a time/],
      ['orders.*', '{\n"a": {{id}}}', /not JSON: .*line 2.*needs quotes/],
      ['orders.*', '', /not JSON/],
      ['orders.*', '{"a": "{{id", "b": {"c": {}}}', /{{id has no closing }}/],
      ['orders.*', '{"a {{id}} b" : 1}', /only values can have placeholders/],
      ['orders.*', '"{{#each data}}"', /is not a placeholder/],
      ['orders.*', '"{{id|upper}}"', /no filter 'upper'/],
      ['orders.*', '"{{id|truncate(5)}}"', /no filter .* truncate:N/],
      ['orders.*', '"{{id|truncate:0}}"', /no filter/],
      ['orders.*', '"{{timestamp|unix|truncate:5}}"', /no filter/],
      ['orders.*', JSON.stringify('x'.repeat(16383)), /more than 16384 bytes/],
      ['orders.*', JSON.stringify('{{id}}'.repeat(201)), /more than 200 placeholders/],
      ['orders.*', JSON.stringify('{{data}}'.repeat(11) + '{{data.key}}'.repeat(10)), /more than 20 copies of data.key/],
      ['orders.*', { body: { text: 'x' } }, /JSON within a text/],
      ['orders.*', { bodies: { 'orders.create': {} } }, /JSON within a text, for each type/],
      ['orders.*', { bodies: { 'a*b': '1' } }, /not a type pattern/],
      ['orders.*', { bodies: { 'orders.create': '"{{data.old}}"' } }, /the body of orders.create: orders.create has no/],
      ['orders.*', { body: '1', format: 'cloudevents' }, /cannot have the format cloudevents/],
      ['orders.*', { body: '1', scope_in_body: true }, /write "{{scope}}"/],
      ['orders.*', { format: 'template' }, /needs a template/],
    ];
    for (const [type, given, message] of mistakes) {
      const options = typeof given === 'string' ? { body: given } : given;
      await assert.rejects(add('wrong', [type], { ...type.startsWith('orders') && { include }, ...options }),
        { code: '22023', message }, JSON.stringify(given));
    }
    await add('open', ['invoice.sent'], { body: '["{{data.extra.any[3].thing}}","{{data.lines[0].part.part.amount}}"]' });
    warnings.length = 0;
    await add('right', ['orders.*'], { include, body: '"{{data.new.total}}"' });
    assert.match(warnings.join('\n'), /null for data.new.total in orders.delete/);
    await assert.rejects(set('right', { bodies: { 'orders.creat': '1' } }), /did you mean orders.create/);
    await assert.rejects(set('right', { include: ['status'] }), /no data.new.total/);
    await assert.rejects(set('right', { types: ['orders.delete'] }), /no data.new.total/);
  });

  await check('templates pass through the flags and rowbell.yaml', async () => {
    const stored = () => value(`select settings - 'url' - 'allow_http' from rowbell.subscriptions where name = 'file'`);
    const body = '{"z": "${x} = {{id}}",\n "a": 1}', bodies = { 'orders.delete': '{"a=b": "x,y"}' };
    writeFileSync(`${folder}/body.json`, `${body}\n`);
    await rowbell('subscription', 'add', 'webhook', 'file', `${base}/file`, '--allow-http', '--type', 'orders.*',
      '--body-file', 'body.json', '--body-for', `orders.delete = ${bodies['orders.delete']}`);
    assert.deepEqual(await stored(), { body, bodies });
    writeFileSync(`${folder}/rowbell.yaml`, await rowbell('export'));
    await rowbell('subscription', 'set', 'file', '--unset', 'body,body-for');
    assert.deepEqual(await stored(), {});
    await rowbell('apply');
    assert.deepEqual(await stored(), { body, bodies });
    assert.doesNotMatch(await rowbell('plan'), /format|bod/);
  });

  await t.test('templates: random ones give their bodies, and damaged ones are refused or give JSON', async () => {
    const dice = new Dice(Number(process.env.ROWBELL_TEST_SEED ?? 1));
    const cases = Array.from({ length: 1000 }, () => randomTemplate(dice)), templates = cases.map(([template]) => template);
    const render = (/** @type {string[]} */ list) => query(`select template, problem,
        case when problem is null then (rowbell.template_filled(rowbell.template_parts(template), $2)).body end as body
      from unnest($1::text[]) with ordinality as t (template, place), rowbell.template_problem(template) as problem
      order by place`, list, ENVELOPE);
    for (const [place, { template, problem, body }] of (await render(templates)).entries()) {
      assert.equal(problem, null, template);
      assert.equal(JSON.stringify(JSON.parse(body)), JSON.stringify(cases[place][1]), template);
    }
    const results = await render([...templates, ...templates].map(template => damaged(dice, template)));
    const accepted = results.filter(({ problem }) => problem === null);
    for (const { template, body } of accepted) assert.doesNotThrow(() => JSON.parse(body), template);
    assert.ok(accepted.length > 100 && accepted.length < results.length - 100, `${accepted.length} are accepted`);
  });
});
