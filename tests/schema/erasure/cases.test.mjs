// What an erasure refuses, and the ways by which values could come back.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { psql, until } from '../../support/world.mjs';
import { namesOf, openShop, refused } from './shop.mjs';

const VALUES = { include: ['email'], keep_answers: true };
// What no erasure of a scope reaches in this shop while the order exists.
const LIVE = ['search', 'tracked_copies'];
const leftOf = (shop, tenant) => Object.entries(shop.dumped(`${tenant}-(?!note)`)).map(([table]) => table).sort();
const marksSent = shop => shop.requests.splice(0).flatMap(({ body }) => body.match(/MARK-[\w-]+/g) ?? []);
const jobsOf = (shop, name) => shop.column(`select j.state || coalesce(' ' || j.last_class, '') from rowbell.job_states j
  join rowbell.subscriptions s on s.id = j.subscription_id where s.name = '${name}' order by j.event_seq`);

// A shop whose tracker has begun, with the delivered orders 1 of acme and 2 of next. Its processes are stopped.
async function shopWithOrders(t, options) {
  const shop = await openShop(t, options);
  await shop.addWebhook('billing', 'orders.*,order.*,mail.sent', null, VALUES);
  const stop = shop.start();
  await shop.settled();
  await shop.order(1, 'acme');
  await shop.order(2, 'next');
  await shop.settled();
  await stop();
  shop.requests.length = 0;
  return shop;
}

test('it refuses patterns, a subject of several tenants, other logins, and a script without --yes', async t => {
  const shop = await shopWithOrders(t, { roles: true });
  await shop.sql(`select rowbell.record('mail.sent', 'users/5', jsonb_build_object('to', 'MARK-' || s || '-user'), s)
                    from unnest('{acme,next}'::text[]) as s`);
  refused(shop, ['--yes'], 2, /give --scope, --subject, or both/);
  refused(shop, ['--yes', '--scope', '*'], 1, /no pattern/);
  refused(shop, ['--yes', '--force', '--subject', 'orders/*'], 1, /no pattern/);
  refused(shop, ['--yes', '--scope', '', '--subject', 'users/5'], 2, /must not be empty/);
  refused(shop, ['--yes', '--force', '--subject', 'users/5'], 1, /several scopes, such as 'acme', 'next'.*give the scope/);
  refused(shop, ['--scope', 'acme'], 2, /nothing was erased: add --yes/);
  refused(shop, ['--scope', 'acme', '--dry-run', '--yes'], 0, /^$/);
  refused(shop, ['--yes', '--scope', 'next', '--subject', 'orders/1'], 0, /no stored event has the subject 'orders.1' and the scope 'next'/);
  assert.throws(() => shop.sh(`echo n | script -qec 'rowbell event erase --scope acme' /dev/null`),
    ({ stdout }) => stdout.includes('nothing was erased'));

  psql(shop.superuserUrl, `create role support login password '${process.env.ROWBELL_TEST_PASSWORD}' in role rowbell_operator`);
  const operator = Object.assign(new URL(shop.url), { username: 'support', password: 'x' }).href;
  refused(shop, ['--yes', '--scope', 'acme', '--database-url', operator], 1, /only the owner of the schema/);
  assert.throws(() => psql(operator, `call rowbell.erase_events('acme')`), /permission denied/);
  assert.throws(() => psql(shop.url, `begin; call rowbell.erase_events('acme')`), /invalid transaction termination/);

  const [{ events }] = await shop.column(`call rowbell.erase_events('acme', 'users/5', dry_run => true)`);
  assert.deepEqual([events, shop.erase('--subject', 'users/5', '--scope', 'acme').events], [1, 1]);
  assert.deepEqual(shop.dumped('\\w+-user'), { events: ['MARK-next-user'] });
  refused(shop, ['--yes', '--scope', 'acme', '--subject', 'users/5'], 0, /^$/);
  const [seq] = await shop.column('select event_seq from rowbell.erased_events');
  const shown = JSON.parse(shop.run('event', 'show', seq, '--json', '--database-url', operator).stdout);
  assert.deepEqual([shown.state, shown.subject, shown.data, Boolean(shown.erased_at)], ['cancelled', 'users/5', {}, true]);
});

