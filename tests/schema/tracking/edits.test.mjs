// What a type sends around a deploy or a migration that changes how its objects are read.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HANG } from '../../cli/apply/project.mjs';
import { declare, openForum } from './forum.mjs';
import { openShop, openTables, source } from '../objects/warm_shop.mjs';

const BULK = "set local rowbell.capture = 'collection';";
/** Returns the keys of a type whose `files` has this value for each file. @param {string} value */
const listing = value => ({ columns: [], join: ['files[comment_id].id'],
  compute: { files: `select jsonb_agg(${value} order by id) from files where comment_id = new.id` } });
/** @param {{ settled(): Promise<any[]> }} shop */
const lines = async shop => (await shop.settled())
  .map(({ type, data }) => `${type} ${data.key} ${data.changed ?? data.op} ${JSON.stringify(data.object)}`).sort();
/** @param {{ sql(query: string): Promise<any[]> }} shop */
const broken = async shop => (await shop.sql(
  "select detail from rowbell.doctor() where problem = 'object type cannot work'")).map(row => row.detail).join();

test('a change from before an edit of an expression is sent, wherever it waits', HANG, async t => {
  const forum = await openForum(t);
  await forum.sql("insert into files values (1, 1, 'f'), (2, 2, 'g')");
  await forum.set(listing('size'));
  await forum.settled();
  const edit = (/** @type {string} */ value) => declare('comment.saved', { from: 'comments', track: { where: 'not new.hidden' },
    scope: 'cards(card_id).boards(board_id).tenant', ...listing(value) });

  await forum.late('update files set size = 2 where id = 1', edit('size * 10'));
  assert.deepEqual(await lines(forum), ['comment.saved 1 files {"files":[20]}'], 'as a job');

  await forum.late(`${BULK} update files set size = 3 where id = 1`, edit("jsonb_build_object('size', size)"));
  assert.ok((await lines(forum)).includes('comment.saved 1 files {"files":[{"size":3}]}'), 'as a bulk write');
  await forum.late(`${BULK} update files set size = 4 where id = 1`, edit("jsonb_build_object('size', size, 'id', id)"));
  assert.deepEqual(await lines(forum), ['comment.saved 1 files {"files":[{"id":1,"size":4}]}'], 'a new key is no change');

  await forum.late('insert into comments (id, hidden) select generate_series(11, 1010), true',
    'update files set size = 5 where id = 1', edit('size * 10'));
  assert.deepEqual(await lines(forum), ['comment.saved 1 files {"files":[50]}'], 'behind a backlog, for a shape that returns');
});

test('a condition sees a change from before an edit, and not the edit', HANG, async t => {
  const forum = await openForum(t);
  const keys = (/** @type {string} */ state) => ({ from: 'comments', track: true, columns: [], compute: { state },
    scope: 'cards(card_id).boards(board_id).tenant', condition: '$.new.state == "done" && !($.old.state == "done")' });
  await forum.sql(`update comments set n = 3 where id = 2;
    ${declare('comment.saved', keys("case new.n when 2 then 'done' else 'open' end"))}`);
  await forum.settled();
  await forum.late('update comments set n = 2 where id = 1',
    declare('comment.saved', keys("case when new.n > 1 then 'done' else 'open' end")));
  assert.deepEqual(await lines(forum), ['comment.saved 1 state {"state":"done"}']);
});

test('an event needs only the rights of the members that it has', HANG, async t => {
  const forum = await openForum(t);
  await forum.late(`revoke select on comments from readers; grant select on comments to typer, dispatcher;
    grant select (id, card_id, user_id, body, n, hidden) on comments to partner;
    update comments set body = 'x' where id = 1; delete from comments where id = 2;
    drop table files; alter table comments drop n;
    ${declare('comment.saved', { from: 'comments', track: { where: 'not new.hidden' }, columns: ['body'],
    scope: 'cards(card_id).boards(board_id).tenant', join: ['by=users(user_id).name'] })}`);
  assert.deepEqual(await lines(forum), ['comment.saved 1 body {"by":{"name":"ann"},"body":"x"}',
    'comment.saved 2 delete {"by":{"name":"bob"},"body":"hi"}']);
  assert.deepEqual(await forum.poisoned(), []);
});

test('a migration that breaks an expression stops the tracker, and doctor finds it first', HANG, async t => {
  const forum = await openForum(t);
  await forum.sql("create type mood as enum ('hi', 'ho'); insert into files values (1, 1, 'f')");
  const keys = (/** @type {string} */ size, /** @type {string} */ mood) =>
    ({ ...listing(size), compute: { ...listing(size).compute, mood: `new.body::public.${mood}` } });
  await forum.set(keys('size', 'mood'));
  await forum.settled();
  await forum.sql('alter table files alter size type bigint');
  assert.equal(await broken(forum), '');
  await forum.sql('alter table files rename size to bytes');
  assert.match(await broken(forum), /compute files: column "size" does not exist/);
  await forum.set(keys('bytes', 'mood'));
  assert.equal(await broken(forum), '');
  await forum.gets({});

  await forum.sql(`alter type mood rename to humour; update comments set body = 'ho' where id = 1;
    alter table comments add more int`); // ends the plans that the dispatcher's session has kept
  await forum.untilNone('it stops', 'select from rowbell.trackers where problem is null');
  await forum.set(keys('bytes', 'humour'));
  assert.deepEqual(await lines(forum), ['comment.saved 1 mood {"mood":"ho","files":[1]}']);
  assert.deepEqual(await forum.poisoned(), []);
});

