// The hard cases of tracked types. Each has a new forum.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SOURCE, declare, openForum } from './forum.mjs';

const ANN = { body: 'hi', n: 1, files: [], by: { name: 'ann' } }, BOB = { ...ANN, by: { name: 'bob' } };
const created = (key, object) => ({ key: String(key), op: 'create', object });
const deleted = (key, object) => ({ key: String(key), op: 'delete', object });
const updated = (key, before, changes) => ({
  key: String(key),
  op: 'update',
  object: { ...before, ...changes },
  changed: Object.keys(changes).sort(),
  previous: Object.fromEntries(Object.keys(changes).map(member => [member, before[member]])),
});
const saved = keys => declare('comment.saved', { ...SOURCE, ...keys });
const types = async forum => (await forum.settled()).map(({ type, data }) => `${type} ${data.op} ${data.key}`).sort();
const stops = forum => forum.untilNone('it stops', 'select from rowbell.trackers where problem is null');
const BULK = "set local rowbell.capture = 'collection';";

test('only a difference makes an event', async t => {
  const forum = await openForum(t);
  await forum.sql('update comments set views = 1; update cards set views = 1; update users set views = 1');
  await forum.gets({});
  await forum.late('insert into comments values (3)', 'delete from comments where id = 3', 'update comments set n = 2',
    'update comments set n = 1', 'update cards set board_id = 3 - board_id', 'update cards set board_id = 3 - board_id');
  await forum.gets({});
  await forum.late(...[2, 3, 4].map(n => `update comments set n = ${n} where id = 1`),
    "insert into files values (1, 1, 'f')", "update users set name = 'rob' where id = 2");
  await forum.gets({ a: [updated(1, ANN, { n: 4, files: [{ name: 'f' }] })], b: [updated(2, BOB, { by: { name: 'rob' } })] });
});

test('a move of the root, the middle or the top is a delete of the own last object, and a create', async t => {
  const forum = await openForum(t);
  const moved = { ...ANN, body: 'for b' };
  await forum.sql("update comments set card_id = 2, body = 'for b' where id = 1");
  await forum.gets({ a: [deleted(1, ANN)], b: [created(1, moved)] });
  const gone = [deleted(1, moved), deleted(2, BOB)], come = [created(1, moved), created(2, BOB)];
  for (const [write, expected] of [
    ['update cards set board_id = 1', { b: gone, a: come }], ["update boards set tenant = 'b'", { a: gone, b: come }],
    ['update boards set deleted_at = now()', { b: gone }], ["update boards set tenant = 'a'", {}],
    ['update boards set deleted_at = null', { a: come }], ['delete from cards', { a: gone }],
    ['insert into cards values (2, 2)', { a: come }], ['update comments set hidden = true, n = 9', { a: gone }],
    ['update comments set hidden = null', {}], ['update comments set hidden = false, n = 1', { a: come }]]) {
    await forum.sql(write);
    await forum.gets(expected);
  }
});

test('a touch of a shared row reads no table', async t => {
  const forum = await openForum(t);
  const other = await forum.connect();
  await other('begin; lock comments');
  await forum.sql('update users set views = 2; update boards set views = 2; update cards set views = 2');
  await forum.gets({});
  await forum.sql("update users set name = 'amy' where id = 1");
  await other('commit');
  await forum.gets({ a: [updated(1, ANN, { by: { name: 'amy' } })] });
});

test('types of one copy choose among its differences', async t => {
  const forum = await openForum(t);
  await forum.sql(saved({ operations: ['create'] }) + declare('comment.gone', { of: 'comment.saved', operations: ['delete'] })
    + declare('comment.done', { of: 'comment.saved', condition: '$.new.body == "done" && !($.old.body == "done")' }));
  await forum.sql("insert into comments values (3); update comments set body = 'done' where id = 1; delete from comments where id = 2");
  assert.deepEqual(await types(forum), ['comment.done update 1', 'comment.gone delete 2', 'comment.saved create 3']);
  await forum.late(saved({ operations: ['create'], columns: ['body', 'n', 'hidden'] })
    + declare('comment.shown', { of: 'comment.saved', condition: '$.new.hidden == false && !($.old.hidden == false)' }), 'update comments set n = 2');
  assert.deepEqual(await types(forum), [], 'a member that the copy lacks is unchanged');
  assert.equal((await forum.sql('table rowbell.trackers')).length, 1);
});

