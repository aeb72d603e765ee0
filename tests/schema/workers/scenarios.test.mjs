// The rules of a worker library. They run against that of Node, and as tests of tests/python and tests/go against the others.
//
// Each language has a program scenario_worker, which takes the worker's options as JSON. Its handler does what the first word
// of a job's subject says. It prints what happens as lines of JSON. A line `open` on its input lets the handlers go that
// hold, and a number stops it with that grace. With the option `inTest`, it records each of these events in one open
// transaction instead, and runs the jobs as an application's test does. It says their subjects or the error, and at last the greetings.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import pg from 'pg';
import { psql, root, until } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { ATTEMPTS, ERRORS, HANG, JOBS, PYTHON, numbers, poolerStart, pythonEnv, queue, serverStop, standbyPromote, switchboard } from './queue.mjs';

const LANGUAGE = process.env.ROWBELL_TEST_WORKER ?? 'node';
const isGo = LANGUAGE === 'go';
const PROGRAM = {
  node: [process.execPath, `${root}tests/schema/workers/scenario_worker.mjs`],
  python: [PYTHON, `${root}tests/python/scenario_worker.py`],
  go: [process.env.ROWBELL_TEST_GO_WORKER],
}[LANGUAGE];
const STYLES = LANGUAGE === 'python' ? [{}, { async: true }] : [{}]; // of handlers
// What differs in messages: a method's name, an error that is not valid Unicode, and the stored name of an error's class.
const TRANSACTION = isGo ? 'job.Transaction' : 'job.transaction';
const BROKEN_TEXT = isGo ? 'no\0\ufffd' : 'no\0\ud800';
const [ERROR, PERMANENT] = isGo ? ['', ''] : ['\\w*Error: ', 'PermanentError: '];

const SLOW = { ...HANG, ...LONG };
const HOUR_MS = 3_600_000;
const LEASE_MS = 30_000; // it is extended after 10 s, and over after 25 s
const LISTENERS = `select count(*)::int from pg_stat_activity where datname = current_database() and state = 'idle' and query ~ 'worker_(round|complete)'`;
const GREETINGS = 'select count(*)::int from greetings';
const LEASED = 'select count(lease_until)::int from rowbell.jobs';
const LOCKS = `select count(*)::int from pg_locks join pg_database d on d.oid = database
                where datname = current_database() and relation = 'greetings'::regclass`;
const TIMEOUTS = `select count(*)::int from rowbell.attempts where error ~ 'rowbell: the handler did not finish within timeout'`;
const TIMEOUT_MS = 5000; // enough for a good job on a busy machine
const TAKE_OVER = `update rowbell.jobs set lease_token = 1, lease_until = now() + '1 h' where lease_token is not null`;
const EXPIRE = `update rowbell.jobs set lease_until = now()
                 where ctid = any (array(select ctid from rowbell.jobs where lease_until is not null for update skip locked))`;

const subjects = (way, count) => numbers(count).map(n => `${way} ${n}`);

const countFetches = q => q.rows(`do $$ begin create sequence fetches; grant usage on fetches to public;
  execute replace(pg_get_functiondef('rowbell.worker_find'::regproc),
  E'\\nbegin\\n', E'\\nbegin perform nextval(''public.fetches'');\\n'); end $$`);

function work(q, options = {}) {
  const given = JSON.stringify({ url: q.url, types: ['mail'], ...options });
  const child = q.start(PROGRAM[0], [...PROGRAM.slice(1), given], { stdio: 'pipe', env: pythonEnv(q) });
  const seen = { job: [], held: [], aborted: [], error: [], tested: [] };
  createInterface(child.stdout).on('line', line => {
    const [[kind, value]] = Object.entries(JSON.parse(line));
    seen[kind].push(value);
  });
  const tell = line => child.stdin.write(`${line}\n`);
  const ended = once(child, 'close').then(() => child.ended); // with all of its output
  return {
    ...seen, child, ended, tell,
    holds: count => until(`${count} handlers hold`, () => assert.equal(child.exitCode, null, child.output) ?? seen.held.length >= count),
    async stop(graceMs = HOUR_MS) {
      tell(graceMs);
      assert.equal(await ended, 0, child.output);
    },
  };
}