test('an undelivered delete is named, wherever it waits, and only --force cancels it', async t => {
  const shop = await shopWithOrders(t);
  await shop.sql('delete from orders where id = 1');
  shop.sh('rowbell subscription pause billing');
  const stop = shop.start();
  await shop.settled();
  await stop();
  refused(shop, ['--yes', '--scope', 'acme'], 1, /jobs have yet to deliver a delete: billing \d+ \(held\), billing.*--force/);
  await shop.order(3, 'new');
  await shop.sql('delete from orders where id = 3');
  refused(shop, ['--yes', '--subject', 'orders/3'], 1, /tracked.orders has yet to read changes.* such as event \d+ \(orders.3\)/);

  for (const tenant of ['acme', 'new']) assert.ok(shop.erase('--scope', tenant, '--force').deletes >= 2);
  shop.sh('rowbell subscription resume billing');
  shop.start();
  await shop.settled();
  assert.deepEqual([marksSent(shop), leftOf(shop, 'acme'), leftOf(shop, 'new')], [[], [], []]);
  assert.deepEqual(await shop.column(`select key from rowbell.stream_log where (name, op) = ('orders', 'delete')`), ['1', '3']);
});

test('no replay, retry or requeue sends an erased event, and its mark is pruned with it', async t => {
  const shop = await shopWithOrders(t);
  const [mail] = await shop.column(`select seq from rowbell.events where data ->> 'to' = 'MARK-acme-mail-1'`);
  await shop.addWebhook('newcomer', 'orders.*,order.*,mail.sent', null, VALUES);
  const result = shop.erase('--subject', 'orders/1');
  assert.deepEqual(namesOf(result), { related: ['lines.note', 'lines.order_id', 'lines.sku'], copies: ['order.tracked'], documents: ['search'] });
  assert.deepEqual(leftOf(shop, 'acme'), LIVE);

  assert.equal(JSON.parse(shop.sh('rowbell job requeue --all --state cancelled --json')).erased, 1);
  assert.match(shop.sh('rowbell job requeue mailer --all --state cancelled --matching'), /^0 jobs requeued\nerased events .*: 1\n$/);
  assert.match(shop.sh('rowbell subscription replay billing --again --since 1d --dry-run'), /^4 events would be queued\nerased events .*: 4\n$/);
  assert.equal(JSON.parse(shop.sh('rowbell subscription replay mailer --again --since 1d --dry-run --json')).erased, 1);
  assert.match(shop.sh(`psql -c "select rowbell.replay('newcomer', now() - '1 day'::interval, dry_run => true),
    rowbell.requeue_jobs(states => '{cancelled}')" 2>&1`), /replay: erased events were skipped: 4\n.*requeue_jobs: .* skipped: 1\n/);
  for (const name of ['billing', 'mailer']) assert.match(shop.run('job', 'retry', name, mail).stderr, /event \d+ was erased/);
  assert.deepEqual(await shop.column(`select rowbell.requeue_jobs(states => '{cancelled}')::int`), [0]);
  assert.match(shop.run('job', 'show', 'billing', mail, '--body').stderr, /the event was erased/);
  assert.match(shop.run('job', 'show', 'mailer', mail).stdout, /erased before it was delivered/);
  assert.deepEqual(await shop.column(`select hidden from rowbell.job_answers('billing', ${mail})`), ['the event was erased']);
  const replay = (name, more) => shop.column(`select queued::int from rowbell.replay('${name}', now() - interval '1 day', ${more})`);
  assert.deepEqual([await replay('newcomer', 'dry_run => true'), await replay('newcomer', 'again => false'),
    await replay('billing', 'again => true')], [[4], [4], [4]]);
  const stop = shop.start();
  await shop.settled();
  assert.deepEqual([...new Set(shop.requests.map(({ body }) => JSON.parse(body).subject))], ['orders/2']);

  // The copy of a row that still exists goes on telling what has changed.
  shop.requests.length = 0;
  await shop.sql(`update orders set email = 'new' where id = 1`);
  await shop.settled();
  await stop();
  assert.deepEqual(shop.requests.map(({ body }) => JSON.parse(body)).find(({ type }) => type === 'order.tracked').data.changed, ['email']);
  await shop.sql(`update rowbell.events set fanned_out_at = fanned_out_at - interval '8 days'`);
  shop.sh('rowbell prune');
  assert.deepEqual(await shop.sql('select * from rowbell.erased_events'), []);
});

