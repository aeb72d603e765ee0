// One installation under load: a database, the processes, pgbench as the application, and the consumers.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import pg from 'pg';
import { now, until } from '../../tests/system/reconcile/clock.mjs';
import { Fleet } from '../../tests/system/reconcile/fleet.mjs';
import { sum } from '../report/table.mjs';
import { Arrivals, openStream, startReceiver } from './consumers.mjs';
import { familySeconds, machineSeconds, processSeconds } from './cpu.mjs';

const { BENCH_POSTGRES, BENCH_REDIS, BENCH_BINARIES, BENCH_DIRECTORY } = process.env;
export const DATABASE_URL = `${BENCH_POSTGRES}/fleet`;
const WEBHOOKS = 3;
const TENANTS = 100;

// By application_name; the first match counts.
const BACKENDS = [
    [/^pgbench/, 'PostgreSQL: the write, with capture'],
    [/^rowbell-relay/, 'PostgreSQL: fan-out'],
    [/^rowbell-(dispatcher-(main|sse)|gateway)/, 'PostgreSQL: stream log'],
    [/^rowbell-dispatcher-housekeeper/, 'PostgreSQL: housekeeping'],
    [/^rowbell-dispatcher/, 'PostgreSQL: webhook jobs'],
];

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));

export const pidIn = (file) => parseInt(readFileSync(`${BENCH_DIRECTORY}/${file}`, 'utf8'), 10);

async function freePort() {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address();
    await once(server.close(), 'close');
    return port;
}

// Returns a connection to a new copy of the migrated database.
async function createDatabase() {
    const admin = new pg.Client(`${BENCH_POSTGRES}/postgres`);
    await admin.connect();
    await admin.query('drop database if exists fleet with (force)');
    await admin.query('create database fleet template bench');
    await admin.end();
    const database = new pg.Client({ connectionString: DATABASE_URL, application_name: 'observer' });
    await database.connect();
    return database;
}

export class Installation {
    webhooks = new Arrivals();
    frames = new Arrivals();
    #fleet = new Fleet(BENCH_DIRECTORY, { ...process.env, DATABASE_URL, REDIS_URL: BENCH_REDIS });
    #streams = [];
    #database;
    #receiver;
    #writers;

