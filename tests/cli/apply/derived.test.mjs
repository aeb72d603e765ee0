// What apply derives from a file's types, the keys `becomes` and `timestamps`, and the report of all faults.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { asEarlierRelease } from '../../support/earlier.mjs';
import { psql } from '../../support/world.mjs';
import { HANG, project, summary } from './project.mjs';

const SHOP = `create type mood as enum ('glad', 'sad'); create domain grade as varchar(2) check (value in ('a', 'b'));
  create table shops (id int primary key, account text); insert into shops values (1, 'acme');
  create table orders (id int primary key, tenant text default 'acme', shop_id int references shops default 1, status text,
    total numeric(6, 2), mood mood, grade grade, flags text[], sent boolean not null default false, day date, gone date,
    "Kind" varchar(9) check ("Kind" in ('it''s (a)', 'b')), step smallint check (step in (1, 2)),
    other text check (lower(other) in ('a', 'b')));
  create table lines (id int primary key, order_id int references orders on delete cascade, sku text);
  create table tags (id int primary key, name text);
  create table order_tags (id int primary key, order_id int references orders, tag_id int references tags)`;
const PAID = { from: 'orders', becomes: { status: 'paid' }, columns: ['total'], join: ['lines.sku'] };
const TABLES = { orders: { scope: 'tenant' }, lines: {} };

/** @typedef {Awaited<ReturnType<typeof project>>} Project */
/** @param {import('node:test').TestContext} t */
const shop = t => project(t, SHOP, { roles: false });
/** @param {object} types @param {object} tables @param {object} more subscriptions */
const file = (types, tables = TABLES, more = {}) =>
  JSON.stringify({ tables, types, subscriptions: { mail: { kind: 'worker', types: ['order.*'] }, ...more } });
/** @param {Project} p */
const captured = p => p.sql(`select string_agg(concat(name, include, case when net then ' net' end), ', ' order by name collate "C")
                               from rowbell.published`);

/** Returns the jobs that a worker gets for a transaction. @param {Project} p @param {string} statements @returns {any[]} */
function jobsOf(p, statements, worker = 'mail') {
  p.sql(statements);
  p.sh('rowbell deliver');
  return JSON.parse(p.sql(`select coalesce(json_agg(j order by type), '[]') from rowbell.worker_fetch('${worker}', 99, '1 hour') j`));
}

/** Applies a file, after which neither it nor its export may plan a change. @param {Project} p @param {string} text */
async function converge(p, text) {
  await p.apply(text, '--prune');
  assert.deepEqual(await p.plan('--prune'), []);
  p.write((await p.exits(0, 'export')).out, 'export.yaml');
  assert.deepEqual(await p.plan('--prune', '--file', 'export.yaml'), []);
}

test('plan shows what is derived on request, export leaves it out, and it follows the types', HANG, async t => {
  const p = await shop(t);
  p.write(file({ 'order.paid': PAID }));
  assert.doesNotMatch((await p.exits(5, 'plan')).out, /include|net/);
  assert.match((await p.exits(5, 'plan', '--all')).out, /derived: { "net": true, "include": \[ "status", "total" \] }/);
  await converge(p, file({ 'order.paid': PAID }));
  assert.equal(captured(p), 'lines{order_id,sku}, orders{status,total} net');
  const { tables, types } = JSON.parse((await p.exits(0, 'export', '--json')).out);
  assert.deepEqual([tables, types], [{ 'public.orders': TABLES.orders, 'public.lines': {} }, { 'order.paid': PAID }]);

  await converge(p, file({ 'order.paid': { from: 'sales', scope: 'shops.account', columns: ['day'], join: ['tags.name'] } },
    { '*': {}, orders: { name: 'sales' }, order_tags: { name: 'tagged' }, shops: { scope: 'account' } }));
  assert.equal(captured(p), 'lines, sales{day,shop_id} net, shops{id} net, tagged{order_id,tag_id}, tags');
  await converge(p, file({}));
  assert.equal(captured(p), 'lines, orders');
  p.sql(`select rowbell.apply('${file({ 'order.paid': PAID })}')`);
  assert.equal(captured(p), 'lines{order_id,sku}, orders{status,total} net');
});