test('scenario: a handler gets the event of its type, and its ending decides what happens to the job', HANG, async t => {
  const q = await queue(t);
  await q.add(['a', 'greet', 'fail', 'postpone', 'permanent'], '{"big": 9007199254740993, "text": "\u{1f514}"}');
  await q.add(['b'], '[1]', 'other');
  const worker = work(q, { url: `${q.url}?options=-c%20DateStyle%3DGerman`, types: ['mail', '*'] });
  await q.untilIs(ATTEMPTS, 'delivered delivered failed postponed failed delivered');
  await worker.stop();

  const [id, time, json] = await q.rows(`select rowbell.event_id(occurred_at, seq), occurred_at, data::text from rowbell.events where subject = 'a'`);
  assert.deepEqual(worker.job[0], { id, type: 'mail', subject: 'a', scope: 't', timestamp: time.getTime(), attempt: 1, json, handler: 'mail' });
  assert.deepEqual([worker.job[5].type, worker.job[5].handler], ['other', '*']);
  assert.match((await q.rows(ERRORS)).join('|'), new RegExp(`^${ERROR}no\\?\\?\\|not yet\\|${PERMANENT}never$`));
  assert.deepEqual([await q.value(JOBS), await q.value(GREETINGS)], ['waiting 1, waiting 1, poisoned 1', 1]);
  assert.deepEqual(await q.rows(`select uncounted from rowbell.jobs_waiting where run_at > now() + '167 h'`), [1]);
  assert.deepEqual(worker.error, [BROKEN_TEXT, 'never'], 'all but the postponement');
});

test('scenario: hints are followed at once while they bring jobs, and otherwise 50 times a second', SLOW, async t => {
  const HINT_MS = 20, FETCHES = 'select last_value::int from fetches';
  const q = await queue(t);
  await countFetches(q);
  const worker = work(q);
  q.start('rowbell-relay', ['--pace', '0s']);
  await q.untilIs(LISTENERS, 1);

  // A busy machine makes most jobs late, but a worker with a clock of its own would make all of them late.
  const GAP_MS = `select date_part('epoch', min(gap)) * 1000
    from (select started_at - lag(started_at) over (order by event_seq) as gap from rowbell.attempts) a`;
  for (let jobs = 1; ((await q.value(GAP_MS)) ?? Infinity) >= HINT_MS - 1; jobs++) {
    assert.ok(jobs < 1000, 'no job has followed another within 20 ms');
    await q.rows(`select rowbell.record('mail', 'a', '{}', 't')`);
    while (await q.value('select count(*)::int from rowbell.attempts') < jobs) assert.equal(worker.child.exitCode, null);
  }

  const began = performance.now(), before = await q.value(FETCHES);
  while (performance.now() < began + 1000) await q.rows(`select rowbell.jobs_hint(format('worker %s 0 /%s', id % 64, id))
    from rowbell.subscriptions where name = 'w'`);
  const fetches = await q.value(FETCHES) - before;
  assert.ok(fetches > 0 && fetches <= (performance.now() - began) / HINT_MS + 5, `${fetches} fetches`);
  await worker.stop();
});

test('scenario: it fetches neither for the hints of other subscriptions, nor again after a short batch', SLOW, async t => {
  const FETCHES = 'select last_value::int from fetches';
  const q = await queue(t);
  await countFetches(q);
  const worker = work(q, { concurrency: 5, pollMs: HOUR_MS, leaseMs: HOUR_MS });
  await q.untilIs(LISTENERS, 1);
  await q.add(['hold']);
  await worker.holds(1);
  worker.tell('open');
  await q.untilIs(ATTEMPTS, 'delivered');
  assert.equal(await q.value(FETCHES), 2);

  // Such hints still cause a fetch each second, which finds a subscription that was added anew.
  const began = performance.now();
  while (await q.value(FETCHES) < 5) {
    await q.rows(`select rowbell.jobs_hint(format('worker 0 0 /1%s,%s1', id, id)) from rowbell.subscriptions where name = 'w'`);
  }
  assert.ok(performance.now() - began > 1900, 'it has followed the hints');
  await worker.stop();
});

