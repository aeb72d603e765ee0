// The event of a root has the children that its transaction committed, however late it is built.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { HANG } from '../../cli/apply/project.mjs';
import { until } from '../../support/world.mjs';
import { IDLE, open } from './orders.mjs';

const TABLES = `create table orders (id int primary key, tenant text, status text, total int);
  create table lines (id int primary key, order_id int references orders on delete cascade, sku text, picked boolean);
  create index on lines (order_id)`;
const PAID = { from: 'orders', becomes: { status: 'paid' }, columns: ['total'], join: ['lines.sku'] };
const shop = (t, lines = {}, type = PAID, tables = TABLES) => open(t, tables, { tables: { orders: { scope: 'tenant' }, lines }, types: { 'order.paid': type } });
const place = id => `insert into orders values (${id}, 'a', 'paid', 1); insert into lines values (${id}1, ${id}, 'anvil'), (${id}2, ${id}, 'rope')`;
const skus = job => job.omitted?.includes('lines') ? 'omitted' : job.object.lines.map(line => line.sku).join(' ');
// More events than a builder reads without notes.
const BACKLOG = `select rowbell.declare_type('other'); select rowbell.record('other', 'x', '{}') from generate_series(1, 400)`;

test('an order has the lines of its payment', HANG, async t => {
  const p = await shop(t);
  p.sql(place(7));
  p.sql("delete from lines where id = 71; insert into lines values (73, 7, 'piano'); update lines set sku = 'wire' where id = 72");
  p.start();
  assert.deepEqual((await p.got()).map(skus), ['anvil rope']);
});

// Each order gets its own history. All is written while the builder is paused.
async function assertHistories(p, histories, between) {
  p.sql("select rowbell.set_subscription_state('objects.orders', 'paused')");
  p.sql("insert into orders values (99, 'a', 'open', 0)");
  histories.forEach(([writes], nth) => [place(nth + 1), ...writes].forEach(write => p.sql(write.replaceAll('#', nth + 1))));
  if (between) p.sql(between);
  p.sql("select rowbell.set_subscription_state('objects.orders', 'active')");
  assert.deepEqual((await p.got()).map(skus), histories.map(([, expected]) => expected));
  assert.equal(p.poisoned(), '');
  await p.got('delete from orders; delete from lines');
}

test('each kind of later change is undone', HANG, async t => {
  const rename = (line, sku) => `update lines set sku = '${sku}' where id = #${line}`;
  for (const lines of [{}, { include: ['picked'], watch: ['picked'] }, { watch: ['picked'] }]) {
    const p = await shop(t, lines);
    // Its statement is captured before the one that fires it.
    p.sql(`create function again() returns trigger language plpgsql as $$ begin
        update lines set sku = 'second' where id = new.id; update lines set sku = 'third' where id = new.id; return null; end $$;
      create trigger again after insert or update on lines for each row when (new.sku = 'first') execute function again()`);
    p.start();
    for (const between of [null, BACKLOG]) {
      await assertHistories(p, [
        [], [rename(1, 'x'), rename(1, 'y'), 'delete from lines where id = #1'], ['delete from lines where order_id = #'],
        ["insert into lines values (#3, #, 'x')", rename(3, 'y')], ["insert into lines values (#3, #, 'x')", 'delete from lines where id = #3'],
        ['update lines set order_id = 99 where id = #1'], ['update lines set order_id = null where id = #2', rename(2, 'x')],
        ["insert into lines values (#3, 99, 'x')", 'update lines set order_id = # where id = #3'], ['update lines set id = #0 where id = #2'],
        [`${rename(1, 'x')}; ${rename(1, 'y')}; delete from lines where id = #2; insert into lines values (#2, #, 'z')`],
        [rename(1, 'first')], ["insert into lines values (#3, #, 'first')", 'delete from lines where id = #3'],
        [`update lines set order_id = 99 where id = #1; ${rename(1, 'x')}; update lines set order_id = # where id = #1`],
      ].map(writes => [writes, 'anvil rope']), between);
    }
  }
});

