// The SQL functions of timers. The tests take the relay's steps themselves.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../support/world.mjs';
import { YEARLY, yearlyRun } from '../../support/calendar.mjs';
import { LONG } from '../../support/long.mjs';
import { HANG, shop } from './shop.mjs';

const LATER = `now() + interval '1 hour'`;
const waitsForLock = (/** @type {import('./shop.mjs').Session} */ admin) => until('a session waits', () =>
  admin.one(`select count(*) = 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`));

test('timers: one fires at its time, once, as the event that record would make (G1, G10)', HANG, async t => {
  const { app, admin, step, age, subjects } = await shop(t);
  const event = `'due', 'carts/7', '{"n": 1.50}', repeat('long scope', 30)`;
  await app(`begin; select rowbell.record_at(now(), 'due', 'rolled back'); rollback`);
  await app(`begin; set local rowbell.context = '{"user": 1}'; set local rowbell.traceparent = '00-${'a'.repeat(32)}-${'b'.repeat(16)}-01';
             select rowbell.record(${event}), rowbell.record_at(${LATER}, ${event}); commit`);
  await app(`select rowbell.record_at(now() + interval '2 hours', 'due', 'later', scope => repeat('long scope', 30))`);
  await age('59 minutes');
  assert.equal((await step()).fired, 0);
  await age('1 minute');
  assert.deepEqual([(await step()).fired, (await step()).fired], [1, 0]);
  const [recorded, fired] = await admin(`select type_id, scope, key, op, subject, data::text, context, traceparent
                                           from rowbell.events join rowbell.event_values on event_seq = seq order by seq`);
  assert.deepEqual(fired, recorded);
  assert.deepEqual(await subjects(), ['carts/7', 'carts/7']);
  assert.deepEqual(await admin('select subject from rowbell.timers'), [{ subject: 'later' }]);
});

test('timers: a key debounces or throttles, within its owner and scope', HANG, async t => {
  const { app, session, step, age, subjects } = await shop(t);
  const [blog, alice] = await Promise.all([session('blog'), session('alice')]);
  /** @param {import('./shop.mjs').Session} who @param {string} at @param {string} subject @param {?string} scope */
  const set = (who, at, subject, scope, keep = false) =>
    who.one(`select rowbell.record_at($1, 'due', $2, scope => $3, key => 'k', keep_time => $4)`, [at, subject, scope, keep]);
  const found = () => app(`select extract(year from planned_at)::int as year, subject from rowbell.find_timer(key => 'k')`);
  const id = await set(app, '3001-06-01', 'first', null);
  assert.equal(await set(app, '3002-06-01', 'debounced', null), id);
  assert.deepEqual(await found(), [{ year: 3002, subject: 'debounced' }]);
  assert.equal(await set(app, '2001-06-01', 'throttled', null, true), id);
  assert.deepEqual([await found(), (await step()).fired], [[{ year: 3002, subject: 'throttled' }], 0]);
  const [scoped, others] = [await set(app, '3003-06-01', 'scoped', 'acme'), await set(blog, '3004-06-01', 'blog', null)];
  assert.equal(new Set([id, scoped, others]).size, 3);

  assert.deepEqual(await blog(`select rowbell.cancel_timer($1) as cancelled, rowbell.run_timer($1) as event,
                                      (select count(*)::int from rowbell.find_timer($1)) as found`, [id]), [{ cancelled: false, event: null, found: 0 }]);
  assert.equal(await app.one(`select rowbell.cancel_timer($1, scope => 'other')`, [scoped]), false);
  assert.equal(await blog.one(`select rowbell.cancel_timer(key => 'k', scope => 'acme')`), false);
  assert.equal(await alice.one('select rowbell.cancel_timer($1)', [others]), true);
  assert.equal(await app.one(`select rowbell.cancel_timer(key => 'k', scope => 'acme')`), true);
  await age('2000 years');
  await step();
  assert.equal(await app.one('select rowbell.cancel_timer($1)', [id]), false, 'too late');
  assert.notEqual(await set(app, '3005-06-01', 'again', null, true), id);
  assert.deepEqual(await subjects(), ['throttled']);
});