test('scenario: a transaction commits with its job, or not at all', SLOW, async t => {
  for (const style of STYLES) {
    const q = await queue(t);
    await q.add(['greet_hold', 'greet_fail', 'greet_killed', 'swallowed', 'repeated', 'late_error', 'twice']);
    await q.add(['x'], '{}', 'other');
    const worker = work(q, style);
    await worker.holds(1);
    await q.rows(TAKE_OVER);
    worker.tell('open');
    await q.untilIs(ATTEMPTS, 'failed failed failed delivered delivered delivered failed');
    await worker.stop();
    assert.deepEqual(await q.rows('select email from greetings'), ['repeated', 'late_error', 'twice']);
    assert.match(worker.error[0], /is stale/);
    assert.deepEqual(worker.error.slice(-3), [BROKEN_TEXT, `rowbell: ${TRANSACTION} completes the job, so it can be used only once`,
      'rowbell: no handler for type other; add one, or one for "*"']);
  }
});

test('scenario: concurrency and prefetch bound what is leased, leases are extended, and a stop gives the rest back', SLOW, async t => {
  const q = await queue(t);
  await q.add(subjects('hold', 9));
  const worker = work(q, { concurrency: 2, prefetch: 3, leaseMs: LEASE_MS });
  await worker.holds(2);
  await q.untilIs(`select count(*)::int from rowbell.jobs where lease_until > to_timestamp(lease_token / 1e6) + '39 s'`, 5);
  assert.equal(await q.value(LEASED), 5);

  worker.tell(HOUR_MS);
  await q.untilIs(LEASED, 2);
  worker.tell('open');
  assert.equal(await worker.ended, 0);
  assert.deepEqual([worker.held.sort(), worker.aborted, worker.error], [['hold 1', 'hold 2'], [], []]);
  assert.equal(await q.value(ATTEMPTS), 'delivered delivered');
  assert.equal(await q.value(JOBS), Array(7).fill('ready 0').join(', '));
});

test('scenario: handlers that hold the whole pool do not stop fetches or extensions', SLOW, async t => {
  await Promise.all([1, 2].map(async poolSize => {
    const q = await queue(t);
    await q.add(subjects('greet_hold', 40));
    const worker = work(q, { poolSize, concurrency: 5, prefetch: 10, leaseMs: LEASE_MS });
    await worker.holds(poolSize);
    await q.untilIs(`select count(*)::int from rowbell.jobs where lease_until > to_timestamp(lease_token / 1e6) + '39 s'`, 15);
    worker.tell('open');
    await q.untilIs(ATTEMPTS, Array(40).fill('delivered').join(' '));
    assert.deepEqual(worker.error, []);
  }));
});

test('scenario: a test runs jobs and their consequences inside its transaction, and is refused what a worker is', SLOW, async t => {
  const q = await queue(t);
  await q.rows(`create table once (n int unique deferrable initially deferred)`);
  await q.rows(`select rowbell.record('mail', 'greet committed', '{}', 't')`);
  const sending = statement => ({ subject: 'greet_sql', data: [statement] });
  const worker = work(q, { inTest: [
    sending(`select rowbell.record('mail', 'greet caused', '{}', 't')`),
    ...['postpone', 'permanent', 'greet_fail'].map(subject => ({ subject, data: {} })),
    ...['commit', 'rollback', 'insert into once values (1), (1)'].map(sending),
  ] });
  assert.equal(await worker.ended, 0, worker.child.output);
  const [caused, postponed, permanent, failed, commit, rollback, deferred, greetings] = worker.tested;
  assert.deepEqual([caused, postponed, permanent, failed], [['greet_sql', 'greet caused'], ['postpone'], 'never', BROKEN_TEXT]);
  assert.match([commit, rollback, deferred].join('|'), /^[^|]*is refused[^|]*\|[^|]*rolled back\|[^|]*duplicate key/);
  assert.deepEqual(greetings, ['greet_sql', 'greet caused']);
  assert.deepEqual([await q.value(GREETINGS), await q.value(JOBS), await q.value(ATTEMPTS)], [0, null, null]);
});

