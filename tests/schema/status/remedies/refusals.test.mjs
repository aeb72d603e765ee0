// A refusal's remedy leads to success.
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { root } from '../../../support/world.mjs';
import { assertTestExists, HINTS_FOLLOWED, HINTS_NOT_FOLLOWED } from './elsewhere.mjs';
import { ALONE, IN_TURN } from './refused_commands.mjs';
import { ENTRIES } from './refused_entries.mjs';
import { INPUT } from './refused_input.mjs';
import { ROLES, STATEMENTS } from './refused_statements.mjs';
import { STATES } from './refused_states.mjs';
import { openSession, openSite } from './site.mjs';

/**
 * A row's key has words of the remedy. If that is a hint, the key begins with the function that raises it: `name | words`.
 * After `then`, the step that was `refused` must succeed, and the one that was `warned` must do so without these words.
 * If the remedy replaces that step, the row has `instead`.
 * @typedef {import('./site.mjs').Step} Step
 * @typedef {{ cause?: Step[], refused?: Step, warned?: Step, then?: Step[], instead?: Step[] }} Row
 */

/** Each RAISE of the schema that has a hint, with its function and its texts as they are printed. */
const hints = () => globSync('schema/**/*.sql', { cwd: root }).flatMap(file => {
  const sql = readFileSync(root + file, 'utf8').replace(/'[^']*'|--.*/g, token => (token.startsWith('--') ? '' : token));
  const raises = [...sql.matchAll(/\braise (?:'[^']*'|[^';])*;/g)].filter(([text]) => /\bhint\s*=/.test(text));
  const diagnoses = sql.match(/\bhint\s*= pg_exception_hint/g) ?? [];
  assert.equal(raises.length + diagnoses.length, sql.match(/\bhint\s*=/g)?.length ?? 0, `${file} has a hint outside of a RAISE`);
  return raises.map(({ 0: text, index }) => ({
    name: sql.slice(0, index).match(/(?<=^create or replace (?:function|procedure) rowbell\.)\w+/gm)?.at(-1),
    text: text.replace(/'\s*\n\s*'/g, '').replaceAll("''", "'"),
  }));
});

test('each hint has a row, another test, or a reason', () => {
  const keys = [...[...STATEMENTS, ...ENTRIES, ...IN_TURN, ...ALONE].map(([key]) => key).filter(key => key.includes(' | ')),
    ...Object.keys(HINTS_FOLLOWED), ...Object.keys(HINTS_NOT_FOLLOWED)];
  const all = hints(), left = new Set(all);
  for (const [name, words] of keys.map(key => key.split(' | '))) {
    const meant = all.filter(hint => hint.name === name && hint.text.includes(words));
    assert.equal(meant.length, 1, `${meant.length} hints of ${name} have the words "${words}"`);
    left.delete(meant[0]);
  }
  assert.deepEqual([...left].map(({ name, text }) => `${name}: ${text}`), []);
  Object.values(HINTS_FOLLOWED).forEach(assertTestExists);
});

/** @param {{ take: (steps: Step[], said?: string) => Promise<string> }} site @param {string} key @param {Row} row */
async function follow(site, key, { cause = [], refused, warned, then = [], instead = [refused ?? warned] }) {
  const words = key.split(' | ').at(-1);
  await site.take(cause);
  const said = warned ? await site.take([warned])
    : await site.take([refused]).then(() => assert.fail('it was not refused'), error => error.stderr ?? Promise.reject(error));
  assert.ok(said.includes(words), `it said: ${said}`);
  await site.take(then, said);
  const output = await site.take(instead, said);
  assert.ok(!output.includes(words), `it still says: ${output}`);
}

test('refused statements and entries', async t => {
  const session = await openSession(t);
  await session.query(ROLES);
  for (const [key, row] of [...STATEMENTS, ...ENTRIES]) {
    await session.query('begin');
    await t.test(key, () => follow(session, key, row));
    await session.query('rollback');
  }
});

for (const [name, rows] of Object.entries({ commands: IN_TURN, input: INPUT, states: STATES })) {
  test(`refused ${name}`, async t => {
    const site = await openSite(t);
    for (const [key, row] of rows) await t.test(key, () => follow(site, key, row));
  });
}

test('refusals that need a database of their own', async t => {
  for (const [key, row] of ALONE) await t.test(key, async t => follow(await openSite(t), key, row));
});
