// Links, anchors and repository paths in Markdown files must exist.
import assert from 'node:assert/strict';
import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { test } from 'node:test';
import { RELEASES } from '../release/upgrade/releases.mjs';
import { PAGES } from '../support/pages.mjs';

process.chdir(new URL('../../', import.meta.url).pathname);
const entries = folder => readdirSync(folder, { withFileTypes: true }).filter(({ name }) => !/^(\.|build|node_modules)/.test(name));
const filesIn = folder => entries(folder).flatMap(entry => entry.isDirectory() ? filesIn(join(folder, entry.name)) : join(folder, entry.name));
const files = filesIn('.');
const prose = file => readFileSync(file, 'utf8').replace(/^```.*?^```/gms, '');
const anchorOf = heading => heading.toLowerCase().replace(/\]\(.*?\)|[^\w -]/g, '').replaceAll(' ', '-');
const anchors = file => [...prose(file).matchAll(/^#+ (.*)/gm)].map(([, heading]) => anchorOf(heading));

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

// Messages and comments also send readers to the manual: to a page, to its #anchor, or to its "Heading". Released migrations cannot
// change.
test('every page and section that a source file cites exists', () => {
  const released = file => /^migrations\/\d+_/.test(file) && parseInt(file.split('/')[1], 10) <= RELEASES.at(-1).schema;
  const cited = [...files, '.ci/run', '.ci/release'].filter(file => !/\.(md|png)$/.test(file) && !released(file))
    .flatMap(file => [...readFileSync(file, 'utf8').matchAll(/(?<![\w.]\/)\b(docs\/[\w/-]+?(?:\.md|\/\d{4}(?!-)))\b(?:#([\w-]+)|, \\?"([\w ']+)\\?")?/g)]
      .map(([, page, anchor, heading]) => [file, page, anchor ?? (heading && anchorOf(heading))]));
  assert.ok(cited.some(([, , anchor]) => anchor));
  const exists = (page, anchor) => PAGES.some(known => known.startsWith(page) && (!anchor || anchors(known).includes(anchor)));
  assert.deepEqual(cited.filter(([, page, anchor]) => !exists(page, anchor)).map(parts => parts.join(' ')), []);
});

const INTERNALS = PAGES.filter(page => page.startsWith('docs/internals/'));
const FOR_USERS = PAGES.filter(page => !INTERNALS.includes(page));

test('the index of docs/ links every page for users', () => {
  const index = prose('docs/README.md').split('## All pages')[1];
  assert.deepEqual(FOR_USERS.filter(page => page !== 'docs/README.md' && !index.includes(`](${relative('docs', page)})`)), []);
});

test('CONTRIBUTING.md links every page of the internals, and no page for users does', () => {
  assert.ok(INTERNALS.length > 0);
  assert.deepEqual(INTERNALS.filter(page => !prose('CONTRIBUTING.md').includes(`](${page}`)), []);
  assert.deepEqual(['README.md', 'CHANGELOG.md', ...FOR_USERS].filter(page => /\]\([^):]*\binternals\//.test(prose(page))), []);
});

test('the map of tests/ names every folder, and no other', () => {
  const named = new Set(prose('tests/README.md').match(/(?<=`)\w+(?=\/`)/g));
  assert.deepEqual([...named].sort(), entries('tests').filter(entry => entry.isDirectory()).map(entry => entry.name).sort());
});
