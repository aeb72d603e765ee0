// The installed programs do their work without the checkout. Runs only with `dev/test --suite package`: each test compiles everything.
import assert from 'node:assert/strict';
import { existsSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { test } from 'node:test';
import { gitUrl, scratch, version, withoutGit } from '../source.mjs';
import { output, PROCESSES, root, world } from '../world.mjs';

const HANG = { timeout: 1_200_000 };
const PROGRAMS = ['rowbell', 'rowbell-portal', ...PROCESSES.map(name => `rowbell-${name}`)];

async function assertWorks(t, prefix) {
  for (const program of PROGRAMS) {
    assert.equal(output(`${prefix}/bin/${program}`, '--version'), `${program} ${version}`);
    assert.ok(['', '.gz'].some(suffix => existsSync(`${prefix}/share/man/man1/${program}.1${suffix}`)), `the man page of ${program}`);
  }
  for (const [installed, source] of [['doc/rowbell/CHANGELOG.md', 'CHANGELOG.md'], ['rowbell/roles.sql', 'migrations/roles.sql']]) {
    assert.equal(readFileSync(`${prefix}/share/${installed}`, 'utf8'), readFileSync(root + source, 'utf8'));
  }

  const { sql, run, start } = world(t, { directories: [`${prefix}/bin`] });
  run('rowbell migrate --no-roles; rowbell publish posts');
  const dev = start(`rowbell dev --inbox 'posts.*'`);
  await dev.prints(/inbox: subscription/);
  sql(`insert into posts values (1, 'a')`);
  await dev.prints(/signature verified: .*"subject":"posts\/1"/);
  for (const name of PROCESSES) {
    await dev.prints(new RegExp(`${name}_started`));
    const [, pid] = await dev.prints(new RegExp(`${name} runs as process (\\d+)`));
    assert.equal(readlinkSync(`/proc/${pid}/exe`), `${prefix}/bin/rowbell-${name}`);
  }
  dev.kill('SIGINT');
  assert.equal(await dev.ended, 0);
}

test('release: meson install from a clone gives programs that deliver a webhook', { ...HANG, skip: withoutGit }, async t => {
  const [clone, prefix] = [`${scratch(t)}/rowbell`, scratch(t)];
  output('git', 'clone', gitUrl(t), clone);
  const compiler = output('bash', '-c', '. "$0/dev/lib.sh" && compiler_find', clone).trim();
  output('env', `CC=${compiler}`, 'meson', 'setup', `${clone}/build`, clone, '-Dtests=false', `--prefix=${prefix}`);
  output('meson', 'install', '-C', `${clone}/build`);
  rmSync(clone, { recursive: true });
  await assertWorks(t, prefix);
});

// Unpacked, so that this machine stays as it is. debian.sh installs the package, in a root of its own.
test('release: the unpacked package has the manual, and programs that deliver a webhook', HANG, async t => {
  const [deb, directory] = [output(`${root}dev/package`), scratch(t)];
  assert.equal(output('dpkg-deb', '--field', deb, 'Version').split('+')[0], version);
  output('dpkg-deb', '--extract', deb, directory);
  output('diff', '--recursive', `${root}docs`, `${directory}/usr/share/doc/rowbell/docs`);
  await assertWorks(t, `${directory}/usr`);
});
