// schema/headers.py reads the audience of a function as schema/README.md says, and fails the build for a doubtful one.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';

const HEADERS = new URL('../../schema/headers.py', import.meta.url).pathname;
const FUNCTION = `create or replace function rowbell.ring(times int[] default '{1,2}') returns int\nlanguage sql return 1;\n`;

// Returns the rows of rowbell.function_table, or throws the script's message.
function read(sql) {
  const cwd = mkdtempSync(`${tmpdir()}/headers-`);
  try {
    writeFileSync(`${cwd}/in.sql`, sql);
    const { status, stderr } = spawnSync('python3', [HEADERS, 'out.sql', 'in.sql'], { cwd, encoding: 'utf8' });
    if (status !== 0) throw new Error(stderr);
    return JSON.parse(readFileSync(`${cwd}/out.sql`, 'utf8').split('$rows$')[1]);
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

test('a function has the audience that its header declares, or none', () => {
  assert.deepEqual(read(`-- Rings for everybody.\n${FUNCTION}`), [['ring', 'internal', '', '{}', '', '(times integer[]) integer', 1]]);
  assert.deepEqual(read(`-- PUBLIC for relay, operator.\n-- Rings the\n-- bell. It is loud.\n${FUNCTION}`),
    [['ring', 'public', '', '{operator,relay}', 'Rings the bell.', '(times integer[]) integer', 1]]);
});

test('an unmarked function is for the groups that reach it with their own rights', () => {
  const define = (name, body, mark = '', rights = '') =>
    `${mark && `-- ${mark}\n`}create or replace function rowbell.${name}() returns int\nlanguage sql ${rights} return ${body};\n\n`;
  const rows = read(define('entry', 'rowbell.near() + rowbell.guard() -- rowbell.far()\n', 'INTERNAL for relay.')
    + define('other', 'rowbell.deep()', 'INTERNAL for operator.') + define('near', 'rowbell.deep()') + define('deep', '1')
    + define('guard', 'rowbell.far()', 'INTERNAL for relay.', 'security definer') + define('far', '1')
    + define('open', 'rowbell.far() + rowbell.closed()', 'INTERNAL for everybody. It only computes.')
    + define('eager', 'rowbell.closed()', 'INTERNAL for relay.') + define('closed', '1', '', 'security definer'));
  const of = name => rows.find(row => row[0] === name).filter((_, place) => place === 1 || place === 3).join(' ');
  assert.deepEqual(['near', 'deep', 'far', 'closed'].map(of),
    ['internal {relay}', 'internal {operator,relay}', 'internal {}', 'internal {}']);
});

test('a doubtful audience fails the build', () => {
  for (const [sql, message] of [
    [`-- INTERNAL for relays.\n${FUNCTION}`, /must be everybody, or some of/],
    [`-- INTERNAL for relay and operator.\n${FUNCTION}`, /write its first line as/],
    [`-- INTERNAL for everybody.\n${FUNCTION}`, /why every login may/],
    [`-- Rings.\n-- INTERNAL for relay.\n${FUNCTION}`, /must be the first line/],
    [`-- PUBLIC for relay.\n${FUNCTION}`, /needs a sentence/],
    [`-- INTERNAL for relay.\n${FUNCTION}\n${FUNCTION}`, /the same audience/],
  ]) assert.throws(() => read(sql), message);
});
