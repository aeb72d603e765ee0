import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { assertRowsKept, MODES, openShop, readRows } from '../release/upgrade/checks.mjs';
import { LAST } from '../release/upgrade/releases.mjs';
import { PYTHON } from '../schema/workers/queue.mjs';

test('the SQL of the Python package upgrades as migrate does', async t => {
  const shop = await openShop(t, LAST, MODES['with roles']);
  const before = await readRows(shop);
  await shop.psql('admin', execFileSync(PYTHON, ['-Bc', 'import rowbell.schema as s; print(s.install_sql(True, []))'],
    { cwd: new URL('../../python', import.meta.url), encoding: 'utf8', maxBuffer: 1 << 26 }));
  assert.match(await shop.rowbell('admin', 'migrate --dry-run'), /^nothing to do/);
  await assertRowsKept(shop, before);
});
