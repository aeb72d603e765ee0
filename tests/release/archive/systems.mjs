// Builds the archive, and installs it in the roots of other systems.
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { output, root, world } from '../package/world.mjs';

const GLIBC = ['libc.so.6', 'libm.so.6', 'libresolv.so.2'];
const LOADERS = { x86_64: 'lib64/ld-linux-x86-64.so.2', aarch64: 'lib/ld-linux-aarch64.so.1' };
const PROGRAMS = ['rowbell', 'rowbell-relay', 'rowbell-dispatcher', 'rowbell-gateway', 'rowbell-portal'];
export const USER = 54321; // it is in no /etc/passwd
export const PLACE = '/home/my tools';
export const BOOKWORM = readFileSync('/etc/os-release', 'utf8').includes('bookworm');

// Not in /tmp, which may forbid devices and programs.
const scratch = mkdtempSync(`${root}.rowbell/systems-`);
process.on('exit', () => rmSync(scratch, { recursive: true }));
export const newDirectory = () => mkdtempSync(`${scratch}/`);

export function put(path, content, options) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content, options);
}

// Returns the archive's path, and the directory of the glibc against which it was built.
export function build(cpu) {
  const command = [`${root}dev/package`, '--archive', cpu];
  const file = BOOKWORM ? output(...command)
    : output(`${root}dev/on`, 'bookworm', ...command).replace('/.rowbell/', '/.rowbell/on/bookworm/state/');
  return { file, cpu, glibc: `${dirname(file)}/${/(\w+)\.tar\.gz$/.exec(file)[1]}/sysroot/lib/${cpu}-linux-gnu` };
}

function unpack(archive, fs) {
  mkdirSync(fs + PLACE, { recursive: true });
  output('tar', '-xf', archive.file, '--strip-components=1', '-C', fs + PLACE);
  return fs;
}

// Each of these returns a new root with the archive at PLACE.
export function glibcRoot(archive, glibc = archive.glibc) {
  const fs = newDirectory(), loader = LOADERS[archive.cpu];
  for (const name of GLIBC) cpSync(`${glibc}/${name}`, `${fs}/lib/${name}`);
  symlinkSync('lib', `${fs}/lib64`);
  cpSync(`${glibc}/${loader.split('/')[1]}`, `${fs}/${loader}`);
  return unpack(archive, fs);
}
export function debianRoot(archive) {
  const fs = newDirectory();
  output(`${root}dev/on`, 'trixie-bare', 'true');
  output('cp', '-a', `${root}.rowbell/on/trixie-bare/root/.`, fs);
  return unpack(archive, fs);
}

// A database and a shell of this machine, in which each of Rowbell's programs stands for launcher(program).
export function worldWith(t, launcher, options) {
  const directory = newDirectory();
  for (const program of PROGRAMS) put(`${directory}/${program}`, `#!/bin/sh\nexec ${launcher(program)} "$@"\n`, { mode: 0o755 });
  return world(t, { ...options, directories: [directory] });
}

// The programs run in /home of that root, as an ordinary user who has links to them on the PATH.
export function worldIn(t, fs, options) {
  output('sh', '-ec', `cd "$0"; chmod 755 .; mkdir -p proc dev home/bin; [ -e dev/null ] || mknod -m 666 dev/null c 1 3`, fs);
  for (const program of PROGRAMS) symlinkSync(`${PLACE}/bin/${program}`, `${fs}/home/bin/${program}`);
  const enter = `/usr/bin/unshare --mount-proc --root='${fs}' --wd=/home --setuid=${USER} --setgid=${USER}`;
  return worldWith(t, program => `env -u HOME PATH=/home/bin:/usr/bin ${enter} ${program}`, options);
}
