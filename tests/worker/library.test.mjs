// rowbell/worker against a real server.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import pg from 'pg';
import oldestPg from 'pg-oldest';
import { PermanentError, Postpone, startWorker } from '../../client/worker.js';
import { borrow, complete } from '../../client/worker_database.js';
import { psql, root, until } from '../docs/world.mjs';
import { LONG } from '../support/long.mjs';
import { ATTEMPTS, ERRORS, HANG, JOBS, numbers, poolerStart, queue, serverStop } from './queue.mjs';

const HOUR_MS = 3_600_000;
const LISTENERS = `select count(*)::int from pg_stat_activity where datname = current_database() and state = 'idle' and query ~ 'worker_next'`;
const GREETINGS = 'select count(*)::int from greetings';
const LEASED = 'select count(lease_until)::int from rowbell.jobs';

function work(q, handlers, options = {}, poolOptions = {}, { Pool } = pg) {
  const pool = new Pool({ connectionString: q.url, ...poolOptions });
  const errors = [];
  const worker = startWorker(pool, 'w', handlers, { onError: error => errors.push(error), ...options });
  q.atEnd(async () => {
    await worker.stop({ graceMs: 0 }).catch(() => {});
    await pool.on('error', () => {}).end();
  });
  return { ...worker, pool, errors };
}

/** A handler that waits until the test lets it go, or it is aborted. */
function gate() {
  const jobs = [];
  let open;
  const opened = new Promise(resolve => (open = resolve));
  const handler = job => (jobs.push(job), Promise.race([opened, once(job.signal, 'abort')]));
  return { jobs, open, handler, reached: count => until(`${count} handlers have started`, () => jobs.length >= count) };
}

const greet = job => job.transaction(client => client.query('insert into greetings values ($1)', [job.subject]));

test('library: a handler gets the event of its type, with exact integers', HANG, async t => {
  const q = await queue(t);
  const data = '{"big": 9007199254740993, "low": [-123456789012345678901], "safe": 9007199254740991, "part": 0.12345678901234567891, '
    + '"text": "\\"9007199254740993\\\\", "9007199254740993": 1}';
  await q.add(['a'], data);
  await q.add(['b'], '[1]', 'other');
  const jobs = {};
  const types = { getTypeParser: () => () => 'the parser of the application' };
  work(q, { mail: job => (jobs.mail = job), '*': job => (jobs.rest = job) }, {}, { types, options: '-c DateStyle=German' });
  await q.untilIs(ATTEMPTS, 'delivered delivered');

  const [id, timestamp, json] = await q.rows(`select rowbell.event_id(occurred_at, seq), occurred_at, data::text from rowbell.events where subject = 'a'`);
  assert.deepEqual({ ...jobs.mail, transaction: null }, {
    id, type: 'mail', subject: 'a', scope: 't', timestamp, attempt: 1, json, transaction: null,
    data: { big: 9007199254740993n, low: [-123456789012345678901n], safe: 9007199254740991, part: 0.12345678901234568,
      text: '"9007199254740993\\', '9007199254740993': 1 },
  });
  assert.deepEqual([jobs.rest.type, jobs.rest.data], ['other', [1]]);
});

test('library: whatever a handler throws is stored, and decides what happens to the job', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  const circle = new Error('circle');
  circle.cause = circle;
  const revoked = Proxy.revocable({}, {});
  revoked.revoke();
  const thrown = [
    [new TypeError('a\0b\ud800c\n"d\\ \u{1f514}'), 'TypeError: a?b?c "d\\ \u{1f514}'],
    ['NULL', 'NULL'],
    [undefined, 'undefined'],
    [Object.assign(Object.create(null), { code: 7n }), '[Object: null prototype] { code: 7n }'],
    [new Error('fetch failed', { cause: new AggregateError([new Error('refused')]) }), 'Error: fetch failed; caused by AggregateError; caused by Error: refused'],
    [circle, Array(5).fill('Error: circle').join('; caused by ')],
    [revoked.proxy, 'the handler threw a value that cannot be printed'],
    ['x'.repeat(999) + '\u{1f514}', 'x'.repeat(999) + '?'],
    [new Postpone(7 * 24 * HOUR_MS, 'not yet'), 'not yet'],
    [new PermanentError('no such user'), 'PermanentError: no such user'],
  ];
  await q.add(numbers(thrown.length));
  await q.add(['x'], '{}', 'other');
  const { errors } = work(q, { mail(job) { throw thrown[job.subject - 1][0]; } }, { concurrency: 4 });
  await q.untilIs(ATTEMPTS, `${'failed '.repeat(8)}postponed failed failed`);
  assert.deepEqual(await q.rows(ERRORS), [...thrown.map(([, text]) => text), 'Error: rowbell: no handler for type other; add one, or one for "*"']);
  assert.equal(await q.value(JOBS), `${'waiting 1, '.repeat(9)}poisoned 1, waiting 1`);
  assert.deepEqual(await q.rows(`select uncounted from rowbell.jobs_waiting where run_at > now() + '167 h'`), [1]);
  assert.equal(errors.length, 10, 'all but the postponement');
});

