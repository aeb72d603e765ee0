// The option fair (schema/jobs/turns.sql). No housekeeper runs unless a test says so, because it would hide a missing turn.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { psql } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { poolerStart } from './queue.mjs';
import { tenantQueue } from './tenants.mjs';

const FAIR = { fair: true };
const TURNS = 'select count(*)::int from rowbell.turns';
const PROMOTE = `select rowbell.jobs_promote(array(select ctid from rowbell.jobs_waiting where state = 'waiting'))`;

test('G7: 1,000 tenants take turns with one that has a backlog', async t => {
  const q = await tenantQueue(t, FAIR);
  await q.add(1500, `'big'`);
  await q.add(2000, 'n % 1000');
  const ran = [];
  for (const qty of [1, 7, 995, 1000]) ran.push(...await q.work(qty));
  assert.equal(new Set(ran.slice(1, 1002)).size, 1001);
  assert.equal(new Set(ran.slice(1002)).size, 1001);
  assert.deepEqual(await q.work(1000), Array(1000).fill('big'));
});

test('turns hold for short sessions through a pooler, and events without a scope are one tenant', LONG, async t => {
  const q = await tenantQueue(t, { ...FAIR, max_in_flight: 10, rate: 1000, coalesce: true });
  for (const scope of [`'a'`, 'null', `'b'`]) await q.add(20, scope);
  const url = await poolerStart(q);
  const ran = Array.from({ length: 7 }, () => psql(url, `select coalesce(scope, '-') from rowbell.worker_fetch('w')`));
  assert.equal(ran.join(''), 'aa-ba-b');
});

test('the option applies to the backlog that exists, also after a pause, and leaves nothing behind', LONG, async t => {
  const q = await tenantQueue(t, {});
  await q.add(5100, `'a'`);
  await q.add(20, `'b'`);
  assert.equal(await q.next(2), 'aa');
  q.sh('rowbell subscription pause w; rowbell subscription set w --fair');
  await q.add(20, `'c'`);
  q.sh('rowbell subscription resume w');
  assert.equal(await q.next(4) + await q.next(3), 'aabcabc');
  q.sh('rowbell subscription set w --unset fair');
  assert.equal(await q.next(4), 'aaaa');
  await q.set(FAIR);
  assert.match(await q.next(4), /bc/);
  q.sh('rowbell subscription remove w');
  q.start('rowbell-dispatcher', []);
  await q.untilIs(`select (${TURNS}) + count(*)::int from rowbell.fair_queues`, 0);
});

test('a job gets a turn in each way that makes it ready', LONG, async t => {
  const q = await tenantQueue(t, FAIR);
  await q.add(500, `'a'`);
  const since = await q.value('select now()::text');
  await q.add(1, `'b'`);
  const fetchSmall = async way => {
    const job = await q.rows(`select token, id from rowbell.worker_fetch('w', 4, '1 hour') where scope = 'b'`);
    assert.equal(job.length, 2, way);
    return job;
  };
  const COMPLETE = 'select rowbell.worker_complete(array[$1::uuid])';
  const [first, id] = await fetchSmall('fan-out');
  let token = first;
  for (const [way, [end, ...comeBack]] of Object.entries({
    retry: [`select rowbell.worker_fail($1, 'x')`, PROMOTE],
    requeue: [`select rowbell.worker_fail($1, 'x', final => true)`, `select rowbell.requeue_jobs('w')`],
    release: ['select rowbell.worker_release(array[$1::uuid])'],
    'expired lease': [`select rowbell.worker_extend(array[$1::uuid], '1 ms'), pg_sleep(0.002)`],
    replay: [COMPLETE, `select rowbell.replay('w', '${since}', again => true)`],
    'job retry': [COMPLETE, `select rowbell.retry_job('w', rowbell.event_seq('${id}'::uuid))`, PROMOTE],
    'timer and make_jobs': [COMPLETE, `select rowbell.record_at(now(), 'mail', 's', '{}', 'b')`, 'select rowbell.make_jobs(committed => true)'],
    backfill: [COMPLETE, `select rowbell.queue_direct(s, rowbell.direct_events(s, 'mail', '{s}', '{1}', scopes => '{b}'))
                            from rowbell.subscriptions s where name = 'w'`],
  })) {
    await q.rows(end, [token]);
    await q.tend(); // removes the former turn
    for (const statement of comeBack) await q.rows(statement);
    [token] = await fetchSmall(way);
  }
});

