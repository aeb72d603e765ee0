// The spans of a real dispatcher. The collector here only keeps what it gets; tests/release/opentelemetry has OpenTelemetry's own.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { spansOf } from '../../support/spans.mjs';
import { freePort, until, world } from '../../support/world.mjs';

const SCHEMA = `create table orders (id int primary key, tenant text, note text);
  select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["note"], "context": true}')`;
const WRITER = 'b7ad6b7169203331', CLIENT = 3;

/** @type {(n: number) => string} */
const traceId = n => n.toString(16).padStart(32, '0');
/** @type {(n: number, flags?: string) => string} */
const traceparent = (n, flags = '01') => `00-${traceId(n)}-${WRITER}-${flags}`;
/** @type {(id: number, trace?: string) => string} */
const order = (id, trace = traceparent(id)) =>
  `select set_config('rowbell.traceparent', '${trace}', true); insert into orders values (${id}, 'canary-tenant', 'canary-note');`;
/** @type {(span: import('../../support/spans.mjs').Span) => string} */
const headerOf = span => `00-${span.traceId}-${span.spanId}-01`;

/** `answer` is the receiver's, and `collect` the collector's. */
async function setUp(t, { answer = undefined, collect = () => [200, {}, '{}'], tls = undefined } = {}) {
  const children = [];
  t.after(() => children.forEach(child => child.kill('SIGKILL')));
  const database = await world(t, SCHEMA, [['rowbell-relay']], { prepared: true });
  const receiver = await openReceiver(t, answer), collector = await openReceiver(t, collect, { tls });
  const webhook = (name, options = {}) => database.sql(`select rowbell.add_webhook('${name}', '${receiver.url}/canary-path?canary-query',
    '{orders.*}', null, '${JSON.stringify({ allow_http: true, ...options })}', all_scopes => true)`);
  async function start(variables = {}, ...flags) {
    const admin = `127.0.0.1:${await freePort()}`;
    const env = { ...database.env, OTEL_EXPORTER_OTLP_ENDPOINT: collector.url, OTEL_BSP_SCHEDULE_DELAY: '10', ...variables };
    const child = spawn('rowbell-dispatcher', ['--allow-egress', '127.0.0.1', '--allow-customer-egress', '127.0.0.1', '--admin-listen', admin,
      ...flags], { env, stdio: ['ignore', 'ignore', 'pipe'] });
    children.push(child);
    const closed = once(child, 'close');
    const dispatcher = {
      log: '',
      counted: async outcome =>
        Number((await (await fetch(`http://${admin}/metrics`)).text()).match(`rowbell_spans_total{outcome="${outcome}"} (\\d+)`)?.[1] ?? 0),
      stop: async () => (child.kill('SIGTERM'), assert.deepEqual(await closed, [0, null], dispatcher.log)),
    };
    child.stderr.on('data', text => (dispatcher.log += text));
    await until('the start', () => dispatcher.log.includes('dispatcher_started'));
    return dispatcher;
  }
  const spans = () => collector.requests.flatMap(({ body }) => spansOf(body));
  const delivered = count => until(`${count} deliveries`, () =>
    Number(database.sql(`select count(*) from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id
                          where a.class = 'delivered' and s.kind in ('webhook', 'broker')`)) === count);
  const fannedOut = () => until('the relay', () => database.sql('select count(*) from rowbell.events where fanned_out_at is null') === '0');
  return { ...database, receiver, collector, webhook, start, spans, delivered, fannedOut };
}