test('scenario: after the grace, a stop aborts handlers, and their early return completes nothing', SLOW, async t => {
  for (const style of STYLES) {
    const q = await queue(t);
    await q.add(['hold', 'greet_hold']);
    const worker = work(q, { concurrency: 2, ...style });
    await worker.holds(2);
    worker.tell(HOUR_MS);
    await worker.stop(0);
    assert.deepEqual(worker.aborted.sort(), ['greet_hold', 'hold']);
    assert.deepEqual([await q.value(JOBS), await q.value(ATTEMPTS), await q.value(GREETINGS)], ['ready 0, ready 0', null, 0]);
  }
});

test('scenario: a handler that takes too long fails, and the next job takes its place', HANG, async t => {
  const q = await queue(t);
  await q.add(['never', 'hold', 'never']);
  work(q, { timeoutMs: 50, leaseMs: HOUR_MS });
  await q.untilIs(TIMEOUTS, 3);
});

test('scenario: a timeout ends the transaction wherever it hangs, also behind a pooler, and a late handler changes nothing', SLOW, async t => {
  await Promise.all(STYLES.flatMap(style => [false, true].map(async pooled => {
    const q = await queue(t), url = pooled ? await poolerStart(q, 10) : q.url;
    await q.rows(`alter database ${q.env.PGDATABASE} set idle_in_transaction_session_timeout = '1 h'`); // so the worker must act
    await q.rows(`create table once (n int unique deferrable initially deferred)`);
    const bystander = new pg.Client(url);
    await bystander.connect();
    q.atEnd(() => bystander.end());
    await bystander.query('begin; select pg_advisory_xact_lock(1); insert into once values (1)');
    await q.add(['late', 'greet_never', 'never_after']);
    for (const statement of ['select pg_sleep(3600)', 'select pg_advisory_xact_lock(1)', 'insert into once values (1)']) {
      await q.add(['greet_sql'], JSON.stringify([statement]));
    }
    await q.add(['greet']);
    const worker = work(q, { url, concurrency: 6, timeoutMs: TIMEOUT_MS, leaseMs: HOUR_MS, ...style });
    const attempts = 'failed failed delivered failed failed failed delivered';
    await q.untilIs(ATTEMPTS, attempts);
    await q.untilIs(LOCKS, 0);
    await bystander.query('commit');
    worker.tell('open');
    await until('the late handler ends', () => worker.aborted.length > 0);
    assert.deepEqual([await q.value(ATTEMPTS), await q.value(TIMEOUTS)], [attempts, 5]);
    assert.deepEqual(await q.rows('select email from greetings order by 1'), ['greet', 'never_after']);
  })));
});

test('scenario: a stop ends the process and the transaction, even if a handler never ends', SLOW, async t => {
  const q = await queue(t);
  await q.add(['greet_sql'], '["select pg_sleep(3600)"]');
  const worker = work(q);
  await q.untilIs(`select count(*)::int from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'`, 1);
  await worker.stop(0);
  await q.untilIs(LOCKS, 0);
  assert.match(worker.error.at(-1), /stopped before every handler ended/);
  assert.equal(await q.value(LEASED), 1);
});

test('scenario: if hung handlers pile up or block the event loop, the process ends with an error', SLOW, async t => {
  const pileUp = async style => {
    const q = await queue(t);
    await q.add(subjects('never', 40));
    const worker = work(q, { concurrency: 5, prefetch: 5, timeoutMs: 500, ...style });
    assert.equal(await worker.ended, 1);
    assert.match(worker.error.join(), /the worker stops, because 1[5-9] aborted handlers do not end/);
    assert.deepEqual([await q.value(TIMEOUTS), await q.value(LEASED)], [worker.held.length, 0]);
  };
  const block = async style => {
    const q = await queue(t);
    await q.add(['greet_block', 'greet']);
    const worker = work(q, { timeoutMs: TIMEOUT_MS, ...style });
    await q.untilIs(LOCKS, 1);
    await q.untilIs(LOCKS, 0);
    assert.doesNotMatch(worker.child.output, /blocks the event loop/, 'the lock is released earlier');
    assert.notEqual(await worker.ended, 0);
    assert.match(worker.child.output, /blocks the event loop/);
    assert.match(await q.value(JOBS), /, ready 0$/);
  };
  await Promise.all([...STYLES.map(pileUp), isGo || block(STYLES.at(-1))]); // Go has no event loop
});

