// What a reader meets on a system other than Debian.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';

const cwd = new URL('../../', import.meta.url).pathname;
const run = (program, words, env) => spawnSync(program, words, { cwd, env, encoding: 'utf8', timeout: 60_000 });

test('dev/up says what to do on an unsupported system', t => {
  const folder = mkdtempSync(`${tmpdir()}/rowbell-system-`);
  t.after(() => rmSync(folder, { recursive: true }));
  for (const [id, version, status] of [['debian', 12, 0], ['debian', 13, 0], ['debian', 11, 1], ['ubuntu', 24.04, 1], ['fedora', 42, 1]]) {
    writeFileSync(`${folder}/os-release`, `PRETTY_NAME="${id} ${version}"\nID=${id}\nVERSION_ID="${version}"\n`);
    const result = run('dev/supported', [`${folder}/os-release`]);
    assert.equal(result.status, status);
    assert.match(result.stderr, status ? new RegExp(`this is ${id}.*docker.md.*--anyway`, 's') : /^$/);
  }
  for (const [kernel, system] of [['Darwin', 'macOS'], ['MINGW64_NT-10.0', 'Windows']]) {
    writeFileSync(`${folder}/uname`, `#!/bin/sh\necho ${kernel}\n`, { mode: 0o755 });
    const result = run('dev/up', [], { PATH: `${folder}:${process.env.PATH}` });
    assert.equal(result.status, 1);
    assert.match(result.stderr, new RegExp(`this is ${system}.*docker.md`, 's'));
  }
});

test('Git can check out every file on Windows and macOS', t => {
  const listed = run('git', ['ls-files', '-z']);
  if (listed.status !== 0) return t.skip('not a Git checkout');
  const paths = listed.stdout.toLowerCase().split('\0');
  assert.deepEqual(paths.filter(path => /[<>:"\\|?*]|[. ](\/|$)|(^|\/)(con|prn|aux|nul|com\d|lpt\d)([./]|$)/.test(path)), []);
  assert.equal(new Set(paths).size, paths.length, 'two names differ only in case');
});