test('the wait and each attempt are children of the writer, and the receiver continues from its attempt', async t => {
  const { sql, receiver, collector, webhook, start, spans, delivered } = await setUp(t, {
    answer: () => (receiver.requests.length === 1 ? [500, {}, 'canary-answer'] : [204]),
  });
  webhook('partner', { retry: [10], include: ['note'], format: 'cloudevents', headers: { authorization: 'canary-secret' } });
  sql(order(987654321));
  const dispatcher = await start({ OTEL_SERVICE_NAME: 'outbox', OTEL_RESOURCE_ATTRIBUTES: 'service.name=x, team = "a"%2Cb',
    OTEL_EXPORTER_OTLP_HEADERS: 'authorization=Bearer%20a=b' });
  await delivered(1);
  await until('three spans', async () => await dispatcher.counted('exported') === 3);

  const [wait, first, second] = spans().toSorted((a, b) => Number(a.start - b.start));
  for (const span of spans()) assert.deepEqual([span.traceId, span.parentSpanId], [traceId(987654321), WRITER]);
  assert.deepEqual([wait, first, second].map(span => [span.name, span.kind, span.failed]),
    [['wait partner', 1, false], ['POST', CLIENT, true], ['POST', CLIENT, false]]);
  assert.equal(wait.start, BigInt(sql('select (extract(epoch from occurred_at) * 1e9)::bigint from rowbell.events')));
  assert.ok(wait.end === first.start && first.start < first.end && first.end < second.start);
  const common = {
    'messaging.system': 'rowbell', 'messaging.operation.name': 'send', 'messaging.operation.type': 'send', 'messaging.destination.name': 'partner',
    'messaging.message.id': receiver.requests[0].headers['webhook-id'], 'rowbell.event.type': 'orders.create',
    'rowbell.subscription.kind': 'webhook', 'http.request.method': 'POST', 'server.address': '127.0.0.1',
    'server.port': Number(new URL(receiver.url).port), 'url.full': receiver.url,
  };
  assert.deepEqual(first.attributes, { ...common, 'rowbell.attempt': 1, 'http.response.status_code': 500, 'error.type': '500' });
  assert.deepEqual(second.attributes, { ...common, 'rowbell.attempt': 2, 'http.response.status_code': 204, 'http.request.resend_count': 1 });
  assert.deepEqual([wait.resource['service.name'], wait.resource.team], ['outbox', '"a",b']);

  assert.deepEqual(receiver.requests.map(({ headers }) => headers.traceparent), [first, second].map(headerOf));
  assert.doesNotMatch(receiver.requests[0].body, /traceparent/, 'only the option context changes a body');
  for (const { path, headers, body } of collector.requests) {
    assert.deepEqual([path, headers['content-type'], headers.authorization], ['/v1/traces', 'application/json', 'Bearer a=b']);
    assert.doesNotMatch(body, /canary|987654321/);
  }
});

test('a trace that is not sampled is only passed on, and an invalid one is dropped', LONG, async t => {
  const { sql, receiver, webhook, start, spans, delivered } = await setUp(t);
  webhook('partner');
  const dispatcher = await start();
  const traces = [traceparent(1, '00'), traceparent(0), `${'x'.repeat(50)}\r\na:b`, ''];
  traces.forEach((trace, id) => sql(order(id, trace)));
  await delivered(4);
  await dispatcher.stop();
  assert.deepEqual(receiver.requests.map(({ headers }) => headers.traceparent).filter(Boolean), [traces[0]]);
  assert.deepEqual(spans(), []);
});

test('each kind of claim has the trace, and a replay has no wait', LONG, async t => {
  const { sql, sh, webhook, start, spans, delivered, fannedOut } = await setUp(t);
  webhook('plain');
  webhook('in-order', { ordered: true });
  sql(Array.from({ length: 100 }, (_, i) => order(i + 1)).join(''));
  await fannedOut();
  const dispatcher = await start();
  await delivered(200);
  sh('rowbell subscription replay plain --since 1h --again');
  await delivered(300);
  await dispatcher.stop();
  const counts = Object.entries(Object.groupBy(spans(), span => `${span.name} ${span.attributes['messaging.destination.name']}`));
  assert.deepEqual(Object.fromEntries(counts.map(([name, list]) => [name, list.length])),
    { 'wait plain plain': 100, 'POST plain': 200, 'wait in-order in-order': 100, 'POST in-order': 100 });
});

