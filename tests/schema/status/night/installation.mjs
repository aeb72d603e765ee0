// An installation that a test can break: a database, a Redis, one of each process, the console, and a partner that
// verifies signatures. Each program has a login with only its own role.
import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn } from 'node:child_process';
import { createHmac, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { text } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';

const server = process.env.ROWBELL_TEST_PG;
const PROCESSES = ['relay', 'dispatcher', 'gateway'];
const ROLES = [...PROCESSES, 'operator'];
const psql = (url, sql) => execFileSync('psql', ['-qXAt', '-v', 'ON_ERROR_STOP=1', url, '-c', sql], { encoding: 'utf8' }).trim();

// Repeats `check` until it does not throw, and returns its result. The limit only guards against hanging.
export async function eventually(check) {
  const end = Date.now() + 150_000;
  for (let pause = 100; ; pause = Math.min(pause * 2, 1000)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > end) throw error;
    }
    await setTimeout(pause);
  }
}

class Partner {
  down = false;
  secret = '';
  orders = new Set(); // those that it has accepted
  http = createServer((request, response) => this.#answer(request, response).catch(() => response.destroy()));

  async #answer(request, response) {
    const body = await text(request);
    if (this.down) return response.destroy();
    const { 'webhook-id': id, 'webhook-timestamp': timestamp, 'webhook-signature': signatures } = request.headers;
    const key = Buffer.from(this.secret.replace('whsec_', ''), 'base64');
    const signature = createHmac('sha256', key).update(`${id}.${timestamp}.${body}`).digest('base64');
    const valid = signatures.includes(`v1,${signature}`) && Math.abs(timestamp - Date.now() / 1000) < 300;
    if (valid) this.orders.add(JSON.parse(body).data?.order);
    return response.writeHead(valid ? 204 : 401).end();
  }
}

export class Installation {
  partner = new Partner();
  #name = `t_night_${process.pid}`;
  #directory = mkdtempSync(`${tmpdir()}/rowbell-night-`);
  #children = new Map();
  // Redis must get its port back after a stop, so it has a loopback address that no other test uses.
  #redisHost = `127.${64 + (process.pid >> 16)}.${(process.pid >> 8) & 255}.${process.pid & 255}`;
  #secretKey = randomBytes(32).toString('base64');

  async open() {
    psql(`${server}/postgres`, `create database ${this.#name} template rowbell_template`);
    for (const role of ROLES) this.sql(`create role ${this.#name}_${role} login password 'x' in role rowbell_${role}`);
    this.sql(`select rowbell.set_wake('poll'), rowbell.declare_type('order.paid', webhook => true)`);
    await once(this.partner.http.listen(0, '127.0.0.1'), 'listening');
    const added = await this.type(`rowbell subscription add webhook partner http://127.0.0.1:${this.partner.http.address().port}/ ` +
      '--allow-http --type order.paid --retry 1h,1h');
    assert.equal(added.status, 0, added.errors);
    [this.secret] = /whsec_\S+/.exec(added.output);
    this.partner.secret = this.secret;
    this.setClock('+0');
    await this.start('redis');
    await Promise.all(PROCESSES.map(name => this.start(name)));
  }

