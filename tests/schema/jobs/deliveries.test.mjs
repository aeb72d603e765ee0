// What is shown of a delivery is compared with what a real receiver, Redis and a worker got.
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import pg from 'pg';
import { until, world } from '../../support/world.mjs';
import { openReceiver } from '../../support/receiver.mjs';

const REDIS = String(process.env.ROWBELL_TEST_REDIS), STREAM = `deliveries-${randomUUID()}`;
const VALUES = { include: ['note', 'total'] };
const WEBHOOKS = {
  plain: {},
  context: { context: true },
  values: { ...VALUES, numbers: 'strings', shapes: 'postgres' },
  cloud: { format: 'cloudevents' },
  'cloud-values': { ...VALUES, format: 'cloudevents', context: true },
  supabase: { ...VALUES, format: 'supabase' },
  hasura: { ...VALUES, format: 'hasura', context: true, keep_answers: true },
  scoped: { scope_in_body: true },
  'cloud-scoped': { format: 'cloudevents', scope_in_body: true },
  'supabase-scoped': { ...VALUES, format: 'supabase', scope_in_body: true },
};
const BROKERS = {
  queue: {},
  debezium: { format: 'debezium' },
  'debezium-values': { ...VALUES, format: 'debezium' },
  'debezium-scoped': { format: 'debezium', scope_in_body: true },
};
const SCHEMA = `create table orders (id text primary key, tenant text, note text, total numeric);
  select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["note", "total"], "net": false}'),
         rowbell.declare_type('orders.paid', webhook => true);
  create role support login in role rowbell_operator`;
const WRITES = String.raw`set local rowbell.context = '{"user": "é"}';
  set local rowbell.traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
  insert into orders values ('a "1"/é', 't "é"', E'private\n\\😀', 1.10);
  update orders set total = 12345678901234567890.5; delete from orders; truncate orders;
  select rowbell.record('orders.paid', E'"\\/\u2028😀', '{"a": [1.0, "\u001f"]}'), rowbell.record('orders.paid', null)`;
const EVENTS = 6;
const attemptOf = (/** @type {string} */ body) => 1 + (JSON.parse(body).delivery_info?.current_retry ?? 0);

