// An application outside the checkout installs the package, compiles against its types, and follows a running gateway.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { daemonStart, databaseMake, everythingStop, listenPort, logMatch, programStart, psql } from '../support/harness.mjs';
import { gitUrl, scratch, version, withoutGit } from '../release/package/source.mjs';
import { root } from '../release/package/world.mjs';

const HANG = { timeout: 300_000 };
const manifestIn = directory => JSON.parse(readFileSync(`${directory}/package.json`, 'utf8'));

// Each @ts-expect-error fails if the import has no types.
const PAGE = `
  import { connect, rowKey } from 'rowbell';
  import { useRowbell } from 'rowbell/react';
  import { connectRows } from 'rowbell/rows';
  import { connectQueryClient } from 'rowbell/tanstack';
  export function misuse() {
    // @ts-expect-error
    connect(1);
    // @ts-expect-error
    useRowbell(1);
    // @ts-expect-error
    connectRows(1);
    // @ts-expect-error
    connectQueryClient(1, '/events');
  }
  const bell = connect('/events', { onChange: ({ table, key, op }) => console.log(op, table, key === rowKey('a b')) });
  await bell.ready;
  console.log(bell.state, typeof useRowbell, typeof connectRows, typeof connectQueryClient);`;

function run(directory, program, ...words) {
  const { status, stdout, stderr } = spawnSync(program, words, { cwd: directory, encoding: 'utf8', timeout: HANG.timeout });
  assert.equal(status, 0, `${program} ${words.join(' ')}\n${stdout}${stderr}`);
  return stdout.trim();
}
const npm = (directory, ...words) => run(directory, 'npm', ...words, '--offline', '--no-audit', '--cache', `${directory}/cache`);

async function assertWorks(t, source) {
  const application = scratch(t);
  writeFileSync(`${application}/package.json`, '{"type": "module"}');
  npm(application, 'install', source);
  const installed = `${application}/node_modules/rowbell`;
  assert.equal(manifestIn(installed).version, version);
  assert.deepEqual(readdirSync(installed, { recursive: true }).filter(path => /\.(c|sql|mjs)$/.test(path)), []);

  for (const name of ['react', 'eventsource']) symlinkSync(`${root}tests/node_modules/${name}`, `${application}/node_modules/${name}`);
  writeFileSync(`${application}/page.ts`, PAGE);
  run(application, process.execPath, `${root}tests/node_modules/typescript-7/bin/tsc`, '--strict', '--module', 'nodenext', 'page.ts');

  t.after(everythingStop);
  await databaseMake();
  daemonStart('relay');
  daemonStart('dispatcher');
  const port = await listenPort(daemonStart('gateway', '--listen', '127.0.0.1:0'));
  writeFileSync(`${application}/browser.js`, `
    import { EventSource } from 'eventsource';
    Object.assign(globalThis, { EventSource, location: new URL('http://127.0.0.1:${port}/') });
    await import('./page.js');`);
  const page = programStart(process.execPath, [`${application}/browser.js`]);
  await logMatch(page, /^open function function function$/m);
  await psql(`insert into posts values ('a b', 'new')`);
  await logMatch(page, /^create posts true$/m);
}

test('npm pack gives a package that compiles and follows a stream', HANG, async t => {
  const directory = scratch(t);
  await assertWorks(t, `${directory}/${npm(directory, 'pack', '--silent', `${root}client`)}`);
});

test('npm install of a git URL gives a package that compiles and follows a stream', { ...HANG, skip: withoutGit }, async t => {
  await assertWorks(t, `git+${gitUrl(t)}`);
});

test('the package.json for git URLs describes the same package as that of client/', () => {
  const [top, client] = [manifestIn(root), manifestIn(`${root}client`)];
  assert.equal(top.scripts, undefined); // npm would run some of them during an installation
  const comparable = manifest => ({ ...manifest, files: undefined, scripts: undefined });
  assert.deepEqual(comparable(JSON.parse(JSON.stringify(top).replaceAll('"./client/', '"./'))), comparable(client));
});
