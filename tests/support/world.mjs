// The reader's situation: a PostgreSQL server with a login that can create databases and roles, but is no superuser.
// The server is private, because the examples create roles. With `roles: false`, the login is that of the README, which only
// owns its database. It has a second server, on which Rowbell's groups do not exist.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { after } from 'node:test';
import { Worker } from 'node:worker_threads';
import { blocksOf } from './pages.mjs';
import { psql } from './psql.mjs';

export const root = new URL('../../', import.meta.url).pathname;
export const bin = process.env.ROWBELL_TEST_BIN;
export const path = ['relay', 'dispatcher', 'gateway', 'cli'].map(part => `${bin}/${part}`).join(':') + ':' + process.env.PATH;

export const shellBlocks = text => blocksOf(text, 'sh');

export { psql };
export { blocks } from './pages.mjs';
export { freePort } from './port.mjs';

export async function until(what, condition, minutes = 1) {
  const { ROWBELL_TEST_HANG_SECONDS: minute = 60, ROWBELL_TEST_HUNG: note } = process.env; // of dev/test --hang-seconds
  const end = Date.now() + minutes * minute * 1000;
  while (!(await condition())) {
    if (Date.now() >= end) {
      if (note) mkdirSync(note, { recursive: true });
      assert.fail(`not within ${minutes} min: ${what}`);
    }
    await new Promise(resolve => setTimeout(resolve, 50));
  }
}

// The examples name hosts such as partner.example. The programs look them up on loopback only.
const nameServer = new Worker(new URL('./name_server.mjs', import.meta.url));
const [nameServerPort] = await once(nameServer, 'message');
nameServer.unref();
process.env.ROWBELL_DNS_SERVERS = `127.0.0.1:${nameServerPort}`;

const stops = [];
after(() => Promise.all(stops.map(stop => stop())));

// Returns the superuser's URL. `start` is a function of the shell, which gets a new directory and the words.
async function serverBy(start, ...words) {
  // The server stops when the script's input closes, so it also stops if this process is killed.
  const cluster = spawn('bash', ['-euc', `. dev/lib.sh
    . tests/support/prepared_server.sh
    ${start} "$(mktemp -d)" "$@"
    echo "$pg_url"
    cat`, 'bash', ...words], { cwd: root, detached: true, stdio: ['pipe', 'pipe', 'inherit'] });
  const stopped = once(cluster, 'exit');
  stops.push(async () => {
    cluster.stdin.end();
    await stopped;
  });
  const [superuser] = await Promise.race([once(createInterface(cluster.stdout), 'line'), stopped]);
  assert.equal(cluster.exitCode, null, 'PostgreSQL has started');
  return superuser;
}

// Returns the superuser's URL of a new, empty server. Each setting is NAME=VALUE.
export const emptyServer = (...settings) => serverBy('pg_start_temporary', ...settings);

async function startServer({ roles }) {
  const superuser = await serverBy('pg_start_prepared', `${root}tests/support/prepare_reader.sh`, ...roles ? [] : ['--no-roles']);
  const reader = superuser.replace('//postgres:', '//you:');
  const [version] = psql(`${superuser}/postgres`, 'show server_version_num').match(/^\d\d/);
  // Without a disk, copying the files costs less than passing each block through the shared buffers.
  const strategy = Number(version) >= 15 ? 'strategy file_copy' : '';
  const create = (name, template) => psql(`${superuser}/postgres`, `create database ${name} owner you template ${template} ${strategy}`);
  // For each schema, the database in which it has run.
  const templates = new Map();
  const templateWith = (schema, login) => {
    if (!templates.has(schema)) {
      const name = `prepared_${templates.size}`;
      create(name, 'migrated');
      psql(`${login}/${name}`, schema);
      templates.set(schema, name);
    }
    return templates.get(schema);
  };
  return { superuser, reader, create, templateWith };
}

const withRoles = await startServer({ roles: true });
let withoutRoles;
export const server = withRoles.reader;
export const serverFor = async ({ roles }) => roles ? withRoles : withoutRoles ??= startServer({ roles });

// A database of its own with programs on it; what a document prints is run with these in the environment, as a person
// has them. With `prepared`, each text of a schema runs only once, in a template; so a test must not depend on the age of what it
// makes. With `bySuperuser`, the schema may change its role.
export async function world(t, schema, programs = [], { migrated = true, roles = true, prepared = false, bySuperuser = false } = {}) {
  const { superuser, reader, create, templateWith } = await serverFor({ roles });
  const login = bySuperuser ? superuser : reader;
  const name = `test_docs_${process.pid}_${Math.floor(Math.random() * 1e9)}`;
  const url = `${reader}/${name}`;
  create(name, prepared ? templateWith(schema, login) : migrated ? 'migrated' : 'template1');
  const { hostname, port, username, password } = new URL(url);
  const env = { ...process.env, PATH: path, DATABASE_URL: url, PGHOST: hostname, PGPORT: port, PGUSER: username,
    PGPASSWORD: decodeURIComponent(password), PGDATABASE: name };
  if (!prepared) psql(`${login}/${name}`, schema);
  const children = programs.map(([program, ...rest]) => spawn(program, rest, { env, stdio: 'ignore' }));
  t.after(async () => {
    for (const child of children) {
      child.kill('SIGTERM');
      if (child.exitCode === null) await new Promise(resolve => child.on('close', resolve));
    }
    psql(`${superuser}/postgres`, `drop database ${name} with (force)`);
  });
  const sh = script => execFileSync('bash', ['-e', '-c', script], { env, encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] });
  return { url, superuserUrl: `${superuser}/${name}`, env, sh, sql: statement => psql(url, statement) };
}