test('a new shape is silent, and a change beside it arrives', async t => {
  const forum = await openForum(t);
  await forum.late("alter table comments alter body type varchar(9), alter n type text; update comments set body = 'x' where id = 1");
  await forum.gets({ a: [updated(1, { ...ANN, n: '1' }, { body: 'x' })] });
  await forum.sql('alter table comments rename body to words; update comments set views = 3');
  await forum.gets({});
  await forum.late(saved({ columns: ['n', 'views'], join: ['by=users(user_id).name', 'by=users(user_id).id'] }),
    "update users set name = 'amy' where id = 1; delete from comments where id = 2");
  await forum.gets({
    a: [updated(1, { n: '1', views: 3, by: { name: 'ann' } }, { by: { id: 1, name: 'amy' } })],
    b: [{ ...deleted(2, { n: '1', by: { name: 'bob' } }), omitted: ['views'] }] });
});

test('a copy keeps the rights of the column that it was read from', async t => {
  const forum = await openForum(t);
  await forum.late(`alter table comments rename body to secret; alter table comments add body text;
    revoke select on comments from readers; grant select on comments to typer, dispatcher;
    grant select (id, card_id, user_id, body, n, hidden) on comments to partner;
    insert into comments values (3); delete from comments where id = 1`);
  assert.deepEqual(await types(forum), ['comment.saved create 3']);
  assert.deepEqual((await forum.poisoned()).map(error => /grant select \(secret\)/.test(error)), [true, true]);
});

test('an error of the whole type is never a delete, and loses nothing', async t => {
  const forum = await openForum(t);
  let n = 1;
  for (const [harm, repair, message] of [
    ['revoke select on boards from readers', 'grant select on boards to readers', /boards/],
    ['alter table comments enable row level security', 'alter table comments disable row level security', /security/],
    ['alter table comments drop hidden', 'alter table comments add hidden bool default false', /no column hidden/],
    ['alter table boards drop deleted_at', 'alter table boards add deleted_at timestamptz', /deleted_at/]]) {
    await forum.sql(`${harm}; update comments set n = n + 1 where id = 1`);
    await stops(forum);
    assert.match((await forum.sql('table rowbell.trackers'))[0].problem, message);
    await forum.sql(repair);
    await forum.gets({ a: [updated(1, { ...ANN, n }, { n: ++n })] });
  }
  assert.deepEqual((await forum.alerts()).map(alert => alert.problem), ['stopped']);
  await forum.sql('select rowbell.published_follow()');
  await forum.gets({});
  await forum.sql('alter table comments drop body; select rowbell.published_follow()');
  await stops(forum); // without a write
});

test('a root that fails is a poisoned job, and stops no other', async t => {
  const forum = await openForum(t);
  await forum.set({ columns: [], join: [], compute: { share: '6 / (new.n + new.n - new.n)' } });
  await forum.gets({});
  await forum.sql('update comments set n = 2 * (id - 1); insert into comments (id, n, hidden) values (3, 0, true)');
  assert.deepEqual(await types(forum), ['comment.saved update 2']);
  for (const again of ['update comments set views = 1', "select rowbell.requeue_jobs('tracked.comments')"]) {
    await forum.sql(again);
    assert.deepEqual(await types(forum), []);
    assert.deepEqual(await forum.poisoned(), ['tracked.comments: type comment.saved: compute share: division by zero']);
  }
  assert.equal((await forum.alerts('rowbell.job.poisoned'))[0].subscription, 'tracked.comments');
  await forum.sql('update comments set n = 2e9 where id = 1');
  await forum.settled();
  assert.deepEqual((await forum.poisoned()).map(error => /out of range/.test(error)), [true]);
  await forum.sql('update comments set n = 3 where id = 1');
  await forum.gets({ a: [updated(1, { share: 6 }, { share: 2 })] });
});

