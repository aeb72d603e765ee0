// Each finding of doctor ends when its remedy is followed as printed.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { root, until } from '../../../support/world.mjs';
import { assertTestExists, FOLLOWED, NOT_FOLLOWED } from './elsewhere.mjs';
import { FINDINGS } from './findings.mjs';
import { asSuperuser, openSite } from './site.mjs';

test('each finding has a row, another test, or a reason', () => {
  const defined = readFileSync(`${root}common/rules/findings.def`, 'utf8').match(/(?<=^FINDING\(")[^"]+/gm) ?? [];
  const listed = [...new Set(FINDINGS.map(([problem]) => problem)), ...Object.keys(FOLLOWED), ...Object.keys(NOT_FOLLOWED)];
  assert.deepEqual(listed.toSorted(), defined.toSorted());
  Object.values(FOLLOWED).forEach(assertTestExists);
});

for (const [problem, { cause, first = [], then = [], needsSuperuser }] of FINDINGS) {
  test(`remedy: ${problem}`, async t => {
    const site = await openSite(t);
    const find = () => site.sql(`select to_json(d) from rowbell.doctor() d where problem = '${problem}' limit 1`);
    await site.take(cause);
    let row = '';
    await until('doctor reports it', () => (row = find()));
    const finding = JSON.parse(row), { remedy } = finding;
    t.diagnostic(row);
    // A remedy with sudo acts on the machine; night.test.mjs has stand-ins for those.
    const remedies = !remedy || remedy.startsWith('sudo') ? [] : [needsSuperuser ? asSuperuser(remedy) : remedy];
    await site.take([...first, ...remedies, ...then], finding);
    await until('the finding has ended', () => !(row = find())).finally(() => row && t.diagnostic(`it stays: ${row}`));
  });
}
