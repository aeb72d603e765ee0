// The manual teaches one spelling of each command, and its guides use only the terms that a user knows.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { PAGES } from '../support/pages.mjs';

process.chdir(new URL('../../', import.meta.url).pathname);
const GENERATED = /reference\/(cli|doctor|flags|logs|metrics|sql)\.md/;
const FOR_USERS = ['README.md', ...PAGES.filter(page => !page.startsWith('docs/internals/') && !GENERATED.test(page))];

// From docs/internals/developing.md, "Internal terms". Pass, scan, shard and window are not checked, because they are also ordinary words.
const INTERNAL_TERMS = /\b((the|its|a) base(?! (type|backup|image|URL))|parked|stored start|duty|low-water mark|housekeeper|appender|sweeps?)\b/gi;

/** @type {[RegExp, string][]} */
const OLD_SPELLINGS = [
  [/(rowbell |`)requeue (jobs|events)/g, 'job requeue, event requeue'],
  [/(rowbell |`)published (list|set)/g, 'table list, table set'],
  [/rowbell unpublish/g, 'table unpublish'],
  [/rowbell replay|`replay -/g, 'subscription replay'],
  [/(rowbell |`)backfill (?!start|status|pause|resume|cancel)/g, 'backfill start, status, pause, resume, cancel'],
  [/subscription mend|`mend\b/g, 'subscription set, pause or resume with a filter'],
  [/--uninstall|migrate --status/g, 'schema uninstall, schema status'],
  [/rowbell\.publish\(/g, 'rowbell.publish_table'],
];

/** @param {string} page A phrase can span a line break, so the lines are joined. */
const read = page => readFileSync(page, 'utf8').replace(/\s+/g, ' ');
/** @param {string} text Flags, quoted messages and the targets of links keep their names. */
const withoutCode = text => text.replace(/```.*?```|`.*?`|\]\(.*?\)/g, '_');
/** @type {(text: string, pattern: RegExp) => string[]} */
const excerpts = (text, pattern) => [...text.matchAll(pattern)].map(({ index }) => text.slice(index, index + 50));

test('guides use no internal terms', () => {
  const found = FOR_USERS.flatMap(page => excerpts(withoutCode(read(page)), INTERNAL_TERMS).map(excerpt => `${page}: ${excerpt}`));
  assert.deepEqual(found, []);
});

test('only the page on upgrading uses old spellings of commands', () => {
  const found = FOR_USERS.filter(page => !page.includes('upgrad')).flatMap(page => OLD_SPELLINGS
    .flatMap(([pattern, regular]) => excerpts(read(page), pattern).map(excerpt => `${page}: ${excerpt} (write: ${regular})`)));
  assert.deepEqual(found, []);
});
