// An answer speaks only of its own request, and an outage ends when somebody says that the receiver is repaired.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { openReceiver } from '../../support/receiver.mjs';
import { psql, until, world } from '../../support/world.mjs';

const TYPES = `select rowbell.declare_type(t, webhook => true) from unnest('{order.paid,order.seen}'::text[]) t`;

/**
 * A database with the webhook `w`, a relay and a dispatcher.
 * @param {import('node:test').TestContext} t @param {string} url @param {object} [options]
 */
async function shop(t, url, options = {}) {
  t.after(async () => { // before the database is dropped
    dispatcher.kill('SIGKILL');
    await once(dispatcher, 'close');
  });
  const site = await world(t, TYPES, [['rowbell-relay']], { prepared: true });
  const settings = JSON.stringify({ allow_http: true, retry: [3_600_000], ...options });
  site.sql(`select rowbell.add_webhook('w', '${url}', '{order.*}', null, '${settings}', all_scopes => true)`);
  const dispatcher = spawn('rowbell-dispatcher', ['--allow-egress', '127.0.0.1/32'], { env: site.env, stdio: 'ignore' });
  return {
    ...site,
    dispatcher,
    record: (count = 1, type = 'order.paid') =>
      site.sql(`select rowbell.record('${type}', 'orders/' || n) from generate_series(1, ${count}) n`),
    becomes: (/** @type {string} */ query) => until(query, () => site.sql(query) === 't'),
    health: () => site.sql(`select health from rowbell.subscription_backlog(100) where name = 'w'`),
  };
}

const ALL_ARRIVED = `select jobs_open + jobs_waiting + jobs_held + jobs_poisoned = 0
                       from rowbell.subscription_health where name = 'w'`;

/** The late answer, and the webhook's options. @type {[string, [number, object?], object?][]} */
const LATE = [
  ['410', [410]],
  ['410 to a batch', [410], { batch_size: 10 }],
  ['refusal that poisons', [422], { statuses: { 422: 'reject' } }],
  ['429', [429, { 'retry-after': '600' }]],
  ['200 that asks to disable', [200, { 'webhook-delivery': 'disable' }]],
];
for (const [name, answer, options] of LATE) {
  for (const isKnown of [true, false]) {
    test(`a late ${name} from a former URL harms nothing, ${isKnown ? 'after' : 'before'} the dispatcher has read the change`, async t => {
      const { promise: moved, resolve } = Promise.withResolvers();
      const former = await openReceiver(t, () => moved), present = await openReceiver(t);
      const site = await shop(t, former.url, options);
      site.record(2);
      await until('both are in flight', () => former.requests.map(it => it.body).join().match(/order\.paid/g)?.length === 2);
      if (!isKnown) site.dispatcher.kill('SIGSTOP');
      site.sql(`select rowbell.set_webhook('w', '{"url": "${present.url}"}')`);
      if (isKnown) {
        site.record(1, 'order.seen');
        await until('the new URL is in use', () => present.requests.length === 1);
      }
      resolve(answer);
      await new Promise(setImmediate); // the answers are written
      site.dispatcher.kill('SIGCONT');
      await site.becomes(`select count(*) >= 2 from rowbell.attempts where status = ${answer[0]} and event_seq in
                            (select seq from rowbell.events order by seq limit 2)`);
      assert.equal(site.sql(`select s.state, h.last_failure_at, h.not_before from rowbell.subscriptions s
                               join rowbell.subscription_state h on h.subscription_id = s.id where s.name = 'w'`), 'active||');
      await site.becomes(ALL_ARRIVED);
      assert.equal(present.requests.map(it => it.body).join().match(/order\.paid/g)?.length ?? 0, answer[0] === 200 ? 0 : 2);
    });
  }
}

for (const [name, options] of [['200', {}], ['200 to a batch', { batch_size: 10 }]]) {
  test(`a late ${name} from a former URL does not end the outage of the new one`, async t => {
    const { promise: moved, resolve } = Promise.withResolvers();
    const former = await openReceiver(t, () => moved), present = await openReceiver(t, () => [503]);
    const site = await shop(t, former.url, options);
    site.record();
    await until('it is in flight', () => former.requests.length === 1);
    site.sql(`select rowbell.set_webhook('w', '{"url": "${present.url}"}')`);
    site.record(1, 'order.seen');
    await site.becomes('select count(*) = 1 from rowbell.jobs_waiting');
    const outage = () => site.sql('select failing_since, last_success_at from rowbell.subscription_state where last_error is not null');
    const before = outage();
    resolve([200]);
    await site.becomes('select count(*) = 1 from rowbell.attempts where status = 200');
    assert.match(before, /^\d.*\|$/);
    assert.equal(outage(), before);
  });
}