test('deliveries', async t => {
  // At first it refuses the requests about the new row, and quotes them.
  let isStrict = true;
  /** @type {{ name: string, id: string, body: string, refuses: boolean }[]} */
  const requests = [];
  const receiver = await openReceiver(t, ({ path, headers, body }) => {
    const refuses = isStrict && /orders\.create|INSERT/.test(body);
    requests.push({ name: path.slice(1), id: String(headers['webhook-id']), body, refuses });
    return refuses ? [422, {}, `bad: ${body}`] : [200, {}, 'thanks'];
  });
  t.after(() => client.end());
  const database = await world(t, SCHEMA, [['rowbell-relay'], ['rowbell-dispatcher', '--allow-egress', '127.0.0.1']]);
  const client = new pg.Client(database.url);
  await client.connect();
  /** @type {(sql: string, ...values: unknown[]) => Promise<any[]>} */
  const query = async (sql, ...values) => (await client.query(sql, values)).rows;
  /** @type {(name: string, id: string, attempt?: number) => Promise<any>} */
  const shown = async (name, id, attempt) =>
    (await query('select * from rowbell.job_body($1, rowbell.event_seq($2), $3)', name, id, attempt))[0];
  /** @type {(name: string, id: string) => Promise<any[]>} */
  const answers = (name, id) => query('select * from rowbell.job_answers($1, rowbell.event_seq($2))', name, id);
  const asSupport = (/** @type {string[]} */ ...words) => spawnSync('rowbell', words,
    { env: { ...database.env, DATABASE_URL: database.url.replace('//you:', '//support:') }, encoding: 'utf8' });

  await query(`alter role support password '${database.env.PGPASSWORD}'`);
  for (const [name, options] of Object.entries(WEBHOOKS)) {
    await query(`select rowbell.add_webhook($1, $2, '{orders.*}', options => $3, all_scopes => true)`, name,
      `${receiver.url}/${name}`, { ...options, allow_http: true, retry: Array(9).fill(100), statuses: { 422: 'reject' } });
  }
  for (const [name, options] of Object.entries(BROKERS)) {
    await query(`select rowbell.add_broker($1, $2, '{orders.*}', options => $3, all_scopes => true)`, name, REDIS.replace(/\/\/.*@/, '//'),
      { ...options, topic: STREAM + name, password: new URL(REDIS).password || undefined });
  }
  await query(`select rowbell.add_worker('worker', '{orders.*}', options => $1)`, { ...VALUES, keep_answers: true });
  await query(WRITES);
  const senders = Object.keys({ ...WEBHOOKS, ...BROKERS }).length;
  const [{ id: created }] = await query(`select id from rowbell.recorded_events() where type = 'orders.create'`);
  await until('all have refused', async () =>
    (await query(`select from rowbell.job_states where state = 'poisoned'`)).length === Object.keys(WEBHOOKS).length, 3);
  isStrict = false;
  await query('select rowbell.retry_job(unnest($1::text[]), rowbell.event_seq($2))', Object.keys(WEBHOOKS), created);
  await until('all is delivered', async () => (await query(`select distinct subscription_id, event_seq
    from rowbell.attempts where class = 'delivered'`)).length === senders * EVENTS, 3);
  // The refused and the accepted body. A stalled dispatcher may have sent each more than once.
  const sent = (/** @type {string} */ name) => [true, false].map(refuses =>
    requests.filter(each => each.name === name && each.id === created && each.refuses === refuses).at(-1)?.body ?? '');

  await t.test('deliveries: each body is the one that arrived', async () => {
    for (const { name, id, body } of requests) {
      assert.equal((await shown(name, id, attemptOf(body))).body, body);
    }
    for (const name of Object.keys(BROKERS)) {
      const entries = JSON.parse(execFileSync('redis-cli', ['-u', REDIS.replace('//:', '//default:'), '--json',
        'xrange', STREAM + name, '-', '+'], { encoding: 'utf8', stdio: 'pipe' }));
      assert.ok(entries.length >= EVENTS);
      for (const [, fields] of entries) {
        assert.equal((await shown(name, fields[fields.indexOf('id') + 1])).body, fields[fields.indexOf('value') + 1]);
      }
    }
    assert.match((await shown('worker', created)).caveat, /would be sent now/);
    for (const job of await query(`select id, token, data::text from rowbell.worker_fetch('worker', 10, '1 day')`)) {
      await query(`select rowbell.worker_fail($1, $2, final => true)`, job.token, job.data);
      assert.deepEqual(await shown('worker', job.id), { body: job.data, hidden: null, caveat: null });
    }
  });

  await t.test('deliveries: an answer to values is kept only on request, and apart', async () => {
    for (const name of ['plain', 'hasura']) {
      assert.deepEqual((await answers(name, created)).flatMap(row => row.answer ?? []), [`bad: ${sent(name)[0]}`, 'thanks']);
    }
    const hints = (await answers('values', created)).filter(row => /set values --keep-answers/.test(row.hidden));
    assert.deepEqual(hints.map(row => row.status), [422, 200]);
    assert.doesNotMatch(database.sql('table rowbell.attempts; table rowbell.subscription_state; table rowbell.events'),
      /private/);
  });

  await t.test('deliveries: the CLI shows them to a reader, and tells others what they lack', async () => {
    const refused = asSupport('job', 'show', 'hasura', created, '--body');
    assert.deepEqual([refused.status, refused.stdout], [1, '']);
    assert.match(refused.stderr, /SELECT on table public.orders \(note, total\)/);
    const history = asSupport('event', 'show', created, '--json').stdout;
    assert.match(history, /the answer may quote row values, and role support may not/);
    assert.doesNotMatch(history, /private/);
    assert.equal(asSupport('job', 'show', 'cloud', created, '--body').stdout, sent('cloud')[0]);
    await query('grant select (note, total) on orders to support');
    const [first, last] = sent('hasura');
    assert.equal(asSupport('job', 'show', 'hasura', created, '--body', `--attempt=${attemptOf(first)}`).stdout, first);
    assert.equal(asSupport('event', 'show', created, '--body', '--subscription', 'hasura').stdout, last);
    assert.match(asSupport('job', 'show', 'hasura', created).stdout, /response head +bad: .*private/);
    assert.match(asSupport('job', 'show', 'worker', created).stdout, /error .*private/);
  });

  await t.test('deliveries: no address that needs --allow-egress counts as public', async () => {
    const source = readFileSync(new URL('../../../common/net/egress.c', import.meta.url), 'utf8');
    const ranges = [...source.matchAll(/\{"([0-9a-f.:]+)", (\d+), "/g)].map(([, prefix, bits]) => `${prefix}/${bits}`);
    assert.ok(ranges.length >= 32);
    const found = await query(`select distinct peer from unnest($1::inet[]) range, unnest(array[range, broadcast(range)]) edge,
      format(case family(edge) when 4 then '%s:443' else '[%s]:443' end, host(edge)) peer where rowbell.peer_is_public(peer)`,
    [...ranges, '::ffff:10.0.0.1', '2600::200:5efe:10.0.0.1', '11.0.0.1', '2600::1']);
    assert.deepEqual(found.map(row => row.peer).sort(), ['11.0.0.1:443', '[2600::1]:443']);
  });

  await t.test('deliveries: a body that may differ says so, and answers go with their events', async () => {
    await query(`select rowbell.set_webhook('plain', '{"rate": 5}'), rowbell.set_webhook('cloud', '{"format": null}')`);
    assert.equal((await shown('plain', created)).caveat, null);
    assert.match(asSupport('job', 'show', 'cloud', created, '--body').stderr, /subscription was changed/);
    await query('delete from rowbell.event_values');
    assert.match((await shown('values', created)).caveat, /values of note, total are not available/);
    await query(`select rowbell.remove_subscription('worker')`);
    await until('the events are pruned', async () => await query('select rowbell.prune_events(0)')
      && (await query('table rowbell.answers')).length === 0);
    assert.match((await shown('hasura', created)).hidden, /pruned/);
    assert.match((await answers('hasura', created)).find(row => row.status === 422).hidden, /pruned/);
  });
});
