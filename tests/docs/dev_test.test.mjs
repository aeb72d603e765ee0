// dev/test says what it cannot find: a run of no test must not look like one in which nothing failed.
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename } from 'node:path';
import { test } from 'node:test';

const root = new URL('../../', import.meta.url).pathname;
// What this test belongs to is built: build-clang-werror, say.
const built = basename(process.env.ROWBELL_TEST_BIN).split('-').slice(1).map(word => `--${word}`);

const devTest = (...words) => {
  const { ROWBELL_TEST_FILTER, ...env } = process.env;
  const { status, stdout, stderr } = spawnSync(`${root}dev/test`, [...built, '--no-build', ...words], { encoding: 'utf8', env });
  return { status, text: stdout + stderr };
};

/** A run builds only the test programs that it has chosen, so `--suite docs` lacks the one of this file. @param {string} file */
function buildProgramOf(file) {
  const build = process.env.ROWBELL_TEST_BIN;
  const plan = execFileSync('python3', ['-B', `${root}dev/test_plan.py`, '--build', build, file], { encoding: 'utf8' });
  execFileSync('ninja', ['-C', build, ...plan.match(/(?<=^build )tests\/test-.*/gm)]);
}

test('dev/test: a misspelt filter or suite is an error that names it', { timeout: 300_000 }, () => {
  const suite = devTest('--suite', 'unit', '--suite', 'relais');
  assert.equal(suite.status, 2, suite.text);
  assert.match(suite.text, /--suite relais: there is no such suite; there are: .*\bhostile\b/);
  const path = devTest('relay', 'schema/secrest');
  assert.equal(path.status, 2, path.text);
  assert.match(path.text, /schema\/secrest: there is no such file or folder/);
  const filter = devTest('--suite', 'unit', '--filter', 'no_such_test');
  assert.equal(filter.status, 2, filter.text);
  assert.match(filter.text, /--filter no_such_test: no test of unit has this in its name/);
  for (const { text } of [suite, path, filter]) assert.doesNotMatch(text, /passed/);
});

test('dev/test: a path chooses the tests of a source folder, or of one file in a program', { timeout: 300_000 }, () => {
  const programs = (...words) => [...new Set(devTest('--list', ...words).text.match(/^\S+/gm))].sort();
  assert.deepEqual(programs('relay/sql/claim.sql'), programs('tests/relay'));
  assert.deepEqual(programs('relay', '--suite', 'sim'), ['sim_relay-unit']);
  assert.deepEqual(programs('console'), ['cli/console/console.test.mjs', 'cli/console/outage.test.mjs', 'console-e2e', 'shown-e2e']);
  const kafka = program => program.includes('kafka');
  assert.ok(!programs('dispatcher/broker').some(kafka) && programs('tests/dispatcher/broker/kafka').some(kafka));

  const passed = (...words) => Number(/^(\d+) passed, 0 failed/m.exec(devTest(...words).text)[1]);
  const program = 'tests/common/unit/main.c', file = 'tests/common/unit/base/test_buffer.c';
  buildProgramOf(program);
  const [ofFile, ofOthers] = [passed(file), passed(program, '--without', file)];
  assert.ok(ofFile > 0 && ofOthers > 0);
  assert.equal(ofFile + ofOthers, passed(program));
});

test('dev/test: a test that needs a newer server is named and counted as skipped', { timeout: 300_000 }, () => {
  const name = 'a_transaction_timeout_of_the_database_does_not_end_a_migration';
  buildProgramOf('tests/system/hostile/test_migrate.c');
  const { status, text } = devTest('tests/system/hostile/test_migrate.c', '--filter', name);
  assert.equal(status, 0, text);
  if (Number(/\(PostgreSQL\) (\d+)/.exec(text)[1]) >= 17) {
    assert.match(text, /^1 passed, 0 failed, 0 skipped$/m);
  } else {
    assert.ok(text.includes(`skipped 1 (needs PostgreSQL 17): hostile_migrate-e2e ${name}\n0 passed, 0 failed, 1 skipped\n`), text);
  }
});

test('dev/test: it builds the programs, but of the test programs only those that run', () => {
  const { stdout } = spawnSync('python3', ['-B', `${root}dev/test_plan.py`, '--build', process.env.ROWBELL_TEST_BIN,
    'tests/relay/unit/test_low_water.c'], { encoding: 'utf8' });
  assert.deepEqual(stdout.match(/^build (tests\/test-.*|cli\/rowbell)$/gm), ['build cli/rowbell', 'build tests/test-low_water-unit']);
});

