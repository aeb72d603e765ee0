// dev/psql --reload, in a copy of the sources whose dev/up is a database of the test.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { appendFileSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { root, world } from '../support/world.mjs';

test('dev/psql: --reload loads a file with its constants, wholly or not at all, and migrate takes it back', async t => {
  const { superuserUrl, sql, sh } = await world(t, 'select');
  const cwd = mkdtempSync(`${tmpdir()}/rowbell-reload-`), file = 'schema/housekeeping/sequences.sql';
  t.after(() => rmSync(cwd, { recursive: true }));
  for (const part of ['dev', 'schema', 'migrations', 'common', 'cli', 'relay', 'dispatcher', 'meson.build']) {
    cpSync(root + part, `${cwd}/${part}`, { recursive: true });
  }
  mkdirSync(`${cwd}/.rowbell`);
  writeFileSync(`${cwd}/.rowbell/env`, `DATABASE_URL=${superuserUrl}\n`);
  const reload = (/** @type {string[]} */ ...files) => spawnSync('dev/psql', ['--reload', ...files], { cwd, encoding: 'utf8' });
  const raised = () => sql('select next from rowbell.raise_sequences()');
  const edited = readFileSync(root + file, 'utf8').replace('    return;', 'next := :SHARD_COUNT; return next; return;');

  writeFileSync(`${cwd}/${file}`, edited);
  appendFileSync(`${cwd}/${file}`, 'selekt;\n');
  const failed = reload(file);
  assert.match(failed.stderr, new RegExp(`:${edited.split('\n').length}: ERROR: +syntax error`));
  assert.deepEqual([failed.status, raised()], [3, '']);

  writeFileSync(`${cwd}/${file}`, edited);
  assert.deepEqual([reload(file).stdout, raised()], [`reloaded ${file}\n`, '64']);
  sh('rowbell migrate');
  assert.equal(raised(), '');

  for (const files of [[], [file, file], ['schema/tables.sql'], ['relay/sql/claim.sql'], ['missing.sql']]) {
    const { status, stderr } = reload(...files);
    assert.match(`${status} ${stderr}`, /^2 error: .*schema\//);
  }
});