test('a batch links the traces of its events, and they link back', LONG, async t => {
  const { sql, receiver, webhook, start, spans, delivered, fannedOut } = await setUp(t);
  webhook('partner', { batch_size: 10 });
  sql(order(1) + order(2) + order(3, traceparent(2)) + order(4, traceparent(4, '00')) + order(5, ''));
  await fannedOut();
  const dispatcher = await start();
  await delivered(5);
  sql(order(6) + order(7, traceparent(6)));
  await delivered(7);
  await dispatcher.stop();

  const [mixed, same, ...others] = spans().filter(span => span.name === 'POST');
  assert.deepEqual(others, []);
  assert.deepEqual([mixed.parentSpanId, mixed.attributes['messaging.batch.message_count']], [undefined, 5]);
  assert.deepEqual(mixed.links, [1, 2].map(n => ({ traceId: traceId(n), spanId: WRITER })));
  assert.deepEqual([same.traceId, same.parentSpanId], [traceId(6), WRITER]);
  assert.deepEqual(receiver.requests.map(({ headers }) => headers.traceparent), [mixed, same].map(headerOf));
  const named = name => spans().filter(span => span.name === name);
  assert.deepEqual(named('send partner').map(span => [span.traceId, span.parentSpanId, span.links[0].spanId]),
    [[1, mixed], [2, mixed], [2, mixed], [6, same], [6, same]].map(([n, batch]) => [traceId(n), WRITER, batch.spanId]));
  assert.equal(named('wait partner').length, 5);
});

test('a customer gets no trace unless its link allows it', LONG, async t => {
  const { sql, receiver, start, spans, delivered } = await setUp(t);
  for (const [customer, defaults] of [['canary-plain', {}], ['canary-trusted', { context: true }]]) {
    const token = sql(`select token from rowbell.portal_link('http://127.0.0.1/', '${customer}', '{orders.*}', 'canary-tenant',
      options => '${JSON.stringify({ allow_http: true, defaults })}')`);
    const endpoint = JSON.stringify({ url: `${receiver.url}/${customer}`, types: ['orders.*'] });
    assert.equal(sql(`select status from rowbell.portal_request('${token}', 'add_endpoint', '{}', '${endpoint}', null)`), '201');
  }
  sql(`select rowbell.add_webhook('tenant', '${receiver.url}/scoped', '{orders.*}', 'canary-tenant', '{"allow_http": true}')`);
  const dispatcher = await start();
  sql(order(1));
  await delivered(3);
  await dispatcher.stop();
  const [plain, trusted, scoped] = receiver.requests.toSorted((a, b) => a.path.localeCompare(b.path));
  assert.doesNotMatch(JSON.stringify([plain, scoped]), new RegExp(`traceparent|${traceId(1)}`));
  assert.ok(spans().map(headerOf).includes(trusted.headers.traceparent));
  assert.deepEqual(spans().map(span => span.name).toSorted(), ['POST', 'POST', 'POST', 'wait tenant', 'wait {endpoint}', 'wait {endpoint}']);
  assert.doesNotMatch(JSON.stringify(spans().map(span => span.attributes)), /canary/);
});

test('a message for a broker continues from its attempt', LONG, async t => {
  const { sql, sh, start, spans, delivered } = await setUp(t);
  const redis = process.env.ROWBELL_TEST_REDIS, topic = `spans-${process.pid}`;
  sh(`rowbell subscription add redis feed ${redis} --type 'orders.*' --topic ${topic}`);
  const dispatcher = await start();
  sql(order(1));
  await delivered(1);
  await dispatcher.stop();
  assert.deepEqual(spans().map(span => span.name), ['send feed', 'wait feed']);
  assert.match(sh(`redis-cli -u ${redis} xrange ${topic} - +`), new RegExp(headerOf(spans()[0])));
});

test('a collector that hangs delays no delivery and no stop, and the queue is bounded', LONG, async t => {
  const { sql, collector, webhook, start, spans, delivered } = await setUp(t, { collect: () => new Promise(() => {}) });
  webhook('partner');
  // The request to the collector outlasts each wait of this test. A process that outlasts --drain ends with status 1.
  const dispatcher = await start({ OTEL_EXPORTER_OTLP_TIMEOUT: '900000', OTEL_BSP_MAX_QUEUE_SIZE: '50', OTEL_BSP_MAX_EXPORT_BATCH_SIZE: '2' });
  sql(order(1));
  await until('the request that hangs', () => collector.requests.length === 1);
  sql(Array.from({ length: 199 }, (_, i) => order(i + 2)).join(''));
  await delivered(200);
  assert.equal(await dispatcher.counted('dropped'), 2 * 200 - 50);
  await dispatcher.stop();
  assert.match(dispatcher.log, /event=spans_left .*count=50\b/);
  assert.equal(spans().length, 2);
});