test('a join is omitted if its former rows are not known', HANG, async t => {
  const p = await shop(t);
  p.sql('select rowbell.set_stream(false)'); // otherwise the lines have jobs, which keep their events
  p.start();
  const long = "(select string_agg(md5(n::text), '') from generate_series(1, 3000) n)";
  for (const between of [null, BACKLOG]) {
    await assertHistories(p, [[["begin; set local rowbell.capture = 'collection'; update lines set sku = 'x'; commit"], 'omitted'], [[], 'anvil rope']], between);
    await assertHistories(p, [[['truncate lines'], 'omitted']], between);
  }
  p.sql("select rowbell.set_subscription_state('objects.orders', 'paused')");
  p.sql(`${place(1)}; update lines set sku = ${long} where id = 11`);
  p.sql('delete from lines where id = 11');
  p.sql(place(2));
  p.sql("select rowbell.set_subscription_state('objects.orders', 'active')");
  assert.deepEqual((await p.got()).map(skus), ['omitted', 'anvil rope']);

  p.sql("select rowbell.set_subscription_state('objects.orders', 'paused')");
  p.sql(place(3));
  p.sql('delete from lines where id = 31');
  await until('the relay is done', () => p.sql('select count(*) from rowbell.events where fanned_out_at is null') === '0');
  p.sql('select rowbell.prune_events(0)');
  p.sql("select rowbell.set_subscription_state('objects.orders', 'active')");
  assert.deepEqual((await p.got()).map(skus), ['omitted']);
});

test('without the values of lines, only their inserts can be undone', HANG, async t => {
  const p = await shop(t);
  p.sql(`select rowbell.publish_table('lines', '{"include": ["order_id"]}')`);
  p.start();
  await assertHistories(p, [[["insert into lines values (#3, #, 'x')"], 'anvil rope'], [["update lines set sku = 'x' where id = #1"], 'omitted']]);
});

test('the children of children, join tables and single children are as committed, and shared rows as they are', HANG, async t => {
  const p = await open(t, `create type size as enum ('s', 'l');
    create table orders (id uuid, day date, tenant text, status text, primary key (id, day));
    create table products (id int primary key, name text); create table tags (id int primary key, name text);
    create table lines (id int primary key, order_id uuid, day date, tenant text, product_id int references products, size size, gone boolean,
                        foreign key (order_id, day) references orders);
    create table discounts (code text, line_id int references lines on delete cascade, cents numeric, primary key (line_id, code));
    create table order_tags (order_id uuid, day date, tag_id int references tags, primary key (order_id, day, tag_id),
                             foreign key (order_id, day) references orders);
    create table invoices (order_id uuid, day date, due date, primary key (order_id, day), foreign key (order_id, day) references orders);
    insert into products values (1, 'anvil'), (2, 'rope'); insert into tags values (1, 'gift'), (2, 'rush')`,
  { tables: { orders: { scope: 'tenant' }, lines: { scope: 'tenant', soft_delete: 'gone' }, products: {}, tags: {}, discounts: {}, order_tags: {}, invoices: {} },
    types: { 'order.paid': { from: 'orders', becomes: { status: 'paid' }, columns: [],
      join: ['lines.id', 'lines.size', 'lines.products.name', 'lines.discounts.code', 'lines.discounts.cents', 'tags.name', 'invoices.due'] } } });
  const order = "'00000000-0000-0000-0000-000000000007', '2027-01-05'";
  p.sql(`insert into orders values (${order}, 'a', 'paid'); insert into invoices values (${order}, '2027-02-01');
    insert into lines values (1, ${order}, 'a', 1, 's', false), (2, ${order}, 'a', 2, 'l', false), (3, ${order}, 'b', 1, 's', false),
                             (4, ${order}, 'a', 1, 's', true), (5, ${order}, 'a', 2, 's', false);
    insert into discounts values ('a/b', 1, 1.50), ('c', 5, 2); insert into order_tags values (${order}, 1)`);
  p.sql(`delete from lines where id in (1, 3); update lines set gone = not gone where id in (2, 4); update discounts set cents = 3;
    update order_tags set tag_id = 2; delete from invoices; update products set name = 'wire' where id = 2`);
  p.start();
  assert.deepEqual((await p.got()).map(job => job.object), [{ invoices: { due: '2027-02-01' }, tags: [{ name: 'gift' }], lines: [
    { id: 1, size: 's', products: { name: 'anvil' }, discounts: [{ code: 'a/b', cents: 1.5 }] },
    { id: 2, size: 'l', products: { name: 'wire' }, discounts: [] },
    { id: 5, size: 's', products: { name: 'wire' }, discounts: [{ code: 'c', cents: 2 }] }] }]);
});

