// A database with a table `posts`, and a shell in which Rowbell's programs use it.
import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';

export const root = new URL('../../../', import.meta.url).pathname;
export const server = process.env.ROWBELL_TEST_PG;
export const bin = process.env.ROWBELL_TEST_BIN;
export const PROCESSES = ['relay', 'dispatcher', 'gateway'];
const built = [...PROCESSES, 'cli'].map(part => `${bin}/${part}`);

export const output = (program, ...words) => execFileSync(program, words, { encoding: 'utf8', stdio: 'pipe' }).trim();
const psql = (url, sql) => output('psql', '-qXAt', '-v', 'ON_ERROR_STOP=1', url, '-c', sql);

let worlds = 0;
// With `migrated`, the login is the superuser and Rowbell is installed with its roles. The programs are found in `directories`.
export function world(t, { migrated = false, directories = built } = {}) {
  const name = `t_install_${process.pid}_${worlds++}`;
  const url = migrated ? `${server}/${name}` : `postgres://${name}:x@${new URL(server).host}/${name}`;
  psql(`${server}/postgres`, `create role ${name} login password 'x'`);
  psql(`${server}/postgres`, `create database ${name} ${migrated ? 'template rowbell_template' : `owner ${name}`}`);
  psql(url, 'create table posts (id int primary key, title text)');
  const PATH = [...directories, process.env.PATH].join(':');
  const env = { ...process.env, PATH, DATABASE_URL: url, ROWBELL_LISTEN: '127.0.0.1:0' };
  const children = [];
  t.after(() => {
    for (const child of children) child.kill('SIGKILL');
    psql(`${server}/postgres`, `drop database ${name} with (force)`);
    psql(`${server}/postgres`, `drop role ${name}`);
  });
  return {
    sql: statement => psql(url, statement),
    run(command, status = 0, pattern = /^/) {
      const result = spawnSync('bash', ['-ec', command], { env, encoding: 'utf8', timeout: 120_000 });
      assert.equal(result.status, status, `${command}\n${result.stdout}${result.stderr}`);
      assert.match(result.stdout + result.stderr, pattern);
    },
    start(command) {
      const child = spawn('bash', ['-c', `exec 2>&1 ${command}`], { env });
      children.push(child);
      let text = '';
      child.stdout.on('data', bytes => { text += bytes; });
      child.ended = once(child, 'close').then(([status]) => status);
      child.prints = async pattern => {
        while (!pattern.test(text)) assert.ok(await Promise.race([once(child.stdout, 'data'), child.ended.then(() => false)]), text);
        return pattern.exec(text);
      };
      return child;
    },
  };
}