  async close() {
    await Promise.all([...this.#children.keys()].map(name => this.stop(name)));
    this.partner.http.close();
    rmSync(this.#directory, { recursive: true });
    psql(`${server}/postgres`, `drop database ${this.#name} with (force)`);
    psql(`${server}/postgres`, `drop role ${ROLES.map(role => `${this.#name}_${role}`)}`);
  }

  sql(statement) {
    return psql(`${server}/${this.#name}`, statement);
  }

  #environment(role) {
    return {
      ...process.env,
      PATH: [...PROCESSES, 'cli'].map(part => `${process.env.ROWBELL_TEST_BIN}/${part}:`).join('') + process.env.PATH,
      DATABASE_URL: `postgres://${this.#name}_${role}:x@${new URL(server).host}/${this.#name}`,
      REDIS_URL: `redis://${this.#redisHost}:10079`,
      ROWBELL_SECRET_KEY: this.#secretKey,
      ROWBELL_ALLOW_EGRESS: '127.0.0.1/32',
    };
  }

  // Sets the dispatcher's clock, in seconds from the real time.
  setClock(offset) {
    writeFileSync(`${this.#directory}/next`, offset);
    renameSync(`${this.#directory}/next`, `${this.#directory}/clock`);
  }

  #fakeTime() {
    return {
      LD_PRELOAD: readdirSync('/usr/lib').map(folder => `/usr/lib/${folder}/faketime/libfaketime.so.1`).find(existsSync),
      FAKETIME_TIMESTAMP_FILE: `${this.#directory}/clock`,
      FAKETIME_NO_CACHE: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
    };
  }

  async start(name) {
    if (this.#children.has(name)) return;
    const admin = /admin=(\S+)\s/;
    const [command, ready, variables] = {
      relay: ['rowbell-relay', admin],
      dispatcher: ['rowbell-dispatcher', admin, this.#fakeTime()],
      gateway: ['rowbell-gateway --auth none --listen 127.0.0.1:0', admin],
      console: ['rowbell console --listen 127.0.0.1:0', /http:\/\/([\d.:]+)\S*?([0-9a-f]{48})/],
      redis: [`redis-server --bind ${this.#redisHost} --port 10079`, /Ready to accept/],
    }[name];
    const [program, ...words] = command.split(' ');
    const env = { ...this.#environment(PROCESSES.includes(name) ? name : 'operator'), ...variables };
    const child = spawn(program, words, { env, cwd: this.#directory });
    child.closed = once(child, 'close');
    this.#children.set(name, child);
    let log = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', bytes => { log += bytes; });
    await eventually(() => assert.match(log, ready));
    [, child.address, child.token] = ready.exec(log);
  }

  async stop(name) {
    const child = this.#children.get(name);
    this.#children.delete(name);
    child.kill('SIGKILL');
    await child.closed;
  }

  // Runs a command line as the operator. There is no systemd here, so this class performs the commands for it.
  async type(line) {
    if (line.startsWith('sudo ')) {
      const actions = {
        'sudo systemctl start rowbell-relay@1': () => this.start('relay'),
        'sudo systemctl start rowbell-dispatcher@1': () => this.start('dispatcher'),
        'sudo systemctl start rowbell-gateway@1': () => this.start('gateway'),
        'sudo systemctl start redis-server': () => this.start('redis'),
        'sudo timedatectl set-ntp true': () => this.setClock('+0'),
      };
      assert.ok(line in actions, `unknown command: ${line}`);
      await actions[line]();
      return { status: 0, output: '', errors: '' };
    }
    return new Promise(resolve => {
      execFile('sh', ['-c', line], { env: this.#environment('operator') },
        (error, output, errors) => resolve({ status: error ? error.code : 0, output, errors }));
    });
  }

  // The result of a command, as the console's page gets it. The console caches answers, so each call starts a new one.
  async askConsole(command) {
    await this.start('console');
    const { address, token } = this.#children.get('console');
    const response = await fetch(`http://${address}/run`, {
      method: 'POST',
      headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
      body: JSON.stringify({ command }),
    });
    const answer = await response.json();
    await this.stop('console');
    assert.ok(answer.output, answer.error);
    return answer.output;
  }

  // The metrics of the running processes: { 'name{instance="relay",...}': value }.
  async scrape() {
    const samples = {};
    for (const instance of PROCESSES.filter(name => this.#children.has(name))) {
      const response = await fetch(`http://${this.#children.get(instance).address}/metrics`);
      for (const [, name, labels, value] of (await response.text()).matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
        samples[`${name}{instance="${instance}"${labels ? `,${labels}` : ''}}`] = Number(value);
      }
    }
    return samples;
  }
}
