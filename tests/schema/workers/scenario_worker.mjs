// The worker of scenarios.test.mjs in Node. That file says what it must do.
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { createInterface } from 'node:readline';
import pg from 'pg';
import { PermanentError, Postpone, runJobs, startWorker } from '../../../client/worker.js';

const { url, types, dieAt, logs, binary, poolSize, inTest, ...options } = JSON.parse(process.argv[2]);
const say = event => writeSync(1, `${JSON.stringify(event)}\n`);
let open;
const opened = new Promise(resolve => (open = resolve));
let writes = 0;

async function hold(job) {
  say({ held: job.subject });
  await Promise.race([opened, once(job.signal, 'abort')]);
  if (job.signal.aborted) say({ aborted: job.subject });
}

const greet = (job, then) => job.transaction(async client => {
  await client.query('insert into greetings values ($1)', [job.subject]);
  if (++writes === dieAt) process.kill(process.pid, 'SIGKILL');
  await then?.(client);
});
const fail = () => Promise.reject(new Error('no\0\ud800'));

const never = job => new Promise(() => say({ held: job.subject }));
const block = ms => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const ignore = () => {};

/** It ignores its abort, and goes on when the test says so. */
async function late(job) {
  await greet(job, async client => {
    say({ held: job.subject });
    await opened;
    await client.query('commit').catch(ignore);
    await client.query(`insert into greetings values ('late')`).catch(ignore);
  }).catch(() => greet(job)).catch(ignore);
  say({ aborted: job.subject });
}

const ways = {
  hold,
  never,
  late,
  greet_never: job => greet(job, () => never(job)),
  never_after: job => greet(job).then(() => never(job)),
  greet_block: job => greet(job, () => block(Infinity)),
  greet_sql: job => greet(job, async client => {
    for (const statement of job.data) await client.query(statement).catch(ignore);
  }),
  quote: job => Promise.reject(new Error('no', { cause: new Error(job.data) })),
  last: job => Promise.reject(new Error(`last: ${job.isLastAttempt}`)),
  request: job => {
    const request = { _header: 'GET / HTTP/1.1\r\nX-Own: Hidden', headers: { 'x-own': 'Hidden' } }; // as axios has it
    throw Object.assign(new Error(job.data, { cause: { status: 502, config: request, error: { reason: 'nested' } } }), { code: 'ERR_BAD_RESPONSE', request });
  },
  fail,
  postpone: () => Promise.reject(new Postpone(7 * 86_400_000, 'not yet')),
  permanent: () => Promise.reject(new PermanentError('never')),
  greet,
  greet_hold: job => greet(job, () => hold(job)),
  greet_fail: job => greet(job, fail),
  greet_killed: job => greet(job, client => client.query('select pg_terminate_backend(pg_backend_pid())')),
  swallowed: job => greet(job, client => client.query('select 1 / 0')).catch(() => {}),
  repeated: job => greet(job, fail).catch(() => greet(job)),
  late_error: job => greet(job).then(fail),
  twice: job => greet(job).then(() => greet(job)),
  crash: () => new Promise(() => setTimeout(process.exit, 200, 9)), // time for a fetch that must not come
};

const handler = name => job => {
  say({ job: { ...job, data: undefined, isLastAttempt: undefined, handler: name, timestamp: job.timestamp.getTime() } });
  return ways[job.subject.split(' ')[0]]?.(job);
};
const onError = logs ? undefined : error => say({ error: error.message });
const pool = new pg.Pool({ connectionString: url, binary, max: poolSize });
const handlers = Object.fromEntries(types.map(type => [type, handler(type)]));

if (inTest) {
  const db = await pool.connect();
  await db.query('begin');
  for (const { subject, data } of inTest) {
    await db.query(`select rowbell.record('mail', $1, $2, 't')`, [subject, JSON.stringify(data)]);
    say({ tested: await runJobs(db, 'w', handlers).then(jobs => jobs.map(job => job.subject), error => error.message) });
  }
  say({ tested: (await db.query('select email from greetings')).rows.map(row => row.email) });
  await db.query('rollback');
  process.exit(0);
}

const worker = startWorker(pool, 'w', handlers, { ...options, onError });
createInterface(process.stdin).on('line', line => (line === 'open' ? open() : worker.stop({ graceMs: Number(line) }).catch(() => {})));
await worker.done;
process.exit(0);
