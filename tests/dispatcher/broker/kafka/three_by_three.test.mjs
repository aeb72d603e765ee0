import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { compare, isSound } from './compare.mjs';

test('the comparison notices each kind of fault', () => {
  const committed = [1, 2].map(n => ({ source: 'a', id: `id${n}`, key: 'k', n }));
  const [first, second] = committed.map(({ source, id, key, n }) =>
    ({ key, partition: 0, value: JSON.stringify({ data: { n } }), headers: { source, id, version: `${n + 8}` } }));
  const sound = { committed: 2, arrived: 2, lost: 0, foreign: 0, 'out of order': 0, 'same id': 0, duplicates: 0 };
  assert.deepEqual(compare(committed, [first, second, first]), { ...sound, duplicates: 1 });
  assert.ok(isSound({ ...sound, duplicates: 1 }));

  const secondWith = headers => ({ ...second, headers: { ...second.headers, ...headers } });
  for (const [events, messages, expected] of [
    [committed, [second, second], { arrived: 1, lost: 1, duplicates: 1 }],
    [committed, [second, first, second], { 'out of order': 1, duplicates: 1 }],
    [committed, [first, secondWith({ version: '9' })], { 'out of order': 1 }],
    [committed, [first, { ...second, partition: 1 }], { 'out of order': 1 }],
    [committed, [first, second, secondWith({ source: 'b' })], { foreign: 1 }],
    [committed, [first, second, secondWith({ id: 'id1' })], { foreign: 1 }],
    [[...committed, committed[0]], [first, second], { committed: 3, lost: 1, 'same id': 1 }],
    [[], [], { committed: 0, arrived: 0 }],
  ]) {
    const counts = compare(events, messages);
    assert.deepEqual(counts, { ...sound, ...expected });
    assert.ok(!isSound(counts));
  }
});

test('G4: three databases feed three brokers through kills of both, with nothing lost and each key in order', t => {
  const command = fileURLToPath(new URL('../../../../dev/reconcile-kafka', import.meta.url));
  const { status, stdout, stderr } = spawnSync(command, ['--build', process.env.ROWBELL_TEST_BIN], { encoding: 'utf8' });
  assert.equal(status, 0, stdout + stderr);
  const [killed, counts] = stdout.trimEnd().split('\n').slice(-2);
  assert.match(killed, /^killed: brokers [1-9]\d*, databases [1-9]\d*, dispatchers [1-9]/);
  assert.match(counts, /^committed (\d+), arrived \1, lost 0, foreign 0, out of order 0, same id 0, duplicates \d+$/);
  t.diagnostic(counts);
});
