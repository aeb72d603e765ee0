// What only the worker in Node has. scenarios.test.mjs has the rules of all workers.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import pg from 'pg';
import oldestPg from 'pg-oldest';
import { PermanentError, Postpone, runJobs, startWorker } from '../../../client/worker.js';
import { borrow, complete } from '../../../client/worker_database.js';
import { endingIn } from '../../../client/worker_text.js';
import { psql, root, until } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { ATTEMPTS, ERRORS, HANG, JOBS, numbers, queue } from './queue.mjs';

const HOUR_MS = 3_600_000;
const GREETINGS = 'select count(*)::int from greetings';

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

const greet = job => job.transaction(client => client.query('insert into greetings values ($1)', [job.subject]));

test('library: integers are exact, whatever parsers the pool has', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(['a'], '{"big": 9007199254740993, "low": [-123456789012345678901], "safe": 9007199254740991, "part": 0.12345678901234567891, '
    + '"text": "\\"9007199254740993\\\\", "9007199254740993": 1}');
  let data;
  work(q, { mail: job => (data = job.data) }, {}, { types: { getTypeParser: () => () => 'the parser of the application' } });
  await q.untilIs(ATTEMPTS, 'delivered');
  assert.deepEqual(data, { big: 9007199254740993n, low: [-123456789012345678901n], safe: 9007199254740991, part: 0.12345678901234568,
    text: '"9007199254740993\\', '9007199254740993': 1 });
});

test('library: runJobs works under autocommit, and a handler cannot keep its client', { ...HANG, ...LONG }, async t => {
  const q = await queue(t), db = new pg.Client(q.url);
  await db.connect();
  q.atEnd(() => db.end());
  const record = () => db.query(`select rowbell.record('mail', 'a', '{}', 't')`);
  await record();
  assert.deepEqual([(await runJobs(db, 'w', { mail: greet })).length, await q.value(GREETINGS)], [1, 1]);
  await record();
  let kept;
  await assert.rejects(runJobs(db, 'w', { mail: job => job.transaction(client => (kept = client).query({ text: 'commit' })) }), /is refused/);
  await assert.rejects(kept.query('select'), /job.transaction/);
  assert.match((await new Promise(resolve => kept.query('select', resolve))).message, /job.transaction/);
  await assert.rejects(runJobs(db, 'w', { mail: greet }, { database: 'shop' }), /this database is/);
  await assert.rejects(runJobs(new pg.Pool(), 'w', { mail: greet }), /not a pool/);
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
    [Object.assign(Object.create(null), { code: 7n }), '{ code: 7n }'],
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

test('library: handlers that never wait still let results be stored', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(numbers(20));
  const stored = [];
  work(q, { mail: () => stored.push(Number(q.sql('select count(*) from rowbell.attempts'))) && q.sql('select pg_sleep(0.02)') }, { prefetch: 100 });
  await q.untilIs(JOBS, null);
  assert.ok(stored.at(-1) > 0, stored.join());
});

test('library: a transaction that the handler does not await still decides, and a stop leaves the pool as it was', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(['1']);
  const { errors, pool, stop } = work(q, { mail: job => void greet(job) }, {}, { max: 1 });
  await q.untilIs(ATTEMPTS, 'delivered');
  await stop();
  assert.deepEqual([await q.value(GREETINGS), errors, pool.listenerCount('error')], [1, [], 0]);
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

test('library: only the owner of a subscription learns that a job is alone', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(['1']);
  await q.rows('update rowbell.jobs set lost = 3');
  const token = await q.value(`select token from rowbell.worker_fetch('w')`);
  assert.equal(await q.value('select rowbell.worker_alone($1)', [token]), true);
  const asStranger = `create role stranger in role rowbell_app; set role stranger; select rowbell.worker_alone('${token}')`;
  assert.equal(psql(q.superuserUrl, asStranger), 'f');
});

test('library: a handler that blocks beyond its timeout finishes nothing, and a hung one gives its client back', { ...HANG, ...LONG }, async t => {
  for (const driver of [pg, oldestPg]) {
    const q = await queue(t), block = () => q.sql('select pg_sleep(0.4)');
    const ways = [block, job => job.transaction(block), job => job.transaction(client => client.query('select pg_sleep(3600)'))];
    await q.add(numbers(ways.length));
    const { pool, stop } = work(q, { mail: job => ways[job.subject - 1](job) }, { timeoutMs: 300 }, { max: 1 }, driver);
    await q.untilIs(ATTEMPTS, 'failed failed failed');
    await pool.query('select');
    await stop();
  }
});

test('library: it finds the statements that end a transaction', () => {
  for (const [ending, texts] of Object.entries(JSON.parse(readFileSync(`${root}tests/schema/workers/endings.json`, 'utf8')))) {
    for (const text of texts) assert.equal(endingIn(text) ?? 'none', ending, text);
  }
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
