// A read that never ends is set aside alone. Each such read takes the real 5 s, so the first cases run at the same time.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { psql, world } from '../../support/world.mjs';
import { openTables } from './warm_shop.mjs';
import { declare } from '../tracking/forum.mjs';

// Without an index, each of the cards of a big board scans all notes.
const TABLES = `create table boards (id int primary key, tenant text, title text, n int default 1);
  create table cards (id int primary key, board_id int, name text); create index on cards (board_id);
  create table notes (id int primary key, card_id int, body text); create index slow on notes (card_id);
  insert into boards values (1, 'a'), (2, 'a'), (3, 'b');
  reset role; grant create on schema public to typer; select rowbell.trust_role('typer');
  select rowbell.publish_table('boards', '{"scope": "tenant", "include": ["id", "title"], "net": true}'),
    rowbell.publish_table('cards', '{"include": ["board_id"]}'), rowbell.publish_table('notes', '{"include": ["card_id", "body"], "net": false}')`;
// Not even the tracker learns of these writes.
const unseen = writes => `set local rowbell.capture = off; ${writes}; reset rowbell.capture;
  delete from rowbell.events where xact = pg_current_xact_id()`;
const GROW = unseen(`drop index slow;
  insert into cards select n, 2 from generate_series(1, 20000) n; insert into notes select n, 0 from generate_series(1, 100000) n`);
const SHRINK = unseen('delete from cards');
const JOINED = { from: 'boards', columns: ['title'], join: ['cards[board_id].notes[card_id].body'] };

/** @param {import('node:test').TestContext} t @param {object} source */
async function openBoards(t, source) {
  const shop = await openTables(t, TABLES);
  await shop.sql(declare('board.changed', source));
  for (const tenant of 'ab') await shop.addWebhook(tenant, 'board.changed', tenant);
  return { ...shop, run: () => [shop.start('relay'), shop.start('dispatcher')],
    keys: async () => (await shop.settled()).map(({ data }) => data.key).sort() };
}

test('slow roots', { concurrency: true }, t => Promise.all([
  t.test('a slow join of a tracked type', async t => {
    const shop = await openBoards(t, { ...JOINED, track: true });
    shop.run();
    await shop.gets({});
    await shop.sql(GROW);
    await shop.sql("update boards set title = 'new'");
    assert.deepEqual(await shop.keys(), ['1', '3']);
    assert.match((await shop.poisoned()).join('\n'), /^.*type board.changed: boards\/2 took too long to read.*$/);
    await shop.sql(`${SHRINK}; select rowbell.requeue_jobs('tracked.boards')`);
    assert.deepEqual(await shop.keys(), ['2']);
  }),

  t.test('a slow join of an untracked type, which is not read again for each waiting change', async t => {
    const shop = await openBoards(t, JOINED);
    await shop.sql(GROW);
    await shop.sql("update boards set title = 'new'");
    for (let n = 0; n < 30; n++) await shop.sql(`update boards set title = '${n}' where id = 2`);
    shop.run();
    assert.deepEqual(await shop.keys(), ['1', '3']);
    assert.equal((await shop.poisoned()).filter(line => line.includes('boards/2 took too long to read')).length, 31);
    await shop.sql(`${SHRINK}; select rowbell.requeue_jobs('objects.boards')`);
    assert.deepEqual(await shop.keys(), Array(31).fill('2'));
  }),
]));

test('the walk of apply sets two slow roots aside', async t => {
  const { sh, url } = await world(t, `create table boards (id int primary key, n int);
    insert into boards values (1, 200000), (2, 200000), (3, 1)`);
  sh(`rowbell apply -f - <<'END'
tables: {boards: {}}
types:
  board.changed:
    from: boards
    track: true
    columns: [n]
    compute: {pairs: "select count(*) from generate_series(1, new.n) a, generate_series(1, new.n) b"}
END`);
  assert.equal(psql(url, `select string_agg(key, ' ' order by key) from rowbell.tracked_copies where failed_seq is not null
    and (select begun_at is not null from rowbell.trackers)`).trim(), '1 2');
});
