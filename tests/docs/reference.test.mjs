// The lists of docs/reference that are written by hand must agree with the sources.
import assert from 'node:assert/strict';
import { readFileSync, readdirSync } from 'node:fs';
import { test } from 'node:test';
import { PAGES } from '../support/pages.mjs';

process.chdir(new URL('../../', import.meta.url).pathname);
const read = (/** @type {string} */ file) => readFileSync(file, 'utf8');
/** @type {(folders: string[], name: RegExp) => string} */
const sources = (folders, name) => folders
  .flatMap(folder => readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter(file => name.test(file)).map(file => read(`${folder}/${file}`)))
  .join('\n');
/** @type {(text: string, pattern: RegExp) => string[]} */
const captures = (text, pattern) => [...text.matchAll(pattern)].map(match => match[1]);

/**
 * Compares the first two columns of a page's tables with pairs of the form `name: level`.
 * @param {string} page
 * @param {string[]} pairs
 */
function expectRows(page, pairs) {
  const rows = [...read(page).matchAll(/^\| `([^`]+)` \| ([a-z, ]+) \|/gm)]
    .flatMap(([, name, levels]) => levels.split(', ').map(level => `${name}: ${level}`));
  assert.ok(rows.length > 0);
  assert.deepEqual({ missing: [...new Set(pairs)].filter(pair => !rows.includes(pair)), unknown: rows.filter(row => !pairs.includes(row)) },
    { missing: [], unknown: [] });
}

test('docs/reference/logs.md has each log event, with its levels', () => {
  const c = sources(['cli', 'common', 'dispatcher', 'gateway', 'portal', 'relay'], /\.c$/);
  // A call has its level and its names before its first field. A chore of the housekeeper is logged under the name in its row.
  const calls = captures(c, /\b(log_(?:debug|info|warn|error|write)\([^;]*?)(?:LOG_[A-Z]+\(|\);)/g);
  expectRows('docs/reference/logs.md', [
    ...calls.flatMap(call => captures(call, /"(\w+)"/g)
      .flatMap(name => captures(call.toLowerCase(), /\blog_(debug|info|warn|error)\b/g).map(level => `${name}: ${level}`))),
    ...captures(c, /\] = \{"(\w+)",\s+&sql_/g).map(name => `${name}: info`),
  ]);
});

test('common/rules/findings.def has the findings that the checks return', () => {
  // A check returns the finding's name as its first column, or chooses it with `case`. Its main query is indented by two.
  const firstColumn = /^(?: +return query | {2}\(?)select (?:distinct (?:on \(.*?\) )?)?('[^']+'|case [^]*? end,)/gm;
  const checks = sources(['schema'], /\.sql$/).split(/^create /m)
    .filter(text => /returns (setof rowbell.finding|table \(problem text,)/.test(text));
  const found = captures([...checks, read('cli/sql/doctor_schema.sql')].join('\n'), firstColumn)
    .flatMap(column => captures(column, /'([^']+)'/g));
  const rules = sources(['schema'], /\.sql$/).split(/^create /m).filter(text => text.includes('returns table (rule text,'));
  found.push(...captures(rules.join('\n'), /(?:select(?: distinct)?|then|else) '([a-z]+(?: [a-z]+){2,})'/g));
  found.push(...captures(sources(['cli'], /\.sql$/), /'critical'(?: as severity)?, '([^']+)'/g));
  assert.deepEqual(new Set(found), new Set(captures(read('common/rules/findings.def'), /^FINDING\("([^"]+)"/gm)));
});

test('docs/delivery/endpoints.md has the changes of rowbell.life_changes', () => {
  const changes = read('schema/jobs/life_cycle.sql').matchAll(/^ {4}\('(.+?)', +'\{(.+?)\}'\S* +'(\w+)', +(?:'(.+)'|null)/gm);
  const rows = [...changes].map(([, cause, was, becomes, event]) =>
    `| ${cause} | ${was.replaceAll(',', ', ')} | ${becomes} | ${event ? `\`${event}\` ` : ''}|`);
  assert.ok(rows.length > 0);
  const table = read('docs/delivery/endpoints.md').split('\n\n').find(block => block.startsWith('| cause |')) ?? '';
  assert.deepEqual(captures(table, /^((?:\| [^|]*){4}\|)/gm).slice(1), rows);
});

test('the manual names the newest tested version of PostgreSQL', () => {
  const [newest] = captures(read('common/rules/postgres.h'), /^#define NEWEST_TESTED_MAJOR (\d+)/gm);
  const named = page => captures(read(page), /PostgreSQL 14 to (\d+)/g);
  assert.deepEqual(named('README.md'), [newest]);
  assert.deepEqual(PAGES.filter(page => named(page).some(major => major !== newest)), []);
});