test('library: concurrency and prefetch bound what runs and what is leased, and a stop gives the rest back', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(numbers(9));
  const { jobs, open, handler, reached } = gate();
  const { stop, errors, pool } = work(q, { mail: handler }, { concurrency: 2, prefetch: 3, leaseMs: 6000 });
  await reached(2);
  await q.untilIs(`select count(*)::int from rowbell.jobs where lease_until > to_timestamp(lease_token / 1e6) + '7 s'`, 5); // extended
  assert.equal(await q.value(LEASED), 5);

  const stopped = stop();
  await q.untilIs(LEASED, 2);
  assert.deepEqual(jobs.map(job => [job.subject, job.signal.aborted]), [['1', false], ['2', false]]);
  open();
  await stopped;
  assert.equal(await q.value(ATTEMPTS), 'delivered delivered');
  assert.equal(await q.value(JOBS), Array(7).fill('ready 0').join(', '));
  assert.deepEqual([errors, pool.listenerCount('error')], [[], 0]);
});

test('library: after the grace, a stop aborts handlers, and their early return completes nothing', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(numbers(2));
  const { jobs, handler, reached } = gate();
  const early = job => job.transaction(async client => {
    await client.query(`insert into greetings values ('half')`);
    await handler(job);
  });
  const { stop } = work(q, { mail: job => (job.subject === '1' ? handler(job) : early(job)) }, { concurrency: 2 });
  await reached(2);
  stop({ graceMs: HOUR_MS });
  await stop({ graceMs: 0 });
  assert.match(jobs[0].signal.reason.message, /stopping/);
  assert.deepEqual([await q.value(JOBS), await q.value(ATTEMPTS), await q.value(GREETINGS)], ['ready 0, ready 0', null, 0]);
});

test('library: a stop ends even if a handler never does, and leaves its job to the lease', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(['1']);
  let started = false;
  const { stop, errors } = work(q, { mail: () => new Promise(() => (started = true)) });
  await until('the handler has started', () => started);
  await stop({ graceMs: 0 });
  assert.match(errors[0].message, /stopped before every handler ended/);
  assert.equal(await q.value(LEASED), 1);
});

test('library: handlers that never wait still let results be stored', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(numbers(20));
  const stored = [];
  work(q, { mail: () => stored.push(Number(q.sql('select count(*) from rowbell.attempts'))) && q.sql('select pg_sleep(0.02)') }, { prefetch: 100 });
  await q.untilIs(JOBS, null);
  assert.ok(stored.at(-1) > 0, stored.join());
});

test('library: a handler that takes too long is aborted, and its attempt fails', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(['1']);
  work(q, { mail: gate().handler }, { timeoutMs: 50 });
  await q.untilIs(ERRORS, 'Error: rowbell: the handler did not finish within timeoutMs (50)');
  assert.equal(await q.value(JOBS), 'waiting 1');
});

test('library: a handler is aborted if another worker has its job, or the database does not answer', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  for (const fault of [`update rowbell.jobs set lease_token = 1, lease_until = now() + '1 h'`, 'select from rowbell.jobs for update']) {
    await q.add(['1']);
    const { jobs, handler, reached } = gate();
    const { stop } = work(q, { mail: handler }, { leaseMs: 2000 });
    await reached(1);
    await q.rows(fault.startsWith('select') ? 'begin' : 'select');
    await q.rows(fault);
    const stopped = stop({ graceMs: HOUR_MS });
    await until('the abort', () => jobs[0].signal.aborted);
    await q.rows('rollback');
    await stopped;
    assert.match(jobs[0].signal.reason.message, /the lease could not be extended/);
    assert.equal(await q.value(ATTEMPTS), null);
  }
});

