// See bench/kafka.sh, and README.md for the method.
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { parseArgs, promisify } from 'node:util';
import { KafkaClient } from '../../dev/kafka/client.mjs';
import { familySeconds, processSeconds } from '../fleet/cpu.mjs';
import { positive } from '../fleet/installation.mjs';
import { printRatio, printTable, sum } from '../report/table.mjs';
import { Debezium } from './debezium.mjs';
import { given, mebibytes, until } from './processes.mjs';
import { Rowbell } from './rowbell.mjs';

/**
 * @typedef {(text: string) => Promise<Record<string, any>[]>} Sql
 * @typedef {'defaults' | 'latency' | 'throughput'} Tuning
 * @typedef {object} System
 * @property {string} name
 * @property {string[]} parts those that it takes part in
 * @property {string} server the URL of its PostgreSQL
 * @property {string} directory which holds that server's files
 * @property {import('./processes.mjs').Child[]} processes
 * @property {(aggregate: string, key: string, payload: string) => string} record PL/pgSQL that writes an event, from three expressions
 * @property {(sql: Sql) => Promise<void>} install
 * @property {(table: string, topic: string, columns: string[]) => void} [capture] for the part values
 * @property {(tuning: Tuning, sql: Sql) => Promise<void>} resume
 * @property {(sql: Sql) => Promise<void>} pause
 * @property {() => Promise<void>} close
 */

const pg = createRequire(import.meta.url)('pg'); // it comes without types

const PARTITIONS = 6;
const WRITERS = 4;
const STEADY_RATE = 1000;
const WARM_UP_SECONDS = 4;
const WARM_UP_EVENTS = 100_000;
const WARM_UP_HOT = 10;
const BACKLOG_TRANSACTION = 100;
const BURST = 4;
const COLUMNS = ['customer', 'status', 'total', 'quantity', 'paid_at'];
const PARTS = ['writers', 'latency', 'drain', 'bursts', 'hot_key', 'values'];
const SYSTEMS = given('BINARIES_BESIDE') ? ['rowbell', 'beside', 'debezium'] : ['rowbell', 'debezium'];

const { values } = parseArgs({
    options: {
        events: { type: 'string', default: '1000000' },
        'hot-events': { type: 'string', default: '3000' },
        keys: { type: 'string', default: '10000' },
        seconds: { type: 'string', default: '10' },
        only: { type: 'string', default: PARTS.join(',') },
        systems: { type: 'string', default: SYSTEMS.join(',') },
        heap: { type: 'string', default: '2g' },
    },
});
const events = Math.ceil(positive('events', values.events));
const hotEvents = Math.ceil(positive('hot-events', values['hot-events']));
const keys = Math.ceil(positive('keys', values.keys));
const seconds = Math.ceil(positive('seconds', values.seconds));

/**
 * @param {'only' | 'systems'} option
 * @param {string[]} known
 */
function chosen(option, known) {
    const names = values[option].split(',');
    if (names.some((name) => !known.includes(name))) throw new Error(`--${option} ${values[option]}: choose among ${known.join(', ')}`);
    return names;
}
const parts = chosen('only', PARTS);
const systems = chosen('systems', SYSTEMS)
    .map((name) => (name === 'debezium' ? new Debezium(values.heap) : new Rowbell(name === 'beside')))
    .filter((system) => system.parts.some((part) => parts.includes(part)));

/** About 250 bytes. @param {string} n @param {string} key */
const payload = (n, key) => `jsonb_build_object('n', ${n}, 'at', (date_part('epoch', clock_timestamp()) * 1e6)::bigint, 'order', ${key},
    'customer', md5(${key}::text), 'payment', md5(${n}::text), 'status', 'paid', 'currency', 'EUR', 'total', ${n} % 50000,
    'lines', '[{"sku": "A-1001", "quantity": 2}]'::jsonb)`;

