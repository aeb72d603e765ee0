// Random deploys of one application that uses all features, with real processes. story.mjs has the rules.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openSite } from './site.mjs';
import { Story } from './story.mjs';

const { ROWBELL_TEST_SEED: first, ROWBELL_TEST_SEEDS: count = first || process.env.ROWBELL_TEST_WITHOUT_SLOW ? 1 : 5 } = process.env;
const SEEDS = Array.from({ length: count }, (_, i) => Number(first ?? 1) + i);
const MOST_FAILURES = 3;

test('deploys: no write fails, each copy equals its table, and nobody gets too much', async t => {
  const site = await openSite(t), reports = [];
  for (const seed of SEEDS) {
    const story = new Story(site, seed);
    try {
      await story.play();
    } catch (error) {
      const fault = error.operator === 'deepStrictEqual' ? `got ${JSON.stringify(error.actual)}\nnot ${JSON.stringify(error.expected)}` : error.message;
      reports.push(`seed ${seed} fails; dev/test tests/system/deploys --seed ${seed} plays it again.\n${story.trace.join('\n')}\n${fault}`);
      if (reports.length === MOST_FAILURES) break;
    }
    await site.clear();
    if (seed % 20 === 0) await site.admin('vacuum analyze');
  }
  assert.ok(reports.length === 0, reports.join('\n\n'));
});
