// A change that makes a problem is refused, on each way in. A problem that is stored already stops no deploy.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { asEarlierRelease } from '../../support/earlier.mjs';
import { psql } from '../../support/world.mjs';
import { HANG, project, summary } from './project.mjs';

const SHOP = `create type state as enum ('open', 'paid');
  create table orders (id int primary key, tenant text default 'a', status state, total int, views int, due timestamp);
  create table lines (id int primary key, order_id int references orders, sku text, note text); create index on lines (order_id);
  create table stars (id int primary key, order_id int references orders)`;
const TABLES = { orders: { scope: 'tenant', include: ['status'] }, lines: { include: ['order_id'] } };
const SAVED = { from: 'orders', columns: ['status'], join: ['lines.sku'] };
const HOOK = { kind: 'webhook', url: 'https://127.0.0.1:1/', scope: 'a', types: ['order.saved'] };
const WHOLE = '{"order": "{{data.object}}"}';

/** @param {import('node:test').TestContext} t */
const shop = t => project(t, SHOP, { roles: false });
/** Each entry has a line: the type is in line 6, and the subscription in line 9. */
const file = ({ tables = {}, type = {}, hook = {}, more = {} } = {}) => `{
  "tables":
    ${JSON.stringify({ ...TABLES, ...tables })},
  "types":
    {
      "order.saved": ${JSON.stringify({ webhook: true, ...SAVED, ...type })}},
  "subscriptions":
    {
      "hook": ${JSON.stringify({ ...HOOK, ...hook })}${JSON.stringify(more).replace(/^\{(?=.+\})/, ', ').replace(/^\{/, '')}}`;
const json = (/** @type {unknown} */ value) => pg.escapeLiteral(typeof value === 'string' ? value : JSON.stringify(value));
const setSource = (/** @type {object} */ keys) => `select rowbell.set_type_source('order.saved', ${json({ ...SAVED, ...keys })})`;
const setHook = (/** @type {object} */ keys) => `select rowbell.set_webhook('hook', ${json(keys)})`;

const UNPUBLISHED = { marks: 'select count(*) from stars where order_id = new.id' };
/** The keys of the type or the subscription, a part of the detail, and the rule. @type {[object, RegExp, string][]} */
const PROBLEMS = [
  [{ hook: { types: ['order.saveed'] } }, /did you mean order.saved/, 'type never arrives'],
  [{ hook: { types: ['order.saved', 'order.refunded'] } }, /no known event type matches 'order.refunded'/, 'type never arrives'],
  [{ hook: { types: ['order.saved', 'lines.*'] } }, /a table without one: lines/, 'table has no scope'],
  [{ hook: { types: ['orders.update'], condition: '$.new.status == "payed"' } }, /never has such a value/, 'condition cannot match'],
  [{ hook: { types: ['orders.update'], condition: '$.op == "insert"' } }, /op is create, update or delete/, 'condition cannot match'],
  [{ hook: { types: ['orders.update'], condition: '$.new.views > 5' } }, /none of its tables includes views/, 'column is not included'],
  [{ hook: { body: '["{{data.object.marks}}"]' }, given: { compute: UNPUBLISHED } }, /a delete of type order.saved cannot/, 'template cannot send deletes'],
  [{ type: { body: '["{{data.object.marks}}"]' }, given: { compute: UNPUBLISHED } }, /a delete of type order.saved cannot/, 'template cannot send deletes'],
  [{ type: { compute: { object: 'user' } } }, /SQL reads user as/, 'object type may be misread'],
  [{ type: { condition: '$.new.status == "payed"' } }, /never has such a value/, 'object type cannot match'],
  [{ type: { track: true, columns: ['due'] } }, /sends due without a time zone/, 'time has no zone'],
  [{ type: { track: true, becomes: { status: 'paid' } } }, /replace becomes with the condition/, 'tracked type misses steps'],
  [{ type: { track: true, compute: { n: 'select count(*) from lines where note = new.tenant' } } },
    /may make no event/, 'expression is not followed'],
];
const flags = (/** @type {object} */ keys) => Object.entries(keys).flatMap(([key, value]) =>
  [key === 'types' ? '--type' : `--${key}`, typeof value === 'string' || Array.isArray(value) ? String(value) : JSON.stringify(value)]);

