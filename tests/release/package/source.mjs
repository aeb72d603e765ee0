// The checkout as a user gets it: a git URL, and a version.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { root } from './world.mjs';

export const version = /^ {2}version: '(.+)',$/m.exec(readFileSync(`${root}meson.build`, 'utf8'))[1];

// The option `skip` of a test that calls gitUrl.
export const withoutGit = spawnSync('git', ['--version']).status !== 0 && 'git is not installed';

export function scratch(t) {
  const directory = mkdtempSync(`${tmpdir()}/rowbell-install-`);
  t.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

// A new repository with the files as they are now. So uncommitted changes are tested too, and a source archive can be tested.
export function gitUrl(t) {
  const repository = scratch(t);
  const env = { PATH: process.env.PATH, GIT_DIR: repository, GIT_CONFIG_NOSYSTEM: '1' };
  const git = (...words) => execFileSync('git', words, { cwd: root, env, stdio: 'pipe' });
  git('init', '--bare');
  git('--work-tree=.', 'add', '--all');
  git('--work-tree=.', '-c', 'user.name=test', '-c', 'user.email=test@rowbell.example', 'commit', '--quiet', '--message=test');
  return `file://${repository}`;
}
