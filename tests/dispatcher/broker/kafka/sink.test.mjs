// The Kafka sink against a real broker. Kafka's Java consumer reads what it wrote.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { dirname } from 'node:path';
import { after, test } from 'node:test';
import { KafkaClient } from '../../../../dev/kafka/client.mjs';
import { eventually } from '../../../schema/status/night/installation.mjs';
import { Site } from './site.mjs';

const given = name => process.env[`ROWBELL_TEST_KAFKA_${name}`];
const PLAIN = `kafka://${process.env.ROWBELL_TEST_KAFKA}`;
const TLS = `kafkas://${given('TLS')}`;
const SASL = `kafkas://${given('SASL')}`;

const kafka = new KafkaClient(given('CLASSPATH'), process.env.ROWBELL_TEST_KAFKA);
after(() => kafka.close());

const idsOf = items => items.map(item => item.headers?.id ?? item.id);
const idsIn = async topic => idsOf(await kafka.read(topic));

function passwordFile(password) {
  const file = `${dirname(given('CA'))}/${password}.txt`;
  writeFileSync(file, `${password}\n`);
  return ['--password-file', file];
}
const login = (mechanism, password = 'kafka-secret') => ['--ca', given('CA'), '--user', 'rowbell', '--mechanism', mechanism, ...passwordFile(password)];

test('a key lands in the partition that the Java producer picks', async t => {
  const site = await Site.open(t);
  const keys = ['é', 'größe', '注文', '🔔', 'ÿÿÿ', 'a/b', ...Array.from({ length: 60 }, (_, i) => 'x'.repeat(i % 9) + i)];
  for (const topic of ['java', 'keys', 'outbox.event.keyed']) await kafka.create(topic, 7);
  await site.subscribe('ours', PLAIN, '--topic', 'keys');
  await site.subscribe('theirs', PLAIN, '--format', 'debezium');
  await site.record(...keys.map(key => [`keyed/${key}`]));
  await site.settles();

  for (const [topic, expected] of [['keys', keys.map(key => `keyed/${key}`)], ['outbox.event.keyed', keys]]) {
    const partitions = await kafka.produce('java', expected);
    assert.equal(new Set(partitions).size, 7);
    assert.deepEqual(new Map((await kafka.read(topic)).map(message => [message.key, message.partition])),
      new Map(expected.map((key, i) => [key, partitions[i]])));
  }
});

test('each format has its topic, key, headers and value', async t => {
  const site = await Site.open(t);
  for (const topic of ['rowbell.order', 'cloud.order.paid', 'outbox.event.order']) await kafka.create(topic);
  await site.subscribe('ours', PLAIN);
  await site.subscribe('cloud', PLAIN, '--format', 'cloudevents', '--topic', 'cloud.{type}');
  await site.subscribe('theirs', PLAIN, '--format', 'debezium');
  const data = { total: 12.5, note: 'größe "🔔"' };
  const [{ id, version }] = await site.record(['order/42', data]);
  await site.settles();

  const [{ source, time }] = await site.sql(`select i.id as source, to_char(e.occurred_at at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"') as time
                                               from rowbell.installation i, rowbell.events e where e.seq = $1`, [version]);
  const type = 'order.paid';
  const read = async topic => (await kafka.read(topic)).map(({ key, headers, value }) => ({ key, headers, value: JSON.parse(value) }));
  const headers = { id, version, source, type, 'content-type': 'application/json' };
  assert.deepEqual(await read('rowbell.order'), [{ key: 'order/42', headers, value: { id, type, timestamp: time, subject: 'order/42', data, scope: null } }]);
  assert.deepEqual(await read('outbox.event.order'), [{ key: '42', headers, value: data }]);
  assert.deepEqual(await read('cloud.order.paid'), [{
    key: 'order/42',
    headers: { ...headers, 'content-type': 'application/cloudevents+json' },
    value: { specversion: '1.0', id, type, time, subject: 'order/42', source, datacontenttype: 'application/json', data },
  }]);
});

test('Kafka reads each kind of compression', async t => {
  const site = await Site.open(t);
  const codecs = ['gzip', 'snappy', 'lz4', 'zstd'];
  for (const codec of codecs) {
    await kafka.create(codec);
    await site.subscribe(codec, PLAIN, '--topic', codec, '--format', 'debezium', '--property', `compression.type=${codec}`);
  }
  const data = { text: 'ring '.repeat(1000) };
  await site.record(['order/1', data]);
  await site.settles();
  for (const codec of codecs) assert.deepEqual((await kafka.read(codec)).map(message => JSON.parse(message.value)), [data]);
});

