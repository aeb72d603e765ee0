// The ways to start the portal: `rowbell dev`, `rowbell portal` and its systemd unit.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { bin, server, world } from './world.mjs';

const HANG = { timeout: 300_000 };
const WITH_KEY = `env ROWBELL_SECRET_KEY=${Buffer.alloc(32).toString('base64')}`;
const INSTALL = 'rowbell migrate --no-roles; rowbell publish posts --scope title';

/** @param {(statement: string) => string} sql @param {string} url */
async function assertLinkWorks(sql, url) {
  const [page, token] = sql(`select link from rowbell.portal_link('${url}', 'acme', '{posts.*}')`).split('#token=');
  assert.equal((await fetch(page)).status, 200);
  const session = await fetch(`${page}api/v1/session`, { headers: { authorization: `Bearer ${token}` } });
  assert.equal((await session.json()).customer, 'acme');
}

test('start: dev runs the portal without the key, and the portal is never in its way', { ...HANG, ...LONG }, async t => {
  const { sql, run, start } = world(t);
  run(INSTALL);
  const dev = start(`${WITH_KEY} rowbell dev`);
  const { 1: url, input: log } = await dev.prints(/customer portal: (\S+) /);
  assert.notEqual(new URL(url).port, '8090', 'the application may need that port');
  assert.doesNotMatch(log, /ROWBELL_SECRET_KEY/, 'a portal that has the key warns of it');
  await assertLinkWorks(sql, url);
  process.kill(Number(/rowbell-portal runs as process (\d+)/.exec(log)[1]), 'SIGKILL');
  await dev.prints(/the other processes go on/);
  dev.kill('SIGINT');
  assert.equal(await dev.ended, 0);

  const without = start('env ROWBELL_COLOUR=red rowbell dev');
  await without.prints(/--colour takes.*Rowbell is ready.*could not start/s);
  without.kill('SIGINT');
  assert.equal(await without.ended, 0);
  run(`rowbell dev --portal-listen ${new URL(server).host}`, 1, /rowbell-portal ended/);
});

test('start: rowbell portal passes its flags on, but not the key', HANG, async t => {
  const { sql, run, start } = world(t);
  run(INSTALL);
  run('rowbell portal --help', 0, /--allow-origin/);
  for (const command of ['portal', 'check portal']) run(`rowbell ${command}`, 2, /owns the schema/);
  const portal = start(`${WITH_KEY} DATABASE_URL= rowbell --database-url $DATABASE_URL portal --allow-privileged-login`);
  const { 1: address, input: log } = await portal.prints(/portal_started .*listen=(\S+) /);
  assert.doesNotMatch(log, /ROWBELL_SECRET_KEY/);
  await assertLinkWorks(sql, `http://${address}`);
  portal.kill('SIGTERM');
  assert.equal(await portal.ended, 0);
});

test('start: the unit of the portal shares neither its user nor a file with the others', () => {
  /** @param {string} name */
  const settings = name => [...readFileSync(`${bin}/packaging/rowbell-${name}@.service`, 'utf8')
    .matchAll(/^(?:User=|EnvironmentFile=-\/.*\/)(.*)/gm)].map(match => match[1]);
  assert.deepEqual(settings('portal'), ['rowbell-portal', 'portal.env', 'portal-%i.env']);
  assert.deepEqual(settings('dispatcher'), ['rowbell', 'rowbell.env', 'dispatcher.env', 'dispatcher-%i.env']);
});
