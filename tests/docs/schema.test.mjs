// What schema/README.md says about the SQL sources is true.
import assert from 'node:assert/strict';
import { readFileSync, readdirSync } from 'node:fs';
import { basename } from 'node:path';
import { test } from 'node:test';

process.chdir(new URL('../../', import.meta.url).pathname);
const read = file => readFileSync(file, 'utf8');
const sqlIn = (...folders) => folders
  .flatMap(folder => readdirSync(folder, { recursive: true }).map(name => `${folder}/${name}`))
  .filter(file => file.endsWith('.sql') && file !== 'schema/tables.sql').sort();
const sources = sqlIn('schema', 'relay', 'dispatcher', 'gateway', 'cli', 'common');
const captures = (text, pattern) => [...text.matchAll(pattern)].map(([, name]) => name);
const having = pattern => sources.filter(file => pattern.test(read(file).replace(/--.*/g, '')));

test('the functions that are marked as public are those of the reference', () => {
  const marked = sqlIn('schema').flatMap(file => captures(read(file), /^-- PUBLIC.*\n(?:--.*\n)*create or replace function rowbell\.(\w+)/gm));
  const documented = captures(read('docs/reference/sql.md'), /^rowbell\.(\w+)\(/gm);
  assert.ok(documented.length > 0);
  assert.deepEqual(marked.sort(), documented.sort());
});

test('every file of schema/ is loaded, and has a name of its own', () => {
  assert.deepEqual(captures(read('schema/meson.build'), /'(.+\.sql)'/g).map(name => `schema/${name}`).sort(), sqlIn('schema'));
  const names = [...sqlIn('schema'), ...sqlIn('migrations')].map(file => basename(file));
  assert.deepEqual(names.filter((name, at) => names.indexOf(name) !== at), []);
  assert.deepEqual(captures(read('migrations/meson.build'), /'(\d{4}_.+\.sql)'/g), readdirSync('migrations').filter(name => /^\d/.test(name)).sort());
});

test('only the listed files insert jobs', () => {
  const creating = ['relay/sql/enqueue.sql', 'relay/sql/fan_out.sql', 'relay/sql/pass_simple.sql',
    'schema/jobs/direct.sql', 'schema/jobs/cancel.sql', 'schema/jobs/replay.sql',
    'schema/jobs/retry.sql', 'schema/jobs/culprits.sql', 'schema/jobs/fan_out_simple.sql', 'schema/objects/object_store.sql',
    'schema/capture/deleted_rows.sql'];
  const moving = ['schema/jobs/moves.sql', 'dispatcher/store/sql/job_claim_ordered.sql', 'dispatcher/store/sql/job_finish.sql',
    'dispatcher/stream/sql/stream_fault.sql', 'schema/housekeeping/application_tests.sql'];
  assert.deepEqual(having(/insert into rowbell\.jobs(_waiting)?\b/), [...creating, ...moving].sort());
});

test('SQL takes lock keys, channels and the shard count from their tables', () => {
  assert.deepEqual(having(/advisory\w*\((x'|\d)|classid = \d|notify\('|id % \d/), []);
});