test('watch gets the links of types and the columns of becomes, for as long as they need them', HANG, async t => {
  const p = await shop(t), tables = { shops: { scope: 'account' }, orders: { watch: ['total'] }, lines: { watch: ['sku'] } };
  const watched = () => p.sql(`select string_agg(concat(name, watch), ', ' order by name) from rowbell.published`);
  const paid = { ...PAID, scope: 'shops.account' };
  p.write(file({ 'order.paid': paid }, tables));
  const planned = await p.exits(5, 'plan', '--all');
  assert.match(planned.out, /derived: .*"watch": \[ "shop_id", "status" \]/);
  assert.doesNotMatch(planned.error, /watch/);
  await converge(p, file({ 'order.paid': paid }, tables));
  assert.equal(watched(), 'lines{sku,order_id}, orders{total,shop_id,status}, shops');
  assert.deepEqual(JSON.parse((await p.exits(0, 'export', '--json')).out).tables['public.orders'], tables.orders);
  p.sql('insert into orders (id) values (1)');
  assert.deepEqual(jobsOf(p, `update orders set status = 'paid'`).map(job => job.type), ['order.paid']);

  assert.throws(() => p.sql(`select rowbell.set_published('orders', '{"watch": ["total", "shop_id"]}')`), /type order.paid: table orders does not watch status/);
  psql(p.superuserUrl, asEarlierRelease(`select rowbell.set_published('orders', '{"watch": ["total", "shop_id"]}')`));
  assert.match((await p.exits(5, 'doctor')).out, /object type misses its change[^]*does not watch status/);
  await converge(p, file({ 'order.paid': { ...paid, operations: ['create'] } }, tables));
  assert.equal(watched(), 'lines{sku,order_id}, orders{total,shop_id}, shops');
  await converge(p, file({}, { ...tables, orders: {} }));
  assert.equal(watched(), 'lines{sku}, orders, shops');
});

test('a root gets its links, also if its entry has all else', HANG, async t => {
  const p = await shop(t), types = { 'order.paid': { from: 'orders', columns: ['total'], join: ['shops.account'] } };
  await converge(p, file(types, { orders: { include: ['total'], net: true }, shops: {} }));
  assert.equal(captured(p), 'orders{total,shop_id} net, shops');
  await converge(p, file(types, { orders: { net: true }, shops: {} }));
  assert.equal(captured(p), 'orders{shop_id,total} net, shops');
});

test('a derived column reaches no type and no subscription that does not name it, even after a dump', HANG, async t => {
  const p = await shop(t), types = { 'order.paid': PAID, 'order.saved': { from: 'orders' } };
  const rows = { rows: { kind: 'worker', types: ['orders.*', 'lines.*'], include: ['sent'] } };
  const including = (/** @type {string[]} */ ...include) => file(types, { orders: { include }, lines: {} }, rows);
  await converge(p, including('sent', 'total'));
  await converge(p, including('sent'));
  await p.exits(0, 'type', 'declare', 'order.typed', '--from', 'orders');
  const insert = "insert into orders (id, status, total) values (1, 'new', 5); insert into lines values (1, 1)";
  const objects = (/** @type {Project} */ site) => jobsOf(site, insert).map(job => job.data.object);
  assert.deepEqual(objects(p), [{ sent: false }, { sent: false }]);
  const changes = jobsOf(p, "update orders set status = 'paid', total = 6", 'rows');
  assert.equal(changes.length, 3);
  assert.doesNotMatch(JSON.stringify(changes.map(job => job.data)), /status|total|order_id/);

  const fresh = await shop(t);
  fresh.sql(`${p.sql("select string_agg(s, '; ') from rowbell.structure() s")};
             select rowbell.add_worker('mail', '{order.*}', all_scopes => true)`);
  assert.deepEqual(objects(fresh), [{ sent: false }, { sent: false }]);
  await converge(fresh, including('sent'));
  assert.match((await fresh.apply(file(types))).error, /type order.saved: its objects have no column/);
});

