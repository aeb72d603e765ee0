// The scripts of dev/, .ci/ and bench/ stop what they have started, however they end.
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

const root = new URL('../../', import.meta.url).pathname;

// As dev/up does, it says that it stops before it stops anything. A second Ctrl-C arrives meanwhile.
const SCRIPT = `. dev/lib.sh
  finish() { say stopping; kill -INT $$; rmdir "$0"; }
  at_exit finish
  say started
  read -r command
  eval "$command"`;

test('scripts: the clean-up runs to its end although the output is closed', { timeout: 300_000 }, async t => {
  const ends = { 'kill -INT $$': 130, 'kill -TERM $$': 143, 'kill -HUP $$': 143, 'say more': 141, 'exit 3': 3, false: 1, true: 0 };
  for (const [command, expected] of Object.entries(ends)) {
    const folder = mkdtempSync(join(tmpdir(), 'rowbell-cleanup-'));
    t.after(() => rmSync(folder, { recursive: true, force: true }));
    const script = spawn('bash', ['-euc', SCRIPT, folder], { cwd: root });
    await once(script.stderr, 'data');
    await once(script.stderr.destroy(), 'close');
    script.stdin.end(`${command}\n`);
    const [status] = await once(script, 'exit');
    assert.deepEqual({ command, status, left: existsSync(folder) }, { command, status: expected, left: false });
  }
});

test('scripts: each cleans up with at_exit, and has no trap of its own', () => {
  const { stdout } = spawnSync('grep', ['-rlE', '--exclude-dir=node_modules', '^ *trap .* EXIT', 'dev', '.ci', 'bench'],
    { cwd: root, encoding: 'utf8' });
  assert.equal(stdout, 'dev/lib.sh\n');
});