/** @param {System} system */
const application = (system) => `
    create table orders (id int primary key, payments int not null default 0) with (fillfactor = 70);
    insert into orders select generate_series(0, ${keys - 1});
    create sequence numbers;
    create function pay(aggregate text, key int) returns void language plpgsql as $$
    declare
        n bigint;
    begin
        update orders set payments = payments + 1 where id = key;
        n := nextval('numbers');
        ${system.record('aggregate', 'key', payload('n', 'key'))};
    end $$`;

const kafka = new KafkaClient(given('CLASSPATH'), given('KAFKA'));
/** @param {string} file */
const pidIn = (file) => Number.parseInt(readFileSync(file, 'utf8'));
/** @param {string} aggregate */
const topicOf = (aggregate) => `outbox.event.${aggregate}`;
/** @type {Record<string, Record<string, any>[]>} */
const tables = { drain: [], latency: [], writers: [], backlog: [], delivery: [] };
let topics = 0;

class Run {
    /** @param {System} system */
    constructor(system) {
        this.system = system;
        this.url = `${system.server}/bench`;
        this.session = new pg.Client(this.url);
        /** @type {Sql} */
        this.sql = async (text) => (await this.session.query(text)).rows;
        this.delivery = { 'all parts': system.name, 'committed': 0, 'arrived': 0, 'lost': 0, 'out of order': 0, 'duplicates': 0 };
    }

    async all() {
        await this.session.connect();
        await this.system.install(this.sql);
        await this.sql(application(this.system));
        const wanted = new Set(parts.filter((part) => this.system.parts.includes(part)));
        // The writers come first: they warm up the JVM.
        if (wanted.delete('writers')) await this.writers();
        if (wanted.delete('latency')) {
            await this.latency('defaults');
            await this.latency('latency');
        }
        if (wanted.size > 0) await this.backlogs(wanted);
        await this.system.close();
        await this.session.end();
        tables.delivery.push(this.delivery);
        process.kill(pidIn(`${this.system.directory}/pg/postmaster.pid`), 'SIGQUIT'); // its vacuum must not disturb the next system
    }

    /** @param {Set<string>} wanted */
    async backlogs(wanted) {
        const { name } = this.system;
        /** @type {(what: string, figures: object) => unknown} */
        const note = (what, figures) => tables.backlog.push({ backlog: `${what}, ${name}`, ...figures });
        await this.drainEvents(Math.min(events, WARM_UP_EVENTS), `n % ${keys}`);
        if (wanted.has('drain') || wanted.has('bursts')) {
            tables.drain.push({ drain: name, ...(await this.drainEvents(events, `n % ${keys}`)) });
        }
        if (wanted.has('bursts')) note('bursts', await this.drainEvents(events, `(n - 1) / ${BURST} % ${keys}`));
        if (wanted.has('hot_key')) {
            if (name === 'Rowbell') await this.drainEvents(WARM_UP_HOT * hotEvents, '0'); // the other build runs later
            note('one key', await this.drainEvents(hotEvents, '0'));
        }
        if (wanted.has('values')) {
            note('addresses', await this.drainRows([]));
            note('values', await this.drainRows(COLUMNS));
        }
    }

    // Each part has a topic of its own, and numbers its events from 1.
    async newAggregate() {
        const aggregate = `order${++topics}`;
        await kafka.create(topicOf(aggregate), PARTITIONS, { 'message.timestamp.type': 'LogAppendTime' });
        await this.sql('alter sequence numbers restart');
        return aggregate;
    }

    /**
     * @param {string} aggregate
     * @param {number} count
     */
    async tally(aggregate, count, warmUp = 0, counter = 'n') {
        const tally = await kafka.tally(topicOf(aggregate), count, warmUp, counter);
        this.delivery.committed += count;
        this.delivery.arrived += tally.arrived;
        this.delivery.lost += count - tally.arrived;
        this.delivery['out of order'] += tally.outOfOrder;
        this.delivery.duplicates += tally.duplicates;
        return tally;
    }