test('net is neither derived nor taken away under a subscriber of row events, and false wins', HANG, async t => {
  const p = await shop(t), audit = { audit: { kind: 'worker', types: ['orders.update'] } }, types = { 'order.paid': PAID };
  await p.refuses(file(types, { orders: { net: false }, lines: {} }), /give table public.orders `net: true`/);
  await converge(p, file({ 'order.paid': {} }, TABLES, audit));
  await p.refuses(file(types, TABLES, audit), /subscriptions of its row events .* give table public.orders `net: true`/);
  assert.equal(captured(p), 'lines, orders');
  await converge(p, file(types, { ...TABLES, orders: { scope: 'tenant', net: true } }, audit));
  await converge(p, file(types, TABLES, audit));
  await converge(p, file({}, TABLES, audit));
  assert.equal(captured(p), 'lines, orders{id} net');
  await converge(p, file({}, { ...TABLES, orders: { scope: 'tenant', net: false } }, audit));
  assert.equal(captured(p), 'lines, orders');
});

test('what was derived stays for waiting changes, and for an index', HANG, async t => {
  const p = await shop(t), search = { search: { kind: 'index', target: 'postgres', types: ['orders.*'], join: ['lines.sku'] } };
  await converge(p, file({ 'order.paid': PAID }, TABLES, search));
  p.write(file({}, TABLES, search));
  assert.deepEqual(summary(await p.plan()), ['remove type order.paid', 'change table public.lines', 'change table public.orders']);
  p.sql("insert into orders (id, status, total) values (1, 'paid', 5)");
  assert.deepEqual(summary(await p.plan('--prune')), ['remove type order.paid']);
  p.sh('rowbell-relay --once');
  assert.deepEqual(summary(await p.plan('--prune')), ['remove type order.paid']);
  await converge(p, file({}, TABLES, search));
  assert.equal(captured(p), 'lines{order_id,sku}, orders{status,total} net');
  assert.deepEqual(jobsOf(p, 'select').map(job => job.data.object), [{ total: 5, lines: [] }]);
  await converge(p, file({}, TABLES, search));
  assert.equal(captured(p), 'lines{order_id}, orders');
});

test('tables that are pruned with their type stay for its waiting changes', HANG, async t => {
  const p = await shop(t);
  await converge(p, file({ 'order.paid': PAID }, TABLES));
  p.sql("insert into orders (id, status, total) values (1, 'paid', 5)");
  await p.apply(file({}, {}), '--prune');
  assert.deepEqual(summary(await p.plan('--prune')).sort(), ['keep table public.lines', 'keep table public.orders']);
  assert.deepEqual(jobsOf(p, 'select').map(job => job.data.object), [{ total: 5, lines: [] }]);
  await converge(p, file({}, {}));
  assert.equal(captured(p), '');
});

test('a parent keeps its net for a change that commits while its type is removed', HANG, async t => {
  const p = await shop(t), tables = { orders: {}, shops: { scope: 'account' } };
  await converge(p, file({ 'order.saved': { from: 'orders', scope: 'shops.account', columns: ['total'] } }, tables));
  await converge(p, file({}, tables));
  assert.equal(captured(p), 'orders, shops{id} net');
});

test('a change that commits between the plan and the removal of its derived columns is still built', HANG, async t => {
  const p = await shop(t);
  await converge(p, file({ 'order.paid': PAID }));
  p.sql("insert into orders (id, status, total) values (1, 'paid', 5); insert into lines values (1, 1, 'rope')");
  p.sql(`select rowbell.apply('${file({}, { orders: { scope: 'tenant', derived: {} }, lines: { derived: {} } })}', prune => true)`);
  assert.equal(captured(p), 'lines, orders');
  assert.deepEqual(jobsOf(p, 'select').map(job => job.data.object), [{ total: 5, lines: [{ sku: 'rope' }] }]);
});

test('derived columns follow a rename, and a dropped one breaks only its type', HANG, async t => {
  const p = await shop(t), text = file({ 'order.paid': PAID, 'order.sent': { from: 'orders', columns: ['day'], operations: ['delete'] } });
  await converge(p, text);
  p.sql('alter table orders rename status to state; alter table lines rename order_id to sale_id');
  assert.match((await p.apply(text)).error, /write the new name in the types, or add status=state to its include/);
  await converge(p, text);
  p.sql('alter table orders drop day');
  await p.refuses(text, /type order.sent: columns: .* no column day/);
  await p.apply(text, '--skip-broken');
  p.sql("insert into orders (id, state, total) values (1, 'paid', 5); insert into lines values (1, 1, 'rope')");
  assert.deepEqual(jobsOf(p, 'select').map(job => job.data.object), [{ total: 5, lines: [{ sku: 'rope' }] }]);
});

