// A database in a cluster of its own, and the programs that work on it. Roles belong to a cluster, so a shared one would already
// have those that the upgrade must create.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { withSession } from '../../system/reconcile/servers.mjs';
import { withLibrary } from './releases.mjs';

export const PROCESSES = ['relay', 'dispatcher', 'gateway'];
export const SECRET_KEY = Buffer.from('the key that sealed the fixtures').toString('base64');
export const ENVIRONMENT = 'staging';

// Repeats `check` until it does not throw, and returns its result.
export async function eventually(check) {
  const end = performance.now() + 1000 * (process.env.ROWBELL_TEST_HANG_SECONDS ?? 60); // of dev/test --hang-seconds
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (performance.now() > end) throw error;
    }
    await setTimeout(100);
  }
}

export class Installation {
  directory = mkdtempSync(`${tmpdir()}/rowbell-upgrade-`);
  database = 'shop';
  log = ''; // of all processes
  #children = new Map();
  #keeper;
  #removed;

  // `build` holds the programs. Without roles, the login `app` does everything but run the portal.
  constructor(build, { roles }) {
    this.build = build;
    this.roles = roles;
  }

  // A shell removes the cluster when its input ends, so also after this process was killed.
  async open(settings = []) {
    const script = `pg_start_temporary "$1" shared_buffers=16MB "\${@:2}"
      echo "$pg_socket $pg_port"
      cat`;
    this.#keeper = spawn('bash', withLibrary(script, this.directory, ...settings), { detached: true, stdio: ['pipe', 'pipe', 'inherit'] });
    this.#removed = once(this.#keeper, 'exit');
    const [started] = await Promise.race([once(this.#keeper.stdout, 'data'), this.#removed]);
    assert.ok(Buffer.isBuffer(started), 'PostgreSQL did not start');
    [this.socket, this.port] = String(started).trim().split(' ');
  }

  async close() {
    await this.stop('SIGKILL');
    this.#keeper.stdin.end();
    await this.#removed;
  }

  // `who` is app, operator, admin (who migrates), postgres or a process.
  url(who, database = this.database) {
    const login = ['postgres', 'portal'].includes(who) ? who : this.roles ? who.replace('admin', 'postgres') : 'app';
    return `postgres:///${database}?host=${this.socket}&port=${this.port}&user=${login}`;
  }

  // Runs `action` with another database of the cluster as this installation's.
  async inDatabase(database, action) {
    const original = this.database;
    this.database = database;
    try {
      return await action();
    } finally {
      this.database = original;
    }
  }

  // Runs statements in one transaction, and returns the rows of the last.
  async sql(who, statements, database) {
    const results = await withSession(this.url(who, database), session => session.query(statements));
    return [results].flat().at(-1).rows;
  }

  // The first column of those rows.
  async values(who, statements) {
    return (await this.sql(who, statements)).map(row => Object.values(row)[0]);
  }

  #environment(who) {
    const inherited = Object.entries(process.env).filter(([name]) => !/^ROWBELL_|(DATABASE|REDIS)_URL$/.test(name));
    return {
      ...Object.fromEntries(inherited),
      DATABASE_URL: this.url(who),
      REDIS_URL: process.env.ROWBELL_TEST_REDIS ?? '',
      ...(who !== 'portal' && { ROWBELL_SECRET_KEY: SECRET_KEY }),
      ROWBELL_ENVIRONMENT: ENVIRONMENT,
      ROWBELL_ALLOW_EGRESS: '127.0.0.1/32',
      ROWBELL_ALLOW_CUSTOMER_EGRESS: '127.0.0.1/32',
    };
  }

  // Runs a program to its end, whatever its status.
  run(who, [program, ...words], { input = '', variables = {} } = {}) {
    const path = program.startsWith('rowbell') ? `${this.build}/${program.split('-')[1] ?? 'cli'}/${program}` : program;
    const options = { env: { ...this.#environment(who), ...variables }, cwd: this.directory, maxBuffer: Infinity, timeout: 120_000 };
    return new Promise(resolve => {
      const child = execFile(path, words, options, (error, output, errors) => resolve({ status: error ? error.code : 0, output, errors }));
      child.stdin.on('error', () => {}).end(input); // a program may end without reading
    });
  }

  // The same, for a program that must succeed. Returns its standard output.
  async output(who, words, options) {
    const { status, output, errors } = await this.run(who, words, options);
    assert.equal(status, options?.status ?? 0, `${words.join(' ')}: ${errors}`);
    return output;
  }

  // The words of `line` are separated by spaces.
  rowbell(who, line, options) {
    return this.output(who, ['rowbell', ...line.split(' ')], options);
  }

  psql(who, script, database) {
    return this.output(who, ['psql', '-qX', '-v', 'ON_ERROR_STOP=1', this.url(who, database)], { input: script });
  }

  // Returns the address of the gateway's or the portal's listener, or of another process's admin listener.
  async start(name, ...flags) {
    if (name === 'gateway') flags.push('--auth', 'none', '--listen', '127.0.0.1:0', '--drain', '0s');
    if (name === 'portal') flags.push('--listen', '127.0.0.1:0', '--customer-rate', '0', '--drain', '0s');
    const child = spawn(`${this.build}/${name}/rowbell-${name}`, flags, { env: this.#environment(name), stdio: ['ignore', 'ignore', 'pipe'] });
    this.#children.set(child, once(child, 'close'));
    let log = '';
    child.stderr.setEncoding('utf8').on('data', text => {
      log += text;
      this.log += text;
    });
    const address = ['gateway', 'portal'].includes(name) ? /\blisten=(\S+)\s/ : /\badmin=(\S+)\s/;
    await eventually(() => assert.ok(address.test(log) || child.exitCode !== null, log));
    assert.equal(child.exitCode, null, log);
    return address.exec(log)[1];
  }

  // The exit statuses of the processes, in the order of their starts; null while one runs.
  statuses() {
    return [...this.#children.keys()].map(child => child.exitCode);
  }

  // Stops all processes, and returns their exit statuses.
  async stop(signal = 'SIGTERM') {
    for (const child of this.#children.keys()) child.kill(signal);
    const ends = await Promise.all(this.#children.values());
    this.#children.clear();
    return ends.map(([status]) => status);
  }
}

// Reads the stream until `enough` is true of its messages: { id, event, data }.
export async function readStream(gateway, headers, enough, table = 'posts') {
  const response = await fetch(`http://${gateway}/events?table=${table}`, { headers, signal: AbortSignal.timeout(60_000) });
  assert.equal(response.status, 200);
  let text = '';
  for await (const part of response.body.pipeThrough(new TextDecoderStream())) {
    text += part;
    const messages = text.split('\n\n').slice(0, -1)
      .map(block => Object.fromEntries([...block.matchAll(/^(\w+): (.*)$/gm)].map(([, field, value]) => [field, value])));
    if (enough(messages)) return messages;
  }
  assert.fail(`the stream ended: ${text}`);
}