    // Each event goes to three webhooks, and to the streams of one of 100 tenants.
    async start({ replicas, streamsPerTenant, dispatcherFlags = [], answerMs = 0 }) {
        process.on('exit', () => {
            this.#writers?.kill('SIGKILL');
            this.#fleet.kill();
        });
        this.#database = await createDatabase();
        this.#receiver = await startReceiver(this.webhooks, answerMs);
        await this.query(`
            create table posts (id bigint primary key, tenant int not null, title text not null);
            select rowbell.publish('posts', scope => 'tenant');
            select rowbell.add_webhook('w' || i, 'http://127.0.0.1:${this.#receiver.address().port}/' || i, '{posts.*}', null,
                                       '{"allow_http": true}', all_scopes => true)
              from generate_series(1, ${WEBHOOKS}) i`);
        const ports = [];
        for (let replica = 0; replica < replicas; replica++) {
            await this.#startProcess('relay', replica, []);
            await this.#startProcess('dispatcher', replica, ['--allow-egress', '127.0.0.1', '--allow-customer-egress', '127.0.0.1', ...dispatcherFlags]);
            ports.push(await freePort());
            await this.#startProcess('gateway', replica,
                ['--listen', `127.0.0.1:${ports[replica]}`, '--auth', 'header', '--trusted-peer', '127.0.0.0/8']);
        }
        for (let i = 0; i < TENANTS * streamsPerTenant; i++) {
            this.#streams.push(await openStream(ports[i % replicas], Math.floor(i / streamsPerTenant), this.frames));
        }
    }

    async #startProcess(program, replica, flags) {
        const name = `${program}-${replica}`;
        this.#fleet.start(name, `${BENCH_BINARIES}/${program}/rowbell-${program}`, ['--admin-listen', '127.0.0.1:0', ...flags]);
        await this.#fleet.ready(name);
    }

    async query(sql) {
        return (await this.#database.query(sql)).rows;
    }

    // At most 10 writers and 100 rows, which the last three digits of a key tell apart. Without a rate: as fast as possible.
    startWriters({ writers, rowsPerCommit, commitsPerSecond }) {
        const rate = commitsPerSecond ? ['--rate', commitsPerSecond] : [];
        const rows = Array.from({ length: rowsPerCommit }, (_, row) =>
            `((date_part('epoch', now()) * 1e6)::bigint * 1000 + :client_id * 100 + ${row}, :tenant, 'hello world')`);
        this.#writers = spawn('pgbench', ['-n', '-M', 'prepared', '-f', '-', '-c', writers, '-T', 1e8, ...rate, DATABASE_URL],
            { stdio: ['pipe', 'ignore', 'inherit'] });
        this.#writers.stdin.end(`\\set tenant random(0, ${TENANTS - 1})\ninsert into posts values ${rows.join(', ')};\n`);
    }

    holdWriters(held) {
        this.#writers.kill(held ? 'SIGSTOP' : 'SIGCONT');
    }

    // The number of events written, and how many of them the webhooks and the streams have not received yet.
    async progress() {
        const [{ events }] = await this.query('select coalesce(max(seq), 0)::float8 as events from rowbell.events');
        return {
            events,
            webhookBacklog: Math.max(0, events - this.webhooks.count / WEBHOOKS),
            streamBacklog: Math.max(0, events - (this.frames.count * TENANTS) / this.#streams.length),
        };
    }

    // Running totals, for usageBetween.
    async counters() {
        const [{ wal }] = await this.query(`select (pg_current_wal_insert_lsn() - '0/0')::float8 as wal`);
        const { events } = await this.progress();
        return { seconds: now() / 1000, events, walBytes: wal, machine: machineSeconds(), ...(await this.#cpuSeconds()) };
    }

    // `parts` is the system that is measured. `harness` is pgbench, the consumers and this session.
    async #cpuSeconds() {
        const parts = Object.fromEntries(BACKENDS.map(([, part]) => [part, 0]));
        let observer = 0;
        for (const { pid, name } of await this.query('select pid, application_name as name from pg_stat_activity')) {
            const part = BACKENDS.find(([pattern]) => pattern.test(name))?.[1];
            if (part) parts[part] += processSeconds(pid);
            if (name === 'observer') observer = processSeconds(pid);
        }
        parts['PostgreSQL: vacuum, background'] = familySeconds(pidIn('pg/postmaster.pid')) - observer - sum(Object.values(parts));
        for (const [name, seconds] of this.#fleet.cpuSeconds()) {
            const [program] = name.split('-');
            parts[program] = (parts[program] ?? 0) + seconds;
        }
        parts.Redis = processSeconds(pidIn('redis.pid'));
        return { parts, harness: observer + processSeconds(process.pid) + processSeconds(this.#writers?.pid) };
    }

    // Throws if deliveries are missing or a process has failed, because the figures are then invalid.
    async stop() {
        if (this.#writers?.kill('SIGKILL') === false) throw new Error('pgbench ended early');
        await until('all events are delivered', 60_000, async () => {
            const [{ rows }] = await this.query('select count(*)::float8 as rows from posts');
            if (this.#fleet.members.length === 0) return true; // no process runs
            return this.webhooks.count >= rows * WEBHOOKS && this.frames.count * TENANTS >= rows * this.#streams.length;
        });
        for (const stream of this.#streams) stream.destroy();
        await this.#fleet.stop();
        this.#receiver.close();
        await this.#database.end();
        if (this.#fleet.problems.length > 0) throw new Error(this.#fleet.problems.join('; '));
    }
}

// What was used between two readings of the counters. `cpuUs`, `partsUs`, `harnessUs` and `walBytes` are per event.
export function usageBetween(first, last) {
    const events = last.events - first.events;
    const seconds = last.seconds - first.seconds;
    const perEventUs = (cpuSeconds) => Math.round((cpuSeconds * 1e7) / events) / 10 || 0;
    const partsUs = Object.fromEntries(Object.keys(last.parts).map((part) => [part, perEventUs(last.parts[part] - first.parts[part])]));
    return {
        rate: events / seconds,
        partsUs,
        cpuUs: sum(Object.values(partsUs)),
        harnessUs: perEventUs(last.harness - first.harness),
        walBytes: (last.walBytes - first.walBytes) / events,
        busyCores: (last.machine - first.machine) / seconds,
    };
}

// A table of the cost per event, with a column for each entry of {title: usage}.
export function costTable(usages) {
    const row = (name, read) => ({
        'per event': name,
        ...Object.fromEntries(Object.entries(usages).map(([title, usage]) => [title, read(usage)])),
    });
    const parts = Object.keys(Object.values(usages)[0].partsUs);
    return [
        ...parts.map((part) => row(`${part} (µs)`, (usage) => usage.partsUs[part])),
        row('total CPU (µs)', (usage) => usage.cpuUs),
        row('not in the total: pgbench and the consumers (µs)', (usage) => usage.harnessUs),
        row('WAL (bytes)', (usage) => usage.walBytes),
    ];
}

// The value of a numeric option. Exits with status 2 if it is not above zero.
export function positive(option, text) {
    if (Number(text) > 0) return Number(text);
    console.error(`error: --${option} takes a number above 0, not "${text}"`);
    process.exit(2);
}