test('timers: only writers of one key wait, a relay waits for none, and nobody sends NOTIFY (G8)', { ...HANG, ...LONG }, async t => {
  const { app, admin, relay, session, step, subjects } = await shop(t);
  const second = await session('shop');
  const set = (/** @type {string} */ key, subject = key) => `select rowbell.record_at(now(), 'due', '${subject}', key => '${key}')`;
  await app(set('a'));
  await app(`begin; ${set('a', 'open')}`);
  await second(`set lock_timeout = '1ms'; ${set('b')}; select rowbell.record('due', 'c'); reset lock_timeout`);
  await relay(`set lock_timeout = '1ms'`);
  assert.equal((await step()).fired, 1);
  const waiting = second(set('a', 'last'));
  await waitsForLock(admin);
  await app('commit');
  await waiting;

  // A cancel and a replacement that come while it fires.
  await app(set('d'));
  await relay('begin');
  assert.equal((await step()).fired, 2);
  const cancelled = app.one(`select rowbell.cancel_timer(key => 'a')`);
  await waitsForLock(admin);
  const replaced = second(set('d', 'd again'));
  await relay('commit');
  assert.equal(await cancelled, false);
  await replaced;
  await step();
  assert.deepEqual(await subjects(), ['c', 'b', 'last', 'd', 'd again']);

  /** @type {unknown[]} */
  const heard = [];
  admin.client.on('notification', ({ payload }) => heard.push(payload));
  await admin('listen rowbell_events');
  await app(set('e'));
  await app(`notify rowbell_events, 'end'`);
  await until('the notifications', () => heard.includes('end'));
  assert.deepEqual(heard, ['end']);
});

test('timers: rights, types and limits are those of record', { ...HANG, ...LONG }, async t => {
  const { app, admin, session } = await shop(t);
  await app(`select rowbell.add_schedule('nightly', '@daily', 'due'), rowbell.record_at(${LATER}, 'due', 's', key => 'once')`);
  for (const [call, message] of Object.entries({
    "record_at(now(), 'nope', 's')": /^rowbell.record_at: the event type 'nope' is not declared/,
    "record_at(now(), 'rowbell.backlog', 's')": /Rowbell's own/,
    "record_at(now(), 'due', repeat('s', 1025))": /the subject has 1025 bytes/,
    "record_at(now(), 'due', 's', to_jsonb(repeat('d', 300000)))": /more than 262144/,
    "record_at(now(), 'due', 's', scope => '*')": /the scope may not be/,
    "record_at(null, 'due', 's')": /the time NULL is not in the years/,
    "record_at('infinity', 'due', 's')": /not in the years/,
    "record_at(to_timestamp(1800000000000), 'due', 's')": /not in the years/,
    "record_at(now(), 'due', 's', key => '')": /the key has 0 bytes/,
    "record_at(now(), 'due', 's', key => repeat('k', 513))": /the key has 513 bytes/,
    "record_at(now(), 'due', 's', keep_time => true)": /needs a key/,
    "record_at(now(), 'due', 's', key => 'nightly')": /is the name of a schedule/,
    "record_at(now(), 'due', 's', ticket => repeat('0', 64) || 'blog')": /the ticket is not valid/,
    'cancel_timer()': /give an id or a key/,
    "add_schedule('once', '@daily', 'due')": /is the key of a timer/,
    "add_schedule('a b', '@daily', 'due')": /is not a name/,
    "add_schedule('a', '@daily', 'nope')": /is not declared/,
    "add_schedule('a', '0 0 30 2 *', 'due')": /would never fire/,
    "add_schedule('a', '@daily', 'due', data => '[]')": /must be a JSON object/,
    "add_schedule('a', '@daily', 'due', data => '{\"planned_at\": 1}')": /without planned_at/,
    "add_schedule('a', '@daily', 'due', catch_up => 101)": /instead of 1 to 100/,
    "add_schedule('a', '@daily', 'due', owner => 'blog')": /must be a member of role blog/,
    'timers_step(0, 0, null, 1)': /permission denied/,
  })) {
    await assert.rejects(app(`select rowbell.${call}`), { message }, call);
  }
  await admin('update rowbell.installation set most_per_owner = 1');
  await app(`select rowbell.add_schedule('nightly', '@hourly', 'due')`);
  await assert.rejects(app(`select rowbell.add_schedule('second', '@daily', 'due')`), /has 1 schedules, which is the limit/);
  const alice = await session('alice');
  await assert.rejects(alice(`select rowbell.record_at(now(), 'due', 's')`), /permission denied/);
  await assert.rejects(alice('select context from rowbell.timers'), /permission denied/);

  await app(`create temp sequence mine start 41; select nextval('mine'); select rowbell.run_timer(key => 'once')`);
  assert.equal(await app.one('select lastval()::int'), 41);
  await app(`select rowbell.record_at(${LATER}, 'due', 's')`);
  await alice('select rowbell.clear_events()');
  assert.deepEqual(await alice('select key from rowbell.timers'), [{ key: 'nightly' }]);
});

