// Two installations, eu and us, and `rowbell tenant move` between them.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { promisify } from 'node:util';
import pg from 'pg';
import { until, world } from '../../support/world.mjs';
import { cleanups } from '../workers/queue.mjs';

const SCHEMA = `update rowbell.installation set id = default;
  create table orders (id int primary key, tenant text, status text);
  select rowbell.publish('orders', scope => 'tenant', webhook => true), rowbell.declare_type('reminder.due');
  select rowbell.set_published('orders', '{"include": ["id", "status"]}')`;

/** @typedef {Awaited<ReturnType<typeof shard>>} Shard */

/**
 * @param {import('node:test').TestContext} t
 * @param {(step: () => unknown) => void} atEnd
 * @param {{roles: boolean}} login
 * @param {string} key
 */
async function shard(t, atEnd, login, key) {
  const database = await world(t, SCHEMA, [], login);
  const env = { ...database.env, ROWBELL_SECRET_KEY: key };
  const session = async () => {
    const client = new pg.Client(database.url).on('error', () => {});
    await client.connect();
    atEnd(() => client.end());
    return client;
  };
  const observer = await session();
  /** @type {(text: string, ...values: unknown[]) => Promise<any[]>} */
  const rows = async (text, ...values) => (await observer.query({ text, values, rowMode: 'array' })).rows?.flat() ?? [];
  /** @type {(text: string, ...values: unknown[]) => Promise<any>} */
  const value = async (text, ...values) => (await rows(text, ...values))[0];
  /** @type {(program: string, words: string[], more?: object) => any} */
  const start = (program, words, more = {}) => {
    const child = Object.assign(spawn(program, words, { env: { ...env, ...more } }), { out: '', output: '' });
    child.stdout.on('data', bytes => (child.out += bytes));
    for (const stream of [child.stdout, child.stderr]) stream.on('data', bytes => (child.output += bytes));
    const ended = once(child, 'close').then(([status, signal]) => status ?? signal);
    atEnd(() => child.kill('SIGKILL') && ended);
    return Object.assign(child, { ended });
  };
  /** @type {(text: string) => Promise<void>} */
  const untilTrue = text => until(text, () => value(text), 2);
  const findings = () => rows(`select problem from rowbell.doctor() where problem ~ 'move' order by 1`);
  return { ...database, env, key, session, rows, value, start, untilTrue, findings };
}

/**
 * Returns a URL that leads to the same database. `onAnswer` is called instead of passing on the answer to the first
 * statement that `pattern` matches, so that statement has committed.
 * @param {(step: () => unknown) => void} atEnd
 * @param {string} url
 * @param {RegExp} pattern
 * @param {() => void} onAnswer
 */
async function intercept(atEnd, url, pattern, onAnswer) {
  const address = new URL(url), port = Number(address.port);
  const proxy = createServer(client => {
    const server = connect(port, address.hostname);
    let asked = '', answered = '';
    client.on('data', bytes => {
      asked += bytes.toString('latin1');
      server.write(bytes);
    });
    server.on('data', bytes => {
      if (!pattern.test(asked)) return void client.write(bytes);
      answered += bytes.toString('latin1');
      if (answered.endsWith('Z\0\0\0\x05I')) onAnswer();
    });
    for (const socket of [client, server]) socket.on('error', () => {}).on('close', () => client.destroy() && server.destroy());
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  atEnd(() => proxy.close());
  const intercepted = new URL(url);
  intercepted.port = String(/** @type {import('node:net').AddressInfo} */ (proxy.address()).port);
  intercepted.searchParams.set('sslmode', 'disable');
  return intercepted.href;
}

/**
 * @param {import('node:test').TestContext} t
 * @param {{roles: boolean}} login
 * @param {string[]} keys those of eu and us; '' for none
 */
export async function shards(t, login, [euKey, usKey]) {
  const atEnd = cleanups(t);
  const eu = await shard(t, atEnd, login, euKey), us = await shard(t, atEnd, login, usKey);
  const cwd = mkdtempSync(`${tmpdir()}/rowbell-tenants-`);
  atEnd(() => rmSync(cwd, { recursive: true }));
  const variables = { EU_URL: eu.url, US_URL: us.url, EU_KEY: euKey, US_KEY: usKey };
  /** @type {(script: string, more?: object) => Promise<string>} */
  const sh = async (script, more = {}) =>
    (await promisify(execFile)('bash', ['-ec', script], { cwd, env: { ...eu.env, ...variables, ...more } })).stdout;
  /** @type {(from: Shard, to: Shard, words: string[], more?: object) => any} */
  const startMove = (from, to, words, more = {}) => from.start('rowbell', ['tenant', 'move', ...words],
    { ROWBELL_TARGET_DATABASE_URL: to.url, ROWBELL_TARGET_SECRET_KEY: to.key, ...more });
  /**
   * Returns the command's JSON, or else its message.
   * @type {(status: number, from: Shard, to: Shard, words: string[], more?: object) => Promise<any>}
   */
  const move = async (status, from, to, words, more = {}) => {
    const child = startMove(from, to, [...words, '--json'], more);
    assert.equal(await child.ended, status, child.output);
    assert.doesNotMatch(child.output, /whsec_|plain:|sealed:2|hunter2/);
    return child.out ? JSON.parse(child.out) : child.output;
  };
  /** @type {(scope: string, pattern: RegExp) => Promise<void>} */
  const killAfter = async (scope, pattern) => {
    const kill = () => child.kill('SIGKILL');
    const [source, target] = await Promise.all([eu, us].map(({ url }) => intercept(atEnd, url, pattern, kill)));
    const child = startMove(eu, us, ['--scope', scope], { DATABASE_URL: source, ROWBELL_TARGET_DATABASE_URL: target });
    assert.equal(await child.ended, 'SIGKILL', `${pattern}\n${child.output}`);
  };
  return { eu, us, atEnd, sh, move, killAfter };
}
