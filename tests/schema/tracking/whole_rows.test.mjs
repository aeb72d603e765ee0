// A private tracked type that follows whole rows (schema/documents/whole_rows.sql).
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { project } from '../../cli/apply/project.mjs';
import { openTables } from '../objects/warm_shop.mjs';

const TABLES = `create type mood as enum ('calm', 'cross');
  create table users (id int primary key, password text, mood mood);
  create table orders (id int primary key, user_id int references users, city text); create index on orders (user_id);
  create table lines (id int primary key, seller text, order_id int references orders, price int, note text);
  create table marks (id int primary key, seller text, line_id int references lines, name text);
  create index on lines (order_id); create index on marks (line_id);
  insert into users values (1, 'canary-hash', 'calm'); insert into orders values (1, 1, 'canary-city'), (2, null, 'Rome');
  insert into lines values (1, 'a', 1, 5, 'canary-note'), (2, 'b', 2, 5, null)`;
const SOURCE = { from: 'lines', track: true, columns: ['*'], join: ['orders.*', 'orders.users.*', 'marks.*'] };
const TOUCH = 'update lines set price = -price; update lines set price = -price';
const declare = (keys = {}) => `set local role typer; select rowbell.declare_type('line.written');
  select rowbell.set_type_source('line.written', '${JSON.stringify({ ...SOURCE, ...keys })}'); reset role;`;

/** The type has begun, and a dispatcher runs. @param {import('node:test').TestContext} t */
async function openLines(t) {
  const shop = await openTables(t, `${TABLES}; reset role;
    select rowbell.publish_table('users', '{}'), rowbell.publish_table('orders', '{}'),
      rowbell.publish_table('lines', '{"scope": "seller"}'),
      rowbell.publish_table('marks', '{"scope": "seller", "include": ["line_id"]}')`);
  await shop.sql(declare());
  shop.start('relay');
  shop.start('dispatcher');
  await shop.gets({});
  let last = 0;
  /** Commits a write, and returns the documents of the events that it makes. @param {string} write */
  const documents = async write => {
    await shop.sql(write);
    await shop.gets({});
    const rows = await shop.sql(`select e.seq, e.scope, e.data || (v.new[1] - 'version') as data from rowbell.events e
      join rowbell.event_types t on t.id = e.type_id and t.type = 'line.written'
      join rowbell.event_values v on v.event_seq = e.seq where e.seq > ${last} order by e.seq`);
    last = rows.at(-1)?.seq ?? last;
    return rows.map(({ scope, data }) => ({ scope, ...data }));
  };
  /** @param {[string, string][]} steps each write, with its events */
  const expect = async steps => {
    for (const [write, events] of steps) {
      assert.equal((await documents(write)).map(e => `${e.scope} ${e.op} ${e.key}`).sort().join(', '), events, write);
    }
  };
  return { ...shop, documents, expect };
}

test('G11: each column of whole rows makes an update, also a later one', async t => {
  const shop = await openLines(t);
  assert.deepEqual(await shop.documents("update orders set city = 'Oslo' where id = 1"),
    [{ scope: 'a', key: '1', op: 'update', object: {}, changed: [], previous: {} }]);
  await shop.expect([
    [TOUCH, ''],
    ["update users set mood = 'cross'", 'a update 1'],
    ["update lines set note = '' where id = 2", 'b update 2'],
    ['update lines set note = null where id = 2', 'b update 2'],
    ["insert into marks values (1, 'a', 1, 'x')", 'a update 1'],
    ["insert into marks values (2, 'b', 1, 'of another tenant')", ''],
    ['insert into marks values (3, null, 1)', 'a update 1'],
    ['delete from marks where id = 1', 'a update 1'],
    ['alter table orders add zip text; alter table lines add size int; alter table orders rename city to town', ''],
    [TOUCH, ''],
    ["update orders set zip = '0150' where id = 1", 'a update 1'],
    ['update lines set size = 1 where id = 2', 'b update 2'],
    ["update lines set note = repeat(md5('x'), 100000) where id = 2", 'b update 2'],
    ["update lines set note = note || '!' where id = 2", 'b update 2'],
    ["update lines set seller = 'a' where id = 2", 'a create 2, b delete 2'],
    ['delete from lines where id = 2', 'a delete 2'],
  ]);
});

