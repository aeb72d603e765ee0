// The package for Go: docs/delivery/go.md as it is printed, the tests in Go, and kills under load.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { LONG } from '../support/long.mjs';
import { blocks, psql, root, until } from '../support/world.mjs';
import { HANG, JOBS, numbers, queue, serverStop } from '../schema/workers/queue.mjs';

async function run(q, cwd, script) {
  const shell = q.start('bash', ['-ec', script], { cwd });
  assert.equal(await shell.ended, 0, shell.output);
}

test('go: the worker of the manual has at most 50 lines, runs in a module of its own, and is tested', HANG, async t => {
  const [program, recording, itsTest] = blocks('docs/delivery/go.md', 'go');
  const [install] = blocks('docs/delivery/go.md', 'sh');
  assert.ok(program.trimEnd().split('\n').length <= 50);
  const q = await queue(t), cwd = mkdtempSync(`${tmpdir()}/rowbell-application-`);
  q.atEnd(() => rmSync(cwd, { recursive: true }));
  q.sql(`select rowbell.declare_type('user.signed_up'), rowbell.add_worker('welcome', '{user.signed_up}')`);
  writeFileSync(`${cwd}/main.go`, program);
  writeFileSync(`${cwd}/sign_up.go`, `package main\nimport ("context"; "rowbell"; "github.com/jackc/pgx/v5")\n${recording}`);
  writeFileSync(`${cwd}/main_test.go`, itsTest);
  await run(q, cwd, `go mod init shop\n${install.replace('/path/to/rowbell/', root)}go test -vet=off -count 1 . && go build`);

  await q.add(numbers(10).map(n => `users/${n}`), '{"email": "ann@example.com"}', 'user.signed_up');
  for (const statement of ['begin', 'lock greetings']) await q.rows(statement);
  const worker = q.start(`${cwd}/shop`, []);
  await q.untilIs(`select count(*)::int from pg_locks where relation = 'greetings'::regclass and not granted`, 10); // no handler waits for the pool
  await q.rows('commit');
  await q.untilIs(`select count(*)::int from greetings where email = 'ann@example.com'`, 10);
  worker.kill('SIGTERM');
  assert.deepEqual([await worker.ended, worker.output, await q.value(JOBS)], [0, '', null]);
});

test('go: panics, spans, contexts and wrong arguments', HANG, async t => {
  await run(await queue(t), root, 'go test -C go -vet=off -count 1 . && go test -C tests/go -vet=off -count 1 .');
});

test('go: prefetched jobs lose no attempt while PostgreSQL restarts', { ...HANG, ...LONG }, async t => {
  const q = await queue(t);
  await q.add(['hold', ...numbers(20).map(n => `greet ${n}`)]);
  const options = { url: q.url, types: ['mail'], prefetch: 100, leaseMs: 3_600_000, logs: true };
  const worker = q.start(process.env.ROWBELL_TEST_GO_WORKER, [JSON.stringify(options)], { stdio: 'pipe' });
  await q.untilIs('select count(lease_until)::int from rowbell.jobs', 21);
  psql(q.superuserUrl, 'checkpoint');
  const restart = serverStop(q);
  try {
    worker.stdin.write('open\n');
    await until('a transaction meets the outage', () => /transaction waits|handler failed/.test(worker.output));
  } finally {
    restart();
  }
  assert.doesNotMatch(worker.output, /handler failed/);
  await until('the observer connects', () => q.rows('select').catch(() => false));
  await q.untilIs(JOBS, null);
  assert.deepEqual(await q.rows(`select count(*)::int, count(*) filter (where class = 'delivered')::int from rowbell.attempts`), [21, 21]);
});

test('go: three workers are killed at random, and the writes of each of 10,000 jobs happen once', { timeout: 900_000, ...LONG }, async t => {
  const JOB_COUNT = 10_000;
  const q = await queue(t), all = numbers(JOB_COUNT).map(n => `greet ${n}`);
  await q.add(all);
  q.start('rowbell-dispatcher', []); // on a busy machine, an attempt may also fail and need its retry
  const options = JSON.stringify({ url: q.url, types: ['mail'], concurrency: 4, prefetch: 8, leaseMs: 5000, pollMs: 50 });
  let seed = 1, kills = 0;
  const random = most => (seed = seed * 48_271 % 0x7fffffff) % most;
  let isDone = false;
  // Each is killed from outside after some hundred jobs, wherever it then is. Its leases expire by themselves.
  const keepKilling = async () => {
    while (!isDone) {
      const worker = q.start(process.env.ROWBELL_TEST_GO_WORKER, [options]), life = 20 + random(400);
      await until('it has lived', () => isDone || worker.exitCode !== null || worker.output.split('{"job"').length > life, 10);
      worker.kill('SIGKILL');
      assert.equal(await worker.ended, 'SIGKILL', worker.output.slice(-1000));
      kills++;
    }
  };
  const drained = until('no job is left', async () => await q.value('select exists (select from rowbell.job_states)') === false, 10);
  await Promise.all([keepKilling(), keepKilling(), keepKilling(), drained.finally(() => (isDone = true))]);

  assert.deepEqual((await q.rows('select email from greetings')).sort(), all.sort());
  const attempts = await q.rows(`select count(*) filter (where class = 'delivered')::int, count(*) filter (where class = 'lost')::int from rowbell.attempts`);
  t.diagnostic(`${kills} kills, ${attempts[1]} lost attempts`);
  assert.ok(attempts[0] === JOB_COUNT && attempts[1] > 0, attempts.join());
});
