// No write is missed in silence (docs/events/schema-changes.md). The login is that of the README, which owns all.
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { test } from 'node:test';
import pg from 'pg';
import { LONG } from '../../support/long.mjs';
import { psql, until, world } from '../../support/world.mjs';

const HANG = { timeout: 300_000 }, SLOW = { ...HANG, ...LONG };
const ORDERS = `create table orders (id int primary key, tenant text, status text, gone boolean);
  insert into orders values (1, 'acme', 'open');
  select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["status"], "soft_delete": "gone"}');
  select rowbell.add_worker('w', '{orders.*,parts.*}', options => '{"include": ["status"]}');
  select rowbell.add_index('i', '{orders.*,parts.*}', options => '{"target": "postgres", "columns": ["status"]}')`;
const PARTS = `create table parts (id int primary key, tenant text, status text) partition by range (id);
  create table parts_0 partition of parts for values from (0) to (100);
  select rowbell.publish_table('parts', '{"scope": "tenant", "include": ["status"]}');`;
const NEW_PART = 'create table parts_1 partition of parts for values from (100) to (100000)';

async function shop(t, { runs = false, roles = false } = {}) {
  const site = await world(t, PARTS + ORDERS, runs ? [['rowbell-relay'], ['rowbell-dispatcher']] : [], { roles });
  const admin = statement => psql(site.superuserUrl, statement);
  const events = (after = 0) => site.sql(`select string_agg(concat_ws(' ', e.op, e.subject, e.scope), ', ' order by e.seq)
    from rowbell.events e where e.op is not null and e.seq > ${after}`);
  const newest = () => site.sql('select coalesce(max(seq), 0) from rowbell.events');
  const eventsOf = (statements, by = site.sql) => {
    const before = newest();
    by(statements);
    return events(before);
  };
  const alerts = () => site.sql(`select string_agg(e.subject || ' ' || (e.data ->> 'problem'), ', ' order by e.seq)
    from rowbell.events e join rowbell.event_types t on t.id = e.type_id where t.type = 'rowbell.capture.problem'`);
  const finds = word => site.sql(`select count(*) from rowbell.search_documents('${word}', 'acme')`) === '1';
  // Before version 15, psql prints only the last result of one -c.
  const jobs = () => execFileSync('psql', ['-qXAt', '-v', 'ON_ERROR_STOP=1', site.url], { encoding: 'utf8',
    input: `begin; select string_agg(concat_ws(' ', type, data ->> 'key', data #>> '{old,status}', data #>> '{new,status}'), ', ')
              from rowbell.worker_fetch('w', 100); rollback` }).trim();
  const problems = () => site.sql(`select string_agg(problem, ', ') from rowbell.doctor() where subject ~ '^(public.)?(orders|parts)'`);
  const said = statements => spawnSync('psql', ['-qX', site.superuserUrl, '-c', statements], { encoding: 'utf8' }).stderr;
  if (runs) await until('the index is built', () => finds('open'));
  return { ...site, admin, events, newest, eventsOf, alerts, finds, jobs, problems, said };
}

test('missed writes: a replica session and a new partition are captured, each write once', HANG, async t => {
  const s = await shop(t), replica = statements => s.admin(`set session_replication_role = replica; ${statements}`);
  assert.equal(s.eventsOf(`update orders set status = 'paid'; insert into parts values (1, 'acme', 'a')`, replica),
    'update orders/1 acme, create parts/1 acme');
  s.sql(NEW_PART);
  assert.equal(s.eventsOf(`insert into parts values (100, 'acme', 'a'); insert into parts_1 values (101, 'acme', 'b')`),
    'create parts/100 acme, create parts/101 acme');
  assert.equal(s.eventsOf(`update parts_1 set status = 'c' where id = 101; update parts_1 set status = status`, replica), 'update parts/101 acme');
  assert.equal(s.eventsOf('update parts set id = 102 where id = 1'), 'delete parts/1 acme, create parts/102 acme');
  assert.equal(s.eventsOf(`update parts_1 set tenant = 'globex' where id = 102; delete from parts_1 where id = 100`),
    'delete parts/102 acme, create parts/102 globex, delete parts/100 acme');
  s.sh('rowbell deliver');
  assert.match(s.jobs(), /parts.create 101 b, parts.update 101 b c, .*parts.delete 100 a$/);
});

test('missed writes: in a copy, a session that has planned capture skips exactly its writes as replica', SLOW, async t => {
  const s = await shop(t);
  s.admin(`update rowbell.environment set home = 'elsewhere'; update rowbell.published set function_oid = 1`);
  const writes = ['origin', 'replica', 'origin', 'replica', 'local'].map(
    (role, i) => `set session_replication_role = ${role}; insert into orders values (${10 + i}, 'acme')`);
  assert.equal(s.eventsOf(writes.join(';'), s.admin), 'create orders/10 acme, create orders/12 acme, create orders/14 acme');
});

