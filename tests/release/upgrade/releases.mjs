// The releases that users may upgrade from, and their programs, built from the history of this repository.
import { execFile, spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

// Oldest first. After adding a row, run make-fixtures.mjs for it.
export const RELEASES = [
  { commit: '3407bbe', schema: 6 },
  { commit: '3e8b5c1', schema: 16 },
  { commit: '49b9a90', schema: 24 },
  { commit: '3819ed8c', schema: 35 },
  { commit: '6380e52d', schema: 41 },
  { commit: '7e81b7be', schema: 48 },
  { commit: 'ab33e214', schema: 58 },
  { commit: 'f39bbe66', schema: 68 },
  { commit: '83ff6b06', schema: 73 },
  { commit: 'e290f430', schema: 74 },
];
export const LAST = RELEASES.at(-1);
export const releaseOf = schema => RELEASES.find(release => release.schema === schema);

// The schema versions that introduced something that these tests use.
export const SINCE = {
  owners: 11, capture: 16, workers: 17, subscopes: 19, features: 35, customers: 41,
  endpoints: 48, objects: 58, guards: 58, tracking: 68, bodies: 73, erasures: 73, foldedTexts: 74,
  homes: 74, retriedRefusals: 74, impliedNet: 74, storedFormats: 74, refusedMistakes: 74,
  pull: 74, serializer: 74, backlog: 74,
};

const root = fileURLToPath(new URL('../../..', import.meta.url));

// The arguments of bash for a script that uses dev/lib.sh.
export const withLibrary = (script, ...words) => ['-c', `set -euo pipefail; . "$0"; ${script}`, `${root}dev/lib.sh`, ...words];

// False in a shallow clone and in a source archive.
export function isInHistory({ commit }) {
  return spawnSync('git', [`--git-dir=${root}.git`, 'cat-file', '-e', `${commit}^{tree}`]).status === 0;
}

const builds = new Map();

// Returns the build directory. Only the first call for a release compiles.
export const buildRelease = ({ commit }) => builds.getOrInsertComputed(commit, compile);

async function compile(commit) {
  const script = `state=$state/releases/$1
    if [ ! -d "$state/source" ]; then
      mkdir -p "$state/unpacking.$$"
      git --git-dir="$root/.git" archive "$1" | tar -x -C "$state/unpacking.$$"
      mv -T "$state/unpacking.$$" "$state/source"
    fi
    root=$state/source build_targets=()
    for program in "\${programs[@]}"; do [ ! -d "$root/\${program%/*}" ] || build_targets+=("$program"); done
    build build -Dtests=false -Doptimization=0 -Ddebug=false`;
  return (await promisify(execFile)('bash', withLibrary(script, commit))).stdout.trim();
}
