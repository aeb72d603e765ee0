// Runs only with `dev/test --suite package`: it needs root, the network and several minutes.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

function passes(script, ...words) {
  const { status, stdout, stderr } = spawnSync(new URL(script, import.meta.url).pathname, words, { encoding: 'utf8', maxBuffer: 1 << 26 });
  assert.equal(status, 0, (stdout + stderr).slice(-6000));
}

test('release: the package on Debian 12', () => passes('debian.sh', 'bookworm'));
test('release: the package on Debian 13', () => passes('debian.sh', 'trixie'));
test('release: the Kubernetes manifests match their schemas', () => passes('kubernetes.sh'));