test('missed writes: a new partition keeps lastval(), and outlasts migrations in the same session', SLOW, async t => {
  const s = await shop(t, { roles: true });
  s.admin(`do $$ begin create role loader; exception when duplicate_object then null; end $$`);
  s.sql(`${NEW_PART}; create sequence ids start 200; grant all on parts_1, ids to loader`);
  assert.equal(s.admin(`set role loader; insert into parts_1 select nextval('ids'), 'acme' from generate_series(1, 3); select lastval()`), '202');
  const changes = ['add note text', 'alter status type varchar(9)', 'alter id set default 1', 'drop note', 'rename status to state',
    'rename tenant to customer', 'rename to pieces'];
  const made = s.eventsOf(['select', ...changes.map(change => `alter table parts ${change}`)].map(
    (change, i) => `${change}; insert into parts_1 values (${300 + i}, 'acme', 'x')`).join(';'));
  assert.equal(made, [0, 1, 2, 3, 4, 5, 6, 7].map(i => `create parts/${300 + i} acme`).join(', '));
  assert.equal(s.eventsOf(`set local rowbell.capture = 'collection'; delete from parts_1`), 'delete parts *');
  s.sql(`select rowbell.unpublish('pieces')`);
  assert.equal(s.sql(`select string_agg(proname, ' ') from pg_proc where proname ~ '^capture_[0-9]+_late'`), '');
  assert.equal(s.sql(`select string_agg(tgname, ' ') from pg_trigger where tgrelid in ('pieces'::regclass, 'parts_1'::regclass)`), '');
});

test('missed writes: only the owner can be quiet, and indexes and operators learn of it', HANG, async t => {
  const s = await shop(t, { runs: true });
  assert.equal(s.eventsOf(`set local rowbell.capture = 'off'; update orders set status = 'a'; update orders set status = 'moved'`),
    'update orders *');
  await until('the index follows', () => s.finds('moved'));
  await until('the alert is raised', () => s.alerts() === 'orders quiet');
  assert.equal(s.jobs(), '');

  s.admin(`do $$ begin create role clerk; exception when duplicate_object then null; end $$; grant all on orders to clerk`);
  const before = s.newest();
  assert.match(s.said(`set role clerk; set local rowbell.capture = 'off'; update orders set status = 'b'`), /as usual: only its owner/);
  assert.match(s.said(`set local rowbell.capture = 'of'; update orders set status = 'c'`), /as usual: .* not 'of'/);
  assert.equal(s.events(before), 'update orders/1 acme, update orders/1 acme');
});

test('missed writes: a quiet TRUNCATE of partitions leaves lastval() alone', SLOW, async t => {
  const s = await shop(t), before = s.newest();
  assert.equal(s.sql(`create sequence ids start 7; insert into parts values (nextval('ids'), 'acme');
    do $$ begin perform nextval('ids'); end $$; set local rowbell.capture = 'off'; truncate parts; select lastval()`), '8');
  assert.equal(s.events(before), 'create parts/7 acme, update parts *');
});

test('missed writes: a dispatcher catches up when triggers are enabled again, and enables none', SLOW, async t => {
  const s = await shop(t, { runs: true });
  const states = () => s.sql(`select string_agg(distinct tgenabled::text, '') from pg_trigger where tgrelid = 'orders'::regclass`);
  s.sql(`alter table orders disable trigger user; update orders set status = 'first'; alter table orders enable trigger user`);
  await until('the index follows', () => s.finds('first'));
  await until('the triggers fire for replica again', () => states() === 'A');
  assert.equal(s.events(), 'update orders *');

  s.sql(`alter table orders disable trigger user; update orders set status = 'second'`);
  await until('the alert is raised', () => s.alerts() === 'orders disabled');
  assert.equal(states(), 'D');
  s.sql('alter table orders enable trigger user');
  await until('the index follows', () => s.finds('second'));
  await until('nothing is wrong', () => s.problems() === '');
  assert.equal(s.events(), 'update orders *, update orders *');
});

test('missed writes: a dispatcher follows partitions that come and go', SLOW, async t => {
  const s = await shop(t, { runs: true });
  s.sql(`insert into parts values (1, 'acme', 'secret'); ${NEW_PART}`);
  await until('the row is indexed', () => s.finds('secret'));
  await until('the partition has its triggers', () => s.problems() === '');
  assert.equal(s.eventsOf(`insert into parts_1 values (100, 'acme')`), 'create parts/100 acme');
  s.sql('drop table parts_0');
  await until('the dropped row is gone', () => !s.finds('secret'));
  assert.equal(s.alerts(), '');
});

