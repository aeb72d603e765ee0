// The examples of docs/delivery/backfill.md, with a real receiver.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { applying, inNewFolder, steps, toReceiver } from '../support/declarations.mjs';
import { openReceiver } from '../support/receiver.mjs';
import { testEachLogin } from './logins.mjs';
import { blocks, until, world } from '../support/world.mjs';

const ORDERS = `create table orders (id int primary key, status text, total numeric); insert into orders values (7, 'open', 5), (8, 'paid', 6)`;

testEachLogin('docs/delivery/backfill.md: existing rows for a new subscriber', async (t, login) => {
  const { sh, sql, env } = await world(t, ORDERS, [['rowbell-dispatcher', '--allow-egress', '127.0.0.1']], login);
  /** @type {{type: string, data: Record<string, unknown>}[]} */
  const events = [];
  const receiver = await openReceiver(t, ({ body }) => void events.push(JSON.parse(body)));

  const [wish] = blocks('docs/delivery/backfill.md', 'yaml'), [commands] = blocks('docs/delivery/backfill.md', 'sh');
  assert.equal(steps('docs/delivery/backfill.md').length, 2, 'each block is run here');
  assert.ok(wish.trim().split('\n').length < 10);
  sh(inNewFolder(t, applying(toReceiver(wish, receiver.url))));
  await until('two rows and the end', () => events.length === 3);
  const [row, end] = blocks('docs/delivery/backfill.md', 'json').map(block => JSON.parse(block));
  assert.deepEqual(events.map(event => event.type), ['rowbell.backfill.read', 'rowbell.backfill.read', 'rowbell.backfill.done']);
  assert.deepEqual(events.find(event => event.data.key === '7')?.data, row);
  assert.deepEqual(events[2].data, end);

  // The first command waits for the receiver, which runs in this process.
  const { stdout } = await promisify(execFile)('bash', ['-ec', commands], { env });
  assert.deepEqual(stdout.match(/(?<=^public.orders +)\w+/gm)?.map(state => state.replace('running', 'queued')),
    ['done', 'queued', 'paused', 'queued', 'queued', 'cancelled']);
  await until('the second end', () => events.filter(event => event.type === 'rowbell.backfill.done').length === 2);
  assert.equal(sql('select count(*) from rowbell.backfills'), '0');
});
