// Random stories of writes, DDL, options and restores on real PostgreSQL. story.mjs has the rule, and actions.mjs the steps.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { plot, Story } from './story.mjs';
import { World } from './world.mjs';

const { ROWBELL_TEST_SEED: only, ROWBELL_TEST_SEEDS: count = 40 } = process.env;
const SEEDS = only ? [Number(only)] : Array.from({ length: count }, (_, i) => i + 1);
const MOST_SHRUNK = 5;

// Returns nothing if the story passes.
async function failure(world, seed, actions) {
  const story = new Story(world, seed);
  try {
    await story.play(actions);
  } catch (error) {
    const difference = error.operator === 'deepStrictEqual' ? `\n  got: ${error.actual.join(' ')}\n  expected: ${error.expected.join(' ')}` : '';
    return { kind: error.message.split(/[:\n]/)[0], report: `${story.trace.join('\n')}\n${error.message.split('\n')[0]}${difference}` };
  }
}

// Leaves out whole steps, and then single actions, as long as the story fails in the same way.
async function shrink(world, seed, first) {
  let actions = plot(seed), smallest = first;
  const steps = [...new Set(actions.map(({ step }) => step))].map(step => actions.filter(action => action.step === step));
  for (const omitted of [...steps.reverse(), ...actions.map(action => [action]).reverse()]) {
    const fewer = actions.filter(action => !omitted.includes(action));
    const failed = fewer.length < actions.length && await failure(world, seed, fewer);
    if (failed?.kind === first.kind) [actions, smallest] = [fewer, failed];
  }
  return `seed ${seed} fails; dev/test tests/system/drift --seed ${seed} plays it again. Its shortest form:\n${smallest.report}`;
}

test('drift: every change arrives, or doctor names the table and its remedy helps', async context => {
  const world = new World(), failed = [], reports = [];
  await world.open();
  context.after(() => world.close());
  for (const seed of SEEDS) {
    const first = await failure(world, seed, plot(seed));
    if (!first) continue;
    failed.push(seed);
    if (failed.length <= MOST_SHRUNK) reports.push(await shrink(world, seed, first));
  }
  assert.ok(failed.length === 0, `${failed.length} of ${SEEDS.length} seeds fail: ${failed.slice(0, 50).join(' ')}\n\n${reports.join('\n\n')}`);
});
