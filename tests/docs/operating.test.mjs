// The operators' pages: their procedures end in a delivered webhook.
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { Webhook } from 'standardwebhooks';
import { openReceiver } from '../support/receiver.mjs';
import { blocks, world } from '../support/world.mjs';

const HANG = { timeout: 300_000 };
const POSTS = 'create table posts (id int primary key, tenant text)';
const [, , MOVE_TO_ROLES] = blocks('docs/setup/roles.md', 'sql');

test('docs/setup/production.md, fleet.md, backup.md, roles.md: a sealed webhook arrives from production, its restore, and after a move to roles', HANG, async t => {
  const { url: origin, requests } = await openReceiver(t);
  const folder = mkdtempSync(`${tmpdir()}/rowbell-production-`);
  t.after(() => rmSync(folder, { recursive: true }));

  const live = await world(t, POSTS), restored = await world(t, 'select', [], { migrated: false });
  const [migrate, apply] = blocks('docs/setup/fleet.md', 'sh'), [, makeSecret] = blocks('docs/setup/production.md', 'sh');
  const [logins] = blocks('docs/setup/fleet.md', 'sql'), [file] = blocks('docs/setup/production.md', 'yaml');
  writeFileSync(`${folder}/rowbell.yaml`, `${file.replace('https://partner.example', origin)}    allow_http: true\n`);
  live.sql(`create role app; create role alice; ${logins.replaceAll('...', new URL(live.url).password)}`);
  const [key, secret] = live.sh(`cd ${folder}; { ${migrate}${makeSecret}${apply} } >&2; echo -n $ROWBELL_SECRET_KEY $PARTNER_SECRET`).split(' ');

  /** Runs the two processes with these logins, and returns the subjects that arrive with a valid signature. */
  const deliver = async (/** @type {string} */ url, relay = 'relay', dispatcher = 'dispatcher') => {
    for (const [program, login] of [['rowbell-relay', relay], ['rowbell-dispatcher', dispatcher]]) {
      const variables = { DATABASE_URL: url.replace('you', login), ROWBELL_SECRET_KEY: key, ROWBELL_ALLOW_EGRESS: '127.0.0.1',
        ROWBELL_ENVIRONMENT: 'production' };
      await promisify(execFile)(program, ['--once'], { env: { ...live.env, ...variables } });
    }
    return requests.splice(0).map(({ body, headers }) => /** @type {any} */ (new Webhook(secret).verify(body, headers)).subject);
  };
  live.sql(`insert into posts values (1, 'tenant-1'), (2, 'tenant-2')`);
  assert.deepEqual(await deliver(live.url), ['posts/1']);

  live.sql(`insert into posts values (3, 'tenant-1')`);
  const [restore] = blocks('docs/operations/backup.md', 'sh');
  live.sh(`cd ${folder}; RESTORED_URL=${restored.url}\n${restore.replace('rowbell doctor', '$& || [ $? = 5 ]')}`);
  assert.ok(!live.sh(`pg_restore --data-only --file - ${folder}/app.dump`).includes(secret), 'the secret is sealed');
  restored.sh(`ROWBELL_SECRET_KEY=${key} rowbell secrets rekey --dry-run`);
  assert.throws(() => restored.sh('ROWBELL_SECRET_KEY=$(openssl rand -base64 32) rowbell secrets rekey --dry-run'), /lacks/);
  assert.deepEqual(await deliver(restored.url, 'you', 'you'), ['posts/3']);

  execFileSync('psql', ['-qX', '-v', 'ON_ERROR_STOP=1', restored.superuserUrl], { input: MOVE_TO_ROLES, stdio: 'pipe' });
  restored.sh('rowbell migrate');
  restored.sql(`insert into posts values (4, 'tenant-1')`);
  assert.deepEqual(await deliver(restored.url), ['posts/4']);
  assert.equal(restored.sql(`select tableowner from pg_tables where tablename = 'posts'`), 'you');
});
