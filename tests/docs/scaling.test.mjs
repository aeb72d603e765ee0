// The commands of docs/operations/several-databases.md, with the files of examples/shards: two databases, their processes, and one receiver.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { openReceiver } from '../support/receiver.mjs';
import { blocks, root, until, world } from '../support/world.mjs';

const HANG = { timeout: 300_000 };
const example = (/** @type {string} */ name) => readFileSync(`${root}examples/shards/${name}`, 'utf8');
const [ORDERS] = example('init.sql').match(/^create table .*/m) ?? [''];
const SECRET = `whsec_${Buffer.alloc(32, 7).toString('base64')}`;
const IDLE = 'select not exists (select from rowbell.job_states) and not exists (select from rowbell.events where fanned_out_at is null)';
const [APPLY, DRAIN, ...OTHERS] = blocks('docs/operations/several-databases.md', 'sh');
const [NEW_SOURCE] = blocks('docs/operations/several-databases.md', 'sql');

/** @param {import('node:test').TestContext} t */
async function shards(t) {
  const { url: origin, requests } = await openReceiver(t);

  const eu = await world(t, ORDERS), us = await world(t, ORDERS); // copies of one template
  us.sql(NEW_SOURCE);
  const cwd = mkdtempSync(`${tmpdir()}/rowbell-shards-`);
  t.after(() => rmSync(cwd, { recursive: true }));
  copyFileSync(`${root}examples/shards/rowbell.yaml`, `${cwd}/rowbell.yaml`);
  const env = { ...eu.env, EU_URL: eu.url, US_URL: us.url, WEBHOOK_URL: `${origin}/hook`, WEBHOOK_SECRET: SECRET };
  const sh = async (/** @type {string} */ script, more = {}) =>
    (await promisify(execFile)('bash', ['-eo', 'pipefail', '-c', script], { cwd, env: { ...env, ...more }, timeout: 60_000 })).stdout;
  await sh(`echo '    allow_http: true' >> rowbell.yaml`);
  const start = (/** @type {string} */ program, /** @type {string} */ url, /** @type {string[]} */ ...flags) => {
    const child = spawn(program, flags, { env: { ...env, DATABASE_URL: url }, stdio: 'ignore' });
    const ended = once(child, 'exit');
    t.after(() => child.kill('SIGKILL') && ended);
  };
  const run = (/** @type {{url: string}} */ { url }) => {
    start('rowbell-relay', url);
    start('rowbell-dispatcher', url, '--allow-egress', '127.0.0.1');
  };
  const settled = () => until('all is delivered', () => eu.sql(IDLE) === 't' && us.sql(IDLE) === 't');
  return { eu, us, sh, run, settled, requests };
}

test('docs/operations/several-databases.md: receivers of every format, and workers, tell two databases apart', HANG, async t => {
  assert.deepEqual(OTHERS, [], 'each block is run here');
  const { eu, us, sh, run, settled, requests } = await shards(t);
  assert.match(await sh(APPLY), /^\["eu",\d+\]\n\["us",\d+\]\n$/m);
  await sh(`rowbell plan --databases ${root}examples/shards/databases`);
  const sources = [eu, us].map(({ sql }) => sql('select id from rowbell.installation'));
  assert.notEqual(sources[0], sources[1]);

  const formats = ['cloudevents', 'supabase', 'hasura'];
  for (const shard of [eu, us]) {
    await sh(`for format in ${formats.join(' ')}; do
        rowbell subscription add webhook $format "$WEBHOOK_URL" --allow-http --type 'orders.*' --include id,status --format $format
      done
      rowbell subscription add worker work --type 'orders.*'`, { DATABASE_URL: shard.url });
    shard.sql(`insert into orders values (1, 'acme', '${shard === eu ? 'in-eu' : 'in-us'}')`);
    run(shard);
    const printed = await sh(`rowbell worker work -- sh -c 'echo "$ROWBELL_EVENT_SOURCE"; kill $PPID'`, { DATABASE_URL: shard.url });
    assert.equal(printed.trim(), sources[shard === eu ? 0 : 1]);
  }
  await settled();
  assert.equal(requests.length, 2 * (1 + formats.length));
  for (const { headers, body } of requests) assert.equal(headers['webhook-source'], sources[body.includes('in-eu') ? 0 : 1]);

  await sh('rowbell subscription test partner --allow-egress 127.0.0.1');
  assert.equal(requests.at(-1)?.headers['webhook-source'], sources[0]);
});

test('docs/operations/several-databases.md: the wait for a tenant lasts as long as its events and jobs', HANG, async t => {
  const { eu, sh } = await shards(t);
  const ends = async () => (await sh(`sleep() { echo waits; exit; }\n${DRAIN}`)) === '';
  await sh(`${APPLY}\nrowbell subscription remove partner; rowbell subscription add worker erp --type 'orders.*'`);
  eu.sql(`insert into orders values (1, 'acme', 'open'), (2, 'other', 'open')`);
  assert.equal(await ends(), false);
  await sh('rowbell-relay --once; rowbell-dispatcher --once');
  assert.equal(await ends(), false);
  await sh('rowbell job cancel --scope acme');
  assert.equal(await ends(), true);
});