test('timers: one that cannot fire stays with its error, stops no other, and fires after the repair', { ...HANG, ...LONG }, async t => {
  const { app, admin, step, age, subjects } = await shop(t);
  for (const role of ['dropped', 'revoked']) {
    await admin(`create role ${role} in role rowbell_record; set role ${role}; select rowbell.record_at(now(), 'due', '${role}'); reset role`);
  }
  await app(`select rowbell.record_at(now(), 'due', 'large', to_jsonb(repeat('d', 2000))), rowbell.record_at(now(), 'due', 'good'),
                    rowbell.add_schedule('zoneless', '@yearly', 'due')`);
  await age('1 year', 'cron is not null');
  await admin(`drop role dropped; revoke rowbell_record from revoked; update rowbell.installation set event_bytes = 1024;
               update rowbell.timers set zone = 'Gone/Away' where cron is not null`);
  const { fired, failed } = await step();
  assert.deepEqual([fired, failed, await subjects(), (await step()).failed], [1, 4, ['good'], 0]);
  assert.deepEqual((await admin('select error from rowbell.timers order by subject')).map(row => row.error), ['role dropped does not exist',
    "the data of 'due' has 2002 bytes, more than 1024", 'role revoked may not record events', 'time zone "Gone/Away" not recognized']);
  assert.match(await admin.one(`select detail from rowbell.doctor() where problem = 'timers cannot fire'`), /^4, the first because time zone/);

  await admin(`create role dropped in role rowbell_record; grant rowbell_record to revoked; update rowbell.installation set event_bytes = 4096;
               update rowbell.timers set zone = 'UTC' where cron is not null; update rowbell.timers set due_at = now() - interval '2 minutes'`);
  assert.match(await admin.one(`select detail from rowbell.doctor() where problem = 'backlog' and subject = 'timers'`), /^1\d\d s overdue, 4 due/);
  await step();
  assert.deepEqual((await subjects()).sort(), ['dropped', 'good', 'large', 'revoked', 'zoneless']);
  assert.deepEqual(await admin('select * from rowbell.doctor_timers()'), []);
});

