// The options fair and ordered together. No housekeeper runs unless a test says so, because it would hide a missing turn.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { tenantQueue } from './tenants.mjs';

const BOTH = { fair: true, ordered: true };
const PROMOTE = `select rowbell.jobs_promote(array(select ctid from rowbell.jobs_waiting where state = 'waiting'))`;
const COMPLETE = 'select rowbell.worker_complete(array[$1::uuid])';

async function subjectQueue(t, options = BOTH) {
  const q = await tenantQueue(t, options);
  /** `scope` and `subject` are SQL expressions of n, which runs from 1 to count. The data is n. */
  const write = (count, scope, subject, rows = q.rows) =>
    rows(`select count(rowbell.record('mail', (${subject})::text, to_jsonb(n), (${scope})::text)) from generate_series(1, ${count}) n`);
  const put = async (count, scope, subject) => {
    await write(count, scope, subject);
    await q.add(0, 'null');
  };
  /** Leases jobs, and returns the data, the token and the seq of each one of the subject s. */
  const fetchS = (qty = 5) => q.rows(
    `select data, token, rowbell.event_seq(id) from rowbell.worker_fetch('w', $1, '1 hour') where subject = 's'`, [qty]);
  return { ...q, write, put, fetchS };
}

test('G7: a tenant passes the backlog of another, and its subject keeps its order', async t => {
  const q = await subjectQueue(t);
  await q.add(5000, `'a'`);
  await q.put(2, `'b'`, `'s'`);
  const [first, token, , ...others] = await q.fetchS();
  assert.deepEqual([first, others], [1, []]);
  assert.deepEqual(await q.fetchS(), []);
  await q.rows(COMPLETE, [token]);
  assert.equal((await q.fetchS(1))[0], 2);
});

test('a subject that has left a backlog runs in its order, in the turns of its new tenant', LONG, async t => {
  const q = await subjectQueue(t);
  await q.add(500, `'a'`);
  await q.put(5, `case when n <= 2 then 'a' else 'b' end`, `'s'`);
  for (const expected of [1, 2, 3, 4, 5]) {
    const jobs = await q.rows(`select jsonb_build_array(subject, data, token) from rowbell.worker_fetch('w', 10, '1 hour')`);
    assert.equal(jobs.length, 10);
    assert.deepEqual(jobs.filter(job => job[0] === 's').map(job => job[1]), [expected]);
    await q.rows(COMPLETE, [jobs.find(job => job[0] === 's')[2]]);
  }
});

test('a job that comes back in any way runs before the later ones of its subject', LONG, async t => {
  const q = await subjectQueue(t);
  const since = await q.value('select now()::text');
  await q.put(1, `'a'`, `'s'`);
  const [, first, seq] = await q.fetchS();
  let token = first;
  await q.add(2000, `'a'`);
  const FAIL = `select rowbell.worker_fail($1, 'x')`, state = to => `select rowbell.set_subscription_state('w', '${to}')`;
  for (const [way, [end, ...comeBack]] of Object.entries({
    retry: [FAIL, PROMOTE],
    requeue: [`select rowbell.worker_fail($1, 'x', final => true)`, `select rowbell.requeue_jobs('w')`],
    release: ['select rowbell.worker_release(array[$1::uuid])'],
    'expired lease': [`select rowbell.worker_extend(array[$1::uuid], '1 ms'), pg_sleep(0.002)`],
    'retry during a pause': [FAIL, state('paused'), `update rowbell.jobs_waiting set state = 'held', run_at = null where state = 'waiting'`, state('active')],
    'job retry': [COMPLETE, `select rowbell.retry_job('w', ${seq})`, PROMOTE],
    replay: [COMPLETE, `select rowbell.replay('w', '${since}', (select occurred_at + '1 us' from rowbell.events where seq = ${seq}), again => true)`],
  })) {
    await q.rows(end, [token]);
    await q.tend(); // removes the former turn
    for (const statement of comeBack) await q.rows(statement);
    await q.put(1, `'b'`, `'s'`);
    const jobs = await q.fetchS(20);
    assert.deepEqual(jobs.slice(2), [seq], way);
    token = jobs[1];
  }
  await q.rows(FAIL, [token]);
  assert.deepEqual(await q.fetchS(20), []);
  await q.tend(); // removes the turns of the blocked jobs
  await q.rows(`select rowbell.cancel_job('w', ${seq})`);
  assert.deepEqual((await q.fetchS()).slice(2), [await q.value(`select min(seq) from rowbell.events where scope = 'b'`)]);
});