test('a syntax error in the value of one tenant does not stop the type', async t => {
  const forum = await openForum(t);
  await forum.set({ compute: { query: 'new.body::tsquery::text' } });
  await forum.gets({});
  await forum.sql("update comments set body = case id when 1 then 'two words' else 'one' end");
  assert.deepEqual(await types(forum), ['comment.saved update 2']);
  assert.match((await forum.poisoned()).join(), /compute query: .*42601/);
});

test('a slow root fails alone', async t => {
  const forum = await openForum(t);
  await forum.set({ compute: { slow: 'select count(*) from generate_series(1, new.n) a, generate_series(1, new.n) b' } });
  await forum.gets({});
  await forum.sql('update comments set n = case id when 1 then 100000 else 2 end');
  assert.deepEqual(await types(forum), ['comment.saved update 2']);
  assert.match((await forum.poisoned()).join(), /compute slow: it took too long/);
});

test('an expression has the snapshot of the columns, and replaces the join of its name', async t => {
  const forum = await openForum(t);
  await forum.sql(`set local role shop; create function pause(int) returns int language plpgsql immutable set lock_timeout = 0
    as $$ begin perform pg_advisory_xact_lock_shared($1); return 0; end $$`);
  await forum.set({ columns: ['n'], join: ['files[comment_id].id'],
    compute: { a: 'public.pause(new.n)', files: 'select 1 + count(*) from files where comment_id = new.id' } });
  await forum.gets({});
  const add = 'update comments set n = n + 1; insert into files (comment_id) values (1), (2)';
  await forum.sql(`select pg_advisory_lock(2); ${add}`);
  await forum.untilNone('the read waits', "select where not exists (select from pg_locks where not granted and objid = 2)");
  await forum.sql(add);
  await forum.sql('select pg_advisory_unlock(2)');
  const objects = (await forum.settled()).map(({ data }) => data.object);
  assert.deepEqual(objects.filter(({ n, files }) => n !== files), []);
  assert.deepEqual([...new Set(objects.map(({ n }) => n))].sort(), [2, 3]);
});

test('what could change without an event is refused', async t => {
  const forum = await openForum(t);
  for (const [keys, message] of [
    ...['now()', 'current_date', "'today'::date"].map(x => [{ compute: { x } }, /compute x: .* clock/]),
    [{ compute: { x: 'random()' } }, /random/], [{ track: { where: 'old.n > 1' } }, /track: where: .* no `old`/],
    [{ track: { where: 'new.n' } }, /track: where: .* boolean/], [{ track: { where: 'true) or (true' } }, /parentheses/],
    [{ join: [], compute: { x: 'select count(*) from files where comment_id = new.id' } }, /no event, .* add a join .* x=files.id/],
    [{ compute: { x: 'select count(*) from attachments' } }, /"attachments" does not exist: .* name in the database/],
    [{ track: { settle: 2 } }, /with its unit/], [{ track: { settle: '2h' } }, /at most 1h/], [{ track: { wait: 1 } }, /no key 'wait'/],
    [{ track: false }, /only a type with `track`/], [{ scope: 'cards(card_id).views' }, /not the scope/],
    [{ scope: 'boards.tenant' }, /: scope boards.tenant: no foreign key .* the tables between/],
    [{ scope: 'files[comment_id].name' }, /from a parent/], [{ becomes: { views: 1 } }, /no field views/],
    [{ columns: ['nobody'] }, /no column nobody/], [{ of: 'comment.saved' }, /takes only operations/]]) {
    await assert.rejects(forum.set(keys), message, JSON.stringify(keys));
  }
  await assert.rejects(forum.sql(declare('comment.x', { of: 'comment.y' })), /not a tracked type/);
  await assert.rejects(forum.sql(`select rowbell.declare_type('x.y'); select rowbell.set_type_source('x.y', '{"of": "comment.saved"}')`), /another owner/);
  await assert.rejects(forum.sql(`select rowbell.publish_table('comments', '{"watch": ["card_id", "user_id", "body", "n"]}'); ${saved()}`),
    /does not watch hidden/);
});

