// How dev/costs compares its figures with the recorded ones.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compare, readCosts, writeCosts } from '../../../bench/costs/figures.mjs';

const WRITER = { use: 'rows', load: 'lone', stage: 'writer', instructions: 1_000_000, statements: 4, rows: 0, wal: 1000 };
const RECORDED = readCosts(writeCosts({ platform: 'one', figures: [WRITER] }));
const verdict = (figures, platform = 'one') => compare(RECORDED, { platform, figures });

test('costs: a change of 3 % passes in silence', () => {
  assert.deepEqual(verdict([{ ...WRITER, instructions: 1_030_000, wal: 970 }]), { failed: 0, lines: ['4 passed, 0 failed, 0 skipped'] });
});

test('costs: more fails, also from zero, and says how to record it', () => {
  assert.deepEqual(verdict([{ ...WRITER, instructions: 1_031_000, rows: 1 }]), { failed: 2, lines: [
    'failed: rows, lone, writer: instructions from 1,000,000 to 1,031,000 (+3.1 %)',
    'failed: rows, lone, writer: rows from 0 to 1',
    'If the higher cost is needed, run dev/costs --record, and say why in the commit.',
    '2 passed, 2 failed, 0 skipped'] });
});

test('costs: one statement more fails among many, and a few instructions more pass among few', () => {
  const [before, after] = [[100, 2000], [101, 7000]].map(([statements, instructions]) =>
    ({ platform: 'one', figures: [{ ...WRITER, statements, instructions }] }));
  assert.deepEqual(compare(before, after).lines.filter(line => line.startsWith('failed')),
    ['failed: rows, lone, writer: statements from 100 to 101 (+1.0 %)']);
});

test('costs: less passes, and asks to be recorded', () => {
  assert.deepEqual(verdict([{ ...WRITER, statements: 3 }]), { failed: 0, lines: [
    'cheaper: rows, lone, writer: statements from 4 to 3 (-25.0 %)',
    'To keep what is won, run dev/costs --record and commit its file.',
    '4 passed, 0 failed, 0 skipped'] });
});

test('costs: a new stage fails, and a former one is a gain', () => {
  const { failed, lines } = verdict([{ ...WRITER, stage: 'relay' }]);
  assert.equal(failed, 3);
  assert.ok(lines.includes('cheaper: rows, lone, writer: wal from 1,000 to 0 (-100.0 %)'), lines.join('\n'));
});

test('costs: on another platform, all but the instructions are compared', () => {
  const { lines } = verdict([{ ...WRITER, instructions: 2_000_000, statements: 5 }], 'two');
  assert.deepEqual(lines.filter(line => !line.startsWith('If ')), [
    'failed: rows, lone, writer: statements from 4 to 5 (+25.0 %)',
    'skipped 1 (recorded on another platform): instructions', '  recorded: one', '  here:     two',
    '2 passed, 1 failed, 1 skipped']);
});

test('costs: on another major version of PostgreSQL, WAL is not compared either', () => {
  const on = platform => compare({ platform: 'PostgreSQL 15.20', figures: [WRITER] }, { platform, figures: [{ ...WRITER, wal: 2000 }] });
  assert.equal(on('PostgreSQL 15.21').failed, 1);
  assert.deepEqual(on('PostgreSQL 17.6').lines.filter(line => !line.startsWith(' ')),
    ['skipped 2 (recorded on another platform): instructions and wal', '2 passed, 0 failed, 2 skipped']);
});