test('after a change of the options, the oldest jobs run until each job has its turn', LONG, async t => {
  const q = await subjectQueue(t, { ordered: true });
  await q.add(300, `'a'`);
  const relay = await q.session();
  await q.write(1, `'a'`, `'s'`);
  await relay('begin');
  await relay('select rowbell.make_jobs(committed => true)'); // by the former options
  await q.set({ fair: true });
  for (let step = 0; step < 3; step++) await q.tend();
  await relay('commit');
  await q.put(2, `'b'`, `'s'`);
  assert.equal(await q.next(5), 'aaaaa');
  await q.untilIs(`select rowbell.turns_tend() is null and not exists (select from rowbell.fair_queues where unsorted_xact is not null)`, true);
  assert.deepEqual((await q.fetchS()).slice(2), [await q.value(`select min(seq) from rowbell.events where subject = 's'`)]);
});

test('a fetch reads few entries behind a backlog of one subject, and with 1,000 tenants', LONG, async t => {
  const q = await subjectQueue(t);
  await q.put(3000, `'a'`, `'s'`);
  await q.fetchS(1);
  await q.add(5000, 'n % 1000');
  for (const qty of [1000, 1000, 1000, 1000, 500, 1, 1]) await q.work(qty);
  for (const table of ['turns', 'jobs', 'jobs_waiting', 'events']) {
    const entries = await q.entriesRead(`rowbell.${table}`);
    assert.ok(entries < 60, `${entries} of ${table}`);
  }
  await q.work(1000);
  await q.work(1);
  assert.ok(await q.entriesRead('rowbell.jobs') < 60, 'the followers are blocked');
});

for (const seed of [1, 2, 3]) {
  test(`story ${seed} of workers, moves and failures runs each subject in its order, one job at a time`, LONG, async t => {
    let state = seed;
    const below = limit => (state = state * 48271 % 2147483647) % limit;
    const q = await subjectQueue(t);
    const workers = [await q.session(), await q.session(), await q.session()];
    const ends = [...Array(4).fill('worker_complete(array[$1::uuid])'), 'worker_release(array[$1::uuid])',
      `worker_fail($1, 'x')`, `worker_fail($1, 'x', final => true)`];
    const workAtOnce = (most = ends.length) => Promise.all(workers.map(async rows => {
      const jobs = await rows(`select jsonb_build_array(token, rowbell.event_seq(id)) from rowbell.worker_fetch('w', ${1 + below(120)}, '1 hour')`);
      assert.deepEqual(await rows(`select e.seq from rowbell.events e where e.seq = any ($1) and exists (
        select from rowbell.job_states j join rowbell.events b on b.seq = j.event_seq where b.subject = e.subject and b.seq < e.seq)`,
      [jobs.map(job => job[1])]), []);
      for (const [token] of jobs) await rows(`select rowbell.${ends[below(most)]}`, [token]);
    }));
    const add = async (count, scope, subjects) => {
      await q.write(count, scope, `n * ${1 + below(50)} % ${subjects}`);
      await q.rows('select rowbell.make_jobs(committed => true)');
    };
    const setState = to => q.rows(`select rowbell.set_subscription_state('w', $1)`, [to]);
    const repair = async () => {
      await q.rows(`select rowbell.requeue_jobs('w')`);
      await q.rows(PROMOTE);
    };
    const steps = [
      workAtOnce, workAtOnce, () => Promise.all([workAtOnce(), q.tend()]), () => Promise.all([workAtOnce(), repair()]),
      () => add(1 + below(150), below(3), 101), () => Promise.all([workAtOnce(), add(40, 'n % 7', 11)]),
      () => setState(below(3) ? 'active' : 'paused'), () => q.set({ fair: below(8) > 0 }),
    ];
    for (let step = 0; step < 50; step++) await steps[below(steps.length)]();

    await setState('active');
    await repair();
    for (let round = 0; await q.value('select exists (table rowbell.job_states)'); round++) {
      assert.ok(round < 500, 'jobs are stuck');
      await workAtOnce(1);
    }
  });
}

test('a job without a subject has its turn, also if another subscription gets its event', async t => {
  const q = await subjectQueue(t);
  await q.rows(`select rowbell.add_worker('v', '{mail}', all_scopes => true, options => $1)`, [BOTH]);
  const next = async (name, qty) => (await q.rows(
    `select scope from rowbell.worker_fetch($1, $2) where rowbell.worker_complete(array[token]) = '{}'`, [name, qty])).join('');
  await q.add(500, `'a'`);
  for (const [ahead, behind] of ['wv', 'vw']) {
    await next(ahead, 150);
    await q.put(1, `'b'`, 'null');
    assert.match(await next(ahead, 5), /b/, ahead);
    assert.match(await next(behind, 5), /b/, behind);
    await next(behind, 100);
  }
});
