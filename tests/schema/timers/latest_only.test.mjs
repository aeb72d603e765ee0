// Schedules whose runs do not pile up. Each run goes through a real relay, with a relay's rights.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { summary } from '../../cli/apply/project.mjs';
import { YEARLY } from '../../support/calendar.mjs';
import { LONG } from '../../support/long.mjs';
import { HANG, shop } from './shop.mjs';

const ON = `'{"latest_only": true}'`;

/** The schedule `sync` and these workers. @param {import('node:test').TestContext} t @param {string[]} workers */
async function scheduled(t, workers) {
  const p = await shop(t);
  await p.app(`select rowbell.add_schedule('sync', '${YEARLY}', 'due'); select rowbell.set_schedule('sync', ${ON})`);
  await p.admin(`select rowbell.add_worker(name, '{due}') from unnest($1::text[]) name`, [workers]);
  const env = { ...p.env, DATABASE_URL: p.urlOf('relay') };
  const fanOut = () => execFileSync('rowbell-relay', ['--once'], { env, stdio: 'pipe' });
  return {
    ...p,
    fanOut,
    async runs(count = 1) {
      await p.app(`select rowbell.run_timer(key => 'sync') from generate_series(1, ${count})`);
      fanOut();
    },
    // The states of a subscription's jobs, oldest first. A superseded one is a dash.
    jobs: (/** @type {string} */ name) => p.admin.one(`
      select string_agg(case when (j.state, j.last_class) = ('cancelled', 'superseded') then '-' else j.state end, ' '
                        order by j.event_seq)
        from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id
       where $1 in (s.name, s.kind)`, [name]),
    take: (/** @type {string} */ name, call = 'token') =>
      p.admin.one(`select ${call} from rowbell.worker_fetch($1, 1, '1 hour')`, [name]),
  };
}

test('latest_only: each subscription keeps its latest run, and what it is working on', HANG, async t => {
  const { admin, runs, jobs, take } = await scheduled(t, ['down', 'busy', 'failing', 'paused', 'healthy']);
  await runs(2);
  assert.equal(await jobs('down'), '- ready');
  await take('busy');
  await take('failing', `rowbell.worker_fail(token, 'no')`);
  await take('healthy', 'rowbell.worker_complete(array[token])');
  await admin(`select rowbell.set_subscription_state('paused', 'paused')`);
  await runs(2);
  assert.equal(await jobs('down'), '- - - ready');
  assert.equal(await jobs('busy'), '- running - ready');
  assert.equal(await jobs('failing'), '- - - ready');
  assert.equal(await jobs('paused'), '- - - held');
  assert.equal(await jobs('healthy'), '- - ready');
});

test('latest_only: it spares other schedules, requeued and locked jobs, and the last run that a subscription got',
  { ...HANG, ...LONG }, async t => {
    const { admin, app, session, runs, jobs, age, fanOut } = await scheduled(t, ['down', 'choosy']);
    await app(`select rowbell.add_schedule('sync', '${YEARLY}', 'due', scope => 'b');
      select rowbell.set_schedule('sync', ${ON}, 'b'); select rowbell.run_timer(key => 'sync', scope => 'b')`);
    await runs(2);
    await admin(`select rowbell.set_worker('choosy', '{"condition": "$.n == 1"}');
      select rowbell.requeue_jobs('down', states => '{cancelled}')`);
    const locker = await session();
    await locker('begin; select from rowbell.jobs for update');
    await runs();
    assert.equal(await jobs('down'), 'ready ready ready ready');
    await locker('rollback');
    await age('4 years', 'scope is null');
    fanOut();
    assert.equal(await jobs('down'), 'ready ready - - ready');
    assert.equal(await jobs('choosy'), 'ready - ready');
    await admin(`select rowbell.set_subscription_state('down', 'paused');
      select rowbell.requeue_jobs('down', states => '{cancelled}')`);
    await runs();
    assert.equal(await jobs('down'), 'held held waiting waiting - held');
  });

test('latest_only: a run keeps its place in a backlog that moves', { ...HANG, ...LONG }, async t => {
  const { admin, app, runs, jobs, take } = await scheduled(t, ['slow']);
  await app(`select rowbell.record('due', 'other') from generate_series(1, 2)`);
  await runs();
  await take('slow', 'rowbell.worker_complete(array[token])');
  await runs(3);
  assert.equal(await jobs('slow'), 'ready ready - - ready');
  assert.equal(await admin.one('select count(*)::int from rowbell.schedule_runs'), 2);
});

test('latest_only: in SQL, the CLI, a file and its export', { ...HANG, ...LONG }, async t => {
  const p = await shop(t), add = ['schedule', 'add', 'n', '@daily', '--type', 'due'];
  const isOn = async () => JSON.parse((await p.exits(0, 'timer', 'show', 'n', '--json')).out).latest_only;
  await p.exits(0, ...add, '--latest-only');
  await p.admin(`select rowbell.add_schedule('n', '@daily', 'due', owner => 'you')`);
  assert.equal(await isOn(), true);
  const { out: exported } = await p.exits(0, 'export');
  await p.exits(0, ...add);
  assert.equal(await isOn(), false);
  for (const value of [true, false]) {
    p.write(exported.replace('latest_only: true', `latest-only: ${value}`));
    assert.deepEqual(summary(await p.plan()), ['change schedule n']);
    await p.exits(0, 'apply');
    await p.exits(0, 'plan');
    assert.equal(await isOn(), value);
  }
  assert.equal(await p.app.one(`select rowbell.set_schedule('n', ${ON})`), false);
  await assert.rejects(p.app(`select rowbell.set_schedule('n', ${ON}, owner => 'you')`), { code: '42501' });
  await assert.rejects(p.relay(`select rowbell.set_schedule('n', ${ON})`), { code: '42501' });
  for (const changes of [null, '[]', 'true', '{"latest": true}', '{"latest_only": "yes"}']) {
    await assert.rejects(p.app(`select rowbell.set_schedule('n', $1)`, [changes]), /the changes must be/);
  }
});