test('a root with the scope of its parent and a padded key gets its former children, unless their product is gone', HANG, async t => {
  const p = await open(t, `create table shops (id int primary key, tenant text); insert into shops values (1, 'a');
    create table products (id int primary key, name text); insert into products values (1, 'anvil'), (2, 'rope');
    create table orders (id char(8) primary key, shop_id int references shops, status text);
    create table lines (id int primary key, order_id char(8) references orders, tenant text, sku text, product_id int references products on delete cascade)`,
  { tables: { shops: { scope: 'tenant' }, orders: {}, lines: { scope: 'tenant' }, products: {} },
    types: { 'order.paid': { ...PAID, columns: [], scope: 'shops.tenant', join: ['lines.sku', 'lines.products.name'] } } });
  for (const id of [1, 2]) p.sql(`insert into orders values ('o${id}', 1, 'paid'); insert into lines values (${id}, 'o${id}', 'a', 'first', ${id})`);
  p.sql("update lines set sku = 'x'; delete from products where id = 2");
  p.sql(BACKLOG);
  p.start();
  assert.deepEqual((await p.got()).map(skus), ['first', 'omitted']);
  assert.equal(p.sql(`select count(distinct link) from rowbell.child_notes n join rowbell.events e on e.seq = n.event_seq
    where e.subject ^@ 'lines/' and n.key <> n.link`), '2');
});

test('an order keeps its own lines if a writer that does not lock it comes in between', HANG, async t => {
  const p = await shop(t), session = new pg.Client(p.env.DATABASE_URL);
  await session.connect();
  p.sql(place(1).replace('paid', 'open'));
  await session.query("begin; update orders set status = 'paid'");
  p.sql("update lines set sku = 'other' where id = 11");
  await session.query("update lines set sku = 'mine' where id = 11; insert into lines values (13, 1, 'own'); commit");
  await session.end();
  p.sql('delete from lines');
  p.start();
  assert.deepEqual((await p.got()).map(skus), ['mine rope own']);
});

test('a change that commits after its neighbours were noted is undone too', HANG, async t => {
  const p = await shop(t), session = new pg.Client(p.env.DATABASE_URL), holder = new pg.Client(p.env.DATABASE_URL);
  await Promise.all([session.connect(), holder.connect()]);
  p.sql(place(1));
  p.sql(place(2));
  await session.query('begin; delete from lines where id = 21');
  p.sql(BACKLOG);
  await holder.query("begin; select from rowbell.events where subject = 'orders/2' for update"); // relays pass it by
  p.start();
  await until('the first order is built', () => p.sql("select count(*) from rowbell.events where data ->> 'key' = '1'") === '1');
  assert.equal(p.sql('select count(*) > 0 from rowbell.noted_ranges'), 't');
  await session.query('commit');
  await Promise.all([session.end(), holder.end()]);
  assert.deepEqual((await p.got()).map(skus), ['anvil rope', 'anvil rope']);
});

