// What the logins of a team are told of each other's timers, schedules and indexes, and that strangers are told nothing.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { psql, server } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { HANG, shop } from './shop.mjs';

// blue and "Green" share a group through another. shop and blog share only groups that make no team.
psql(`${server}/postgres`, `create role rowbell_users in role rowbell_app; create role staff in role rowbell_users;
  create role blue in role rowbell_users; create role "Green" in role staff;
  create role readers role rowbell_app, blue`);

const set = (/** @type {string} */ key) => `record_at('3000-01-01Z', 'due', 's', scope => repeat('long', 99), key => '${key}')`;
const named = (/** @type {string} */ call, /** @type {string} */ key) => `${call}(key => '${key}', scope => repeat('long', 99))`;
const NIGHTLY = `add_schedule('nightly', '@daily', 'due')`;

/** @param {import('node:test').TestContext} t */
async function team(t) {
  const p = await shop(t);
  await p.admin('grant pg_monitor to shop, blog, blue');
  /** @type {unknown[]} */
  const warnings = [];
  p.admin.client.on('notice', notice => notice.severity === 'WARNING' && warnings.push(notice.message));
  // Returns the warnings of a call.
  const told = async (/** @type {string} */ role, /** @type {string} */ call) => {
    warnings.length = 0;
    await p.admin(`set role "${role}"; select rowbell.${call}; reset role`);
    return warnings.join('\n');
  };
  const doubled = async () => (await p.admin(`select detail from rowbell.doctor() where problem = 'set by two roles'`)).map(row => row.detail);
  return { ...p, told, doubled };
}

test('teams: a call that doubles or misses a timer of the team warns, and a stranger learns nothing', HANG, async t => {
  const { admin, told, doubled } = await team(t);
  for (const role of ['blue', 'blue', 'shop', 'blog']) assert.equal(await told(role, set('k')) + await told(role, NIGHTLY), '', role);
  assert.deepEqual(await doubled(), []);
  const id = await admin.one(`select id from rowbell.timers where owner = 'blue' and key = 'k'`);
  const stays = `role blue has its own timer 'k' (id ${id}), which stays and will fire`;
  for (const call of ['find_timer', 'run_timer', 'cancel_timer']) {
    assert.equal(await told('Green', named(call, 'k')), `rowbell.${call}: ${stays}`);
    assert.match(await told('Green', `${call}('${id}')`), /belongs to role blue/);
    assert.equal(await told('Green', `${call}(key => 'k')`), '', 'another scope');
    assert.equal(await told('blog', named(call, 'k')) + await told('blog', `${call}('${id}')`), '');
  }
  assert.equal(await told('Green', set('k')), `rowbell.record_at: ${stays}`);
  assert.match(await told('Green', NIGHTLY), /role blue has its own schedule 'nightly'/);
  const [schedules, timers] = await doubled();
  assert.equal(schedules, `1 will fire twice, such as 'nightly' of "Green" and blue`);
  assert.match(timers, /^1 will fire twice, such as 'k' in scope /);
  assert.equal(await told('Green', named('cancel_timer', 'k')), `rowbell.cancel_timer: ${stays}`);
  assert.deepEqual(await admin(`select owner from rowbell.timers where key = 'k' order by 1`), [{ owner: 'blue' }, { owner: 'shop' }]);

  const superuser = await admin.one('select current_user');
  for (const [owner, caller] of [['shop', 'alice'], ['shop', 'you'], ['you', 'shop'], [superuser, 'shop'], ['staff', 'Green'], ['Green', 'staff']]) {
    await told(owner, set(owner));
    assert.match(await told(caller, named('cancel_timer', owner)), new RegExp(`role "?${owner}"? has`), caller);
  }
});

test('teams: looking for the team fails no writer, and reads no crowd of strangers', { ...HANG, ...LONG }, async t => {
  const { app, admin, session, told, doubled } = await team(t);
  const writers = [app, await session('shop')];
  for (const [i, writer] of writers.entries()) await writer(`begin isolation level serializable; select rowbell.${set(`a${i}`)}`);
  for (const [i, writer] of writers.entries()) await writer(`select rowbell.${set(`b${i}`)}`);
  for (const writer of writers) await writer('commit');

  await told('blue', set('k'));
  await admin(`insert into rowbell.timers (planned_at, due_at, owner, scope, key, type, data)
               select planned_at, due_at, c.owner, scope, c.key, type, data
                 from rowbell.timers t, generate_series(1, 1000) i, lateral (values ('a' || i, 'k'), ('blue', 'k' || i)) c (owner, key)
                where t.key = 'k'`);
  const reads = () => admin.one(`select sum(pg_stat_get_xact_tuples_returned(oid))::int from pg_class where relname ~ '^timers'`);
  await admin('begin');
  const before = await reads();
  assert.match(await told('Green', set('k')), /role blue has/);
  assert.equal(await told('shop', set('k')), '');
  assert.ok(await reads() - before < 20);
  await admin('rollback');
  assert.deepEqual(await doubled(), [], 'owners that are gone');
});

test('teams: plan warns of a schedule that apply doubles, but not of one that it moves or takes over', { ...HANG, ...LONG }, async t => {
  const p = await team(t);
  const said = async (/** @type {string} */ command) => Object.values(await p.run(command)).join('\n');
  p.sql('grant blue to you');
  await p.apply(`schedules: {moved: {cron: '@daily', type: due}}`);
  await p.told('shop', NIGHTLY);
  await p.told('blue', `add_schedule('by-hand', '@hourly', 'due')`);
  p.write(`schedules: {moved: {cron: '@daily', type: due, owner: blue}, nightly: {cron: '@weekly', type: due},
    by-hand: {cron: '@daily', type: due}}`);
  for (const command of ['plan', 'apply']) {
    const text = await said(command);
    assert.match(text, /role shop has its own schedule 'nightly'/, command);
    assert.doesNotMatch(text, /own schedule 'moved'/, command);
    assert.equal(text.match(/another role already has this name/g)?.length, 1, command);
  }
  assert.deepEqual(await p.admin(`select owner, cron, file from rowbell.timers where key = 'by-hand'`),
    [{ owner: 'blue', cron: '@daily', file: 'default' }]);
});

test('teams: a search names the index of the team that it leaves out, or says that it has none', { ...HANG, ...LONG }, async t => {
  const { admin, sql, told } = await team(t);
  sql(`create table posts (id int primary key, tenant text, title text); grant select on posts to public;
       select rowbell.publish('posts', scope => 'tenant')`);
  const add = (/** @type {string} */ name, /** @type {string} */ owner) =>
    admin(`select rowbell.add_index('${name}', '{posts.*}', '${name}', '{"target": "postgres"}'), rowbell.set_subscription_owner('${name}', '${owner}')`);
  const none = 'rowbell.search_documents: role shop has no index to search';
  assert.equal(await told('shop', `search_documents('x', all_scopes => true)`), none);
  await add('a', 'blue');
  assert.equal(await told('shop', `search_documents('x', all_scopes => true)`), none);
  assert.equal(await told('blue', `search_documents('x', all_scopes => true)`), '');
  assert.match(await told('Green', `search_prefix('x', 'a')`), /^rowbell.search_prefix: index a is not searched: it belongs to blue, and "Green"/);
  await add('b', 'Green');
  assert.match(await told('Green', `search_documents('x', all_scopes => true)`), /index a is not searched/);
  assert.equal(await told('Green', `search_documents('x', 'b')`), '');
  await admin(`select rowbell.set_subscription_owner('a', 'rowbell_users')`);
  assert.equal(await told('Green', `search_documents('x', all_scopes => true)`), '');
});
