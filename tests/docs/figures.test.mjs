// What .ci/release demands of the records behind the manual's figures, and what the README's table makes of them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RUNS } from '../../bench/report/plan.mjs';
import { unfitRuns } from '../../bench/report/records.mjs';
import { markdown } from '../../bench/report/table.mjs';
import { headline } from '../../bench/report/uses.mjs';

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

/** Records of the plan's commands, in which each row of Rowbell has the figures `ours`, and each row of a peer has `theirs`. */
function recordsOf(ours, theirs) {
  const rows = (heading, labels, sender, rate) => markdown(labels.map((label, i) => {
    const isQuiet = /^(object|row|job|stream)$/.test(label);   // the table must not show that load
    const [postgresUs, senderUs, medianMs, perSecond] = isQuiet ? [9, 9, 9, 9] : i % 2 === 0 ? ours : theirs;
    return { [heading]: label, 'PostgreSQL µs': postgresUs, [sender]: senderUs, 'p50 ms': medianMs, [rate]: perSecond };
  })).split('\n');
  const recorded = (run, lines) => ({ ...record(RUNS[run].command), output: [...machine('AMD EPYC', 'on'), '', ...lines] });
  const parts = run => /--only (\S+)/.exec(RUNS[run].command)[1].split(',').flatMap(part => [part, part]);
  const shop = run => recorded(run, rows('for an order', parts(run), 'processes µs', 'orders/s'));
  const kafka = recorded('kafka', [...rows('drain', ['Rowbell', 'Debezium'], 'connector µs', 'events/s'), '',
    ...rows('latency', ['Rowbell, tuned', 'Debezium, tuned'], 'connector µs', 'commits/s')]);
  return { quiet: shop('quiet'), jobs: shop('jobs'), streams: shop('streams'), kafka };
}
const figuresIn = text => text.split('\n\n')[0].split('\n').slice(2).map(row => row.split(' | ').slice(2).join(' | '));

test("the plan's runs fill the README's table, and each loss is bold", () => {
  const light = [2000, 3000, 4, 500], heavy = [3000, 1000, 40, 900];
  const text = headline(recordsOf(heavy, light));
  assert.deepEqual(figuresIn(text), Array(5).fill('4 ms / 5 ms | **3 ms** / 2 ms | **40 ms** / 4 ms | 900 / 500 |'));
  assert.match(text, /backlog.* 4 ms \/ 5 ms of CPU time, and \*\*3 ms\*\* \/ 2 ms in PostgreSQL/);
  assert.doesNotMatch(text, /not measured/i);
  assert.deepEqual(figuresIn(headline(recordsOf(light, heavy))), Array(5).fill('**5 ms** / 4 ms | 2 ms / 3 ms | 4 ms / 40 ms | **500** / 900 |'));
});

test("the README's table names the version of each row, and the uses without a record", () => {
  const { quiet, kafka } = recordsOf([1, 1, 1, 1], [1, 1, 1, 1]);
  const text = headline({ quiet, kafka: { ...kafka, version: '1.1.0' } });
  assert.equal(figuresIn(text).length, 3);
  assert.match(text, /Rowbell 1\.2\.0 on AMD EPYC.*\(webhooks of rows, the order\)\.\n.*Rowbell 1\.1\.0 .*\(Kafka\)/);
  assert.match(text, /^\| the order, 200\/s \|/m);
  assert.match(text, /Not measured: the stream, workers\./);
});