test('timers: a backlog of one owner or scope does not stand in front of another (G7)', { ...HANG, ...LONG }, async t => {
  const { admin, step, subjects } = await shop(t);
  const HOUR_AGO = `date_trunc('second', now()) - interval '1 hour'`;
  /** @param {string} owner @param {string} scope @param {string} due @param {number} count */
  const fill = (owner, scope, due, count, subject = `'flood'`) => `
    insert into rowbell.timers (planned_at, due_at, owner, scope, type, subject, data)
    select now(), ${HOUR_AGO} + ${due}, '${owner}', ${scope}, 'due', ${subject}, '{}' from generate_series(1, ${count}) i;`;
  const NONE = `interval '0'`, LAST = `interval '0.9 s'`;
  /** @type {[string, string, number][]} */
  const stories = [
    ['one scope in the same second', fill('shop', `'big'`, NONE, 3000) + fill('shop', `'small' || i`, LAST, 5, `'other'`), 1],
    ['one scope in an earlier second', fill('shop', `'big'`, NONE, 3000) + fill('shop', `'small' || i`, `interval '59 min'`, 5, `'other'`), 1],
    ['one owner with many scopes', fill('blog', `'s' || i`, NONE, 3000) + fill('shop', 'null', LAST, 5, `'other'`), 1],
    ['one scope in 100 seconds', fill('shop', `'big'`, `i % 100 * interval '1 s'`, 3000) + fill('shop', `'small'`, `i * interval '33.5 s'`, 5, `'other'`), 5],
  ];
  for (const [story, timers, steps] of stories) {
    await admin(`select rowbell.clear_events(); ${timers}`);
    for (let i = 0, resume = null; i < steps; i++) {
      const done = await step(resume);
      assert.ok(done.fired > 0 && done.fired <= 100, story);
      resume = done.resume_at;
    }
    assert.equal((await subjects()).filter(subject => subject === 'other').length, 5, story);
  }

  await admin(`select rowbell.clear_events(); ${fill('shop', `'one'`, `i * interval '0.3 s'`, 300, 'i')}`);
  for (let done = await step(); done.fired > 0;) done = await step(done.resume_at);
  assert.deepEqual(await subjects(), Array.from({ length: 300 }, (_, i) => String(i + 1)), 'the oldest of a scope go first');
});

test('schedules: after an outage the latest runs fire, each once, and say what was skipped', HANG, async t => {
  const { app, admin, step } = await shop(t);
  const at = (/** @type {number} */ ago) => new Date(yearlyRun(-ago)).toISOString().replace('.000', '');
  const add = (/** @type {string} */ name, /** @type {number} */ most, cron = YEARLY) =>
    app.one(`select rowbell.add_schedule($1, $2, 'due', data => '{"a": null}', catch_up => $3)`, [name, cron, most]);
  const runs = async (/** @type {string} */ name) => (await admin('select data from rowbell.recorded_events() where subject = $1', [name])).map(row => row.data);
  assert.deepEqual((await add('latest', 1)).map(Number), [-1, -2, -3].map(ago => Date.parse(at(ago))));
  await add('three', 3);
  await add('all', 100);
  await add('changed', 1);
  assert.equal((await step()).fired, 0, 'a new schedule has missed nothing');
  await admin('update rowbell.timers set planned_at = $1, due_at = $1', [at(5)]);
  await add('three', 3);   // as an application does when it starts
  await add('changed', 1, YEARLY.replace('0 0 1', '0 0 2'));
  while ((await step()).fired > 0);
  assert.deepEqual(await runs('latest'), [{ a: null, planned_at: at(0), skipped_since: at(5) }]);
  assert.deepEqual(await runs('three'), [{ a: null, planned_at: at(2), skipped_since: at(5) }, { a: null, planned_at: at(1) }, { a: null, planned_at: at(0) }]);
  assert.deepEqual((await runs('all')).map(data => data.planned_at + (data.skipped_since ?? '')), [5, 4, 3, 2, 1, 0].map(at));
  assert.deepEqual(await runs('changed'), []);

  await app(`select rowbell.run_timer(key => 'latest')`);
  assert.equal((await runs('latest')).length, 2);
  assert.equal((await app.one(`select planned_at from rowbell.find_timer(key => 'latest')`)).getTime(), Date.parse(at(-1)));
});