test('jobs without a turn, as from an older relay, run oldest first until the housekeeper has given them one', LONG, async t => {
  const q = await tenantQueue(t, FAIR);
  await q.add(20, `case when n <= 10 then 'a' else 'b' end`);
  await q.rows('delete from rowbell.turns');
  assert.equal(await q.next(2), 'aa');
  await q.tend();
  assert.equal(await q.next(4), 'abab');
  await q.rows('update rowbell.fair_queues set first_lap = 100, sampled_lap = 100'); // as if the turns had come too late
  await q.tend();
  assert.equal(await q.next(4), 'abab');
});

test('a large fetch leaves no turns to look past, and its jobs get new ones when they come back', LONG, async t => {
  const q = await tenantQueue(t, FAIR);
  await q.add(502, `case when n <= 500 then 'a' when n = 501 then 'b' else 'c' end`);
  const [b, c] = await q.rows(`select token from rowbell.worker_fetch('w', 202, '1 hour') where scope <> 'a' order by scope`);
  await q.tend();
  assert.equal(await q.value(TURNS), 301);
  await q.rows('select rowbell.worker_release(array[$1::uuid])', [b]);
  assert.equal(await q.next(3), 'aab');
  await q.rows(`select rowbell.worker_extend(array[$1::uuid], '1 ms'), pg_sleep(0.002)`, [c]);
  await q.tend();
  assert.equal(await q.next(3), 'aac');
});

test('a cancelled backlog does not delay the next job of its tenant', LONG, async t => {
  const q = await tenantQueue(t, FAIR);
  await q.add(100, `case when n <= 50 then 'a' else 'b' end`);
  await q.rows(`select rowbell.cancel_jobs('w', array(select seq from rowbell.events where scope = 'b'))`);
  await q.add(1, `'b'`);
  assert.equal(await q.next(3), 'aab');
});

test('an open fetch stops no other worker, and gives a new tenant no lead beyond its own jobs', LONG, async t => {
  const q = await tenantQueue(t, FAIR);
  const [open, other] = [await q.session(), await q.session()];
  await q.add(400, `'a'`);
  await q.work(20);
  await open('begin');
  await q.work(60, open);
  await q.work(100, other);
  await other('select rowbell.turns_tend()');
  await q.add(100, `'b'`);
  assert.match(await q.next(64, other), /^b{0,60}abab/);
  await open('rollback');
  assert.equal(await q.value(`select subject from rowbell.worker_fetch('w')`), '21');
});

test('a new tenant alternates with jobs that have come back', LONG, async t => {
  const q = await tenantQueue(t, FAIR);
  const fetch = `from rowbell.worker_fetch('w', 200)`;
  for (const [way, statements] of Object.entries({
    rollback: ['begin', `select ${fetch}`, 'rollback'],
    release: [`select rowbell.worker_release(array[token]) ${fetch}`],
    'one given back': [`select ${fetch}`, `select rowbell.worker_release(array[rowbell.worker_token(subscription_id, event_seq, lease_token)])
                                             from (select * from rowbell.jobs order by event_seq limit 1) j`],
    'retries in two steps': [`select rowbell.worker_fail(token, 'x') ${fetch}`, PROMOTE.replace('))', ' limit 60))'), 'select rowbell.turns_tend()', PROMOTE],
  })) {
    await q.rows('select rowbell.clear_events()');
    await q.add(300, `'a'`);
    for (const statement of statements) await q.rows(statement);
    await q.add(100, `'b'`);
    assert.equal(await q.next(201), `a${'ab'.repeat(100)}`, way);
  }
});

