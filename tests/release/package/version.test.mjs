// meson.build sets the version. Everything else that states one must agree.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { version } from './source.mjs';
import { bin, output, PROCESSES, root } from './world.mjs';

const LITERALS = {
  'package.json': /"version": "(.*)"/,
  'client/package.json': /"version": "(.*)"/,
  'python/pyproject.toml': /^version = "(.*)"/m,
  'gateway/openapi.json': /"version": "(.*)"/,
  'packaging/debian/changelog': /^rowbell \((.*)\)/,
  'packaging/helm/Chart.yaml': /^version: (.*)\nappVersion: \1$/m,
};

test('version: each file that needs it as a literal has that of meson.build', () => {
  const stated = Object.entries(LITERALS).map(([path, pattern]) => [path, pattern.exec(readFileSync(root + path, 'utf8'))?.[1]]);
  assert.deepEqual(stated.filter(([, literal]) => literal !== version), []);
});

test('version: each program and its man page state that of meson.build', () => {
  for (const [folder, program] of [['cli', 'rowbell'], ...PROCESSES.map(name => [name, `rowbell-${name}`])]) {
    assert.equal(output(`${bin}/${folder}/${program}`, '--version'), `${program} ${version}`);
    assert.equal(/^\.TH .* "" "(.*?)"/.exec(readFileSync(`${bin}/packaging/${program}.1`, 'utf8'))[1], `${program} ${version}`);
  }
});
