// The examples of docs/reference/events.md, sql.md and yaml.md, with real processes and a real receiver.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { merged } from '../support/declarations.mjs';
import { openReceiver } from '../support/receiver.mjs';
import { blocks, root, until, world } from '../support/world.mjs';

const PAGE = 'docs/reference/events.md';
const ORDERS = 'create table orders (id int primary key, status text, tenant text)';
const EGRESS = ['--allow-egress', '127.0.0.1'];
const IDLE = `select not exists (select from rowbell.jobs) and not exists (select from rowbell.events where fanned_out_at is null)
                 and not exists (select from rowbell.backfill_status('copy') where state <> 'done')`;

/** Parses a body. Of the members that differ between runs, only the form remains. @param {string} body */
const shapeOf = body => JSON.parse(body, (key, value) =>
  ['id', 'timestamp', 'version', 'planned_at'].includes(key) ? value.replace(/[\da-f]/g, '0') : value);

test('docs/reference/events.md: each example is what a receiver gets', { timeout: 300_000 }, async t => {
  const { env, sh, sql } = await world(t, ORDERS, [['rowbell-relay'], ['rowbell-dispatcher', ...EGRESS]]);
  /** @type {{type: string, data: object}[]} */
  const received = [];
  const receiver = await openReceiver(t, ({ path, body }) => {
    const event = shapeOf(body);
    received.push(event);
    return [path === '/partner' && event.type === 'orders.create' ? 400 : 200];
  });
  sql(blocks('docs/reference/sql.md', 'sql')[0]);
  sh(`rowbell subscription add webhook partner ${receiver.url}/partner --allow-http --type '*,rowbell.job.poisoned' --status 400=reject
      rowbell subscription add webhook copy ${receiver.url}/copy --allow-http --type 'orders.*' --include status`);
  sql('grant select on orders to public');
  sh(`rowbell apply --file - <<'END'\n${merged(...blocks(PAGE, 'yaml'))}END`);

  for (const statements of blocks(PAGE, 'sql')) {
    sql(statements);
    await until(`all is delivered after ${statements}`, () => sql(IDLE) === 't');
  }
  await until('the alert arrives', () => received.some(event => event.type === 'rowbell.job.poisoned'));
  await promisify(execFile)('rowbell', ['subscription', 'test', 'partner', ...EGRESS], { env });

  const printed = blocks(PAGE, 'json').map(shapeOf);
  assert.deepEqual(new Set(printed.map(event => event.type)), new Set(received.map(event => event.type)));
  for (const example of printed) {
    const real = received.find(event => event.type === example.type && 'version' in event.data === 'version' in example.data);
    assert.deepEqual(real, example);
  }

  // Most alerts take minutes or days to happen, so their table is compared with their schemas.
  const alerts = [...readFileSync(root + PAGE, 'utf8').matchAll(/^\| `(rowbell\.[a-z.]+)` \| (.*?) \|/gm)]
    .flatMap(([, type, members]) => [...members.matchAll(/`(\w+)`/g)].map(([, member]) => `${type}|${member}`));
  const described = sql(`select type, jsonb_object_keys(schema -> 'properties') from rowbell.describe_types() where kind = 'alert'`);
  assert.deepEqual(alerts.sort(), described.split('\n').sort());
});

test('docs/reference/yaml.md: the example applies', { timeout: 300_000 }, async t => {
  const { sh, sql } = await world(t, ORDERS);
  const [file] = blocks('docs/reference/yaml.md', 'yaml');
  sh(`PARTNER_SECRET=whsec_${Buffer.alloc(32, 7).toString('base64')} rowbell apply --file - <<'END'\n${file}END`);
  assert.equal(sql(`select settings -> 'deadline_ms' from rowbell.subscription_health where name = 'partner'`), '5000');
  assert.equal(sql(`select data from rowbell.find_timer(key => 'nightly')`), '{"days": 1}');
});