test('library: a transaction commits with its job, or not at all', HANG, async t => {
  const q = await queue(t);
  await q.add(['taken', 'throws', 'killed', 'swallowed', 'repeated', 'forgotten', 'late error', 'twice']);
  const inserting = (job, then) => job.transaction(async client => {
    await client.query('insert into greetings values ($1)', [job.subject]);
    await then(client);
  });
  const ways = {
    taken: job => inserting(job, () => q.rows(`update rowbell.jobs set lease_token = 1, lease_until = now() + '1 h' where lease_token is not null`)),
    throws: job => inserting(job, () => Promise.reject(new Error('no'))),
    killed: job => inserting(job, client => q.rows('select pg_terminate_backend($1, 60000)', [client.processID])),
    swallowed: job => inserting(job, client => client.query('select 1 / 0')).catch(() => {}),
    repeated: job => ways.throws(job).catch(() => greet(job)),
    forgotten: job => void greet(job),
    'late error': job => greet(job).then(() => Promise.reject(new Error('after the commit'))),
    twice: job => greet(job).then(() => greet(job)),
  };
  const { errors, stop } = work(q, { mail: job => ways[job.subject](job) }, {}, { max: 1 });
  await q.untilIs(ATTEMPTS, 'failed failed failed delivered delivered delivered delivered');
  await stop();
  assert.deepEqual(await q.rows('select email from greetings'), ['repeated', 'forgotten', 'late error', 'twice']);
  assert.equal(errors[0].code, '55000');
  assert.deepEqual(errors.slice(-2).map(error => error.message), ['after the commit', 'rowbell: job.transaction completes the job, so it can be used only once']);
});

test('library: handlers that hold the whole pool do not stop fetches or extensions', { ...HANG, ...LONG }, async t => {
  for (const max of [1, 2]) {
    const q = await queue(t);
    await q.add(numbers(40));
    const { open, handler, reached } = gate();
    const { errors } = work(q, { mail: job => job.transaction(() => handler(job)) }, { concurrency: 5, prefetch: 10, leaseMs: 6000 }, { max });
    await reached(max);
    await q.untilIs(`select count(*)::int from rowbell.jobs where lease_until > to_timestamp(lease_token / 1e6) + '7 s'`, 15);
    open();
    await q.untilIs(ATTEMPTS, Array(40).fill('delivered').join(' '));
    assert.deepEqual(errors, []);
  }
});

test('library: a notification wakes it, also after its sessions were killed and the server has restarted', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  const { open, handler, reached } = gate();
  const mail = job => (job.subject === 'held' ? handler(job) : greet(job));
  const { errors, pool } = work(q, { mail }, { pollMs: HOUR_MS, leaseMs: HOUR_MS });
  const deliver = async count => {
    await q.untilIs(LISTENERS, 1);
    await q.add(['x']);
    await q.untilIs(GREETINGS, count);
  };
  await deliver(1);
  await until('the pool has an idle client', () => pool.idleCount === 1);
  await q.killSessions();
  await until('both are reported', () => errors.length >= 2);
  await deliver(2);

  await q.add(['held']);
  await reached(1);
  const serverStart = serverStop(q);
  try {
    open();
    await until('it finds no server', () => errors.some(error => error.code === 'ECONNREFUSED'));
  } finally {
    serverStart();
  }
  await q.untilIs(ATTEMPTS, 'delivered delivered delivered'); // the result has waited
  await deliver(3);
});

