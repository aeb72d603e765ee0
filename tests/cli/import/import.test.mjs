// `rowbell endpoint import`, and the commands of docs/start/moving.md. tests/system/work counts the rows that an import reads.
import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { createHmac, randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';
import { promisify } from 'node:util';
import pg from 'pg';
import { Webhook } from 'svix';
import { blocks, psql, root, until, world } from '../../support/world.mjs';
import { writing } from '../../support/declarations.mjs';
import { openReceiver } from '../../support/receiver.mjs';

const HANG = { timeout: 600_000 };
const KEY = { ROWBELL_SECRET_KEY: randomBytes(32).toString('base64') };
const TITLES = 'customer,url,types,secret,headers,description,state\n';
const TYPES = `select rowbell.declare_type(t, webhook => t <> 'order.private')
                 from unnest('{order.paid,order.sent,order.private}'::text[]) t`;
const folder = mkdtempSync(`${tmpdir()}/rowbell-import-`);
after(() => rmSync(folder, { recursive: true }));

/**
 * Imports a file with this content, and with the signature that takes any secret.
 * @param {NodeJS.ProcessEnv} env
 * @param {string | Buffer} content
 * @param {string[]} flags
 */
function importFile(env, content, ...flags) {
  writeFileSync(`${folder}/f`, content);
  return spawnSync('rowbell', ['endpoint', 'import', 'f', '--signature', 'body', ...flags],
    { env, cwd: folder, encoding: 'utf8' });
}

/**
 * Starts a server on loopback, and returns its address.
 * @param {import('node:test').TestContext} t
 * @param {(request: import('node:http').IncomingMessage, body: string) => [number, unknown?]} answer
 */
async function serve(t, answer) {
  const { url } = await openReceiver(t, ({ body }, request) => {
    const [status, json] = answer(request, body);
    return [status, { connection: 'close' }, JSON.stringify(json ?? {})];
  });
  return url;
}

test('an import stores all or nothing, can be repeated, and shows no secret', HANG, async t => {
  const { env, sql, superuserUrl } = await world(t, TYPES);
  const admin = (/** @type {string} */ statement) => psql(superuserUrl, statement);
  admin(`alter database ${env.PGDATABASE} set log_statement = 'all';
         create role shop login password '${env.PGPASSWORD}' in role rowbell_app; grant shop to you`);
  const count = () => sql('select count(*) from rowbell.subscriptions where customer is not null');
  const keyed = { ...env, ...KEY };
  let printed = '';
  /** @type {typeof importFile} */
  const run = (...given) => {
    const result = importFile(...given);
    printed += result.stdout + result.stderr;
    return result;
  };
  const good = TITLES + 'acme,https://acme.example/a,"order.paid,order.sent",MARK1,X-Key: MARK2,Warehouse,\n'
    + 'globex,https://globex.example/a,order.*,MARK3,,,Paused\n';

  const bad = {
    'a,https://a.example/,order.payed,MARK4': /^f:4: .*did you mean order.paid/,
    'b,https://b.example/,MARK5,order.paid': /^f:5: types: number 1 matches no/,
    'c,MARK6,order.paid,https://c.example/': /^f:6: url: /,
    'd,http://d.example/,order.paid,MARK7': /^f:7: .*--allow-http/,
    'acme,https://acme.example/a,order.paid,MARK8': /^f:8: line 2 has the same/,
    'e,https://e.example/,order.paid,': /^f:9: the secret is missing/,
    'f,https://f.example/,order.private,MARK9': /^f:10: .*order.private/,
    '*,https://g.example/,order.paid,MARK10': /^f:11: the scope may not be/,
    'h,https://h.example/,order.paid,MARK11,Bearer MARK12': /^f:12: headers: /,
    'i,https://i.example/,order.paid,MARK13,,,deleted': /^f:13: the state must be active or paused/,
  };
  const refused = run(env, good + Object.keys(bad).join('\n'));
  [...Object.values(bad), /nothing was stored.* 10 of 12/]
    .forEach((cause, i) => assert.match(refused.stderr.split('\n')[i], cause));
  assert.deepEqual([refused.status, count()], [2, '0']);
  assert.match(run(env, good, '--dry-run').stdout, /2 would be added/);
  assert.equal(count(), '0');

  const flags = ['--owner', 'shop', '--header', 'x-key: all', '--header', 'x-from: shop'];
  assert.match(run(keyed, Buffer.from('\ufeff' + good, 'utf16le'), ...flags).stdout, /2 added.*\n.* role shop/);
  assert.equal(admin(`select settings -> 'headers', secrets[1] ^@ 'sealed:2:' from rowbell.subscriptions
                       where customer = 'acme'`).replace(/{"sealed": "sealed:2:[^"]+"}/g, 'SEALED'),
  '{"X-Key": SEALED, "x-from": SEALED}|t');
  const portal = (/** @type {string} */ customer) => JSON.parse(sql(`select answer
    from rowbell.portal_link('https://p.example', '${customer}', '{order.*}', owner => 'shop') l,
         rowbell.portal_request(l.token, 'list_endpoints', '{}', null, null)`)).data;
  const [acme, globex, ...others] = [...portal('acme'), ...portal('globex')];
  assert.deepEqual([acme.url, acme.types, acme.description, acme.state, globex.state, others],
    ['https://acme.example/a', ['order.paid', 'order.sent'], 'Warehouse', 'active', 'paused', []]);

  const versions = () => admin('select array_agg(xmin::text order by id) from rowbell.subscriptions');
  sql(`select rowbell.set_webhook('${globex.id}', '{"url": "https://globex.example/b"}')`);
  const before = versions();
  const changed = good.replace('MARK1', 'MARK14').replace(',order.sent', '');
  assert.deepEqual(run(keyed, changed, ...flags).stdout.split('\n', 3),
    [`f:2: ${acme.id} exists, and differs in types, secret`, `f:3: ${globex.id} exists, and differs in url`,
      'endpoints: 0 added, 2 already there, of which 2 differ']);
  assert.match(run(env, good.replace('globex.example/a', 'globex.example/b'), ...flags).stdout,
    /0 added, 2 already there, of which 0 differ\nThe secrets of 2 were not compared/);
  assert.match(run(env, good).stderr, /f:2: \S+ was imported for another role/);
  assert.equal(versions(), before);

  // The application's login, without a key: its limit holds across batches, and it acts for no other role.
  const shop = { ...env, DATABASE_URL: env.DATABASE_URL.replace('//you:', '//shop:') };
  const line = (/** @type {number} */ i) => `c${i},https://c.example/,order.paid,MARK15,X-Key: MARK16\n`;
  const many = TITLES + [...Array(52).keys()].map(line).join('');
  admin('update rowbell.installation set most_per_owner = 53');
  assert.match(run(shop, many).stderr, /^f:53: role shop would have more subscriptions .*\n.* 1 of 52\n$/);
  assert.match(run(shop, many, '--owner', 'you').stderr, /must be a member of role you/);
  assert.match(run(shop, many, '--body', '"{{data.id}}{{subjet}}"').stderr, /^f:2-53: .*subjet/);
  const scoped = ['7,t1', '8,', '9,1e+05'].map(it => `https://c.example/,order.paid,MARK15,${it}\n`).join('');
  assert.match(run(shop, `url,types,secret,customer,scope\n${scoped}`).stderr, /^f:3: the scope is missing.*\nf:4: .*changed it/);
  assert.equal(count(), '2');
  admin('update rowbell.installation set most_per_owner = 54');
  assert.equal(JSON.parse(run(shop, many, '--json').stdout).added, 52);
  assert.equal(admin(`select count(distinct xmin::text) from rowbell.subscriptions where customer ^@ 'c'`), '2',
    'two transactions, and no subtransaction');
  assert.match(run(shop, TITLES + line(0).replace('MARK15', 'MARK17')).stdout, /differs in secret\n/);

  const log = admin(`select pg_read_file('server.log')`);
  assert.match(log, /import_endpoints_as/);
  assert.deepEqual((printed + log).match(/.*MARK.*/g), null);
});

test('an imported secret keeps the blanks between its quotes, and a warning names each line that has any', HANG, async t => {
  const { env, sql } = await world(t, TYPES);
  const keys = new Map(), accepted = new Set();
  const url = await serve(t, ({ url: path, headers }, body) => {
    const signature = 'sha256=' + createHmac('sha256', keys.get(path)).update(body).digest('hex');
    if (headers['x-hub-signature-256'] === signature) accepted.add(path);
    return [200];
  });
  // A cell, and the secret that its receiver has. The first two draw no warning.
  const cells = [['a b', 'a b'], [' "a, b" ', 'a, b'], ['" a, ""b"" "', ' a, "b" '], ['"a\n"', 'a\n'], ['"=""a """', 'a '],
    ['a ', 'a'], ['\u00a0a', 'a']];
  for (const [name, more] of Object.entries({ plain: {}, sealed: KEY })) {
    const run = (/** @type {string} */ content) => importFile({ ...env, ...more }, content, '--allow-http', '--type', 'order.paid');
    const endpoint = (/** @type {string} */ secret) => `${url}${[...keys.set(`/${name}${keys.size}`, secret).keys()].at(-1)}`;
    const csv = ['customer,url,secret', ...cells.map(([cell, secret]) => `acme,${endpoint(secret)},${cell}`)].join('\r\n');
    const { stdout, stderr } = run(csv);
    assert.match(stdout, /7 added/);
    assert.match(stderr, /^rowbell: f: .*blanks.*: lines 4, 5, 7, 8, 9\n$/);
    assert.match(run(csv).stdout, /0 differ/);
    assert.match(run(csv.replace('"a\n"', 'a')).stdout, /^f:5: .* differs in secret\n/);
    assert.match(run(JSON.stringify({ customer: 'acme', url: endpoint('\ta '), secret: '\ta ' })).stderr, /: lines 1\n$/);
  }
  sql(`select rowbell.record('order.paid', 'orders/1', scope => 'acme')`);
  await promisify(execFile)('rowbell', ['deliver'], { env: { ...env, ...KEY } });
  assert.deepEqual([...accepted].sort(), [...keys.keys()].sort());

  const spaced = [...Array(52).keys()].map(i => `c${i}, https://c.example/, order.paid, a\n`).join('');
  assert.match(importFile(env, `customer, url, types, secret\n${spaced}`, '--dry-run').stderr, /, 50, 51 and 2 more\n$/);

  // Blanks cannot be a part of base64.
  const key = 'whsec_' + randomBytes(24).toString('base64');
  writeFileSync(`${folder}/f`, `customer,url,types,secret\nglobex,https://g.example/,order.paid," ${key} "`);
  const standard = spawnSync('rowbell', ['endpoint', 'import', 'f'], { env, cwd: folder, encoding: 'utf8' });
  assert.deepEqual([standard.stderr, sql(`select secrets[1] || '.' from rowbell.subscriptions where customer = 'globex'`)],
    ['', `plain:${key}.`]);
});

test('an import takes URLs, headers and states as a sender has stored them', HANG, async t => {
  const { env, sql, superuserUrl } = await world(t, TYPES);
  const basic = (/** @type {string} */ login) => ({ Authorization: `Basic ${Buffer.from(login).toString('base64')}` });
  const url = 'https://c.example/', paused = { state: 'paused' };
  const file = (/** @type {object[]} */ lines) =>
    lines.map((line, i) => JSON.stringify({ customer: `c${i}`, url, types: 'order.paid', secret: 's', ...line })).join('\n');
  const good = [
    [{ url: 'https://a%40b:MARK%2f+%C3%BC@c.example/' }, { headers: basic('a@b:MARK/+ü') }],
    [{ url: 'https://a@b:MARK:5%@c.example/@x' }, { url: `${url}@x`, headers: basic('a@b:MARK:5%') }],
    [{ url: 'https://MARK@c.example/' }, { headers: basic('MARK:') }],
    [{ url: 'https://:MARK@c.example/', headers: basic(':MARK') }, { headers: basic(':MARK') }],
    [{ url: `${url}ü?a=b c%20d#top` }, { url: `${url}%C3%BC?a=b%20c%20d` }],
    [{ headers: { 'Content-Type': 'application/json; charset=UTF-8', Connection: 'close' } }],
    [{ Status: 'Enabled' }], [{ is_active: 't' }], [{ disabled: false }], [{ disabled_at: null }], [{ active: 1 }],
    [{ status: 'INACTIVE' }, paused], [{ enabled: 0 }, paused], [{ isDisabled: 'Yes' }, paused],
    [{ disabled_at: '2026-01-01' }, paused], [{ paused: true, state: 'active' }, paused],
  ];
  const bad = [
    [{ url: 'https://a:MARK@c.example/', headers: { authorization: 'Bearer MARK' } }, /has a login, and the header/],
    [{ url: 'https://MARK:1#2@c.example/' }, /%23/], [{ url: 'https://a:MARK/2@c.example/' }, /url: /],
    [{ url: 'https://MARK\\@c.example/' }, /backslash/], [{ headers: { 'Content-Type': 'text/xml' } }, /Content-Type/],
    [{ status: 0 }, /the state/], [{ enabled: null }, /the state/], [{ disabled_at: '0001-01-01' }, /the state/],
  ];
  const { stderr } = importFile(env, file(bad.map(([line]) => line)));
  bad.forEach(([, cause], i) => assert.match(stderr.split('\n')[i], cause));
  const added = importFile(env, file(good.map(([line]) => line)), '--json');
  assert.doesNotMatch(stderr + added.stdout + added.stderr, /MARK|Basic/i);
  assert.deepEqual(JSON.parse(psql(superuserUrl, `
    select json_agg(json_build_object('url', settings -> 'url', 'headers', settings -> 'headers', 'state', state) order by id)
      from rowbell.subscriptions where customer is not null`)),
  good.map(([, stored]) => ({ url, headers: null, state: 'active', ...stored })));

  // A row for each type.
  const rows = [`acme,${url},order.sent,s,X-Key: 1,,`, `globex,${url},order.paid,s`, `acme,${url},order.paid,s,x-key: 1,Ours,on`,
    `acme,${url},order.sent,s,X-Key: 1`];
  const run = (/** @type {string[]} */ lines, /** @type {string[]} */ ...flags) => importFile(env, TITLES + lines.join('\n'), ...flags);
  assert.match(run([...rows, ...['t,X-Key: 1', 's', 's,X-Key: 1,,off'].map(rest => `acme,${url},order.paid,${rest}`)]).stderr,
    /^f:6: line 2 .* another secret.*\nf:7: line 2 .* another header.*\nf:8: line 2 .* another state.*\n.*nothing was stored/);
  const report = JSON.parse(run(rows, '--json').stdout);
  assert.deepEqual([report.added, report.lines.map(({ id }) => id === report.lines[0].id)], [2, [true, false, true, true]]);
  assert.equal(sql(`select array(select unnest(types) order by 1), description from rowbell.subscriptions where customer = 'acme'`),
    '{order.paid,order.sent}|Ours');
  assert.match(run([rows[2].replace('x-key', 'X-Key'), ...rows]).stdout, /0 added, 2 already there, of which 0 differ/);
  assert.match(run([...rows, `${rows[3]},Other`]).stderr, /first description.*: lines 6\n$/);
});

test('lines with one cause are one range, even if the error names the endpoint', HANG, async t => {
  const { env } = await world(t, `create table posts (id int primary key); select rowbell.publish('posts')`);
  const lines = [...Array(20).keys()].map(i => `c${i},https://c.example/,posts.*,secret\n`).join('');
  assert.match(importFile(env, TITLES + lines, '--include', 'total').stderr,
    /^f:2-21: no table of subscription ep_\.{3} includes the column total/m);
  assert.match(importFile(env, TITLES + lines, '--deadline', '21s').stderr, /^f:2-21: the deadline of a customer's endpoint is at most 20s/m);
});

test('a line without types never gets all events in silence', HANG, async t => {
  const { env } = await world(t, TYPES);
  const lines = (/** @type {unknown[]} */ ...all) =>
    all.map((types, i) => JSON.stringify({ customer: `c${i}`, url: 'https://c.example/', secret: 's', types })).join('\n');
  const missing = lines('order.paid', null, undefined, '');
  assert.match(importFile(env, missing).stderr, /^(f:[234]: the types are missing.*\n){3}.* 3 of 4\n$/);
  const filled = importFile(env, missing, '--type', '*', '--dry-run');
  assert.match(filled.stderr, /^rowbell: f: an endpoint without types gets all that --type matches.*: lines 2, 3, 4\n$/);
  assert.match(filled.stdout, /4 would be added/);
  assert.match(importFile(env, lines([], '{}', '[]', ['']), '--type', '*').stderr, /^(f:\d: types: the list is empty.*\n){4}.* 4 of 4\n$/);
});

// Objects stand in for both versions of Svix's library. The next test runs version 2 itself.
test('docs/start/moving.md: the export from Svix widens no endpoint, with either version of its library', HANG, async t => {
  const { env, sql } = await world(t, TYPES);
  const script = blocks('docs/start/moving.md', 'js')[0].replace(/^import .*/, '');
  const flags = blocks('docs/start/moving.md', 'sh')[1].split('endpoint import endpoints.jsonl')[1];
  const known = [{ name: 'order.paid' }, { name: 'order.sent' }];
  const move = async (/** @type {object[]} */ ...endpoints) => {
    const list = (/** @type {object[]} */ data) => () => ({ data, done: true }), lines = [];
    class Svix {
      eventType = { list: list(known) };
      application = { list: list([{ id: 'app' }]) };
      endpoint = { list: list(endpoints.map((it, i) => ({ url: `https://c.example/${i}`, ...it }))),
        getSecret: () => ({ key: 'whsec_' + randomBytes(24).toString('base64') }), getHeaders: () => ({ headers: {}, sensitive: [] }) };
    }
    await new (Object.getPrototypeOf(async () => {}).constructor)('Svix', 'console', script)(Svix, { log: line => lines.push(line) });
    writeFileSync(`${folder}/f`, lines.join('\n'));
    return spawnSync('bash', ['-c', `rowbell endpoint import f ${flags}`], { env, cwd: folder, encoding: 'utf8' });
  };
  assert.match((await move({ eventTypes: undefined }, { renamedAgain: ['order.paid'] }, { eventTypes: null, channels: ['eu'] })).stderr,
    /^f:1: the types are missing.*\nf:2: the types are missing.*\nf:3: the column channels is unknown.*\n.*nothing was stored/);
  await move({ eventTypes: ['order.paid'] }, { filterTypes: ['order.sent'] }, { eventTypes: null, channels: null });
  assert.equal(sql(`select string_agg(types::text, ' ' order by id) from rowbell.subscriptions where customer = 'app'`),
    '{order.paid} {order.sent} {order.paid,order.sent}');
  known.length = 0;
  await assert.rejects(move({ eventTypes: null }), /Svix lists no event types/);
});

test('docs/start/moving.md: receivers stay as they are, and get each event once', HANG, async t => {
  const [OWN, SVIX, ...OTHER_SHELL] = blocks('docs/start/moving.md', 'sh')
    .map(block => block.replace('endpoint import', '$& --allow-http'));
  const [PAY, INVOICE, LATER_TYPE, TRIGGER, ...OTHER_SQL] = blocks('docs/start/moving.md', 'sql');
  assert.deepEqual([...OTHER_SHELL, ...OTHER_SQL], [], 'each block is run here');
  const { env, sql, url } = await world(t, `
    create table orders (id int primary key, tenant text, status text, total numeric);
    create table webhooks (tenant text, url text, events text[], secret text, headers jsonb, active boolean default true);
    create table outbox (id serial, tenant text, topic text, payload jsonb, sent_at timestamptz);
    insert into orders values (7, 'acme', 'open', 7.5)`);
  const sh = (/** @type {string} */ script, more = {}) =>
    promisify(execFile)('bash', ['-ec', script], { env: { ...env, ...KEY, ...more }, cwd: folder });
  const [app, slow] = [new pg.Client(url), new pg.Client(url)];
  for (const client of [app, slow]) await client.on('error', () => {}).connect();

  // The receiver and the sender that were there before Rowbell.
  const SECRET = 'not, "whsec" ünd =1';
  const sign = (/** @type {string} */ body) => createHmac('sha256', SECRET).update(body).digest('hex');
  const received = new Map(); // by the delivery's id, because a stall can cause a retry
  const receiver = await serve(t, ({ headers }, body) => {
    if (headers['x-shop-signature'] !== sign(body) || headers['x-api-key'] !== 'k') return [401];
    received.set(headers['x-shop-delivery'], [headers['x-shop-event'], JSON.parse(body)]);
    return [200];
  });
  async function poll() {
    const { rows } = await app.query('update outbox set sent_at = now() where sent_at is null returning *');
    for (const { id, topic, payload } of rows) {
      const body = JSON.stringify({ event: topic, order: payload });
      await fetch(receiver, { method: 'POST', body,
        headers: { 'X-Shop-Event': topic, 'X-Shop-Delivery': id, 'X-Shop-Signature': sign(body), 'X-Api-Key': 'k' } });
    }
    return rows.map(row => row.payload.id).sort();
  }
  const queue = (/** @type {pg.Client} */ client, /** @type {number} */ id) => client.query(
    `insert into outbox (tenant, topic, payload) values ('acme', 'order.paid', $1)`, [{ id, total: id + 0.5 }]);
  await app.query(`insert into webhooks select tenant, $1, '{order.paid}', $2, '{"X-Api-Key": "k"}'
                     from unnest('{acme,globex}'::text[]) tenant`, [receiver, SECRET]);

  await queue(app, 1);
  assert.deepEqual(await poll(), [1]);
  await queue(app, 2);
  await sh(writing(blocks('docs/start/moving.md', 'yaml')[0]) + OWN);
  await app.query(PAY); // a new instance beside an old one
  await queue(app, 3);
  await slow.query('begin');
  await queue(slow, 4); // it is open when the trigger arrives
  const switched = app.query(TRIGGER);
  await until('the trigger waits',
    () => sql(`select count(*) from pg_locks where relation = 'outbox'::regclass and not granted`) === '1');
  await queue(slow, 5);
  await slow.query('commit');
  await switched;
  await queue(slow, 6);
  assert.deepEqual(await poll(), [2, 3, 4, 5]);

  // Svix's own library reads a mock of its API, and verifies what arrives.
  const key = 'whsec_' + randomBytes(24).toString('base64'), invoices = new Map();
  const svixReceiver = await serve(t, ({ headers }, body) => {
    const named = ['svix-id', 'svix-timestamp', 'svix-signature'].map(name => [name, headers[name]]);
    new Webhook(key).verify(body, Object.fromEntries(named));
    invoices.set(headers['svix-id'], JSON.parse(body));
    return [200];
  });
  const SVIX_URL = await serve(t, ({ url: path }) => [200, {
    'event-type?limit=250&include_archived=true&with_content=false': { data: [{ name: 'invoice.paid' }, { name: 'invoice.sent' }], done: true },
    'app?limit=250': { data: [], iterator: 'next', done: false },
    'app?limit=250&iterator=next': { data: [{ id: 'app_1', uid: 'initech' }], done: true },
    'app/app_1/endpoint?limit=250': { data: [{ id: 'ep_1', url: svixReceiver, eventTypes: null }], done: true },
    'app/app_1/endpoint/ep_1/secret': { key },
    'app/app_1/endpoint/ep_1/headers': { headers: {}, sensitive: [] },
  }[path.replace('/api/v1/', '')]]);
  symlinkSync(`${root}tests/node_modules`, `${folder}/node_modules`);
  writeFileSync(`${folder}/svix-export.mjs`, blocks('docs/start/moving.md', 'js')[0]);
  await sh(SVIX, { SVIX_URL, SVIX_TOKEN: 'token' });
  await app.query(INVOICE);
  await sh(`rowbell publish orders --scope tenant
    echo '  invoice.voided: {webhook: true}' >>svix.yaml; rowbell apply --file svix.yaml`);
  await app.query(`insert into orders values (99, 'initech'); ${LATER_TYPE} ${LATER_TYPE}`);
  assert.equal(sql(`select types from rowbell.subscriptions where customer = 'initech'`), '{invoice.paid,invoice.sent,invoice.voided}');

  await sh('rowbell deliver');
  assert.deepEqual([...received.values()].sort((a, b) => a[1].order.id - b[1].order.id),
    [1, 2, 3, 4, 5, 6, 7].map(id => ['order.paid', { event: 'order.paid', order: { id, total: id + 0.5 } }]));
  assert.deepEqual([...invoices.values()], [{ type: 'invoice.paid', invoice: 12 }]);
  await Promise.all([app.end(), slow.end()]);

  sql(`select rowbell.declare_type('order.refunded', webhook => true)`);
  for (const language of ['csv', 'json']) {
    assert.match(importFile(env, blocks('docs/start/moving.md', language)[0], '--dry-run').stdout, /1 would be added/);
  }
});
