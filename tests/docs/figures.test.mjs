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

const PEERS = { quiet: ['graphile'], jobs: ['graphile', 'river'], streams: ['centrifugo', 'centrifugo_sharded', 'notify'] };
const UNSHOWN = [9, 9, 9, 9];

/**
 * Records of the plan's commands, in which each row of Rowbell has the figures `ours`, and each row of a peer has `theirs`.
 * `others` gives a peer its own figures, or with null no rows.
 */
function recordsOf(ours, theirs, others = {}) {
  const figuresOf = system => ({ Rowbell: ours, beside: UNSHOWN, ...others })[system] ?? theirs;
  const row = (labels, [postgresUs, senderUs, medianMs, perSecond], sender, rate) =>
    ({ ...labels, 'PostgreSQL µs': postgresUs, [sender]: senderUs, 'p50 ms': medianMs, [rate]: perSecond });
  const recorded = (run, ...tables) =>
    ({ ...record(RUNS[run].command), output: [...machine('AMD EPYC', 'on'), ...tables.flatMap(rows => ['', ...markdown(rows).split('\n')])] });
  const parts = run => [...RUNS[run].command.matchAll(/--(?:only|once) (\S+)/g)].flatMap(([, names]) => names.split(','));
  const shop = run => recorded(run, parts(run).flatMap(part => ['Rowbell', 'beside', ...PEERS[run].filter(peer => others[peer] !== null)]
    .map(system => row({ 'for an order': part, system }, /_busy|_rate/.test(part) ? figuresOf(system) : UNSHOWN, 'processes µs', 'orders/s'))));
  const connectors = (heading, suffix, rate) =>
    ['Rowbell', 'Debezium'].map(system => row({ [heading]: system + suffix }, figuresOf(system), 'connector µs', rate));
  const kafka = recorded('kafka', connectors('drain', '', 'events/s'), connectors('latency', ', tuned', 'commits/s'));
  return { quiet: shop('quiet'), jobs: shop('jobs'), streams: shop('streams'), kafka };
}
const figuresIn = text => text.split('\n\n')[0].split('\n').slice(2).map(row => row.split(' | ').slice(2).join(' | '));

test("the plan's runs fill the README's table, and each loss is bold", () => {
  const light = [2000, 3000, 4, 500], heavy = [3000, 1000, 40, 900];
  const text = headline(recordsOf(heavy, light));
  assert.deepEqual(figuresIn(text), Array(7).fill('4 ms / 5 ms | **3 ms** / 2 ms | **40 ms** / 4 ms | 900 / 500 |'));
  assert.match(text, /backlog.* 4 ms \/ 5 ms of CPU time, and \*\*3 ms\*\* \/ 2 ms in PostgreSQL/);
  assert.doesNotMatch(text, /not measured/i);
  assert.deepEqual(figuresIn(headline(recordsOf(light, heavy))), Array(7).fill('**5 ms** / 4 ms | 2 ms / 3 ms | 4 ms / 40 ms | **500** / 900 |'));
});

test("the README's table names the version of each row, and the uses without a record", () => {
  const { quiet, kafka } = recordsOf([1, 1, 1, 1], [1, 1, 1, 1]);
  const text = headline({ quiet, kafka: { ...kafka, version: '1.1.0' } });
  assert.equal(figuresIn(text).length, 3);
  assert.match(text, /Rowbell 1\.2\.0 on AMD EPYC.*\(webhooks of rows, the order\)\.\n.*Rowbell 1\.1\.0 .*\(Kafka\)/);
  assert.match(text, /^\| the order, 200\/s \|/m);
  assert.match(text, /Not measured: the stream, workers\./);
});

test("the README's table gives each peer its own row, and the best figures of its settings", () => {
  const others = { centrifugo: [500, 4000, 2, 300], centrifugo_sharded: [2000, 1000, 30, 900], notify: [100, 100, 1, 2000], river: null };
  const rows = headline(recordsOf([1000, 1000, 5, 600], [3000, 3000, 9, 400], others)).split('\n').filter(row => /^\| (the stream|workers)/.test(row));
  assert.deepEqual(rows, [
    '| the stream, 200/s | Centrifugo | 2 ms / 3 ms | **1 ms** / 0.5 ms | **5 ms** / 2 ms | **600** / 900 |',
    '| the stream, 200/s | by hand, on NOTIFY | **2 ms** / 0.2 ms | **1 ms** / 0.1 ms | **5 ms** / 1 ms | **600** / 2,000 |',
    '| workers, 200/s | River | not measured | not measured | not measured | not measured |',
    '| workers, 200/s | graphile-worker | 2 ms / 6 ms | 1 ms / 3 ms | 5 ms / 9 ms | 600 / 400 |',
  ]);
});