test('bulk writes send their differences', async t => {
  const forum = await openForum(t);
  await forum.sql(`${BULK} update comments set n = id`);
  await forum.gets({ b: [updated(2, BOB, { n: 2 })] });
  await forum.late('create temp table kept as table comments; truncate comments',
    'insert into comments select * from kept where id = 1', `${BULK} insert into comments values (3)`);
  await forum.gets({ a: [created(3, ANN)], b: [deleted(2, { ...BOB, n: 2 })] });
  assert.deepEqual(await forum.alerts('rowbell.objects.skipped'), []);
});

test('a large object loses its largest members', async t => {
  const forum = await openForum(t);
  const add = count => forum.sql(`insert into files (comment_id, name) select 1, repeat('x', 10000) from generate_series(1, ${count})`);
  const cut = { key: '1', op: 'update', object: { body: 'hi', n: 1, by: ANN.by }, changed: ['files'], omitted: ['files'] };
  await add(30);
  await forum.gets({ a: [{ ...cut, previous: { files: [] } }] });
  assert.deepEqual(await forum.alerts(), []);
  await add(100);
  await forum.gets({ a: [{ ...cut, previous: {} }] });
  assert.deepEqual((await forum.alerts()).map(alert => alert.problem), ['omitted']);
  await forum.sql('update comments set hidden = true where id = 1');
  await forum.gets({ a: [{ ...deleted(1, cut.object), omitted: ['files'] }] });
});

test('a root settles, but not for ever', async t => {
  const forum = await openForum(t);
  await forum.set({ track: { ...SOURCE.track, settle: '1h' } });
  const commit = async write => {
    await forum.sql(write);
    await forum.untilNone('it is due', 'select from rowbell.events where fanned_out_at is null union all select from rowbell.jobs');
  };
  for (const write of ['insert into comments values (3)', "insert into files values (1, 3, 'f')"]) await commit(write);
  assert.deepEqual(forum.deliveries, []);
  await commit("update rowbell.due_roots set since = since - interval '5 h'; update comments set n = 2 where id = 3");
  await forum.gets({ a: [created(3, { ...ANN, n: 2, files: [{ name: 'f' }] })] });
  await commit('delete from files');
  await forum.set({ track: { ...SOURCE.track, settle: '200ms' } });
  await forum.gets({ a: [updated(3, { ...ANN, n: 2, files: [{ name: 'f' }] }, { files: [] })] });
});

test('a tenant overtakes the import of another, and the change of its shared row', async t => {
  const forum = await openForum(t);
  await forum.sql(`select rowbell.remove_subscription('a'); ${saved({ track: true })}`);
  await forum.gets({});
  for (const [write, key] of [['insert into comments select generate_series(11, 6010)', 3], ["update users set name = 'amy' where id = 1", 4]]) {
    const [{ seq }] = await forum.sql('select max(seq) as seq from rowbell.events');
    const other = await forum.connect();
    await other('begin; select from rowbell.trackers for update');
    await forum.sql(write);
    await forum.sql(`insert into comments values (${key}, 2, 2)`);
    await forum.untilNone('the relay is done', 'select from rowbell.events where fanned_out_at is null');
    await other('commit');
    for (const events of [2000, 4000]) { // each wait has its own time limit
      await forum.untilNone(`${events} events`, `select from rowbell.events where seq > ${seq} and data ? 'op' having count(*) < ${events}`);
    }
    await forum.gets({ b: [created(key, BOB)] });
    const scopes = (await forum.sql(`select scope from rowbell.events where seq > ${seq} and data ? 'op' order by seq`)).map(row => row.scope);
    assert.equal(scopes.length, 5998 + key);
    assert.ok(scopes.indexOf('b') < 1500, `it was number ${scopes.indexOf('b')}`);
  }
});

