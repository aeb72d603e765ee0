// A refusal's remedy leads to success.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { REFUSALS } from './refusals.mjs';
import { openSite } from './site.mjs';

for (const [words, { cause = [], refused, then = [], instead = [refused] }] of REFUSALS) {
  test(`refusal: ${words}`, async t => {
    const site = await openSite(t);
    await site.take(cause);
    const said = await site.take([refused]).then(() => assert.fail('it was not refused'), error => error.stderr ?? Promise.reject(error));
    assert.ok(said.includes(words), said);
    await site.take([...then, ...instead], said);
  });
}