test('the last event of a type that follows its children has the last lines', HANG, async t => {
  const p = await shop(t, {}, { from: 'orders', columns: ['total'], join: ['lines.sku'] }), session = new pg.Client(p.env.DATABASE_URL);
  const state = job => `${job.object.total} ${skus(job)}`;
  await session.connect();
  let stop = p.start();
  await p.got(place(1));
  // A line is added, and sent, while a writer of the order is open.
  await session.query('begin; update orders set total = 2');
  assert.deepEqual((await p.got("insert into lines values (13, 1, 'x')")).map(state), ['1 anvil rope x']);
  await session.query('commit');
  assert.deepEqual((await p.got()).map(state), ['2 anvil rope x']);

  // The first event reads all lines. The order's own event takes one back, so the last change needs an event again.
  for (const [total, held, early] of [[3, "subject = 'orders/1'", 1], [4, "op = 'delete'", 2]]) {
    await stop();
    p.sql(`insert into lines values (14, 1, 'y'); commit; update orders set total = ${total}; commit;
      delete from lines where id = 14; insert into lines values (1${total}0, 1, 'z')`);
    await session.query(`begin; select from rowbell.events
      where seq >= (select max(seq) from rowbell.events where ${held}) for update`); // relays pass these by
    stop = p.start();
    await until('the first events are built', () => p.sql(`select count(*) >= ${early} from rowbell.jobs j
      join rowbell.subscriptions s on s.id = j.subscription_id where s.name = 'w'`) === 't');
    await session.query('commit');
    assert.deepEqual((await p.got()).map(state), ['x z', 'x y', 'x z'].map(lines => `${total} anvil rope ${lines}`));
    await p.got("delete from lines where sku = 'z'");
  }
  await session.end();
});

test('an order that its later lines have overtaken has its own, and the present ones follow', HANG, async t => {
  const p = await shop(t, {}, { from: 'orders', columns: ['total'], join: ['lines.sku'] });
  const OWN = "subscription_id = (select id from rowbell.subscriptions where name = 'objects.orders')";
  const lease = (subjects, end) => p.sql(`update rowbell.jobs set lease_until = ${end}, lease_token = 2, attempts = 1
    where ${OWN} and event_seq in (select max(seq) from rowbell.events where subject = any ('{${subjects}}') group by subject)`);
  let stop = p.start();
  await p.got(place(1));
  // A dispatcher has died with some jobs. In the second story, the read for an earlier line has seen the later one.
  for (const [writes, held, expected] of [
    [[place(2), "insert into lines values (23, 2, 'x')"], ['orders/2'], ['update 1 anvil rope x', 'create 1 anvil rope', 'update 1 anvil rope x']],
    [['delete from lines where id = 11', 'update orders set total = 2 where id = 1', "insert into lines values (13, 1, 'x')"],
      ['lines/13', 'orders/1'], ['update 2 rope x', 'update 2 rope x', 'update 2 rope', 'update 2 rope x']],
  ]) {
    await stop();
    writes.forEach(write => p.sql(write));
    stop = p.start(['relay']);
    await until('the relay is done', () => p.sql('select count(*) from rowbell.events where fanned_out_at is null') === '0');
    await stop();
    lease(held, "now() + '1 hour'");
    for (const [nth, subject] of held.entries()) {
      stop = p.start();
      await until('only the leased jobs are left', () => p.sql(`select count(*) from rowbell.jobs where ${OWN}`) === `${held.length - nth}`);
      await stop();
      lease([subject], 'now()');
    }
    stop = p.start();
    assert.deepEqual((await p.got()).map(job => `${job.op} ${job.object.total} ${skus(job)}`), expected);
  }
});

test('lines of one transaction make one event, also if a batch has the last of them with a later change of the order', HANG, async t => {
  const p = await shop(t, {}, { from: 'orders', columns: ['total'], join: ['lines.sku'] });
  const OWN = "subscription_id = (select id from rowbell.subscriptions where name = 'objects.orders')";
  const relay = async write => {
    p.sql(write);
    const stopRelay = p.start(['relay']);
    await until('the relay is done', () => p.sql('select count(*) from rowbell.events where fanned_out_at is null') === '0');
    await stopRelay();
  };
  let stop = p.start();
  await p.got(place(1));
  await stop();
  await relay("insert into lines values (13, 1, 'x'); insert into lines values (14, 1, 'y')");
  const last = `${OWN} and event_seq = (select max(event_seq) from rowbell.jobs where ${OWN})`;
  p.sql(`update rowbell.jobs set lease_until = now() + '1 hour', lease_token = 2, attempts = 1 where ${last}`);
  stop = p.start();
  await until('only the leased job is left', () => p.sql(`select count(*) from rowbell.jobs where ${OWN}`) === '1');
  await stop();
  p.sql(`update rowbell.jobs set lease_until = null, lease_token = null, attempts = 0 where ${last}`);
  await relay('update orders set total = 2');
  p.start();
  assert.deepEqual((await p.got()).map(job => `${job.object.total} ${skus(job)}`), ['1 anvil rope x y', '2 anvil rope x y']);
});

