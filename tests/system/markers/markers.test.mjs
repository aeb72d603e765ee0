// No login gets stored data that it could not SELECT: first case by case, and then in random stories.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readCatalog } from './calls.mjs';
import { openSite } from './site.mjs';
import { CASES } from './stored_data.mjs';
import { OBJECT_CASES } from './stored_objects.mjs';
import { sendsBodies, Story } from './story.mjs';

const { ROWBELL_TEST_SEED: only, ROWBELL_TEST_SEEDS: count = 90 } = process.env;
const SEEDS = only ? [Number(only)] : Array.from({ length: count }, (_, i) => i + 1);
const MOST_TRACES = 3;

// Plays a story for each pair of a seed and its options.
async function playStories(t, site, plays) {
  const catalog = await site.undone(() => readCatalog(site)), reports = [];
  const idle = new Set(Object.values(catalog).flatMap(({ functions }) => functions.map(({ name }) => name))), all = idle.size;
  let sightings = 0;
  for (const [seed, options] of plays) {
    const story = new Story(site, catalog, seed, options);
    await site.undone(() => story.play()).catch(error => reports.push([
      `dev/test tests/system/markers --seed ${seed} fails: ${error.message}`, ...reports.length < MOST_TRACES ? story.trace : []].join('\n')));
    sightings += story.ledger.sightings;
    for (const name of story.succeeded) idle.delete(name);
  }
  t.diagnostic(`${sightings} rightful sightings; ${all - idle.size} of ${all} functions succeeded, but not: ${[...idle].join(' ')}`);
  assert.ok(reports.length === 0, reports.join('\n\n'));
  assert.ok(SEEDS.length < 10 || sightings > 0, 'markers reach those who may read them');
}

test('markers', async t => {
  const site = await openSite(t);
  const playCases = async cases => {
    for (const [name, play] of Object.entries(cases)) await t.test(`markers: ${name}`, () => site.undone(() => play(site.as)));
  };

  await playCases(CASES);
  const again = SEEDS.filter(sendsBodies).slice(0, Math.ceil(SEEDS.length / 10));
  await t.test('markers: none reaches a login that could not SELECT it', () =>
    playStories(t, site, [...SEEDS.map(seed => [seed, {}]), ...again.map(seed => [seed, { hasTemplates: true }])]));

  await site.addObjects();
  await playCases(OBJECT_CASES);
  await t.test('markers: none in an object reaches a login that could not SELECT it', () => playStories(t, site,
    SEEDS.slice(0, Math.ceil(SEEDS.length / 3)).map(seed => [seed, { hasObjects: true, hasTemplates: seed % 4 === 0 }])));

  await site.trackObjects();
  await t.test('markers: none in a tracked object reaches a login that could not SELECT it', () => playStories(t, site,
    SEEDS.slice(0, Math.ceil(SEEDS.length / 15)).map(seed => [seed, { hasObjects: true }])));
});