test('scenario: a handler cannot end its transaction, or write after trying to', SLOW, async t => {
  for (const style of STYLES) {
    const q = await queue(t), write = `insert into greetings values ('; commit')`;
    for (const statement of ['commit', 'select 1; END', 'rollback', 'savepoint a; rollback to a']) {
      await q.add(['greet_sql'], JSON.stringify([statement, write]));
    }
    work(q, style);
    await q.untilIs(ATTEMPTS, 'failed failed failed delivered');
    assert.match((await q.rows(ERRORS)).join('|'), /^([^|]*a commit inside job.[tT]ransaction is refused[^|]*\|){2}[^|]*rolled back$/);
    assert.equal(await q.value(GREETINGS), 2);
  }
});

test('scenario: it takes a URL of SQLAlchemy, and neither prints nor stores a password', SLOW, async t => {
  const q = await queue(t), { host } = new URL(q.url);
  await q.add(['quote'], JSON.stringify(`postgres://u:a@/Hidden@${host}/d password='a Hidden' ?sslpassword=Hidden&kept`));
  const worker = work(q, { url: isGo ? q.url : q.url.replace(/^\w+/, 'postgresql+asyncpg'), logs: true });
  let log = '';
  worker.child.stderr.on('data', bytes => (log += bytes));
  await q.untilIs(ATTEMPTS, 'failed');
  await worker.stop();
  for (const text of [log, await q.value(ERRORS)]) assert.ok(text.includes('***&kept') && !text.includes('Hidden'), text);

  for (const url of [`postgres://127.0.0.1:Hidden/x@${host}/d`, `postgres://127.0.0.1:${host.split(':')[1]}/Hidden@${host}/d`,
    `postgres://u:Hidden@[${host}/d`, `jdbc:postgresql://u:Hidden@${host}/d`, `postgres://u:Hidden%ff@${host}/d`]) {
    const refused = work(q, { [isGo ? 'directUrl' : 'url']: url, logs: true }); // in Go, the application reads the pool's URL
    assert.equal(await refused.ended, 1);
    assert.match(refused.child.output, isGo ? /DirectURL is invalid/ : /rowbell worker w:.*the URL of the database is invalid/s);
    assert.doesNotMatch(refused.child.output, /Hidden/);
  }
});

test('scenario: a handler is aborted if another worker has its job, or the database does not answer', SLOW, async t => {
  await Promise.all([[TAKE_OVER], ['begin', 'select from rowbell.jobs for update']].map(async fault => {
    const q = await queue(t);
    await q.add(['hold']);
    const worker = work(q, { leaseMs: LEASE_MS });
    await worker.holds(1);
    worker.tell(HOUR_MS);
    for (const statement of fault) await q.rows(statement);
    await until('the abort', () => q.rows('select').then(() => worker.aborted.length > 0)); // the pool would close an idle client
    await q.rows('rollback');
    assert.equal(await worker.ended, 0);
    assert.ok(worker.error.includes('rowbell: the lease could not be extended'), worker.error.join());
    assert.equal(await q.value(ATTEMPTS), null);
  }));
});

test('scenario: a notification wakes it, also after its sessions were killed and the server has restarted', SLOW, async t => {
  const q = await queue(t);
  const worker = work(q, { pollMs: HOUR_MS, leaseMs: HOUR_MS });
  const deliver = async count => {
    await q.untilIs(LISTENERS, 1);
    await q.add(['greet']);
    await q.untilIs(GREETINGS, count);
  };
  await deliver(1);
  await q.killSessions();
  await until('it is reported', () => worker.error.length > 0);
  await deliver(2);

  await q.add(['hold']);
  await worker.holds(1);
  const serverStart = serverStop(q);
  try {
    worker.tell('open');
    await until('it finds no server', () => worker.error.some(text => /refused/i.test(text)));
  } finally {
    serverStart();
  }
  await q.untilIs(ATTEMPTS, 'delivered delivered delivered'); // the result has waited
  await deliver(3);
});