test('a tombstone follows a delete, and compaction then forgets the row', async t => {
  const site = await Site.open(t);
  await kafka.create('kept');
  await kafka.create('compacted', 1, { 'cleanup.policy': 'compact', 'segment.ms': 100, 'min.cleanable.dirty.ratio': 0, 'delete.retention.ms': 0 });
  await site.sql(`create table posts (id int primary key, title text); select rowbell.publish('posts')`);
  for (const topic of ['kept', 'compacted']) await site.subscribe(topic, PLAIN, '--type', 'posts.*', '--topic', topic, '--tombstones');
  for (const change of ['insert into posts values (1), (2)', `update posts set title = 'x'`, 'delete from posts where id = 1']) await site.sql(change);
  await site.settles();

  const history = async (topic, key) => (await kafka.read(topic)).filter(message => message.key === key).map(({ value }) => JSON.parse(value)?.type ?? value);
  assert.deepEqual(await history('kept', 'posts/1'), ['posts.create', 'posts.update', 'posts.delete', null]);
  assert.deepEqual(await history('kept', 'posts/2'), ['posts.create', 'posts.update']);
  await eventually(async () => {
    await site.sql('insert into posts select max(id) + 1 from posts'); // Kafka compacts a segment only after the next has begun
    assert.deepEqual(await history('compacted', 'posts/1'), []);
  });
  assert.deepEqual(await history('compacted', 'posts/2'), ['posts.update']);
});

test('a key that rows share picks the partition, and never enters a topic that may be compacted', async t => {
  const site = await Site.open(t);
  await kafka.forbid('tenant.hidden', 'DESCRIBE_CONFIGS');
  for (const topic of ['tenant.java', 'tenant.order', 'tenant.hidden']) await kafka.create(topic, 7);
  await kafka.create('tenant.state', 1, { 'cleanup.policy': 'compact,delete' });
  await site.subscribe('tenants', PLAIN, '--topic', 'tenant.{aggregate}', '--key', '{scope}');
  const record = (subject, scope) => site.sql(`select rowbell.record('order.paid', $1, scope => $2)`, [subject, scope]);
  const hasError = pattern => eventually(async () =>
    assert.match((await site.sql(`select string_agg(distinct error, ';') as all from rowbell.attempts`))[0].all ?? '', pattern));
  const scopes = ['acme', 'org_7', 'globex'];
  for (const topic of ['state', 'hidden', 'late']) await record(`${topic}/1`, 'acme');
  for (const [i, scope] of [...scopes, ...scopes].entries()) await record(`order/${i}`, scope);

  await hasError(/the topic tenant.state is compacted/);
  await hasError(/cannot read the cleanup.policy of the topic tenant.hidden .*authorization failed/);
  await hasError(/Kafka has no topic tenant.late/);
  await eventually(async () => assert.equal(new Set(await idsIn('tenant.order')).size, 6));
  const partitions = await kafka.produce('tenant.java', scopes);
  assert.deepEqual(new Set((await kafka.read('tenant.order')).map(message => `${message.key} ${message.partition}`)),
    new Set(scopes.map((scope, i) => `${scope} ${partitions[i]}`)));
  assert.deepEqual([await kafka.size('tenant.state'), await kafka.size('tenant.hidden')], [0, 0]);

  await kafka.configure('tenant.order', 'cleanup.policy', 'compact');
  await kafka.configure('tenant.state', 'cleanup.policy', 'delete');
  await eventually(async () => {
    await record('order/0', 'acme');
    assert.ok((await site.sql(`select from rowbell.attempts where error ~ 'tenant.order is compacted'`)).length);
  });
  await eventually(async () => assert.notEqual(await kafka.size('tenant.state'), 0));
  await assert.rejects(site.rowbell('subscription', 'test', 'tenants', '--allow-egress', '127.0.0.1'),
    error => /tenant.order is compacted/.test(error.stdout));

  await site.rowbell('subscription', 'set', 'tenants', '--key', '{scope}/{aggregate}/{key}');
  await kafka.create('tenant.late');
  await site.settles();
  assert.ok((await kafka.read('tenant.order')).some(message => message.key === 'acme/order/0'));
});

test('a missing topic holds the jobs and is named; they flow in order once it exists', async t => {
  const site = await Site.open(t);
  await site.subscribe('orders', PLAIN, '--topic', 'late');
  const events = await site.record(['order/1'], ['order/1'], ['order/1']);
  await site.holds('orders', 3, /Kafka has no topic late: create it/);
  await kafka.create('late');
  await site.settles();
  assert.deepEqual(await idsIn('late'), idsOf(events));
});