    /**
     * Returns the commits per second.
     * @param {string} aggregate
     * @param {string[]} options
     */
    async pgbench(aggregate, options) {
        const script = `${given('DIRECTORY')}/pay.sql`;
        writeFileSync(script, `\\set key random(0, ${keys - 1})\nselect pay('${aggregate}', :key)\n`);
        const { stdout } = await promisify(execFile)('pgbench', ['-n', '-M', 'prepared', '-f', script, '-c', `${WRITERS}`, ...options, this.url]);
        return Number(/^tps = ([\d.]+)/m.exec(stdout)?.[1]);
    }

    cpu() {
        return {
            connector: sum(this.system.processes.map((child) => processSeconds(child.pid))),
            postgres: familySeconds(pidIn(`${this.system.directory}/pg/postmaster.pid`)),
            broker: processSeconds(pidIn(`${given('DIRECTORY')}/kafka-1.pid`)),
        };
    }

    /**
     * Microseconds for each event.
     * @param {ReturnType<Run['cpu']>} before
     * @param {number} count
     */
    cpuSince(before, count) {
        const now = this.cpu();
        /** @param {keyof typeof now} part */
        const each = (part) => ((now[part] - before[part]) * 1e6) / count;
        return { 'connector µs': each('connector'), 'PostgreSQL µs': each('postgres'), 'Kafka µs': each('broker') };
    }

    async writers() {
        const aggregate = await this.newAggregate();
        await this.system.resume('throughput', this.sql);
        await this.pgbench(aggregate, ['-T', `${2 * WARM_UP_SECONDS}`]);
        const rate = await this.pgbench(aggregate, ['-T', `${seconds}`]);
        const delivered = await kafka.size(topicOf(aggregate));
        const [{ count }] = await this.sql('select last_value::int as count from numbers');
        await this.tally(aggregate, count);
        await this.system.pause(this.sql);
        tables.writers.push({ 'writers': this.system.name, 'commits/s': rate, 'events behind at the end': Math.max(0, count - delivered) });
    }

    /** @param {Tuning} tuning */
    async latency(tuning) {
        const aggregate = await this.newAggregate();
        const count = STEADY_RATE * (WARM_UP_SECONDS + seconds);
        await this.system.resume(tuning, this.sql);
        const before = this.cpu();
        const [{ p50, p99 }, rate] = await Promise.all([
            this.tally(aggregate, count, STEADY_RATE * WARM_UP_SECONDS),
            this.pgbench(aggregate, ['-R', `${STEADY_RATE}`, '-t', `${count / WRITERS}`]),
        ]);
        const latency = `${this.system.name}, ${tuning === 'defaults' ? 'defaults' : 'tuned'}`;
        tables.latency.push({ latency, 'commits/s': rate, 'p50 ms': p50, 'p99 ms': p99, ...this.cpuSince(before, count) });
        await this.system.pause(this.sql);
    }

    /**
     * @param {number} count
     * @param {string} key the expression for the key of event n
     */
    async drainEvents(count, key) {
        const aggregate = await this.newAggregate();
        await this.fill(count, key, this.system.record(`'${aggregate}'`, 'key', payload('n', 'key')));
        return this.drain(aggregate, count, 'n');
    }

    /**
     * Drains the inserts into a published table.
     * @param {string[]} columns whose values the messages have
     */
    async drainRows(columns) {
        const table = await this.newAggregate();
        await this.sql(`create table ${table} (id int primary key, customer text, status text, total numeric,
                                               quantity int, paid_at timestamptz)`);
        this.system.capture?.(table, topicOf(table), columns);
        await this.fill(events, 'n', `insert into ${table} select n, md5(n::text), 'paid', n % 50000 * 0.01, 2, now()`);
        return this.drain(table, events, 'key');
    }

