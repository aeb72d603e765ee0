// The examples of docs/delivery/brokers.md, against the mock cluster that kcat starts.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { testEachLogin } from './logins.mjs';
import { inNewFolder, steps } from '../support/declarations.mjs';
import { until, world } from '../support/world.mjs';

// Debian has no kafka-topics.sh. The mock cluster creates a topic when a client asks for its metadata.
/** @param {string} commands */
const createTopicsWithKcat = commands => commands.replace(/^kafka-topics\.sh --bootstrap-server (\S+) --create --topic (\S+)$/gm,
  'kcat -L -b $1 -t $2 -X allow.auto.create.topics=true');

testEachLogin('docs/delivery/brokers.md: all orders reach one topic, and paid orders another', async (t, login) => {
  const kafka = spawn('kcat', ['-P', '-b', 'unused', '-t', 'rowbell.orders', '-X', 'test.mock.num.brokers=1'], { stdio: ['pipe', 'ignore', 'pipe'] });
  t.after(() => kafka.kill('SIGKILL'));
  let log = '';
  kafka.stderr.on('data', bytes => { log += bytes; });
  await until('the mock cluster listens', () => /127\.0\.0\.1:\d+/.test(log));
  const [address] = log.match(/127\.0\.0\.1:\d+/);

  const { sh } = await world(t, 'create table orders (id int primary key, status text, total numeric)',
    [['rowbell', 'dev', '--listen', '127.0.0.1:0']], login);
  const [file, commands, onlyPaid, ...others] = steps('docs/delivery/brokers.md')
    .map(({ input }) => createTopicsWithKcat(input).replaceAll('127.0.0.1:9092', address));
  assert.equal(others.length, 0, 'each block is run here');
  const [, key, value] = sh(inNewFolder(t, file + commands)).match(/^(\S+) (\{.*\})$/m);
  assert.equal(key, 'orders/7');
  assert.deepEqual(JSON.parse(value).data.new, { status: 'open', total: 5 });

  sh(inNewFolder(t, `kcat -L -b ${address} -t paid-orders -X allow.auto.create.topics=true\n${onlyPaid}`));
  sh(`psql -c 'update orders set total = 6' -c "update orders set status = 'paid' where id = 7"`);
  const first = sh(`kcat -b ${address} -t paid-orders -C -c 1`);
  assert.deepEqual(JSON.parse(first).data.new, { status: 'paid', total: 6 });
});