test('problems: a file, a command, SQL and doctor give the same row for each rule, and refuse none that is stored', HANG, async t => {
  for (const [{ type, hook, given }, error, rule] of /** @type {[any, RegExp, string][]} */ (PROBLEMS)) {
    await t.test(`${rule}: ${error}`, async t => {
      const p = await shop(t), keys = { type: { ...given, ...type }, hook };
      const entry = type ? 'type order.saved' : 'subscription hook', isEarly = /refunded/.test(error.source);
      const byHand = type?.body ? `select rowbell.set_type_body('order.saved', ${json(type.body)})` : type ? setSource(type) : setHook(hook);
      await p.apply(file({ type: given }));
      p.write(file(keys));
      const ofFile = (await p.exits(2, 'apply', '--no-wait')).error;
      const ofCommand = (await p.exits(2, ...type ? ['type', 'declare', 'order.saved', '--no-wait'] : ['subscription', 'set', 'hook'], ...flags(type ?? hook))).error;
      assert.match(ofFile, new RegExp(`rowbell.yaml:${type ? 6 : 9}: ${entry}: .*${error.source}`));
      assert.throws(() => p.sql(`select rowbell.apply(${json(file(keys))})`), error);
      if (!isEarly) assert.throws(() => p.sql(byHand), error);

      psql(p.superuserUrl, asEarlierRelease(`set role you; ${byHand}`));
      const withNewEntry = file({ ...keys, more: { mail: { kind: 'worker', types: ['order.saved'] } } });
      assert.match((await p.apply(withNewEntry, '--no-wait')).error, new RegExp(`stored with a problem: .*${error.source}`));
      p.sql(`select rowbell.apply(${json(file(keys))}); ${byHand}`);
      const [found] = JSON.parse(p.sql(`select json_agg(d) from rowbell.doctor() d where problem = '${rule}'`));
      assert.deepEqual([found.severity, found.subject], ['critical', entry]);
      for (const said of [ofFile, ofCommand]) assert.ok(said.includes(`${entry}: ${found.detail}`), `${said}\nlacks: ${found.detail}`);
    });
  }
});

test('problems: the condition that is offered for a tracked becomes sends the step', HANG, async t => {
  const p = await shop(t), more = { mail: { kind: 'worker', types: ['order.saved'] } };
  p.write(file({ type: { track: true, becomes: { status: 'paid' } } }));
  const [, condition] = /the condition: (.*)/.exec((await p.exits(2, 'apply')).error) ?? [];
  p.sql(`insert into orders (id, status) values (1, 'open'), (2, 'paid')`);
  await p.apply(file({ type: { track: true, condition }, more, hook: { types: ['lines.delete'], scope: undefined } }));
  p.sql(`update orders set status = 'paid'; insert into lines values (1, 2)`);
  p.sh('rowbell deliver');
  assert.equal(p.sql(`select data ->> 'key' from rowbell.worker_fetch('mail', 9)`), '1');
  await p.apply(file({ type: { track: true, becomes: { status: { not: null } } } }));
});

test('problems: a file is judged by its result', HANG, async t => {
  const p = await shop(t), noDeletes = { operations: ['create', 'update'] };
  p.sql('create table marks (order_id int references orders)'); // it is not published, so a delete lacks its rows
  const compute = { marks: 'select count(*) from marks where order_id = new.id' };
  const counted = ({ type = {}, ...keys } = {}) => file({ ...keys, type: { compute, ...type } });
  await p.apply(counted({ type: noDeletes, hook: { body: WHOLE } }));
  const before = await p.run('export');
  await p.refuses(counted({ hook: { body: WHOLE } }), /:9: subscription hook: a delete/);
  assert.throws(() => p.sql(`select rowbell.apply(${json(counted({ hook: { body: WHOLE } }))})`), /subscription hook: a delete/);
  await p.refuses(counted({ type: noDeletes, hook: { body: WHOLE }, tables: { orders: { include: ['status'] } } }),
    /:9: subscription hook: it has a scope/);
  assert.deepEqual(await p.run('export'), before);
  await p.apply(counted({ hook: { body: '["{{data.object}}", "{{data.omitted}}"]' } }));

  await p.refuses(counted({ type: { body: WHOLE } }), /:6: type order.saved: body: a delete/);
  await p.apply(counted({ type: { ...noDeletes, body: WHOLE } }));
  await p.refuses(counted({ type: { body: WHOLE } }), /:6: type order.saved: body: a delete/);
  assert.throws(() => p.sql(setSource({ compute })), /body: a delete/);
  await p.apply(counted({ type: { condition: '$.new.status == "paid"', body: WHOLE } }));
  await p.apply(counted());
});

