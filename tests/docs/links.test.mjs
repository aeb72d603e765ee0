// Links, anchors and repository paths in Markdown files must exist.
import assert from 'node:assert/strict';
import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';

process.chdir(new URL('../../', import.meta.url).pathname);
const entries = folder => readdirSync(folder, { withFileTypes: true }).filter(({ name }) => !/^(\.|build|node_modules)/.test(name));
const filesIn = folder => entries(folder).flatMap(entry => entry.isDirectory() ? filesIn(join(folder, entry.name)) : join(folder, entry.name));
const files = filesIn('.');
const prose = file => readFileSync(file, 'utf8').replace(/^```.*?^```/gms, '');
const anchors = file => [...prose(file).matchAll(/^#+ (.*)/gm)]
  .map(([, heading]) => heading.toLowerCase().replace(/\]\(.*?\)|[^\w -]/g, '').replaceAll(' ', '-'));

function expectAll(pattern, exists) {
  const found = files.filter(file => file.endsWith('.md'))
    .flatMap(file => [...prose(file).matchAll(pattern)].map(([target]) => [file, target]));
  assert.ok(found.length > 0);
  assert.deepEqual(found.filter(pair => !exists(...pair)).map(pair => pair.join(': ')), []);
}

test('every relative link in Markdown leads to a file and a heading', () => {
  expectAll(/(?<=\]\()[^\s:)]+(?=\))/g, (file, link) => {
    const [path, anchor] = link.split('#');
    const target = path ? join(dirname(file), path) : file;
    return existsSync(target) && (!anchor || anchors(target).includes(anchor));
  });
});

// A path starts with the name of a top-level folder. Patterns (*, <name>, NAME) and installed packages are not checked.
test('every path that Markdown names exists', () => {
  const folders = entries('.').filter(entry => entry.isDirectory()).map(entry => entry.name).join('|');
  expectAll(new RegExp(`(?<![\\w./-])(?:${folders})/[\\w./*<{-]*[\\w/*<{]`, 'g'), (file, path) =>
    /[*<{]|NAME|NNNN|node_modules/.test(path) || [path, `${path}.c`, join(dirname(file), path)].some(existsSync));
});

// The link test does not see messages and comments, which also send readers to the manual.
test('every page that a source file cites exists', () => {
  const cited = files.filter(file => /\.(c|h|def|sql|yml|yaml|conf|sh|js|mjs|py)$/.test(file))
    .flatMap(file => [...readFileSync(file, 'utf8').matchAll(/\bdocs\/[\w/-]+\.md\b/g)].map(([page]) => [file, page]));
  assert.ok(cited.length > 0);
  assert.deepEqual(cited.filter(([, page]) => !existsSync(page)).map(pair => pair.join(': ')), []);
});

test('the index of docs/ links every page', () => {
  const index = prose('docs/README.md');
  assert.deepEqual(readdirSync('docs').filter(page => page.endsWith('.md') && page !== 'README.md' && !index.includes(`](${page}`)), []);
});

test('the map of tests/ names every folder, and no other', () => {
  const named = new Set(prose('tests/README.md').match(/(?<=`)\w+(?=\/`)/g));
  assert.deepEqual([...named].sort(), entries('tests').filter(entry => entry.isDirectory()).map(entry => entry.name).sort());
});
