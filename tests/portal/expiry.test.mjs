// G4: with the option expire_after, undelivered events expire, and everybody can see that.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { daemonStart, programStart } from '../support/harness.mjs';
import { fixtureStart } from './fixture.mjs';

const { sql, link, portal, receiver, stop } = await fixtureStart({ deliver: false });
after(stop);

/** @param {...string} words @returns {Promise<{status: number, log: string}>} */
async function rowbell(...words) {
  const program = programStart(`${process.env.ROWBELL_TEST_BIN}/cli/rowbell`, words);
  return { status: await new Promise(resolve => program.on('close', resolve)), log: program.log };
}

/** @param {string} query @returns {Promise<any>} the first value */
const value = async query => Object.values((await sql(query))[0])[0];

/** @param {string} writes */
async function write(writes) {
  await sql(writes);
  assert.equal(await daemonStart('relay', '--once').ended, 0);
}

/** @param {string} time */
const pass = time => sql(`
  update rowbell.events set occurred_at = occurred_at - interval '${time}',
                            fanned_out_at = fanned_out_at - interval '${time}';
  update rowbell.expiry_restarts set restarted_at = restarted_at - interval '${time}';
  update rowbell.expiries set began_at = began_at - interval '${time}',
                              announced_at = announced_at - interval '${time}'`);

/** Runs the housekeeper's chore in steps of four jobs. @returns {Promise<number>} how many jobs expired */
async function expire() {
  let total = 0;
  for (let last = 0; last !== null;) {
    const [step] = await sql('select expired::int, last_id from rowbell.expire_jobs($1, 4)', [last]);
    assert.ok(step.expired <= 4);
    [total, last] = [total + step.expired, step.last_id];
  }
  return total;
}

/** @param {string} name @returns {Promise<string>} the states of a subscription's jobs; an expired one is a dash */
const states = name => value(`
  select string_agg(case when (j.state, j.last_class) = ('cancelled', 'expired') then '-' else j.state end, ' '
                    order by j.event_seq)
    from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id where s.name = '${name}'`);

/** @param {string} name @returns {Promise<number[]>} the counts that were announced */
const announced = name => value(`
  select array(select (e.data -> 'jobs')::int from rowbell.events e join rowbell.event_types t on t.id = e.type_id
                where t.type = 'rowbell.subscription.expired' and e.data ->> 'subscription' = '${name}' order by seq)`);

