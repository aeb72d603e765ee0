// docs/delivery/workers.md and node.md: their examples as printed, and what they say of failures and `rowbell worker`.
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { testEachLogin } from '../../docs/logins.mjs';
import { writing } from '../../support/declarations.mjs';
import { blocks, root, until } from '../../support/world.mjs';
import { ATTEMPTS, ERRORS, HANG, numbers, queue } from './queue.mjs';

const examples = language => blocks('docs/delivery/workers.md', language);

/** A folder in which `rowbell` and `pg` are installed. */
function application(q) {
  const folder = mkdtempSync(`${tmpdir()}/rowbell-application-`);
  q.atEnd(() => rmSync(folder, { recursive: true }));
  symlinkSync(`${root}tests/node_modules`, `${folder}/node_modules`);
  return folder;
}

function replaced(text, pattern, replacement) {
  assert.match(text, pattern);
  return text.replace(pattern, replacement);
}

testEachLogin('documented_workers: each example works, and survives a closed connection and a NUL in an error', async (t, login) => {
  const q = await queue(t, {}, login), cwd = application(q);
  const [setUp, runner] = examples('sh'), [node, exactlyOnce, inTest] = blocks('docs/delivery/node.md', 'js');
  const signUp = (...data) => {
    q.sql(`select rowbell.record('user.signed_up', 'users/2', data) from unnest(array['${data.join(`', '`)}']::jsonb[]) data`);
    q.sh('rowbell-relay --once');
  };
  const GOOD = '{"email": "b@example.com"}';
  q.sh(`cd ${cwd}\n${writing(examples('yaml')[0])}${setUp}`);
  q.sh('rowbell-relay --once');

  const once = replaced(node, /^const worker = .*\n/m, () => exactlyOnce);
  const inNode = text => [process.execPath, ['--input-type=module', '-e', text]];
  // Without an email, each fails with a NUL and a lone surrogate.
  const BAD = `(() => { throw new Error('bad\\0\\ud800') })()`;
  const workers = [
    ['bash', ['-c', `exec ${replaced(runner, /email\); (.*)\| sendmail/, 'email || { printf "bad\\\\0" >&2; false; }); $1| xargs echo')}`], /bad\?/],
    [...inNode(replaced(node, /job.data.email/, `($& ?? ${BAD})`)), /bad\?\?/],
    [...inNode(replaced(once, /\[job.data.email\]/, `[job.data.email ?? ${BAD}]`)), /bad\?\?/],
  ];
  const outputs = [];
  for (const [program, words, error] of workers) {
    if (outputs.length > 0) signUp(GOOD);
    const worker = q.start(program, words, { cwd });
    await q.untilIs(ATTEMPTS, 'delivered');
    await q.killSessions();
    signUp('{}', GOOD);
    await q.untilIs(ATTEMPTS, 'delivered failed delivered');
    assert.match(await q.value(ERRORS), error);
    worker.kill('SIGTERM');
    assert.equal(await worker.ended, 0, worker.output);
    outputs.push(worker.output);
    q.sql(`delete from rowbell.attempts; delete from rowbell.jobs_waiting`);
  }
  assert.match(outputs[0], /-- ann@example.com Subject: Welcome Hello!/);
  assert.match(outputs[1], /welcome b@example.com/);

  signUp(GOOD, '{}');
  const [loop, inOneTransaction] = examples('sql');
  q.sql(inOneTransaction);
  assert.equal(await q.value(ATTEMPTS), 'delivered failed');
  q.sql(`delete from rowbell.attempts; delete from rowbell.jobs_waiting`);

  writeFileSync(`${cwd}/worker.sql`, loop);
  const looping = q.start('psql', ['-X', q.url, '-f', 'worker.sql'], { cwd });
  const LOOPS = `select count(*)::int from pg_stat_activity where datname = current_database() and query ^@ 'do $$'`;
  await q.untilIs(`${LOOPS} and wait_event = 'PgSleep'`, 1);
  signUp('{}', GOOD);
  await q.untilIs(ATTEMPTS, 'failed delivered');
  assert.match(await q.value(ERRORS), /null value in column "email"/);
  looping.kill('SIGKILL');
  await q.untilIs(LOOPS, 0);

  writeFileSync(`${cwd}/package.json`, '{"type": "module"}');
  writeFileSync(`${cwd}/handlers.js`, `export const handlers = ${exactlyOnce.match(/\{\n.*\}/s)[0]};`);
  const tested = q.start(...inNode(inTest), { cwd });
  assert.equal(await tested.ended, 0, tested.output);
  assert.equal(q.sql('select count(*) from greetings'), '4');
});

