// What a timer that is locked, fails or is changed does to the others.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { HANG, shop } from './shop.mjs';

const set = (/** @type {string} */ key) => `rowbell.record_at('3000-01-01', 'due', 's', key => '${key}')`;
const cancel = (/** @type {string} */ key) => `rowbell.cancel_timer(key => '${key}')`;
const CONFLICT = { code: '40001' };

test('neighbours: writers of different timers commit at every isolation level (G8)', HANG, async t => {
  const { app, admin, session } = await shop(t);
  const writers = [app, await session('shop')];
  for (const level of ['read committed', 'repeatable read', 'serializable']) {
    await admin('delete from rowbell.timers');
    /** @type {string[]} */
    const ids = [];
    for (const i of [0, 1]) ids.push(await app.one(`select ${set(`id${i}`)}`));
    for (const i of [0, 1]) await app(`select ${set(`key${i}`)}, ${set(`run${i}`)}, ${set(`again${i}`)}`);
    for (const writer of writers) await writer(`begin isolation level ${level}`);
    /** @type {((i: number) => string)[]} */
    const calls = [
      i => cancel(`key${i}`), i => `rowbell.cancel_timer('${ids[i]}')`, i => `not rowbell.cancel_timer('${ids[i]}')`,
      i => `rowbell.run_timer(key => 'run${i}')`, i => `rowbell.add_schedule('a${i}', '@yearly', 'due')`,
      i => `rowbell.add_schedule('b${i}', '@yearly', 'due')`, i => `rowbell.run_timer(key => 'a${i}')`,
      i => cancel(`b${i}`), i => set(`again${i}`), i => set(`new${i}`),
    ];
    for (const call of calls) {
      for (const [i, writer] of writers.entries()) assert.ok(await writer.one(`select ${call(i)}`), call(i));
    }
    for (const writer of writers) await writer('commit');
    assert.equal(await admin.one(`select string_agg(key || ':' || subject, ' ' order by key collate "C")
                                    from rowbell.timers`), 'a0:a0 a1:a1 again0:s again1:s new0:s new1:s', level);
  }
});

test('neighbours: writers of one timer conflict like writers of one row', { ...HANG, ...LONG }, async t => {
  const { app, admin, session, step, age } = await shop(t);
  const [second, blog] = await Promise.all([session('shop'), session('blog')]);
  const fire = () => age('2000 years').then(() => step());
  const replace = () => second(`select ${set('k')}`);
  for (const level of ['repeatable read', 'serializable']) {
    for (const { meanwhile, call } of [
      { meanwhile: fire, call: cancel }, { meanwhile: replace, call: cancel }, { meanwhile: replace, call: set }]) {
      await replace();
      await app(`begin isolation level ${level}; select`);
      await meanwhile();
      await assert.rejects(app(`select ${call('k')}`), CONFLICT);
      await app('rollback');
    }
  }

  // A call that misses leaves no lock.
  const id = await app.one(`select ${set('k')}`);
  await blog('begin isolation level serializable');
  await second('begin isolation level serializable');
  assert.equal(await blog.one('select rowbell.cancel_timer($1)', [id]), false);
  assert.equal(await second.one(`select rowbell.cancel_timer($1, scope => 'other')`, [id]), false);
  assert.equal((await fire()).fired, 1);
  for (const writer of [blog, second]) await writer('commit');

  // In no serial order would a cart that was ordered keep its reminder.
  await admin('create table orders (id int); grant all on orders to shop');
  await app('begin isolation level serializable; select from orders');
  await second(`begin isolation level serializable; insert into orders values (1); select ${cancel('cart')}; commit`);
  await assert.rejects(app(`select ${set('cart')}; commit`), CONFLICT);
});