test('an edit of whole rows is silent, and a change beside it arrives', async t => {
  const shop = await openLines(t);
  const late = (/** @type {string} */ write) => `select rowbell.set_subscription_state('tracked.lines', 'paused'); commit;
    ${write}; commit; select rowbell.set_subscription_state('tracked.lines', 'active')`;
  await shop.expect([
    [declare({ join: ['orders.*'] }), ''],
    [declare({ columns: ['price'], join: [] }), ''],
    [late(`update lines set price = 6 where id = 2; commit; ${declare()}`), 'b update 2'],
    [declare({ columns: ['*', 'price'], join: ['orders.*', 'orders.city', 'marks.*'] }), ''],
  ]);
  assert.deepEqual(await shop.documents('update lines set price = 7 where id = 2'), [
    { scope: 'b', key: '2', op: 'update', object: { price: 7, orders: { city: 'Rome' } }, changed: ['price'], previous: { price: 6 } }]);
});

test('whole rows need a private tracked type, all columns and no watch', async t => {
  const shop = await openLines(t);
  const narrow = 'revoke select on orders from readers; grant select on orders to dispatcher; grant select (id, user_id) on orders to typer;';
  for (const [statements, message] of /** @type {[string, RegExp][]} */ ([
    [declare({ track: false, join: [] }), /columns: \* stands for whole rows/],
    [declare({ track: false, columns: [] }), /'orders.\*' has whole rows/],
    [declare({ scope: 'orders.*' }), /is not a parent and its column/],
    [`select rowbell.add_index('i', '{lines.*}', options => '{"target": "postgres", "join": ["orders.*"]}')`, /has whole rows/],
    ["select rowbell.declare_type('line.written', webhook => true)", /only a private type can follow whole rows/],
    [`set local role typer; select rowbell.declare_type('line.gone', webhook => true);
      select rowbell.set_type_source('line.gone', '{"of": "line.written"}')`, /only a private type can follow whole rows/],
    [`select rowbell.publish_table('orders', '{"watch": ["user_id", "city"]}'); ${declare()}`, /watches only some columns/],
    [narrow + declare(), /may not read column city/],
  ])) await assert.rejects(shop.sql(statements), message);

  await shop.sql(`${narrow} update lines set price = 6`);
  await shop.untilNone('it stops', `select from rowbell.trackers where problem is null or problem !~ 'may not read column city'`);
});

test('apply captures only links, and whole rows are stored nowhere', async t => {
  const p = await project(t, TABLES);
  await p.apply(`tables: {users: {}, orders: {}, lines: {scope: seller}, marks: {scope: seller}}
types:
  line.written: {from: lines, track: true, columns: ['*'], join: ['orders.*', 'orders.users.*', 'marks.*']}
subscriptions:
  w: {kind: worker, types: [line.written]}`);
  assert.deepEqual(await p.plan(), []);
  assert.equal(p.sql(`select string_agg(name || include::text, ' ') from rowbell.published`), 'marks{line_id}');
  p.sql("update users set password = password || '2'; update orders set city = city || '2'; update lines set price = 6");
  await p.exits(0, 'deliver');
  assert.equal(p.sql("select count(*) from rowbell.worker_fetch('w', 9) where data -> 'object' = '{}'"), '2');
  assert.equal(p.sql(`select count(*) from rowbell.own_tables() t
    where query_to_xml(format('select r::text from %s r', t.relation), true, false, '')::text ~ 'canary|rowbell_digest'`), '0');

  const digests = () => p.sql('select string_agg(digest::text, $$ $$ order by key) from rowbell.tracked_copies');
  const before = digests();
  p.sql(`update rowbell.trackers set digest_key = default; ${TOUCH}`);
  await p.exits(0, 'deliver');
  assert.notEqual(digests(), before, 'a digest depends on the key');
});
