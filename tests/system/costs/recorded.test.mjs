// dev/costs for single uses, so that a mutation can name it. CI runs that command as a stage of its own.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

function costsHold(use) {
  const { status, stdout, stderr } = spawnSync('dev/costs', [use], { encoding: 'utf8' });
  assert.equal(status, 0, stdout + stderr);
}

test('recorded costs: order', () => costsHold('order'));
test('recorded costs: workers', () => costsHold('workers'));