test('problems: a type may come later for an SQL function, and for a file that awaits its tables', HANG, async t => {
  const p = await shop(t), hook = { types: ['invoices.*'] };
  await p.refuses(file({ hook }), /:9: subscription hook: no known event type matches 'invoices.\*'/);
  await p.apply(file({ hook, tables: { 't*.invoices': { schema_scope: true } } }));
  assert.match((await p.exits(2, 'subscription', 'add', 'worker', 'early', '--type', 'order.shipped')).error, /no known event type/);
  assert.match(p.sh(`psql -c "select rowbell.add_worker('early', '{order.shipped}', all_scopes => true)" 2>&1`), /WARNING.*no known event type/);
  assert.equal(p.sql(`select count(*) from rowbell.doctor() where problem = 'type never arrives'`), '0');
});

test('problems: watch gets what indexes, conditions and objects follow, and loses it with them', HANG, async t => {
  const p = await shop(t);
  const tables = { orders: { ...TABLES.orders, watch: ['due'] }, lines: { ...TABLES.lines, watch: ['order_id'] } };
  const watched = () => p.sql(`select string_agg(concat(name, watch), ' ' order by name) from rowbell.published`);
  const creates = { operations: ['create'] };
  const search = { kind: 'index', target: 'postgres', types: ['orders.*'], columns: ['total'], join: ['lines.note'] };
  for (const [keys, expected] of /** @type {[object, string][]} */ ([
    [{}, 'lines{order_id,sku} orders{due,status}'],
    [{ type: creates, more: { search } }, 'lines{order_id,note} orders{due,total}'],
    [{ type: creates, hook: { types: ['orders.update'], condition: '$.changed[*] == "status"' } }, 'lines{order_id} orders{due,status}'],
    [{ type: creates }, 'lines{order_id} orders{due}'],
  ])) {
    assert.equal((await p.apply(file({ tables, ...keys }), '--prune', '--drop-jobs')).error.match(/watch/), null);
    assert.equal(watched(), expected);
    assert.deepEqual(summary(await p.plan('--prune')), []);
  }

  const addIndex = `select rowbell.add_index('mine', '{orders.*}', 'a', '{"target": "postgres", "columns": ["views"]}')`;
  assert.throws(() => p.sql(addIndex), /does not watch views/);
  p.sql(`select rowbell.set_published('orders', '{"watch": ["due", "views"]}'); ${addIndex}`);
  assert.throws(() => p.sql(`select rowbell.set_published('orders', '{"watch": ["due"]}')`), /subscription mine: table orders does not watch views/);
  await p.apply(file({ tables, type: { track: true, compute: { twice: 'new.total * 2' } } }));
  assert.equal(watched(), 'lines{order_id,sku} orders{due,status,total,views}');
});

test('problems: a table that is made again with its rows keeps its soft delete, unless that is given up', HANG, async t => {
  const p = await project(t, 'create table posts (id int primary key, gone bool)', { roles: false });
  const remake = 'drop table posts; create table posts (id int primary key, hidden bool)';
  await p.exits(0, 'publish', 'posts', '--soft-delete', 'gone');
  p.sql(`${remake}; insert into posts values (1, true)`);
  assert.match((await p.exits(2, 'publish', 'posts')).error, /soft_delete was gone.*table set public.posts --unset soft-delete/);
  await p.exits(0, 'table', 'set', 'public.posts', '--unset', 'soft-delete');

  await p.exits(0, 'publish', 'posts', '--soft-delete', 'hidden');
  p.sql('drop table posts; create table posts (id int primary key)');   // as the first migration after a reset does
  await p.exits(0, 'publish', 'posts');
});

test('problems: a pattern may mean the declared types that have the name of a table without a scope', HANG, async t => {
  const p = await project(t, `create table repo (id int primary key, owner text);
    create table issue (id int primary key, repo_id int references repo)`);
  const file = (types, asked) => `tables: {repo: {scope: owner}, issue: }\ntypes: {${types}}
subscriptions: {hook: {kind: webhook, url: 'https://a.example/', scope: acme, types: [${asked}]}}`;
  const saved = 'issue.saved: {webhook: true, from: issue, scope: repo.owner, columns: [id]}';
  await p.refuses(file('', 'issue.*'), /no change of a table without one: issue/);
  await p.refuses(file(saved.replace('true', 'false'), 'issue.*'), /no change of a table without one: issue/);
  await p.refuses(file(saved, 'issue.*, issue.update'), /no change of a table without one: issue/);
  await p.apply(file(saved, 'issue.*'));
});