test('becomes is true when the row is so now, and was not before', HANG, async t => {
  const p = await shop(t);
  const sources = {
    one: { becomes: { status: 'paid' } },
    list: { becomes: { status: ['paid', '1'] } },
    set: { becomes: { flags: { not: null } } },
    unset: { becomes: { status: null }, operations: ['update'] },
    left: { becomes: { status: { not: ['paid', '1'] } } },
    both: { becomes: { status: 'paid', sent: true } },
    five: { becomes: { total: 5 } },
    strict: { becomes: { status: 'paid' }, condition: 'strict $.new.id == 2' },
    path: { becomes: { status: '1' }, condition: '$.new.sent' },
  };
  await converge(p, file(Object.fromEntries(Object.entries(sources).map(([name, source]) =>
    [`order.${name}`, { from: 'orders', columns: [], join: ['lines.sku'], ...source }]))));
  await p.exits(0, 'type', 'declare', 'order.unset', '--becomes', '{"status": null}');
  for (const [statement, types] of [
    ["insert into orders (id, total) values (1, 'NaN')", 'left'], ["update orders set status = 'paid'", 'list one'],
    ['insert into lines values (1, 1)', ''], ["update orders set sent = true, flags = '{}', total = 5", 'both five set'],
    ["update orders set status = '1', flags = '{a}'", 'path'], ['update orders set status = null', 'left unset'],
    ["update orders set status = 'paid'; update orders set status = 'new'", ''],
    ["insert into orders (id, status) values (2, 'paid')", 'list one strict'], ['delete from orders', ''],
  ]) {
    assert.equal(jobsOf(p, statement).map(job => job.type.slice('order.'.length)).join(' '), types, statement);
  }
});

test('becomes refuses a value that its column cannot have', HANG, async t => {
  const p = await shop(t);
  const becoming = (/** @type {string} */ becomes) =>
    `tables: {orders: {soft_delete: gone}}\ntypes: {order.paid: {from: orders, columns: [], becomes: {${becomes}}}}`;
  for (const [becomes, fault] of [
    ['mood: happy', 'glad, sad'], ['mood: {not: [sad, mad]}', 'never "mad"'], ['status: 1', 'would have "1"'],
    ['sent: yes', 'would have true'], ['sent: null', 'NOT NULL'], ['total: 1.234', '1.23'], ['total: much', 'numeric'],
    ['step: 70000', 'smallint'], ['step: 3', 'only 1, 2'], ['grade: c', 'only a, b'], ['grade: abc', 'grade'],
    ['Kind: c', "only it's .a., b"], ['day: 2030-02-30', 'date'], ['flags: a', 'only null'], ['gone: {not: null}', 'soft_delete'],
    ['status: not null', 'write `status: {not: null}`'], ['status: []', 'a list'], ['status: {is: paid}', 'a list'],
    ['status: [[a]]', 'a list'], ['', 'some columns'], ['state: paid', 'no column state'],
  ]) {
    await p.refuses(becoming(becomes), new RegExp(`^rowbell: rowbell.yaml:2: type order.paid: becomes.*${fault}.*\n$`));
  }
  await converge(p, becoming('mood: glad, total: 1.5, step: 2, grade: a, Kind: "it\'s (a)", day: 2030-02-28, other: A'));
  for (const wrong of ['mood=glad', '{"mood": "\\', '[1]']) await p.exits(2, 'type', 'declare', 'order.paid', '--becomes', wrong);
  p.sql("alter type mood rename value 'glad' to 'happy'");
  assert.match((await p.run('doctor')).out, /object type cannot match: type order.paid .*glad/);
});

