// Timers with real relays.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { freePort, until } from '../../support/world.mjs';
import { YEARLY } from '../../support/calendar.mjs';
import { LONG } from '../../support/long.mjs';
import { HANG, shop } from './shop.mjs';

/** @param {import('node:test').TestContext} t */
async function fleet(t) {
  /** @type {Set<import('node:child_process').ChildProcess>} */
  const running = new Set();
  t.after(() => running.forEach(child => child.kill('SIGKILL')));
  const p = await shop(t);
  const start = async (/** @type {string[]} */ ...flags) => {
    const child = spawn('rowbell-relay', flags, { env: { ...p.env, DATABASE_URL: p.urlOf('relay') }, stdio: ['ignore', 'ignore', 'pipe'] });
    running.add(child.once('exit', () => running.delete(child)));
    await new Promise((resolve, reject) => {
      createInterface(child.stderr).on('line', line => line.includes('relay_started') && resolve(null)).on('close', () => reject(new Error('it ended')));
    });
    return child;
  };
  return { ...p, start };
}

test('relays: 200 kills lose no timer and double none (G9, G10)', { ...HANG, ...LONG }, async t => {
  const { app, admin, session, start } = await fleet(t);
  await app(`select rowbell.add_worker('all', '{due}', 'a')`);
  await app(`select rowbell.add_schedule('s' || i, '${YEARLY}', 'due', scope => 'a', catch_up => 20) from generate_series(1, 10) i`);
  await admin(`update rowbell.timers set planned_at = planned_at - interval '20 years', due_at = due_at - interval '20 years'`);
  /** @type {string[]} */
  const cancelled = [];
  let kills = 0, set = 0;
  await Promise.all([0, 1, 2].map(async () => {
    const writer = await session('shop');
    while (kills < 200) {
      kills++;
      const first = (set += 50) - 49;
      await writer(`select rowbell.record_at(now() + i % 5 * interval '20 ms', 'due', i::text, scope => 'a', key => i::text)
                      from generate_series($1::int, $1 + 49) i`, [first]);
      const child = await start();
      // Each round trip moves the kill to another moment of the relay's step.
      for (let i = 0; i < (first / 50) % 8; i++) {
        if (await writer.one(`select rowbell.cancel_timer(key => $1, scope => 'a')`, [String(first + i)])) cancelled.push(String(first + i));
      }
      child.kill('SIGKILL');
      await once(child, 'exit');
    }
  }));
  assert.ok(await admin.one('select count(*) > 200 from rowbell.events'), 'the relays that were killed did the work');
  // A running relay rests between its steps, the longer the busier the machine is. With --once, it does not.
  await once(await start('--once'), 'exit');
  await start();
  await until('all have fired', () => admin.one(`select not exists (select from rowbell.timers where cron is null or due_at < now())
                                                    and not exists (select from rowbell.events where fanned_out_at is null)`));
  const got = await admin(`select e.subject, e.data ->> 'planned_at' as run from rowbell.jobs j join rowbell.events e on e.seq = j.event_seq
                            where j.subscription_id = (select id from rowbell.subscriptions where name = 'all')`);
  assert.deepEqual([...got.filter(row => !row.run).map(row => row.subject), ...cancelled].map(Number).sort((a, b) => a - b),
    Array.from({ length: 10_000 }, (_, i) => i + 1));
  const runs = got.filter(row => row.run).map(row => row.subject + row.run);
  assert.deepEqual([runs.length, new Set(runs).size], [200, 200]);
});

test('relays: a timer is found although a later one is known, and also after a late commit', HANG, async t => {
  const { app, admin, session, start, subjects } = await fleet(t);
  await app(`select rowbell.record_at(now() + interval '1 day', 'due', 'tomorrow')`);
  const slow = await session('shop');
  await slow(`begin; select rowbell.record_at(now(), 'due', 'late')`);
  await start();
  await app(`select rowbell.record_at(now() + interval '3.2 s', 'due', 'soon', jsonb_build_object('at', now() + interval '3.2 s'))`);
  await until('the sooner timer', async () => (await subjects()).length === 1);
  assert.equal(await admin.one(`select occurred_at >= (data ->> 'at')::timestamptz from rowbell.events`), true, 'never early');
  await slow('commit');
  await until('the late timer', async () => (await subjects()).length === 2);
  assert.deepEqual(await subjects(), ['soon', 'late']);
});

