// The manual teaches one spelling of each command, and its guides use only the terms that a user knows.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { PAGES } from '../support/pages.mjs';

process.chdir(new URL('../../', import.meta.url).pathname);
const GENERATED = /reference\/(cli|doctor|flags|logs|metrics|sql)\.md/;
const FOR_USERS = ['README.md', ...PAGES.filter(page => !page.startsWith('docs/internals/') && !GENERATED.test(page))];

// From docs/internals/developing.md, "Internal terms". Pass, scan, shard and window are not checked, because they are also ordinary words.
const INTERNAL_TERMS = /\b((the|its|a) base(?! (type|backup|image|URL))|parked|stored start|duty|low water|housekeeper|appender|sweeps?)\b/gi;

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

// Each word has the meaning of the glossary, so a paragraph or a table's row that uses it also names that topic, unless the page's path does.
/** @type {[RegExp, RegExp, string][]} */
const ONE_MEANING = [
  [/\bsources?\b/gi, /\btypes?\b|objects|source (columns?|table)/i, "the installation's id, the code, a page"],
  [/\btickets?\b/gi, /browsers|client|stream/, 'badge'],
  [/(?<!byte order )\b(un)?mark(s|ed|ing|ers?)?\b/gi, /environment/i, 'stamp, height, low water, or a plain verb'],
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

test('source, ticket and mark each have one meaning', () => {
  const found = ['README.md', 'client/README.md', 'packaging/README.md', 'python/README.md', ...PAGES].flatMap(page => {
    // A heading stays with its first paragraph, except that of the function rowbell.source.
    const prose = readFileSync(page, 'utf8').replace(/^```.*?^```|^### source$/gms, '').replace(/^(#.*)\n+(`.*`\n+)?/gm, '$1 ');
    const passages = prose.split(/\n(?=[\n|-])/).map(text => text.replace(/\s+/g, ' '));
    return ONE_MEANING.flatMap(([word, topic, others]) => passages.filter(passage => !topic.test(`${page} ${passage}`))
      .flatMap(passage => excerpts(withoutCode(passage).replace(/^ ?\[[\w-]+\]: .*|\]\[.*?\]/g, '_'), word))
      .map(excerpt => `${page}: ${excerpt} (for another meaning, write: ${others})`));
  });
  assert.deepEqual(found, []);
});

test('only the page on upgrading says what the processes of older releases do', () => {
  const remark = /\b(process|relay|dispatcher|gateway|command|CLI|library)e?s? (of|older than|from before) \d\.\d\.\d/gi;
  const found = [...FOR_USERS, 'client/README.md'].filter(page => !page.includes('upgrad'))
    .flatMap(page => excerpts(read(page), remark).map(excerpt => `${page}: ${excerpt}`));
  assert.deepEqual(found, []);
});
