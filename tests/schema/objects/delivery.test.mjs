// Every kind of receiver gets the document of an object event, without asking for it.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { test } from 'node:test';
import pg from 'pg';
import { REFUSE_NO_MISTAKES } from '../../support/earlier.mjs';
import { psql, until, world } from '../../support/world.mjs';
import { openReceiver } from '../../support/receiver.mjs';

const REDIS = String(process.env.ROWBELL_TEST_REDIS), STREAM = `objects-${randomUUID()}`;
const SCHEMA = `create table orders (id int primary key, tenant text, total numeric);
  create table lines (id serial primary key, order_id int references orders on delete cascade, sku text);
  create index on lines (order_id);
  select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["total"], "net": true, "context": true}'),
         rowbell.publish_table('lines', '{"include": ["order_id"]}'),
         rowbell.declare_type('note', webhook => true)`;
const TYPE = `select rowbell.declare_type('order.changed', webhook => true),
  rowbell.set_type_source('order.changed', '{"from": "orders", "columns": ["total"], "join": ["lines.sku"]}')`;
const OBJECT = { total: 69, lines: [{ sku: 'private' }] };
const WEBHOOKS = {
  plain: {},
  ordered: { ordered: true },
  batch: { batch_size: 10, keep_answers: true },
  cloud: { format: 'cloudevents' },
  strings: { numbers: 'strings', context: true },
  template: { body: '{"lines": "{{data.object.lines}}"}' },
  timed: { body: '{"id": "{{id}}", "timestamp": "{{timestamp}}", "data": "{{data}}"}' },
  large: { condition: '$.object.total > 50 && $.object.lines[*].sku == "private"' },
};

