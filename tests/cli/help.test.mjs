// A long page of --help has sections and an example, and each example is a command that its program accepts.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';

const EXAMPLE_FROM_FLAGS = 6, SECTIONS_FROM_FLAGS = 9, SECTION_MAX_FLAGS = 12, MAX_COLUMNS = 100;
const CANNOT_CONNECT = 3;
const PROCESSES = ['relay', 'dispatcher', 'gateway', 'portal'];

const folder = mkdtempSync(`${tmpdir()}/rowbell-help-`);
after(() => rmSync(folder, { recursive: true }));
writeFileSync(`${folder}/rowbell.yaml`, 'tables:\n');
writeFileSync(`${folder}/endpoints.csv`, 'customer,url,types,secret\nacme,https://acme.example/,posts.*,abcdefgh\n');
writeFileSync(`${folder}/send-mail`, '#!/bin/sh\n', { mode: 0o755 });

// The folder has no server's socket. So a command that is accepted ends when it connects.
const env = {
  ROWBELL_DATABASE_URL: `host=${folder}`,
  PATH: ['cli', ...PROCESSES].map(name => `${process.env.ROWBELL_TEST_BIN}/${name}`).join(':'),
};
/** @param {string} line */
const sh = line => spawnSync('/bin/sh', ['-c', line], { env, cwd: folder, encoding: 'utf8', input: '' });
/** @type {(path: string, pattern: RegExp) => string[]} */
const findIn = (path, pattern) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8').match(pattern) ?? [];

/** @param {string} command */
function readPage(command) {
  const { stdout, status } = sh(`${command} --help`);
  assert.equal(status, 0, command);
  const paragraphs = stdout.split('\n\n').filter(text => !text.startsWith('Flags of every command:'));
  return {
    command,
    sizes: paragraphs.map(text => text.match(/^ {2}--/gm)?.length ?? 0).filter(Boolean),
    examples: paragraphs.find(text => /^Examples?:/.test(text))?.split(/(?<!\\)\n/).slice(1).filter(Boolean) ?? [],
  };
}

const pages = [
  ...findIn('docs/reference/cli.md', /(?<=^### )rowbell (?!portal).*/gm),
  ...PROCESSES.map(name => `rowbell-${name}`),
].map(readPage);

test('help: a long page has an example and short sections', () => {
  assert.ok(pages.length > 80);
  assert.deepEqual(pages.flatMap(({ command, sizes, examples }) => {
    const flags = sizes.reduce((sum, size) => sum + size, 0);
    return [
      flags >= EXAMPLE_FROM_FLAGS && examples.length === 0 && `${command} has no example`,
      flags >= SECTIONS_FROM_FLAGS && sizes.length < 2 && `${command} has no sections`,
      sizes.some(size => size > SECTION_MAX_FLAGS) && `${command} has a section of ${Math.max(...sizes)} flags`,
      examples.join('\n').split('\n').some(line => line.length > MAX_COLUMNS) && `${command} has a wide example`,
    ].filter(Boolean);
  }), []);
});

test('help: each example is shown, and its program accepts it', () => {
  const examples = new Set(pages.flatMap(page => page.examples));
  assert.equal(examples.size, findIn('cli/line/examples.def', /^EXAMPLE/gm).length + PROCESSES.length);
  assert.deepEqual([...examples].flatMap(example => {
    const { status, stderr } = sh(example.replace(/--database-url \S+/, '--check --database-url "$ROWBELL_DATABASE_URL"'));
    return status === CANNOT_CONNECT ? [] : `${example}: ${status} ${stderr}`;
  }), []);
});