    /**
     * Makes a backlog. Each of two sessions writes half of the keys, so that a key's events commit in the order of n.
     * @param {number} count
     * @param {string} key the expression for the key of event n
     * @param {string} statement which writes the events from the columns n and key, without its FROM
     */
    async fill(count, key, statement) {
        await Promise.all([0, 1].map(async (half) => {
            const writer = new pg.Client(this.url);
            await writer.connect();
            await writer.query('set synchronous_commit = off');
            await writer.query(`do $$ begin
                for low in 1..${count} by ${2 * BACKLOG_TRANSACTION} loop
                    ${statement}
                       from generate_series(low, least(low + ${2 * BACKLOG_TRANSACTION - 1}, ${count})) n,
                            lateral (select ${key} as key) k
                      where key % 2 = ${half};
                    commit;
                end loop;
            end $$`);
            await writer.end();
        }));
        await this.sql('vacuum analyze');
        await this.sql('checkpoint');
    }

    /**
     * @param {string} aggregate
     * @param {number} count
     * @param {string} counter the field that numbers the messages
     */
    async drain(aggregate, count, counter) {
        let before = this.cpu();
        let backends = 0;
        await this.system.resume('throughput', this.sql);
        await until('the backlog is in Kafka', async () => {
            const sessions = await this.sql(`select pid from pg_stat_activity where backend_type in ('client backend', 'walsender')
                                                and pid <> pg_backend_pid()`);
            backends = Math.max(backends, sum(sessions.map(({ pid }) => mebibytes(pid, 'RssAnon'))));
            const cpu = this.cpu();
            const size = await kafka.size(topicOf(aggregate));
            if (size === 0) before = cpu; // starting does not count
            return size >= count;
        });
        const cpu = this.cpuSince(before, count);
        const memory = sum(this.system.processes.map((child) => mebibytes(child.pid, 'VmHWM')));
        const tally = await this.tally(aggregate, count, 0, counter);
        await this.system.pause(this.sql);
        return { 'events/s': tally.arrived / tally.seconds, ...cpu, 'peak MiB': memory, 'backends MiB': backends };
    }
}

for (const system of systems) await new Run(system).all();
kafka.close();

console.log(`${events} events in the backlog, ${keys} keys, ${PARTITIONS} partitions; µs are CPU time for each event\n`);
for (const rows of Object.values(tables)) if (rows.length > 0) printTable(rows);

/**
 * Above 1, Rowbell is better.
 * @param {string} name
 * @param {string} table
 * @param {(row: Record<string, number>) => number} merit
 */
function compare(name, table, merit) {
    const [ours, theirs] = ['Rowbell', 'Debezium'].map((system) => tables[table].findLast((row) => row[table].startsWith(system)));
    if (ours && theirs) printRatio(name, merit(ours) / merit(theirs));
}

const rates = new Map([...tables.drain, ...tables.backlog].map((row) => [row.drain ?? row.backlog, row['events/s']]));
for (const [name, measured, base] of [
    ['kafka_vs_debezium', 'Rowbell', 'Debezium'],
    ['kafka_vs_debezium_beside', 'beside', 'Debezium'],
    ['kafka_vs_beside', 'Rowbell', 'beside'],
    ['kafka_bursts', 'bursts, Rowbell', 'Rowbell'],
    ['kafka_hot_key', 'one key, Rowbell', 'one key, beside'],
    ['kafka_values', 'values, Rowbell', 'addresses, Rowbell'],
    ['kafka_values_vs_beside', 'values, Rowbell', 'values, beside'],
]) {
    if (rates.has(measured) && rates.has(base)) printRatio(name, rates.get(measured) / rates.get(base));
}
compare('kafka_memory_vs_debezium', 'drain', (row) => 1 / row['peak MiB']);
compare('kafka_cpu_vs_debezium', 'drain', (row) => 1 / (row['connector µs'] + row['PostgreSQL µs']));
compare('kafka_p99_vs_debezium', 'latency', (row) => 1 / row['p99 ms']);
compare('kafka_writers_vs_debezium', 'writers', (row) => row['commits/s']);
if (tables.delivery.some((row) => row.lost > 0 || row['out of order'] > 0)) throw new Error('events were lost or out of order');