test('scenario: in a failover it gives up the silent primary, and stores its results on the promoted standby', SLOW, async t => {
  const q = await queue(t), { url, switchTo } = await switchboard(q);
  await q.add(['hold']);
  const worker = work(q, { url, pollMs: HOUR_MS, leaseMs: HOUR_MS });
  await worker.holds(1);
  const promoted = await standbyPromote(q);
  switchTo(promoted);
  worker.tell('open');
  await until('the result is stored', () => psql(promoted, ATTEMPTS) === 'delivered');
  psql(promoted, `select rowbell.record('mail', 'greet', '{}', 't')`);
  assert.equal(await q.start('rowbell-relay', ['--once', '--database-url', promoted]).ended, 0);
  await until('the next job is done', () => psql(promoted, ATTEMPTS) === 'delivered delivered');
  await worker.stop();
  assert.deepEqual([worker.error.length, worker.job.length, await q.value(ATTEMPTS)], [1, 2, null], worker.error.join());
});

test('scenario: behind a transaction pooler it polls and leaves the sessions as they were; a directUrl brings notifications back', SLOW, async t => {
  const q = await queue(t), url = await poolerStart(q);
  /** What each of the pooler's two sessions has. */
  const sessionStates = async query => {
    const sessions = [new pg.Client(url), new pg.Client(url)], states = [];
    for (const session of sessions) {
      await session.connect();
      await session.query('begin');
      states.push(...(await session.query(query)).rows);
    }
    for (const session of sessions) await session.query('commit').then(() => session.end());
    return states;
  };
  const SETTINGS = `select name from pg_settings where source = 'session' and name not in ('application_name', 'client_encoding')`;

  const polling = work(q, { url, concurrency: 4, prefetch: 8, pollMs: 50 });
  await q.untilIs(`select (${LISTENERS}) > 0`, true);
  await q.add(subjects('greet', 40));
  await q.untilIs(GREETINGS, 40);
  await polling.stop();
  assert.deepEqual(await sessionStates(`${SETTINGS} union select pg_listening_channels() union select name from pg_prepared_statements`), []);

  const listening = work(q, { url, pollMs: HOUR_MS, directUrl: q.url });
  await q.untilIs(LISTENERS, 1);
  await q.add(['greet']);
  await q.untilIs(GREETINGS, 41);
  await listening.stop();

  await q.add(['greet']);
  const mistaken = work(q, { url, directUrl: url });
  await q.untilIs(GREETINGS, 42);
  await mistaken.stop();
  assert.deepEqual([await sessionStates(SETTINGS), polling.error, listening.error], [[], [], []]);
});

test('scenario: jobs share statements, and each runs once among several workers', SLOW, async t => {
  const q = await queue(t);
  await q.add(numbers(600));
  const workers = [work(q, { concurrency: 10 }), work(q, { concurrency: 10, prefetch: 200 })];
  await q.untilIs(JOBS, null);
  for (const worker of workers) await worker.stop();
  assert.deepEqual(workers.flatMap(worker => worker.job.map(job => job.subject)).sort(), numbers(600).sort());
  assert.deepEqual(workers.flatMap(worker => worker.error), []);
  const fetches = await q.value('select count(distinct started_at)::int from rowbell.attempts');
  assert.ok(fetches <= 300, `${fetches} fetches`);
});

test('scenario: prefetch keeps the order of a subject', SLOW, async t => {
  const q = await queue(t, { ordered: true });
  await q.add(numbers(60).map(n => `s${n % 3}`));
  const worker = work(q, { concurrency: 4, prefetch: 20, pollMs: HOUR_MS });
  await q.untilIs(JOBS, null);
  await worker.stop();
  for (const subject of ['s0', 's1', 's2']) {
    assert.deepEqual(worker.job.filter(job => job.subject === subject).map(job => job.id),
      await q.rows('select rowbell.event_id(occurred_at, seq) from rowbell.events where subject = $1 order by seq', [subject]));
  }
});

