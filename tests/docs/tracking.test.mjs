// The file and the commands of docs/events/tracking.md, with a real receiver.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { Receiver } from '../system/reconcile/receiver.mjs';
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
  writeFileSync(`${folder}/secret`, SECRET);

  /** Runs commands. Returns the events that they cause, by type. @param {string} commands */
  async function eventsOf(commands) {
    receiver.channel.deliveries.clear();
    sh(`cd ${folder}\n${commands.replace(/https:\S+/, `${url} --allow-http --secret-file secret`)}`);
    await until('all is delivered', () => sql(IDLE) === 't');
    return [...receiver.channel.deliveries.values()].map(({ body }) => JSON.parse(body))
      .sort((one, other) => one.type.localeCompare(other.type));
  }
  /** @param {string} commands */
  const summaryOf = async commands => (await eventsOf(commands)).map(({ type, data }) => [type, data.op, data.object]);

  const [subscribe, retitle, comment, backfill, ...others] = blocks(GUIDE, 'sh'), parts = blocks(GUIDE, 'yaml');
  assert.deepEqual(others, [], 'each block is run here');
  writeFileSync(`${folder}/rowbell.yaml`, parts[0]);
  assert.deepEqual(await eventsOf(subscribe), []);
  const printed = JSON.parse(blocks(GUIDE, 'json')[0]);
  assert.deepEqual((await eventsOf(retitle)).map(({ data }) => ({ ...data, version: printed.version })), [printed]);

  writeFileSync(`${folder}/rowbell.yaml`, parts.join(''));
  const seen = { body: 'Seen twice' }, closed = { ...printed.object, state: 'closed' };
  assert.deepEqual(await summaryOf(comment), [['comment.changed', 'create', seen]]);
  assert.deepEqual(await summaryOf('psql -c "update comments set hidden = true; update issues set state = \'closed\' where id = 7"'),
    [['comment.changed', 'delete', seen], ['issue.closed', 'update', closed], ['issue.updated', 'update', closed]]);

  const read = (await eventsOf(backfill)).filter(({ data }) => data.op === 'read');
  assert.deepEqual(read.map(({ data }) => data.object), [{ title: 'Leak', state: 'open', labels: [] }]);
});