test('the work for a backlog of 1,000 tenants is linear, whatever the statistics say', async t => {
  const forum = await openForum(t);
  await forum.stop();
  await forum.sql(`insert into boards select i, i from generate_series(3, 1002) i; insert into cards select id, id from boards where id > 2;
    insert into comments select i, 3 + i % 1000 from generate_series(3, 4002) i`);
  await forum.sql('vacuum analyze rowbell.due_roots, rowbell.tracked_copies, rowbell.trackers');
  await forum.sql(`insert into rowbell.due_roots select subscription_id, id, card_id, 0, 0, now(), now() from rowbell.trackers, comments where id > 2;
    update rowbell.trackers set due_at = now()`);
  await forum.sql("begin; set local rowbell.index_turn = '1 min'");
  const batch = () => forum.sql("select from rowbell.trackers, rowbell.build_objects(subscription_id, '{}')");
  for (let nth = 0; nth < 5; nth++) await batch();
  assert.deepEqual(await forum.sql("select count(*)::int as events, count(distinct scope)::int as tenants from rowbell.events where data ? 'op'"),
    [{ events: 1000, tenants: 1000 }]);
  const [{ rows }] = await forum.sql(`select sum(pg_stat_get_xact_tuples_returned(oid))::int as rows from pg_class
    where relname ~ '^(due_roots|tracked_copies)'`);
  assert.ok(rows > 1000 && rows < 20000, `it read ${rows} rows`);
});

test('lost copies mean a new baseline and an alert', async t => {
  const forum = await openForum(t);
  await forum.sql('truncate rowbell.tracked_copies cascade; update comments set views = 1');
  await forum.gets({});
  assert.deepEqual((await forum.alerts()).map(alert => alert.problem), ['baseline']);
  await forum.sql('update comments set n = 2 where id = 1');
  await forum.gets({ a: [updated(1, ANN, { n: 2 })] });
});

test('a renamed type misses nothing, and a removed one ends its work and leaves nothing', async t => {
  const forum = await openForum(t);
  await forum.late('update comments set n = 2 where id = 1', declare('comment.saved', null) + declare('comment.kept', SOURCE),
    'update comments set n = 2 where id = 2');
  assert.deepEqual(await types(forum), ['comment.kept update 1', 'comment.kept update 2']);
  await forum.late('update comments set n = 3 where id = 1', declare('comment.kept', null), 'update comments set n = 3 where id = 2');
  assert.deepEqual(await types(forum), ['comment.kept update 1']);
  await forum.untilNone('all is gone', `select where rowbell.prune_orphans() > 0 union all select from rowbell.trackers
    union all select from rowbell.tracked_copies union all select from rowbell.tracked_shapes`);
});

test('two types with one definition part without a gap', async t => {
  const forum = await openForum(t);
  await forum.sql(declare('comment.twin', SOURCE));
  await forum.late('update comments set n = 2 where id = 1', saved({ columns: ['n'] }));
  assert.deepEqual(await types(forum), ['comment.saved update 1', 'comment.twin update 1']);
});