test('a subject is found with and without the encoding of its key', async t => {
  const shop = await openShop(t);
  await shop.sql(`create table users (email text, site int, name text, primary key (email, site));
    select rowbell.publish_table('users', '{"include": ["name"]}');
    insert into users values ('änn''s@example.com', 1, 'MARK-ann'), ('bob@example.com', 1, 'MARK-bob'), ('eve@example.com', 1, 'MARK-eve');
    select rowbell.record('mail.sent', 'users/änn''s@example.com/1', '{"to": "MARK-ann"}')`);
  assert.deepEqual(["users/änn's@example.com/1", 'users/bob%40example.com/1', 'users/', 'users/%']
    .map(subject => shop.erase('--subject', subject).events), [2, 1, 0, 0]);
  assert.deepEqual(shop.dumped(''), { event_values: ['MARK-eve'] });
});

test('a subject among many events is found by its index, and also without that', async t => {
  const shop = await openShop(t);
  const record = subject => shop.sql(`select rowbell.record('mail.sent', '${subject}', '{"to": "MARK-${subject}"}')`);
  const steps = async subject => (await shop.sql(`with recursive walk (erasure) as (
      select rowbell.erasure_new(null, '${subject}', false)
      union all select rowbell.erase_step(erasure) from walk where (erasure).phases[1] <> 'confirm')
    select from walk where (erasure).phases[1] = 'count'`)).length;
  for (const subject of ['ann', 'bob']) await record(subject);
  await shop.sql(`insert into rowbell.events (type_id, subject, data, fanned_out_at, fanout)
    select id, 'other', '{}', now(), '{}' from rowbell.event_types, generate_series(1, 12000) where type = 'mail.sent'`);
  shop.sh('rowbell-relay --once');
  for (const subject of ['ann', 'bob']) await record(subject);
  assert.deepEqual([await steps('ann'), shop.erase('--subject', 'ann').events], [1, 2]);
  await shop.sql('drop index rowbell.events_subject');
  assert.deepEqual([await steps('bob'), shop.erase('--subject', 'bob').events], [2, 2]);
  assert.deepEqual(shop.dumped(''), {});
});

test('doctor forgets an object that was too large', async t => {
  const shop = await openShop(t), findings = `select from rowbell.doctor() where problem = 'object is too large'`;
  await shop.sql(`update rowbell.installation set event_bytes = 1024; insert into orders values (1, 'acme', repeat('x', 2000))`);
  shop.start();
  await shop.settled();
  assert.notDeepEqual(await shop.sql(findings), []);
  shop.erase('--scope', 'acme');
  assert.deepEqual(await shop.sql(findings), []);
});

test('the portal\'s replay counts each erased event of its period once', async t => {
  const shop = await openShop(t);
  const portal = async (operation, parameters, body) => JSON.parse(await shop.column(`select r.answer
    from rowbell.portal_link('https://portal.example', 'ann', '{mail.sent}', 'acme') l,
         rowbell.portal_request(l.token, '${operation}', '${JSON.stringify(parameters)}', '${JSON.stringify(body)}', null) r`));
  const record = async (subject, scope = 'acme') => {
    await shop.sql(`select rowbell.record('mail.sent', '${subject}', '{}', '${scope}')`);
    shop.sh('rowbell-relay --once');
  };
  await record('ann');   // the endpoint has missed this one, and has a job of the next
  const { id } = await portal('add_endpoint', {}, { url: 'https://hooks.example/ann', types: ['mail.sent'] });
  await record('ann');
  await record('ann', 'next');
  await record('bob');
  for (const scope of ['acme', 'next']) shop.erase('--subject', 'ann', '--scope', scope);
  const replay = more => portal('replay', { endpoint: id }, { since: '2020-01-01T00:00:00Z', ...more });
  assert.deepEqual([await replay({}), await replay({ again: true }), await replay({ until: '2020-01-02T00:00:00Z' })],
    [{ queued: 0, erased: 2, next_cursor: null }, { queued: 0, erased: 2, next_cursor: null }, { queued: 0, next_cursor: null }]);
});

test('a replay that has waited for an erasure makes no job', async t => {
  const shop = await shopWithOrders(t), eraser = await shop.connect(), watcher = await shop.connect();
  await eraser(`begin; do $$ declare e rowbell.erasure := rowbell.erasure_new('acme', null, false);
                begin while e.phases <> '{}' loop e := rowbell.erase_step(e); end loop; end $$`);
  const replay = shop.column(`select queued::int from rowbell.replay('billing', now() - interval '1 day', again => true)`);
  await until('the replay waits', async () => (await watcher(`select from pg_stat_activity
    where datname = current_database() and wait_event = 'transactionid'`)).length > 0);
  await eraser('commit');
  assert.deepEqual(await replay, [4]);
});

