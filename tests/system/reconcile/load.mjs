// The application: pgbench's standard transactions, and one that records domain events and changes its mind.
import { execFile, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { promisify } from 'node:util';
import pg from 'pg';
import { sleep } from './clock.mjs';
import { BALANCES } from './mirror.mjs';
import { withSession } from './servers.mjs';

export const DOMAIN_TYPE = 'reconcile.noted';
const DEADLINE_MS = 2000;
export const LEASE_MS = DEADLINE_MS + 5000; // of a claim for the receiver
const run = promisify(execFile);

const tables = ['pgbench_accounts', 'pgbench_tellers', 'pgbench_branches', 'pgbench_history'];

export const BROKER_TYPES = {
    ordered: [`${tables[0]}.*`, DOMAIN_TYPE],
    unordered: tables.slice(1).map((table) => `${table}.*`),
};

// The application and each of our programs log in with the rights of their role and no more. Returns a URL for each.
export async function loginsMake(client, databaseUrl, prefix = 'reconcile') {
    const urls = {};
    for (const program of ['app', 'relay', 'dispatcher', 'gateway']) {
        const url = new URL(databaseUrl);
        url.username = `${prefix}_${program}`;
        url.password = randomUUID();
        await client.query(`create role ${url.username} login password '${url.password}' in role rowbell_${program}`);
        urls[program] = url.href;
    }
    // It publishes its own tables, and subscribes to events of every scope.
    const app = `${prefix}_app`;
    await client.query(`grant rowbell_publish to ${app}; grant execute on function rowbell.all_scopes() to ${app}`);
    await client.query(`do $$ begin execute format('alter database %I owner to ${app}', current_database()); end $$`);
    return urls;
}

// Tables, published; the ledger; the webhook subscription, whose secret is returned. As the application.
export async function prepare(pgbench, databaseUrl, receiverUrl, { values: withValues, objects } = {}) {
    await run(pgbench, ['-i', '-q', '-s', '2', databaseUrl]);
    const client = new pg.Client(databaseUrl);
    await client.connect();
    for (const table of tables) await client.query('select rowbell.publish($1)', [table]);
    const included = withValues ? Object.entries(BALANCES).map(([table, [, balance]]) => [table, balance]) : [];
    for (const [table, balance] of included) await client.query('select rowbell.set_published($1, $2)', [table, { include: [balance], net: false }]);
    await client.query(`select rowbell.declare_type($1, 'dev/reconcile wrote a line into its ledger', webhook => true)`,
        [DOMAIN_TYPE]);
    await client.query('create table ledger (id uuid primary key, subject text not null)');
    const include = withValues ? included.map(([, balance]) => balance) : null;
    const types = objects ? Object.values(BROKER_TYPES).flat() : ['*']; // the shop has receivers of its own
    const secret = await webhookAdd(client, 'reconcile', receiverUrl, { types, include });
    await client.end();
    return secret;
}

// Subscribes a Receiver, by default to everything. Returns the secret.
export async function webhookAdd(client, name, receiverUrl, { types = ['*'], scope = null, ...options } = {}) {
    // The receiver is there all the time, so a failed request means a killed dispatcher or a full machine: soon again.
    const retry = Array.from({ length: 20 }, (_, i) => Math.min(200 * 2 ** i, 5000));
    const added = await client.query('select secret from rowbell.add_webhook($1, $2, $3, $4, $5, $6)',
        [name, receiverUrl, types, scope, { allow_http: true, deadline_ms: DEADLINE_MS, retry, ...options }, scope === null]);
    return added.rows[0].secret;
}

// Starts a writer again whenever it ends, until `signal`. Only a fault of the server may make the application fail.
export async function keepWriting(writer, signal, mayFail) {
    while (!signal.aborted) {
        await writer().catch((error) => (mayFail ? sleep(500) : Promise.reject(error)));
    }
}

// Runs until `signal`, but at most a minute, so that a killed run leaves no load behind. Fails when pgbench does.
export async function pgbenchRun(pgbench, databaseUrl, rate, signal) {
    const child = spawn(pgbench, ['-n', '--rate', String(rate), '-T', '60', '-c', '4', '-j', '1', databaseUrl],
        { stdio: ['ignore', 'pipe', 'pipe'], detached: true });
    const stop = () => child.kill('SIGTERM');
    signal.addEventListener('abort', stop);
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text) => (output += text));
    const status = await new Promise((resolve, reject) => child.on('error', reject).on('close', (code, by) => resolve(by ?? code)));
    signal.removeEventListener('abort', stop);
    if (status !== 0 && !signal.aborted) throw new Error(`pgbench ended with ${status}:\n${output}`);
    return output;
}

// Each way a transaction may end. All record an event and write its id into the ledger; the last three take it back,
// and a row change with it.
const endings = [
    ['commit', async (client) => client.query('commit')],
    ['commit', async (client) => client.query('commit')],
    ['part', async (client, index) => {
        await client.query('savepoint part');
        await client.query(changeSomething, [index]);
        await record(client, index);
        await client.query('rollback to savepoint part');
        await client.query('commit');
    }],
    ['rollback', async (client, index) => {
        await client.query(changeSomething, [index]);
        await client.query('rollback');
    }],
    ['error', async (client, index) => {
        await client.query(changeSomething, [index]);
        await client.query('select 1 / 0').catch((error) => {
            if (error.code !== '22012') throw error;
        });
        await client.query('commit'); // of a failed transaction: PostgreSQL rolls it back
    }],
];
const changeSomething = 'update pgbench_accounts set abalance = abalance + 1 where aid = 1 + $1::int % 200000';
const record = (client, index) => client.query(
    `insert into ledger (id, subject)
     select rowbell.record($1, s.subject, jsonb_build_object('line', $2::int)), s.subject
       from (values ('ledger/' || $2::int)) as s(subject)`, [DOMAIN_TYPE, index]);

// Records `count` events in one statement. Returns their ids.
export async function recordMany(client, count) {
    const { rows } = await client.query(`insert into ledger (id, subject)
        select rowbell.record($1, 'many/' || n), 'many/' || n from generate_series(1, $2::int) n returning id`, [DOMAIN_TYPE, count]);
    return rows.map((row) => row.id);
}

// Records `rate` events a second until `signal`. Counts in `ended` how many transactions ended in which way.
export function recorderRun(databaseUrl, rate, ended, signal) {
    return withSession(databaseUrl, async (client) => {
        for (let index = 0; !signal.aborted; index++) {
            const [name, end] = endings[index % endings.length];
            await client.query('begin');
            await record(client, index);
            await end(client, index);
            ended[name]++;
            await sleep(1000 / rate, signal);
        }
    });
}
