// Debezium's outbox router, on one worker of Kafka Connect in distributed mode.
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { given, start, stop, until } from './processes.mjs';

const TUNINGS = {
    defaults: {},
    latency: { 'poll.interval.ms': 1, 'producer.override.linger.ms': 0 },
    throughput: {
        'max.batch.size': 8192,
        'max.queue.size': 32768,
        'poll.interval.ms': 50,
        'producer.override.batch.size': 524288,
        'producer.override.linger.ms': 50,
    },
};

export class Debezium {
    name = 'Debezium';
    parts = ['writers', 'latency', 'drain'];
    server = given('POSTGRES_LOGICAL');
    directory = `${given('DIRECTORY')}/logical`;
    /** @type {import('./processes.mjs').Child[]} */
    processes = [];
    #heap;

    /** @param {string} heap */
    constructor(heap) {
        this.#heap = heap;
    }

    /** @type {import('./main.mjs').System['record']} */
    record = (aggregate, key, payload) => `insert into outbox select gen_random_uuid(), ${aggregate}, ${key}, 'order.paid', ${payload}`;

    /** @type {import('./main.mjs').System['install']} */
    async install(sql) {
        await sql(`create table outbox (id uuid primary key, aggregatetype varchar(255) not null, aggregateid varchar(255) not null,
                                        type varchar(255) not null, payload jsonb);
                   create publication dbz_publication for table outbox`);
        await sql(`select pg_create_logical_replication_slot('debezium', 'pgoutput')`);
        mkdirSync(`${this.directory}/plugins`);
        symlinkSync(given('DEBEZIUM'), `${this.directory}/plugins/debezium`);
        const topics = ['config', 'offset', 'status'].map((kind) => `${kind}.storage.topic=connect-${kind}\n${kind}.storage.replication.factor=1`);
        writeFileSync(`${this.directory}/connect.properties`, [
            `bootstrap.servers=${given('KAFKA')}`,
            `listeners=http://127.0.0.1:${given('CONNECT_PORT')}`,
            'group.id=connect',
            'key.converter=org.apache.kafka.connect.storage.StringConverter',
            'value.converter=org.apache.kafka.connect.storage.StringConverter',
            `plugin.path=${this.directory}/plugins`,
            'plugin.discovery=service_load',
            'offset.storage.partitions=1',
            'status.storage.partitions=1',
            ...topics,
        ].join('\n'));
        // The options of connect-distributed.sh.
        const jvm = ['-Xms256m', `-Xmx${this.#heap}`, '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20', '-XX:InitiatingHeapOccupancyPercent=35',
            '-XX:+ExplicitGCInvokesConcurrent', '-XX:MaxInlineLevel=15', '-Dlog4j2.level=WARN', '-cp', given('CLASSPATH')];
        this.processes = [start('connect', 'java', [...jvm, 'org.apache.kafka.connect.cli.ConnectDistributed', `${this.directory}/connect.properties`])];
        await until('Kafka Connect is ready', () => this.#call('GET', 'health').catch(() => false));
    }

    /** @type {import('./main.mjs').System['resume']} */
    async resume(tuning, sql) {
        const { hostname, port, username, password } = new URL(this.server);
        await this.#call('PUT', 'connectors/outbox/config', {
            'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
            'plugin.name': 'pgoutput',
            'database.hostname': hostname,
            'database.port': port,
            'database.user': username,
            'database.password': password,
            'database.dbname': 'bench',
            'database.sslmode': 'disable',
            'topic.prefix': 'bench',
            'table.include.list': 'public.outbox',
            'snapshot.mode': 'no_data',
            'extended.headers.enabled': false,
            'statistics.metrics.enabled': false,
            'transforms': 'outbox',
            'transforms.outbox.type': 'io.debezium.transforms.outbox.EventRouter',
            'producer.override.acks': 'all',
            'producer.override.enable.idempotence': true,
            'producer.override.max.in.flight.requests.per.connection': 5, // Connect's own default is 1
            'producer.override.compression.type': 'lz4',
            ...TUNINGS[tuning],
        });
        await this.#call('PUT', 'connectors/outbox/resume');
        await until('Debezium streams', async () => {
            const { tasks = [] } = await this.#call('GET', 'connectors/outbox/status').catch(() => ({}));
            if (tasks[0]?.trace) throw new Error(tasks[0].trace);
            return (await sql('select from pg_replication_slots where active')).length;
        });
    }

    /**
     * Stops the connector. The JVM stays, with the code that it has compiled.
     * @type {import('./main.mjs').System['pause']}
     */
    async pause(sql) {
        await this.#call('PUT', 'connectors/outbox/stop');
        await until('Debezium has stopped', async () => (await sql('select from pg_replication_slots where not active')).length);
    }

    async close() {
        await Promise.all(this.processes.map(stop));
    }

    /**
     * @param {string} method
     * @param {string} path
     * @param {object} [body]
     */
    async #call(method, path, body) {
        const response = await fetch(`http://127.0.0.1:${given('CONNECT_PORT')}/${path}`,
            { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
        const text = await response.text();
        if (!response.ok) throw new Error(`Kafka Connect, ${method} ${path}: ${text}`);
        return JSON.parse(text || '{}');
    }
}