test('neighbours: a step reads few locked timers, and a thorough one looks behind them (G7)', { ...HANG, ...LONG }, async t => {
  const { admin, session, subjects } = await shop(t);
  const holder = await session();
  const HOUR_AGO = `timestamptz '${await admin.one(`select (date_trunc('second', now()) - interval '1 h')::text`)}'`;
  /** @param {string} owner @param {string} subject @param {string} due */
  const fill = (owner, subject, due, count = 1, scope = 'null') => admin(`
    insert into rowbell.timers (planned_at, due_at, owner, scope, type, subject, data)
    select now(), ${due}, '${owner}', ${scope}, 'due', '${subject}', '{}' from generate_series(1, ${count}) i`);
  const reads = () => admin.one(`select sum(pg_stat_get_xact_tuples_returned(oid))::int from pg_class
                                  where relname ~ '^timers'`);
  for (const [due, scope] of [[HOUR_AGO, 'null'], [HOUR_AGO, 'i'], [`${HOUR_AGO} + i * interval '0.5 s'`, 'null']]) {
    await admin('select rowbell.clear_events(); truncate rowbell.timers');
    await fill('shop', 'locked', due, 3000, scope);
    await holder('begin; delete from rowbell.timers');
    await admin('begin');
    await fill('blog', 'other', 'now()');
    const before = await reads();
    await admin('select rowbell.timers_step(0, 1e11::bigint, null, 12)');
    const read = await reads() - before;
    assert.ok(read < 1200, `${read} rows`);
    assert.deepEqual(await subjects(), ['other']);
    await fill('shop', 'behind', `${HOUR_AGO} + interval '0.9 s'`);
    await admin('select rowbell.timers_step(0, 1e11::bigint, null, 12, thorough => true); commit');
    assert.deepEqual(await subjects(), ['other', 'behind']);
    await holder('rollback');
  }
});

test('neighbours: whatever error a timer causes, it is set aside', { ...HANG, ...LONG }, async t => {
  const { app, admin, step, subjects } = await shop(t);
  await admin(`create function fail() returns trigger language plpgsql
                 as $$ begin raise 'injected' using errcode = new.subject; end $$;
               create trigger fail before insert on rowbell.events
                 for each row when (new.subject <> 'good') execute function fail()`);
  // Too deep, out of memory, damaged, in the wrong state, and bad data.
  for (const codes of [['54001', '53200', 'XX001', '55000'], ['22000']]) {
    await admin('select rowbell.clear_events()');
    await app(`select rowbell.record_at(now(), 'due', s) from unnest($1::text[]) s`, [['good', ...codes, 'good']]);
    assert.equal((await step()).failed, codes.length);
    assert.deepEqual(await admin.one(`select array_agg(subject order by subject) from rowbell.timers
                                       where error = 'injected' and due_at >= created_at + interval '10 s'`),
    [...codes].sort());
    await admin(`update rowbell.timers set due_at = '3000-01-01' where error is not null`);
    await step();
    assert.deepEqual(await subjects(), ['good', 'good']);
  }
});

test('neighbours: a timeout counts against a timer only if it repeats', { ...HANG, ...LONG }, async t => {
  const { app, admin, relay, session, step, subjects } = await shop(t);
  const holder = await session(), pid = await relay.one('select pg_backend_pid()');
  await admin(`create function hold() returns trigger language plpgsql as $$ begin
                 if new.subject = 'bad' then raise 'injected'; end if;
                 perform pg_advisory_xact_lock(1); return new; end $$;
               create trigger hold before insert on rowbell.events for each row execute function hold()`);
  // A cancel is the same error as a timeout. It comes when the timer has waited for a second.
  async function stalledStep() {
    const result = step();
    await until('the timer has waited', () => admin.one(`select pg_cancel_backend(pid) from pg_locks
      where pid = $1 and waitstart < clock_timestamp() - interval '1 s' and locktype = 'advisory'`, [pid]));
    return result;
  }
  const blamed = () => admin.one(`select error is not null from rowbell.timers where subject = 'held'`);
  // After a bad timer, the step fires one by one.
  for (const timers of [['held'], ['bad', 'held']]) {
    await admin('select rowbell.clear_events()');
    await holder('select pg_advisory_lock(1)');
    for (const subject of timers) await app(`select rowbell.record_at(now(), 'due', $1)`, [subject]);
    assert.equal((await stalledStep()).failed, timers.length - 1);
    assert.equal(await blamed(), false);
    await until('the repeat counts', () => stalledStep().then(blamed));
    await holder('select pg_advisory_unlock(1)');
    await admin(`delete from rowbell.timers where subject = 'bad'; update rowbell.timers set due_at = now()`);
    await step();
    assert.deepEqual(await subjects(), ['held']);
  }
});
