// One relay and one dispatcher, with an ordered subscription that writes Debezium's format.
import { execFileSync } from 'node:child_process';
import { given, start, stop } from './processes.mjs';

const TUNINGS = {
    defaults: [],
    latency: ['--pace', '1ms'],
    throughput: [],
};

export class Rowbell {
    /** @type {import('./processes.mjs').Child[]} */
    processes = [];
    #binaries;
    #database;

    /** @param {boolean} beside whether this is the build that --beside names */
    constructor(beside) {
        this.name = beside ? 'beside' : 'Rowbell';
        this.parts = beside ? ['drain', 'hot_key', 'values'] : ['writers', 'latency', 'drain', 'bursts', 'hot_key', 'values'];
        this.server = given(beside ? 'POSTGRES_BESIDE' : 'POSTGRES');
        this.directory = given('DIRECTORY') + (beside ? '/beside' : '');
        this.#binaries = given(beside ? 'BINARIES_BESIDE' : 'BINARIES');
        this.#database = ['--database-url', `${this.server}/bench`];
    }

    /** @type {import('./main.mjs').System['record']} */
    record = (aggregate, key, payload) => `perform rowbell.record('order.paid', ${aggregate} || '/' || ${key}, ${payload})`;

    /** @type {import('./main.mjs').System['install']} */
    async install(sql) {
        await sql(`select rowbell.declare_type('order.paid', webhook => true)`);
        this.#subscribe('orders', ['--type', 'order.*', '--format', 'debezium']);
    }

    /**
     * Sends the changes of a table to a topic.
     * @param {string} table
     * @param {string} topic
     * @param {string[]} columns whose values the messages have
     */
    capture(table, topic, columns) {
        const include = columns.length > 0 ? ['--include', columns.join(',')] : [];
        this.#command(['publish', table, ...include]);
        this.#subscribe(table, ['--type', `${table}.*`, '--topic', topic, ...include]);
    }

    /**
     * @param {string} name
     * @param {string[]} options
     */
    #subscribe(name, options) {
        this.#command(['subscription', 'add', 'kafka', name, `kafka://${given('KAFKA')}`,
            '--property', 'compression.type=lz4', ...options]);
    }

    /** @param {string[]} words */
    #command(words) {
        execFileSync(`${this.#binaries}/cli/rowbell`, [...words, ...this.#database], { stdio: 'pipe' });
    }

    /** @type {import('./main.mjs').System['resume']} */
    async resume(tuning) {
        const common = [...this.#database, ...TUNINGS[tuning]];
        this.processes = [
            start('relay', `${this.#binaries}/relay/rowbell-relay`, common),
            start('dispatcher', `${this.#binaries}/dispatcher/rowbell-dispatcher`, [...common, '--lanes', 'broker', '--allow-egress', '127.0.0.1']),
        ];
    }

    async pause() {
        await Promise.all(this.processes.splice(0).map(stop));
    }

    close() {
        return this.pause();
    }
}