test('dev/test: long tests are counted apart from those that cannot run', t => {
  const run = mkdtempSync(`${tmpdir()}/rowbell-summary-`);
  t.after(() => rmSync(run, { recursive: true }));
  mkdirSync(`${run}/logs`);
  const plan = (...words) => spawnSync('python3', ['-B', `${root}dev/test_plan.py`, '--build', process.env.ROWBELL_TEST_BIN,
    'tests/schema/objects/warm.test.mjs', ...words], { encoding: 'utf8' }).stdout.trim().split('\n');
  assert.deepEqual(plan(), [`long ${plan('--long', '--list').length}`, 'slow 0']);
  writeFileSync(`${run}/left_out.txt`, '5 2\n');
  writeFileSync(`${run}/node-1.tap`, 'ok 1 - a # SKIP needs --long\n# pass 0\n');
  writeFileSync(`${run}/log.json`, JSON.stringify({ name: 'p', command: ['test'], result: 'OK',
    stdout: 'SKIP case b: needs --long\nSKIP test c: needs root\n100%: Checks: 2, Failures: 0, Errors: 0\n' }));
  const { stdout } = spawnSync('python3', [`${root}dev/test_summary.py`, run, `${run}/log.json`], { encoding: 'utf8' });
  assert.deepEqual(stdout.trim().split('\n'), ['left out: --long has at least 7 more tests', 'left out: at least 2 slow tests, see .ci/release',
    'skipped 1 (needs root): p c', '1 passed, 0 failed, 1 skipped']);
});

test('dev/test: its last lines name each failure, also one in a fixture', t => {
  const run = mkdtempSync(`${tmpdir()}/rowbell-summary-`);
  t.after(() => rmSync(run, { recursive: true }));
  mkdirSync(`${run}/logs`);
  const outputs = ['../world.c:7:F:case:in_test:0: wrong', '../world.c:8:S:case:in_fixture:0: late', '(null):-1:S:case:early:2: signal 11', 'garbled'];
  writeFileSync(`${run}/log.json`, outputs.map((line, i) => JSON.stringify({
    name: `p${i}`, command: ['test'], result: 'FAIL', duration: 1, stdout: `0%: Checks: 1, Failures: 1, Errors: 0\n${line}\n` })).join('\n'));
  const { stdout } = spawnSync('python3', [`${root}dev/test_summary.py`, run, `${run}/log.json`], { encoding: 'utf8' });
  assert.deepEqual(stdout.trim().split('\n').slice(-5), [
    'failed: p0 in_test world.c:7: wrong',
    'failed: p1 in_fixture world.c:8: late',
    'failed: p2 early (null):-1: signal 11',
    'failed: p3 it did not end as it should : FAIL 0%: Checks: 1, Failures: 1, Errors: 0 garbled',
    '0 passed, 4 failed, 0 skipped']);
});

test('dev/test: it shows the whole difference of a failed assertion, also after lines that Node has left out', t => {
  const run = mkdtempSync(`${tmpdir()}/rowbell-summary-`);
  t.after(() => rmSync(run, { recursive: true }));
  const { NODE_TEST_CONTEXT, ...env } = process.env;
  const failing = `const same = [...Array(50).keys()];
    require('node:test')('lists', () => require('node:assert').deepStrictEqual([...same, 'came'], [...same, 'wanted']))`;
  const report = spawnSync(process.execPath, ['--test-reporter=tap', '-e', failing], { encoding: 'utf8', env }).stdout;
  writeFileSync(`${run}/node-1.tap`, report);
  const { stdout } = spawnSync('python3', [`${root}dev/test_summary.py`, run], { encoding: 'utf8' });
  assert.match(stdout, /^ +\.\.\.$.*\+ +'came'\s+- +'wanted'/ms);
});

test('dev/test: a program that --fail-fast has stopped is skipped, but only beside one that failed', t => {
  const run = mkdtempSync(`${tmpdir()}/rowbell-summary-`);
  t.after(() => rmSync(run, { recursive: true }));
  mkdirSync(`${run}/logs`);
  const lastLine = (...results) => {
    writeFileSync(`${run}/log.json`, results.map(result => JSON.stringify({ name: result, command: ['test'], result, duration: 1 })).join('\n'));
    return spawnSync('python3', [`${root}dev/test_summary.py`, run, `${run}/log.json`], { encoding: 'utf8' }).stdout.trim().split('\n').at(-1);
  };
  assert.equal(lastLine('FAIL', 'INTERRUPT'), '0 passed, 1 failed, 1 skipped');
  assert.equal(lastLine('OK', 'INTERRUPT'), '1 passed, 1 failed, 0 skipped');
});

test('dev/bench: each benchmark answers --help with its flags, and starts nothing', () => {
  const bench = (...words) => spawnSync(`${root}dev/bench`, words, { encoding: 'utf8' });
  const names = bench().stdout.match(/(?<=^ {2})\w+/gm);
  assert.ok(names.includes('kafka'));
  for (const name of names) {
    const { status, stdout, stderr } = bench(name, '--help');
    assert.deepEqual({ name, status, stderr }, { name, status: 0, stderr: '' });
    assert.match(stdout, /\[--[a-z]+/);
  }
});

test('CI: a word that names no stage is an error', () => {
  for (const script of ['run', 'release']) {
    const { status, stderr } = spawnSync(`${root}.ci/${script}`, ['no such stage'], { encoding: 'utf8' });
    assert.equal(status, 2, stderr);
    assert.match(stderr, /no stage has 'no such stage' in its name/);
  }
});