test('G4: jobs expire in every state but running, and what is sent again gets a new period', async () => {
  const { token } = await link('acme', { options: { expire_after: ' 2 Days ' } });
  /** @param {string} method @param {string} path @param {object} [body] */
  const api = async (method, path, body) => (await portal.request(token, method, `/endpoints${path}`, body)).body;
  const { id, expire_after_seconds } = await api('POST', '', { url: receiver.url, types: ['orders.*'], ordered: true });
  assert.equal(expire_after_seconds, 2 * 86400);
  await sql("select rowbell.add_webhook('keeps', 'https://keeps.example', '{orders.*}', 'acme')");
  await write("insert into orders (id, tenant) select i, 'acme' from generate_series(1, 6) i");
  await pass('3 days');
  await write("update orders set total = 1 where id = 1");
  const seqs = await value("select array_agg(seq order by seq) from rowbell.events where scope = 'acme'");
  const own = `subscription_id = (select id from rowbell.subscriptions where name = '${id}')`;
  await sql(`
    select rowbell.job_fail(j, 'http_4xx', null) from rowbell.jobs j where ${own} and event_seq = ${seqs[0]};
    select rowbell.job_fail(j, 'timeout', now() + '1 day') from rowbell.jobs j where ${own} and event_seq = ${seqs[1]};
    select rowbell.jobs_set_aside(array[ctid], 'held', event_seq = ${seqs[6]}) from rowbell.jobs
     where ${own} and event_seq in (${seqs[2]}, ${seqs[6]});
    select rowbell.cancel_job('${id}', ${seqs[3]});
    update rowbell.jobs set lease_until = now() + '1 hour' where ${own} and event_seq = ${seqs[5]}`);
  assert.equal(await states(id), 'poisoned waiting held cancelled ready running held');

  assert.equal(await expire(), 4);
  assert.equal(await states(id), '- - - cancelled - running ready');
  await sql(`update rowbell.jobs set lease_until = null where ${own}`);
  assert.equal(await expire(), 1);
  assert.deepEqual(await announced(id), [4]);
  await pass('61 minutes');
  assert.equal(await expire(), 0);
  assert.deepEqual(await announced(id), [4]);
  assert.equal(await states('keeps'), 'ready ready ready ready ready ready ready');

  const { waiting, expired, failed_events } = await api('GET', `/${id}`);
  assert.deepEqual([waiting, expired, failed_events], [1, 5, 0]);
  assert.equal(JSON.parse((await rowbell('subscription', 'show', id, '--json')).log).expired, 5);
  // The other subscription keeps the event beyond the retention. Without its job, it would look delivered.
  await sql('select rowbell.prune_events(86400000)');
  assert.match((await rowbell('event', 'show', seqs[0], '--subscription', id)).log, /expired before it was delivered/);

  const requeued = () => value(`select rowbell.requeue_jobs('${id}', '{${seqs[0]}}', dry_run => true, states => '{cancelled}')::int`);
  for (const [aside, count] of [[true, 0], [false, 1]]) { // a condition that is set aside has accepted nothing
    await sql(`update rowbell.subscriptions set condition_aside = ${aside} where name = '${id}'`);
    assert.equal(await requeued(), count);
  }

  const { id: late } = await api('POST', '', { url: receiver.url, types: ['orders.create'] });
  await sql(`select rowbell.retry_job('${id}', ${seqs[0]}), rowbell.replay('${late}', now() - interval '1 week')`);
  assert.equal((await api('POST', `/${id}/replay`, { since: '2020-01-01T00:00:00Z' })).queued, 4);
  await pass('1 day');
  assert.equal(await expire(), 0);
  assert.equal(await states(id), 'waiting ready ready cancelled ready ready ready');

  await sql(`select rowbell.set_subscription_state('${id}', 'paused');
             update rowbell.subscriptions set state = 'disabled' where name = '${late}'`);
  await pass('25 hours');
  await sql(`update rowbell.subscription_state set last_success_at = now() where ${own}`);
  assert.equal(await expire(), 12);
  assert.deepEqual(await announced(id), [4, 7]); // only a delivery ends the silence
  await sql("select rowbell.remove_subscription('keeps'); delete from rowbell.jobs; select rowbell.prune_events(1)");
  assert.deepEqual([await states(id), await value('select count(*)::int from rowbell.expiry_restarts')], [null, 0]);
});

test('the rows of a backfill do not expire', async () => {
  await sql(`select rowbell.add_worker('copy', '{orders.*}', 'acme', '{"expire_after_ms": 60000}');
             select rowbell.queue_direct(s,
                      rowbell.direct_events(s, 'rowbell.backfill.read', '{a,b}', null, '{1,NULL}'))
               from rowbell.subscriptions s where name = 'copy'`);
  await pass('1 hour');
  await expire();
  assert.equal(await states('copy'), 'ready -');
});

test('one command gives the option to the endpoints of all customers', async () => {
  const { token } = await link('globex');
  await portal.request(token, 'POST', '/endpoints', { url: receiver.url, types: ['orders.*'] });
  await sql("select rowbell.add_webhook('own', 'https://own.example', '{orders.*}', 'globex')");
  const periods = () => value(`select array_agg(settings -> 'expire_after_ms' order by id) from rowbell.subscriptions
                                where scope = 'globex'`);
  assert.deepEqual(await periods(), [null, null]);
  assert.equal((await rowbell('subscription', 'set', '--all-customers')).status, 2);
  assert.equal((await rowbell('subscription', 'set', '--all-customers', '--expire-after', '30d')).status, 0);
  assert.deepEqual(await periods(), [30 * 86400_000, null]);
});

test('a link refuses an expire_after that is no time, has no unit or is out of range', async () => {
  for (const wrong of [604800, '3600', 'soon', '', true, '30s', '2 years', '-7 days', ['7 days']]) {
    await assert.rejects(link('acme', { options: { expire_after: wrong } }), /expire_after must be a time/, `${wrong}`);
  }
});