test('one run reports each fault of the types once, and none that follows from another', HANG, async t => {
  const p = await shop(t);
  const text = `tables: {orders: {}, lines: {name: items}}
types:
  order.paid: {from: orders, becomes: {mood: mad, status: paid}, columns: [totl, day, dai], join: [items.skew, items.sku, shops.account]}
  order.sent: {from: orders, operations: [insert], join: [lines.sku], condition: $.status == 1}
  order.fine: {from: orders, columns: [sent], join: [items.sku]}
  order.lost: {from: order, columns: [total], join: [items.sku]}
subscriptions: {mail: {kind: worker, types: [order.paid]}}`;
  const faults = [/:3: .*becomes: mood/, /:3: .*columns: .*totl/, /:3: .*columns: .*dai/, /:3: .*join: .*skew/,
    /:3: .*join shops.account: .*under `tables`/, /:4: .*operations/, /:4: .*has the name items/, /:4: .*condition: /, /:6: .*as order:/];
  for (const more of [[], [/:5: order.fine: there is no key colums/, /:5: order.fine: webhook/]]) {
    p.write(more.length > 0 ? text.replace('columns: [sent]', 'colums: [sent], webhook: perhaps') : text);
    const { error } = await p.exits(2, 'apply');
    for (const fault of [...faults, ...more]) assert.match(error, fault);
    assert.equal(error.trim().split('\n').length, faults.length + more.length, error);
  }
  assert.equal(captured(p), '');
});

test('timestamps: utc gives a zone to the times of the root and of its joins, and apply needs the key', HANG, async t => {
  const p = await shop(t), PLAIN = '2030-05-06T07:00:00.5', ZONED = `${PLAIN}+00:00`;
  p.sql(`create domain moment as timestamp(3);
    alter table orders add due timestamp default '${PLAIN}', add seen timestamptz default '${ZONED}', add note text default '${PLAIN}';
    alter table lines add tries timestamp[] default '{${PLAIN},null,infinity}'; alter table tags add made moment default '${PLAIN}'`);
  const sending = (/** @type {string | undefined} */ timestamps) => file(
    { 'order.saved': { from: 'orders', columns: ['due', 'seen', 'note'], join: ['lines.tries', 'labels=tags.made'], timestamps } }, { '*': {} });
  const object = (/** @type {string} */ time) =>
    ({ due: time, seen: ZONED, note: PLAIN, lines: [{ tries: [time, null, 'infinity'] }], labels: [{ made: time }] });
  const sent = (/** @type {string} */ statements) => jobsOf(p, statements).map(job => job.data.object);
  await p.refuses(sending(undefined), /sends due, labels.made, lines.tries without a time zone/);
  await p.refuses(sending('Europe/Paris'), /utc or local/);
  assert.doesNotMatch((await p.apply(sending('local'))).error, /zone/);
  assert.deepEqual(sent(`insert into orders values (1); insert into lines values (1, 1); insert into tags values (1);
    insert into order_tags values (1, 1, 1)`), [object(PLAIN)]);

  assert.doesNotMatch((await p.apply(sending('UTC'))).error, /zone/);
  assert.deepEqual([...sent('update orders set total = 1'), ...sent("update lines set sku = 'rope'")], [object(ZONED), object(ZONED)]);
  assert.deepEqual(JSON.parse(p.sh('rowbell subscription preview --type order.saved --key 1')).data.object, object(ZONED));
  const { example } = JSON.parse(p.sh('rowbell type show order.saved --json'));
  assert.deepEqual([example.object.due, example.object.labels[0].made], [example.object.seen, example.object.seen]);

  p.sql('alter table orders alter note drop default, alter note type timestamp using note::timestamp');
  await converge(p, sending('utc'));
  assert.deepEqual(sent('delete from order_tags; delete from orders'), [{ ...object(ZONED), note: ZONED }]);
});

test('a list of columns is wider than the default columns only if it has another', HANG, async t => {
  const p = await shop(t), tables = { orders: { scope: 'tenant', include: ['total', 'day'] } };
  await p.apply(file({ 'order.saved': { from: 'orders' } }, tables));
  for (const [columns, isWider] of [[['total'], false], [['total', 'status'], true]]) {
    p.write(file({ 'order.saved': { from: 'orders', columns } }, tables));
    assert.equal((await p.exits(5, 'plan')).out.includes('its events may carry more columns'), isWider);
  }
});
