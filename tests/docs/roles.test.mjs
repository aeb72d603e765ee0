// docs/roles.md: an installation remembers --no-roles, until its schema is given to rowbell_owner.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { psql, world } from './world.mjs';

test('docs/roles.md: --no-roles is needed once, and the installation can still move to roles', async t => {
  const { url, superuserUrl, sh } = await world(t, 'select', [], { migrated: false });
  const { password, pathname } = new URL(url), sql = statement => psql(superuserUrl, statement);
  sql(`create role plain login password '${password}'; grant create on database ${pathname.slice(1)} to plain;
       grant create on schema public to plain`);
  const asPlain = script => sh(`set -o pipefail; PGUSER=plain DATABASE_URL=${url.replace('you', 'plain')}\n${script}`);
  const hasGrants = () => sql("select has_table_privilege('rowbell_gateway', 'rowbell.stream_log', 'select')");
  asPlain("rowbell migrate --no-roles; psql -c 'create table notes (id int primary key)'; rowbell publish notes");

  assert.match(asPlain('rowbell migrate --dry-run'), /^nothing to do.*\n.*does not use Rowbell's roles/);
  for (const command of ['migrate', 'migrate --print | psql -X', 'migrate --sql | psql -X -v ON_ERROR_STOP=1',
    "apply --migrate --file <(echo 'tables: {notes: {}}')"]) {
    sql("update rowbell.migrations set checksum = 'older' where name = 'functions/text'");
    asPlain(`rowbell ${command}`);
    assert.equal(sql("select count(*) from rowbell.migrations where checksum = 'older'"), '0', command);
    assert.equal(hasGrants(), 'f', command);
  }
  assert.match(asPlain('rowbell migrate --uninstall --dry-run'), /drop/);

  sql('reassign owned by plain to rowbell_owner; alter table notes owner to plain');
  assert.doesNotMatch(sh('rowbell migrate'), /does not use/);
  assert.equal(hasGrants(), 't');
  asPlain("psql -c 'insert into notes values (1)'");
  assert.equal(sql("select count(*) from rowbell.events where subject = 'notes/1'"), '1');
});