test('object delivery', async t => {
  /** @type {{ name: string, body: string }[]} */
  const requests = [];
  const receiver = await openReceiver(t, ({ path, body }) => {
    requests.push({ name: path.slice(1), body });
    return [200, {}, `got ${body}`];
  });
  t.after(() => client.end());
  const database = await world(t, SCHEMA, [['rowbell-relay'], ['rowbell-dispatcher', '--allow-egress', '127.0.0.1']]);
  const client = new pg.Client(database.url);
  await client.connect();
  /** @type {(sql: string, ...values: unknown[]) => Promise<any[]>} */
  const query = async (sql, ...values) => (await client.query(sql, values)).rows;
  /** @type {(name: string, type: string, options?: object) => Promise<unknown>} */
  const addWebhook = (name, type, options) => query(`select rowbell.add_webhook($1, $2, $3, 'a', $4)`,
    name, `${receiver.url}/${name}`, [type], { ...options, allow_http: true });
  // Waits for a request that has this text, and returns its body.
  const arrival = async (/** @type {string} */ name, part = 'private') => {
    const find = () => requests.find(request => request.name === name && request.body.includes(part));
    await until(`${name} gets ${part}`, find);
    return String(find()?.body);
  };
  const drained = () => until('all is delivered', async () => (await query(`select from rowbell.job_states j
    join rowbell.subscriptions s on s.id = j.subscription_id where s.kind <> 'worker'`)).length === 0);

  psql(database.superuserUrl, REFUSE_NO_MISTAKES);   // `template` cannot send a delete, as one of an earlier release
  await addWebhook('all', '*');
  await query(`select rowbell.record('note', 'n', '{"key": "1", "op": "create"}', 'a')`);
  const lookalike = JSON.parse(await arrival('all', 'note'));
  await query(TYPE);
  for (const [name, options] of Object.entries(WEBHOOKS)) await addWebhook(name, 'order.changed', options);
  await addWebhook('small', 'order.changed', { condition: '$.object.total < 50' });
  await query(`select rowbell.add_broker('queue', $1, '{order.changed}', options => $2, all_scopes => true),
                      rowbell.add_worker('worker', '{order.changed}', options => '{"coalesce": true}')`,
  REDIS.replace(/\/\/.*@/, '//'), { topic: STREAM, password: new URL(REDIS).password || undefined });
  await query(`set local rowbell.context = '{"user": 5}';
    insert into orders values (7, 'a', 69); insert into lines (order_id, sku) values (7, 'private')`);
  const { id, data } = JSON.parse(await arrival('plain'));
  const [{ seq }] = await query('select rowbell.event_seq($1) as seq', id);
  await drained();

  await t.test('object delivery: webhooks of each form, also one that is older than the type', async () => {
    assert.deepEqual(data, { key: '7', op: 'create', version: data.version, object: OBJECT });
    for (const name of ['all', 'ordered', 'cloud', 'large']) {
      assert.deepEqual(JSON.parse(await arrival(name)).data, data);
    }
    assert.deepEqual(JSON.parse(await arrival('batch'))[0].data, data);
    assert.deepEqual(JSON.parse(await arrival('strings')).data,
      { ...data, context: { user: 5 }, object: { ...OBJECT, total: '69' } });
    assert.equal(await arrival('template'), `{"lines": ${JSON.stringify(OBJECT.lines)}}`);
    assert.deepEqual(lookalike.data, { key: '1', op: 'create' });
    assert.ok(!requests.some(({ name }) => name === 'small'));
  });

  const [{ caused, timestamp }] = await query(`select occurred_at as caused,
    to_char(occurred_at at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"') as timestamp
    from rowbell.events where subject = 'orders/7' and op = 'create'`);
  await t.test('object delivery: the timestamp is that of the change, and the id finds the event', async () => {
    const sent = await Promise.all(['plain', 'ordered', 'cloud', 'timed'].map(name => arrival(name)));
    const shown = [`event show ${id}`, `job show plain ${id}`].map(words => database.sh(`rowbell ${words} --body`));
    for (const body of [...sent, ...shown].map(json => JSON.parse(json))) {
      assert.deepEqual([body.id, body.timestamp ?? body.time], [id, timestamp]);
    }
    await query('select rowbell.retry_job($1, $2)', 'cloud', seq);
    await drained();
    assert.deepEqual(requests.filter(({ name }) => name === 'cloud').map(({ body }) => body), [sent[2], sent[2]]);
  });

  await t.test('object delivery: a broker and a worker', async () => {
    const [[, fields]] = JSON.parse(execFileSync('redis-cli', ['-u', REDIS.replace('//:', '//default:'), '--json',
      'xrange', STREAM, '-', '+'], { encoding: 'utf8', stdio: 'pipe' }));
    assert.deepEqual(JSON.parse(fields[fields.indexOf('value') + 1]).data, data);
    assert.deepEqual(await query(`select id, data, occurred_at from rowbell.worker_fetch('worker', 10)`),
      [{ id, data, occurred_at: caused }]);
  });

  await t.test('object delivery: the successes of the builder are listed only on request', () => {
    const listed = database.sh('rowbell attempt list');
    assert.match(listed, /^plain /m);
    assert.doesNotMatch(listed, /objects\.orders/);
    for (const words of ['--internal', 'objects.orders']) assert.match(database.sh(`rowbell attempt list ${words}`), /^objects\.orders /m);
  });

  await t.test('object delivery: support sees the body, and no attempt quotes it', async () => {
    for (const name of ['plain', 'cloud', 'strings', 'template']) {
      assert.equal((await query('select body from rowbell.job_body($1, $2)', name, seq))[0].body, await arrival(name));
    }
    assert.deepEqual(await query(`select a::text from rowbell.attempts a where a::text ~ 'private'`), []);
    assert.match((await query(`select * from rowbell.job_answers('plain', $1)`, seq)).at(-1).hidden, /--keep-answers/);
    assert.match((await query(`select * from rowbell.job_answers('batch', $1)`, seq)).at(-1).answer, /private/);
    assert.match(database.sh(`rowbell event show ${seq} --json`), /it uses row values, so this command cannot check it/);
  });

  await t.test('object delivery: a template does not send null for what is omitted', async () => {
    await query(`update lines set sku = repeat('x', 70000)`); // too large to capture
    await query('delete from orders');
    assert.deepEqual(JSON.parse(await arrival('plain', 'delete')).data.omitted, ['lines']);
    await until('its job is poisoned', async () =>
      (await query(`select from rowbell.attempts where error ~ 'reads lines, which this event omits'`)).length > 0);
  });

  await t.test('object delivery: a retry and a replay, after the type has lost its source', async () => {
    await query(`select rowbell.set_type_source('order.changed', null)`);
    requests.length = 0;
    await addWebhook('late', 'order.changed', WEBHOOKS.large);
    await query(`select rowbell.retry_job('plain', $1), rowbell.replay('late', '2000-01-01')`, seq);
    for (const name of ['plain', 'late']) assert.deepEqual(JSON.parse(await arrival(name)).data, data);
  });
});