test('scenario: two workers are killed at random under load, and the writes of each job happen once', SLOW, async t => {
  const q = await queue(t), all = subjects('greet', 250);
  await q.add(all);
  const options = { concurrency: 4, prefetch: 4, pollMs: 50 };
  // A worker dies in its nth transaction, wherever its other handlers are. Then all leases expire, also those of the live one.
  await Promise.all([[23, 7, 31], [12, 38]].map(async (deaths, place) => {
    for (const dieAt of deaths) {
      assert.equal(await work(q, { ...options, ...STYLES.at(-place), dieAt }).ended, 'SIGKILL');
      await q.rows(EXPIRE);
    }
  }));
  await q.untilIs(`select count(*)::int from pg_stat_activity where datname = current_database() and usename = user and application_name <> 'test'`, 0);
  await q.rows(EXPIRE);
  work(q, options);
  work(q, options);
  await q.untilIs(JOBS, null);
  assert.deepEqual((await q.rows('select email from greetings')).sort(), all.sort());
  assert.ok(await q.value(`select count(*)::int from rowbell.attempts where class = 'lost'`) >= 5);
});

test('scenario: a job that ends the process is poisoned without the jobs beside it', SLOW, async t => {
  const q = await queue(t);
  await q.add(['crash', ...subjects('bystander', 3)]);
  await q.rows('update rowbell.jobs set lost = 4, attempts = 4'); // six lost attempts poison a job, and after three it runs alone
  const start = () => work(q, { concurrency: 4, pollMs: 50 });
  for (let crash = 0; crash < 2; crash++) {
    const worker = start();
    assert.equal(await worker.ended, 9);
    assert.deepEqual(worker.job.map(job => job.subject), ['crash']);
    await q.rows(EXPIRE);
  }
  start();
  await q.untilIs(JOBS, 'poisoned 6');
  assert.equal(await q.value(`select count(*)::int from rowbell.attempts where class = 'delivered'`), 3);
});

test('scenario: it stops by itself without its subscription or login, and stores the results that it holds', SLOW, async t => {
  const q = await queue(t);
  await q.add(['hold']);
  const worker = work(q);
  await worker.holds(1);
  await q.rows(`update rowbell.subscriptions set name = 'renamed' where name = 'w'`);
  worker.tell('open');
  assert.equal(await worker.ended, 1);
  assert.match(worker.child.output, /has no worker subscription named 'w'/);
  assert.equal(await q.value(ATTEMPTS), 'delivered');

  const stranger = work(q, { url: q.url.replace(/:[^:]*@/, ':wrong@') });
  assert.equal(await stranger.ended, 1);
  assert.match(stranger.child.output, /password authentication failed/);
});

test('scenario: a handler can tell its last attempt, also with the option binary of pg', SLOW, async t => {
  for (const [retry, expected] of [[[1, 1], 'false false true false false true'], [[], 'true true']]) {
    const q = await queue(t, { retry });
    await q.add(subjects('last', 2), '"\u{1f514}"');
    q.start('rowbell-dispatcher', []);
    const worker = work(q, { concurrency: 2, binary: true });
    await q.untilIs(`select count(*)::int from rowbell.job_states where state = 'poisoned'`, 2);
    await worker.stop();
    assert.equal((await q.rows(ERRORS)).map(error => error.split(' ').at(-1)).join(' '), expected);
    assert.equal(worker.job[0].json, '"\u{1f514}"');
  }
});