test('a missing topic with a backlog holds up no other, with or without a fence', async t => {
  const site = await Site.open(t);
  for (const [name, ...flags] of [['open'], ['fenced', '--fence']]) {
    await kafka.create(`${name}.order`);
    await site.subscribe(name, PLAIN, '--topic', `${name}.{aggregate}`, ...flags);
  }
  await site.record(...Array.from({ length: 1800 }, (_, i) => [`${i >= 1200 && i % 2 ? 'order' : 'audit'}/${i}`]));
  for (const name of ['open', 'fenced']) {
    await eventually(async () => assert.equal(new Set(await idsIn(`${name}.order`)).size, 300));
    await eventually(async () => assert.match((await site.health(name)).last_error, new RegExp(`topic ${name}.audit`)));
  }
});

test('a forbidden topic is named and holds up no other, with or without a fence', async t => {
  const site = await Site.open(t);
  for (const [name, ...flags] of [['rights'], ['rights-fenced', '--fence']]) {
    await kafka.forbid(`${name}.audit`);
    for (const topic of ['audit', 'order']) await kafka.create(`${name}.${topic}`);
    await site.subscribe(name, PLAIN, '--topic', `${name}.{aggregate}`, ...flags);
  }
  await site.record(...Array.from({ length: 1200 }, (_, i) => [`${i % 2 ? 'order' : 'audit'}/${i}`]));
  for (const name of ['rights', 'rights-fenced']) {
    await eventually(async () => assert.equal(new Set(await idsIn(`${name}.order`)).size, 600));
    await eventually(() => site.holds(name, 600, /topic rights.*audit: Broker: Topic authorization failed/));
  }
});

test('a message for which Kafka closes the connection is poisoned alone, with or without a fence', async t => {
  const site = await Site.open(t);
  await site.sql('update rowbell.installation set event_bytes = 4000000');
  for (const [name, ...flags] of [['huge'], ['huge-fenced', '--fence']]) {
    await kafka.create(name);
    await site.subscribe(name, PLAIN, '--topic', name, ...flags);
  }
  const text = i => 'x'.repeat(i === 7 ? 1_500_000 : i * 1000);
  const events = await site.record(...Array.from({ length: 30 }, (_, i) => [`order/${i}`, { text: text(i) }]));
  const [large] = events.splice(7, 1);
  await site.settles([large.version, large.version]);
  for (const name of ['huge', 'huge-fenced']) assert.deepEqual(new Set(await idsIn(name)), new Set(idsOf(events)));
});

async function oversizedStory(t, topic, ...flags) {
  const site = await Site.open(t);
  await kafka.create(topic, 1, { 'max.message.bytes': 100_000 });
  await site.subscribe('orders', PLAIN, '--topic', topic, ...flags);
  // Without the large one, the batch is still above the limit.
  const events = await site.record(...Array.from({ length: 300 }, (_, i) => [`order/${i}`, { text: 'x'.repeat(i === 137 ? 100_000 : 200) }]));
  const [large] = events.splice(137, 1);
  await site.settles([large.version]);
  assert.deepEqual(new Set(await idsIn(topic)), new Set(idsOf(events)));
  const attempts = await site.sql(`select event_seq, error from rowbell.attempts where class = 'rejected'`);
  assert.deepEqual(attempts.map(attempt => attempt.event_seq), [large.version]);
  assert.match(attempts[0].error, /refuses this message of 100\d{3} bytes for the topic small.*too large/);
}

test('a message above the limit of its topic is poisoned alone, also in a batch', t => oversizedStory(t, 'small'));

test('with --fence, an oversized message is poisoned alone too', t => oversizedStory(t, 'small-fenced', '--fence'));

test('a message without a key is poisoned alone on a compacted topic', async t => {
  const site = await Site.open(t);
  await kafka.create('keyed', 1, { 'cleanup.policy': 'compact' });
  await site.subscribe('orders', PLAIN, '--topic', 'keyed');
  const [first, keyless, last] = await site.record(['order/1'], [null], ['order/2']);
  await site.settles([keyless.version]);
  assert.deepEqual((await idsIn('keyed')).sort(), idsOf([first, last]).sort());
});

test('TLS needs a trusted certificate for the name in the URL', async t => {
  const site = await Site.open(t);
  await kafka.create('tls');
  await site.subscribe('trusted', TLS, '--topic', 'tls', '--ca', given('CA'));
  await site.subscribe('unknown', TLS, '--topic', 'tls');
  await site.subscribe('misnamed', TLS.replace('127.0.0.1', 'localhost'), '--topic', 'tls', '--ca', given('CA'), '--property', 'broker.address.family=v4');
  const events = await site.record(['order/1']);
  await site.holds('unknown', 1, /certificate verify failed/);
  await site.holds('misnamed', 1, /certificate verify failed/);
  await eventually(async () => assert.deepEqual(await idsIn('tls'), idsOf(events)));
});

