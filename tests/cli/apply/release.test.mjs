// rowbell release: one command for each login and each platform (docs/setup/apply.md#the-release-step).
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { psql, root, world } from '../../support/world.mjs';

const RELEASE = `rowbell release -f <(echo 'tables: {orders: {}}')`;
const OWNER = `select nspowner::regrole from pg_namespace where nspname = 'rowbell'`;
const empty = (t, roles) => world(t, 'create table orders (id int primary key)', [], { migrated: false, roles });

for (const [name, roles, flags, owner] of [
  ['a login that only owns its database installs without roles', false, '', 'you'],
  ['a login with CREATEROLE installs with roles', true, '', 'rowbell_owner'],
  ['--no-roles leaves them out', true, '--no-roles', 'you'],
]) {
  test(`release: ${name}`, async t => {
    const { sh, sql } = await empty(t, roles);
    assert.match(sh(`${RELEASE} ${flags}`), /1 change made/);
    assert.match(sh(RELEASE), /^nothing to change/);
    assert.equal(sql(OWNER), owner);
  });
}

test('release: where the groups exist, a login uses them only if it is in rowbell_owner', async t => {
  for (const [login, group, owner] of [
    ['stranger', '', 'stranger'], ['creator', 'createrole', 'creator'], ['granted', 'in role rowbell_owner', 'rowbell_owner'],
  ]) {
    const { sh, url, superuserUrl } = await empty(t, true), { password, pathname } = new URL(url);
    psql(superuserUrl, `create role ${login} login password '${password}' ${group}; grant create on database ${pathname.slice(1)} to ${login}`);
    sh(`rowbell release --schema-only --database-url ${url.replace('you', login)}`);
    assert.equal(psql(superuserUrl, OWNER), owner);
  }
});

test('release: it cannot prune, and --schema-only reads no file but checks the environment', async t => {
  const { sh, sql } = await empty(t, false);
  assert.throws(() => sh(`${RELEASE} --prune`), { status: 2 });
  assert.throws(() => sh(`${RELEASE} --schema-only`), { status: 2, stderr: /reads no file/ });
  sh('cd /; rowbell release --schema-only; rowbell environment set production');
  assert.equal(sql('select count(*) from rowbell.published'), '0');
  assert.throws(() => sh('ROWBELL_ENVIRONMENT=staging rowbell release --schema-only'), { status: 2, stderr: /production/ });
});

test('release: --schema-only succeeds with its commit, and the next step renews the tables', async t => {
  const { sh, sql, superuserUrl } = await empty(t, false);
  sh(RELEASE);
  psql(superuserUrl, `delete from rowbell.capture_made;
    create function refuse() returns event_trigger language plpgsql as $$ begin raise 'not now'; end $$;
    create event trigger refuse on ddl_command_start when tag in ('CREATE FUNCTION') execute function refuse()`);
  assert.doesNotMatch(sh('rowbell release --schema-only 2>&1'), /capture functions/);
  assert.throws(() => sh(RELEASE), { stderr: /not now/ });
  psql(superuserUrl, 'drop event trigger refuse');
  sh('rowbell release --schema-only');
  assert.equal(sql('select count(*) from rowbell.capture_made'), '0');
  sh(RELEASE);
  assert.equal(sql('select count(*) from rowbell.capture_made'), '1');
});

test('release: the unit of systemd has the same command, and finds the files that rowbell.yaml names', async t => {
  const { sh } = await empty(t, false);
  const [, command] = /^ExecStart=@BIN@\/(.*)/m.exec(readFileSync(`${root}packaging/systemd/release.service.in`, 'utf8'));
  const script = `cd "$(mktemp -d)"; trap 'rm -r "$PWD"' EXIT; mkdir -p rowbell-release/schemas
    echo '{"type": "object"}' >rowbell-release/schemas/order.paid.json
    echo 'types: {order.paid: {schema: schemas/order.paid.json}}' >rowbell-release/rowbell.yaml
    ${command.replace('@CONFIG@', '$PWD/rowbell')}`;
  assert.match(sh(script), /1 change made/);
});