for (const [state, prepare] of Object.entries({
  'that no relay has seen': () => {},
  'that no builder has seen': shop => shop.sh('rowbell-relay --once'),
  'that are poisoned': shop => shop.sql(`with p as (update rowbell.events set poisoned_at = now(), retry_at = now(),
      last_error = 'MARK-new-error' where fanned_out_at is null and scope = 'new' returning seq, subject)
    insert into rowbell.events_set_aside select * from p`),
})) {
  test(`events ${state} reach only the stream and the index, if the erasure is forced`, async t => {
    const shop = await shopWithOrders(t);
    await shop.order(3, 'new');
    await shop.order(4, 'next');
    await prepare(shop);
    refused(shop, ['--yes', '--scope', 'new'], 1, /yet to read changes/);
    const { events, stale } = shop.erase('--scope', 'new', '--force');
    assert.deepEqual([events, stale], [3, ['billing']]);
    shop.start();
    await shop.settled();
    assert.deepEqual([...new Set(shop.requests.map(({ body }) => JSON.parse(body).subject))], ['orders/4']);
    assert.deepEqual(leftOf(shop, 'new'), ['search']);
    assert.deepEqual(await shop.sql(`select name, key from rowbell.stream_log where scope = 'new'`), [['orders', '3']]);
    assert.deepEqual(await shop.sql('select * from rowbell.events_set_aside'), []);
  });
}

test('a tracker that is behind stops an erasure, and loses its copies if that is forced', async t => {
  const shop = await shopWithOrders(t);
  await shop.sql(`update orders set email = 'anonymous' where id = 1`);
  refused(shop, ['--yes', '--scope', 'acme'], 1, /tracked.orders has yet to read changes.*--force/);
  assert.deepEqual(namesOf(shop.erase('--scope', 'next', '--dry-run')).copies, ['order.tracked']);
  assert.equal(namesOf(shop.erase('--scope', 'acme', '--force')).copies, undefined);
  shop.start();
  await shop.settled();
  assert.deepEqual([shop.requests, leftOf(shop, 'acme')], [[], []]);
  assert.ok(shop.dumped('next').tracked_copies);
});

test('a running job is cancelled, and its answer is not stored', async t => {
  const shop = await shopWithOrders(t);
  await shop.addWebhook('slow', 'mail.sent', null, { max_in_flight: 1 });
  shop.statuses.slow = 0;
  shop.start();
  await shop.sql(`select rowbell.record('mail.sent', 'a', '{"to": "MARK-late-mail"}', 'late')`);
  await until('the request is open', () => shop.held.length === 1);
  const tokens = await shop.column(`select token from rowbell.worker_fetch('mailer', 10) where scope = 'late'`);
  await until('only it is running', async () => (await jobsOf(shop, 'billing')).length === 0);
  assert.equal(shop.erase('--scope', 'late').running, 2);

  delete shop.statuses.slow;
  shop.held[0](500);
  assert.deepEqual(await shop.column(`select rowbell.worker_fail('${tokens[0]}'::uuid, 'MARK-late-mail')`), [null]);
  await shop.sql(`select rowbell.record('mail.sent', 'b', '{}', 'next')`);
  await shop.settled();
  assert.deepEqual([await jobsOf(shop, 'slow'), shop.dumped('late')], [['cancelled erased'], {}]);
});

test('one answer for the events of two tenants is erased for both, and an answer of its own stays', async t => {
  const shop = await openShop(t);
  await shop.addWebhook('open', 'mail.sent', null, { batch_size: 10 });
  await shop.addWebhook('guarded', 'orders.*', null, { batch_size: 10, ...VALUES });
  await shop.sql(`select rowbell.add_worker('rows', '{orders.*}', options => '${JSON.stringify(VALUES)}')`);
  for (const [id, tenant] of [[1, 'acme'], [2, 'next'], [3, 'next']]) await shop.order(id, tenant);
  shop.sh('rowbell-relay --once; rowbell-relay --once');
  const stop = shop.start();
  await shop.settled();
  await stop();
  for (const worker of ['mailer', 'rows']) {
    await shop.sql(`select rowbell.worker_fail(token, case subject when 'orders/3' then 'MARK-own' else 'MARK-acme-batch' end)
                      from rowbell.worker_fetch('${worker}', 10)`);
  }
  assert.deepEqual(await shop.sql(`select guarded from rowbell.shared_answers where answer ~ 'acme.*next' order by 1`), [[false], [true]]);
  shop.erase('--scope', 'acme', '--force');
  assert.deepEqual(leftOf(shop, 'acme'), LIVE);
  assert.deepEqual([shop.dumped('own').answers, shop.dumped('own').attempts_stored], [['MARK-own'], ['MARK-own']]);
});