test('snooze_health: a postponed job is no failure, and hides none', HANG, async t => {
  const q = await queue(t);
  const HEALTH = `select health || ' ' || (select failed from rowbell.recent_outcomes(100) where subscription_id is null)
                    from rowbell.subscription_backlog(100) where name = 'w'`;
  const end = how => q.value(`select rowbell.worker_fail(token, ${how}) from rowbell.worker_fetch('w')`);
  await q.add(numbers(3));
  await assert.rejects(end(`'later', retry_after => '7 days 1 s'`), /retry_after must be 0 to 7 days/);
  assert.equal(await end(`'later', retry_after => '7 days'`), 'waiting');
  const runner = q.start('rowbell', ['worker', 'w', '--try-later', '1h', '--', 'sh', '-c', 'exit $((ROWBELL_EVENT_SUBJECT == 2 ? 75 : 111))']);
  await q.untilIs(ATTEMPTS, 'postponed postponed postponed');
  runner.kill('SIGTERM');
  await runner.ended;
  assert.doesNotMatch(runner.output, /command_failed/);
  assert.equal(await q.value(HEALTH), 'ok 0');
  assert.deepEqual(await q.rows(`select problem from rowbell.doctor() where subject ~ ' w$'`), []);

  // A day later it runs. Its event is old, but that is a backlog only while no worker takes it.
  await q.rows(`update rowbell.events set occurred_at = now() - interval '1 day'`);
  await q.rows('select rowbell.jobs_make_ready(array(select ctid from rowbell.jobs_waiting order by event_seq limit 1))');
  const token = await q.value(`select token from rowbell.worker_fetch('w')`);
  const alerts = () => q.value('select rowbell.alert_backlog(3600000, 3600000)::int');
  assert.equal(await alerts(), 0);
  await q.rows('select rowbell.worker_release($1)', [[token]]);
  assert.equal(await alerts(), 1);

  assert.equal(await end(`'broken'`), 'waiting');
  await q.add(['4']);
  await end(`'later', retry_after => '1 h'`);
  assert.equal(await q.value(HEALTH), 'failing 1');
  assert.equal(await q.value(`select last_error from rowbell.subscription_backlog(100) where name = 'w'`), 'broken');

  await q.add(['5']);
  await q.rows('update rowbell.jobs set attempts = 1000, uncounted = 1000');
  await end(`'for ever', retry_after => '1 h'`);
  assert.equal(await q.value(HEALTH), 'failing 2');
});

test('worker_as_pid_1: the runner reaps what its commands leave behind', HANG, async t => {
  const q = await queue(t);
  await q.add(numbers(30));
  const AS_INIT = 'import ctypes, os, sys; ctypes.CDLL(None).prctl(36, 1, 0, 0, 0); os.execvp(sys.argv[1], sys.argv[1:])'; // PR_SET_CHILD_SUBREAPER
  const runner = q.start('python3', ['-c', AS_INIT, 'rowbell', 'worker', 'w', '--concurrency', '4', '--', 'sh', '-c', '(true &); sleep 600 & exit 0']);
  await q.untilIs(ATTEMPTS, Array(30).fill('delivered').join(' '));
  const parentOf = pid => {
    try {
      return Number(readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1).split(' ')[1]);
    } catch {
      return 0; // not a process, or it has just ended
    }
  };
  await until('only the guard is left', () => readdirSync('/proc').filter(pid => parentOf(pid) === runner.pid).length === 1);
});

