// Runs a script of this folder as a test.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';

export function passes(script, ...words) {
  const { status, stdout, stderr } = spawnSync(new URL(script, import.meta.url).pathname, words, { encoding: 'utf8', maxBuffer: 1 << 26 });
  assert.equal(status, 0, (stdout + stderr).slice(-6000));
}
