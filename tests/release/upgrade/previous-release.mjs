// Writes schema/previous_release.txt: the functions that the statements of a release's processes call.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../../..', import.meta.url));

// The folders with the statements of each role. The portal's login needs no grant, and sends no heartbeat.
const FOLDERS = {
  rowbell_relay: ['relay', 'common'],
  rowbell_dispatcher: ['dispatcher', 'common'],
  rowbell_gateway: ['gateway', 'common'],
  public: ['portal'],
};

/**
 * @param {string} commit
 * @param {string[]} folders
 * @returns {string[]} the names after `rowbell.`, outside comments and the literals of SQL
 */
function namesIn(commit, folders) {
  const paths = folders.flatMap(folder => [`${folder}/*.sql`, `${folder}/*.c`]);
  const lines = execFileSync('git', ['-C', root, 'grep', '-hF', 'rowbell.', commit, '--', ...paths],
    { encoding: 'utf8' });
  return [...lines.replaceAll(/(--|\/\/) .*/g, '').matchAll(/(?<!')\browbell\.(\w+)\(/g)].map(([, name]) => name);
}

/**
 * @param {import('./installation.mjs').Installation} installation has the release's schema, with roles
 * @param {{ commit: string, schema: number }} release
 */
export async function writeCalledFunctions(installation, { commit, schema }) {
  const lines = [
    `# The functions that the processes of the last release (schema ${schema}) call. They run beside this`,
    '# release during an upgrade, so each of these keeps its parameters, its result and its grant until the next',
    '# release. A test checks that. tests/release/upgrade/make-fixtures.mjs writes this file; a function that then leaves',
    '# the list and is unused can go.',
    '# role | function | result',
  ];
  for (const [role, folders] of Object.entries(FOLDERS)) {
    lines.push(...await installation.values('postgres', `
      select concat_ws(' | ', '${role}', oid::regprocedure, pg_get_function_result(oid)) from pg_proc
       where pronamespace = 'rowbell'::regnamespace and proname = any ('{${namesIn(commit, folders)}}')
       order by oid::regprocedure::text collate "C"`));
  }
  writeFileSync(`${root}schema/previous_release.txt`, `${lines.join('\n')}\n`);
}
