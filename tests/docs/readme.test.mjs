// The README's commands send the webhook and the page's event that it shows. tests/release/compose has those for Compose.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import pg from 'pg';
import { Webhook } from 'standardwebhooks';
import { openReceiver } from '../support/receiver.mjs';
import { blocks, freePort, until, world } from '../support/world.mjs';

const ORDERS = `create table orders (id int primary key, tenant text, status text, total numeric);
  create table lines (id int primary key, order_id int references orders on delete cascade, sku text);
  insert into orders values (7, 'acme', 'open', 42.5), (8, 'acme', 'open', 6);
  insert into lines values (1, 7, 'anvil'), (2, 7, 'rope')`;
const IDLE = 'select not exists (select from rowbell.job_states) and not exists (select from rowbell.events where fanned_out_at is null)';

test('README.md: the file sends the webhook that is printed, and no other', { timeout: 300_000 }, async t => {
  const { sh, sql, env } = await world(t, ORDERS, [], { migrated: false, roles: false });
  const { url: origin, requests } = await openReceiver(t);
  const folder = mkdtempSync(`${tmpdir()}/rowbell-readme-`);
  t.after(() => rmSync(folder, { recursive: true }));

  const [file] = blocks('README.md', 'yaml');
  writeFileSync(`${folder}/rowbell.yaml`, file.replace(/https:\S+/, `${origin}/hook\n    allow_http: true`));
  const commands = blocks('README.md', 'sh').find(block => block.includes('rowbell apply'));
  const output = sh(`cd ${folder}; exec 2>&1\n${commands}\necho $BILLING_SECRET`), [secret] = output.match(/whsec_\S+(?=\n$)/);
  assert.doesNotMatch(output, /warning|create index on/i);
  sql('update orders set total = total + 1');
  const script = blocks('README.md', 'sh').find(block => block.includes('rowbell serve')).replaceAll('8080', await freePort());
  // As on a slow machine, the gateway listens for a while before it is ready.
  const delay = new pg.Client(env.DATABASE_URL);
  await delay.connect();
  await delay.query('begin; select from rowbell.streams for no key update');
  const serve = spawn('bash', ['-c', `curl() { command curl --show-error "$@" 2>&1; }\n${script}\nwait`],
    { env: { ...env, ROWBELL_ALLOW_EGRESS: '127.0.0.1', no_proxy: '*' }, stdio: ['ignore', 'pipe', 'ignore'], detached: true });
  t.after(() => process.kill(-serve.pid) && once(serve, 'close'));
  let page = '';
  serve.stdout.on('data', chunk => { page += chunk; });
  await until('the gateway has turned curl away', () => /error: 503|retry:/.test(page)).finally(() => delay.end());
  await until('the paid order is sent', () => requests.length > 0 && sql(IDLE) === 't');

  assert.equal(requests.length, 1);
  const [{ headers, body }] = requests;
  const [printedHead, printedBody] = blocks('README.md', 'http')[0].split('\n\n');
  const sent = new Webhook(secret).verify(body, headers), printed = JSON.parse(printedBody);
  assert.deepEqual(sent, { ...printed, id: sent.id, timestamp: sent.timestamp, data: { ...printed.data, version: sent.data.version } });
  for (const [, name, value] of printedHead.matchAll(/^([\w-]+): (.*)/gm)) assert.equal(headers[name]?.length, value.length, name);

  await until('the page is connected', () => page.includes('event: ping'));
  sql('update orders set total = 40 where id = 7');
  await until('the page learns of the change', () => page.includes(blocks('README.md', 'text')[0]));

  sql(`insert into orders values (9, 'acme', 'open', 1), (10, 'acme', 'paid', 0); insert into lines values (3, 10, 'nail');
    update orders set total = 2 where id = 10; delete from orders where id = 7`);
  await until('all is sent', () => sql(IDLE) === 't');
  assert.deepEqual([...new Set(requests.map(request => JSON.parse(request.body).subject))], ['orders/7', 'orders/10'],
    'an order that is inserted as paid is sent too');
  assert.deepEqual(JSON.parse(requests.at(-1).body).data.object, { total: 2, lines: [{ sku: 'nail' }] });
});