test('a busy collector gets a batch again, and spans that it refuses are counted', LONG, async t => {
  const answers = [[503], [200, {}, '{"partialSuccess": {"rejectedSpans": "1"}}'], [400], [200, {}, '{}']];
  const { sql, collector, webhook, start } = await setUp(t, { collect: () => answers.shift() });
  webhook('partner');
  const dispatcher = await start({ OTEL_BSP_MAX_EXPORT_BATCH_SIZE: '2' });
  sql(order(1) + order(2) + order(3));
  await until('the last batch', async () => await dispatcher.counted('exported') === 3);
  assert.equal(await dispatcher.counted('failed'), 3);
  await dispatcher.stop();
  assert.deepEqual([collector.requests.length, collector.requests[0].body], [4, collector.requests[1].body]);
  assert.deepEqual(dispatcher.log.match(/span_export_\w+/g), ['span_export_failed', 'span_export_resumed']);
});

test('the stop sends the last spans, here to an exact URL with certificates on both sides', LONG, async t => {
  const folder = mkdtempSync(`${tmpdir()}/spans-`), [key, cert] = [`${folder}/key.pem`, `${folder}/cert.pem`];
  t.after(() => rmSync(folder, { recursive: true }));
  execFileSync('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', '/CN=collector',
    '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', key, '-out', cert], { stdio: 'ignore' });
  const tls = { key: readFileSync(key), cert: readFileSync(cert), ca: readFileSync(cert), requestCert: true };
  const { sql, collector, webhook, start, spans, delivered } = await setUp(t, { tls });
  webhook('partner');
  const dispatcher = await start({ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: `${collector.url}/exact`, OTEL_BSP_SCHEDULE_DELAY: '900000',
    OTEL_EXPORTER_OTLP_CERTIFICATE: cert, OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE: cert, OTEL_EXPORTER_OTLP_TRACES_CLIENT_KEY: key });
  sql(order(1));
  await delivered(1);
  assert.equal(collector.requests.length, 0);
  await dispatcher.stop();
  assert.deepEqual([collector.requests[0]?.path, spans().length], ['/exact', 2], dispatcher.log);
});

test('without the variables nothing is sent, and a wrong one stops no delivery', LONG, async t => {
  const { sql, receiver, webhook, start, spans, delivered } = await setUp(t);
  webhook('partner');
  const cases = [
    [{ OTEL_EXPORTER_OTLP_ENDPOINT: '' }], [{ OTEL_SDK_DISABLED: 'TRUE' }], [{ OTEL_TRACES_EXPORTER: 'none' }], [{ OTEL_TRACES_SAMPLER: 'always_off' }],
    [{ OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc' }, /OTEL_EXPORTER_OTLP_PROTOCOL: spans go only over HTTP/],
    [{ OTEL_EXPORTER_OTLP_ENDPOINT: '127.0.0.1:4318' }, /OTEL_EXPORTER_OTLP_ENDPOINT: /],
    [{ OTEL_EXPORTER_OTLP_HEADERS: 'canary' }, /OTEL_EXPORTER_OTLP_HEADERS: write name=value/],
    [{ OTEL_EXPORTER_OTLP_HEADERS: 'key=canary%0D%0Ahost: b' }, /OTEL_EXPORTER_OTLP_HEADERS: /],
    [{ OTEL_EXPORTER_OTLP_CERTIFICATE: '/nowhere.pem' }, /OTEL_EXPORTER_OTLP_CERTIFICATE: /],
  ];
  for (const [index, [variables, error]] of cases.entries()) {
    const dispatcher = await start(variables);
    sql(order(index + 1));
    await delivered(index + 1);
    await dispatcher.stop();
    if (error) assert.match(dispatcher.log.match(/event=spans_off.*/)?.[0] ?? '', error);
    assert.doesNotMatch(dispatcher.log, error ? /canary/ : /spans_off/);
  }
  assert.deepEqual([spans(), receiver.requests.filter(({ headers }) => headers.traceparent)], [[], []]);

  const dispatcher = await start({ OTEL_PROPAGATORS: 'none', OTEL_BSP_MAX_QUEUE_SIZE: '0' });
  sql(order(100));
  await delivered(cases.length + 1);
  await dispatcher.stop();
  assert.deepEqual([spans().length, receiver.requests.at(-1).headers.traceparent], [2, undefined]);
  assert.match(dispatcher.log, /setting_ignored .*OTEL_BSP_MAX_QUEUE_SIZE/);
});