test('command_errors: the cause of a crash is stored, without its stack trace', HANG, async t => {
  const q = await queue(t), cwd = application(q);
  const node = source => `'${process.execPath}' --input-type=module -e '${source}'`;
  const recorded = name => `cat '${root}tests/schema/workers/crashes/${name}.txt' >&2; exit 1`; // what that runtime has printed
  const crashes = [
    [node('throw new Error("mailbox is full")'), /\| Error: mailbox is full$/],
    [node('throw Object.assign(new Error("mailbox is full"), { ...Array(300).fill("detail") })'), /\| Error: mailbox is full$/],
    [node('throw new TypeError("fetch failed", { cause: new Error("refused") })'), /\| TypeError: fetch failed \| \[cause\]: Error: refused$/],
    [`FORCE_COLOR=1 ${node('await Promise.reject(new Error("mailbox\\nis full"))')}`, /\| Error: mailbox \| is full$/],
    [`python3 -c 'raise Exception("mailbox is full\\nDETAIL: 2 GB")'`, /^Exception: mailbox is full \| DETAIL: 2 GB$/],
    [`python3 -c 'try: {}["to"]\nexcept KeyError: raise OSError("no address")'`, /^KeyError: 'to' \| OSError: no address$/],
    [`python3 -c 'raise ExceptionGroup("tasks", [OSError("mailbox is full")])'`, /^ExceptionGroup: tasks .*\| OSError: mailbox is full$/],
    [recorded('ruby'), /^job.rb:1:in .deliver': mailbox is full \(IOError\)$/],
    [recorded('go'), /^panic: mailbox is full \| exit status 2$/],
    [recorded('java'), /^Exception in thread "main" \S+ cannot greet \| Caused by: java.io.IOException: mailbox is full$/],
    [recorded('rust'), /^thread 'main' .*panicked at .*mailbox is full$/],
    [recorded('php'), /^PHP Fatal error: +Uncaught Exception: mailbox is full in \S+$/],
    [`set -e; trap 'echo cleaning up >&2' EXIT; cat /missing`, /^cat: \/missing: No such file or directory \| cleaning up$/],
    [`seq 100000 >&2; echo full >&2; exit 1`, /^99992 \| 99993 .* 100000 \| full$/],
    [`printf '  mailbox \\0\\377\\033[31mfull\\033[0m' >&2; exit 1`, /^mailbox \?\?full$/],
    [`printf 'a\\n%0999d\\303\\251\\n' 0 >&2; exit 1`, /^0{999}\?$/],
    [`echo working >&2; kill -9 $$`, /^working \| killed by signal 9$/],
  ];
  crashes.forEach(([script], i) => writeFileSync(`${cwd}/${i + 1}`, script));
  await q.add(numbers(crashes.length));
  q.start('rowbell', ['worker', 'w', '--concurrency', '2', '--', 'sh', '-c', 'LC_ALL=C.UTF-8 exec sh "$ROWBELL_EVENT_SUBJECT"'], { cwd });
  await q.untilIs('select count(*)::int from rowbell.attempts', crashes.length);
  const errors = await q.rows(ERRORS);
  assert.deepEqual(errors.filter((error, i) => !crashes[i][1].test(error)), []);
});

test('doctor: a failed job does not hide that the workers have stopped', HANG, async t => {
  const q = await queue(t);
  await q.add(numbers(2));
  await q.rows(`select rowbell.worker_fail(token, 'broken') from rowbell.worker_fetch('w', 1)`);
  const findings = () => q.rows(`select problem from rowbell.doctor() where subject ~ ' w$' order by 1`);
  await q.rows(`update rowbell.events set occurred_at = now() - interval '5 minutes'`);
  assert.deepEqual(await findings(), ['backlog', 'failing']);
});