const COPY = `create table copy (like orders including all); insert into copy values (2, 'acme', 'copied');`;
for (const [how, swap] of Object.entries({ dropped: 'drop table orders', kept: 'alter table orders rename to before' })) {
  test(`missed writes: a dispatcher publishes a rebuilt table whose model is ${how}`, SLOW, async t => {
    const s = await shop(t, { runs: true }), options = () => s.sql(`select rowbell.published_options(p) from rowbell.published_named('orders') p`);
    const before = options();
    s.sql(`${COPY} ${swap}; alter table copy rename to orders`);
    await until('the index has the new rows', () => s.finds('copied') && !s.finds('open'));
    assert.equal(s.eventsOf('update orders set gone = true'), 'delete orders/2 acme');
    assert.equal(options(), before);
    assert.match(s.alerts(), /orders replaced/);
    assert.equal(s.problems(), '');
    if (how === 'kept') assert.equal(s.eventsOf('delete from before'), '');
  });
}

test('missed writes: a rebuilt table of another owner raises an alert, and publish keeps its options', SLOW, async t => {
  const s = await shop(t, { runs: true });
  s.admin(`do $$ begin create role builder; exception when duplicate_object then null; end $$; grant builder to you`);
  s.admin(`${COPY} drop table orders; alter table copy rename to orders; alter table orders owner to builder`);
  await until('the alert is raised', () => s.alerts() === 'orders replaced');
  assert.equal(s.eventsOf(`update orders set status = 'x'`), '');
  s.sh('rowbell publish orders');
  assert.equal(s.eventsOf('update orders set gone = true'), 'delete orders/2 acme');
});

test('missed writes: publish works in a transaction with deferred checks', SLOW, async t => {
  const s = await shop(t);
  s.sql(`create table orders_lines (id int primary key, order_id int references orders initially deferred);
    insert into orders_lines values (1, 1); select rowbell.publish('orders_lines')`);
  assert.equal(s.problems(), 'some statements are captured in part');
  assert.equal(s.eventsOf(`select rowbell.publish('orders_lines')`), '');
  assert.equal(s.problems(), '');
});

test('missed writes: cascades and moves in a partitioned table make each event once', SLOW, async t => {
  const s = await shop(t);
  s.sql(`alter table parts add parent int references parts on delete cascade; ${NEW_PART};
    insert into parts (id, parent) values (1, null), (2, 1), (100, 2), (5, null)`);
  assert.deepEqual(s.eventsOf('delete from parts where id = 1').split(', ').sort(), ['delete parts/1', 'delete parts/100', 'delete parts/2']);
  assert.deepEqual(s.eventsOf('with m as (delete from parts_0 returning id) insert into parts_1 select id + 100 from m').split(', ').sort(),
    ['create parts/105', 'delete parts/5']);
});

test('missed writes: a renamed table stays captured when a new one takes its name', SLOW, async t => {
  const s = await shop(t, { runs: true });
  s.sql('alter table orders rename to purchases; create table orders (like purchases including all)');
  await until('the alert is raised', () => s.alerts() === 'orders replaced');
  assert.equal(s.eventsOf(`insert into orders values (3, 'acme'); insert into purchases values (2, 'acme')`), 'create orders/2 acme');
});

test("missed writes: another role's psql does not keep a rebuilt table uncaptured", SLOW, async t => {
  const s = await shop(t, { runs: true }), idle = new pg.Client({ connectionString: s.superuserUrl, application_name: 'psql' });
  await idle.connect();
  idle.on('error', () => {});
  await until('the database has its home', () => s.sql('select count(*) from rowbell.environment where home is not null') === '1');
  s.sql(`${COPY} drop table orders; create table orders (like copy including all)`);
  await until('the table is published', () => s.sql(`select count(*) > 0 from pg_trigger where tgrelid = 'orders'::regclass`) === 't');
  await idle.end();
});

test('missed writes: a dispatcher leaves the triggers to a restore', SLOW, async t => {
  const s = await shop(t, { runs: true }), restore = new pg.Client({ connectionString: s.superuserUrl, application_name: 'pg_restore' });
  await restore.connect();
  await restore.query(`${COPY} drop table orders; create table orders (like copy including all); alter table orders owner to you`);
  await until('the alert is raised', () => s.alerts() === 'orders replaced');
  const hasTriggers = () => s.sql(`select count(*) > 0 from pg_trigger where tgrelid = 'orders'::regclass`) === 't';
  assert.ok(!hasTriggers());
  await restore.end();
  await until('the table is published', hasTriggers);
});