test('library: behind a transaction pooler it polls and leaves the sessions as they were; directUrl brings notifications back', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  const connectionString = await poolerStart(q);
  const polling = work(q, { mail: greet }, { concurrency: 4, prefetch: 8, pollMs: 50 }, { connectionString, max: 2 });
  await q.untilIs(LISTENERS, 1);
  await q.add(numbers(100));
  await q.untilIs(GREETINGS, 100);
  await polling.stop();
  const sessions = [await polling.pool.connect(), await polling.pool.connect()];
  const states = [];
  for (const session of sessions) {
    await session.query('begin');
    const { rows } = await session.query(`select array(select pg_listening_channels()) as channels, current_setting('statement_timeout') as timeout`);
    states.push(...rows);
  }
  for (const session of sessions) await session.query('commit').then(() => session.release());
  assert.deepEqual(states, Array(2).fill({ channels: [], timeout: '0' }));

  const listening = work(q, { mail: greet }, { pollMs: HOUR_MS, directUrl: q.url }, { connectionString });
  await q.untilIs(LISTENERS, 1);
  await q.add(['x']);
  await q.untilIs(GREETINGS, 101);
  assert.deepEqual([...polling.errors, ...listening.errors], []);
});

test('library: a directUrl to a transaction pooler leaves no setting there', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  const directUrl = await poolerStart(q);
  await q.add(['1']);
  const worker = work(q, { mail() {} }, { directUrl }, { connectionString: directUrl, max: 2 });
  await q.untilIs(ATTEMPTS, 'delivered');
  await worker.stop();
  const sessions = [await worker.pool.connect(), await worker.pool.connect()];
  const left = [];
  for (const session of sessions) {
    await session.query('begin');
    left.push(...(await session.query(`select name from pg_settings where source = 'session'`)).rows);
  }
  for (const session of sessions) await session.query('commit').then(() => session.release());
  assert.deepEqual(left, []);
});

test('library: its own connection gets the password and the hooks of the pool', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(['1']);
  const { hostname: host, port, username: user, password, pathname } = new URL(q.url);
  const onConnect = client => client.query(`set application_name = 'first'`);
  const { pool } = work(q, { mail() {} }, {}, { connectionString: undefined, host, port, user, password, database: pathname.slice(1), onConnect });
  pool.on('connect', client => client.query(`select set_config('application_name', current_setting('application_name') || ' second', false)`));
  await q.untilIs(ATTEMPTS, 'delivered');
  assert.equal(await q.value(`select count(*)::int from pg_stat_activity where application_name = 'first second'`), 1);
});

test('library: a directUrl without a password gets that of the pool', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  const { hostname: host, port, username: user, password: secret, pathname } = new URL(q.url);
  for (const driver of [pg, oldestPg]) {
    for (const [login, expected] of [[user, true], [`${user}:${secret}`, false], ['nobody', false]]) {
      const password = async () => secret;
      const given = [];
      class Client extends driver.Client {
        connect() {
          given.push(this.password);
          return login === 'nobody' ? Promise.reject(new Error('no such user')) : super.connect();
        }
      }
      const directUrl = `postgres://${login}@${host}:${port}${pathname}`;
      const settings = { connectionString: undefined, user, password, Client };
      const worker = work(q, { mail() {} }, { directUrl }, settings, driver);
      await until('it connects', () => given.length > 0);
      assert.equal(given[0] === password, expected, login);
      if (expected) await q.add(['1']).then(() => q.untilIs(JOBS, null));
      await worker.stop();
    }
  }
});

test('library: with the oldest pg that it allows, it gives up a silent connection', { ...HANG, ...LONG }, async t => {
  const manifest = folder => JSON.parse(readFileSync(`${root}${folder}/package.json`, 'utf8'));
  assert.equal(`>=${manifest('tests/node_modules/pg-oldest').version}`, `${manifest('client').peerDependencies.pg}.0`);
  const q = await queue(t);
  const silence = client => client.connection.stream.removeAllListeners('data');
  const { pool, errors } = work(q, { mail: greet }, {}, {}, oldestPg);
  await new Promise(resolve => pool.once('connect', client => resolve(silence(client))));
  await assert.rejects(borrow(pool, client => complete((silence(client), client), [])), /Query read timeout/);
  assert.equal(pool.totalCount, 0);
  await q.add(['1']);
  await q.untilIs(GREETINGS, 1);
  assert.match(errors[0].message, /Query read timeout/);
});