test('relays: a sweep finds timers among many that vacuum cannot remove', { ...HANG, ...LONG }, async t => {
  const { app, admin, session, start, subjects } = await fleet(t);
  const [dump, slow] = await Promise.all([session(), session()]);
  await app(`select rowbell.record_at(now(), 'due', 'first')`);
  const copies = (/** @type {string} */ ages) => `insert into rowbell.timers (planned_at, due_at, owner, type, subject, data)
    select at, at, owner, type, 'old', data from rowbell.timers, generate_series(${ages}) age, date_trunc('second', now() - age * interval '1 s') at`;
  // Only the steps of a sweep have an upper bound. An ordinary round must not do their work.
  await admin(`create table swept (fired int);
    alter function rowbell.timers_step rename to real_step;
    create function rowbell.timers_step(lowest bigint, highest bigint, resume bigint, most int, thorough boolean)
    returns table (fired int, failed int, error text, resume_at bigint, first_second bigint, seek_ms float8, entries bigint)
    language sql security definer as $$
      with step as (select * from rowbell.real_step(lowest, highest, resume, most, thorough)),
           noted as (insert into public.swept select fired from step where highest < 1e11 and fired > 0)
      table step $$;
    alter table swept owner to rowbell_owner;
    alter function rowbell.timers_step owner to rowbell_owner`);
  await dump('begin isolation level repeatable read; select');
  await slow(`begin; ${copies('100, 120000, 2000')}`);
  await admin(`${copies('1, 120000')}; delete from rowbell.timers where subject = 'old'`);
  await start();
  await until('the first timer', async () => (await subjects()).length === 1);
  await slow('commit');
  // If the first sweep began before the commit, the next may come a minute after its end.
  await until('the old timers', async () => (await subjects()).length === 61, 5);
  assert.equal(await admin.one('select sum(fired)::int from swept'), 60);
});

test('relays: one that does not poll wakes for a timer that it knows, and --once fires what is due', { ...HANG, ...LONG }, async t => {
  const { app, admin, start, exits } = await fleet(t);
  const fanned = () => admin.one('select count(fanned_out_at)::int from rowbell.events');
  await app(`select rowbell.record_at(now(), 'due', 's', scope => 's' || i % 7) from generate_series(1, 450) i`);
  await exits(0, 'deliver');
  assert.equal(await fanned(), 450);
  await app(`select rowbell.record_at(now() + interval '2.5 s', 'due', 's')`);
  await start('--poll', '0s', '--sweep', '1h');
  await until('its event', async () => await fanned() === 451);
});

test('relays: the gauges show overdue and failing timers, and events flow while timers cannot be read', { ...HANG, ...LONG }, async t => {
  const { app, admin, start, age, exits } = await fleet(t);
  await app(`select rowbell.record_at(now(), 'due', 's', key => k) from unnest('{held,bad,good}'::text[]) k`);
  await age('10 minutes');
  await admin(`update rowbell.timers set owner = 'nobody' where key = 'bad'`);
  await app(`begin; select rowbell.cancel_timer(key => 'held')`);
  const port = await freePort();
  await start('--admin-listen', `127.0.0.1:${port}`);
  const metrics = async () => (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  await until('the gauges', async () => /^rowbell_timers_failing 1$/m.test(await metrics()));
  const text = await metrics();
  for (const line of [/^rowbell_timers_due 1$/m, /^rowbell_timers_overdue_seconds 6\d\d$/m, /^rowbell_timers_fired_total 1$/m]) assert.match(text, line);
  const status = JSON.parse((await exits(0, 'status', '--json')).out);
  assert.deepEqual([status.timers_due, status.timers_failing, status.timers_overdue_seconds >= 600], [1, 1, true]);
  await app('rollback');

  await admin('revoke execute on function rowbell.timers_step from rowbell_relay');
  await until('a step that fails', async () => /^rowbell_timer_errors_total ([2-9]|\d\d)/m.test(await metrics()));
  await app(`select rowbell.record('due', 'flows')`);
  await until('the event', () => admin.one(`select fanned_out_at is not null from rowbell.events where subject = 'flows'`));
});

test('relays: a timer fires behind a crowd that is locked', { ...HANG, ...LONG }, async t => {
  const { admin, session, start, subjects } = await fleet(t);
  const fill = (/** @type {number} */ count, /** @type {string} */ seconds) => admin(`
    insert into rowbell.timers (planned_at, due_at, owner, type, data)
    select now(), '2020-01-01 00:00:${seconds}Z', 'shop', 'due', '{}' from generate_series(1, ${count})`);
  await fill(1500, '00.1');
  await (await session())('begin; delete from rowbell.timers');
  await start();
  for (const count of [1, 2]) {
    await fill(1, '00.9');
    await until('the timer', async () => (await subjects()).length === count, 5);
  }
});
