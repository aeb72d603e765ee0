// What apply says about a file that may not mean what its author meant, and about a type of another login.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { asEarlierRelease } from '../../support/earlier.mjs';
import { psql } from '../../support/world.mjs';
import { HANG, project } from './project.mjs';

const SHOP = `create type stage as enum ('not started', 'done');
  create table orders (id int primary key, tenant text default 'a', status text, stage stage, total int, "user" text)`;
/** @param {object} types */
const file = types => JSON.stringify({
  tables: { orders: { scope: 'tenant' } }, types, subscriptions: { mail: { kind: 'worker', types: ['order.*'] } } });
/** @param {object} keys */
const saved = keys => file({ 'order.saved': { from: 'orders', columns: [], ...keys } });

test('a misread constant or becomes is refused, and a stored one gets a warning and a finding', HANG, async t => {
  const p = await project(t, SHOP, { roles: false });
  const named = (/** @type {string} */ text) => [...text.matchAll(/(?:compute|becomes:) "?(\w+)"?(?=: SQL reads| is compared)/g)]
    .map(match => match[1]).sort();
  const keys = {
    compute: { a: 'user', b: '2024-06-20', c: '007', d: 'lower(CURRENT_USER)', text: "'user'", field: 'new.user', sum: '60 - 1', n: '0' },
    becomes: { status: 'paid, void', user: { not: 'a|b' }, tenant: ['a, b'], stage: 'not started' } };
  await p.apply(saved({ columns: ['status', 'stage', 'tenant', 'user'] }));
  await p.refuses(saved(keys), /compute a: SQL reads user/);
  psql(p.superuserUrl, asEarlierRelease(`set role you; select rowbell.set_type_source('order.saved', ${
    pg.escapeLiteral(JSON.stringify({ from: 'orders', columns: [], ...keys }))})`));
  const { error } = await p.apply(saved(keys));
  const wrong = ['a', 'b', 'c', 'd', 'status', 'user'];
  assert.deepEqual(named(error), wrong);
  assert.deepEqual(named((await p.exits(0, 'plan')).error), wrong);
  assert.deepEqual(named(p.sql("select detail from rowbell.doctor() where problem = 'object type may be misread'")), wrong);
});

test('a plan shows only the members and lines that change', HANG, async t => {
  const p = await project(t, SHOP, { roles: false });
  await p.apply(saved({ compute: { same: '1', gone: '2', short: '3', long: '1\n+ 2\n+ 3\n', grown: '1\n+ 1' } }));
  p.write(saved({ compute: { same: '1', added: '4', short: '5', long: '1\n+ 7\n+ 3\n', grown: '1\n+ 1\n+ 1' } }));
  assert.deepEqual((await p.plan())[0].changes, ['compute added: "4"', 'compute gone: removed',
    'compute grown, from line 3: "" -> "+ 1"', 'compute long, from line 2: "+ 2" -> "+ 7"', 'compute short: "3" -> "5"']);
});

test('the schema\'s owner takes over the types of its second login, and loses no change', HANG, async t => {
  const p = await project(t, SHOP, { roles: false });
  const first = p.sql('select current_user'), second = `second_${process.pid}`, other = `other_${process.pid}`;
  const admin = (/** @type {string} */ statements) => psql(p.superuserUrl, statements);
  const compute = { who: 'new.total + 1' };
  const types = (/** @type {string[]} */ columns) => ({
    'order.changed': { from: 'orders', track: true, columns, compute },
    'order.paid': { of: 'order.changed', condition: '$.changed[*] == "status" && $.new.status == "paid"' },
    'order.saved': { from: 'orders', columns, compute },
    'order.other': { from: 'orders', columns: [], compute } });
  const ending = { 'order.ending': { from: 'orders', columns: [], compute } };
  const events = async () => await p.run('deliver') && p.sql(`
    select string_agg(concat_ws(' ', type, data ->> 'key', data #> '{object,who}', data -> 'previous'), '; ' order by type)
      from rowbell.worker_fetch('mail', 100, '1 hour')`).trim();
  const owners = () => admin(`select string_agg(distinct owner, ',') from (select owner from rowbell.event_types
    where type ^@ 'order.' union all select owner from rowbell.subscriptions) o`);

  await p.apply(file({ 'order.first': {} }));
  admin(`create role ${second} in role ${first}; create role ${other}; set role ${second}; select rowbell.apply(${
    pg.escapeLiteral(JSON.stringify({ tables: { orders: { scope: 'tenant' } }, types: { ...types(['status']), ...ending } }))})`);
  p.sql("insert into orders (id, status, total) values (1, 'open', 1), (2, 'open', 1)");
  assert.match(await events(), /order.changed 1 2/);
  p.sql("update orders set status = 'paid' where id = 1");

  const { out } = await p.apply(file(types(['status', 'total'])), '--prune', '--no-wait');
  assert.match(out, new RegExp(`role ${first} takes over from ${second}.*: order.changed, order.paid`));
  assert.equal(owners(), first);
  assert.equal(await events(), 'order.changed 1 2 {"status": "open"}; order.ending 1 2; order.other 1 2; '
                         + 'order.paid 1 2 {"status": "open"}; order.saved 1 2');
  await p.exits(0, 'apply');
  assert.deepEqual(await p.plan(), []);
  assert.equal(await events(), '');
  assert.equal(admin(`select string_agg(distinct pg_get_userbyid(proowner), ',') from rowbell.object_types
    join pg_proc on proname = settings #>> '{computed,function}'`), first);

  const edited = (/** @type {string[]} */ columns) => file({ ...types(['status', 'total']), 'order.late': { from: 'orders', columns, compute } });
  await p.apply(edited([]));
  admin(`update rowbell.event_types set owner = '${other}' where type = 'order.late';
    alter function ${admin("select proname from pg_proc where prosrc ~ 'type order.late '")} owner to ${other}`);
  p.write(edited(['total']));
  const remedy = /select rowbell.reassign_owned.*\)/.exec((await p.exits(2, 'apply')).error);
  assert.ok(remedy);
  p.sql(remedy[0]);
  await p.exits(0, 'apply');
  assert.deepEqual(await p.plan(), []);
});