test('lines of one transaction make one event, also if a dispatcher has died with some of them', HANG, async t => {
  const p = await shop(t, {}, { from: 'orders', columns: ['total'], join: ['lines.sku'] });
  const OWN = "subscription_id = (select id from rowbell.subscriptions where name = 'objects.orders')";
  const build = `select rowbell.build_next(id, 100, 0) from rowbell.subscriptions where name = 'objects.orders'`;
  const stop = p.start();
  await p.got(place(1));
  await stop();
  p.sql("insert into lines values (13, 1, 'x'), (14, 1, 'y'), (15, 1, 'z')");
  p.sh('rowbell-relay --once');
  p.sql(build.replace('100', '1'));
  p.sql(`update rowbell.jobs set lease_until = now() + '1 hour', lease_token = 2, attempts = 1
    where ${OWN} and event_seq = (select min(event_seq) from rowbell.jobs where ${OWN})`);
  p.start();
  await until('only the leased job is left', () => p.sql(`select count(*) from rowbell.jobs where ${OWN}`) === '1');
  assert.deepEqual((await p.got(`update rowbell.jobs set lease_until = now() where ${OWN}`)).map(skus), ['anvil rope x y z']);
});

test('a stall of the database omits no join, unless the same order is slow again', HANG, async t => {
  const p = await shop(t);
  // The test says how much of its timeout a statement has used, so that no real stall counts.
  p.sql(`create or replace function rowbell.timeout_is_used(share float8) returns boolean language sql
    return (share <= nullif(current_setting('test.timeout_used', true), '')::float8) is true`);
  const stalled = () => p.sql(`set test.timeout_used = 0.5; set rowbell.index_turn = '1 h';
    select rowbell.build_next(id, 100, 0) from rowbell.subscriptions where name = 'objects.orders'`);
  for (const [id, stalls, expected] of [[1, 1, 'anvil rope'], [2, 2, 'omitted']]) {
    p.sql(place(id));
    p.sql(`update lines set sku = 'x' where order_id = ${id}`);
    p.sh('rowbell-relay --once');
    Array.from({ length: stalls }, stalled);
    const stop = p.start();
    assert.deepEqual((await p.got()).map(skus), [expected]);
    await stop();
  }
});

test('a type whose turn ends while it notes a backlog builds nothing, also if another type goes on', HANG, async t => {
  const p = await open(t, TABLES, { tables: { orders: { scope: 'tenant' }, lines: {} }, types: { 'order.paid': PAID, 'order.billed': PAID } });
  [place(1), place(2), "update lines set sku = 'x'", BACKLOG.replace('400', '5500')].forEach(write => p.sql(write));
  p.sh('rowbell-relay --once');
  p.sql(`set rowbell.index_turn = '1 s'; select rowbell.build_next(id, 100, 0) from rowbell.subscriptions, pg_sleep(1) where name = 'objects.orders'`);
  p.start();
  assert.deepEqual((await p.got()).map(skus), Array(4).fill('anvil rope'));
});

