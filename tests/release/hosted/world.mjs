// A server that imitates a service, and shells in which its logins work.
import assert from 'node:assert/strict';
import { Installation } from '../upgrade/installation.mjs';

const bin = process.env.ROWBELL_TEST_BIN;
export const PATH = `${bin}/cli:${process.env.PATH}`;

// The three ways to migrate.
export const MIGRATIONS = {
  'the command': 'rowbell migrate --no-roles',
  '--print': 'rowbell migrate --no-roles --print | psql -qX "$DATABASE_URL"',
  '--sql': 'rowbell migrate --no-roles --sql | psql -qX -v ON_ERROR_STOP=1 "$DATABASE_URL"',
};

export async function openService(t, { roles, owner, inside = '' }) {
  const site = new Installation(bin, { roles: true });
  t.after(() => site.close());
  await site.open();
  await site.psql('postgres', `${roles}; create database ${site.database} owner ${owner}`, 'postgres');
  await site.sql('postgres', `alter schema public owner to pg_database_owner; ${inside}`);
  return site;
}

// Runs a script as a login, whatever its status.
export function attempt(site, login, script, variables = {}) {
  const DATABASE_URL = site.url('postgres').replace(/postgres$/, encodeURIComponent(login));
  return site.run('app', ['bash', '-eo', 'pipefail', '-c', script], { variables: { PATH, DATABASE_URL, ...variables } });
}

// The same for a script that must succeed. Returns all that it has printed.
export async function shell(site, login, script, variables) {
  const { status, output, errors } = await attempt(site, login, script, variables);
  assert.equal(status, 0, `${script}\n${output}${errors}`);
  return output + errors;
}

export async function findings(site, login, problem) {
  const { output } = await attempt(site, login, 'rowbell doctor --json');
  return JSON.parse(output).filter(finding => finding.problem === problem);
}
