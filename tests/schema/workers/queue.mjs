// A database with the worker subscription `w` to the types `mail` and `other`, on a private server.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import pg from 'pg';
import { freePort, psql, root, until, world } from '../../support/world.mjs';

export const HANG = { timeout: 300_000 };
export const ATTEMPTS = `select string_agg(coalesce(code, class), ' ' order by event_seq, attempt) from rowbell.attempts`;
export const ERRORS = `select error from rowbell.attempts where error is not null order by event_seq, attempt`;
export const JOBS = `select string_agg(state || ' ' || attempts, ', ' order by event_seq) from rowbell.job_states`;

export const PYTHON = process.env.ROWBELL_TEST_PYTHON;
/** The environment in which Python finds the package of this checkout, and writes nothing beside it. */
export const pythonEnv = ({ env }) => ({ ...env, PYTHONPATH: `${root}python`, PYTHONDONTWRITEBYTECODE: '1' });

/** Hooks run in the order of their registration, and this one must come before those that remove the database. */
export function cleanups(t) {
  const steps = [];
  t.after(async () => {
    for (const step of steps.reverse()) await step();
  });
  return step => steps.push(step);
}

export async function queue(t, options = {}, login = {}) {
  const atEnd = cleanups(t);
  const database = await world(t, `create table greetings (email text not null);
    select rowbell.declare_type('mail'), rowbell.declare_type('other');
    select rowbell.add_worker('w', '{mail,other}', 't', '${JSON.stringify(options)}')`, [], login);
  // Not psql: while the test waits for a program, a worker in this process stands still.
  const observer = new pg.Pool({ connectionString: database.url, max: 1, application_name: 'test' }).on('error', () => {});
  atEnd(() => observer.end());
  const rows = async (text, values) => (await observer.query({ text, values, rowMode: 'array' })).rows.flat();
  const value = async (text, values) => (await rows(text, values))[0];
  const untilIs = async (text, expected) => {
    let last;
    await until(text, async () => (last = await value(text)) === expected).catch(error => {
      throw new Error(`${error.message}: it is ${last}, not ${expected}`);
    });
  };
  /** One job for each subject. */
  const add = async (subjects, data = '{}', type = 'mail') => {
    await rows(`select rowbell.record($1, subject, $2::jsonb, 't') from unnest($3::text[]) subject`, [type, data, subjects]);
    await once(spawn('rowbell-relay', ['--once'], { env: database.env, stdio: 'ignore' }), 'exit');
  };
  /** Starts a program in its own process group. */
  const start = (program, words, more = {}) => {
    const child = spawn(program, words, { env: database.env, detached: true, stdio: ['ignore', 'pipe', 'pipe'], ...more });
    child.output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', bytes => (child.output += bytes));
    child.ended = once(child, 'exit').then(([status, signal]) => status ?? signal);
    atEnd(() => child.exitCode === null && child.signalCode === null && process.kill(-child.pid, 'SIGKILL') && child.ended);
    return child;
  };
  const killSessions = () => rows(`select pg_terminate_backend(pid, 60000) from pg_stat_activity
    where datname = current_database() and usename = user and application_name <> 'test'`);
  return { ...database, atEnd, rows, value, untilIs, add, start, killSessions };
}

export const numbers = count => Array.from({ length: count }, (_, i) => String(i + 1));

/** Returns the URL of a PgBouncer in transaction mode. */
export async function poolerStart({ url, start }, sessions = 2) {
  const direct = new URL(url), pooled = new URL(url);
  pooled.port = await freePort();
  const folder = mkdtempSync(`${tmpdir()}/rowbell-pooler-`);
  chmodSync(folder, 0o755);
  writeFileSync(`${folder}/ini`, `[databases]\n* = host=${direct.hostname} port=${direct.port} user=${direct.username} password=${direct.password}
[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = ${pooled.port}\nauth_type = any\npool_mode = transaction\ndefault_pool_size = ${sessions}\nunix_socket_dir =\n`);
  const pooler = start('pgbouncer', [...(process.getuid() === 0 ? ['-u', 'postgres'] : []), `${folder}/ini`]);
  await until('PgBouncer listens', () => pooler.output.includes('process up'));
  rmSync(folder, { recursive: true });
  return pooled.href;
}

/** Stops the server as a crash would, and returns the function that starts it again. */
export function serverStop({ superuserUrl }) {
  const data = psql(superuserUrl, 'show data_directory');
  const shell = script => execFileSync('bash', ['-euc', `. dev/lib.sh; ${script}`, 'bash', data], { cwd: root, stdio: 'ignore' });
  shell('as_postgres "$(pg_bin_find)/pg_ctl" -D "$1" -m immediate -w stop');
  return () => shell('as_postgres "$(pg_bin_find)/pg_ctl" -D "$1" -l "$1/server.log" -w restart');
}

/** A URL that leads to the server, until `switchTo` names another. The earlier connections then stay open and silent. */
export async function switchboard({ url, atEnd }) {
  const sockets = [];
  let target = new URL(url);
  const server = createServer(client => {
    const upstream = connect(Number(target.port), target.hostname);
    for (const socket of [client, upstream]) sockets.push(socket.on('error', () => {}));
    client.pipe(upstream).pipe(client);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  atEnd(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const switchTo = other => {
    target = new URL(other);
    for (const socket of sockets) socket.unpipe();
  };
  return { url: Object.assign(new URL(url), { port: server.address().port }).href, switchTo };
}

/** Makes a standby of the server, and promotes it. Returns the database's URL there. */
export async function standbyPromote({ url, superuserUrl, start, atEnd }) {
  const port = await freePort(), folder = mkdtempSync(`${tmpdir()}/rowbell-standby-`);
  chmodSync(folder, 0o777);
  const shell = async script => {
    const child = start('bash', ['-euc', `. dev/lib.sh; bin=$(pg_bin_find); ${script}`, 'bash', `${folder}/data`, superuserUrl], { cwd: root });
    if (await child.ended !== 0) throw new Error(child.output);
  };
  // The primary's settings are on its command line.
  const settings = readFileSync(`${psql(superuserUrl, 'show data_directory')}/postmaster.opts`, 'utf8').trim().replace(/^\S+ "-D" "[^"]*"/, '');
  await shell(`as_postgres "$bin/pg_basebackup" -d "$2" -D "$1" -R -c fast --no-sync --no-manifest
    as_postgres "$bin/pg_ctl" -D "$1" -l "$1/standby.log" -w -o '${settings} -c port=${port}' start || { cat "$1/standby.log"; false; }`);
  atEnd(() => {
    execFileSync('bash', ['-euc', '. dev/lib.sh; as_postgres "$(pg_bin_find)/pg_ctl" -D "$1/data" -m immediate -w stop', 'bash', folder], { cwd: root, stdio: 'ignore' });
    rmSync(folder, { recursive: true });
  });
  await shell('as_postgres "$bin/pg_ctl" -D "$1" -w promote');
  return Object.assign(new URL(url), { port }).href;
}