test('a type that becomes tracked misses nothing, and a slow former builder does not overtake it', async t => {
  const forum = await openForum(t);
  const board = { from: 'boards', columns: ['views'] }, write = views => forum.sql(`update boards set views = ${views} where id = 1`);
  await forum.sql(`select rowbell.publish_table('boards', '{"scope": "tenant", "include": ["views"], "net": true, "context": true}');
    ${declare('comment.board', board)}`);
  await write(1);
  const first = await forum.settled();
  await forum.sql(`${declare('comment.board', { ...board, track: true })}
    select rowbell.set_subscription_state(name, 'paused') from rowbell.subscriptions where name like '%.boards'`);
  await write(2);
  forum.sh('rowbell subscription resume tracked.boards');
  await forum.untilNone('it begins', 'select from rowbell.trackers where begun_at is null');
  await write(3);
  await forum.untilNone('it is read', "select from rowbell.tracked_copies where object -> 'views' = '2'");
  forum.sh('rowbell subscription resume objects.boards');
  const events = [...first, ...await forum.settled()].map(({ data }) => data).sort((a, b) => a.version < b.version ? -1 : 1);
  assert.deepEqual(events.map(({ object, previous }) => [object.views, previous?.views]), [[1, undefined], [2, undefined], [3, 2]]);
});

test('another key or filter sends real deletes', async t => {
  const forum = await openForum(t);
  await forum.set({ join: [], track: { where: 'new.id = 1' } });
  const object = { body: 'hi', n: 1 }, uid = '00000000-0000-0000-0000-000000000001';
  await forum.gets({ b: [deleted(2, object)] });
  await forum.sql(`alter table comments add uid uuid unique; update comments set uid = lpad(id::text, 32, '0')::uuid;
    alter table comments alter uid set not null`);
  await forum.gets({});
  await forum.sql(`select rowbell.publish_table('comments', '{"key": ["uid"]}')`);
  await forum.gets({ a: [deleted(1, object), created(uid, object)] });
});

test('tests of an application wait for nothing, and clear_events takes a baseline', async t => {
  const forum = await openForum(t);
  await forum.stop();
  await forum.set({ columns: ['n'], join: [], track: { settle: '1h' } });
  await forum.sql("select rowbell.add_worker('w', '{comment.*}')");
  const [one, other] = [await forum.connect(), await forum.connect()];
  const made = async (session, write) => {
    await session(`${write}; select rowbell.make_jobs(current_database())`);
    return (await session("select data - 'version' as data from rowbell.worker_fetch('w', 9, '1 hour')")).map(row => row.data);
  };
  assert.deepEqual(await made(one, 'begin; insert into comments values (3)'), [created(3, { n: 1 })]);
  assert.deepEqual(await made(other, 'begin; set lock_timeout = 1; insert into comments values (4)'), [created(4, { n: 1 })]);
  assert.deepEqual(await made(one, 'update comments set n = 2 where id = 3'), [updated(3, { n: 1 }, { n: 2 })]);
  for (const session of [one, other]) await session('rollback');
  await one(`begin; set local timezone = 'Asia/Tokyo'; truncate comments; insert into comments values (5);
    select rowbell.clear_events(current_database())`);
  assert.deepEqual(await one('show timezone'), [{ TimeZone: 'Asia/Tokyo' }]);
  assert.deepEqual(await made(one, 'commit; begin; insert into comments values (1); update comments set n = 2 where id = 5'),
    [created(1, { n: 1 }), updated(5, { n: 1 }, { n: 2 })]);
});

test('an event has the time of its cause, and a context only from its own tenant', async t => {
  const forum = await openForum(t);
  await forum.sql(`select rowbell.publish_table('boards', '{"scope": "tenant", "context": true}'), rowbell.publish_table('comments', '{"context": true}');
    ${declare('comment.board', { from: 'boards', columns: ['views'], track: true })}`);
  await forum.gets({});
  await forum.late(`set local rowbell.context = '{"user": 7}'; update boards set views = 1 where id = 1; update comments set n = 2 where id = 1`);
  const [board, comment] = (await forum.settled()).sort((a, b) => a.type < b.type ? -1 : 1);
  assert.deepEqual([board.data.context, comment.data.context ?? null], [{ user: 7 }, null]);
  const [cause] = await forum.sql("select occurred_at from rowbell.events where subject = 'comments/1' and data is null");
  assert.equal(Date.parse(comment.timestamp), cause.occurred_at.getTime());
});
