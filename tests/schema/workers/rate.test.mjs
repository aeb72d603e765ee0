// The rate of workers (schema/jobs/permits.sql). Where a count depends on the time, the test passes its own clock.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { runJobs } from '../../../client/worker.js';
import { until } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { tenantQueue } from './tenants.mjs';

const SLOWEST = { rate: 0.0001 };
const SECONDS = `select date_part('epoch', clock_timestamp())`;

/** Takes up to qty permits at each of these times, in seconds since 1970. Returns how many each fetch got. */
const takeAt = (rows, rate, times, qty = 1000) => rows(`
  select (select cardinality(p.places) from rowbell.permits_lock(s.id, $1, $3, to_timestamp(at)) p,
                                            rowbell.permits_use(p.places, p.numbers, $3, to_timestamp(at)))
    from rowbell.subscriptions s, unnest($2::float8[]) at where s.name = 'w'`, [rate, times, qty]);
const every = (seconds, count, first = 1e9) => Array.from({ length: count }, (_, i) => first + i * seconds);
const sum = counts => counts.reduce((total, count) => total + count);

test('the rate holds for all workers together', async t => {
  const q = await tenantQueue(t, { rate: 100 });
  await q.add(200, 'n');
  const began = await q.value(SECONDS);
  let ran = 0;
  await Promise.all([1, 7, 50].map(async qty => {
    const rows = await q.session();
    await until('all jobs have run', async () => {
      const { length } = await q.work(qty, rows);
      return (ran += length) === 200;
    });
  }));
  assert.ok(await q.value(SECONDS) - began >= 0.99);
});

test('workers that sleep for a second reach each rate, and eager ones do not exceed it', LONG, async t => {
  const q = await tenantQueue(t, SLOWEST);
  await q.add(200, 'n');
  for (const rate of [0.05, 0.3, 0.9, 1, 1.5, 2.5, 33.3, 150]) {
    for (const sleep of [1.005, 0.37]) {
      await q.rows('select rowbell.permits_reset()');
      const started = sum(await takeAt(q.rows, rate, every(sleep, 101))), due = rate * sleep * 100;
      assert.ok(started >= 0.99 * due && started <= due + rate + 1, `${started} jobs at ${rate}/s, fetched every ${sleep} s`);
    }
  }
});

test('a slow rate starts a job at once, and keeps the distance to the next', LONG, async t => {
  const q = await tenantQueue(t, SLOWEST);
  await q.add(5, 'n');
  assert.deepEqual(await takeAt(q.rows, 1 / 60, [6059, 6061, 6117, 6118.5, 6121, 9000, 9001]), [1, 0, 0, 1, 0, 1, 0]);
});

test('an open fetch keeps only the permits that it has used', LONG, async t => {
  const q = await tenantQueue(t, SLOWEST);
  const [open, other] = [await q.session(), await q.session()];
  await open('begin');
  assert.deepEqual(await takeAt(open, 10, [1000]), [0]); // there are no jobs
  await q.add(20, 'n');
  assert.deepEqual(await takeAt(open, 10, [1000], 4), [4]);
  assert.deepEqual(await takeAt(other, 10, [1000, 1001, 1002]), [6, 10, 10]);
  await other(`select rowbell.set_worker('w', '{"rate": 5}')`);
});

test('a fetch reads few permits while vacuum is held back', LONG, async t => {
  const q = await tenantQueue(t, { rate: 32 });
  await q.add(40, 'n');
  const snapshot = await q.session();
  await snapshot('begin isolation level repeatable read');
  await snapshot('select 1');
  await takeAt(q.rows, 32, every(1, 320));
  assert.ok(await q.entriesRead('rowbell.permits') < 10);
});

test('worker_has_jobs tells a used rate from an empty queue, and runJobs does not wait for the rate', LONG, async t => {
  const q = await tenantQueue(t, { ...SLOWEST, ordered: true });
  const hasJobs = () => q.value(`select rowbell.worker_has_jobs('w')`);
  await q.add(4, 'n');
  assert.deepEqual([await q.next(5), await q.next(5), await hasJobs()], ['1', '', true]);
  const client = new pg.Client(q.url);
  await client.connect();
  q.atEnd(() => client.end());
  for (const statement of ['begin', 'rollback']) {
    await client.query(statement);
    assert.equal((await runJobs(client, 'w', { mail() {} })).length, 3);
  }
  assert.equal(await hasJobs(), false);
});

test('a queue is late only if its workers leave the rate unused', LONG, async t => {
  const q = await tenantQueue(t, SLOWEST);
  await q.add(5, 'n');
  await q.rows(`update rowbell.events set occurred_at = now() - interval '5 minutes'`);
  const findings = () => q.rows(`select problem from rowbell.doctor() where problem in ('backlog', 'waits for its rate')`);
  assert.deepEqual(await findings(), ['backlog']);
  await q.work(1);
  assert.deepEqual(await findings(), ['waits for its rate']);
  assert.equal(await q.value(`select oldest_due_seconds::int from rowbell.lane_backlog(100) where lane = 'worker'`), 0);
});
