// The file and the commands of docs/events/tracking.md, with a real receiver.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { Receiver } from '../system/reconcile/receiver.mjs';
import { applying, merged, writing } from '../support/declarations.mjs';
import { blocks, until, world } from '../support/world.mjs';

const GUIDE = 'docs/events/tracking.md';
const SECRET = `whsec_${'a'.repeat(42)}A=`;
const IDLE = `select not exists (select from rowbell.events where fanned_out_at is null)
                 and not exists (select from rowbell.job_states)
                 and not exists (select from rowbell.backfills)`;

test('docs/events/tracking.md: each step sends what the guide says', async t => {
  const programs = [['rowbell-relay'], ['rowbell-dispatcher', '--allow-egress', '127.0.0.1']];
  const { sh, sql } = await world(t, blocks(GUIDE, 'sql')[0], programs, { roles: false });
  const folder = mkdtempSync(`${tmpdir()}/rowbell-tracking-`), receiver = new Receiver(), url = await receiver.listen();
  t.after(() => rmSync(folder, { recursive: true }));
  t.after(() => receiver.close());
  receiver.trust(SECRET);

  /** Runs commands. Returns the events that they cause, by type. @param {string} commands */
  async function eventsOf(commands) {
    receiver.channel.deliveries.clear();
    sh(`cd ${folder}; export ACME_SECRET=${SECRET} GLOBEX_SECRET=${SECRET}\n${commands}`);
    await until('all is delivered', () => sql(IDLE) === 't');
    return [...receiver.channel.deliveries.values()].map(({ body }) => JSON.parse(body))
      .sort((one, other) => one.type.localeCompare(other.type));
  }
  /** @param {string} commands */
  const summaryOf = async commands => (await eventsOf(commands)).map(({ type, data }) => [type, data.op, data.object]);

  const [apply, retitle, comment, ...others] = blocks(GUIDE, 'sh');
  const [first, followers, comments, backfill, ...otherParts] = blocks(GUIDE, 'yaml')
    .map(part => part.replace(/https:\S+/, `${url}\n    allow_http: true`));
  assert.deepEqual([...others, ...otherParts], [], 'each block is run here');
  assert.deepEqual(await eventsOf(writing(first) + apply), []);
  const printed = JSON.parse(blocks(GUIDE, 'json')[0]);
  assert.deepEqual((await eventsOf(retitle)).map(({ data }) => ({ ...data, version: printed.version })), [printed]);

  await eventsOf(writing(merged(first, followers, comments)));
  const seen = { body: 'Seen twice' }, closed = { ...printed.object, state: 'closed' };
  assert.deepEqual(await summaryOf(comment), [['comment.changed', 'create', seen]]);
  assert.deepEqual(await summaryOf('psql -c "update comments set hidden = true; update issues set state = \'closed\' where id = 7"'),
    [['comment.changed', 'delete', seen], ['issue.closed', 'update', closed], ['issue.updated', 'update', closed]]);

  const read = (await eventsOf(applying(first, followers, comments, backfill))).filter(({ data }) => data.op === 'read');
  assert.deepEqual(read.map(({ data }) => data.object), [{ title: 'Leak', state: 'open', labels: [] }]);
});