test('an erasure keeps the former lines that the unbuilt order of another tenant needs', HANG, async t => {
  const p = await shop(t);
  p.sql('select rowbell.set_stream(false)');
  p.start();
  await p.got(place(1).replace("'a'", "'b'").replace('anvil', 'secret'), 'delete from lines where id = 11');
  p.sql("select rowbell.set_subscription_state('objects.orders', 'paused')");
  p.sql(place(2));
  p.sql("delete from lines where id = 21; update lines set sku = 'secret' where id = 12");
  await until('the relay is done', () => p.sql('select count(*) from rowbell.events where fanned_out_at is null') === '0');
  p.sh('rowbell event erase --scope b --yes');
  assert.equal(p.sql("select count(*) from rowbell.event_values v where v::text like '%secret%'"), '0');
  p.sql("select rowbell.set_subscription_state('objects.orders', 'active')");
  assert.deepEqual((await p.got()).map(skus), ['anvil rope']);

  // An erased line spoils only its own order.
  p.sql("select rowbell.set_subscription_state('objects.orders', 'paused')");
  [place(3), place(4), "update lines set sku = 'x' where id = 41"].forEach(write => p.sql(write));
  await until('the relay is done', () => p.sql('select count(*) from rowbell.events where fanned_out_at is null') === '0');
  p.sh('rowbell event erase --subject lines/41 --yes');
  p.sql("select rowbell.set_subscription_state('objects.orders', 'active')");
  assert.deepEqual((await p.got()).map(skus), ['anvil rope', 'omitted']);
});

test('the repeat of an interrupted erasure drops the joined values of the tenant that the first had found', HANG, async t => {
  const p = await shop(t, { scope: 'tenant' }, PAID, TABLES.replace('picked boolean', "tenant text default 'a'"));
  const stored = () => p.sql("select count(*) from rowbell.event_values v where v::text like '%anvil%'");
  p.start();
  await p.got(place(1));
  p.sql(`do $$ declare e rowbell.erasure := rowbell.erasure_new(null, 'orders/1', true); begin
    while e.phases[1] <> 'captured' loop e := rowbell.erase_step(e); end loop; end $$`);
  assert.equal(stored(), '1');
  p.sh('rowbell event erase --subject orders/1 --yes');
  assert.equal(stored(), '0');
});

test('the work for an object does not grow with the backlog', HANG, async t => {
  const ROWS_READ = `select sum(coalesce(seq_tup_read, 0) + coalesce((select sum(idx_tup_read) from pg_stat_all_indexes i where i.relid = t.relid), 0))
    from pg_stat_all_tables t where schemaname = 'rowbell' and relname in ('child_notes', 'event_values')`;
  // Many orders that change once, and one whose lines are replaced each time.
  for (const order of ['n', '1']) {
    const work = [];
    for (const size of [60, 600]) {
      const p = await shop(t, {}, { from: 'orders', columns: ['total'], join: ['lines.sku'], condition: '$.op == "update"' });
      p.sql(`insert into orders select n, 'a', 'open', 0 from generate_series(1, ${size}) n`);
      p.sql(`do $$ begin for n in 1 .. ${size} loop set local synchronous_commit = off;
        update orders set total = n where id = ${order}; delete from lines where order_id = ${order}; insert into lines values (n, ${order}, n); commit;
        end loop; update lines set sku = 'x'; end $$`);
      const stop = p.start();
      await until('all is built', () => p.sql(IDLE) === 't');
      await stop();
      await until('the sessions have reported', () => p.sql('select count(*) from pg_stat_activity where datname = current_database() and usename is not null') === '1');
      work.push(Number(p.sql(ROWS_READ)));
      assert.deepEqual((await p.got()).map(job => job.object.total - skus(job)), Array(size).fill(0));
    }
    t.diagnostic(`rows read: ${work.join(' and ')}`);
    assert.ok(work[1] < 20 * work[0], work.join(' and '));
  }
});

test('a builder leaves no job for a stream that is turned off meanwhile', HANG, async t => {
  const p = await shop(t), builder = new pg.Client(p.superuserUrl);
  builder.on('error', () => {}); // the database is dropped first
  await builder.connect();
  t.after(() => builder.end());
  await builder.query(`begin; select rowbell.object_stream(o, array[rowbell.object_change_of(null, 1, '7', scope => 'a')], false)
                         from rowbell.object_types o`);
  assert.throws(() => p.sql("set lock_timeout = '10ms'; select rowbell.set_stream(false)"), /lock timeout/);
  await builder.query('commit');
  assert.equal(p.sql('select count(*) from rowbell.jobs'), '1');
  p.sql('select rowbell.set_stream(false)');
  assert.equal(p.sql('select count(*) from rowbell.jobs'), '0');
});
