// The steps of dev/release that need neither a compiler nor Docker.
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { scratch, version } from '../package/source.mjs';
import { output, root } from '../package/world.mjs';

function checkout(t) {
  const directory = scratch(t);
  for (const path of ['dev/release', 'dev/lib.sh', 'meson.build']) cpSync(root + path, `${directory}/${path}`);
  mkdirSync(`${directory}/.rowbell/release`, { recursive: true });
  return { directory, release: (...words) => output(`${directory}/dev/release`, ...words) };
}

test('release: the tag is the version, and the changelog has its date', t => {
  const { directory, release } = checkout(t);
  const notes = date => `## ${version}, schema 1 (${date})\n\n### Added\n\nNew.`;
  const dated = date => writeFileSync(`${directory}/CHANGELOG.md`, `# Changelog\n\n${notes(date)}\n\n## 0.0.1, schema 0 (2020-01-01)\n\nOld.\n`);
  dated('not released');
  assert.throws(() => release('notes', `v${version}`), /with the date of the release/);
  dated('2020-02-02');
  assert.equal(release('notes', `v${version}`), notes('2020-02-02'));
  for (const tag of [version, `v${version}-rc1`, 'v0.0.1', '']) assert.throws(() => release('notes', tag), /the tag must be v/);
});

test('release: there are checksums only for a whole release', t => {
  const { directory, release } = checkout(t);
  let missing;
  assert.throws(() => release('checksums'), ({ stderr }) => (missing = / lacks (.*)/.exec(stderr)[1].split(' ')).length === 10);
  for (const name of missing) writeFileSync(`${directory}/.rowbell/release/${name}`, name);
  release('checksums');
  assert.equal(output('env', '-C', `${directory}/.rowbell/release`, 'sha256sum', '--check', 'SHA256SUMS').split('\n').length, 10);
});

test('release: the wheel has the SQL, and the npm package has the worker', () => {
  const [wheel, npm] = ['-py3-none-any.whl', '.tgz'].map(end => `${root}.rowbell/release/rowbell-${version}${end}`);
  for (const file of [wheel, npm]) rmSync(file, { force: true });
  output(`${root}dev/release`, 'clients');
  assert.match(output('python3', '-m', 'zipfile', '--list', wheel), /^rowbell\/schema\.json/m);
  assert.match(output('tar', '-tf', npm), /^package\/worker\.js$/m);
});
