// Where an application runs: a database whose login only owns it, a relay, a dispatcher, and two customers' endpoints.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { networkInterfaces, tmpdir } from 'node:os';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { until, world } from '../../support/world.mjs';
import { Fleet } from '../../system/reconcile/fleet.mjs';
import { Receiver } from '../../system/reconcile/receiver.mjs';

const IDLE = `select not exists (select from rowbell.events where fanned_out_at is null)
                 and not exists (select from rowbell.job_states where state <> 'poisoned')`;
const FAILING = `select name, last_error from rowbell.subscription_health
                  where id in (select subscription_id from rowbell.job_states)`;

export const besideTests = name => new URL(name, import.meta.url).pathname;

export async function openSite(t) {
  assert.deepEqual(Object.keys(networkInterfaces()), ['lo'], 'an application may run only where it has no network');
  const folder = mkdtempSync(`${tmpdir()}/rowbell-application-`), env = { ROWBELL_ALLOW_EGRESS: '127.0.0.1' };
  const fleet = new Fleet(folder, env), receivers = new Map(), stops = [];
  t.after(async () => {
    for (const stop of stops) await stop();
    await fleet.stop();
    for (const receiver of receivers.values()) receiver.close();
    rmSync(folder, { recursive: true });
  });
  const { sql, env: login } = await world(t, '', [], { migrated: false, roles: false });
  Object.assign(env, login);

  async function run(program, ...words) {
    return (await promisify(execFile)(program, words, { cwd: folder, env, maxBuffer: 1 << 26 })
      .catch(error => assert.fail(error.message + error.stdout))).stdout;
  }

  // Starts a server, which is killed before its folder is removed. Returns its process and its growing log.
  function start(program, ...words) {
    const child = spawn(program, words, { cwd: folder, env }), server = { child, log: '' }, ended = once(child, 'exit');
    for (const output of [child.stdout, child.stderr]) output.on('data', text => { server.log += text; });
    stops.push(() => child.kill('SIGKILL') && ended);
    return server;
  }

  // `rowbell init` must say this of the tables' tenants, and plan must accept its file for them, and for all tables.
  async function expectProposal(expected) {
    const listed = JSON.parse(await run('rowbell', 'init', '--json'));
    assert.deepEqual(Object.fromEntries(listed.filter(row => row.table in expected).map(row => [row.table, row.tenant])), expected);
    for (const tables of [Object.keys(expected), listed.map(row => row.table)]) {
      await run('bash', '-c', 'rowbell init --file - "$@" | rowbell plan --file -; [ $? = 5 ]', 'init', ...tables);
    }
  }

  // scopes: the scope of each customer, by its name.
  async function addRowbell(file, types, scopes) {
    await run('rowbell', 'migrate', '--no-roles');
    await run('rowbell', 'apply', '--file', file);
    for (const [customer, scope] of Object.entries(scopes)) {
      const receiver = new Receiver();
      receivers.set(customer, receiver);
      receiver.trust(sql(`select secret from rowbell.add_webhook('${customer}', '${await receiver.listen()}',
                            '{${types}}', '${scope}', '{"allow_http": true}')`));
    }
    for (const name of ['relay', 'dispatcher']) fleet.start(name, `rowbell-${name}`, []);
    await fleet.ready();
  }

  // Starts a program that hands requests to the application's REST API. Each request is a line of JSON on its input,
  // and each response is one on descriptor 3. Returns a function that makes a request, which must succeed.
  function openApi(program, ...words) {
    const child = spawn(program, words, { cwd: folder, env, stdio: ['pipe', 'ignore', 'pipe', 'pipe'] });
    t.after(() => child.kill('SIGKILL'));
    let log = '';
    child.stderr.on('data', text => { log += text; });
    const responses = createInterface(child.stdio[3])[Symbol.asyncIterator]();
    return async (method, path, body = {}) => {
      child.stdin.write(`${JSON.stringify([method, path, JSON.stringify(body)])}\n`);
      const { value, done } = await responses.next();
      assert.ok(!done, `the application has ended:\n${log}`);
      const [status, text] = JSON.parse(value);
      assert.ok(status < 300, `${method} ${path}: ${status} ${text}\n${log}`);
      return text ? JSON.parse(text) : null;
    };
  }

  async function untilDelivered() {
    await until('all is delivered', () => sql(IDLE) === 't', 3).catch(error => assert.fail(`${error.message}\n${sql(FAILING)}`));
    assert.equal(sql(FAILING), '');
    assert.deepEqual(fleet.problems, []);
  }

  // Waits until all is delivered. Then each customer must have got exactly these events since the last call, each as
  // its type and its data without the version. A customer that is not named must have got none.
  async function expectWebhooks(expected) {
    await untilDelivered();
    for (const [customer, { channel }] of receivers) {
      const events = [...channel.deliveries.values()].map(({ body }) => {
        const { type, data } = JSON.parse(body);
        delete data.version;
        return { type, ...data };
      }).sort((one, other) => one.type.localeCompare(other.type));
      channel.deliveries.clear();
      assert.deepEqual(channel.refused, []);
      assert.deepEqual({ [customer]: events }, { [customer]: expected[customer] ?? [] });
    }
  }

  return { folder, env, sql, run, start, expectProposal, addRowbell, openApi, untilDelivered, expectWebhooks };
}