test('a client certificate is sent with its chain', async t => {
  const site = await Site.open(t);
  const folder = dirname(given('CA'));
  const issue = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes';
  execFileSync('sh', ['-ec', `${issue} -subj /CN=middle -CA ca.pem -CAkey key.pem -keyout middle.key -out middle.pem
    ${issue} -subj /CN=leaf -CA middle.pem -CAkey middle.key -keyout leaf.key -out chain.pem
    cat middle.pem >>chain.pem`], { cwd: folder, stdio: 'pipe' });
  await kafka.forbid('chain');
  await kafka.create('chain');
  await site.subscribe('orders', TLS, '--topic', 'chain', '--ca', given('CA'),
    '--client-certificate', `${folder}/chain.pem`, '--client-key', `${folder}/leaf.key`);
  await site.record(['order/1']);
  await site.settles();
});

test('SASL PLAIN: a wrong password holds the jobs and says so; they flow with the right one', async t => {
  const site = await Site.open(t);
  await kafka.create('sasl');
  await site.subscribe('orders', SASL, '--topic', 'sasl', ...login('plain', 'mistyped'));
  const events = await site.record(['order/1'], ['order/1']);
  await site.holds('orders', 2, /Kafka refuses the login: .*Invalid username or password/);
  assert.doesNotMatch(await site.rowbell('subscription', 'show', 'orders'), /mistyped/);
  assert.deepEqual(await idsIn('sasl'), []);
  await site.rowbell('subscription', 'set', 'orders', ...passwordFile('kafka-secret'));
  await site.settles();
  assert.deepEqual(await idsIn('sasl'), idsOf(events));
});

test('SCRAM works from librdkafka 2.6.1 on; with an older one, the error says so', async t => {
  const site = await Site.open(t);
  const version = execFileSync('pkg-config', ['--modversion', 'rdkafka'], { encoding: 'utf8' }).trim();
  const mechanisms = ['scram-sha-256', 'scram-sha-512'];
  for (const name of mechanisms) {
    await kafka.create(name);
    await site.subscribe(name, SASL, '--topic', name, ...login(name));
  }
  const events = await site.record(['order/1']);
  for (const name of mechanisms) {
    if (version.localeCompare('2.6.1', 'en', { numeric: true }) < 0) await site.holds(name, 1, /needs librdkafka 2\.6\.1/);
    else await eventually(async () => assert.deepEqual(await idsIn(name), idsOf(events)));
  }
});

// A proxy before the broker. It keeps back the first request that has the word "stalled", and what follows it on that connection.
async function stallingProxy(t) {
  const portOf = name => Number(given(name).split(':')[1]);
  const sockets = [];
  const proxy = { release: null };
  const server = createServer(client => {
    const broker = connect(portOf('HIDDEN'), '127.0.0.1');
    let kept = null;
    for (const socket of [client, broker]) sockets.push(socket.on('error', () => {}));
    broker.pipe(client);
    client.on('data', bytes => {
      if (!proxy.release && bytes.includes('stalled')) {
        kept = [];
        // Resolves when the broker has answered.
        proxy.release = () => {
          broker.write(Buffer.concat(kept));
          kept = null;
          return once(broker, 'data');
        };
      }
      if (kept) kept.push(bytes);
      else broker.write(bytes);
    });
  });
  await once(server.listen(portOf('PROXY'), '127.0.0.1'), 'listening');
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return proxy;
}

// A dispatcher freezes with event 1 on its way. Another takes over and sends 1 and 2. The first wakes up, and 3 follows.
async function frozenStory(t, topic, ...flags) {
  const site = await Site.open(t);
  const proxy = await stallingProxy(t);
  const numbers = async () => (await kafka.read(topic)).map(message => JSON.parse(message.value).data.n);
  await kafka.create(topic);
  await site.subscribe('orders', `kafka://${given('PROXY')}`, '--topic', topic, ...flags);
  await site.record(['order/1', { n: 1, note: 'stalled' }]);
  await eventually(() => assert.ok(proxy.release));
  const [frozen] = site.fleet.of('dispatcher');
  frozen.child.kill('SIGSTOP');

  await site.startDispatcher('successor');
  await site.record(['order/1', { n: 2 }]);
  await site.settles();
  assert.deepEqual(await numbers(), [1, 2]);

  await proxy.release();
  frozen.child.kill('SIGCONT');
  await site.fleet.ready(frozen.name);
  await site.record(['order/1', { n: 3 }]);
  await site.settles();
  await site.fleet.stop();
  return numbers();
}

test('a frozen dispatcher can write an old duplicate late, and the first copies stay in order', async t => {
  assert.deepEqual(await frozenStory(t, 'frozen'), [1, 2, 1, 3]);
});

test('with --fence, Kafka refuses the late write of a frozen dispatcher', async t => {
  assert.deepEqual(await frozenStory(t, 'fenced', '--fence'), [1, 2, 3]);
});