test('library: jobs share statements, and each runs once among several workers', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(numbers(3000));
  const seen = [];
  const workers = [{ concurrency: 10 }, { concurrency: 10, prefetch: 200 }].map(options => work(q, { mail: job => seen.push(job.subject) }, options));
  await q.untilIs(JOBS, null);
  assert.deepEqual(seen.sort(), numbers(3000).sort());
  assert.deepEqual(workers.flatMap(worker => worker.errors), []);
  const fetches = await q.value('select count(distinct started_at)::int from rowbell.attempts');
  assert.ok(fetches <= 600, `${fetches} fetches`);
});

test('library: prefetch keeps the order of a subject', { ...HANG, ...LONG }, async t => {
  const q = await queue(t, { ordered: true });
  await q.add(numbers(90).map(n => `s${n % 3}`));
  const seen = { s0: [], s1: [], s2: [] };
  work(q, { mail: job => seen[job.subject].push(job.id) }, { concurrency: 4, prefetch: 20, pollMs: HOUR_MS });
  await q.untilIs(JOBS, null);
  for (const subject in seen) {
    assert.deepEqual(seen[subject], await q.rows('select rowbell.event_id(occurred_at, seq) from rowbell.events where subject = $1 order by seq', [subject]));
  }
});

test('library: a job that ends the process is poisoned without the jobs beside it', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(numbers(4));
  // No handler ever ends beside the first job.
  const program = `
    import pg from 'pg';
    import { startWorker } from '../client/worker.js';
    const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
    let doomed = false;
    startWorker(pool, 'w', { async mail(job) {
      doomed ||= job.subject === '1';
      if (doomed) await pool.query('select pg_sleep(0.05)').then(() => process.exit(9));
    } }, { concurrency: 4, pollMs: 50 });`;
  const start = () => q.start(process.execPath, ['--input-type=module', '-e', program], { cwd: `${root}tests` });
  for (let crash = 0; crash < 6; crash++) {
    assert.equal(await start().ended, 9);
    await q.rows(`update rowbell.jobs set lease_until = now() where lease_until is not null`);
  }
  start();
  await q.untilIs(JOBS, 'poisoned 6');
  assert.equal(await q.value(`select count(*)::int from rowbell.attempts where class = 'delivered'`), 3);
});

test('library: only the owner of a subscription learns that a job is alone', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(['1']);
  await q.rows('update rowbell.jobs set lost = 3');
  const token = await q.value(`select token from rowbell.worker_fetch('w')`);
  assert.equal(await q.value('select rowbell.worker_alone($1)', [token]), true);
  const asStranger = `create role stranger in role rowbell_app; set role stranger; select rowbell.worker_alone('${token}')`;
  assert.equal(psql(q.superuserUrl, asStranger), 'f');
});

test('library: it stops by itself without its subscription or login, and stores the results that it holds', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(['1']);
  const { open, handler, reached } = gate();
  const { done } = work(q, { mail: handler });
  await reached(1);
  await q.rows(`update rowbell.subscriptions set name = 'renamed' where name = 'w'`);
  open();
  await assert.rejects(done, /has no worker subscription named 'w'/);
  assert.equal(await q.value(ATTEMPTS), 'delivered');
  await assert.rejects(work(q, { mail() {} }, {}, { connectionString: q.url.replace(/:[^:]*@/, ':wrong@') }).done, { code: '28P01' });
});

test('library: wrong arguments are refused at once', () => {
  const pool = new pg.Pool(), mail = () => {};
  for (const [message, ...given] of [
    [/must be a pg.Pool/, new pg.Client(), 'w', { mail }],
    [/name of a worker subscription/, pool, { mail }],
    [/needs handlers/, pool, 'w', mail],
    [/handler for mail is not a function/, pool, 'w', { mail: undefined }],
    [/posts.\* is a pattern/, pool, 'w', { 'posts.*': mail }],
    [/no option concurency/, pool, 'w', { mail }, { concurency: 2 }],
    [/concurrency must be a whole number from 1 to 10000, not string 2/, pool, 'w', { mail }, { concurrency: '2' }],
    [/leaseMs must be .* not number 60/, pool, 'w', { mail }, { leaseMs: 60 }],
  ]) assert.throws(() => startWorker(...given), message);
  for (const delay of [7 * 24 * HOUR_MS + 1, NaN, '1h', undefined]) assert.throws(() => new Postpone(delay), /from 0 to 604800000/);
  assert.equal(new Postpone(-5).delayMs, 0);
});
