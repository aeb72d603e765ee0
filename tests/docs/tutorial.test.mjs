// The commands of "Getting started" run in the terminals that the page names, and print what it says.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { blocks, freePort, until, world } from '../support/world.mjs';

const PAGE = 'docs/start/start.md';

test(`${PAGE}: the tutorial shows what it promises`, { timeout: 600_000 }, async t => {
  /** @type {(() => unknown)[]} */
  const terminals = [];
  t.after(() => Promise.all(terminals.map(close => close())));
  const { sh, sql, env, url } = await world(t, 'select', [], { migrated: false, roles: false });
  const folder = mkdtempSync(`${tmpdir()}/rowbell-tutorial-`);
  t.after(() => rmSync(folder, { recursive: true }));
  /**
   * Starts a script whose last command keeps running, and returns a function that waits for a text in its output.
   * @type {(script: string) => (text: string) => Promise<unknown>}
   */
  const terminal = script => {
    const child = spawn('bash', ['-e', '-c', script.trim().replace(/.*$/, 'exec $&')],
      { cwd: folder, env: { ...env, no_proxy: '*' }, stdio: ['ignore', 'pipe', 'pipe'] });
    const ended = once(child, 'exit');
    terminals.push(() => child.kill() && ended);
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', bytes => { output += bytes; });
    return text => until(text, () => output.includes(text)).catch(() => assert.fail(`no ${text} in:\n${output}`));
  };
  const port = await freePort();
  const [table, subscription] = blocks(PAGE, 'yaml');
  const [publish, insert, dev, curl, update, work, ...others] = blocks(PAGE, 'sh')
    .map(block => block.replace('postgres://you@host/app', url).replace(':8080', `:${port}`));
  assert.deepEqual(others, []);

  writeFileSync(`${folder}/rowbell.yaml`, table);
  sh(`cd ${folder}\n${publish}`);
  assert.deepEqual(sh(insert).match(/notes\/\d/g), ['notes/1']);
  await terminal(dev)('"subject":"notes/1"');
  await until('the gateway serves', () => fetch(`http://127.0.0.1:${port}/readyz`).then(({ ok }) => ok, () => false));
  const curlPrints = terminal(curl);
  await curlPrints('retry:');
  sh(update);
  await curlPrints('data: {"table":"notes","key":"1","op":"update"}');
  writeFileSync(`${folder}/rowbell.yaml`, table + subscription);
  await terminal(work)('"notes/3"');
  assert.equal(sql('select rolsuper, rolcreaterole from pg_roles where rolname = current_user'), 'f|f');
  assert.equal(sql(`select count(*) from pg_roles where rolname like 'rowbell%'`), '0');
});
