// What .ci/release demands of the records behind the manual's figures.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { unfitRuns } from '../../bench/report/records.mjs';

const PLAN = { first: { command: 'first' }, second: { command: 'second --rounds 3' } };
const machine = (cpu, fsync) => [`${cpu}, 2 cores, 24681188 kB, PostgreSQL 15.18, fsync ${fsync}, shared_buffers 512MB`];
const record = command => ({ command, version: '1.2.0', busyCoresBefore: 0, versions: '', output: machine('AMD EPYC', 'on') });
const reasons = change => unfitRuns(PLAN, { first: record('first'), second: change && { ...record('second --rounds 3'), ...change } }, '1.2.0')
  .map(({ run, reason }) => `${run}: ${reason}`);

test('a release prints only figures of its version, from one idle machine', () => {
  assert.deepEqual(reasons({ output: machine('AMD EPYC', 'off') }), []);
  assert.deepEqual(reasons(undefined), ['second: it is not recorded']);
  assert.deepEqual(reasons({ version: '1.1.0' }), ['second: it measured Rowbell 1.1.0, not 1.2.0']);
  assert.deepEqual(reasons({ command: 'second' }), ['second: its command was "second", not "second --rounds 3"']);
  assert.deepEqual(reasons({ busyCoresBefore: 0.7 }), ['second: 0.7 cores were busy before it']);
  assert.deepEqual(reasons({ output: machine('Intel Xeon', 'on') }), ['second: it ran on another machine than first']);
});