test('a batch that a former URL has refused is split without harm to the new one', async t => {
  const { promise: moved, resolve } = Promise.withResolvers();
  const former = await openReceiver(t, () => moved), present = await openReceiver(t);
  const site = await shop(t, former.url, { batch_size: 10, statuses: { 422: 'reject' } });
  site.record(2);
  await until('both are in flight', () => former.requests.map(it => it.body).join().match(/order\.paid/g)?.length === 2);
  // Without triggers no hint is sent, so the answer arrives before the dispatcher has read the change.
  psql(site.superuserUrl, `set session_replication_role = replica;
    update rowbell.subscriptions set settings = settings || '{"url": "${present.url}"}' where name = 'w'`);
  resolve([422]);
  await site.becomes(ALL_ARRIVED);
  assert.equal(site.sql('select count(*) from rowbell.subscription_state where last_failure_at is not null'), '0');
});

for (const wasFailing of [false, true]) {
  test(`refusals of one type leave an endpoint its concurrency${wasFailing ? ', also after a probe' : ''}`, async t => {
    let held = 0;
    const receiver = await openReceiver(t, () => (receiver.requests.length <= 200 ? [404] : new Promise(() => held++)));
    const site = await shop(t, receiver.url);
    if (wasFailing) {
      site.sql(`update rowbell.subscription_state set failing_since = now() - interval '1 hour';
                select rowbell.set_webhook('w', '{"max_in_flight": 16}')`);
    }
    site.record(300, 'order.seen');
    await until('several requests are in flight', () => held >= 2 && receiver.requests.length - held === 200);
    assert.equal(site.sql(`select count(*) from rowbell.attempts where class = 'timeout'`), '0');
  });
}

test('a resume shows no dead webhook as healthy, and gives it time before it is announced or disabled', async t => {
  let status = 500;
  const site = await shop(t, (await openReceiver(t, () => [status])).url);
  const attempts = (/** @type {number} */ count) => site.becomes(`select count(*) = ${count} from rowbell.attempts`);
  const overdue = () => psql(site.superuserUrl, 'select rowbell.announce_outages(), rowbell.disable_failing(86400000)');
  site.record();
  await attempts(1);
  site.sh('rowbell subscription pause w');
  site.sql(`update rowbell.subscription_state set failing_since = failing_since - interval '9 days'`);
  site.dispatcher.kill('SIGSTOP');
  site.sh('rowbell subscription resume w');
  assert.equal(site.health(), 'failing');
  site.dispatcher.kill('SIGCONT');
  await attempts(2);
  assert.deepEqual([overdue(), site.health()], ['0|0', 'failing']);
  status = 200;
  site.sh('rowbell job requeue --subscription w --state waiting');
  await site.becomes(ALL_ARRIVED);
  assert.equal(site.health(), 'ok');
});

test('a requeue ends the pause of a receiver only if it selects all waiting jobs', async t => {
  let answer = [429, { 'retry-after': '600' }];
  const site = await shop(t, (await openReceiver(t, () => answer)).url);
  const requeue = (/** @type {string} */ flags) => JSON.parse(site.sh(`rowbell job requeue --state waiting --json ${flags}`));
  const isPaused = () => site.sql('select count(*) from rowbell.subscription_state where not_before > now()') === '1';
  site.record();
  await until('it is paused', isPaused);
  site.record(3);
  await site.becomes(`select jobs_open = 3 from rowbell.subscription_health where name = 'w'`);
  answer = [200];
  assert.deepEqual(requeue('--subscription w --dry-run'), { requeued: 1, woken: 1, dry_run: true });
  assert.equal(requeue('--subscription w --since 1h').waits[0].wait, 'retry_after');
  assert.ok(isPaused());
  assert.deepEqual(requeue('--health failing'), { requeued: 0, woken: 1, dry_run: false });
  await site.becomes(ALL_ARRIVED);
});
