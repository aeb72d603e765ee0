// `rowbell tenant move`, and the commands of docs/operations/moving-tenants.md.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Webhook } from 'standardwebhooks';
import { blocks, psql, until } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { poolerStart } from '../workers/queue.mjs';
import { shards } from './shards.mjs';

const HANG = { timeout: 600_000 };
const [KEY_A, KEY_B] = [1, 2].map(byte => Buffer.alloc(32, byte).toString('base64'));
const [PLAN, ROWS, MOVE, ...OTHERS] = blocks('docs/operations/moving-tenants.md', 'sh');
const ACME = ['--scope', 'acme'];
const NAMES = 'select name from rowbell.subscriptions where scope is not null order by name';
const FIRED = `select subject || coalesce(' ' || (data ->> 'n'), '') from rowbell.recorded_events() where type = 'reminder.due'`;

/**
 * Asks the portal's API as a customer.
 * @type {(shard: import('./shards.mjs').Shard, scope: string, operation: string, parameters: object, body: object) => Promise<any>}
 */
const portal = async (shard, scope, operation, parameters, body) => {
  const [status, answer] = await shard.rows(`select r.status, r.answer
    from rowbell.portal_link('https://portal.example', 'ann', '{orders.*}', $1, '{status}', options => '{"allow_http": true, "allow_pull": true}') l,
         rowbell.portal_request(l.token, $2, $3, $4, null) r`, scope, operation, parameters, JSON.stringify(body));
  assert.ok(status < 300, answer);
  return JSON.parse(answer);
};