test('scenario: it neither prints nor stores the headers of a request', SLOW, async t => {
  const q = await queue(t);
  await q.add(['request'], JSON.stringify(`{"Authorization":"Bearer Hidden", 'x-api-key': 'Hidden', "Cookie":"a=\\"b\\"; c=Hidden", "Private-Token" : "Hidden",
    'X-Auth-Key' => 'Hidden', api_key: 'Hidden', "Ocp-Apim-Subscription-Key":"Hidden", kept}\nCookie: a=Hidden; b=Hidden`));
  const worker = work(q, { logs: true });
  await q.untilIs(ATTEMPTS, 'failed');
  await worker.stop();
  for (const text of [worker.child.output.replace(/^\{"job".*/m, ''), await q.value(ERRORS)]) {
    assert.ok(text.includes('kept') && (LANGUAGE !== 'node' || text.includes('nested')) && !text.includes('Hidden'), text);
  }
});

test('scenario: a connection from a read-only moment is replaced', SLOW, async t => {
  for (const style of STYLES) {
    const q = await queue(t), worker = work(q, style);
    await q.add(['a']);
    await q.untilIs(ATTEMPTS, 'delivered');
    await q.add(['hold']);
    await worker.holds(1);
    await q.add(['greet 1']);
    await q.rows(`alter database ${q.env.PGDATABASE} set default_transaction_read_only = on`);
    worker.tell('open');
    await q.untilIs(ATTEMPTS, 'delivered delivered failed');
    await q.rows(`alter database ${q.env.PGDATABASE} reset default_transaction_read_only`);
    await q.add(['greet 2']);
    await q.untilIs('select count(*)::int from rowbell.attempts', 4);
    assert.deepEqual(await q.rows('select email from greetings'), ['greet 2']);
    await worker.stop();
  }
});

const setLevel = (q, level) => q.rows(`alter database ${q.env.PGDATABASE} set default_transaction_isolation = '${level}'`);

test('scenario: no job fails for the rows of Rowbell at a strict isolation level, also behind a pooler', SLOW, async t => {
  for (const [level, isPooled] of [['serializable', false], ['serializable', true], ['repeatable read', false]]) {
    const q = await queue(t, { ordered: true });
    await q.add([...subjects('greet', 20), ...subjects('greet', 20), ...subjects('greet', 100)]);
    await q.rows('update rowbell.subscription_state set failing_since = now()');
    await setLevel(q, level);
    const url = isPooled ? await poolerStart(q, 10) : q.url, workers = [1, 2].map(() => work(q, { url, concurrency: 4 }));
    await q.untilIs('select count(*)::int from rowbell.jobs', 0);
    for (const worker of workers) await worker.stop();
    assert.deepEqual(workers.flatMap(worker => worker.error), []);
    assert.deepEqual(await q.rows(`select (${GREETINGS}), (select count(*)::int from rowbell.attempts),
      (select count(failing_since)::int from rowbell.subscription_state)`), [140, 140, 0]);
  }
});

test('scenario: a strict transaction outlasts an extension, and commits once after a takeover or a crash', SLOW, async t => {
  const q = await queue(t), fetch = () => q.value(`select token from rowbell.worker_fetch('w')`);
  await setLevel(q, 'serializable');
  for (const isTakenOver of [false, true]) {
    await q.add(['greet_hold']);
    const worker = work(q, { leaseMs: HOUR_MS });
    await worker.holds(1);
    await q.rows(`select rowbell.worker_extend(array[rowbell.worker_token(subscription_id, event_seq, lease_token)]) from rowbell.jobs`);
    const token = isTakenOver && await q.rows(EXPIRE).then(fetch);
    worker.tell('open');
    await worker.stop();
    assert.deepEqual([await q.value(GREETINGS), worker.error.length], [1, Number(isTakenOver)]);
    if (!token) continue;

    // This worker dies right after its commit.
    await q.rows(`do $$ begin commit; set transaction isolation level serializable; perform rowbell.worker_commit('${token}'); end $$`);
    await q.rows(EXPIRE);
    assert.equal(await fetch(), undefined);
  }
  assert.deepEqual([await q.value(ATTEMPTS), await q.value(JOBS)], ['delivered lost delivered', null]);
});

test('scenario: a cancel does not bring back a strict job whose worker has died after its commit', SLOW, async t => {
  const q = await queue(t);
  await q.add(['committed', 'lost']);
  const [token] = await q.rows(`select token from rowbell.worker_fetch('w', 2)`);
  await q.rows(`do $$ begin commit; set transaction isolation level serializable; perform rowbell.worker_commit('${token}'); end $$`);
  await q.rows(EXPIRE);
  await q.rows(`select rowbell.cancel_jobs('w', array(select event_seq from rowbell.job_states))`);
  assert.deepEqual(await q.rows(`select subject from rowbell.worker_fetch('w', 10)`), []);
  assert.deepEqual([await q.value(ATTEMPTS), await q.value(JOBS)], ['delivered', 'cancelled 1']);
});
