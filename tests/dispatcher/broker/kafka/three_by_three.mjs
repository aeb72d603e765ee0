// The load, the faults and the verdict of dev/reconcile-kafka, which has started the servers.
import { execFile } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parseArgs, promisify } from 'node:util';
import pg from 'pg';
import { KafkaClient } from '../../../../dev/kafka/client.mjs';
import { now, sleep, until } from '../../../system/reconcile/clock.mjs';
import { Fleet } from '../../../system/reconcile/fleet.mjs';
import { Servers } from '../../../system/reconcile/servers.mjs';
import { compare, isSound } from './compare.mjs';

const TOPIC = 'accounts';
const KEYS = 20; // in each database: few, so that a key usually has several events on their way
const WRITERS = 4;
const LONG_BURST = 300; // more than a claim leases of one key, so the rest is blocked
const HANG_MS = 300_000;

const text = { type: 'string' };
const { values: given } = parseArgs({
  options: { seconds: text, rate: text, brokers: text, classpath: text, binaries: text, directory: text, database: { ...text, multiple: true } },
});
const run = promisify(execFile);
const kafka = new KafkaClient(given.classpath, given.brokers);
const kills = { brokers: 0, databases: 0, dispatchers: 0, relays: 0 };
const began = now();
const note = words => console.log(`${((now() - began) / 1000).toFixed(0).padStart(4)} s  ${words}`);
const anyOf = list => list[randomInt(list.length)];
// The number of events in a transaction, all of one key.
const burst = () => randomInt(500) === 0 ? LONG_BURST : anyOf([1, 1, 1, 4]);
let writing = true;

// A writer expects its own refusals, and a server that is gone or starting.
function tolerate(error) {
  if (error.severity === 'ERROR' && error.message !== 'refused') throw error;
}

class Database {
  constructor(url, index) {
    this.number = index + 1;
    this.url = url;
    this.directory = `${given.directory}/database-${this.number}`;
    this.server = new Servers(this.directory, url);
    this.fleet = new Fleet(this.directory, { ...process.env, DATABASE_URL: url });
  }

  async start() {
    await this.server.query(`
      select rowbell.declare_type('account.debited', webhook => true);
      create table accounts as select id, 0 as n from generate_series(1, ${KEYS}) id;
      create table ledger (id uuid not null, key text not null, n int not null);
      create function debit(account int, is_refused boolean) returns void language plpgsql as $$
      declare
        key constant text := 'account/${this.number}-' || account;
        next int;
      begin
        update accounts set n = n + 1 where id = account returning n into next;
        insert into ledger values (rowbell.record('account.debited', key, jsonb_build_object('n', next)), key, next);
        if is_refused then raise 'refused'; end if;
      end $$`);
    await run(`${given.binaries}/cli/rowbell`, ['subscription', 'add', 'kafka', 'accounts', `kafka://${given.brokers}`,
      '--type', 'account.*', '--topic', TOPIC, '--database-url', this.url]);
    for (const replica of [1, 2]) {
      this.fleet.start(`relay-${replica}`, `${given.binaries}/relay/rowbell-relay`, []);
      this.fleet.start(`dispatcher-${replica}`, `${given.binaries}/dispatcher/rowbell-dispatcher`,
        ['--lanes', 'broker', '--allow-egress', '127.0.0.1']);
    }
    await this.fleet.ready();
  }

  // One transaction in twenty is rolled back after it has recorded its event. The ledger says which ones were committed.
  async write() {
    const pool = new pg.Pool({ connectionString: this.url, max: 1 }).on('error', () => {});
    while (writing) {
      const debit = pool.query('select debit($1, $2) from generate_series(1, $3)',
        [randomInt(KEYS) + 1, randomInt(20) === 0, burst()]);
      await Promise.all([debit.catch(tolerate), sleep((2000 * WRITERS * Math.random()) / given.rate)]);
    }
    await pool.end();
  }

  async kill() {
    const postmaster = Number.parseInt(readFileSync(`${this.directory}/pg/postmaster.pid`, 'utf8'));
    process.kill(postmaster, 'SIGSTOP'); // it starts no more children
    const pids = [...readFileSync(`/proc/${postmaster}/task/${postmaster}/children`, 'utf8').match(/\d+/g), postmaster];
    for (const pid of pids) process.kill(Number(pid), 'SIGKILL');
    await until('PostgreSQL has ended', HANG_MS, () => !pids.some(pid => existsSync(`/proc/${pid}`)));
    await this.server.crashPostgres(); // removes the folder of its socket
  }