test('a fetch reads few turns while vacuum is held back', LONG, async t => {
  const q = await tenantQueue(t, FAIR);
  await q.add(3100, 'n % 3');
  const snapshot = await q.session();
  await snapshot('begin isolation level repeatable read');
  await snapshot('select 1');
  for (const qty of [1000, 1000, 1000, 1]) await q.work(qty);
  for (let step = 0; step < 3; step++) await q.tend(); // deletes the stale turns, samples the start, and raises it
  assert.ok(await q.entriesRead('rowbell.turns') < 20);
});

test('both options are exported and applied', LONG, async t => {
  const q = await tenantQueue(t, {});
  q.sh('rowbell subscription set w --fair --rate 30/m');
  assert.match(q.sh('rowbell subscription show w'), /\n +rate +0.5\n.*\n +fair +yes\n/s);
  q.sh(`file=$(mktemp); trap 'rm "$file"' EXIT; rowbell export >"$file"; rowbell subscription remove w; rowbell apply --file "$file"`);
  assert.deepEqual(await q.rows(`select settings, takes_turns from rowbell.subscriptions where name = 'w'`), [{ ...FAIR, rate: 0.5 }, true]);
});

for (const seed of [1, 2, 3]) {
  test(`G4, G7: story ${seed} of workers, repairs and changing options runs each job once, and ends fair`, LONG, async t => {
    let state = seed;
    const below = limit => (state = state * 48271 % 2147483647) % limit;
    const q = await tenantQueue(t, FAIR);
    const workers = [await q.session(), await q.session(), await q.session()];
    const ends = ['worker_complete(array[token])', 'worker_complete(array[token])', 'worker_release(array[token])',
      `worker_fail(token, 'x')`, `worker_extend(array[token], '1 ms')`];
    const fetchAtOnce = () => Promise.all(workers.map(async rows => {
      const fetch = `select rowbell.${ends[below(ends.length)]} from rowbell.worker_fetch('w', ${1 + below(30)})`;
      for (const statement of ['begin', fetch, below(4) ? 'commit' : 'rollback']) await rows(statement);
    }));
    const add = async (count, scope) => {
      await q.record(count, scope);
      await q.rows('select rowbell.make_jobs(committed => true)');
    };
    const setState = to => q.rows(`select rowbell.set_subscription_state('w', $1)`, [to]);
    const steps = [
      fetchAtOnce, fetchAtOnce, () => Promise.all([fetchAtOnce(), q.tend()]), () => q.rows(PROMOTE),
      () => add(1 + below(150), below(3)), () => Promise.all([fetchAtOnce(), add(50, `n * ${below(1000)} % 1000`)]),
      () => setState(below(3) ? 'active' : 'paused'),
      () => q.set({ fair: below(4) > 0, rate: [null, 0.5, 300][below(3)], max_in_flight: below(3) ? null : 20 }),
    ];
    for (let step = 0; step < 80; step++) await steps[below(steps.length)]();

    await q.set({ ...FAIR, rate: null, max_in_flight: null });
    await setState('active');
    await q.rows(`select rowbell.requeue_jobs('w')`);
    await q.rows(PROMOTE);
    await add(200, '0');
    await add(1, `'last'`);
    const ran = [];
    while (await q.value('select exists (table rowbell.job_states)')) ran.push(...await q.work(100));
    assert.ok(ran.slice(ran.indexOf('last')).filter(scope => scope === '0').length >= 198);
    assert.deepEqual(await q.rows(`select event_seq from rowbell.attempts where class = 'delivered' order by 1`),
      await q.rows('select seq from rowbell.events where scope is not null and subject ~ $1 order by 1', ['^[0-9]+$']));
  });
}