test('a renamed label of an enum stops the tracker, but bad values do not', HANG, async t => {
  const forum = await openForum(t);
  const keys = (/** @type {string} */ label) => ({ columns: [], join: [], compute: {
    is_high: `new.body::public.mood = '${label}'`, query: "to_tsquery('simple', concat(new.n, ' & ', new.user_id))" } });
  await forum.sql("create type mood as enum ('hi', 'high')");
  await forum.set(keys('high'));
  await forum.settled();
  await forum.sql("update comments set body = 'bad' where id = 1; update comments set n = null where id = 2");
  await forum.settled();
  assert.equal((await forum.poisoned()).length, 2);
  await forum.sql(`alter type mood rename value 'high' to 'top'; update comments set body = 'top', n = 1;
    alter table comments add more int`);
  await forum.untilNone('it stops', 'select from rowbell.trackers where problem is null');
  await forum.set(keys('top'));
  assert.deepEqual((await forum.settled()).map(({ data }) => data.object.is_high), [true, true]);
  assert.deepEqual(await forum.poisoned(), []);
});

test('a replaced function sends the real differences, also if another calls it', HANG, async t => {
  const forum = await openForum(t);
  const inner = (/** @type {string} */ body) => forum.sql(`set local role shop;
    create or replace function inner_rank(int) returns int language sql immutable as 'select ${body}'`);
  await inner('$1');
  await forum.sql("set local role shop; create function rank(int) returns int language sql immutable as 'select public.inner_rank($1)'");
  const keys = { columns: [], join: [], compute: { rank: 'public.rank(new.id)' } };
  await forum.set(keys);
  await forum.settled();
  await inner('$1 * $1');
  await forum.set(keys);
  assert.deepEqual(await lines(forum), ['comment.saved 2 rank {"rank":4}']);
  await forum.sql('drop function rank(int)');
  assert.match(await broken(forum), /function public.rank is gone/);
});

test('lists are compared with their nesting, and those through a join table without their order', HANG, async t => {
  const shop = await openTables(t, `create table boards (id int primary key, tenant text, name text);
    create table lists (id int primary key, board_id int references boards);
    create table tags (id int primary key, name text, color text);
    create table list_tags (id serial primary key, list_id int references lists, tag_id int references tags);
    insert into boards values (1, 'a'); insert into lists values (1, 1), (2, 1); insert into tags values (1, 'x'), (2, 'y');
    insert into list_tags (list_id, tag_id) values (1, 1), (1, 2); reset role;
    select rowbell.publish_table('boards', '{"scope": "tenant"}');
    select rowbell.publish_table('lists', '{"include": ["board_id"]}'), rowbell.publish_table('tags', '{}'),
      rowbell.publish_table('list_tags', '{"include": ["list_id"]}')`);
  const joining = (/** @type {string[]} */ ...join) => declare('board.saved', { from: 'boards', track: true, columns: [], join });
  const link = (/** @type {string} */ rows) => `delete from list_tags; insert into list_tags (list_id, tag_id) values ${rows};`;
  await shop.sql(joining('lists.tags.name'));
  await shop.addWebhook('a', 'board.saved', 'a');
  shop.start('relay');
  shop.start('dispatcher');
  await shop.gets({});
  await shop.sql(link('(1, 2), (1, 1)'));
  await shop.gets({});
  await shop.sql(link('(1, 1), (1, 2)') + joining('lists.tags.name', 'lists.tags.color'));
  await shop.gets({});
  await shop.sql(link('(1, 1), (2, 2)') + joining('lists.tags.name'));
  assert.deepEqual(await lines(shop), ['board.saved 1 lists {"lists":[{"tags":[{"name":"x"}]},{"tags":[{"name":"y"}]}]}']);
  await shop.sql(link('(1, 1), (2, 2), (2, 2)'));
  assert.equal((await lines(shop)).length, 1, 'a second link is a change');
});

test('the correction of an untracked type builds the changes that its fault has poisoned', HANG, async t => {
  const keys = (/** @type {string} */ column) => ({ join: [], compute: { items: `select sum(${column}) from lines where order_id = new.id` } });
  const shop = await openShop(t, `create table orders (id int primary key, tenant text default 'a', status text, total numeric);
    create table lines (id serial primary key, order_id int, qty int default 2); reset role;
    grant create on schema public to typer; select rowbell.trust_role('typer');
    select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["id", "total"], "net": true}')`, keys('qty'));
  shop.start('relay');
  shop.start('dispatcher');
  await shop.sql('alter table lines rename qty to quantity');
  await shop.order();
  assert.deepEqual(await lines(shop), []);
  assert.match((await shop.poisoned()).join(), /"qty" does not exist/);
  await shop.sql(source(keys('quantity')));
  await shop.gets({ a: [{ key: '1', op: 'create', object: { total: 4.5, items: 2 } }] });
});