test('a tenant with a dead endpoint moves while others write, with a kill after each step', HANG, async t => {
  assert.deepEqual(OTHERS, [], 'each block is run here');
  const { eu, us, atEnd, sh, move, killAfter } = await shards(t, { roles: true }, [KEY_A, KEY_B]);
  /** @type {{path?: string, headers: any, body: string}[]} */
  const requests = [];
  let isDead = true;
  const { url: base, close } = await openReceiver(null, request => {
    if (isDead && request.path === '/acme') return [503];
    requests.push(request);
  });
  atEnd(close);
  const received = (/** @type {string} */ path) => requests.filter(request => request.path === path);

  const { id, secret: oldSecret } = await portal(eu, 'acme', 'add_endpoint', {},
    { url: `${base}/acme`, types: ['orders.*'], include: ['status'], headers: { 'x-token': 'hunter2' } });
  const { secret: newSecret } = await portal(eu, 'acme', 'rotate_secret', { endpoint: id }, {});
  await sh('rowbell secrets rekey');
  eu.sql(`select rowbell.add_worker('reminders', '{reminder.due}', 'acme', '{"condition": "$.n == 2"}');
    select rowbell.add_worker('spare', '{reminder.due}', 'acme', '{"condition": "$.n == 3"}');
    select setval('rowbell.events_seq_seq', 5000000000);
    insert into orders values (1, 'acme', 'open'), (2, 'acme', 'open');
    select rowbell.record_at('3000-01-01Z', 'reminder.due', name, scope => 'acme', key => name)
      from unnest('{due,cancelled,again,cancelled_there,again_there,overdue,locked}'::text[]) name;
    select count(rowbell.record_at('3001-01-01Z', 'reminder.due', i::text, scope => 'acme')) from generate_series(1, 1100) i;
    select rowbell.record_at('3000-01-01Z', 'reminder.due', 'stays', scope => 'other');
    select rowbell.add_schedule('yearly', '@yearly', 'reminder.due', scope => 'acme');
    -- The old relay has not come to these two yet.
    update rowbell.timers set planned_at = '2001-01-01Z', due_at = '3000-01-01Z' where key in ('overdue', 'yearly')`);
  let isWriting = true, written = 0;
  const writers = [eu, us].map(async shard => {
    await shard.rows(`select rowbell.add_webhook('others', $1, '{orders.*}', 'other', '{"allow_http": true}')`, `${base}/other`);
    shard.start('rowbell-relay', []);
    shard.start('rowbell-dispatcher', ['--allow-egress', '127.0.0.1', '--allow-customer-egress', '127.0.0.1']);
    const session = await shard.session();
    while (isWriting) await session.query(`insert into orders select $1, 'other' from pg_sleep(0.25)`, [100 + written++]);
  });
  atEnd(() => Promise.allSettled([(isWriting = false), ...writers]));
  await eu.untilTrue(`select count(*) = 2 from rowbell.jobs_waiting w join rowbell.subscriptions s on s.id = w.subscription_id
                       where s.name = '${id}'`);

  await us.untilTrue(`select count(*) > 0 from rowbell.processes where shards ? 'webhook' and shards -> 'webhook' <> '0'`);
  assert.match((await move(1, eu, us, ACME, { ROWBELL_TARGET_SECRET_KEY: KEY_A })).problems.join(), /dispatchers lack the first key/);
  assert.match(await sh(PLAN), /move +webhook ep_\w+: active, 2 undelivered\n[^]*timers: 1107, schedules: 1\n[^]*may arrive after newer/);
  assert.deepEqual([await us.rows(NAMES), await eu.findings()], [['others'], []]);
  await sh(ROWS, { EU_URL: eu.superuserUrl, US_URL: us.superuserUrl });
  // The move waits for no other tenant, so it takes no lock that one needs.
  const neighbours = await Promise.all([eu.session(), us.session()]);
  for (const session of neighbours) {
    await session.query(`begin; insert into orders values (99, 'other');
      select rowbell.record_at('3000-01-01Z', 'reminder.due', 'undone', scope => 'other')`);
  }

  await killAfter('acme', /tenant_depart\(/);
  assert.deepEqual(await eu.findings(), ['move is unfinished']);
  assert.equal(await eu.value('select count(*)::int from rowbell.portal_links'), 0);
  await killAfter('acme', /tenant_arrive/);
  await killAfter('acme', /tenant_arrive[^]*subscription_receive/);
  assert.deepEqual(await us.rows(NAMES), [id, 'others']);
  eu.sql(`select rowbell.set_webhook('${id}', '{"rate": 99}')`);

  await killAfter('acme', /timers_stage/);
  assert.equal(await us.value(`select settings -> 'rate' from rowbell.subscriptions where name = $1`, id), 99);
  await portal(us, 'acme', 'change_endpoint', { endpoint: id }, { description: 'edited' });
  eu.sql(`select rowbell.set_webhook('${id}', '{"rate": 98}'), rowbell.remove_subscription('spare')`);
  assert.match((await move(0, eu, us, [...ACME, '--dry-run'])).warnings.join(), /spare was removed here.*ep_\w+: it was changed here/);
  us.sql(`select rowbell.remove_subscription('spare')`);
  assert.deepEqual(await us.findings(), ['move is unfinished']);
  assert.match((await move(1, us, eu, ACME)).problems.join(), /an earlier move .* is unfinished/);
  eu.sql(`select rowbell.record_at('3000-01-01Z', 'reminder.due', 'again', '{"n": 2}', 'acme', 'again');
    update rowbell.timers set due_at = now() where key = 'due'`);
  assert.equal(await eu.value(`select rowbell.cancel_timer(key => 'cancelled', scope => 'acme')`), true);
  await eu.untilTrue(`select exists (${FIRED})`);
  const holder = await eu.session();
  await holder.query(`begin; select rowbell.cancel_timer(key => 'locked', scope => 'acme')`);

  await killAfter('acme', /timers_release/);
  assert.deepEqual(await us.rows(FIRED), []);
  assert.equal(await us.value(`select rowbell.cancel_timer(key => 'cancelled_there', scope => 'acme')`), true);
  us.sql(`select rowbell.record_at('3000-01-01Z', 'reminder.due', 'again_there', '{"n": 2}', 'acme', 'again_there')`);

  await killAfter('acme', /timers_activate/);
  await us.untilTrue(`select count(*) = 2 from (${FIRED}) fired`);
  assert.match(await move(1, eu, us, ACME), /unfinished.*timers or subscriptions are being changed here/);
  await holder.query('rollback');
  await killAfter('acme', /tenant_finish/);
  assert.deepEqual([await eu.findings(), await us.findings()], [['tenant has moved'], []]);
  for (const session of neighbours) await session.query('rollback');

  isWriting = false;
  await Promise.all(writers);
  await eu.untilTrue('select rowbell.writers_ended(finished_xact) from rowbell.tenant_departures');
  assert.match(await sh(PLAN + MOVE), /ep_\w+ stays, with 2 undelivered\nold subscription reminders is removed/);
  assert.equal((await portal(us, 'acme', 'get_endpoint', { endpoint: id }, {})).description, 'edited');

  isDead = false;
  us.sql(`update orders set status = 'paid' where id = 1;
    update rowbell.timers set due_at = now() where cron is null and planned_at >= '3000-01-01Z'`);
  await until('the old endpoint has delivered', async () => {
    await eu.rows(`update rowbell.jobs_waiting set run_at = now() where state = 'waiting'`);
    return eu.value('select not exists (select from rowbell.job_states)');
  }, 2);
  await us.untilTrue('select count(*) = 1 from rowbell.timers');
  const others = () => new Set(received('/other').map(({ body }) => JSON.parse(body).data.key));
  await until('all has arrived', () => received('/acme').length >= 3 && others().size === written, 2);

  const changes = new Map(received('/acme').map(({ body, headers }) => {
    assert.equal(headers['x-token'], 'hunter2');
    new Webhook(newSecret).verify(body, headers);
    const { data } = /** @type {any} */ (new Webhook(oldSecret).verify(body, headers));
    return [`${data.op} ${data.key}`, data.version];
  }));
  assert.deepEqual([...changes.keys()].sort(), ['create 1', 'create 2', 'update 1']);
  assert.ok(changes.get('update 1') > changes.get('create 1'), [...changes].join());
  assert.deepEqual([await eu.rows(FIRED), await eu.rows('select subject from rowbell.timers')], [['due'], ['stays']]);
  const numbered = Array.from({ length: 1100 }, (_, i) => String(i + 1));
  assert.deepEqual((await us.rows(FIRED)).sort(), [...numbered, 'again 2', 'again_there 2', 'locked', 'overdue', 'yearly'].sort());

  await portal(us, 'acme', 'remove_endpoint', { endpoint: id }, {});
  await eu.untilTrue('select not exists (select from rowbell.job_states)');
  assert.deepEqual((await move(0, eu, us, ACME)).old_subscriptions, [{ name: id, undelivered: 0, removed: true }]);
  assert.deepEqual([await eu.rows(NAMES), await us.rows(NAMES), await eu.findings()], [['others'], ['others', 'reminders'], []]);
});

test('every kind moves with its options and secrets, through a pooler and without roles, and moves back', HANG, async t => {
  const { eu, us, sh, move } = await shards(t, { roles: false }, [KEY_A, '']);
  const scope = ` -a'b"c\\ {é},\x1f`, named = [`--scope=${scope}`];
  await sh(`echo hunter2 > secret
    add() { rowbell subscription add "$@" --scope="$SCOPE" --type 'orders.*'; }
    add webhook hook https://hook.example/hunter2 --include status --condition '$.new.status == "paid"' --ordered \\
      --oauth-token-url https://id.example --oauth-client-id me --oauth-client-secret-file secret \\
      --secret-url --signature body --signature-header X-Signature --signature-prefix ''
    add redis broker redis.example:6379 --user me --password-file secret
    add index search --target postgres
    add worker work --max-in-flight 2`, { SCOPE: scope });
  await eu.rows(`select rowbell.record_at('3000-01-01Z', 'reminder.due', 's', 'null', $1, 'k'),
    rowbell.add_schedule('n', '0 3 * * *', 'reminder.due', 'Asia/Tokyo', '{"n": 1.10}', $1, catch_up => 3)`, scope);
  eu.sql(`select rowbell.set_subscription_state('hook', 'paused');
    update rowbell.subscriptions set state = 'disabled' where name = 'broker'`);
  const state = (/** @type {import('./shards.mjs').Shard} */ shard) => shard.rows(`
    select (to_jsonb(s) - '{id,secrets,awaits_sealing}'::text[] #- '{settings,oauth_client_secret}' #- '{settings,url}')::text
           || rowbell.url_digest(coalesce(settings ->> 'url', ''))
      from rowbell.subscriptions s where kind <> 'sse'
    union all select to_jsonb(t)::text from rowbell.timers t order by 1`);
  const before = await state(eu), AWAITING = 'select name from rowbell.subscriptions where awaits_sealing order by name';

  assert.match(await move(2, eu, us, named), /sealed: set ROWBELL_TARGET_SECRET_KEY .* or give --unsealed/);
  assert.match(await move(1, eu, us, [...named, '--unsealed'], { ROWBELL_SECRET_KEY: KEY_B }), /which ROWBELL_SECRET_KEY lacks/);
  const pooled = { DATABASE_URL: await poolerStart(eu), ROWBELL_TARGET_DATABASE_URL: await poolerStart(us) };
  const straggler = await eu.session();
  await straggler.query('begin');
  await straggler.query(`insert into orders values (1, $1, 'paid')`, [scope]);
  const moved = await move(0, eu, us, [...named, '--unsealed'], pooled);
  assert.deepEqual([moved.timers_moved, await state(us)], [2, before]);
  assert.deepEqual([await eu.rows(AWAITING), await us.rows(AWAITING)], [[], ['broker', 'hook']]);
  assert.deepEqual(await us.rows(`select coalesce(settings ->> 'oauth_client_secret', secrets[1]) from rowbell.subscriptions
                                   where name in ('hook', 'broker')`), ['plain:hunter2', 'plain:hunter2']);
  assert.deepEqual(await us.rows(`select (select count(*)::int from rowbell.worker_slots), count(*)::int from rowbell.jobs`), [2, 1]);

  // An event keeps the old subscriptions while it is in its transaction, in the outbox, and a job.
  for (const step of [() => {}, () => straggler.query('commit'), () => sh('rowbell-relay --once')]) {
    await step();
    await move(0, eu, us, [...named, '--unsealed']);
    assert.deepEqual(await eu.rows(NAMES), ['broker', 'hook', 'work']);
  }
  eu.sql(`select rowbell.set_webhook('hook', '{"rate": 5}')`);
  assert.match((await move(0, eu, us, [...named, '--unsealed'])).warnings.join(), /hook: it was changed here after it had moved/);

  us.sql(`select rowbell.remove_subscription('work'), rowbell.set_webhook('hook', '{"rate": 7}')`);
  assert.match((await move(1, us, eu, named)).problems.join(), /old copy of work, which is gone here/);
  eu.sql(`select rowbell.remove_subscription('work')`);
  assert.match((await move(1, us, eu, named, { ROWBELL_TARGET_SECRET_KEY: KEY_B })).problems.join(), /TARGET_SECRET_KEY lacks/);
  await move(0, us, eu, named);
  assert.deepEqual(await eu.rows(`select settings -> 'rate', jobs_held::int from rowbell.subscription_health where name = 'hook'`), [7, 1]);
  assert.match(await sh('rowbell secrets rekey --dry-run'), /secrets of 0 subscriptions/);
  assert.deepEqual([await eu.value('select count(*)::int from rowbell.timers'), await eu.findings()], [2, []]);

  await move(0, eu, us, [...named, '--unsealed']);
  assert.deepEqual(await us.rows(NAMES), ['broker', 'hook', 'search']);
});

test('under one key, the old sealed password cannot be sent to another host from the target', HANG, async t => {
  const { eu, us, sh, move } = await shards(t, { roles: true }, [KEY_A, KEY_A]);
  await sh(`echo hunter2 | rowbell subscription add redis bus redis.example:6379 --password-file - --scope acme --type 'orders.*'`);
  const sealed = await eu.value(`select secrets[1] from rowbell.subscriptions where name = 'bus'`);
  assert.match((await move(0, eu, us, ACME)).warnings.join(), /nothing in the target shows that .* is its key/);
  await assert.rejects(us.rows(`select rowbell.set_broker('bus', $1)`, { url: 'redis://other.example:6379', secret: sealed }),
    /was stored for another destination/);
});

test('an endpoint moves only if it gets the same bodies in the target', { ...HANG, ...LONG }, async t => {
  const { eu, us, move } = await shards(t, { roles: true }, ['', '']);
  const BODY = '{"event":"paid"}';
  for (const shard of [eu, us]) await shard.rows(`select rowbell.declare_type('bill.paid', webhook => true)`);
  await eu.rows(`select rowbell.add_webhook(name, 'https://ann.example', '{bill.paid}', 'acme') from unnest('{new,old}'::text[]) name`);
  await eu.rows(`select rowbell.set_webhook('old', '{"follow_types": false}')`);
  /** @type {(status: number, here: string | null, there: string | null) => Promise<string>} */
  const problems = async (status, here, there) => {
    await eu.rows(`select rowbell.set_type_body('bill.paid', $1)`, here);
    await us.rows(`select rowbell.set_type_body('bill.paid', $1)`, there);
    return (await move(status, eu, us, ACME)).problems.join('\n');
  };
  assert.match(await problems(1, BODY, '{}'), /^.*new: in the target it would not get the body of type bill.paid.*$/);
  assert.match(await problems(1, null, BODY), /^.*new: only in the target would it get the body of type bill.paid.*$/);
  await problems(0, BODY, BODY);
  assert.deepEqual(await us.rows(`select rowbell.preview_body(name, 'bill.paid') = $1 from unnest('{new,old}'::text[]) name`, BODY),
    [true, false]);
});

test('the plan refuses what the target cannot take, and warns of what stays', HANG, async t => {
  const { eu, us, sh, move } = await shards(t, { roles: true }, ['', '']);
  psql(eu.superuserUrl, 'create role leaver; create role on_call login; grant rowbell_operator to on_call');
  psql(eu.superuserUrl, `alter role on_call password '${new URL(eu.url).password}'`);
  const asOperator = { ROWBELL_TARGET_DATABASE_URL: us.url.replace('//you:', '//on_call:') };
  assert.match(await move(1, eu, us, ACME, asOperator), /target: .* needs the owner of the schema/);
  assert.match(await move(1, eu, eu, ACME), /this database, or a copy with the same source/);
  assert.match(await move(2, eu, us, ACME, { ROWBELL_TARGET_DATABASE_URL: '' }), /no target given/);
  assert.match((await move(0, eu, us, ['--scope', 'typo'])).warnings.join(), /no subscription and no timer/);

  await sh(`cat > rowbell.yaml <<END
subscriptions:
  shared: {kind: worker, types: [orders.*], scope: acme}
END
    rowbell apply; rowbell apply --database-url "$US_URL"`);
  eu.sql(`create table notes (id int primary key, tenant text);
    select rowbell.publish('notes', scope => 'tenant'), rowbell.declare_type('only.here');
    select rowbell.add_worker(name, array[type], 'acme', options::jsonb) from (values
      ('of_table', 'notes.*', '{}'), ('of_type', 'only.here', '{}'), ('of_column', 'orders.*', '{"condition": "$.new.status != null"}'),
      ('of_role', 'orders.*', '{}'), ('taken', 'orders.*', '{}'), ('filling', 'orders.*', '{"backfill": true}')) v (name, type, options);
    select rowbell.add_worker('everyone', '{orders.*}'), rowbell.record_at('3000-01-01Z', 'only.here', 's', scope => 'acme');
    update rowbell.subscriptions set owner = 'leaver' where name = 'of_role'`);
  psql(eu.superuserUrl, 'drop role leaver');
  for (const scope of ['acme', 'other']) await portal(eu, scope, 'add_endpoint', {}, { url: 'https://ann.example', types: ['orders.*'] });
  us.sql(`select rowbell.add_worker('taken', '{orders.*}', 'other'), rowbell.set_published('orders', '{"include": ["id"]}')`);

  const { problems, warnings, subscriptions } = await move(1, eu, us, ACME);
  const expected = [/backfill of filling is under way/, /timers could not fire .* 'only.here' is not declared/,
    /of_column: .* the column status of orders: include it/, /of_role: the target has no role leaver/,
    /of_table: .* the table notes: publish it/, /of_type: .* the type only.here: declare it/, /taken: .* another subscription of this name/];
  assert.equal(problems.length, expected.length, problems.join('\n'));
  expected.forEach((pattern, i) => assert.match(problems[i], pattern));
  assert.match(warnings.join('\n'), /the target lacks everyone\n.*'ann' also has endpoints.*\n.*links.* revoked.*\n.*shared: .* in both/);
  assert.equal(subscriptions.find((/** @type {any} */ { name }) => name === 'shared').action, 'keep');
  assert.deepEqual([await us.rows(NAMES), await eu.findings()], [['shared', 'taken'], []]);

  eu.sql(`insert into orders values (1, 'acme')`);
  await sh(ROWS);
  const captured = 'select (select count(*)::int from orders), count(*)::int from rowbell.events where key is not null';
  assert.deepEqual([await eu.rows(captured), await us.rows(captured)], [[0, 1], [1, 0]]);

  us.sql(`insert into rowbell.migrations (name, version, compatible_from, checksum) values ('later', 9999, 1, '')`);
  assert.match(await move(1, eu, us, ACME), /version \d+ here and 9999 in the target/);
});

test('a pull endpoint keeps its key', { ...HANG, ...LONG }, async t => {
  const { eu, us, move } = await shards(t, { roles: true }, [KEY_A, KEY_B]);
  const { id, secret } = await portal(eu, 'acme', 'add_endpoint', {}, { kind: 'pull', types: ['orders.*'] });
  await move(0, eu, us, ACME);
  await portal(us, 'acme', 'send_test', { endpoint: id }, {});
  assert.match(await us.value(`select answer from rowbell.portal_request($1, 'receive', $2, null, null)`, secret, { endpoint: id }), /rowbell.test/);
});
