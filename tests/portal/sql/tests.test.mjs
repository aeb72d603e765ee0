// A customer's test events (schema/jobs/tests.sql, dispatcher/lane/testing.c).
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { until } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { HANG, shop } from './shop.mjs';

test('a test passes whatever waits, is tried once, and leaves only its attempt', { ...HANG, ...LONG }, async t => {
  const { admin, link, hints, env } = await shop(t, { delivers: true });
  /** @type {string[]} */
  const bodies = [];
  let status = 503;
  const { url } = await openReceiver(t, ({ body }) => {
    bodies.push(body);
    return [status, { 'retry-after': '3600' }, 'said the receiver'];
  });
  await admin('listen rowbell_jobs');
  await admin(`select rowbell.declare_type('audit.bare', webhook => true),
    rowbell.set_type_schema('audit.bare', '{"type": "object", "required": ["id"]}')`);
  const offer = { by: admin, types: ['orders.*', 'audit.*'], options: { private_answers: true } };
  const acme = await link('acme', offer);
  const types = ['orders.create', 'audit.*'];
  const at = await acme.add({ url, types, include: ['total'], ordered: true });
  /** @type {(body?: object) => Promise<any>} Sends a test, and returns its attempt. */
  const tested = async body => {
    const { event_id: event } = await acme.ok('send_test', at, body);
    const [{ id }] = await acme.attempts({ ...at, event }, 1);
    return acme.ok('get_attempt', { ...at, attempt: id });
  };
  const state = () => admin(`select s.state, h.not_before, h.failing_since, h.last_failure_at, h.last_success_at,
      array(select j.event_seq from rowbell.job_states j where j.subscription_id = s.id order by 1) as jobs,
      (select count(*) from rowbell.endpoint_tests) as tests,
      (select count(*) from rowbell.events e join rowbell.event_types y on y.id = e.type_id
        where y.type ^@ 'rowbell.' and y.webhook) as alerts
    from rowbell.subscriptions s left join rowbell.subscription_state h on h.subscription_id = s.id
    where s.name = $1`, at.endpoint);

  let before = await state();
  for (status of [401, 410, 503]) {
    const attempt = await tested();
    assert.deepEqual([attempt.status, attempt.delivery, attempt.body], [status, 'failed', bodies.at(-1)]);
    assert.deepEqual(await state(), before);
  }
  assert.equal(bodies.length, 3);

  // The receiver now asks for a pause of an hour, and two events wait.
  await admin("insert into orders values (1, 'acme', 77, 88)");
  await until('the pause', async () => (await state())[0].not_before);
  await admin("insert into orders values (2, 'acme', 77, 88)");
  await until('the second job', async () => (await state())[0].jobs.length === 2);
  before = await state();
  const example = await tested({ type: 'orders.create' });
  const { type, subject, test: isTest, data } = JSON.parse(bodies[4]);
  assert.deepEqual([type, subject, isTest, data.key], ['orders.create', 'orders/rowbell-test', true, 'rowbell-test']);
  assert.deepEqual([data.new, example.body, example.answer], [{ total: 0 }, bodies[4], 'said the receiver']);
  assert.deepEqual(await state(), before);
  const shown = await promisify(execFile)('rowbell', ['event', 'show', example.event_id], { env });
  assert.match(shown.stdout, /cancelled .* it is a test, which is tried once/);
  const narrow = await link('acme', { by: admin, types: ['audit.*'] });
  assert.equal((await narrow.ok('get_attempt', { ...at, attempt: example.id })).body, null);
  assert.equal(await narrow.code('send_test', at, { type: 'orders.create' }), 'not_offered');
  const refusals = { not_offered: ['audit.private', 'orders.*', ''], invalid: ['orders.delete', 'audit.bare', 7] };
  for (const [code, wrong] of Object.entries(refusals)) {
    for (const one of wrong) assert.equal(await acme.code('send_test', at, { type: one }), code, String(one));
  }

  // A paused endpoint gets a test, and a retry of a test is a test.
  await acme.ok('change_endpoint', at, { state: 'paused' });
  await admin('select rowbell.set_webhook($1, \'{"format": "hasura"}\')', at.endpoint);
  const whole = await tested({ type: 'orders.create' }), { id, test: isMarked } = JSON.parse(bodies[5]);
  assert.deepEqual([id, isMarked, whole.body], [whole.event_id, true, bodies[5]]);
  before = await state();
  status = 200;
  assert.ok(!hints.some(hint => hint.startsWith('requeue')), 'a failed test ends no back-off');
  await acme.ok('retry_attempt', { ...at, attempt: whole.id });
  const [again] = await acme.attempts({ ...at, event: whole.event_id }, 2);
  assert.deepEqual([again.number, again.delivery, bodies.length], [2, 'delivered', 7]);
  assert.deepEqual(await state(), before);

  // The dispatcher that had the lease has died.
  await admin(`insert into rowbell.endpoint_tests select rowbell.event_seq($1), s.id, 3, now()
    from rowbell.subscriptions s where s.name = $2`, whole.event_id, at.endpoint);
  const [lost] = await acme.attempts({ ...at, event: whole.event_id }, 3);
  assert.deepEqual([lost.code, bodies.length, await state()], ['lost', 7, before]);
  await acme.ok('change_endpoint', at, { state: 'active' });
  await until('the end of the back-off', () => hints.some(hint => hint.startsWith('requeue')));
});
