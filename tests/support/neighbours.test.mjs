// Test programs run side by side on one PostgreSQL. These checks search their sources for causes of chance failures.
import assert from 'node:assert/strict';
import { readFileSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';

process.chdir(new URL('../', import.meta.url).pathname);
const filesIn = folder => readdirSync(folder, { withFileTypes: true }).filter(({ name }) => name !== 'node_modules')
  .flatMap(entry => (entry.isDirectory() ? filesIn(join(folder, entry.name)) : join(folder, entry.name)));
const sources = new Map(filesIn('.')
  .filter(file => /\.(c|h|mjs)$/.test(file) && file !== 'support/neighbours.test.mjs')
  .map(file => [file, readFileSync(file, 'utf8')]));

// A file of C that starts a cluster is trusted to use it. A script gets the common server from a variable.
function usesCommonServer(file, seen = new Set()) {
  const text = sources.get(file) ?? '';
  if (!file.endsWith('.mjs')) return !/cluster_(new|connect)|own_connect|two_servers/.test(text);
  if (seen.has(file)) return false;
  seen.add(file);
  return /ROWBELL_TEST_PG\b/.test(text) ||
    [...text.matchAll(/ from '(\..*\.mjs)'/g)].some(([, path]) => usesCommonServer(join(dirname(file), path), seen));
}

const find = (files, pattern) => files.flatMap(file => [...sources.get(file).matchAll(pattern)]
  .map(match => `${file}:${match.input.slice(0, match.index).split('\n').length}: ${match[0]}`));
const sharing = [...sources.keys()].filter(file => usesCommonServer(file));

test('no test changes the common server or the groups of Rowbell on it', () => {
  assert.ok(sharing.includes('portal/process.test.mjs') && sharing.includes('relay/test_relay.c'));
  // While rowbell_owner has a member, the first migration of every other database is refused.
  const changes = /alter system|alter role rowbell_|(in role |grant |fixture_login\(")rowbell_owner\b/g;
  assert.deepEqual(find(sharing, changes), []);
});

test('no test looks at the sessions of other tests', () => {
  const unfiltered = /pg_(stat_activity|locks)\b(?![^;]{0,400}(current_database|\b(pid|usename|transactionid) = ))/g;
  assert.deepEqual(find(sharing, unfiltered), []);
});

test('no test takes its seed from the clock or by chance', () => {
  const tests = [...sources.keys()].filter(file => !file.startsWith('system/reconcile/'));
  assert.deepEqual(find(tests, /seed = .*(time\(NULL\)|clock_ms\(\)|Date\.now|Math\.random)/gi), []);
});