  isDrained() {
    return this.server.value(`select events_pending + events_retrying = 0
                                     and not exists (select from rowbell.job_states where state <> 'poisoned') from rowbell.status`);
  }

  async committed() {
    return (await this.server.query('select i.id::text as source, l.* from ledger l, rowbell.installation i')).rows;
  }
}

const databases = given.database.map((url, index) => new Database(url, index));
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130));
process.on('exit', () => {
  kafka.close();
  for (const { fleet } of databases) fleet.kill();
});

function brokerCommand(commands, id) {
  const dev = fileURLToPath(new URL('../../../../dev', import.meta.url));
  return run('bash', ['-c', `set -euo pipefail; . "$1/lib.sh"; . "$1/kafka.sh"; kafka_classpath=$2; shift 2; ${commands}`,
    'bash', dev, given.classpath, given.directory, id]);
}

// The broker stays away until the other two have taken over, and have accepted messages.
async function killBroker() {
  const partitions = () => kafka.describe(TOPIC);
  const { leader } = anyOf(await partitions());
  await brokerCommand('kafka_kill "$@"', leader);
  kills.brokers++;
  note(`killed broker ${leader}`);
  await until('its partitions have new leaders', HANG_MS, async () => (await partitions()).every(each => ![leader, -1].includes(each.leader)), 500);
  const size = await kafka.size(TOPIC);
  await until('two brokers accept messages', HANG_MS, async () => await kafka.size(TOPIC) > size, 500);
  await brokerCommand('kafka_launch "$@"; kafka_wait "$@"', leader);
  await until('all replicas are in sync', HANG_MS, async () => (await partitions()).every(each => each.inSync === 3), 500);
  note(`broker ${leader} is in sync again`);
}

async function killDatabase(database) {
  await database.kill();
  kills.databases++;
  note(`killed database ${database.number}`);
  await sleep(2000);
  await database.server.startPostgres();
  note(`database ${database.number} is back`);
}

// Both replicas go, one after the other, because only one of them owns the subscription.
async function killProcesses({ fleet }, program) {
  for (const member of fleet.of(program)) {
    await fleet.restart(member, 'SIGKILL');
    kills[`${program}s`]++;
    await sleep(1000);
  }
}

// One fault at a time for each database, because a process that starts while its database is down exits.
const struck = new Set();
async function strike(fault, program) {
  const database = anyOf(databases.filter(each => !struck.has(each)));
  struck.add(database);
  await fault(database, program);
  await database.fleet.ready();
  struck.delete(database);
}

async function repeat(fault, pauseMs, end) {
  do {
    await sleep(pauseMs * (0.5 + Math.random()));
    await fault();
  } while (now() + pauseMs < end);
}

await kafka.create(TOPIC, 6);
await Promise.all(databases.map(database => database.start()));
const writers = databases.flatMap(database => Array.from({ length: WRITERS }, () => database.write()));
await until('messages flow', HANG_MS, async () => await kafka.size(TOPIC) > 0, 200);
const end = now() + given.seconds * 1000;
await Promise.all([
  repeat(killBroker, 5000, end),
  repeat(() => strike(killDatabase), 12_000, end),
  repeat(() => strike(killProcesses, 'dispatcher'), 6000, end),
  repeat(() => strike(killProcesses, 'relay'), 10_000, end),
]);
writing = false;
await Promise.all(writers);
note('the writers have stopped');

const problems = [];
await Promise.all(databases.map(async database => {
  await until(`database ${database.number} has delivered everything`, HANG_MS, () => database.isDrained(), 500).catch(async error => {
    problems.push(`${error.message}: ${await database.server.value(`select last_error from rowbell.subscription_health where name = 'accounts'`)}`);
  });
  await database.fleet.stop();
  problems.push(...database.fleet.problems.map(problem => `database ${database.number}: ${problem}`));
}));
note('the processes have stopped');

const counts = compare((await Promise.all(databases.map(database => database.committed()))).flat(), await kafka.read(TOPIC));
const listed = numbers => Object.entries(numbers).map(entry => entry.join(' ')).join(', ');
for (const problem of problems) console.log(`problem: ${problem}`);
console.log(`killed: ${listed(kills)}`);
console.log(listed(counts));
process.exit(isSound(counts) && problems.length === 0 ? 0 : 1);
