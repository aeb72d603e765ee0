// A tracker's work grows with the change. These tests count reads and events, so the machine's speed does not matter.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openForum } from './forum.mjs';

// The count of a session reaches the statistics at the latest when it ends.
async function filesRead(forum) {
  await forum.stop();
  await forum.untilNone('the sessions end', "select from pg_stat_activity where usename = 'dispatcher' and datname = current_database()");
  return (await forum.sql("select (seq_tup_read + idx_tup_fetch)::int as n from pg_stat_user_tables where relname = 'files'"))[0].n;
}

test('a root is not read again for children that its last read has seen', async t => {
  const forum = await openForum(t);
  await forum.late('insert into files (comment_id) select 1 from generate_series(1, 2000)');
  assert.deepEqual((await forum.settled()).map(({ data }) => data.object.files.length), [2000]);
  const read = await filesRead(forum);
  assert.ok(read >= 2000 && read <= 6000, `${read} rows were read`);
});

test('a read covers no change that commits after it, although its jobs are older', async t => {
  const forum = await openForum(t), slow = await forum.connect();
  const files = 'insert into files (comment_id) select 1 from generate_series(1, 50)';
  await slow(`begin; ${files}`);
  await forum.late(files);
  assert.deepEqual((await forum.settled()).map(({ data }) => data.object.files.length), [50]);
  assert.equal((await forum.sql("select from rowbell.objects_made where change = 'read 1'")).length, 1);
  forum.sh('rowbell subscription pause tracked.comments');
  await slow('commit');
  await forum.late();
  assert.deepEqual((await forum.settled()).map(({ data }) => data.object.files.length), [100]);
});

test('a tenant overtakes the backlog of another', async t => {
  const forum = await openForum(t);
  await forum.sql("select rowbell.remove_subscription('a')");
  await forum.stop();
  await forum.sql('insert into comments (id) select generate_series(10, 2009)');
  await forum.sql('update comments set n = 2 where id = 2');
  forum.start('relay');
  await forum.untilNone('the relay is done', 'select from rowbell.events where fanned_out_at is null');
  forum.start('dispatcher');
  await forum.settled();
  const keys = (await forum.sql(`select e.data ->> 'key' as key from rowbell.events e
    join rowbell.event_types t on t.id = e.type_id where t.type = 'comment.saved' order by e.seq`)).map(row => row.key);
  assert.equal(keys.length, 2001);
  assert.ok(keys.indexOf('2') < 250, `it came after ${keys.indexOf('2')} events`);
});
