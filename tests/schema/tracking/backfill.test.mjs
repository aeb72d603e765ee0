// A new customer gets its existing objects.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SOURCE, declare, openForum } from './forum.mjs';

const DONE = 'rowbell.backfill.done';
/** @param {any[]} events */
const lines = events => events.filter(({ type }) => type !== DONE)
  .map(({ path, type, data }) => `${path} ${type} ${data.op} ${data.key}`).sort();

test('the backfill of a tracked type', async t => {
  const forum = await openForum(t);
  /** @param {string} name */
  const start = (name, more = '') => forum.sql(`set local role partner; select rowbell.backfill('${name}'${more})`);
  /** @returns {Promise<any[]>} */
  const ended = () => forum.untilNone('it ends', 'table rowbell.backfills').then(forum.settled);
  /** @param {string} detail */
  const says = detail => forum.untilNone(detail,
    `select where not exists (select from rowbell.backfill_status('a') where detail ~ '${detail}')`);
  await forum.sql("insert into comments (id, body) values (3, 'done')");
  await forum.settled();

  await t.test('sends the objects of one tenant and then its end, without the tables or the tracker\'s lock', async () => {
    const other = await forum.connect();
    await other('begin; lock rowbell.trackers in exclusive mode');
    await forum.sql('revoke readers from dispatcher');
    await start('a');
    const events = await ended(), { version, ...end } = events.at(-1).data;
    await other('grant readers to dispatcher; commit');
    assert.deepEqual(lines(events), ['a comment.saved read 1', 'a comment.saved read 3']);
    assert.deepEqual(events.find(({ data }) => data.key === '1').data,
      { key: '1', op: 'read', version, object: { body: 'hi', n: 1, files: [], by: { name: 'ann' } } });
    assert.deepEqual(end, { table: 'comment.saved', rows: 2, skipped: 0, tables_left: 0 });
    await forum.untilNone('no object repeats its sources', "select from rowbell.event_values where new[2] ? 'catalog'");
    forum.sh('rowbell subscription replay a --since 1h --again');
    assert.deepEqual(lines(await forum.settled()), ['a comment.saved create 3']);
  });

  await t.test('G11: a read is above the events that it contains, and below later ones', async () => {
    await start('a', ", 'comments', rate => 0.0001");
    await forum.untilNone('one is sent', "select from rowbell.backfill_status('a') where sent = 0");
    await forum.sql('update comments set n = 2 where card_id = 1');
    const events = await forum.settled();
    await start('a', ", 'comment.saved', rate => 1000");
    events.push(...await ended());
    await forum.sql('update comments set n = 3 where card_id = 1');
    events.push(...await forum.settled());
    /** @param {string} key */
    const story = key => events.filter(({ data }) => data.key === key)
      .map(({ data }) => `${data.version} ${data.op}:${data.object.n}`).sort().map(line => line.split(' ')[1]);
    assert.deepEqual(story('1'), ['read:1', 'update:2', 'update:3']);
    assert.deepEqual(story('3'), ['update:2', 'read:2', 'update:3']);
  });

  await t.test('sends each object once, under a type that would show it', async () => {
    await forum.sql(declare('comment.done', { of: 'comment.saved', condition: '$.new.body == "done" && !($.old.body == "done")' })
      + declare('comment.edited', { of: 'comment.saved', operations: ['update'] })
      + declare('comment.gone', { of: 'comment.saved', operations: ['delete'] }));
    await forum.addWebhook('done', 'comment.done,comment.gone', 'a', { backfill: true });
    await forum.addWebhook('picky', 'comment.edited', 'a', { backfill: true, condition: '$.object.body == "hi"' });
    await assert.rejects(forum.addWebhook('gone', 'comment.gone', 'a', { backfill: true }), /have no backfill: comment.gone/);
    await start('b');
    assert.deepEqual(lines(await ended()), ['b comment.saved read 2', 'done comment.done read 3', 'picky comment.edited read 1']);
  });

  await t.test('waits for a new shape and for a baseline', async () => {
    for (const change of [declare('comment.saved', { ...SOURCE, columns: ['body', 'n', 'hidden'] }),
      'truncate rowbell.tracked_copies cascade']) {
      forum.sh('rowbell subscription pause tracked.comments');
      await forum.sql(change);
      await start('a');
      await says('tracked.comments to copy');
      forum.sh('rowbell subscription resume tracked.comments');
      const events = await ended();
      assert.deepEqual(lines(events), ['a comment.saved read 1', 'a comment.saved read 3'], change);
      assert.deepEqual(events.map(({ data }) => data.rows ?? data.object.hidden), [false, false, 2]);
    }
  });

  await t.test('needs the right to the columns, at its start and later', async () => {
    await assert.rejects(forum.sql("set local role rowbell_operator; select rowbell.backfill('a')"), /member of role partner/);
    await forum.sql("select rowbell.backfill('a'); revoke readers from partner");
    await says('needs the right');
    await assert.rejects(start('b'), /needs the right/);
    await forum.sql("select rowbell.cancel_backfill('a', 'comments'); grant readers to partner");
    assert.deepEqual(await ended(), []);
  });

  await t.test('gives a worker without a scope all objects, in several steps', async () => {
    await forum.sql('insert into comments (id, card_id) select generate_series(4, 9), 2');
    await forum.settled();
    await forum.sql(`select rowbell.add_worker('all', '{comment.*}'); select rowbell.backfill('all', rate => 16);
      create table got (type text, data jsonb)`);
    await forum.untilNone('the end is leased', `with leased as (
        insert into got select type, data from rowbell.worker_fetch('all', 100) l
         where rowbell.worker_complete(array[l.token]) is not null)
      select where not exists (select from got where type = '${DONE}')`);
    assert.deepEqual(await forum.sql("select string_agg(data ->> 'key', '') as keys from got where data ? 'object'"),
      [{ keys: '123456789' }]);
  });

  await t.test('reads only the copies of its tenant among 1,000', async () => {
    await forum.sql(`insert into rowbell.tracked_copies (subscription_id, key, scope, object)
      select -1, n, n % 1000, '{}' from generate_series(1, 20000) n`);
    const page = "select from rowbell.backfill_copies(-1, '500', null, 1000)";
    for (const before of ['select', 'analyze rowbell.tracked_copies']) {
      await forum.sql(before);
      await forum.sql(page); // planning reads buffers too
      const [{ 'QUERY PLAN': [{ Plan: plan }] }] = await forum.sql(`explain (analyze, buffers, format json) ${page}`);
      assert.equal(plan['Actual Rows'], 20);
      const buffers = plan['Shared Hit Blocks'] + plan['Shared Read Blocks'];
      assert.ok(buffers < 40, `${buffers} buffers after ${before}`);
    }
  });
});