test('a backlog behind a poisoned job is not sent while it is erased, and an interrupted erasure says so', async t => {
  const shop = await openShop(t), blocker = await shop.connect();
  await shop.addWebhook('ordered', 'mail.sent', null, { ordered: true });
  shop.statuses.ordered = 400;
  shop.start();
  await shop.sql(`select rowbell.record('mail.sent', 'one', '{"to": "MARK-acme-mail"}', 'acme') from generate_series(1, 700)`);
  await until('all wait behind the first', async () => (await jobsOf(shop, 'ordered')).every(job => /held|poisoned/.test(job))
    && (await jobsOf(shop, 'ordered')).length === 700);
  shop.requests.length = 0;

  await blocker(`begin; select from rowbell.events where seq = (select min(seq) + 350 from rowbell.events where scope = 'acme') for update`);
  const incomplete = () => shop.column(`select detail from rowbell.doctor() where problem = 'erasure is incomplete'`);
  const ofErasure = 'from pg_stat_activity where datname = current_database() and query ~ \'erase_(step|events)\' and pid <> pg_backend_pid()';
  const erase = ['rowbell', 'event', 'erase', '--scope', 'acme', '--yes'];
  for (const [[program, ...words], signal, says] of [[erase, 'SIGTERM', true], [erase, 'SIGINT', true], [erase, 'SIGKILL', false],
    [['psql', '-c', "call rowbell.erase_events('acme')"], 'SIGINT', true]]) {
    const command = spawn(program, words, { env: shop.env, stdio: ['ignore', 'ignore', 'pipe'] }), printed = text(command.stderr);
    await until('it waits for the lock', async () => (await shop.sql(`select ${ofErasure} and wait_event = 'PgSleep'`)).length > 0);
    command.kill(signal);
    assert.notEqual((await once(command, 'exit'))[0], 0);
    assert.equal(/the erasure is incomplete/.test(await printed), says, signal);
    await until('its session has ended', async () => (await shop.sql(`select ${ofErasure}`)).length === 0);
  }
  await blocker('rollback');
  shop.erase('--scope', 'acme', '--subject', 'two');
  assert.equal((await incomplete()).length, 1);
  assert.match(shop.run('doctor').stdout, /erasure is incomplete.*rowbell event erase --scope acme\n/s);
  const [erased] = await shop.column('select count(*)::int from rowbell.erased_events');
  assert.ok(erased > 0);
  assert.deepEqual([shop.erase('--scope', 'acme').events, await incomplete()], [700 - erased, []]);
  await shop.settled();
  assert.deepEqual([shop.requests, shop.dumped('acme'), new Set(await jobsOf(shop, 'ordered'))], [[], {}, new Set(['cancelled erased'])]);
});

test('an erasure waits for a builder that has claimed a job, and erases the object that it records', async t => {
  const shop = await shopWithOrders(t);
  await shop.sql(`insert into orders values (3, 'new', 'MARK-new-email')`);
  shop.sh('rowbell-relay --once');
  const job = `subscription_id = (select subscription_id from rowbell.object_types where not source ? 'track')`;
  await shop.sql(`update rowbell.jobs set lease_until = now() + '1 hour', lease_token = 1, attempts = 1 where ${job}`);
  const command = spawn('rowbell', ['event', 'erase', '--scope', 'new', '--yes', '--force'], { env: shop.env, stdio: 'ignore' });
  const exited = once(command, 'exit');
  await until('it waits, and is no longer patient', async () => (await shop.sql(`select from pg_stat_activity, rowbell.erasures
    where datname = current_database() and wait_event = 'PgSleep' and clock_timestamp() > began_at + '5 s'`)).length > 0);
  await shop.sql(`select rowbell.build_objects(subscription_id, array[event_seq]) from rowbell.jobs where ${job};
                  delete from rowbell.jobs where ${job}`);
  assert.deepEqual(await exited, [0, null]);
  assert.deepEqual(await shop.column(`select t.type from rowbell.erased_events x join rowbell.events e on e.seq = x.event_seq
                                        join rowbell.event_types t on t.id = e.type_id order by e.seq`), ['orders.create', 'order.saved']);
  assert.deepEqual(leftOf(shop, 'new'), []);
});
