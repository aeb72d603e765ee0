// One request as one trace, with OpenTelemetry's own parts: its OTLP receiver (collector/), and its SDKs for Node and Python.
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { spansOf } from '../../support/spans.mjs';
import { freePort, root, until, world } from '../../support/world.mjs';

// The table has the only setting for traces.
const SCHEMA = `create table orders (id int primary key, status text);
  insert into orders values (7, 'open');
  select rowbell.publish_table('orders', '{"context": true}'), rowbell.declare_type('receipt.sent');
  select rowbell.add_worker('mail', '{orders.update}', options => '{"retry": [10]}')`;
const here = import.meta.dirname;
cpSync(`${root}client`, `${here}/node_modules/rowbell`, { recursive: true }); // a link would not find the application's packages

/** Starts a program that prints a line when it is ready, and ends with its input. */
async function start(t, program, words, env) {
  const child = spawn(program, words, { env, stdio: ['pipe', 'pipe', 'inherit'] }), closed = once(child, 'close'), lines = [];
  t.after(() => child.kill('SIGKILL'));
  createInterface(child.stdout).on('line', line => lines.push(line));
  await until(`the start of ${words.join(' ')}`, () => lines.length > 0);
  return { ready: lines.shift(), lines, stop: async () => (child.stdin.end(), assert.deepEqual(await closed, [0, null])) };
}

async function setUp(t, ...programs) {
  const database = await world(t, SCHEMA, [['rowbell-relay'], ...programs]);
  const address = `127.0.0.1:${await freePort()}`;
  const collector = await start(t, process.env.ROWBELL_TEST_COLLECTOR, [address]);
  const env = { ...database.env, OTEL_EXPORTER_OTLP_ENDPOINT: `http://${address}`, OTEL_METRICS_EXPORTER: 'none', OTEL_LOGS_EXPORTER: 'none',
    OTEL_NODE_RESOURCE_DETECTORS: 'none' };
  const application = (role, more) => start(t, process.execPath, [`${here}/application.mjs`, role], { ...env, ...more });
  return { ...database, env, collector, application };
}

test('the request, the wait, both attempts, the receiver and a worker form one trace', async t => {
  const { env, sql, collector, application } = await setUp(t);
  const [shop, partner, mailer] = await Promise.all(['shop', 'partner', 'mailer'].map(role => application(role)));
  sql(`select rowbell.add_webhook('partner', 'http://127.0.0.1:${partner.ready}/hook', '{orders.update}', null,
         '{"allow_http": true, "retry": [10]}')`);
  const dispatcher = spawn('rowbell-dispatcher', ['--allow-egress', '127.0.0.1', '--log-level', 'warn'], { env, stdio: 'inherit' });
  t.after(() => dispatcher.kill('SIGKILL'));

  assert.equal((await fetch(`http://127.0.0.1:${shop.ready}/pay`, { method: 'POST' })).status, 200);
  await until('both jobs', () => sql(`select count(*) from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id
                                       where a.class = 'delivered' and s.name in ('mail', 'partner')`) === '2');
  dispatcher.kill('SIGTERM');
  await Promise.all([once(dispatcher, 'close'), shop.stop(), partner.stop(), mailer.stop()]);
  await collector.stop();

  const spans = collector.lines.flatMap(spansOf);
  const label = span => `${span.resource['service.name']}: ${span.name}`;
  const tree = (parent, indent) => spans.filter(span => (span.parentSpanId || undefined) === parent)
    .toSorted((a, b) => label(a).slice(0, 4).localeCompare(label(b).slice(0, 4)) || Number(a.start - b.start))
    .flatMap(span => [`${indent}${label(span)}${span.failed ? ` (${span.attributes['error.type']})` : ''}`, ...tree(span.spanId, `${indent}  `)]);
  assert.deepEqual(tree(undefined, ''), [
    'shop: POST',
    '  mailer: process mail (RangeError)',
    '  mailer: process mail',
    '  mailer: process mail',
    '    mailer: send the receipt',
    '  rowbell-dispatcher: wait partner',
    '  rowbell-dispatcher: POST (500)',
    '    partner: POST (500)',
    '  rowbell-dispatcher: POST',
    '    partner: POST',
  ]);
  assert.deepEqual([spans.length, new Set(spans.map(span => span.traceId)).size], [10, 1]);
  assert.doesNotMatch(collector.lines.join(), /canary/);
  const done = spans.find(span => span.name === 'process mail' && span.attributes['rowbell.attempt'] === 3);
  const stored = sql(`select concat_ws(' ', context, split_part(traceparent, '-', 3)) from rowbell.event_values order by event_seq`);
  assert.deepEqual(stored.split('\n'), [`{"actor":"ann"} ${done.parentSpanId}`, done.spanId]);
});

test("the receiver accepts a batch's links", async t => {
  const { env, sql, collector, application } = await setUp(t);
  const partner = await application('partner', { OTEL_SDK_DISABLED: 'true' });
  sql(`select rowbell.add_webhook('partner', 'http://127.0.0.1:${partner.ready}/', '{orders.create}', null,
         '{"allow_http": true, "batch_size": 200}')`);
  sql(`do $$ begin for i in 100..229 loop
         perform set_config('rowbell.traceparent', format('00-%s-b7ad6b7169203331-01', md5(i::text)), true);
         insert into orders values (i);
       end loop; end $$`);
  await until('the relay', () => sql('select count(*) from rowbell.events where fanned_out_at is null') === '0');
  await once(spawn('rowbell-dispatcher', ['--allow-egress', '127.0.0.1', '--once'], { env, stdio: 'ignore' }), 'close');
  await collector.stop();
  const batch = collector.lines.flatMap(spansOf).find(span => span.name === 'POST');
  assert.deepEqual([batch.attributes['messaging.batch.message_count'], batch.links.length, batch.droppedLinksCount], [130, 128, 2]);
});

test('a worker in Node reads no trace while no SDK runs', async t => {
  const { sql, superuserUrl, sh, application } = await setUp(t, ['rowbell-dispatcher']); // it makes retries ready
  sh(`psql ${superuserUrl} -c 'drop function rowbell.worker_traceparent'`);
  await application('mailer', { OTEL_SDK_DISABLED: 'true' });
  sql(`update orders set status = 'paid'`);
  await until('the job', () => sql(`select count(*) from rowbell.events where subject = 'orders/7' and op is null`) === '1');
});

test('the package for Python', async t => {
  const { env } = await world(t, SCHEMA, [['rowbell-relay'], ['rowbell-dispatcher']]);
  const run = spawnSync(process.env.ROWBELL_TEST_PYTHON, ['-m', 'pytest', '-q', '-p', 'no:cacheprovider', `${here}/test_tracing.py`],
    { env: { ...env, PYTHONPATH: `${root}python` }, encoding: 'utf8', timeout: 120_000 });
  assert.equal(run.status, 0, run.stdout + run.stderr);
});
